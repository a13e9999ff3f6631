//! Tells the kinds of early commit apart. Only the order of requests counts, because the times
//! between them depend on the load of the machine.

use std::collections::BTreeMap;

use seedlog::time::Instant;

use super::step::{Step, Write};
use super::{Cause, Evidence};
use crate::history::{Batch, Commit, CommitIndex, History, Partition};

/// A producer empties its buffer with two batches for a partition: one that was about to be sent,
/// and one with the rest.
const MAX_BUFFERED_BATCHES: usize = 2;

/// An attempt to write the output of an input.
struct WriteAttempt {
    sent: Instant,
    acknowledged: Option<Instant>,
}

fn attempts(history: &History, input: usize, step: &Step<'_>) -> Vec<WriteAttempt> {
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
fn positions<'h>(history: &'h History, step: &Step<'_>) -> BTreeMap<(&'h Partition, i64), usize> {
    let mut positions = BTreeMap::new();
    for (input, trace) in history.inputs.iter().enumerate() {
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
    history.calls.iter().filter(|call| step.is_attempted_by(call)).any(|call| {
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

/// Returns whether the outputs of committed inputs went to one partition in several small batches,
/// each after the response to the one before. They cannot all have been in the producer's buffer.
fn produces_after_commit(history: &History, step: &Step<'_>) -> bool {
    let mut sizes = vec![0_usize; history.batches.len()];
    for index in history.inputs.iter().flat_map(|trace| &trace.batches) {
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
        let mut indexes = history.inputs[input].batches.iter().copied();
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

impl Evidence<'_> {
    /// Narrows down a commit that came before the output of an input was acknowledged.
    pub(super) fn kind_of_early_commit(
        &self,
        input: usize,
        step: &Step<'_>,
        commit: &Commit,
    ) -> Cause {
        if self.commits_highest_offset(step, commit) {
            if self.may_be_dropped(step, commit) { Cause::Unknown } else { Cause::HighestOffset }
        } else if step.operation().is_some() || self.is_unprocessed(input, step, commit) {
            Cause::CommitBeforeProcessing
        } else {
            Cause::CommitBeforeAck
        }
    }

    /// Returns whether a step produces in order, and had no send in progress at a commit. A record
    /// without an output may then have been dropped instead of being unfinished.
    fn may_be_dropped(&self, step: &Step<'_>, commit: &Commit) -> bool {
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
        let expected = normal.inputs[base].outputs_in(topic).count().max(1);
        // One batch can have several of the records.
        acknowledged >= expected
            || (acknowledged == all.len()
                && history.inputs[input].outputs_in(topic).count() >= expected)
    }

    /// Returns whether the traffic shows that outputs had not reached the producer at a commit.
    fn is_unprocessed(&self, input: usize, step: &Step<'_>, commit: &Commit) -> bool {
        if attempts(self.history, input, step).iter().any(|attempt| attempt.sent <= commit.at) {
            return false;
        }
        let normal = &self.baseline.history;
        let mut normal_calls = normal.calls_of(self.normal_input(input));
        let mut calls = self.history.calls_of(input);
        let lacks_calls = normal_calls.any(|call| call.by.process() == step.process)
            && !calls.any(|call| call.by.process() == step.process && call.at <= commit.at);
        lacks_calls || [self.history, normal].iter().any(|run| produces_after_commit(run, step))
    }
}
