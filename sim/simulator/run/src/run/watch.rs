//! Observes every event of a run: feeds the checkers, updates counters, and queues what the run
//! must react to.

use std::collections::BTreeMap;
use std::hint::cold_path;

use seedlog::event::{CoveragePoint, Event, RaftRole};
use seedlog::ids::CallId;
use seedlog::machine::{Effect, FileKey, Input, Survived, SurvivedLog};
use seedlog::op::Outcome;
use seedlog_cluster::app::Progress;
use seedlog_cluster::cluster::{Cluster, Coordinators, Process, Setup};
use seedlog_cluster::scenario::Trigger;
use seedlog_cluster::scenario::script::Role;
use seedlog_conformance::Conformance;
use seedlog_invariants::Checkers;
use seedlog_world::{Lifecycle, Observer, ProcessId, World};

use super::app_timeline::AppTimeline;
use super::diagram::Diagram;
use super::names::Names;
use super::served::Arrival;
use super::timeline::Timeline;
use super::trace::Trace;
use crate::delivery::DeliveryReport;
use crate::fault::aim::RiskMonitor;

/// The observer of a run.
#[derive(Clone)]
pub struct Watch {
    pub cluster: Cluster,
    /// `None` if checks are disabled.
    pub checkers: Option<Checkers>,
    pub(crate) conformance: Option<Conformance>,
    pub trace: Option<Trace>,
    pub app_timeline: Option<AppTimeline>,
    pub timeline: Option<Timeline>,
    pub diagram: Option<Diagram>,
    pub names: Names,
    /// The calls that returned in the last step.
    pub returned: Vec<(ProcessId, CallId, Outcome)>,
    /// The process lifecycle changes in the last step.
    pub changes: Vec<(ProcessId, Lifecycle)>,
    /// The server events in the last step that can trigger faults.
    pub cues: Vec<(Trigger, ProcessId)>,
    /// `None` unless faults are being aimed.
    pub(super) risks: Option<RiskMonitor>,
    pub marks: Coverage,
    pub coordinators: Coordinators,
    /// The progress of applications.
    pub apps: Progress,
    /// The data for the delivery report. `None` if checks are disabled.
    pub delivery: Option<DeliveryReport>,
    /// What the driver of a served run has not collected yet. `None` in other runs.
    pub(super) arrivals: Option<Vec<Arrival>>,
}

/// Counters for elections and coverage points.
#[derive(Clone, Debug, Default)]
pub struct Coverage {
    /// How often a broker became a partition leader.
    pub leaders: u64,
    /// How often a controller became the quorum leader.
    pub controllers: u64,
    /// How often each coverage point was reached.
    sometimes: BTreeMap<CoveragePoint, u64>,
}

impl Watch {
    #[must_use]
    pub fn new(
        cluster: &Cluster,
        checkers: Option<Checkers>,
        delivery: Option<DeliveryReport>,
    ) -> Self {
        Watch {
            cluster: cluster.clone(),
            checkers,
            conformance: None,
            trace: None,
            app_timeline: None,
            timeline: None,
            diagram: None,
            names: Names::default(),
            returned: Vec::new(),
            changes: Vec::new(),
            cues: Vec::new(),
            risks: None,
            marks: Coverage::default(),
            coordinators: Coordinators::default(),
            apps: Progress::default(),
            delivery,
            arrivals: None,
        }
    }

    /// Returns whether the run serves external clients.
    pub(super) fn is_served(&self) -> bool {
        self.arrivals.is_some()
    }

    /// Queues an arrival if it concerns an external client.
    #[cold]
    fn arrived(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        arrival: impl FnOnce() -> Arrival,
    ) {
        if let (Some(arrivals), Setup::External) = (&mut self.arrivals, world.config(process)) {
            arrivals.push(arrival());
        }
    }

    /// Notifies the checkers that wall clocks may be wrong.
    pub fn doubt_clocks(&mut self) {
        if let Some(checkers) = &mut self.checkers {
            checkers.doubt_clocks();
        }
    }
}

impl Coverage {
    /// Returns the coverage points that were reached, and how often.
    pub fn reached(&self) -> impl Iterator<Item = (CoveragePoint, u64)> {
        self.sometimes.iter().map(|(point, count)| (*point, *count))
    }

    fn count(&mut self, event: &Event) {
        if let Event::LeaderStarted { .. } = event {
            self.leaders += 1;
        } else if let Event::RoleChanged { role: RaftRole::Leader, .. } = event {
            self.controllers += 1;
        } else if let Event::Sometimes(point) = event {
            *self.sometimes.entry(*point).or_default() += 1;
        }
    }
}

impl Observer<Process> for Watch {
    fn delivered(&mut self, world: &World<Process>, process: ProcessId, input: &Input) {
        if let Some(trace) = &mut self.trace {
            cold_path();
            trace.delivered(world, process, input);
        }
        if let Some(timeline) = &mut self.app_timeline {
            cold_path();
            timeline.delivered(world, process, self.cluster.who(process), input);
        }
        if let Some(timeline) = &mut self.timeline {
            cold_path();
            timeline.delivered(world, process, input);
        }
        if let Some(diagram) = &mut self.diagram {
            cold_path();
            diagram.delivered(world, process, input);
        }
        if let Some(risks) = &mut self.risks {
            risks.delivered(input);
        }
        if self.is_served() {
            self.arrived(world, process, || Arrival::Input(input.clone()));
        }
        let node = self.cluster.node(process);
        let Some(checkers) = &mut self.checkers else { return };
        checkers.at(world.now(), world.events());
        if let Some(conformance) = &mut self.conformance {
            conformance.delivered(input);
            conformance.before_input(world, process, checkers);
        }
        if let (Some(node), Input::Flushed { log, upto: end }) = (node, input) {
            checkers.flushed(node, *log, end.offset);
        }
        if let (Some(node), Input::Request { from, correlation, request }) = (node, input) {
            checkers.requested(node, *from, *correlation, request);
        }
    }

    fn effects(&mut self, world: &World<Process>, process: ProcessId, effects: &[Effect]) {
        if let Some(risks) = &mut self.risks {
            risks.effects(process, self.cluster.who(process).role, effects, world.now());
        }
        for effect in effects {
            self.names.learn(world.name(process), effect);
            if let Some(trigger) = Trigger::of(effect) {
                self.cues.push((trigger, process));
            }
            if let Effect::Note(event) = effect {
                self.marks.count(event);
                self.coordinators.observe(process, event);
                self.apps.noted(event, world.now());
                if let (Some(delivery), Some(checkers)) = (&mut self.delivery, &self.checkers) {
                    delivery.noted(process, event, world, checkers);
                }
            }
        }
        if let Some(trace) = &mut self.trace {
            cold_path();
            trace.effects(world, process, effects);
        }
        if let Some(timeline) = &mut self.app_timeline {
            cold_path();
            timeline.effects(world, process, self.cluster.who(process), effects);
        }
        if let Some(timeline) = &mut self.timeline {
            cold_path();
            timeline.effects(world, process, effects);
        }
        if let Some(diagram) = &mut self.diagram {
            cold_path();
            diagram.effects(world, process, effects);
        }
        let Some(checkers) = &mut self.checkers else { return };
        if let Some(conformance) = &mut self.conformance {
            conformance.stepped(world, process, effects, checkers);
        }
        match self.cluster.node(process) {
            Some(node) => {
                checkers.clock_read(node, world.clock(process).wall);
                checkers.effects(node, effects);
            }
            None => {
                let name = self.cluster.who(process);
                let reader = (name.role == Role::Consumer).then(|| name.number - 1);
                effects.iter().for_each(|effect| checkers.client_effect(reader, effect));
            }
        }
    }

    fn lifecycle(&mut self, world: &World<Process>, process: ProcessId, change: Lifecycle) {
        self.changes.push((process, change));
        self.arrived(world, process, || Arrival::Lifecycle(process, change));
        if let Some(trace) = &mut self.trace {
            trace.lifecycle(world, process, change);
        }
        if let Some(timeline) = &mut self.app_timeline {
            timeline.lifecycle(world, process, change);
        }
        if let Some(timeline) = &mut self.timeline {
            timeline.lifecycle(world, process, change);
        }
        if let Some(diagram) = &mut self.diagram {
            diagram.lifecycle(world, process, change);
        }
        if let Some(delivery) = &mut self.delivery {
            delivery.lifecycle((process, world.name(process)), change, world.now());
            if change == Lifecycle::Halted && world.disk(process).has_overflowed() {
                delivery.disk_filled((process, world.name(process)), world.now());
            }
        }
        let node = self.cluster.node(process);
        let name = self.cluster.who(process);
        let Some(checkers) = &mut self.checkers else { return };
        checkers.at(world.now(), world.events());
        match (node, change) {
            (Some(node), Lifecycle::Started) => {
                if let Some(settings) = world.config(process).static_settings() {
                    checkers.configured(node, settings);
                }
                checkers.started(node, &disk_state(world, process));
            }
            (Some(node), Lifecycle::Crashed | Lifecycle::PowerLost | Lifecycle::Halted) => {
                checkers.stopped(node);
            }
            (Some(node), Lifecycle::Wiped) => checkers.wiped(node),
            (None, Lifecycle::Started) => {
                if let Setup::Consumer(setup) = world.config(process) {
                    checkers.consumer_started(name.number - 1, &setup.config);
                }
            }
            (None, Lifecycle::Crashed | Lifecycle::PowerLost | Lifecycle::Halted)
                if name.role == Role::Consumer =>
            {
                checkers.consumer_gone(name.number - 1);
                checkers.member_gone(name.number - 1);
            }
            (_, Lifecycle::Paused | Lifecycle::Resumed) | (None, _) => {}
        }
    }

    fn returned(
        &mut self,
        _world: &World<Process>,
        process: ProcessId,
        call: CallId,
        outcome: &Outcome,
    ) {
        self.returned.push((process, call, outcome.clone()));
        if let Some(arrivals) = &mut self.arrivals
            && process == self.cluster.admin()
        {
            arrivals.push(Arrival::Admin(call, outcome.clone()));
        }
    }
}

/// Returns the disk contents that a process sees when it starts.
fn disk_state(world: &World<Process>, process: ProcessId) -> Survived {
    let disk = world.disk(process);
    let logs = disk.logs().map(|(log, name)| SurvivedLog {
        log,
        name: std::sync::Arc::clone(name),
        headers: bytes::Bytes::new(),
        chunks: disk.batches(log).map(|(_, batch)| batch.clone()).collect(),
    });
    // `Survived` requires the files in key order.
    let starts = disk.logs().map(|(log, _)| FileKey::LogStart(log));
    let files = [FileKey::Snapshot, FileKey::CleanShutdown].into_iter().chain(starts);
    let files = files.filter_map(|key| Some((key, disk.file(key)?.clone())));
    Survived { files: files.collect(), logs: logs.collect() }
}
