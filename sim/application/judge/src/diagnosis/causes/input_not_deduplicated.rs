//! The cause `input-not-deduplicated`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::ExtraKind;
use crate::tokens::token;
use crate::verdict::Problem;

pub const DEFINITION: Definition = Definition {
    text: "the input topic has a record twice, and both copies are processed",
    fix: "skip an input whose ID is known, and store that ID together with the output; offsets and \
        transactions cannot tell that two records are the same",
    seen: "An input was sent twice, and both copies have an output.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains the outputs of an input that the test has written twice.
pub fn find(evidence: &Evidence<'_>, problem: &Problem) -> Option<Explanation> {
    let input = problem.input;
    let history = evidence.history;
    let copy =
        history.extra_records.iter().find(|record| record.kind == ExtraKind::Repeated(input))?;
    if !evidence.is_orderly() || history.is_disturbed(input) {
        return None;
    }
    let by = &history.inputs()[input].fetches.first()?.by;
    let text = format!(
        "{} got a copy of input {} at offset {}",
        copy.partition,
        token(input),
        copy.offset
    );
    Some(Explanation::new(Cause::InputNotDeduplicated, by).with_fact(copy.at, text))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::InputNotDeduplicated;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::copier;
    use crate::history::ExtraKind;

    pub const EXAMPLES: &[Example] = &[duplicated(InputNotDeduplicated, copier, |app| {
        app.extra(ExtraKind::Repeated(1)).copy_all().send(1..2, Written)
    })];
}
