//! The times of a trial.
//!
//! An [`Instant`] is the application's time, which the cluster shares. Waits for the application
//! are measured from a [`WaitStart`], in a time that runs slower while it needs the CPU. The user's
//! budget is in real time, which only the search reads.

use std::time::Duration;

use seedlog::time::Instant;

/// The precision of waits, and so the longest time until the next deadline.
const RESOLUTION: Duration = Duration::from_millis(50);
/// The driver did not run during a longer step, so the application had no cluster.
const MAX_STEP: Duration = Duration::from_millis(100);

/// An application that computes, or waits for a CPU, is not idle. One that polls in a busy loop
/// looks the same, so waits slow down and do not stop.
#[derive(Clone, Copy, Debug)]
pub enum Speed {
    Full,
    Busy,
    BusyAtStart,
    /// A real cluster waits for a timeout.
    Stopped,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct WaitStart(Duration);

#[derive(Default)]
pub struct Clock {
    now: Instant,
    /// The time up to which `elapsed` is counted.
    counted: Instant,
    elapsed: Duration,
    /// The time of the last progress.
    active: Instant,
    idle_since: WaitStart,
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
    /// application's last progress.
    pub fn advance(&mut self, active: Instant, speed: Speed) {
        let step = self.now.since(self.counted).min(MAX_STEP);
        self.elapsed += match speed {
            Speed::Full => step,
            Speed::Busy => step / 3,
            Speed::BusyAtStart => step / 8,
            Speed::Stopped => Duration::ZERO,
        };
        self.counted = self.now;
        self.deadline = self.now + RESOLUTION;
        if active != self.active {
            self.active = active;
            self.restart_idle_time();
        }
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
        WaitStart(self.elapsed)
    }

    pub fn waited(&self, start: WaitStart) -> Duration {
        self.elapsed - start.0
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
            clock.advance(Instant::ZERO, speed);
            clock.idle().as_millis()
        });
        assert_eq!(idle, [24, 32, 35, 35]);
        clock.advance(clock.now(), Speed::Full);
        assert_eq!(clock.idle(), Duration::ZERO);
        assert_eq!(clock.waited(start).as_millis(), 35);
    }
}
