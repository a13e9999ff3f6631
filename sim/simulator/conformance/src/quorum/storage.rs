//! A node flushes its log, and replaces the start of the log with snapshots (KIP-630).

use bytes::Bytes;
use seedlog::event::Event;
use seedlog::ids::{LogId, LogPoint, Offset};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::Api;
use seedlog::raft::{Entry, Raft};

use super::StepView;
use super::serving::is_trimmed;
use crate::context::{CheckContext, Step};

/// The metadata log is the first log of each server.
pub const LOG: LogId = LogId(0);

/// The storage state after the last step.
#[derive(Clone, Default)]
pub struct Storage {
    pub start: LogPoint,
    pub end: Offset,
    pub high_watermark: Offset,
    pub snapshot: Option<LogPoint>,
    /// Whether a save of the epoch and the vote is in progress.
    pub saves_vote: bool,
    /// The last saved quorum state and snapshot.
    pub vote_file: Option<Bytes>,
    pub snapshot_file: Option<Bytes>,
    saves_snapshot: bool,
    flushed: Offset,
    /// The target offset of the flush in progress.
    flushes: Option<Offset>,
}

pub fn saves_snapshot(step: &Step<'_>) -> bool {
    step.effects.iter().any(|it| matches!(it, Effect::Save { file: FileKey::Snapshot, .. }))
}

/// Returns the size of the committed batches that no snapshot covers.
fn unsaved(raft: &Raft, counts: impl Fn(&Entry) -> bool) -> u64 {
    let from = raft.snapshot_point().unwrap_or_default().offset;
    let committed = raft.entries(from).take_while(|entry| entry.last < raft.high_watermark());
    let bytes: usize = committed.filter(|it| counts(it)).map(|entry| entry.batch.len()).sum();
    u64::try_from(bytes).expect("a length fits in u64")
}

impl Storage {
    pub fn started(raft: &Raft) -> Self {
        let start = raft.snapshot_point().unwrap_or_default();
        Storage { start, flushed: start.offset, ..Storage::default() }
    }

    /// Returns whether no disk operation is pending that could delay a fetch.
    pub fn is_idle(&self, raft: &Raft) -> bool {
        !self.saves_snapshot && raft.flushed_end() == raft.end_offset()
    }

    pub fn step(&mut self, at: StepView<'_>, leads: bool, cx: &mut CheckContext<'_>) {
        let StepView { step, raft, .. } = at;
        if let Input::Saved { file } = step.input {
            self.saves_vote &= *file != FileKey::QuorumState;
            self.saves_snapshot &= *file != FileKey::Snapshot;
        } else if let Input::Flushed { log: LOG, .. } = step.input {
            self.flushed = self.flushed.max(self.flushes.take().unwrap_or_default());
        }
        let start = self.start.offset;
        step.effects.iter().for_each(|effect| self.writes(effect, at, cx));
        self.drops(start, at, cx);
        let flushed = raft.flushed_end();
        let end = raft.end_offset();
        let is_flushed = flushed == end || self.flushes.is_some();
        let is_valid = flushed <= self.flushed || !raft.is_voter();
        let is_allowed = is_flushed && is_valid;
        rule!(
            cx,
            JustVoter,
            is_allowed,
            "did not flush metadata, or considered it flushed too early"
        );
        self.flushed = flushed;
        self.end = end;
        self.high_watermark = raft.high_watermark();
        self.snapshot = raft.snapshot_point();
        let is_trimmed = leads || self.start == self.snapshot.unwrap_or_default();
        let is_allowed = is_trimmed && raft.start_offset() == self.start.offset;
        rule!(cx, LogKeeping, is_allowed, "has a metadata log that does not start at its snapshot");
    }

    fn writes(&mut self, effect: &Effect, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let mut is_second = false;
        if let Effect::Flush { log: LOG, upto: end } = effect {
            is_second = self.flushes.replace(end.offset).is_some();
            let has_cause = at.raft.flushed_end() < at.raft.end_offset() || is_trimmed(at);
            rule!(cx, LogKeeping, has_cause, "flushed metadata that was already on disk");
        } else if let Effect::Truncate { log: LOG, to } = effect {
            // Data appended after the truncation needs its own flush.
            self.flushes = self.flushes.map(|end| end.min(*to));
        } else if let Effect::Save { file: FileKey::QuorumState, value } = effect {
            self.vote_file = Some(value.clone());
            is_second = std::mem::replace(&mut self.saves_vote, true);
        } else if let Effect::Save { file: FileKey::Snapshot, value } = effect {
            self.snapshot_file = Some(value.clone());
            is_second = std::mem::replace(&mut self.saves_snapshot, true);
            let is_fetched =
                at.step.received().is_some_and(|(it, _)| it.api() == Api::FetchSnapshot);
            let limit = at.step.scenario.quorum.snapshot_bytes;
            let is_allowed = is_fetched || unsaved(at.raft, |_| true) >= limit;
            rule!(cx, LogKeeping, is_allowed, "wrote a metadata snapshot before one was due");
        } else if let Effect::Note(Event::Snapshot { point, .. }) = effect {
            self.start = *point;
            self.flushed = self.flushed.max(point.offset);
        }
        if is_second {
            rule!(cx, LogKeeping, false, "repeated a metadata write that was still in progress");
        }
    }

    /// Checks that data dropped from the in-memory log is also deleted from the disk, which would
    /// otherwise fill up.
    fn drops(&self, start: Offset, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        if self.start.offset == start {
            return;
        }
        let effects = at.step.effects;
        let trims = effects.contains(&Effect::Trim { log: LOG, to: self.start.offset });
        let is_allowed = (trims && self.flushes.is_some())
            || effects.contains(&Effect::Truncate { log: LOG, to: Offset::ZERO });
        rule!(cx, LogKeeping, is_allowed, "kept metadata on disk that a snapshot has replaced");
    }

    /// Checks that a due snapshot is written. A follower that is downloading the leader's snapshot
    /// is exempt.
    pub fn audit(&self, at: StepView<'_>, downloads: bool, cx: &mut CheckContext<'_>) {
        let bytes = unsaved(at.raft, |entry| !entry.control);
        let needs_snapshot = bytes > at.step.scenario.quorum.snapshot_bytes;
        let is_allowed = !needs_snapshot || downloads || self.saves_snapshot;
        rule!(
            cx,
            LogKeeping,
            is_allowed,
            "did not write a snapshot after {bytes} bytes of metadata"
        );
    }
}
