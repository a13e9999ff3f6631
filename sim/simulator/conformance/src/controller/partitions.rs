//! Checks a partition's leader, ISR and ELR after each controller decision (KIP-841, KIP-966).

use std::sync::Arc;

use seedlog::ids::{NodeId, PartitionId};
use seedlog::message::Request;
use seedlog::message::admin::{ConfigResource, ElectLeadersRequest, Election};
use seedlog::message::partition::LeaderRecovery;
use seedlog::metadata::PartitionImage;
use seedlog_invariants::naming;

use super::Change;
use crate::context::CheckContext;
use crate::operators;

fn describe(state: &PartitionImage) -> String {
    let [leader, isr, elr] = [&[state.leader], &*state.isr, &*state.elr].map(naming::servers);
    format!("leader {leader} (ISR: {isr}; ELR: {elr})")
}

fn first_broken<const N: usize>(rules: [(bool, &'static str); N]) -> Option<&'static str> {
    rules.into_iter().find(|(holds, _)| !holds).map(|(_, text)| text)
}

impl Change<'_> {
    pub fn partitions(&self, cx: &mut CheckContext<'_>) {
        let have_brokers_changed = self.old.brokers != self.new.brokers;
        for (id, cur) in self.new.partitions() {
            let prev = self.old.partition(id).unwrap_or(cur);
            let is_in_doubt = !cur.elr.is_empty() || cur.leader == NodeId::NONE;
            if Arc::ptr_eq(prev, cur) && !have_brokers_changed && !is_in_doubt {
                continue;
            }
            let mut broken = self.state(id, cur);
            // The state between two changes is not observable, for example when two brokers are
            // fenced together.
            if cur.partition_epoch.0 - prev.partition_epoch.0 <= 1 {
                broken = broken
                    .or_else(|| self.leader(id, prev, cur))
                    .or_else(|| self.members(id, prev, cur))
                    .or_else(|| self.history(id, prev, cur));
            }
            let reason = broken.unwrap_or_default();
            let is_allowed = broken.is_none();
            rule!(
                cx,
                JustController,
                is_allowed,
                "{reason}: {id} had {}, and now has {}",
                describe(prev),
                describe(cur)
            );
        }
    }

    /// Returns whether the step sets `min.insync.replicas`, the only config that affects the ELR
    /// (KIP-966). As in Kafka, a broker-level update counts even if the value is unchanged.
    fn sets_minimum(&self, id: PartitionId) -> bool {
        let Some(Request::IncrementalAlterConfigs(request)) = self.request else { return false };
        let non_topic = request.resources.iter().filter(|it| it.0.kind() != ConfigResource::TOPIC);
        non_topic.flat_map(|(_, changes)| changes).any(|change| &*change.name == operators::MIN_ISR)
            || operators::min_isr_of(id, self.old) != operators::min_isr_of(id, self.new)
    }

    /// Returns whether the broker registered again with a different disk.
    fn is_wiped(&self, node: &NodeId) -> bool {
        let both = self.old.brokers.get(node).zip(self.new.brokers.get(node));
        both.is_some_and(|(prev, cur)| prev.directory != cur.directory)
    }

    /// Checks the conditions that hold regardless of the previous state.
    fn state(&self, id: PartitionId, cur: &PartitionImage) -> Option<&'static str> {
        let has_elr = self.step.scenario.controller.eligible_leader_replicas;
        let min = self.new.topic_config(id.topic).map_or(1, |config| cur.min_isr(config));
        let is_led = cur.leader != NodeId::NONE;
        let all_serve = cur.isr.iter().all(|node| self.new.is_active(*node));
        let may_know_last =
            has_elr && !is_led && !cur.last_known_elr.iter().any(|it| self.is_wiped(it));
        first_broken([
            (cur.elr.is_empty() || (has_elr && cur.isr.len() < min), "kept an unnecessary ELR"),
            (cur.elr.is_sorted(), "has an unsorted ELR"),
            (all_serve || !(has_elr || is_led), "kept an inactive broker in an ISR"),
            (has_elr || !cur.isr.is_empty(), "removed the last member of an ISR"),
            (
                cur.last_known_elr.is_empty() || may_know_last,
                "kept a last known ELR that is no longer valid",
            ),
        ])
    }

    /// Checks the epochs and the last known leader against the previous state.
    fn history(
        &self,
        id: PartitionId,
        prev: &PartitionImage,
        cur: &PartitionImage,
    ) -> Option<&'static str> {
        let is_removed = prev.replicas.iter().any(|node| !cur.replicas.contains(node));
        let epochs = i32::from(cur.leader != prev.leader || is_removed);
        let last = if prev.leader == NodeId::NONE { &*prev.last_known_elr } else { &[prev.leader] };
        let last = last.iter().filter(|node| cur.replicas.contains(node) && !self.is_wiped(node));
        let must_track = self.step.scenario.controller.eligible_leader_replicas
            && cur.leader == NodeId::NONE
            && !self.sets_minimum(id);
        let is_void = cur.partition_epoch != prev.partition_epoch
            && *prev == PartitionImage { partition_epoch: prev.partition_epoch, ..cur.clone() };
        first_broken([
            (!is_void, "wrote a partition change that changes nothing"),
            (cur.leader_epoch.0 == prev.leader_epoch.0 + epochs, "assigned the wrong leader epoch"),
            (!must_track || last.eq(&*cur.last_known_elr), "did not record the last known leader"),
        ])
    }

    /// Returns whether the broker has no proof that its log is complete (KIP-966).
    fn is_unclean(&self, node: NodeId) -> bool {
        let Some(Request::BrokerRegistration(request)) = self.request else {
            return !self.new.brokers.contains_key(&node);
        };
        let (Some(prev), Some(cur)) = (self.old.brokers.get(&node), self.new.brokers.get(&node))
        else {
            return false;
        };
        prev.epoch != cur.epoch
            && (request.previous_epoch, request.directory) != (prev.epoch, prev.directory)
    }

    fn leader(
        &self,
        id: PartitionId,
        prev: &PartitionImage,
        cur: &PartitionImage,
    ) -> Option<&'static str> {
        let serves = |node: &NodeId| self.new.is_active(*node);
        let takes_any =
            self.new.topic_config(id.topic).is_some_and(|it| it.unclean_leader_election);
        if cur.leader == NodeId::NONE {
            let is_unfenced = |node: &NodeId| serves(node) && !self.old.is_active(*node);
            let is_election = prev.leader != NodeId::NONE
                || cur.replicas.iter().any(is_unfenced)
                || self.tasks.unclean_elections;
            let others = cur.replicas.iter().filter(|_| takes_any && is_election);
            let last = cur.last_known_elr.iter().filter(|_| cur.elr.is_empty());
            let mut candidates = cur.isr.iter().chain(&*cur.elr).chain(last).chain(others);
            return candidates
                .any(serves)
                .then_some("elected no leader although a candidate is active");
        }
        let stays = cur.leader == prev.leader;
        let is_clean = prev.isr.contains(&cur.leader)
            || prev.elr.contains(&cur.leader)
            || self.proposal(id).is_some();
        let is_unclean = |it: &ElectLeadersRequest| it.election == Election::Unclean;
        let is_allowed = takes_any
            || matches!(self.request, Some(Request::ElectLeaders(it)) if is_unclean(it))
            || (prev.elr.iter().all(|node| self.is_unclean(*node) || !cur.replicas.contains(node))
                && prev.last_known_elr.contains(&cur.leader));
        let is_preferred = cur.leader == cur.replicas[0]
            && (self.tasks.preferred_elections
                || matches!(self.request, Some(Request::ElectLeaders(_))));
        // KIP-704.
        let is_reset = *cur.isr == [cur.leader]
            && cur.elr.is_empty()
            && cur.recovery == LeaderRecovery::Recovering;
        let recovery = self.proposal(id).map_or(prev.recovery, |it| it.recovery);
        first_broken([
            (serves(&cur.leader), "left a fenced or shutting-down broker as the leader"),
            (
                stays || cur.leader_epoch > prev.leader_epoch,
                "changed the leader without a new leader epoch",
            ),
            (stays || is_clean || is_allowed, "elected a leader outside the ISR and the ELR"),
            (
                stays || !cur.isr.contains(&prev.leader) || is_preferred,
                "replaced a leader that is still in the ISR",
            ),
            (
                is_clean || is_reset,
                "did not reset the ISR, ELR and recovery state after an unclean election",
            ),
            (
                !is_clean || cur.recovery == recovery,
                "changed the leader recovery state without a request",
            ),
        ])
    }

    fn members(
        &self,
        id: PartitionId,
        prev: &PartitionImage,
        cur: &PartitionImage,
    ) -> Option<&'static str> {
        let is_proposed = self.proposal(id).is_some();
        let joins = cur.isr.iter().any(|node| !prev.isr.contains(node) && *node != cur.leader);
        let is_usable = |node: &NodeId| cur.replicas.contains(node) && self.new.is_active(*node);
        let leaves = prev.isr.iter().any(|node| !cur.isr.contains(node) && is_usable(node));
        let min = self.new.topic_config(id.topic).map_or(1, |config| cur.min_isr(config));
        let complete = || prev.isr.iter().chain(&*prev.elr);
        // KIP-966: a change of `min.insync.replicas` clears the ELR.
        let is_configured =
            operators::min_isr_of(id, self.old) != operators::min_isr_of(id, self.new);
        if is_configured && !(cur.elr.is_empty() && cur.last_known_elr.is_empty()) {
            return Some("kept an ELR after min.insync.replicas changed");
        }
        let keeps_elr = self.step.scenario.controller.eligible_leader_replicas
            && cur.isr.len() < min
            && !self.sets_minimum(id)
            && (cur.leader == NodeId::NONE || complete().any(|node| *node == cur.leader));
        let is_eligible = |node: &NodeId| {
            cur.replicas.contains(node) && !cur.isr.contains(node) && !self.is_unclean(*node)
        };
        let is_forgotten = complete().any(|node| is_eligible(node) && !cur.elr.contains(node));
        let is_moved = matches!(self.request, Some(Request::AlterPartitionReassignments(_)));
        let is_ready = |state: &PartitionImage| {
            let shrinks = state.adding.len() < state.removing.len();
            let is_awaited = |node: &&NodeId| {
                state.adding.contains(node) || (shrinks && !state.removing.contains(node))
            };
            state.replicas.iter().filter(is_awaited).all(|node| cur.isr.contains(node))
        };
        let stays = |node: &NodeId| !cur.removing.contains(node);
        let kept = prev.replicas.iter().filter(|node| !prev.removing.contains(node));
        let is_reassigned = !cur.is_reassigning() && kept.eq(&*cur.replicas);
        first_broken([
            (
                is_proposed || !(joins || leaves),
                "changed an ISR without a valid request from the leader",
            ),
            (
                cur.elr.iter().all(|node| is_eligible(node) && complete().any(|it| it == node)),
                "has a replica in the ELR that may lack records",
            ),
            (!keeps_elr || !is_forgotten, "left a complete replica out of the ELR"),
            (
                is_moved || !prev.is_reassigning() || cur.is_reassigning() || is_ready(prev),
                "completed a reassignment too early",
            ),
            (
                is_moved
                    || self.tasks.replica_moves
                    || cur.replicas == prev.replicas
                    || is_reassigned,
                "changed the replicas without a reassignment",
            ),
            (
                !is_proposed
                    || !cur.is_reassigning()
                    || !is_ready(cur)
                    || !cur.isr.iter().any(stays),
                "did not complete a reassignment",
            ),
        ])
    }
}
