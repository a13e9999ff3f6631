//! The monotonic clock and the wall clock.
//!
//! Deadlines use [`Instant`], which never decreases while a process runs. Record timestamps,
//! retention and transaction timeouts use [`Timestamp`], which may jump in either direction.

use alloc::vec::Vec;
use core::ops::{Add, AddAssign, Sub};

pub use core::time::Duration;

/// A point on a process's monotonic clock, in nanoseconds since an arbitrary origin.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Deserialize,
    serde::Serialize,
)]
#[serde(transparent)]
pub struct Instant(u64);

impl Instant {
    pub const ZERO: Instant = Instant(0);
    /// Later than every instant that a run reaches.
    pub const FAR: Instant = Instant(u64::MAX);

    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Self {
        Instant(nanos)
    }

    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns the time from `earlier` to `self`, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// Converts a duration to nanoseconds, capped at `u64::MAX` (585 years).
#[must_use]
#[inline]
#[doc(hidden)]
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Converts a duration to whole milliseconds, the unit of Kafka's settings and timestamps.
#[must_use]
#[doc(hidden)]
pub fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, rhs: Duration) -> Instant {
        Instant(self.0.saturating_add(nanos(rhs)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub<Instant> for Instant {
    type Output = Duration;
    fn sub(self, rhs: Instant) -> Duration {
        self.since(rhs)
    }
}

/// A wall-clock time in milliseconds since the Unix epoch, as Kafka stores it; -1 is "none".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

impl Timestamp {
    /// Kafka's "no timestamp".
    pub const NONE: Timestamp = Timestamp(-1);

    #[must_use]
    pub fn saturating_add(self, by: Duration) -> Timestamp {
        Timestamp(self.0.saturating_add(millis(by)))
    }

    #[must_use]
    pub fn saturating_sub(self, by: Duration) -> Timestamp {
        Timestamp(self.0.saturating_sub(millis(by)))
    }
}

/// The readings of both clocks at the start of a step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Now {
    pub mono: Instant,
    pub wall: Timestamp,
}

/// Keyed deadlines, ordered by time and then by key, so that ties break deterministically.
///
/// There are only tens of keys, so a sorted vector is faster than a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Timers<K> {
    by_time: Vec<(Instant, K)>,
}

impl<K> Default for Timers<K> {
    fn default() -> Self {
        Timers { by_time: Vec::new() }
    }
}

impl<K: Ord + Clone> Timers<K> {
    /// Sets the deadline of `key`, replacing the one it had.
    pub fn set(&mut self, key: K, at: Instant) {
        self.cancel(&key);
        let entry = (at, key);
        let index = self.by_time.binary_search(&entry).unwrap_or_else(|index| index);
        self.by_time.insert(index, entry);
    }

    pub fn cancel(&mut self, key: &K) {
        if let Some(index) = self.by_time.iter().position(|(_, k)| k == key) {
            self.by_time.remove(index);
        }
    }

    #[must_use]
    pub fn get(&self, key: &K) -> Option<Instant> {
        self.by_time.iter().find(|(_, k)| k == key).map(|(at, _)| *at)
    }

    /// Returns the earliest deadline.
    #[must_use]
    pub fn next(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest key that is due at `now`.
    pub fn pop_due(&mut self, now: Instant) -> Option<K> {
        match self.by_time.first() {
            Some((at, _)) if *at <= now => Some(self.by_time.remove(0).1),
            Some(_) | None => None,
        }
    }

    pub fn clear(&mut self) {
        self.by_time.clear();
    }
}

/// Returns the earliest of several optional deadlines.
#[must_use]
#[doc(hidden)]
pub fn earliest(deadlines: impl IntoIterator<Item = Option<Instant>>) -> Option<Instant> {
    // This runs after every step. It is faster than `flatten().min()` because it avoids branches,
    // which predict badly here.
    let mut any = false;
    let mut first = Instant::FAR;
    for deadline in deadlines {
        any |= deadline.is_some();
        first = Instant(first.0.min(deadline.unwrap_or(Instant::FAR).0));
    }
    any.then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ties_break_by_key_and_a_new_deadline_replaces_the_old_one() {
        let mut timers = Timers::default();
        let at = Instant::from_nanos;
        timers.set("b", at(5));
        timers.set("a", at(5));
        timers.set("c", at(1));
        timers.set("c", at(9));
        assert_eq!(timers.next(), Some(at(5)));
        assert_eq!(timers.pop_due(at(4)), None);
        assert_eq!(timers.pop_due(at(9)), Some("a"));
        assert_eq!(timers.pop_due(at(9)), Some("b"));
        assert_eq!(timers.pop_due(at(9)), Some("c"));
        assert_eq!(timers.pop_due(Instant::FAR), None);
    }
}
