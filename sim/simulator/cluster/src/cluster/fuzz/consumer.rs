//! Fuzzed KIP-848 heartbeats. Members change subscriptions, use patterns, and delay revocations.

use std::sync::Arc;

use seedlog::coordinator::group::view::{CurrentValue, Kind};
use seedlog::message::Request;
use seedlog::message::consumer_group::{ConsumerGroupHeartbeatRequest, TopicPartitions};

use super::{Fuzzer, Member};

/// Subscription patterns. The last is empty, and the one before it is invalid.
const PATTERNS: [&str; 5] = ["str.*", r"\Qstr\E.*", "orders", "(", ""];

impl Fuzzer<'_> {
    pub(super) fn consumer(&mut self, group: Arc<str>) -> Request {
        let members = self.members(&group);
        let mut member = self.member(&members);
        match self.rng.below(24) {
            0 => member.generation = -1,
            1 if member.instance.is_some() || self.rng.chance(1, 4) => member.generation = -2,
            2 => member.generation = 0,
            turn if members.is_empty() || turn == 3 || (turn == 4 && members.len() < 3) => {
                let id = self.rng.pick(&["m1", "m2", "m3", "m4"]).into();
                member = Member { id, instance: self.instance(), generation: 0 };
            }
            _ => {}
        }
        let current = self.current(&group, &member.id);
        if self.rng.chance(1, 10) && current.previous_epoch > 0 {
            member.generation = current.previous_epoch;
        }
        let joins = member.generation == 0;
        let is_full = joins || self.rng.chance(1, 8);
        let mut includes = |of_8| is_full || self.rng.chance(of_8, 8);
        let has_timeout = includes(1);
        let has_topics = includes(1);
        let has_owned = includes(5);
        let mut request = ConsumerGroupHeartbeatRequest {
            group,
            member: member.id,
            member_epoch: member.generation,
            instance: member.instance,
            rack: self.or_invalid(None, &[Some("east".into())]),
            client_id: self.or_invalid("s1", &["s2"]).into(),
            client_host: "here".into(),
            rebalance_timeout: has_timeout.then(|| self.millis(&[100, 250, 600])),
            subscribed_topics: has_topics.then(|| self.subscription()),
            subscribed_regex: self.rng.chance(1, 10).then(|| self.rng.pick(&PATTERNS).into()),
            assignor: self.rng.chance(1, 8).then(|| self.rng.pick(&["uniform", "range"]).into()),
            owned: has_owned.then(|| if joins { Vec::new() } else { self.owned(&current) }),
        };
        if self.rng.chance(1, if is_full { 4 } else { 16 }) {
            self.invalidate(&mut request);
        }
        Request::ConsumerGroupHeartbeat(request)
    }

    fn current(&self, group: &str, id: &str) -> CurrentValue {
        let Some(Kind::Consumer(group)) = self.group(group).map(|group| &group.kind) else {
            return CurrentValue::default();
        };
        group.members.get(id).map(|member| member.current.clone()).unwrap_or_default()
    }

    /// Returns the owned partitions: the assignment and some of the revoked ones, or occasionally
    /// none.
    fn owned(&mut self, current: &CurrentValue) -> TopicPartitions {
        let kept = current.revoking.keys().take(self.rng.pick(&[0, 1, usize::MAX]));
        let all = current.assigned.keys().chain(kept).take(self.or_invalid(usize::MAX, &[0]));
        all.map(|(topic, index)| (*topic, vec![*index])).collect()
    }

    /// Omits one field, or sets it to an invalid value.
    fn invalidate(&mut self, request: &mut ConsumerGroupHeartbeatRequest) {
        match self.rng.below(10) {
            0 => request.member = "".into(),
            1 => request.member_epoch = -3,
            2 => request.instance = Some("".into()),
            3 => request.rack = Some("".into()),
            4 => request.assignor = Some("other".into()),
            5 => request.rebalance_timeout = None,
            6 => request.subscribed_topics = None,
            7 => {
                request.subscribed_topics = None;
                request.subscribed_regex = Some(PATTERNS[0].into());
            }
            8 => request.owned = None,
            _ => request.owned = Some(vec![Default::default()]),
        }
    }
}
