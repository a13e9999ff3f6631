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
    Wanted {
        not_before: Instant,
    },
    /// Waiting for the committed offsets. `is_stale` means that another rewind was requested in the
    /// meantime, so the offsets must be fetched again.
    Asked {
        is_stale: bool,
    },
    Seeking {
        unanswered: usize,
    },
}

impl Commit {
    pub fn is_rewinding(&self) -> bool {
        self.rewind != Rewind::No
    }

    pub fn request_rewind(&mut self) {
        self.rewind = match self.rewind {
            Rewind::Asked { .. } => Rewind::Asked { is_stale: true },
            Rewind::No | Rewind::Wanted { .. } | Rewind::Seeking { .. } => {
                Rewind::Wanted { not_before: Instant::ZERO }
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
pub(super) fn carried(reached: &[Reached]) -> Vec<Position> {
    reached.iter().map(|(partition, _, offset)| position(partition, *offset)).collect()
}

impl<P: Processor> Engine<P> {
    /// Commits the offsets that have advanced. Only one commit is in flight at a time, so commits
    /// are not reordered.
    pub(super) fn commit_positions(&mut self, now: Instant, todo: &mut TurnOutput) {
        if self.commit.in_flight.is_some() || self.commit.is_rewinding() {
            return;
        }
        let positions = self.uncommitted(self.closing == Closing::Draining);
        if positions.is_empty() {
            return;
        }
        let hurries = self.commits_first() || self.closing == Closing::Draining;
        if !hurries && self.commit.not_before > now {
            return self.wake_at(self.commit.not_before);
        }
        self.ask_commit(now, positions, todo);
    }

    /// Returns the offsets that are ahead of the committed ones. They follow the last processed
    /// record or, when committing before processing, the last polled record.
    pub(super) fn uncommitted(&self, closing: bool) -> Vec<Reached> {
        let first = self.commits_first();
        let mut found = Vec::new();
        for (partition, lane) in &self.lanes {
            let reached = match first {
                true if closing => None,
                true => lane.end(),
                false => lane.done,
            };
            if let Some(offset) = reached
                && Some(offset) > lane.committed
            {
                found.push((partition.clone(), lane.ownership, offset));
            }
        }
        found
    }

    fn ask_commit(&mut self, now: Instant, positions: Vec<Reached>, todo: &mut TurnOutput) {
        let op = Op::Commit(Some(carried(&positions)));
        self.commit.in_flight = Some(positions.clone());
        self.commit.not_before = now + self.setup.config.commit_interval;
        todo.asks.push(Command::Consumer(Purpose::Commit(positions), op));
    }

    /// Commits the processed records of revoked partitions. Returns `true` if nothing is left to
    /// commit.
    pub(super) fn commit_before_leaving(
        &mut self,
        now: Instant,
        partitions: &[Partition],
        todo: &mut TurnOutput,
    ) -> bool {
        if self.commit.in_flight.is_some() {
            return false;
        }
        let mut positions = self.uncommitted(false);
        positions.retain(|(partition, _, _)| partitions.contains(partition));
        if positions.is_empty() {
            return true;
        }
        self.ask_commit(now, positions, todo);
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
            let Some(lane) = self.lanes.get_mut(partition) else { continue };
            if lane.ownership == *ownership && (revoked || self.closing == Closing::Draining) {
                // There is no time for a retry. The next owner reprocesses these records.
                lane.done = lane.committed;
            }
        }
        self.commit.not_before = now + self.setup.config.retry_backoff;
    }

    /// Records a successful commit. Skips partitions whose ownership has changed since.
    pub(super) fn commit_accepted(&mut self, positions: &[Reached]) {
        for (partition, ownership, offset) in positions {
            if let Some(lane) = self.lanes.get_mut(partition)
                && lane.ownership == *ownership
            {
                lane.committed = lane.committed.max(Some(*offset));
            }
        }
    }

    /// Starts a rewind if one was requested.
    pub(super) fn rewind(&mut self, now: Instant, todo: &mut TurnOutput) {
        let Rewind::Wanted { not_before } = self.commit.rewind else { return };
        // Until the outcome of the last transaction is known, its offsets may or may not be
        // committed.
        if self.is_transactional() && !self.transaction.is_known() {
            return;
        }
        if not_before > now {
            return self.wake_at(not_before);
        }
        self.forget_uncommitted();
        if self.lanes.is_empty() {
            self.commit.rewind = Rewind::No;
            return;
        }
        self.commit.rewind = Rewind::Asked { is_stale: false };
        let partitions = self.lanes.keys().cloned().collect();
        todo.asks.push(Command::Consumer(Purpose::Committed, Op::Committed(partitions)));
    }

    /// Drops the records that will be polled again. Late outcomes for them are ignored.
    pub(super) fn forget_uncommitted(&mut self) {
        let (first, changelog) = (self.commits_first(), self.has_changelog());
        for lane in self.lanes.values_mut() {
            if first {
                let committed = lane.committed;
                lane.entries.retain(|entry| Some(entry.record.offset) < committed);
            } else {
                lane.entries.clear();
                self.ownerships += 1;
                lane.ownership = self.ownerships;
                if changelog {
                    lane.restored = false;
                }
            }
        }
    }

    /// Handles the fetched committed offsets and seeks to them.
    pub(super) fn committed(&mut self, now: Instant, outcome: &Outcome, todo: &mut TurnOutput) {
        let Rewind::Asked { is_stale } = self.commit.rewind else { return };
        let Outcome::Committed(positions) = outcome else {
            let not_before = now + self.setup.config.retry_backoff;
            self.commit.rewind = Rewind::Wanted { not_before };
            return;
        };
        if is_stale {
            self.commit.rewind = Rewind::Wanted { not_before: now };
            return self.wake_at(now);
        }
        let (mut unanswered, transactional) = (0, self.is_transactional());
        for found in positions.iter() {
            let partition = (found.topic.clone(), found.partition);
            let Some(lane) = self.lanes.get_mut(&partition) else { continue };
            let mut committed = (found.offset != Offset::NONE).then_some(found.offset);
            // A former coordinator may still respond, without the offsets of the last transaction.
            if transactional && committed.is_some() {
                committed = committed.max(lane.committed);
            }
            lane.committed = committed;
            // An aborted transaction must not change the state either (KIP-98). A transaction with
            // an unknown outcome may have committed, in which case its changes are kept.
            lane.undo_from(committed);
            // When committing before processing, committed records may still be in progress.
            let held = lane.entries.front().map(|entry| entry.record.offset);
            lane.done = committed.min(held.or(committed));
            // Without a committed offset, rewind to the first polled record.
            let Some(to) = committed.or(lane.start) else { continue };
            let (topic, partition) = partition;
            let seek = Op::Seek { topic, partition, to: SeekTo::Offset(to) };
            todo.asks.push(Command::Consumer(Purpose::Seek, seek));
            unanswered += 1;
        }
        self.commit.rewind =
            if unanswered == 0 { Rewind::No } else { Rewind::Seeking { unanswered } };
    }

    /// Handles the result of a seek. A seek fails only for a partition that is no longer assigned,
    /// so errors are ignored.
    pub(super) fn sought(&mut self, now: Instant, _outcome: &Outcome) {
        if let Rewind::Seeking { unanswered } = self.commit.rewind {
            self.commit.rewind = match unanswered - 1 {
                0 => Rewind::No,
                unanswered => Rewind::Seeking { unanswered },
            };
            self.wake_at(now);
        }
    }
}
