//! Repeats a failure in an image with a stop signal for every process, or with lasting files.

use super::has_result;
use crate::baseline::Baseline;
use crate::diagnosis::{Cause, container_fact};
use crate::results::Finding;
use crate::search::{Search, SearchError};
use crate::trial::Finished;
use crate::verdict::judge;

/// One trial may pass by chance.
const MIN_RERUNS: usize = 2;

impl Search<'_> {
    pub(in crate::search) fn find_container_cause(
        &self,
        baseline: &Baseline,
        finding: &mut Finding,
    ) -> Result<(), SearchError> {
        let Finding { diagnosis, trial, faults, reruns, .. } = finding;
        if reruns.reproduced == 0 || reruns.reproduced < reruns.count {
            return Ok(());
        }
        let times = self.reruns().max(MIN_RERUNS);
        let passes = |rerun: &Finished| {
            let judgment = judge(baseline, &rerun.history, 0, rerun.settled);
            has_result(rerun, faults) && judgment.violations(&baseline.scope.claims).is_empty()
        };
        for &cause in Cause::OF_CONTAINERS {
            if container_fact(cause, trial).is_none() {
                continue;
            }
            let mut test = self.context.test.clone();
            test.ruled_out = Some(cause);
            let activity = format!("testing for the cause {}", cause.id());
            let trials = self
                .with_test(&test, |search| search.repeat(baseline, faults, 0..times, &activity))?;
            if trials.len() == times && trials.iter().all(passes) {
                diagnosis.narrow_to(cause, trial);
                break;
            }
        }
        Ok(())
    }
}
