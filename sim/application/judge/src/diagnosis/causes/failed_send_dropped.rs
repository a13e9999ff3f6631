//! The cause `failed-send-dropped`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "a send failed, and its record was treated as done and never sent again",
    fix: "wait for the result of every send; after a failure, retry or report the error, and keep \
        the record",
    seen: "In an application without commits, a send failed and was not repeated.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(batch: &Batch) -> Option<Explanation> {
    batch.failure().map(|_| Explanation::new(Cause::FailedSendDropped, &batch.by))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::{FailedSendDropped, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Terminate;
    use crate::fixtures::Sent::Rejected;
    use crate::fixtures::producer;
    use crate::tests::diagnosis::FAILED;

    pub const EXAMPLES: &[Example] = &[
        lost(FailedSendDropped, producer, |app| {
            app.send(0..4, FAILED).accept(Some("app#1")).restart()
        }),
        lost(Unknown, producer, |app| app.accept(Some("app#1")).restart()),
        lost(FailedSendDropped, producer, |app| {
            app.accept(None).send(0..4, Rejected(NotEnoughReplicas)).wait(9_000);
            app.fault(Terminate).exit().restart()
        }),
    ];
}
