//! Checks where consumers without a committed offset start (G7), and tracks valid rewinds.

use std::collections::BTreeMap;
use std::ops::Range;

use seedlog::config::OffsetReset;
use seedlog::event::ResetNote;
use seedlog::ids::{NodeId, Offset, PartitionId};
use seedlog::message::offsets::OffsetForLeaderEpochRequest;

use super::super::Checkers;
use super::super::checks::Check;
use super::super::naming;
use crate::subject::detail;

/// The state of offset resets. `requested` holds the end of the acknowledged, readable records at
/// the start of each pending reset.
#[derive(Clone, Debug, Default)]
pub struct Resets {
    requested: BTreeMap<(u32, PartitionId), Offset>,
    /// The lowest offset to which a replaced leader may have rewound a consumer.
    stale_rewinds: BTreeMap<PartitionId, Offset>,
    /// Deleted offsets to which a consumer was reset by a leader that had not applied the deletion.
    undeleted: BTreeMap<PartitionId, Range<Offset>>,
}

impl Resets {
    /// Returns whether a member may have rewound to this offset although no committed record was
    /// lost.
    pub fn may_go_back(&self, id: PartitionId, to: Offset) -> bool {
        self.stale_rewinds.get(&id).is_some_and(|lowest| *lowest <= to)
            || self.undeleted.get(&id).is_some_and(|offsets| offsets.contains(&to))
    }
}

impl Checkers {
    /// Observes a consumer's OffsetForLeaderEpoch request (KIP-320). A leader that has not detected
    /// its replacement may lack records of that epoch that were committed later. It then reports a
    /// truncation that did not happen, and the consumer rereads those records.
    pub(super) fn epochs_requested(&mut self, node: NodeId, request: &OffsetForLeaderEpochRequest) {
        if request.replica.is_some() {
            return;
        }
        for part in &request.partitions {
            let Some(topic) = self.image.resolve(&part.topic) else { continue };
            let id = PartitionId { topic, partition: part.partition };
            let newest = self.image.partition(id).map(|state| state.leader_epoch);
            let is_replaced = newest.is_some_and(|newest| part.current_leader_epoch < newest);
            let Some(partition) = self.partitions.get(&id).filter(|_| is_replaced) else {
                continue;
            };
            let Some(replica) = partition.replicas.get(&node) else { continue };
            let last = replica.log.latest().find(|batch| batch.epoch <= part.leader_epoch);
            let end = last.map_or(replica.log.start(), |batch| batch.last.next());
            if partition.committed.at(end).is_some_and(|next| next.epoch <= part.leader_epoch) {
                let lowest = self.groups.resets.stale_rewinds.entry(id).or_insert(end);
                *lowest = end.min(*lowest);
            }
        }
    }

    /// Observes the start of an offset reset, or checks its result.
    pub(in super::super) fn reset(&mut self, consumer: u32, note: &ResetNote) {
        let Some(id) = self.partition_id(&note.topic, note.partition) else { return };
        let Some(partition) = self.partitions.get(&id).filter(|shadow| !shadow.exempt) else {
            return;
        };
        if note.offset == Offset::NONE {
            let end = self.history.acknowledged_end(id);
            let end = self.transactions.first_open(id).map_or(end, |open| end.min(open));
            self.groups.resets.requested.insert((consumer, id), end);
            return;
        }
        if note.offset < partition.deleted {
            let known = self.groups.resets.undeleted.get(&id);
            let lowest = known.map_or(note.offset, |offsets| offsets.start.min(note.offset));
            self.groups.resets.undeleted.insert(id, lowest..partition.deleted);
        }
        let Some(end) = self.groups.resets.requested.remove(&(consumer, id)) else { return };
        let (isolation, policy) = self.read_settings(consumer);
        let holds = note.to == policy
            && match policy {
                // Earlier records were deleted on at least one replica, or compacted away.
                OffsetReset::Earliest => partition.has_nothing_below(note.offset),
                OffsetReset::Latest => {
                    !self.settings.guarantees.durable
                        || note.offset >= end
                        || partition.was_end(note.offset, isolation)
                }
                OffsetReset::None => false,
            };
        self.checks.expect(Check::ResetPolicy, holds, || {
            let reason = match (policy, note.to == policy) {
                (OffsetReset::Earliest, true) => {
                    format!("earliest and the log starts at offset {}", partition.deleted)
                }
                (OffsetReset::Latest, true) => {
                    format!(
                        "latest and every record below offset {end} was acknowledged before the \
                         reset"
                    )
                }
                (OffsetReset::Earliest, false) => {
                    "earliest and it requested another position".into()
                }
                (OffsetReset::Latest, false) => "latest and it requested another position".into(),
                (OffsetReset::None, _) => "none".into(),
            };
            detail!(
                [consumer(consumer), at(id, note.offset)],
                "{} resets to {id} offset {}, but auto.offset.reset is {reason}",
                naming::consumer(consumer),
                note.offset
            )
        });
        if note.to == OffsetReset::Latest {
            // With `latest`, skipping records is correct.
            self.history.moved(consumer, id);
        }
    }
}
