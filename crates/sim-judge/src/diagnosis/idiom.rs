//! Words a cause and its fix in the terms of a store.
#![expect(clippy::wildcard_enum_match_arm, reason = "most causes have nothing to do with a store")]

use seedlog_catalog::stores::{Idioms, StoreKind, Words};

use super::Cause;
use crate::call::Operation;

pub fn explanation(cause: Cause, store: Option<&StoreKind>) -> String {
    let Some(Words { row, .. }) = store.map(|product| &product.words) else {
        return cause.text().into();
    };
    match cause {
        Cause::LostUpdate => format!(
            "a handler writes on the basis of a {row} that another handler has changed since it \
             was read (lost update)"
        ),
        Cause::SplitTransaction => {
            format!("the {row}s of one request are written in several transactions")
        }
        _ => cause.text().into(),
    }
}

/// Returns `None` if the general fix needs no idiom.
pub fn fix(cause: Cause, store: &StoreKind) -> Option<String> {
    let Idioms {
        insert_once,
        atomic_update,
        atomic_writes,
        confirmed_writes,
        checked_write,
        serial_handlers,
        ..
    } = store.idioms;
    let Words { table, .. } = store.words;
    Some(match cause {
        Cause::NonIdempotentWrite => format!(
            "write each input only once, with {insert_once}; or store its ID or offset together \
             with the write, in {atomic_writes}"
        ),
        Cause::Zombie => format!("check and write in one atomic step, with {insert_once}"),
        Cause::LostUpdate => format!(
            "read and change the value atomically, with {atomic_update}; to skip duplicates, write \
             a marker in the same step, with {insert_once}"
        ),
        Cause::CheckThenAct => format!(
            "make the check and the write one step, with {checked_write}; if the check looks for \
             something that does not exist yet, write it first, with {insert_once}"
        ),
        Cause::WriteSkew => format!("make the two handlers conflict, with {serial_handlers}"),
        Cause::LockExpired => format!(
            "a pause can outlast any expiry, so make the write safe without the lock: write once \
             with {insert_once}, and change a value with {atomic_update}"
        ),
        Cause::MarkerInSeparateTransaction => format!(
            "keep the marker in the same store as the result; check it and write both in \
             {atomic_writes}, or make the work idempotent"
        ),
        Cause::AsynchronousCommit | Cause::UnacknowledgedWrite => format!(
            "make these writes with {confirmed_writes}, and wait for their results before \
             committing the offset or confirming the request"
        ),
        Cause::UnloggedTable => {
            "create it without UNLOGGED, or run ALTER TABLE ... SET LOGGED".into()
        }
        Cause::SplitTransaction => format!("write them in {atomic_writes}"),
        Cause::DualWrite if !store.is_relational() => format!(
            "also write the event to an outbox {table}, in {atomic_writes}, and send it from \
             there; a consumer can instead repeat both writes for every delivery"
        ),
        _ => return None,
    })
}

/// Returns the fix for a marker and its work in one store.
pub fn combine(marker: &Operation, work: &Operation) -> String {
    let idiom = marker.product().map_or("one transaction", |store| store.idioms.atomic_writes);
    format!(
        "send {marker} and {work} in {idiom}, because a redelivery skips the second when it finds \
         what the first has written"
    )
}
