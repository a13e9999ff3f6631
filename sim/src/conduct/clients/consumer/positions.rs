//! A consumer fetches from where its last answer, its group, a seek or `auto.offset.reset` has put
//! it, and checks that position with each new leader (KIP-320).

use std::collections::BTreeMap;

use seedlog::config::IsolationLevel;
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, LeaderEpoch, Offset, TopicRef};
use seedlog::message::fetch::{FetchRequest, FetchedPartition, Isolation};
use seedlog::message::offsets::OffsetSpec;
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome, Rebalance, SeekTo};

use super::reading::{Place, Reading};
use crate::conduct::clients::leaders::Leaders;
use crate::conduct::clients::links::Flight;
use crate::conduct::clients::turn::{Deed, Partition, Retry, Turn};

#[derive(Clone, Default)]
pub struct Positions(BTreeMap<Partition, Reading>);

impl Positions {
    pub fn take(&mut self, deed: Deed<'_>, leaders: &mut Leaders, turn: &mut Turn<'_, '_>) {
        match deed {
            Deed::Sent(flight) => self.sent(flight, leaders, turn),
            Deed::Answered(flight, response) => {
                self.answered(flight.correlation, response, leaders, turn);
                self.failed(flight.correlation, turn);
            }
            Deed::Unanswered(flight) => self.failed(flight.correlation, turn),
            Deed::Called(_, op) if **op == Op::Unsubscribe => self.0.clear(),
            Deed::Returned(call, Outcome::Done) => self.done(&call.op, turn),
            Deed::Returned(_, Outcome::Rebalanced(change)) => {
                if let Rebalance::Lost(_) = **change {
                    self.0.clear();
                }
            }
            Deed::Returned(_, Outcome::Polled(records)) => {
                for ((topic, partition), _) in self.0.iter().filter(|(_, it)| it.is_paused) {
                    let mut own = records.iter().filter(|it| it.partition == *partition);
                    must!(turn, own.all(|it| it.topic != *topic), "gives records though paused");
                }
            }
            Deed::Called(..) | Deed::Woken | Deed::Disconnected | Deed::Returned(..) => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change no position")]
    fn done(&mut self, op: &Op, turn: &mut Turn<'_, '_>) {
        match op {
            Op::Assign(all) => {
                self.0.retain(|partition, _| all.contains(partition));
                for partition in all {
                    self.0.entry(partition.clone()).or_insert(Reading::new(Place::reset(turn)));
                }
            }
            Op::Seek { topic, partition, to } => {
                let place = match *to {
                    SeekTo::Earliest => Place::Reset(OffsetSpec::Earliest),
                    SeekTo::Latest => Place::Reset(OffsetSpec::Latest),
                    SeekTo::Time(time) => Place::Reset(OffsetSpec::At(time)),
                    SeekTo::Offset(offset) => Place::at(offset, LeaderEpoch::NONE),
                };
                let is_negative = matches!(to, SeekTo::Offset(offset) if offset.0 < 0);
                must!(turn, !is_negative, "seeks to a negative offset");
                if let Some(it) = self.0.get_mut(&(topic.clone(), *partition)) {
                    (it.place, it.asked, it.retry) = (place, None, Retry::default());
                }
            }
            Op::Pause { topic, partition } | Op::Resume { topic, partition } => {
                let reading = self.0.get_mut(&(topic.clone(), *partition));
                reading.into_iter().for_each(|it| it.is_paused = matches!(op, Op::Pause { .. }));
            }
            _ => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about positions")]
    fn sent(&mut self, flight: &Flight, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        let name = flight.request.api().name();
        let mut asks = |topic: &TopicRef, partition, epoch, is_due: &dyn Fn(&mut Place) -> bool| {
            let reading = leaders.partition(topic, partition).and_then(|it| self.0.get_mut(&it));
            let Some(it) = reading.filter(|it| !it.is_paused && it.asked.is_none()) else {
                return must!(
                    turn,
                    false,
                    "sends {name} for a partition that does not wait for it"
                );
            };
            must!(turn, is_due(&mut it.place), "sends {name}, against its position");
            it.retry.tries(name, turn);
            it.asked = Some((flight.correlation, epoch));
        };
        match &*flight.request {
            Request::Fetch(request) => {
                for it in &request.partitions {
                    let leader = it.current_leader_epoch;
                    asks(&it.topic, it.partition, leader, &|place| {
                        let Place::At { offset, epoch, checked } = place else { return false };
                        let is_checked = *epoch == LeaderEpoch::NONE || *checked >= leader;
                        *checked = leader.max(*checked);
                        is_checked && *offset == it.fetch_offset
                    });
                }
                must!(turn, keeps_settings(request, turn), "fetches against its settings");
            }
            Request::ListOffsets(request) => request.partitions.iter().for_each(|it| {
                let is_due = |place: &mut Place| *place == Place::Reset(it.spec);
                asks(&it.topic, it.partition, it.current_leader_epoch, &is_due);
            }),
            Request::OffsetForLeaderEpoch(request) => request.partitions.iter().for_each(|it| {
                let is_due = |place: &mut Place| {
                    matches!(place, Place::At { epoch, .. } if *epoch == it.leader_epoch)
                };
                asks(&it.topic, it.partition, it.current_leader_epoch, &is_due);
            }),
            Request::OffsetFetch(request) => {
                must!(turn, request.require_stable, "takes offsets that may still change");
                let all = request.groups.iter().flat_map(|it| it.partitions.iter().flatten());
                for partition in all.filter_map(|(topic, index)| leaders.partition(topic, *index)) {
                    let asked = Some((flight.correlation, LeaderEpoch::NONE));
                    self.0.insert(partition, Reading { asked, ..Reading::new(Place::Committed) });
                }
            }
            _ => {}
        }
    }

    /// The partition that waits for this answer, with the leader epoch that it has named.
    fn waiting(
        &mut self,
        of: CorrelationId,
        key: &Partition,
    ) -> Option<(&mut Reading, LeaderEpoch)> {
        let reading = self.0.get_mut(key)?;
        let (_, epoch) = reading.asked.take_if(|(asked, _)| *asked == of)?;
        Some((reading, epoch))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about positions")]
    fn answered(
        &mut self,
        of: CorrelationId,
        response: &Response,
        leaders: &mut Leaders,
        turn: &Turn<'_, '_>,
    ) {
        match response {
            Response::Fetch(answer) => {
                answer.partitions.iter().for_each(|it| self.fetched(of, it, leaders, turn));
            }
            Response::ListOffsets(answer) => {
                for it in answer.partitions.iter().filter(|it| it.error.is_ok()) {
                    let key = leaders.partition(&it.topic, it.partition);
                    let Some((reading, _)) = key.and_then(|it| self.waiting(of, &it)) else {
                        continue;
                    };
                    let (offset, epoch) = (it.offset, it.leader_epoch);
                    reading.retry = Retry::default();
                    reading.place = match offset == Offset::NONE {
                        true => Place::Reset(OffsetSpec::Latest),
                        false => Place::At { offset, epoch, checked: epoch },
                    };
                }
            }
            Response::OffsetForLeaderEpoch(answer) => {
                for it in answer.partitions.iter().filter(|it| it.error.is_ok()) {
                    let key = leaders.partition(&it.topic, it.partition);
                    if let Some((reading, epoch)) = key.and_then(|it| self.waiting(of, &it)) {
                        reading.checked(epoch, it, turn);
                    }
                }
            }
            Response::OffsetFetch(answer) => {
                let groups = answer.groups.iter().filter(|group| group.error.is_ok());
                for it in groups.flat_map(|it| &it.partitions).filter(|it| it.error.is_ok()) {
                    let key = leaders.partition(&it.topic, it.partition);
                    let Some((reading, _)) = key.and_then(|it| self.waiting(of, &it)) else {
                        continue;
                    };
                    reading.place = match it.offset == Offset::NONE {
                        true => Place::reset(turn),
                        false => Place::at(it.offset, it.leader_epoch),
                    };
                }
            }
            _ => {}
        }
    }

    fn fetched(
        &mut self,
        of: CorrelationId,
        answer: &FetchedPartition,
        leaders: &mut Leaders,
        turn: &Turn<'_, '_>,
    ) {
        let Some(key) = leaders.partition(&answer.topic, answer.partition) else { return };
        let Some((reading, _)) = self.waiting(of, &key) else { return };
        if answer.error.is_ok() {
            reading.fetched(answer);
        } else if answer.error == ErrorCode::OffsetOutOfRange {
            (reading.place, reading.retry) = (Place::reset(turn), Retry::default());
        } else {
            reading.retry.failed(turn);
            // KIP-951: a new leader is asked at once.
            if answer.current_leader.is_some_and(|(_, epoch)| epoch > leaders.epoch(&key)) {
                reading.retry.earliest = turn.now;
            }
            if !reading.is_assigned {
                leaders.redirected(&key, answer.error, answer.current_leader);
            }
        }
    }

    /// A poll waits, so the consumer asks again as soon as a back-off is over.
    pub fn settled(&self, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        for (partition, it) in &self.0 {
            let backs_off = turn.now < it.retry.earliest && !it.is_paused && !it.is_assigned;
            if backs_off && leaders.newest(partition).is_some() && leaders.is_complete(turn) {
                turn.owes(it.retry.latest, "ask a leader again");
            }
        }
    }

    /// What still waits for this request will ask again.
    fn failed(&mut self, of: CorrelationId, turn: &Turn<'_, '_>) {
        for reading in self.0.values_mut() {
            if reading.asked.take_if(|(asked, _)| *asked == of).is_some() {
                reading.retry.failed(turn);
            }
        }
    }
}

fn keeps_settings(fetch: &FetchRequest, turn: &Turn<'_, '_>) -> bool {
    let config = turn.settings.consumer;
    let is_committed = config.isolation_level == IsolationLevel::ReadCommitted;
    (fetch.isolation == Isolation::ReadCommitted) == is_committed
        && (fetch.max_wait, fetch.min_bytes) == (config.fetch_max_wait, config.fetch_min_bytes)
        && fetch.max_bytes == config.fetch_max_bytes
        && fetch.partitions.iter().all(|it| it.max_bytes == config.max_partition_fetch_bytes)
}
