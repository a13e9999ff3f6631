//! Waits until every input of a round is decided.

use std::time::Duration;

use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::unfinished::Unfinished;
use super::watchdog::Watchdog;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{EventKind, History};
use crate::instance::Instance;
use crate::verdict::Judgment;

pub const JUDGE_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub struct Drain {
    /// How long the application must be idle in any case.
    min_idle: Duration,
    started_at: Instant,
    judged_at: Instant,
    /// The instances that got SIGTERM, until the application has recovered. That gives one without
    /// commits the chance to go back to the inputs that are missing.
    restarting: Option<Vec<Instance>>,
}

impl Drain {
    pub fn new(now: Instant, min_idle: Duration) -> Drain {
        Drain { min_idle, started_at: now, judged_at: now, restarting: None }
    }

    /// Returns the judgment once it is final.
    pub fn poll(&mut self, app: &mut App<'_>, watchdog: &mut Watchdog<'_>) -> Option<Judgment> {
        let baseline = watchdog.baseline;
        app.needs_real_time |= watchdog.awaits_outside_server(app);
        if self.restarting.is_some() {
            self.await_restart(app);
            return None;
        } else if app.now() < self.judged_at + app.clock.resolution() / 2
            || !app.clock.has_reached(self.judged_at + JUDGE_INTERVAL)
        {
            return None;
        }
        self.judged_at = app.now();
        if app.is_loaded() && app.clock.idle() < self.pause_under_load(app) {
            return None;
        }
        // Only a commit shows that an application without tokens has finished an input.
        let awaits_commits = judges_totals(baseline)
            || (baseline.scope.has_invariants() && app.clock.idle() < app.limits.hold);
        if !app.is_caught_up(awaits_commits && !app.history.offsets.is_empty()) {
            return None;
        }
        app.read_sink();
        let idle = app.known_idle().filter(|idle| *idle >= self.min_idle)?;
        let written = app.history.inputs().len();
        watchdog.unfinished.update(app, baseline);
        let judgment = &watchdog.unfinished.judgment;
        let has_work = judgment.is_open()
            || watchdog.unfinished.is_repeating
            || (app.may_be_working() && is_incomplete(judgment));
        if !has_work
            && idle >= required_idle_time(app, baseline, judgment)
            && (is_repeated_loss(app, baseline, judgment) || watchdog.may_accuse(app))
        {
            debug!(?idle, written, problems = judgment.problems.len(), "every input is decided");
            app.settled = written;
            watchdog.review_hang(app);
            watchdog.postpone(app);
            return Some(watchdog.unfinished.judgment.clone());
        }
        if idle >= app.limits.short
            && needs_restart(&app.history, &watchdog.unfinished)
            && watchdog.may_restart(app)
        {
            self.restarting = Some(app.terminate_all(&EventKind::Restarted));
        }
        None
    }

    /// Returns the idle time after which it is worth reading and judging many outputs.
    fn pause_under_load(&self, app: &App<'_>) -> Duration {
        (app.now().since(self.started_at) / 8).min(app.limits.stall / 4).max(app.limits.quiet)
    }

    fn await_restart(&mut self, app: &mut App<'_>) {
        if self.restarting.iter().flatten().any(|instance| app.supervisor.is_alive(instance)) {
            app.restart_idle_time();
        } else if app.has_recovered() {
            app.history.observed.restarted_after = app.history.inputs().len();
            app.restart_idle_time();
            self.restarting = None;
        }
    }
}

/// Returns whether further outputs could change a judgment for the better.
fn is_incomplete(judgment: &Judgment) -> bool {
    judgment.has_check_failed
        || judgment.violated_invariant.is_some()
        || judgment.is_check_unknown
        || judgment.has_wrong_state()
        || judgment.of(Kind::Lost).next().is_some()
}

fn needs_restart(history: &History, unfinished: &Unfinished) -> bool {
    (unfinished.first..).zip(&unfinished.judgment.results).any(|(input, delivery)| {
        delivery.is_open() && input >= history.restarted_after && !history.has_reader(input)
    })
}

/// Returns whether a result does not show which inputs it has.
fn judges_totals(baseline: &Baseline) -> bool {
    baseline.is_check_only() || baseline.content.has_aggregates()
}

/// Returns the idle time after which a judgment is final.
fn required_idle_time(app: &App<'_>, baseline: &Baseline, judgment: &Judgment) -> Duration {
    let App { test, limits, .. } = app;
    let mut lost = judgment.of(Kind::Lost).filter(|loss| loss.input >= app.settled).peekable();
    if judgment.has_check_failed
        || judgment.violated_invariant.is_some()
        || judgment.is_check_unknown
        || judgment.has_wrong_state()
    {
        return limits.long;
    } else if lost.peek().is_none() {
        return if judges_totals(baseline) { limits.quiet } else { Duration::ZERO };
    } else if Kind::Lost.bound(&test.claims).is_none() {
        return limits.short;
    }
    if may_deliver(app, baseline, judgment) { limits.long } else { limits.short }
}

/// Returns whether the trial only confirms a loss that has outlasted the long wait in another.
fn is_repeated_loss(app: &App<'_>, baseline: &Baseline, judgment: &Judgment) -> bool {
    app.test.repeats_loss && judgment.count(Kind::Lost) > 0 && !may_deliver(app, baseline, judgment)
}

/// Returns whether a running instance or a store may have an input that is lost so far.
fn may_deliver(app: &App<'_>, baseline: &Baseline, judgment: &Judgment) -> bool {
    let App { test, history, .. } = app;
    let lost = judgment.of(Kind::Lost).filter(|loss| loss.input >= app.settled);
    // A file may hold the work of a dead instance, as an outbox does. So may a database, which a
    // process without commits is likely to have.
    let has_store = app.status.has_files
        || history.restarted_after > 0
        || test.has_dependencies()
        || test.processes.iter().any(|process| !baseline.history.is_consumer(&process.name));
    let mut fetches = lost.flat_map(|loss| &history.inputs()[loss.input].fetches);
    has_store || fetches.any(|fetch| app.supervisor.is_alive(&fetch.by))
}
