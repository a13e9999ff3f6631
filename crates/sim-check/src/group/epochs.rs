//! Which coordinator wrote which part of `__consumer_offsets`. Coordinators follow one another,
//! each in a leader epoch of its log. One that was paused may report commits after its successor
//! has, so notes are ordered by the log, not by time.

use std::collections::BTreeMap;

use seedlog::ids::{LeaderEpoch, Offset};

use super::super::shadow::ShadowBatch;

/// How many coordinators are remembered for each group, and for each committed offset.
const REMEMBERED: usize = 16;

/// Which leader epoch wrote which part of the committed log of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub struct CoordinatorEpochs {
    /// By shard, the first offset of each epoch.
    began: BTreeMap<(i32, Offset), LeaderEpoch>,
}

impl CoordinatorEpochs {
    /// A batch of a shard was committed.
    pub fn written(&mut self, shard: i32, batch: &ShadowBatch) {
        if self.at(shard, batch.base) != Some(batch.epoch) {
            self.began.insert((shard, batch.base), batch.epoch);
        }
    }

    /// The leader epoch that wrote this offset; beyond the committed end, the newest known one.
    pub fn at(&self, shard: i32, place: Offset) -> Option<LeaderEpoch> {
        let before = self.began.range((shard, Offset::ZERO)..=(shard, place));
        before.map(|(_, epoch)| *epoch).next_back()
    }
}

/// What the last coordinators have reported of one group or offset.
#[derive(Clone, Debug)]
pub struct ByEpoch<T> {
    by: BTreeMap<LeaderEpoch, T>,
}

impl<T> Default for ByEpoch<T> {
    fn default() -> Self {
        ByEpoch { by: BTreeMap::new() }
    }
}

impl<T> ByEpoch<T> {
    /// The report of the newest coordinator.
    pub fn newest(&self) -> Option<&T> {
        self.by.values().next_back()
    }

    /// The reports of those that it has replaced.
    pub fn replaced(&self) -> impl Iterator<Item = &T> {
        self.by.values().rev().skip(1)
    }

    /// The report of this epoch's coordinator, or of the last one before it that made one.
    pub fn upto(&self, epoch: LeaderEpoch) -> Option<&T> {
        self.by.range(..=epoch).map(|(_, said)| said).next_back()
    }

    /// The report of the next coordinator after this epoch.
    pub fn after(&self, epoch: LeaderEpoch) -> Option<&T> {
        let after = self.by.iter().find(|(other, _)| **other > epoch);
        after.map(|(_, said)| said)
    }

    /// Adds this coordinator's report, or lets `change` update its last one. Forgets the oldest.
    pub fn say(&mut self, epoch: LeaderEpoch, said: T, change: impl FnOnce(&mut T, T)) {
        if let Some(known) = self.by.get_mut(&epoch) {
            change(known, said);
            return;
        }
        self.by.insert(epoch, said);
        if self.by.len() > REMEMBERED {
            self.by.pop_first();
        }
    }
}
