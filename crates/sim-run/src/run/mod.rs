//! One run: a simulated world, the clients in it, the faults, and the checkers.
//!
//! A run is plain data: a clone of it is a fork that goes on by itself. Three files may change all
//! of it: this one goes from event to event, `phase` leads through boot, faults, healing and drain,
//! and `act` carries out actions. The others change only their own part, or only read ([`Judge`],
//! [`Evaluator`]). Commands choose what is observed (`watch`).

mod account;
mod act;
mod boot;
mod chance;
mod chronicle;
mod clients;
mod decision;
mod deeds;
pub mod diagram;
mod disks;
mod evaluate;
mod flight;
mod held;
pub mod holes;
mod judge;
mod line;
mod links;
mod metadata;
mod names;
mod narrate;
mod phase;
mod processes;
mod promises;
mod recording;
mod recover;
mod refused;
mod report;
mod requests;
mod script;
mod story;
#[cfg(test)]
mod tests;
mod tool;
mod trace;
mod watch;

use std::sync::Arc;

use seedlog::time::{Duration, Instant, millis};
use seedlog_sim_cluster::cluster::{self, Cluster, Process, Timer, View};
use seedlog_sim_cluster::scenario::script::{Action, Condition, ProcessAct, Role};
use seedlog_sim_cluster::scenario::{Error, Scenario};
use seedlog_sim_conformance::Conduct;
use seedlog_sim_world::{Fault, Lifecycle, ProcessId, Seed, Stepped, World};

use crate::delivery::Account;
use crate::fault::{Faults, Survivors};
use crate::workload::Workload;

pub use chronicle::Chronicle;
pub use decision::Decisions;
use deeds::Deeds;
pub use deeds::{Size, Spare};
pub use diagram::Diagram;
use disks::Disks;
pub use evaluate::Evaluator;
use held::HeldMessages;
pub use judge::Judge;
pub use line::{Line, Moment, mentions};
use links::LinkFaults;
use metadata::Metadata;
pub use phase::{Phase, TICK};
use processes::Shutdowns;
pub use recording::Recording;
pub use report::{Finding, Report, Verdict, shell_word};
pub use script::Script;
pub use story::Story;
pub use trace::{Format, Trace, shorten};
pub use watch::{Marks, Watch};

/// Why a run ended before its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stop {
    Violated,
    /// The run did not get to what it is about: no boot, or a script that could not go on.
    Undecided(String),
}

/// The broken promises that no checker reports, and why the run stopped early.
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
    metadata: Metadata,
    links: LinkFaults,
    held: HeldMessages,
    disks: Disks,
    shutdowns: Shutdowns,
    script: Script,
    deeds: Deeds,
    phase: Phase,
    ending: Ending,
}

/// How long a process that stopped itself stays down.
const SUPERVISOR: Duration = Duration::from_secs(1);

/// Constructors, and views of the state.
impl Run {
    /// Why the run could not go on, if it was given up.
    pub fn given_up(&self) -> Option<&str> {
        if let Some(Stop::Undecided(why)) = &self.ending.stop { Some(why) } else { None }
    }

    pub fn has_booted(&self) -> bool {
        !matches!(self.phase, Phase::Boot { .. })
    }

    /// A run at its beginning, with all checkers or with none.
    #[must_use]
    pub fn new(scenario: &Arc<Scenario>, seed: u64, with_checkers: bool) -> Self {
        let seed = Seed(seed);
        let scenario = scenario.drawn_by(seed);
        let (mut world, cluster) = cluster::build(&scenario, seed);
        Timer::Boot.set(&mut world, Instant::ZERO);
        let checkers = with_checkers.then(|| promises::checkers(&scenario, &cluster));
        let account = with_checkers.then(|| Account::new(&scenario, &cluster));
        let config = cluster::world_config(&scenario);
        let mut watch = Watch::new(&cluster, checkers, account);
        watch.conduct =
            (with_checkers && scenario.conduct).then(|| Conduct::new(&scenario, &world));
        Run {
            workload: Workload::new(&scenario, &cluster, seed),
            world,
            watch,
            faults: Faults::new(&scenario, seed),
            decisions: Decisions::default(),
            metadata: Metadata::default(),
            links: LinkFaults::new(config.network),
            held: HeldMessages::default(),
            disks: Disks::new(config.disk, &cluster),
            shutdowns: Shutdowns::default(),
            script: Script::new(&scenario.steps),
            deeds: Deeds::default(),
            phase: Phase::BEGIN,
            ending: Ending::default(),
            cluster,
            scenario,
        }
    }

    /// A run that carries out the decisions of a recording instead of drawing its own. With
    /// `delays`, the usual delays of messages and disks are drawn from that seed.
    ///
    /// # Errors
    /// If the recorded scenario can no longer be parsed.
    pub fn replaying(recording: Recording, delays: Option<u64>) -> Result<Run, Error> {
        let scenario = recording.scenario()?;
        let mut run = Run::new(&Arc::new(scenario), recording.seed, true);
        run.faults.sources.clear();
        run.faults.atlas_on = recording.atlas_on;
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

    /// Starts to record decisions, for a [`Recording`].
    pub fn record(&mut self) {
        self.decisions.record();
        self.world.record_chances();
    }

    /// The same run without some of its faults.
    #[must_use]
    pub fn spared(mut self, spare: Spare) -> Run {
        self.deeds.spare = spare;
        self.spare_messages();
        self
    }

    /// What befalls single messages is a fault too.
    fn spare_messages(&mut self) {
        if self.deeds.spare == Spare::Rest {
            self.links.calm(&mut self.world);
        }
    }

    /// How much was done so far.
    #[must_use]
    pub fn size(&self) -> Size {
        use Fault::{Break, Corrupt, Delay, Duplicate, Loss, Reorder};
        let of_messages = [Loss, Break, Duplicate, Reorder, Delay, Corrupt];
        let of_messages: u64 =
            of_messages.map(|it| self.world.delivered_faults().get(it)).iter().sum();
        let sent: u64 = self.workload.producers.iter().map(|producer| producer.totals.sent).sum();
        let faults = u64::try_from(self.deeds.faults).expect("a count fits");
        Size { faults: faults + of_messages, operations: self.deeds.operations + sent }
    }

    /// How many of the recorded decisions have been carried out.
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

    /// The cluster as seen from outside.
    #[must_use]
    pub fn view(&self) -> View<'_> {
        self.metadata.view(&self.scenario, &self.world, &self.watch)
    }

    #[must_use]
    pub fn survivors(&self) -> Survivors<'_> {
        Survivors { view: self.view(), faults: &self.faults }
    }

    #[must_use]
    pub fn judge(&self) -> Judge<'_> {
        Judge {
            view: self.view(),
            survivors: self.survivors(),
            workload: &self.workload,
            watch: &self.watch,
        }
    }

    /// Evaluates the expressions of a script against the current state.
    #[must_use]
    pub fn evaluator(&self) -> Evaluator<'_> {
        Evaluator {
            view: self.view(),
            workload: &self.workload,
            script: &self.script,
            held: &self.held,
        }
    }

    /// The same, with the newest metadata.
    pub fn now(&mut self) -> Evaluator<'_> {
        self.refresh_metadata();
        self.evaluator()
    }

    /// Whether that is true now.
    pub fn holds(&mut self, condition: &Condition) -> bool {
        self.now().holds(condition)
    }

    #[must_use]
    pub fn simulated_ms(&self) -> i64 {
        millis(self.world.now().since(Instant::ZERO))
    }

    /// The result, once the run is over.
    #[must_use]
    pub fn report(&self) -> Report {
        self.judge().report(&self.ending)
    }
}

/// From event to event.
impl Run {
    /// Runs to the end.
    pub fn finish_all(&mut self) {
        while self.step() {}
    }

    /// Delivers one event and does what follows from it. False once the run is over.
    pub fn step(&mut self) -> bool {
        if self.is_over() {
            return false;
        }
        match self.world.step(&mut self.watch) {
            Stepped::Delivered(_) => {}
            Stepped::Control(timer) => self.timer(Timer::decode(timer)),
            Stepped::Idle => self.give_up("nothing is left to happen".into()),
        }
        self.react();
        if self.watch.coordinators.has_news() || !self.watch.cues.is_empty() {
            self.cue_faults();
        }
        if self.watch.apps.astray.is_some() {
            self.judge_undeliverable();
        }
        self.shutdowns.go_on(&mut self.world, &mut self.watch);
        if self.script.is_running() {
            self.follow_script();
        }
        if self.watch.checkers.as_ref().is_some_and(|checkers| !checkers.violations().is_empty()) {
            self.ending.stop = Some(Stop::Violated);
        }
        !self.is_over()
    }

    /// Tells the faults that wait for a state what the last step has brought about.
    #[cold]
    fn cue_faults(&mut self) {
        for transition in self.watch.coordinators.take_transitions(&self.metadata.image) {
            self.faults.transition(transition, &mut self.world);
        }
        while let Some((cue, process)) = self.watch.cues.pop() {
            self.faults.cue(cue, process, &mut self.world);
        }
    }

    #[inline(never)]
    fn follow_script(&mut self) {
        self.refresh_metadata();
        self.advance_script();
        self.react();
        if !self.script.is_running() {
            let now = self.world.now();
            Timer::Tick.set(&mut self.world, now);
        }
    }

    #[inline(never)]
    fn timer(&mut self, timer: Timer) {
        self.replay_due();
        match timer {
            Timer::Boot => self.boot(),
            Timer::Tick => self.tick(),
            Timer::Script | Timer::Replay => {}
            Timer::ScriptTick => self.script.tick(&mut self.world),
            Timer::Send(producer) => self.send_due(producer),
            Timer::Feed(feed) => self.feed_due(feed),
            Timer::FaultBegins(source) => self.begin_fault(source),
            Timer::FaultEnds(source) => self.end_fault(source),
            Timer::DiskResumes(process) => self.world.stall_disk(process, false),
            Timer::Supervise(process) => self.supervise(process),
            Timer::Client(process) => {
                self.workload.timer(&mut self.world, process);
                // At once: the run may end before anybody is answered.
                self.serve_clients();
            }
        }
    }

    /// Tells the applications what the last step did to processes and calls.
    #[inline]
    fn react(&mut self) {
        while !self.watch.changes.is_empty() || !self.watch.returned.is_empty() {
            self.tell_workload();
        }
    }

    #[inline(never)]
    fn tell_workload(&mut self) {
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
                self.metadata.answered(&outcome, world);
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
        // A script restarts what it has shut down itself. A producer halts without a script: to
        // replace a client that can no longer be used.
        if self.script.is_empty() || self.cluster.who(process).role == Role::Producer {
            let at = self.world.now() + SUPERVISOR;
            Timer::Supervise(process).set(&mut self.world, at);
        }
    }

    /// A process that stopped itself is started again, as an init system would.
    fn supervise(&mut self, process: ProcessId) {
        let is_wanted = match self.faults.are_active {
            // A recording has these starts in it.
            true => !self.faults.is_affected(process) && !self.decisions.is_replaying(),
            false => self.faults.core.contains(&process),
        };
        if is_wanted && !self.world.is_up(process) {
            let start = Action::Process(ProcessAct::Start, self.cluster.only(process));
            self.decided(&start);
        }
    }

    /// Sets the timers that clients asked for, tells the checkers what clients did, and ends the
    /// clients that have closed.
    fn serve_clients(&mut self) {
        for (process, at) in std::mem::take(&mut self.workload.timers) {
            Timer::Client(process).set(&mut self.world, at);
        }
        self.tell_checkers();
        for process in std::mem::take(&mut self.workload.closing) {
            self.world.quit(process, &mut self.watch);
        }
        for process in std::mem::take(&mut self.workload.closed) {
            self.world.count(Fault::Shutdown);
            self.world.quit(process, &mut self.watch);
        }
    }

    fn tell_checkers(&mut self) {
        self.watch.tell(&mut self.workload.events, self.world.now());
    }

    fn refresh_metadata(&mut self) {
        self.metadata.refresh(&mut self.world, &mut self.watch);
    }

    /// Ends the run as undecided.
    fn give_up(&mut self, why: String) {
        self.ending.stop = Some(Stop::Undecided(why));
    }

    /// Ends the run: one of the [`PROMISES`](seedlog_sim_cluster::scenario::require::PROMISES) that no checker
    /// watches was broken.
    fn violate(&mut self, code: &str, name: &str, claim: &str, detail: String) {
        self.ending.findings.push(Finding {
            code: code.into(),
            name: name.into(),
            claim: claim.into(),
            at_ms: self.simulated_ms(),
            event: self.world.events(),
            detail,
        });
        self.ending.stop = Some(Stop::Violated);
    }
}
