//! The cause `batch-not-retried`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "the client never retried a rejected batch, after the broker had accepted a later one",
    fix: "allow one request in flight (max.in.flight.requests.per.connection=1)",
    seen: "The client dropped a batch after a retriable error, when a later batch was accepted.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, batch: &Batch) -> Option<Explanation> {
    evidence.is_overtaken(batch).then(|| Explanation::new(Cause::BatchNotRetried, &batch.by))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::BatchNotRetried;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::{Rejected, Written};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::from_sequence;

    pub const EXAMPLES: &[Example] = &[lost(BatchNotRetried, copier, |app| {
        from_sequence(app, 0).fetch(0..4).send(0..2, Rejected(NotEnoughReplicas));
        app.send(2..4, Written);
        app.history.observed.batches[1].at = app.history.batches[0].at;
        app.commit(4)
    })];
}
