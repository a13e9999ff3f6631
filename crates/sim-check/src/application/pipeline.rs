//! What an application makes of its input: A1, A2, A3.
//!
//! Members of a group that only read can be judged by A1 alone: they say which records they have
//! processed.
//!
//! Every record of a pipeline's output carries, first in its value, the identity of the input
//! record that it was made of.

use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{Offset, ProducerId, TopicName};
use seedlog::op::ConsumedRecord;

use super::super::group::Groups;
use super::super::payload::RecordId;
use super::super::tally::{Check, Tally};
use super::super::words;
use super::Visible;

/// Input records remembered with what was made of them, oldest forgotten first.
const REMEMBERED: usize = 1 << 16;

/// How often an application delivers what it makes of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// The settings of its clients allow both loss and repetition.
    Nothing,
    AtMostOnce,
    AtLeastOnce,
    ExactlyOnce,
}

/// Key and value of a record.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Content {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

impl Content {
    #[must_use]
    pub fn of(visible: &Visible<'_>) -> Self {
        let record = visible.record;
        Content { key: record.key.clone(), value: record.value.clone() }
    }

    /// A hash that is kept in place of the content, to save memory.
    #[must_use]
    pub fn digest(&self) -> u64 {
        FxBuildHasher.hash_one(self)
    }
}

/// What an application makes of a record.
pub type Function = fn(Content) -> Content;

/// An application that makes one output record of each input record.
#[derive(Clone, Debug)]
pub struct Pipeline {
    pub input: TopicName,
    /// Empty if its members only read.
    pub output: TopicName,
    /// The group whose offsets say how far the input was read.
    pub group: Arc<str>,
    pub promise: Promise,
    /// Whether outputs of one key keep the order of their inputs. With at-most-once delivery only
    /// those of one producer do: a member that was paused may send its output after its
    /// successor's.
    pub ordered: bool,
    /// What it makes of a record; none if only the ids of its outputs are known.
    pub function: Option<Function>,
}

/// Where a record is: partition and offset.
type At = (i32, Offset);

/// One pipeline, and what is seen of it.
#[derive(Clone, Debug)]
struct WatchedPipeline {
    pipeline: Pipeline,
    records: IndexMap<RecordId, SeenRecord, FxBuildHasher>,
    /// For each key, the input position of its last output; with at-most-once delivery, for each
    /// key and producer.
    order: IndexMap<(Bytes, Option<ProducerId>), (At, RecordId), FxBuildHasher>,
    /// Whether all input records are remembered.
    is_whole: bool,
}

/// An input record, and what was made of it.
#[derive(Clone, Copy, Debug, Default)]
struct SeenRecord {
    input: Option<At>,
    output: Option<At>,
    /// The digest of what the function makes of it.
    expected: Option<u64>,
}

impl SeenRecord {
    fn came_in(&self) -> bool {
        self.input.is_some()
    }
}

/// All pipelines that are watched.
#[derive(Clone, Debug, Default)]
pub struct Pipelines(Vec<WatchedPipeline>);

impl Pipelines {
    #[must_use]
    pub fn new(pipelines: &[Pipeline]) -> Self {
        let watched = |pipeline: &Pipeline| WatchedPipeline {
            pipeline: pipeline.clone(),
            records: IndexMap::default(),
            order: IndexMap::default(),
            is_whole: true,
        };
        Pipelines(pipelines.iter().map(watched).collect())
    }

    pub fn watches(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| each.pipeline.input == *topic || each.pipeline.output == *topic)
    }

    /// Whether records of a topic are made of others, and carry their ids.
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| each.pipeline.output == *topic)
    }

    /// `by`: the producer of its batch.
    pub fn visible(&mut self, visible: &Visible<'_>, by: ProducerId, tally: &mut Tally) {
        let Some(id) = visible.record.value.as_ref().and_then(|value| RecordId::of(value)) else {
            return;
        };
        let at = (visible.partition, visible.record.offset);
        for watched in &mut self.0 {
            if watched.pipeline.input == *visible.topic {
                let made = watched.pipeline.function.map(|make| make(Content::of(visible)));
                let seen = watched.seen(id);
                seen.input = Some(at);
                seen.expected = made.map(|content| content.digest());
            }
            if watched.pipeline.output == *visible.topic {
                watched.made((id, by), at, &Content::of(visible), tally);
            }
        }
    }

    /// A member of a group has worked on these records.
    pub fn worked(&mut self, group: &str, records: &[ConsumedRecord]) {
        let reads = |each: &&mut WatchedPipeline| {
            each.pipeline.output.is_empty() && *each.pipeline.group == *group
        };
        for watched in self.0.iter_mut().filter(reads) {
            let input = watched.pipeline.input.clone();
            for record in records.iter().filter(|record| record.topic == input) {
                let Some(id) = record.value.as_ref().and_then(|value| RecordId::of(value)) else {
                    continue;
                };
                watched.seen(id).output = Some((record.partition, record.offset));
            }
        }
    }

    /// Judges only pipelines that make one of the promises `judged`, and leaves out inputs that
    /// were deleted or compacted away (`is_gone`).
    pub fn ended(
        &self,
        judged: &[Promise],
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        tally: &mut Tally,
    ) {
        for watched in self.0.iter().filter(|each| judged.contains(&each.pipeline.promise)) {
            watched.ended(groups, &is_gone, tally);
        }
        if judged.contains(&Promise::ExactlyOnce) {
            self.made_of_nothing(tally);
        }
    }

    /// A2. With exactly-once delivery, each output is made of a record that one of its pipelines
    /// has read.
    fn made_of_nothing(&self, tally: &mut Tally) {
        let exact = |each: &&WatchedPipeline| each.pipeline.promise == Promise::ExactlyOnce;
        for watched in self.0.iter().filter(exact) {
            let output = &watched.pipeline.output;
            let same = || self.0.iter().filter(|each| each.pipeline.output == *output);
            if !same().all(|each| each.is_whole) {
                continue;
            }
            let came_in = |id: &RecordId| {
                same().any(|each| each.records.get(id).is_some_and(SeenRecord::came_in))
            };
            for (id, seen) in watched.records.iter().filter(|(id, _)| !came_in(id)) {
                let Some((partition, offset)) = seen.output else { continue };
                tally.expect(Check::ExactlyOnce, false, || {
                    format!(
                        "{output}-{partition} offset {offset} is the output for record {id}, which \
                         was never visible in the input"
                    )
                });
            }
        }
    }
}

impl WatchedPipeline {
    fn seen(&mut self, id: RecordId) -> &mut SeenRecord {
        if self.records.len() > 2 * REMEMBERED {
            self.records.drain(..REMEMBERED);
            self.is_whole = false;
        }
        self.records.entry(id).or_default()
    }

    /// A2. Each input is delivered as often as is promised, and as what the function makes of it.
    fn made(
        &mut self,
        (id, by): (RecordId, ProducerId),
        at: At,
        content: &Content,
        tally: &mut Tally,
    ) {
        let Pipeline { input, output, promise, ordered, .. } = self.pipeline.clone();
        let seen = self.seen(id);
        let before = seen.output.replace(at);
        let SeenRecord { input: from, expected, .. } = *seen;
        let once = matches!(promise, Promise::AtMostOnce | Promise::ExactlyOnce);
        let is_repeated = once && before.is_some();
        let is_other = expected.is_some_and(|expected| expected != content.digest());
        if once || expected.is_some() {
            tally.expect(Check::ExactlyOnce, !is_repeated && !is_other, || {
                if let Some((partition, offset)) = before.filter(|_| once) {
                    return format!(
                        "record {id} of {input} was delivered twice: at {output}-{partition} \
                         offset {offset} and at {output}-{} offset {}",
                        at.0, at.1
                    );
                }
                let Content { key, value } = content;
                format!(
                    "{output}-{} offset {} is the wrong output for record {id} of {input}: key {}, \
                     value {}",
                    at.0,
                    at.1,
                    words::bytes(key.as_ref()),
                    words::bytes(value.as_ref())
                )
            });
        }
        if let (true, None, Some(key), Some(from)) = (ordered, before, &content.key, from) {
            let by = (promise == Promise::AtMostOnce).then_some(by);
            self.check_order(id, (key.clone(), by), from, tally);
        }
    }

    /// A3. First deliveries of a key come in the order of its input partition.
    fn check_order(
        &mut self,
        id: RecordId,
        line: (Bytes, Option<ProducerId>),
        from: At,
        tally: &mut Tally,
    ) {
        let (last, before) = *self.order.entry(line.clone()).or_insert((from, id));
        let same = last.0 == from.0;
        tally.expect(Check::PerKeyOrder, !same || from.1 >= last.1, || {
            format!(
                "record {id} at {}-{} offset {} comes before {before} of the same key (offset {}), \
                 but its output comes later",
                self.pipeline.input, from.0, from.1, last.1
            )
        });
        self.order.insert(line, (from, id));
    }

    fn ended(
        &self,
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        tally: &mut Tally,
    ) {
        let Pipeline { input, output, group, .. } = &self.pipeline;
        for (id, seen) in &self.records {
            let Some((partition, offset)) = seen.input else { continue };
            let committed = groups.committed(group, &(input.clone(), partition));
            let is_open = committed.is_none_or(|committed| offset >= committed);
            if is_open || is_gone(input, partition, offset) {
                continue;
            }
            tally.expect(Check::AtLeastOnce, seen.output.is_some(), || {
                format!(
                    "record {id} at {input}-{partition} offset {offset} is done, as group \
                     {group:?} has committed offset {}, but {}",
                    committed.unwrap_or_default(),
                    match &**output {
                        "" => "nobody has processed it".to_owned(),
                        output => format!("{output} has no output for it"),
                    }
                )
            });
        }
    }
}
