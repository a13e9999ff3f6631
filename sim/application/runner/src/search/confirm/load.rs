//! Confirms a failure with the chain, the rounds or the load that showed it, and reduces those.

use std::cell::Cell;
use std::time::{Duration, Instant};

use super::{Attempt, CONFIRMING, Planned, REDUCING};
use crate::baseline::Baseline;
use crate::clock::Conditions;
use crate::coverage::Extent;
use crate::diagnosis::Cause;
use crate::fault::{Class, Fault};
use crate::pace::Pace;
use crate::results::Suspect;
use crate::search::shrink::{Shrinker, is_load};
use crate::search::{Search, SearchError};

/// The real time for a reduction is that of this many reruns, within the two bounds.
const TRIALS: u32 = 8;
const MIN_TIME: Duration = Duration::from_secs(30);
const MAX_TIME: Duration = Duration::from_secs(90);
/// A chain has more to remove.
const CHAIN_FACTOR: u32 = 2;
const MAX_TRIALS: u32 = 30;

/// Returns whether some faults change the inputs.
pub fn changes_inputs(faults: &[Fault]) -> bool {
    let mut classes = faults.iter().map(|fault| fault.action.class());
    classes.any(|class| matches!(class, Class::Load | Class::BadRecords | Class::Operations))
}

fn count_without_load(faults: &[Fault]) -> usize {
    faults.iter().filter(|fault| !is_load(fault)).count()
}

impl Search<'_> {
    /// Returns the reduced forms of some faults that have failed once, the smallest first.
    fn shrink(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        conditions: Conditions,
        time: Duration,
    ) -> Result<Vec<Vec<Fault>>, SearchError> {
        // Without a time budget, the result must not depend on the speed of the machine.
        let is_timed = self.context.test.extent == Extent::Unlimited || !self.confirms_exactly();
        let search = self.limited_to(is_timed.then_some(time));
        let trials = Cell::new(0);
        let fails = |candidate: &[Fault]| {
            if trials.replace(trials.get() + 1) >= MAX_TRIALS {
                return Ok(false);
            }
            let once = search.attempt_with(
                baseline,
                Planned { faults: candidate, conditions },
                suspect,
                REDUCING,
            )?;
            // Less load is not worth the evidence for a cause.
            let needs_cause = suspect.diagnosis.cause != Cause::Unknown
                && count_without_load(candidate) == count_without_load(faults);
            let mut causes = once.failures.iter().map(|failure| failure.diagnosis.cause);
            Ok::<_, SearchError>(causes.any(|cause| cause != Cause::Unknown || !needs_cause))
        };
        let mut shrinker = Shrinker::new(faults, fails);
        shrinker.drop_faults(Pace::of(baseline).middle())?;
        let at_full_size = shrinker.faults.clone();
        shrinker.shrink_workloads()?;
        if suspect.is_chain || faults.iter().any(|it| it.is_flood() || it.is_recurring()) {
            shrinker.weaken_faults()?;
        }
        let mut forms = vec![shrinker.faults, at_full_size];
        forms.dedup();
        forms.retain(|form| form != faults);
        Ok(forms)
    }

    /// Returns the reruns of the smallest form of some faults that fails as often as they do.
    pub(super) fn attempt_shrunk(
        &self,
        baseline: &Baseline,
        faults: &[Fault],
        suspect: &Suspect,
        has_passed: &dyn Fn(&[Fault]) -> bool,
    ) -> Result<Attempt, SearchError> {
        let started = Instant::now();
        let once = self.attempt_once(baseline, faults, suspect, CONFIRMING)?;
        let factor = if suspect.is_chain { CHAIN_FACTOR } else { 1 };
        let time = (started.elapsed() * TRIALS).clamp(MIN_TIME, MAX_TIME) * factor;
        let mut conditions = self.conditions(0);
        let mut unreduced = None;
        if once.failures.is_empty() {
            let attempt = self.attempt(baseline, faults, suspect, CONFIRMING)?;
            let Some(failure) = attempt.failures.first() else { return Ok(attempt) };
            conditions = failure.example.trial.observations.clock.conditions.unwrap_or(conditions);
            unreduced = Some(attempt);
        }
        let mut attempts = Vec::new();
        for form in self.shrink(baseline, faults, suspect, conditions, time)? {
            let attempt = if changes_inputs(&form) || (suspect.is_chain && form.len() > 1) {
                self.attempt(baseline, &form, suspect, CONFIRMING)?
            } else {
                self.attempt_simplest(baseline, &form, suspect, has_passed)?
            };
            if attempt.is_reliable() || attempt.reruns.is_exact {
                return Ok(attempt);
            }
            attempts.push(attempt);
        }
        let mut best = match unreduced {
            Some(attempt) => attempt,
            None => self.attempt(baseline, faults, suspect, CONFIRMING)?.or_after(once),
        };
        for smaller in attempts.into_iter().rev() {
            best = smaller.or_better(best);
        }
        Ok(best)
    }
}

impl Attempt {
    /// Counts an earlier rerun too, if none of these has failed.
    fn or_after(self, mut earlier: Attempt) -> Attempt {
        earlier.reruns.count += self.reruns.count;
        earlier.reruns.without_result += self.reruns.without_result;
        self.or_better(earlier)
    }
}
