//! Tracks which records a reader has processed and in which order, and reports those that were
//! aborted or out of order.

use std::collections::{BTreeMap, VecDeque};
use std::hash::BuildHasher as _;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::config::{IsolationLevel, Partitioner};
use seedlog::ids::{Offset, TopicName};
use seedlog::op::ConsumedRecord;
use seedlog::time::{Instant, Timestamp};
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_invariants::{RecordId, Tag, TransactionOutcome};

use super::end::Logs;
use super::reason::Change;
use super::records::retried;
use super::statement::group_label;
use super::{DeliveryReport, EndOfRun, Reason, Statement, TopicPartition, counted, length};
use crate::cause::Cause;

/// The records that a reader has processed in one partition.
#[derive(Clone, Debug, Default)]
pub struct Processed {
    /// The offset of the first entry of `fingerprints`.
    first: i64,
    /// A hash of the record processed at each offset, or 0 if none was.
    fingerprints: VecDeque<u32>,
}

/// Marks an offset as processed when the record is unknown, because applications report only
/// offsets.
const UNKNOWN_RECORD: u32 = 1;

fn fingerprint(tag: Tag) -> u32 {
    tag.mixed().max(UNKNOWN_RECORD + 1)
}

impl Processed {
    fn get(&self, offset: Offset) -> u32 {
        let index = usize::try_from(offset.0 - self.first).ok();
        index.and_then(|index| self.fingerprints.get(index)).copied().unwrap_or(0)
    }

    /// Returns whether this exact record was processed at this offset.
    pub fn has(&self, offset: Offset, tag: Tag) -> bool {
        [UNKNOWN_RECORD, fingerprint(tag)].contains(&self.get(offset))
    }

    /// Returns whether any record was processed at this offset.
    pub fn has_some(&self, offset: Offset) -> bool {
        self.get(offset) != 0
    }

    /// Marks a record as processed. Returns true if it had been processed before.
    pub fn mark(&mut self, offset: Offset, tag: Option<Tag>) -> bool {
        if self.fingerprints.is_empty() {
            self.first = offset.0;
        }
        while offset.0 < self.first {
            self.fingerprints.push_front(0);
            self.first -= 1;
        }
        let index =
            usize::try_from(offset.0 - self.first).expect("the offset is not below the first");
        if self.fingerprints.len() <= index {
            self.fingerprints.resize(index + 1, 0);
        }
        let new = tag.map_or(UNKNOWN_RECORD, fingerprint);
        std::mem::replace(&mut self.fingerprints[index], new) == new
    }

    pub fn forget(&mut self, below: Offset) {
        while self.first < below.0 && self.fingerprints.pop_front().is_some() {
            self.first += 1;
        }
    }
}

/// Where a record was, relative to the later record of its key that was processed before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReorderKind {
    /// Before it in the same partition, so the reader changed the order.
    Reader,
    /// In another partition.
    Partitions,
    /// After it in the same partition, so the log has the wrong order.
    Log,
}

/// The position of a processed record.
#[derive(Clone, Copy, Debug)]
struct Position {
    id: Option<RecordId>,
    timestamp: Timestamp,
    partition: i32,
    offset: Offset,
}

/// The order in which a reader processes the records of each key.
#[derive(Clone, Debug, Default)]
pub struct KeyOrder {
    /// The latest record of each topic and key, by a hash of both.
    latest: IndexMap<u64, Position, FxBuildHasher>,
    /// The number of records that were out of order, with the time and position of the first.
    found: BTreeMap<(TopicName, ReorderKind), (u64, Instant, Position)>,
}

/// The maximum number of keys that are tracked at once, to bound memory use.
const KEYS: usize = 1 << 18;

impl KeyOrder {
    /// Returns whether a record with a key was processed.
    pub fn has_keys(&self) -> bool {
        !self.latest.is_empty()
    }

    /// Records that a record was processed for the first time.
    pub fn processed(&mut self, record: &ConsumedRecord, now: Instant) {
        let Some(key) = &record.key else { return };
        let ConsumedRecord { timestamp, partition, offset, .. } = *record;
        let id = record.value.as_deref().and_then(RecordId::of);
        let this = Position { id, timestamp, partition, offset };
        if self.latest.len() == KEYS {
            self.latest.clear();
        }
        let latest =
            self.latest.entry(FxBuildHasher.hash_one((&record.topic, key))).or_insert(this);
        let disorder = match partition == latest.partition {
            true if offset < latest.offset => ReorderKind::Reader,
            true => ReorderKind::Log,
            false => ReorderKind::Partitions,
        };
        let is_older = match (id.zip(latest.id), disorder) {
            // Kafka defines no order between the sends of two incarnations of a producer.
            (Some((id, later)), ReorderKind::Log) => id.source == later.source && id < later,
            (Some((id, later)), _) => id < later,
            (None, ReorderKind::Partitions) => timestamp < latest.timestamp,
            (None, _) => disorder == ReorderKind::Reader,
        };
        if is_older {
            self.found.entry((record.topic.clone(), disorder)).or_insert((0, now, this)).0 += 1;
        } else {
            *latest = this;
        }
    }
}

/// A group, or a consumer without a group.
pub(super) struct Reader<'a> {
    /// `group g` or `k1`.
    pub name: String,
    pub group: Option<&'a str>,
    pub order: &'a KeyOrder,
    pub parts: Vec<(&'a TopicPartition, &'a Processed)>,
    /// Whether it has received any record.
    pub has_read: bool,
}

impl Reader<'_> {
    pub fn reads_uncommitted(&self, end: &EndOfRun<'_>) -> bool {
        let consumer = end.consumer_of(self.group.unwrap_or_default());
        consumer.isolation_level == IsolationLevel::ReadUncommitted
    }

    fn scoped(&self, topic: &TopicName, statement: Statement) -> Statement {
        Statement { topic: Some(topic.to_string()), group: self.group.map(Into::into), ..statement }
    }
}

impl DeliveryReport {
    pub(super) fn readers(&self) -> impl Iterator<Item = Reader<'_>> {
        let groups = self.groups.iter().map(|(name, group)| Reader {
            name: group_label(name),
            group: Some(name),
            order: &group.order,
            parts: group.parts.iter().map(|(tp, reader)| (tp, &reader.done)).collect(),
            has_read: group.progressed.is_some(),
        });
        groups.chain(self.standalone.iter().map(|consumer| Reader {
            name: consumer.name.to_string(),
            group: None,
            order: &consumer.order,
            parts: consumer.read.iter().collect(),
            has_read: consumer.progressed.is_some(),
        }))
    }

    /// Reports records of aborted transactions that were processed.
    pub(super) fn aborted(&self, end: &EndOfRun<'_>, logs: &Logs) -> Vec<Statement> {
        let mut statements = Vec::new();
        for reader in self.readers().filter(|reader| reader.reads_uncommitted(end)) {
            let mut topics: BTreeMap<&TopicName, u64> = BTreeMap::new();
            for (tp, done) in &reader.parts {
                let records = logs.get(*tp).into_iter().flat_map(|log| log.records());
                let aborted = records.filter(|(offset, tag, outcome)| {
                    *outcome == TransactionOutcome::Aborted && done.has(*offset, *tag)
                });
                *topics.entry(&tp.0).or_default() += length(aborted.count());
            }
            for (topic, count) in topics.into_iter().filter(|(_, count)| *count > 0) {
                let key = end.member_key(reader.group.unwrap_or_default(), "isolation.level");
                let cost = "consumers wait for open transactions";
                let text = "with isolation.level=read_uncommitted, consumers also receive the \
                           records of aborted transactions";
                let records = counted(count, "aborted record");
                let summary = format!("{} processed {records} of {topic}", reader.name);
                let statement = Reason::new(Cause::ReadUncommitted, text)
                    .fix(Change::when(true, format!("{key}=read_committed"), cost))
                    .statement(ClaimKind::Aborted, count, summary);
                statements.push(reader.scoped(topic, statement));
            }
        }
        statements
    }

    /// Reports records that were processed after a later record with the same key.
    pub(super) fn misordered(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let mut statements = Vec::new();
        for reader in self.readers() {
            for ((topic, disorder), (count, at, first)) in &reader.order.found {
                let reason = match disorder {
                    ReorderKind::Reader => concurrent(end, reader.group.unwrap_or_default()),
                    ReorderKind::Partitions => moved(end, topic),
                    ReorderKind::Log if end.scenario.workload.topics.contains(topic) => {
                        retried(end, ClaimKind::Reordered, false)
                    }
                    ReorderKind::Log => Reason::new(
                        Cause::ApplicationOutput,
                        "the application that writes the topic wrote them again or out of order",
                    ),
                };
                let Position { partition, offset, .. } = first;
                let summary = format!(
                    "{} processed {} of {topic} after a later record with the same key",
                    reader.name,
                    counted(*count, "record")
                );
                let statement = reason
                    .reworded(|text| {
                        format!("{text}; the first is {topic}-{partition} offset {offset}")
                    })
                    .statement(ClaimKind::Misordered, *count, summary);
                statements.push(reader.scoped(topic, Statement { at: Some(*at), ..statement }));
            }
        }
        statements
    }
}

/// Explains why a group processed the records of one partition out of order.
fn concurrent(end: &EndOfRun<'_>, group: &str) -> Reason {
    if let Some((index, _)) = end.app_of(group).filter(|(_, app)| !app.config.ordered) {
        let text = "with ordered=false, records with the same key are processed concurrently";
        let ordered = Change::when(true, format!("app.{index}.ordered=true"), "lower throughput");
        return Reason::new(Cause::ConcurrentWorkers, text).fix(ordered);
    }
    match end.work_of(group).and_then(|work| work.workers).filter(|it| it.count > 1) {
        Some(workers) => {
            let text = format!("{} workers take records regardless of their keys", workers.count);
            Reason::new(Cause::ConcurrentWorkers, text)
                .advise("give all records of a key to the same worker")
                .fix_as("use one worker", Change::when(true, "group.workers=1", "lower throughput"))
        }
        None => {
            let text = "the partition was read again from an earlier offset, or its previous owner \
                       was still processing";
            Reason::new(Cause::OwnerChanged, text)
                .advise("ignore records older than the stored state")
        }
    }
}

/// Explains why the records of one key were in different partitions.
fn moved(end: &EndOfRun<'_>, topic: &TopicName) -> Reason {
    let now = length(end.view.partitions_of(topic).len());
    let mut declared = end.scenario.topics.iter().enumerate();
    let grown = declared.find(|(_, it)| it.name == *topic && u64::from(it.partitions) < now);
    let Some((index, declared)) = grown else {
        let is_other = end.scenario.producer.partitioner != Partitioner::Murmur2;
        let by_key = Change::when(is_other, "producer.partitioner=murmur2", "");
        return Reason::from(Cause::Partitioner).advise_with("partition by key", by_key);
    };
    let text = format!(
        "the topic grew from {} to {now} partitions, so keys moved to other partitions while \
         their earlier records were still unread",
        declared.partitions
    );
    let set = format!("topics.{index}.partitions={now}");
    Reason::new(Cause::PartitionsAdded, text)
        .advise("stop the producers and let consumers catch up before adding partitions")
        .fix_as(
            &format!("create the topic with {now} partitions"),
            Change::when(declared.assignments.is_empty(), set, ""),
        )
}
