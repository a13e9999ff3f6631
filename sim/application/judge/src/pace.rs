//! How fast a trial writes inputs, and how long it waits. Both follow from the baseline.

use std::time::Duration;

use seedlog::message::Api;

use crate::baseline::{Baseline, Timing};
use crate::fault::{Action, Fault};
use crate::history::{History, Submission};

const MAX_BURST: usize = 15;
const MIN_INTERVAL: Duration = Duration::from_millis(60);
/// The work in one burst, for an application that cannot keep up with the highest rate.
const BURST_WORK: Duration = Duration::from_millis(500);

/// Inputs arrive in bursts, a little faster than the application handled them without faults, so
/// that it has work in progress when a fault fires.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    pub burst: usize,
    pub interval: Duration,
}

impl Pace {
    /// Returns the pace for an application whose speed is unknown.
    pub fn initial(count: usize) -> Pace {
        Pace { burst: (count * 3).div_ceil(40), interval: MIN_INTERVAL }
    }

    pub fn of(baseline: &Baseline) -> Pace {
        let Timing { per_input, commit_delay, .. } = baseline.timing;
        let max_burst = inputs_in(BURST_WORK, per_input).clamp(4, MAX_BURST);
        if !baseline.can_repeat {
            // Three quarters of the inputs must last until a commit that comes from a timer.
            let burst = Pace::initial(baseline.count()).burst;
            return Pace { burst, interval: MIN_INTERVAL.max(commit_delay / 7) };
        }
        let work = per_input * u32::try_from(max_burst).unwrap_or(1);
        Pace { burst: max_burst, interval: MIN_INTERVAL.max(work * 4 / 5).max(commit_delay / 100) }
    }

    /// Returns the number of inputs after which a fault in the middle of a round is due.
    pub const fn middle(self) -> usize {
        2 * self.burst + 1
    }
}

/// Returns how many inputs fit into some time.
pub fn inputs_in(time: Duration, per_input: Duration) -> usize {
    usize::try_from(time.as_micros() / per_input.as_micros().max(1)).unwrap_or(usize::MAX)
}

/// Returns the number of requests that the inputs of a run have caused.
fn count_requests(history: &History) -> usize {
    let submissions = history
        .inputs()
        .iter()
        .filter(|trace| matches!(trace.submission, Some(Submission::Accepted { by: Some(_), .. })));
    history.batches.len()
        + history.commits.len()
        + history.calls_since_first_input().count()
        + submissions.count()
}

/// Returns the number of requests that some inputs are expected to cause.
pub fn requests_for(baseline: &Baseline, inputs: usize) -> usize {
    inputs * count_requests(&baseline.history) / baseline.history.inputs().len().max(1)
}

/// Returns whether the application sends fewer requests than it gets inputs.
pub fn works_in_batches(baseline: &Baseline) -> bool {
    count_requests(&baseline.history) < baseline.history.inputs().len()
}

/// Returns whether the next inputs after a fault wait for the outputs of the earlier ones. The
/// application must need no later input without faults, and a long wait must be cheap.
pub fn keeps_input_idle(baseline: &Baseline, fault: &Fault) -> bool {
    let history = &baseline.history;
    let is_kill_at_first_fetch =
        fault.action == Action::Kill && fault.request == Api::Fetch && fault.after_inputs == 1;
    if !(fault.last && is_kill_at_first_fetch) {
        return false;
    }
    // An outside server keeps the real time, so the clock cannot skip the wait.
    let is_waiting_cheap = history.clock.is_simulated() && !history.has_outside_server;
    let has_only_records = history.inputs()[0].submission.is_none() && !history.steps.exist();
    // An application that buffers its outputs would rightly wait for more inputs.
    let needs_no_later_input = baseline.can_repeat && !baseline.buffers;
    is_waiting_cheap && has_only_records && needs_no_later_input && baseline.commits(&fault.process)
}

/// What a backlog may cost.
#[derive(Clone, Copy, Debug)]
pub struct BacklogLimits {
    pub inputs: usize,
    pub requests: usize,
    /// The time that the application needs for it, and the part of that which cannot be skipped.
    pub work: Duration,
    pub real_work: Duration,
}

impl BacklogLimits {
    /// For a backlog that comes with a fault. An instance can finish it after SIGTERM.
    pub const SMALL: BacklogLimits = BacklogLimits {
        inputs: 1_200,
        requests: 500,
        work: Duration::from_secs(6),
        real_work: Duration::from_secs(6),
    };

    /// Returns the most inputs within the limits.
    pub fn size(self, baseline: &Baseline) -> usize {
        let history = &baseline.history;
        let per_input = baseline.timing.per_input;
        let mut real_time = per_input;
        if history.clock.is_simulated() {
            let count = u32::try_from(baseline.count()).unwrap_or(u32::MAX);
            real_time = real_time.min(history.unskipped / count);
        }
        let size = (self.requests * history.inputs().len() / count_requests(history).max(1))
            .min(inputs_in(self.work, per_input))
            .min(inputs_in(self.real_work, real_time))
            .max(Pace::of(baseline).burst)
            .min(self.inputs);
        // Two digits are enough for an estimate.
        size - size % 10_usize.pow(size.ilog10().saturating_sub(1))
    }
}

/// The times that a trial waits. All but `hold` are idle times.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Until no further output is expected.
    pub quiet: Duration,
    /// Until an input counts as lost if no running instance has fetched it.
    pub short: Duration,
    /// The same if a running instance has, and may still be working on it.
    pub long: Duration,
    /// The time in which a commit is due.
    pub hold: Duration,
    /// Until the application counts as stalled.
    pub stall: Duration,
    /// The same while an instance starts.
    pub start: Duration,
    /// Until an instance that is still starting is not expected to commit an earlier transaction.
    pub recovery: Duration,
}

/// What the user has said about waiting.
#[derive(Clone, Copy, Debug)]
pub struct IdleOption {
    pub time: Duration,
    pub is_given: bool,
}

impl Limits {
    /// The idle time before the event time jumps, after which an earlier input would be late.
    pub const BEFORE_JUMP: Duration = Duration::from_millis(700);
    /// The time without progress after which an input is lost or stuck, with the simulated clock.
    pub const LONG_WAIT: Duration = Duration::from_mins(10);
    /// The longest wait in real time. It is a little more than the default `delivery.timeout.ms`
    /// of the Java producer.
    pub const REAL_WAIT: Duration = Duration::from_secs(130);

    /// A rerun confirms a failure, and therefore waits longer for late output.
    pub fn new(timing: Timing, idle: IdleOption, is_rerun: bool) -> Limits {
        let secs = Duration::from_secs;
        let quiet = Duration::from_millis(400).max(timing.gap * 3 / 2);
        let long = idle.time.max(quiet * 2) * if is_rerun { 2 } else { 1 };
        let hold = secs(2).max(timing.commit_delay * 5 / 4 + secs(1)).max(quiet);
        let short =
            if idle.is_given { long } else { quiet.max(secs(if is_rerun { 3 } else { 1 })) };
        let stall = secs(10).max(long + hold);
        let startup = timing.startup * 3;
        Limits {
            quiet,
            short,
            long,
            hold,
            stall,
            start: stall + startup,
            recovery: stall - hold + startup,
        }
    }
}
