//! The cause `lost-update`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::{Call, Protocol};
use crate::content::number;
use crate::diagnosis::race::Race;
use crate::diagnosis::{Cause, Explanation};
use crate::history::{Field, History};
use crate::tokens::may_have_token;

pub const DEFINITION: Definition = Definition {
    text: "a handler writes on the basis of a row that another handler has changed since it was \
        read (lost update)",
    fix: "lock the row with SELECT ... FOR UPDATE, or compute the new value in the UPDATE; to skip \
        duplicates, insert the marker first and rely on its unique key",
    seen: "A handler read a row, another changed it, and the first then overwrote it with a new \
        total, without reading it again.",
    hooks: Hooks {
        text_in_store: Some(text_in_store),
        fix_in_store: Some(fix_in_store),
        ..Hooks::NONE
    },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_race(history: &History, race: &Race<'_>) -> Option<Explanation> {
    let Race { read, other, write } = *race;
    let is_same_row = write.operation.protocol == Protocol::Store && write.has_same_row(other);
    let is_new_total = write.overwrites && has_computed_number(read, write);
    (is_same_row && is_new_total).then(|| race.explain(history, Cause::LostUpdate))
}

pub fn of_table(history: &History, race: &Race<'_>) -> Option<Explanation> {
    Some(race.explain(history, Cause::LostUpdate))
}

/// Returns whether a write has a number that may follow from a read, as a new total does. A claim
/// of a free seat has only identifiers and flags.
fn has_computed_number(read: &Call, write: &Call) -> bool {
    let known = Vec::from_iter(read.sent.values().chain(read.received.values()));
    let new = write.sent.values().filter(|field| !known.contains(field));
    new.filter_map(Field::text).any(|text| number(text).is_some() && !may_have_token(text))
}

fn text_in_store(store: &StoreKind) -> String {
    format!(
        "a handler writes on the basis of a {} that another handler has changed since it was read \
         (lost update)",
        store.words.row
    )
}

fn fix_in_store(store: &StoreKind) -> String {
    let atomic_update = store.idioms.atomic_update;
    let insert_once = store.idioms.insert_once;
    format!(
        "read and change the value atomically, with {atomic_update}; to skip duplicates, write a \
         marker in the same step, with {insert_once}"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{LostUpdate, Unknown};
    use crate::diagnosis::causes::tests::{Example, failed_check};
    use crate::fixtures::adder;
    use crate::tests::calls::{ignored, overtaken, without_token};

    pub const EXAMPLES: &[Example] = &[
        failed_check(LostUpdate, adder, |app| {
            overtaken(app).call("UPDATE accounts", 0..1, without_token)
        }),
        // The update adds to the value, finds a newer version, or is for another row.
        failed_check(Unknown, adder, |app| {
            overtaken(app).call("UPDATE accounts", 0..1, |call| call.inputs.clear())
        }),
        failed_check(Unknown, adder, |app| overtaken(app).call("UPDATE accounts", 0..1, ignored)),
        failed_check(Unknown, adder, |app| {
            overtaken(app).call("UPDATE accounts", 0..1, |call| {
                call.keys = vec![1];
                call.overwrites = true;
            })
        }),
    ];
}
