//! What a user's own processor has to make of each input record: A1, A2.
//!
//! Only its user knows what it makes of a record. Without that knowledge, a [`Duty`] says only that
//! records below the group's committed offset were processed; with it, also that the right outputs
//! were made. Inputs are told apart by their positions, outputs by their content.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::{ApplicationNote, Event, WorkedNote};
use seedlog::ids::{Offset, TopicName};
use seedlog::op::{ConsumedRecord, SendRecord};

use super::super::group::Groups;
use super::super::tally::{Check, Tally};
use super::super::words;
use super::{Promise, Visible};
use crate::panics::blaming;

type Make = dyn Fn(&ConsumedRecord) -> Vec<SendRecord> + Send + Sync;

/// The outputs that a record calls for: key, value and topic of each. An empty topic means the
/// first output topic of the application.
#[derive(Clone)]
pub struct Makes(Arc<Make>);

impl Makes {
    #[must_use]
    pub fn new(make: impl Fn(&ConsumedRecord) -> Vec<SendRecord> + Send + Sync + 'static) -> Self {
        Makes(Arc::new(make))
    }
}

impl fmt::Debug for Makes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Makes")
    }
}

/// What an application has to do with its input records.
#[derive(Clone, Debug)]
pub struct Duty {
    pub inputs: Vec<TopicName>,
    /// If `makes` is known, nobody else may write to them.
    pub outputs: Vec<TopicName>,
    /// Other topics that it may write to, such as its state.
    pub others: Vec<TopicName>,
    /// The group whose committed offsets say which records are done.
    pub group: Arc<str>,
    pub promise: Promise,
    /// Which outputs a record calls for; none if that is not known.
    pub makes: Option<Makes>,
}

/// Where a record lies.
type TopicPosition = (TopicName, i32, Offset);

fn at((topic, partition, offset): &TopicPosition) -> String {
    format!("{topic}-{partition} offset {offset}")
}

/// An output, told apart by its content.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Output {
    topic: TopicName,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Output { topic, key, value } = self;
        let told = |bytes: &Option<Bytes>| words::bytes(bytes.as_ref());
        write!(f, "key {}, value {} in {topic}", told(key), told(value))
    }
}

/// How often an output is due, and how often it was made.
#[derive(Clone, Debug, Default)]
struct OutputCount {
    due: u64,
    made: u64,
    /// The last input that called for it.
    input: Option<TopicPosition>,
    /// Where it was made last.
    output: Option<TopicPosition>,
}

/// One application, and what is known of its records.
#[derive(Clone, Debug)]
struct WatchedApp {
    duty: Duty,
    /// Each input record, with the index in `outputs` of each output that it calls for.
    inputs: BTreeMap<TopicPosition, Vec<usize>>,
    processed: BTreeSet<TopicPosition>,
    outputs: IndexMap<Output, OutputCount, FxBuildHasher>,
    /// A hole has taken its group back.
    is_set_back: bool,
    /// A hole has taken its group past records that were not done.
    is_set_forward: bool,
}

/// All applications that have a duty.
#[derive(Clone, Debug, Default)]
pub struct Duties(Vec<WatchedApp>);

impl Duties {
    #[must_use]
    pub fn new(duties: &[Duty]) -> Self {
        let watched = |duty: &Duty| WatchedApp {
            duty: duty.clone(),
            inputs: BTreeMap::new(),
            processed: BTreeSet::new(),
            outputs: IndexMap::default(),
            is_set_back: false,
            is_set_forward: false,
        };
        Duties(duties.iter().map(watched).collect())
    }

    pub fn watches(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| {
            let makes = each.duty.makes.is_some() && each.duty.outputs.contains(topic);
            makes || each.duty.inputs.contains(topic)
        })
    }

    /// Whether records of a topic may be made of others, and carry their ids.
    pub fn derives(&self, topic: &TopicName) -> bool {
        self.0.iter().any(|each| each.duty.outputs.contains(topic))
    }

    /// Whether an event tells what an application has processed or emitted.
    #[must_use]
    pub fn concerns(&self, event: &Event) -> bool {
        let Event::Application(note) = event else { return false };
        let is_work =
            matches!(**note, ApplicationNote::Processed { .. } | ApplicationNote::Worked(_));
        !self.0.is_empty() && is_work
    }

    pub fn visible(&mut self, visible: &Visible<'_>, tally: &mut Tally) {
        for watched in &mut self.0 {
            if watched.duty.inputs.contains(visible.topic) {
                watched.came_in(visible);
            } else if watched.duty.makes.is_some() && watched.duty.outputs.contains(visible.topic) {
                watched.made(visible, tally);
            }
        }
    }

    pub fn set_back(&mut self, group: &str) {
        for watched in self.0.iter_mut().filter(|each| *each.duty.group == *group) {
            watched.is_set_back = true;
        }
    }

    pub fn set_forward(&mut self, group: &str) {
        for watched in self.0.iter_mut().filter(|each| *each.duty.group == *group) {
            watched.is_set_forward = true;
        }
    }

    /// An application has noted something.
    pub fn noted(&mut self, event: &Event, tally: &mut Tally) {
        let Event::Application(note) = event else { return };
        if let ApplicationNote::Worked(note) = &**note {
            for watched in self.0.iter().filter(|each| each.duty.group == note.group) {
                watched.worked(note, tally);
            }
        }
        let ApplicationNote::Processed { group, topic, partition, offset } = &**note else {
            return;
        };
        for watched in self.0.iter_mut().filter(|each| each.duty.group == *group) {
            watched.processed((topic.clone(), *partition, *offset), tally);
        }
    }

    /// Judges only applications that make one of the promises `judged`, and leaves out inputs that
    /// were deleted or compacted away (`is_gone`).
    pub fn ended(
        &self,
        judged: &[Promise],
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        tally: &mut Tally,
    ) {
        let is_judged = |it: &&WatchedApp| judged.contains(&it.duty.promise) && !it.is_set_forward;
        for watched in self.0.iter().filter(is_judged) {
            watched.ended(groups, &is_gone, tally);
        }
    }
}

fn place(visible: &Visible<'_>) -> TopicPosition {
    (visible.topic.clone(), visible.partition, visible.record.offset)
}

impl WatchedApp {
    fn came_in(&mut self, visible: &Visible<'_>) {
        let record = visible.record;
        let input = place(visible);
        let due = self.duty.makes.as_ref().map_or_else(Vec::new, |makes| {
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
            blaming(|| format!("the promise of {}", at(&input)), || (makes.0)(&consumed))
        });
        let mut numbers = Vec::new();
        for SendRecord { topic, key, value, .. } in due {
            let topic = match self.duty.outputs.first() {
                Some(first) if topic.is_empty() => first.clone(),
                Some(_) | None => topic,
            };
            let entry = self.outputs.entry(Output { topic, key, value });
            numbers.push(entry.index());
            let count = entry.or_default();
            count.due += 1;
            count.input = Some(input.clone());
        }
        self.inputs.insert(input, numbers);
    }

    /// A2. No output is made that no input calls for, nor more often than promised.
    fn made(&mut self, visible: &Visible<'_>, tally: &mut Tally) {
        let Visible { topic, record, .. } = *visible;
        let (key, value) = (record.key.clone(), record.value.clone());
        let output = Output { topic: topic.clone(), key, value };
        let here = place(visible);
        let count = self.outputs.entry(output.clone()).or_default();
        count.made += 1;
        let before = count.output.replace(here.clone());
        let OutputCount { due, made, input, .. } = &*count;
        let once = self.duty.promise != Promise::AtLeastOnce && !self.is_set_back;
        let holds = *due > 0 && (*made <= *due || !once);
        tally.expect(Check::ExactlyOnce, holds, || match (input, before) {
            (Some(input), Some(before)) => format!(
                "{output} was written {}, last at {} and at {}, but is due {}, for {}",
                words::times(*made),
                at(&before),
                at(&here),
                words::times(*due),
                at(input)
            ),
            (Some(_), None) | (None, _) => {
                format!("{output} was written at {}, but no input record calls for it", at(&here))
            }
        });
    }

    /// A2. Nothing is emitted to a topic that is not the application's to write to.
    fn worked(&self, note: &WorkedNote, tally: &mut Tally) {
        let Duty { outputs, others, makes, .. } = &self.duty;
        // The record will be processed again, and what was emitted for it now is thrown away.
        if makes.is_none() || note.again_after.is_some() || note.emitted.is_empty() {
            return;
        }
        let is_due = |topic: &TopicName| outputs.contains(topic) || others.contains(topic);
        let astray = note.emitted.iter().find(|emitted| !is_due(&emitted.topic));
        tally.expect(Check::ExactlyOnce, astray.is_none(), || {
            let SendRecord { topic, key, value, .. } = astray.expect("there is one").clone();
            let input = (note.topic.clone(), note.partition, note.offset);
            format!(
                "{} was emitted for {}, but {topic:?} is no output topic of the application",
                Output { topic: topic.clone(), key, value },
                at(&input)
            )
        });
    }

    /// A2. At most once, nothing is processed twice.
    fn processed(&mut self, input: TopicPosition, tally: &mut Tally) {
        let again = self.processed.contains(&input);
        if self.duty.promise == Promise::AtMostOnce && !self.is_set_back {
            let group = &self.duty.group;
            tally.expect(Check::ExactlyOnce, !again, || {
                format!("group {group:?} has processed {} twice", at(&input))
            });
        }
        self.processed.insert(input);
    }

    /// A1. Records below the group's committed offset were processed, and their outputs were made.
    fn ended(
        &self,
        groups: &Groups,
        is_gone: impl Fn(&TopicName, i32, Offset) -> bool,
        tally: &mut Tally,
    ) {
        let mut wanted: BTreeMap<usize, u64> = BTreeMap::new();
        for (input, due) in &self.inputs {
            let (topic, partition, offset) = input;
            let committed = groups.committed(&self.duty.group, &(topic.clone(), *partition));
            let is_done = committed.is_some_and(|committed| *offset < committed);
            if !is_done || is_gone(topic, *partition, *offset) {
                continue;
            }
            let done = || {
                let group = &self.duty.group;
                let committed = committed.unwrap_or_default();
                format!(
                    "{} is done, as group {group:?} has committed offset {committed}",
                    at(input)
                )
            };
            tally.expect(Check::AtLeastOnce, self.processed.contains(input), || {
                format!("{}, but nobody has processed it", done())
            });
            for number in due {
                let times = wanted.entry(*number).or_insert(0);
                *times += 1;
                let (output, count) = self.outputs.get_index(*number).expect("it was numbered");
                tally.expect(Check::AtLeastOnce, count.made >= *times, || match count.made {
                    0 => format!("{}, but its output is missing: {output}", done()),
                    made => {
                        format!("{}, but {output} was written only {}", done(), words::times(made))
                    }
                });
            }
        }
    }
}
