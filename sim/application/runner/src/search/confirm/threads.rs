//! Repeats a hang to dump the application's threads. That ends most processes, so it needs a trial
//! of its own.

use seedlog_judge::trial::Runtime;

use super::compare::Change;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::code::Threads;
use crate::diagnosis::Cause;
use crate::results::Finding;
use crate::search::{Search, SearchError};
use crate::spec::Inspection;
use crate::trial::Note;
use crate::verdict::Violation;

impl Search<'_> {
    pub(in crate::search) fn dump_threads(
        &self,
        baseline: &Baseline,
        finding: &mut Finding,
    ) -> Result<(), SearchError> {
        let Finding { diagnosis, trial, reruns, .. } = finding;
        let Some(hang) = &trial.history.hang else { return Ok(()) };
        if diagnosis.violation != Violation::Claim(Kind::Stuck)
            || diagnosis.cause != Cause::Hang
            || reruns.reproduced == 0
            || !trial.history.clock.is_simulated()
            || trial.observations.runtimes.values().flatten().all(|it| *it == Runtime::Node)
        {
            return Ok(());
        }
        let rerun = self.with_change(Change::Inspect(Inspection::Hang), |search| {
            search.run_again(baseline, trial, "taking a thread dump")
        })?;
        if let Some(rerun) = rerun {
            finding.threads = Threads::read(&rerun);
            trial.log.extend(Threads::dump_of(&rerun).into_iter().map(|note| Note {
                at: hang.at,
                process: format!("{} in a rerun", note.process).into(),
                ..note
            }));
        }
        Ok(())
    }
}
