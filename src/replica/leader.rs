//! The leader's side: appends, the high watermark, and followers that keep up or fall behind.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::log::{Appended, Marker};
use crate::machine::Effects;
use crate::message::fetch::FetchPartition;
use crate::message::produce::Acks;
use crate::record::BatchHeader;
use crate::replica::isr::Isr;
use crate::replica::remote::Remote;
use crate::replica::{Context, Replica, Role};
use crate::time::Instant;

/// What a replica knows while it leads.
#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// The LEO when this leader epoch began (LESO).
    start: Offset,
    isr: Isr,
    /// The other replicas, in assignment order.
    followers: Vec<Remote>,
    /// When to look for followers that have fallen behind.
    check_at: Instant,
}

impl Leader {
    pub fn new(ctx: &Context<'_>, start: Offset, isr: Arc<[NodeId]>, replicas: &[NodeId]) -> Self {
        let check_at = ctx.now.mono + ctx.config.replica_lag_time_max / 2;
        let isr = Isr::new(isr);
        let mut leader = Leader { start, isr, followers: Vec::new(), check_at };
        leader.update_followers(ctx, replicas);
        leader
    }

    pub fn start(&self) -> Offset {
        self.start
    }

    pub fn isr(&self) -> &Isr {
        &self.isr
    }

    pub fn isr_mut(&mut self) -> &mut Isr {
        &mut self.isr
    }

    pub fn check_at(&self) -> Instant {
        self.check_at
    }

    pub fn followers(&self) -> &[Remote] {
        &self.followers
    }

    /// Takes over the controller's ISR, which settles a pending proposal.
    pub fn settle(&mut self, isr: Arc<[NodeId]>) {
        self.isr.settle(isr);
    }

    /// Takes over a new assignment. What is known about remaining followers stays.
    pub fn update_followers(&mut self, ctx: &Context<'_>, replicas: &[NodeId]) {
        let others = replicas.iter().filter(|node| **node != ctx.node);
        let known = |node: &NodeId| self.followers.iter().find(|remote| remote.node == *node);
        let followers = others.map(|node| {
            let in_isr = self.isr.committed().contains(node);
            known(node).cloned().unwrap_or_else(|| Remote::new(*node, in_isr, ctx.now.mono))
        });
        self.followers = followers.collect();
    }

    /// Whether the metadata allows a replica in the ISR.
    pub fn is_eligible(&self, ctx: &Context<'_>, remote: &Remote) -> bool {
        let Some(broker) = ctx.image.brokers.get(&remote.node) else { return false };
        // KIP-841: the controller does not elect a broker that is not active, so it must not count
        // as in sync.
        let serves = if ctx.defects.has(Defect::IsrRejoinFenced) {
            true
        } else {
            !broker.fenced && !broker.in_controlled_shutdown
        };
        // KIP-903: a restarted broker may have lost records that its earlier incarnation had
        // fetched.
        let same_incarnation = remote
            .broker_epoch
            .is_some_and(|epoch| epoch == BrokerEpoch::NONE || epoch == broker.epoch);
        serves && same_incarnation
    }

    /// Whether a follower has caught up enough to join the ISR.
    pub fn is_in_sync(&self, ctx: &Context<'_>, remote: &Remote, high_watermark: Offset) -> bool {
        // KIP-966: any member of the ISR can be elected, so it must have all committed records.
        if ctx.defects.has(Defect::IsrJoinBelowHw) {
            return true;
        }
        // KAFKA-7128: a new leader's own high watermark may be stale, but everything committed lies
        // below the offset at which it began.
        let from_start = ctx.defects.has(Defect::IsrJoinNoLeso) || remote.end >= self.start;
        remote.end >= high_watermark && from_start
    }

    /// The offset up to which every counted replica has the log, which ends at `end` here. The
    /// possible members of the ISR count, and followers that are about to join: otherwise the high
    /// watermark could stay ahead of them for ever (KAFKA-7128).
    fn replicated(&self, ctx: &Context<'_>, end: Offset) -> Offset {
        let mut replicated = end;
        for remote in &self.followers {
            if remote.end < replicated && self.counts(ctx, remote, end) {
                replicated = remote.end;
            }
        }
        replicated
    }

    fn counts(&self, ctx: &Context<'_>, remote: &Remote, end: Offset) -> bool {
        // KIP-497: a member that the controller may have let in counts before its answer comes.
        if ctx.defects.has(Defect::HwCommittedIsrOnExpand) {
            return self.isr.committed().contains(&remote.node);
        }
        self.isr.may_contain(remote.node, ctx.defects)
            || (remote.is_caught_up(end, ctx.now.mono, ctx.config.replica_lag_time_max)
                && self.is_eligible(ctx, remote))
    }

    /// The members of the ISR that have not kept up.
    pub fn laggards(&self, ctx: &Context<'_>, end: Offset) -> Vec<NodeId> {
        let max_lag = ctx.config.replica_lag_time_max;
        let behind = |remote: &&Remote| {
            self.isr.committed().contains(&remote.node)
                && !remote.is_caught_up(end, ctx.now.mono, max_lag)
        };
        self.followers.iter().filter(behind).map(|remote| remote.node).collect()
    }

    pub fn follower(&self, node: NodeId) -> Option<&Remote> {
        self.followers.iter().find(|remote| remote.node == node)
    }

    pub fn check(&self, end: Offset) {
        assert!(self.start <= end, "a leader's log never ends below where it began to lead");
        self.isr.check();
    }
}

impl Replica {
    /// Appends a producer's batch.
    ///
    /// # Errors
    /// The error for the producer; nothing was appended. `NOT_LEADER_OR_FOLLOWER`,
    /// `NOT_ENOUGH_REPLICAS`, and those of [`crate::log::Log::append_as_leader`].
    pub fn append(
        &mut self,
        ctx: &Context<'_>,
        acks: Acks,
        batch: &Bytes,
        out: &mut Effects,
    ) -> Result<Appended, ErrorCode> {
        let Role::Leader(leader) = &self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        let enough = leader.isr.committed().len() >= self.acks_min_isr(ctx);
        if acks == Acks::All && !enough {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        let appended = self.log.append_as_leader(ctx.now, self.leader_epoch, batch, out)?;
        if !appended.duplicate {
            self.changes.end_offset = true;
            self.advance_high_watermark(ctx, out);
        }
        Ok(appended)
    }

    /// Appends a batch of this broker's own coordinator, as with acks=all.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`, `NOT_ENOUGH_REPLICAS`, `INVALID_PRODUCER_EPOCH` or
    /// `KAFKA_STORAGE_ERROR`; nothing was appended then.
    pub fn append_own(
        &mut self,
        ctx: &Context<'_>,
        batch: &Bytes,
        out: &mut Effects,
    ) -> Result<Appended, ErrorCode> {
        let Role::Leader(leader) = &self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        if leader.isr.committed().len() < self.acks_min_isr(ctx) {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        // KIP-98: a transaction's offsets are fenced like its records. A coordinator that was
        // replaced may have agreed to them after the marker, and no other one would follow.
        if let Ok(header) = BatchHeader::parse(batch)
            && let Some(producer) = self.log.producers().get(header.producer_id)
            && header.producer_epoch < producer.epoch
        {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        let appended = self.log.append_own(self.leader_epoch, batch, out)?;
        self.changes.end_offset = true;
        self.advance_high_watermark(ctx, out);
        Ok(appended)
    }

    /// Appends the marker that ends a producer's transaction, as with acks=all. Also gives its
    /// bytes.
    ///
    /// # Errors
    /// As [`Self::append_own`], and those of [`crate::log::Log::append_control`].
    pub fn append_marker(
        &mut self,
        ctx: &Context<'_>,
        marker: Marker,
        out: &mut Effects,
    ) -> Result<(Appended, Bytes), ErrorCode> {
        let Role::Leader(leader) = &self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        if leader.isr.committed().len() < self.acks_min_isr(ctx) {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        let (appended, batch) = self.log.append_control(ctx.now, self.leader_epoch, marker, out)?;
        if !appended.duplicate {
            self.changes.end_offset = true;
            self.advance_high_watermark(ctx, out);
        }
        Ok((appended, batch))
    }

    /// The outcome of a produce request with acks=all whose records end below `required`; none if
    /// it still waits.
    #[must_use]
    pub fn acked(&self, ctx: &Context<'_>, required: Offset) -> Option<Result<(), ErrorCode>> {
        let Role::Leader(leader) = &self.role else {
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        };
        // KIP-966: below min.insync.replicas the high watermark stands still. Only the defect
        // accepts any ISR.
        if ctx.defects.has(Defect::MinIsrOne) {
            let replicated = leader.replicated(ctx, self.log.end_offset());
            return (replicated >= required).then_some(Ok(()));
        }
        if self.high_watermark < required {
            return None;
        }
        // The ISR may be too small by now.
        if leader.isr.maximal_len() < self.acks_min_isr(ctx) {
            return Some(Err(ErrorCode::NotEnoughReplicasAfterAppend));
        }
        Some(Ok(()))
    }

    /// The smallest ISR with which acks=all succeeds.
    fn acks_min_isr(&self, ctx: &Context<'_>) -> usize {
        // With an ISR of one, a single crash loses acknowledged records (found by Jepsen).
        if ctx.defects.has(Defect::MinIsrOne) { 1 } else { self.min_isr() }
    }

    /// Raises the high watermark to the offset that all counted replicas have reached.
    pub(super) fn advance_high_watermark(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        // Most fetches find everything committed.
        if self.high_watermark == self.log.end_offset() {
            return;
        }
        // KIP-966: below min.insync.replicas nothing may be committed, or an eligible leader
        // replica could lack it (KAFKA-15583).
        let enough = leader.isr.committed().len() >= self.min_isr();
        if !enough && !ctx.defects.has(Defect::HwBelowMinIsr) {
            return;
        }
        // The controller decides which replicas stay eligible by the min.insync.replicas that it
        // knows. Metadata comes in order, so a leader that has this ISR from the metadata knows the
        // same minimum. The answer to an AlterPartition may come earlier than that.
        let heard = ctx.image.partition(self.id).map(|image| image.partition_epoch);
        if ctx.config.replica_commit_awaits_metadata && heard < Some(self.partition_epoch) {
            return;
        }
        let replicated = leader.replicated(ctx, self.log.end_offset());
        if replicated > self.high_watermark {
            self.set_high_watermark(replicated, out);
        }
    }

    /// Takes note of the follower's LEO in a fetch, and raises the high watermark.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if the fetch comes from an earlier incarnation of the follower
    /// (KIP-903).
    pub(super) fn record_fetch(
        &mut self,
        ctx: &Context<'_>,
        (node, broker_epoch): (NodeId, BrokerEpoch),
        ask: &FetchPartition,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        let end = self.log.end_offset();
        let Role::Leader(leader) = &mut self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        let known = leader.followers.iter_mut().find(|remote| remote.node == node);
        let remote = known.expect("only assigned followers get here");
        let registered = ctx.image.brokers.get(&node).map(|broker| broker.epoch);
        let newest = registered.max(remote.broker_epoch);
        if broker_epoch != BrokerEpoch::NONE && newest.is_some_and(|epoch| epoch > broker_epoch) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        if remote.log_start != ask.log_start_offset {
            self.changes.start_offset = true;
        }
        let (now, log_start) = (ctx.now.mono, ask.log_start_offset);
        remote.fetched(now, ask.fetch_offset, log_start, end, broker_epoch);
        self.maybe_expand(ctx, node, out);
        self.advance_high_watermark(ctx, out);
        Ok(())
    }

    /// Looks for followers that have fallen behind.
    pub(super) fn check_followers(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.isr.wake(ctx.now.mono) {
            self.changes.proposal = true;
        }
        if leader.check_at > ctx.now.mono {
            return;
        }
        leader.check_at = ctx.now.mono + ctx.config.replica_lag_time_max / 2;
        self.maybe_shrink(ctx, out);
        // The high watermark need not wait for a slow follower any more.
        self.advance_high_watermark(ctx, out);
    }
}
