//! A trial as a state machine: it takes the time and an event, and returns actions and a deadline.
//!
//! - `io` has the events and the actions, and `clock` the kinds of time.
//! - `app` is what every trial knows of the application. Its `supervisor` keeps the instances
//!   running, `progress` tells how far they are, and `expiry` ends the sessions and the
//!   transactions that they leave.
//! - `normal` is a run without faults. `rounds` injects one case after another: `faults` decides
//!   when each fires, `injection` takes it through its steps, and `drain` waits for the result.
//! - `entities` go through the steps of the test file, if it has any.
//! - `records` and `downtime` carry out the faults that change the inputs and their topics.
//! - `discovery` is a short run that shows the topics of the application.
//! - `load` writes the inputs of a workload, and `recovery` measures the time to catch up.
//! - `watchdog` notices an application that has stopped working on its `unfinished` inputs.
//! - `stall` says why a trial could not finish.

mod app;
mod clock;
mod discovery;
mod downtime;
mod drain;
mod early_commit;
mod entities;
mod expiry;
mod faults;
mod injection;
mod io;
mod load;
mod normal;
mod progress;
mod records;
mod recovery;
mod relay;
mod repetition;
mod rounds;
mod stall;
mod supervisor;
mod unfinished;
mod watchdog;

use std::time::Duration;

use seedlog::time::Instant;
use tracing::debug;

use self::app::App;
pub use self::app::{Setup, WrongServer};
use self::clock::Speed;
use self::discovery::Discovering;
pub use self::io::{Action, Event, Hint, Output, Port, Probe, Status};
use self::normal::Normal;
pub use self::progress::silent_member;
use self::rounds::Rounds;
pub use self::stall::Evidence;
use super::error::{Fatal, Stall, Stop};
use super::record::{End, Finished, Job};
use crate::baseline::Baseline;
use crate::fault::{self, Fault};
use crate::history::{Evaluations, History};
use crate::instance::Instance;
use crate::process::Server;

const BOOT_TIMEOUT: Duration = Duration::from_secs(30);
/// A run without faults counts as a load after so many inputs.
const MAX_LIGHT_INPUTS: usize = 500;
/// The idle time after which an application that has committed everything is at rest.
const RESTING_TIME: Duration = Duration::from_mins(1);
/// The first part of a long fault, in which most loops of retries end.
const EXACT_FAULT_TIME: Duration = Duration::from_mins(1);

/// A start or an input can take this many times as long after a fault.
const STALL_FACTOR: u32 = 10;
const MIN_STALL: Duration = Duration::from_secs(3);

/// What a trial waits for. It decides how late the timers of the application may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    Application,
    /// An output of an application at rest.
    LateOutput,
    /// The end of a session or of a long fault, which no timer of the application brings nearer.
    Timeout,
}

#[derive(Clone)]
pub enum Purpose<'a> {
    /// One start without faults, whose inputs go only to the topics that the application reads.
    Discovery,
    /// A run without faults, whose inputs go to none of some processes.
    Normal { wrong_servers: &'a [WrongServer] },
    /// The application resumes as one that has run before. A rerun waits longer.
    Faults { baseline: &'a Baseline, first: Job, is_rerun: bool },
}

impl Purpose<'_> {
    pub const fn is_rerun(&self) -> bool {
        matches!(self, Purpose::Faults { is_rerun: true, .. })
    }

    fn first_faults(&self) -> &[Fault] {
        if let Purpose::Faults { first, .. } = self { &first.case.faults } else { &[] }
    }

    /// Returns the faults of the first round that are settings of the brokers.
    pub fn settings(&self) -> impl Iterator<Item = fault::Action> {
        self.first_faults().iter().map(|fault| fault.action).filter(|action| action.is_setting())
    }

    /// Returns the number of partitions that the first workload asks for.
    pub fn partitions(&self) -> Option<u32> {
        let mut workloads = self.first_faults().iter().filter(|fault| fault.action.is_workload());
        workloads.find_map(|fault| fault.partitions?.try_into().ok())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    New,
    Booting {
        until: Instant,
    },
    Resetting,
    /// A sink that trials share must be empty.
    CheckingSink,
    Running,
    Settled,
}

enum Script<'a> {
    Discovery(Box<Discovering>),
    Normal(Normal),
    Rounds(Box<Rounds<'a>>),
}

pub struct Trial<'a> {
    stage: Stage,
    app: App<'a>,
    script: Script<'a>,
}

impl<'a> Trial<'a> {
    pub fn new(setup: Setup<'a>, purpose: Purpose<'a>) -> Trial<'a> {
        let stage = Stage::New;
        match purpose {
            Purpose::Discovery => {
                let script = Script::Discovery(Box::default());
                Trial { stage, app: App::new(setup, None, false), script }
            }
            Purpose::Normal { wrong_servers } => {
                let app = App { wrong_servers, ..App::new(setup, None, false) };
                Trial { stage, app, script: Script::Normal(Normal::Starting) }
            }
            Purpose::Faults { baseline, first, is_rerun } => {
                let script = Script::Rounds(Box::new(Rounds::new(baseline, first)));
                Trial { stage, app: App::new(setup, Some(baseline), is_rerun), script }
            }
        }
    }

    pub const fn history(&self) -> &History {
        &self.app.history
    }

    /// The driver records traffic here, and then reports [`Event::Polled`].
    pub const fn history_mut(&mut self) -> &mut History {
        &mut self.app.history
    }

    pub fn job(&self) -> Option<&Job> {
        match &self.script {
            Script::Discovery(_) | Script::Normal(_) => None,
            Script::Rounds(rounds) => Some(rounds.job()),
        }
    }

    /// Returns whether the current round has more traffic than a query after each commit allows.
    pub const fn is_loaded(&self) -> bool {
        let app = &self.app;
        app.is_loaded() || (app.baseline.is_none() && app.history.inputs().len() > MAX_LIGHT_INPUTS)
    }

    /// Returns what the queries have found in the runs without faults.
    pub fn normal_evaluations(&self) -> Evaluations {
        self.app.normal().evaluations.clone()
    }

    /// Returns whether time may be skipped until the next poll.
    pub const fn may_skip(&self) -> bool {
        !self.app.needs_real_time
    }

    pub fn wait(&self) -> Wait {
        let app = &self.app;
        let fault_since = match &self.script {
            Script::Rounds(rounds) => rounds.faults.sleeping_since(),
            Script::Discovery(_) | Script::Normal(_) => None,
        };
        if let Some(since) = fault_since {
            let is_early = app.now() < since + EXACT_FAULT_TIME;
            return if is_early { Wait::Application } else { Wait::Timeout };
        }
        let is_resting = !app.supervisor.is_fault_active
            && app.are_inputs_allowed
            && app.clock.idle() >= RESTING_TIME
            && app.unread(true).is_none();
        if app.awaits_session() {
            Wait::Timeout
        } else if is_resting {
            Wait::LateOutput
        } else {
            Wait::Application
        }
    }

    /// Returns whether the trial is in a bounded wait that decides whether it has failed.
    pub fn suspects_failure(&self) -> bool {
        matches!(&self.script, Script::Rounds(rounds) if rounds.suspects_failure(&self.app))
    }

    /// Returns whether no computation explains that the application makes no progress.
    pub fn is_stalled(&self) -> bool {
        let app = &self.app;
        // The time for a backlog begins when the faults are over.
        let has_backlog = app.may_be_working() && !app.supervisor.is_fault_active;
        let timing = app.baseline.map(|baseline| baseline.timing).filter(|_| !has_backlog);
        timing.is_some_and(|timing| {
            let usual = timing.per_input + timing.gap + timing.startup;
            // A start needs its time also if an earlier instance has stalled.
            let ages = app.supervisor.running().map(|it| app.now().since(it.started_at));
            ages.fold(app.clock.stalled(), Duration::min) > (usual * STALL_FACTOR).max(MIN_STALL)
        })
    }

    /// Returns whether the application has made progress since the last call.
    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.app.clock.has_new_progress)
    }

    pub fn serving_instances(&self) -> Vec<Instance> {
        self.app.supervisor.serving().map(|instance| instance.id.clone()).collect()
    }

    /// Returns the instances that a load balancer would use.
    pub fn servers(&self) -> Vec<Server> {
        let role = self.app.history.server.as_ref();
        role.map(|role| self.app.supervisor.servers(&role.process)).unwrap_or_default()
    }

    /// Returns the same for each process that a step names.
    pub fn named_servers(&self) -> Vec<Server> {
        let App { test, supervisor, .. } = &self.app;
        let named = test.processes.iter().filter(|process| test.is_named_server(&process.name));
        named.flat_map(|process| supervisor.servers(&process.name)).collect()
    }

    /// # Errors
    /// Returns why the trial ends early. Only [`Trial::finish`] may follow.
    pub fn handle(&mut self, now: Instant, event: Event) -> Result<Output, Stop> {
        let app = &mut self.app;
        app.clock.set(now);
        match event {
            Event::Polled(status) => {
                app.status = *status;
                self.poll()?;
            }
            Event::Exited { instance, status, has_descendants } => {
                app.on_exit(&instance, status, has_descendants);
                if let Script::Discovery(_) = self.script {
                    let supervisor = &mut app.supervisor;
                    supervisor.is_held |= supervisor.failures + supervisor.failed_starts > 0;
                }
            }
            Event::CpuTimes(times) => app.supervisor.on_cpu_times(&times, &app.clock),
            Event::Listening { instance, port } => app.supervisor.on_listening(&instance, port),
            Event::ProbeFailed { instance, reason } => app.on_failed_probe(&instance, reason),
            Event::InputsAllowed => app.on_inputs_allowed(),
            Event::StepDone(done) => app.entities.on_step_done(done),
            Event::ResetDone => self.check_sink()?,
            Event::SinkRead(snapshot) if self.stage == Stage::CheckingSink => {
                if !snapshot.rows.is_empty() {
                    return Err(Stall::SinkNotEmpty.into());
                }
                self.run()?;
            }
            Event::SinkRead(snapshot) => app.on_sink_read(snapshot),
            Event::SignalMissed(instance) => {
                if let Script::Rounds(rounds) = &mut self.script {
                    rounds.faults.on_signal_missed(&instance);
                }
            }
            Event::Resources(resources) => {
                if let Script::Rounds(rounds) = &mut self.script {
                    rounds.on_resources(resources);
                }
            }
            Event::NextJob(job) => {
                if let Script::Rounds(rounds) = &mut self.script {
                    rounds.on_job(app, job)?;
                }
            }
        }
        Ok(Output {
            actions: std::mem::take(&mut self.app.actions),
            deadline: (self.stage != Stage::Settled).then_some(self.app.clock.deadline()),
        })
    }

    fn enter(&mut self, stage: Stage) {
        debug!(?stage, "the trial enters a stage");
        self.stage = stage;
    }

    fn poll(&mut self) -> Result<(), Stop> {
        let app = &mut self.app;
        if self.stage != Stage::Running {
            app.clock.advance(Instant::ZERO, Speed::Stopped, app.status.skipped);
        }
        match self.stage {
            Stage::New => self.enter(Stage::Booting { until: self.app.now() + BOOT_TIMEOUT }),
            Stage::Booting { until } => self.await_cluster(until)?,
            Stage::Resetting | Stage::CheckingSink | Stage::Settled => {}
            Stage::Running => {
                app.poll()?;
                app.poll_entities()?;
                let is_settled = match &mut self.script {
                    Script::Discovery(discovery) => discovery.poll(app)?,
                    Script::Normal(normal) => normal.poll(app)?,
                    Script::Rounds(rounds) => rounds.poll(app)?,
                };
                if is_settled {
                    self.enter(Stage::Settled);
                }
            }
        }
        Ok(())
    }

    fn await_cluster(&mut self, until: Instant) -> Result<(), Stop> {
        let app = &mut self.app;
        if app.status.cluster.is_writing || app.status.cluster.is_expiring {
            if app.clock.has_reached(until) {
                return Err(Stall::NoCoordinators.into());
            }
        } else if app.test.spec.reset.is_some() {
            app.actions.push(Action::Reset);
            self.enter(Stage::Resetting);
        } else {
            self.check_sink()?;
        }
        Ok(())
    }

    fn check_sink(&mut self) -> Result<(), Fatal> {
        let app = &mut self.app;
        if app.baseline.is_some() || !app.test.may_use_earlier_data() || !app.has_sink() {
            return self.run();
        }
        app.actions.push(Action::ReadSink((0..app.inputs.count()).collect()));
        self.enter(Stage::CheckingSink);
        Ok(())
    }

    fn run(&mut self) -> Result<(), Fatal> {
        self.enter(Stage::Running);
        match &mut self.script {
            Script::Discovery(_) | Script::Normal(_) => Ok(()),
            Script::Rounds(rounds) => rounds.begin_round(&mut self.app),
        }
    }

    /// Returns what was recorded, unless the test cannot go on.
    pub fn finish(self, stop: Option<Stop>, evidence: Evidence) -> Result<Finished, Fatal> {
        let Trial { app, script, .. } = self;
        let end = match stop {
            None => End::Settled,
            Some(Stop::Stalled(stall)) => End::Stalled(app.explain(stall, &evidence)),
            Some(Stop::Aborted) => End::Aborted(app.explain(Stall::NoProgress, &evidence).text),
            Some(Stop::Fatal(fatal)) => return Err(fatal),
        };
        let Evidence { log, mut observations, .. } = evidence;
        observations.exits = app.supervisor.failures;
        observations.is_detached = app.supervisor.has_detached();
        Ok(Finished {
            id: 0,
            rounds: match script {
                Script::Discovery(_) | Script::Normal(_) => Vec::new(),
                Script::Rounds(rounds) => rounds.finish(),
            },
            settled: app.settled,
            end,
            log,
            observations,
            idle: if app.is_simulated() { app.clock.stalled() } else { app.clock.idle() },
            ended: app.now(),
            history: app.history,
            recording: None,
        })
    }
}
