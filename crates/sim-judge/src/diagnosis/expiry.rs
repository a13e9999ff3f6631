//! The conditions of the causes that lie in a lock, or in a marker that expires.

use seedlog::time::Instant;

use super::{Cause, Evidence, Explanation};
use crate::call::{Access, Call};
use crate::history::{Destination, describe_duration};

/// Returns when what a call has written expires at the earliest.
fn deadline(call: &Call) -> Option<Instant> {
    Some(call.at + call.expiry?).filter(|_| call.has_effect())
}

fn has_same_key(one: &Call, other: &Call) -> bool {
    one.operation.has_same_object(&other.operation) && one.keys.first() == other.keys.first()
}

/// Explains a violation by the expiry of what a call has written.
fn expired(cause: Cause, noun: &str, write: &Call) -> Option<Explanation> {
    let text = format!(
        "the {noun} of {} in {} expired after {}",
        write.by,
        write.operation.local_object(),
        describe_duration(write.expiry?)
    );
    Some(Explanation::new(cause, &write.by).with_fact(deadline(write)?, text))
}

impl Evidence<'_> {
    /// Explains a write of an instance whose lock another instance had taken in the meantime.
    pub(super) fn explain_expired_lock(&self, write: &Call) -> Option<Explanation> {
        let uses: Vec<&Call> = (self.history.calls.iter())
            .filter(|call| call.has_effect() && call.transaction != write.transaction)
            // The claim of an input may become its marker, and is then never deleted.
            .filter(|call| {
                self.locks.is_used_by(call) || (call.is_conditional && call.has_tokens())
            })
            .collect();
        let mut own = uses.iter().filter(|call| call.by == write.by && call.at <= write.at);
        let claim = own.rfind(|call| {
            (call.expiry.is_some() || call.operation.access == Access::Delete)
                && (call.inputs.is_empty()
                    || write.inputs.is_empty()
                    || call.inputs == write.inputs)
        })?;
        let unprotected = deadline(claim)?..write.committed?;
        let is_taken = uses.iter().any(|other| {
            other.by != write.by
                && has_same_key(claim, other)
                && unprotected.contains(&other.committed.unwrap_or(other.at))
        });
        expired(Cause::LockExpired, "lock", claim).filter(|_| is_taken)
    }

    /// Explains repeated work by a check for an input that came after its marker had expired.
    pub(super) fn explain_expired_marker(
        &self,
        input: usize,
        output: &Destination,
    ) -> Option<Explanation> {
        let calls: Vec<&Call> = (self.history.calls_of(input))
            .filter(|call| !self.locks.is_used_by(call) && !output.is_written_by(call))
            .collect();
        calls.iter().enumerate().find_map(|(index, check)| {
            let is_absent = if check.is_read() {
                check.rows == Some(0) && check.failure.is_none()
            } else {
                // The condition in a script is not visible.
                (check.is_conditional || check.is_nested) && check.has_effect()
            };
            let marker = calls[..index].iter().rfind(|call| {
                call.has_effect()
                    && call.operation.has_same_object(&check.operation)
                    && call.transaction != check.transaction
                    && (call.operation.access != Access::Write || call.expiry.is_some())
            })?;
            let is_explained =
                is_absent && deadline(marker)? <= check.executed? && !self.is_cached(input, marker);
            expired(Cause::MarkerExpired, "marker", marker).filter(|_| is_explained)
        })
    }

    /// Returns whether a write keeps the result of a lookup. Its expiry only repeats the lookup.
    fn is_cached(&self, input: usize, write: &Call) -> bool {
        let mut earlier = self.history.calls_of(input).filter(|call| call.at < write.at);
        let previous = earlier
            .rfind(|call| call.is_read() || !call.operation.has_same_object(&write.operation));
        !write.is_conditional
            && previous.is_some_and(|call| {
                call.is_read() && !call.operation.has_same_object(&write.operation)
            })
    }

    /// Explains an input whose last call before it was given up found its lock taken.
    pub(super) fn explain_taken_lock(&self, input: usize, last: &Call) -> Option<Explanation> {
        let claim = self.baseline_calls(input).find(|call| self.locks.is_used_by(call))?;
        let is_refused = last.operation == claim.operation
            && last.rows == Some(0)
            && last.failure.as_ref().is_none_or(|failure| failure.error.is_unique_violation());
        let mut earlier = self.history.calls_of(input).filter(|call| call.at < last.at);
        let holder = earlier.rfind(|call| self.locks.is_used_by(call) && call.has_effect())?;
        let is_held = holder.operation.access != Access::Delete
            && deadline(holder).is_none_or(|at| at > last.at);
        (is_refused && is_held && !self.was_interrupted(&last.by))
            .then(|| Explanation::new(Cause::SkippedWhileLocked, &last.by))
    }
}
