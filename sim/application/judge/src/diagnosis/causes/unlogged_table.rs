//! The cause `unlogged-table`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::{Call, TableName};
use crate::diagnosis::crash::{CrashedWrite, WrongTable};
use crate::diagnosis::duplicate::RepeatedWork;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Name;

pub const DEFINITION: Definition = Definition {
    text: "a table is unlogged, so the database empties it after a crash",
    fix: "make it a logged table",
    seen: "A database crash emptied an unlogged table with outputs, markers or an outbox.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_loss(evidence: &Evidence<'_>, crashed: &CrashedWrite<'_>) -> Option<Explanation> {
    explain_unlogged(evidence, crashed.write, crashed.table.as_ref())
}

pub fn of_table(evidence: &Evidence<'_>, wrong: &WrongTable<'_>) -> Option<Explanation> {
    if !wrong.is_named && !wrong.is_undisturbed {
        return None;
    }
    wrong.writes.iter().find_map(|write| explain_unlogged(evidence, write, None))
}

pub fn of_marker(evidence: &Evidence<'_>, work: &RepeatedWork) -> Option<Explanation> {
    work.find_map(|input| explain_unlogged_marker(evidence, input))
}

/// Explains the loss of a write to an unlogged table. A routine may have written `table`.
fn explain_unlogged(
    evidence: &Evidence<'_>,
    write: &Call,
    table: Option<&Name>,
) -> Option<Explanation> {
    let mut unlogged = evidence.history.database.unlogged_tables.iter();
    let name = unlogged.find(|name| {
        write.operation.is_on_table(name) || table.is_some_and(|table| **table == ***name)
    })?;
    let text = format!("the recovery emptied the unlogged {}", TableName::parse(name));
    Some(
        Explanation::at_call(Cause::UnloggedTable, write)
            .with_fact(evidence.crash_after(write)?, text),
    )
}

/// Explains repeated work by a marker that was written both before and after a crash.
fn explain_unlogged_marker(evidence: &Evidence<'_>, input: usize) -> Option<Explanation> {
    let writes: Vec<&Call> =
        evidence.history.calls_of(input).filter(|call| call.has_effect()).collect();
    // A marker is written before the work, or is looked up.
    let first = evidence.baseline_calls(input).next()?;
    let mut markers = writes.iter().filter(|call| call.operation.has_same_object(&first.operation));
    let marker = markers.next()?;
    let crashed = evidence.crash_after(marker)?;
    explain_unlogged(evidence, marker, None).filter(|_| markers.any(|again| again.at > crashed))
}

fn fix_in_store(_: &StoreKind) -> String {
    "create it without UNLOGGED, or run ALTER TABLE ... SET LOGGED".into()
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{Unknown, UnloggedTable};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::stores::{PAY, payer};

    pub const EXAMPLES: &[Example] = &[
        lost(UnloggedTable, payer, |app| {
            app.history.observed.database.unlogged_tables.push("payments".into());
            app.fetch(0..4).ok(PAY, 0..4).commit(4).lose_rows_in_crash()
        }),
        lost(Unknown, payer, |app| app.fetch(0..4).ok(PAY, 0..4).commit(4).lose_rows_in_crash()),
    ];
}
