//! The cause `response-before-ack`.

use super::{Definition, Hooks};
use crate::diagnosis::dependency::Unwritten;
use crate::diagnosis::producer::Uncommitted;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::Batch;

pub const DEFINITION: Definition = Definition {
    text: "a request gets a success response before its record is acknowledged",
    fix: "respond only after the record is acknowledged or committed",
    seen: "An HTTP service responded before its record was acknowledged, and never sent it \
        again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn before_call(evidence: &Evidence<'_>, unwritten: &Unwritten<'_>) -> Option<Explanation> {
    let Unwritten { done, failed, .. } = unwritten;
    let is_early = done.commit.is_none() && unwritten.is_unwritten;
    let is_cut_short = failed.is_some() || evidence.was_interrupted(done.by);
    let needs_call = evidence.baseline_calls(unwritten.input).next().is_some();
    (is_early && is_cut_short && needs_call)
        .then(|| Explanation::new(Cause::ResponseBeforeAck, done.by))
}

pub fn before_reply(uncommitted: &Uncommitted<'_>, batch: &Batch) -> Option<Explanation> {
    let responded = uncommitted.responded?;
    batch
        .response
        .is_none_or(|reply| responded < reply.at)
        .then(|| Explanation::new(Cause::ResponseBeforeAck, &batch.by))
}

pub fn of_interruption(uncommitted: &Uncommitted<'_>) -> Option<Explanation> {
    uncommitted
        .responded
        .and(uncommitted.by)
        .map(|by| Explanation::new(Cause::ResponseBeforeAck, by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::ResponseBeforeAck;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::producer;
    use crate::tests::diagnosis::FAILED;

    pub const EXAMPLES: &[Example] = &[lost(ResponseBeforeAck, producer, |app| {
        app.accept(Some("app#1")).send(0..4, FAILED).restart()
    })];
}
