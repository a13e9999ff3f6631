//! What clients saw, held against what was committed: P3, P4 and the Jepsen Kafka anomalies for
//! data without transactions.
//!
//! Kafka gives offsets, so the version order is known and every check is one look-up.

use std::collections::{BTreeMap, VecDeque};

use indexmap::{IndexMap, IndexSet};
use rustc_hash::FxBuildHasher;
use seedlog::ids::{ConnId, CorrelationId, NodeId, Offset, PartitionId, TopicId};

use super::payload::RecordId;
use super::shadow::{ShadowBatch, ShadowLog};
use super::tally::{Check, Tally};
use super::words;

/// Failed sends remembered, oldest forgotten first: bounds memory in endless runs.
const REMEMBERED: usize = 1 << 14;
/// So many requests may come between the two copies of one.
const RECENT: usize = 1 << 12;

/// Where a record was committed.
type LogPosition = (PartitionId, Offset);

/// What became of each record on its way from producers to consumers.
#[derive(Clone, Debug, Default)]
pub struct RecordHistory {
    /// Where each record was committed (first), as far as logs reach back.
    places: IndexMap<RecordId, LogPosition, FxBuildHasher>,
    /// The same by partition, in the order of offsets.
    kept: IndexMap<PartitionId, KeptRecords, FxBuildHasher>,
    /// Records whose send failed for sure.
    failed: IndexSet<RecordId, FxBuildHasher>,
    /// The Produce requests that have come to brokers last.
    requests: IndexSet<(NodeId, ConnId, CorrelationId), FxBuildHasher>,
    /// Records of a request that the network has delivered twice. One copy may be appended though
    /// the other was refused, and no producer can know of that.
    copied: IndexSet<RecordId, FxBuildHasher>,
    /// Such a record may be committed twice.
    pub excuses_copied: bool,
    /// A record was committed twice, and has no such excuse.
    pub has_own_doubles: bool,
    /// Per source and partition, the number committed last, and where.
    order: IndexMap<(PartitionId, u32), (u64, Offset), FxBuildHasher>,
    /// Per source and partition, the number and offset acknowledged last.
    acks: IndexMap<(PartitionId, u32), (u64, Offset), FxBuildHasher>,
    /// Per partition, the end of what was acknowledged.
    acknowledged: IndexMap<PartitionId, Offset, FxBuildHasher>,
    /// Records that were committed behind later ones of their session.
    reordered: BTreeMap<PartitionId, Misplaced>,
    /// Records that were committed before, somewhere.
    doubled: BTreeMap<PartitionId, Misplaced>,
    /// Per consumer and partition, the next offset to come.
    cursors: BTreeMap<(u32, PartitionId), Offset>,
}

/// Records of a partition that are not where they should be, whether that was promised or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Misplaced {
    pub count: u64,
    pub first: Offset,
}

/// Counts one more misplaced record.
fn count_misplaced(all: &mut BTreeMap<PartitionId, Misplaced>, (id, offset): LogPosition) {
    all.entry(id).or_insert(Misplaced { count: 0, first: offset }).count += 1;
}

/// The records of one partition that can still be looked up.
#[derive(Clone, Debug, Default)]
struct KeptRecords {
    /// What was committed below is forgotten: no replica has it any more.
    start: Offset,
    records: VecDeque<(Offset, RecordId)>,
}

/// What the producers of a workload promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promises {
    /// Idempotent sessions: no duplicate.
    pub no_duplicates: bool,
    /// One session's records stay in order.
    pub ordered: bool,
    /// acks=all: what is acknowledged is committed.
    pub durable: bool,
}

impl RecordHistory {
    /// A batch with these records was committed.
    pub fn committed(
        &mut self,
        id: PartitionId,
        records: &[(RecordId, Offset)],
        promises: Promises,
        tally: &mut Tally,
    ) {
        for (record, offset) in records {
            self.committed_record((id, *offset), *record, self.promised(*record, promises), tally);
        }
    }

    fn is_excused(&self, record: RecordId) -> bool {
        self.excuses_copied && self.copied.contains(&record)
    }

    /// What is left of the promises for that record.
    fn promised(&self, record: RecordId, promises: Promises) -> Promises {
        Promises { no_duplicates: promises.no_duplicates && !self.is_excused(record), ..promises }
    }

    /// Records that were committed behind later ones of their session, promised or not.
    pub fn reordered(&self) -> &BTreeMap<PartitionId, Misplaced> {
        &self.reordered
    }

    /// Records that were committed twice, promised or not.
    pub fn doubled(&self) -> &BTreeMap<PartitionId, Misplaced> {
        &self.doubled
    }

    /// Whether a record is in a committed log.
    pub fn is_placed(&self, record: RecordId) -> bool {
        self.places.contains_key(&record)
    }

    fn committed_record(
        &mut self,
        place: LogPosition,
        record: RecordId,
        promises: Promises,
        tally: &mut Tally,
    ) {
        let (id, offset) = place;
        let first = *self.places.entry(record).or_insert_with(|| {
            self.kept.entry(id).or_default().records.push_back((offset, record));
            place
        });
        if first != place {
            count_misplaced(&mut self.doubled, place);
            self.has_own_doubles |= !self.is_excused(record);
        }
        if first != place && !promises.no_duplicates {
            self.kept.entry(id).or_default().records.push_back((offset, record));
        }
        if promises.no_duplicates {
            tally.expect(Check::Duplicate, first == place, || {
                format!(
                    "record {record} is committed twice: at {} offset {} and at {id} offset \
                     {offset}",
                    first.0, first.1
                )
            });
        }
        if first == place {
            let is_first = self.knows_copies(id, promises);
            let (last, at) = self.order.entry((id, record.source)).or_default();
            let ordered = record.number > *last;
            if !ordered {
                count_misplaced(&mut self.reordered, place);
            }
            if promises.ordered && is_first {
                tally.expect(Check::ProducerOrder, ordered, || {
                    format!(
                        "record {record} at {id} offset {offset} comes after {}, which was sent \
                         later",
                        RecordId { number: *last, ..record }
                    )
                });
            }
            (*last, *at) = (record.number.max(*last), offset);
        }
        if !self.failed.is_empty() {
            self.check_not_failed(record, place, tally);
        }
    }

    fn check_not_failed(&self, record: RecordId, place: LogPosition, tally: &mut Tally) {
        let failed = self.failed.contains(&record) && !self.copied.contains(&record);
        tally.expect(Check::AbortedRead, !failed, || {
            format!(
                "the send of record {record} was reported as definitely failed, but it is \
                 committed at {} offset {}",
                place.0, place.1
            )
        });
    }

    /// A request with these records has come to a broker.
    pub fn requested(
        &mut self,
        request: (NodeId, ConnId, CorrelationId),
        records: impl Iterator<Item = RecordId>,
    ) {
        if !self.requests.insert(request) {
            self.copied.extend(records);
        }
        if self.requests.len() > 2 * RECENT {
            self.requests.drain(..RECENT);
        }
        if self.copied.len() > 2 * REMEMBERED {
            self.copied.drain(..REMEMBERED);
        }
    }

    /// A send failed, and its client says that it surely had no effect.
    pub fn send_failed(&mut self, record: RecordId, tally: &mut Tally) {
        self.failed.insert(record);
        if self.failed.len() > 2 * REMEMBERED {
            self.failed.drain(..REMEMBERED);
        }
        if let Some(place) = self.places.get(&record) {
            self.check_not_failed(record, *place, tally);
        }
    }

    /// Whether a copy of the record is at that offset.
    fn is_second_copy(&self, id: PartitionId, record: RecordId, offset: Offset) -> bool {
        let Some(kept) = self.kept.get(&id) else { return false };
        let at = kept.records.binary_search_by_key(&offset, |(offset, _)| *offset);
        at.is_ok_and(|index| kept.records[index].1 == record)
    }

    /// A send was acknowledged at an offset (acks=1 and all).
    pub fn acknowledged(
        &mut self,
        id: PartitionId,
        record: RecordId,
        offset: Offset,
        promises: Promises,
        committed_end: Offset,
        tally: &mut Tally,
    ) {
        let promises = self.promised(record, promises);
        if promises.durable {
            tally.expect(Check::AckedDurable, offset < committed_end, || {
                format!(
                    "record {record} was acknowledged at {id} offset {offset} before it was \
                     committed: the high watermark is {committed_end}"
                )
            });
            let place = self.places.get(&record).copied();
            let forgotten = self.is_forgotten(id, offset);
            if place.is_some() || !forgotten {
                let there = place == Some((id, offset))
                    || (!promises.no_duplicates && self.is_second_copy(id, record, offset));
                tally.expect(Check::AckTruth, there, || {
                    format!(
                        "record {record} was acknowledged at {id} offset {offset}, but {}",
                        whereabouts(place)
                    )
                });
            }
            let is_missing = place.is_none() && !forgotten;
            let mut readers = is_missing.then_some(&self.cursors).into_iter().flatten();
            let overtaken =
                readers.find(|((_, partition), next)| *partition == id && **next > offset);
            tally.expect(Check::LostWrite, overtaken.is_none(), || {
                let Some(((consumer, _), _)) = overtaken else { return String::new() };
                format!(
                    "record {record} was acknowledged at {id} offset {offset}, but {} has read \
                     past that offset without getting it",
                    words::consumer(*consumer)
                )
            });
        }
        // A second copy, where that may be, can lie behind later records.
        let is_elsewhere = self.places.get(&record) != Some(&(id, offset));
        let is_copy = is_elsewhere && self.is_second_copy(id, record, offset);
        if promises.ordered && !is_copy && self.knows_copies(id, promises) {
            let newest = self.acks.entry((id, record.source)).or_insert((record.number, offset));
            let (number, last) = *newest;
            let grows = (record.number >= number) == (offset >= last);
            tally.expect(Check::NonmonotonicSend, grows, || {
                format!(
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

    /// The offset after the last acknowledged record of a partition.
    pub fn acknowledged_end(&self, id: PartitionId) -> Offset {
        self.acknowledged.get(&id).copied().unwrap_or(Offset::ZERO)
    }

    /// Whether a second copy of a record cannot pass for its first, as after that was deleted.
    fn knows_copies(&self, id: PartitionId, promises: Promises) -> bool {
        promises.no_duplicates || !self.is_forgotten(id, Offset::ZERO)
    }

    fn is_forgotten(&self, id: PartitionId, offset: Offset) -> bool {
        self.kept.get(&id).is_some_and(|kept| offset < kept.start)
    }

    /// No replica has what was committed below `start` any more.
    pub fn trimmed(&mut self, id: PartitionId, start: Offset) {
        let kept = self.kept.entry(id).or_default();
        if start <= kept.start {
            return;
        }
        kept.start = start;
        while let Some((_, record)) = kept.records.pop_front_if(|(offset, _)| *offset < start) {
            self.places.swap_remove(&record);
        }
        // A producer session whose last record is gone is most likely over.
        self.order.retain(|(partition, _), (_, last)| *partition != id || *last >= start);
        self.acks.retain(|(partition, _), (_, last)| *partition != id || *last >= start);
    }

    /// A topic is gone, and all that was in it.
    pub fn removed(&mut self, topic: TopicId) {
        for (_, kept) in self.kept.extract_if(.., |id, _| id.topic == topic) {
            for (_, record) in kept.records {
                self.places.swap_remove(&record);
            }
        }
        self.order.retain(|(id, _), _| id.topic != topic);
        self.acks.retain(|(id, _), _| id.topic != topic);
        self.acknowledged.retain(|id, _| id.topic != topic);
        self.cursors.retain(|(_, id), _| id.topic != topic);
    }

    /// How many records can be looked up.
    pub fn size(&self) -> usize {
        self.places.len()
    }

    /// A consumer was told to go somewhere else, restarted, or was assigned the partition anew.
    pub fn moved(&mut self, consumer: u32, id: PartitionId) {
        self.cursors.remove(&(consumer, id));
    }

    /// A consumer process is gone.
    pub fn consumer_gone(&mut self, consumer: u32) {
        self.cursors.retain(|(owner, _), _| *owner != consumer);
    }

    /// A poll delivered a record. `readable` says of a batch whether the consumer is to get its
    /// records.
    pub fn polled(
        &mut self,
        consumer: u32,
        (id, offset): LogPosition,
        record: Option<RecordId>,
        (committed, deleted): (&ShadowLog, Offset),
        readable: &dyn Fn(&ShadowBatch) -> bool,
        tally: &mut Tally,
    ) {
        if let Some(record) = record {
            let place = self.places.get(&record).copied();
            if place.is_some() || !self.is_forgotten(id, offset) {
                // `committed` lacks what one replica has compacted away and another still serves.
                let there = place == Some((id, offset))
                    || self.is_second_copy(id, record, offset)
                    || is_copy(record, offset, committed);
                tally.expect(Check::InconsistentOffsets, there, || {
                    format!(
                        "{} read record {record} at {id} offset {offset}, but {}",
                        words::consumer(consumer),
                        whereabouts(place)
                    )
                });
            }
            if !self.failed.is_empty() {
                self.check_not_failed(record, (id, offset), tally);
            }
        }
        if let Some(next) = self.cursors.insert((consumer, id), offset.next()) {
            // A consumer whose place was deleted is reset, and the next leader may not have heard
            // of that deletion.
            tally.expect(Check::NonmonotonicPoll, offset >= next || next < deleted, || {
                format!(
                    "{} went back to {id} offset {offset} without a seek, when offset {next} was \
                     due",
                    words::consumer(consumer)
                )
            });
            // If that offset was deleted, the consumer goes on where the log begins.
            let due = next.max(deleted);
            let skipped =
                (offset > due).then(|| skipped(committed, due, offset, readable)).flatten();
            tally.expect(Check::PollSkip, skipped.is_none(), || {
                format!(
                    "{} read {id} offset {offset}, but skipped {}",
                    words::consumer(consumer),
                    skipped.unwrap_or_default()
                )
            });
        }
    }

    /// For each consumer and each partition that it is to read: what it has not read yet. `unread`
    /// finds a batch between two offsets that consumers should get.
    pub fn unseen(
        &self,
        is_to_read: impl Fn(u32, PartitionId) -> bool,
        unread: impl Fn(PartitionId, Offset, Offset) -> Option<String>,
    ) -> Vec<Option<String>> {
        let mut unseen = Vec::new();
        for ((consumer, id), next) in &self.cursors {
            let Some(end) = self.acknowledged.get(id) else { continue };
            if !is_to_read(*consumer, *id) {
                continue;
            }
            let unread = if next < end { unread(*id, *next, *end) } else { None };
            unseen.push(unread.map(|unread| {
                format!(
                    "{} stopped before {id} offset {next} and never read the committed {unread}",
                    words::consumer(*consumer)
                )
            }));
        }
        unseen
    }
}

/// For reports: where a record really is.
fn whereabouts(place: Option<LogPosition>) -> String {
    match place {
        Some((id, offset)) => format!("it is committed at {id} offset {offset}"),
        None => "it is in no committed log".into(),
    }
}

/// Whether the log has the record there, also as a copy that is not allowed: J2 tells of that.
fn is_copy(record: RecordId, offset: Offset, committed: &ShadowLog) -> bool {
    let Some(batch) = committed.at(offset) else { return false };
    RecordId::in_batch(&batch.bytes).any(|found| found == (record, offset))
}

/// A data batch with a record in `from..to` that a consumer is to get.
pub fn skipped(
    committed: &ShadowLog,
    from: Offset,
    to: Offset,
    readable: &dyn Fn(&ShadowBatch) -> bool,
) -> Option<String> {
    let from = from.max(committed.start());
    committed
        .holding(from)
        .take_while(|batch| batch.base < to)
        .filter(|batch| readable(batch))
        .find(|batch| RecordId::in_batch(&batch.bytes).any(|(_, at)| from <= at && at < to))
        .map(ShadowBatch::describe)
}
