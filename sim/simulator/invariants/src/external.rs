//! Observes clients outside the simulation, and shows the logs to the code that reports on them.

use bytes::Bytes;
use seedlog::ids::{Offset, PartitionId};
use seedlog::message::Request;
use seedlog::message::admin::Election;

use super::retry::partition_id;
use super::shadow::ShadowBatch;
use super::{Checkers, RecordId, TransactionOutcome};

/// A batch in the log of a partition's leader.
#[derive(Clone, Copy, Debug)]
pub struct LoggedBatch<'a> {
    pub base: Offset,
    pub last: Offset,
    /// The uncompressed batch. Empty if compaction removed it.
    pub bytes: &'a Bytes,
    pub outcome: TransactionOutcome,
}

impl Checkers {
    /// Observes a request that a client outside the simulation sends. Exempts from the checks what
    /// the request may legitimately break.
    pub fn external_request(&mut self, request: &Request) {
        self.has_external_clients = true;
        if let Request::Produce(produce) = request {
            // A copy of a workload record would count as a duplicate of the original.
            for part in &produce.partitions {
                let mut batches = part.records.chunks().iter().filter_map(ShadowBatch::read);
                if batches.any(|batch| RecordId::in_batch(&batch.bytes).next().is_some())
                    && let Some(id) = partition_id(&self.image, &part.topic, part.partition)
                    && let Some(partition) = self.partitions.get_mut(&id)
                {
                    partition.exempt = true;
                }
            }
        } else if let Request::WriteTxnMarkers(write) = request {
            // An operator aborts a transaction without its coordinator (KIP-664).
            write.markers.iter().for_each(|it| self.transactions.exempt(it.producer_id));
        } else if let Request::ElectLeaders(elect) = request
            && elect.election == Election::Unclean
        {
            let ids: Vec<PartitionId> = match &elect.partitions {
                Some(named) => {
                    named.iter().filter_map(|it| self.partition_id(&it.0, it.1)).collect()
                }
                None => self.image.partitions().map(|(id, _)| id).collect(),
            };
            self.unclean.extend(ids);
        }
    }

    /// Returns the log end offset of a partition's leader, and its batches that end at or above
    /// `from`. Returns `None` if the partition has no leader.
    pub fn leader_log(
        &self,
        id: PartitionId,
        from: Offset,
    ) -> Option<(Offset, impl Iterator<Item = LoggedBatch<'_>>)> {
        let log = self.partitions.get(&id)?.held(self.image.partition(id)?.leader)?;
        let batches = log.batches_from(from).map(move |batch| LoggedBatch {
            base: batch.base,
            last: batch.last,
            bytes: &batch.bytes,
            outcome: self.transactions.outcome(id, batch),
        });
        Some((log.end(), batches))
    }
}
