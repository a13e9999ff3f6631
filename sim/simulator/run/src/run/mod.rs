//! One run: a simulated world with its clients, faults and checkers.
//!
//! A run is plain data, so a clone is an independent fork. Four modules can modify all of it: this
//! one steps through events, `phase` drives boot, faults, healing and drain, `aimed` times aimed
//! faults, and `act` executes actions. The other modules modify only their own part, or only read
//! ([`RunView`], [`Evaluator`]). Commands select what is observed through [`Watch`].

mod act;
mod action_filter;
mod aimed;
mod app_timeline;
mod boot;
mod brokers;
mod cause;
mod chance;
mod clients;
mod decision;
mod delivery_report;
pub mod diagram;
mod disks;
mod evaluate;
mod flight;
mod guarantees;
mod held;
pub mod known_issues;
mod line;
mod links;
mod metadata;
mod names;
mod narrate;
mod outstanding;
mod phase;
mod processes;
mod recording;
mod recover;
mod report;
mod requests;
mod response_error;
mod script;
mod served;
#[cfg(test)]
mod tests;
mod timeline;
mod tool;
mod trace;
mod watch;

use std::sync::Arc;

use seedlog::time::{Duration, Instant, millis};
use seedlog_cluster::cluster::{self, Cluster, Process, Timer, View};
use seedlog_cluster::scenario::script::{Action, Condition, ProcessAct, Role};
use seedlog_cluster::scenario::{Error, Scenario};
use seedlog_conformance::Conformance;
use seedlog_invariants::Property;
use seedlog_world::{Fault, Lifecycle, ProcessId, Seed, Stepped, World};

use crate::delivery::DeliveryReport;
use crate::fault::aim::RiskMonitor;
use crate::fault::{Faults, Survivors};
use crate::workload::Workload;

use action_filter::ActionFilter;
pub use action_filter::{Size, SuppressedFaults};
pub use app_timeline::AppTimeline;
pub use decision::Decisions;
pub use diagram::Diagram;
use disks::Disks;
pub use evaluate::Evaluator;
use held::HeldMessages;
pub use line::{Line, Moment, mentions};
use links::LinkFaults;
use metadata::Metadata;
pub use outstanding::RunView;
pub use phase::{Phase, TICK};
use processes::Shutdowns;
pub use recording::Recording;
pub use report::{Bound, Finding, Report, Repro, Verdict, shell_word};
pub use response_error::refused;
pub use script::Script;
pub use served::Arrival;
pub use timeline::Timeline;
pub use trace::{Format, Trace, shorten};
pub use watch::{Coverage, Watch};

/// Why a run ended early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    Violated,
    /// The run did not reach the state that it tests: the cluster did not boot, or the script could
    /// not continue.
    Undecided(String),
}

/// The violations found outside the checkers, and why the run stopped early.
#[derive(Clone, Debug, Default)]
pub struct Ending {
    pub findings: Vec<Finding>,
    pub stop: Option<Stop>,
}

/// The whole state of a run between two events.
#[derive(Clone)]
pub struct Run {
    pub scenario: Arc<Scenario>,
    pub cluster: Cluster,
    pub world: World<Process>,
    pub watch: Watch,
    pub workload: Workload,
    pub faults: Faults,
    pub decisions: Decisions,
    aimed: Option<Box<aimed::Aimed>>,
    metadata: Metadata,
    links: LinkFaults,
    held: HeldMessages,
    disks: Disks,
    shutdowns: Shutdowns,
    script: Script,
    action_filter: ActionFilter,
    phase: Phase,
    ending: Ending,
}

/// How long a process that stopped itself stays down.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The number of events between two checks of a process's own state: in a quick run, and in a
/// scenario with many partitions. The invariant checkers always see every event.
const QUICK_SELF_CHECKS: u64 = 16;
const WIDE_SELF_CHECKS: u64 = 128;

/// Constructors, and views of the state.
impl Run {
    /// Returns why the run was abandoned as undecided, if it was.
    pub fn given_up(&self) -> Option<&str> {
        if let Some(Stop::Undecided(reason)) = &self.ending.stop { Some(reason) } else { None }
    }

    pub fn has_booted(&self) -> bool {
        !matches!(self.phase, Phase::Boot { .. })
    }

    /// Creates a run before its first event, with all checkers or with none.
    #[must_use]
    pub fn new(scenario: &Arc<Scenario>, seed: u64, with_checkers: bool) -> Self {
        let seed = Seed(seed);
        let scenario = scenario.drawn_by(seed);
        let (mut world, cluster) = cluster::build(&scenario, seed);
        if scenario.is_wide() {
            world.set_self_checks(Some(WIDE_SELF_CHECKS));
        }
        Timer::Boot.set(&mut world, Instant::ZERO);
        let conformance =
            (with_checkers && scenario.conformance).then(|| Conformance::new(&scenario, &world));
        let scenario = match scenario.reconfigured.is_empty() {
            true => scenario,
            false => Arc::new(scenario.with_weakest_settings()),
        };
        let checkers = with_checkers.then(|| guarantees::checkers(&scenario, &cluster));
        let delivery = with_checkers.then(|| DeliveryReport::new(&scenario, &cluster));
        let config = cluster::world_config(&scenario);
        let mut watch = Watch::new(&cluster, checkers, delivery);
        watch.conformance = conformance;
        Run {
            workload: Workload::new(&scenario, &cluster, seed),
            world,
            watch,
            faults: Faults::new(&scenario, seed),
            decisions: Decisions::default(),
            aimed: None,
            metadata: Metadata::default(),
            links: LinkFaults::new(config.network),
            held: HeldMessages::default(),
            disks: Disks::new(config.disk, &cluster),
            shutdowns: Shutdowns::default(),
            script: Script::new(&scenario.steps),
            action_filter: ActionFilter::default(),
            phase: Phase::BEGIN,
            ending: Ending::default(),
            cluster,
            scenario,
        }
    }

    /// Creates a run that replays the decisions of a recording instead of drawing its own. With
    /// `delays`, normal network and disk delays are drawn from that seed.
    ///
    /// # Errors
    /// Fails if the recorded scenario cannot be parsed.
    pub fn replaying(recording: Recording, delays: Option<u64>) -> Result<Run, Error> {
        let scenario = recording.scenario()?;
        let mut run = Run::new(&scenario, recording.seed, true);
        run.faults.sources.clear();
        run.faults.has_fault_budget = recording.has_fault_budget;
        for (at, _) in &recording.decisions {
            Timer::Replay.set(&mut run.world, *at);
        }
        if let Some(seed) = delays {
            run.world.set_delays(Seed(seed));
        } else if let Some(seed) = recording.delays {
            run.world.set_timed_delays(Seed(seed));
        }
        run.world.replay_chances(Arc::clone(&recording.chances));
        run.decisions.replay(recording);
        Ok(run)
    }

    /// Forks a replay, which continues as a replay of `recording` would. Returns `None` unless
    /// `recording` only omits decisions that are still ahead.
    #[must_use]
    pub fn continued_with(&self, recording: &Recording) -> Option<Run> {
        // The end of the safety phase depends on the decisions that are left.
        let is_early = matches!(self.phase, Phase::Safety { until } if self.world.now() < until);
        let mut run =
            (is_early && self.decisions.may_continue_with(recording)).then(|| self.clone())?;
        run.decisions.replay(recording.clone());
        run.world.switch_chances(&recording.chances).then_some(run)
    }

    /// Returns the same run for a search. Its digest is meaningless, and without conformance checks
    /// an inconsistent process may be noticed some events later.
    #[must_use]
    pub fn quick(mut self) -> Run {
        self.world.skip_digest();
        if !self.scenario.conformance && !self.scenario.is_wide() {
            self.world.set_self_checks(Some(QUICK_SELF_CHECKS));
        }
        self
    }

    /// Starts recording decisions for a [`Recording`].
    pub fn record(&mut self) {
        self.decisions.record();
        self.world.record_chances();
    }

    /// Returns the same run with the selected faults suppressed.
    #[must_use]
    pub fn spared(mut self, spare: SuppressedFaults) -> Run {
        self.action_filter.spare = spare;
        self.suppress_message_faults();
        self
    }

    /// Disables message faults if all remaining faults are suppressed.
    fn suppress_message_faults(&mut self) {
        if self.action_filter.spare == SuppressedFaults::Rest {
            self.links.disable_faults(&mut self.world);
        }
    }

    /// Returns the number of faults and client operations so far.
    #[must_use]
    pub fn size(&self) -> Size {
        use Fault::{Break, Corrupt, Delay, Duplicate, Loss, Reorder};
        let of_messages = [Loss, Break, Duplicate, Reorder, Delay, Corrupt];
        let of_messages: u64 =
            of_messages.map(|it| self.world.delivered_faults().get(it)).iter().sum();
        let sent: u64 = self.workload.producers.iter().map(|producer| producer.totals.sent).sum();
        let faults = u64::try_from(self.action_filter.faults).expect("a count fits");
        Size { faults: faults + of_messages, operations: self.action_filter.operations + sent }
    }

    /// Returns the number of recorded decisions replayed so far.
    #[must_use]
    pub fn replayed(&self) -> u64 {
        self.decisions.replayed() + self.world.chances_taken()
    }

    #[must_use]
    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    #[must_use]
    pub fn is_over(&self) -> bool {
        self.ending.stop.is_some() || self.phase == Phase::Over
    }

    /// Returns an external view of the cluster.
    #[must_use]
    pub fn view(&self) -> View<'_> {
        self.metadata.view(&self.scenario, &self.world, &self.watch)
    }

    #[must_use]
    pub fn survivors(&self) -> Survivors<'_> {
        Survivors { view: self.view(), faults: &self.faults }
    }

    #[must_use]
    pub fn judge(&self) -> RunView<'_> {
        RunView {
            view: self.view(),
            survivors: self.survivors(),
            workload: &self.workload,
            watch: &self.watch,
        }
    }

    /// Returns an evaluator for script expressions against the current state.
    #[must_use]
    pub fn evaluator(&self) -> Evaluator<'_> {
        Evaluator {
            view: self.view(),
            workload: &self.workload,
            script: &self.script,
            held: &self.held,
            absent: &self.faults.absent,
        }
    }

    /// Refreshes the metadata, and returns an evaluator for script expressions.
    pub fn now(&mut self) -> Evaluator<'_> {
        self.refresh_metadata();
        self.evaluator()
    }

    /// Returns whether a condition is currently true.
    pub fn holds(&mut self, condition: &Condition) -> bool {
        self.now().holds(condition)
    }

    #[must_use]
    pub fn simulated_ms(&self) -> i64 {
        millis(self.world.now().since(Instant::ZERO))
    }

    /// Builds the report. Call it when the run is over.
    #[must_use]
    pub fn report(&self) -> Report {
        self.judge().report(&self.ending)
    }
}

/// The event loop.
impl Run {
    /// Runs to the end.
    pub fn finish_all(&mut self) {
        while self.step() {}
    }

    /// Delivers one event and handles its consequences. Returns false once the run is over.
    pub fn step(&mut self) -> bool {
        if self.is_over() {
            return false;
        }
        let stepped = self.world.step(&mut self.watch);
        self.handle(stepped);
        !self.is_over()
    }

    /// Handles the consequences of an event.
    #[inline(always)]
    fn handle(&mut self, stepped: Stepped) {
        match stepped {
            Stepped::Delivered(_) => {}
            Stepped::Control(timer) => self.timer(Timer::decode(timer)),
            Stepped::Idle => self.give_up("the event queue is empty".into()),
        }
        self.update_workload();
        if self.watch.coordinators.has_news() || !self.watch.cues.is_empty() {
            self.trigger_faults();
        }
        if self.watch.risks.as_ref().is_some_and(RiskMonitor::has_news) {
            self.observe_risks();
        }
        if self.watch.apps.astray.is_some() {
            self.check_output_topics();
        }
        self.shutdowns.go_on(&mut self.world, &mut self.watch);
        if self.script.is_running() {
            self.follow_script();
        }
        if self.watch.checkers.as_ref().is_some_and(|checkers| !checkers.violations().is_empty()) {
            self.ending.stop = Some(Stop::Violated);
        }
    }

    /// Notifies the faults that wait for a trigger of the state changes in the last step.
    #[cold]
    fn trigger_faults(&mut self) {
        for transition in self.watch.coordinators.take_transitions(&self.metadata.image) {
            self.faults.transition(transition, &mut self.world);
        }
        while let Some((trigger, process)) = self.watch.cues.pop() {
            self.faults.cue(trigger, process, &mut self.world);
        }
    }

    #[inline(never)]
    fn follow_script(&mut self) {
        self.refresh_metadata();
        self.advance_script();
        self.update_workload();
        if !self.script.is_running() {
            let now = self.world.now();
            Timer::Tick.set(&mut self.world, now);
        }
    }

    #[inline(never)]
    fn timer(&mut self, timer: Timer) {
        self.replay_decisions();
        match timer {
            Timer::Boot => self.boot(),
            Timer::Tick => self.tick(),
            Timer::Script | Timer::Replay => {}
            Timer::ScriptTick => self.script.tick(&mut self.world),
            Timer::Send(producer) => self.on_send_timer(producer),
            Timer::Feed(feed) => self.on_feed_timer(feed),
            Timer::FaultBegins(_) if timer == self.aim_timer() => self.wake_aim(),
            Timer::FaultBegins(source) => self.begin_fault(source),
            Timer::FaultEnds(source) => self.end_fault(source),
            Timer::DiskResumes(process) => self.world.stall_disk(process, false),
            Timer::Supervise(process) => self.supervise(process),
            Timer::Client(process) => {
                self.workload.timer(&mut self.world, process);
                // Do this now, because the run may end before the next call returns.
                self.serve_clients();
            }
        }
    }

    /// Notifies the workload of the process changes and call results of the last step.
    #[inline]
    fn update_workload(&mut self) {
        while !self.watch.changes.is_empty() || !self.watch.returned.is_empty() {
            self.notify_workload();
        }
    }

    #[inline(never)]
    fn notify_workload(&mut self) {
        for (process, change) in std::mem::take(&mut self.watch.changes) {
            self.workload.lifecycle(&mut self.world, &self.cluster, process, change);
            if change == Lifecycle::Halted {
                self.halted(process);
            }
        }
        let mut returned = std::mem::take(&mut self.watch.returned);
        for (process, call, outcome) in returned.drain(..) {
            let world = &mut self.world;
            if self.cluster.who(process).role == Role::Admin {
                self.metadata.on_response(&outcome, world);
            }
            self.workload.returned(world, &self.cluster, process, call, &outcome);
        }
        if self.watch.returned.is_empty() {
            self.watch.returned = returned;
        }
        self.serve_clients();
    }

    #[cold]
    fn halted(&mut self, process: ProcessId) {
        metadata::count_shutdown(process, &self.cluster, &mut self.world);
        // A script restarts the processes that it shut down. A producer also halts by itself, to
        // replace a client that is no longer usable.
        let is_producer = self.cluster.who(process).role == Role::Producer;
        let was_stopped =
            self.faults.are_active && self.shutdowns.was_requested(process, &self.world);
        // A server whose shutdown outlasts the script is needed for the liveness phase.
        let is_needed = self.cluster.node(process).is_some() && self.faults.core.contains(&process);
        let is_supervised = self.script.is_empty() && !(was_stopped && self.watch.is_served());
        if is_supervised || is_needed || (is_producer && !was_stopped) {
            let at = self.world.now() + RESTART_DELAY;
            Timer::Supervise(process).set(&mut self.world, at);
        }
    }

    /// Restarts a process that stopped itself, as an init system would.
    fn supervise(&mut self, process: ProcessId) {
        let is_needed = match self.faults.are_active {
            // A recording already contains these restarts.
            true => !self.faults.is_affected(process) && !self.decisions.is_replaying(),
            false => self.faults.core.contains(&process),
        };
        if is_needed && !self.world.is_up(process) {
            let start = Action::Process(ProcessAct::Start, self.cluster.only(process));
            self.decided(&start);
        }
    }

    /// Sets the timers that clients requested, forwards client events to the checkers, and stops
    /// the clients that have closed.
    fn serve_clients(&mut self) {
        for (process, at) in std::mem::take(&mut self.workload.timers) {
            Timer::Client(process).set(&mut self.world, at);
        }
        self.notify_checkers();
        for process in std::mem::take(&mut self.workload.closing) {
            self.world.quit(process, &mut self.watch);
        }
        for process in std::mem::take(&mut self.workload.crashing) {
            self.world.crash(process, &mut self.watch);
            let at = self.world.now() + RESTART_DELAY;
            Timer::Supervise(process).set(&mut self.world, at);
        }
        for process in std::mem::take(&mut self.workload.closed) {
            self.world.count(Fault::Shutdown);
            self.world.quit(process, &mut self.watch);
        }
    }

    fn notify_checkers(&mut self) {
        self.watch.forward_all(&mut self.workload.events, self.world.now());
    }

    fn refresh_metadata(&mut self) {
        self.metadata.refresh(&mut self.world, &mut self.watch);
    }

    /// Ends the run as undecided.
    fn give_up(&mut self, reason: String) {
        self.ending.stop = Some(Stop::Undecided(reason));
    }

    /// Ends the run with a violation that no checker reports.
    fn violate(&mut self, property: Property, detail: String) {
        let finding = Finding::new(property, self.simulated_ms(), self.world.events(), detail);
        self.ending.findings.push(finding);
        self.ending.stop = Some(Stop::Violated);
    }
}
