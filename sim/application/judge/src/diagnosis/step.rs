//! Finds the step of a pipeline at which an input disappeared.

use std::collections::BTreeSet;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::ids::TopicName;
use seedlog::time::Instant;

use super::Evidence;
use crate::call::{Access, Call, Operation, Protocol, TableName};
use crate::history::{Destination, History};
use crate::instance::Instance;
use crate::tokens::token;
use crate::verdict::missing;

/// Where a process gets an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputOrigin<'a> {
    Topic(&'a TopicName),
    /// A statement that finds work in a table, such as an outbox.
    Poll(&'a Operation),
    /// A replication stream, which has the changes of any table.
    Stream(&'a Operation),
    /// A request, or something that the test does not see.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Write<'a> {
    Record(&'a TopicName),
    Call(&'a Operation),
}

/// One write that a process makes for an input.
#[derive(Clone, Copy, Debug)]
pub struct Step<'a> {
    pub process: &'a str,
    pub origin: InputOrigin<'a>,
    pub write: Write<'a>,
    at: Instant,
}

impl<'a> Step<'a> {
    fn new(
        history: &'a History,
        input: usize,
        instance: &'a Instance,
        at: Instant,
        write: Write<'a>,
    ) -> Step<'a> {
        let mut fetches = history.inputs()[input].fetches.iter();
        let fetch = fetches.rfind(|fetch| fetch.by == *instance && fetch.at <= at);
        let since = fetch.map_or(Instant::ZERO, |fetch| fetch.at);
        let poll = history.calls_of(input).rfind(|call| {
            // A blocking read may have been sent before the input arrived.
            let found_at = call.executed.unwrap_or(call.at);
            let precedes_write = call.by == *instance && since <= found_at && call.at < at;
            precedes_write && is_poll(history, call, input)
        });
        let origin = match (poll, fetch) {
            (Some(poll), _) if poll.replication.is_some() => InputOrigin::Stream(&poll.operation),
            (Some(poll), _) => InputOrigin::Poll(&poll.operation),
            (None, Some(fetch)) => InputOrigin::Topic(&fetch.topic),
            (None, None) => InputOrigin::Other,
        };
        Step { process: instance.process(), origin, write, at }
    }

    pub const fn input_topic(&self) -> Option<&'a TopicName> {
        if let InputOrigin::Topic(topic) = self.origin { Some(topic) } else { None }
    }

    pub const fn output_topic(&self) -> Option<&'a TopicName> {
        if let Write::Record(topic) = self.write { Some(topic) } else { None }
    }

    pub const fn operation(&self) -> Option<&'a Operation> {
        if let Write::Call(operation) = self.write { Some(operation) } else { None }
    }

    /// Returns whether it takes its work from a table, so that no offset or response confirms it.
    pub const fn is_relay(&self) -> bool {
        matches!(self.origin, InputOrigin::Poll(_) | InputOrigin::Stream(_))
    }

    pub fn is_attempted_by(&self, call: &Call) -> bool {
        self.operation() == Some(&call.operation) && call.by.process() == self.process
    }

    fn writes_to(&self, destination: &Destination) -> bool {
        let Some(operation) = self.operation() else {
            return self.output_topic() == destination.topic();
        };
        match destination {
            Destination::Topic(_) => false,
            Destination::Table(table) => operation.is_on_table(table),
            Destination::Route(route) => route == operation,
            Destination::Sink => operation.protocol == Protocol::Tcp,
        }
    }

    /// Returns whether it writes what a later step reads.
    fn feeds(&self, later: &Step<'_>) -> bool {
        let is_origin = match later.origin {
            InputOrigin::Topic(topic) => self.output_topic() == Some(topic),
            InputOrigin::Poll(poll) => self.operation().is_some_and(|operation| {
                operation.access == Access::Insert && operation.has_same_object(poll)
            }),
            InputOrigin::Stream(read) => self.operation().is_some_and(|write| {
                write.dependency == read.dependency && write.access != Access::Delete
            }),
            InputOrigin::Other => false,
        };
        is_origin && self.at < later.at
    }

    /// Returns where it writes, given the output that is missing in the end.
    pub fn destination(&self, last: &Destination) -> Destination {
        match self.write {
            Write::Record(topic) => Destination::Topic(topic.clone()),
            Write::Call(insert) if insert.access == Access::Insert && !self.writes_to(last) => {
                Destination::Table(insert.object.clone())
            }
            Write::Call(_) => last.clone(),
        }
    }

    pub fn describe(&self, input: usize) -> String {
        let origin = match self.origin {
            InputOrigin::Topic(topic) => format!("reads topic {topic} and "),
            InputOrigin::Poll(poll) => format!("reads {} and ", TableName::parse(&poll.object)),
            InputOrigin::Stream(read) => format!("reads the changes of {} and ", read.dependency),
            InputOrigin::Other => String::new(),
        };
        let write = match self.write {
            Write::Record(topic) => format!("writes to topic {topic}"),
            Write::Call(operation) => format!("sends {operation} to {}", operation.dependency),
        };
        let process = self.process;
        format!("input {} was lost at the step where {process} {origin}{write}", token(input))
    }
}

/// Returns whether a call found an input while it looked for any work. A lookup by a generated ID
/// has no token either, but its values always choose the same input.
pub fn is_poll(history: &History, call: &Call, input: usize) -> bool {
    let mut similar = history.calls().iter().filter(|other| {
        let has_same_form = other.operation == call.operation
            && other.inputs.is_empty()
            && other.keys.len() == call.keys.len();
        has_same_form && other.by.process() == call.by.process()
    });
    call.has_polled(input)
        && (call.keys.is_empty()
            || similar.any(|other| match other.returned[..] {
                [] => false,
                [only] => only != input && other.keys == call.keys,
                _ => true,
            }))
}

/// Returns the writes for an input in a run without faults, in order.
fn steps_of(history: &History, input: usize) -> Vec<Step<'_>> {
    let mut steps = Vec::new();
    for batch in history.batches_of(input).filter(|batch| batch.failure().is_none()) {
        steps.push(Step::new(history, input, &batch.by, batch.at, Write::Record(&batch.to.topic)));
    }
    for call in history.calls_of(input).filter(|call| call.has_effect()) {
        steps.push(Step::new(history, input, &call.by, call.at, Write::Call(&call.operation)));
    }
    steps.compact_sort_by_key(|step| step.at);
    steps
}

impl<'a> Evidence<'a> {
    /// Returns an input of the run without faults that has all outputs of this input. An
    /// application may lose the corresponding input without faults too.
    pub(super) fn normal_input(&self, input: usize) -> usize {
        let baseline = self.baseline;
        let corresponding = input % baseline.count();
        let mut candidates = [corresponding].into_iter().chain(0..baseline.history.inputs().len());
        let complete = candidates.find(|candidate| {
            baseline.expected(*candidate) == baseline.expected(input)
                && missing(baseline, &baseline.history, *candidate).is_empty()
        });
        complete.unwrap_or(corresponding)
    }

    /// Returns whether an input passes through several steps without faults.
    pub(super) fn is_pipeline(&self, input: usize) -> bool {
        let normal = &self.baseline.history;
        let steps = steps_of(normal, self.normal_input(input));
        let origins: BTreeSet<_> =
            steps.iter().map(|step| (step.process, step.origin)).collect_tree();
        origins.len() > 1
            || steps.iter().filter_map(Step::output_topic).any(|topic| normal.is_read(topic))
    }

    /// Returns the writes that an input has without faults, and lacks in this history.
    fn unfinished_steps(&self, input: usize) -> Vec<Step<'a>> {
        let missing = missing(self.baseline, self.history, input);
        let steps = steps_of(&self.baseline.history, self.normal_input(input));
        let mut unfinished = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            let earlier = steps[..index].iter().filter(|other| other.write == step.write);
            let is_unfinished = match step.write {
                Write::Record(topic) => {
                    let records = self.history.inputs()[input].outputs_in(topic);
                    let contents: BTreeSet<u64> =
                        records.map(|record| record.content).collect_tree();
                    // One batch can have several of the outputs.
                    let is_last = steps[index + 1..].iter().all(|later| later.write != step.write);
                    missing.iter().any(|destination| step.writes_to(destination))
                        && (is_last || contents.len() <= earlier.count())
                }
                Write::Call(_) => {
                    let effects = self.history.calls_of(input).filter(|call| call.has_effect());
                    effects.filter(|call| step.is_attempted_by(call)).count()
                        <= earlier.filter(|other| other.process == step.process).count()
                }
            };
            if is_unfinished {
                unfinished.push(*step);
            }
        }
        unfinished
    }

    /// Follows a missing output back to the first step on its way that did not write.
    pub(super) fn failed_step(&self, input: usize, destination: &Destination) -> Option<Step<'a>> {
        let steps = self.unfinished_steps(input);
        let direct = steps.iter().find(|step| step.writes_to(destination));
        // The traffic does not show what a routine writes, or who writes what a check reads.
        let indirect = steps.iter().find(|step| match step.write {
            Write::Record(topic) => self.baseline.history.is_read(topic),
            Write::Call(operation) => {
                destination.table().is_some()
                    && operation.dependency == destination.location()
                    && operation.access == Access::Write
            }
        });
        let mut step = direct.or(indirect)?;
        while let Some(earlier) = steps
            .iter()
            .find(|earlier| earlier.feeds(step) || self.lacks_record(input, earlier, step))
        {
            step = earlier;
        }
        Some(*step)
    }

    /// Returns whether a step normally follows the fetch of a record that was never written.
    fn lacks_record(&self, input: usize, writer: &Step<'_>, reader: &Step<'_>) -> bool {
        let Some(topic) = writer.output_topic() else { return false };
        let mut fetches = self.baseline.history.inputs()[self.normal_input(input)].fetches.iter();
        self.history.inputs()[input].outputs_in(topic).next().is_none()
            && fetches.any(|fetch| {
                let is_by_reader = fetch.topic == *topic && fetch.by.process() == reader.process;
                is_by_reader && (writer.at..reader.at).contains(&fetch.at)
            })
    }
}
