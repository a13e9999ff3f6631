//! A poll returns an assignment change, an error, or records, in that order of priority. Otherwise
//! it waits until its timeout.

use std::sync::Arc;

use seedlog::ids::{CallId, LeaderEpoch};
use seedlog::op::{ConsumedRecord, Outcome, Rebalance};
use seedlog::record::Record;
use seedlog::time::Instant;

use super::Consumer;
use super::fetch_state::FetchState;
use super::member::MemberStage;
use crate::clients::context::Partition;

#[derive(Clone, Copy)]
pub struct Poll {
    pub call: CallId,
    pub max_records: usize,
    pub until: Instant,
}

impl Consumer {
    pub(super) fn polls(&mut self, poll: Poll, now: Instant) {
        self.poll = Some(poll);
        self.commits_in_time(false, now);
        self.member.is_polled();
    }

    pub(super) fn ends_poll(&mut self, outcome: Outcome) {
        self.outcomes.extend(self.poll.take().map(|poll| (poll.call, outcome)));
    }

    pub(super) fn delivers(&mut self, now: Instant) {
        let Some(poll) = self.poll else { return };
        let found = self.change(now).or_else(|| self.records(poll.max_records));
        let late = || (poll.until <= now).then(|| Outcome::Polled(Arc::new([])));
        if let Some(outcome) = found.or_else(late) {
            self.complete_poll(outcome, now);
        }
    }

    pub(super) fn complete_poll(&mut self, outcome: Outcome, now: Instant) {
        if self.poll.is_some() {
            self.ends_poll(outcome);
            self.member.on_poll_return(now);
        }
    }

    fn change(&mut self, now: Instant) -> Option<Outcome> {
        let Some(change) = self.member.ownership.take_rebalance() else {
            let MemberStage::Failed(error) = self.member.stage else { return None };
            return Some(Outcome::Failed(error));
        };
        if matches!(change, Rebalance::Revoked(_)) && self.config.commit_before_rejoin {
            self.commits_by_itself(now + self.config.api_timeout);
        }
        Some(Outcome::Rebalanced(Arc::new(change)))
    }

    fn failure(&self) -> Option<Outcome> {
        self.readings.values().find_map(FetchState::failure).map(Outcome::Failed)
    }

    fn records(&mut self, max: usize) -> Option<Outcome> {
        if self.member.ownership.is_released() {
            return None;
        }
        if self.failure().is_some() || self.readings.values().all(|it| it.fetched.is_empty()) {
            return self.failure();
        }
        let mut order: Vec<_> = self.readings.iter_mut().collect();
        let first = self.rotation % order.len();
        let mut taken = Vec::new();
        order.rotate_left(first);
        for (partition, reading) in order.into_iter().filter(|(_, it)| !it.is_paused) {
            let before = taken.len();
            let records = std::iter::from_fn(|| reading.next_record()).take(max - before);
            taken.extend(records.map(|record| consumed(partition, record)));
            if let Some(at) =
                reading.at().filter(|at| taken.len() > before && at.epoch != LeaderEpoch::NONE)
            {
                let old = self.delivered.get(partition).filter(|(topic, ..)| *topic == at.topic);
                let new = (at.topic, at.epoch, at.offset);
                let (_, epoch, offset) = old.copied().unwrap_or(new);
                self.delivered
                    .insert(partition.clone(), (new.0, new.1.max(epoch), new.2.max(offset)));
            }
        }
        if taken.is_empty() {
            return self.failure();
        }
        self.rotation += 1;
        Some(Outcome::Polled(taken.into()))
    }
}

fn consumed(partition: &Partition, record: Record) -> ConsumedRecord {
    let (topic, partition) = partition.clone();
    let Record { offset, timestamp, key, value, headers } = record;
    let headers = headers.into_iter().map(|(key, it)| (String::from_utf8_lossy(&key).into(), it));
    ConsumedRecord { topic, partition, offset, timestamp, key, value, headers: headers.collect() }
}
