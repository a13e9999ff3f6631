//! Group membership of an application: polling and handling of assigned, revoked and lost
//! partitions.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::replace;

use crate::client::app::engine::{Closing, Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::partition_state::{PartitionState, Work, WriteAccess};
use crate::client::app::processor::Processor;
use crate::error::ErrorCode;
use crate::event::ApplicationNote;
use crate::op::{ConsumedRecord, GroupMetadata, Op, Outcome, Rebalance};
use crate::time::{Duration, Instant};
use crate::tuning::APP_POLL_TIMEOUT;

#[derive(Clone, Debug, Default)]
pub(super) struct Membership {
    /// The group metadata that is sent with commits, so that the coordinator can fence them.
    pub metadata: Option<GroupMetadata>,
    subscription: Subscription,
    polling: bool,
    /// Whether polls request zero records because the buffer is full.
    paused: bool,
    poll_not_before: Instant,
    /// When the last poll returned.
    polled_at: Instant,
    /// Partitions to give up before the next poll.
    revoked: Option<Vec<Partition>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Subscription {
    #[default]
    Needed,
    Requested,
    Done,
}

impl Membership {
    pub fn is_revoked(&self, partition: &Partition) -> bool {
        self.revoked.as_ref().is_some_and(|revoked| revoked.contains(partition))
    }

    pub fn is_revoking(&self) -> bool {
        self.revoked.is_some()
    }
}

impl<P: Processor> Engine<P> {
    pub(super) fn subscribe(&mut self, now: Instant, turn: &mut TurnOutput) {
        if self.membership.subscription != Subscription::Needed || self.closing != Closing::No {
            return;
        }
        if self.membership.poll_not_before > now {
            return self.wake_at(self.membership.poll_not_before);
        }
        self.membership.subscription = Subscription::Requested;
        turn.commands
            .push(Command::Consumer(Purpose::Subscribe, Op::Subscribe(self.setup.inputs.clone())));
    }

    pub(super) fn subscribed(&mut self, now: Instant, outcome: &Outcome) {
        if *outcome == Outcome::Done {
            self.membership.subscription = Subscription::Done;
        } else {
            self.membership.subscription = Subscription::Needed;
            self.membership.poll_not_before = now + self.setup.config.retry_backoff;
        }
    }

    /// Polls for as many records as fit in the buffer. Does not poll while a revocation is pending.
    pub(super) fn poll(&mut self, now: Instant, turn: &mut TurnOutput) {
        let Membership { subscription, polling, poll_not_before, polled_at, ref revoked, .. } =
            self.membership;
        let may = subscription == Subscription::Done && !polling && revoked.is_none();
        if !may || self.closing != Closing::No {
            return;
        }
        let held: usize = self.partitions.values().map(|state| state.entries.len()).sum();
        let capacity = self.setup.config.buffered_records.saturating_sub(held);
        let was_paused = replace(&mut self.membership.paused, capacity == 0);
        let (not_before, timeout) = if capacity == 0 {
            self.counters.paused += u64::from(!was_paused);
            (poll_not_before.max(polled_at + APP_POLL_TIMEOUT), Duration::ZERO)
        } else {
            (poll_not_before, APP_POLL_TIMEOUT)
        };
        if not_before > now {
            return self.wake_at(not_before);
        }
        self.membership.polling = true;
        let max_records = self.setup.config.max_poll_records.min(capacity);
        let poll = Op::Poll { max_records, timeout };
        turn.commands.push(Command::Consumer(Purpose::Poll, poll));
    }

    pub(super) fn polled(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        self.membership.polling = false;
        self.membership.polled_at = now;
        match outcome {
            Outcome::Polled(records) => self.take_records(now, records),
            Outcome::Rebalanced(change) => {
                let group = Arc::clone(&self.setup.group);
                let change = Arc::clone(change);
                self.rebalanced(&change);
                turn.notes.push(ApplicationNote::Rebalanced { group, change });
            }
            Outcome::Failed(error) => {
                self.membership.poll_not_before = now + self.setup.config.retry_backoff;
                turn.commands.push(Command::ReadAgain);
                // After these errors the consumer does not rejoin on its own, so subscribe again.
                if matches!(error, ErrorCode::UnreleasedInstanceId | ErrorCode::GroupIdNotFound) {
                    self.membership.subscription = Subscription::Needed;
                }
                turn.ends |= *error == ErrorCode::FencedInstanceId;
            }
            Outcome::Unknown(_)
            | Outcome::Done
            | Outcome::Sent { .. }
            | Outcome::Committed(_)
            | Outcome::Answered(_) => {
                self.membership.poll_not_before = now + self.setup.config.retry_backoff;
            }
        }
    }

    fn take_records(&mut self, now: Instant, records: &[ConsumedRecord]) {
        if self.closing != Closing::No {
            return;
        }
        if self.commit.is_rewinding() {
            // These records were polled before the rewind and will be polled again. A partition
            // without a committed offset rewinds to the first of them, so remember that offset.
            self.membership.poll_not_before = now + self.setup.config.retry_backoff;
            for record in records {
                let partition = (record.topic.clone(), record.partition);
                if let Some(state) = self.partitions.get_mut(&partition) {
                    state.start.get_or_insert(record.offset);
                }
            }
            return;
        }
        for record in records {
            let partition = (record.topic.clone(), record.partition);
            if let Some(state) = self.partitions.get_mut(&partition) {
                state.push(record.clone());
                self.counters.received += 1;
            }
        }
    }

    fn rebalanced(&mut self, change: &Arc<Rebalance>) {
        match &**change {
            Rebalance::Revoked(partitions) => {
                self.membership.revoked = Some(partitions.clone());
            }
            Rebalance::Lost(partitions) => {
                for partition in partitions {
                    self.partitions.remove(partition);
                }
                self.processor.revoked(partitions);
                self.transaction.break_off();
            }
            Rebalance::Assigned(partitions, metadata) => {
                self.membership.metadata = Some(metadata.clone());
                // Records polled during a rewind are dropped, including those of the new
                // partitions. The rewind must therefore cover the new partitions.
                if self.commit.is_rewinding() {
                    self.commit.request_rewind();
                }
                let restored = !self.has_changelog();
                let right = if self.setup.store.is_some() {
                    WriteAccess::Needed
                } else {
                    WriteAccess::Free
                };
                for partition in partitions {
                    self.ownerships += 1;
                    let state = PartitionState::new(self.ownerships, right, restored);
                    self.partitions.insert(partition.clone(), state);
                }
                self.processor.assigned(partitions);
            }
        }
    }

    /// Releases the revoked partitions once their started records are finished and committed.
    pub(super) fn give_up(&mut self, now: Instant, turn: &mut TurnOutput) {
        let Some(revoked) = self.membership.revoked.take() else { return };
        let transactional = self.is_transactional();
        let first = self.commits_first();
        let mut ready = if transactional {
            self.transaction.is_between()
        } else {
            // When committing before processing, the records of an in-flight commit must still be
            // processed.
            !first || self.commit.in_flight.is_none()
        };
        for partition in &revoked {
            let Some(state) = self.partitions.get_mut(partition) else { continue };
            if !transactional && ready {
                let committed = state.committed;
                let stays = |offset| first && Some(offset) < committed;
                // When committing after processing, keep the waiting records. Otherwise a commit
                // could skip them.
                state.entries.retain(|entry| {
                    let waits = matches!(entry.work, Work::Waiting { .. });
                    !(first && waits) || stays(entry.record.offset)
                });
                ready &= state.begun().is_none();
                ready &= !state.entries.iter().any(|entry| stays(entry.record.offset));
            }
        }
        if ready && !transactional && !first {
            ready = self.commit_before_leaving(now, &revoked, turn);
        }
        if !ready {
            self.membership.revoked = Some(revoked);
            return;
        }
        for partition in &revoked {
            self.partitions.remove(partition);
        }
        self.processor.revoked(&revoked);
    }
}
