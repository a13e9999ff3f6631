//! The cause `unfenced-commit`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Batch, EventKind};

pub const DEFINITION: Definition = Definition {
    text: "transactional offsets are sent without the group's generation, so an instance can still \
        commit after it has lost its partitions",
    fix: "pass the consumer's group metadata with the offsets (KIP-447); if the client cannot, use \
        one transactional.id for each input partition, and create its producer when the partition \
        is assigned",
    seen: "A replaced instance could still commit offsets, because it sent no group generation.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, copies: &Copies<'_>) -> Option<Explanation> {
    let Copies { input, first, last, .. } = *copies;
    let mut own =
        [first, last].into_iter().filter(|batch| batch.by.process() == first.by.process());
    (first.by != last.by && own.any(|batch| is_unfenced(evidence, input, batch)))
        .then(|| Explanation::new(Cause::UnfencedCommit, &last.by))
}

/// Returns whether the producer of a batch committed an input without a generation, after
/// another instance had taken over. With a generation, the broker would have rejected that.
fn is_unfenced(evidence: &Evidence<'_>, input: usize, batch: &Batch) -> bool {
    let Some(end) = evidence.history.end_of(batch) else { return false };
    let Some(commit) = evidence.commit_in_transaction(input, batch, end.at) else { return false };
    let has_other_reader = evidence.history.inputs()[input].fetches.iter().any(|fetch| {
        fetch.by != batch.by && fetch.by.process() == batch.by.process() && fetch.at <= end.at
    });
    !commit.has_generation && (has_other_reader || has_other_owner(evidence, batch, end.at))
}

/// Returns whether another instance had joined the group while that of a batch still ran.
fn has_other_owner(evidence: &Evidence<'_>, batch: &Batch, until: Instant) -> bool {
    evidence.history.events.iter().any(|event| {
        let is_earlier_sibling = event.instance != batch.by
            && event.instance.process() == batch.by.process()
            && event.at <= until;
        event.kind == EventKind::Joined
            && is_earlier_sibling
            && evidence.stopped(&event.instance).is_none()
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::UnfencedCommit;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::event::EventKind;
    use crate::fault::Action::Pause;
    use crate::fixtures::Sent::Written;
    use crate::fixtures::transactional_copier;
    use crate::tests::diagnosis::transactional;

    pub const EXAMPLES: &[Example] = &[duplicated(UnfencedCommit, transactional_copier, |app| {
        app.has_generation = false;
        transactional(app).fetch(0..4).fault(Pause).start("app#2").handle(0..4);
        app.by("app#1").event(EventKind::Resumed).send(0..4, Written).send_offset(4).end(true)
    })];
}
