//! Completes the application's polls with records, a rebalance notification or an error.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::Consumer;
use crate::client::consumer::autocommit::CommitTrigger;
use crate::client::consumer::position::AssignedPartition;
use crate::error::ErrorCode;
use crate::ids::{CallId, LeaderEpoch, Offset, TopicName};
use crate::machine::{Effect, Effects};
use crate::op::{ConsumedRecord, Outcome};
use crate::record::Record;
use crate::time::{Duration, Instant};

/// A pending poll.
#[derive(Clone, Copy, Debug)]
pub(super) struct Poll {
    pub call: CallId,
    max_records: usize,
    pub until: Instant,
}

impl Consumer {
    /// Starts a poll, which implies that the application has processed the previous records.
    pub(super) fn poll(
        &mut self,
        now: Instant,
        call: CallId,
        max_records: usize,
        timeout: Duration,
    ) -> Result<(), ErrorCode> {
        if self.poll.is_some() {
            return Err(ErrorCode::InvalidRequest);
        }
        self.poll = Some(Poll { call, max_records, until: now + timeout });
        self.auto_commit(now, CommitTrigger::Poll);
        if let Some((mut ctx, group)) = self.context(now) {
            group.ownership.polled();
            if let Some(membership) = &mut group.membership {
                membership.polled(&mut ctx);
            }
        }
        Ok(())
    }

    /// Completes the pending poll if it has a result or has timed out.
    pub(super) fn deliver(&mut self, now: Instant, out: &mut Effects) {
        let Some(poll) = self.poll else { return };
        let found = self.rebalanced(now).or_else(|| self.records(now, poll));
        let late = (poll.until <= now).then(|| Outcome::Polled(Arc::new([])));
        if let Some(outcome) = found.or(late) {
            self.complete_poll(now, outcome, out);
        }
    }

    /// Completes the pending poll. `max.poll.interval.ms` restarts now, whatever the outcome.
    pub(super) fn complete_poll(&mut self, now: Instant, outcome: Outcome, out: &mut Effects) {
        let Some(poll) = self.poll.take() else { return };
        if let Some((ctx, group)) = self.context(now)
            && let Some(membership) = &mut group.membership
        {
            membership.on_poll_completed(&ctx);
        }
        out.push(Effect::Return { call: poll.call, outcome });
    }

    /// Returns a pending rebalance notification or membership error. These precede any records.
    fn rebalanced(&mut self, now: Instant) -> Option<Outcome> {
        let group = self.group.as_ref()?;
        group.membership.as_ref()?;
        if group.ownership.should_revoke() && self.setup.config.commit_before_rejoin {
            self.commit_for_itself(now, now + self.setup.config.api_timeout);
        }
        let group = self.group.as_mut()?;
        if let Some(notice) = group.ownership.notice() {
            return Some(Outcome::Rebalanced(Arc::new(notice)));
        }
        group.membership.as_ref()?.failure().map(Outcome::Failed)
    }

    fn records(&mut self, now: Instant, poll: Poll) -> Option<Outcome> {
        // The slots still include partitions that are being revoked, so deliver no records now.
        if self.group.as_ref().is_some_and(|group| group.ownership.is_acknowledged()) {
            return None;
        }
        if let Some(error) = self.active_slots().find_map(AssignedPartition::failure) {
            return Some(Outcome::Failed(error));
        }
        if self.active_slots().all(|slot| slot.buffer.is_empty()) {
            return None;
        }
        let taken = &mut self.taken;
        let (last, first) = self.active.split_at(self.turn % self.active.len());
        for &index in first.iter().chain(last) {
            if taken.len() == poll.max_records {
                break;
            }
            let slot = &mut self.slots[index];
            if slot.buffer.is_empty() {
                continue;
            }
            let before = taken.len();
            take(slot, poll.max_records, taken);
            let at = slot.position().filter(|at| at.epoch != LeaderEpoch::NONE);
            if let Some(at) = at.filter(|_| taken.len() > before) {
                let known = self.returned.entry((slot.topic.clone(), slot.partition)).or_insert(at);
                if known.topic != at.topic {
                    *known = at;
                }
                known.offset = known.offset.max(at.offset);
                known.epoch = known.epoch.max(at.epoch);
            }
        }
        if taken.is_empty() {
            return self.active_slots().find_map(AssignedPartition::failure).map(Outcome::Failed);
        }
        self.turn = self.turn.wrapping_add(1);
        self.auto_commit(now, CommitTrigger::Delivery);
        Some(Outcome::Polled(self.taken.drain(..).collect()))
    }

    /// Returns the position of a corrupt batch, which makes every poll fail. Seeking to it
    /// refetches the batch. That helps if it was corrupted in transit. If it is corrupt on the
    /// leader's disk, only a new leader helps.
    #[must_use]
    pub fn unreadable(&self) -> Option<(TopicName, i32, Offset)> {
        let is_match =
            |slot: &&AssignedPartition| slot.failure().is_some() && slot.position().is_some();
        let slot = self.active_slots().find(is_match)?;
        Some((slot.topic.clone(), slot.partition, slot.position()?.offset))
    }
}

/// Moves records from one partition's buffer into `taken`.
fn take(slot: &mut AssignedPartition, max_records: usize, taken: &mut Vec<ConsumedRecord>) {
    if slot.paused {
        return;
    }
    while taken.len() < max_records {
        let Some(position) = slot.position() else { return };
        match slot.buffer.next(position.offset) {
            // If the batch is corrupt, the next poll fails.
            Ok(None) | Err(_) => return,
            Ok(Some((record, reached))) => {
                slot.advance_to(reached);
                let Some(record) = record else { continue };
                if slot.not_older_than.is_some_and(|time| record.timestamp < time) {
                    continue;
                }
                slot.not_older_than = None;
                taken.push(consumed(slot, record));
            }
        }
    }
}

fn consumed(slot: &AssignedPartition, record: Record) -> ConsumedRecord {
    let headers = record.headers.into_iter().map(|(key, value)| {
        let key = alloc::string::String::from_utf8_lossy(&key);
        (Arc::from(&*key), value)
    });
    ConsumedRecord {
        topic: slot.topic.clone(),
        partition: slot.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key,
        value: record.value,
        headers: headers.collect(),
    }
}
