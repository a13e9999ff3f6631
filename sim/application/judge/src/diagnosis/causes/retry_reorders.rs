//! The cause `retry-reorders`.

use super::{Definition, Hooks};
use crate::diagnosis::order::Reordering;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::overwrites::StaleWrite;
use crate::verdict::diversions;

pub const DEFINITION: Definition = Definition {
    text: "a failed input is retried later, and newer inputs with its key overtake it",
    fix: "retry in place, or send the later inputs of that key through the retry topic too; for a \
        row, write only if the version is newer",
    seen: "An input came back from a retry topic, and took effect after a later input with its \
        key.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_records(evidence: &Evidence<'_>, order: &Reordering<'_>) -> Option<Explanation> {
    was_retried_later(evidence, order.input)
        .then(|| Explanation::new(Cause::RetryReorders, &order.late.by))
}

pub fn of_row(evidence: &Evidence<'_>, stale: &StaleWrite<'_>) -> Option<Explanation> {
    let mut inputs = evidence.history.entity_of(stale.older.input);
    inputs
        .any(|input| was_retried_later(evidence, input))
        .then(|| Explanation::at_call(Cause::RetryReorders, stale.older.call))
}

/// Returns whether the application has read an input back from a topic for retries.
fn was_retried_later(evidence: &Evidence<'_>, input: usize) -> bool {
    let fetches = &evidence.history.inputs()[input].fetches;
    diversions(evidence.baseline, evidence.history, input)
        .any(|record| fetches.iter().any(|fetch| fetch.topic == record.partition.topic))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::RetryReorders;
    use crate::diagnosis::causes::tests::{Example, reordered};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[reordered(RetryReorders, copier, |app| {
        app.fetch(0..4).send_to("orders-retry", 0..1, Written).send(1..4, Written).commit(4);
        app.fetch_from("orders-retry", 0..1).send(0..1, Written)
    })];
}
