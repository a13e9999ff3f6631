//! Finds the copies that a service has refused because of a conflict, which the baseline never has.
//!
//! A refusal must be explicit: an error response, or an output that follows the conflict and
//! differs from that of a success. A copy that only disappears after a conflict is lost.

use std::collections::BTreeSet;

use seedlog_catalog::stores::ErrorKind;

use super::{Effect, SerialOutcomes, count_with};
use crate::call::{Call, CallError};
use crate::history::{Destination, Field, History, Submission, names_only_entity};
use crate::model::{Diversion, diversion};

/// Conflict, Precondition Failed and Locked.
const CONFLICT_STATUSES: [u16; 3] = [409, 412, 423];

/// Returns whether a call has ended as it does when another handler was first.
pub(super) fn has_failed(call: &Call) -> bool {
    let has_conflict_error = call.failure.as_ref().is_some_and(|failure| match failure.error {
        CallError::Store { kind, .. } => {
            matches!(
                kind,
                Some(ErrorKind::Conflict | ErrorKind::LockTimeout | ErrorKind::DuplicateKey)
            )
        }
        CallError::Status(status) => CONFLICT_STATUSES.contains(&status),
        CallError::FailureResponse | CallError::Disconnected => false,
    });
    // A condition no longer holds, or SKIP LOCKED has left out the row.
    let has_no_row = call.rows == Some(0) && (!call.is_read() || call.locks_rows);
    // This is the result of a function such as pg_try_advisory_lock.
    let is_false = call.received.values().map(Field::text).eq([Some("\"f\"")]);
    has_conflict_error || has_no_row || is_false
}

/// Returns whether a call fails only because a redelivery repeats it.
fn is_repetition(history: &History, call: &Call) -> bool {
    let mut earlier = call.inputs.iter().flat_map(|input| history.calls_of(*input));
    let is_for_entity = call.inputs.iter().all(|input| names_only_entity(&call.sent, *input));
    !is_for_entity
        && earlier.any(|other| {
            let is_same = other.operation == call.operation && other.inputs == call.inputs;
            is_same && other.has_effect() && other.at < call.at
        })
}

/// Returns whether the instance that had a conflict has then written an output for a copy.
fn follows(history: &History, conflict: &Call, copy: usize, destination: &Destination) -> bool {
    let mut writes =
        history.calls_of(copy).filter(|call| call.has_effect() && destination.is_written_by(call));
    let mut sends =
        history.batches_of(copy).filter(|batch| destination.topic() == Some(&batch.to.topic));
    writes.any(|call| call.by == conflict.by && call.at >= conflict.at)
        || sends.any(|batch| batch.by == conflict.by && batch.at >= conflict.at)
}

/// Returns whether the application still has to finish the inputs in a destination.
fn is_for_retries(history: &History, destination: &Destination) -> bool {
    let has_retry_name =
        |name: &str| diversion(name).is_some_and(|choice| choice.role == Diversion::Retries);
    match destination {
        Destination::Topic(topic) => history.is_read(topic) || has_retry_name(topic),
        Destination::Table(table) => has_retry_name(table) || history.is_polled(table),
        Destination::Route(_) | Destination::Sink => false,
    }
}

/// Returns whether an effect replaces something that a successful copy has.
fn is_other_ending(
    history: &History,
    effect: &Effect,
    own: &BTreeSet<Effect>,
    usual: &BTreeSet<Effect>,
) -> bool {
    let mut lacking = usual.difference(own);
    match effect {
        Effect::Rejected => true,
        Effect::Accepted | Effect::NoOutput(_) => false,
        Effect::Output(destination) => {
            lacking.next().is_some() && !is_for_retries(history, destination)
        }
        Effect::Field { .. } => lacking.any(|other| {
            other.destination() == effect.destination() && other.path() == effect.path()
        }),
    }
}

/// Returns whether a copy has a value that the handlers without faults write and later replace,
/// such as `pending`.
fn is_intermediate(normal: &History, effect: &Effect, first: usize) -> bool {
    let Some(text) = effect.text() else { return false };
    let calls = normal.entity_of(first).flat_map(|input| normal.calls_of(input));
    calls.flat_map(|call| call.sent.values()).any(|field| field.text() == Some(text))
}

impl SerialOutcomes {
    fn conflicts<'a>(&self, history: &'a History, input: usize) -> Vec<&'a Call> {
        let calls = history.entity_of(input).flat_map(|step| history.calls_of(step));
        calls
            .filter(|call| has_failed(call) && !is_repetition(history, call))
            .filter(|call| call.failure.is_some() || !self.usual_failures.contains(&call.operation))
            .collect()
    }

    /// Returns the refused copies among all inputs of an entity. `normal` is a run without faults.
    pub fn refused_copies(&self, normal: &History, history: &History, input: usize) -> Vec<usize> {
        if self.steps.is_empty() {
            return Vec::new();
        }
        let conflicts = self.conflicts(history, input);
        // A service may also notice a conflict in its memory, without any call.
        let has_client_error = |copy: usize| {
            matches!(history.inputs()[copy].submission, Some(Submission::Invalid { .. }))
                && !history.entity_of(copy).any(|step| history.is_disturbed(step))
        };
        let mut refused = Vec::new();
        if conflicts.is_empty() && !history.entity_of(input).any(has_client_error) {
            return refused;
        }
        for first in history.entity_of(input) {
            let Some(step) = self.steps.get(&history.steps.position(first)) else { continue };
            let copies = self.effects_of(history, history.copies_of(first));
            for (copy, own) in (first..).zip(&copies) {
                let mut endings = own.difference(&step.usual).filter(|effect| {
                    let limit = self.limit(first, effect);
                    let is_final =
                        limit > 0 || !is_intermediate(normal, effect, first % self.count);
                    count_with(&copies, effect) > limit
                        && is_final
                        && is_other_ending(history, effect, own, &step.usual)
                });
                let is_refused = endings.any(|effect| match effect.destination() {
                    Some(output) => {
                        conflicts.iter().any(|conflict| follows(history, conflict, copy, output))
                    }
                    None if *effect != Effect::Rejected => !conflicts.is_empty(),
                    // An error after a write may leave the work half done, which must be judged.
                    None => own.len() == 1 && (has_client_error(copy) || !conflicts.is_empty()),
                });
                refused.extend(is_refused.then_some(copy));
            }
        }
        refused
    }
}
