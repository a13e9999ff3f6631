//! The cause `incompatible-versions`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::RepeatedCall;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "one version of the application repeats the work that the other version has done for an \
        input",
    fix: "let each version recognize the markers and keys that the other writes; change their \
        format in two releases, of which the first only learns to read it",
    seen: "After an upgrade or a rollback, one version repeated a write that the other had made.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(history: &History, repeated: &RepeatedCall<'_>) -> Option<Explanation> {
    let last = repeated.last;
    let mut writes = history.calls_of(repeated.input).filter(|call| call.has_effect());
    let first = writes.find(|call| call.operation == last.operation)?;
    (history.is_upgraded(&first.by) != history.is_upgraded(&last.by))
        .then(|| Explanation::new(Cause::IncompatibleVersions, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::IncompatibleVersions;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action;
    use crate::tests::stores::{PAY, payer};

    pub const EXAMPLES: &[Example] = &[duplicated(IncompatibleVersions, payer, |app| {
        app.fetch(0..4).ok(PAY, 0..4).fault(Action::Upgrade).kill().ok(PAY, 0..4)
    })];
}
