//! Checks the outputs of pipelines: A1, A2, A3.
//!
//! Only A1 applies to group members that write no output. They report which records they processed.
//!
//! The value of each output record starts with the ID of its input record.

use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{Offset, ProducerId, TopicName};
use seedlog::op::ConsumedRecord;

use super::super::checks::{Check, CheckResults};
use super::super::group::Groups;
use super::super::naming;
use super::super::payload::RecordId;
use super::Visible;
use crate::subject::{Subject, detail};

/// The number of input records that are remembered. The oldest are evicted first.
const MAX_RECORDS: usize = 1 << 16;

/// How often an application delivers the output for each input record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryGuarantee {
    /// The client settings allow both loss and duplicates.
    Nothing,
    AtMostOnce,
    AtLeastOnce,
    ExactlyOnce,
}

/// The key and value of a record.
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

    /// Returns a hash that is stored instead of the content to save memory.
    #[must_use]
    pub fn digest(&self) -> u64 {
        FxBuildHasher.hash_one(self)
    }
}

/// Maps an input record to its output.
pub type Function = fn(Content) -> Content;

/// An application that writes one output record for each input record.
#[derive(Clone, Debug)]
pub struct Pipeline {
    pub input: TopicName,
    /// Empty if the group's members only read.
    pub output: TopicName,
    /// The group whose committed offsets mark the input as processed.
    pub group: Arc<str>,
    pub guarantee: DeliveryGuarantee,
    /// Whether the outputs for one key keep the order of their inputs. With at-most-once delivery,
    /// this holds only within one producer, because a paused member may send its output after its
    /// successor.
    pub ordered: bool,
    /// The transformation. `None` if only the IDs of the outputs are known.
    pub function: Option<Function>,
}

/// The partition and offset of a record.
type At = (i32, Offset);

/// One pipeline and the observed state of its records.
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

/// The positions of an input record and its output.
#[derive(Clone, Copy, Debug, Default)]
struct SeenRecord {
    input: Option<At>,
    output: Option<At>,
    /// The digest of the expected output.
    expected: Option<u64>,
}

impl SeenRecord {
    fn has_input(&self) -> bool {
        self.input.is_some()
    }
}

/// All pipelines that are checked.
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

    /// Returns whether a topic's records are derived from other records and carry their IDs.
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| each.pipeline.output == *topic)
    }

    /// Checks a newly visible record. `by` is the producer ID of its batch.
    pub fn visible(&mut self, visible: &Visible<'_>, by: ProducerId, checks: &mut CheckResults) {
        let Some(id) = visible.record.value.as_ref().and_then(|value| RecordId::of(value)) else {
            return;
        };
        let at = (visible.partition, visible.record.offset);
        for watched in &mut self.0 {
            if watched.pipeline.input == *visible.topic {
                let expected = watched.pipeline.function.map(|make| make(Content::of(visible)));
                let seen = watched.seen(id);
                seen.input = Some(at);
                seen.expected = expected.map(|content| content.digest());
            }
            if watched.pipeline.output == *visible.topic {
                watched.check_output(id, by, at, &Content::of(visible), checks);
            }
        }
    }

    /// Records that a group member processed these records.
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

    /// Runs the final checks for pipelines whose guarantee is in `judged`. Skips inputs that were
    /// deleted or compacted away (`is_gone`).
    pub fn ended(
        &self,
        judged: &[DeliveryGuarantee],
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        checks: &mut CheckResults,
    ) {
        for watched in self.0.iter().filter(|each| judged.contains(&each.pipeline.guarantee)) {
            watched.ended(groups, &is_gone, checks);
        }
        if judged.contains(&DeliveryGuarantee::ExactlyOnce) {
            self.check_outputs_have_inputs(checks);
        }
    }

    /// A2: with exactly-once delivery, each output derives from a visible input of a pipeline that
    /// writes to its topic.
    fn check_outputs_have_inputs(&self, checks: &mut CheckResults) {
        let exact =
            |each: &&WatchedPipeline| each.pipeline.guarantee == DeliveryGuarantee::ExactlyOnce;
        for watched in self.0.iter().filter(exact) {
            let output = &watched.pipeline.output;
            let same = || self.0.iter().filter(|each| each.pipeline.output == *output);
            if !same().all(|each| each.is_whole) {
                continue;
            }
            let has_input = |id: &RecordId| {
                same().any(|each| each.records.get(id).is_some_and(SeenRecord::has_input))
            };
            for (id, seen) in watched.records.iter().filter(|(id, _)| !has_input(id)) {
                let Some((partition, offset)) = seen.output else { continue };
                checks.expect(Check::ExactlyOnce, false, || {
                    detail!(
                        [record(*id), at_topic(output, partition, offset)],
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
        if self.records.len() > 2 * MAX_RECORDS {
            self.records.drain(..MAX_RECORDS);
            self.is_whole = false;
        }
        self.records.entry(id).or_default()
    }

    /// A2: each output has the expected content and is delivered no more often than the guarantee
    /// allows.
    fn check_output(
        &mut self,
        id: RecordId,
        by: ProducerId,
        at: At,
        content: &Content,
        checks: &mut CheckResults,
    ) {
        let Pipeline { input, output, guarantee, ordered, .. } = self.pipeline.clone();
        let seen = self.seen(id);
        let before = seen.output.replace(at);
        let SeenRecord { input: from, expected, .. } = *seen;
        let once =
            matches!(guarantee, DeliveryGuarantee::AtMostOnce | DeliveryGuarantee::ExactlyOnce);
        let is_repeated = once && before.is_some();
        let is_other = expected.is_some_and(|expected| expected != content.digest());
        if once || expected.is_some() {
            checks.expect(Check::ExactlyOnce, !is_repeated && !is_other, || {
                if let Some((partition, offset)) = before
                    && once
                {
                    return detail!(
                        [
                            record(id),
                            at_topic(&output, partition, offset),
                            at_topic(&output, at.0, at.1)
                        ],
                        "record {id} of {input} was delivered twice: at {output}-{partition} \
                         offset {offset} and at {output}-{} offset {}",
                        at.0,
                        at.1
                    );
                }
                let Content { key, value } = content;
                detail!(
                    [record(id), at_topic(&output, at.0, at.1), key(key.as_ref())],
                    "{output}-{} offset {} is the wrong output for record {id} of {input}: key {}, \
                     value {}",
                    at.0,
                    at.1,
                    naming::bytes(key.as_ref()),
                    naming::bytes(value.as_ref())
                )
            });
        }
        if let (true, None, Some(key), Some(from)) = (ordered, before, &content.key, from) {
            let by = (guarantee == DeliveryGuarantee::AtMostOnce).then_some(by);
            self.check_order(id, (key.clone(), by), from, checks);
        }
    }

    /// A3: the first deliveries for a key follow the order of the input partition.
    fn check_order(
        &mut self,
        id: RecordId,
        line: (Bytes, Option<ProducerId>),
        from: At,
        checks: &mut CheckResults,
    ) {
        let (last, before) = *self.order.entry(line.clone()).or_insert((from, id));
        let same = last.0 == from.0;
        checks.expect(Check::PerKeyOrder, !same || from.1 >= last.1, || {
            detail!(
                [
                    record(id),
                    record(before),
                    at_topic(&self.pipeline.input, from.0, from.1),
                    offset(last.1)
                ],
                "record {id} at {}-{} offset {} comes before {before} of the same key (offset {}), \
                 but its output comes later",
                self.pipeline.input,
                from.0,
                from.1,
                last.1
            )
        });
        self.order.insert(line, (from, id));
    }

    fn ended(
        &self,
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        checks: &mut CheckResults,
    ) {
        let Pipeline { input, output, group, .. } = &self.pipeline;
        for (id, seen) in &self.records {
            let Some((partition, offset)) = seen.input else { continue };
            let committed = groups.committed(group, &(input.clone(), partition));
            let is_open = committed.is_none_or(|committed| offset >= committed);
            if is_open || is_gone(input, partition, offset) {
                continue;
            }
            checks.expect(Check::AtLeastOnce, seen.output.is_some(), || {
                detail!(
                    [
                        record(*id),
                        at_topic(input, partition, offset),
                        group(group),
                        maybe(committed, Subject::offset)
                    ],
                    "record {id} at {input}-{partition} offset {offset} is below offset {}, \
                     which group {group:?} committed, but {}",
                    committed.unwrap_or_default(),
                    match &**output {
                        "" => "it was never processed".to_owned(),
                        output => format!("{output} has no output for it"),
                    }
                )
            });
        }
    }
}
