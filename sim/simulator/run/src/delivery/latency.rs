//! Intervals of time, and latency histograms.

use seedlog::time::{Duration, Instant};

/// An interval of simulated time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Period {
    pub from: Instant,
    pub to: Instant,
}

impl Period {
    pub fn new(from: Instant, to: Instant) -> Period {
        Period { from, to }
    }

    /// Returns how much of the period lies between `from` and `to`, or after `from` without an end.
    pub fn overlap(self, from: Instant, to: Option<Instant>) -> Duration {
        to.unwrap_or(self.to).min(self.to).since(from.max(self.from))
    }

    #[must_use]
    pub fn length(self) -> Duration {
        self.to.since(self.from)
    }

    /// Replaces the period with another one if that is longer.
    pub fn keep_longer(&mut self, from: Instant, to: Instant) {
        if to.since(from) > self.length() {
            *self = Period { from, to };
        }
    }
}

/// A histogram of durations, accurate to a sixteenth.
#[derive(Clone, Debug, Default)]
pub struct Latency {
    counts: Vec<u64>,
    total: u64,
    worst: u64,
}

/// The number of buckets between one power of two and the next.
const STEPS: u64 = 16;

/// The median, 99th percentile and maximum, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Percentiles {
    pub p50: u64,
    pub p99: u64,
    pub worst: u64,
}

impl Latency {
    pub fn took(&mut self, ms: u64) {
        let index = usize::try_from(bucket(ms)).expect("a bucket index fits usize");
        if self.counts.len() <= index {
            self.counts.resize(index + 1, 0);
        }
        self.counts[index] += 1;
        self.total += 1;
        self.worst = self.worst.max(ms);
    }

    pub fn add(&mut self, other: &Latency) {
        let length = self.counts.len().max(other.counts.len());
        self.counts.resize(length, 0);
        self.counts.iter_mut().zip(&other.counts).for_each(|(count, more)| *count += more);
        self.total += other.total;
        self.worst = self.worst.max(other.worst);
    }

    /// Returns `None` if nothing was measured.
    #[must_use]
    pub fn percentiles(&self) -> Option<Percentiles> {
        let within = |hundredths: u64| {
            let rank = (self.total * hundredths).div_ceil(100);
            let mut seen = 0;
            let mut counts = (0..).zip(&self.counts);
            let found = counts.find(|(_, count)| {
                seen += **count;
                seen >= rank
            });
            found.map_or(self.worst, |(index, _)| upper(index).min(self.worst))
        };
        (self.total > 0).then(|| Percentiles {
            p50: within(50),
            p99: within(99),
            worst: self.worst,
        })
    }
}

fn bucket(ms: u64) -> u64 {
    if ms < STEPS {
        return ms;
    }
    let power = u64::from(ms.ilog2()) - u64::from(STEPS.ilog2());
    (power + 1) * STEPS + (ms >> power) - STEPS
}

/// Returns the longest duration that a bucket holds.
fn upper(bucket: u64) -> u64 {
    if bucket < STEPS {
        return bucket;
    }
    let power = bucket / STEPS - 1;
    ((bucket % STEPS + STEPS + 1) << power) - 1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn percentiles_match_the_samples() {
        assert_eq!(Latency::default().percentiles(), None);
        let mut latency = Latency::default();
        (1..=10).for_each(|ms| latency.took(ms));
        assert_eq!(latency.percentiles(), Some(Percentiles { p50: 5, p99: 10, worst: 10 }));
        let mut others = Latency::default();
        (0..990).for_each(|_| others.took(3));
        latency.add(&others);
        latency.took(60_000);
        assert_eq!(latency.percentiles(), Some(Percentiles { p50: 3, p99: 3, worst: 60_000 }));
    }

    proptest! {
        #[test]
        fn durations_are_accurate_to_a_sixteenth(ms in 0_u64..1 << 40) {
            let reported = upper(bucket(ms));
            prop_assert!(ms <= reported && reported - ms <= ms / STEPS, "{ms}: {reported}");
        }
    }

    #[test]
    fn the_longest_stretch_counts() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut stretch = Period::default();
        for (from, to) in [(0, 5), (10, 30), (40, 50), (60, 60)] {
            stretch.keep_longer(at(from), at(to));
        }
        assert_eq!(stretch, Period { from: at(10), to: at(30) });
    }
}
