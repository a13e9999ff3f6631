//! The cause `state-lost`.

use super::{Definition, Hooks};
use crate::content::Change;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Logged;

pub const DEFINITION: Definition = Definition {
    text: "the state with which an instance takes over lacks inputs that were already committed",
    fix: "keep the state in a changelog topic or a shared store, write it before or with the \
        offsets, and restore it on assignment",
    seen: "After another instance took over, a window or a total lacks a committed input.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_window(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    let is_in_window = loss.attempts.is_empty() && evidence.baseline.has_windows();
    (is_in_window && evidence.successor(loss.input, Some(by)).is_some())
        .then(|| Explanation::new(Cause::StateLost, by))
}

pub fn of_total(evidence: &Evidence<'_>, change: &Change) -> Option<Explanation> {
    let history = evidence.history;
    let successor = evidence.successor(0, None).filter(|next| next.at <= change.at)?;
    // A final result that was never written says nothing about the state.
    let mut own = history.batches.iter().filter(|batch| batch.by == successor.by);
    let has_written = own.any(|batch| {
        Some(&batch.to.topic) == change.destination.topic()
            && history.logged(batch) == Logged::Readable
    });
    (has_written && evidence.unread_table(successor).is_none())
        .then(|| Explanation::new(Cause::StateLost, &successor.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::StateLost;
    use crate::diagnosis::causes::tests::{Example, changed};
    use crate::tests::diagnosis::counter;

    pub const EXAMPLES: &[Example] = &[changed(StateLost, counter, |app| {
        app.handle(0..2).start("app#2").handle(2..4).count(2..4, 0)
    })];
}
