//! The cause `commit-before-ack`.

use std::time::Duration;

use super::{Definition, Hooks};
use crate::diagnosis::fix::FixContext;
use crate::diagnosis::loss::{Loss, PassedError, is_retriable};
use crate::diagnosis::{Cause, Evidence, Explanation, Software};
use crate::history::{Batch, History};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "offsets are committed before the output is acknowledged",
    fix: "commit last, after waiting for the result of each send, or use a transaction",
    seen: "The offset was committed before the broker had acknowledged the output.",
    hooks: Hooks { refine_fix: Some(refine_fix), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const FIX_WITH_FLUSH: &str =
    "commit last, after flushing the producer and checking its results, or use a transaction";

/// The client had not reported the error, so the application cannot have ignored it.
pub fn before_retry(
    evidence: &Evidence<'_>,
    loss: &Loss<'_>,
    error: &PassedError<'_>,
) -> Option<Explanation> {
    was_stopped_before_retry(evidence, loss, error.batch)
        .then(|| error.explain(Cause::CommitBeforeAck))
}

/// Takes the early commits that no earlier condition has narrowed down.
pub fn of_commit(loss: &Loss<'_>) -> Option<Explanation> {
    Some(Explanation::new(Cause::CommitBeforeAck, &loss.commit.by))
}

pub fn of_check(history: &History, committer: &Instance) -> Option<Explanation> {
    let writes_topics = history.batches.iter().any(|batch| batch.by == *committer);
    writes_topics.then(|| Explanation::new(Cause::CommitBeforeAck, committer))
}

/// Returns whether the client may have been waiting for its next attempt when it was stopped.
fn was_stopped_before_retry(evidence: &Evidence<'_>, loss: &Loss<'_>, last: &Batch) -> bool {
    let Some(failure) = last.failure() else { return false };
    let committer = &loss.commit.by;
    let is_stopped = evidence.terminated(committer).is_some()
        || evidence.faults(Some(committer)).any(|(_, fault)| fault.action.kills());
    let has_moved_on = evidence.history.batches.iter().any(|later| {
        let is_same_partition = later.by == last.by && later.to == last.to;
        let is_later_success = later.at > failure.at && later.acknowledged().is_some();
        is_same_partition && is_later_success
    });
    let may_have_waited = is_stopped && !has_moved_on && is_retriable(failure.error);
    may_have_waited && !evidence.has_stopped_waiting(loss)
}

fn refine_fix(context: &FixContext<'_>, fix: &mut String) {
    // Other clients have no flush, or a framework hides it.
    if context.software == Software::Librdkafka && context.may_advise_on_commits {
        *fix = FIX_WITH_FLUSH.into();
    }
    if context.input.is_some_and(|input| may_commit_on_timer(&context.evidence, input)) {
        context.add_manual_commits(fix);
    }
}

/// Returns whether an input was committed well after its last send, and not together with it.
fn may_commit_on_timer(evidence: &Evidence<'_>, input: usize) -> bool {
    let history = evidence.history;
    let sent = history.batches_of(input).next_back();
    let commit =
        history.inputs()[input].records.first().and_then(|record| history.commit_past(record));
    sent.zip(commit).is_some_and(|(sent, commit)| commit.at > sent.at + Duration::from_millis(100))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::CommitBeforeAck;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::{Hold, Kill, Outage, Terminate};
    use crate::fixtures::Sent::{Dropped, Rejected, Written};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::{auditor, background_worker, early_committer};

    pub const EXAMPLES: &[Example] = &[
        lost(CommitBeforeAck, early_committer, |app| {
            app.fetch(0..4).fault(Hold).commit(4).send(0..4, Dropped).fault(Kill)
        }),
        // On a busy machine, an output can stay in the producer for any time.
        lost(CommitBeforeAck, early_committer, |app| {
            app.fetch(0..4).commit(4).wait(999).fault(Kill)
        }),
        lost(CommitBeforeAck, background_worker, |app| {
            app.fetch(0..4).send(0..4, Dropped).commit(4).fault(Kill)
        }),
        // Another topic is acknowledged before the commit.
        lost(CommitBeforeAck, auditor, |app| {
            app.fetch(0..4)
                .send_to("audit", 0..4, Written)
                .commit(4)
                .send(0..4, Dropped)
                .fault(Kill)
        }),
        // The kill may have come before the next retry.
        lost(CommitBeforeAck, copier, |app| {
            let retriable = Rejected(NotEnoughReplicas);
            app.fetch(0..4).send(0..4, retriable).send(0..4, retriable).commit(4).fault(Kill)
        }),
        lost(CommitBeforeAck, copier, |app| {
            app.fetch(0..4).fault(Outage).send(0..4, Rejected(NotEnoughReplicas));
            app.send(0..4, Rejected(NotEnoughReplicas)).fault(Terminate).commit(4).exit()
        }),
    ];
}
