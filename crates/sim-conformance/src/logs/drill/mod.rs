//! A test: a log with tiny settings meets a long row of changes, and is held to a plain model after
//! each. A run seldom has three of them in one log, or a thousand batches.

mod appends;
mod chores;
mod questions;
mod restarts;
mod validation;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::TopicConfig;
use seedlog::ids::{LeaderEpoch, LogId, LogPoint, Offset, PartitionId};
use seedlog::log::{Epochs, Log, LogConfig, Producers, decode_offset};
use seedlog::machine::{Effect, Effects, FileKey, LogName};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant, Now, Timestamp};
use seedlog_sim_check::codecs::CODECS;

use super::Stored;
use super::flushes::Flushes;
use super::history::misplaced;
use super::model::{self, Model, Write};

const CHANGES: usize = 48;
const ID: LogId = LogId(1);

/// The error says what the log is wrong about.
type Verdict = Result<(), String>;
type Change = fn(&mut Drill) -> Verdict;

/// Each with its words and its weight.
const ALL: [(&str, usize, Change); 12] = [
    ("appends", 12, Drill::append),
    ("a new epoch", 2, Drill::begin_epoch),
    ("a batch that does not continue it", 1, Drill::meet_misfit),
    ("a client's batch", 2, Drill::validate),
    ("a flush", 2, Drill::complete_flush),
    ("a truncation", 4, Drill::truncate),
    ("a deletion", 2, Drill::trim),
    ("retention", 2, Drill::retain),
    ("an expiry of producers", 1, Drill::expire),
    ("a compaction", 3, Drill::compact),
    ("a reset", 1, Drill::reset),
    ("a restart", 4, Drill::restart),
];

struct Drill {
    log: Log,
    model: Model,
    rng: Rng,
    now: Now,
    out: Effects,
    files: BTreeMap<FileKey, Bytes>,
    /// What a crash may leave of files whose later saves are still under way.
    older: Vec<(FileKey, Bytes)>,
    flushes: Flushes,
    /// Of the next batch, and the highest so far.
    epoch: LeaderEpoch,
    highest_epoch: LeaderEpoch,
    committed: Offset,
    /// Up to where it was compacted in this life.
    compacted: Offset,
    memory: restarts::Memory,
    /// Whether few of its batches have a producer.
    is_anonymous: bool,
    /// Of four batches that may begin a transaction, how many do.
    transactions: u64,
    /// The most batches that come at once.
    burst: usize,
}

#[test]
fn a_log_keeps_to_its_model_through_any_changes() {
    assert_eq!((0..2_048).try_for_each(hold), Ok(()));
}

fn hold(number: u64) -> Verdict {
    let mut drill = Drill::new(number);
    // Some changes are left out, so that the others get further.
    let drawn = ALL.iter().enumerate().filter(|(at, _)| *at == 0 || drill.rng.chance(2, 3));
    let changes: Vec<_> = drawn.flat_map(|(_, it)| std::iter::repeat_n(it, it.1)).collect();
    for turn in 0..CHANGES {
        let (words, _, change) = drill.rng.pick(&changes);
        let verdict = change(&mut drill).and_then(|()| drill.compare()).and_then(|()| drill.ask());
        verdict.map_err(|what| {
            format!("is wrong about {what} after {words} (drill {number}, change {turn})")
        })?;
    }
    Ok(())
}

fn expect(holds: bool, what: &str) -> Verdict {
    if holds { Ok(()) } else { Err(what.into()) }
}

impl Drill {
    fn new(number: u64) -> Self {
        let mut rng = Rng::from_number(number);
        let topic = TopicConfig {
            segment_bytes: rng.pick(&[250, 400, 1 << 20]),
            segment_records: rng.pick(&[4, 9, 60]),
            segment_age: Duration::from_millis(rng.pick(&[8, 1_000])),
            flush_messages: rng.pick(&[1, 5, i64::MAX]),
            delete_retention: Duration::from_millis(10),
            ..TopicConfig::default()
        };
        let (topic, sequence_max) = (Arc::new(topic), rng.pick(&[23, i32::MAX]));
        let config = LogConfig { topic, sequence_max, codecs: Some(CODECS), ..Default::default() };
        let name = LogName::Partition { topic: "drill".into(), id: PartitionId::default() };
        Drill {
            log: Log::create(ID, Arc::new(name), config, &mut Effects::new()),
            model: Model::at(Offset::ZERO),
            now: Now { mono: Instant::ZERO, wall: Timestamp(1 << 40) },
            out: Effects::new(),
            files: BTreeMap::new(),
            older: Vec::new(),
            flushes: Flushes::default(),
            epoch: LeaderEpoch(0),
            highest_epoch: LeaderEpoch(0),
            committed: Offset::ZERO,
            compacted: Offset::ZERO,
            memory: restarts::Memory::default(),
            is_anonymous: rng.chance(1, 4),
            transactions: rng.below(3),
            burst: if rng.chance(1, 64) { 400 } else { rng.pick(&[2, 4, 4, 16]) },
            rng,
        }
    }

    /// An offset of the log, or one next to where something begins or ends.
    fn offset(&mut self) -> Offset {
        let (start, end) = (self.model.start, self.model.end);
        let within = start + self.rng.below((end - start).unsigned_abs() + 1).cast_signed();
        let segment = self.rng.pick(&self.model.segments);
        let offset = self.rng.pick(&[start, end, end, segment, within, within]);
        (offset + self.rng.pick(&[-1, 0, 0, 1])).max(Offset::ZERO)
    }

    /// A high watermark, which lies between two batches.
    fn high_watermark(&mut self) -> Offset {
        let open = self.model.between(self.committed, Offset::MAX);
        open.get(self.rng.index(2 * open.len() + 1))
            .map_or(self.model.end, |it| it.header.base_offset)
    }

    fn topic(&self) -> Arc<TopicConfig> {
        Arc::clone(&self.log.config().topic)
    }

    fn has_producers(&self) -> bool {
        !self.log.producers().is_empty()
    }

    /// Another leader writes from here on. Odd epochs are left for those who come late.
    fn elect(&mut self) {
        self.highest_epoch.0 += 2;
        self.epoch = self.highest_epoch;
    }

    fn saved_epochs(&self) -> Option<Epochs> {
        self.files.get(&FileKey::LeaderEpochs(ID)).and_then(|file| Epochs::decode(file))
    }

    fn saved_start(&self) -> Offset {
        let file = self.files.get(&FileKey::LogStart(ID));
        file.and_then(|file| decode_offset(file)).unwrap_or_default()
    }

    fn saved_producers(&self) -> Option<(LogPoint, Producers)> {
        self.files.get(&FileKey::Producers(ID)).and_then(|file| Producers::decode(file))
    }

    /// Carries out what the log has written, if that is what it had to write.
    fn write(&mut self) -> Verdict {
        let writes: Vec<Write> = self.out.as_slice().iter().filter_map(Write::of).collect();
        let due = std::mem::take(&mut self.model.writes);
        if writes != due {
            return Err(format!("what it writes: {writes:?} for {due:?}"));
        }
        for effect in self.out.drain() {
            self.flushes.effect(&effect);
            if let Effect::Save { file, value } = effect {
                // A log has to make do even if a driver removes batches before it saves that.
                let is_overtaken = !self.memory.is_snapshot_stale
                    && due.iter().any(|it| matches!(it, Write::Trim(_)));
                let may_lag = file == FileKey::LeaderEpochs(ID)
                    || (file == FileKey::Producers(ID) && is_overtaken);
                let is_start = file == FileKey::LogStart(ID);
                self.older.retain(|(key, _)| *key == FileKey::LeaderEpochs(ID) && !is_start);
                let older = self.files.insert(file, value).filter(|_| may_lag);
                self.older.extend(older.map(|older| (file, older)));
            } else if let Effect::Delete { file } = effect {
                self.files.remove(&file);
                self.older.retain(|(key, _)| *key != file);
            }
        }
        self.memory.wrote(&due);
        let is_saved = |it: Epochs| it.entries() == self.model.epochs;
        let has_epochs = !due.contains(&Write::Epochs) || self.saved_epochs().is_some_and(is_saved);
        let has_start = !due.contains(&Write::Start) || self.saved_start() == self.model.start;
        expect(has_epochs && has_start, "what it saves")
    }

    fn compare(&mut self) -> Verdict {
        self.write()?;
        let (log, model) = (&self.log, &self.model);
        let offsets = [log.start_offset(), log.end_offset(), log.flushed_offset()];
        expect(offsets == [model.start, model.end, model.flushed], "its start, end or flush")?;
        expect(Stored::are_indexed(&model.batches, log), "its batches")?;
        expect(log.size() == model::size(&model.batches), "its size")?;
        expect(log.epochs().entries() == model.epochs, "its leader epochs")?;
        let bases = log.segments().map(|it| it.base);
        expect(bases.eq(model.segments.iter().copied()), "its segments")?;
        let active = model.between(model.active(), Offset::MAX).iter();
        let newest = active.map(|it| it.header.max_timestamp).max().unwrap_or(Timestamp::NONE);
        let is_timed = log.segments().last().is_some_and(|it| it.max_timestamp == newest);
        expect(is_timed || model.is_active_trimmed(), "the time of its active segment")?;
        misplaced(log).map_or(Ok(()), Err)
    }
}
