//! Writes the inputs of a round, and arms and fires its faults among them.

use std::cell::Cell;
use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::clock::WaitStart;
use super::early_commit::EarlyCommits;
use super::injection::{Injection, MAX_RACE_INPUTS};
use super::load::{FaultStage, Load};
use super::supervisor::RunState;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::cluster::Firing;
use crate::fault::{Action, Class, Effect, Fault, Trigger};
use crate::instance::Instance;
use crate::pace::{BacklogLimits, Pace, keeps_input_idle};
use crate::plan::{leads_to_request, lets_pass, lookup_timeout};
use crate::trial::error::Fatal;
use crate::trial::record::{Miss, Round};
use crate::verdict::check_omits_last_tokens;

/// The bursts that follow a fault, so that work queues up behind it.
const BURSTS_AFTER: usize = 2;
/// The number of bursts in a round that waits for an early commit, if they come in time.
const MIN_BURSTS: usize = 8;
/// The bursts that a slow application may have to finish before it sends a request.
const BACKLOG_BURSTS: usize = 4;
/// How long a fault waits for the first acknowledgment of a trial.
const WARM_UP: Duration = Duration::from_secs(2);
/// Some clients postpone a metadata request by up to 5 s.
const START_TIME: Duration = Duration::from_secs(6);
/// Clients send a heartbeat every 3 s by default.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);
/// The time between two inputs while a fault waits for a lookup.
const LOOKUP_INPUT_INTERVAL: Duration = Duration::from_secs(2);
/// The time between two inputs during a long fault, after its first bursts.
const LONG_INPUT_INTERVAL: Duration = Duration::from_secs(100);
/// The time between two inputs while a fault waits for the recovery from an earlier one.
const CHAIN_INPUT_INTERVAL: Duration = Duration::from_secs(1);
/// Longer than the timeouts of a session and a transaction together.
const MAX_RECOVERY: Duration = Duration::from_secs(150);
/// The time between the single inputs with which a race begins.
const RACE_INPUT_INTERVAL: Duration = Duration::from_millis(150);

pub struct Faults<'a> {
    baseline: &'a Baseline,
    pace: Pace,
    injections: Vec<Injection>,
    first_input: usize,
    /// How far the search for an early commit has found all records.
    first_incomplete: Cell<usize>,
    last_burst: Option<WaitStart>,
    /// The bursts since a fault last waited for inputs.
    bursts_after: usize,
    bursts_since_firing: usize,
    /// When the last fault was armed or ended.
    waiting_since: WaitStart,
    miss: Option<Miss>,
    /// The last workload that has fired.
    load: Option<Load>,
    /// Whether a fault has got the inputs that accumulate during it.
    has_accumulated: bool,
    /// When the last fault ended that is more than load.
    pub ended_at: Option<Instant>,
}

impl<'a> Faults<'a> {
    pub fn new(baseline: &'a Baseline, mut injections: Vec<Injection>, first_input: usize) -> Self {
        for index in 1..injections.len() {
            injections[index - 1].precedes_kill = injections[index].is_optional();
        }
        Faults {
            baseline,
            pace: Pace::of(baseline),
            injections,
            first_input,
            first_incomplete: first_input.into(),
            last_burst: None,
            bursts_after: 0,
            bursts_since_firing: 0,
            waiting_since: WaitStart::default(),
            miss: None,
            load: None,
            has_accumulated: false,
            ended_at: None,
        }
    }

    pub fn fired(&self) -> impl Iterator<Item = &Fault> {
        let fired = self.injections.iter().filter(|injection| injection.victim.is_some());
        fired.map(|injection| &injection.planned)
    }

    /// Returns the first fault that has not fired.
    pub fn pending(&self) -> Option<&Injection> {
        self.injections.iter().find(|injection| injection.is_pending())
    }

    fn pending_mut(&mut self) -> Option<&mut Injection> {
        self.injections.iter_mut().find(|injection| injection.is_pending())
    }

    pub fn is_active(&self) -> bool {
        self.injections.iter().any(Injection::is_active)
    }

    fn is_sleeping(&self) -> bool {
        self.injections.iter().any(Injection::is_sleeping)
    }

    /// Returns when the long fault began that is now in progress.
    pub fn sleeping_since(&self) -> Option<Instant> {
        let sleeping = self.injections.iter().find(|injection| injection.is_sleeping())?;
        sleeping.victim.as_ref().map(|victim| victim.at)
    }

    fn is_joining(&self) -> bool {
        self.injections.iter().any(Injection::is_joining)
    }

    /// Returns why the round tested nothing, if it did not. It must be over.
    pub fn miss(&self, app: &App<'_>) -> Option<Miss> {
        if check_omits_last_tokens(self.baseline, &app.history) {
            return Some(Miss::Unjudged);
        }
        self.miss.or_else(|| self.injections.iter().find_map(|injection| injection.miss(app)))
    }

    fn keeps_input_idle(&self) -> bool {
        self.fired().any(|fault| keeps_input_idle(self.baseline, fault))
    }

    /// Returns whether an input has yet to be finished without the help of later ones.
    pub fn awaits_outputs(&self, app: &App<'_>) -> bool {
        let history = &app.history;
        self.keeps_input_idle()
            && Kind::Stuck.bound(&app.test.claims).is_some()
            && (self.first_input..history.inputs().len()).any(|input| {
                let trace = &history.inputs()[input];
                self.baseline.has_output(input)
                    && !history.is_passed(input)
                    && !trace.has_rows()
                    && trace.outputs().next().is_none()
            })
    }

    pub fn disarm(&self, app: &mut App<'_>) {
        self.injections.iter().for_each(|injection| injection.disarm(app));
    }

    pub fn on_signal_missed(&mut self, instance: &Instance) {
        self.injections.iter_mut().for_each(|injection| injection.on_signal_missed(instance));
    }

    /// Fires the fault that is due, and continues the others.
    pub fn poll(&mut self, app: &mut App<'_>, round: &Round) {
        for firing in std::mem::take(&mut app.status.firings) {
            self.on_firing(app, &firing);
        }
        loop {
            let has_fired = self.fire_without_rule(app, round);
            for injection in self.injections.iter_mut().rev() {
                if injection.is_active() && !is_load(injection) {
                    self.ended_at = Some(app.now());
                }
                injection.advance(app);
            }
            self.arm(app, 0);
            // The formats and the workload of a case all apply from its first input.
            if !has_fired || !self.pending().is_some_and(is_load) {
                return;
            }
        }
    }

    /// Returns whether a fault has fired.
    fn fire_without_rule(&mut self, app: &mut App<'_>, round: &Round) -> bool {
        let baseline = self.baseline;
        let Some(instance) = self.victim_without_rule(app, round) else { return false };
        let Some(injection) = self.pending_mut() else { return false };
        injection.fire(app, &instance, app.now(), 0);
        let has_fired = injection.victim.is_some();
        if let Effect::Workload(workload) = injection.fault.effect {
            self.load = Some(Load::new(app, baseline, workload, &injection.rule));
        }
        self.bursts_since_firing = 0;
        // The next fault may be at another process.
        self.first_incomplete.set(self.first_input);
        has_fired
    }

    fn on_firing(&mut self, app: &mut App<'_>, firing: &Firing) {
        let baseline = self.baseline;
        let races = self.injections.iter_mut().filter(|fault| fault.is_race() && fault.is_active());
        races.for_each(|race| race.on_further_firing(firing));
        self.injections.iter().for_each(|injection| injection.on_recurrence(app, firing));
        let Some(injection) = self.pending_mut().filter(|next| next.rule == firing.rule) else {
            return;
        };
        if lets_pass(&injection.fault, baseline, &app.history, &firing.instance, injection.passed) {
            injection.let_pass(app);
            self.waiting_since = app.clock.start_wait();
        } else {
            injection.fire(app, &firing.instance, injection.time_of(firing), firing.broker);
            self.bursts_since_firing = 0;
        }
    }

    /// Returns the instance at which a fault fires now, if it has no rule.
    fn victim_without_rule(&self, app: &App<'_>, round: &Round) -> Option<Instance> {
        let injection = self.pending().filter(|next| next.is_armed)?;
        match injection.fault.trigger {
            Trigger::Inputs => injection.victim_without_request(app),
            Trigger::EarlyCommit => {
                let commits = EarlyCommits {
                    app,
                    baseline: self.baseline,
                    round,
                    process: &injection.fault.process,
                    delay: self.injections.iter().find(|other| other.is_delaying_output()),
                    first_incomplete: &self.first_incomplete,
                };
                commits.committer()
            }
            Trigger::Registry { .. } => {
                let has_failed = app.status.registry_failures > injection.registry_failures;
                let last = app.history.events.last().filter(|_| has_failed)?;
                Some(last.instance.clone())
            }
            Trigger::Request { .. } | Trigger::Call { .. } => None,
        }
    }

    fn written(&self, app: &App<'_>) -> usize {
        app.history.inputs().len() - self.first_input
    }

    /// Returns the most inputs that the round can write before its last ones.
    fn max_inputs(&self, app: &App<'_>) -> usize {
        let count = self.baseline.count();
        if self.baseline.can_repeat {
            let reserved = if self.baseline.buffers { count } else { count.min(100) };
            (app.inputs.capacity() - reserved).saturating_sub(self.first_input)
        } else {
            let needed = self.injections.iter().map(|injection| injection.fault.after_inputs);
            needed.fold(count * 3 / 4, usize::max).clamp(1, count)
        }
    }

    /// Returns whether a fault waits until the earlier ones are over, and all instances run.
    fn awaits_instances(&self, next: &Injection) -> bool {
        !next.is_armed
            && (next.is_race() || self.fired().any(|fault| fault.action == Action::Upgrade))
    }

    /// Arms the first fault that has not fired, if it has enough inputs with the `upcoming` ones.
    pub fn arm(&mut self, app: &mut App<'_>, upcoming: usize) {
        let Some(next @ Injection { fault, is_armed: false, .. }) = self.pending() else { return };
        if fault.trigger.call().is_some() && next.is_pause() && self.is_joining() {
            return;
        }
        if self.awaits_instances(next) && (self.is_active() || !app.have_all_started()) {
            return;
        }
        let is_format = is_load(next) && !next.planned.action.is_workload();
        if !is_format && self.load.as_ref().is_some_and(|load| !load.is_ready_for(&fault.trigger)) {
            return;
        }
        let written = self.written(app) + upcoming;
        // The first request of a producer is a case of its own.
        let needs_warm_up =
            fault.after_inputs > 1 && fault.trigger.api() == Some(Api::Produce) && !fault.is_last;
        let is_ready = written >= fault.after_inputs
            && (!needs_warm_up || is_warm(app))
            && (next.planned.action != Action::AddPartitions || is_start_over(app))
            // `feed_until_type` arms it.
            && next.planned.event_type.is_none();
        if (is_ready || written >= self.max_inputs(app))
            && let Some(next) = self.pending_mut()
        {
            next.arm(app);
        }
    }

    /// Writes a burst if one is due. Returns whether the faults are over, or have waited in vain.
    pub fn feed(&mut self, app: &mut App<'_>) -> Result<bool, Fatal> {
        let is_awaited = self.is_awaited(app);
        // The request for another input must not get a fault that is aimed at one.
        let is_aimed =
            self.pending().is_some_and(|it| it.is_armed && it.planned.event_type.is_some());
        let is_last =
            is_aimed || self.injections.iter().any(|fault| fault.is_armed && fault.fault.is_last);
        let left = if is_last { 0 } else { self.max_inputs(app).saturating_sub(self.written(app)) };
        if self.feed_until_type(app, left)?
            || self.feed_race(app, left)?
            || self.feed_load(app, is_awaited, left)?
        {
            self.waiting_since = app.clock.start_wait();
            self.arm(app, 0);
            return Ok(false);
        }
        let is_waiting = self.pending().is_some_and(|next| next.is_armed)
            && self.last_burst.is_some()
            && !self.is_active()
            && !app.may_be_working()
            && app.have_all_started();
        if self.is_overdue(app) {
            debug!("the application has not recovered far enough for the next fault");
            return Ok(true);
        } else if !is_waiting {
            self.waiting_since = app.clock.start_wait();
        } else if is_awaited && app.clock.waited(self.waiting_since) >= self.request_timeout(app) {
            let steps = &app.history.steps;
            if !steps.wait.is_zero() && !steps.open.is_empty() {
                // The request may belong to a step after a wait.
                return Ok(false);
            }
            debug!("the request of the fault did not come");
            if self.skip_pending(app) {
                return Ok(false);
            }
            if self.injections.iter().all(Injection::is_optional) && !self.has_committed(app) {
                self.miss = Some(Miss::NoCommit);
            }
            return Ok(true);
        }
        let wants_input =
            left > 0 && (is_awaited || self.is_joining() || self.bursts_after < BURSTS_AFTER);
        let pace = self.current_pace(app);
        if left == 0 {
            self.last_burst.get_or_insert(app.clock.start_wait());
        } else if (wants_input || self.is_sleeping()) && self.is_burst_due(app, pace) {
            self.last_burst = Some(app.clock.start_wait());
            self.write_burst(app, left.min(pace.burst))?;
            self.bursts_since_firing += 1;
            let is_before_fault = is_awaited && !self.is_sleeping();
            self.bursts_after = if is_before_fault { 0 } else { self.bursts_after + 1 };
            app.clock.has_reached(app.now() + pace.interval);
        }
        Ok(!(is_awaited || self.is_active() || wants_input))
    }

    /// Returns whether a fault has waited so long that the application may keep exiting. The inputs
    /// for that fault would hide such a stall.
    fn is_overdue(&self, app: &App<'_>) -> bool {
        let Some(next) = self.pending().filter(|next| next.is_armed) else { return false };
        let since = self.ended_at.map_or(next.armed_at, |ended| ended.max(next.armed_at));
        let timeout = MAX_RECOVERY + app.limits.start + app.history.steps.wait;
        self.injections.len() > 1
            && !self.is_active()
            && !app.may_be_working()
            && app.now() > since + timeout + self.request_timeout(app)
    }

    /// Continues a chain without the fault that is armed. Returns whether another follows that.
    fn skip_pending(&mut self, app: &mut App<'_>) -> bool {
        let mut pending = self.injections.iter_mut().filter(|injection| injection.is_pending());
        let Some(skipped) = pending.next() else { return false };
        if pending.all(|later| later.is_optional()) {
            return false;
        }
        skipped.disarm(app);
        skipped.is_skipped = true;
        self.waiting_since = app.clock.start_wait();
        self.arm(app, 0);
        true
    }

    /// Writes the inputs before the next one of a fault's type, waits until they are done, and then
    /// arms the fault and writes that one. Returns whether this takes the place of the bursts.
    fn feed_until_type(&mut self, app: &mut App<'_>, left: usize) -> Result<bool, Fatal> {
        let Some(next) = self.pending().filter(|next| !next.is_armed) else { return Ok(false) };
        let fault = &next.planned;
        if fault.event_type.is_none() || left == 0 || self.written(app) < fault.after_inputs {
            return Ok(false);
        }
        let count = self.baseline.count();
        let first = app.history.inputs().len();
        let is_wanted = |input: usize| {
            fault.event_type == Some(app.inputs.event_type_of(input))
                && leads_to_request(self.baseline, fault, input % count)
        };
        // After a fix, no input of that type may have the request any more.
        let others = (first..first + count).position(is_wanted).unwrap_or(0).min(left - 1);
        let waited = self.last_burst.map_or(Duration::MAX, |last| app.clock.waited(last));
        // An application with periodic work is never idle.
        let is_idle = waited.min(app.clock.idle()) >= app.limits.quiet || waited >= app.limits.hold;
        if others == 0 && !(is_idle && app.have_all_started() && !app.may_be_working()) {
            return Ok(true);
        } else if others == 0 {
            self.pending_mut().into_iter().for_each(|next| next.arm(app));
        }
        self.last_burst = Some(app.clock.start_wait());
        app.write(others.max(1))?;
        Ok(true)
    }

    /// Returns whether a race, or the wait for an instance, takes the place of the ordinary bursts.
    fn feed_race(&mut self, app: &mut App<'_>, left: usize) -> Result<bool, Fatal> {
        // New inputs would hide that an instance never starts.
        let next = self.pending().filter(|next| self.awaits_instances(next));
        let is_starting = next.is_some_and(|next| {
            if self.is_active() { next.is_race() } else { !app.have_all_started() }
        });
        if is_starting {
            return Ok(true);
        }
        let race = self.injections.iter_mut().find(|fault| fault.is_race() && fault.is_active());
        let Some(Injection { race, .. }) = race else { return Ok(false) };
        if std::mem::take(&mut race.wants_input) && left > 0 {
            app.write(1)?;
        }
        self.bursts_after = BURSTS_AFTER;
        Ok(true)
    }

    /// Returns whether a load takes the place of the ordinary bursts.
    fn feed_load(
        &mut self,
        app: &mut App<'_>,
        is_awaited: bool,
        left: usize,
    ) -> Result<bool, Fatal> {
        if !self.has_accumulated
            && let Some(count @ 1..) = self.accumulated_inputs(app)
        {
            self.has_accumulated = true;
            let count = count.min(left / 2);
            app.write(count)?;
            app.allow_work(count);
            return Ok(true);
        }
        if !self.has_accumulated && !self.is_active() && self.keeps_input_idle() {
            // The killed instance may have finished the earlier inputs.
            self.has_accumulated = true;
            app.write(self.pace.burst)?;
            return Ok(true);
        }
        let stage = if self.is_sleeping() || self.needs_rest(app) {
            FaultStage::Resting
        } else if self.is_active() {
            FaultStage::Active
        } else if is_awaited {
            FaultStage::Awaited
        } else {
            FaultStage::Over
        };
        self.load.as_mut().map_or(Ok(false), |load| load.feed(app, stage, left))
    }

    /// Returns the backlog that a downtime, or a long fault under steady input, leaves.
    fn accumulated_inputs(&self, app: &App<'_>) -> Option<usize> {
        let is_steady = self.load.as_ref().is_some_and(Load::is_steady);
        let long = (self.injections.iter())
            .filter(|fault| fault.is_sleeping() && !fault.is_quiet())
            .find(|fault| is_steady || fault.planned.action == Action::Downtime)?;
        (self.baseline.can_repeat && !app.test.transport.needs_server()).then(|| {
            long.planned.inputs.unwrap_or_else(|| BacklogLimits::SMALL.size(self.baseline))
        })
    }

    /// Returns whether a fault goes on only once the application is idle.
    fn needs_rest(&self, app: &App<'_>) -> bool {
        let victims = self.injections.iter().filter_map(|injection| injection.victim.as_ref());
        let mut instances = victims.filter_map(|victim| app.supervisor.find(&victim.instance));
        self.injections.iter().any(Injection::is_quiet)
            || self.injections.iter().any(Injection::awaits_takeover)
            || instances.any(|instance| matches!(instance.state, RunState::Paused { .. }))
    }

    fn current_pace(&self, app: &App<'_>) -> Pace {
        if self.pending().is_some_and(Injection::is_race)
            && self.written(app) < MAX_RACE_INPUTS * app.inputs.topics()
        {
            Pace { burst: 1, interval: RACE_INPUT_INTERVAL }
        } else if self.is_sleeping() && self.bursts_after >= BURSTS_AFTER {
            Pace { burst: 1, interval: LONG_INPUT_INTERVAL }
        } else if self.awaits_lookup() {
            Pace { burst: 1, interval: LOOKUP_INPUT_INTERVAL }
        } else if self.bursts_since_firing >= MIN_BURSTS && self.is_within_chain() {
            Pace { burst: self.pace.burst.div_ceil(5), interval: CHAIN_INPUT_INTERVAL }
        } else {
            self.pace
        }
    }

    /// Returns whether a fault waits for its request after another has fired.
    fn is_within_chain(&self) -> bool {
        self.ended_at.is_some()
            && self.baseline.can_repeat
            && self.pending().is_some_and(|next| next.is_armed && !next.is_optional())
    }

    fn awaits_lookup(&self) -> bool {
        self.pending().is_some_and(|next| next.is_armed && next.planned.awaits_lookup())
    }

    fn is_burst_due(&self, app: &mut App<'_>, pace: Pace) -> bool {
        if app.status.cluster.awaits_timeout || self.injections.iter().any(Injection::is_quiet) {
            return false;
        }
        // The inputs for a later fault would keep a pause from ever ending.
        if self.is_within_chain() && self.bursts_since_firing >= MIN_BURSTS && self.needs_rest(app)
        {
            return false;
        }
        self.last_burst.is_none_or(|last| {
            app.clock.is_burst_due(last, pace.interval)
                && (!self.awaits_rest(app) || app.clock.waited(last) >= app.limits.hold)
        })
    }

    /// The burst that arms a signal may wait until the earlier ones are done.
    /// The signal then hits the first request for that burst, with any seed.
    fn awaits_rest(&self, app: &App<'_>) -> bool {
        let Some(next) = self.pending().filter(|next| !next.is_armed) else { return false };
        app.acts_at_rest
            && next.planned.action.starts_instance()
            && self.written(app) + self.pace.burst >= next.fault.after_inputs
            && app.clock.idle() < app.limits.quiet
    }

    fn write_burst(&mut self, app: &mut App<'_>, most: usize) -> Result<(), Fatal> {
        // While an instance starts, a few inputs at a time keep the backlog short.
        let is_starting = self.is_joining() || !app.have_all_started();
        let burst = if is_starting { self.pace.burst.div_ceil(5) } else { self.pace.burst };
        self.arm(app, burst.min(most));
        app.write(burst.min(most))
    }

    /// Returns whether inputs must go on arriving for a fault that has not fired.
    fn is_awaited(&self, app: &App<'_>) -> bool {
        let Some(next) = self.pending() else { return false };
        // Alone, an early commit is tested by a commit that comes while inputs are arriving.
        let wanted = (MIN_BURSTS * self.pace.burst).min(self.max_inputs(app));
        !next.is_optional()
            || (self.injections.len() == 1
                && (self.written(app) < wanted || !self.has_committed(app)))
    }

    /// Returns whether the process of the next fault has committed more than the first burst.
    fn has_committed(&self, app: &App<'_>) -> bool {
        let end = app.history.inputs().len();
        let later = end.min(self.first_input + self.pace.burst)..end;
        self.pending().is_some_and(|next| app.history.has_committed(&next.fault.process, later))
    }

    /// Returns how long an armed fault waits for its request.
    fn request_timeout(&self, app: &App<'_>) -> Duration {
        let backlog = u32::try_from(BACKLOG_BURSTS * self.pace.burst).unwrap_or(0);
        let timeout = app.limits.hold * 3 / 2 + self.baseline.timing.per_input * backlog;
        let api = self.pending().and_then(|next| next.fault.trigger.api());
        // A member learns of a rebalance from its next heartbeat.
        if matches!(
            api,
            Some(Api::Heartbeat | Api::JoinGroup | Api::SyncGroup | Api::ConsumerGroupHeartbeat)
        ) {
            timeout + HEARTBEAT_INTERVAL
        } else if self.awaits_lookup() {
            timeout + lookup_timeout(&app.history)
        } else {
            timeout
        }
    }
}

fn is_load(injection: &Injection) -> bool {
    injection.planned.action.class() == Class::Load
}

/// Returns whether the clients have sent the metadata requests of their start, which would find an
/// added partition at once.
fn is_start_over(app: &App<'_>) -> bool {
    app.history.inputs().first().is_some_and(|first| app.now() > first.written + START_TIME)
}

/// Returns whether a producer has got a response since the first input, or has had the time.
fn is_warm(app: &App<'_>) -> bool {
    let Some(first) = app.history.inputs().first() else { return false };
    let mut batches = app.history.batches.iter();
    app.now() > first.written + WARM_UP
        || batches.any(|batch| batch.response.is_some() && batch.at >= first.written)
}
