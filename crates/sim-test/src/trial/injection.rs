//! Takes one fault through its steps, and finds out whether it had its effect.

use std::collections::VecDeque;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_sim_live::Control;

use super::Trial;
use crate::cluster::Expiry;
use crate::fault::{Action, Fault, Step, Target, When};
use crate::history::{Batch, EventKind, History, Name, process_of};
use crate::pace::Limits;

/// The longest that a repeated error lasts.
const MAX_REPETITION: Duration = Duration::from_secs(40);

/// Why a fault tested nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Miss {
    NoRequest(Target),
    NoCommit,
    ErrorNotReceived,
    SignalNotReceived,
    NoTakeover,
    NoChange,
    /// The transaction that got the error was aborted because of a rebalance.
    HiddenByRebalance,
    Unjudged,
    UnknownInputs,
}

impl Miss {
    pub fn text(self) -> String {
        match self {
            Miss::NoRequest(api) => {
                format!("the application sent no matching {} request", api.name())
            }
            Miss::NoCommit => "the application did not commit".into(),
            Miss::ErrorNotReceived => "the error did not reach the application".into(),
            Miss::SignalNotReceived => "the signal reached no process".into(),
            Miss::NoTakeover => "no other instance started in time".into(),
            Miss::Unjudged => "some of its inputs could not be judged".into(),
            Miss::UnknownInputs => {
                "an input that was not accepted may have arrived, so the right totals are unknown"
                    .into()
            }
            Miss::NoChange => "the cluster could not carry it out".into(),
            Miss::HiddenByRebalance => "a rebalance aborted the same transaction".into(),
        }
    }
}

/// The instance at which a fault fired.
#[derive(Clone, Debug)]
pub struct Victim {
    pub instance: Name,
    pub at: Instant,
}

pub struct Injection {
    pub fault: Fault,
    pub rule: String,
    pub is_armed: bool,
    pub victim: Option<Victim>,
    /// The index of its event in the history.
    event: usize,
    steps: VecDeque<Step>,
    /// When the current step began, on the cluster's clock and on the trial's.
    since: Instant,
    since_elapsed: Duration,
    /// The instance that it has started.
    joiner: Option<Name>,
    miss: Option<Miss>,
    /// The failed requests to the registry before it was armed.
    pub registry_failures: u64,
}

impl Injection {
    pub const fn new(fault: Fault, rule: String) -> Injection {
        Injection {
            fault,
            rule,
            is_armed: false,
            victim: None,
            event: 0,
            steps: VecDeque::new(),
            since: Instant::ZERO,
            since_elapsed: Duration::ZERO,
            joiner: None,
            miss: None,
            registry_failures: 0,
        }
    }

    pub fn is_active(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Returns whether a new instance is joining, which should meet records in flight.
    pub fn is_joining(&self) -> bool {
        self.is_active() && self.joiner.is_some()
    }

    pub(super) fn arm(&mut self, trial: &mut Trial<'_>) {
        self.is_armed = true;
        if let Some(rule) = self.fault.rule(&self.rule) {
            trial.apply(&Control::AddRule(rule));
        } else if self.fault.call.is_some() {
            trial.proxies.add_rule(&self.rule, &self.fault);
        } else if self.fault.request == Target::Registry {
            self.registry_failures = trial.registry.traffic().failed;
            trial.registry.fail_after(self.fault.after_requests.unwrap_or(0));
        }
    }

    /// Removes the rule of a fault that has not fired, so that it cannot fire in a later round.
    pub(super) fn disarm(&self, trial: &mut Trial<'_>) {
        if self.is_armed && self.victim.is_none() && !self.fault.is_optional() {
            trial.apply(&Control::Release(self.rule.clone()));
            if self.fault.request == Target::Registry {
                trial.registry.recover();
            }
        }
    }

    pub(super) fn fire(&mut self, trial: &mut Trial<'_>, victim: Victim, broker: u32) {
        self.steps = self.fault.steps(&self.rule, &victim.instance, broker).into();
        // After a pause as long as a real session, a client may discard a response that it has not
        // read. So in every other trial, the application begins to process the records first.
        if self.fault.action.is_pause()
            && self.fault.request == Api::Fetch
            && trial.context.kafka.is_some()
            && trial.number.is_multiple_of(2)
        {
            self.steps.push_front(Step::Sleep(super::TICK));
            self.steps.push_front(Step::Apply(Control::Release(self.rule.clone())));
        }
        (self.since, self.since_elapsed) = (trial.now(), trial.clock.elapsed());
        self.event = trial.history.events.len();
        trial.history.add_event(victim.at, &victim.instance, EventKind::Fault(self.fault.clone()));
        self.victim = Some(victim);
    }

    /// Continues the fault as far as it can go.
    pub(super) fn advance(&mut self, trial: &mut Trial<'_>, limits: &Limits) -> Result<(), String> {
        while let (Some(step), Some(victim)) = (self.steps.front().cloned(), self.victim.clone())
            && self.step(trial, limits, &victim, step)?
        {
            self.steps.pop_front();
            (self.since, self.since_elapsed) = (trial.now(), trial.clock.elapsed());
            trial.restart_idle_time();
        }
        Ok(())
    }

    /// Returns whether the step is done.
    fn step(
        &mut self,
        trial: &mut Trial<'_>,
        limits: &Limits,
        victim: &Victim,
        step: Step,
    ) -> Result<bool, String> {
        let (instance, history) = (&victim.instance, &trial.history);
        let (real, waited) =
            (trial.now().since(self.since), trial.clock.elapsed() - self.since_elapsed);
        let is_alive = trial.supervisor.is_alive(instance);
        match step {
            Step::Apply(control) => trial.apply(&control),
            Step::Signal(signal) => self.signal(trial, instance, signal),
            Step::RecoverRegistry => trial.registry.recover(),
            Step::Disconnect => {
                if let Some(call) = &self.fault.call {
                    trial.proxies.disconnect(&self.fault.process, &call.dependency);
                }
            }
            Step::Sleep(time) => return Ok(real >= time),
            Step::Exit => return Ok(!is_alive),
            Step::Takeover => return self.has_taken_over(trial, limits, waited),
            Step::Rejoin => {
                let mut events = history.events_of(instance, victim.at);
                let has_noticed = events.any(|it| it.kind == EventKind::Joined);
                let is_member = history.is_member(process_of(instance));
                return Ok(has_noticed || !is_alive || !is_member || waited >= limits.long);
            }
            Step::Join => return self.has_joined(trial, limits, victim, waited),
            Step::Hold if is_alive && waited < limits.hold => return Ok(false),
            Step::Hold if is_alive => trial.apply(&Control::Release(self.rule.clone())),
            Step::Hold => trial.apply(&Control::Drop(self.rule.clone())),
            Step::Pipeline => {
                let is_waiting = |it: &&Batch| it.by == *instance && it.response.is_none();
                let recent = history.batches.iter().rev().take_while(|it| it.at >= victim.at);
                let waiting: Vec<_> = recent.filter(is_waiting).map(|it| &it.to).collect();
                let is_repeated = |to| waiting.iter().filter(|it| *it == to).count() > 1;
                let is_pipelined = waiting.last().is_some_and(is_repeated);
                return Ok(is_pipelined || waited >= limits.quiet.min(limits.hold));
            }
            Step::Attempts(count) => {
                let is_used_up = trial.cluster.times_fired(&self.rule) >= count;
                let last = errors(history, &self.fault, victim).max().unwrap_or(victim.at);
                // With work left, the application may be waiting for its next attempt.
                let has_stopped = trial.now().since(last) >= limits.long
                    && trial.is_caught_up(!history.offsets.is_empty());
                return Ok(is_used_up || !is_alive || has_stopped || real >= MAX_REPETITION);
            }
        }
        Ok(true)
    }

    fn signal(&mut self, trial: &mut Trial<'_>, instance: &Name, signal: Signal) {
        let expiry = match (signal, self.fault.action) {
            (Signal::SIGSTOP, Action::LongPause) => Expiry::Open,
            (Signal::SIGSTOP, _) => Expiry::TimedOut,
            _ => Expiry::All,
        };
        let now = trial.now();
        let is_delayed = self.fault.action == Action::HoldAndKill;
        if !trial.supervisor.signal(instance, signal, expiry, now) {
            // An instance that has exited during the delay has lost its requests too.
            self.miss = (!is_delayed).then_some(Miss::SignalNotReceived);
        } else if signal != Signal::SIGCONT && (self.fault.when != When::Before || is_delayed) {
            // The instance has run on since the rule fired.
            let event = &mut trial.history.events[self.event];
            event.at = event.at.max(now);
        } else if signal == Signal::SIGCONT {
            trial.history.add_event(now, instance, EventKind::Resumed);
        }
    }

    fn has_taken_over(
        &mut self,
        trial: &mut Trial<'_>,
        limits: &Limits,
        waited: Duration,
    ) -> Result<bool, String> {
        if !trial.have_all_started() {
            let is_late = waited >= limits.start;
            self.miss = self.miss.or(is_late.then_some(Miss::NoTakeover));
            return Ok(is_late);
        }
        let is_read = trial.unread(false).is_none();
        if is_read {
            // A check that passes now shows that the paused instance does the damage.
            trial.read_sink()?;
        }
        let is_done = is_read && trial.known_idle().is_some_and(|idle| idle >= limits.quiet);
        // The paused instance may hold a lock or a transaction that the others wait for.
        Ok(is_done || trial.clock.idle() >= limits.hold.max(limits.long))
    }

    fn has_joined(
        &mut self,
        trial: &mut Trial<'_>,
        limits: &Limits,
        victim: &Victim,
        waited: Duration,
    ) -> Result<bool, String> {
        let Some(joiner) = &self.joiner else {
            let Trial { supervisor, cluster, history, .. } = trial;
            self.joiner =
                Some(supervisor.start(process_of(&victim.instance), &mut **cluster, history)?);
            return Ok(false);
        };
        let Some(client) = trial.history.clients.get(joiner).filter(|it| it.has_started) else {
            let is_late = waited >= limits.start || !trial.supervisor.is_alive(joiner);
            self.miss = is_late.then_some(Miss::NoTakeover);
            return Ok(is_late);
        };
        // It may get no partition.
        Ok(!client.positions.is_empty() || trial.now().since(client.connected) >= limits.stall)
    }

    /// Returns why the fault tested nothing, if it did not. Its round must be over.
    pub(super) fn miss(&self, trial: &Trial<'_>) -> Option<Miss> {
        let Some(victim) = &self.victim else {
            return (!self.fault.is_optional()).then_some(Miss::NoRequest(self.fault.request));
        };
        if self.fault.is_optional() || self.fault.request == Target::Registry {
            return None;
        } else if self.fault.call.is_some() {
            return self.miss;
        } else if self.fault.error().is_some() {
            let Some(first) = errors(&trial.history, &self.fault, victim).min() else {
                return Some(Miss::ErrorNotReceived);
            };
            return is_hidden(&trial.history, victim, first).then_some(Miss::HiddenByRebalance);
        }
        self.miss.or((trial.cluster.times_fired(&self.rule) == 0).then_some(Miss::NoChange))
    }
}

/// Returns when the victim of a fault received its error.
fn errors<'a>(
    history: &'a History,
    fault: &Fault,
    victim: &'a Victim,
) -> impl Iterator<Item = Instant> {
    let expected =
        fault.request.api().zip(fault.error()).map(|(api, error)| EventKind::Error(api, error));
    let events = history.events_of(&victim.instance, victim.at);
    events.filter(move |event| Some(&event.kind) == expected.as_ref()).map(|event| event.at)
}

/// Returns whether the transaction that got an error at some time was aborted after the instance
/// had been told of a rebalance, so that the error made no difference.
fn is_hidden(history: &History, victim: &Victim, error: Instant) -> bool {
    let mut ends = history.transaction_ends.iter().filter(|end| end.by == victim.instance);
    let Some(end) = ends.find(|end| end.at >= error).filter(|end| !end.is_commit) else {
        return false;
    };
    history.events_of(&victim.instance, victim.at).any(|event| {
        let is_notice =
            matches!(event.kind, EventKind::Error(Api::Heartbeat, _) | EventKind::Joined);
        is_notice && event.at <= end.at
    })
}
