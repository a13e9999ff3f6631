//! The cause `read-uncommitted`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Fetch;
use crate::verdict::Problem;

pub const DEFINITION: Definition = Definition {
    text: "records of aborted transactions are processed",
    fix: "set isolation.level=read_committed in the consumer",
    seen: "An aborted input was fetched with `read_uncommitted`, and has an output.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_input(evidence: &Evidence<'_>, problem: &Problem) -> Option<Explanation> {
    let input = Some(problem.input).filter(|input| evidence.history.is_aborted(*input))?;
    let Fetch { by, at, .. } = evidence.history.inputs()[input].fetches.first()?;
    let reads_committed =
        evidence.history.clients.get(by).is_some_and(|client| client.reads_committed);
    let text = format!("{by} fetches with isolation.level=read_uncommitted");
    (!reads_committed).then(|| Explanation::new(Cause::ReadUncommitted, by).with_fact(*at, text))
}

/// Explains an output for a record that the application itself has aborted.
pub fn of_own_record(fetch: &Fetch) -> Option<Explanation> {
    Some(Explanation::new(Cause::ReadUncommitted, &fetch.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::ReadUncommitted;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fixtures::copier;
    use crate::history::ExtraKind;

    pub const EXAMPLES: &[Example] =
        &[duplicated(ReadUncommitted, copier, |app| app.extra(ExtraKind::Aborted(2)).copy_all())];
}
