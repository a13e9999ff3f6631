//! Conformance checks D5 and D6: a replica paired with a reference model of its log. Both go
//! through the same changes, and must agree after each one, including the order of their writes.

use seedlog::ids::{LogId, Offset};
use seedlog::log::{Log, Producers};
use seedlog::machine::{Effect, FileKey};
use seedlog::replica::Replica;
use seedlog::time::Timestamp;

use super::history::{History, misplaced};
use super::model::{Model, Write, size};
use super::probe::Stored;
use super::sessions::{Batch, Sessions};
use crate::context::{CheckResult, expect};

#[derive(Clone)]
pub struct ModeledReplica {
    /// The replica before the change that is checked.
    pub replica: Replica,
    pub model: Model,
    /// See [`History`].
    pub has_gaps: bool,
    pub may_forget: bool,
    /// Whether the model can predict the next flush.
    knows_flushes: bool,
}

impl ModeledReplica {
    pub fn of(replica: &Replica, stored: &[Stored], history: &History) -> Self {
        let log = replica.log();
        let model = Model {
            batches: stored.to_vec(),
            start: log.start_offset(),
            end: log.end_offset(),
            flushed: log.flushed_offset(),
            flush_requested: history.flush_requested.unwrap_or_default(),
            epochs: log.epochs().entries().to_vec(),
            segments: log.segments().map(|segment| segment.base).collect(),
            writes: Vec::new(),
        };
        let has_gaps = history.has_gaps;
        let may_forget = history.may_forget;
        let knows_flushes = history.flush_requested.is_some();
        ModeledReplica { replica: replica.clone(), model, has_gaps, may_forget, knows_flushes }
    }

    /// Compares the model with a log that went through the same change and produced `effects`.
    pub fn compare(&mut self, log: &Log, effects: &[Effect]) -> CheckResult {
        let mut wrote = writes(effects, log.id());
        let mut expected = std::mem::take(&mut self.model.writes);
        if !self.knows_flushes {
            for writes in [&mut wrote, &mut expected] {
                writes.retain(|it| !matches!(it, Write::Flush(_)));
            }
        }
        if wrote != expected {
            return Err(format!("its writes: {wrote:?}; expected {expected:?}"));
        }
        let model = &self.model;
        let offsets = [log.start_offset(), log.end_offset(), log.flushed_offset()];
        expect(
            offsets == [model.start, model.end, model.flushed],
            "its start, end or flushed offset",
        )?;
        let is_indexed = Stored::are_indexed(&model.batches, log);
        expect(is_indexed && log.size() == size(&model.batches), "its batches")?;
        expect(log.epochs().entries() == model.epochs, "its leader epochs")?;
        let bases = log.segments().map(|segment| segment.base);
        expect(bases.eq(model.segments.iter().copied()), "its segments")?;
        let active = model.between(model.active(), Offset::MAX).iter();
        let newest = active.map(|it| it.header.max_timestamp).fold(Timestamp::NONE, Timestamp::max);
        let is_timed = log.segments().last().is_some_and(|it| it.max_timestamp == newest);
        expect(is_timed || model.is_active_trimmed(), "the timestamp of its active segment")?;
        expect(self.has_gaps || knows_its_start(log), "the producer state at its log start")?;
        let batches = model.batches.iter().map(|it| Batch::read(&it.header, &it.bytes));
        let mismatch = Sessions::of(batches, log, self.may_forget).find_mismatch(log);
        mismatch.or_else(|| misplaced(log)).map_or(Ok(()), Err)
    }
}

/// Returns the writes to one log among `effects`.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other effects do not write to a log")]
pub fn writes(effects: &[Effect], id: LogId) -> Vec<Write> {
    let files = [FileKey::LeaderEpochs(id), FileKey::Producers(id), FileKey::LogStart(id)];
    let is_own = |effect: &&Effect| match effect {
        Effect::Save { file, .. } | Effect::Delete { file } => files.contains(file),
        Effect::Append { log, .. }
        | Effect::Flush { log, .. }
        | Effect::Roll { log }
        | Effect::Truncate { log, .. }
        | Effect::Trim { log, .. } => *log == id,
        _ => false,
    };
    effects.iter().filter(is_own).filter_map(Write::of).collect()
}

/// Returns whether `new` has all batches and open transactions of `old` that are below an offset.
pub fn remembers(old: &Producers, new: &Producers, below: Offset) -> bool {
    old.iter().all(|(id, old)| {
        let new = new.get(id);
        let open = old.transaction_start.filter(|start| *start < below);
        let mut sent = old.batches().iter().filter(|batch| batch.last < below);
        sent.all(|batch| new.is_some_and(|new| new.batches().contains(batch)))
            && (open.is_none() || new.is_some_and(|new| new.transaction_start == open))
    })
}

/// Returns whether the log would send the producer state of its deleted batches to a replica that
/// starts at its log start offset.
pub fn knows_its_start(log: &Log) -> bool {
    let start = log.start_offset();
    let first = log.batches().find(|batch| batch.last >= start);
    let below = first.map_or(start, |first| first.base.min(start));
    Producers::decode(&log.producers_at_start()).is_some_and(|(at, recovered)| {
        at.offset == start && remembers(log.producers(), &recovered, below)
    })
}
