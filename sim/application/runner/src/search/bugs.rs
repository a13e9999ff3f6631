//! Tells the distinct bugs of a search apart.

use crate::code::{Place, TrialLog};
use crate::diagnosis::{Cause, Diagnosis};
use crate::event::EventKind;
use crate::fault::{Action, Fault, main_fault};
use crate::plan::includes;
use crate::results::{Finding, Suspect, failed_call};
use crate::trial::Finished;
use crate::verdict::Violation;

/// The most failures with one cause that are reduced, if they do not look like a known bug.
const SUSPECTS_PER_CAUSE: usize = 4;

/// What makes two failures the same bug.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    violation: Violation,
    cause: Cause,
    place: Option<Place>,
    call: Option<String>,
    /// The last error before a hang.
    error: Option<EventKind>,
    /// Where a thread is blocked during a hang. Only a confirmed failure has a thread dump.
    blocked: Option<Place>,
    /// The main fault, if the cause is unknown.
    action: Option<Action>,
}

impl Identity {
    fn of(diagnosis: &Diagnosis, trial: &Finished, faults: &[Fault]) -> Identity {
        let Diagnosis { violation, cause, input, .. } = *diagnosis;
        let history = &trial.history;
        let log = TrialLog::new(trial);
        let hang = history.hang.as_ref().filter(|_| cause == Cause::Hang);
        let error = hang.and_then(|hang| {
            let round = history.round_start(hang.since)..hang.at;
            let mut events = history.events.iter().filter(|event| round.contains(&event.at));
            let last = events.rfind(|event| matches!(event.kind, EventKind::Error(..)))?;
            Some(last.kind.clone())
        });
        Identity {
            violation,
            cause,
            place: input.and_then(|input| log.place_for(input)),
            call: input.and_then(|input| failed_call(trial, &log, input, cause, faults)),
            error,
            blocked: None,
            action: main_fault(faults).filter(|_| cause == Cause::Unknown).map(|it| it.action),
        }
    }

    fn of_suspect(Suspect { diagnosis, example, .. }: &Suspect) -> Identity {
        Identity::of(diagnosis, &example.trial, example.faults())
    }

    /// Only some faults make an application log an error, and one place can have several calls.
    fn is_same_bug(&self, other: &Identity) -> bool {
        let has_same_origin = match (&self.place, &other.place) {
            (Some(one), Some(another)) if one != another => false,
            _ => self.call.is_none() || other.call.is_none() || self.call == other.call,
        };
        let has_same_hang = match (&self.blocked, &other.blocked) {
            (Some(one), Some(another)) => one == another,
            _ => self.error == other.error,
        };
        self.violation == other.violation
            && self.cause == other.cause
            && has_same_hang
            && self.action == other.action
            && has_same_origin
    }
}

/// The failures that a search has tried to confirm.
#[derive(Default)]
pub struct Bugs {
    examined: Vec<Identity>,
    /// One for each finding, in the same order.
    found: Vec<Identity>,
}

impl Bugs {
    /// Returns whether a failure may be another bug than those of some findings.
    pub fn may_be_new(&self, suspect: &Suspect, findings: &[Finding]) -> bool {
        let identity = Identity::of_suspect(suspect);
        let is_known = findings.iter().zip(&self.found).any(|(finding, known)| {
            let has_its_faults = known.violation == identity.violation
                && known.cause == identity.cause
                && includes(suspect.example.faults(), &finding.faults);
            finding.reruns.reproduced > 0 && (has_its_faults || known.is_same_bug(&identity))
        });
        let similar = (self.examined.iter())
            .filter(|other| other.violation == identity.violation && other.cause == identity.cause);
        !is_known && similar.count() < SUSPECTS_PER_CAUSE
    }

    pub fn note_examined(&mut self, suspect: &Suspect) {
        self.examined.push(Identity::of_suspect(suspect));
    }

    /// Adds a finding, unless a confirmed one has its bug. Returns whether it is new.
    pub fn add_finding(&mut self, findings: &mut Vec<Finding>, finding: Finding) -> bool {
        let identity = Identity {
            blocked: finding.threads.blocked.clone(),
            ..Identity::of(&finding.diagnosis, &finding.trial, &finding.faults)
        };
        match self.found.iter().position(|known| known.is_same_bug(&identity)) {
            Some(index) if findings[index].reruns.reproduced > 0 => return false,
            Some(index) => {
                findings[index] = finding;
                self.found[index] = identity;
            }
            None => {
                findings.push(finding);
                self.found.push(identity);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode;
    use seedlog::message::Api;

    use super::*;
    use crate::claim::Kind;

    fn hang(error: ErrorCode, line: Option<u32>) -> Identity {
        Identity {
            violation: Violation::Claim(Kind::Stuck),
            cause: Cause::Hang,
            place: None,
            call: None,
            error: Some(EventKind::Error(Api::OffsetCommit, error)),
            blocked: line.map(|line| Place { file: "billing.py".into(), line }),
            action: None,
        }
    }

    #[test]
    fn a_blocked_line_tells_hangs_apart_better_than_an_error() {
        let known = hang(ErrorCode::UnknownMemberId, Some(13));
        assert!(known.is_same_bug(&hang(ErrorCode::RebalanceInProgress, Some(13))));
        assert!(!known.is_same_bug(&hang(ErrorCode::UnknownMemberId, Some(40))));
        assert!(known.is_same_bug(&hang(ErrorCode::UnknownMemberId, None)));
        assert!(!known.is_same_bug(&hang(ErrorCode::RebalanceInProgress, None)));
    }
}
