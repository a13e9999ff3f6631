//! One replica of a partition: its log, and the broker's role for the partition.
//!
//! The cluster metadata ([`Replica::apply`]) makes a [`Replica`] a leader, a follower or idle. A
//! leader appends records, serves reads and advances the high watermark as followers fetch
//! (`leader`, `serve`). It also proposes ISR changes to the controller (`isr`, `alter`). A follower
//! fetches from the leader and truncates its log where the two diverge (`follower`). The broker
//! holds delayed requests, and [`Replica::take_changes`] reports when to check them again.
//!
//! Only the controller assigns leader epochs and partition epochs.

mod alter;
mod context;
mod follower;
mod isr;
mod leader;
mod remote;
mod role;
mod serve;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;

pub use context::{Budget, Changes, Context, Fetched, Reader};

use crate::config::TopicConfig;
use crate::event::{Event, IsrView};
use crate::ids::{LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId};
use crate::log::Log;
use crate::machine::Effects;
use crate::replica::follower::Follower;
use crate::replica::leader::Leader;
use crate::time::{Instant, earliest};

/// A partition's replica on this broker.
#[derive(Clone, Debug)]
pub struct Replica {
    id: PartitionId,
    log: Log,
    /// This broker's view of the high watermark.
    high_watermark: Offset,
    /// The assigned replicas, in assignment order.
    replicas: Arc<[NodeId]>,
    /// [`NodeId::NONE`] if there is no leader.
    leader: NodeId,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    role: Role,
    changes: Changes,
}

/// The replica's role according to the latest metadata.
#[derive(Clone, Debug)]
enum Role {
    /// The partition has no leader, or is not assigned to this broker. The replica neither serves
    /// nor fetches.
    Idle,
    Leader(Leader),
    Follower(Follower),
}

impl Replica {
    /// Creates a replica for a partition that is new on this broker.
    #[must_use]
    pub fn new(id: PartitionId, log: Log) -> Self {
        Replica::recover(id, log, None)
    }

    /// Creates a replica from a recovered log and its checkpointed high watermark. The checkpoint
    /// may be missing or stale, so it is only a lower bound of what is committed (KIP-101).
    #[must_use]
    pub fn recover(id: PartitionId, log: Log, high_watermark: Option<Offset>) -> Self {
        let start = log.start_offset();
        let end = log.end_offset();
        Replica {
            id,
            high_watermark: high_watermark.unwrap_or(start).clamp(start, end),
            log,
            replicas: Arc::new([]),
            leader: NodeId::NONE,
            leader_epoch: LeaderEpoch::NONE,
            partition_epoch: PartitionEpoch(-1),
            role: Role::Idle,
            changes: Changes::NONE,
        }
    }

    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.id
    }

    #[must_use]
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the log for flushes, checkpoints and compaction. Appends, truncations and trims must
    /// go through the replica.
    pub fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    #[must_use]
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the leader if this replica is a follower.
    #[must_use]
    pub fn follows(&self) -> Option<NodeId> {
        matches!(self.role, Role::Follower(_)).then_some(self.leader)
    }

    /// Returns the leader according to the applied metadata, or [`NodeId::NONE`].
    #[must_use]
    pub fn leader(&self) -> NodeId {
        self.leader
    }

    /// Returns the current leader and its epoch, for use in responses (KIP-951).
    #[must_use]
    pub fn current_leader(&self) -> Option<(NodeId, LeaderEpoch)> {
        (self.leader != NodeId::NONE).then_some((self.leader, self.leader_epoch))
    }

    #[must_use]
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    #[must_use]
    pub fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// The assigned replicas, in assignment order.
    #[must_use]
    pub fn replicas(&self) -> &Arc<[NodeId]> {
        &self.replicas
    }

    /// This broker's view of the high watermark.
    #[must_use]
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the last stable offset (LSO), below which `read_committed` consumers may read.
    #[must_use]
    pub fn last_stable_offset(&self) -> Offset {
        // An open transaction may have started in deleted records, below the log start offset.
        self.log.last_stable_offset(self.high_watermark).max(self.log.start_offset())
    }

    /// Returns the leader epoch start offset (LESO) if this broker is the leader.
    #[must_use]
    pub fn epoch_start(&self) -> Option<Offset> {
        match &self.role {
            Role::Leader(leader) => Some(leader.start()),
            Role::Idle | Role::Follower(_) => None,
        }
    }

    /// Returns the ISR if this broker is the leader.
    #[must_use]
    pub fn isr_view(&self) -> Option<IsrView> {
        let Role::Leader(leader) = &self.role else { return None };
        Some(IsrView {
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            committed: Arc::clone(leader.isr().committed()),
            maximal: leader.isr().maximal(),
        })
    }

    /// Returns and clears the changes since the last call.
    pub fn take_changes(&mut self) -> Changes {
        core::mem::take(&mut self.changes)
    }

    /// Replaces the topic settings. They apply from the next append, fetch or tick.
    pub fn update_config(&mut self, topic: Arc<TopicConfig>) {
        self.log.set_topic_config(topic);
    }

    /// Returns when to call [`Self::tick`] and [`Self::fetch_request`] again.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        match &self.role {
            Role::Idle => None,
            Role::Leader(leader) => earliest([Some(leader.check_at()), leader.isr().rests_until()]),
            Role::Follower(follower) => follower.delayed_until(),
        }
    }

    /// Checks for lagging followers and ends expired backoffs. Call it at [`Self::deadline`].
    pub fn tick(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        match &mut self.role {
            Role::Idle => {}
            Role::Leader(_) => self.check_followers(ctx, out),
            Role::Follower(follower) => self.changes.fetch |= follower.resume(ctx.now.mono),
        }
    }

    /// Returns `min.insync.replicas`, capped at the replication factor (KIP-966).
    fn min_isr(&self) -> usize {
        let configured = self.log.config().topic.min_insync_replicas;
        usize::try_from(configured).unwrap_or(usize::MAX).min(self.replicas.len())
    }

    /// Sets the high watermark, and emits an event if it changed.
    fn set_high_watermark(&mut self, to: Offset, out: &mut Effects) {
        let to = to.clamp(self.log.start_offset(), self.log.end_offset());
        if to == self.high_watermark {
            return;
        }
        self.high_watermark = to;
        self.log.high_watermark_moved(to);
        self.changes.high_watermark = true;
        out.note(Event::HighWatermark {
            partition: self.id,
            leader_epoch: self.leader_epoch,
            offset: to,
            leads: self.leads(),
        });
    }

    /// Checks the replica's invariants.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn check(&self) {
        self.log.check();
        let start = self.log.start_offset();
        let end = self.log.end_offset();
        assert!(start <= self.high_watermark, "the high watermark is below the log start offset");
        assert!(self.high_watermark <= end, "the high watermark is above the LEO");
        assert!(
            self.last_stable_offset() <= self.high_watermark,
            "the LSO is above the high watermark"
        );
        match &self.role {
            Role::Idle => {}
            Role::Leader(leader) => {
                assert!(
                    self.log.last_epoch() == self.leader_epoch,
                    "the log lacks the leader's epoch"
                );
                leader.check(end);
            }
            Role::Follower(_) => {
                assert!(self.leader != NodeId::NONE, "a follower must have a leader")
            }
        }
    }
}
