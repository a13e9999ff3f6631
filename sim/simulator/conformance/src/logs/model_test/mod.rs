//! A model test: a log with tiny limits goes through a long sequence of random changes, and is
//! compared with the reference model after each one. A run rarely has three such changes in one
//! log, or a thousand batches.

mod appends;
mod periodic;
mod queries;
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
use seedlog_invariants::codecs::CODECS;

use super::Stored;
use super::flushes::Flushes;
use super::history::misplaced;
use super::model::{self, Model, Write};
use crate::context::{CheckResult, expect};

const CHANGES: usize = 48;
const ID: LogId = LogId(1);

type Change = fn(&mut ModelTest) -> CheckResult;

/// All changes, each with its description and its weight.
const ALL: [(&str, usize, Change); 12] = [
    ("appends", 12, ModelTest::append),
    ("a new epoch", 2, ModelTest::begin_epoch),
    ("a batch that does not continue the log", 1, ModelTest::append_overlapping),
    ("a client batch", 2, ModelTest::validate),
    ("a flush", 2, ModelTest::complete_flush),
    ("a truncation", 4, ModelTest::truncate),
    ("a deletion", 2, ModelTest::trim),
    ("retention", 2, ModelTest::retain),
    ("a producer expiration", 1, ModelTest::expire),
    ("a compaction", 3, ModelTest::compact),
    ("a reset", 1, ModelTest::reset),
    ("a restart", 4, ModelTest::restart),
];

struct ModelTest {
    log: Log,
    model: Model,
    rng: Rng,
    now: Now,
    out: Effects,
    files: BTreeMap<FileKey, Bytes>,
    /// The file contents that a crash may leave while later saves are in progress.
    older: Vec<(FileKey, Bytes)>,
    flushes: Flushes,
    /// The leader epoch of the next batch, and the highest epoch so far.
    epoch: LeaderEpoch,
    highest_epoch: LeaderEpoch,
    committed: Offset,
    /// The offset up to which the log was compacted since it was opened.
    compacted: Offset,
    memory: restarts::ProducerHistory,
    /// Whether few of the batches have a producer id.
    is_anonymous: bool,
    /// Out of four batches that could begin a transaction, the number that do.
    transactions: u64,
    /// The maximum number of batches appended at once.
    burst: usize,
}

#[test]
fn log_matches_its_model_through_random_changes() {
    assert_eq!((0..2_048).try_for_each(run_case), Ok(()));
}

fn run_case(number: u64) -> CheckResult {
    let mut model_test = ModelTest::new(number);
    // Omit some kinds of change, so that the others reach deeper states.
    let drawn = ALL.iter().enumerate().filter(|(at, _)| *at == 0 || model_test.rng.chance(2, 3));
    let changes: Vec<_> = drawn.flat_map(|(_, it)| std::iter::repeat_n(it, it.1)).collect();
    for round in 0..CHANGES {
        let (text, _, change) = model_test.rng.pick(&changes);
        let verdict = change(&mut model_test)
            .and_then(|()| model_test.compare())
            .and_then(|()| model_test.query());
        verdict.map_err(|message| {
            format!(
                "the log differs from the model in {message} after {text} (case {number}, change \
                 {round})"
            )
        })?;
    }
    Ok(())
}

impl ModelTest {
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
        let topic = Arc::new(topic);
        let sequence_max = rng.pick(&[23, i32::MAX]);
        let config = LogConfig { topic, sequence_max, codecs: Some(CODECS), ..Default::default() };
        let name = LogName::Partition { topic: "drill".into(), id: PartitionId::default() };
        ModelTest {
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
            memory: restarts::ProducerHistory::default(),
            is_anonymous: rng.chance(1, 4),
            transactions: rng.below(3),
            burst: if rng.chance(1, 64) { 400 } else { rng.pick(&[2, 4, 4, 16]) },
            rng,
        }
    }

    /// Picks an offset within the log, or next to a log or segment boundary.
    fn offset(&mut self) -> Offset {
        let start = self.model.start;
        let end = self.model.end;
        let within = start + self.rng.below((end - start).unsigned_abs() + 1).cast_signed();
        let segment = self.rng.pick(&self.model.segments);
        let offset = self.rng.pick(&[start, end, end, segment, within, within]);
        (offset + self.rng.pick(&[-1, 0, 0, 1])).max(Offset::ZERO)
    }

    /// Picks a high watermark at a batch boundary.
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

    /// Starts a new leader epoch. Odd epochs are reserved for unclean elections.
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

    /// Checks the log's writes against the model, then applies them.
    fn write(&mut self) -> CheckResult {
        let writes: Vec<Write> = self.out.as_slice().iter().filter_map(Write::of).collect();
        let expected = std::mem::take(&mut self.model.writes);
        if writes != expected {
            return Err(format!("its writes: {writes:?}; expected {expected:?}"));
        }
        for effect in self.out.drain() {
            self.flushes.effect(&effect);
            if let Effect::Save { file, value } = effect {
                // A log must also recover if a driver removes batches before it saves the producer
                // snapshot.
                let is_overtaken = !self.memory.is_snapshot_stale
                    && expected.iter().any(|it| matches!(it, Write::Trim(_)));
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
        self.memory.wrote(&expected);
        let is_saved = |it: Epochs| it.entries() == self.model.epochs;
        let has_epochs =
            !expected.contains(&Write::Epochs) || self.saved_epochs().is_some_and(is_saved);
        let has_start = !expected.contains(&Write::Start) || self.saved_start() == self.model.start;
        expect(has_epochs && has_start, "the content of its saved files")
    }

    fn compare(&mut self) -> CheckResult {
        self.write()?;
        let log = &self.log;
        let model = &self.model;
        let offsets = [log.start_offset(), log.end_offset(), log.flushed_offset()];
        expect(
            offsets == [model.start, model.end, model.flushed],
            "its start, end or flushed offset",
        )?;
        expect(Stored::are_indexed(&model.batches, log), "its batches")?;
        expect(log.size() == model::size(&model.batches), "its size")?;
        expect(log.epochs().entries() == model.epochs, "its leader epochs")?;
        let bases = log.segments().map(|it| it.base);
        expect(bases.eq(model.segments.iter().copied()), "its segments")?;
        let active = model.between(model.active(), Offset::MAX).iter();
        let newest = active.map(|it| it.header.max_timestamp).max().unwrap_or(Timestamp::NONE);
        let is_timed = log.segments().last().is_some_and(|it| it.max_timestamp == newest);
        expect(is_timed || model.is_active_trimmed(), "the timestamp of its active segment")?;
        misplaced(log).map_or(Ok(()), Err)
    }
}
