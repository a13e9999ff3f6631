//! Lets one running application meet several cases in turn, each in a round with its own inputs.
//!
//! A round writes inputs until its faults have fired, waits for the recovery, and writes a few
//! more, so that a commit passes whatever was skipped. It ends when every input is decided.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::injection::{Injection, Miss, Victim};
use super::{Context, Finished, Stop, Trial};
use crate::baseline::Baseline;
use crate::call::Call;
use crate::claim::{Kind, highest_bound};
use crate::cluster::Expiry;
use crate::fault::{Fault, Target, When};
use crate::history::{Batch, Destination, EventKind, Name, Trace, process_of};
use crate::pace::{Limits, Pace};
use crate::plan::Case;
use crate::verdict::{Delivery, Judgment, extra_tables, judge, missing};

/// The bursts that follow a fault, so that work queues up behind it.
const BURSTS_AFTER: usize = 2;
/// The least number of bursts in a round that waits for an early commit.
const MIN_BURSTS: usize = 8;
/// The least number of inputs that follow a recovery.
const MIN_TAIL: usize = 8;
/// How long an output must be missing after its commit. A shorter wait may be for replication.
const MIN_OUTPUT_LAG: Duration = Duration::from_millis(20);
/// How long a fault waits for the first acknowledgment of a trial.
const WARM_UP: Duration = Duration::from_secs(2);
/// Clients send a heartbeat every 3 s by default.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);
/// A little more than the default `delivery.timeout.ms` of the Java producer.
const MAX_RETRY_TIME: Duration = Duration::from_secs(130);
const JUDGE_INTERVAL: Duration = Duration::from_millis(50);

/// A case with its number in the search.
#[derive(Clone, Debug)]
pub struct Job {
    pub id: usize,
    pub case: Case,
}

/// What a running trial can still be used for.
#[derive(Clone, Copy, Debug, Default)]
pub struct State {
    pub rounds: usize,
    /// Whether the leaders are no longer spread over the brokers.
    pub have_leaders_moved: bool,
}

/// Gives a trial its cases.
pub trait Schedule {
    /// Returns the case that follows a round without a violation.
    fn next(&self, state: State) -> Option<Job>;

    fn is_aborted(&self, current: &Job) -> bool;

    /// Returns whether the trial confirms a failure, and therefore takes more time.
    fn is_rerun(&self) -> bool;
}

/// The record of one round.
#[derive(Clone, Debug)]
pub struct Round {
    pub job: Job,
    pub started_at: Instant,
    /// The inputs that were written until the application had recovered.
    pub inputs: Range<usize>,
    pub fired: Vec<Fault>,
    pub miss: Option<Miss>,
    /// Whether all its inputs were decided.
    pub is_complete: bool,
    /// Whether the application hung, and needed a restart.
    pub was_restarted: bool,
}

/// Runs a trial until the schedule has no further case for it, or a claim is violated.
///
/// # Errors
/// Returns a one-line message if the test cannot go on.
pub fn run_with_faults(
    context: &Context<'_>,
    baseline: &Baseline,
    first: Job,
    schedule: &dyn Schedule,
) -> Result<Finished, String> {
    let _runtime = context.runtime.enter();
    let mut trial = Trial::new(context, Some(baseline))?;
    let prepared = trial.prepare(&|| schedule.is_aborted(&first));
    let mut run = Run {
        round: new_round(first, &trial),
        trial: &mut trial,
        baseline,
        schedule,
        pace: Pace::of(baseline),
        limits: Limits::new(baseline.timing, context.idle(), schedule.is_rerun()),
        finished: Vec::new(),
        injections: Vec::new(),
        settled: 0,
        started_at: Duration::ZERO,
        has_expired_again: false,
    };
    let result = prepared.and_then(|()| run.run());
    run.round.fired = run.fired();
    let Run { mut finished, round, settled, .. } = run;
    finished.push(round);
    trial.finish(result, finished, settled)
}

fn new_round(job: Job, trial: &Trial<'_>) -> Round {
    let first = trial.history.inputs.len();
    let (started_at, inputs, fired) = (trial.now(), first..first, Vec::new());
    Round { job, started_at, inputs, fired, miss: None, is_complete: false, was_restarted: false }
}

struct Run<'a, 'b> {
    trial: &'b mut Trial<'a>,
    baseline: &'b Baseline,
    schedule: &'b dyn Schedule,
    pace: Pace,
    limits: Limits,
    finished: Vec<Round>,
    round: Round,
    injections: Vec<Injection>,
    settled: usize,
    /// When the round began, or a send last failed in it, on the trial's clock.
    started_at: Duration,
    has_expired_again: bool,
}

impl Run<'_, '_> {
    fn run(&mut self) -> Result<(), Stop> {
        let claims = &self.trial.context.test.claims;
        let mut state = State::default();
        loop {
            self.inject()?;
            let mut judgment = self.drain(Duration::ZERO)?;
            let fired = self.fired();
            state.rounds += 1;
            state.have_leaders_moved |= fired.iter().any(|it| it.action.moves_leaders());
            let mut next = None;
            if judgment.violations(claims).is_empty()
                && !judgment.is_unknown(claims)
                && self.can_continue(&fired)?
            {
                next = self.schedule.next(state);
            }
            if next.is_none() {
                judgment = self.drain(self.limits.quiet)?;
            }
            self.round.is_complete = !judgment.is_open();
            self.round.miss =
                self.round.miss.or(self.injections.iter().find_map(|it| it.miss(self.trial)));
            self.round.miss =
                self.round.miss.or(judgment.is_unknown(claims).then_some(Miss::UnknownInputs));
            self.round.fired = self.fired();
            let Some(job) = next else { return Ok(()) };
            self.finished.push(std::mem::replace(&mut self.round, new_round(job, self.trial)));
        }
    }

    fn fired(&self) -> Vec<Fault> {
        let fired = self.injections.iter().filter(|it| it.victim.is_some());
        fired.map(|it| it.fault.clone()).collect()
    }

    /// Waits until the cluster has recovered. Returns whether another round would mean what it
    /// means in a trial of its own.
    fn can_continue(&mut self, fired: &[Fault]) -> Result<bool, Stop> {
        let Context { test, inputs, .. } = self.trial.context;
        let has_bound = highest_bound(&test.claims) > 0;
        let is_usual = !self.schedule.is_rerun();
        let last = self.trial.history.inputs.len().saturating_sub(1);
        let is_rejecting =
            self.baseline.has_output(last) && self.trial.history.inputs[last].failure().is_some();
        if !self.baseline.can_repeat
            || is_rejecting
            || self.trial.history.inputs.len() * 2 > inputs.capacity()
            || (is_usual && (has_bound || fired.iter().any(|it| it.action.adds_instance())))
        {
            return Ok(false);
        }
        let until = self.trial.now() + self.limits.long;
        while !self.trial.cluster.is_healthy() && self.trial.now() < until {
            self.tick()?;
        }
        Ok(self.trial.cluster.is_healthy())
    }

    /// Writes the inputs of a round, and injects its faults among them.
    fn inject(&mut self) -> Result<(), Stop> {
        let number = self.finished.len() + 1;
        let faults = (1..).zip(&self.round.job.case.faults);
        self.injections = faults
            .map(|(index, it)| Injection::new(it.clone(), format!("fault-{number}-{index}")))
            .collect();
        (self.started_at, self.has_expired_again) = (self.trial.clock.elapsed(), false);
        self.arm(0);
        while self.finished.is_empty() && !self.trial.is_ready() {
            self.tick()?;
        }
        self.feed()?;
        // The first output of a window or a cache may need the second pass.
        if !self.baseline.has_windows() && !self.baseline.content.has_aggregates() {
            self.injections.iter().for_each(|injection| injection.disarm(self.trial));
        }
        self.await_recovery(Duration::ZERO)?;
        self.round.inputs.end = self.trial.history.inputs.len();
        self.write(self.tail(), Duration::ZERO)?;
        if self.trial.history.is_fixed {
            self.await_recovery(Limits::BEFORE_JUMP)?;
            let is_pending = self.pending().is_some_and(|it| !it.fault.is_optional());
            self.write(
                self.baseline.count(),
                if is_pending { self.pace.interval } else { Duration::ZERO },
            )?;
        }
        Ok(())
    }

    fn await_recovery(&mut self, idle: Duration) -> Result<(), Stop> {
        while self.is_injecting() || !self.has_recovered() || self.trial.clock.idle() < idle {
            self.tick()?;
        }
        Ok(())
    }

    /// Writes inputs in large bursts. They wait for a fault that fires meanwhile.
    fn write(&mut self, count: usize, interval: Duration) -> Result<(), Stop> {
        let end = self.trial.history.inputs.len() + count;
        while let left @ 1.. = self.trial.remaining_inputs(end) {
            self.trial.write(left.min(self.pace.burst.max(self.baseline.count() / 8)))?;
            let next = self.trial.now() + interval;
            while self.trial.now() <= next || self.is_injecting() {
                self.tick()?;
            }
        }
        Ok(())
    }

    /// Returns whether the application has fetched everything. A transaction that is left open must
    /// not keep the last inputs back, because they may be what ends it.
    fn has_recovered(&self) -> bool {
        let Trial { source, cluster, history, .. } = &*self.trial;
        source.is_done(&**cluster, history)
            && self.trial.have_all_started()
            && self.trial.unread(false).is_none()
    }

    fn is_injecting(&self) -> bool {
        self.injections.iter().any(Injection::is_active)
    }

    /// Returns the most inputs that the round can write before its last ones.
    fn input_budget(&self) -> usize {
        let (count, capacity) = (self.baseline.count(), self.trial.context.inputs.capacity());
        if self.baseline.can_repeat {
            let reserved = if self.baseline.buffers { count } else { count.min(100) };
            (capacity - reserved).saturating_sub(self.round.inputs.start)
        } else {
            let faults = self.round.job.case.faults.iter().map(|it| it.after_inputs);
            faults.fold(count * 3 / 4, usize::max).clamp(1, count)
        }
    }

    /// Returns the number of inputs that follow the recovery.
    fn tail(&self) -> usize {
        let (inputs, written) = (self.trial.context.inputs, self.trial.history.inputs.len());
        let rest = inputs.count().saturating_sub(written);
        if !self.baseline.can_repeat {
            return rest;
        }
        // A bound can be exceeded only if more inputs than that follow the fault.
        let bound = highest_bound(&self.trial.context.test.claims);
        if bound > 0 || self.baseline.buffers {
            let passes = 1 + usize::from(bound > 0 && self.baseline.buffers);
            return (inputs.count() * passes + bound.min(inputs.capacity())).min(inputs.capacity());
        }
        // Each partition gets an input, if possible one with an output.
        let (mut seen, mut tail) = (BTreeSet::new(), MIN_TAIL);
        for (length, input) in (1..).zip(written..written + inputs.count()) {
            let Ok(record) = inputs.get(input) else { break };
            let key = (record.partition, self.baseline.has_output(input));
            if !seen.contains(&(key.0.clone(), true)) && seen.insert(key) {
                tail = tail.max(length);
            }
        }
        // A check may expect all of the user's inputs. A rerun gets them if that is quick.
        let time = self.baseline.timing.per_input * u32::try_from(rest).unwrap_or(u32::MAX);
        let needs_all =
            self.trial.sink.is_some() || (self.schedule.is_rerun() && time < self.limits.short);
        if needs_all { tail.max(rest) } else { tail }
    }

    /// Returns the first fault that has not fired.
    fn pending(&self) -> Option<&Injection> {
        self.injections.iter().find(|it| it.victim.is_none())
    }

    /// Arms the first fault that has not fired, if `written` inputs of the round are enough for it.
    fn arm(&mut self, written: usize) {
        let Some(Injection { fault, is_armed: false, .. }) = self.pending() else { return };
        if fault.call.is_some()
            && fault.action.is_pause()
            && self.injections.iter().any(Injection::is_joining)
        {
            return;
        }
        let history = &self.trial.history;
        // The first request of a producer is a case of its own.
        let is_warm = |first: &Trace| {
            self.trial.now() > first.written + WARM_UP
                || history.batches.iter().any(|it| it.response.is_some() && it.at >= first.written)
        };
        let needs_warm_up = fault.after_inputs > 1 && fault.request == Api::Produce && !fault.last;
        let is_ready = written >= fault.after_inputs
            && (!needs_warm_up || history.inputs.first().is_some_and(is_warm));
        if (is_ready || written >= self.input_budget())
            && let Some(next) = self.injections.iter_mut().find(|it| it.victim.is_none())
        {
            next.arm(self.trial);
        }
    }

    /// Writes inputs until the faults have fired, or have waited in vain.
    fn feed(&mut self) -> Result<(), Stop> {
        let (mut next_burst, mut bursts_after) = (self.trial.now(), 0);
        // The time since the last fault was armed or ended.
        let mut waiting_since = self.trial.clock.elapsed();
        loop {
            let written = self.trial.history.inputs.len() - self.round.inputs.start;
            let is_awaited = self.pending().is_some_and(|it| self.is_awaited(it, written));
            let is_joining = self.injections.iter().any(Injection::is_joining);
            let is_last = self.injections.iter().any(|it| it.fault.last && it.is_armed);
            let may_write = !is_last && written < self.input_budget();
            let wants_input = is_awaited || is_joining || bursts_after < BURSTS_AFTER;
            let is_ready = self.trial.now() >= next_burst && !self.trial.cluster.awaits_timeout();
            if may_write && wants_input && is_ready {
                // While an instance starts, a few inputs at a time keep the backlog short.
                let is_starting = is_joining || !self.trial.have_all_started();
                let burst = if is_starting { self.pace.burst.div_ceil(5) } else { self.pace.burst };
                let burst = burst.min(self.input_budget() - written);
                self.arm(written + burst);
                self.trial.write(burst)?;
                next_burst = self.trial.now() + self.pace.interval;
                bursts_after = if is_awaited { 0 } else { bursts_after + 1 };
            }
            if !(is_awaited || self.is_injecting() || (may_write && wants_input)) {
                return Ok(());
            }
            self.tick()?;
            let now = self.trial.clock.elapsed();
            let is_armed = self.pending().is_some_and(|it| it.is_armed);
            if !is_armed || self.is_injecting() || !self.trial.have_all_started() {
                waiting_since = now;
            } else if is_awaited && now - waiting_since >= self.request_timeout() {
                if self.injections.iter().all(|it| it.fault.is_optional()) {
                    self.round.miss = Some(Miss::NoCommit);
                }
                return Ok(());
            }
        }
    }

    /// Returns whether inputs must go on arriving for a fault that has not fired.
    fn is_awaited(&self, Injection { fault, .. }: &Injection, written: usize) -> bool {
        if !fault.is_optional() {
            return true;
        }
        // Alone, an early commit is tested by a commit that comes while inputs are arriving.
        let later =
            self.round.inputs.start + written.min(self.pace.burst)..self.trial.history.inputs.len();
        self.injections.len() == 1
            && (written < (MIN_BURSTS * self.pace.burst).min(self.input_budget())
                || !self.trial.history.has_committed(&fault.process, later))
    }

    /// Returns how long an armed fault waits for its request.
    fn request_timeout(&self) -> Duration {
        let is_heartbeat = self.pending().is_some_and(|it| it.fault.request == Api::Heartbeat);
        self.limits.hold * 3 / 2 + if is_heartbeat { HEARTBEAT_INTERVAL } else { Duration::ZERO }
    }

    /// Lets the application run for a moment, and continues the faults.
    fn tick(&mut self) -> Result<(), Stop> {
        for firing in self.trial.tick()? {
            let mut waiting = self.injections.iter_mut().filter(|it| it.victim.is_none());
            if let Some(injection) = waiting.find(|it| it.rule == firing.rule) {
                let is_before = injection.fault.when == When::Before;
                let at = if is_before { firing.sent } else { firing.at };
                injection.fire(self.trial, Victim { instance: firing.instance, at }, firing.broker);
            }
        }
        if let Some(instance) = self.pending().and_then(|it| self.victim_without_rule(it))
            && let Some(injection) = self.injections.iter_mut().find(|it| it.victim.is_none())
        {
            injection.fire(self.trial, Victim { instance, at: self.trial.now() }, 0);
        }
        for injection in self.injections.iter_mut().rev() {
            injection.advance(self.trial, &self.limits)?;
        }
        self.arm(self.trial.history.inputs.len() - self.round.inputs.start);
        self.check_before_restart()?;
        if self.schedule.is_aborted(&self.round.job) {
            return Err(Stop::Aborted);
        }
        self.watch_progress()
    }

    /// Returns the instance at which a fault fires now, if the cluster has no rule for it.
    fn victim_without_rule(&self, injection: &Injection) -> Option<Name> {
        let Injection { fault, is_armed: true, .. } = injection else { return None };
        if fault.is_optional() {
            return self.early_committer(&fault.process);
        }
        let has_failed = fault.request == Target::Registry
            && self.trial.registry.traffic().failed > injection.registry_failures;
        if has_failed { Some(self.trial.history.events.last()?.instance.clone()) } else { None }
    }

    /// Reads the sink between the end of an instance and the restart. That tells which of the two
    /// does the damage.
    fn check_before_restart(&mut self) -> Result<(), String> {
        let Trial { history, supervisor, sink: Some(_), .. } = &mut *self.trial else {
            return Ok(());
        };
        let stopped = history.events.iter().rev().find(|event| event.is_stop());
        let last_check = history.checks.last().map(|check| check.started);
        supervisor.is_held = !history.inputs.is_empty()
            && stopped
                .is_some_and(|it| last_check <= Some(it.at) && !supervisor.is_alive(&it.instance));
        if supervisor.is_held { self.trial.read_sink() } else { Ok(()) }
    }

    /// Returns an instance of a process that has committed past an input whose output is missing.
    fn early_committer(&self, process: &str) -> Option<Name> {
        let (baseline, history) = (self.baseline, &self.trial.history);
        let is_same_process = |instance: &str| process_of(instance) == process;
        // Without tokens, only the outputs of inputs that were written during a delay are known.
        let delay =
            self.injections.iter().find(|it| it.is_active() && it.fault.action.delays_output());
        let point = delay.and_then(|it| it.fault.call.as_ref());
        let is_delayed_call =
            |call: &Call| point.is_some_and(|it| it.matches(call)) && call.committed.is_some();
        let delay = delay.filter(|it| match &it.fault.topic {
            Some(topic) => !baseline.history.has_tokens(topic),
            None => {
                point.is_some()
                    && !baseline
                        .history
                        .calls
                        .iter()
                        .any(|it| it.has_tokens() && is_delayed_call(it))
            }
        });
        let delayed_since = delay.and_then(|it| it.victim.as_ref()).map(|victim| victim.at);
        let recent = history.commits.iter().rev().take_while(|it| it.at >= self.round.started_at);
        let mut latest = recent.filter(|it| {
            is_same_process(&it.by)
                && it.transactional_id.is_none()
                && self.trial.now() >= it.at + MIN_OUTPUT_LAG
        });
        // A client commits its partitions together or one after another.
        let found = latest.by_ref().take(4).find(|commit| {
            let inputs = (self.round.inputs.start..history.inputs.len()).rev();
            let mut passed = inputs.filter(|input| {
                let mut records = history.inputs[*input].records.iter();
                records.any(|it| it.partition == commit.of && it.offset < commit.offset)
            });
            passed.any(|input| {
                let is_delayed =
                    delayed_since.is_some_and(|at| history.inputs[input].written >= at);
                is_delayed
                    || (baseline.history.calls_of(input % baseline.count()).any(is_delayed_call)
                        && !history.calls_of(input).any(is_delayed_call))
                    || baseline.history.batches_of(input % baseline.count()).any(|normal| {
                        is_same_process(&normal.by)
                            && history.inputs[input].outputs_in(&normal.to.topic).next().is_none()
                            && missing(baseline, history, input)
                                .contains(&Destination::Topic(normal.to.topic.clone()))
                    })
            })
        });
        found.map(|commit| commit.by.clone()).filter(|by| self.trial.supervisor.is_alive(by))
    }

    /// Restarts an application that makes no progress, and ends the trial if that does not help.
    fn watch_progress(&mut self) -> Result<(), Stop> {
        let trial = &mut *self.trial;
        let limit = if trial.have_all_started() { self.limits.stall } else { self.limits.start };
        let written = trial.history.inputs.len() - self.round.inputs.start;
        let work = self.baseline.timing.per_input * u32::try_from(written).unwrap_or(0);
        let expected = self.round.job.case.duration(self.baseline) + work + self.limits.start;
        // An instance that waits to join may be waiting for a dead member.
        if !trial.have_all_started()
            && trial.cluster.is_healthy()
            && trial.clock.idle() >= self.baseline.timing.startup + self.limits.hold
            && !std::mem::replace(&mut self.has_expired_again, true)
        {
            trial.supervisor.expire_again(trial.cluster.now());
        }
        let is_retrying = trial
            .history
            .batches
            .last()
            .and_then(Batch::failure)
            .is_some_and(|failure| trial.now().since(failure.at) < self.limits.short);
        if is_retrying && trial.now().since(self.round.started_at) < MAX_RETRY_TIME {
            self.started_at = trial.clock.elapsed();
        }
        if trial.clock.elapsed() - self.started_at > expected * 4 {
            let reason = format!("the application did not come to rest: {}", trial.stall_reason());
            return Err(Stop::Stalled(reason));
        } else if trial.clock.idle() < limit || self.injections.iter().any(Injection::is_active) {
            return Ok(());
        }
        // Another restart cannot help if the last one already followed all inputs.
        let is_hopeless = trial.history.restarted_after == trial.history.inputs.len().max(1);
        if std::mem::replace(&mut self.round.was_restarted, true) || is_hopeless {
            if trial.known_idle().is_some() {
                self.settled = trial.history.inputs.len();
            }
            let history = &trial.history;
            let inputs = (0..history.inputs.len())
                .filter(|it| !missing(self.baseline, history, *it).is_empty());
            let table = inputs.flat_map(|it| extra_tables(self.baseline, history, it)).next();
            let queued =
                table.map(|table| format!("inputs stay in table {table}, and have no output"));
            return Err(Stop::Stalled(queued.unwrap_or_else(|| trial.stall_reason())));
        }
        // A health check would do the same. It also makes a client commit without its timer.
        self.terminate_all(&EventKind::Unresponsive(limit));
        Ok(())
    }

    /// Sends SIGTERM to the running instances, and returns their names.
    fn terminate_all(&mut self, reason: &EventKind) -> Vec<Name> {
        let (now, trial) = (self.trial.now(), &mut *self.trial);
        let names: Vec<Name> = trial.supervisor.running().cloned().collect();
        for name in &names {
            trial.history.add_event(now, name, reason.clone());
            trial.supervisor.signal(name, Signal::SIGTERM, Expiry::All, now);
        }
        trial.restart_idle_time();
        names
    }

    /// Gives an application without commits the chance to go back to the inputs that are missing.
    fn restart(&mut self) -> Result<(), Stop> {
        let names = self.terminate_all(&EventKind::Restarted);
        while names.iter().any(|name| self.trial.supervisor.is_alive(name)) {
            self.trial.restart_idle_time();
            self.tick()?;
        }
        while !self.has_recovered() {
            self.tick()?;
        }
        self.trial.history.restarted_after = self.trial.history.inputs.len();
        self.trial.restart_idle_time();
        Ok(())
    }

    /// Waits until every input is decided, and the application has been idle for `min_idle`.
    fn drain(&mut self, min_idle: Duration) -> Result<Judgment, Stop> {
        // A fault can duplicate the inputs of the round before it.
        let first = self.finished.last().map_or(0, |round| round.inputs.start);
        loop {
            let next = self.trial.now() + JUDGE_INTERVAL;
            while self.trial.now() < next {
                self.tick()?;
            }
            // Only a commit shows that an application without tokens has finished an input.
            let needs_commit = self.judges_totals() && !self.trial.history.offsets.is_empty();
            if self.is_injecting() || !self.trial.is_caught_up(needs_commit) {
                continue;
            }
            self.trial.read_sink()?;
            let Some(idle) = self.trial.known_idle().filter(|idle| *idle >= min_idle) else {
                continue;
            };
            let written = self.trial.history.inputs.len();
            let judgment = judge(self.baseline, &self.trial.history, first, written);
            if !judgment.is_open() && idle >= self.required_idle_time(&judgment) {
                self.settled = written;
                return Ok(judgment);
            }
            let history = &self.trial.history;
            let needs_restart = (first..).zip(&judgment.results).any(|(input, delivery)| {
                matches!(delivery, Delivery::NotJudged(reason) if reason.is_open())
                    && input >= history.restarted_after
                    && !history.has_reader(input)
            });
            if needs_restart && idle >= self.limits.short {
                self.restart()?;
            }
        }
    }

    /// Returns whether a result does not show which inputs it has.
    fn judges_totals(&self) -> bool {
        self.baseline.is_check_only() || self.baseline.content.has_aggregates()
    }

    /// Returns the idle time after which a judgment is final.
    fn required_idle_time(&self, judgment: &Judgment) -> Duration {
        let Trial { context, history, supervisor, parameters, .. } = &*self.trial;
        let mut lost = judgment.of(Kind::Lost).filter(|it| it.input >= self.settled).peekable();
        if judgment.has_check_failed
            || judgment.is_check_unknown
            || judgment
                .changes
                .iter()
                .any(|it| it.input.is_none() || it.destination.table().is_some())
        {
            return self.limits.long;
        } else if lost.peek().is_none() {
            return if self.judges_totals() { self.limits.quiet } else { Duration::ZERO };
        } else if Kind::Lost.bound(&context.test.claims).is_none() {
            return self.limits.short;
        }
        let mut fetches = lost.flat_map(|problem| &history.inputs[problem.input].fetches);
        // A file may hold the work of a dead instance, as an outbox does.
        let has_files = parameters.directory.read_dir().is_ok_and(|mut all| all.next().is_some());
        // So may a database, which a process without commits is likely to have.
        let has_store = history.restarted_after > 0
            || context.test.spec.has_dependencies()
            || context.test.processes.iter().any(|it| !self.baseline.history.is_consumer(&it.name));
        let may_deliver =
            has_files || has_store || fetches.any(|fetch| supervisor.is_alive(&fetch.by));
        if may_deliver { self.limits.long } else { self.limits.short }
    }
}
