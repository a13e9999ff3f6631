//! The cause `write-skew`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::Protocol;
use crate::diagnosis::race::Race;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "two handlers check the same data and then change different parts of it, so neither \
        notices the other (write skew)",
    fix: "use serializable transactions and retry them, or let both handlers lock the same row \
        before their check",
    seen: "Two handlers read the same data without a lock before either had committed, and then \
        wrote different rows.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, race: &Race<'_>) -> Option<Explanation> {
    let is_other_row =
        race.write.operation.protocol == Protocol::Store && !race.write.has_same_row(race.other);
    is_other_row.then(|| race.explain(history, Cause::WriteSkew))
}

fn fix_in_store(store: &StoreKind) -> String {
    let serial_handlers = store.idioms.serial_handlers;
    format!("make the two handlers conflict, with {serial_handlers}")
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::WriteSkew;
    use crate::diagnosis::causes::tests::Example;
    use crate::tests::races::{diagnose_race, same_row};

    pub const EXAMPLES: &[Example] = &[Example::Other(WriteSkew, || {
        diagnose_race(same_row, [|call| call.keys = vec![1, 2], |call| call.keys = vec![1, 3]])
    })];
}
