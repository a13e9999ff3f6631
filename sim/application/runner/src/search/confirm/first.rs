//! Prints a failure as soon as one rerun has repeated it. The reduction can take minutes.

use super::{Attempt, CONFIRMING, Doubtful};
use crate::baseline::Baseline;
use crate::coverage::Example;
use crate::diagnosis::{Cause, container_fact};
use crate::fault::describe_all;
use crate::results::Suspect;
use crate::search::{Search, SearchError, lock, thread_race};

/// The first reruns that had the failure. They are the result if no later ones have it, as after
/// Ctrl-C.
#[derive(Default)]
pub struct Reproduction {
    pub(super) attempt: Option<Attempt>,
    /// Whether the search goes on before it reduces the failure.
    is_postponed: bool,
}

impl Reproduction {
    pub(super) fn failure(&self) -> Option<&Suspect> {
        self.attempt.as_ref()?.failures.first()
    }

    /// Returns whether it has a failure that no further trial can explain away.
    pub fn is_conclusive(&self, baseline: &Baseline) -> bool {
        self.failure().is_some_and(|failure| !may_be_dismissed(baseline, failure))
    }
}

/// Returns whether a trial without faults, or one with the real clock, may still explain a failure.
fn may_be_dismissed(baseline: &Baseline, Suspect { diagnosis, example, .. }: &Suspect) -> bool {
    example.trial.history.has_outside_server
        || Doubtful::of(baseline, diagnosis, &example.trial, example.faults()).is_some()
}

impl Search<'_> {
    /// Reruns the round of a failure once.
    pub(in crate::search) fn reproduce(
        &self,
        baseline: &Baseline,
        suspect: &Suspect,
    ) -> Result<Reproduction, SearchError> {
        let Example { trial, round } = &suspect.example;
        if may_be_dismissed(baseline, suspect) {
            return Ok(Reproduction::default());
        }
        let first = &self.monitor.first_reproduction;
        *lock(first) = Reproduction { attempt: None, is_postponed: true };
        self.attempt_once(baseline, &trial.faults_in(*round..=*round), suspect, CONFIRMING)?;
        Ok(Reproduction { attempt: lock(first).attempt.take(), is_postponed: false })
    }

    pub(super) fn note_attempt(&self, baseline: &Baseline, suspect: &Suspect, attempt: &Attempt) {
        let Reproduction { attempt: first, is_postponed } =
            &mut *lock(&self.monitor.first_reproduction);
        match (&mut *first, attempt.failures.first()) {
            (None, Some(failure)) => {
                *first = Some(attempt.clone());
                if !may_be_dismissed(baseline, failure) {
                    self.print_reproduction(suspect, failure, attempt);
                    (self.console.line)(match is_postponed {
                        true => "looking for further bugs; for the report now, press Ctrl-C",
                        false => {
                            "reducing it and counting reruns; for the report now, press Ctrl-C"
                        }
                    });
                }
            }
            (Some(first), None) if first.faults == attempt.faults => {
                first.reruns.count += attempt.reruns.count;
                first.reruns.without_result += attempt.reruns.without_result;
            }
            (None, None) | (Some(_), _) => {}
        }
    }

    fn print_reproduction(&self, suspect: &Suspect, failure: &Suspect, attempt: &Attempt) {
        let diagnosis = &failure.diagnosis;
        let faults = describe_all(&attempt.faults);
        (self.console.line)(&format!(
            "reproduced: in another trial, {} after {faults}",
            diagnosis.summary
        ));
        let is_suggested = |cause: &Cause| container_fact(*cause, &failure.example.trial).is_some();
        if Cause::OF_CONTAINERS.iter().any(is_suggested) {
            (self.console.line)("the container may be the cause, which only more reruns can show");
        } else if diagnosis.cause == suspect.diagnosis.cause
            && diagnosis.cause != Cause::Unknown
            && !thread_race::is_possible(diagnosis, &failure.example.trial)
        {
            (self.console.line)(&format!("cause in both trials: {}", diagnosis.explanation));
        }
    }
}
