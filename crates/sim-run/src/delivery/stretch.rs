//! Time in which nothing went on, and how long things took.

use seedlog::time::{Duration, Instant};

/// The longest time in which a client waited without any progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stretch {
    pub from: Instant,
    pub to: Instant,
}

impl Stretch {
    #[must_use]
    pub fn length(self) -> Duration {
        self.to.since(self.from)
    }

    /// Nothing went on from then until now.
    pub fn waited(&mut self, from: Instant, now: Instant) {
        if from < now && now.since(from) > self.length() {
            *self = Stretch { from, to: now };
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

/// Steps between one power of two and the next.
const STEPS: u64 = 16;

/// Milliseconds within which half of all, 99 of 100, and all were done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Percentiles {
    pub p50: u64,
    pub p99: u64,
    pub worst: u64,
}

impl Latency {
    pub fn took(&mut self, ms: u64) {
        let index = usize::try_from(place(ms)).expect("a few hundred places");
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

    /// None if nothing was measured.
    #[must_use]
    pub fn percentiles(&self) -> Option<Percentiles> {
        let within = |hundredths: u64| {
            let due = (self.total * hundredths).div_ceil(100);
            let mut seen = 0;
            let mut counts = (0..).zip(&self.counts);
            let found = counts.find(|(_, count)| {
                seen += **count;
                seen >= due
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

fn place(ms: u64) -> u64 {
    if ms < STEPS {
        return ms;
    }
    let power = u64::from(ms.ilog2()) - u64::from(STEPS.ilog2());
    (power + 1) * STEPS + (ms >> power) - STEPS
}

/// The longest duration that is counted in this place.
fn upper(place: u64) -> u64 {
    if place < STEPS {
        return place;
    }
    let power = place / STEPS - 1;
    ((place % STEPS + STEPS + 1) << power) - 1
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn percentiles_are_those_of_what_was_measured() {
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
        fn a_time_is_told_to_within_a_sixteenth(ms in 0_u64..1 << 40) {
            let told = upper(place(ms));
            prop_assert!(ms <= told && told - ms <= ms / STEPS, "{ms} is told as {told}");
        }
    }

    #[test]
    fn the_longest_stretch_counts() {
        let at = |ms| Instant::ZERO + Duration::from_millis(ms);
        let mut stretch = Stretch::default();
        for (from, to) in [(0, 5), (10, 30), (40, 50), (60, 60)] {
            stretch.waited(at(from), at(to));
        }
        assert_eq!(stretch, Stretch { from: at(10), to: at(30) });
    }
}
