//! The cause `commit-not-used`.

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Rewind;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an instance read and processed records that its group had already committed",
    fix: "resume at the committed offset after each start and assignment, not at a position from \
        earlier; if you store positions elsewhere, store them with the output",
    seen: "A committed input was delivered again, although nothing had failed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, rewind: &Rewind<'_>) -> Option<Explanation> {
    // A delayed commit may have taken effect only after the delivery.
    let was_in_effect = evidence.is_orderly_during(rewind.commit.at..rewind.fetch.at);
    (was_in_effect && rewind.backward.is_none())
        .then(|| Explanation::new(Cause::CommitNotUsed, &rewind.fetch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::CommitNotUsed;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Join;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] =
        &[duplicated(CommitNotUsed, copier, |app| app.handle(0..4).fault(Join).take_over())];
}
