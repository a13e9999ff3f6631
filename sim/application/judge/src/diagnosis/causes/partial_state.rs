//! The cause `partial-state`.

use super::{Definition, Hooks};
use crate::call::Protocol;
use crate::diagnosis::invariant::Failure;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "the writes of one input are committed separately, so a reader can see only some of \
        them",
    fix: "make these writes in one transaction; if readers may see the state between them, use \
        never-at-rest instead of never",
    seen: "An invariant failed between two commits that one instance made for one input.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains a state that the same handler has repaired with its next write.
pub fn find(history: &History, failure: &Failure<'_>) -> Option<Explanation> {
    let Failure { rows, entity, .. } = failure;
    let wrong = rows.at..=rows.repaired_at?;
    let has_new_step =
        entity.inputs.iter().any(|input| wrong.contains(&history.inputs()[*input].written));
    if has_new_step {
        return None;
    }
    let sends = failure.sends_until_repair();
    if let [.., first, second] = sends[..]
        && failure.writes().next().is_none()
    {
        return (first.by == second.by).then(|| Explanation::new(Cause::PartialState, &first.by));
    }
    let first = failure.writes().filter(|call| call.committed <= Some(rows.at)).last()?;
    let second = failure.writes().find(|call| failure.may_be_repaired_by(call))?;
    let has_event_between = entity.batches().any(|batch| (first.at..second.at).contains(&batch.at));
    let is_one_handler = first.by == second.by && sends.is_empty() && !has_event_between;
    let is_one_store = first.operation.protocol == Protocol::Store
        && first.operation.dependency == second.operation.dependency;
    (is_one_handler && is_one_store).then(|| Explanation::at_call(Cause::PartialState, second))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{PartialState, Unknown};
    use crate::diagnosis::Diagnosis;
    use crate::diagnosis::causes::tests::Example;
    use crate::fixtures::Builder;
    use crate::history::BadRows;
    use crate::tests::races::{diagnose_accounts, wrong_accounts};

    pub const EXAMPLES: &[Example] = &[
        Example::Other(PartialState, || repaired_by("app#1")),
        Example::Other(Unknown, || repaired_by("app#2")),
    ];

    fn repaired_by(instance: &str) -> Diagnosis {
        let mut app = Builder::new();
        let rows = wrong_accounts(app.inputs(2).ok("UPDATE accounts", 0..1));
        let repaired_at = Some(app.by(instance).ok("UPDATE accounts", 0..1).history.active);
        diagnose_accounts(&app, &BadRows { repaired_at, ..rows })
    }
}
