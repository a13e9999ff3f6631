//! The checks of the controller's changes to a partition, such as a new ISR or an unclean election.

use seedlog::ids::{LeaderEpoch, NodeId, PartitionId};
use seedlog::metadata::PartitionImage;

use super::{Partition, PartitionContext};
use crate::checks::{Check, CheckResults};
use crate::naming;
use crate::shadow::ShadowBatch;
use crate::subject::detail;

impl Partition {
    /// Checks a change of the partition's metadata.
    pub fn registered(
        &mut self,
        old: Option<&PartitionImage>,
        cx: &PartitionContext<'_>,
        fenced: &dyn Fn(NodeId) -> bool,
        elr_enabled: bool,
        checks: &mut CheckResults,
    ) {
        let Some(image) = cx.image else { return };
        check_metadata(self.id, image, cx.min_insync_replicas, fenced, elr_enabled, checks);
        if let Some(old) = old {
            self.proposals.changed(old, image);
            let monotone = old.leader_epoch <= image.leader_epoch
                && old.partition_epoch <= image.partition_epoch;
            checks.expect(Check::EpochsMonotone, monotone, || {
                detail!(
                    [partition(self.id)],
                    "{}: an epoch decreases: the leader epoch goes from {} to {}, the partition \
                     epoch from {} to {}",
                    self.id,
                    old.leader_epoch,
                    image.leader_epoch,
                    old.partition_epoch,
                    image.partition_epoch
                )
            });
            // A reassignment removed replicas with their copies. Fewer than `min.insync.replicas`
            // may remain.
            if old.replicas.iter().any(|node| !image.replicas.contains(node)) {
                let left = image.replicas.iter().filter(|node| self.counts_as_copy(**node)).count();
                let copies = self.copies.unwrap_or(cx.min_insync_replicas);
                self.copies = Some(copies.min(left).max(1));
            }
        }
        let joined = |node: &NodeId| {
            image.isr.contains(node) && old.is_some_and(|old| !old.isr.contains(node))
        };
        self.losses.retain(|node, _| {
            let has_rejoined = joined(node) && (cx.current)(*node);
            image.replicas.contains(node) && !has_rejoined
        });
        self.check_candidates(cx, checks);
        self.check_superset(cx, checks);
        self.admitted(image, cx);
    }

    /// Returns whether a replica holds every committed record or already counts as a loss.
    fn counts_as_copy(&mut self, node: NodeId) -> bool {
        let range = (self.deleted, self.true_high_watermark());
        self.losses.get(&node).is_some_and(|loss| loss.committed)
            || self.replicas.get_mut(&node).is_some_and(|it| it.holds(&self.committed, range))
    }

    /// Resets the number of copies once the ISR is large enough again.
    fn admitted(&mut self, image: &PartitionImage, cx: &PartitionContext<'_>) {
        if image.isr.len() >= cx.min_insync_replicas {
            self.copies = Some(cx.min_insync_replicas);
            self.under_replicated = None;
        }
    }

    /// Records an election from outside the ISR and ELR. Records that the new leader lacks are
    /// lost. If it lacks none, as after a crash that damaged no disk, all invariants still apply.
    pub fn elected_unclean(&mut self, leader: NodeId, epoch: LeaderEpoch) {
        self.unclean = Some(epoch);
        let needed = self.true_high_watermark();
        self.exempt |= !self.holds(leader, needed) || self.has_diverged(leader);
    }

    /// Returns whether a replica has batches that differ from the committed ones, even at offsets
    /// that another replica has deleted.
    fn has_diverged(&self, node: NodeId) -> bool {
        let is_other = |batch: &ShadowBatch| {
            let committed = self.committed.at(batch.base);
            committed.is_some_and(|it| it.base <= batch.last && !it.same(batch))
        };
        self.held(node).is_some_and(|log| log.batches_from(log.start()).any(is_other))
    }
}

/// R7: the metadata of a partition is consistent.
fn check_metadata(
    id: PartitionId,
    image: &PartitionImage,
    min_insync_replicas: usize,
    fenced: &dyn Fn(NodeId) -> bool,
    elr_enabled: bool,
    checks: &mut CheckResults,
) {
    let within = image.isr.iter().all(|node| image.replicas.contains(node));
    let leads = image.leader == NodeId::NONE || image.isr.contains(&image.leader);
    let apart = !image.isr.iter().any(|node| image.elr.contains(node));
    let min = min_insync_replicas.min(image.replicas.len());
    let settled = image.isr.len() < min || image.elr.is_empty();
    let unfenced = !elr_enabled || !image.isr.iter().any(|node| fenced(*node));
    for (holds, rule) in [
        (within, "the ISR is not within the replicas"),
        (leads, "the leader is not in the ISR"),
        (apart, "ISR and ELR overlap"),
        (settled, "the ELR is not empty though the ISR is large enough"),
        (unfenced, "a fenced broker is in the ISR"),
    ] {
        checks.expect(Check::MetadataSane, holds, || {
            detail!(
                [partition(id), servers(&*image.replicas), servers(&*image.isr)],
                "{id}: {rule} (leader: {}; replicas: {}; ISR: {}; ELR: {}; fenced: {})",
                naming::servers([&image.leader]),
                naming::servers(&*image.replicas),
                naming::servers(&*image.isr),
                naming::servers(&*image.elr),
                naming::servers(image.replicas.iter().filter(|node| fenced(**node)))
            )
        });
    }
}
