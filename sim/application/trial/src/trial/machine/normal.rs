//! A run without faults, which has nothing to be compared with.

use std::time::Duration;

use seedlog::time::Instant;
use tracing::debug;

use super::app::{App, Bursts};
use super::clock::WaitStart;
use super::drain::JUDGE_INTERVAL;
use super::io::{Action, Hint};
use super::progress::{awaits_topics, has_output, silent_member};
use crate::baseline::{Timing, longest_gap, second_pass};
use crate::call::Call;
use crate::fault_free::MIN_REPEATED_FETCHES;
use crate::history::{Destination, EventKind, Observation, Trace};
use crate::model;
use crate::pace::{Limits, Pace};
use crate::rules::Rule;
use crate::trial::error::{Stall, Stop};

/// How long an idle application may take to connect and to fetch.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take for its first commit. Clients commit every 5 s by default, Kafka Streams
/// every 30 s, and Kafka Connect every 60 s.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(6);
const MEMBER_COMMIT_TIMEOUT: Duration = Duration::from_secs(70);
/// With the simulated clock, how long a run waits for outputs that a scheduler may still write.
const SCHEDULER_TIME: Duration = Duration::from_secs(330);
/// How long it may take after errors that explain why it does not work.
const ERROR_TIMEOUT: Duration = Duration::from_secs(4);
/// How long it may take for its first output if it has rejected only some inputs.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(35);
const MANY_REJECTIONS: usize = 50;
/// An application works until it has been idle for this long.
const WORKING_PAUSE: Duration = Duration::from_millis(500);
/// The time between two checks of a working application, for each thousand inputs.
const WORKING_CHECK_INTERVAL: Duration = Duration::from_secs(3);
const MAX_FAILED_STARTS: u32 = 3;
/// The time after which a run says that the application is slow.
const SLOW_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    First,
    Second,
    /// More inputs show whether the missing outputs are in a buffer.
    Flush,
}

#[derive(Clone, Copy, Debug)]
pub enum Normal {
    Starting,
    Writing {
        pass: Pass,
        bursts: Bursts,
    },
    /// Waits until the application has done all that it does for the inputs so far.
    Draining {
        pass: Pass,
        checked_at: Instant,
    },
    Settled,
}

impl Normal {
    /// Returns whether the run has settled.
    pub fn poll(&mut self, app: &mut App<'_>) -> Result<bool, Stop> {
        if app.supervisor.failed_starts >= MAX_FAILED_STARTS {
            return Err(Stall::KeepsExiting.into());
        }
        if app.is_invariant_violated() {
            return Err(Stall::Invariant.into());
        }
        if app.entities.are_waiting {
            app.clock.excuse_wait();
        }
        if is_blocked(app) {
            let has_exited = app.supervisor.failures > 0;
            return Err(if has_exited { Stall::KeepsExiting } else { Stall::NoProgress }.into());
        }
        if is_repeating_in_vain(app) {
            return Err(Stall::NoProgress.into());
        }
        while let Some(phase) = self.next_phase(app)? {
            debug!(?phase, "the run without faults enters a phase");
            *self = phase;
        }
        Ok(matches!(self, Normal::Settled))
    }

    fn next_phase(&mut self, app: &mut App<'_>) -> Result<Option<Normal>, Stop> {
        Ok(match self {
            Normal::Starting if has_failed_to_start(app) => {
                return Err(Stall::NoProgress.into());
            }
            Normal::Starting => app.poll_ready().then(|| begin_pass(app, Pass::First)),
            Normal::Writing { pass, bursts } => {
                let checked_at = app.now();
                bursts.poll(app)?.then_some(Normal::Draining { pass: *pass, checked_at })
            }
            Normal::Draining { pass, checked_at } => {
                let next_check = *checked_at + check_interval(app);
                if app.entities.are_waiting || !app.clock.has_reached(next_check) {
                    return Ok(None);
                }
                *checked_at = app.now();
                if app.is_caught_up(false) {
                    app.read_sink();
                }
                app.actions.extend(hint(app).map(Action::Hint));
                is_finished(app, *pass)?.then(|| end_pass(app, *pass))
            }
            Normal::Settled => None,
        })
    }
}

/// Returns the time between two checks, each of which reads all outputs. While the application
/// works, it grows with the inputs, so that the number of checks does not.
fn check_interval(app: &App<'_>) -> Duration {
    let thousands = u32::try_from(app.history.inputs().len() / 1_000).unwrap_or(u32::MAX);
    let interval = if app.clock.idle() < WORKING_PAUSE {
        WORKING_CHECK_INTERVAL * thousands
    } else {
        app.scan_interval() / 4
    };
    interval.max(JUDGE_INTERVAL)
}

/// Returns whether the application has been stalled for some time, if that time can be skipped.
fn has_waited(app: &mut App<'_>, time: Duration) -> bool {
    !app.is_simulated()
        || app.clock.stalled_unskipped() >= app.limits.stall
        || app.poll_stalled_for(time)
}

/// Returns whether the application has shown why it cannot work, so that waiting will not help.
pub fn is_blocked(app: &mut App<'_>) -> bool {
    let App { history, clock, supervisor, .. } = app;
    let errors = history.logged_errors;
    if history.has_refusal() && (supervisor.failures > 0 || clock.idle() >= ERROR_TIMEOUT) {
        return true;
    } else if history.inputs().is_empty() {
        supervisor.early_rejections = errors.rejected_inputs;
        return (errors.unreachable_brokers > 0 || app.status.cluster.login_failure.is_some())
            && history.clients.is_empty()
            && clock.idle() >= ERROR_TIMEOUT;
    }
    let rejections = errors.rejected_inputs.saturating_sub(supervisor.early_rejections);
    let is_hopeless = if rejections >= history.inputs().len().min(MANY_REJECTIONS) {
        clock.stalled_unskipped() >= ERROR_TIMEOUT.max(app.test.idle)
    } else {
        rejections > 0
            && clock.unskipped(app.inputs_allowed_at) >= REJECTION_TIMEOUT.max(app.test.idle * 4)
    };
    is_hopeless
        && !is_working(app)
        && app.history.inputs().iter().all(|trace| trace.batches.is_empty() && !trace.has_rows())
}

/// Returns whether the application has fetched the same records for long, and so is never idle.
fn is_repeating_in_vain(app: &App<'_>) -> bool {
    let limit = if app.is_simulated() { Limits::LONG_WAIT } else { Limits::REAL_WAIT };
    let mut refetches = app.history.clients.values().flat_map(|client| client.refetches.values());
    app.clock.stalled() >= limit.max(app.test.idle)
        && refetches.any(|refetches| refetches.count >= MIN_REPEATED_FETCHES)
}

fn has_failed_to_start(app: &App<'_>) -> bool {
    let idle = app.clock.idle();
    idle >= START_TIMEOUT.max(app.test.idle * 3)
        && (idle >= Limits::REAL_WAIT || app.clock.stalled_unskipped() >= START_TIMEOUT)
}

fn begin_pass(app: &mut App<'_>, pass: Pass) -> Normal {
    let count = app.inputs.count();
    if pass != Pass::First {
        app.history.observed.passes.push(app.history.inputs().len());
    }
    let is_short = pass == Pass::Second && !app.history.is_fixed;
    let length = if is_short { second_pass(count) } else { count };
    Normal::Writing { pass, bursts: Bursts::new(app, length, Pace::initial(count)) }
}

fn end_pass(app: &mut App<'_>, pass: Pass) -> Normal {
    match pass {
        Pass::First => {
            app.history.observed.unskipped = app.clock.unskipped(app.inputs_allowed_at);
            app.history.observe(Observation::FirstPassEnded);
            begin_pass(app, Pass::Second)
        }
        Pass::Second if !app.history.is_fixed && !is_whole(app, pass) => {
            begin_pass(app, Pass::Flush)
        }
        Pass::Second | Pass::Flush => Normal::Settled,
    }
}

/// Returns whether every input of the first pass has an output in every destination, or every later
/// input has as many as in the first pass.
fn is_whole(app: &App<'_>, pass: Pass) -> bool {
    incomplete_destinations(app, pass).next().is_none()
}

fn incomplete_destinations(app: &App<'_>, pass: Pass) -> impl Iterator<Item = Destination> {
    let history = &app.history;
    let (first, later) = history.inputs().split_at(app.inputs.count());
    app.test.destinations().into_iter().chain(model::sinks(history)).filter(move |destination| {
        let outputs = |trace: &Trace| trace.arrivals(destination).len();
        // Which input of an entity has an output can vary.
        if history.steps.exist() {
            let lacks_output = |input: usize| {
                !history.inputs()[history.entity_of(input)].iter().any(|trace| outputs(trace) > 0)
            };
            return (0..history.inputs().len()).any(|input| {
                lacks_output(input) && (pass == Pass::First || !lacks_output(input % first.len()))
            });
        }
        if history.is_fixed || pass == Pass::First {
            return history.inputs().iter().any(|trace| outputs(trace) == 0);
        }
        later.iter().zip(first.iter().cycle()).any(|(new, old)| outputs(new) < outputs(old))
    })
}

/// Returns whether a scheduler may still change the outputs of a pass.
fn may_be_scheduled(app: &App<'_>, pass: Pass) -> bool {
    let history = &app.history;
    if history.is_fixed {
        return pass == Pass::Second && app.test.has_dependencies();
    }
    let lacks_output = incomplete_destinations(app, pass).any(|destination| {
        !destination.topic().is_some_and(|topic| Rule::DeadLetterName.matches(topic))
    });
    let mut tables = history.inputs().last().into_iter().flat_map(|last| &last.rows);
    let awaits_cleanup = tables
        .any(|(table, rows)| !rows.seen.is_empty() && history.inputs()[0].has_deleted_row(table));
    match pass {
        Pass::First => lacks_output || app.test.has_dependencies(),
        Pass::Second => lacks_output || awaits_cleanup || !is_working(app),
        Pass::Flush => history.check_failure().is_some() || history.control.is_some(),
    }
}

/// Returns how often an instance that had fetched has exited since the last output or commit.
fn exits_without_progress(app: &App<'_>) -> u32 {
    let history = &app.history;
    let outputs = history.inputs().iter().flat_map(Trace::outputs).map(|record| record.at);
    let progress = outputs.chain(history.commits.last().map(|commit| commit.at)).max();
    let exits = history.events.iter().filter(|event| {
        matches!(event.kind, EventKind::Exited(_))
            && Some(event.at) > progress
            && app.has_fetched(&event.instance)
    });
    exits.count().try_into().unwrap_or(u32::MAX)
}

/// Returns whether everything is committed, or no further commit is expected.
fn is_committed(app: &App<'_>) -> bool {
    if app.is_caught_up(true) {
        return true;
    } else if app.clock.idle() < COMMIT_TIMEOUT {
        return false;
    }
    let timeout = match silent_member(app.test, &app.history) {
        Some(_) => MEMBER_COMMIT_TIMEOUT,
        None => Timing::of(&app.history, app.inputs.count()).commit_delay * 2 + COMMIT_TIMEOUT,
    };
    app.clock.idle() >= timeout
}

/// Returns whether the application has had any effect that can be judged.
fn is_working(App { test, history, .. }: &App<'_>) -> bool {
    if !history.checks.is_empty() {
        return history.check_failure().is_none();
    }
    let has_outputs = history.inputs().iter().any(|trace| has_output(test, trace));
    // With fixed inputs or a query on all records, a write counts even without a token.
    let has_updates = history.is_fixed && !history.updates().is_empty();
    let has_queried_records = test.queries_table("records") && !history.batches.is_empty();
    let has_written = has_outputs
        || has_updates
        || has_queried_records
        || history.calls_since_first_input().any(Call::has_effect);
    has_written && !awaits_topics(test, history)
}

fn is_finished(app: &mut App<'_>, pass: Pass) -> Result<bool, Stall> {
    let App { test, history, .. } = &*app;
    if exits_without_progress(app) > MAX_FAILED_STARTS {
        return Err(Stall::KeepsExiting);
    } else if history.inputs().iter().all(|trace| trace.failure().is_some()) {
        return Err(Stall::NoProgress);
    }
    let timing = Timing { gap: longest_gap(history), ..Timing::default() };
    let limits = Limits::new(timing, test.idle_option(), false);
    if app.is_caught_up(false)
        && let Some(required) = required_idle_time(app, pass, &limits)
        && app.known_idle().is_some_and(|idle| idle >= required)
    {
        return Ok(!may_be_scheduled(app, pass) || has_waited(app, SCHEDULER_TIME));
    }
    // Outputs without tokens will not get any by waiting.
    let is_opaque = !(history.rest_failure().is_some()
        || is_working(app)
        || history.updates().is_empty()
        || app.has_sink());
    if app.clock.idle() >= limits.long * if is_opaque { 1 } else { 4 }
        && is_committed(app)
        && (is_opaque || has_given_enough_time(app))
    {
        return Err(Stall::NoProgress);
    }
    Ok(false)
}

/// Tables that stay locked cannot be read, so the wait also ends without that.
fn has_given_enough_time(app: &mut App<'_>) -> bool {
    has_waited(app, Limits::LONG_WAIT) || app.clock.stalled() >= Limits::LONG_WAIT + START_TIMEOUT
}

/// Returns the idle time after which a pass is over, or `None` if it needs further progress.
fn required_idle_time(app: &App<'_>, pass: Pass, limits: &Limits) -> Option<Duration> {
    let spec = &app.test.spec;
    let is_fixed = app.history.is_fixed;
    if app.history.rest_failure().is_some() && !(is_fixed && pass == Pass::First) {
        return None;
    }
    let is_working = is_working(app);
    let is_whole = is_working && is_whole(app, pass);
    if pass == Pass::First && (is_whole || is_fixed) {
        // No option names the tables and routes, so a timer may still bring another.
        if app.test.has_dependencies() {
            return Some(limits.long);
        }
        return Some(if is_whole { Duration::ZERO } else { Limits::BEFORE_JUMP });
    }
    if !is_committed(app) {
        None
    } else if !is_whole {
        // Inputs without an output are filtered, unless the application is slow.
        (is_working || (pass != Pass::First && !is_fixed)).then_some(limits.long)
    } else if spec.idle.is_some()
        || app.history.has_indirect_outputs()
        || (app.test.has_stores() && is_fixed)
    {
        Some(limits.long)
    } else {
        Some(limits.quiet)
    }
}

fn hint(app: &App<'_>) -> Option<Hint> {
    let App { test, history, clock, .. } = app;
    // Skipped waits do not slow the test down.
    if app.status.skipped > clock.unskipped(WaitStart::default()) {
        return None;
    } else if clock.idle() > COMMIT_TIMEOUT
        && let Some(process) = silent_member(test, history)
    {
        return Some(Hint::AwaitsCommit(process.into()));
    }
    let done = history.inputs().iter().filter(|trace| has_output(test, trace)).count();
    let elapsed = app.now().since(history.inputs().first()?.written);
    let is_slow = elapsed > SLOW_AFTER
        && clock.idle() < elapsed / 2
        && history.passes.is_empty()
        && (2..history.inputs().len() / 2).contains(&done);
    let done = u128::try_from(done).ok()?;
    is_slow.then(|| Hint::Slow(done * 60_000 / elapsed.as_millis()))
}
