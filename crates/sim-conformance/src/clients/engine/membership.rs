//! An application polls for as many records as its buffer can hold, and keeps polling in time when
//! it is full (KIP-62). It releases revoked partitions once their work is committed, and lost ones
//! immediately.

use seedlog::client::app::journal::{Ask, Purpose};
use seedlog::error::ErrorCode;
use seedlog::op::{ConsumedRecord, GroupMetadata, Op, Outcome, Rebalance};
use seedlog::time::{Duration, Instant};

use super::duty::Duty;
use super::lane::Lane;
use super::{Engine, Life};
use crate::clients::turn::Partition;

const POLL: Duration = Duration::from_millis(500);

#[derive(Clone, Default)]
pub struct Membership {
    pub place: Option<GroupMetadata>,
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
    pub fn subscribes(&mut self, duty: &mut Duty<'_>) {
        if !self.is_subscribed && !self.is_calling && duty.has_come(self.not_before) {
            self.is_calling = true;
            duty.calls(Ask::Consumer(Purpose::Subscribe, Op::Subscribe(duty.app.input.clone())));
        }
    }

    pub fn subscribed(&mut self, is_done: bool, duty: &Duty<'_>) {
        (self.is_calling, self.is_subscribed) = (false, is_done);
        if !is_done {
            self.not_before = duty.later();
        }
    }
}

impl Engine {
    pub(super) fn polls(&mut self, duty: &mut Duty<'_>) {
        let (own, config) = (&mut self.membership, &duty.app.config);
        if !own.is_subscribed || own.is_calling || own.revoked.is_some() {
            return;
        }
        let held: usize = self.lanes.values().map(|lane| lane.held.len()).sum();
        let max_records = config.buffered_records.saturating_sub(held).min(config.max_poll_records);
        let was_full = std::mem::replace(&mut own.is_full, max_records == 0);
        self.counters.paused += u64::from(own.is_full && !was_full);
        let (due, timeout) = match own.is_full {
            true => (own.not_before.max(own.polled + POLL), Duration::ZERO),
            false => (own.not_before, POLL),
        };
        if duty.has_come(due) {
            own.is_calling = true;
            duty.calls(Ask::Consumer(Purpose::Poll, Op::Poll { max_records, timeout }));
        }
    }

    pub(super) fn polled(&mut self, outcome: &Outcome, duty: &mut Duty<'_>) {
        (self.membership.is_calling, self.membership.polled) = (false, duty.now);
        if let Outcome::Polled(records) = outcome {
            return self.receives(records, duty);
        }
        if let Outcome::Rebalanced(change) = outcome {
            return self.rebalances(change, duty);
        }
        self.membership.not_before = duty.later();
        if let Outcome::Failed(error) = *outcome {
            duty.calls(Ask::ReadAgain);
            duty.is_fenced = error == ErrorCode::FencedInstanceId;
            let has_left = [ErrorCode::UnreleasedInstanceId, ErrorCode::GroupIdNotFound];
            self.membership.is_subscribed &= !has_left.contains(&error);
        }
    }

    fn receives(&mut self, records: &[ConsumedRecord], duty: &Duty<'_>) {
        if self.life != Life::Working {
            return;
        }
        // Records polled during a rewind are delivered again.
        let keeps = !self.commits.is_rewinding();
        if !keeps {
            self.membership.not_before = duty.later();
        }
        for record in records {
            let partition = (record.topic.clone(), record.partition);
            let Some(lane) = self.lanes.get_mut(&partition) else { continue };
            lane.start = lane.start.or(Some(record.offset));
            if keeps {
                lane.takes(record);
                self.counters.received += 1;
            }
        }
    }

    fn rebalances(&mut self, change: &Rebalance, duty: &Duty<'_>) {
        match change {
            Rebalance::Revoked(old) => self.membership.revoked = Some(old.clone()),
            Rebalance::Lost(old) => {
                self.lanes.retain(|it, _| !old.contains(it));
                self.transaction.is_doomed = true;
            }
            Rebalance::Assigned(new, place) => {
                self.membership.place = Some(place.clone());
                if self.commits.is_rewinding() {
                    self.commits.must_rewind();
                }
                for partition in new {
                    self.ownerships += 1;
                    let (ownership, is_restored) = (self.ownerships, duty.changelog().is_none());
                    let lane = Lane { ownership, is_restored, ..Lane::default() };
                    self.lanes.insert(partition.clone(), lane);
                }
            }
        }
    }

    pub(super) fn gives_up(&mut self, duty: &mut Duty<'_>) {
        let Some(revoked) = self.membership.revoked.clone() else { return };
        let may = match duty.app.is_exactly_once() {
            true => !self.transaction.is_open(),
            false => !self.commits.is_in_flight && self.hands_over(&revoked, duty),
        };
        if may {
            self.lanes.retain(|it, _| !revoked.contains(it));
            self.membership.revoked = None;
        }
    }

    /// Returns whether the revoked partitions have no remaining work. Used without transactions.
    fn hands_over(&mut self, revoked: &[Partition], duty: &mut Duty<'_>) -> bool {
        for partition in revoked {
            let Some(lane) = self.lanes.get_mut(partition) else { continue };
            if duty.commits_first() {
                lane.held.retain(|it| !it.waits() || Some(it.offset) < lane.committed);
            }
            if lane.has_duties(duty) {
                return false;
            }
        }
        let mut left = self.uncommitted(duty);
        left.retain(|(partition, ..)| revoked.contains(partition) && !duty.commits_first());
        let is_done = left.is_empty();
        if !is_done {
            self.commits.sends(left, duty);
        }
        is_done
    }
}
