//! The cause `outbox-resend`.

use super::{Definition, Hooks};
use crate::call::Access;
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::step::is_poll;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "an outbox row is sent again, because it had not been deleted or marked as sent",
    fix: "an outbox delivers at least once; give each record an ID, and let the readers \
        deduplicate",
    seen: "An outbox row was polled and sent twice.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    is_relayed_again(evidence, copies.input, copies.first, copies.last)
        .then(|| Explanation::new(Cause::OutboxResend, &copies.last.by))
}

/// Returns whether a relay has polled the same row of an outbox again between two batches.
fn is_relayed_again(evidence: &Evidence<'_>, input: usize, first: &Batch, last: &Batch) -> bool {
    let history = evidence.history;
    let mut polls = history.calls_of(input).filter(|call| is_poll(history, call, input));
    let mut writes = history
        .calls_of(input)
        .filter(|call| call.operation.access == Access::Insert && call.has_effect());
    polls.any(|poll| (first.at..last.at).contains(&poll.at))
        && !writes.any(|write| write.at > first.at)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OutboxResend;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::tests::calls::{enqueue, outbox, polled};

    pub const EXAMPLES: &[Example] = &[duplicated(OutboxResend, outbox, |app| {
        enqueue(app, 0..4).send(0..4, Written).fault(Kill).start("app#2");
        app.call("SELECT outbox", 0..4, polled).send(0..4, Written)
    })];
}
