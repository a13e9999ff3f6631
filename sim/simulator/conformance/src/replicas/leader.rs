//! Conformance check D4: the model of one leader epoch. From the followers' fetches, it derives
//! which followers are in sync and what is committed.

use std::collections::BTreeMap;

use seedlog::broker::Broker;
use seedlog::collections::CollectTree as _;
use seedlog::event::IsrView;
use seedlog::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use seedlog::machine::Effect;
use seedlog::replica::Replica;
use seedlog::time::{Duration, Instant};

use super::isr::Proposal;
use crate::context::{CheckContext, Step};
use crate::responses::{is_single, min_isr};

#[derive(Clone)]
pub struct Leadership {
    pub epoch: LeaderEpoch,
    pub high_watermark: Offset,
    /// The ISR from the last event.
    pub isr: Option<IsrView>,
    pub followers: BTreeMap<NodeId, Follower>,
    pub proposal: Option<Proposal>,
    /// When the leadership began, or when its last proposal ended.
    pub settled: Instant,
}

/// A follower's fetches in this leader epoch.
#[derive(Clone, Copy)]
pub struct Follower {
    pub end: Offset,
    pub incarnation: BrokerEpoch,
    /// The time of the last fetch, and the leader's log end offset at that time.
    last: Option<(Instant, Offset)>,
    /// The lower and upper bound of when the follower was last caught up. They differ only after a
    /// step with an append, which may have come after the fetch.
    caught_up: (Option<Instant>, Option<Instant>),
    /// Since when the follower has been missing a record.
    behind: Option<Instant>,
}

impl Follower {
    fn new(now: Instant, is_in_sync: bool) -> Self {
        let caught_up = is_in_sync.then_some(now);
        Follower {
            end: Offset::NONE,
            incarnation: BrokerEpoch::NONE,
            last: None,
            caught_up: (caught_up, caught_up),
            behind: Some(now),
        }
    }

    pub fn may_lag(&self, now: Instant, max_lag: Duration) -> bool {
        self.behind.is_some() && self.caught_up.0.is_none_or(|at| now.since(at) > max_lag)
    }

    /// Returns the time from which the follower is certainly lagging, unless it catches up.
    pub fn lags_from(&self, max_lag: Duration) -> Option<Instant> {
        Some(self.behind?.max(self.caught_up.1.map_or(Instant::ZERO, |at| at + max_lag)))
    }

    /// Returns whether the follower is active and fetched with its current broker epoch (KIP-841,
    /// KIP-903).
    pub fn is_eligible(&self, node: NodeId, broker: &Broker) -> bool {
        let registered = broker.image().brokers.get(&node);
        registered.is_some_and(|it| it.is_active() && it.epoch == self.incarnation)
    }
}

impl Leadership {
    pub fn begin(replica: &Replica, isr: &IsrView, now: Instant) -> Self {
        let others = isr.committed.iter().filter(|node| **node != replica.leader());
        Leadership {
            epoch: replica.leader_epoch(),
            high_watermark: replica.high_watermark(),
            isr: None,
            followers: others.map(|node| (*node, Follower::new(now, true))).collect_tree(),
            proposal: None,
            settled: now,
        }
    }

    pub fn fetched(
        &mut self,
        node: NodeId,
        incarnation: BrokerEpoch,
        end: Offset,
        replica: &Replica,
        step: &Step<'_>,
    ) {
        let now = step.now.mono;
        let leader_end = replica.log().end_offset();
        let follower = self.followers.entry(node).or_insert_with(|| Follower::new(now, false));
        let caught_up = match follower.last {
            _ if end >= leader_end => Some(now),
            // Under load, a follower is caught up as of its previous fetch if it has what the
            // leader had then.
            Some((then, had)) if end >= had => Some(then),
            Some(_) | None => None,
        };
        // A coordinator appends as soon as a fetch has committed its last record.
        let appends =
            |it: &Effect| matches!(it, Effect::Append { log, .. } if *log == replica.log().id());
        let at_most = if step.effects.iter().any(appends) { Some(now) } else { caught_up };
        *follower = Follower {
            end,
            incarnation,
            last: Some((now, leader_end)),
            caught_up: (follower.caught_up.0.max(caught_up), follower.caught_up.1.max(at_most)),
            behind: (end < leader_end).then(|| follower.behind.unwrap_or(now)),
        };
    }

    pub fn appended(&mut self, replica: &Replica, now: Instant) {
        for follower in self.followers.values_mut().filter(|it| it.end < replica.log().end_offset())
        {
            follower.behind.get_or_insert(now);
        }
    }

    /// Returns the offset that all ISR members have reached, including those that may have joined
    /// (KIP-497).
    fn replicated(&self, replica: &Replica, broker: &Broker) -> Offset {
        let Some(isr) = self.isr.as_ref().filter(|isr| isr.committed.len() >= min_isr(replica))
        else {
            return Offset::NONE;
        };
        if broker.setup().broker.replica_commit_awaits_metadata {
            let known_epoch =
                broker.image().partition(replica.id()).map(|state| state.partition_epoch);
            if known_epoch < Some(isr.partition_epoch) {
                return Offset::NONE;
            }
        }
        let others = isr.maximal.iter().filter(|node| **node != replica.leader());
        let ends = others.map(|node| self.followers.get(node).map_or(Offset::NONE, |it| it.end));
        ends.fold(replica.log().end_offset(), Offset::min)
    }

    pub fn commits(
        &mut self,
        offset: Offset,
        replica: &Replica,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let has_advanced = offset > std::mem::replace(&mut self.high_watermark, offset);
        if has_advanced && is_single(step) {
            let id = replica.id();
            let is_allowed = offset <= self.replicated(replica, broker);
            rule!(
                cx,
                JustReplica,
                is_allowed,
                "committed {id} up to offset {offset} before the whole ISR had it"
            );
            // KAFKA-7128: a follower that is keeping up could never reach a high watermark that
            // runs ahead of it.
            let max_lag = step.scenario.broker.replica_lag_time_max;
            let leaves_behind = self.followers.iter().any(|(node, it)| {
                let keeps_up = it.caught_up.0.is_some_and(|at| step.now.mono.since(at) <= max_lag);
                it.end < offset && keeps_up && it.is_eligible(*node, broker)
            });
            let is_allowed = !leaves_behind || step.applies_metadata() || broker.is_shutting_down();
            rule!(
                cx,
                JustReplica,
                is_allowed,
                "committed {id} without waiting for a follower that is about to join the ISR"
            );
        }
    }

    /// Checks that a leader commits what it can after a fetch, an append or an ISR change. It may
    /// wait for a follower that is about to join the ISR (KAFKA-7128).
    pub fn has_committed(
        &self,
        replica: &Replica,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let max_lag = step.scenario.broker.replica_lag_time_max;
        let joining = self.followers.iter().filter(|(node, it)| {
            it.caught_up.1.is_some_and(|at| step.now.mono.since(at) <= max_lag)
                && it.is_eligible(**node, broker)
        });
        let expected = joining
            .fold(self.replicated(replica, broker), |expected, (_, it)| expected.min(it.end));
        let id = replica.id();
        let has = replica.high_watermark() >= expected;
        rule!(
            cx,
            JustReplica,
            has,
            "did not commit {id} up to offset {expected} although it could"
        );
    }

    /// Checks for commits that a config change or elapsed time has made possible.
    pub fn audit(
        &self,
        replica: &Replica,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let id = replica.id();
        let hwm = replica.high_watermark();
        if self.replicated(replica, broker) > hwm {
            let limit = 2 * step.scenario.broker.replica_lag_time_max;
            let is_allowed = cx.may_be_pending(("commit", id, hwm), limit);
            rule!(
                cx,
                JustReplica,
                is_allowed,
                "did not commit records that the whole ISR of {id} has"
            );
        }
    }
}
