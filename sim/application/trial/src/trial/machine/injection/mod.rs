//! Takes one fault through its steps, and finds out whether it had its effect.

mod crash;
mod deploy;
mod deploy_steps;
mod race;
mod steps;

use std::collections::VecDeque;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_serve::{ClientEffect, Control};
use tracing::debug;

use self::deploy::Deployment;
use self::deploy_steps::BrokerStep;
pub use self::race::MAX_INPUTS as MAX_RACE_INPUTS;
use self::race::Race;
use self::steps::{Context, Step};
use super::app::App;
use super::clock::WaitStart;
use super::io::Action;
use super::records::Lag;
use crate::cluster::Firing;
use crate::fault::{Effect, Fault, InvalidFault, ParsedFault, Trigger};
use crate::history::{EventKind, History};
use crate::instance::Instance;
use crate::pace::Limits;
use crate::plan::has_state;
use crate::trial::record::Miss;

/// Clients commit automatically every 5 s by default.
const AUTO_COMMIT_TIME: Duration = Duration::from_secs(6);
const MAX_DELAYED_SENDS: usize = 5;

/// The longest that a repeated error lasts.
const MAX_REPETITION: Duration = Duration::from_secs(40);
/// HTTP servers, connection poolers and load balancers usually allow a few minutes or less.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
/// The longest wait for a broker, or for an instance that keeps exiting.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a kill looks for the state that it aims at.
const STATE_INTERVAL: Duration = Duration::from_millis(1);

/// The instance at which a fault fired.
#[derive(Clone, Debug)]
pub struct Victim {
    pub instance: Instance,
    pub at: Instant,
}

pub struct Injection {
    pub planned: Fault,
    pub fault: ParsedFault,
    pub rule: String,
    pub is_armed: bool,
    pub armed_at: Instant,
    /// Whether its request did not come, so that the next fault has taken its turn.
    pub is_skipped: bool,
    /// Whether a kill at an early commit follows it.
    pub precedes_kill: bool,
    /// The number of matching requests that it has let pass.
    pub passed: usize,
    pub victim: Option<Victim>,
    /// The index of its event in the history.
    event: usize,
    steps: VecDeque<Step>,
    /// When the current step began.
    since: Instant,
    waiting_since: WaitStart,
    deployment: Deployment,
    pub race: Race,
    /// The leaders of its topic when it fired.
    leaders: Vec<i32>,
    is_during_outage: bool,
    /// Whether it has sent a signal since the last poll.
    has_signaled: bool,
    miss: Option<Miss>,
    /// The failed requests to the registry before it was armed.
    pub registry_failures: u64,
}

impl Injection {
    pub fn new(planned: &Fault, rule: String) -> Result<Injection, InvalidFault> {
        Ok(Injection {
            planned: planned.clone(),
            fault: planned.parse()?,
            rule,
            is_armed: false,
            armed_at: Instant::ZERO,
            is_skipped: false,
            precedes_kill: false,
            passed: 0,
            victim: None,
            event: 0,
            steps: VecDeque::new(),
            since: Instant::ZERO,
            waiting_since: WaitStart::default(),
            deployment: Deployment::default(),
            race: Race::default(),
            leaders: Vec::new(),
            is_during_outage: false,
            has_signaled: false,
            miss: None,
            registry_failures: 0,
        })
    }

    pub const fn is_pending(&self) -> bool {
        self.victim.is_none() && !self.is_skipped
    }

    pub fn is_active(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Returns whether a correct application never meets it.
    pub fn is_optional(&self) -> bool {
        self.fault.trigger == Trigger::EarlyCommit
    }

    pub const fn is_pause(&self) -> bool {
        self.planned.action.is_pause()
    }

    /// Returns whether it is a long fault that only waits for its end.
    pub fn is_sleeping(&self) -> bool {
        self.planned.is_long()
            && matches!(self.steps.front(), Some(Step::Period(_) | Step::Sleep(_)))
    }

    pub fn is_race(&self) -> bool {
        self.fault.effect == Effect::Race
    }

    pub fn is_quiet(&self) -> bool {
        self.is_active() && matches!(self.fault.effect, Effect::QuietPeriod(_))
    }

    pub fn is_delaying_output(&self) -> bool {
        self.is_active() && self.planned.action.delays_output()
    }

    pub fn awaits_takeover(&self) -> bool {
        self.steps.front() == Some(&Step::Takeover)
    }

    /// Returns whether instances or leaders are changing, which should meet records in flight.
    pub fn is_joining(&self) -> bool {
        self.is_active()
            && (self.deployment.started.is_some()
                || self.planned.action.is_rollout()
                || matches!(self.fault.effect, Effect::DelayedFailover(_)))
    }

    /// Returns the instance at which a fault without a request fires now.
    pub fn victim_without_request(&self, app: &App<'_>) -> Option<Instance> {
        let process = &self.fault.process;
        let oldest = app.supervisor.running_of(process).next();
        let victim = oldest.or_else(|| app.supervisor.of_process(process).last())?;
        app.are_inputs_allowed.then(|| victim.id.clone())
    }

    pub fn arm(&mut self, app: &mut App<'_>) {
        debug!(rule = self.rule, trigger = ?self.fault.trigger, "the fault is armed");
        self.is_armed = true;
        self.armed_at = app.now();
        self.registry_failures = app.status.registry_failures;
        self.delay_flush(app, true);
        app.actions.extend(self.trigger_action(&self.rule));
    }

    /// Returns the action that installs its trigger under the name of a rule.
    fn trigger_action(&self, rule: &str) -> Option<Action> {
        match self.fault.trigger {
            Trigger::Request { .. } => {
                steps::rule(&self.fault, rule).map(Control::AddRule).map(Action::Control)
            }
            Trigger::Call { .. } => {
                let fault = Box::new(self.planned.clone());
                Some(Action::AddCallRule { rule: rule.into(), fault })
            }
            Trigger::Registry { after_requests } if self.fault.effect.failure().is_none() => {
                Some(Action::SilenceRegistry { after_requests })
            }
            Trigger::Registry { after_requests } => Some(Action::FailRegistry { after_requests }),
            Trigger::Inputs | Trigger::EarlyCommit => None,
        }
    }

    /// Delivers the request that its rule holds, and waits for the next.
    pub fn let_pass(&mut self, app: &mut App<'_>) {
        debug!(rule = self.rule, "no input is in the state that the fault aims at");
        self.passed += 1;
        let next = format!("{}-{}", self.rule, self.passed);
        let holding = std::mem::replace(&mut self.rule, next);
        self.arm(app);
        app.control(Control::Release(holding));
    }

    /// Removes the rule of a fault that has not fired, so that it cannot fire in a later round.
    pub fn disarm(&self, app: &mut App<'_>) {
        if !self.is_armed || !self.is_pending() {
            return;
        }
        self.delay_flush(app, false);
        match self.fault.trigger {
            Trigger::Request { .. } | Trigger::Call { .. } => {
                app.control(Control::Release(self.rule.clone()));
            }
            Trigger::Registry { .. } => app.actions.push(Action::RecoverRegistry),
            Trigger::Inputs | Trigger::EarlyCommit => {}
        }
    }

    pub fn fire(&mut self, app: &mut App<'_>, name: &str, at: Instant, broker: u32) {
        let Some(instance) = app.supervisor.find(name).map(|found| found.id.clone()) else {
            return;
        };
        debug!(rule = self.rule, %instance, "the fault fires");
        self.leaders = self.current_leaders(app);
        self.is_during_outage = app.history.events.iter().any(|event| {
            let EventKind::Fault(fault) = &event.kind else { return false };
            fault.is_outage() && at < event.at + fault.duration()
        });
        let processes: Vec<&str> =
            app.test.processes.iter().map(|process| &*process.name).collect();
        let context = Context {
            rule: &self.rule,
            instance: &instance,
            broker,
            brokers: &app.status.cluster.running_brokers,
            processes: &processes,
            instances: app.supervisor.running_of(instance.process()).count().max(1),
            has_extra_instance: self.fault.trigger == Trigger::Inputs
                && app.has_only_first_instances(instance.process(), 1),
            is_during_outage: self.is_during_outage,
            acts_at_rest: app.acts_at_rest,
            sends_per_input: self.sends_per_input(app),
            reads_before_pause: app.is_simulated()
                || (app.test.kafka.is_some() && app.trial_number.is_multiple_of(2)),
        };
        self.steps = steps::steps(&self.fault, context).into();
        app.actions.extend(self.planned.is_recurring().then_some(Action::CountResources));
        self.begin_step(app);
        self.event = app.history.events.len();
        app.history.add_event(at, &instance, EventKind::Fault(self.planned.clone()));
        self.victim = Some(Victim { instance, at });
    }

    /// Returns when its rule has hit a request or a response.
    pub fn time_of(&self, firing: &Firing) -> Instant {
        if self.fault.trigger.is_before() { firing.sent } else { firing.at }
    }

    /// Records each further failure of a recurring fault, because any of them may be the cause.
    pub fn on_recurrence(&self, app: &mut App<'_>, firing: &Firing) {
        if self.planned.is_recurring() && self.is_active() && self.rule == firing.rule {
            let single = Fault { attempts: None, ..self.planned.clone() };
            app.history.add_event(self.time_of(firing), &firing.instance, EventKind::Fault(single));
        }
    }

    const fn begin_step(&mut self, app: &App<'_>) {
        self.since = app.now();
        self.waiting_since = app.clock.start_wait();
    }

    /// Continues the fault as far as it can go.
    pub fn advance(&mut self, app: &mut App<'_>) {
        self.has_signaled = false;
        while let Some(step) = self.steps.front().cloned()
            && let Some(victim) = self.victim.clone()
            && self.step(app, &victim, &step)
        {
            debug!(rule = self.rule, ?step, "a step of the fault is done");
            self.steps.pop_front();
            self.begin_step(app);
            app.restart_idle_time();
        }
        if let Some(victim) = self.victim.clone() {
            self.delay_writes(app, &victim.instance);
        }
    }

    /// Returns whether the step is done.
    fn step(&mut self, app: &mut App<'_>, victim: &Victim, step: &Step) -> bool {
        let instance = &victim.instance;
        let limits = app.limits;
        let waited = app.clock.waited(self.waiting_since);
        let is_alive = app.supervisor.is_alive(instance);
        match step {
            Step::Apply(control) if self.planned.action.is_rollout() => {
                app.control(control.clone())
            }
            Step::Apply(control) => apply(app, instance, control),
            Step::Signal(signal) => self.signal(app, instance, unix_signal(*signal)),
            Step::Rearm => app.actions.extend(self.trigger_action(&self.rule)),
            Step::RecoverRegistry => app.actions.push(Action::RecoverRegistry),
            Step::Disconnect => {
                app.actions.extend(self.fault.trigger.call().map(|point| Action::Disconnect {
                    process: self.fault.process.clone(),
                    dependency: point.dependency.clone(),
                }));
            }
            Step::Acknowledgment => return Self::has_acknowledged(app, waited),
            Step::CrashStore => self.crash_store(app),
            Step::Sleep(time) => return app.clock.has_reached(self.since + *time),
            Step::Period(time) => return self.has_lasted(app, *time),
            Step::State => return waited >= limits.hold || self.has_state(app, instance),
            Step::KeepDown => {
                app.supervisor.keep_down(instance.process(), self.since + self.planned.duration())
            }
            Step::AllowStart => app.supervisor.keep_down(instance.process(), self.since),
            Step::CloseIdle => app.actions.push(Action::CloseIdle(IDLE_TIMEOUT)),
            Step::Records(fault) => return app.advance_record_fault(*fault, self.since),
            Step::Race => {
                let is_over = self.advance_race(app, victim);
                app.entities.may_overlap =
                    !is_over && self.planned.overlaps_steps && self.race.is_delaying();
                return is_over;
            }
            Step::BeginLag => {
                app.records.lag = Some(Lag { fault: self.planned.clone(), withheld: Vec::new() });
            }
            Step::EndLag => match app.records.lag.take().filter(|lag| !lag.withheld.is_empty()) {
                Some(lag) => app.send(lag.withheld),
                None => self.miss = Some(Miss::NoLateInput),
            },
            Step::ChangeVersion => {
                self.miss =
                    app.test.upgrade_of(instance.process()).is_none().then_some(Miss::NoUpgrade);
            }
            Step::Deploy(step) => return self.deploy(app, *step),
            Step::Broker(_) | Step::ChooseInstance if waited >= STEP_TIMEOUT + limits.start => {
                self.miss = Some(Miss::NoChange)
            }
            Step::Broker(step) => return self.is_cluster_ready(app, *step),
            Step::ChooseInstance => return self.choose_instance(app),
            Step::Exit => return !is_alive,
            Step::Takeover => return self.has_taken_over(app, waited),
            Step::Rejoin => {
                let mut events = app.history.events_of(instance, victim.at);
                let has_noticed = events.any(|event| event.kind == EventKind::Joined);
                let is_member = app.history.is_member(instance.process());
                return has_noticed || !is_alive || !is_member || waited >= limits.long;
            }
            Step::Join => return self.has_joined(app, instance.process(), waited),
            Step::Hold if is_alive && self.planned.millis.is_some() => {
                if !app.clock.has_reached(self.since + self.planned.latency()) {
                    return false;
                }
                app.control(Control::Release(self.rule.clone()));
            }
            Step::Hold if is_alive && waited < self.hold_time(app) => return false,
            Step::Hold if is_alive => app.control(Control::Release(self.rule.clone())),
            Step::Hold => app.control(Control::Drop(self.rule.clone())),
            Step::Pipeline => {
                return is_pipelined(&app.history, victim) || waited >= limits.quiet;
            }
            Step::Attempts(count) => return !is_alive || self.has_given_up(app, victim, *count),
        }
        true
    }

    /// An application that commits after each record may have automatic commits too. The runs
    /// without faults do not show those, because they never have anything new to commit.
    fn hold_time(&self, app: &App<'_>) -> Duration {
        let time = app.hold_time(&self.fault.process);
        if self.precedes_kill { time.max(AUTO_COMMIT_TIME) } else { time }
    }

    /// Returns how many sends in a row it must delay, so that a kill can meet the last of an input.
    fn sends_per_input(&self, app: &App<'_>) -> usize {
        let Some(baseline) = app.baseline.filter(|_| self.precedes_kill) else { return 1 };
        let topic = self.fault.trigger.topic();
        let counts = (0..baseline.count()).map(|input| {
            let batches = baseline
                .history
                .batches_of(input)
                .filter(|batch| batch.by.process() == self.fault.process);
            batches.filter(|batch| topic.is_none_or(|topic| *batch.to.topic == *topic)).count()
        });
        counts.max().unwrap_or(1).min(MAX_DELAYED_SENDS)
    }

    fn current_leaders(&self, app: &App<'_>) -> Vec<i32> {
        let topic = self.fault.trigger.topic();
        let logs =
            app.history.logs.iter().filter(|(partition, _)| Some(&*partition.topic) == topic);
        logs.map(|(_, log)| log.leader).collect()
    }

    fn is_cluster_ready(&self, app: &App<'_>, step: BrokerStep) -> bool {
        let cluster = &app.status.cluster;
        match step {
            BrokerStep::Handover(broker) => {
                app.history.logs.values().all(|log| u32::try_from(log.leader) != Ok(broker))
            }
            BrokerStep::Stopped(broker) => !cluster.running_brokers.contains(&broker),
            BrokerStep::InSync(broker) => {
                cluster.is_healthy && cluster.running_brokers.contains(&broker)
            }
            BrokerStep::LeadersMoved => {
                self.current_leaders(app).iter().zip(&self.leaders).all(|(new, old)| new != old)
            }
        }
    }

    /// The instance at which a fault without a request has fired may have exited since.
    fn choose_instance(&mut self, app: &mut App<'_>) -> bool {
        let found = app.supervisor.running_of(&self.fault.process).find(|instance| {
            app.has_started(instance) || app.history.clients.contains_key(&instance.id)
        });
        let Some(instance) = found.map(|found| found.id.clone()) else { return false };
        let at = app.now();
        let event = &mut app.history.observed.events[self.event];
        event.instance = instance.clone();
        event.at = at;
        self.victim = Some(Victim { instance, at });
        true
    }

    /// A search ends a long fault early if the application keeps the clock from skipping, and
    /// records how long it has lasted.
    fn has_lasted(&mut self, app: &mut App<'_>, time: Duration) -> bool {
        if app.clock.has_reached(self.since + time) {
            return true;
        }
        if app.is_rerun
            || !app.is_simulated()
            || app.clock.unskipped(self.waiting_since) < Limits::REAL_WAIT
        {
            return false;
        }
        self.planned.seconds = Some(app.now().since(self.since).as_secs());
        app.history.observed.events[self.event].kind = EventKind::Fault(self.planned.clone());
        true
    }

    fn has_state(&self, app: &mut App<'_>, instance: &Instance) -> bool {
        app.clock.has_reached(app.now() + STATE_INTERVAL);
        app.baseline.is_none_or(|baseline| has_state(&self.fault, baseline, &app.history, instance))
    }

    fn signal(&mut self, app: &mut App<'_>, instance: &Instance, signal: Signal) {
        self.has_signaled = true;
        // No supervisor sends SIGTERM twice, and some applications exit at once if one does.
        let is_repeated = signal == Signal::SIGTERM && app.supervisor.is_terminating(instance);
        if !app.supervisor.is_alive(instance) || is_repeated {
            return self.on_signal_missed(instance);
        }
        if signal == Signal::SIGTERM {
            app.terminate(instance, self.planned.grace());
        } else {
            app.signal(instance, signal);
        }
        if signal == Signal::SIGCONT {
            return app.add_event(instance, EventKind::Resumed);
        } else if self.fault.effect == Effect::LongPause {
            app.extend_pause(instance);
        }
        if !self.fault.trigger.is_before() || self.kills_after_delay() || signal == Signal::SIGTERM
        {
            // The instance has run on since the rule fired.
            let event = &mut app.history.observed.events[self.event];
            event.at = event.at.max(app.clock.now());
        }
    }

    const fn kills_after_delay(&self) -> bool {
        matches!(self.fault.effect, Effect::HoldAndKill(_))
    }

    pub fn on_signal_missed(&mut self, instance: &Instance) {
        let is_victim = self.victim.as_ref().is_some_and(|victim| victim.instance == *instance);
        // An instance that has exited during the delay has lost its requests too.
        if self.has_signaled && is_victim && !self.kills_after_delay() {
            self.miss = Some(Miss::SignalNotReceived);
        }
    }

    fn times_fired(&self, app: &App<'_>) -> u64 {
        app.status.times_fired.get(&self.rule).copied().unwrap_or(0)
    }

    /// Returns whether a repeated error is used up, or the instance has stopped trying.
    fn has_given_up(&self, app: &App<'_>, victim: &Victim, attempts: u64) -> bool {
        let errors = steps::received_errors(&self.fault, &app.history, &victim.instance, victim.at);
        let received = u64::try_from(errors.len()).unwrap_or(u64::MAX);
        let last = errors.into_iter().max().unwrap_or(victim.at);
        // With work left, the application may be waiting for its next attempt.
        let has_stopped = app.now().since(last) >= app.limits.long
            && app.is_caught_up(!app.history.offsets.is_empty());
        self.times_fired(app).max(received) >= attempts
            || has_stopped
            || app.now() >= self.since + MAX_REPETITION
    }

    fn has_taken_over(&mut self, app: &mut App<'_>, waited: Duration) -> bool {
        let limits = app.limits;
        if !app.have_all_started() {
            let is_late = waited >= app.takeover_time(&self.fault.process, self.since);
            self.miss = self.miss.or(is_late.then_some(Miss::NoTakeover));
            return is_late;
        } else if app.awaits_expiry() {
            return false;
        }
        let is_read = app.unread(false).is_none() && app.history.steps.open.is_empty();
        if is_read {
            // A check that passes now shows that the paused instance does the damage.
            app.read_sink();
        }
        let is_done = is_read && app.known_idle().is_some_and(|idle| idle >= limits.quiet);
        // The paused instance may hold a lock or a transaction that the others wait for.
        is_done || app.clock.idle() >= limits.hold.max(limits.long)
    }

    fn has_joined(&mut self, app: &mut App<'_>, process: &str, waited: Duration) -> bool {
        let joiner = self.deployment.started.get_or_insert_with(|| app.start(process));
        if !app.normal().is_consumer(process)
            && app.supervisor.find(joiner).is_some_and(|found| app.has_started(found))
        {
            return true;
        }
        let client = app.history.clients.get(joiner);
        let Some(client) = client.filter(|client| client.has_started) else {
            let is_late = waited >= app.limits.start || !app.supervisor.is_alive(joiner);
            // An outage may block the rebalance, or make the new instance exit.
            self.miss = (is_late && !self.is_during_outage).then_some(Miss::NoTakeover);
            return is_late;
        };
        // It may get no partition.
        !client.positions.is_empty() || app.now().since(client.connected) >= app.limits.stall
    }

    /// Returns why the fault tested nothing, if it did not. Its round must be over.
    pub fn miss(&self, app: &App<'_>) -> Option<Miss> {
        let Some(victim) = &self.victim else {
            return (!self.is_optional()).then_some(Miss::NoRequest(self.planned.request));
        };
        if let Effect::Records(fault) = self.fault.effect {
            return app.records.miss(fault);
        } else if self.miss == Some(Miss::NoTakeover)
            && app.was_slot_in_use(&self.fault.process, victim.at)
        {
            // A slot has one reader, so a second instance fails in production too.
            return None;
        }
        match self.fault.trigger {
            Trigger::EarlyCommit | Trigger::Registry { .. } => None,
            Trigger::Inputs | Trigger::Call { .. } => self.miss,
            // The history does not have the errors for OffsetForLeaderEpoch.
            Trigger::Request { api, .. }
                if api != Api::OffsetForLeaderEpoch && self.fault.error().is_some() =>
            {
                let errors =
                    steps::received_errors(&self.fault, &app.history, &victim.instance, victim.at);
                let Some(first) = errors.into_iter().min() else {
                    return Some(Miss::ErrorNotReceived);
                };
                is_hidden(&app.history, victim, first).then_some(Miss::HiddenByRebalance)
            }
            Trigger::Request { .. } => {
                self.miss.or((self.times_fired(app) == 0).then_some(Miss::NoChange))
            }
        }
    }
}

/// Applies a step, and records it if the description of its fault does not mention it.
fn apply(app: &mut App<'_>, victim: &Instance, control: &Control) {
    if let Control::AddRule(rule) = control
        && let ClientEffect::Delay(time) = rule.effect
        && app.history.has_sent(victim.process(), rule.api)
    {
        app.add_event(victim, EventKind::RequestDelayed(rule.api, time));
    } else if matches!(control, Control::StartBroker(_)) {
        app.add_event(victim, EventKind::BrokerRestarted);
    }
    app.control(control.clone());
}

/// Returns whether the victim's held request has a later one for the same partition.
fn is_pipelined(history: &History, victim: &Victim) -> bool {
    let recent = history.batches.iter().rev().take_while(|batch| batch.at >= victim.at);
    let mut waiting: Vec<_> = recent
        .filter(|batch| *batch.by == *victim.instance && batch.response.is_none())
        .map(|batch| &batch.to)
        .collect();
    waiting.pop().is_some_and(|oldest| waiting.contains(&oldest))
}

/// Returns whether the transaction that got an error at some time was aborted after the instance
/// had been told of a rebalance, so that the error made no difference.
fn is_hidden(history: &History, victim: &Victim, error: Instant) -> bool {
    let mut ends = history.transaction_ends.iter().filter(|end| *end.by == *victim.instance);
    let Some(end) = ends.find(|end| end.at >= error).filter(|end| !end.is_commit) else {
        return false;
    };
    history.events_of(&victim.instance, victim.at).any(|event| {
        let is_notice =
            matches!(event.kind, EventKind::Error(Api::Heartbeat, _) | EventKind::Joined);
        is_notice && event.at <= end.at
    })
}

const fn unix_signal(signal: steps::Signal) -> Signal {
    match signal {
        steps::Signal::Kill => Signal::SIGKILL,
        steps::Signal::Terminate => Signal::SIGTERM,
        steps::Signal::Stop => Signal::SIGSTOP,
        steps::Signal::Continue => Signal::SIGCONT,
    }
}
