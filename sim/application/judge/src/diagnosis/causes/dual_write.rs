//! The cause `dual-write`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::{Call, Protocol};
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::{Cause, Explanation};
use crate::history::Destination;

pub const DEFINITION: Definition = Definition {
    text: "the database and another system are written one after the other, and nothing completes \
        the second write after a failure (dual write)",
    fix: "write the event to an outbox table in the same transaction, and send it from there; a \
        consumer can instead repeat both writes for every delivery",
    seen: "A row was committed, but its record or call is missing. The next delivery found the row \
        and did nothing. For a failed HTTP request, either half can be missing.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Takes the failed requests whose writes no single transaction can cover.
pub fn of_request(calls: &LostCalls<'_>) -> Option<Explanation> {
    calls
        .calls
        .first()
        .filter(|_| calls.is_failed_request)
        .map(|call| Explanation::at_call(Cause::DualWrite, call))
}

/// A redelivery found the row, and left out the write to the other system.
pub fn of_redelivery(calls: &LostCalls<'_>, marker: &Call) -> Option<Explanation> {
    let is_result = marker.operation.protocol == Protocol::Store && marker.expiry.is_none();
    let is_elsewhere = matches!(calls.destination, Destination::Topic(_) | Destination::Route(_));
    (is_result && is_elsewhere).then(|| Explanation::at_call(Cause::DualWrite, marker))
}

fn fix_in_store(store: &StoreKind) -> String {
    if store.is_relational() {
        return DEFINITION.fix.into();
    }
    let table = store.words.table;
    let atomic_writes = store.idioms.atomic_writes;
    format!(
        "also write the event to an outbox {table}, in {atomic_writes}, and send it from there; \
         a consumer can instead repeat both writes for every delivery"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::DualWrite;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::calls::{ignored, publisher};

    pub const EXAMPLES: &[Example] = &[
        lost(DualWrite, publisher, |app| app.reject().ok("INSERT orders", 0..4)),
        lost(DualWrite, publisher, |app| {
            app.fetch(0..4).ok("INSERT orders", 0..4).kill();
            app.call("INSERT orders", 0..4, ignored).commit(4)
        }),
    ];
}
