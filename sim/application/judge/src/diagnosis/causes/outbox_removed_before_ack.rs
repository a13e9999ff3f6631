//! The cause `outbox-removed-before-ack`.

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an outbox row is deleted or marked as sent before its message is acknowledged",
    fix: "wait for the result of every send, and delete or mark only the rows that succeeded",
    seen: "An outbox row was deleted or updated, but its message was never acknowledged.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(removal: &Call) -> Option<Explanation> {
    Some(Explanation::new(Cause::OutboxRemovedBeforeAck, &removal.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OutboxRemovedBeforeAck;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Dropped;
    use crate::tests::calls::{enqueue, outbox, without_token};

    pub const EXAMPLES: &[Example] = &[lost(OutboxRemovedBeforeAck, outbox, |app| {
        enqueue(app, 0..4)
            .call("DELETE outbox", 0..4, without_token)
            .send(0..4, Dropped)
            .fault(Kill)
    })];
}
