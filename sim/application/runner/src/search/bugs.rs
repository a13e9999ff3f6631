//! Tells the distinct bugs of a search apart.

use std::collections::BTreeSet;

use crate::claim::Kind;
use crate::code::{Part, Place, Sources, TrialLog, involved_lines};
use crate::diagnosis::{Cause, Culprit, Diagnosis};
use crate::event::EventKind;
use crate::fault::{Fault, main_fault};
use crate::plan::includes;
use crate::results::failed_call;
use crate::trial::Finished;
use crate::verdict::Violation;

/// What makes two failures the same bug.
#[derive(Clone)]
pub struct Identity {
    violation: Violation,
    cause: Cause,
    is_about_commit: bool,
    /// Whether a consumer without a committed offset has begun at the end of a partition.
    is_reset_to_end: bool,
    /// The process that has harmed an input.
    process: Option<String>,
    faults: Vec<Fault>,
    /// The destinations in which an input was harmed.
    outputs: Vec<String>,
    /// The error branch that has dropped an input.
    handler: Option<Place>,
    /// Where the log says that an input has failed.
    logged: Option<Place>,
    /// The other lines that a report would name, such as those of a send and of a commit.
    involved: Vec<Place>,
    call: Option<String>,
    /// The last error before a hang.
    error: Option<EventKind>,
    /// The stack traces that the application keeps logging during a hang.
    lasting_errors: BTreeSet<String>,
    /// Where a thread is blocked during a hang. Only a reduced failure has a thread dump.
    blocked: Option<Place>,
}

/// Compares two values, if both are known.
fn are_equal<T: PartialEq>(one: Option<&T>, other: Option<&T>) -> Option<bool> {
    Some(one? == other?)
}

impl Identity {
    /// `normal` is a run without faults.
    pub fn of(
        sources: &Sources,
        diagnosis: &Diagnosis,
        trial: &Finished,
        faults: &[Fault],
        normal: Option<&Finished>,
    ) -> Identity {
        let Diagnosis { violation, cause, input, .. } = *diagnosis;
        // Otherwise an error shows only where the fault has hit, and not where the bug is.
        let input = input.filter(|_| !diagnosis.is_about_other_requests());
        let history = &trial.history;
        let log = TrialLog::new(trial);
        let hang = history.hang.as_ref().filter(|_| cause == Cause::Hang);
        let error = hang.and_then(|hang| {
            let round = history.round_start(hang.since)..hang.at;
            let mut events = history.events.iter().filter(|event| round.contains(&event.at));
            let last = events.rfind(|event| matches!(event.kind, EventKind::Error(..)))?;
            Some(last.kind.clone())
        });
        let mut lines = involved_lines(sources, diagnosis, trial, normal, &[]).unwrap_or_default();
        let handler = lines.extract_if(.., |line| line.part == Part::Handler).next();
        // Distinct bugs often share the handler that retries a call.
        lines.retain(|line| line.part != Part::EarlierHandler);
        Identity {
            violation,
            cause,
            is_about_commit: diagnosis.is_about_commit(),
            is_reset_to_end: violation == Violation::Claim(Kind::Lost)
                && matches!(cause, Cause::OffsetsExpired | Cause::Skipped)
                && diagnosis.culprit == Some(Culprit::Settings),
            process: diagnosis.instance.as_ref().map(|instance| instance.process().into()),
            faults: faults.to_vec(),
            outputs: diagnosis.outputs.clone(),
            handler: handler.map(|line| line.place),
            logged: input.and_then(|input| log.place_for(input)),
            involved: lines.into_iter().map(|line| line.place).collect(),
            call: input.and_then(|input| failed_call(trial, &log, input, cause, faults)),
            error,
            lasting_errors: log.lasting_errors(normal),
            blocked: None,
        }
    }

    pub fn blocked_at(self, blocked: Option<Place>) -> Identity {
        Identity { blocked, ..self }
    }

    pub fn has_cause(&self) -> bool {
        self.cause != Cause::Unknown
    }

    pub fn has_same_diagnosis(&self, other: &Identity) -> bool {
        self.violation == other.violation && self.cause == other.cause
    }

    /// Returns whether two failures are at one line, if both have a line of the same kind.
    fn has_same_place(&self, other: &Identity) -> Option<bool> {
        are_equal(self.handler.as_ref(), other.handler.as_ref())
            .or_else(|| are_equal(self.blocked.as_ref(), other.blocked.as_ref()))
            .or_else(|| are_equal(self.logged.as_ref(), other.logged.as_ref()))
    }

    /// A client's own retries turn one ignored error into several causes, which may surface at
    /// different lines.
    fn is_other_cause_at_call_of(&self, other: &Identity) -> bool {
        self.cause != other.cause
            && self.violation == other.violation
            && are_equal(self.call.as_ref(), other.call.as_ref()) == Some(true)
            && are_equal(self.handler.as_ref(), other.handler.as_ref()) != Some(false)
            && self.process == other.process
    }

    /// A place decides, because one mistake can have several causes, and break several claims.
    pub fn is_same_bug(&self, other: &Identity) -> bool {
        let repeats_write = |it: &Identity| {
            it.violation == Violation::Claim(Kind::Duplicated) && !it.outputs.is_empty()
        };
        if repeats_write(self) && repeats_write(other) {
            // Many faults deliver an input twice, and one idempotent write withstands them all.
            return self.outputs.iter().any(|output| other.outputs.contains(output));
        } else if self.is_other_cause_at_call_of(other) {
            return true;
        } else if let Some(is_same) = self.has_same_place(other) {
            return is_same;
        } else if are_equal(self.process.as_ref(), other.process.as_ref()) == Some(false) {
            return false;
        } else if (self.is_about_commit && other.is_about_commit)
            || (self.is_reset_to_end && other.is_reset_to_end)
            || !self.lasting_errors.is_disjoint(&other.lasting_errors)
        {
            return true;
        }
        let has_same_violation = self.violation == other.violation;
        if self.cause == other.cause {
            let has_same_call = are_equal(self.call.as_ref(), other.call.as_ref()) != Some(false);
            return has_same_call
                && self.error == other.error
                && (has_same_violation || self.has_cause());
        } else if self.has_cause() && other.has_cause() {
            return has_same_violation
                && self.involved.iter().any(|it| other.involved.contains(it));
        }
        // Only its fault says anything about a failure without a cause.
        let faults = main_fault(&self.faults).zip(main_fault(&other.faults));
        faults.is_some_and(|(one, another)| one.has_same_site(another))
    }

    /// Returns the forms of a known bug with which this failure may be compared. A form without a
    /// cause resembles every failure at the site of its fault, so it could join two distinct bugs.
    pub fn comparable<'a>(&self, forms: &'a [Identity]) -> impl Iterator<Item = &'a Identity> {
        let needs_cause = self.has_cause() && forms.iter().any(Identity::has_cause);
        forms.iter().filter(move |form| form.has_cause() || !needs_cause)
    }

    /// Returns whether a failure that is not reduced yet would lead to a known one.
    pub fn repeats(&self, known: &Identity) -> bool {
        let has_its_faults = self.has_same_diagnosis(known)
            && self.has_same_place(known) != Some(false)
            && includes(&self.faults, &known.faults);
        has_its_faults || self.is_same_bug(known)
    }
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode;
    use seedlog::message::Api;

    use super::*;
    use crate::fault::{Action, When};

    fn place(line: u32) -> Place {
        Place { file: "billing.py".into(), line }
    }

    fn failure(kind: Kind, cause: Cause, api: Api) -> Identity {
        Identity {
            violation: Violation::Claim(kind),
            cause,
            faults: vec![Fault::new(Action::ServerError, "app", When::Before, api)],
            is_about_commit: false,
            is_reset_to_end: false,
            process: None,
            outputs: Vec::new(),
            handler: None,
            logged: None,
            involved: Vec::new(),
            call: None,
            error: None,
            lasting_errors: BTreeSet::new(),
            blocked: None,
        }
    }

    fn hang(error: ErrorCode, line: Option<u32>) -> Identity {
        let error = Some(EventKind::Error(Api::OffsetCommit, error));
        Identity { error, ..failure(Kind::Stuck, Cause::Hang, Api::OffsetCommit) }
            .blocked_at(line.map(place))
    }

    #[test]
    fn one_error_branch_is_one_bug_whatever_it_leads_to() {
        let at = |line, failure| Identity { handler: Some(place(line)), ..failure };
        let loss = failure(Kind::Lost, Cause::CommitBeforeAck, Api::Produce);
        let stall = failure(Kind::Stuck, Cause::Unknown, Api::Fetch);
        assert!(at(7, loss.clone()).is_same_bug(&at(7, stall)));
        assert!(!at(7, loss.clone()).repeats(&at(9, loss)));
    }

    #[test]
    fn each_repeated_write_is_one_bug_whatever_has_repeated_it() {
        let repeat = |cause, output: &str| Identity {
            outputs: vec![output.into()],
            ..failure(Kind::Duplicated, cause, Api::OffsetCommit)
        };
        let known = repeat(Cause::Zombie, "payments");
        assert!(known.is_same_bug(&repeat(Cause::NonIdempotentWrite, "payments")));
        assert!(!known.is_same_bug(&repeat(Cause::Zombie, "refunds")));
    }

    #[test]
    fn a_start_at_the_latest_offset_is_one_bug_whatever_has_removed_the_committed_one() {
        let loss = |cause| failure(Kind::Lost, cause, Api::Fetch);
        let reset = |cause| Identity { is_reset_to_end: true, ..loss(cause) };
        assert!(reset(Cause::OffsetsExpired).is_same_bug(&reset(Cause::Skipped)));
        assert!(!reset(Cause::OffsetsExpired).is_same_bug(&loss(Cause::Skipped)));
    }

    #[test]
    fn a_failure_without_a_cause_belongs_to_the_bug_at_the_site_of_its_fault() {
        let loss = failure(Kind::Lost, Cause::CommitBeforeAck, Api::Produce);
        assert!(loss.is_same_bug(&failure(Kind::Stuck, Cause::Unknown, Api::Produce)));
        assert!(!loss.is_same_bug(&failure(Kind::Lost, Cause::Unknown, Api::Fetch)));
    }

    #[test]
    fn a_failure_without_a_cause_does_not_join_two_bugs() {
        let loss = |cause| failure(Kind::Lost, cause, Api::Produce);
        let other = loss(Cause::IgnoredSendError);
        let is_among = |forms: &[Identity]| other.comparable(forms).any(|it| other.repeats(it));
        assert!(is_among(&[loss(Cause::Unknown)]));
        assert!(!is_among(&[loss(Cause::DroppedInRebalance), loss(Cause::Unknown)]));
    }

    #[test]
    fn hangs_that_keep_logging_one_error_are_one_bug_whatever_has_started_them() {
        let logging = |error, text: &str| Identity {
            lasting_errors: [text.into()].into(),
            ..hang(error, None)
        };
        let known = logging(ErrorCode::UnknownMemberId, "the pool is closed");
        assert!(known.is_same_bug(&logging(ErrorCode::RebalanceInProgress, "the pool is closed")));
        assert!(!known.is_same_bug(&logging(ErrorCode::RebalanceInProgress, "no such table")));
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
