//! An application polls for as many records as its buffer can hold, and keeps polling in time when
//! it is full (KIP-62). It releases revoked partitions once their work is committed, and lost ones
//! immediately.

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::error::ErrorCode;
use seedlog::op::{ConsumedRecord, GroupMetadata, Op, Outcome, Rebalance};
use seedlog::time::{Duration, Instant};
use seedlog::tuning::APP_POLL_TIMEOUT;

use super::expected::Expectation;
use super::partition::PartitionState;
use super::{Engine, Lifecycle};
use crate::clients::context::Partition;

#[derive(Clone, Default)]
pub struct Membership {
    pub group: Option<GroupMetadata>,
    pub revoked: Option<Vec<Partition>>,
    is_subscribed: bool,
    /// Whether a subscribe or poll call is in progress.
    is_calling: bool,
    is_full: bool,
    not_before: Instant,
    /// When the last poll returned.
    polled: Instant,
}

impl Membership {
    pub fn subscribes(&mut self, expected: &mut Expectation<'_>) {
        if !self.is_subscribed && !self.is_calling && expected.is_due(self.not_before) {
            self.is_calling = true;
            expected.calls(Command::Consumer(
                Purpose::Subscribe,
                Op::Subscribe(expected.app.input.clone()),
            ));
        }
    }

    pub fn subscribed(&mut self, is_done: bool, expected: &Expectation<'_>) {
        self.is_calling = false;
        self.is_subscribed = is_done;
        if !is_done {
            self.not_before = expected.later();
        }
    }
}

impl Engine {
    pub(super) fn polls(&mut self, expected: &mut Expectation<'_>) {
        let membership = &mut self.membership;
        let config = &expected.app.config;
        if !membership.is_subscribed || membership.is_calling || membership.revoked.is_some() {
            return;
        }
        let held: usize = self.partitions.values().map(|state| state.held.len()).sum();
        let max_records = config.buffered_records.saturating_sub(held).min(config.max_poll_records);
        let was_full = std::mem::replace(&mut membership.is_full, max_records == 0);
        self.counters.paused += u64::from(membership.is_full && !was_full);
        let (deadline, timeout) = match membership.is_full {
            true => {
                (membership.not_before.max(membership.polled + APP_POLL_TIMEOUT), Duration::ZERO)
            }
            false => (membership.not_before, APP_POLL_TIMEOUT),
        };
        if expected.is_due(deadline) {
            membership.is_calling = true;
            expected.calls(Command::Consumer(Purpose::Poll, Op::Poll { max_records, timeout }));
        }
    }

    pub(super) fn polled(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        self.membership.is_calling = false;
        self.membership.polled = expected.now;
        if let Outcome::Polled(records) = outcome {
            return self.receives(records, expected);
        }
        if let Outcome::Rebalanced(change) = outcome {
            return self.rebalances(change, expected);
        }
        self.membership.not_before = expected.later();
        if let Outcome::Failed(error) = *outcome {
            expected.calls(Command::ReadAgain);
            expected.is_fenced = error == ErrorCode::FencedInstanceId;
            let has_left = [ErrorCode::UnreleasedInstanceId, ErrorCode::GroupIdNotFound];
            self.membership.is_subscribed &= !has_left.contains(&error);
        }
    }

    fn receives(&mut self, records: &[ConsumedRecord], expected: &Expectation<'_>) {
        if self.lifecycle != Lifecycle::Working {
            return;
        }
        // Records polled during a rewind are delivered again.
        let keeps = !self.commits.is_rewinding();
        if !keeps {
            self.membership.not_before = expected.later();
        }
        for record in records {
            let partition = (record.topic.clone(), record.partition);
            let Some(state) = self.partitions.get_mut(&partition) else { continue };
            state.start = state.start.or(Some(record.offset));
            if keeps {
                state.buffer(record);
                self.counters.received += 1;
            }
        }
    }

    fn rebalances(&mut self, change: &Rebalance, expected: &Expectation<'_>) {
        match change {
            Rebalance::Revoked(old) => self.membership.revoked = Some(old.clone()),
            Rebalance::Lost(old) => {
                self.partitions.retain(|it, _| !old.contains(it));
                self.transaction.must_abort = true;
            }
            Rebalance::Assigned(new, group) => {
                self.membership.group = Some(group.clone());
                if self.commits.is_rewinding() {
                    self.commits.must_rewind();
                }
                for partition in new {
                    self.ownerships += 1;
                    let ownership = self.ownerships;
                    let is_restored = expected.changelog().is_none();
                    let state =
                        PartitionState { ownership, is_restored, ..PartitionState::default() };
                    self.partitions.insert(partition.clone(), state);
                }
            }
        }
    }

    pub(super) fn release(&mut self, expected: &mut Expectation<'_>) {
        let Some(revoked) = self.membership.revoked.clone() else { return };
        let is_allowed = match expected.app.is_exactly_once() {
            true => !self.transaction.is_open(),
            false => !self.commits.is_in_flight && self.can_hand_over(&revoked, expected),
        };
        if is_allowed {
            self.partitions.retain(|it, _| !revoked.contains(it));
            self.membership.revoked = None;
        }
    }

    /// Returns whether the revoked partitions have no remaining work. Used without transactions.
    fn can_hand_over(&mut self, revoked: &[Partition], expected: &mut Expectation<'_>) -> bool {
        for partition in revoked {
            let Some(state) = self.partitions.get_mut(partition) else { continue };
            if expected.commits_first() {
                state.held.retain(|it| !it.waits() || Some(it.offset) < state.committed);
            }
            if state.has_unfinished_work(expected) {
                return false;
            }
        }
        let mut left = self.uncommitted(expected);
        left.retain(|(partition, ..)| revoked.contains(partition) && !expected.commits_first());
        let is_done = left.is_empty();
        if !is_done {
            self.commits.sends(left, expected);
        }
        is_done
    }
}
