//! The cause `marker-expired`.

use super::{Definition, Hooks};
use crate::call::{Access, Call};
use crate::diagnosis::duplicate::RepeatedWork;
use crate::diagnosis::expiry::{deadline, expired};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Destination;

pub const DEFINITION: Definition = Definition {
    text: "the marker of a processed input expires before the input is delivered again",
    fix: "keep the marker for as long as the input can be delivered again, such as the retention \
        of its topic, or make the work idempotent",
    seen: "A marker had expired when its input came again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, work: &RepeatedWork) -> Option<Explanation> {
    work.find_map(|input| explain_expired_marker(evidence, input, &work.output))
}

/// Explains repeated work by a check for an input that came after its marker had expired.
fn explain_expired_marker(
    evidence: &Evidence<'_>,
    input: usize,
    output: &Destination,
) -> Option<Explanation> {
    let calls: Vec<&Call> = (evidence.history.calls_of(input))
        .filter(|call| !evidence.locks.is_used_by(call) && !output.is_written_by(call))
        .collect();
    calls.iter().enumerate().find_map(|(index, check)| {
        let is_absent = if check.is_read() {
            check.rows == Some(0) && check.failure.is_none()
        } else {
            // The condition in a script is not visible.
            (check.is_conditional || check.is_nested) && check.has_effect()
        };
        let marker = calls[..index].iter().rfind(|call| {
            let is_earlier_write = call.has_effect()
                && call.operation.has_same_object(&check.operation)
                && call.transaction != check.transaction;
            let decides_expiry = call.operation.access != Access::Write || call.expiry.is_some();
            is_earlier_write && decides_expiry
        })?;
        let is_explained = is_absent
            && deadline(marker)? <= check.executed?
            && !is_cached(evidence, input, marker);
        expired(Cause::MarkerExpired, "marker", marker).filter(|_| is_explained)
    })
}

/// Returns whether a write keeps the result of a lookup. Its expiry only repeats the lookup.
fn is_cached(evidence: &Evidence<'_>, input: usize, write: &Call) -> bool {
    let mut earlier = evidence.history.calls_of(input).filter(|call| call.at < write.at);
    let previous =
        earlier.rfind(|call| call.is_read() || !call.operation.has_same_object(&write.operation));
    !write.is_conditional
        && previous
            .is_some_and(|call| call.is_read() && !call.operation.has_same_object(&write.operation))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::MarkerExpired;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::tests::stores::{claim, payer};

    pub const EXAMPLES: &[Example] =
        &[duplicated(MarkerExpired, payer, |app| app.pay_twice(claim, 45_000))];
}
