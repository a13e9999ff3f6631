//! Finds the point of a run at which its failure became inevitable.

use std::cmp::Reverse;

use indicatif::ProgressBar;

use crate::command::budget::Budget;
use crate::command::cli::Seeds;
use crate::command::execute;
use crate::command::fork::run_branches;
use crate::run::{Finding, Line, Moment, Run, SuppressedFaults};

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
        story: &[Line],
        threads: usize,
        budget: Budget,
        bar: &ProgressBar,
    ) -> Option<Curve> {
        let moments = std::iter::once(Moment::START).chain(story.iter().map(|line| line.at));
        let mut moments: Vec<Moment> = moments.collect();
        moments.dedup();
        let most = usize::try_from(EVENTS / BRANCHES / finding.event.max(1)).unwrap_or(0).max(3);
        let strikes = |at: &Moment| story.iter().any(|line| line.at == *at && line.fault.is_some());
        moments.sort_by_key(|at| Reverse((*at == Moment::START, strikes(at), *at)));
        moments.truncate(most);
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
            let which = Seeds { first: 0, end: BRANCHES };
            let reports =
                run_branches(&run.clone().spared(SuppressedFaults::Rest), which, threads, bar);
            // After Ctrl-C, some branches are missing.
            let is_whole = u64::try_from(reports.len()) == Ok(BRANCHES);
            is_whole.then(|| {
                (
                    at,
                    reports
                        .iter()
                        .map(|(_, it)| u64::from(!it.findings.iter().any(|it| it.is_like(finding))))
                        .sum(),
                )
            })
        });
        Some(Curve { points: points.collect::<Option<_>>()? })
    }

    /// Returns the first point from which at least seven in eight branches always fail.
    pub fn turn(&self) -> Option<usize> {
        let last_good = self.points.iter().rposition(|(_, held)| held * 8 > BRANCHES);
        Some(last_good.map_or(0, |at| at + 1)).filter(|turn| *turn < self.points.len())
    }
}
