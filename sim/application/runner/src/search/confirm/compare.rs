//! Reruns the faults of a finding with one condition changed, and compares the results.

use super::rerun::has_result;
use super::{RERUNS, has_long, time_limit};
use crate::baseline::Baseline;
use crate::clock::ClockKind;
use crate::diagnosis::{Cause, container_fact};
use crate::results::Finding;
use crate::search::{Fallback, Search, SearchError};
use crate::spec::Inspection;
use crate::trial::{Context, Finished};
use crate::verdict::judge;

/// One trial may pass by chance.
const MIN_RERUNS_FOR_CAUSE: usize = 2;

/// The condition in which reruns differ from the test.
pub(super) enum Change {
    RealClock,
    /// A stop signal for every process of an image, or lasting files.
    RuleOut(Cause),
    Inspect(Inspection),
}

#[derive(PartialEq, Eq)]
enum Comparison {
    /// A rerun had the same violation.
    Fails,
    /// Every rerun had a result, and no violation of any kind.
    Passes,
    Unclear,
    /// Not even the first rerun ended in time.
    OutOfTime,
}

impl Search<'_> {
    pub(super) fn with_change<T>(&self, change: Change, work: impl FnOnce(&Search<'_>) -> T) -> T {
        let mut test = self.context.test.clone();
        let mut clock = self.context.clock;
        match change {
            Change::RealClock => clock = ClockKind::Real,
            Change::RuleOut(cause) => test.ruled_out = Some(cause),
            Change::Inspect(inspection) => test.inspection = Some(inspection),
        }
        work(&Search { context: &Context { test: &test, clock, ..*self.context }, ..*self })
    }

    /// Runs one rerun first, because the others are unnecessary if it fails.
    fn compare_reruns(
        &self,
        baseline: &Baseline,
        Finding { faults, diagnosis, .. }: &Finding,
        times: usize,
        activity: &str,
    ) -> Result<Comparison, SearchError> {
        let mut passed = 0;
        for indexes in [0..1, 1..times] {
            let is_first = indexes.start == 0;
            let trials = self.repeat(baseline, faults, indexes, activity)?;
            if is_first && trials.is_empty() {
                return Ok(Comparison::OutOfTime);
            }
            if self.evaluate(baseline, faults, &trials, diagnosis.violation).reruns.reproduced > 0 {
                return Ok(Comparison::Fails);
            }
            let passes = |trial: &&Finished| {
                let judgment = judge(baseline, &trial.history, 0, trial.settled);
                has_result(trial, faults) && judgment.violations(&baseline.scope.claims).is_empty()
            };
            passed += trials.iter().filter(passes).count();
        }
        Ok(if passed == times { Comparison::Passes } else { Comparison::Unclear })
    }

    /// Fails if a finding may be due to a key or a lease that had not expired in an outside server.
    pub(in crate::search) fn compare_with_real_clock(
        &self,
        baseline: &Baseline,
        finding: &Finding,
    ) -> Result<(), SearchError> {
        let is_simulated_by_default =
            self.context.clock.is_simulated() && self.context.test.spec.clock.is_none();
        // Long faults would take too long with the real clock.
        let can_compare = finding.trial.history.has_outside_server && !has_long(&finding.faults);
        if !is_simulated_by_default || !can_compare {
            return Ok(());
        }
        let limited = self.limited_to(time_limit(ClockKind::Real, &finding.faults));
        let comparison = limited.with_change(Change::RealClock, |search| {
            search.compare_reruns(baseline, finding, RERUNS, "confirming with the real clock")
        })?;
        match comparison {
            _ if (self.console.is_interrupted)() => {}
            Comparison::Fails => {}
            Comparison::OutOfTime => (self.console.line)(
                "warning: the load takes too long to confirm the failure with the real clock; to \
                 try that, replay it with --clock real",
            ),
            Comparison::Passes | Comparison::Unclear => return Err(Fallback::NotRepeated.into()),
        }
        Ok(())
    }

    /// Names a cause in the container if every rerun fails with it, and none without it.
    pub(in crate::search) fn find_container_cause(
        &self,
        baseline: &Baseline,
        finding: &mut Finding,
    ) -> Result<(), SearchError> {
        if finding.reruns.reproduced == 0 || finding.reruns.reproduced < finding.reruns.count {
            return Ok(());
        }
        let times = self.reruns().max(MIN_RERUNS_FOR_CAUSE);
        for &cause in Cause::OF_CONTAINERS {
            if container_fact(cause, &finding.trial).is_none() {
                continue;
            }
            let activity = format!("testing for the cause {}", cause.id());
            let comparison = self.with_change(Change::RuleOut(cause), |search| {
                search.compare_reruns(baseline, finding, times, &activity)
            })?;
            if comparison == Comparison::Passes {
                finding.diagnosis.narrow_to(cause, &finding.trial);
                break;
            }
        }
        Ok(())
    }
}
