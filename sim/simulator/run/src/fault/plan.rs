//! Plans the next fault of a source: its target, and the actions that begin and end it.

use seedlog::ids::NodeId;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_cluster::cluster::fuzz;
use seedlog_cluster::scenario::script::{
    Action, ClockAct, DiskAct, LinkAct, Part, ProcessAct, Role, Unflushed,
};
use seedlog_cluster::scenario::{FaultKind, Target};
use seedlog_world::ProcessId;

use super::{PlannedFault, Source, Survivors};

impl Survivors<'_> {
    /// Plans the next fault of a source. Returns `None` if there is no target, or the fault would
    /// exceed the budget. `number` is the index of the source.
    pub(super) fn plan(&self, number: usize, source: &mut Source) -> Option<PlannedFault> {
        use FaultKind as F;
        match source.settings.kind {
            F::Crash | F::Power => self.stop(source, ProcessAct::Crash, ProcessAct::Start),
            F::Pause => self.stop(source, ProcessAct::Pause, ProcessAct::Resume),
            F::Wipe => self.stop(source, ProcessAct::Wipe, ProcessAct::Start),
            // The restart also ends a shutdown that hangs.
            F::Shutdown | F::Roll => self.stop(source, ProcessAct::Shutdown, ProcessAct::Restart),
            F::Split => self.split(&mut source.rng),
            F::Isolate | F::Deafen | F::Mute => self.cut_off(source),
            F::Strand => self.cut_from_servers(source),
            F::Hold | F::Lose => self.hold(number, source),
            F::Cut => self.link_fault(source, LinkAct::Cut),
            F::Clog => self.link_fault(source, LinkAct::Clog),
            F::Lag => self.link_fault(source, LinkAct::Lag(source.settings.amount)),
            F::Reset => {
                let process = self.view.cluster.only(self.target(source)?);
                Some(PlannedFault::of(Action::Process(ProcessAct::Reset, process)))
            }
            F::DiskSlow => self.slow_disk(source),
            F::DiskStall => self.stall_disk(source),
            F::DiskError => self.fail_disk(source, DiskAct::Error),
            F::DiskFull => self.fail_disk(source, DiskAct::Full),
            F::DiskRot => self.corrupt_disk(source),
            F::DiskCut => self.damage_log(source, DiskAct::Cut(None)),
            F::DiskUnlink => self.damage_log(source, DiskAct::Unlink(None)),
            F::ClockJump => self.jump_clock(source),
            F::ClockFreeze => self.freeze_clock(source),
            F::Reassign => self.reassign(source),
            F::Elect => {
                let part = self.random_partition(source)?;
                Some(PlannedFault::of(Action::Elect(part, false)))
            }
            F::Churn => Some(self.churn(number, &mut source.rng)),
            F::Grow if source.settings.topics.is_empty() => {
                Some(self.grow(number, &mut source.rng))
            }
            F::Grow => self.grow_in_use(source),
            F::Configure => self.configure(source),
            F::Tool => Some(PlannedFault::of(Action::Tool(tool(source)))),
            F::Trim => self.trim(source),
        }
    }

    /// Picks a target for a source: a matching process that is up and not affected by another
    /// fault.
    pub(super) fn target(&self, source: &mut Source) -> Option<ProcessId> {
        let view = self.view;
        let cluster = self.view.cluster;
        let target = source.settings.target;
        let all: Vec<ProcessId> = match target {
            Target::Broker => cluster.all(Role::Broker).collect(),
            Target::Controller => cluster.all(Role::Controller).collect(),
            Target::Server => cluster.servers().collect(),
            Target::Producer => cluster.all(Role::Producer).collect(),
            Target::Consumer => cluster.all(Role::Consumer).collect(),
            Target::App => cluster.all(Role::App).collect(),
            Target::Feed => cluster.all(Role::Feed).collect(),
            Target::Store => cluster.all(Role::Store).collect(),
            Target::Client => cluster.clients().collect(),
            Target::Anyone => cluster.everybody().collect(),
            Target::ActiveController => view.controller().into_iter().collect(),
            Target::GroupCoordinator => view.hosts(CoordinatorKind::Group),
            Target::TransactionCoordinator => match source.coordinator {
                Some(process) => vec![process],
                None => view.hosts(CoordinatorKind::Transaction),
            },
            Target::Leader | Target::Follower => {
                let part = self.random_partition(source)?;
                let state = view.partition(&part)?;
                let matches =
                    |node: &&NodeId| (**node == state.leader) == (target == Target::Leader);
                let nodes = state.replicas.iter().filter(matches);
                nodes.filter_map(|node| view.process(*node)).collect()
            }
        };
        let comes_back = source.settings.lasts.is_some();
        let is_healthy = |process: &ProcessId| {
            let role = cluster.who(*process).role;
            (role != Role::Store || target == Target::Store)
                // The admin client never fails permanently, because unclean elections need it.
                && (role != Role::Admin || comes_back)
                && source.coordinator.is_none_or(|triggered| triggered == *process)
                && view.world.is_up(*process)
                && !view.world.is_paused(*process)
                && !self.faults.is_affected(*process)
        };
        let healthy: Vec<ProcessId> = all.into_iter().filter(is_healthy).collect();
        (!healthy.is_empty()).then(|| source.rng.pick(&healthy))
    }

    pub(super) fn random_partition(&self, source: &mut Source) -> Option<Part> {
        let Source { settings, rng, .. } = source;
        let parts = match &settings.topics[..] {
            [] => self.view.partitions(),
            topics => topics.iter().flat_map(|topic| self.view.partitions_of(topic)).collect(),
        };
        (!parts.is_empty()).then(|| rng.pick(&parts))
    }

    /// Plans to stop or pause one process, temporarily or permanently.
    fn stop(
        &self,
        source: &mut Source,
        begin: ProcessAct,
        end: ProcessAct,
    ) -> Option<PlannedFault> {
        let kind = source.settings.kind;
        let process = match kind == FaultKind::Roll {
            true => self.next_to_restart(source)?,
            false => self.target(source)?,
        };
        let is_permanent = source.settings.lasts.is_none();
        let loses = matches!(kind, FaultKind::Power | FaultKind::Wipe) || is_permanent;
        if !self.may_take_down(process)
            || (loses && !self.may_lose_data(process))
            || (begin != ProcessAct::Pause && !self.may_crash(process))
        {
            source.held_back += u64::from(is_permanent);
            return None;
        }
        let group = self.view.cluster.only(process);
        let begin = if kind == FaultKind::Power {
            let unflushed = [
                Unflushed::Some,
                Unflushed::Some,
                Unflushed::Lost,
                Unflushed::Kept,
                Unflushed::Torn,
            ];
            Action::Power(group.clone(), source.rng.pick(&unflushed))
        } else {
            Action::Process(begin, group.clone())
        };
        let outage = PlannedFault::outage(process, begin, Action::Process(end, group));
        Some(PlannedFault { loses: loses.then_some(process), ..outage })
    }

    /// Returns the next server of a rolling restart, once every partition has a full ISR again.
    fn next_to_restart(&self, source: &mut Source) -> Option<ProcessId> {
        let view = self.view;
        let count = view.cluster.brokers + view.cluster.controllers;
        let from = source.next_server;
        let is_present = |next: &u32| !self.faults.is_out(ProcessId(next % count));
        let next = (from..from + count).find(is_present)?;
        let process = ProcessId(next % count);
        let is_whole = |part: &Part| {
            view.partition(part).is_some_and(|state| {
                let is_back = |node: &NodeId| state.isr.contains(node) || self.is_lost(*node);
                state.replicas.iter().all(is_back)
            })
        };
        let is_whole = view.partitions().iter().all(is_whole);
        if !is_whole || !view.world.is_up(process) || self.faults.is_affected(process) {
            return None;
        }
        source.next_server = next + 1;
        Some(process)
    }

    fn freeze_clock(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target(source).filter(|it| self.may_take_down(*it))?;
        let clock = |act| Action::Clock(self.view.cluster.node_expr(process), act);
        Some(PlannedFault::outage(process, clock(ClockAct::Freeze), clock(ClockAct::Thaw)))
    }

    fn jump_clock(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.view.cluster.node_expr(self.target(source)?);
        let by = source.settings.amount.draw(&mut source.rng);
        let is_forward = source.rng.chance(1, 2);
        let act = if is_forward { ClockAct::Forward(by) } else { ClockAct::Back(by) };
        Some(PlannedFault::of(Action::Clock(process, act)))
    }
}

/// Draws the number of a `tool` request. A tool that targets coordinators is a fuzzing client.
#[expect(clippy::wildcard_enum_match_arm, reason = "other targets get admin tool requests")]
fn tool(source: &mut Source) -> u64 {
    let first = match source.settings.target {
        Target::GroupCoordinator => fuzz::NUMBERS,
        Target::TransactionCoordinator => 2 * fuzz::NUMBERS,
        _ => 0,
    };
    first + source.rng.below(fuzz::NUMBERS)
}
