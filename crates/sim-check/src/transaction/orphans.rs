//! Producers whose coordinator's log has lost more than the protocol promises to survive.
//!
//! If a decision is lost, the next one may differ. If it is lost that a partition was added, no
//! marker comes there: the transaction stays open, or ends with a later one. Only an operator can
//! mend that (KIP-664). If an epoch is lost, the next session gets it again.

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
        log.is_blind(producer) || shard.is_some_and(|shard| self.has_lost_records(shard))
    }

    /// A batch is about to be judged. The coordinator may never write of its producer again.
    pub(crate) fn note_orphan(&mut self, header: &BatchHeader) {
        if header.is_transactional() && self.is_orphan(header.producer_id) {
            self.transactions.coordinators.lost(header.producer_id);
        }
    }

    /// A record was acknowledged. If two sessions have one epoch, a partition takes the first
    /// batch of the second for a repetition, and answers with the offset of the other's.
    pub(crate) fn note_twin(&mut self, record: RecordId, id: PartitionId, at: Offset) {
        let Some(partition) = self.partitions.get(&id).filter(|_| !self.history.is_placed(record))
        else {
            return;
        };
        let is_twin = partition.committed.at(at).is_some_and(|batch| {
            let mut held = RecordId::in_batch(&batch.bytes);
            let header = BatchHeader::parse(&batch.bytes);
            held.any(|(other, offset)| offset == at && other.producer() == record.producer())
                && header.is_ok_and(|it| it.is_transactional() && self.is_orphan(it.producer_id))
        });
        self.partitions[&id].excused |= is_twin;
    }

    /// Whether a transaction may stay open in a partition for ever: its marker may be lost, or its
    /// coordinator may have forgotten it.
    #[must_use]
    pub fn may_hang(&self, id: PartitionId) -> bool {
        let mut open = self.transactions.views.get(&id).into_iter().flat_map(|it| it.all_open());
        self.has_lost_records(id) || open.any(|(producer, ..)| self.is_orphan(producer))
    }
}
