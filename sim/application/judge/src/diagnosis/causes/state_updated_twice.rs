//! The cause `state-updated-twice`.

use super::{Definition, Hooks};
use crate::content::Change;
use crate::diagnosis::state::deliveries;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "records are processed again after a failure, and the state counts them twice",
    fix: "write the state and the offsets in one transaction, or store the last offset with the \
        state and skip the records up to it",
    seen: "Inputs were delivered again, and a total counts them twice.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, change: &Change) -> Option<Explanation> {
    let refetch = history.inputs().iter().find_map(|trace| deliveries(trace).nth(1))?;
    (refetch.at <= change.at).then(|| Explanation::new(Cause::StateUpdatedTwice, &refetch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{StateUpdatedTwice, Unknown};
    use crate::diagnosis::causes::tests::{Example, changed};
    use crate::tests::diagnosis::counter;

    pub const EXAMPLES: &[Example] = &[
        changed(StateUpdatedTwice, counter, |app| app.fetch(0..2).handle(0..4).count(0..4, 2)),
        changed(Unknown, counter, |app| app.handle(0..4).count(0..4, 2)),
        changed(Unknown, counter, |app| app.handle(0..4).count(2..4, 0)),
    ];
}
