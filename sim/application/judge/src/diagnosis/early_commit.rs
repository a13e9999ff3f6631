//! Tells the kinds of early commit apart. Only the order of requests counts, because the times
//! between them depend on the load of the machine.

use std::collections::BTreeMap;

use seedlog::time::Instant;

use super::Evidence;
use super::step::{Step, Write};
use crate::history::{Batch, Commit, History, Partition};

/// An attempt to write the output of an input.
pub(super) struct WriteAttempt {
    pub sent: Instant,
    acknowledged: Option<Instant>,
}

pub(super) fn attempts(history: &History, input: usize, step: &Step<'_>) -> Vec<WriteAttempt> {
    match step.write {
        Write::Record(topic) => history
            .batches_of(input)
            .filter(|batch| batch.to.topic == *topic && batch.by.process() == step.process)
            .map(|batch| WriteAttempt { sent: batch.at, acknowledged: batch.acknowledged() })
            .collect(),
        Write::Call(_) => history
            .calls_of(input)
            .filter(|call| step.is_attempted_by(call))
            .map(|call| WriteAttempt { sent: call.at, acknowledged: call.committed })
            .collect(),
    }
}

/// Returns the inputs in the topic that a step reads, by partition and offset.
pub(super) fn positions<'h>(
    history: &'h History,
    step: &Step<'_>,
) -> BTreeMap<(&'h Partition, i64), usize> {
    let mut positions = BTreeMap::new();
    for (input, trace) in history.inputs().iter().enumerate() {
        for record in &trace.records {
            if step.input_topic() == Some(&record.partition.topic) {
                positions.insert((&record.partition, record.offset), input);
            }
        }
    }
    positions
}

/// Returns whether a step began a write before that for the previous record had its response.
fn has_overlapping_writes(history: &History, step: &Step<'_>) -> bool {
    let mut previous: BTreeMap<&Partition, WriteAttempt> = BTreeMap::new();
    positions(history, step).into_iter().any(|((partition, _), input)| {
        let Some(attempt) = attempts(history, input, step).into_iter().next() else { return false };
        let sent = attempt.sent;
        previous.insert(partition, attempt).is_some_and(|earlier| {
            // One request can have the writes for several records.
            earlier.sent != sent && sent < earlier.acknowledged.unwrap_or(earlier.sent)
        })
    })
}

/// Returns whether an instance finished the call for an input while that for another had no result.
fn passes_pending_call(history: &History, step: &Step<'_>) -> bool {
    let mut pending = BTreeMap::new();
    history.calls().iter().filter(|call| step.is_attempted_by(call)).any(|call| {
        if call.committed.is_none() && call.failure.is_none() {
            pending.insert(&call.by, &call.inputs);
        }
        call.committed.is_some()
            && pending.remove(&call.by).is_some_and(|inputs| *inputs != call.inputs)
    })
}

/// Returns whether an instance sent the outputs for one partition in another order than it had read
/// their inputs, or sent one after the acknowledgment for a later input.
fn produces_out_of_order(history: &History, step: &Step<'_>) -> bool {
    // For each input partition, the latest batch to each output partition.
    let mut latest: BTreeMap<&Partition, BTreeMap<&Partition, &Batch>> = BTreeMap::new();
    positions(history, step).into_iter().any(|((partition, _), input)| {
        let mut batches = history.batches_of(input);
        let Some(batch) = batches.find(|batch| step.output_topic() == Some(&batch.to.topic)) else {
            return false;
        };
        let earlier = latest.entry(partition).or_default();
        let has_overtaken = earlier.values().filter(|other| other.by == batch.by).any(|other| {
            (other.to == batch.to && batch.at < other.at)
                || batch.acknowledged().is_some_and(|at| at < other.at)
        });
        earlier.insert(&batch.to, batch);
        has_overtaken
    })
}

impl Evidence<'_> {
    /// Returns whether a step produces in order, and had no send in progress at a commit. A record
    /// without an output may then have been dropped instead of being unfinished.
    pub(super) fn may_be_dropped(&self, step: &Step<'_>, commit: &Commit) -> bool {
        let mut sent = self
            .history
            .batches
            .iter()
            .filter(|batch| batch.by == commit.by && batch.at <= commit.at);
        step.output_topic().is_some()
            && sent.all(|batch| batch.acknowledged().is_some_and(|at| at <= commit.at))
            && ![self.history, &self.baseline.history]
                .iter()
                .any(|run| produces_out_of_order(run, step))
    }

    /// Returns whether a step writes concurrently, and each commit waits for its last record.
    pub(super) fn commits_highest_offset(&self, step: &Step<'_>, commit: &Commit) -> bool {
        let runs = [self.history, &self.baseline.history];
        // Every producer has requests for several partitions in flight.
        let is_concurrent = step.output_topic().is_some()
            || passes_pending_call(self.history, step)
            || runs.iter().any(|run| has_overlapping_writes(run, step));
        is_concurrent && runs.iter().all(|run| self.commits_after_acks(run, step, &commit.group))
    }

    /// Returns whether each commit came after the acknowledgment for the last input that it covers.
    pub(super) fn commits_after_acks(
        &self,
        history: &History,
        step: &Step<'_>,
        group: &str,
    ) -> bool {
        let positions = positions(history, step);
        let commits = history.commits.iter().filter(|commit| *commit.group == *group);
        let each = commits.filter_map(|commit| {
            // Offsets can have gaps.
            let covered = (&commit.of, 0)..(&commit.of, commit.offset.max(0));
            let input = *positions.range(covered).next_back()?.1;
            attempts(&self.baseline.history, input % self.baseline.count(), step).first()?;
            Some(self.is_acknowledged(history, input, step, commit.at))
        });
        each.min() == Some(true)
    }

    /// Returns whether all writes of a step for an input were acknowledged by some time.
    fn is_acknowledged(
        &self,
        history: &History,
        input: usize,
        step: &Step<'_>,
        time: Instant,
    ) -> bool {
        let all = attempts(history, input, step);
        let acknowledged =
            all.iter().filter(|attempt| attempt.acknowledged.is_some_and(|at| at <= time)).count();
        let normal = &self.baseline.history;
        let base = input % self.baseline.count();
        let Some(topic) = step.output_topic() else {
            return acknowledged >= attempts(normal, base, step).len();
        };
        let expected = normal.inputs()[base].outputs_in(topic).count().max(1);
        // One batch can have several of the records.
        acknowledged >= expected
            || (acknowledged == all.len()
                && history.inputs()[input].outputs_in(topic).count() >= expected)
    }
}
