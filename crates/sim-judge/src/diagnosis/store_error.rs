//! The conditions of the causes that lie in how an application treats the errors of a store.

use super::step::Step;
use super::{Cause, Detail, Evidence, Explanation};
use crate::call::{Call, ErrorKind};
use crate::fault::Failure;

impl Evidence<'_> {
    /// Narrows down a failed call that an instance did not repeat.
    pub(super) fn explain_unrepeated(&self, failed: &Call) -> Option<Explanation> {
        let kind = Failure::of(&failed.failure.as_ref()?.error)?.kind()?;
        if failed.is_read() || failed.has_effect() {
            return None;
        }
        let is_partial = kind == ErrorKind::PartialBulk;
        let detail = self.has_duplicate_in_batch(failed).then_some(Detail::DuplicateInBatch);
        let cause = if is_partial || failed.is_bulk_item {
            Cause::PartialFailureIgnored
        } else {
            Cause::SwallowedError
        };
        (is_partial || detail.is_some())
            .then(|| Explanation { detail, ..Explanation::at_call(cause, failed) })
    }

    /// Returns whether a write for another input got a duplicate key in the transaction of a call.
    fn has_duplicate_in_batch(&self, call: &Call) -> bool {
        self.history.calls.iter().any(|other| {
            other.transaction == call.transaction
                && other.failure.as_ref().is_some_and(|failure| failure.error.is_unique_violation())
                && other.inputs.iter().any(|input| call.inputs != [*input])
        })
    }

    /// Explains a write that was rolled back because of a later one, which alone was repeated.
    pub(super) fn explain_partial_retry(&self, write: &Call) -> Option<Explanation> {
        let calls = &self.history.calls;
        write.failure.as_ref().filter(|_| write.is_in_transaction && write.committed.is_none())?;
        let last = calls.iter().rfind(|call| call.transaction == write.transaction)?;
        let next = calls
            .iter()
            .find(|call| call.by == last.by && call.at > last.at && call.failure.is_none())?;
        let is_explained = write.at < last.at
            && next.operation == last.operation
            && next.inputs == last.inputs
            && next.keys == last.keys
            && next.has_effect();
        is_explained.then(|| Explanation::at_call(Cause::PartialRetry, write))
    }

    /// Explains a missing write that asks for no response, after a fault at its store.
    pub(super) fn explain_unacknowledged(
        &self,
        input: usize,
        step: Step<'_>,
    ) -> Option<Explanation> {
        let usual = self.baseline_calls(input).find(|call| step.is_attempted_by(call))?;
        let mut points = self.faults(None).filter_map(|(_, fault)| fault.call.as_ref());
        let is_explained =
            usual.is_unacknowledged && points.any(|point| point.has_operation_of(usual));
        is_explained.then(|| Explanation::at_call(Cause::UnacknowledgedWrite, usual))
    }
}
