//! Runs a trial again with its own seed, and compares the digests.

use super::{Attempt, CONFIRMING, Planned, REDUCING};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::fault::Fault;
use crate::results::Suspect;
use crate::search::{Search, SearchError, lock};
use crate::transcript::Transcript;
use crate::trial::{End, Finished, Seed};
use crate::verdict::{Violation, judge};

const REPLAYING_RECORD: &str = "replaying the recorded trial";

/// The reruns that try a failure without its faults. All but the first have long delays.
const RERUNS_WITHOUT_FAULTS: [usize; 4] = [0, 1, 3, 5];

impl Search<'_> {
    /// Returns whether one rerun with an equal digest confirms a failure.
    pub(super) fn confirms_exactly(&self) -> bool {
        self.context.clock.is_simulated()
            && self.context.test.spec.reruns.is_none()
            && lock(&self.monitor.times).disturbances.is_empty()
    }

    /// Runs the faults of a trial again, with its seed if it has one.
    pub(super) fn run_again(
        &self,
        baseline: &Baseline,
        trial: &Finished,
        activity: &str,
    ) -> Result<Option<Finished>, SearchError> {
        let conditions = trial.observations.clock.conditions.unwrap_or(self.conditions(0));
        let planned = Planned { faults: &trial.planned_faults(), conditions };
        Ok(self.run_each(baseline, &[planned], activity)?.pop())
    }

    /// Returns whether two trials with one seed are the same, and reports it if they are not.
    fn are_same(&self, first: &Finished, second: &Finished) -> bool {
        if first.observations.clock.digest == second.observations.clock.digest {
            return true;
        }
        let checkpoints = Transcript::of(&first.history).checkpoints();
        let difference = Transcript::of(&second.history).difference(&checkpoints);
        let reason = format!("one seed gave two different trials ({difference})");
        lock(&self.monitor.times).disturbances.insert(reason);
        false
    }

    /// Adds reruns to some trials until a failure has repeated exactly, or they are enough to
    /// count.
    pub(super) fn complete_attempt(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        mut trials: Vec<Finished>,
        violation: Violation,
        activity: &str,
    ) -> Result<Attempt, SearchError> {
        let mut is_last = false;
        loop {
            let attempt = self.evaluate(baseline, faults, &trials, violation);
            if let Some(Suspect { example, .. }) = attempt.failures.first()
                && self.confirms_exactly()
                && let Some(second) = self.run_again(baseline, &example.trial, activity)?
            {
                let is_exact = self.are_same(&example.trial, &second);
                trials.push(second);
                if is_exact {
                    let mut attempt = self.evaluate(baseline, faults, &trials, violation);
                    attempt.reruns.is_exact = true;
                    return Ok(attempt);
                }
            } else if is_last || trials.len() >= self.reruns() {
                return Ok(attempt);
            }
            trials.extend(self.repeat(baseline, faults, trials.len()..self.reruns(), activity)?);
            is_last = true;
        }
    }

    /// Runs the whole trial of the search again, after no other seed has had its failure.
    pub(super) fn attempt_same_trial(
        &self,
        baseline: &Baseline,
        suspect: &Suspect,
        others: Attempt,
    ) -> Result<Attempt, SearchError> {
        let first = &suspect.example.trial;
        if first.observations.clock.conditions.is_none() || first.rounds.is_empty() {
            return Ok(others);
        }
        let Some(second) = self.run_again(baseline, first, CONFIRMING)? else { return Ok(others) };
        // The end of the budget may have cut the first one short.
        let is_exact = !matches!(first.end, End::Aborted(_)) && self.are_same(first, &second);
        let mut attempt =
            self.evaluate(baseline, &others.faults, &[second], suspect.diagnosis.violation);
        attempt.reruns.is_exact = is_exact;
        attempt.reruns.count += others.reruns.count;
        attempt.reruns.without_result += others.reruns.without_result;
        Ok(attempt)
    }

    /// Removes the faults if delays alone cause the failure, which is then not theirs.
    pub(super) fn without_faults(
        &self,
        baseline: &Baseline,
        best: Attempt,
    ) -> Result<Attempt, SearchError> {
        let Some(failure) = best.failures.first().filter(|_| !best.faults.is_empty()) else {
            return Ok(best);
        };
        let conditions = failure.example.trial.observations.clock.conditions;
        if !conditions.is_some_and(|conditions| Seed(conditions.seed).has_long_delays()) {
            return Ok(best);
        }
        let violation = failure.diagnosis.violation;
        let planned = RERUNS_WITHOUT_FAULTS
            .map(|index| Planned { faults: &[], conditions: self.conditions(index) });
        let trials = self.run_each(baseline, &planned, REDUCING)?;
        let attempt = self.complete_attempt(baseline, &[], trials, violation, CONFIRMING)?;
        Ok(if attempt.failures.is_empty() { best } else { attempt })
    }

    /// Runs the trial that a replay file has recorded.
    pub(super) fn run_recorded(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
    ) -> Result<Option<Finished>, SearchError> {
        let recorded = self.context.test.spec.trial.as_ref();
        let Some(recorded) = recorded.filter(|_| self.context.clock.is_simulated()) else {
            return Ok(None);
        };
        let faults = recorded.fault.as_deref().unwrap_or(faults);
        let mut conditions = recorded.conditions();
        let planned = Planned { faults, conditions };
        let trial = self.run_each(baseline, &[planned], REPLAYING_RECORD)?.pop();
        let may_be_hasty = |trial: &Finished| {
            let Finished { history, settled, observations, .. } = trial;
            observations.clock.digest != Some(recorded.digest)
                && judge(baseline, history, 0, *settled).count(Kind::Lost) > 0
        };
        // The short wait for a known loss applies only to the application that has had it.
        if std::mem::take(&mut conditions.repeats_loss) && trial.as_ref().is_some_and(may_be_hasty)
        {
            return Ok(self
                .run_each(baseline, &[Planned { faults, conditions }], REPLAYING_RECORD)?
                .pop());
        }
        Ok(trial)
    }

    /// Returns whether a trial is the recorded one. With `--exact`, the report also says that.
    pub(in crate::search) fn compare_with_record(&self, trial: &Finished) -> bool {
        let options = &self.context.test.spec;
        let Some(recorded) = &options.trial else { return false };
        let is_same = trial.observations.clock.digest == Some(recorded.digest);
        lock(&self.monitor.times).comparison = options.exact.then(|| {
            if is_same {
                return format!("the trial is the recorded one, with digest {}", recorded.digest);
            }
            let difference = Transcript::of(&trial.history).difference(&recorded.checkpoints);
            format!("the trial differs from the recorded one; {difference}")
        });
        is_same
    }
}
