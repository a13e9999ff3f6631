//! Checks that replaced producers are fenced: T8.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use seedlog::event::TransactionNote;
use seedlog::ids::{PartitionId, ProducerEpoch, ProducerId};
use seedlog::record::BatchHeader;

use super::super::checks::{Check, CheckResults};
use super::super::shadow::ShadowBatch;
use crate::subject::detail;

/// The number of remembered producer IDs. The lowest are evicted first, because IDs are assigned in
/// increasing order.
const MAX_PRODUCERS: usize = 1 << 12;

/// The epochs and producer IDs that fence older producers.
#[derive(Clone, Debug, Default)]
pub struct Fences {
    /// The newest epoch that InitProducerId has returned for each producer ID.
    epochs: BTreeMap<ProducerId, ProducerEpoch>,
    /// The producer ID of each transactional ID in the coordinators' log.
    ids: BTreeMap<Arc<str>, ProducerId>,
    /// Each replaced producer ID with its successor. An ID is replaced when its epochs are
    /// exhausted or its transactional ID expires.
    replaced: BTreeMap<ProducerId, ProducerId>,
}

/// The newer epoch or producer ID that fences a producer.
#[derive(Clone, Copy, Debug)]
enum Fence {
    Epoch(ProducerEpoch),
    Id(ProducerId),
}

impl fmt::Display for Fence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fence::Epoch(epoch) => write!(f, "epoch {epoch}"),
            Fence::Id(producer) => write!(f, "producer id {producer}"),
        }
    }
}

impl Fences {
    /// Records the epoch in an InitProducerId response.
    pub fn record_epoch(&mut self, producer: ProducerId, epoch: ProducerEpoch) {
        let fence = self.epochs.entry(producer).or_insert(epoch);
        *fence = epoch.max(*fence);
        if self.epochs.len() > MAX_PRODUCERS {
            self.epochs.pop_first();
        }
    }

    /// Records the committed producer ID of a transactional ID. All transactions of its previous
    /// producer ID have ended.
    pub fn record_producer_id(&mut self, note: &TransactionNote) {
        let producer = note.producer_id;
        if self.replaced.contains_key(&producer) {
            return;
        }
        let before = self.ids.insert(Arc::clone(&note.transactional_id), producer);
        if let Some(before) = before.filter(|before| *before != producer) {
            self.replaced.insert(before, producer);
        }
        if self.replaced.len() > MAX_PRODUCERS {
            self.replaced.pop_first();
        }
    }

    fn fence(&self, producer: ProducerId, epoch: ProducerEpoch) -> Option<Fence> {
        let by_id = self.replaced.get(&producer).copied().map(Fence::Id);
        let later = self.epochs.get(&producer).copied().filter(|given| epoch < *given);
        by_id.or(later.map(Fence::Epoch))
    }

    /// T8: a fenced producer writes no batch. The InitProducerId response follows the markers of
    /// the old transaction, so a batch that is committed now was appended after that response.
    pub fn check_append(
        &self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        checks: &mut CheckResults,
    ) {
        let producer = header.producer_id;
        let epoch = header.producer_epoch;
        let fence = self.fence(producer, epoch);
        checks.expect(Check::Fencing, fence.is_none(), || {
            let fence = fence.map(|fence| fence.to_string()).unwrap_or_default();
            detail!(
                [partition(id), batch(batch)],
                "producer id {producer} wrote {id} {} with producer epoch {epoch}, though it was \
                 fenced: its successor has {fence}",
                batch.describe()
            )
        });
    }

    /// T8: a committed decision is not for a fenced producer.
    pub fn check_decision(&self, note: &TransactionNote, checks: &mut CheckResults) {
        let fence = self.fence(note.producer_id, note.producer_epoch);
        checks.expect(Check::Fencing, fence.is_none(), || {
            let fence = fence.map(|fence| fence.to_string()).unwrap_or_default();
            detail!(
                [process(&note.transactional_id)],
                "the coordinator of {:?} writes {:?} for producer id {} with epoch {}, though it \
                 was fenced: its successor has {fence}",
                note.transactional_id,
                note.to,
                note.producer_id,
                note.producer_epoch
            )
        });
    }
}
