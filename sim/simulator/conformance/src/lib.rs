//! Conformance checks (D1 to D11) for the seedlog simulator.
//!
//! A conformance check compares one step of one simulated process with a reference model of the
//! Kafka protocol. From the inputs that the process received, its state and its own clock, the
//! model computes what the process must send, write or return. A fault elsewhere in the cluster
//! therefore never justifies a violation.
//!
//! The invariants in [`seedlog_invariants`] fail only when a bug causes harm, which may take
//! several more faults. A conformance check fails at the step that contains the bug. The checks are
//! meant for contributors who change the core. A scenario enables them with `conformance = true`.
//!
//! The models implement the protocol rules separately from the core, because a model that shared
//! the core's logic would also share its bugs. If you change the core's behavior on purpose, update
//! the reference model to match.
//!
//! This crate is internal to the simulator and has no stable API.
//!
//! # Terms
//!
//! - A *step* is one input to a process, together with the effects that it causes.
//! - An *audit* is a periodic step in which the checks inspect the whole state of the process.
//! - A *probe* clones a process or a log and sends inputs to the clone that the run would not
//!   produce. The clone is then discarded, so the run is not affected.
//! - A *model test* applies random operations to a component and to its reference model, and
//!   compares the results.

/// Reports a violation of `$check` unless `$holds` is true. The message is prefixed with the name
/// of the process, so it starts with a verb.
macro_rules! rule {
    ($cx:expr, $check:ident, $holds:expr, $($text:tt)+) => {{
        let holds = $holds;
        $cx.expect(seedlog_invariants::Check::$check, holds, || format!($($text)+))
    }};
}

mod brokers;
mod calls;
mod clients;
mod context;
mod controller;
mod coordinators;
mod liveness;
mod logs;
mod operators;
mod quorum;
mod replicas;
mod requests;
mod responses;
mod stabilization;
mod writes;

use std::sync::Arc;

use seedlog::machine::{Effect, Input};
use seedlog::time::Instant;
use seedlog_cluster::cluster::{Cluster, Process, as_configured};
use seedlog_cluster::scenario::Scenario;
use seedlog_invariants::Checkers;
use seedlog_world::{ProcessId, World};

use self::brokers::{Server, StepView};
use self::calls::Calls;
use self::clients::Clients;
use self::context::{CheckContext, PendingObligations, Step};
use self::controller::ControllerModel;
use self::coordinators::Coordinators;
use self::liveness::Wakes;
use self::logs::Logs;
use self::quorum::Voter;
use self::replicas::Leaderships;
use self::requests::Requests;
use self::writes::Writes;

pub use self::stabilization::unsettled;

/// The conformance checks of one run, with the reference models of every process.
pub struct Conformance {
    scenario: Arc<Scenario>,
    processes: Vec<ProcessModel>,
    /// The input of the current step, or `None` if the process is starting.
    input: Option<Input>,
    /// The time and description of the latest sign of instability. `None` until the stabilization
    /// phase begins.
    pub instability: Option<(Instant, String)>,
}

/// A derived method would be compiled in each crate that forks a run.
impl Clone for Conformance {
    #[inline(never)]
    fn clone(&self) -> Self {
        Conformance {
            scenario: self.scenario.clone(),
            processes: self.processes.clone(),
            input: self.input.clone(),
            instability: self.instability.clone(),
        }
    }
}

/// The reference models of one incarnation of a process.
#[derive(Clone, Default)]
struct ProcessModel {
    /// The scenario with the settings of this incarnation, if the script changes any.
    scenario: Option<Arc<Scenario>>,
    obligations: PendingObligations,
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
    decisions: ControllerModel,
}

impl Conformance {
    #[must_use]
    pub fn new(scenario: &Arc<Scenario>, world: &World<Process>) -> Self {
        let processes = world.processes().map(|_| ProcessModel::default()).collect();
        Conformance { scenario: Arc::clone(scenario), processes, input: None, instability: None }
    }

    /// Returns the settings that the models expect. Tests change them to make a check fail.
    pub fn scenario_mut(&mut self) -> &mut Scenario {
        Arc::make_mut(&mut self.scenario)
    }

    #[inline(never)]
    pub fn delivered(&mut self, input: &Input) {
        self.input = Some(input.clone());
    }

    /// Runs the checks after a process has started or has taken a step.
    #[inline(never)]
    pub fn stepped(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        effects: &[Effect],
        checkers: &mut Checkers,
    ) {
        let model =
            &mut self.processes[usize::try_from(process.0).expect("a process id fits in usize")];
        let is_start = self.input.is_none();
        let input = self.input.take().unwrap_or_else(|| {
            let is_changed = !self.scenario.reconfigured.is_empty();
            let scenario =
                is_changed.then(|| as_configured(&self.scenario, world.config(process)).into());
            *model = ProcessModel { scenario, ..ProcessModel::default() };
            Input::Wake
        });
        let halts = effects.contains(&Effect::Halt);
        let Some(machine) = world.node(process).filter(|_| !world.is_cut_short()) else { return };
        if halts && machine.broker().is_none() {
            return;
        }
        let name = world.name(process);
        let now = world.clock(process);
        let is_audit = !halts && model.obligations.is_audit(now.mono);
        let scenario = model.scenario.as_ref().unwrap_or(&self.scenario);
        let mut step = Step::new(scenario, now, &input, effects, is_audit);
        if step.is_audit {
            step.logs_on_disk = world.disk(process).logs().count();
        }
        let cx = &mut CheckContext { name, checkers, obligations: &mut model.obligations };
        model.requests.has_left = model.server.has_left();
        model.requests.step(&mut step, cx);
        model.wakes.step(&step, machine, cx);
        if let Some(broker) = machine.broker() {
            let at = StepView { step: &step, broker, requests: &model.requests };
            let disk = world.disk(process);
            if halts {
                return model.server.halts(at, cx);
            } else if is_start {
                model.server.starts(at, disk, cx);
            }
            model.server.step(at, disk, cx);
        }
        model.calls.take(&step);
        if machine.broker().is_none() && machine.controller().is_none() {
            let client = Cluster::of(&self.scenario).who(process);
            model.clients.step(&step, client, machine, &model.calls, cx);
        }
        model.calls.step(&mut step, machine, cx);
        if let Some(broker) = machine.broker() {
            model.voter.step(&step, broker.raft(), &model.requests, cx);
            responses::step(&step, broker, &model.requests, cx);
            model.leaderships.step(&step, broker, &model.requests, cx);
            model.writes.step(&step, broker, cx);
            model.coordinators.step(&step, broker, &model.requests, cx);
            model.logs.step(&step, broker, cx);
        } else if let Some(controller) = machine.controller() {
            liveness::check_no_response_after_close(&step, cx);
            model.voter.step(&step, controller.raft(), &model.requests, cx);
            model.decisions.step(&step, controller, &model.requests, cx);
        }
        if let Some(instability) = &mut self.instability
            && let Some(activity) = stabilization::instability(&step)
        {
            *instability = (world.now(), format!("{name} {activity}"));
        }
    }
}
