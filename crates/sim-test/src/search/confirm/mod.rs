//! Repeats the faults of a failure in fresh trials, and reduces them.

mod control;
mod replay;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::scheduler::{self, Jobs, Repetition};
use super::{Finding, Reruns, Search, lock};
use crate::baseline::Baseline;
use crate::coverage::{Coverage, Example};
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::{Action, Fault, InputState};
use crate::plan::{Case, Position, states_at_kill};
use crate::report::describe_rounds;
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
fn rounds_of(faults: &[Fault], id: usize) -> VecDeque<Job> {
    let mut rounds: Vec<&[Fault]> = faults.chunk_by(|_, next| !next.new_round).collect();
    if rounds.is_empty() {
        rounds.push(&[]);
    }
    let case = |faults: &[Fault]| Case {
        faults: faults.to_vec(),
        position: Position::Middle,
        is_essential: true,
    };
    rounds.into_iter().map(|faults| Job { id, case: case(faults) }).collect()
}

/// Returns whether all faults of a trial had their effect, and all its inputs were decided.
fn has_result(trial: &Finished, faults: &[Fault]) -> bool {
    trial.rounds.len() == rounds_of(faults, 0).len()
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
        self.run_each(baseline, &vec![faults; times], activity)
    }

    /// Runs a trial for each list of faults. Its rounds have the index of that list as their ID.
    fn run_each(
        &self,
        baseline: &Baseline,
        lists: &[&[Fault]],
        activity: &str,
    ) -> Result<Vec<Finished>, String> {
        let context = self.context;
        let times = lists.len();
        let next = AtomicUsize::new(0);
        let rerun = |is_aborted: &dyn Fn() -> bool| {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let mut rounds = rounds_of(lists[index], index);
            let first = rounds.pop_front().expect("there is a round");
            run_with_faults(context, baseline, first, &Rerun { is_aborted, rounds: rounds.into() })
        };
        let work = Repetition::new(times, &context.workspace.is_interrupted, &rerun);
        // All reruns start at once unless the user has limited the trials.
        let jobs = Jobs { min: self.jobs.max.min(RERUNS), ..self.jobs };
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
        let mut reruns = Reruns { count: trials.len(), ..Reruns::default() };
        let mut failures = Vec::new();
        for trial in trials {
            let mut suspects = self.suspects_in(baseline, trial).into_iter();
            match suspects.find(|it| it.diagnosis.violation == violation && !self.is_skipped(it)) {
                Some(failure) => failures.push(failure),
                None => reruns.without_result += usize::from(!has_result(trial, faults)),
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
                let faults = trial.faults_in(rounds);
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
        if let Some(kill) = best.faults.last_mut().filter(|fault| fault.action == Action::Kill) {
            kill.state = harmful_state(baseline, &best.failures);
            if kill.state.is_some() && best.reruns.reproduced < best.reruns.count {
                // The report should count the reruns of the faults as the replay file has them.
                let aimed = self.attempt(baseline, &best.faults, violation, "aiming the fault")?;
                if !aimed.failures.is_empty() {
                    best = aimed;
                }
            }
        }
        Ok(finding(best, found_after))
    }
}

/// Returns the state that an affected input had at the kill in each of some failures.
fn harmful_state(baseline: &Baseline, failures: &[Suspect]) -> Option<InputState> {
    let states = failures.iter().map(|failure| {
        let Finished { history, settled, .. } = &failure.example.trial;
        let Violation::Claim(kind) = failure.diagnosis.violation else { return BTreeSet::new() };
        let judgment = judge(baseline, history, 0, *settled);
        states_at_kill(baseline, history, judgment.of(kind).map(|problem| problem.input))
    });
    states.reduce(|common, states| &common & &states)?.pop_first()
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
