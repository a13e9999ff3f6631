//! The cause `highest-offset`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::FailedCall;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "the offset of a finished record is committed while earlier records are unfinished",
    fix: "commit only up to the first record of each partition whose output is not acknowledged",
    seen: "Records were processed concurrently. The commit for a later record passed an earlier \
        one that was unfinished.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_commit(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let step = loss.step.as_ref()?;
    let is_explained = evidence.commits_highest_offset(step, loss.commit)
        && !evidence.may_be_dropped(step, loss.commit);
    is_explained.then(|| Explanation::new(Cause::HighestOffset, &loss.commit.by))
}

/// Other workers go on while the one whose call failed stops the process.
pub fn of_failed_call(evidence: &Evidence<'_>, call: &FailedCall<'_>) -> Option<Explanation> {
    let is_ignored = call.is_skipped && !evidence.was_interrupted(&call.commit.by);
    let is_unfinished = call.is_unwritten && !is_ignored;
    (is_unfinished && evidence.commits_highest_offset(&call.step?, call.commit))
        .then(|| Explanation::new(Cause::HighestOffset, &call.commit.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{HighestOffset, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Kill;
    use crate::fixtures::Sent::{Dropped, Written};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::{fail_first_call, hidden_relay, store, worker_pool};
    use crate::tests::stores::{PAY, payer};

    pub const EXAMPLES: &[Example] = &[
        lost(HighestOffset, copier, |app| {
            app.fetch(0..4).send(0..1, Dropped).send(1..4, Written).commit(4).fault(Kill)
        }),
        lost(HighestOffset, worker_pool, |app| {
            app.fetch(0..4).ok("POST /charges", 1..4).commit(4).fault(Kill)
        }),
        lost(HighestOffset, worker_pool, |app| fail_first_call(app).fault(Kill)),
        lost(Unknown, hidden_relay, |app| store(app, 0..4).fault(Kill)),
        lost(HighestOffset, copier, |app| {
            app.fetch(0..4).send(2..4, Written).send(1..2, Written).commit(4).fault(Kill)
        }),
        // The workers are so fast that only a delayed call shows them to be concurrent.
        lost(HighestOffset, payer, |app| {
            app.fetch(0..4).call(PAY, 0..1, |call| call.committed = None);
            app.ok(PAY, 1..4).commit(4).fault(Kill)
        }),
        // Only outputs that overtake each other show that the first input may have been unfinished.
        lost(Unknown, copier, |app| app.fetch(0..4).send(1..4, Written).commit(4).fault(Kill)),
    ];
}
