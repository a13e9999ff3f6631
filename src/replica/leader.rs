//! The leader role: appends, the high watermark and follower lag.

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

/// The state of a leader.
#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// The LEO when this leader epoch began (LESO).
    start: Offset,
    isr: Isr,
    /// The other replicas, in assignment order.
    followers: Vec<Remote>,
    /// When to next check for lagging followers.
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

    /// Applies the controller's ISR, which resolves any pending proposal.
    pub fn settle(&mut self, isr: Arc<[NodeId]>) {
        self.isr.settle(isr);
    }

    /// Applies a new replica assignment, keeping the state of the remaining followers.
    pub fn update_followers(&mut self, ctx: &Context<'_>, replicas: &[NodeId]) {
        let others = replicas.iter().filter(|node| **node != ctx.node);
        let known = |node: &NodeId| self.followers.iter().find(|remote| remote.node == *node);
        let followers = others.map(|node| {
            let in_isr = self.isr.committed().contains(node);
            known(node).cloned().unwrap_or_else(|| Remote::new(*node, in_isr, ctx.now.mono))
        });
        self.followers = followers.collect();
    }

    /// Returns whether the metadata allows a replica to be in the ISR.
    pub fn is_eligible(&self, ctx: &Context<'_>, remote: &Remote) -> bool {
        let Some(broker) = ctx.image.brokers.get(&remote.node) else { return false };
        // KIP-841: the controller does not elect a broker that is not active, so it must not count
        // as in sync. The defect ignores this.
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

    /// Returns whether a follower has caught up enough to join the ISR.
    pub fn is_in_sync(&self, ctx: &Context<'_>, remote: &Remote, high_watermark: Offset) -> bool {
        // KIP-966: any member of the ISR can be elected, so it must have all committed records. The
        // defect ignores this.
        if ctx.defects.has(Defect::IsrJoinBelowHw) {
            return true;
        }
        // KAFKA-7128: a new leader's high watermark may be stale, but all previously committed
        // records are below its epoch start offset.
        let from_start = ctx.defects.has(Defect::IsrJoinNoLeso) || remote.end >= self.start;
        remote.end >= high_watermark && from_start
    }

    /// Returns the lowest log end offset among the leader (`end`), the maximal ISR and the
    /// followers that are about to join it. The latter count because the high watermark could
    /// otherwise stay ahead of them forever (KAFKA-7128).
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
        // KIP-497: a replica that the controller may have added counts before the response arrives.
        // The defect ignores this.
        if ctx.defects.has(Defect::HwCommittedIsrOnExpand) {
            return self.isr.committed().contains(&remote.node);
        }
        self.isr.may_contain(remote.node, ctx.defects)
            || (remote.is_caught_up(end, ctx.now.mono, ctx.config.replica_lag_time_max)
                && self.is_eligible(ctx, remote))
    }

    /// Returns the lagging members of the ISR.
    pub fn out_of_sync(&self, ctx: &Context<'_>, end: Offset) -> Vec<NodeId> {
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
        assert!(self.start <= end, "the LEO is below the leader epoch start offset");
        self.isr.check();
    }
}

impl Replica {
    /// Appends a producer's batch.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`, `NOT_ENOUGH_REPLICAS`, and the errors of
    /// [`crate::log::Log::append_as_leader`]. Nothing is appended.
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

    /// Appends a batch from a coordinator on this broker, as with `acks=all`.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`, `NOT_ENOUGH_REPLICAS`, `INVALID_PRODUCER_EPOCH` or
    /// `KAFKA_STORAGE_ERROR`. Nothing is appended.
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
        // KIP-98: transactional offset commits are fenced like records. A deposed coordinator may
        // have verified them after the marker was written, and no further marker would follow.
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

    /// Appends a transaction marker, as with `acks=all`. Also returns the marker's bytes.
    ///
    /// # Errors
    /// The errors of [`Self::append_own`] and [`crate::log::Log::append_control`].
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

    /// Returns the result of an `acks=all` produce whose records end below `required`, or `None` if
    /// it must keep waiting.
    #[must_use]
    pub fn acked(&self, ctx: &Context<'_>, required: Offset) -> Option<Result<(), ErrorCode>> {
        let Role::Leader(leader) = &self.role else {
            return Some(Err(ErrorCode::NotLeaderOrFollower));
        };
        // KIP-966: below `min.insync.replicas` the high watermark does not advance. Only the defect
        // acknowledges with any ISR size.
        if ctx.defects.has(Defect::MinIsrOne) {
            let replicated = leader.replicated(ctx, self.log.end_offset());
            return (replicated >= required).then_some(Ok(()));
        }
        if self.high_watermark < required {
            return None;
        }
        // The ISR may have shrunk since the append.
        if leader.isr.maximal_len() < self.acks_min_isr(ctx) {
            return Some(Err(ErrorCode::NotEnoughReplicasAfterAppend));
        }
        Some(Ok(()))
    }

    /// Returns the minimum ISR size for `acks=all`.
    fn acks_min_isr(&self, ctx: &Context<'_>) -> usize {
        // With an ISR of one, a single crash loses acknowledged records (found by Jepsen). The
        // defect ignores this.
        if ctx.defects.has(Defect::MinIsrOne) { 1 } else { self.min_isr() }
    }

    /// Advances the high watermark to the offset returned by `Leader::replicated`.
    pub(super) fn advance_high_watermark(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        // Fast path: on most fetches, everything is already committed.
        if self.high_watermark == self.log.end_offset() {
            return;
        }
        // KIP-966: below min.insync.replicas nothing may be committed, or an eligible leader
        // replica could lack it (KAFKA-15583).
        let enough = leader.isr.committed().len() >= self.min_isr();
        if !enough && !ctx.defects.has(Defect::HwBelowMinIsr) {
            return;
        }
        // The controller computes the eligible leader replicas from its own `min.insync.replicas`.
        // Metadata arrives in order, so a leader that got this ISR from the metadata has the same
        // value. An AlterPartition response may arrive before that metadata.
        let image_epoch = ctx.image.partition(self.id).map(|image| image.partition_epoch);
        if ctx.config.replica_commit_awaits_metadata && image_epoch < Some(self.partition_epoch) {
            return;
        }
        let replicated = leader.replicated(ctx, self.log.end_offset());
        if replicated > self.high_watermark {
            self.set_high_watermark(replicated, out);
        }
    }

    /// Records the follower's LEO from a fetch, and advances the high watermark.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER` if the fetch comes from an earlier incarnation of the follower
    /// (KIP-903).
    pub(super) fn record_fetch(
        &mut self,
        ctx: &Context<'_>,
        node: NodeId,
        broker_epoch: BrokerEpoch,
        fetch: &FetchPartition,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        let end = self.log.end_offset();
        let Role::Leader(leader) = &mut self.role else {
            return Err(ErrorCode::NotLeaderOrFollower);
        };
        let known = leader.followers.iter_mut().find(|remote| remote.node == node);
        let remote = known.expect("the follower is an assigned replica");
        let registered = ctx.image.brokers.get(&node).map(|broker| broker.epoch);
        let newest = registered.max(remote.broker_epoch);
        if broker_epoch != BrokerEpoch::NONE && newest.is_some_and(|epoch| epoch > broker_epoch) {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        // A delayed fetch rewinds the follower, so its session must fetch the partition again.
        if remote.log_start != fetch.log_start_offset || remote.end > fetch.fetch_offset {
            self.changes.start_offset = true;
        }
        let now = ctx.now.mono;
        let log_start = fetch.log_start_offset;
        remote.fetched(now, fetch.fetch_offset, log_start, end, broker_epoch);
        self.maybe_expand(ctx, node, out);
        self.advance_high_watermark(ctx, out);
        Ok(())
    }

    /// Records that a follower had the whole log at `at`, when its session skipped the partition.
    pub(crate) fn record_skipped_fetch(
        &mut self,
        node: NodeId,
        fetch: &FetchPartition,
        at: Instant,
    ) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(remote) = leader.followers.iter_mut().find(|remote| remote.node == node)
            && let Some(broker_epoch) = remote.broker_epoch
            && (self.leader_epoch, remote.end) == (fetch.current_leader_epoch, fetch.fetch_offset)
            && remote.last_fetch < Some(at)
        {
            remote.fetched(at, remote.end, remote.log_start, remote.end, broker_epoch);
        }
    }

    /// Ends an expired proposal backoff, and periodically checks for lagging followers.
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
        // The high watermark may no longer have to wait for a slow follower.
        self.advance_high_watermark(ctx, out);
    }
}
