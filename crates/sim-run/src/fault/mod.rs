//! Faults: the sources that begin them again and again, which of them a cluster survives, and what
//! the remaining processes can do after them.
//!
//! A source only decides: it returns script actions, which the run carries out and records.

mod able;
mod atlas;
mod disks;
mod healthy;
mod links;
mod messages;
mod plan;
mod source;
mod topics;

use seedlog::time::Duration;

pub use atlas::{DataLoss, atlas_on};
pub use healthy::draw_order;
pub use source::Source;
pub(crate) use topics::done_with;

use seedlog_sim_cluster::cluster::{Process, Timer, Transition, View};
use seedlog_sim_cluster::scenario::script::{Action, ProcessAct, ProcessSet};
use seedlog_sim_cluster::scenario::{Cue, Scenario};
use seedlog_sim_world::{Fault, ProcessId, Seed, World};

/// A few round trips.
const ROUND_TRIPS_NANOS: u64 = 20_000_000;

/// All sources of a run, and the lasting effects of their faults.
#[derive(Clone, Debug)]
pub struct Faults {
    /// Whether faults are limited to what the cluster survives.
    pub atlas_on: bool,
    pub sources: Vec<Source>,
    /// Whether sources still begin and end faults.
    pub are_active: bool,
    pub data_loss: DataLoss,
    /// Processes that are gone for good.
    pub gone: Vec<ProcessId>,
    /// The processes that are healed after the faults. Empty until then.
    pub core: Vec<ProcessId>,
}

/// What a run does for a source.
#[derive(Debug)]
pub struct Task {
    pub actions: Vec<Action>,
    /// The timer that it then sets, and for how long from now.
    pub next: Option<(Timer, Duration)>,
}

/// A cluster and its faults so far: tells which further faults it survives, and what the remaining
/// processes can do.
#[derive(Clone, Copy)]
pub struct Survivors<'a> {
    pub view: View<'a>,
    pub faults: &'a Faults,
}

impl Faults {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed) -> Self {
        Faults {
            atlas_on: atlas_on(scenario, seed),
            sources: source::sources(scenario, seed),
            are_active: true,
            data_loss: DataLoss::default(),
            gone: Vec::new(),
            core: Vec::new(),
        }
    }

    /// Every source begins to wait for its first fault.
    pub fn begin(&mut self, world: &mut World<Process>) {
        for (index, source) in self.sources.iter_mut().enumerate() {
            let at = world.now() + source.pause();
            Timer::FaultBegins(index).set(world, at);
        }
    }

    /// Stops all sources. Faults in force stay in force.
    pub fn stop(&mut self) {
        self.are_active = false;
    }

    /// Marks a process as gone for good: it is not healed or restarted any more.
    pub fn abandon(&mut self, process: ProcessId, world: &mut World<Process>) {
        if self.is_gone(process) {
            return;
        }
        self.gone.push(process);
        // A pause is counted when it ends, and this one does not.
        if world.is_paused(process) {
            world.count(Fault::Pause);
        }
    }

    /// Whether a process is gone for good.
    #[must_use]
    pub fn is_gone(&self, process: ProcessId) -> bool {
        self.gone.contains(&process)
    }

    /// All processes that are away now or gone for good, wiped voters included.
    fn away(&self) -> Vec<ProcessId> {
        let mut away: Vec<ProcessId> =
            self.sources.iter().flat_map(|source| source.away.iter().copied()).collect();
        away.extend(self.data_loss.lost_voters.iter().chain(&self.gone));
        away.sort_unstable();
        away.dedup();
        away
    }

    /// Whether a process is under a fault of some source, or gone for good.
    #[must_use]
    pub fn is_affected(&self, process: ProcessId) -> bool {
        self.is_gone(process) || self.sources.iter().any(|source| source.away.contains(&process))
    }

    /// Whether a source begins a fault, now that its time has come. One that aims at a state
    /// waits for that first.
    pub fn is_due(&mut self, index: usize) -> bool {
        let source = &mut self.sources[index];
        let limit = source.settings.count;
        if !self.are_active || (limit > 0 && source.begun >= limit) {
            return false;
        }
        source.waits_for_state |= source.settings.waits() && source.coordinator.is_none();
        !source.waits_for_state
    }

    /// Begins the sources that wait for this change of a transaction. One that is appended but not
    /// committed may be lost again, so it begins them only one time in four.
    ///
    /// They begin a nanosecond later. A replay carries out its actions before all other events of
    /// the same time, and so the fault would come before the change that it was aimed at.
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

    /// Begins the sources that wait for this: half of the time at once, and otherwise while the
    /// messages that follow from it are under way.
    pub fn cue(&mut self, cue: Cue, process: ProcessId, world: &mut World<Process>) {
        for (index, source) in self.sources.iter_mut().enumerate() {
            if self.are_active && source.waits_for_state && source.settings.cue == Some(cue) {
                source.waits_for_state = false;
                source.coordinator = Some(process);
                let later = source.rng.below(2) * source.rng.below(ROUND_TRIPS_NANOS);
                let at = world.now() + Duration::from_nanos(1 + later);
                Timer::FaultBegins(index).set(world, at);
            }
        }
    }

    /// A source decides on its next fault, if there is one that the cluster survives.
    pub fn begin_next(&mut self, index: usize, view: View<'_>) -> Task {
        let mut source = self.sources[index].clone();
        let planned = Survivors { view, faults: self }.plan(index, &mut source);
        source.coordinator = None;
        let task = match planned {
            Some(planned) => {
                if let Some(process) = planned.loses {
                    self.data_loss.add(process, view);
                }
                source.begin(index, planned, view)
            }
            // A source that aims at a state waits for the next transaction that reaches it. After a
            // pause there may be none in that state.
            None if source.settings.waits() => {
                source.waits_for_state = true;
                Task { actions: Vec::new(), next: None }
            }
            None => Task { actions: Vec::new(), next: Some(source.wait(index)) },
        };
        self.sources[index] = source;
        task
    }

    /// Ends the current fault of a source. If that would leave a partition without any candidate
    /// for leadership, the fault lasts a second longer.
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

/// What a source has decided.
#[derive(Default)]
struct PlannedFault {
    begin: Vec<Action>,
    /// The actions that undo it. Empty if nothing has to be undone.
    end: Vec<Action>,
    /// The processes that are away meanwhile.
    away: Vec<ProcessId>,
    /// The process whose disk loses data. One that goes for good loses all of it.
    loses: Option<ProcessId>,
}

impl PlannedFault {
    /// One that nothing has to undo.
    fn of(action: Action) -> Self {
        PlannedFault { begin: vec![action], ..PlannedFault::default() }
    }
}

impl Source {
    /// The time until its next fault.
    fn pause(&mut self) -> Duration {
        self.settings.every.draw(&mut self.rng)
    }

    fn wait(&mut self, index: usize) -> (Timer, Duration) {
        (Timer::FaultBegins(index), self.pause())
    }

    /// Begins a fault, and ends it after a while, if it does not last for ever.
    fn begin(&mut self, index: usize, planned: PlannedFault, view: View<'_>) -> Task {
        let PlannedFault { begin: mut actions, end, away, .. } = planned;
        self.begun += 1;
        let Some(lasts) = self.settings.lasts else {
            let gone = ProcessSet::Nodes(
                away.into_iter().map(|one| view.cluster.node_expr(one)).collect(),
            );
            actions.push(Action::Process(ProcessAct::Abandon, gone));
            return Task { actions, next: Some(self.wait(index)) };
        };
        if end.is_empty() {
            return Task { actions, next: Some(self.wait(index)) };
        }
        (self.undo, self.away) = (end, away);
        let lasts = lasts.draw(&mut self.rng);
        Task { actions, next: Some((Timer::FaultEnds(index), lasts)) }
    }
}
