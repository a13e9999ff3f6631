//! Repeats the faults of a failure in fresh trials, and reduces them.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::Duration;

use seedlog::message::Api;

use super::kafka::{PAUSE_CAVEAT, with_delayed_output};
use super::scheduler::{self, Jobs, Repetition};
use super::{Finding, Reruns, Results, Search, Undecided, lock};
use crate::baseline::Baseline;
use crate::blind_spots::blind_spots;
use crate::coverage::{Coverage, Example};
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::{Action, Fault, describe_all};
use crate::plan::{Case, Position};
use crate::report::{describe_rounds, undecided_by_judgment};
use crate::trial::{End, Finished, Job, Schedule, State, run_with_faults};
use crate::verdict::{Violation, judge};

const RERUNS: usize = 3;

/// A violation that has not been confirmed.
pub struct Suspect {
    pub diagnosis: Diagnosis,
    pub example: Example,
    pub found_after: Duration,
}

impl Suspect {
    /// Returns the number of its case.
    pub fn id(&self) -> usize {
        self.example.trial.rounds.get(self.example.round).map_or(0, |round| round.job.id)
    }
}

/// Splits the faults of a replay file into its rounds. There is at least one.
fn rounds_of(faults: &[Fault]) -> VecDeque<Job> {
    let mut rounds: Vec<&[Fault]> = faults.chunk_by(|_, next| !next.new_round).collect();
    if rounds.is_empty() {
        rounds.push(&[]);
    }
    let case = |faults: &[Fault]| Case {
        faults: faults.to_vec(),
        position: Position::Middle,
        is_essential: true,
    };
    rounds.into_iter().map(|faults| Job { id: usize::MAX, case: case(faults) }).collect()
}

/// Returns the faults that fired in some rounds of a trial, as a replay file has them.
fn faults_of(trial: &Finished, rounds: std::ops::RangeInclusive<usize>) -> Vec<Fault> {
    let mut faults = Vec::new();
    for round in trial.rounds.get(rounds).unwrap_or_default() {
        for (index, fault) in round.fired.iter().enumerate() {
            faults.push(Fault { new_round: index == 0 && !faults.is_empty(), ..fault.clone() });
        }
    }
    faults
}

/// Returns whether all faults of a trial had their effect, and all its inputs were decided.
fn has_result(trial: &Finished, rounds: usize) -> bool {
    trial.rounds.len() == rounds
        && trial.rounds.iter().all(|it| it.is_complete && it.miss.is_none())
}

/// The remaining rounds of a rerun.
struct Rerun<'a> {
    is_aborted: &'a dyn Fn() -> bool,
    rounds: Mutex<VecDeque<Job>>,
}

impl Schedule for Rerun<'_> {
    fn next(&self, _: State) -> Option<Job> {
        lock(&self.rounds).pop_front()
    }

    fn is_aborted(&self, _: &Job) -> bool {
        (self.is_aborted)()
    }

    fn is_rerun(&self) -> bool {
        true
    }
}

/// The reruns of some faults.
struct Attempt {
    faults: Vec<Fault>,
    reruns: Reruns,
    /// Those that had the violation.
    failures: Vec<Suspect>,
}

impl Search<'_> {
    pub(super) fn is_skipped(&self, suspect: &Suspect) -> bool {
        self.skipped.causes.contains(&suspect.diagnosis.cause)
    }

    fn repeat(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        times: usize,
        activity: &str,
    ) -> Result<Vec<Finished>, String> {
        let context = self.context;
        let rerun = |is_aborted: &dyn Fn() -> bool| {
            let mut rounds = rounds_of(faults);
            let first = rounds.pop_front().expect("there is a round");
            run_with_faults(context, baseline, first, &Rerun { is_aborted, rounds: rounds.into() })
        };
        let work = Repetition::new(times, &context.workspace.is_interrupted, &rerun);
        // All reruns start at once unless the user has limited the trials.
        let jobs = Jobs { min: self.jobs.max.min(times), ..self.jobs };
        let mut trials = Vec::new();
        let mut keep = |trial: Finished| {
            for line in describe_rounds(&trial, &Coverage::default()) {
                (self.console.detail)(&line);
            }
            trials.push(trial);
        };
        let show_progress = || match jobs.max {
            1 => {
                let number = times - work.left.load(Ordering::Relaxed);
                (self.console.progress)(&format!("{activity} ({number} of {times})"));
            }
            _ => (self.console.progress)(activity),
        };
        scheduler::run(&work, jobs, &mut keep, &show_progress)?;
        trials.retain(|trial| !matches!(trial.end, End::Aborted(_)));
        Ok(trials)
    }

    fn evaluate(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        trials: &[Finished],
        violation: Violation,
    ) -> Attempt {
        let (mut reruns, mut failures) =
            (Reruns { count: trials.len(), ..Reruns::default() }, Vec::new());
        for trial in trials {
            let mut suspects = self.suspects_in(baseline, trial).into_iter();
            match suspects.find(|it| it.diagnosis.violation == violation && !self.is_skipped(it)) {
                Some(failure) => failures.push(failure),
                None => {
                    reruns.without_result +=
                        usize::from(!has_result(trial, rounds_of(faults).len()))
                }
            }
        }
        reruns.reproduced = failures.len();
        Attempt { faults: faults.to_vec(), reruns, failures }
    }

    fn attempt(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        violation: Violation,
        activity: &str,
    ) -> Result<Attempt, String> {
        let trials = self.repeat(baseline, faults, RERUNS, activity)?;
        Ok(self.evaluate(baseline, faults, &trials, violation))
    }

    /// Reruns the round of a failure alone, and then with the rounds before it. `has_passed` tells
    /// whether the search has already tried some faults.
    pub(super) fn confirm(
        &self,
        baseline: &Baseline,
        suspect: Suspect,
        has_passed: &dyn Fn(&[Fault]) -> bool,
    ) -> Result<Finding, String> {
        let (Example { trial, round }, violation) = (&suspect.example, suspect.diagnosis.violation);
        let last = trial.rounds.len().saturating_sub(1);
        let mut candidates = vec![*round..=*round, round.saturating_sub(1)..=last, 0..=last];
        candidates.dedup();
        let mut best: Option<Attempt> = None;
        for rounds in candidates {
            if best.as_ref().is_none_or(|it| it.failures.is_empty()) {
                let faults = faults_of(trial, rounds);
                best =
                    Some(self.attempt(baseline, &faults, violation, "confirming the failure")?);
            }
        }
        let mut best = best.expect("there is a candidate");
        for simpler in simplifications(baseline, &best).into_iter().filter(|it| !has_passed(it)) {
            let once = self.repeat(baseline, &simpler, 1, "reducing the failure")?;
            let is_better = |attempt: &Attempt| {
                attempt.failures.iter().any(|it| {
                    it.diagnosis.cause != Cause::Unknown || simpler.len() < best.faults.len()
                })
            };
            if is_better(&self.evaluate(baseline, &simpler, &once, violation)) {
                let retry = self.attempt(baseline, &simpler, violation, "reducing the failure")?;
                if is_better(&retry) {
                    best = retry;
                    break;
                }
            }
        }
        let found_after = suspect.found_after;
        if best.failures.is_empty() {
            best.failures.push(suspect);
        }
        Ok(finding(best, found_after))
    }

    /// Runs the faults of a replay file.
    pub(super) fn replay(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        results: &mut Results,
    ) -> Result<(), String> {
        let adapted: Vec<Fault> = faults.iter().map(|it| in_transaction(baseline, it)).collect();
        if adapted != faults {
            (self.console.line)(&format!(
                "the application commits its offsets in transactions, so the faults are: {}",
                describe_all(&adapted)
            ));
        }
        let has_failure = |trials: &[Finished]| {
            trials.iter().any(|trial| !self.suspects_in(baseline, trial).is_empty())
        };
        let trials = self.repeat(baseline, &adapted, RERUNS, "replaying the faults")?;
        if self.context.kafka.is_some() && !has_failure(&trials) {
            if let Some(delayed) = with_delayed_output(baseline, &adapted) {
                let retry = self.repeat(baseline, &delayed, RERUNS, "replaying with a delay")?;
                if has_failure(&retry) {
                    self.judge_replay(baseline, &delayed, &retry, results);
                    return Ok(());
                }
            }
            if adapted.iter().any(|fault| fault.action.is_pause()) {
                results.coverage.omitted.push(PAUSE_CAVEAT.into());
            }
        }
        self.judge_replay(baseline, &adapted, &trials, results);
        Ok(())
    }

    fn judge_replay(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        trials: &[Finished],
        results: &mut Results,
    ) {
        let claims = &self.context.test.claims;
        for trial in trials {
            let judgment = judge(baseline, &trial.history, 0, trial.settled);
            results.coverage.add(baseline, claims, trial, &judgment);
        }
        let suspects = trials.iter().flat_map(|trial| self.suspects_in(baseline, trial));
        let (skipped, found): (Vec<Suspect>, Vec<Suspect>) =
            suspects.partition(|it| self.is_skipped(it));
        if let Some(suspect) = skipped.first() {
            let cause = suspect.diagnosis.cause.id();
            results
                .coverage
                .omitted
                .push(format!("a violation with the cause {cause}, because of --skip"));
        }
        if let Some(violation) = found.iter().map(|it| it.diagnosis.violation).min() {
            let attempt = self.evaluate(baseline, faults, trials, violation);
            results.findings.push(finding(attempt, self.started.elapsed()));
            return;
        }
        let example =
            |trial: &Finished| Example { trial: trial.clone(), round: trial.rounds.len() - 1 };
        if let Some(trial) = trials.iter().find(|it| has_result(it, rounds_of(faults).len())) {
            results.sample = Some(example(trial));
        } else if let Some(trial) = trials.first() {
            let reason = match (&trial.end, trial.rounds.iter().find_map(|round| round.miss)) {
                (End::Stalled(reason) | End::Aborted(reason), _) => reason.clone(),
                (End::Settled, Some(miss)) => {
                    format!("a fault had no effect: {}; search again without --replay", miss.text())
                }
                (End::Settled, None) => "one trial could not run all rounds of the file".into(),
            };
            results
                .undecided
                .push(Undecided { example: Some(example(trial)), ..Undecided::new(reason) });
        }
        results.undecided.extend(undecided_by_judgment(&results.coverage));
        results.undecided.extend(blind_spots(baseline, claims).into_iter().map(Undecided::new));
    }
}

/// Moves a fault from OffsetCommit to the commit of a transaction, if a fix has replaced the one
/// with the other.
fn in_transaction(baseline: &Baseline, fault: &Fault) -> Fault {
    let sends = |api| baseline.history.has_sent(&fault.process, api);
    if fault.request != Api::OffsetCommit
        || fault.is_optional()
        || sends(Api::OffsetCommit)
        || !sends(Api::TxnOffsetCommit)
    {
        return fault.clone();
    }
    let at = |api: Api| Fault { request: api.into(), ..fault.clone() };
    if at(Api::EndTxn).parse().map(|moved| moved.effect) == fault.parse().map(|given| given.effect)
    {
        at(Api::EndTxn)
    } else {
        at(Api::TxnOffsetCommit)
    }
}

/// Returns other faults that may show a failure more plainly.
fn simplifications(baseline: &Baseline, attempt: &Attempt) -> Vec<Vec<Fault>> {
    let is_unknown = attempt.failures.iter().all(|it| it.diagnosis.cause == Cause::Unknown);
    match &attempt.faults[..] {
        _ if attempt.failures.is_empty() => Vec::new(),
        // Several instances may race without any fault.
        [first, ..]
            if attempt.failures[0].diagnosis.cause == Cause::LostUpdate
                && !first.action.adds_instance() =>
        {
            vec![Vec::new()]
        }
        [first, second] => {
            let after_inputs = if second.is_optional() { 1 } else { first.after_inputs };
            let second = Fault { after_inputs, new_round: false, ..second.clone() };
            let mut singles = vec![vec![second], vec![first.clone()]];
            // A delay alone loses nothing.
            singles.truncate(if singles[0][0].is_optional() { 1 } else { 2 });
            singles
        }
        // With no input in progress, a check between the kill and the restart shows the cause.
        [kill] if kill.action == Action::Kill && baseline.is_check_only() && is_unknown => {
            vec![vec![Fault { after_inputs: baseline.count(), last: true, ..kill.clone() }]]
        }
        _ => Vec::new(),
    }
}

/// Explains the failed trial whose cause is the most frequent known one.
fn finding(Attempt { faults, reruns, mut failures }: Attempt, found_after: Duration) -> Finding {
    let causes: Vec<Cause> = failures.iter().map(|it| it.diagnosis.cause).collect();
    let rank =
        |cause: Cause| (cause != Cause::Unknown, causes.iter().filter(|it| **it == cause).count());
    let best = (0..causes.len()).rev().max_by_key(|index| rank(causes[*index])).unwrap_or(0);
    let Suspect { diagnosis, example, .. } = failures.swap_remove(best);
    Finding { diagnosis, trial: example.trial, faults, reruns, found_after }
}
