//! Role changes: new metadata makes a replica a leader, a follower or idle.

use alloc::sync::Arc;

use crate::defect::Defect;
use crate::event::Event;
use crate::ids::NodeId;
use crate::machine::Effects;
use crate::metadata::PartitionImage;
use crate::replica::follower::Follower;
use crate::replica::leader::Leader;
use crate::replica::{Context, Replica, Role};

impl Replica {
    /// Applies the partition's metadata, and becomes leader, follower or idle accordingly.
    ///
    /// Does nothing while the image lacks this incarnation of the broker
    /// ([`Context::knows_this_incarnation`]); apply every partition again once it has it. Also
    /// ignores metadata that is older than what was already applied.
    pub fn apply(&mut self, ctx: &Context<'_>, image: &PartitionImage, out: &mut Effects) {
        if !ctx.knows_this_incarnation()
            || image.partition_epoch < self.partition_epoch
            || image.leader_epoch < self.leader_epoch
        {
            return;
        }
        self.replicas = Arc::clone(&image.replicas);
        if image.partition_epoch == self.partition_epoch {
            // An AlterPartition response already delivered this state. This image does not resolve
            // any later proposal.
            self.update_followers(ctx);
            self.advance_high_watermark(ctx, out);
            return;
        }
        let new_epoch = image.leader_epoch > self.leader_epoch;
        let same_leader = image.leader == self.leader;
        self.partition_epoch = image.partition_epoch;
        self.leader_epoch = image.leader_epoch;
        self.leader = image.leader;
        if image.leader == ctx.node {
            self.lead(ctx, image, new_epoch, out);
        } else if image.leader != NodeId::NONE && image.replicas.contains(&ctx.node) {
            self.follow(ctx, new_epoch, same_leader, out);
        } else {
            self.idle(out);
        }
    }

    /// Makes the replica idle, because this broker no longer hosts the partition.
    pub fn stop(&mut self, out: &mut Effects) {
        self.leader = NodeId::NONE;
        self.idle(out);
    }

    fn lead(
        &mut self,
        ctx: &Context<'_>,
        image: &PartitionImage,
        new_epoch: bool,
        out: &mut Effects,
    ) {
        if let Role::Leader(leader) = &mut self.role
            && !new_epoch
        {
            leader.settle(Arc::clone(&image.isr));
            self.update_followers(ctx);
        } else {
            assert!(new_epoch, "a leader change requires a new leader epoch");
            let start = self.log.end_offset();
            // KIP-101: record the new epoch immediately, so that followers with extra records from
            // older epochs can find where to truncate.
            self.log.assign_epoch(self.leader_epoch, out);
            let isr = Arc::clone(&image.isr);
            let leader = Leader::new(ctx, start, isr, &self.replicas);
            self.role = Role::Leader(leader);
            self.changes.role = true;
            let partition = self.id;
            let leader_epoch = self.leader_epoch;
            out.note(Event::LeaderStarted { partition, leader_epoch, start });
            // Redpanda #5090: records are not committed just because a new leader has them. The
            // defect ignores this.
            if ctx.defects.has(Defect::LeaderServesBeforeBarrier) {
                self.set_high_watermark(start, out);
            }
        }
        self.note_isr(out);
        self.advance_high_watermark(ctx, out);
    }

    fn follow(&mut self, ctx: &Context<'_>, new_epoch: bool, same_leader: bool, out: &mut Effects) {
        if !new_epoch && matches!(self.role, Role::Follower(_)) {
            return;
        }
        self.role = Role::Follower(Follower::new(ctx.defects, same_leader));
        self.changes.role = true;
        out.note(Event::FollowerStarted {
            partition: self.id,
            leader_epoch: self.leader_epoch,
            leader: self.leader,
        });
        // KIP-101: a follower must not truncate to its high watermark, which may be stale. The
        // leader reports where the logs diverge. The defect ignores this.
        if ctx.defects.has(Defect::TruncateToHw) {
            self.truncate(self.high_watermark, out);
        }
    }

    fn idle(&mut self, out: &mut Effects) {
        if matches!(self.role, Role::Idle) {
            return;
        }
        self.role = Role::Idle;
        self.changes.role = true;
        out.note(Event::ReplicaStopped { partition: self.id });
    }

    fn update_followers(&mut self, ctx: &Context<'_>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.update_followers(ctx, &self.replicas);
        }
    }
}
