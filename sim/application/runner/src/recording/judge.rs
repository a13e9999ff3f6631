//! Derives the results of a test from its recorded trials.

use super::search::{Confirmation, RoundId};
use super::{Problem, Recording};
use crate::baseline::Baseline;
use crate::conclusion::Undecided;
use crate::coverage::{Example, Status};
use crate::diagnosis::Cause;
use crate::fault_free;
use crate::report::Outcome;
use crate::results::{Accounting, Finding, Reruns, Results, Suspect};
use crate::search::{Skipped, thread_race};
use crate::trial::{Finished, Miss};
use crate::undecided::ReasonId;

/// Changes a trial before it is judged, as the property tests do.
pub type Edit<'a> = &'a dyn Fn(Option<&Baseline>, &mut Finished);

struct Judge<'a> {
    recording: &'a Recording,
    edit: Edit<'a>,
    skipped: Vec<Cause>,
    baseline: Option<Baseline>,
}

impl Judge<'_> {
    fn trial(&self, id: usize) -> Result<Finished, Problem> {
        let recorded = self.recording.trials.get(&id).ok_or(Problem::Incomplete)?;
        let source = self.recording.search.source.as_ref();
        if let Some(baseline) =
            self.baseline.as_ref().filter(|_| source.is_some_and(|source| source.runs[1] == id))
        {
            return Ok(recorded.with_history(baseline.history.clone()));
        }
        let baseline = self.baseline.as_ref().filter(|_| !recorded.rounds.is_empty());
        let lineage = baseline.map(|baseline| baseline.history.lineage().for_trial());
        let mut trial =
            recorded.with_history(recorded.history.history(lineage.unwrap_or_default())?);
        let inputs = trial.history.inputs().len();
        if trial.settled > inputs || trial.rounds.iter().any(|round| round.inputs.end > inputs) {
            return Err(Problem::Incomplete);
        }
        (self.edit)(baseline, &mut trial);
        Ok(trial)
    }

    fn example(&self, id: Option<RoundId>) -> Result<Option<Example>, Problem> {
        let Some(RoundId { trial, round }) = id else { return Ok(None) };
        Ok(Some(Example { trial: self.trial(trial)?, round }))
    }

    /// Finds a violation in the runs without faults, or else derives the baseline.
    fn judge_normal_runs(&mut self, results: &mut Results) -> Result<(), Problem> {
        let search = &self.recording.search;
        let runs: Vec<Finished> =
            search.normal_runs.iter().map(|id| self.trial(*id)).collect::<Result<_, _>>()?;
        let mut failure = fault_free::find(&runs, &search.scope);
        if search.source.is_none() {
            failure = failure.or_else(|| fault_free::random_loss(&runs, &search.scope));
        }
        if let Some(failure) =
            failure.filter(|failure| !failure.diagnosis.is_skipped_by(&self.skipped))
        {
            let recorded = search.confirmations.first();
            let found_after = recorded.map_or(search.time, |first| first.found_after);
            let code = recorded.map(|first| first.code.clone()).unwrap_or_default();
            let finding = Finding::without_faults(failure, &runs, found_after);
            results.findings.push(Finding { code, ..finding });
        } else if let Some(source) = &search.source {
            let [one, other] = source.runs.map(|id| {
                runs.iter().find(|run| {
                    run.id == id && (1..=run.history.inputs().len()).contains(&source.count)
                })
            });
            let histories = [
                &one.ok_or(Problem::Incomplete)?.history,
                &other.ok_or(Problem::Incomplete)?.history,
            ];
            self.baseline =
                Baseline::with_scope(histories, source.count, source.scope.clone()).ok();
            self.baseline.iter_mut().for_each(|baseline| source.add_servers_to(baseline));
            results.has_fixed_check = fault_free::expects_fixed_inputs(&runs);
            results.first_failure = results
                .first_failure
                .take()
                .or_else(|| fault_free::unexplained_failure(&runs, &search.scope));
        }
        Ok(())
    }

    fn accounting<'b>(&'b self, baseline: &'b Baseline) -> Accounting<'b> {
        let search = &self.recording.search;
        let accepted = &search.settings.accepted;
        Accounting { baseline, accepted, skipped: &self.skipped, elapsed: search.time }
    }

    fn count_trials(&self, baseline: &Baseline, results: &mut Results) -> Result<(), Problem> {
        let search = &self.recording.search;
        let plan = search.plan.as_deref().unwrap_or_default();
        let mut coverage = std::mem::take(&mut results.coverage);
        coverage.entries = plan.to_vec();
        for id in &search.counted {
            self.accounting(baseline).judge(&self.trial(*id)?).count(results, &mut coverage);
        }
        results.coverage = coverage;
        // Only the search knows why it did not try a case again, or dismissed its failure.
        for (entry, recorded) in results.coverage.entries.iter_mut().zip(plan) {
            let is_dismissed = entry.status == Status::Violated
                && recorded.status == Status::Missed(Miss::Unjudged);
            if is_dismissed || !(entry.status.is_covered() || recorded.status.is_covered()) {
                entry.clone_from(recorded);
            }
        }
        Ok(())
    }

    /// Returns the finding, unless none of its trials has the violation any more.
    fn confirm(
        &self,
        baseline: &Baseline,
        confirmation: &Confirmation,
    ) -> Result<Option<Finding>, Problem> {
        let Confirmation {
            violation,
            shown,
            evidence,
            faults,
            reruns,
            found_after,
            waited,
            threads,
            code,
            container_cause,
        } = confirmation.clone();
        let mut failures = Vec::new();
        for id in &evidence {
            let trial = self.trial(*id)?;
            let mut found = self.accounting(baseline).judge(&trial).suspects.into_iter();
            failures.extend(found.find(|suspect| suspect.diagnosis.violation == violation));
        }
        let reruns = Reruns { reproduced: reruns.reproduced.min(failures.len()), ..reruns };
        let mut failure =
            failures.into_iter().min_by_key(|failure| failure.example.trial.id != shown);
        if let Some(Suspect { diagnosis, example, .. }) = &mut failure {
            thread_race::withdraw_cause(diagnosis, &example.trial);
            if let Some(cause) = container_cause {
                diagnosis.narrow_to(cause, &example.trial);
            }
        }
        Ok(failure.map(|Suspect { diagnosis, example, measurement, .. }| Finding {
            diagnosis,
            trial: example.trial,
            faults,
            reruns,
            evidence,
            found_after,
            waited,
            measurement,
            threads,
            code,
        }))
    }

    fn results(mut self) -> Result<Results, Problem> {
        let search = self.recording.search.clone();
        let mut results = Results {
            has_plan: search.plan.is_some(),
            resumed: search.resumed,
            doubts: search.doubts,
            first_failure: search.first_failure,
            shared_files: search.shared_files,
            is_interrupted: search.is_interrupted,
            clock: search.clock,
            fallback: search.fallback,
            times: search.times,
            topics: search.topics,
            reached: search.reached,
            changed: search.changed,
            ..Results::default()
        };
        results.coverage.omitted = search.omitted;
        results.coverage.is_quick = search.settings.quick.is_some();
        self.judge_normal_runs(&mut results)?;
        results.sample = self.example(search.sample)?;
        for obstacle in search.obstacles {
            let example = self.example(obstacle.example)?;
            results.undecided.push(Undecided {
                reason: obstacle.reason,
                example,
                faults: obstacle.faults,
                hints: obstacle.hints,
            });
        }
        if let Some(baseline) = &self.baseline {
            self.count_trials(baseline, &mut results)?;
            for confirmation in &search.confirmations {
                results.findings.extend(self.confirm(baseline, confirmation)?);
            }
        }
        let has_ended_early = self.baseline.is_none() || !search.confirmations.is_empty();
        if has_ended_early && results.findings.is_empty() && results.undecided.is_empty() {
            let reason = "this version judges the recorded trials differently; run the test again";
            results.undecided.push(Undecided::new(ReasonId::JudgedDifferently.with(reason)));
        }
        Ok(Results { baseline: self.baseline, ..results })
    }
}

impl Recording {
    pub(super) fn results(&self, edit: Edit<'_>) -> Result<Results, Problem> {
        let skipped = Skipped::parse(&self.search.settings.skip).unwrap_or_default().causes;
        Judge { recording: self, edit, skipped, baseline: None }.results()
    }

    pub(super) fn judge(&self, edit: Edit<'_>) -> Result<Outcome, Problem> {
        let search = &self.search;
        let outcome =
            Outcome::new(&search.settings, self.results(edit)?, search.is_replay, search.time);
        let mut outcome = outcome.expect("only the recording of a cluster can fail to load");
        outcome.rows.search.extend(self.ending.kafka.clone().map(|cluster| ("kafka", cluster)));
        let mut further = std::mem::take(&mut outcome.further);
        for (result, files) in
            [&mut outcome].into_iter().chain(&mut further).zip(&self.ending.files)
        {
            if let Some(files) = files {
                result.set_files(&files.replay, files.log.as_deref());
            }
        }
        outcome.further = further;
        Ok(outcome)
    }
}
