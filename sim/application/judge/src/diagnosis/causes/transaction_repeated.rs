//! The cause `transaction-repeated`.

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "the inputs of a committed transaction were processed again",
    fix: "put the offsets of all its inputs into the transaction, and do not treat a failed commit \
        as an abort",
    seen: "A committed transaction was repeated, because it lacked the input's offset or its \
        response was lost.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_resend(history: &History, copies: &Copies<'_>) -> Option<Explanation> {
    let end = history.end_of(copies.first)?;
    (end.at <= copies.last.at && !end.is_acknowledged)
        .then(|| Explanation::new(Cause::TransactionRepeated, &copies.last.by))
}

pub fn of_redelivery(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { input, first, last, .. } = *copies;
    let end = evidence.history.end_of(first)?;
    // Without a response, the instance may have treated a committed transaction as aborted.
    let is_misread = first.by == last.by && !end.is_acknowledged;
    let lacks_offsets = evidence.commit_in_transaction(input, first, end.at).is_none();
    (lacks_offsets || is_misread).then(|| Explanation::new(Cause::TransactionRepeated, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::TransactionRepeated;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::transactional_copier;
    use crate::tests::diagnosis::transactional;

    pub const EXAMPLES: &[Example] =
        &[duplicated(TransactionRepeated, transactional_copier, |app| {
            transactional(app).fetch(0..4).send(0..4, Written).send_offset(2).end(true).fault(Kill);
            app.start("app#2").handle(2..4)
        })];
}
