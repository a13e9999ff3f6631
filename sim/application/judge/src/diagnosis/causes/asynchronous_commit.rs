//! The cause `asynchronous-commit`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::crash::{CrashedWrite, WrongTable};
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "the database confirms a commit before it is on disk, and loses it in a crash",
    fix: "turn on synchronous commits for these transactions",
    seen: "A database crash lost a row whose commit had not waited for the disk.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_loss(evidence: &Evidence<'_>, crashed: &CrashedWrite<'_>) -> Option<Explanation> {
    explain_asynchronous(evidence, crashed.write)
}

pub fn of_table(evidence: &Evidence<'_>, wrong: &WrongTable<'_>) -> Option<Explanation> {
    if !wrong.is_undisturbed {
        return None;
    }
    wrong.writes.iter().find_map(|write| explain_asynchronous(evidence, write))
}

fn explain_asynchronous(evidence: &Evidence<'_>, write: &Call) -> Option<Explanation> {
    let crashed = write.has_asynchronous_commit.then(|| evidence.crash_after(write))??;
    let text = format!("the commit of {} had not waited for the disk", write.operation);
    Some(Explanation::at_call(Cause::AsynchronousCommit, write).with_fact(crashed, text))
}

fn fix_in_store(store: &StoreKind) -> String {
    let confirmed_writes = store.idioms.confirmed_writes;
    format!(
        "make these writes with {confirmed_writes}, and wait for their results before committing \
         the offset or confirming the request"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::AsynchronousCommit;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::stores::{PAY, payer};

    pub const EXAMPLES: &[Example] = &[lost(AsynchronousCommit, payer, |app| {
        app.fetch(0..4).call(PAY, 0..4, |call| call.has_asynchronous_commit = true);
        app.commit(4).lose_rows_in_crash()
    })];
}
