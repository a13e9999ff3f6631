//! The cause `abort-without-rewind`.

use seedlog::error::ErrorCode;

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::EventKind;

pub const DEFINITION: Definition = Definition {
    text: "the inputs of an aborted transaction are not processed again",
    fix: "after an abort, seek the consumer back to its committed offsets",
    seen: "After an abort or a fencing error, the instance continued without fetching the input \
        again.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_abort(loss: &Loss<'_>) -> Option<Explanation> {
    (!loss.was_refetched()).then(|| Explanation::new(Cause::AbortWithoutRewind, &loss.commit.by))
}

pub fn after_fencing(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    is_skipped_after_fencing(evidence, loss)
        .then(|| Explanation::new(Cause::AbortWithoutRewind, &loss.commit.by))
}

/// Returns whether the committer was fenced after its only fetch of the input, and passed the
/// input with its next commit.
fn is_skipped_after_fencing(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    use ErrorCode::{InvalidProducerEpoch, ProducerFenced};
    let (commit, [fetch]) = (loss.commit, &loss.fetches[..]) else { return false };
    let mut events = evidence.history.events_of(&commit.by, fetch.at);
    let is_fencing = |kind: &EventKind| {
        matches!(kind, EventKind::Error(_, InvalidProducerEpoch | ProducerFenced))
    };
    let Some(fenced) = events.find(|event| is_fencing(&event.kind)) else { return false };
    let next =
        evidence.history.commits.iter().find(|next| next.of == commit.of && next.at > fenced.at);
    commit.transactional_id.is_some() && next.is_some_and(|next| next.at == commit.at)
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::InvalidProducerEpoch;
    use seedlog::message::Api;

    use crate::diagnosis::Cause::{AbortWithoutRewind, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::event::EventKind;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::transactional_copier;
    use crate::tests::diagnosis::transactional;

    pub const EXAMPLES: &[Example] = &[
        lost(AbortWithoutRewind, transactional_copier, |app| {
            transactional(app).fetch(0..2).send(0..2, Written).end(false).handle(2..4)
        }),
        lost(AbortWithoutRewind, transactional_copier, |app| {
            let fenced = EventKind::Error(Api::TxnOffsetCommit, InvalidProducerEpoch);
            transactional(app).fetch(0..2).event(fenced).handle(2..4)
        }),
        lost(Unknown, transactional_copier, |app| transactional(app).fetch(0..2).handle(2..4)),
    ];
}
