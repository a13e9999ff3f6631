//! The cause `commit-before-processing`.

use std::collections::BTreeMap;

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::call::Call;
use crate::diagnosis::dependency::FailedCall;
use crate::diagnosis::dropped::REJOIN_TIME;
use crate::diagnosis::early_commit::{attempts, positions};
use crate::diagnosis::fix::FixContext;
use crate::diagnosis::loss::Loss;
use crate::diagnosis::step::Step;
use crate::diagnosis::{Cause, Culprit, Detail, Evidence, Explanation};
use crate::fault::Action;
use crate::history::{Batch, Commit, CommitIndex, History, Partition};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "offsets are committed before their records are processed",
    fix: "commit offsets only explicitly, when all records up to them are processed and their \
        outputs are acknowledged",
    seen: "The offset was committed before the output was sent, or before its row or call was \
        complete.",
    hooks: Hooks { refine_fix: Some(refine_fix), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const MARKER_OFFSET: &str = "set enable.auto.offset.store=false, and store each offset when its \
    output is acknowledged; when librdkafka discards prefetched records, it still stores the \
    offsets of the transaction markers after them";

/// A producer empties its buffer with two batches for a partition: one that was about to be sent,
/// and one with the rest.
const MAX_BUFFERED_BATCHES: usize = 2;

pub fn of_commit(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let is_explained = match &loss.step {
        Some(step) => {
            step.operation().is_some() || is_unprocessed(evidence, loss.input, step, loss.commit)
        }
        // A batch without tokens may have had the output.
        None => {
            loss.last_send().is_none()
                && evidence.usual_batch(loss).is_none_or(|batch| batch.has_tokens)
        }
    };
    is_explained.then(|| Explanation::new(Cause::CommitBeforeProcessing, &loss.commit.by))
}

pub fn of_failed_call(call: &FailedCall<'_>) -> Option<Explanation> {
    (call.is_unwritten && !call.is_skipped)
        .then(|| Explanation::new(Cause::CommitBeforeProcessing, &call.commit.by))
}

pub fn of_interrupted_write(evidence: &Evidence<'_>, write: &Call) -> Option<Explanation> {
    let mut commits = evidence.history.commits.iter().filter(|commit| commit.by == write.by);
    let is_passed = commits.any(|commit| commit.at > write.at);
    (is_passed && evidence.was_interrupted(&write.by))
        .then(|| Explanation::new(Cause::CommitBeforeProcessing, &write.by))
}

pub fn of_check(committer: &Instance) -> Option<Explanation> {
    Some(Explanation::new(Cause::CommitBeforeProcessing, committer))
}

/// Explains unprocessed records that librdkafka committed together with a transaction marker.
pub fn of_marker_offset(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let history = evidence.history;
    let Commit { by, of, offset, at, .. } = loss.commit;
    let is_handover = evidence.terminated(by).is_some_and(|signal| signal <= *at)
        || evidence.rebalances(by.process()).range(*at..=*at + REJOIN_TIME).next().is_some();
    let discards_records = is_handover && history.signatures.get(by.process())?.is_librdkafka();
    let is_untouched = loss.attempts.is_empty() && history.calls_of(loss.input).next().is_none();
    if !(discards_records && is_untouched && evidence.is_orderly()) {
        return None;
    }
    let marker = offset - 1;
    let has_transactions = evidence.actions().any(|action| {
        matches!(action, Action::CommittedTransactions | Action::AbortedTransactions)
    });
    let mut records = history.inputs().iter().flat_map(|trace| &trace.records);
    let is_marker = has_transactions
        && !records.any(|record| record.partition == *of && record.offset == marker);
    let mut delivered =
        evidence.delivered_after(loss).flat_map(|later| &history.inputs()[later].records);
    let passes_delivered = delivered.any(|record| loss.commit.passes(record));
    let text = format!("offset {marker} of {of} is a transaction marker");
    let detail = Detail::fix(MARKER_OFFSET, Culprit::ApplicationOrClient);
    (is_marker && !passes_delivered).then(|| {
        Explanation::new(Cause::CommitBeforeProcessing, by).with_fact(*at, text).with_detail(detail)
    })
}

/// Returns whether the traffic shows that outputs had not reached the producer at a commit.
fn is_unprocessed(evidence: &Evidence<'_>, input: usize, step: &Step<'_>, commit: &Commit) -> bool {
    if attempts(evidence.history, input, step).iter().any(|attempt| attempt.sent <= commit.at) {
        return false;
    }
    let normal = &evidence.baseline.history;
    let mut normal_calls = normal.calls_of(evidence.normal_input(input));
    let mut calls = evidence.history.calls_of(input);
    let lacks_calls = normal_calls.any(|call| call.by.process() == step.process)
        && !calls.any(|call| call.by.process() == step.process && call.at <= commit.at);
    lacks_calls || [evidence.history, normal].iter().any(|run| produces_after_commit(run, step))
}

/// Returns whether the outputs of committed inputs went to one partition in several small batches,
/// each after the response to the one before. They cannot all have been in the producer's buffer.
fn produces_after_commit(history: &History, step: &Step<'_>) -> bool {
    let mut sizes = vec![0_usize; history.batches.len()];
    for index in history.inputs().iter().flat_map(|trace| &trace.batches) {
        sizes[*index] += 1;
    }
    // A larger batch may have reached the producer's size limit.
    let max_size = sizes.iter().max().map_or(0, |largest| largest.div_ceil(2));
    let mut commits: BTreeMap<&str, CommitIndex<'_>> = BTreeMap::new();
    for commit in &history.commits {
        commits.entry(&commit.by).or_default().add(commit);
    }
    let mut sequences: BTreeMap<(Instant, &Partition), Vec<&Batch>> = BTreeMap::new();
    for ((partition, offset), input) in positions(history, step) {
        let mut indexes = history.inputs()[input].batches.iter().copied();
        let first =
            indexes.find(|index| step.output_topic() == Some(&history.batches[*index].to.topic));
        let Some(index) = first.filter(|index| sizes[*index] <= max_size) else { continue };
        let batch = &history.batches[index];
        let commit =
            commits.get(&*batch.by).and_then(|own| own.first_past_offset(partition, offset));
        let Some(commit) = commit.filter(|commit| commit.at < batch.at) else { continue };
        let sequence = sequences.entry((commit.at, &batch.to)).or_default();
        if sequence.last().is_none_or(|last| last.acknowledged().is_some_and(|at| at < batch.at)) {
            sequence.push(batch);
        }
    }
    sequences.values().any(|sequence| sequence.len() > MAX_BUFFERED_BATCHES)
}

fn refine_fix(context: &FixContext<'_>, fix: &mut String) {
    context.add_manual_commits(fix);
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{CommitBeforeProcessing, Unknown};
    use crate::diagnosis::causes::tests::{Example, failed_check, lost};
    use crate::fault::Action;
    use crate::fault::Action::{Kill, Terminate};
    use crate::fixtures::Sent::Dropped;
    use crate::fixtures::{adder, copier, inserter};
    use crate::history::Destination;
    use crate::tests::calls::{charger, failed, inbox};
    use crate::tests::diagnosis::background_worker;

    pub const EXAMPLES: &[Example] = &[
        lost(CommitBeforeProcessing, background_worker, |app| {
            app.fetch(0..4).send(0..1, Dropped).commit(4).fault(Kill)
        }),
        lost(CommitBeforeProcessing, inserter, |app| app.fetch(0..4).commit(4).fault(Kill)),
        // The restart has emptied the sink.
        lost(Unknown, inserter, |app| {
            for rows in [0..4, 0..0] {
                app.history.set_rows(&Destination::Sink, rows, app.history.active);
            }
            app.fetch(0..4).commit(4).fault(Kill)
        }),
        failed_check(CommitBeforeProcessing, adder, |app| {
            app.fetch(0..4).commit(4).fault(Kill).check(false).start("app#2")
        }),
        failed_check(Unknown, adder, |app| {
            app.fetch(0..4).commit(4).fault(Kill).check(true).start("app#2")
        }),
        // No later delivery has met the marker.
        lost(CommitBeforeProcessing, inbox, |app| {
            app.fetch(0..4).commit(4).ok("INSERT seen", 0..4).fault(Kill)
        }),
        lost(Unknown, inbox, |app| app.fetch(0..4).ok("INSERT seen", 0..4).commit(4)),
        lost(CommitBeforeProcessing, charger, |app| {
            app.fetch(0..4).commit(4).call("POST /charges", 0..4, failed).fault(Kill)
        }),
        lost(CommitBeforeProcessing, copier, |app| {
            app.library("librdkafka");
            app.fault(Action::CommittedTransactions).fetch(0..4).fault(Terminate).commit(5).exit()
        }),
    ];
}
