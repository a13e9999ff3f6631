//! The symptoms of a duplicate.

use seedlog::time::Instant;

use super::groups::different_groups;
use super::symptoms::Symptoms;
use super::{Cause, Evidence, Explanation};
use crate::history::{Batch, Commit, Destination, Logged};
use crate::verdict::{Problem, excess};

/// The first and the last batch that have written the same output.
#[derive(Clone, Copy)]
pub(super) struct Copies<'a> {
    pub input: usize,
    pub first: &'a Batch,
    pub last: &'a Batch,
    /// Whether the last follows a further delivery of the input.
    pub is_refetched: bool,
}

/// The inputs that may have been written to an output again.
pub(super) struct RepeatedWork {
    pub inputs: Vec<usize>,
    pub output: Destination,
}

impl RepeatedWork {
    pub fn find_map(&self, explain: impl Fn(usize) -> Option<Explanation>) -> Option<Explanation> {
        self.inputs
            .iter()
            .find_map(|&input| Some(Explanation { input: Some(input), ..explain(input)? }))
    }
}

impl<'a> Evidence<'a> {
    pub(super) fn duplicate_symptoms(&self, problem: &'a Problem) -> Symptoms<'a> {
        let work =
            RepeatedWork { inputs: vec![problem.input], output: problem.destination.clone() };
        Symptoms {
            duplicate: Some(problem),
            repeated_work: Some(work),
            ..self.second_write(problem).unwrap_or_else(|| self.symptoms())
        }
    }

    /// Returns whether the text of a cause names a failure, although there was none.
    pub(super) fn lacks_failure(&self, cause: Cause, input: usize) -> bool {
        let has_failure = self.faults(None).next().is_some()
            || !self.stops().is_empty()
            || self.has_failed_write(input);
        matches!(cause, Cause::Reprocessing | Cause::NonIdempotentWrite) && !has_failure
    }

    pub(super) fn has_failed_write(&self, input: usize) -> bool {
        self.history.calls_of(input).any(|call| call.failure.is_some())
            || self.history.batches_of(input).any(|batch| batch.failure().is_some())
    }

    fn second_write(&self, problem: &Problem) -> Option<Symptoms<'a>> {
        let history = self.history;
        let input = problem.input;
        // In a pipeline, the first topic with too many records shows where they came from.
        let excess = excess(self.baseline, history, input);
        let is_excess =
            |batch: &&Batch| excess.contains(&Destination::Topic(batch.to.topic.clone()));
        let Some(topic) = history.batches_of(input).find(is_excess).map(|batch| &batch.to.topic)
        else {
            return self.repeated_calls(problem).or_else(|| self.second_row(input));
        };
        let mut written: Vec<&Batch> = history.batches_of(input).collect();
        written
            .retain(|batch| batch.to.topic == *topic && history.logged(batch) == Logged::Readable);
        // The broker writes the retry of an idempotent producer only once.
        written.dedup_by(|retry, first| first.sequence.is_some() && retry.id == first.id);
        // The batches of instances in different groups do not repeat each other.
        let repeater = written
            .iter()
            .map(|batch| &batch.by)
            .find(|by| written.iter().filter(|batch| batch.by == **by).count() > 1);
        if let Some(by) = repeater {
            let origin = &history.inputs()[input].partition.topic;
            written.retain(|batch| different_groups(history, [by, &batch.by], origin).is_none());
        }
        let [first, .., last] = written[..] else { return None };
        let is_refetched = self.is_refetched(input, first, last);
        let are_transactional = first.transactional_id.is_some() && last.transactional_id.is_some();
        let copies = Some(Copies { input, first, last, is_refetched });
        Some(Symptoms {
            copies,
            resent: copies.filter(|_| !is_refetched && first.by == last.by),
            two_transactions: copies.filter(|_| is_refetched && are_transactional),
            reprocessed: copies.filter(|_| is_refetched && !are_transactional),
            ..self.redelivery_symptoms(input, last.by.process())
        })
    }

    /// Returns whether the last of two batches follows a further delivery of its input.
    fn is_refetched(&self, input: usize, first: &Batch, last: &Batch) -> bool {
        let history = self.history;
        // In a backlog, an instance fetches many records that it never processes.
        let fetches = history.inputs()[input].fetches.iter().filter(|fetch| {
            let is_earlier_in_process =
                fetch.at <= last.at && fetch.by.process() == first.by.process();
            let is_by_writer = first.by != last.by || fetch.by == first.by;
            is_earlier_in_process && is_by_writer
        });
        let is_same_batch = first.by == last.by && first.id == last.id;
        let is_retry = is_same_batch
            && first.acknowledged().is_none()
            && fetches.clone().all(|fetch| fetch.at <= first.at);
        let normal = self.baseline.history.inputs()[input % self.baseline.count()].fetches.iter();
        let normal = normal.filter(|fetch| fetch.by.process() == first.by.process()).count();
        fetches.count() > normal && !is_retry
    }

    /// Returns the commit of an input by the producer of a batch, until its transaction ended.
    pub(super) fn commit_in_transaction(
        &self,
        input: usize,
        batch: &Batch,
        end: Instant,
    ) -> Option<&Commit> {
        let records = &self.history.inputs()[input].records;
        self.history.commits.iter().find(|commit| {
            let is_in_transaction = commit.by == batch.by
                && commit.transactional_id == batch.transactional_id
                && commit.at <= end;
            is_in_transaction
                && records
                    .iter()
                    .any(|record| record.partition == commit.of && record.offset < commit.offset)
        })
    }

    /// Returns the symptoms of too many rows in a sink, whose writes are not visible.
    fn second_row(&self, input: usize) -> Option<Symptoms<'a>> {
        let fetches = &self.history.inputs()[input].fetches;
        let last = fetches.last()?;
        let same = Vec::from_iter(fetches.iter().filter(|fetch| fetch.topic == last.topic));
        (same.len() > 1).then(|| Symptoms {
            deliveries: Some(same),
            ..self.redelivery_symptoms(input, last.by.process())
        })
    }
}
