//! A group's committed offsets, and the pending offsets of open transactions.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::CollectTree as _;
use crate::defect::{Defect, Defects};
use crate::ids::{LeaderEpoch, Offset, ProducerId, TopicId, TopicName};
use crate::metadata::Image;
use crate::time::Timestamp;

pub(super) type Partition = (TopicName, i32);

/// A committed offset, as stored in the coordinator's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The topic id, or [`TopicId::ZERO`] if an older broker wrote the record without one.
    pub topic_id: TopicId,
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub metadata: Arc<str>,
    /// When the group committed the offset.
    pub timestamp: Timestamp,
    /// The offset of the record in the coordinator's log.
    pub at: Offset,
}

impl Commit {
    /// Returns whether the commit belongs to the current topic with this name, rather than to a
    /// deleted one.
    #[must_use]
    pub(super) fn is_of(&self, topic: &TopicName, image: &Image) -> bool {
        let now = image.names.get(topic);
        now.is_some_and(|id| self.topic_id == TopicId::ZERO || self.topic_id == *id)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Offsets {
    pub committed: BTreeMap<Partition, Commit>,
    /// Offsets that take effect when the producer's transaction commits.
    pub pending: BTreeMap<ProducerId, BTreeMap<Partition, Commit>>,
}

impl Offsets {
    #[must_use]
    pub(super) fn is_empty(&self) -> bool {
        self.committed.is_empty() && self.pending.is_empty()
    }

    /// Returns whether an open transaction has a pending offset for the partition.
    #[must_use]
    pub(super) fn is_unstable(&self, partition: &Partition) -> bool {
        self.pending.values().any(|staged| staged.contains_key(partition))
    }

    /// Returns whether the partition has a committed or pending offset.
    #[must_use]
    pub(super) fn knows(&self, partition: &Partition) -> bool {
        self.committed.contains_key(partition) || self.is_unstable(partition)
    }

    /// Returns the partitions whose committed and pending offsets all belong to deleted topics.
    pub(super) fn of_deleted(&self, image: &Image) -> BTreeSet<Partition> {
        let all = || self.committed.iter().chain(self.pending.values().flatten());
        let is_of = |(partition, commit): &(&Partition, &Commit)| commit.is_of(&partition.0, image);
        let living: BTreeSet<&Partition> = all().filter(is_of).map(|(key, _)| key).collect_tree();
        all().map(|(key, _)| key).filter(|key| !living.contains(key)).cloned().collect_tree()
    }

    pub(super) fn commit(&mut self, partition: Partition, commit: Commit) {
        self.committed.insert(partition, commit);
    }

    pub(super) fn stage(&mut self, producer: ProducerId, partition: Partition, commit: Commit) {
        self.pending.entry(producer).or_default().insert(partition, commit);
    }

    /// Removes the partition's offset. Pending offsets are also removed, because their records
    /// precede the tombstone.
    pub(super) fn remove(&mut self, partition: &Partition) {
        self.committed.remove(partition);
        self.pending.retain(|_, staged| {
            staged.remove(partition);
            !staged.is_empty()
        });
    }

    /// Ends a producer's transaction. Returns the offsets that take effect.
    pub(super) fn end_transaction(
        &mut self,
        producer: ProducerId,
        commit: bool,
        defects: Defects,
    ) -> Vec<(Partition, Commit)> {
        let staged = self.pending.remove(&producer).unwrap_or_default();
        if !commit {
            return Vec::new();
        }
        let mut applied = Vec::new();
        for (partition, staged) in staged {
            let newer = self.committed.get(&partition).is_some_and(|old| old.at > staged.at);
            // KAFKA-14505: the offset whose record is later in the log wins, regardless of the
            // position of the marker. The defect ignores this.
            if defects.has(Defect::TxnOffsetLastWins) || !newer {
                self.commit(partition.clone(), staged.clone());
                applied.push((partition, staged));
            }
        }
        applied
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(at: i64) -> Commit {
        Commit {
            topic_id: TopicId::ZERO,
            offset: Offset(100 + at),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
            timestamp: Timestamp(0),
            at: Offset(at),
        }
    }

    fn partition() -> Partition {
        ("orders".into(), 0)
    }

    const PRODUCER: ProducerId = ProducerId(7);

    #[test]
    fn commit_marker_applies_pending_offsets_and_abort_drops_them() {
        for (commit, expected) in [(true, 5), (false, 1)] {
            let mut offsets = Offsets::default();
            offsets.commit(partition(), at(1));
            offsets.stage(PRODUCER, partition(), at(5));
            assert!(offsets.is_unstable(&partition()));
            let applied = offsets.end_transaction(PRODUCER, commit, Defects::NONE);
            assert_eq!(applied.len(), usize::from(commit));
            assert_eq!(offsets.committed[&partition()], at(expected));
            assert!(offsets.pending.is_empty());
        }
    }

    #[test]
    fn commit_after_a_pending_offset_survives_the_marker() {
        let defects = Defects::NONE.with(Defect::TxnOffsetLastWins);
        for (defects, expected) in [(Defects::NONE, 6), (defects, 5)] {
            let mut offsets = Offsets::default();
            offsets.stage(PRODUCER, partition(), at(5));
            offsets.commit(partition(), at(6));
            offsets.end_transaction(PRODUCER, true, defects);
            assert_eq!(offsets.committed[&partition()], at(expected));
        }
    }

    #[test]
    fn tombstone_removes_earlier_pending_offsets() {
        let mut offsets = Offsets::default();
        offsets.stage(PRODUCER, partition(), at(5));
        offsets.remove(&partition());
        assert!(offsets.is_empty());
        assert_eq!(offsets.end_transaction(PRODUCER, true, Defects::NONE), []);
    }
}
