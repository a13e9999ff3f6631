//! Exempts producers whose coordinator's log lost more data than the protocol tolerates.
//!
//! If a decision is lost, the next one may differ. If the addition of a partition is lost, that
//! partition gets no marker, and the transaction stays open or ends with a later one. Only an
//! operator can fix that (KIP-664). If an epoch is lost, the next session gets it again.

use seedlog::ids::{Offset, PartitionId, ProducerId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::record::BatchHeader;

use crate::{Checkers, RecordId};

impl Checkers {
    pub(super) fn is_orphan(&self, producer: ProducerId) -> bool {
        let log = &self.transactions.coordinators;
        let topic = self.image.names.get(CoordinatorKind::Transaction.topic());
        let shard = topic.zip(log.shard(producer));
        let shard = shard.map(|(topic, partition)| PartitionId { topic: *topic, partition });
        log.is_untracked(producer) || shard.is_some_and(|shard| self.has_lost_records(shard))
    }

    /// Marks a batch's producer as exempt before the batch is checked, because the coordinator may
    /// never write another record for it.
    pub(crate) fn note_orphan(&mut self, header: &BatchHeader) {
        if header.is_transactional() && self.is_orphan(header.producer_id) {
            self.transactions.coordinators.lost(header.producer_id);
        }
    }

    /// Exempts a partition if an acknowledged record was mistaken for a duplicate. When two
    /// sessions share an epoch, the partition treats the second session's first batch as a retry
    /// and returns the offset of the first session's batch.
    pub(crate) fn note_false_duplicate(&mut self, record: RecordId, id: PartitionId, at: Offset) {
        let Some(partition) = self.partitions.get(&id).filter(|_| !self.history.is_placed(record))
        else {
            return;
        };
        let is_collision = partition.committed.at(at).is_some_and(|batch| {
            let mut held = RecordId::in_batch(&batch.bytes);
            let header = BatchHeader::parse(&batch.bytes);
            held.any(|(other, offset)| offset == at && other.producer() == record.producer())
                && header.is_ok_and(|it| it.is_transactional() && self.is_orphan(it.producer_id))
        });
        self.partitions[&id].exempt |= is_collision;
    }

    /// Returns whether a transaction may stay open in a partition forever, because its marker or
    /// its coordinator state may be lost.
    #[must_use]
    pub fn may_hang(&self, id: PartitionId) -> bool {
        let mut open = self.transactions.views.get(&id).into_iter().flat_map(|it| it.all_open());
        self.has_lost_records(id) || open.any(|(producer, ..)| self.is_orphan(producer))
    }
}
