//! The monotonic and wall clocks of one process.

use seedlog::time::{Instant, Now, Timestamp};

use super::fault::Fault;

/// The wall-clock time, in milliseconds, at which a world begins: 2026-01-01, 00:00 UTC.
pub const EPOCH_MS: i64 = 1_767_225_600_000;

const MILLION: u64 = 1_000_000;
const NANOS_PER_MS: i64 = 1_000_000;

#[derive(Clone, Debug)]
pub(super) struct Clock {
    /// At the true time `base`, the clocks showed `mono` and `wall_ns` (nanoseconds after
    /// `epoch_ms`).
    base: u64,
    mono: u64,
    wall_ns: i64,
    ppm: i32,
    frozen: bool,
    /// The wall-clock time, in milliseconds, at time zero.
    pub(super) epoch_ms: i64,
    /// Faults that are counted when the process next reads its clocks.
    pub(super) unseen: Vec<Fault>,
}

impl Clock {
    /// Creates an accurate clock. `origin` is its monotonic time at time zero, which differs for
    /// each process.
    pub(super) fn new(origin: u64) -> Self {
        Clock {
            base: 0,
            mono: origin,
            wall_ns: 0,
            ppm: 0,
            frozen: false,
            epoch_ms: EPOCH_MS,
            unseen: Vec::new(),
        }
    }

    /// Returns the nanoseconds that this clock counts between `base` and the true time `at`.
    fn elapsed(&self, at: u64) -> u64 {
        let elapsed = at - self.base;
        if self.frozen {
            0
        } else if self.ppm == 0 {
            elapsed
        } else {
            // Split in two, because the full product needs a slow 128-bit division.
            elapsed / MILLION * self.rate() + elapsed % MILLION * self.rate() / MILLION
        }
    }

    /// Returns the nanoseconds that this clock counts per million true nanoseconds.
    fn rate(&self) -> u64 {
        MILLION.checked_add_signed(self.ppm.into()).expect("rates are positive")
    }

    #[inline]
    pub(super) fn read(&self, at: Instant) -> Now {
        let elapsed = self.elapsed(at.as_nanos());
        let wall_ms = self.wall_ns.saturating_add(signed(elapsed)).div_euclid(NANOS_PER_MS);
        Now {
            mono: Instant::from_nanos(self.mono + elapsed),
            wall: Timestamp(self.epoch_ms + wall_ms),
        }
    }

    /// Returns the earliest true time at which the monotonic clock reaches `deadline`. Returns
    /// `None` if the clock is frozen before it.
    pub(super) fn when(&self, deadline: Instant, now: Instant) -> Option<Instant> {
        let deadline = deadline.as_nanos();
        if deadline <= self.mono {
            return Some(now);
        }
        if self.frozen {
            return None;
        }
        let local = deadline - self.mono;
        let elapsed = if self.ppm == 0 {
            local
        } else {
            let rate = self.rate();
            let rest = (local % rate * MILLION).div_ceil(rate);
            (local / rate).saturating_mul(MILLION).saturating_add(rest)
        };
        Some(Instant::from_nanos(self.base.saturating_add(elapsed)).max(now))
    }

    /// Moves the base to `now`, so that the rate can change without a jump.
    fn rebase(&mut self, now: Instant) {
        let elapsed = self.elapsed(now.as_nanos());
        self.mono += elapsed;
        self.wall_ns = self.wall_ns.saturating_add(signed(elapsed));
        self.base = now.as_nanos();
    }

    pub(super) fn skew(&mut self, now: Instant, ms: i64) {
        self.rebase(now);
        self.wall_ns = signed(now.as_nanos()).saturating_add(ms.saturating_mul(NANOS_PER_MS));
        self.set_pending(Fault::ClockSkew, ms != 0);
    }

    pub(super) fn jump(&mut self, now: Instant, ms: i64) {
        self.rebase(now);
        self.wall_ns = self.wall_ns.saturating_add(ms.saturating_mul(NANOS_PER_MS));
        self.set_pending(Fault::ClockJump, ms != 0);
    }

    /// Sets the drift in parts per million.
    ///
    /// # Panics
    /// If the clock would stop or run backward.
    pub(super) fn drift(&mut self, now: Instant, ppm: i32) {
        assert!(ppm > -1_000_000, "a clock must run forward");
        self.rebase(now);
        self.ppm = ppm;
        self.set_pending(Fault::ClockDrift, ppm != 0);
    }

    pub(super) fn freeze(&mut self, now: Instant, frozen: bool) {
        self.rebase(now);
        self.frozen = frozen;
        self.set_pending(Fault::ClockFreeze, frozen);
    }

    pub(super) fn heal(&mut self, now: Instant) {
        self.rebase(now);
        let Clock { base: _, mono: _, wall_ns, ppm, frozen, epoch_ms: _, unseen } = self;
        *wall_ns = signed(now.as_nanos());
        *ppm = 0;
        *frozen = false;
        unseen.clear();
    }

    /// Marks a fault as active or ended. A fault that ends before the process reads its clocks is
    /// not counted.
    fn set_pending(&mut self, fault: Fault, is_active: bool) {
        self.unseen.retain(|unseen| *unseen != fault);
        if is_active {
            self.unseen.push(fault);
        }
    }
}

/// Converts a simulated time, which is at most a few years, to a signed number.
fn signed(nanos: u64) -> i64 {
    i64::try_from(nanos).expect("a simulated time fits 63 bits")
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * SECOND)
    }

    #[test]
    fn a_true_clock_shows_the_true_time() {
        let clock = Clock::new(7);
        let now = clock.read(at(2));
        assert_eq!((now.mono.as_nanos(), now.wall.0), (7 + 2 * SECOND, EPOCH_MS + 2_000));
        assert_eq!(clock.when(now.mono, at(0)), Some(at(2)));
    }

    #[test]
    fn a_jump_moves_the_wall_only_and_may_go_before_the_epoch() {
        let mut clock = Clock::new(0);
        clock.jump(at(1), -5_000);
        let now = clock.read(at(2));
        assert_eq!((now.mono, now.wall.0), (at(2), EPOCH_MS - 3_000));
        clock.heal(at(2));
        assert_eq!(clock.read(at(3)).wall.0, EPOCH_MS + 3_000);
    }

    #[test]
    fn a_fast_clock_meets_its_deadline_early_and_not_before_it() {
        let mut clock = Clock::new(0);
        clock.drift(at(0), 250_000);
        let deadline = clock.when(at(10), at(0)).expect("the clock is running");
        assert_eq!(deadline, at(8));
        assert!(clock.read(deadline).mono >= at(10));
        clock.drift(at(8), -500_000);
        let deadline = clock.when(at(11), at(8)).expect("the clock is running");
        assert_eq!(deadline, at(10));
    }

    #[test]
    fn a_frozen_clock_misses_deadlines_and_resumes_where_it_stopped() {
        let mut clock = Clock::new(0);
        clock.freeze(at(1), true);
        assert_eq!(clock.read(at(5)).mono, at(1));
        assert_eq!(clock.when(at(2), at(5)), None);
        clock.freeze(at(5), false);
        assert_eq!(clock.read(at(6)).mono, at(2));
        assert_eq!(clock.when(at(2), at(5)), Some(at(6)));
    }
}
