//! Prints a failure as soon as one rerun has repeated it. The reduction can take minutes.

use std::sync::Mutex;

use super::{Attempt, Doubtful};
use crate::baseline::Baseline;
use crate::diagnosis::{Cause, container_fact};
use crate::fault::describe_all;
use crate::results::Suspect;
use crate::search::{Search, lock, thread_race};

/// The first reruns that had the failure. They are the result if no later ones have it, as after
/// Ctrl-C.
#[derive(Default)]
pub struct FirstReproduction(Mutex<Option<Attempt>>);

impl FirstReproduction {
    pub(super) fn take(&self) -> Option<Attempt> {
        lock(&self.0).take()
    }
}

/// Returns whether a trial without faults, or one with the real clock, may still explain a failure.
fn may_be_dismissed(baseline: &Baseline, Suspect { diagnosis, example, .. }: &Suspect) -> bool {
    example.trial.history.has_outside_server
        || Doubtful::of(baseline, diagnosis, &example.trial, example.faults()).is_some()
}

impl Search<'_> {
    pub(super) fn note_attempt(&self, baseline: &Baseline, suspect: &Suspect, attempt: &Attempt) {
        let mut first = lock(&self.monitor.first_reproduction.0);
        match (&mut *first, attempt.failures.first()) {
            (None, Some(failure)) => {
                *first = Some(attempt.clone());
                if !may_be_dismissed(baseline, failure) {
                    self.print_reproduction(suspect, failure, attempt);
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
        (self.console.line)("reducing it and counting reruns; for the report now, press Ctrl-C");
    }
}
