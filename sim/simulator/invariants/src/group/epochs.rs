//! Tracks which coordinator wrote each part of `__consumer_offsets`.
//!
//! Each coordinator serves one leader epoch of its log. A paused coordinator may report commits
//! after its successor does, so reports are ordered by the log instead of by time.

use std::collections::BTreeMap;

use seedlog::ids::{LeaderEpoch, Offset};

use super::super::shadow::ShadowBatch;

/// How many coordinators are remembered for each group, and for each committed offset.
const MAX_COORDINATORS: usize = 16;

/// Which leader epoch wrote which part of the committed log of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub struct CoordinatorEpochs {
    /// The first offset of each epoch, by partition.
    began: BTreeMap<(i32, Offset), LeaderEpoch>,
}

impl CoordinatorEpochs {
    /// Records a committed batch of a `__consumer_offsets` partition.
    pub fn written(&mut self, shard: i32, batch: &ShadowBatch) {
        if self.at(shard, batch.base) != Some(batch.epoch) {
            self.began.insert((shard, batch.base), batch.epoch);
        }
    }

    /// Returns the leader epoch that wrote an offset, or the newest known epoch for an uncommitted
    /// offset.
    pub fn at(&self, shard: i32, offset: Offset) -> Option<LeaderEpoch> {
        let before = self.began.range((shard, Offset::ZERO)..=(shard, offset));
        before.map(|(_, epoch)| *epoch).next_back()
    }
}

/// The reports of the most recent coordinators about one group or offset.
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
    /// Returns the report of the newest coordinator.
    pub fn newest(&self) -> Option<&T> {
        self.by.values().next_back()
    }

    /// Returns the reports of the earlier coordinators.
    pub fn replaced(&self) -> impl Iterator<Item = &T> {
        self.by.values().rev().skip(1)
    }

    /// Returns the latest report from `epoch` or an earlier epoch.
    pub fn at_or_before(&self, epoch: LeaderEpoch) -> Option<&T> {
        self.by.range(..=epoch).map(|(_, report)| report).next_back()
    }

    /// Returns the first report from an epoch after `epoch`.
    pub fn after(&self, epoch: LeaderEpoch) -> Option<&T> {
        let after = self.by.iter().find(|(other, _)| **other > epoch);
        after.map(|(_, report)| report)
    }

    /// Adds a coordinator's report, or merges it into the previous one with `change`. Evicts the
    /// oldest epoch when full.
    pub fn report(&mut self, epoch: LeaderEpoch, report: T, change: impl FnOnce(&mut T, T)) {
        if let Some(known) = self.by.get_mut(&epoch) {
            change(known, report);
            return;
        }
        self.by.insert(epoch, report);
        if self.by.len() > MAX_COORDINATORS {
            self.by.pop_first();
        }
    }
}
