//! Runs the faults of a replay file. It is a regression test, so it must not hold by luck.

use seedlog_run::delivery::counted;

use super::{CONFIRMING, Doubtful, Planned, finding, has_result, rounds_of};
use crate::baseline::Baseline;
use crate::conclusion::Undecided;
use crate::coverage::{Coverage, Example};
use crate::extra_success::ExtraSuccess;
use crate::fault::{Fault, describe_all};
use crate::inventory::Inventory;
use crate::plan::{Plan, Scope, Shard, at_corresponding_calls, in_transaction, states_at_kill};
use crate::report::number;
use crate::results::{Finding, Results};
use crate::search::kafka::PAUSE_CAVEAT;
use crate::search::{Search, SearchError};
use crate::trial::{End, Finished};
use crate::undecided::ReasonId;
use crate::verdict::Violation;

const REPLAYING: &str = "replaying the faults";

/// The trials of one list of faults.
struct Series {
    faults: Vec<Fault>,
    trials: Vec<Finished>,
}

impl Series {
    fn decided(&self) -> Option<&Finished> {
        self.trials.iter().find(|trial| has_result(trial, &self.faults))
    }

    fn has_always_missed(&self) -> bool {
        self.trials.iter().all(|trial| trial.rounds.iter().any(|round| round.miss.is_some()))
    }

    /// Returns whether a lone kill has met its harmful state in every trial.
    fn has_met_state(&self, baseline: &Baseline) -> bool {
        let [Fault { state: Some(state), .. }] = &self.faults[..] else { return false };
        self.trials.iter().all(|Finished { history, .. }| {
            states_at_kill(baseline, history, 0..history.inputs().len()).contains(state)
        })
    }

    fn undecided(&self) -> Option<Undecided> {
        let trial = self.trials.first().filter(|_| self.decided().is_none())?;
        let reason = match (&trial.end, trial.rounds.iter().find_map(|round| round.miss)) {
            (End::Stalled(reason), _) => reason.clone(),
            (End::Aborted(progress), _) => ReasonId::OutOfTime.with(progress),
            (End::Settled, Some(miss)) => miss.id().with(format!(
                "a fault had no effect: {}; search again without --replay",
                miss.text()
            )),
            (End::Settled, None) => {
                ReasonId::ReplayIncomplete.with("one trial could not run all rounds of the file")
            }
        };
        Some(Undecided { example: Some(last_round(trial)), ..Undecided::new(reason) })
    }
}

fn last_round(trial: &Finished) -> Example {
    Example { trial: trial.clone(), round: trial.rounds.len() - 1 }
}

impl Search<'_> {
    pub(in crate::search) fn replay(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        results: &mut Results,
    ) -> Result<(), SearchError> {
        let recorded = self.run_recorded(baseline, faults)?;
        let is_recorded_trial =
            recorded.as_ref().is_some_and(|trial| self.compare_with_record(trial));
        let mut all = Vec::from_iter(
            recorded.map(|trial| Series { faults: faults.to_vec(), trials: vec![trial] }),
        );
        let has_failed = all.iter().any(|series| self.violation(baseline, series).is_some());
        if !has_failed && !self.context.test.spec.exact {
            // A changed application need not send the requests of that trial.
            all.retain(|series| !self.is_in_vain(baseline, series));
            all.iter_mut().for_each(|series| series.faults = series.trials[0].planned_faults());
            all.splice(..0, self.run_other_seeds(baseline, faults)?);
        }
        for series in &all {
            if let Some(mut finding) =
                self.finding_in(baseline, series, has_failed && is_recorded_trial)?
            {
                self.dump_threads(baseline, &mut finding)?;
                results.findings.push(finding);
                break;
            }
        }
        self.count_trials(baseline, &all, results);
        if let Some(Finding { diagnosis, trial, faults, .. }) = results.findings.first() {
            if let Some(failure) = Doubtful::of(baseline, diagnosis, trial, faults)
                && let Some(limit) = self.find_input_limit(baseline, &failure)?
            {
                results.findings.clear();
                results.undecided.push(limit.undecided);
            }
            return Ok(());
        }
        if self.context.kafka.is_some() && faults.iter().any(|fault| fault.action.is_pause()) {
            results.coverage.omitted.push(PAUSE_CAVEAT.into());
        }
        if let Some(trial) = all.iter().find_map(Series::decided) {
            results.sample = Some(last_round(trial));
        }
        // A violation that the user has skipped may well end its trial early.
        let mut unexplained = all.iter().filter(|series| !self.is_tolerated(baseline, series));
        results.undecided.extend(unexplained.find_map(Series::undecided));
        if self.context.test.spec.exact && !is_recorded_trial {
            let reason = "the trial differs from the recorded one, and has no failure; to check a \
                          fix, replay without --exact";
            results.undecided.insert(0, Undecided::new(ReasonId::TrialDiffers.with(reason)));
        }
        Ok(())
    }

    /// Adds the reruns that a failure in a series still needs.
    fn finding_in(
        &self,
        baseline: &Baseline,
        series: &Series,
        is_recorded_trial: bool,
    ) -> Result<Option<Finding>, SearchError> {
        let Some(violation) = self.violation(baseline, series) else { return Ok(None) };
        let Series { faults, trials } = series;
        let options = &self.context.test.spec;
        let mut attempt = if options.exact
            || (is_recorded_trial && options.reruns.is_none())
            || trials.len() >= self.reruns()
        {
            self.evaluate(baseline, faults, trials, violation)
        } else {
            self.complete_attempt(baseline, faults, trials.clone(), violation, CONFIRMING)?
        };
        attempt.reruns.is_exact |= is_recorded_trial;
        Ok(Some(finding(attempt, self.started.elapsed())))
    }

    /// Runs the faults of the file with other seeds, and at nearby moments if they do no harm.
    fn run_other_seeds(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
    ) -> Result<Vec<Series>, SearchError> {
        let delayed = self.with_delayed_outputs(baseline, faults);
        let with_delays = self.run_nearby(baseline, &delayed)?;
        if with_delays.iter().any(|series| self.violation(baseline, series).is_some()) {
            (self.console.line)("the outputs are delayed, so that the kill can come before them");
            return Ok(with_delays);
        }
        let mut all = self.run_given(baseline, faults)?;
        if all
            .iter()
            .all(|series| series.decided().is_some() && self.violation(baseline, series).is_none())
        {
            let mut lists = self.nearby(baseline, &all, &delayed);
            // The first rerun has no long delays, so it may hide a race that a fix has left.
            if self.reruns() == 1 && self.context.clock.is_simulated() {
                lists.splice(..0, all.iter().map(|series| series.faults.clone()));
            }
            all.extend(self.run_nearby(baseline, &lists)?);
        }
        all.extend(with_delays);
        Ok(all)
    }

    fn whole_plan(&self, baseline: &Baseline) -> Plan {
        Plan::new(baseline, &Scope { shard: Shard::new(0, 1), ..self.scope() })
    }

    /// Returns the forms of a lone kill at an early commit that also delay the outputs. On the
    /// simulated clock, computing takes no time, so the outputs would usually come before the kill.
    fn with_delayed_outputs(&self, baseline: &Baseline, faults: &[Fault]) -> Vec<Vec<Fault>> {
        match faults {
            [kill] if kill.is_optional() && self.context.clock.is_simulated() => {
                self.whole_plan(baseline).with_delayed_writes(kill)
            }
            _ => Vec::new(),
        }
    }

    /// Runs the faults of the file, at the requests that the application sends today.
    fn run_given(&self, baseline: &Baseline, given: &[Fault]) -> Result<Vec<Series>, SearchError> {
        let faults: Vec<Fault> =
            given.iter().map(|fault| in_transaction(baseline, fault)).collect();
        if faults != given {
            (self.console.line)(&format!(
                "the application commits its offsets in transactions, so the faults are: {}",
                describe_all(&faults)
            ));
        }
        let mut all = self.with_existing_calls(baseline, faults)?;
        for series in &mut all {
            self.complete(baseline, series, REPLAYING)?;
            // A kill that waits for its state may let the last request pass.
            if series.faults.iter().any(|fault| fault.state.is_some())
                && self.is_in_vain(baseline, series)
            {
                series.faults.iter_mut().for_each(|fault| fault.state = None);
                series.trials =
                    self.repeat(baseline, &series.faults, 0..self.reruns(), REPLAYING)?;
            }
        }
        Ok(all)
    }

    /// Moves the faults at calls that the application no longer makes.
    fn with_existing_calls(
        &self,
        baseline: &Baseline,
        faults: Vec<Fault>,
    ) -> Result<Vec<Series>, SearchError> {
        let moved = at_corresponding_calls(baseline, &faults);
        if moved.is_empty() {
            return Ok(vec![Series { faults, trials: Vec::new() }]);
        }
        // The application may make the call only while it starts, or after another fault.
        let trials = self.repeat(baseline, &faults, 0..1, REPLAYING)?;
        let given = Series { faults, trials };
        if !self.is_in_vain(baseline, &given) {
            return Ok(vec![given]);
        }
        let changed = given.faults.iter().zip(&moved[0]).filter(|(old, new)| old != new);
        let absent: Vec<String> =
            changed.flat_map(|(old, _)| &old.call).map(ToString::to_string).collect();
        let descriptions: Vec<String> = moved.iter().map(|faults| describe_all(faults)).collect();
        (self.console.line)(&format!(
            "the application does not send {}, so the faults are: {}",
            absent.join(" or "),
            descriptions.join("; ")
        ));
        Ok(moved.into_iter().map(|faults| Series { faults, trials: Vec::new() }).collect())
    }

    /// Returns the faults at each nearby moment, unless they have met their harmful state or have
    /// been `tried`.
    fn nearby(
        &self,
        baseline: &Baseline,
        given: &[Series],
        tried: &[Vec<Fault>],
    ) -> Vec<Vec<Fault>> {
        let plan = self.whole_plan(baseline);
        let mut lists = Vec::new();
        for series in given.iter().filter(|series| !series.has_met_state(baseline)) {
            let mut nearby = plan.nearby(baseline, &series.faults);
            nearby.retain(|faults| !lists.contains(faults) && !tried.contains(faults));
            lists.extend(nearby);
        }
        if lists.is_empty() {
            return lists;
        }
        let reason = match &given[0].faults[..] {
            [Fault { state: Some(state), .. }] => format!("not every trial had {state}"),
            _ => "the faults did no harm".into(),
        };
        let moments = counted(number(lists.len()), "nearby moment");
        (self.console.line)(&format!("{reason}; trying {moments}"));
        lists
    }

    /// Runs each list of faults once.
    fn run_nearby(
        &self,
        baseline: &Baseline,
        lists: &[Vec<Fault>],
    ) -> Result<Vec<Series>, SearchError> {
        // Each has long delays, and a seed of its own.
        let planned = (0..).zip(lists).map(|(index, faults)| Planned {
            faults,
            conditions: self.conditions(2 * (self.reruns() + index) + 1),
        });
        let trials = self.run_each(baseline, &Vec::from_iter(planned), "trying nearby moments")?;
        let mut all = Vec::new();
        for trial in trials {
            let mut series =
                Series { faults: lists[trial.rounds[0].job.id].to_vec(), trials: vec![trial] };
            // Such a moment need not exist.
            if self.is_in_vain(baseline, &series) {
                continue;
            }
            if series.decided().is_none() {
                self.complete(baseline, &mut series, "trying nearby moments")?;
            }
            all.push(series);
        }
        Ok(all)
    }

    /// Runs the trials that a series lacks.
    fn complete(
        &self,
        baseline: &Baseline,
        series: &mut Series,
        activity: &str,
    ) -> Result<(), SearchError> {
        let indexes = series.trials.len()..self.reruns();
        series.trials.extend(self.repeat(baseline, &series.faults, indexes, activity)?);
        Ok(())
    }

    fn violation(&self, baseline: &Baseline, series: &Series) -> Option<Violation> {
        let suspects = series.trials.iter().flat_map(|trial| self.suspects_in(baseline, trial));
        suspects.map(|suspect| suspect.diagnosis.violation).min()
    }

    /// Returns whether every trial has a skipped violation, and only in its last round. The rounds
    /// after an earlier one would be untested.
    fn is_tolerated(&self, baseline: &Baseline, series: &Series) -> bool {
        let rounds = rounds_of(&series.faults, 0).len();
        series.trials.iter().all(|trial| {
            let tolerated = self.judge(baseline, trial).tolerated;
            tolerated.iter().any(|suspect| suspect.example.round + 1 == rounds)
        })
    }

    fn is_in_vain(&self, baseline: &Baseline, series: &Series) -> bool {
        let has_unknown_write = series.trials.iter().any(|trial| {
            Inventory::of_trial(baseline, &trial.history, trial.settled).unknown().next().is_some()
        });
        let has_extra_success = series
            .trials
            .iter()
            .any(|trial| !ExtraSuccess::all(baseline, &trial.history, 0..trial.settled).is_empty());
        series.has_always_missed()
            && !has_extra_success
            && !has_unknown_write
            && self.violation(baseline, series).is_none()
    }

    fn count_trials(&self, baseline: &Baseline, all: &[Series], results: &mut Results) {
        let mut coverage = Coverage::default();
        let mut suspects = Vec::new();
        for trial in all.iter().flat_map(|series| &series.trials) {
            let judged = self.judge(baseline, trial);
            judged.count(results, &mut coverage);
            suspects.extend(judged.tolerated);
        }
        results.coverage = coverage;
        let causes = &self.skipped.causes;
        if let Some(suspect) =
            suspects.iter().find(|suspect| suspect.diagnosis.is_skipped_by(causes))
        {
            let cause = suspect.diagnosis.cause.id();
            let omitted = format!("a violation with the cause {cause}, because of --skip");
            results.coverage.omitted.push(omitted);
        }
    }
}
