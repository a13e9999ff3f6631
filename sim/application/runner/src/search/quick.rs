//! Orders the plan of a quick search by the lines that have changed, and says which of them ran.

use seedlog_lines::Place;
use seedlog_run::delivery::counted;

use super::{Search, SearchError};
use crate::baseline::Baseline;
use crate::plan::Plan;
use crate::report::number;
use crate::results::{ChangedCode, Results};

impl Search<'_> {
    /// In a quick search, moves the essential cases at changed code to the start of the plan.
    pub(super) fn order_by_changes(
        &self,
        baseline: &Baseline,
        plan: &mut Plan,
        results: &mut Results,
    ) -> Result<(), SearchError> {
        let test = self.context.test;
        let Some(changes) = test.quick.as_ref().map(|quick| &quick.changes) else { return Ok(()) };
        let mut requests = Vec::new();
        if let Some(normal) = results.sample.as_ref().map(|example| &example.trial)
            && let Some(first_input) = normal.history.inputs().first()
        {
            for (process, lines) in &normal.observations.lines {
                let program = test.sources.loaded_files(lines);
                for file in lines.files.keys() {
                    // A removal changes the function of the line before it.
                    let hunks = changes.hunks_in(file)?.into_iter();
                    let changed = hunks.flat_map(|hunk| hunk.start..hunk.end.max(hunk.start + 1));
                    for time in program.first_runs(file, changed, lines, first_input.written) {
                        requests.extend(normal.history.requests_during(process, &time));
                    }
                }
            }
        }
        let cases = plan.order_for_quick_search(baseline, &requests);
        results.changed = Some(ChangedCode { cases, ..ChangedCode::default() });
        (self.console.line)(&format!(
            "quick search: {} with --seed {}, beginning with {} at changed code",
            humantime::format_duration(test.budget),
            self.scope().seed,
            counted(number(cases), "essential fault")
        ));
        Ok(())
    }

    /// Adds the changed lines that any trial has run, and the others.
    pub(super) fn add_changed_lines(&self, results: &mut Results) -> Result<(), SearchError> {
        let (Some(quick), Some(changed)) = (&self.context.test.quick, &mut results.changed) else {
            return Ok(());
        };
        for (file, probes) in &results.lines.files {
            for hunk in quick.changes.hunks_in(file)? {
                for (line, run) in probes.lines.0.range(hunk) {
                    match run {
                        Some(_) => changed.ran += 1,
                        None => changed.not_run.push(Place { file: file.clone(), line: *line }),
                    }
                }
            }
        }
        Ok(())
    }
}
