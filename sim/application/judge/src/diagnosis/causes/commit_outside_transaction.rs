//! The cause `commit-outside-transaction`.

use seedlog::message::Api;

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "offsets are committed outside the transaction that writes the output",
    fix: "commit them with sendOffsetsToTransaction and the consumer's group metadata",
    seen: "The application uses transactions, but committed its offsets outside them.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_abort(loss: &Loss<'_>) -> Option<Explanation> {
    loss.commit
        .transactional_id
        .is_none()
        .then(|| Explanation::new(Cause::CommitOutsideTransaction, &loss.commit.by))
}

pub fn of_unsent(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    of_abort(loss).filter(|_| evidence.needs_transaction(loss))
}

pub fn of_duplicate(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    let process = copies.first.by.process();
    let is_explained = ever_sends(evidence, process, Api::OffsetCommit)
        && !ever_sends(evidence, process, Api::TxnOffsetCommit);
    is_explained.then(|| Explanation::new(Cause::CommitOutsideTransaction, &copies.last.by))
}

/// Returns whether a process has sent a kind of request, in this trial or without faults.
fn ever_sends(evidence: &Evidence<'_>, process: &str, api: Api) -> bool {
    evidence.history.has_sent(process, api) || evidence.baseline.history.has_sent(process, api)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::CommitOutsideTransaction;
    use crate::diagnosis::causes::tests::{Example, duplicated, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::transactional_copier;
    use crate::tests::diagnosis::{separate_committer, transactional};

    pub const EXAMPLES: &[Example] = &[
        lost(CommitOutsideTransaction, transactional_copier, |app| {
            transactional(app).fetch(0..4).send(0..4, Written).commit(4).end(false)
        }),
        duplicated(CommitOutsideTransaction, separate_committer, |app| {
            transactional(app).fetch(0..4).send(0..4, Written).end(true).fault(Kill).start("app#2");
            app.fetch(0..4).send(0..4, Written).end(true).commit(4)
        }),
    ];
}
