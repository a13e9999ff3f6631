//! Checks the outputs of a user's processor: A1, A2.
//!
//! Without an expected-output function, a [`ProcessingSpec`] requires only that records below the
//! group's committed offset were processed. With one, it also requires the right outputs. Inputs
//! are identified by position, and outputs by content.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::{ApplicationNote, Event, WorkedNote};
use seedlog::ids::{Offset, TopicName};
use seedlog::op::{ConsumedRecord, SendRecord};

use super::super::checks::{Check, CheckResults};
use super::super::group::Groups;
use super::super::naming;
use super::{DeliveryGuarantee, Visible};
use crate::panics::attribute_panic;
use crate::subject::{Subject, detail};

type OutputFn = dyn Fn(&ConsumedRecord) -> Vec<SendRecord> + Send + Sync;

/// A function that returns the expected outputs of a record: the key, value and topic of each. An
/// empty topic means the application's first output topic.
#[derive(Clone)]
pub struct ExpectedOutputs(Arc<OutputFn>);

impl ExpectedOutputs {
    #[must_use]
    pub fn new(make: impl Fn(&ConsumedRecord) -> Vec<SendRecord> + Send + Sync + 'static) -> Self {
        ExpectedOutputs(Arc::new(make))
    }
}

impl fmt::Debug for ExpectedOutputs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ExpectedOutputs")
    }
}

/// Specifies how an application must process its input records.
#[derive(Clone, Debug)]
pub struct ProcessingSpec {
    pub inputs: Vec<TopicName>,
    /// The output topics. With `expected_outputs`, no other client may write to them.
    pub outputs: Vec<TopicName>,
    /// Other topics that the application may write to, such as its changelog.
    pub others: Vec<TopicName>,
    /// The group whose committed offsets mark records as processed.
    pub group: Arc<str>,
    pub guarantee: DeliveryGuarantee,
    /// The expected outputs of each record, if they are known.
    pub expected_outputs: Option<ExpectedOutputs>,
}

/// The topic, partition and offset of a record.
type TopicPosition = (TopicName, i32, Offset);

fn at(position: &TopicPosition) -> String {
    let (topic, partition, offset) = position;
    format!("{topic}-{partition} offset {offset}")
}

/// An output record, identified by its content.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Output {
    topic: TopicName,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Output { topic, key, value } = self;
        let describe = |bytes: &Option<Bytes>| naming::bytes(bytes.as_ref());
        write!(f, "key {}, value {} in {topic}", describe(key), describe(value))
    }
}

/// How often an output is expected and how often it was written.
#[derive(Clone, Debug, Default)]
struct OutputCount {
    expected: u64,
    written: u64,
    /// The last input that requires this output.
    input: Option<TopicPosition>,
    /// Where the output was last written.
    output: Option<TopicPosition>,
}

/// One application and the observed state of its records.
#[derive(Clone, Debug)]
struct WatchedApp {
    spec: ProcessingSpec,
    /// Each input record, with the indexes in `outputs` of its expected outputs.
    inputs: BTreeMap<TopicPosition, Vec<usize>>,
    processed: BTreeSet<TopicPosition>,
    outputs: IndexMap<Output, OutputCount, FxBuildHasher>,
    /// Whether a known Kafka issue moved the group's offset backward.
    is_rewound: bool,
    /// Whether a known Kafka issue moved the group's offset past unprocessed records.
    has_skipped: bool,
}

/// All applications that have a processing specification.
#[derive(Clone, Debug, Default)]
pub struct ProcessingSpecs(Vec<WatchedApp>);

impl ProcessingSpecs {
    #[must_use]
    pub fn new(specs: &[ProcessingSpec]) -> Self {
        let watched = |spec: &ProcessingSpec| WatchedApp {
            spec: spec.clone(),
            inputs: BTreeMap::new(),
            processed: BTreeSet::new(),
            outputs: IndexMap::default(),
            is_rewound: false,
            has_skipped: false,
        };
        ProcessingSpecs(specs.iter().map(watched).collect())
    }

    pub fn watches(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| {
            let expected_outputs =
                each.spec.expected_outputs.is_some() && each.spec.outputs.contains(topic);
            expected_outputs || each.spec.inputs.contains(topic)
        })
    }

    /// Returns whether a topic's records may be derived from other records and carry their IDs.
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| each.spec.outputs.contains(topic))
    }

    /// Returns whether an event reports what an application processed or emitted.
    #[must_use]
    pub fn concerns(&self, event: &Event) -> bool {
        let Event::Application(note) = event else { return false };
        let is_work =
            matches!(**note, ApplicationNote::Processed { .. } | ApplicationNote::Worked(_));
        !self.0.is_empty() && is_work
    }

    pub fn visible(&mut self, visible: &Visible<'_>, checks: &mut CheckResults) {
        for watched in &mut self.0 {
            if watched.spec.inputs.contains(visible.topic) {
                watched.on_input(visible);
            } else if watched.spec.expected_outputs.is_some()
                && watched.spec.outputs.contains(visible.topic)
            {
                watched.check_output(visible, checks);
            }
        }
    }

    pub fn set_back(&mut self, group: &str) {
        for watched in self.0.iter_mut().filter(|each| *each.spec.group == *group) {
            watched.is_rewound = true;
        }
    }

    pub fn set_forward(&mut self, group: &str) {
        for watched in self.0.iter_mut().filter(|each| *each.spec.group == *group) {
            watched.has_skipped = true;
        }
    }

    /// Checks an application event.
    pub fn noted(&mut self, event: &Event, checks: &mut CheckResults) {
        let Event::Application(note) = event else { return };
        if let ApplicationNote::Worked(note) = &**note {
            for watched in self.0.iter().filter(|each| each.spec.group == note.group) {
                watched.worked(note, checks);
            }
        }
        let ApplicationNote::Processed { group, topic, partition, offset } = &**note else {
            return;
        };
        for watched in self.0.iter_mut().filter(|each| each.spec.group == *group) {
            watched.processed((topic.clone(), *partition, *offset), checks);
        }
    }

    /// Runs the final checks for applications whose guarantee is in `judged`. Skips inputs that
    /// were deleted or compacted away (`is_gone`).
    pub fn ended(
        &self,
        judged: &[DeliveryGuarantee],
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        checks: &mut CheckResults,
    ) {
        let is_checked = |it: &&WatchedApp| judged.contains(&it.spec.guarantee) && !it.has_skipped;
        for watched in self.0.iter().filter(is_checked) {
            watched.ended(groups, &is_gone, checks);
        }
    }
}

fn position_of(visible: &Visible<'_>) -> TopicPosition {
    (visible.topic.clone(), visible.partition, visible.record.offset)
}

impl WatchedApp {
    fn on_input(&mut self, visible: &Visible<'_>) {
        let record = visible.record;
        let input = position_of(visible);
        let expected =
            self.spec.expected_outputs.as_ref().map_or_else(Vec::new, |expected_outputs| {
                let headers = record
                    .headers
                    .iter()
                    .map(|(key, value)| (Arc::from(&*String::from_utf8_lossy(key)), value.clone()));
                let consumed = ConsumedRecord {
                    topic: visible.topic.clone(),
                    partition: visible.partition,
                    offset: record.offset,
                    timestamp: record.timestamp,
                    key: record.key.clone(),
                    value: record.value.clone(),
                    headers: headers.collect(),
                };
                attribute_panic(
                    || format!("the expected-output function for {}", at(&input)),
                    || (expected_outputs.0)(&consumed),
                )
            });
        let mut numbers = Vec::new();
        for SendRecord { topic, key, value, .. } in expected {
            let topic = match self.spec.outputs.first() {
                Some(first) if topic.is_empty() => first.clone(),
                Some(_) | None => topic,
            };
            let entry = self.outputs.entry(Output { topic, key, value });
            numbers.push(entry.index());
            let count = entry.or_default();
            count.expected += 1;
            count.input = Some(input.clone());
        }
        self.inputs.insert(input, numbers);
    }

    /// A2: every output is expected for some input, and is written no more often than the guarantee
    /// allows.
    fn check_output(&mut self, visible: &Visible<'_>, checks: &mut CheckResults) {
        let Visible { topic, record, .. } = *visible;
        let key = record.key.clone();
        let value = record.value.clone();
        let output = Output { topic: topic.clone(), key, value };
        let here = position_of(visible);
        let count = self.outputs.entry(output.clone()).or_default();
        count.written += 1;
        let before = count.output.replace(here.clone());
        let OutputCount { expected, written, input, .. } = &*count;
        let once = self.spec.guarantee != DeliveryGuarantee::AtLeastOnce && !self.is_rewound;
        let holds = *expected > 0 && (*written <= *expected || !once);
        checks.expect(Check::ExactlyOnce, holds, || match (input, before) {
            (Some(input), Some(before)) => detail!(
                [key(output.key.as_ref()), position(input), position(&before), position(&here)],
                "{output} was written {}, last at {} and at {}, but is expected {}, for {}",
                naming::times(*written),
                at(&before),
                at(&here),
                naming::times(*expected),
                at(input)
            ),
            (Some(_), None) | (None, _) => {
                detail!(
                    [key(output.key.as_ref()), position(&here)],
                    "{output} was written at {}, but is not expected for any input record",
                    at(&here)
                )
            }
        });
    }

    /// A2: the application emits only to its declared topics.
    fn worked(&self, note: &WorkedNote, checks: &mut CheckResults) {
        let ProcessingSpec { outputs, others, expected_outputs, .. } = &self.spec;
        // The output of a record that will be retried is discarded.
        if expected_outputs.is_none() || note.again_after.is_some() || note.emitted.is_empty() {
            return;
        }
        let is_output = |topic: &TopicName| outputs.contains(topic) || others.contains(topic);
        let undeclared = note.emitted.iter().find(|emitted| !is_output(&emitted.topic));
        checks.expect(Check::ExactlyOnce, undeclared.is_none(), || {
            let SendRecord { topic, key, value, .. } =
                undeclared.expect("the check failed").clone();
            let input = (note.topic.clone(), note.partition, note.offset);
            detail!(
                [key(key.as_ref()), position(&input)],
                "{} was emitted for {}, but {topic:?} is not an output topic of the application",
                Output { topic: topic.clone(), key, value },
                at(&input)
            )
        });
    }

    /// A2: with at-most-once delivery, no record is processed twice.
    fn processed(&mut self, input: TopicPosition, checks: &mut CheckResults) {
        let again = self.processed.contains(&input);
        if self.spec.guarantee == DeliveryGuarantee::AtMostOnce && !self.is_rewound {
            let group = &self.spec.group;
            checks.expect(Check::ExactlyOnce, !again, || {
                detail!(
                    [group(group), position(&input)],
                    "group {group:?} processed {} twice",
                    at(&input)
                )
            });
        }
        self.processed.insert(input);
    }

    /// A1: the records below the group's committed offset were processed, and their outputs were
    /// written.
    fn ended(
        &self,
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        checks: &mut CheckResults,
    ) {
        let mut required: BTreeMap<usize, u64> = BTreeMap::new();
        for (input, expected) in &self.inputs {
            let (topic, partition, offset) = input;
            let committed = groups.committed(&self.spec.group, &(topic.clone(), *partition));
            let is_done = committed.is_some_and(|committed| *offset < committed);
            if !is_done || is_gone(topic, *partition, *offset) {
                continue;
            }
            let done = || {
                let group = &self.spec.group;
                let committed = committed.unwrap_or_default();
                format!(
                    "{} is below offset {committed}, which group {group:?} committed",
                    at(input)
                )
            };
            checks.expect(Check::AtLeastOnce, self.processed.contains(input), || {
                detail!(
                    [group(&self.spec.group), position(input), maybe(committed, Subject::offset)],
                    "{}, but it was never processed",
                    done()
                )
            });
            for number in expected {
                let times = required.entry(*number).or_insert(0);
                *times += 1;
                let (output, count) = self
                    .outputs
                    .get_index(*number)
                    .expect("the index refers to an existing output");
                checks.expect(Check::AtLeastOnce, count.written >= *times, || {
                    match count.written {
                        0 => detail!(
                            [group(&self.spec.group), position(input), key(output.key.as_ref())],
                            "{}, but its output is missing: {output}",
                            done()
                        ),
                        written => {
                            detail!(
                                [
                                    group(&self.spec.group),
                                    position(input),
                                    key(output.key.as_ref())
                                ],
                                "{}, but {output} was written only {}",
                                done(),
                                naming::times(written)
                            )
                        }
                    }
                });
            }
        }
    }
}
