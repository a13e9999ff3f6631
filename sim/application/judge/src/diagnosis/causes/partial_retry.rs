//! The cause `partial-retry`.

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an error rolled back a whole transaction, and only a part of it was repeated",
    fix: "after such an error, repeat the transaction from its beginning",
    seen: "An error rolled back a whole transaction, but the application continued from the failed \
        statement.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_loss(evidence: &Evidence<'_>, calls: &LostCalls<'_>) -> Option<Explanation> {
    of_write(evidence, calls.done.and(calls.write)?)
}

/// Explains a write that was rolled back because of a later one, which alone was repeated.
pub fn of_write(evidence: &Evidence<'_>, write: &Call) -> Option<Explanation> {
    let calls = evidence.history.calls();
    write.failure.as_ref().filter(|_| write.is_in_transaction && write.committed.is_none())?;
    let last = calls.iter().rfind(|call| call.transaction == write.transaction)?;
    let next = calls
        .iter()
        .find(|call| call.by == last.by && call.at > last.at && call.failure.is_none())?;
    let repeats_last =
        next.operation == last.operation && next.inputs == last.inputs && next.keys == last.keys;
    let is_explained = write.at < last.at && repeats_last && next.has_effect();
    is_explained.then(|| Explanation::at_call(Cause::PartialRetry, write))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::PartialRetry;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::stores::{PAY, payer, rolled_back};

    pub const EXAMPLES: &[Example] = &[lost(PartialRetry, payer, |app| {
        app.fetch(0..4).call(PAY, 0..2, rolled_back).ok(PAY, 1..4).commit(4)
    })];
}
