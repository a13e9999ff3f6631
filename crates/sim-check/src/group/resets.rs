//! Where consumers start that have no committed offset (G7), and when they go back.

use std::collections::BTreeMap;
use std::ops::Range;

use seedlog::config::OffsetReset;
use seedlog::event::ResetNote;
use seedlog::ids::{NodeId, Offset, PartitionId};
use seedlog::message::offsets::OffsetForLeaderEpochRequest;

use super::super::Checkers;
use super::super::tally::Check;
use super::super::words;

/// Consumers that have asked where to start, and up to where records were acknowledged and readable
/// then.
#[derive(Clone, Debug, Default)]
pub struct Resets {
    asked: BTreeMap<(u32, PartitionId), Offset>,
    /// The lowest offset to which a former leader may have sent a consumer back.
    misled: BTreeMap<PartitionId, Offset>,
    /// Deleted offsets to which a consumer was reset, by a leader that had not heard of that.
    undeleted: BTreeMap<PartitionId, Range<Offset>>,
}

impl Resets {
    /// Whether a member may have gone back so far, though no committed record was lost.
    pub fn may_go_back(&self, id: PartitionId, to: Offset) -> bool {
        self.misled.get(&id).is_some_and(|lowest| *lowest <= to)
            || self.undeleted.get(&id).is_some_and(|offsets| offsets.contains(&to))
    }
}

impl Checkers {
    /// A consumer asks where an epoch ends (KIP-320). A leader that does not know of its successor
    /// may lack records of that epoch which were committed later. Then it tells of a truncation
    /// that never was, and the consumer reads them again.
    pub(super) fn epochs_requested(&mut self, node: NodeId, asked: &OffsetForLeaderEpochRequest) {
        for part in asked.partitions.iter().filter(|_| asked.replica.is_none()) {
            let Some(topic) = self.image.resolve(&part.topic) else { continue };
            let id = PartitionId { topic, partition: part.partition };
            let newest = self.image.partition(id).map(|state| state.leader_epoch);
            let is_replaced = newest.is_some_and(|newest| part.current_leader_epoch < newest);
            let Some(partition) = self.partitions.get(&id).filter(|_| is_replaced) else {
                continue;
            };
            let Some(own) = partition.replicas.get(&node) else { continue };
            let last = own.log.latest().find(|batch| batch.epoch <= part.leader_epoch);
            let end = last.map_or(own.log.start(), |batch| batch.last.next());
            if partition.committed.at(end).is_some_and(|next| next.epoch <= part.leader_epoch) {
                let lowest = self.groups.resets.misled.entry(id).or_insert(end);
                *lowest = end.min(*lowest);
            }
        }
    }

    /// A consumer asks where to begin, or is told.
    pub(in super::super) fn reset(&mut self, consumer: u32, note: &ResetNote) {
        let Some(id) = self.partition_id(&note.topic, note.partition) else { return };
        let Some(partition) = self.partitions.get(&id).filter(|shadow| !shadow.excused) else {
            return;
        };
        if note.offset == Offset::NONE {
            let end = self.history.acknowledged_end(id);
            let end = self.transactions.first_open(id).map_or(end, |open| end.min(open));
            self.groups.resets.asked.insert((consumer, id), end);
            return;
        }
        if note.offset < partition.deleted {
            let known = self.groups.resets.undeleted.get(&id);
            let lowest = known.map_or(note.offset, |offsets| offsets.start.min(note.offset));
            self.groups.resets.undeleted.insert(id, lowest..partition.deleted);
        }
        let Some(end) = self.groups.resets.asked.remove(&(consumer, id)) else { return };
        let policy = self.settings.reset;
        let holds = note.to == policy
            && match policy {
                // Records below were deleted, at least by one replica, or compacted away.
                OffsetReset::Earliest => partition.has_nothing_below(note.offset),
                OffsetReset::Latest => {
                    !self.settings.promises.durable
                        || note.offset >= end
                        || partition.was_end(note.offset, self.settings.isolation)
                }
                OffsetReset::None => false,
            };
        self.tally.expect(Check::ResetPolicy, holds, || {
            let why = match (policy, note.to == policy) {
                (OffsetReset::Earliest, true) => {
                    format!("earliest and the log starts at offset {}", partition.deleted)
                }
                (OffsetReset::Latest, true) => {
                    format!("latest and all below offset {end} was acknowledged when it asked")
                }
                (OffsetReset::Earliest, false) => "earliest and it did not ask for that".into(),
                (OffsetReset::Latest, false) => "latest and it did not ask for that".into(),
                (OffsetReset::None, _) => "none".into(),
            };
            format!(
                "{} resets to {id} offset {}, but auto.offset.reset is {why}",
                words::consumer(consumer),
                note.offset
            )
        });
        if note.to == OffsetReset::Latest {
            // With `latest` it rightly skips records.
            self.history.moved(consumer, id);
        }
    }
}
