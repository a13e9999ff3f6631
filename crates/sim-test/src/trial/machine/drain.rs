//! Waits until every input of a round is decided.

use std::time::Duration;

use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::event::Instance;
use crate::history::{EventKind, History};
use crate::verdict::{Delivery, Judgment, judge};

pub const JUDGE_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub struct Drain {
    /// The first input to judge.
    first: usize,
    /// How long the application must be idle in any case.
    min_idle: Duration,
    next_judgment: Instant,
    /// The instances that got SIGTERM, until the application has recovered. That gives one without
    /// commits the chance to go back to the inputs that are missing.
    restarting: Option<Vec<Instance>>,
}

impl Drain {
    pub fn new(now: Instant, first: usize, min_idle: Duration) -> Drain {
        Drain { first, min_idle, next_judgment: now + JUDGE_INTERVAL, restarting: None }
    }

    /// Returns the judgment once it is final.
    pub fn poll(&mut self, app: &mut App<'_>, baseline: &Baseline) -> Option<Judgment> {
        if self.restarting.is_some() {
            self.await_restart(app);
            return None;
        } else if !app.clock.has_reached(self.next_judgment) {
            return None;
        }
        self.next_judgment = app.now() + JUDGE_INTERVAL;
        // Only a commit shows that an application without tokens has finished an input.
        if !app.is_caught_up(judges_totals(baseline) && !app.history.offsets.is_empty()) {
            return None;
        }
        app.read_sink();
        let idle = app.known_idle().filter(|idle| *idle >= self.min_idle)?;
        let written = app.history.inputs.len();
        let judgment = judge(baseline, &app.history, self.first, written);
        if !judgment.is_open() && idle >= required_idle_time(app, baseline, &judgment) {
            debug!(?idle, written, problems = judgment.problems.len(), "every input is decided");
            app.settled = written;
            return Some(judgment);
        }
        if idle >= app.limits.short && self.needs_restart(&app.history, &judgment) {
            self.restarting = Some(app.terminate_all(&EventKind::Restarted));
        }
        None
    }

    fn needs_restart(&self, history: &History, judgment: &Judgment) -> bool {
        (self.first..).zip(&judgment.results).any(|(input, delivery)| {
            matches!(delivery, Delivery::NotJudged(reason) if reason.is_open())
                && input >= history.restarted_after
                && !history.has_reader(input)
        })
    }

    fn await_restart(&mut self, app: &mut App<'_>) {
        if self.restarting.iter().flatten().any(|instance| app.supervisor.is_alive(instance)) {
            app.restart_idle_time();
        } else if app.has_recovered() {
            app.history.restarted_after = app.history.inputs.len();
            app.restart_idle_time();
            self.restarting = None;
        }
    }
}

/// Returns whether a result does not show which inputs it has.
fn judges_totals(baseline: &Baseline) -> bool {
    baseline.is_check_only() || baseline.content.has_aggregates()
}

/// Returns the idle time after which a judgment is final.
fn required_idle_time(app: &App<'_>, baseline: &Baseline, judgment: &Judgment) -> Duration {
    let App { test, history, limits, .. } = app;
    let mut lost = judgment.of(Kind::Lost).filter(|loss| loss.input >= app.settled).peekable();
    let has_wrong_state = (judgment.changes.iter())
        .any(|change| change.input.is_none() || change.destination.table().is_some());
    if judgment.has_check_failed || judgment.is_check_unknown || has_wrong_state {
        return limits.long;
    } else if lost.peek().is_none() {
        return if judges_totals(baseline) { limits.quiet } else { Duration::ZERO };
    } else if Kind::Lost.bound(&test.claims).is_none() {
        return limits.short;
    }
    // A file may hold the work of a dead instance, as an outbox does. So may a database, which a
    // process without commits is likely to have.
    let has_store = app.status.has_files
        || history.restarted_after > 0
        || test.spec.has_dependencies()
        || test.processes.iter().any(|process| !baseline.history.is_consumer(&process.name));
    let mut fetches = lost.flat_map(|loss| &history.inputs[loss.input].fetches);
    let may_deliver = has_store || fetches.any(|fetch| app.supervisor.is_alive(&fetch.by));
    if may_deliver { limits.long } else { limits.short }
}
