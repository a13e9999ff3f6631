//! The cause `check-then-act`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::diagnosis::race::Race;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "two handlers read the same data before either has committed, and both act on what they \
        read (check-then-act)",
    fix: "lock the data when reading it, or repeat the condition in the write and check its \
        result",
    seen: "Two handlers read the same data without a lock before either had committed. Both then \
        changed or claimed the same row, or called an API.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Takes the races that are neither a lost update nor write skew.
pub fn find(history: &History, race: &Race<'_>) -> Option<Explanation> {
    Some(race.explain(history, Cause::CheckThenAct))
}

fn fix_in_store(store: &StoreKind) -> String {
    let checked_write = store.idioms.checked_write;
    let insert_once = store.idioms.insert_once;
    format!(
        "make the check and the write one step, with {checked_write}; if the check looks for \
         something that does not exist yet, write it first, with {insert_once}"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::CheckThenAct;
    use crate::diagnosis::causes::tests::Example;
    use crate::tests::races::{diagnose_race, same_row};

    pub const EXAMPLES: &[Example] =
        &[Example::Other(CheckThenAct, || diagnose_race(same_row, [same_row; 2]))];
}
