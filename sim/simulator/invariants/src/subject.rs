//! The structured part of a violation: the processes, partitions, groups and records it concerns.
//!
//! Failure timelines select events by these fields, so rewording a message does not change them.

use std::collections::BTreeSet;
use std::fmt::Display;

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::event::{OffsetNote, TransactionNote};
use seedlog::ids::{NodeId, Offset, TopicName};
use seedlog::message::coordinator::CoordinatorKind;

use crate::shadow::{Mismatch, ShadowBatch};
use crate::{RecordId, TransactionRef, naming};

/// What a violation concerns. Identifiers are spelled as in the simulator's output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subject {
    /// Process names (`b1`, `p1.2`), member IDs and transactional IDs.
    processes: BTreeSet<String>,
    partitions: BTreeSet<String>,
    groups: BTreeSet<String>,
    /// Record keys, quoted by [`naming::bytes`].
    keys: BTreeSet<String>,
    /// The tokens of a free-form message. They are only compared with identifiers of the run.
    tokens: BTreeSet<String>,
    /// Record IDs, such as `p1 #4`.
    pub records: BTreeSet<String>,
    /// Partitions with an offset, the most relevant first.
    pub positions: Vec<(String, Offset)>,
    /// All offsets, including those of `positions`.
    pub offsets: BTreeSet<Offset>,
    /// Whether the violation concerns the metadata quorum.
    pub is_quorum: bool,
    /// Whether the violation concerns the records that consumers fetched.
    pub is_read: bool,
    /// Whether records were lost, so that the log truncation that removed them ends the timeline.
    pub is_loss: bool,
}

impl Subject {
    /// Extracts the identifiers from a free-form message.
    ///
    /// This is the fallback for the reference model, user-defined invariants and panics. It
    /// recognizes `orders-0 offset 5`, `offset 5`, `p1 #4` and quoted keys. The names of processes,
    /// partitions, groups and requests are found when they are looked up.
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        let tokens = text.split(|c: char| c.is_whitespace() || ",;()[]".contains(c));
        let tokens = tokens.map(|it| it.trim_end_matches([':', '.'])).filter(|it| !it.is_empty());
        let tokens: Vec<&str> = tokens.collect();
        let mut subject = Subject::default();
        for (index, pair) in tokens.windows(2).enumerate() {
            if pair[1].starts_with('#') {
                subject.records.insert(pair.join(" "));
            } else if let ("offset" | "offsets", Ok(offset)) = (pair[0], pair[1].parse()) {
                let is_partition = |token: &&str| {
                    token.rsplit_once('-').is_some_and(|(_, number)| number.parse::<u32>().is_ok())
                };
                subject = match tokens[..index].last().copied().filter(is_partition) {
                    Some(partition) => subject.at(partition, Offset(offset)),
                    None => subject.offset(Offset(offset)),
                };
            }
        }
        subject.keys.extend(quoted(text).map(str::to_owned));
        subject.tokens.extend(tokens.into_iter().chain(quoted(text)).map(str::to_owned));
        subject
    }

    /// Replaces generated topic and member IDs with names.
    pub fn rename(&mut self, named: impl Fn(String) -> String) {
        for set in [&mut self.processes, &mut self.partitions, &mut self.tokens] {
            *set = std::mem::take(set).into_iter().map(&named).collect_tree();
        }
        for (partition, _) in &mut self.positions {
            *partition = named(std::mem::take(partition));
        }
    }

    /// Returns whether the violation concerns a process, such as `b1`.
    #[must_use]
    pub fn has_process(&self, name: &str) -> bool {
        self.processes.iter().any(|process| mentions(process, name)) || self.has_token(name)
    }

    /// Returns whether the violation concerns a partition, such as `orders-0`.
    #[must_use]
    pub fn has_partition(&self, name: &str) -> bool {
        self.partitions.contains(name) || self.has_token(name)
    }

    /// Returns whether the violation concerns a consumer group.
    #[must_use]
    pub fn has_group(&self, name: &str) -> bool {
        self.groups.contains(name) || self.has_token(name)
    }

    /// Returns whether the violation concerns the records with this key.
    #[must_use]
    pub fn has_key(&self, key: &Bytes) -> bool {
        !self.keys.is_empty() && self.keys.contains(&naming::bytes(Some(key)))
    }

    /// Returns whether a free-form message contains an identifier, such as a request ID.
    #[must_use]
    pub fn has_token(&self, id: &str) -> bool {
        self.tokens.iter().any(|token| mentions(token, id))
    }

    /// Returns the most relevant offset in a partition.
    #[must_use]
    pub fn offset_in(&self, partition: &str) -> Option<Offset> {
        self.positions.iter().find(|(name, _)| name == partition).map(|(_, offset)| *offset)
    }
}

/// The builder methods that [`detail!`] calls.
impl Subject {
    /// Adds a process by its name, member ID or transactional ID.
    pub(crate) fn process(mut self, name: impl Display) -> Self {
        self.processes.insert(name.to_string());
        self
    }

    pub(crate) fn server(self, node: NodeId) -> Self {
        self.process(naming::server(node))
    }

    pub(crate) fn servers<'a>(self, nodes: impl IntoIterator<Item = &'a NodeId>) -> Self {
        nodes.into_iter().copied().fold(self, Subject::server)
    }

    pub(crate) fn consumer(self, index: u32) -> Self {
        self.process(naming::consumer(index))
    }

    pub(crate) fn transaction(self, id: TransactionRef) -> Self {
        self.process(naming::producer(id.source))
    }

    pub(crate) fn record(mut self, id: RecordId) -> Self {
        self.records.insert(id.to_string());
        self.process(naming::producer(id.source))
    }

    pub(crate) fn group(mut self, name: &str) -> Self {
        self.groups.insert(name.to_owned());
        self
    }

    pub(crate) fn key(mut self, key: Option<&Bytes>) -> Self {
        self.keys.insert(naming::bytes(key));
        self
    }

    pub(crate) fn partition(mut self, name: impl Display) -> Self {
        self.partitions.insert(name.to_string());
        self
    }

    pub(crate) fn offset(mut self, offset: Offset) -> Self {
        self.offsets.insert(offset);
        self
    }

    /// Adds a partition, and an offset in it unless that is [`Offset::NONE`].
    pub(crate) fn at(mut self, partition: impl Display, offset: Offset) -> Self {
        if offset != Offset::NONE {
            self.positions.push((partition.to_string(), offset));
            self.offsets.insert(offset);
        }
        self.partition(partition)
    }

    /// Like [`Self::at`], for a partition that is given by topic name and index.
    pub(crate) fn at_topic(self, topic: &str, partition: i32, offset: Offset) -> Self {
        self.at(format_args!("{topic}-{partition}"), offset)
    }

    /// Adds the base offset of a batch and the records that [`ShadowBatch::describe`] lists.
    pub(crate) fn batch(self, batch: &ShadowBatch) -> Self {
        let records: Vec<RecordId> = RecordId::in_batch(&batch.bytes).map(|(id, _)| id).collect();
        let listed = if records.len() > 2 { 1 } else { 2 };
        records.into_iter().take(listed).fold(self.offset(batch.base), Subject::record)
    }

    pub(crate) fn position(self, position: &(TopicName, i32, Offset)) -> Self {
        let (topic, partition, offset) = position;
        self.at_topic(topic, *partition, *offset)
    }

    pub(crate) fn mismatch(self, mismatch: &Mismatch) -> Self {
        self.batch(&mismatch.held).batch(&mismatch.committed)
    }

    /// Adds the group, member, partition and offset of an offset commit.
    pub(crate) fn commit(self, note: &OffsetNote) -> Self {
        let OffsetNote { group, member, topic, partition, offset, .. } = note;
        self.group(group).process(member).at_topic(topic, *partition, *offset)
    }

    /// Adds the transactional ID of a state transition and its position in `__transaction_state`.
    pub(crate) fn transition(self, note: &TransactionNote) -> Self {
        let topic = CoordinatorKind::Transaction.topic();
        self.process(&note.transactional_id).at_topic(topic, note.shard, note.offset)
    }

    /// Applies a builder method if there is a value.
    pub(crate) fn maybe<T>(self, value: Option<T>, add: impl FnOnce(Self, T) -> Self) -> Self {
        match value {
            Some(value) => add(self, value),
            None => self,
        }
    }
}

/// The message and the subject of a violation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Detail {
    pub text: String,
    pub subject: Subject,
}

/// Takes the subject from a free-form message, with [`Subject::from_text`].
impl From<String> for Detail {
    fn from(text: String) -> Self {
        Detail { subject: Subject::from_text(&text), text }
    }
}

/// Builds a [`Detail`] from calls to the builder methods of [`Subject`] and `format!` arguments:
/// `detail!([server(node), at(id, offset)], "{id} lacks offset {offset}")`.
macro_rules! detail {
    ([$($method:ident($($argument:expr),* $(,)?)),* $(,)?], $($message:tt)+) => {
        $crate::subject::Detail {
            subject: $crate::Subject::default()$(.$method($($argument),*))*,
            text: format!($($message)+),
        }
    };
}
pub(crate) use detail;

/// Returns whether `text` contains `word` with no letter or digit directly before or after it.
#[must_use]
pub fn mentions(text: &str, word: &str) -> bool {
    let part = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
    !word.is_empty()
        && text.match_indices(word).any(|(at, _)| {
            !part(text[..at].chars().next_back()) && !part(text[at + word.len()..].chars().next())
        })
}

/// Returns the double-quoted parts of a text, with their quotes.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    let mut is_escaped = false;
    let mut quotes = text.char_indices().filter_map(move |(at, c)| {
        let is_quote = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_quote.then_some(at)
    });
    std::iter::from_fn(move || Some(&text[quotes.next()?..=quotes.next()?]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_extracted_from_free_form_text() {
        let text = r#"b3 lost p1.2 #4 (key "a \"b\"") at 6e6e-0 offset 12: g1 is at offset 7."#;
        let mut subject = Subject::from_text(text);
        subject.rename(|id| id.replace("6e6e", "orders"));
        assert!(subject.has_process("b3") && subject.has_process("p1") && subject.has_group("g1"));
        assert!(subject.has_partition("orders-0") && !subject.has_partition("orders-1"));
        assert!(subject.has_key(&"a \"b\"".into()) && !subject.has_key(&"a".into()));
        assert_eq!(subject.records, ["p1.2 #4".to_owned()].into());
        assert_eq!(subject.positions, [("orders-0".to_owned(), Offset(12))]);
        assert_eq!(subject.offsets, [Offset(7), Offset(12)].into());
    }

    #[test]
    fn a_structured_subject_ignores_the_message() {
        let Detail { subject, .. } =
            detail!([server(NodeId(1)), at_topic("in", 0, Offset(3))], "b2 read out-0 offset 4");
        assert!(subject.has_process("b1") && !subject.has_process("b2"));
        assert!(subject.has_partition("in-0") && !subject.has_partition("out-0"));
        assert_eq!(subject.offsets, [Offset(3)].into());
    }
}
