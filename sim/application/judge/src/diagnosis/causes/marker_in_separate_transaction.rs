//! The cause `marker-in-separate-transaction`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::{Call, Operation, Protocol, TableName};
use crate::diagnosis::dependency::{LostCalls, RepeatedCall};
use crate::diagnosis::{Cause, Detail, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an input is marked as done in a different transaction from its work",
    fix: "check for the marker, write it and write the result in one transaction or script; if \
        they are in different systems, make the work idempotent",
    seen: "A fault came between the marker and the work. The work is lost if the marker comes \
        first, and repeated if it comes last. A marker is a row or key with which the application \
        records that an input is done.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_removal(calls: &LostCalls<'_>, removal: &Call) -> Option<Explanation> {
    calls
        .destination
        .table()
        .map(|_| Explanation::new(Cause::MarkerInSeparateTransaction, &removal.by))
}

/// Explains an output that a redelivery left out because it found an earlier write.
pub fn before_work(calls: &LostCalls<'_>, marker: &Call) -> Option<Explanation> {
    let is_in_database = marker.operation.protocol == Protocol::Store;
    let detail = calls
        .step
        .and_then(|step| step.operation())
        .filter(|work| is_in_database && work.dependency == marker.operation.dependency)
        .map(|work| Detail::Advice(combine(&marker.operation, work)));
    let store = calls.destination.table().map(|table| TableName::parse(table).product);
    Some(Explanation {
        detail,
        store,
        ..Explanation::new(Cause::MarkerInSeparateTransaction, &marker.by)
    })
}

/// Without faults, the application looks for a marker, does the work, and then writes the marker.
pub fn after_work(evidence: &Evidence<'_>, repeated: &RepeatedCall<'_>) -> Option<Explanation> {
    let usual =
        || evidence.baseline_calls(repeated.input).filter(|call| !evidence.locks.is_used_by(call));
    let check = usual().find(|call| call.is_read() && !call.inputs.is_empty())?;
    let marker = usual().rfind(|call| call.has_effect())?;
    let mut between = evidence
        .baseline
        .history
        .calls()
        .iter()
        .filter(|call| (check.at..marker.at).contains(&call.at));
    let has_separate_work = between.any(|call| {
        let is_same_handler =
            call.by == marker.by && (call.inputs.is_empty() || call.inputs == marker.inputs);
        let is_work = call.has_effect() && !evidence.locks.is_used_by(call);
        is_same_handler && is_work && call.transaction != marker.transaction
    });
    (check.operation.has_same_object(&marker.operation) && has_separate_work)
        .then(|| Explanation::at_call(Cause::MarkerInSeparateTransaction, repeated.last))
}

/// Returns the fix for a marker and its work in one store.
fn combine(marker: &Operation, work: &Operation) -> String {
    let idiom = marker.product().map_or("one transaction", |store| store.idioms.atomic_writes);
    format!(
        "send {marker} and {work} in {idiom}, because a redelivery skips the second when it finds \
         what the first has written"
    )
}

fn fix_in_store(store: &StoreKind) -> String {
    let atomic_writes = store.idioms.atomic_writes;
    format!(
        "keep the marker in the same store as the result; check it and write both in \
         {atomic_writes}, or make the work idempotent"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::MarkerInSeparateTransaction;
    use crate::diagnosis::causes::tests::{Example, duplicated, lost};
    use crate::fault::Action::Kill;
    use crate::tests::calls::{caller, ignored, inbox};
    use crate::tests::stores::{MARK, PAY};

    pub const EXAMPLES: &[Example] = &[
        lost(
            MarkerInSeparateTransaction,
            || caller(&["INSERT orders", "INSERT items"]),
            |app| {
                app.fetch(0..4).ok("INSERT orders", 0..4).fault(Kill).start("app#2").fetch(0..4);
                app.call("INSERT orders", 0..4, |call| call.rows = Some(0));
                app.ok("SELECT orders", 0..4).commit(4)
            },
        ),
        lost(MarkerInSeparateTransaction, inbox, |app| {
            app.fetch(0..4)
                .ok("INSERT seen", 0..4)
                .kill()
                .call("INSERT seen", 0..4, ignored)
                .commit(4)
        }),
        duplicated(
            MarkerInSeparateTransaction,
            || caller(&["SELECT seen", "INSERT payments", "INSERT seen"]),
            |app| app.fetch(0..4).ok("INSERT payments", 0..4).kill().ok("INSERT payments", 0..4),
        ),
        // The redelivery skips only the second of three writes.
        lost(
            MarkerInSeparateTransaction,
            || caller(&[MARK, PAY, "UPDATE audit"]),
            |app| {
                app.fetch(0..4).ok(MARK, 0..4).kill().call(MARK, 0..4, ignored);
                app.ok("UPDATE audit", 0..4).commit(4)
            },
        ),
    ];
}
