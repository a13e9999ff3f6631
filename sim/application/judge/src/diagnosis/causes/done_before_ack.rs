//! The cause `done-before-ack`.

use super::{Definition, Hooks};
use crate::diagnosis::producer::Uncommitted;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "the producer treats a record as done before it is acknowledged, and never sends it \
        again",
    fix: "wait for the acknowledgment of a record before you treat it as done at its source",
    seen: "A relay stopped before its record was acknowledged, and did not send it again after the \
        restart.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Takes the interrupted sends whose input was neither a record nor a request.
pub fn of_interruption(uncommitted: &Uncommitted<'_>) -> Option<Explanation> {
    Some(Explanation::new(Cause::DoneBeforeAck, uncommitted.by?))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::DoneBeforeAck;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Dropped;
    use crate::fixtures::producer;

    pub const EXAMPLES: &[Example] = &[lost(DoneBeforeAck, producer, |app| {
        app.accept(None).send(0..4, Dropped).fault(Kill).restart()
    })];
}
