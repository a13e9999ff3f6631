//! Checks that the active controller's periodic tasks run neither early nor late.

use seedlog::config::ControllerConfig;
use seedlog::controller::Controller;
use seedlog::ids::NodeId;
use seedlog::machine::{Input, Machine as _};
use seedlog::metadata::{Image, PartitionImage};
use seedlog::time::{Duration, Instant};

use super::Change;
use crate::context::{CheckContext, Step};

/// When each task last ran.
#[derive(Clone)]
pub struct PeriodicTasks {
    written: Instant,
    balanced: Instant,
    elected_uncleanly: Instant,
}

/// The tasks that are due in one step.
#[derive(Clone, Copy, Default)]
pub struct ReadyTasks {
    pub preferred_elections: bool,
    pub replica_moves: bool,
    pub unclean_elections: bool,
}

fn balances(config: &ControllerConfig) -> bool {
    config.auto_leader_rebalance || config.auto_replica_rebalance
}

impl PeriodicTasks {
    pub fn begin(now: Instant) -> Self {
        PeriodicTasks { written: now, balanced: now, elected_uncleanly: now }
    }

    pub fn ready_tasks(&mut self, step: &Step<'_>) -> ReadyTasks {
        let config = &step.scenario.controller;
        let now = step.now.mono;
        let has_elapsed = |last: &mut Instant, interval: Duration| {
            let has_elapsed = *step.input == Input::Wake && now.since(*last) >= interval;
            *last = if has_elapsed { now } else { *last };
            has_elapsed
        };
        let is_check = has_elapsed(&mut self.balanced, config.leader_imbalance_check_interval);
        ReadyTasks {
            preferred_elections: is_check && config.auto_leader_rebalance,
            replica_moves: is_check && config.auto_replica_rebalance,
            unclean_elections: has_elapsed(
                &mut self.elected_uncleanly,
                config.unclean_election_interval,
            ),
        }
    }

    pub fn step(
        &mut self,
        change: &Change<'_>,
        controller: &Controller,
        cx: &mut CheckContext<'_>,
    ) {
        let step = change.step;
        let config = &change.step.scenario.controller;
        if change.ends.0 != change.ends.1 {
            self.written = step.now.mono;
        }
        if *step.input != Input::Wake && !step.is_audit {
            return;
        }
        let balance = self.balanced + config.leader_imbalance_check_interval;
        let next = (self.written + config.no_op_interval)
            .min(self.elected_uncleanly + config.unclean_election_interval);
        let next = if balances(config) { next.min(balance) } else { next };
        let wakes = controller.deadline().is_some_and(|deadline| deadline <= next);
        rule!(
            cx,
            JustController,
            wakes,
            "has no wake-up scheduled in time for a NoOp record or a periodic election"
        );
    }

    pub fn check_tasks(&self, change: &Change<'_>, cx: &mut CheckContext<'_>) {
        let Change { step, request, tasks, old, new, ends: (before, after) } = *change;
        // KIP-835.
        let is_idle = step.now.mono.since(self.written) >= step.scenario.controller.no_op_interval;
        if request.is_none() && before != after && !is_idle {
            rule!(cx, JustController, old != new, "wrote a NoOp record although it was not idle");
        }
        if tasks.preferred_elections {
            for (id, cur) in new.partitions() {
                let is_moved = old.partition(id).is_none_or(|prev| prev.replicas != cur.replicas);
                let is_allowed = is_moved
                    || cur.leader == cur.replicas[0]
                    || !cur.isr.contains(&cur.replicas[0]);
                let is_allowed = is_allowed || cur.leader == NodeId::NONE;
                rule!(
                    cx,
                    JustController,
                    is_allowed,
                    "did not return {id} to its preferred leader"
                );
            }
        }
        if tasks.replica_moves && old.brokers == new.brokers {
            let is_allowed = spreads(old, new);
            rule!(
                cx,
                JustController,
                is_allowed,
                "moved replicas needlessly, or left them unbalanced"
            );
        }
    }
}

/// Returns whether replicas were rebalanced exactly when they were unbalanced and no reassignment
/// was in progress.
fn spreads(old: &Image, new: &Image) -> bool {
    let both = || old.partitions().filter_map(|(id, prev)| Some((prev, new.partition(id)?)));
    let moves = both().any(|(prev, cur)| !staying(prev).eq(staying(cur)));
    if both().any(|(prev, _)| prev.is_reassigning()) {
        // An election in the same step may have completed the last reassignment.
        return !moves || both().all(|(prev, cur)| !prev.is_reassigning() || prev != cur);
    }
    let is_gone = |node: &NodeId| !old.brokers.contains_key(node);
    if both().any(|(prev, _)| prev.replicas.iter().any(is_gone)) {
        // A partition may have no eligible target broker.
        return true;
    }
    if is_even(old) { !moves } else { is_even(new) }
}

/// Returns the replicas that remain after the partition's reassignment completes.
fn staying(state: &PartitionImage) -> impl Iterator<Item = &NodeId> {
    state.replicas.iter().filter(|node| !state.removing.contains(node))
}

/// Returns whether no replica move or preferred leader change would improve the balance of the
/// active brokers.
fn is_even(image: &Image) -> bool {
    let all = || image.partitions().map(|(_, state)| state);
    let hosts = |node: &NodeId| all().filter(|it| staying(it).any(|host| host == node)).count();
    let leads = |node: &NodeId| all().filter(|it| it.replicas[0] == *node).count();
    let is_active = |node: &&NodeId| image.is_active(**node);
    let loads = image.brokers.keys().filter(is_active).map(hosts);
    let is_spread = loads.clone().max().zip(loads.min()).is_none_or(|(max, min)| max <= min + 1);
    is_spread
        && all().filter(|it| image.is_active(it.replicas[0])).all(|state| {
            let first = leads(&state.replicas[0]);
            staying(state).filter(is_active).all(|other| first <= leads(other) + 1)
        })
}
