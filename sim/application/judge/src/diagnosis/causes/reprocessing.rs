//! The cause `reprocessing`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::check::Refetch;
use crate::diagnosis::duplicate::Copies;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Fetch, History, Logged};
use crate::instance::Instance;
use crate::verdict::both_alternatives;

pub const DEFINITION: Definition = Definition {
    text: "records are processed again after a failure, as at-least-once delivery allows",
    fix: "write the output and the offsets in one transaction, or let the readers deduplicate",
    seen: "An input was fetched twice, and reached a topic twice.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_records(copies: &Copies<'_>) -> Option<Explanation> {
    Some(Explanation::new(Cause::Reprocessing, &copies.last.by))
}

/// The sink may be filled from records without tokens.
pub fn of_sink(history: &History, deliveries: &[&Fetch]) -> Option<Explanation> {
    let by = &deliveries.last()?.by;
    history
        .batches
        .iter()
        .any(|batch| batch.by == *by && !batch.has_tokens)
        .then(|| Explanation::new(Cause::Reprocessing, by))
}

pub fn of_check(evidence: &Evidence<'_>, refetch: &Refetch<'_>) -> Option<Explanation> {
    has_written_both_times(evidence, refetch.first, refetch.second)
        .then(|| Explanation::new(Cause::Reprocessing, &refetch.second.by))
}

/// Explains two alternatives of which one was written before a redelivery, and one after it.
pub fn of_alternatives(evidence: &Evidence<'_>, &input: &usize) -> Option<Explanation> {
    let fetch = repeated_fetch(evidence, input)?;
    let [one, other] =
        both_alternatives(evidence.baseline, evidence.history, input)?.map(|destination| {
            let arrivals = evidence.history.inputs()[input].arrivals(&destination);
            let calls = evidence.history.calls_of(input).filter(|call| {
                call.has_effect() && destination.table() == Some(&call.operation.object)
            });
            calls.map(|call| call.at).chain(arrivals).min().map(|at| at < fetch.at)
        });
    (one? != other?).then(|| Explanation::new(Cause::Reprocessing, &fetch.by))
}

/// Returns the fetch in which an input came again from the same topic.
fn repeated_fetch<'a>(evidence: &Evidence<'a>, input: usize) -> Option<&'a Fetch> {
    let fetches = &evidence.history.inputs()[input].fetches;
    fetches.iter().rfind(|later| {
        fetches.iter().any(|first| first.topic == later.topic && first.at < later.at)
    })
}

/// Returns whether both deliveries of an input were followed by writes outside a transaction,
/// the first without a commit.
fn has_written_both_times(evidence: &Evidence<'_>, first: &Fetch, second: &Fetch) -> bool {
    let has_written = |by: &Instance, from: Instant, to: Instant| {
        evidence.history.batches.iter().any(|batch| {
            let follows_delivery = batch.by == *by && (from..to).contains(&batch.at);
            follows_delivery
                && batch.transactional_id.is_none()
                && evidence.history.logged(batch) == Logged::Readable
        })
    };
    has_written(&first.by, first.at, second.at) && has_written(&second.by, second.at, Instant::FAR)
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::RebalanceInProgress;
    use seedlog::message::Api;

    use crate::diagnosis::Cause::Reprocessing;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::event::EventKind;
    use crate::fault::Action::{Join, Kill, Outage, Pause, Terminate};
    use crate::fixtures::Sent::Written;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        duplicated(Reprocessing, copier, |app| {
            app.fetch(0..4).send(0..4, Written).fault(Kill).start("app#2").handle(0..4)
        }),
        // The paused instance wrote before its pause.
        duplicated(Reprocessing, copier, |app| {
            app.fetch(0..4).send(0..4, Written).fault(Pause).start("app#2").handle(0..4);
            app.by("app#1").event(EventKind::Resumed)
        }),
        // No commit may have been possible.
        duplicated(Reprocessing, copier, |app| {
            app.copy_all().fault(Outage).fault(Terminate).exit().take_over()
        }),
        duplicated(Reprocessing, copier, |app| {
            let refusal = EventKind::Error(Api::OffsetCommit, RebalanceInProgress);
            app.copy_all().fault(Join).event(refusal).take_over()
        }),
        duplicated(Reprocessing, copier, |app| {
            app.copy_all().commit(3).fault(Kill).start("app#2").handle(3..4)
        }),
    ];
}
