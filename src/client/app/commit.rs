//! Commits offsets without transactions, before or after processing, and rewinds to the committed
//! offsets.
//!
//! The coordinator accepts any commit from the current generation. A commit that timed out can
//! therefore arrive after a newer one and move the group's offset back. With at-least-once delivery
//! this causes reprocessing. With at-most-once delivery it also means that records may be processed
//! twice, which only transactions prevent.

use alloc::vec::Vec;

use crate::client::app::engine::{Closing, Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::processor::Processor;
use crate::ids::{LeaderEpoch, Offset};
use crate::op::{Op, Outcome, Position, SeekTo};
use crate::time::Instant;

/// A partition, its ownership number, and an offset.
pub(super) type Reached = (Partition, u64, Offset);

#[derive(Clone, Debug, Default)]
pub(super) struct Commit {
    pub in_flight: Option<Vec<Reached>>,
    not_before: Instant,
    rewind: Rewind,
}

/// The stages of a rewind to the committed offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Rewind {
    #[default]
    No,
    Needed {
        not_before: Instant,
    },
    /// Waiting for the committed offsets. `is_stale` means that another rewind was requested in the
    /// meantime, so the offsets must be fetched again.
    Requested {
        is_stale: bool,
    },
    Seeking {
        pending: usize,
    },
}

impl Commit {
    pub fn is_rewinding(&self) -> bool {
        self.rewind != Rewind::No
    }

    pub fn request_rewind(&mut self) {
        self.rewind = match self.rewind {
            Rewind::Requested { .. } => Rewind::Requested { is_stale: true },
            Rewind::No | Rewind::Needed { .. } | Rewind::Seeking { .. } => {
                Rewind::Needed { not_before: Instant::ZERO }
            }
        };
    }
}

/// Builds the [`Position`] to commit for an offset.
pub(super) fn position(partition: &Partition, offset: Offset) -> Position {
    Position {
        topic: partition.0.clone(),
        partition: partition.1,
        offset,
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    }
}

/// Builds the [`Position`]s to commit for these offsets.
pub(super) fn to_positions(reached: &[Reached]) -> Vec<Position> {
    reached.iter().map(|(partition, _, offset)| position(partition, *offset)).collect()
}

impl<P: Processor> Engine<P> {
    /// Commits the offsets that have advanced. Only one commit is in flight at a time, so commits
    /// are not reordered.
    pub(super) fn commit_positions(&mut self, now: Instant, turn: &mut TurnOutput) {
        if self.commit.in_flight.is_some() || self.commit.is_rewinding() {
            return;
        }
        let positions = self.uncommitted(self.closing == Closing::Draining);
        if positions.is_empty() {
            return;
        }
        let is_urgent = self.commits_first() || self.closing == Closing::Draining;
        if !is_urgent && self.commit.not_before > now {
            return self.wake_at(self.commit.not_before);
        }
        self.send_commit(now, positions, turn);
    }

    /// Returns the offsets that are ahead of the committed ones. They follow the last processed
    /// record or, when committing before processing, the last polled record.
    pub(super) fn uncommitted(&self, closing: bool) -> Vec<Reached> {
        let first = self.commits_first();
        let mut found = Vec::new();
        for (partition, state) in &self.partitions {
            let reached = match first {
                true if closing => None,
                true => state.end(),
                false => state.done,
            };
            if let Some(offset) = reached
                && Some(offset) > state.committed
            {
                found.push((partition.clone(), state.ownership, offset));
            }
        }
        found
    }

    fn send_commit(&mut self, now: Instant, positions: Vec<Reached>, turn: &mut TurnOutput) {
        let op = Op::Commit(Some(to_positions(&positions)));
        self.commit.in_flight = Some(positions.clone());
        self.commit.not_before = now + self.setup.config.commit_interval;
        turn.commands.push(Command::Consumer(Purpose::Commit(positions), op));
    }

    /// Commits the processed records of revoked partitions. Returns `true` if nothing is left to
    /// commit.
    pub(super) fn commit_before_leaving(
        &mut self,
        now: Instant,
        partitions: &[Partition],
        turn: &mut TurnOutput,
    ) -> bool {
        if self.commit.in_flight.is_some() {
            return false;
        }
        let mut positions = self.uncommitted(false);
        positions.retain(|(partition, _, _)| partitions.contains(partition));
        if positions.is_empty() {
            return true;
        }
        self.send_commit(now, positions, turn);
        false
    }

    pub(super) fn commit_ended(&mut self, now: Instant, positions: &[Reached], outcome: &Outcome) {
        self.commit.in_flight = None;
        if *outcome == Outcome::Done {
            return self.commit_accepted(positions);
        }
        if self.commits_first() {
            // None of these records has been processed, so resume from the committed offsets.
            self.commit.request_rewind();
            return;
        }
        for (partition, ownership, _) in positions {
            let revoked = self.membership.is_revoked(partition);
            let Some(state) = self.partitions.get_mut(partition) else { continue };
            if state.ownership == *ownership && (revoked || self.closing == Closing::Draining) {
                // There is no time for a retry. The next owner reprocesses these records.
                state.done = state.committed;
            }
        }
        self.commit.not_before = now + self.setup.config.retry_backoff;
    }

    /// Records a successful commit. Skips partitions whose ownership has changed since.
    pub(super) fn commit_accepted(&mut self, positions: &[Reached]) {
        for (partition, ownership, offset) in positions {
            if let Some(state) = self.partitions.get_mut(partition)
                && state.ownership == *ownership
            {
                state.committed = state.committed.max(Some(*offset));
            }
        }
    }

    /// Starts a rewind if one was requested.
    pub(super) fn rewind(&mut self, now: Instant, turn: &mut TurnOutput) {
        let Rewind::Needed { not_before } = self.commit.rewind else { return };
        // Until the outcome of the last transaction is known, its offsets may or may not be
        // committed.
        if self.is_transactional() && !self.transaction.is_known() {
            return;
        }
        if not_before > now {
            return self.wake_at(not_before);
        }
        self.forget_uncommitted();
        if self.partitions.is_empty() {
            self.commit.rewind = Rewind::No;
            return;
        }
        self.commit.rewind = Rewind::Requested { is_stale: false };
        let partitions = self.partitions.keys().cloned().collect();
        turn.commands.push(Command::Consumer(Purpose::Committed, Op::Committed(partitions)));
    }

    /// Drops the records that will be polled again. Late outcomes for them are ignored.
    pub(super) fn forget_uncommitted(&mut self) {
        let first = self.commits_first();
        let changelog = self.has_changelog();
        for state in self.partitions.values_mut() {
            if first {
                let committed = state.committed;
                state.entries.retain(|entry| Some(entry.record.offset) < committed);
            } else {
                state.entries.clear();
                self.ownerships += 1;
                state.ownership = self.ownerships;
                if changelog {
                    state.restored = false;
                }
            }
        }
    }

    /// Handles the fetched committed offsets and seeks to them.
    pub(super) fn committed(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        let Rewind::Requested { is_stale } = self.commit.rewind else { return };
        let Outcome::Committed(positions) = outcome else {
            let not_before = now + self.setup.config.retry_backoff;
            self.commit.rewind = Rewind::Needed { not_before };
            return;
        };
        if is_stale {
            self.commit.rewind = Rewind::Needed { not_before: now };
            return self.wake_at(now);
        }
        let mut pending = 0;
        let transactional = self.is_transactional();
        for found in positions.iter() {
            let partition = (found.topic.clone(), found.partition);
            let Some(state) = self.partitions.get_mut(&partition) else { continue };
            let mut committed = (found.offset != Offset::NONE).then_some(found.offset);
            // A former coordinator may still respond, without the offsets of the last transaction.
            if transactional && committed.is_some() {
                committed = committed.max(state.committed);
            }
            state.committed = committed;
            // An aborted transaction must not change the state either (KIP-98). A transaction with
            // an unknown outcome may have committed, in which case its changes are kept.
            state.undo_from(committed);
            // When committing before processing, committed records may still be in progress.
            let held = state.entries.front().map(|entry| entry.record.offset);
            state.done = committed.min(held.or(committed));
            // Without a committed offset, rewind to the first polled record.
            let Some(to) = committed.or(state.start) else { continue };
            let (topic, partition) = partition;
            let seek = Op::Seek { topic, partition, to: SeekTo::Offset(to) };
            turn.commands.push(Command::Consumer(Purpose::Seek, seek));
            pending += 1;
        }
        self.commit.rewind = if pending == 0 { Rewind::No } else { Rewind::Seeking { pending } };
    }

    /// Handles the result of a seek. A seek fails only for a partition that is no longer assigned,
    /// so errors are ignored.
    pub(super) fn rewind_epochs(&mut self, now: Instant, _outcome: &Outcome) {
        if let Rewind::Seeking { pending } = self.commit.rewind {
            self.commit.rewind = match pending - 1 {
                0 => Rewind::No,
                pending => Rewind::Seeking { pending },
            };
            self.wake_at(now);
        }
    }
}
