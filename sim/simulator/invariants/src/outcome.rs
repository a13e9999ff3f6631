//! Observes the results that clients receive: acknowledged sends and polled records.

use std::sync::Arc;

use seedlog::config::{ConsumerConfig, IsolationLevel, OffsetReset};
use seedlog::ids::{Offset, PartitionId, TopicName};
use seedlog::op::ConsumedRecord;

use super::client::Unread;
use super::payload::RecordId;
use super::shadow::ShadowBatch;
use super::{Check, Checkers, DeliveryGuarantee, client};

impl Checkers {
    pub(super) fn partition_id(&self, topic: &TopicName, partition: i32) -> Option<PartitionId> {
        Some(PartitionId { topic: *self.image.names.get(topic)?, partition })
    }

    /// Checks an acknowledged send.
    pub fn acknowledged(
        &mut self,
        topic: &TopicName,
        partition: i32,
        record: RecordId,
        offset: Offset,
    ) {
        let Some(id) = self.partition_id(topic, partition) else { return };
        self.transactions.acknowledged(record, id);
        self.note_false_duplicate(record, id, offset);
        if offset == Offset::NONE || self.partitions.get(&id).is_some_and(|p| p.exempt) {
            return;
        }
        let committed = self.committed_end(id);
        let guarantees = self.settings.guarantees;
        self.history.acknowledged(id, record, offset, guarantees, committed, &mut self.checks);
    }

    /// Checks a send that definitely failed.
    pub fn send_failed(&mut self, record: RecordId) {
        self.history.send_failed(record, &mut self.checks);
    }

    /// Records the settings with which a consumer has started.
    pub fn consumer_started(&mut self, consumer: u32, config: &ConsumerConfig) {
        self.readers.insert(consumer, (config.isolation_level, config.auto_offset_reset));
    }

    /// Returns a consumer's `isolation.level` and `auto.offset.reset`.
    pub(crate) fn read_settings(&self, consumer: u32) -> (IsolationLevel, OffsetReset) {
        let defaults = (self.settings.isolation, self.settings.reset);
        self.readers.get(&consumer).copied().unwrap_or(defaults)
    }

    /// Checks the records that a consumer's poll returned.
    pub fn polled(&mut self, consumer: u32, records: &[ConsumedRecord]) {
        let (isolation, _) = self.read_settings(consumer);
        let Checkers { partitions, transactions, applications, history, checks, .. } = self;
        let is_same = |one: &ConsumedRecord, next: &ConsumedRecord| {
            one.partition == next.partition && Arc::ptr_eq(&one.topic, &next.topic)
        };
        for records in records.chunk_by(is_same) {
            let first = &records[0];
            let Some(topic) = self.image.names.get(&first.topic) else { continue };
            let id = PartitionId { topic: *topic, partition: first.partition };
            let Some(partition) = partitions.get(&id).filter(|shadow| !shadow.exempt) else {
                continue;
            };
            let committed = &partition.committed;
            let is_derived = applications.derives(&first.topic);
            for consumed in records {
                let position = (id, consumed.offset);
                if isolation == IsolationLevel::ReadCommitted {
                    transactions.check_read(consumer, id, consumed.offset, committed, checks);
                }
                let value = consumed.value.as_ref().filter(|_| !is_derived);
                let record = value.and_then(|value| RecordId::of(value));
                let readable = |batch: &ShadowBatch| transactions.is_readable(id, batch, isolation);
                history.polled(consumer, position, record, partition, &readable, checks);
            }
        }
    }

    /// Forgets the positions of a restarted consumer, which may then read from any offset.
    pub fn consumer_gone(&mut self, consumer: u32) {
        self.history.consumer_gone(consumer);
    }

    /// Forgets a consumer's position in a partition, as after a seek.
    pub fn consumer_moved(&mut self, consumer: u32, topic: &TopicName, partition: i32) {
        if let Some(id) = self.partition_id(topic, partition) {
            self.history.moved(consumer, id);
        }
    }

    /// Returns the first unread batch, if any, for each selected consumer and each partition that
    /// it must read.
    fn unseen(&self, counts: impl Fn(u32) -> bool) -> Vec<Option<Unread<'_>>> {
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

    /// Returns whether a selected consumer has started a partition but has not reached its end.
    #[must_use]
    pub fn is_any_behind(&self, counts: impl Fn(u32) -> bool) -> bool {
        self.unseen(counts).iter().any(Option::is_some)
    }

    /// Runs the final checks. Call it after consumers have had time to read everything.
    pub fn ended(&mut self) {
        let unseen = self.unseen(|_| true).into_iter().map(|it| it.map(Unread::detail));
        for unseen in unseen.collect::<Vec<_>>() {
            self.checks.expect(Check::Unseen, unseen.is_none(), || unseen.unwrap_or_default());
        }
        self.transactions_ended();
        self.applications_ended();
        self.cycles.judge(&mut self.checks);
    }

    /// Runs the final checks for a run in which permanent faults kept some clients from finishing.
    /// Checks only completed work, and nothing that an open transaction may still hide.
    pub fn ended_in_part(&mut self) {
        self.work_ended(&[DeliveryGuarantee::AtLeastOnce]);
        self.cycles.judge(&mut self.checks);
    }
}
