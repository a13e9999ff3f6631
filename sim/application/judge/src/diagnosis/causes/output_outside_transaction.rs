//! The cause `output-outside-transaction`.

use seedlog::message::Api;

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "the application uses transactions, but this output was sent outside them",
    fix: "send the output with the transactional producer; if a framework sends it, report this to \
        its authors, and let the readers deduplicate",
    seen: "It wrote an output outside them.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, copies: &Copies<'_>) -> Option<Explanation> {
    history
        .has_sent(copies.first.by.process(), Api::EndTxn)
        .then(|| Explanation::new(Cause::OutputOutsideTransaction, &copies.last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::OutputOutsideTransaction;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::transactional_copier;

    pub const EXAMPLES: &[Example] =
        &[duplicated(OutputOutsideTransaction, transactional_copier, |app| {
            app.fetch(0..4).send(0..4, Written).fault(Kill).start("app#2");
            app.fetch(0..4).send(0..4, Written).send_offset(4).end(true)
        })];
}
