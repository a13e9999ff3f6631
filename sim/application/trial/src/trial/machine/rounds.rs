//! Lets one running application meet several cases in turn, each in a round with its own inputs.
//!
//! A round writes inputs until its faults have fired, waits for the recovery, and writes a few
//! more, so that a commit passes whatever was skipped. It ends when every input is decided.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog::time::Instant;
use tracing::{debug, info};

use super::app::{App, Bursts};
use super::clock::WaitStart;
use super::drain::Drain;
use super::faults::Faults;
use super::injection::Injection;
use super::io::Action;
use super::recovery::recovery_time;
use super::repetition::FetchDelay;
use super::watchdog::{Advice, Watchdog};
use crate::baseline::Baseline;
use crate::claim::highest_bound;
use crate::extra_success::ExtraSuccess;
use crate::fault::{Class, Fault, describe_all};
use crate::health::{MAX_FAILING_TIME, has_failed};
use crate::history::{Batch, EventKind};
use crate::pace::{Limits, Pace, inputs_in};
use crate::trial::error::{Fatal, Stall, Stop};
use crate::trial::record::{Job, Miss, Resources, Round, State};
use crate::verdict::Judgment;

/// The least number of inputs that follow a recovery.
const MIN_TAIL: usize = 8;
const MAX_TAIL_WORK: Duration = Duration::from_secs(20);
/// After a load with more inputs, a new trial costs less than reading their outputs in each round.
const MAX_REUSED_INPUTS: usize = 4_000;
/// The same for the queries of invariants, which run after each commit.
const MAX_QUERIED_INPUTS: usize = 800;
/// The time between two bursts that no fault waits for.
const QUICK_INTERVAL: Duration = Duration::from_millis(10);

/// A circuit breaker needs a few calls, one after another, before it closes again.
const LATE_PACE: Pace = Pace { burst: 1, interval: Duration::from_secs(1) };

#[derive(Debug, strum::IntoStaticStr)]
enum Phase {
    Starting,
    Injecting,
    Recovering,
    WritingTail(Bursts),
    /// A fixed sequence waits until the application is idle, because the event time jumps next.
    AwaitingJump,
    WritingSecondPass(Bursts),
    Draining(Drain),
    /// The last inputs have failed. Later ones show whether the application recovers.
    AwaitingLateInputs {
        until: Instant,
    },
    AwaitingCluster {
        until: Instant,
    },
    AwaitingJob,
    /// No round follows that could see a late output.
    DrainingLast(Drain),
    Settled,
}

pub struct Rounds<'a> {
    baseline: &'a Baseline,
    phase: Phase,
    state: State,
    finished: Vec<Round>,
    round: Round,
    pub faults: Faults<'a>,
    watchdog: Watchdog<'a>,
    fetch_delay: FetchDelay,
    /// When the round began, or a send last failed in it.
    working_since: WaitStart,
    has_expired_again: bool,
}

const fn new_round(job: Job, first_input: usize) -> Round {
    Round {
        job,
        started_at: Instant::ZERO,
        inputs: first_input..first_input,
        fired: Vec::new(),
        miss: None,
        is_complete: false,
        was_restarted: false,
        recovery: None,
        first_late_input: None,
        resources: Vec::new(),
    }
}

impl<'a> Rounds<'a> {
    pub fn new(baseline: &'a Baseline, first: Job) -> Rounds<'a> {
        Rounds {
            baseline,
            phase: Phase::Starting,
            state: State::default(),
            finished: Vec::new(),
            round: new_round(first, 0),
            faults: Faults::new(baseline, Vec::new(), 0),
            watchdog: Watchdog::new(baseline, 0),
            fetch_delay: FetchDelay::default(),
            working_since: WaitStart::default(),
            has_expired_again: false,
        }
    }

    pub const fn job(&self) -> &Job {
        &self.round.job
    }

    /// Returns whether only more time is needed to tell a failure from a late output.
    pub fn suspects_failure(&self, app: &App<'_>) -> bool {
        let is_draining = matches!(self.phase, Phase::Draining(_) | Phase::DrainingLast(_));
        self.watchdog.is_waiting
            || (is_draining && self.watchdog.unfinished.judgment.lacks_output(&app.test.claims))
    }

    pub fn begin_round(&mut self, app: &mut App<'_>) -> Result<(), Fatal> {
        let number = self.finished.len() + 1;
        let mut planned = self.round.job.case.faults.clone();
        if number > 1 || !app.inputs.can_add_partitions {
            let workloads = planned.iter_mut().filter(|fault| fault.action.is_workload());
            workloads.for_each(|fault| fault.partitions = None);
        }
        info!(number, faults = describe_all(&planned), "a round begins");
        let injections = (1..)
            .zip(&planned)
            .map(|(index, fault)| Injection::new(fault, format!("fault-{number}-{index}")))
            .collect::<Result<_, _>>()?;
        self.faults = Faults::new(self.baseline, injections, self.round.inputs.start);
        self.faults.arm(app, 0);
        // A fault can duplicate the inputs of the round before it.
        let first = self.finished.last().map_or(0, |round| round.inputs.start);
        let judge = std::mem::take(&mut self.watchdog.unfinished.judge);
        self.watchdog = Watchdog::new(self.baseline, first);
        self.watchdog.unfinished.judge = judge;
        app.clock.record_progress();
        app.work_time = None;
        app.records.begin_round();
        self.round.started_at = app.now();
        app.history.observed.round_starts.push(self.round.started_at);
        self.working_since = app.clock.start_wait();
        self.has_expired_again = false;
        self.enter(Phase::Starting);
        Ok(())
    }

    fn end_round(&mut self, app: &App<'_>, is_unknown: bool) {
        self.round.is_complete = true;
        self.round.miss = self.faults.miss(app).or(is_unknown.then_some(Miss::UnknownInputs));
        self.round.was_restarted = self.watchdog.has_restarted;
        self.round.fired = self.faults.fired().cloned().collect();
        if let Some(ended) = self.faults.ended_at.filter(|_| !self.round.was_restarted) {
            // The test itself waits for minutes before it sends the late inputs.
            let end = self.round.first_late_input.unwrap_or(app.history.inputs().len());
            let inputs = self.round.inputs.start..end;
            self.round.recovery = recovery_time(self.baseline, &app.history, inputs, ended);
        }
        info!(miss = ?self.round.miss, recovery = ?self.round.recovery, "the round ends");
    }

    pub fn on_job(&mut self, app: &mut App<'_>, job: Option<Job>) -> Result<(), Fatal> {
        let Some(job) = job else {
            self.enter(last_drain(app));
            return Ok(());
        };
        self.end_round(app, false);
        let next = new_round(job, app.history.inputs().len());
        self.finished.push(std::mem::replace(&mut self.round, next));
        self.begin_round(app)
    }

    pub fn finish(mut self) -> Vec<Round> {
        self.round.was_restarted = self.watchdog.has_restarted;
        self.round.fired = self.faults.fired().cloned().collect();
        self.finished.push(self.round);
        self.finished
    }

    /// Returns whether the trial has settled.
    pub fn poll(&mut self, app: &mut App<'_>) -> Result<bool, Stop> {
        self.faults.poll(app, &self.round);
        if app.is_invariant_violated() {
            self.end_round(app, false);
            self.round.miss = None;
            return Ok(true);
        } else if app.history.evaluations.violation.is_some() {
            return Ok(false);
        }
        self.watchdog.notice_late_recovery(app);
        check_before_restart(app);
        app.supervisor.set_fault_active(self.faults.is_active());
        self.fetch_delay.poll(app, self.faults.is_active());
        self.expire_again(app);
        while let Some(phase) = self.next_phase(app)? {
            if matches!(self.phase, Phase::Starting | Phase::Draining(_)) {
                self.count_resources(app);
            }
            self.enter(phase);
        }
        if !matches!(self.phase, Phase::AwaitingJob | Phase::Settled) {
            self.watch_progress(app)?;
        }
        Ok(matches!(self.phase, Phase::Settled))
    }

    fn enter(&mut self, phase: Phase) {
        debug!(phase = <&str>::from(&phase), "the round enters a phase");
        self.phase = phase;
    }

    /// Asks what the instances have open, in a round whose faults make many requests fail. Load
    /// rightly grows pools. A recurring fault runs under load, so its first count waits until it
    /// fires.
    fn count_resources(&self, app: &mut App<'_>) {
        let faults = &self.round.job.case.faults;
        let has_workload = faults.iter().any(|fault| fault.action.is_workload());
        let has_many_failures = faults.iter().any(|fault| fault.is_flood() || fault.is_long());
        let has_recurred = self.faults.fired().any(Fault::is_recurring);
        if (has_many_failures && !has_workload) || has_recurred {
            app.actions.push(Action::CountResources);
        }
    }

    pub fn on_resources(&mut self, resources: BTreeMap<String, Resources>) {
        self.round.resources.push(resources);
    }

    fn next_phase(&mut self, app: &mut App<'_>) -> Result<Option<Phase>, Fatal> {
        if self.withholds_inputs(app) {
            return Ok(None);
        }
        Ok(match &mut self.phase {
            Phase::Starting => app.poll_ready().then_some(Phase::Injecting),
            Phase::Injecting => self.faults.feed(app)?.then(|| self.end_injection(app)),
            // A fault may also fire later, and everything else then waits for it.
            _ if self.faults.is_active() => None,
            Phase::Recovering => app.has_recovered().then(|| {
                self.round.inputs.end = app.history.inputs().len();
                Phase::WritingTail(self.large_bursts(app, self.tail(app), QUICK_INTERVAL))
            }),
            Phase::WritingTail(bursts) if app.history.is_fixed => {
                bursts.poll(app)?.then_some(Phase::AwaitingJump)
            }
            Phase::AwaitingJump => {
                let is_idle = app.has_recovered() && app.clock.idle() >= Limits::BEFORE_JUMP;
                is_idle.then(|| self.second_pass(app))
            }
            Phase::WritingTail(bursts) | Phase::WritingSecondPass(bursts) => {
                bursts.poll(app)?.then(|| Phase::Draining(Drain::new(app.now(), Duration::ZERO)))
            }
            Phase::Draining(drain) => {
                drain.poll(app, &mut self.watchdog).map(|judgment| self.after_drain(app, &judgment))
            }
            Phase::AwaitingLateInputs { until } => app.clock.has_reached(*until).then(|| {
                self.round.first_late_input = Some(app.history.inputs().len());
                let count = self.inputs_for_all_partitions(app).max(MIN_TAIL);
                Phase::WritingTail(Bursts::new(app, count, LATE_PACE))
            }),
            Phase::AwaitingCluster { .. } if app.status.cluster.is_healthy => {
                app.actions.push(Action::RequestJob(self.state));
                Some(Phase::AwaitingJob)
            }
            Phase::AwaitingCluster { until } => {
                app.clock.has_reached(*until).then(|| last_drain(app))
            }
            Phase::DrainingLast(drain) => drain.poll(app, &mut self.watchdog).map(|judgment| {
                self.end_round(app, judgment.is_unknown(&app.test.claims));
                Phase::Settled
            }),
            Phase::AwaitingJob | Phase::Settled => None,
        })
    }

    /// Returns whether new inputs could hide that the application waits for them.
    fn withholds_inputs(&self, app: &App<'_>) -> bool {
        matches!(self.phase, Phase::Recovering)
            && !self.watchdog.has_restarted
            && self.faults.awaits_outputs(app)
    }

    fn end_injection(&self, app: &mut App<'_>) -> Phase {
        // The first output of a window or a cache may need the second pass.
        if !self.baseline.has_windows() && !self.baseline.content.has_aggregates() {
            self.faults.disarm(app);
        }
        Phase::Recovering
    }

    fn large_bursts(&self, app: &App<'_>, count: usize, interval: Duration) -> Bursts {
        let burst = Pace::of(self.baseline).burst.max(self.baseline.count() / 8);
        Bursts::new(app, count, Pace { burst, interval })
    }

    fn second_pass(&self, app: &App<'_>) -> Phase {
        let is_pending = self.faults.pending().is_some_and(|next| !next.is_optional());
        let interval = if is_pending { Pace::of(self.baseline).interval } else { QUICK_INTERVAL };
        Phase::WritingSecondPass(self.large_bursts(app, self.baseline.count(), interval))
    }

    fn after_drain(&mut self, app: &App<'_>, judgment: &Judgment) -> Phase {
        let claims = &app.test.claims;
        if self.is_still_failing(app, judgment) && judgment.violations(claims).is_empty() {
            return Phase::AwaitingLateInputs { until: app.now() + MAX_FAILING_TIME };
        }
        self.state.rounds += 1;
        self.state.have_leaders_moved |=
            self.faults.fired().any(|fault| fault.action.moves_leaders());
        let inputs = self.round.inputs.start..app.history.inputs().len();
        let has_held = judgment.violations(claims).is_empty()
            && !(self.round.first_late_input.is_some() && self.has_last_failed(app, judgment))
            && !judgment.is_unknown(claims)
            && ExtraSuccess::all(self.baseline, &app.history, inputs).is_empty();
        if has_held && app.history.doubt.is_none() && self.can_continue(app) {
            Phase::AwaitingCluster { until: app.now() + app.limits.long }
        } else {
            last_drain(app)
        }
    }

    /// Returns whether the application has given up on the last input that normally has an output.
    fn has_last_failed(&self, app: &App<'_>, judgment: &Judgment) -> bool {
        let results = (self.watchdog.unfinished.first..).zip(&judgment.results);
        let last = results.filter(|(input, _)| self.baseline.has_output(*input)).last();
        last.is_some_and(|(input, result)| has_failed(self.baseline, &app.history, input, *result))
    }

    /// Returns whether inputs have failed after the faults had ended, and later ones can be tried.
    fn is_still_failing(&self, app: &App<'_>, judgment: &Judgment) -> bool {
        let has_tried_later_inputs = self.round.first_late_input.is_some();
        let has_room = app.history.inputs().len() + self.baseline.count() < app.inputs.capacity();
        let can_send_more = app.is_simulated() && self.baseline.can_repeat && has_room;
        // Load alone has no end after which the application must work again.
        let had_fault = self.faults.fired().any(|fault| fault.action.class() != Class::Load);
        !has_tried_later_inputs && can_send_more && had_fault && self.has_last_failed(app, judgment)
    }

    /// Returns whether another round would mean what it means in a trial of its own.
    fn can_continue(&self, app: &App<'_>) -> bool {
        let inputs = app.history.inputs();
        let is_rejecting = inputs.last().is_some_and(|last| last.failure().is_some())
            && !app.history.steps.have_copies()
            && self.baseline.has_output(inputs.len() - 1);
        // The next round would start with a part of the bound already used.
        let has_bound = highest_bound(&app.test.claims) > 0;
        let has_long_history = (app.is_loaded() && inputs.len() > MAX_REUSED_INPUTS)
            || (!app.test.queries.is_empty() && inputs.len() > MAX_QUERIED_INPUTS);
        let affects_next = has_bound
            || has_long_history
            || app.records.affects_later_rounds
            || !self.has_usual_instances(app);
        self.baseline.can_repeat
            && !is_rejecting
            && inputs.len() * 2 <= app.inputs.capacity()
            && (app.is_rerun || !affects_next)
    }

    /// Returns whether the faults have left no change, other than an instance that the next round
    /// ends. Only the simulated clock plans such a round.
    fn has_usual_instances(&self, app: &App<'_>) -> bool {
        let mut lasting = self.faults.fired().filter(|fault| fault.affects_later_rounds());
        match lasting.next() {
            Some(fault) => {
                fault.action.leaves_extra_instance()
                    && lasting.next().is_none()
                    && app.is_simulated()
                    && app.has_only_first_instances(&fault.process, 1)
            }
            // The plan has this round only after such an instance.
            None if self.round.job.id == Job::UNPLANNED => {
                let mut faults = self.round.job.case.faults.iter();
                faults.all(|fault| app.has_only_first_instances(&fault.process, 0))
            }
            None => true,
        }
    }

    /// Returns the number of inputs that follow the recovery.
    fn tail(&self, app: &App<'_>) -> usize {
        let inputs = app.inputs;
        let rest = inputs.count().saturating_sub(app.history.inputs().len());
        if !self.baseline.can_repeat {
            return rest;
        }
        // A bound can be exceeded only if more inputs than that follow the fault.
        let bound = highest_bound(&app.test.claims);
        if bound > 0 || self.baseline.buffers {
            let passes = 1 + usize::from(bound > 0 && self.baseline.buffers);
            return (inputs.count() * passes + bound.min(inputs.capacity())).min(inputs.capacity());
        }
        // A whole pass tells a loss at the end of a load from a stock that has run out.
        let is_quick = inputs_in(MAX_TAIL_WORK, self.baseline.timing.per_input) >= inputs.count();
        if app.is_loaded() && is_quick && app.history.inputs().len() > inputs.count() {
            return inputs.count();
        }
        let tail = self.inputs_for_all_partitions(app).max(MIN_TAIL);
        // A check may expect all of the user's inputs. A rerun gets them if that is quick.
        let time = self.baseline.timing.per_input * u32::try_from(rest).unwrap_or(u32::MAX);
        let needs_all =
            app.has_sink() || (app.is_rerun && time < app.limits.short && !app.test.has_steps());
        if needs_all { tail.max(rest) } else { tail }
    }

    /// Returns how many inputs give one to each partition, if possible one with an output.
    fn inputs_for_all_partitions(&self, app: &App<'_>) -> usize {
        let written = app.history.inputs().len();
        let mut have_output = BTreeMap::new();
        let mut needed = 0;
        for input in written..written + app.inputs.count() {
            let Ok(record) = app.inputs.get(input) else { break };
            let has_output = self.baseline.has_output(input);
            if have_output.get(&record.partition) < Some(&has_output) {
                have_output.insert(record.partition, has_output);
                needed = input + 1 - written;
            }
        }
        needed
    }

    /// Ends the sessions of dead members again if an instance may be waiting for them.
    fn expire_again(&mut self, app: &mut App<'_>) {
        if !self.has_expired_again
            && !app.is_simulated()
            && app.status.cluster.is_healthy
            && app.clock.idle() >= self.baseline.timing.startup + app.limits.hold
            && !app.have_all_started()
        {
            self.has_expired_again = true;
            app.supervisor.expire_again(app.clock.now());
        }
    }

    fn watch_progress(&mut self, app: &mut App<'_>) -> Result<(), Stop> {
        if self.faults.is_active() || app.is_excused() {
            app.restart_work_time();
        }
        if app.entities.are_waiting || matches!(self.phase, Phase::AwaitingLateInputs { .. }) {
            app.clock.excuse_wait();
            self.working_since = app.clock.start_wait();
        } else if app.is_excused() && app.is_simulated() {
            app.clock.excuse_stall();
            self.working_since = app.clock.start_wait();
        } else if app.is_excused() {
            app.clock.record_progress();
        }
        if self.faults.is_active() {
            let longest = self.faults.fired().map(Fault::duration).max();
            self.watchdog.on_fault(&app.history, longest.unwrap_or_default());
        } else if self.watchdog.poll(app)? == Advice::WriteInputs && !self.withholds_inputs(app) {
            debug!("new inputs test whether the application still works");
            if app.are_inputs_allowed {
                app.write(self.tail(app))?;
            } else if !self.baseline.stable_groups.is_empty() {
                // Its group has offsets, so it misses nothing if it begins to read later.
                app.actions.push(Action::PrepareInputs);
            }
        }
        // The progress on a load is finite, however slow it is.
        let is_working = app.is_loaded()
            && !matches!(self.phase, Phase::Injecting)
            && app.clock.stalled() < app.limits.stall;
        if self.watchdog.is_waiting || is_working {
            self.working_since = app.clock.start_wait();
        }
        Ok(self.limit_duration(app)?)
    }

    /// Fails if the round takes far longer than its faults and inputs explain.
    fn limit_duration(&mut self, app: &App<'_>) -> Result<(), Stall> {
        let failure = app.history.batches.last().and_then(Batch::failure);
        let is_retrying = failure.is_some_and(|reply| app.now().since(reply.at) < app.limits.short);
        if is_retrying && app.now().since(self.round.started_at) < Limits::REAL_WAIT {
            self.working_since = app.clock.start_wait();
        }
        let written = app.history.inputs().len() - self.round.inputs.start;
        let work = self.baseline.timing.per_input * u32::try_from(written).unwrap_or(0);
        let expected = self.round.job.case.duration(self.baseline) + work + app.limits.start;
        let allowance = if app.is_simulated() { Limits::REAL_WAIT } else { Duration::ZERO };
        if app.clock.waited(self.working_since) > expected * 4 + allowance {
            return Err(Stall::NeverIdle);
        }
        Ok(())
    }
}

fn last_drain(app: &App<'_>) -> Phase {
    Phase::DrainingLast(Drain::new(app.now(), app.limits.quiet))
}

/// Reads the sink between the end of an instance and the restart. That tells which of the two does
/// the damage.
fn check_before_restart(app: &mut App<'_>) {
    if !app.has_sink() || app.history.inputs().is_empty() {
        return;
    }
    let last_check = app.history.checks.last().map(|check| check.started);
    let unchecked = (app.history.events.iter().rfind(|event| event.is_stop()))
        .filter(|stop| last_check <= Some(stop.at) && !app.supervisor.is_alive(&stop.instance))
        .and_then(|stop| app.supervisor.find(&stop.instance))
        .map(|stopped| stopped.id.clone());
    if let Some(instance) = &unchecked {
        if !app.supervisor.is_held {
            app.add_event(instance, EventKind::RestartHeld);
        }
        app.poll_read_since(app.now());
    }
    app.supervisor.is_held = unchecked.is_some();
}
