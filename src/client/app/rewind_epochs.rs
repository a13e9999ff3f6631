//! Remembers the leader epochs of the committed offsets that an application rewinds to.
//!
//! Another member may have read up to these offsets, and a seek carries no leader epoch. The
//! consumer therefore has no epoch until it delivers the next record. If a claim commits the same
//! offset again before then, the commit must keep the original epoch (KIP-320).

use alloc::collections::BTreeMap;

use crate::client::app::engine::Partition;
use crate::config::Delivery;
use crate::ids::{LeaderEpoch, Offset};
use crate::op::Position;

#[derive(Clone, Debug, Default)]
pub(super) struct RewindEpochs(BTreeMap<Partition, (Offset, LeaderEpoch)>);

impl RewindEpochs {
    /// Records the committed offsets that the coordinator returned.
    pub fn add(&mut self, committed: &[Position], delivery: Delivery) {
        for at in committed {
            let position = (at.offset, at.leader_epoch);
            let known = self.0.entry((at.topic.clone(), at.partition)).or_insert(position);
            // With transactions, a lower offset is assumed to come from a former coordinator. If
            // the group's offset really moved back, it is committed again without an epoch.
            if delivery != Delivery::ExactlyOnce || at.offset >= known.0 {
                *known = position;
            }
        }
    }

    /// Fills in missing leader epochs for positions that equal a recorded committed offset.
    pub fn add_epochs(&self, positions: &mut [Position]) {
        for at in positions.iter_mut().filter(|at| at.leader_epoch == LeaderEpoch::NONE) {
            if let Some(&(offset, epoch)) = self.0.get(&(at.topic.clone(), at.partition))
                && offset == at.offset
            {
                at.leader_epoch = epoch;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(partition: i32, offset: i64, epoch: i32) -> Position {
        let offset = Offset(offset);
        let leader_epoch = LeaderEpoch(epoch);
        Position { topic: "in".into(), partition, offset, leader_epoch, metadata: None }
    }

    fn epochs<const N: usize>(saved: &RewindEpochs, mut positions: [Position; N]) -> [i32; N] {
        saved.add_epochs(&mut positions);
        positions.map(|at| at.leader_epoch.0)
    }

    #[test]
    fn epoch_is_added_only_to_the_same_offset_without_one() {
        let mut saved = RewindEpochs::default();
        saved.add(&[at(0, 13, 2)], Delivery::AtLeastOnce);
        let positions = [at(0, 13, -1), at(0, 13, 3), at(0, 12, -1), at(0, 14, -1), at(1, 13, -1)];
        assert_eq!(epochs(&saved, positions), [2, 3, -1, -1, -1]);
    }

    #[test]
    fn a_lower_position_replaces_a_higher_one_only_without_transactions() {
        for (delivery, expected) in
            [(Delivery::AtLeastOnce, [-1, 1]), (Delivery::ExactlyOnce, [2, -1])]
        {
            let mut saved = RewindEpochs::default();
            saved.add(&[at(0, 13, 2)], delivery);
            saved.add(&[at(0, 7, 1)], delivery);
            assert_eq!(epochs(&saved, [at(0, 13, -1), at(0, 7, -1)]), expected, "{delivery:?}");
        }
    }
}
