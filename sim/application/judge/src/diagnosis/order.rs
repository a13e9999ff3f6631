//! The symptoms of a wrong order.

use super::{Evidence, Fact, FactKind, timeline};
use crate::history::{Batch, Logged};
use crate::tokens::token;
use crate::verdict::{Problem, SplitKey};

/// Two inputs with one key whose outputs are in the wrong order.
#[derive(Clone, Copy)]
pub(super) struct Reordering<'a> {
    pub input: usize,
    pub overtaker: usize,
    /// The first attempt for the input, and the one that was written.
    pub first: &'a Batch,
    pub late: &'a Batch,
    /// The written batch of the overtaker.
    pub early: &'a Batch,
}

impl Reordering<'_> {
    /// Returns whether the client sent the later record before it knew that the first had failed.
    pub fn is_pipelined(&self) -> bool {
        let Reordering { first, late, early, .. } = self;
        let is_repeated = first.at < late.at && first.by == late.by;
        let was_in_flight =
            first.at <= early.at && first.response.is_none_or(|reply| reply.at >= early.at);
        is_repeated && was_in_flight
    }
}

impl Evidence<'_> {
    pub(super) fn split_key(&self, problem: &Problem) -> Option<&SplitKey> {
        self.judgment.split_keys.iter().find(|split| split.problem == *problem)
    }

    pub(super) fn written_batch(&self, input: usize, topic: &str) -> Option<&Batch> {
        let mut attempts = self.history.batches_of(input).filter(|batch| *batch.to.topic == *topic);
        attempts.find(|batch| self.history.logged(batch) == Logged::Readable)
    }

    /// Returns the first later input with the same key whose output precedes that of an input.
    fn overtaker(&self, input: usize, topic: &str) -> Option<usize> {
        let inputs = self.history.inputs();
        let trace = &inputs[input];
        let record = trace.outputs_in(topic).next()?;
        (input + 1..inputs.len()).find(|later| {
            let later = &inputs[*later];
            let has_same_key = later.key == trace.key && later.partition == trace.partition;
            has_same_key
                && later.outputs_in(topic).next().is_some_and(|first| {
                    first.partition == record.partition && first.offset < record.offset
                })
        })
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

    pub(super) fn reordering(&self, problem: &Problem) -> Option<Reordering<'_>> {
        let input = problem.input;
        let topic = problem.destination.topic()?;
        let overtaker = self.overtaker(input, topic)?;
        Some(Reordering {
            input,
            overtaker,
            first: self.history.batches_of(input).find(|batch| batch.to.topic == *topic)?,
            late: self.written_batch(input, topic)?,
            early: self.written_batch(overtaker, topic)?,
        })
    }
}
