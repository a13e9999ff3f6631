//! Counts the faults that a search has tested, and estimates the time that it still needs.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use seedlog_run::delivery::{counted, thousands};

use super::budget::real_time;
use crate::baseline::Baseline;
use crate::coverage::{Coverage, Extent, Status};
use crate::report::number;

/// Until cases of about this cost have ended, the estimate relies more on the plan than on them.
const FIRST_COST: Duration = Duration::from_secs(20);

pub struct Progress {
    started: Instant,
    /// The speed of the clock while the application waits.
    speed: u32,
    jobs: u32,
    /// The expected real time of each entry.
    costs: Vec<Duration>,
    /// The entries whose round has ended in a trial that still runs.
    pub ended: BTreeSet<usize>,
}

/// The entries that have run, and those that the search still has to run.
#[derive(Default)]
struct Work {
    tested: usize,
    planned: usize,
    chains: usize,
    spent: Duration,
    required: Duration,
}

fn describe_time(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..90 => format!("{} s", seconds.next_multiple_of(5).max(5)),
        seconds => format!("{} minutes", (seconds + 30) / 60),
    }
}

impl Progress {
    pub fn new(speed: u32, jobs: usize) -> Progress {
        Progress {
            started: Instant::now(),
            speed,
            jobs: jobs.try_into().unwrap_or(u32::MAX),
            costs: Vec::new(),
            ended: BTreeSet::new(),
        }
    }

    fn work(&self, coverage: &Coverage, extent: Extent) -> Work {
        let mut work = Work::default();
        for (id, (entry, cost)) in coverage.entries.iter().zip(&self.costs).enumerate() {
            let has_run = entry.status != Status::Waiting
                && (entry.status != Status::Running || self.ended.contains(&id));
            if has_run {
                work.spent += *cost;
            } else if entry.case.is_essential || extent == Extent::Plan {
                work.required += *cost;
            }
            if entry.is_chain {
                work.chains += usize::from(has_run);
            } else if entry.case.is_essential || extent != Extent::Essential {
                work.planned += 1;
                work.tested += usize::from(has_run);
            }
        }
        work
    }

    /// Scales the expected time of the required entries by how long the others have really taken.
    fn required_time(&self, work: &Work, elapsed: Duration) -> Duration {
        let real = (elapsed + FIRST_COST / self.jobs).as_millis();
        let millis = work.required.as_millis() * real / (work.spent + FIRST_COST).as_millis();
        Duration::from_millis(millis.try_into().unwrap_or(u64::MAX))
    }

    /// Returns the line of progress. Only an unlimited search goes on until `soft_deadline`.
    pub fn describe(
        &mut self,
        baseline: &Baseline,
        coverage: &Coverage,
        extent: Extent,
        soft_deadline: Instant,
        deadline: Instant,
    ) -> String {
        for entry in &coverage.entries[self.costs.len()..] {
            self.costs.push(real_time(baseline, &entry.case, self.speed));
        }
        let work = self.work(coverage, extent);
        let now = Instant::now();
        let mut left = self.required_time(&work, now - self.started).min(deadline - now);
        if extent == Extent::Unlimited {
            left = left.max(soft_deadline - now);
        }
        let mut text = format!(
            "tested {} of {}",
            thousands(number(work.tested)),
            counted(number(work.planned), "fault")
        );
        if work.chains > 0 {
            text += &format!(" and {}", counted(number(work.chains), "chain"));
        }
        format!("{text}; about {} left", describe_time(left))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_follows_the_speed_of_the_finished_cases() {
        let seconds = Duration::from_secs;
        let progress = Progress::new(1, 2);
        let estimate = |spent, elapsed| {
            let work = Work { spent: seconds(spent), required: seconds(200), ..Work::default() };
            progress.required_time(&work, seconds(elapsed)).as_secs()
        };
        assert_eq!(estimate(0, 0), 100);
        assert_eq!(estimate(180, 90), 100);
        assert_eq!(estimate(180, 390), 400);
    }
}
