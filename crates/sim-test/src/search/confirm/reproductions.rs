//! Keeps what the reruns of one failure have shown, and prints the failure when one first has it.

use std::sync::Mutex;

use super::{Attempt, Suspect};
use crate::diagnosis::Cause;
use crate::fault::{Fault, describe_all};
use crate::pace::Limits;
use crate::search::{Search, lock};

#[derive(Default)]
pub struct Reproductions {
    /// The first reruns that had the failure. They are the result if no later ones have it, as
    /// after Ctrl-C.
    first: Mutex<Option<Attempt>>,
    /// The faults with which the failure has outlasted the long wait.
    awaited: Mutex<Vec<Vec<Fault>>>,
}

impl Reproductions {
    pub(super) fn clear(&self) {
        *lock(&self.first) = None;
        lock(&self.awaited).clear();
    }

    pub(super) fn first(&self) -> Option<Attempt> {
        lock(&self.first).clone()
    }

    pub(super) fn have_waited_long(&self, faults: &[Fault]) -> bool {
        lock(&self.awaited).iter().any(|awaited| awaited == faults)
    }
}

pub(super) fn has_waited_long(failure: &Suspect) -> bool {
    failure.example.trial.idle >= Limits::LONG_WAIT
}

impl Search<'_> {
    pub(super) fn note_attempt(&self, suspect: &Suspect, attempt: &Attempt) {
        let reproductions = &self.monitor.reproductions;
        if attempt.failures.iter().any(has_waited_long) {
            lock(&reproductions.awaited).push(attempt.faults.clone());
        }
        let mut first = lock(&reproductions.first);
        match (&mut *first, attempt.failures.first()) {
            (None, Some(failure)) => {
                *first = Some(attempt.clone());
                self.print_reproduction(suspect, failure, attempt);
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
        (self.console.line)(&format!("reproduced: {} after {faults}", diagnosis.summary));
        if diagnosis.cause == suspect.diagnosis.cause && diagnosis.cause != Cause::Unknown {
            (self.console.line)(&format!("cause in both trials: {}", diagnosis.explanation));
        }
        (self.console.line)("reducing it and counting reruns; for the report now, press Ctrl-C");
    }
}
