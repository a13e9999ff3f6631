//! The times of a trial.
//!
//! An [`Instant`] is the application's time, which the cluster shares. Waits for the application
//! are measured from a [`WaitStart`], in a time that runs slower while it needs the CPU. Skipped
//! time counts in full. The user's budget is in real time, which only the search reads.
//!
//! The application is *idle* while no record or offset moves. It is *stalled* while no input gets
//! further, even if it keeps retrying, restarting or rejoining its group.

use std::time::Duration;

use seedlog::time::Instant;

/// The precision of waits, and so the longest time until the next deadline. It becomes coarser with
/// the time that is skipped while nothing happens.
const MIN_RESOLUTION: Duration = Duration::from_millis(50);
const MAX_RESOLUTION: Duration = Duration::from_secs(10);
/// If the driver is later than this, it did not run, so the application had no cluster.
const MAX_DELAY: Duration = Duration::from_millis(50);

/// An application that computes, or waits for a CPU, is not idle. One that polls in a busy loop
/// looks the same, so waits slow down and do not stop.
#[derive(Clone, Copy, Debug)]
pub enum Speed {
    Full,
    /// The application uses or waits for a CPU. Only a third of the time counts, so that a slow
    /// machine does not look like a loss.
    Busy,
    /// An eighth counts, because a start can compute for long without a request.
    BusyAtStart,
    /// The cluster waits for a timeout.
    Stopped,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct WaitStart {
    at: Instant,
    elapsed: Duration,
    skipped: Duration,
    unskipped: Duration,
}

#[derive(Default)]
pub struct Clock {
    now: Instant,
    /// The totals at the last poll.
    counted: WaitStart,
    /// When a record or an offset last moved.
    active: Instant,
    idle_since: WaitStart,
    stalled_since: WaitStart,
    /// Whether there was progress since the driver last cleared this.
    pub has_new_progress: bool,
    /// When the resolution was last at its finest.
    refined: WaitStart,
    deadline: Instant,
}

impl Clock {
    pub const fn now(&self) -> Instant {
        self.now
    }

    pub const fn set(&mut self, now: Instant) {
        self.now = now;
    }

    /// Counts the time since the last call, and forgets the deadlines. `active` is the time of the
    /// application's last activity.
    pub fn advance(&mut self, active: Instant, speed: Speed, total_skipped: Duration) {
        let skipped = total_skipped.saturating_sub(self.counted.skipped);
        let real = self.now.since(self.counted.at).saturating_sub(skipped);
        let step = real.min(self.resolution() + MAX_DELAY);
        self.counted.elapsed += match speed {
            Speed::Full => skipped + step,
            Speed::Busy => skipped + step / 3,
            Speed::BusyAtStart => skipped + step / 8,
            Speed::Stopped => Duration::ZERO,
        };
        self.counted.at = self.now;
        self.counted.skipped += skipped;
        self.counted.unskipped += real.saturating_sub(skipped);
        self.deadline = self.now + self.resolution();
        if active != self.active {
            self.active = active;
            self.restart_idle_time();
        }
    }

    pub fn resolution(&self) -> Duration {
        (self.skipped(self.refined) / 3).clamp(MIN_RESOLUTION, MAX_RESOLUTION)
    }

    /// Returns to short deadlines, because something is about to happen.
    pub fn refine(&mut self) {
        self.refined = self.start_wait();
        self.deadline = self.deadline.min(self.now + MIN_RESOLUTION);
    }

    /// Returns whether the interval after a burst of inputs is over.
    pub fn is_burst_due(&mut self, last: WaitStart, interval: Duration) -> bool {
        self.has_reached(last.at + interval)
    }

    /// Returns whether a time has come. If not, it becomes a deadline.
    pub fn has_reached(&mut self, time: Instant) -> bool {
        if self.now < time {
            self.deadline = self.deadline.min(time);
        }
        self.now >= time
    }

    pub const fn deadline(&self) -> Instant {
        self.deadline
    }

    pub const fn start_wait(&self) -> WaitStart {
        WaitStart { at: self.now, ..self.counted }
    }

    pub fn waited(&self, start: WaitStart) -> Duration {
        self.counted.elapsed - start.elapsed
    }

    pub fn skipped(&self, start: WaitStart) -> Duration {
        self.counted.skipped - start.skipped
    }

    /// Returns the real time in which little or nothing was skipped.
    pub fn unskipped(&self, start: WaitStart) -> Duration {
        self.counted.unskipped - start.unskipped
    }

    pub fn passed(&self, start: WaitStart) -> Duration {
        self.now.since(start.at)
    }

    pub fn record_progress(&mut self) {
        self.has_new_progress = true;
        self.stalled_since = self.start_wait();
        self.refine();
    }

    /// Does not count the time so far as stalled. The limits in real time still apply.
    pub const fn excuse_stall(&mut self) {
        self.stalled_since.at = self.now;
        self.stalled_since.elapsed = self.counted.elapsed;
    }

    /// Does the same for a wait that the test itself makes, also in real time.
    pub const fn excuse_wait(&mut self) {
        self.stalled_since = self.start_wait();
    }

    pub const fn stalled_since(&self) -> WaitStart {
        self.stalled_since
    }

    pub const fn last_progress(&self) -> Instant {
        self.stalled_since.at
    }

    pub fn stalled(&self) -> Duration {
        self.passed(self.stalled_since)
    }

    pub fn stalled_unskipped(&self) -> Duration {
        self.unskipped(self.stalled_since)
    }

    pub const fn restart_idle_time(&mut self) {
        self.idle_since = self.start_wait();
    }

    pub fn idle(&self) -> Duration {
        self.waited(self.idle_since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_application_is_idle_more_slowly_and_progress_ends_its_idle_time() {
        let mut clock = Clock::default();
        let start = clock.start_wait();
        let idle = [Speed::Full, Speed::Busy, Speed::BusyAtStart, Speed::Stopped].map(|speed| {
            clock.set(clock.now() + Duration::from_millis(24));
            clock.advance(Instant::ZERO, speed, Duration::ZERO);
            clock.idle().as_millis()
        });
        assert_eq!(idle, [24, 32, 35, 35]);
        clock.advance(clock.now(), Speed::Full, Duration::ZERO);
        assert_eq!(clock.idle(), Duration::ZERO);
        assert_eq!(clock.waited(start).as_millis(), 35);
    }
}
