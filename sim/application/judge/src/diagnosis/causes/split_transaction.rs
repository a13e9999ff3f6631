//! The cause `split-transaction`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "the rows of one request are written in several transactions",
    fix: "write them in one transaction",
    seen: "A failed request left rows in only some of its tables.",
    hooks: Hooks {
        text_in_store: Some(text_in_store),
        fix_in_store: Some(fix_in_store),
        ..Hooks::NONE
    },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// One transaction can keep a request from failing halfway if all its writes go to one database.
pub fn find(history: &History, calls: &LostCalls<'_>) -> Option<Explanation> {
    let LostCalls { input, destination, .. } = calls;
    let first = calls.calls.first().filter(|_| calls.is_failed_request)?;
    let has_only_rows =
        destination.table().is_some() && history.inputs()[*input].records.is_empty();
    let is_one_store =
        calls.calls.iter().all(|call| call.operation.dependency == destination.location());
    (has_only_rows && is_one_store).then(|| Explanation::at_call(Cause::SplitTransaction, first))
}

fn text_in_store(store: &StoreKind) -> String {
    format!("the {}s of one request are written in several transactions", store.words.row)
}

fn fix_in_store(store: &StoreKind) -> String {
    let atomic_writes = store.idioms.atomic_writes;
    format!("write them in {atomic_writes}")
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::SplitTransaction;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::calls::inbox;

    pub const EXAMPLES: &[Example] =
        &[lost(SplitTransaction, inbox, |app| app.reject().ok("INSERT seen", 0..4))];
}
