//! The cause `acks`.

use seedlog::message::produce::Acks;

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "the producer does not wait for replication",
    fix: "set acks=all",
    seen: "A record that was sent with `acks=0` or `acks=1` is not in the log.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, batch: &Batch) -> Option<Explanation> {
    let is_unreplicated = batch.acks == Acks::Leader && evidence.is_discarded(batch);
    (batch.acks == Acks::None || is_unreplicated).then(|| Explanation::new(Cause::Acks, &batch.by))
}

#[cfg(test)]
mod tests {
    use seedlog::message::produce;

    use crate::diagnosis::Cause::{Acks, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::Discarded;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        lost(Acks, copier, |app| {
            app.acks = produce::Acks::Leader;
            app.fetch(0..4).send(0..4, Discarded).commit(4)
        }),
        // With acks=all, nothing explains a missing record.
        lost(Unknown, copier, |app| app.fetch(0..4).send(0..4, Discarded).commit(4)),
    ];
}
