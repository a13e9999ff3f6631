//! Repeats the faults of a failure in fresh trials, and reduces them.

mod compare;
mod control;
mod debug;
mod exact;
mod first;
mod inspect;
mod load;
mod race;
mod replay;
mod rerun;
mod threads;

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::message::Api;

pub use self::control::{Doubtful, InputLimit};
pub use self::first::Reproduction;
use self::rerun::{Planned, has_result, rounds_of};
use super::shrink::{has_workload, shortened};
use super::{Search, SearchError, lock};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::clock::ClockKind;
use crate::code::{Code, Threads};
use crate::coverage::Example;
use crate::diagnosis::Cause;
use crate::fault::{Action, Fault, InputState, Target, When};
use crate::pace::Pace;
use crate::plan::states_at_kill;
use crate::results::{Accounting, Finding, JudgedTrial, Reruns, Suspect};
use crate::trial::Finished;
use crate::verdict::{Violation, judge};

const RERUNS: usize = 3;
/// The time for all reruns of a workload with the real clock.
const REAL_WORKLOAD_TIME: Duration = Duration::from_mins(10);
const CONFIRMING: &str = "confirming the failure";
const REDUCING: &str = "reducing the failure";

/// The reruns of some faults.
#[derive(Clone)]
struct Attempt {
    faults: Vec<Fault>,
    reruns: Reruns,
    /// Those that had the violation.
    failures: Vec<Suspect>,
}

impl Attempt {
    const fn is_reliable(&self) -> bool {
        self.reruns.count > 0 && self.reruns.reproduced == self.reruns.count
    }

    fn always_has_cause(&self, cause: Cause) -> bool {
        self.is_reliable() && self.failures.iter().all(|failure| failure.diagnosis.cause == cause)
    }

    /// Returns the more reliable attempt, or else this one.
    fn or_better(self, other: Attempt) -> Attempt {
        let rank = |attempt: &Attempt| (attempt.is_reliable(), attempt.reruns.reproduced);
        if rank(&other) > rank(&self) { other } else { self }
    }
}

impl Search<'_> {
    fn reruns(&self) -> usize {
        self.context.test.spec.reruns.map_or(RERUNS, |count| count.get().into())
    }

    /// Judges a trial, and remembers its failure even if nothing counts it.
    pub(super) fn judge<'t>(
        &'t self,
        baseline: &'t Baseline,
        trial: &'t Finished,
    ) -> JudgedTrial<'t> {
        let accounting = Accounting {
            baseline,
            accepted: &self.context.test.spec.accept,
            skipped: &self.skipped.causes,
            elapsed: self.started.elapsed(),
        };
        let judged = accounting.judge(trial);
        if let Some(suspect) = judged.suspects.first() {
            self.note_failure(suspect.describe_unconfirmed());
        }
        judged
    }

    /// Returns the violations of a trial that the user does not tolerate.
    pub(super) fn suspects_in(&self, baseline: &Baseline, trial: &Finished) -> Vec<Suspect> {
        self.judge(baseline, trial).suspects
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
            match suspects.find(|suspect| suspect.diagnosis.violation == violation) {
                Some(failure) => failures.push(failure),
                None => reruns.without_result += usize::from(!has_result(trial, faults)),
            }
        }
        reruns.reproduced = failures.len();
        let mut inputs: Vec<usize> =
            failures.iter().filter_map(|failure| failure.diagnosis.input).collect();
        inputs.sort_unstable();
        reruns.with_same_input = inputs.chunk_by(usize::eq).map(<[_]>::len).max().unwrap_or(0);
        Attempt { faults: faults.to_vec(), reruns, failures }
    }

    /// Reruns some faults with several seeds. One is enough if its trial fails and repeats exactly.
    fn attempt(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        activity: &str,
    ) -> Result<Attempt, SearchError> {
        let is_same = |trial: &mut Finished| trial.planned_faults() == faults;
        let mut trials = Vec::from_iter(lock(&self.monitor.kept_rerun).take_if(is_same));
        if self.confirms_exactly() && trials.is_empty() {
            trials = self.repeat(baseline, faults, 0..1, activity)?;
        }
        let violation = suspect.diagnosis.violation;
        let attempt = self.complete_attempt(baseline, faults, trials, violation, activity)?;
        self.note_attempt(baseline, suspect, &attempt);
        Ok(attempt)
    }

    /// Runs the first rerun.
    fn attempt_once(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        activity: &str,
    ) -> Result<Attempt, SearchError> {
        let planned = Planned { faults, conditions: self.conditions(0) };
        self.attempt_with(baseline, planned, suspect, activity)
    }

    fn attempt_with(
        &self,
        baseline: &Baseline,
        planned: Planned<'_>,
        suspect: &Suspect,
        activity: &str,
    ) -> Result<Attempt, SearchError> {
        let mut trials = self.run_each(baseline, &[planned], activity)?;
        let attempt = self.evaluate(baseline, planned.faults, &trials, suspect.diagnosis.violation);
        self.note_attempt(baseline, suspect, &attempt);
        let mut kept = lock(&self.monitor.kept_rerun);
        if kept.is_none() || !attempt.failures.is_empty() {
            *kept = trials.pop().filter(|_| self.confirms_exactly());
        }
        Ok(attempt)
    }

    /// Returns the reruns of a replacement for the faults of a suspect, if they are acceptable. One
    /// rerun comes first, because most replacements do not fail.
    fn try_replacement(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        is_acceptable: impl Fn(&Attempt) -> bool,
    ) -> Result<Option<Attempt>, SearchError> {
        if !is_acceptable(&self.attempt_once(baseline, faults, suspect, REDUCING)?) {
            return Ok(None);
        }
        Ok(Some(self.attempt(baseline, faults, suspect, CONFIRMING)?).filter(is_acceptable))
    }

    /// Returns the reruns of the first simpler faults that show the same violation.
    fn reduce(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        has_passed: &dyn Fn(&[Fault]) -> bool,
    ) -> Result<Option<Attempt>, SearchError> {
        let cause = suspect.diagnosis.cause;
        let ordinary = more_ordinary(faults).filter(|fault| self.is_chosen(fault.action));
        let candidates = [shortened(faults)]
            .into_iter()
            .chain(ordinary.filter(|_| cause != Cause::Unknown).map(|fault| vec![fault]))
            .chain(simplifications(baseline, faults, cause));
        for simpler in candidates.filter(|simpler| simpler != faults && !has_passed(simpler)) {
            let is_smaller = simpler.len() < faults.len() || has_long(faults) != has_long(&simpler);
            let is_better = |attempt: &Attempt| {
                let mut causes = attempt.failures.iter().map(|failure| failure.diagnosis.cause);
                causes.any(|found| {
                    is_smaller
                        || (found != Cause::Unknown && [found, Cause::Unknown].contains(&cause))
                })
            };
            if let Some(attempt) = self.try_replacement(baseline, &simpler, suspect, is_better)? {
                return Ok(Some(attempt));
            }
        }
        Ok(None)
    }

    /// Reruns simpler faults than these, or else these. The simpler ones come first, because each
    /// trial that fails may wait for ten simulated minutes.
    fn attempt_simplest(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        has_passed: &dyn Fn(&[Fault]) -> bool,
    ) -> Result<Attempt, SearchError> {
        let Some(reduced) = self.reduce(baseline, faults, suspect, has_passed)? else {
            return self.attempt(baseline, faults, suspect, CONFIRMING);
        };
        // The other fault of a pair may be what makes the failure repeat.
        let is_part = (1..faults.len()).contains(&reduced.faults.len());
        if is_part && !reduced.is_reliable() && !has_long(faults) {
            return Ok(reduced.or_better(self.attempt(baseline, faults, suspect, CONFIRMING)?));
        }
        Ok(reduced)
    }

    /// Reruns the round of a failure alone, and then with the rounds before it. `has_passed` tells
    /// whether the search has already tried some faults.
    pub(super) fn confirm(
        &self,
        baseline: &Baseline,
        suspect: Suspect,
        reproduction: Reproduction,
        has_passed: &dyn Fn(&[Fault]) -> bool,
    ) -> Result<Finding, SearchError> {
        *lock(&self.monitor.kept_rerun) = reproduction
            .failure()
            .filter(|_| self.confirms_exactly())
            .map(|it| it.example.trial.clone());
        *lock(&self.monitor.first_reproduction) = reproduction;
        let Example { trial, round } = &suspect.example;
        let last = trial.rounds.len().saturating_sub(1);
        let mut candidates = vec![*round..=*round, round.saturating_sub(1)..=last, 0..=last];
        candidates.dedup();
        let limited = self.limited_to(time_limit(self.context.clock, &trial.faults_in(0..=last)));
        let mut best = self.attempt_as_race(baseline, &suspect)?;
        for rounds in candidates {
            if best.as_ref().is_none_or(|attempt| attempt.failures.is_empty()) {
                let faults = trial.faults_in(rounds);
                let has_rounds = faults.iter().any(|fault| fault.new_round);
                best = Some(if suspect.is_chain || has_rounds || load::changes_inputs(&faults) {
                    limited.attempt_shrunk(baseline, &faults, &suspect, has_passed)?
                } else {
                    self.attempt_simplest(baseline, &faults, &suspect, has_passed)?
                });
            }
        }
        let mut best = best.expect("there is a candidate");
        if best.failures.is_empty() {
            best = self.attempt_same_trial(baseline, &suspect, best)?;
        }
        best = self.without_faults(baseline, best)?;
        if !best.is_reliable()
            && suspect.diagnosis.violation == Violation::Claim(Kind::Lost)
            && let Some(faults) = with_overdue_commit(baseline, &best.faults)
        {
            best = best.or_better(self.attempt(baseline, &faults, &suspect, CONFIRMING)?);
        }
        if baseline.history.steps.exist() && best.is_reliable() {
            best = self.with_fewer_entities(baseline, best)?;
        }
        let found_after = suspect.found_after;
        let waited = trial.idle;
        if best.failures.is_empty() {
            best = lock(&self.monitor.first_reproduction).attempt.take().unwrap_or(best);
        }
        if best.failures.is_empty() {
            best.failures.push(suspect);
        }
        if let Some(kill) = best.faults.last_mut()
            && kill.action == Action::Kill
            && !kill.request.is_none()
        {
            kill.state = harmful_state(baseline, &best.failures);
            if kill.state.is_some() && !best.is_reliable() {
                // The report should count the reruns of the faults as the replay file has them.
                let aimed =
                    self.attempt(baseline, &best.faults, &best.failures[0], "aiming the fault")?;
                if !aimed.failures.is_empty() {
                    best = aimed;
                }
            }
        }
        let finding = finding(best, found_after);
        Ok(Finding { waited: waited.max(finding.waited), ..finding })
    }

    /// Moves a single fault to the first entities of its trial, if it fails there in the same way.
    fn with_fewer_entities(
        &self,
        baseline: &Baseline,
        best: Attempt,
    ) -> Result<Attempt, SearchError> {
        let [fault @ Fault { after_inputs: 2.., .. }] = &best.faults[..] else { return Ok(best) };
        let earliest = [Fault { after_inputs: 1, last: true, ..fault.clone() }];
        let suspect = &best.failures[0];
        let is_same = |attempt: &Attempt| attempt.always_has_cause(suspect.diagnosis.cause);
        if earliest[0].parse().is_err() {
            return Ok(best);
        }
        Ok(self.try_replacement(baseline, &earliest, suspect, is_same)?.unwrap_or(best))
    }
}

/// Only a workload on the real clock has no other bound.
fn time_limit(clock: ClockKind, faults: &[Fault]) -> Option<Duration> {
    (!clock.is_simulated() && has_workload(faults)).then_some(REAL_WORKLOAD_TIME)
}

fn has_long(faults: &[Fault]) -> bool {
    faults.iter().any(Fault::is_long)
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

fn delay_of_sends(baseline: &Baseline, action: Action, process: &str) -> Fault {
    Fault {
        after_inputs: Pace::of(baseline).middle(),
        ..Fault::new(action, process, When::Before, Api::Produce)
    }
}

/// A periodic commit meets unfinished records only by luck. Returns a kill at a commit, after a
/// delay that outlasts its interval.
fn with_overdue_commit(baseline: &Baseline, faults: &[Fault]) -> Option<Vec<Fault>> {
    let kill = faults.iter().find(|fault| {
        fault.action == Action::Kill
            && fault.when == When::After
            && fault.request == Api::OffsetCommit
    })?;
    let delay = delay_of_sends(baseline, Action::HoldAll, &kill.process);
    let kill = Fault { after_inputs: 1, last: false, new_round: false, ..kill.clone() };
    baseline.history.has_sent(&kill.process, Api::Produce).then(|| vec![delay, kill])
}

/// Returns a fault that any deployment has, in place of an error that depends on the workload.
fn more_ordinary(faults: &[Fault]) -> Option<Fault> {
    let [fault @ Fault { call: Some(_), .. }] = faults else { return None };
    let action = if matches!(fault.action, Action::SerializationFailure | Action::LockTimeout) {
        Action::Disconnect
    } else if fault.action == Action::RepeatedError {
        Action::Outage
    } else {
        return None;
    };
    Some(Fault { action, attempts: None, error: None, ..fault.clone() })
        .filter(|fault| fault.parse().is_ok())
}

/// Returns other faults that may show a failure more plainly or more reliably.
fn simplifications(baseline: &Baseline, faults: &[Fault], cause: Cause) -> Vec<Vec<Fault>> {
    let is_unknown = cause == Cause::Unknown;
    match faults {
        // Without its delay, a race repeats only by luck.
        [Fault { action: Action::Join, .. }, race @ Fault { action: Action::Race, .. }] => {
            vec![vec![race.clone()]]
        }
        _ if faults.iter().any(|fault| fault.action == Action::Race) => Vec::new(),
        [Fault { action: Action::Upgrade, .. }, .., last] => {
            let mut lists = vec![vec![last.clone()]];
            lists.extend((faults.len() > 2).then(|| faults[..2].to_vec()));
            lists
        }
        // Several instances may race without any fault.
        [first, ..]
            if matches!(cause, Cause::LostUpdate | Cause::CheckThenAct | Cause::WriteSkew)
                && !first.action.adds_instance() =>
        {
            vec![Vec::new()]
        }
        // Without a delay of the output, the kill comes before its acknowledgment only by luck.
        [kill] | [Fault { request: Target::Kafka(Api::Produce), .. }, kill]
            if kill.is_optional()
                && matches!(
                    cause,
                    Cause::CommitBeforeAck | Cause::CommitBeforeProcessing | Cause::HighestOffset
                )
                && baseline.history.has_sent(&kill.process, Api::Produce) =>
        {
            // The highest offset passes an output only if later ones get through.
            let action = if cause == Cause::HighestOffset { Action::Hold } else { Action::HoldAll };
            let delay = delay_of_sends(baseline, action, &kill.process);
            Vec::from_iter((faults[0].action != action).then(|| vec![delay, kill.clone()]))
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
    let evidence = failures.iter().map(|failure| failure.example.trial.id).collect();
    let Suspect { diagnosis, example, measurement, .. } = failures.swap_remove(best);
    Finding {
        evidence,
        diagnosis,
        waited: example.trial.idle,
        trial: example.trial,
        faults,
        reruns,
        found_after,
        measurement,
        threads: Threads::default(),
        code: Code::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reruns_of_a_workload_on_the_real_clock_can_run_out_of_time() {
        let faults = vec![Fault::without_request(Action::Backlog, "app")];
        assert!(time_limit(ClockKind::Real, &faults).is_some());
        assert!(time_limit(ClockKind::Simulated, &faults).is_none());
        assert!(!Attempt { faults, reruns: Reruns::default(), failures: Vec::new() }.is_reliable());
    }
}
