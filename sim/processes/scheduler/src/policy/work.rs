//! How much simulated time the work of one thread takes.

use super::spinning::{CALLS_PER_DELAY, Spinning};
use super::{Class, MILLISECOND, Nanos, Precision, STEP};
use crate::Activity;
use crate::random::{Stream, derive};

/// A thread is delayed once its work in one step has this cost. Otherwise a loop that polls would
/// stop the time.
const BUDGET: i64 = 20_000;
const FILE_COST: i64 = 1;
const CALL_COST: i64 = 40;
/// A thread stops after reading the clock this often in one turn.
pub const MAX_CLOCK_READS: i64 = 1_000;
/// The delay after a spent budget grows by a millisecond for this many in a row, up to a limit.
const BUDGETS_PER_MILLISECOND: i64 = 20;
pub const MAX_BUSY_DELAY: Nanos = 10 * MILLISECOND;
/// A thread that has spent this many budgets without a wait is taken to poll in a loop.
const POLLING_BUDGETS: i64 = 1_000;
pub const POLLING_DELAY: Nanos = 50 * MILLISECOND;
const MAX_SEND_STEPS: i64 = 3;
const MAX_START_STEPS: i64 = 50;
/// With long delays, the seed chooses one of these. One in that many calls is then delayed.
const DELAY_ODDS: [i64; 3] = [6, 20, 60];
const MAX_DELAY_STEPS: i64 = 100;
/// A thread gets at most this many long delays between two waits. That limits its slowdown.
const MAX_LONG_DELAYS: u32 = 4;

const RANK: u64 = 1;
const DURATIONS: u64 = 2;
const DELAYS: u64 = 3;

/// Returns whether a seed may delay the application at any system call, which exposes races. With
/// other seeds, a run is less sensitive to changes such as an added log line.
pub const fn has_long_delays(seed: u64) -> bool {
    seed % 2 == 1
}

/// What a thread is about to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// It runs a new program.
    Start,
    /// It makes a system call that is frequent while a program loads its files.
    File,
    Call,
    /// It sends bytes on a socket. This stands for the computing that has produced them.
    Send,
    /// It has read the clock [`MAX_CLOCK_READS`] times.
    ClockReads,
}

pub struct Delay {
    pub time: Nanos,
    pub precision: Precision,
}

pub struct Workload {
    key: u64,
    class: Class,
    delay_odds: Option<i64>,
    /// The step to which the streams and the cost belong.
    step: Nanos,
    durations: Stream,
    delays: Stream,
    cost: i64,
    /// Whether a delay has ended its last step, and not a wait.
    was_delayed: bool,
    spent_budgets: i64,
    pub spinning: Spinning,
    long_delays: u32,
}

impl Workload {
    pub fn new(seed: u64, key: u64, class: Class) -> Workload {
        let odds = DELAY_ODDS.into_iter().min_by_key(|odds| derive(seed, odds.cast_unsigned()));
        Workload {
            key: derive(seed, key),
            class,
            delay_odds: odds.filter(|_| class == Class::Application && has_long_delays(seed)),
            step: 0,
            durations: Stream::default(),
            delays: Stream::default(),
            cost: 0,
            was_delayed: false,
            spent_budgets: 0,
            spinning: Spinning::default(),
            long_delays: 0,
        }
    }

    const fn key_at(&self, purpose: u64, step: Nanos) -> u64 {
        derive(derive(self.key, purpose), step.cast_unsigned())
    }

    /// Returns its position among the threads of a step.
    pub const fn rank(&self, step: Nanos) -> u64 {
        self.key_at(RANK, step)
    }

    /// Starts the streams again, so that no draw depends on the number of calls in earlier steps.
    fn begin_step(&mut self, now: Nanos) {
        self.step = now;
        self.durations = Stream::new(self.key_at(DURATIONS, now));
        self.delays = Stream::new(self.key_at(DELAYS, now));
        self.cost = 0;
        if !std::mem::take(&mut self.was_delayed) {
            self.spent_budgets = 0;
            self.long_delays = 0;
        }
    }

    pub fn add(&mut self, now: Nanos, work: Work, activity: Activity) -> Option<Delay> {
        if self.class == Class::Harness {
            return None;
        } else if self.step != now {
            self.begin_step(now);
        }
        if activity != Activity::Working {
            self.long_delays = MAX_LONG_DELAYS;
        }
        let is_debugged = activity == Activity::Debugged && self.class == Class::Application;
        let delay = match work {
            Work::Send | Work::Call if is_debugged => self.spend(FILE_COST),
            Work::Start => Some(draw_delay(&mut self.durations, MAX_START_STEPS)),
            Work::Send => Some(draw_delay(&mut self.durations, MAX_SEND_STEPS)),
            Work::File => self.spend(FILE_COST),
            Work::Call => self.spend(CALL_COST),
            Work::ClockReads => self.spend(BUDGET),
        };
        // A server only does what its clients ask for, and its delay would hold up all of them.
        let may_spin = self.class == Class::Application && !is_debugged;
        let calls = if work == Work::ClockReads { CALLS_PER_DELAY } else { 1 };
        let spin_delay = if may_spin { self.spinning.add_calls(calls, activity) } else { None };
        let delay = delay.into_iter().chain(spin_delay).max_by_key(|delay| delay.time);
        self.was_delayed = delay.is_some();
        delay
    }

    fn spend(&mut self, cost: i64) -> Option<Delay> {
        self.cost += cost;
        if self.cost < BUDGET {
            return self.long_delay();
        }
        self.spent_budgets += 1;
        if self.spent_budgets > POLLING_BUDGETS {
            return Some(Delay { time: POLLING_DELAY, precision: Precision::MayBeLate });
        }
        let time = (1 + self.spent_budgets / BUDGETS_PER_MILLISECOND) * MILLISECOND;
        Some(Delay { time: time.min(MAX_BUSY_DELAY), precision: Precision::Exact })
    }

    fn long_delay(&mut self) -> Option<Delay> {
        if self.delays.below(self.delay_odds?) != 0 || self.long_delays >= MAX_LONG_DELAYS {
            return None;
        }
        self.long_delays += 1;
        Some(draw_delay(&mut self.delays, MAX_DELAY_STEPS))
    }
}

const fn draw_delay(stream: &mut Stream, max_steps: i64) -> Delay {
    Delay { time: (1 + stream.below(max_steps)) * STEP, precision: Precision::Exact }
}
