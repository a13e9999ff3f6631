//! Writes uneven bursts without a gap, at a rate that the application sustains.

use std::ops::Range;
use std::time::Duration;

use seedlog::rng::Rng;
use seedlog::time::Instant;

use super::{FaultStage, is_received};
use crate::baseline::Baseline;
use crate::history::Submission;
use crate::pace::{inputs_in, works_in_batches};
use crate::spec::Transport;
use crate::trial::error::Fatal;
use crate::trial::machine::app::App;

/// Each burst costs CPU time. Most gaps are therefore just below a poll timeout of 500 ms. Those
/// at the end, and while a fault or a timer fires, are below one of 100 ms.
const LONG_GAPS: Range<Duration> = Duration::from_millis(250)..Duration::from_millis(450);
const SHORT_GAPS: Range<Duration> = Duration::from_millis(50)..Duration::from_millis(85);
/// The gaps are short for at least the first of these times, and long for at most the second.
const DENSE_TIME: Duration = Duration::from_secs(12);
const MAX_SPARSE_TIME: Duration = Duration::from_secs(260);
/// The usual timers of commits, flushes and snapshots all fire at multiples of this after a start.
const TIMER_PERIOD: Duration = Duration::from_mins(1);
const TIMER_MARGIN: Duration = Duration::from_secs(1);
/// The most inputs in an ordinary burst.
const MAX_BURST: usize = 7;
/// One burst in so many is a large one, with at most this much work.
const PEAK_PERIOD: u64 = 50;
const PEAK_WORK: Duration = Duration::from_millis(500);
/// How long inputs go on once the application receives them again after the faults.
const AFTER_RECOVERY: Duration = Duration::from_secs(2);
/// How long they go on at one stage of the faults, besides the time for a start.
const SIMULATED_STAGE_TIME: Duration = Duration::from_secs(90);
const REAL_STAGE_TIME: Duration = Duration::from_secs(20);
/// The most HTTP requests that wait to be sent.
const MAX_QUEUED: usize = 100;

pub struct Steady {
    rng: Rng,
    first_input: usize,
    per_input: Duration,
    startup: Duration,
    /// The most inputs in an ordinary burst.
    max_burst: usize,
    dense_from: Instant,
    /// When the next fault is due.
    until: Instant,
    pub has_lasted: bool,
    next_burst: Instant,
    stage: FaultStage,
    stage_since: Instant,
    /// The first input of the current stage.
    stage_input: usize,
    recovered_at: Option<Instant>,
}

impl Steady {
    pub fn new(app: &App<'_>, baseline: &Baseline, time: Duration) -> Steady {
        let now = app.now();
        Steady {
            // A rerun must get the same bursts.
            rng: Rng::from_number(0),
            first_input: app.history.inputs().len(),
            per_input: baseline.timing.per_input,
            startup: baseline.timing.startup,
            max_burst: if works_in_batches(baseline) { MAX_BURST } else { 2 },
            dense_from: now + time.saturating_sub(DENSE_TIME).min(MAX_SPARSE_TIME),
            until: now + time,
            has_lasted: false,
            next_burst: now,
            stage: FaultStage::Over,
            stage_since: now,
            stage_input: app.history.inputs().len(),
            recovered_at: None,
        }
    }

    /// Returns whether the input goes on.
    pub fn feed(
        &mut self,
        app: &mut App<'_>,
        stage: FaultStage,
        left: usize,
    ) -> Result<bool, Fatal> {
        self.has_lasted |= left == 0 || app.now() >= self.until;
        if stage != self.stage {
            self.stage = stage;
            self.stage_since = app.now();
            self.stage_input = app.history.inputs().len();
            self.recovered_at = None;
        }
        if left == 0 || (self.has_lasted && self.is_stage_over(app)) {
            return Ok(false);
        }
        if app.now() >= self.next_burst {
            self.write_burst(app, left)?;
        }
        app.clock.has_reached(self.next_burst);
        Ok(true)
    }

    fn is_stage_over(&mut self, app: &App<'_>) -> bool {
        let limit = if app.is_simulated() { SIMULATED_STAGE_TIME } else { REAL_STAGE_TIME };
        let is_late = app.now() >= self.stage_since.max(self.until) + limit + app.limits.start;
        match self.stage {
            FaultStage::Resting => true,
            FaultStage::Awaited | FaultStage::Active => is_late,
            FaultStage::Over if self.stage_since < self.until => true,
            FaultStage::Over => {
                if is_running(app)
                    && app.history.inputs()[self.stage_input..].iter().any(is_received)
                {
                    self.recovered_at.get_or_insert(app.now());
                }
                is_late || self.recovered_at.is_some_and(|at| app.now() >= at + AFTER_RECOVERY)
            }
        }
    }

    fn write_burst(&mut self, app: &mut App<'_>, left: usize) -> Result<(), Fatal> {
        let gaps = if self.is_dense(app) { SHORT_GAPS } else { LONG_GAPS };
        // A slow application gets inputs a little faster than it handles them, so it never waits.
        let least_work = self.per_input * u32::try_from(app.inputs.topics()).unwrap_or(1);
        let gap = self.rng.duration(gaps.start, gaps.end).max(least_work * 19 / 20);
        let most = if self.rng.chance(1, PEAK_PERIOD) {
            inputs_in(PEAK_WORK, self.per_input).min(self.max_burst * 20)
        } else {
            inputs_in(gap, self.per_input).min(self.max_burst)
        };
        let count = 1 + self.rng.index(most.max(1));
        self.next_burst = app.now() + gap;
        if !is_congested(app) {
            app.write(count.min(left))?;
            app.allow_work(app.history.inputs().len() - self.first_input);
        }
        Ok(())
    }

    fn is_dense(&self, app: &App<'_>) -> bool {
        let dense_until = self.stage_since.max(self.until) + DENSE_TIME;
        ((self.dense_from..dense_until).contains(&app.now()) || self.may_timer_fire(app))
            && !app.awaits_session()
            && app.test.transport == Transport::Kafka
    }

    /// An instance sets its timers at some moment of its start.
    fn may_timer_fire(&self, app: &App<'_>) -> bool {
        let window = self.startup + TIMER_MARGIN * 2;
        app.supervisor.running().any(|instance| {
            let age = app.now().since(instance.started_at) + TIMER_MARGIN;
            age >= TIMER_PERIOD && age.as_millis() % TIMER_PERIOD.as_millis() < window.as_millis()
        })
    }
}

fn is_running(app: &App<'_>) -> bool {
    app.have_all_started() && !app.awaits_session()
}

/// Returns whether the callers of the application are still waiting with earlier inputs.
fn is_congested(app: &App<'_>) -> bool {
    match app.test.transport {
        _ if app.test.has_steps() => {
            app.history.steps.open.len() > MAX_QUEUED && app.status.is_sending
        }
        Transport::Kafka => false,
        Transport::Command(_) => app.status.is_sending,
        Transport::Http { .. } => {
            let earlier = app.history.inputs().iter().nth_back(MAX_QUEUED);
            earlier.is_some_and(|trace| trace.submission == Some(Submission::Pending))
        }
    }
}
