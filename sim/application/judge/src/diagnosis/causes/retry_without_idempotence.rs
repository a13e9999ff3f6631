//! The cause `retry-without-idempotence`.

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::loss::is_retriable;
use crate::diagnosis::order::Reordering;
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "the producer retries without idempotence",
    fix: "turn on the idempotent producer (enable.idempotence=true), and leave retries to the \
        client",
    seen: "The client repeated a failed or slow send, and idempotence was off.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_resend(copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { first, last, .. } = copies;
    let is_unacknowledged = first.acknowledged().is_none_or(|at| at > last.at);
    (first.sequence.is_none() && is_unacknowledged)
        .then(|| Explanation::new(Cause::RetryWithoutIdempotence, &last.by))
}

pub fn of_order(order: &Reordering<'_>) -> Option<Explanation> {
    let Reordering { first, late, early, .. } = order;
    // A client without idempotence may put a record into another batch when it retries.
    let is_retry =
        first.id == late.id || first.failure().is_some_and(|failure| is_retriable(failure.error));
    let is_overtaken = is_retry && late.by == early.by && first.at < early.at;
    (late.sequence.is_none() && (order.is_pipelined() || is_overtaken))
        .then(|| Explanation::new(Cause::RetryWithoutIdempotence, &late.by))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::RetryWithoutIdempotence;
    use crate::diagnosis::causes::tests::{Example, duplicated, reordered};
    use crate::fault::Action::Terminate;
    use crate::fixtures::Sent::{Dropped, Rejected, Unacknowledged, Written};
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        duplicated(RetryWithoutIdempotence, copier, |app| {
            app.fetch(0..4).send(0..4, Unacknowledged).send(0..4, Written)
        }),
        reordered(RetryWithoutIdempotence, copier, |app| {
            app.fetch(0..4).send(0..2, Rejected(NotEnoughReplicas)).wait(5);
            app.send(2..4, Written).send(0..2, Written)
        }),
        reordered(RetryWithoutIdempotence, copier, |app| {
            app.fetch(0..4).send(0..2, Dropped).send(2..4, Written).send(0..2, Written)
        }),
        // The first instance only fetched ahead.
        duplicated(RetryWithoutIdempotence, copier, |app| {
            app.fetch(0..4).fault(Terminate).exit().start("app#2");
            app.fetch(0..4).send(0..4, Unacknowledged).send(0..4, Written)
        }),
    ];
}
