//! Classifies the errors of a store that an application did not handle.

use crate::call::{Call, ErrorKind};
use crate::history::History;

pub(super) const DUPLICATE_IN_BATCH: &str = "a duplicate key also keeps other inputs of its batch \
    from being written; skip only the duplicate, as an upsert does, or repeat the others";

/// Returns the kind of error with which a write has failed without an effect.
pub(super) fn write_error(call: &Call) -> Option<ErrorKind> {
    let kind = crate::fault::Failure::of(&call.failure.as_ref()?.error)?.kind();
    kind.filter(|_| !call.is_read() && !call.has_effect())
}

/// Returns whether a write for another input got a duplicate key in the transaction of a failed
/// write.
pub(super) fn has_duplicate_in_batch(history: &History, call: &Call) -> bool {
    let mut batch = history.calls().iter().filter(|other| other.transaction == call.transaction);
    write_error(call).is_some()
        && batch.any(|other| {
            let is_duplicate =
                other.failure.as_ref().is_some_and(|failure| failure.error.is_unique_violation());
            is_duplicate && other.inputs.iter().any(|input| call.inputs != [*input])
        })
}
