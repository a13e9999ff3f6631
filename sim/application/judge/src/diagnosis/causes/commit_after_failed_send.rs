//! The cause `commit-after-failed-send`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Explanation};
use crate::history::{Batch, History};

pub const DEFINITION: Definition = Definition {
    text: "a transaction was committed although one of its sends failed",
    fix: "wait for the result of every send before the commit, and abort if one failed; this \
        client does not do that for you",
    seen: "A transaction was committed after one of its sends had failed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, batch: &Batch) -> Option<Explanation> {
    (history.end_of(batch)?.is_commit && batch.failure().is_some())
        .then(|| Explanation::new(Cause::CommitAfterFailedSend, &batch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::CommitAfterFailedSend;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::transactional_copier;
    use crate::tests::diagnosis::{FAILED, transactional};

    pub const EXAMPLES: &[Example] = &[lost(CommitAfterFailedSend, transactional_copier, |app| {
        transactional(app).fetch(0..4).send(0..4, FAILED).send_offset(4).end(true)
    })];
}
