//! Counts the output records of applications that consumers see more than once.
//!
//! Different inputs may have equal outputs. A record is therefore a duplicate only if its key and
//! value are visible more often than the processor emitted them for distinct inputs.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use indexmap::{IndexMap, IndexSet};
use rustc_hash::FxBuildHasher;
use seedlog::event::{ApplicationNote, WorkedNote};
use seedlog::ids::{Offset, TopicName};
use seedlog::op::Outcome;

use super::Visible;

/// The least number of recent outputs that are remembered.
const MAX_OUTPUTS: usize = 1 << 16;

/// The step that an application repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepeatedStep {
    /// It processed the input again.
    Processing,
    /// It sent the output again after a send with an unknown outcome.
    Send,
    /// It sent the output once, so its client or the network repeated the request.
    Request,
}

/// The duplicates that one application wrote to one topic for one reason.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DuplicateOutputs {
    pub group: Arc<str>,
    pub topic: TopicName,
    pub step: RepeatedStep,
    pub count: u64,
    /// The partition and offset of the first.
    pub partition: i32,
    pub offset: Offset,
}

/// The emitted records with one topic, key and value that are not visible yet.
#[derive(Clone, Debug)]
struct Emitted {
    group: Arc<str>,
    /// The hash of the position of the last input.
    input: u64,
    originals: u64,
    repeats: u64,
}

/// Identifies an output record, however often its input is processed.
#[derive(Hash)]
struct OutputId<'a> {
    group: &'a str,
    input: u64,
    content: u64,
    /// The number of equal records that precede it in the output for this input.
    ordinal: usize,
}

#[derive(Clone, Debug, Default)]
pub struct DuplicateCounter {
    /// The hash of each [`OutputId`].
    known: IndexSet<u64, FxBuildHasher>,
    by_content: IndexMap<u64, Emitted, FxBuildHasher>,
    /// The inputs for which a send had an unknown outcome.
    unconfirmed: IndexSet<u64, FxBuildHasher>,
    /// The topics in which an emitted record has become visible.
    pub topics: Vec<TopicName>,
    pub found: Vec<DuplicateOutputs>,
}

fn content_hash(topic: &str, key: Option<&Bytes>, value: Option<&Bytes>) -> u64 {
    FxBuildHasher.hash_one((topic, key, value))
}

fn position_hash(topic: &str, partition: i32, offset: Offset) -> u64 {
    FxBuildHasher.hash_one((topic, partition, offset))
}

impl DuplicateCounter {
    pub fn noted(&mut self, note: &ApplicationNote) {
        // The output of a record that will be retried is discarded.
        if let ApplicationNote::Worked(note) = note
            && note.again_after.is_none()
        {
            self.evict();
            self.emitted(note);
        } else if let ApplicationNote::Unsent(note) = note
            && matches!(note.outcome, Outcome::Unknown(_))
        {
            self.unconfirmed.insert(position_hash(&note.topic, note.partition, note.offset));
        }
    }

    fn emitted(&mut self, note: &WorkedNote) {
        let input = position_hash(&note.topic, note.partition, note.offset);
        let mut contents = Vec::new();
        for record in note.emitted.iter() {
            let content = content_hash(&record.topic, record.key.as_ref(), record.value.as_ref());
            let ordinal = contents.iter().filter(|earlier| **earlier == content).count();
            contents.push(content);
            let emitted = self.by_content.entry(content).or_insert_with(|| Emitted {
                group: Arc::clone(&note.group),
                input,
                originals: 0,
                repeats: 0,
            });
            emitted.input = input;
            let id = OutputId { group: &note.group, input, content, ordinal };
            if self.known.insert(FxBuildHasher.hash_one(id)) {
                emitted.originals += 1;
            } else {
                emitted.group = Arc::clone(&note.group);
                emitted.repeats += 1;
            }
        }
    }

    /// Forgets the oldest outputs, except those that may still become visible for the first time.
    fn evict(&mut self) {
        if self.known.len() <= 2 * MAX_OUTPUTS {
            return;
        }
        self.known.drain(..MAX_OUTPUTS);
        self.unconfirmed.drain(..self.unconfirmed.len().saturating_sub(MAX_OUTPUTS));
        let recent = self.by_content.split_off(self.by_content.len().saturating_sub(MAX_OUTPUTS));
        self.by_content.retain(|_, emitted| emitted.originals > 0);
        self.by_content.extend(recent);
    }

    pub fn visible(&mut self, visible: &Visible<'_>) {
        let Visible { topic, partition, record, .. } = *visible;
        if self.by_content.is_empty() {
            return;
        }
        let content = content_hash(topic, record.key.as_ref(), record.value.as_ref());
        let Some(emitted) = self.by_content.get_mut(&content) else { return };
        if !self.topics.contains(topic) {
            self.topics.push(topic.clone());
        }
        if emitted.originals > 0 {
            emitted.originals -= 1;
            return;
        }
        let step = if emitted.repeats > 0 {
            emitted.repeats -= 1;
            RepeatedStep::Processing
        } else if self.unconfirmed.contains(&emitted.input) {
            RepeatedStep::Send
        } else {
            RepeatedStep::Request
        };
        let same = self.found.iter_mut().find(|found| {
            found.step == step && found.group == emitted.group && found.topic == *topic
        });
        match same {
            Some(found) => found.count += 1,
            None => self.found.push(DuplicateOutputs {
                group: Arc::clone(&emitted.group),
                topic: topic.clone(),
                step,
                count: 1,
                partition,
                offset: record.offset,
            }),
        }
    }
}
