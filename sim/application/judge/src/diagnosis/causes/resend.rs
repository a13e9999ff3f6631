//! The cause `resend`.

use std::time::Duration;

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;

pub const DEFINITION: Definition = Definition {
    text: "a record is sent again as a new one, although the first attempt was written",
    fix: "leave retries to the idempotent producer, or use a transaction",
    seen: "After a failed or slow send, the output was sent again as a new record.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const SLOW_RESPONSE: Duration = Duration::from_millis(500);

pub fn find(history: &History, copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { first, last, .. } = copies;
    // An application repeats a send that failed, or for which it has stopped waiting.
    let mut between = history
        .batches
        .iter()
        .filter(|other| other.by == first.by && (first.at..last.at).contains(&other.at));
    let has_failure = between
        .any(|other| other.acknowledged().is_none_or(|at| at.since(other.at) > SLOW_RESPONSE));
    let is_in_later_transaction = history.end_of(first).is_some_and(|end| end.at <= last.at);
    (has_failure && !is_in_later_transaction).then(|| Explanation::new(Cause::Resend, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{Resend, Unknown};
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fixtures::Sent::{Unacknowledged, Written};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::from_sequence;

    pub const EXAMPLES: &[Example] = &[
        duplicated(Resend, copier, |app| {
            from_sequence(app, 0).fetch(0..4).send(0..4, Unacknowledged).send(0..4, Written)
        }),
        duplicated(Resend, copier, |app| {
            let now = app.fetch(0..4).send(0..4, Written).wait(2_000).history.active;
            app.history.observed.batches[0].response.iter_mut().for_each(|reply| reply.at = now);
            app.send(0..4, Written)
        }),
        duplicated(Unknown, copier, |app| app.fetch(0..4).send(0..4, Written).send(0..4, Written)),
    ];
}
