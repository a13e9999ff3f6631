//! Rules of conduct, D1 to D11: each process keeps to the protocol, step by step.
//!
//! The promises in [`seedlog_sim_check`] break when harm is done, and that may take three faults after a
//! mistake. These rules break at the mistake. They hold what a process does against what it was
//! told, what it has, and its own clock, so no fault elsewhere excuses it. They are for whoever
//! changes the core, and a scenario asks for them with `conduct = true`.

/// Judges a step by a rule. The words follow the name of the process.
macro_rules! rule {
    ($court:expr, $check:ident, $holds:expr, $($words:tt)+) => {{
        let holds = $holds;
        $court.expect(seedlog_sim_check::Check::$check, holds, || format!($($words)+))
    }};
}

mod answers;
mod brokers;
mod calls;
mod calm;
mod clients;
mod controller;
mod coordinators;
mod court;
mod leftovers;
mod logs;
mod operators;
mod quorum;
mod replicas;
mod requests;
mod writes;

use std::sync::Arc;

use seedlog::machine::{Effect, Input};
use seedlog::time::Instant;
use seedlog_sim_check::Checkers;
use seedlog_sim_cluster::cluster::{Cluster, Process};
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_world::{ProcessId, World};

use self::brokers::{Moment, Server};
use self::calls::Calls;
use self::clients::Clients;
use self::controller::Decisions;
use self::coordinators::Coordinators;
use self::court::{Court, Debts, Step};
use self::leftovers::Wakes;
use self::logs::Logs;
use self::quorum::Voter;
use self::replicas::Leaderships;
use self::requests::Requests;
use self::writes::Writes;

pub use self::calm::unsettled;

/// The rules of conduct of one run.
#[derive(Clone)]
pub struct Conduct {
    scenario: Arc<Scenario>,
    processes: Vec<Seen>,
    /// Of the step under way; none if that is a start.
    input: Option<Input>,
    /// The last thing that a calm cluster does not do, once the run waits for one.
    pub unrest: Option<(Instant, String)>,
}

/// What was seen of one life of a process.
#[derive(Clone, Default)]
struct Seen {
    debts: Debts,
    requests: Requests,
    wakes: Wakes,
    calls: Calls,
    clients: Clients,
    server: Server,
    voter: Voter,
    leaderships: Leaderships,
    logs: Logs,
    coordinators: Coordinators,
    writes: Writes,
    decisions: Decisions,
}

impl Conduct {
    #[must_use]
    pub fn new(scenario: &Arc<Scenario>, world: &World<Process>) -> Self {
        let processes = world.processes().map(|_| Seen::default()).collect();
        Conduct { scenario: Arc::clone(scenario), processes, input: None, unrest: None }
    }

    /// The settings that the models expect. Tests change them to make a check fail.
    pub fn scenario_mut(&mut self) -> &mut Scenario {
        Arc::make_mut(&mut self.scenario)
    }

    #[inline(never)]
    pub fn delivered(&mut self, input: &Input) {
        self.input = Some(input.clone());
    }

    /// A process has made a step, or has started.
    #[inline(never)]
    pub fn stepped(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        effects: &[Effect],
        checkers: &mut Checkers,
    ) {
        let seen = &mut self.processes[usize::try_from(process.0).expect("an index fits")];
        let is_start = self.input.is_none();
        let input = self.input.take().unwrap_or_else(|| {
            *seen = Seen::default();
            Input::Wake
        });
        let halts = effects.contains(&Effect::Halt);
        let Some(machine) = world.node(process).filter(|_| !world.is_cut_short()) else { return };
        if halts && machine.broker().is_none() {
            return;
        }
        let (name, now) = (world.name(process), world.clock(process));
        let is_audit = !halts && seen.debts.is_audit(now.mono);
        let mut step = Step::new(&self.scenario, now, &input, effects, is_audit);
        if step.is_audit {
            step.logs_on_disk = world.disk(process).logs().count();
        }
        let court = &mut Court { name, checkers, debts: &mut seen.debts };
        seen.requests.has_left = seen.server.has_left();
        seen.requests.step(&mut step, court);
        seen.wakes.step(&step, machine, court);
        if let Some(broker) = machine.broker() {
            let (at, disk) =
                (Moment { step: &step, broker, requests: &seen.requests }, world.disk(process));
            if halts {
                return seen.server.halts(at, court);
            } else if is_start {
                seen.server.starts(at, disk, court);
            }
            seen.server.step(at, disk, court);
        }
        seen.calls.take(&step);
        if machine.broker().is_none() && machine.controller().is_none() {
            let who = Cluster::of(&self.scenario).who(process);
            seen.clients.step(&step, (who, machine), &seen.calls, court);
        }
        seen.calls.step(&mut step, machine, court);
        if let Some(broker) = machine.broker() {
            seen.voter.step(&step, broker.raft(), &seen.requests, court);
            answers::step(&step, broker, &seen.requests, court);
            seen.leaderships.step(&step, broker, &seen.requests, court);
            seen.writes.step(&step, broker, court);
            seen.coordinators.step(&step, broker, &seen.requests, court);
            seen.logs.step(&step, broker, court);
        } else if let Some(controller) = machine.controller() {
            leftovers::answers_nobody_in_vain(&step, court);
            seen.voter.step(&step, controller.raft(), &seen.requests, court);
            seen.decisions.step(&step, controller, &seen.requests, court);
        }
        if let Some(unrest) = &mut self.unrest
            && let Some(what) = calm::unrest(&step)
        {
            *unrest = (world.now(), format!("{name} {what}"));
        }
    }
}
