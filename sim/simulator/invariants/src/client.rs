//! Compares what clients observed with what was committed: P3, P4 and the non-transactional Jepsen
//! Kafka anomalies.
//!
//! Offsets give the version order, so every check is a single lookup.

use std::collections::{BTreeMap, VecDeque};

use indexmap::{IndexMap, IndexSet};
use rustc_hash::FxBuildHasher;
use seedlog::ids::{ConnId, CorrelationId, NodeId, Offset, PartitionId, TopicId};

use super::checks::{Check, CheckResults};
use super::naming;
use super::partition::Partition;
use super::payload::RecordId;
use super::shadow::{ShadowBatch, ShadowLog};
use crate::subject::{Detail, Subject, detail};

/// The number of failed sends that are remembered. The oldest are evicted first, to bound memory.
const MAX_FAILED_SENDS: usize = 1 << 14;
/// The maximum number of requests between the two copies of a duplicated request.
const DUPLICATE_WINDOW: usize = 1 << 12;

/// Where a record was committed.
type LogPosition = (PartitionId, Offset);

/// The history of each record, from its producer to the consumers.
#[derive(Clone, Debug, Default)]
pub struct RecordHistory {
    /// Where each record was first committed. Covers only records that are still in a log.
    positions: IndexMap<RecordId, LogPosition, FxBuildHasher>,
    /// The same records by partition, in offset order.
    kept: IndexMap<PartitionId, KeptRecords, FxBuildHasher>,
    /// The records whose send definitely failed.
    failed: IndexSet<RecordId, FxBuildHasher>,
    /// The most recent Produce requests that brokers received.
    requests: IndexSet<(NodeId, ConnId, CorrelationId), FxBuildHasher>,
    /// The records of requests that the network duplicated. One copy may be appended although the
    /// other was rejected, and the producer cannot detect that.
    copied: IndexSet<RecordId, FxBuildHasher>,
    /// Whether the records in `copied` may be committed twice.
    pub excuses_copied: bool,
    /// Whether a record that is not exempt was committed twice.
    pub has_unexempt_duplicates: bool,
    /// For each partition and source, the last committed record number and its offset.
    order: IndexMap<(PartitionId, u32), (u64, Offset), FxBuildHasher>,
    /// For each partition and source, the last acknowledged record number and its offset.
    acks: IndexMap<(PartitionId, u32), (u64, Offset), FxBuildHasher>,
    /// For each partition, the offset after the last acknowledged record.
    acknowledged: IndexMap<PartitionId, Offset, FxBuildHasher>,
    /// The records that were committed after later records of their session.
    reordered: BTreeMap<PartitionId, Misplaced>,
    /// The records that were committed more than once.
    duplicated: BTreeMap<PartitionId, Misplaced>,
    /// For each consumer and partition, the next expected offset.
    cursors: BTreeMap<(u32, PartitionId), Offset>,
}

/// The duplicated or reordered records of a partition, whether or not a guarantee forbids them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Misplaced {
    pub count: u64,
    pub first: Offset,
}

/// Counts one more misplaced record.
fn count_misplaced(all: &mut BTreeMap<PartitionId, Misplaced>, id: PartitionId, offset: Offset) {
    all.entry(id).or_insert(Misplaced { count: 0, first: offset }).count += 1;
}

/// The records of one partition that can still be looked up.
#[derive(Clone, Debug, Default)]
struct KeptRecords {
    /// The offset below which records are forgotten, because no replica has them.
    start: Offset,
    records: VecDeque<(Offset, RecordId)>,
}

/// The guarantees that follow from the settings of a workload's producers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerGuarantees {
    /// Producers are idempotent, so no record is duplicated.
    pub no_duplicates: bool,
    /// One session's records stay in order.
    pub ordered: bool,
    /// Producers use `acks=all`, so acknowledged records are committed.
    pub durable: bool,
}

impl RecordHistory {
    /// Checks the records of a newly committed batch.
    pub fn committed(
        &mut self,
        id: PartitionId,
        records: &[(RecordId, Offset)],
        guarantees: ProducerGuarantees,
        checks: &mut CheckResults,
    ) {
        for (record, offset) in records {
            self.committed_record(
                (id, *offset),
                *record,
                self.guarantees_for(*record, guarantees),
                checks,
            );
        }
    }

    fn is_exempt(&self, record: RecordId) -> bool {
        self.excuses_copied && self.copied.contains(&record)
    }

    /// Returns the guarantees that still apply to a record.
    fn guarantees_for(
        &self,
        record: RecordId,
        guarantees: ProducerGuarantees,
    ) -> ProducerGuarantees {
        ProducerGuarantees {
            no_duplicates: guarantees.no_duplicates && !self.is_exempt(record),
            ..guarantees
        }
    }

    /// Returns the records that were committed after later records of their session.
    pub fn reordered(&self) -> &BTreeMap<PartitionId, Misplaced> {
        &self.reordered
    }

    /// Returns the records that were committed more than once.
    pub fn duplicated(&self) -> &BTreeMap<PartitionId, Misplaced> {
        &self.duplicated
    }

    /// Returns whether a record is in a committed log.
    pub fn is_placed(&self, record: RecordId) -> bool {
        self.positions.contains_key(&record)
    }

    fn committed_record(
        &mut self,
        position: LogPosition,
        record: RecordId,
        guarantees: ProducerGuarantees,
        checks: &mut CheckResults,
    ) {
        let (id, offset) = position;
        let first = *self.positions.entry(record).or_insert_with(|| {
            self.kept.entry(id).or_default().records.push_back((offset, record));
            position
        });
        if first != position {
            count_misplaced(&mut self.duplicated, id, offset);
            self.has_unexempt_duplicates |= !self.is_exempt(record);
        }
        if first != position && !guarantees.no_duplicates {
            self.kept.entry(id).or_default().records.push_back((offset, record));
        }
        if guarantees.no_duplicates {
            checks.expect(Check::Duplicate, first == position, || {
                detail!(
                    [record(record), at(first.0, first.1), at(id, offset)],
                    "record {record} is committed twice: at {} offset {} and at {id} offset \
                     {offset}",
                    first.0,
                    first.1
                )
            });
        }
        if first == position {
            let is_first = self.detects_duplicates(id, guarantees);
            let (last, at) = self.order.entry((id, record.source)).or_default();
            let ordered = record.number > *last;
            if !ordered {
                count_misplaced(&mut self.reordered, id, offset);
            }
            if guarantees.ordered && is_first {
                checks.expect(Check::ProducerOrder, ordered, || {
                    detail!(
                        [
                            record(record),
                            record(RecordId { number: *last, ..record }),
                            at(id, offset)
                        ],
                        "record {record} at {id} offset {offset} comes after {}, which was sent \
                         later",
                        RecordId { number: *last, ..record }
                    )
                });
            }
            *last = record.number.max(*last);
            *at = offset;
        }
        if !self.failed.is_empty() {
            self.check_not_failed(record, position, checks);
        }
    }

    fn check_not_failed(&self, record: RecordId, position: LogPosition, checks: &mut CheckResults) {
        let failed = self.failed.contains(&record) && !self.copied.contains(&record);
        checks.expect(Check::AbortedRead, !failed, || {
            detail!(
                [record(record), at(position.0, position.1)],
                "the send of record {record} was reported as definitely failed, but it is \
                 committed at {} offset {}",
                position.0,
                position.1
            )
        });
    }

    /// Records that a broker received a Produce request with these records.
    pub fn requested(
        &mut self,
        request: (NodeId, ConnId, CorrelationId),
        records: impl Iterator<Item = RecordId>,
    ) {
        if !self.requests.insert(request) {
            self.copied.extend(records);
        }
        if self.requests.len() > 2 * DUPLICATE_WINDOW {
            self.requests.drain(..DUPLICATE_WINDOW);
        }
        if self.copied.len() > 2 * MAX_FAILED_SENDS {
            self.copied.drain(..MAX_FAILED_SENDS);
        }
    }

    /// Checks a send that the client reported as definitely failed.
    pub fn send_failed(&mut self, record: RecordId, checks: &mut CheckResults) {
        self.failed.insert(record);
        if self.failed.len() > 2 * MAX_FAILED_SENDS {
            self.failed.drain(..MAX_FAILED_SENDS);
        }
        if let Some(position) = self.positions.get(&record) {
            self.check_not_failed(record, *position, checks);
        }
    }

    /// Returns whether a copy of the record is at `offset`.
    fn is_second_copy(&self, id: PartitionId, record: RecordId, offset: Offset) -> bool {
        let Some(kept) = self.kept.get(&id) else { return false };
        let at = kept.records.binary_search_by_key(&offset, |(offset, _)| *offset);
        at.is_ok_and(|index| kept.records[index].1 == record)
    }

    /// Checks a send that was acknowledged with an offset (`acks=1` or `acks=all`).
    pub fn acknowledged(
        &mut self,
        id: PartitionId,
        record: RecordId,
        offset: Offset,
        guarantees: ProducerGuarantees,
        committed_end: Offset,
        checks: &mut CheckResults,
    ) {
        let guarantees = self.guarantees_for(record, guarantees);
        if guarantees.durable {
            checks.expect(Check::AckedDurable, offset < committed_end, || {
                detail!(
                    [record(record), at(id, offset)],
                    "record {record} was acknowledged at {id} offset {offset} before it was \
                     committed: the high watermark is {committed_end}"
                )
            });
            let position = self.positions.get(&record).copied();
            let forgotten = self.is_forgotten(id, offset);
            if position.is_some() || !forgotten {
                let is_present = position == Some((id, offset))
                    || (!guarantees.no_duplicates && self.is_second_copy(id, record, offset));
                checks.expect(Check::AckTruth, is_present, || {
                    detail!(
                        [
                            record(record),
                            at(id, offset),
                            maybe(position, |it, (id, at)| it.at(id, at))
                        ],
                        "record {record} was acknowledged at {id} offset {offset}, but {}",
                        describe_position(position)
                    )
                });
            }
            let is_missing = position.is_none() && !forgotten;
            let mut readers = is_missing.then_some(&self.cursors).into_iter().flatten();
            let overtaken =
                readers.find(|((_, partition), next)| *partition == id && **next > offset);
            checks.expect(Check::LostWrite, overtaken.is_none(), || {
                let Some(((consumer, _), _)) = overtaken else { return Detail::default() };
                detail!(
                    [record(record), at(id, offset), consumer(*consumer)],
                    "record {record} was acknowledged at {id} offset {offset}, but {} read past \
                     that offset without receiving it",
                    naming::consumer(*consumer)
                )
            });
        }
        // If duplicates are allowed, a second copy may follow later records.
        let is_elsewhere = self.positions.get(&record) != Some(&(id, offset));
        let is_copy = is_elsewhere && self.is_second_copy(id, record, offset);
        if guarantees.ordered && !is_copy && self.detects_duplicates(id, guarantees) {
            let newest = self.acks.entry((id, record.source)).or_insert((record.number, offset));
            let (number, last) = *newest;
            let grows = (record.number >= number) == (offset >= last);
            checks.expect(Check::NonmonotonicSend, grows, || {
                detail!(
                    [
                        record(record),
                        record(RecordId { number, ..record }),
                        at(id, offset),
                        offset(last)
                    ],
                    "record {record} was acknowledged at {id} offset {offset} and {} at offset \
                     {last}, which is not the order they were sent in",
                    RecordId { number, ..record }
                )
            });
            if record.number > number {
                *newest = (record.number, offset);
            }
        }
        let end = self.acknowledged.entry(id).or_default();
        *end = (*end).max(offset.next());
    }

    /// Returns the offset after the last acknowledged record of a partition.
    pub fn acknowledged_end(&self, id: PartitionId) -> Offset {
        self.acknowledged.get(&id).copied().unwrap_or(Offset::ZERO)
    }

    /// Returns whether a duplicate can be recognized. It cannot once the first copy is deleted.
    fn detects_duplicates(&self, id: PartitionId, guarantees: ProducerGuarantees) -> bool {
        guarantees.no_duplicates || !self.is_forgotten(id, Offset::ZERO)
    }

    fn is_forgotten(&self, id: PartitionId, offset: Offset) -> bool {
        self.kept.get(&id).is_some_and(|kept| offset < kept.start)
    }

    /// Forgets the records below `start`, which no replica has anymore.
    pub fn trimmed(&mut self, id: PartitionId, start: Offset) {
        let kept = self.kept.entry(id).or_default();
        if start <= kept.start {
            return;
        }
        kept.start = start;
        while let Some((_, record)) = kept.records.pop_front_if(|(offset, _)| *offset < start) {
            self.positions.swap_remove(&record);
        }
        // A producer session whose last record is deleted has most likely ended.
        self.order.retain(|(partition, _), (_, last)| *partition != id || *last >= start);
        self.acks.retain(|(partition, _), (_, last)| *partition != id || *last >= start);
    }

    /// Forgets a deleted topic and its records.
    pub fn removed(&mut self, topic: TopicId) {
        for (_, kept) in self.kept.extract_if(.., |id, _| id.topic == topic) {
            for (_, record) in kept.records {
                self.positions.swap_remove(&record);
            }
        }
        self.order.retain(|(id, _), _| id.topic != topic);
        self.acks.retain(|(id, _), _| id.topic != topic);
        self.acknowledged.retain(|id, _| id.topic != topic);
        self.cursors.retain(|(_, id), _| id.topic != topic);
    }

    /// Returns the number of records that can be looked up.
    pub fn size(&self) -> usize {
        self.positions.len()
    }

    /// Forgets a consumer's position after a seek, restart or reassignment.
    pub fn moved(&mut self, consumer: u32, id: PartitionId) {
        self.cursors.remove(&(consumer, id));
    }

    /// Forgets all positions of a stopped consumer.
    pub fn consumer_gone(&mut self, consumer: u32) {
        self.cursors.retain(|(owner, _), _| *owner != consumer);
    }

    /// Checks a polled record. `readable` returns whether the consumer should receive a batch's
    /// records.
    pub fn polled(
        &mut self,
        consumer: u32,
        position: LogPosition,
        record: Option<RecordId>,
        partition: &Partition,
        readable: &dyn Fn(&ShadowBatch) -> bool,
        checks: &mut CheckResults,
    ) {
        let (id, offset) = position;
        let committed = &partition.committed;
        let deleted = partition.deleted;
        if let Some(record) = record {
            let position = self.positions.get(&record).copied();
            if position.is_some() || !self.is_forgotten(id, offset) {
                // `committed` lacks what one replica has compacted away and another still serves.
                let is_present = position == Some((id, offset))
                    || self.is_second_copy(id, record, offset)
                    || is_copy(record, offset, committed);
                checks.expect(Check::InconsistentOffsets, is_present, || {
                    detail!(
                        [
                            consumer(consumer),
                            record(record),
                            at(id, offset),
                            maybe(position, |it, (id, at)| it.at(id, at))
                        ],
                        "{} read record {record} at {id} offset {offset}, but {}",
                        naming::consumer(consumer),
                        describe_position(position)
                    )
                });
            }
            if !self.failed.is_empty() {
                self.check_not_failed(record, (id, offset), checks);
            }
        }
        if let Some(next) = self.cursors.insert((consumer, id), offset.next()) {
            // A consumer whose position was deleted is reset, and the next leader may not have
            // applied that deletion.
            checks.expect(Check::NonmonotonicPoll, offset >= next || next < deleted, || {
                detail!(
                    [consumer(consumer), at(id, offset), offset(next)],
                    "{} went back to {id} offset {offset} without a seek; expected offset {next}",
                    naming::consumer(consumer)
                )
            });
            // If that offset was deleted, the consumer continues at the log start offset.
            let expected = next.max(deleted);
            let skipped = (offset > expected)
                .then(|| skipped(committed, expected, offset, readable))
                .flatten();
            checks.expect(Check::PollSkip, skipped.is_none(), || {
                detail!(
                    [consumer(consumer), at(id, offset), maybe(skipped, Subject::batch)],
                    "{} read {id} offset {offset}, but skipped {}",
                    naming::consumer(consumer),
                    skipped.map(ShadowBatch::describe).unwrap_or_default()
                )
            });
        }
    }

    /// Returns the first unread batch, if any, for each consumer and each partition that it must
    /// read. `unread` finds a readable batch between two offsets.
    pub fn unseen<'l>(
        &self,
        is_to_read: impl Fn(u32, PartitionId) -> bool,
        unread: impl Fn(PartitionId, Offset, Offset) -> Option<&'l ShadowBatch>,
    ) -> Vec<Option<Unread<'l>>> {
        let mut unseen = Vec::new();
        for ((consumer, id), next) in &self.cursors {
            let Some(end) = self.acknowledged.get(id) else { continue };
            if !is_to_read(*consumer, *id) {
                continue;
            }
            let unread = if next < end { unread(*id, *next, *end) } else { None };
            unseen.push(unread.map(|batch| Unread {
                consumer: *consumer,
                next: (*id, *next),
                batch,
            }));
        }
        unseen
    }
}

/// The first committed batch that a consumer has not read in a partition.
pub struct Unread<'l> {
    consumer: u32,
    next: LogPosition,
    batch: &'l ShadowBatch,
}

impl Unread<'_> {
    pub(crate) fn detail(self) -> Detail {
        let Unread { consumer, next: (id, next), batch } = self;
        detail!(
            [consumer(consumer), at(id, next), batch(batch)],
            "{} stopped before {id} offset {next} and never read the committed {}",
            naming::consumer(consumer),
            batch.describe()
        )
    }
}

/// Describes where a record is committed.
fn describe_position(position: Option<LogPosition>) -> String {
    match position {
        Some((id, offset)) => format!("it is committed at {id} offset {offset}"),
        None => "it is not in any committed log".into(),
    }
}

/// Returns whether the log has the record at `offset`, even as a forbidden duplicate, which J2
/// reports.
fn is_copy(record: RecordId, offset: Offset, committed: &ShadowLog) -> bool {
    let Some(batch) = committed.at(offset) else { return false };
    RecordId::in_batch(&batch.bytes).any(|found| found == (record, offset))
}

/// Returns the first readable data batch that has a record in `from..to`.
pub fn skipped<'l>(
    committed: &'l ShadowLog,
    from: Offset,
    to: Offset,
    readable: &dyn Fn(&ShadowBatch) -> bool,
) -> Option<&'l ShadowBatch> {
    let from = from.max(committed.start());
    committed
        .batches_from(from)
        .take_while(|batch| batch.base < to)
        .filter(|batch| readable(batch))
        .find(|batch| RecordId::in_batch(&batch.bytes).any(|(_, at)| from <= at && at < to))
}
