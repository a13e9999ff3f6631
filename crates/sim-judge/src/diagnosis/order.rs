//! The conditions of the causes of a wrong order.

use super::loss::is_retriable;
use super::timeline::{self, Fact, FactKind};
use super::{Cause, Detail, Evidence, Explanation, explained, explained_with};
use crate::history::{Batch, Destination, Fetch, Logged};
use crate::tokens::token;
use crate::verdict::{Problem, SplitKey};

impl Evidence<'_> {
    fn split_key(&self, problem: &Problem) -> Option<&SplitKey> {
        self.judgment.split_keys.iter().find(|split| split.problem == *problem)
    }

    fn written_batch(&self, input: usize, topic: &str) -> Option<&Batch> {
        let mut attempts = self.history.batches_of(input).filter(|batch| *batch.to.topic == *topic);
        attempts.find(|batch| self.history.logged(batch) == Logged::Readable)
    }

    /// Returns the first later input with the same key whose output precedes that of an input.
    fn overtaker(&self, input: usize, topic: &str) -> Option<usize> {
        let inputs = &self.history.inputs;
        let trace = &inputs[input];
        let record = trace.outputs_in(topic).next()?;
        (input + 1..inputs.len()).find(|later| {
            let later = &inputs[*later];
            later.key == trace.key
                && later.partition == trace.partition
                && later.outputs_in(topic).next().is_some_and(|first| {
                    first.partition == record.partition && first.offset < record.offset
                })
        })
    }

    /// Returns whether a deploy moved the partition from the writer of `late` to that of `early`.
    fn is_handover(&self, input: usize, late: &Batch, overtaker: usize, early: &Batch) -> bool {
        let Some(old) = self.fetch_for(input, late) else { return false };
        let Some(new) = self.fetch_for(overtaker, early) else { return false };
        old.by != new.by
            && old.by.process() == new.by.process()
            && old.at < new.at
            && self.rebalances(old.by.process()).range(..=new.at).next().is_some()
            && self.is_orderly_during(old.at..late.at.max(early.at))
    }

    fn fetch_for(&self, input: usize, batch: &Batch) -> Option<&Fetch> {
        let mut fetches = self.history.inputs[input].fetches.iter();
        fetches.rfind(|fetch| fetch.by == batch.by && fetch.at <= batch.at)
    }

    /// Adds the other input of a wrong order to a timeline.
    pub(super) fn describe_order(&self, facts: &mut Vec<Fact>, problem: &Problem) {
        if let Some(split) = self.split_key(problem) {
            timeline::describe_split_key(facts, split);
        } else if let Some(topic) = problem.destination.topic()
            && let Some(overtaker) = self.overtaker(problem.input, topic)
            && let Some(Batch { at, by, to, .. }) = self.written_batch(overtaker, topic)
        {
            let later = token(overtaker);
            let text =
                format!("{by} sent the output for the later input {later}; it reached {to} first");
            let location = Some(topic.clone());
            timeline::insert(facts, Fact { location, ..Fact::new(*at, FactKind::Send, by, text) });
        }
    }

    pub(super) fn explain_order(&self, problem: &Problem) -> Option<Explanation> {
        let history = self.history;
        let input = problem.input;
        let Destination::Topic(topic) = &problem.destination else { return None };
        let attempts = |input| history.batches_of(input).filter(|batch| batch.to.topic == *topic);
        let trace = &history.inputs[input];
        let late = self.written_batch(input, topic)?;
        if self.split_key(problem).is_some() {
            return explained(Cause::KeyInSeveralPartitions, &late.by);
        }
        let overtaker = self.overtaker(input, topic)?;
        if self.was_retried_later(input) {
            return explained(Cause::RetryReorders, &late.by);
        }
        let first = attempts(input).next()?;
        let early = self.written_batch(overtaker, topic)?;
        // The client had sent the later record before it knew that the earlier one had failed.
        let is_pipelined = first.at < late.at
            && first.by == late.by
            && first.at <= early.at
            && first.response.is_none_or(|reply| reply.at >= early.at);
        let is_redelivered =
            trace.fetches.iter().any(|fetch| first.at < fetch.at && fetch.at <= late.at);
        let is_overtaken =
            first.failure().is_some() && first.by == early.by && first.at <= early.at;
        // A client without idempotence may put a record into another batch when it retries.
        let is_retry = first.id == late.id
            || first.failure().is_some_and(|failure| is_retriable(failure.error));
        let cause = if is_overtaken && is_redelivered {
            Cause::FailedSendOvertaken
        } else if is_pipelined {
            late.sequence.is_none().then_some(Cause::RetryWithoutIdempotence)?
        } else if self.is_handover(input, late, overtaker, early) {
            return explained_with(Cause::Zombie, &late.by, Some(Detail::WriteAfterRevocation));
        } else if late.by != early.by {
            self.resumed(&late.by).or(self.resumed(&early.by)).map(|_| Cause::Zombie)?
        } else if is_retry && first.at < early.at && late.sequence.is_none() {
            Cause::RetryWithoutIdempotence
        } else {
            (early.at <= late.at).then_some(Cause::OutOfOrderProcessing)?
        };
        explained(cause, &late.by)
    }
}
