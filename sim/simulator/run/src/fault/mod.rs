//! Fault generation: the sources that inject faults repeatedly, the fault budget that limits them,
//! and the progress that the remaining processes can still make.
//!
//! A source only makes decisions. It returns script actions, which the run executes and records.

pub(crate) mod aim;
mod budget;
mod core_set;
mod disks;
mod links;
mod messages;
mod plan;
mod progress;
mod source;
mod topics;

use seedlog::time::Duration;

pub use aim::{DELAY_PREFIX, Risk};
pub use budget::{DataLoss, has_fault_budget};
pub use core_set::draw_order;
pub use source::Source;
pub(crate) use topics::deletable_offset;

use seedlog_cluster::cluster::{Process, Timer, Transition, View};
use seedlog_cluster::scenario::script::{Action, ProcessAct, ProcessSet};
use seedlog_cluster::scenario::{Scenario, Trigger};
use seedlog_world::{Fault, ProcessId, Seed, World};

/// The duration of a few network round trips.
const ROUND_TRIPS_NANOS: u64 = 20_000_000;

/// All sources of a run, and the lasting effects of their faults.
#[derive(Clone, Debug)]
pub struct Faults {
    /// Whether the fault budget is enabled.
    pub has_fault_budget: bool,
    pub sources: Vec<Source>,
    /// Whether sources still begin and end faults.
    pub are_active: bool,
    pub data_loss: DataLoss,
    /// The processes that have failed permanently.
    pub gone: Vec<ProcessId>,
    /// The brokers that are not part of the cluster: a script has not added them yet, or has
    /// unregistered them. They do not count toward the fault budget.
    pub absent: Vec<ProcessId>,
    /// The brokers that a script has added and that do not serve yet.
    pub joining: Vec<ProcessId>,
    /// The processes that are healed after the faults. Empty until then.
    pub core: Vec<ProcessId>,
}

/// The actions that a source asks the run to execute.
#[derive(Debug)]
pub struct Task {
    pub actions: Vec<Action>,
    /// The timer to set afterward, and its delay.
    pub next: Option<(Timer, Duration)>,
}

/// A view of the cluster and its faults so far. It determines which further faults fit the fault
/// budget, and what the remaining processes can do.
#[derive(Clone, Copy)]
pub struct Survivors<'a> {
    pub view: View<'a>,
    pub faults: &'a Faults,
}

impl Faults {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed) -> Self {
        let first = scenario.cluster.brokers;
        Faults {
            has_fault_budget: has_fault_budget(scenario, seed),
            sources: source::sources(scenario, seed),
            are_active: true,
            data_loss: DataLoss::default(),
            gone: Vec::new(),
            absent: (first..first + scenario.cluster.added).map(ProcessId).collect(),
            joining: Vec::new(),
            core: Vec::new(),
        }
    }

    /// Schedules the first fault of every source.
    pub fn begin(&mut self, world: &mut World<Process>) {
        for (index, source) in self.sources.iter_mut().enumerate() {
            let at = world.now() + source.pause();
            Timer::FaultBegins(index).set(world, at);
        }
    }

    /// Stops all sources. Active faults remain in effect.
    pub fn stop(&mut self) {
        self.are_active = false;
    }

    /// Marks a process as permanently failed, so that it is never healed or restarted.
    pub fn abandon(&mut self, process: ProcessId, world: &mut World<Process>) {
        if self.is_gone(process) {
            return;
        }
        self.gone.push(process);
        // A pause is normally counted when it ends, and this one never ends.
        if world.is_paused(process) {
            world.count(Fault::Pause);
        }
    }

    /// Makes a process that is about to start part of the cluster, if it is an absent broker.
    pub fn add_broker(&mut self, process: ProcessId) {
        if self.absent.contains(&process) {
            self.absent.retain(|other| *other != process);
            self.gone.retain(|other| *other != process);
            self.joining.push(process);
        }
    }

    /// Records that a broker leaves the cluster permanently.
    pub fn remove_broker(&mut self, process: ProcessId, world: &mut World<Process>) {
        self.abandon(process, world);
        self.absent.push(process);
    }

    /// Returns whether a process has failed permanently.
    #[must_use]
    pub fn is_gone(&self, process: ProcessId) -> bool {
        self.gone.contains(&process)
    }

    /// Returns whether a process has failed permanently or is an absent broker.
    #[must_use]
    pub fn is_out(&self, process: ProcessId) -> bool {
        self.is_gone(process) || self.absent.contains(&process)
    }

    /// Returns all processes that are currently or permanently unavailable, including wiped voters.
    fn unavailable(&self) -> Vec<ProcessId> {
        let mut unavailable: Vec<ProcessId> =
            self.sources.iter().flat_map(|source| source.away.iter().copied()).collect();
        unavailable.extend(self.data_loss.lost_voters.iter().chain(&self.gone));
        unavailable.retain(|process| !self.absent.contains(process));
        unavailable.sort_unstable();
        unavailable.dedup();
        unavailable
    }

    /// Returns whether a process is the target of an active fault or has failed permanently.
    #[must_use]
    pub fn is_affected(&self, process: ProcessId) -> bool {
        self.is_out(process) || self.sources.iter().any(|source| source.away.contains(&process))
    }

    /// Returns whether a source whose timer has fired should begin a fault. A source with a trigger
    /// first waits for that trigger.
    pub fn is_due(&mut self, index: usize) -> bool {
        let source = &mut self.sources[index];
        let limit = source.settings.count;
        if !self.are_active || (limit > 0 && source.begun >= limit) {
            return false;
        }
        source.waits_for_state |= source.settings.waits() && source.coordinator.is_none();
        !source.waits_for_state
    }

    /// Triggers the sources that wait for this transaction state change. An appended but
    /// uncommitted change may still be lost, so it triggers them only one time in four.
    ///
    /// The fault begins one nanosecond later. A replay executes its actions before all other events
    /// at the same time, so the fault would otherwise precede its trigger.
    pub fn transition(&mut self, transition: Transition, world: &mut World<Process>) {
        for (index, source) in self.sources.iter_mut().enumerate() {
            let is_its = source.waits_for_state && source.settings.when == Some(transition.to);
            if !self.are_active || !is_its || (!transition.committed && !source.rng.chance(1, 4)) {
                continue;
            }
            source.waits_for_state = false;
            source.coordinator = Some(transition.process);
            let at = world.now() + Duration::from_nanos(1);
            Timer::FaultBegins(index).set(world, at);
        }
    }

    /// Triggers the sources that wait for this event. Half of the time the fault begins
    /// immediately, and otherwise while the resulting messages are in flight.
    pub fn cue(&mut self, trigger: Trigger, process: ProcessId, world: &mut World<Process>) {
        for (index, source) in self.sources.iter_mut().enumerate() {
            if self.are_active && source.waits_for_state && source.settings.cue == Some(trigger) {
                source.waits_for_state = false;
                source.coordinator = Some(process);
                let later = source.rng.below(2) * source.rng.below(ROUND_TRIPS_NANOS);
                let at = world.now() + Duration::from_nanos(1 + later);
                Timer::FaultBegins(index).set(world, at);
            }
        }
    }

    /// Plans and begins a source's next fault, if one fits the fault budget.
    pub fn begin_next(&mut self, index: usize, view: View<'_>) -> Task {
        let mut source = self.sources[index].clone();
        let planned = Survivors { view, faults: self }.plan(index, &mut source);
        if planned.is_none() && self.has_fault_budget && source.begun == 0 && !source.was_blocked {
            let faults = &Faults { has_fault_budget: false, ..self.clone() };
            let unlimited =
                Survivors { view, faults }.plan(index, &mut self.sources[index].clone());
            source.was_blocked = unlimited.is_some();
        }
        source.coordinator = None;
        let task = match planned {
            Some(planned) => {
                if let Some(process) = planned.loses {
                    self.data_loss.add(process, view);
                }
                source.begin(index, planned, view)
            }
            // A source with a trigger waits for the next occurrence. After a fixed pause, no
            // transaction may be in the target state.
            None if source.settings.waits() => {
                source.waits_for_state = true;
                Task { actions: Vec::new(), next: None }
            }
            None => Task { actions: Vec::new(), next: Some(source.wait(index)) },
        };
        self.sources[index] = source;
        task
    }

    /// Ends the current fault of a source. If that would leave a partition without a leader
    /// candidate, extends the fault by one second.
    pub fn end_last(&mut self, index: usize, view: View<'_>) -> Option<Task> {
        if !self.are_active {
            return None;
        }
        let source = &mut self.sources[index];
        if source.undo.iter().any(|action| topics::leaves_no_candidate(view, action)) {
            let next = Some((Timer::FaultEnds(index), Duration::from_secs(1)));
            return Some(Task { actions: Vec::new(), next });
        }
        source.away.clear();
        let actions = std::mem::take(&mut source.undo);
        Some(Task { actions, next: Some(source.wait(index)) })
    }
}

/// A fault that a source has decided to inject.
#[derive(Default)]
struct PlannedFault {
    begin: Vec<Action>,
    /// The actions that undo it. Empty if nothing has to be undone.
    end: Vec<Action>,
    /// The processes that are unavailable during the fault.
    away: Vec<ProcessId>,
    /// The process whose disk loses data. A permanent failure loses all of it.
    loses: Option<ProcessId>,
}

impl PlannedFault {
    /// Creates a fault that needs no repair.
    fn of(action: Action) -> Self {
        PlannedFault { begin: vec![action], ..PlannedFault::default() }
    }

    /// Creates a fault that `end` undoes.
    fn temporary(begin: Action, end: Action) -> Self {
        PlannedFault { end: vec![end], ..PlannedFault::of(begin) }
    }

    /// Creates a fault that makes a process unavailable until `end`.
    fn outage(process: ProcessId, begin: Action, end: Action) -> Self {
        PlannedFault { away: vec![process], ..PlannedFault::temporary(begin, end) }
    }
}

impl Source {
    /// Draws the time until the next fault.
    pub(crate) fn pause(&mut self) -> Duration {
        self.settings.every.draw(&mut self.rng)
    }

    fn wait(&mut self, index: usize) -> (Timer, Duration) {
        (Timer::FaultBegins(index), self.pause())
    }

    /// Begins a fault, and schedules its end unless it is permanent.
    fn begin(&mut self, index: usize, planned: PlannedFault, view: View<'_>) -> Task {
        let PlannedFault { begin: mut actions, end, away: unavailable, .. } = planned;
        self.begun += 1;
        let Some(lasts) = self.settings.lasts else {
            let gone = ProcessSet::Nodes(
                unavailable.into_iter().map(|one| view.cluster.node_expr(one)).collect(),
            );
            actions.push(Action::Process(ProcessAct::Abandon, gone));
            return Task { actions, next: Some(self.wait(index)) };
        };
        if end.is_empty() {
            return Task { actions, next: Some(self.wait(index)) };
        }
        self.undo = end;
        self.away = unavailable;
        let lasts = lasts.draw(&mut self.rng);
        Task { actions, next: Some((Timer::FaultEnds(index), lasts)) }
    }
}
