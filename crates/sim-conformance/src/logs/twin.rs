//! D5, D6: a replica beside a plain model of its log, which goes through the same changes. After
//! each the two have to agree, down to the order of their writes.

use seedlog::ids::{LogId, Offset};
use seedlog::log::{Log, Producers};
use seedlog::machine::{Effect, FileKey};
use seedlog::replica::Replica;
use seedlog::time::Timestamp;

use super::history::{History, misplaced};
use super::model::{Model, Write, size};
use super::sessions::{Batch, Sessions};
use super::trial::Stored;

/// The error says what the replica is wrong about.
pub type Verdict = Result<(), String>;

pub fn expect(holds: bool, what: &str) -> Verdict {
    if holds { Ok(()) } else { Err(what.into()) }
}

#[derive(Clone)]
pub struct Twin {
    /// As it was before the change that is judged.
    pub own: Replica,
    pub model: Model,
    /// See [`History`].
    pub has_gaps: bool,
    pub may_forget: bool,
    /// Whether the model knows when the next flush is due.
    knows_flushes: bool,
}

impl Twin {
    pub fn of(own: &Replica, stored: &[Stored], history: &History) -> Self {
        let log = own.log();
        let model = Model {
            batches: stored.to_vec(),
            start: log.start_offset(),
            end: log.end_offset(),
            flushed: log.flushed_offset(),
            flush_asked: history.flush_asked.unwrap_or_default(),
            epochs: log.epochs().entries().to_vec(),
            segments: log.segments().map(|segment| segment.base).collect(),
            writes: Vec::new(),
        };
        let (has_gaps, may_forget) = (history.has_gaps, history.may_forget);
        let knows_flushes = history.flush_asked.is_some();
        Twin { own: own.clone(), model, has_gaps, may_forget, knows_flushes }
    }

    /// Compares the model with a log that has gone through the same change, with these effects.
    pub fn compare(&mut self, log: &Log, effects: &[Effect]) -> Verdict {
        let (mut wrote, mut due) =
            (writes(effects, log.id()), std::mem::take(&mut self.model.writes));
        if !self.knows_flushes {
            for writes in [&mut wrote, &mut due] {
                writes.retain(|it| !matches!(it, Write::Flush(_)));
            }
        }
        if wrote != due {
            return Err(format!("what it writes: {wrote:?}, where this is due: {due:?}"));
        }
        let model = &self.model;
        let offsets = [log.start_offset(), log.end_offset(), log.flushed_offset()];
        expect(offsets == [model.start, model.end, model.flushed], "its start, end or flush")?;
        let is_indexed = Stored::are_indexed(&model.batches, log);
        expect(is_indexed && log.size() == size(&model.batches), "its batches")?;
        expect(log.epochs().entries() == model.epochs, "its leader epochs")?;
        let bases = log.segments().map(|segment| segment.base);
        expect(bases.eq(model.segments.iter().copied()), "its segments")?;
        let active = model.between(model.active(), Offset::MAX).iter();
        let newest = active.map(|it| it.header.max_timestamp).fold(Timestamp::NONE, Timestamp::max);
        let is_timed = log.segments().last().is_some_and(|it| it.max_timestamp == newest);
        expect(is_timed || model.is_active_trimmed(), "the time of its active segment")?;
        expect(self.has_gaps || knows_its_start(log), "the producers at its start")?;
        let batches = model.batches.iter().map(|it| Batch::read(&it.header, &it.bytes));
        let wrong = Sessions::of(batches, log, self.may_forget).misjudged(log);
        wrong.or_else(|| misplaced(log)).map_or(Ok(()), Err)
    }
}

/// What these effects write of one log.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others write nothing of a log")]
pub fn writes(effects: &[Effect], id: LogId) -> Vec<Write> {
    let files = [FileKey::LeaderEpochs(id), FileKey::Producers(id), FileKey::LogStart(id)];
    let is_its = |effect: &&Effect| match effect {
        Effect::Save { file, .. } | Effect::Delete { file } => files.contains(file),
        Effect::Append { log, .. }
        | Effect::Flush { log, .. }
        | Effect::Roll { log }
        | Effect::Truncate { log, .. }
        | Effect::Trim { log, .. } => *log == id,
        _ => false,
    };
    effects.iter().filter(is_its).filter_map(Write::of).collect()
}

/// Whether `new` has all batches and open transactions of `old` that lie below an offset.
pub fn remembers(old: &Producers, new: &Producers, below: Offset) -> bool {
    old.iter().all(|(id, old)| {
        let new = new.get(id);
        let open = old.transaction_start.filter(|start| *start < below);
        let mut sent = old.batches().iter().filter(|batch| batch.last < below);
        sent.all(|batch| new.is_some_and(|new| new.batches().contains(batch)))
            && (open.is_none() || new.is_some_and(|new| new.transaction_start == open))
    })
}

/// Whether a log would tell a replica that begins at its start what it knows of deleted batches.
pub fn knows_its_start(log: &Log) -> bool {
    let start = log.start_offset();
    let first = log.batches().find(|batch| batch.last >= start);
    let below = first.map_or(start, |first| first.base.min(start));
    Producers::decode(&log.producers_at_start())
        .is_some_and(|(at, told)| at.offset == start && remembers(log.producers(), &told, below))
}
