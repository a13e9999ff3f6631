//! Lets the time pass faster for a thread that spins, so that a long wait takes little real time.
//!
//! A thread *spins* if it keeps making system calls and hardly waits, while the application makes
//! no progress. The kind of call does not matter, so this covers a loop that polls, one that
//! retries or logs without a pause, and threads that wake each other.

use super::work::{Delay, MAX_BUSY_DELAY, POLLING_DELAY};
use super::{MILLISECOND, Nanos, Precision};
use crate::Activity;

/// A thread does not spin if it waits this long for each call. A loop that sleeps for a millisecond
/// may be counting its sleeps, so it must keep its speed.
const WAIT_PER_CALL: Nanos = MILLISECOND / 5;
/// It spins once it lacks the waits for 50,000 calls. Most programs need fewer to start.
const SPINNING_DEFICIT: Nanos = 50_000 * WAIT_PER_CALL;
/// The limit lets a thread stop spinning within a second.
const MAX_DEFICIT: Nanos = SPINNING_DEFICIT + 1_000 * MILLISECOND;
pub const CALLS_PER_DELAY: i64 = 250;
/// Until its delays add up to this, a thread may be working. Each call then gets about the time
/// that it would really take.
const MAX_WORKING_TIME: Nanos = 10_000 * MILLISECOND;
/// In a stall, each delay is this fraction of all earlier ones.
const GROWTH_DIVISOR: Nanos = 16;
pub const MAX_SPIN_DELAY: Nanos = 2_000 * MILLISECOND;

/// What a thread has done since the last progress.
#[derive(Default)]
pub struct Spinning {
    /// The time that it would have to wait to make up for its calls.
    deficit: Nanos,
    calls_since_delay: i64,
    total_delay: Nanos,
    /// Whether it has spun in a stall. Only progress ends that for it.
    has_stalled: bool,
}

impl Spinning {
    pub fn add_wait(&mut self, time: Nanos) {
        self.deficit -= time;
        if self.deficit <= 0 {
            *self = Spinning::default();
        }
    }

    /// Returns whether its delays have become longer than its work would take.
    pub const fn is_slowed_down(&self) -> bool {
        self.total_delay > MAX_WORKING_TIME
    }

    pub fn add_calls(&mut self, calls: i64, activity: Activity) -> Option<Delay> {
        self.deficit = MAX_DEFICIT.min(self.deficit + calls * WAIT_PER_CALL);
        self.calls_since_delay += calls;
        if self.deficit < SPINNING_DEFICIT || self.calls_since_delay < CALLS_PER_DELAY {
            return None;
        }
        self.has_stalled |= activity == Activity::Stalled;
        let delay = if self.has_stalled {
            let time = (self.total_delay / GROWTH_DIVISOR).clamp(POLLING_DELAY, MAX_SPIN_DELAY);
            Delay { time: time - time % MILLISECOND, precision: Precision::MayBeLate }
        } else if self.is_slowed_down() {
            Delay { time: POLLING_DELAY, precision: Precision::MayBeLate }
        } else {
            Delay { time: MAX_BUSY_DELAY, precision: Precision::Exact }
        };
        self.calls_since_delay = 0;
        self.total_delay += delay.time;
        Some(delay)
    }
}
