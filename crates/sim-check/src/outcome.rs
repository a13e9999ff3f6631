//! What clients are told: sends that were acknowledged, records that were read.

use std::sync::Arc;

use seedlog::config::IsolationLevel;
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::op::ConsumedRecord;

use super::payload::RecordId;
use super::shadow::ShadowBatch;
use super::{Check, Checkers, Promise, client};

impl Checkers {
    pub(super) fn partition_id(&self, topic: &TopicName, partition: i32) -> Option<PartitionId> {
        Some(PartitionId { topic: *self.image.names.get(topic)?, partition })
    }

    /// A send of a record was acknowledged.
    pub fn acknowledged(
        &mut self,
        topic: &TopicName,
        partition: i32,
        record: RecordId,
        offset: Offset,
    ) {
        let Some(id) = self.partition_id(topic, partition) else { return };
        self.transactions.acknowledged(record, id);
        self.note_twin(record, id, offset);
        if offset == Offset::NONE || self.partitions.get(&id).is_some_and(|p| p.excused) {
            return;
        }
        let committed = self.committed_end(id);
        let promises = self.settings.promises;
        self.history.acknowledged(id, record, offset, promises, committed, &mut self.tally);
    }

    /// A send failed and surely had no effect.
    pub fn send_failed(&mut self, record: RecordId) {
        self.history.send_failed(record, &mut self.tally);
    }

    /// A poll of a consumer delivered records.
    pub fn polled(&mut self, consumer: u32, records: &[ConsumedRecord]) {
        let Checkers { partitions, transactions, applications, history, tally, .. } = self;
        let isolation = self.settings.isolation;
        let is_same = |one: &ConsumedRecord, next: &ConsumedRecord| {
            one.partition == next.partition && Arc::ptr_eq(&one.topic, &next.topic)
        };
        for records in records.chunk_by(is_same) {
            let first = &records[0];
            let Some(topic) = self.image.names.get(&first.topic) else { continue };
            let id = PartitionId { topic: *topic, partition: first.partition };
            let Some(partition) = partitions.get(&id).filter(|shadow| !shadow.excused) else {
                continue;
            };
            let committed = &partition.committed;
            let is_derived = applications.derives(&first.topic);
            for consumed in records {
                let place = (id, consumed.offset);
                if isolation == IsolationLevel::ReadCommitted {
                    transactions.check_read(consumer, place, committed, tally);
                }
                let value = consumed.value.as_ref().filter(|_| !is_derived);
                let record = value.and_then(|value| RecordId::of(value));
                let readable = |batch: &ShadowBatch| transactions.is_readable(id, batch, isolation);
                let kept = (committed, partition.deleted);
                history.polled(consumer, place, record, kept, &readable, tally);
            }
        }
    }

    /// A consumer process started anew: it may read from anywhere.
    pub fn consumer_gone(&mut self, consumer: u32) {
        self.history.consumer_gone(consumer);
    }

    /// A consumer was moved to another place in a partition.
    pub fn consumer_moved(&mut self, consumer: u32, topic: &TopicName, partition: i32) {
        if let Some(id) = self.partition_id(topic, partition) {
            self.history.moved(consumer, id);
        }
    }

    /// For each of these consumers and each partition that it is to read: what it has not read yet.
    fn unseen(&self, counts: impl Fn(u32) -> bool) -> Vec<Option<String>> {
        let Checkers { history, partitions, transactions, groups, image, .. } = self;
        let is_to_read = |consumer, id: PartitionId| {
            let named = image.topics.get(&id.topic).map(|topic| (topic.name.clone(), id.partition));
            counts(consumer)
                && partitions.contains_key(&id)
                && !self.may_hang(id)
                && named.is_none_or(|named| groups.is_to_read(consumer, &named))
        };
        let unread = |id, from, to| {
            let (committed, from) =
                partitions.get(&id).map(|it| (&it.committed, it.deleted.max(from)))?;
            // A run does not wait until aborted records are read.
            let readable = |batch: &ShadowBatch| {
                transactions.is_readable(id, batch, IsolationLevel::ReadCommitted)
            };
            client::skipped(committed, from, to, &readable)
        };
        history.unseen(is_to_read, unread)
    }

    /// Whether one of these consumers has begun to read a partition and is not at its end.
    #[must_use]
    pub fn is_any_behind(&self, counts: impl Fn(u32) -> bool) -> bool {
        self.unseen(counts).iter().any(Option::is_some)
    }

    /// The run is over, and consumers had time to read everything.
    pub fn ended(&mut self) {
        for unseen in self.unseen(|_| true) {
            self.tally.expect(Check::Unseen, unseen.is_none(), || unseen.unwrap_or_default());
        }
        self.transactions_ended();
        self.applications_ended();
        self.cycles.judge(&mut self.tally);
    }

    /// The run is over, but some clients could not finish, as others never came back. Only what is
    /// done is judged, and nothing that an open transaction may still hide.
    pub fn ended_in_part(&mut self) {
        self.work_ended(&[Promise::AtLeastOnce]);
        self.cycles.judge(&mut self.tally);
    }
}
