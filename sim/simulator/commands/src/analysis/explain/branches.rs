//! Finds the point of a run at which its failure became inevitable.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Mutex;

use crate::analysis::budget::Budget;
use crate::analysis::progress::{ProgressBar, is_interrupted};
use crate::analysis::{execute, parallel};
use crate::run::{Finding, Line, Moment, Report, Run, SuppressedFaults};
use crate::world::Seed;

/// The number of branches forked at each point.
pub const BRANCHES: u64 = 16;
/// The approximate number of events to spend on all branches.
const EVENTS: u64 = 2_000_000;

/// The number of branches that avoid the failure at each fork point. Branches have different delays
/// and no further faults: a shrunk script fails with any delays, so with its faults every branch
/// would fail from the start.
pub struct Curve {
    pub points: Vec<(Moment, u64)>,
}

impl Curve {
    /// Forks the run at its start and at each line of its timeline. A long run is forked at fewer
    /// points. Returns `None` if `budget` or Ctrl-C leaves a point untested.
    pub fn of(
        mut run: Run,
        finding: &Finding,
        timeline: &[Line],
        threads: usize,
        budget: Budget,
        bar: &ProgressBar,
    ) -> Option<Curve> {
        let moments = std::iter::once(Moment::START).chain(timeline.iter().map(|line| line.at));
        let mut moments: Vec<Moment> = moments.collect();
        moments.dedup();
        let max = usize::try_from(EVENTS / BRANCHES / finding.event.max(1)).unwrap_or(0).max(3);
        let has_fault =
            |at: &Moment| timeline.iter().any(|line| line.at == *at && line.fault.is_some());
        moments.sort_by_key(|at| Reverse((*at == Moment::START, has_fault(at), *at)));
        moments.truncate(max);
        moments.sort_unstable();
        bar.set_length(BRANCHES * u64::try_from(moments.len()).expect("the count fits u64"));
        let points = moments.into_iter().map(|at| {
            if budget.is_spent() {
                return None;
            }
            let reached = execute::caught(|| while Moment::of(&run.world) < at && run.step() {});
            if reached.is_err() {
                return Some((at, 0));
            }
            let fork = run.clone().spared(SuppressedFaults::Rest);
            let reports = run_branches(&fork, 0..BRANCHES, threads, bar);
            // After Ctrl-C, some branches are missing.
            let is_whole = u64::try_from(reports.len()) == Ok(BRANCHES);
            let fails = |report: &Report| report.findings.iter().any(|it| it.is_like(finding));
            let avoided: u64 = reports.iter().map(|(_, report)| u64::from(!fails(report))).sum();
            is_whole.then_some((at, avoided))
        });
        Some(Curve { points: points.collect::<Option<_>>()? })
    }

    /// Returns the first point from which at least seven in eight branches always fail.
    pub fn turning_point(&self) -> Option<usize> {
        let last_good = self.points.iter().rposition(|(_, held)| held * 8 > BRANCHES);
        Some(last_good.map_or(0, |at| at + 1)).filter(|turn| *turn < self.points.len())
    }
}

/// Runs the selected branches to the end, each with different network and disk delays.
pub fn run_branches(
    run: &Run,
    indexes: Range<u64>,
    threads: usize,
    bar: &ProgressBar,
) -> Vec<(u64, Report)> {
    // `Run` is `Send` but not `Sync`.
    let run = Mutex::new(run.clone());
    let attempt = |at: usize| {
        let branch = indexes.start + u64::try_from(at).expect("a count fits");
        let mut fork = run.lock().expect("the lock is not poisoned").clone();
        fork.world.part_ways(Seed(branch));
        fork.world.skip_digest();
        let report = execute::finish_while(fork, |_| !is_interrupted())?;
        bar.inc(1);
        Some((branch, report))
    };
    let count = usize::try_from(indexes.end - indexes.start).unwrap_or(usize::MAX);
    parallel::until(threads, count, attempt, Option::is_none).into_iter().flatten().collect()
}
