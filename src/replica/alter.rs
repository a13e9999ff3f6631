//! ISR changes: the leader proposes them with AlterPartition, and the controller decides (KIP-497).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{BrokerEpoch, NodeId};
use crate::machine::Effects;
use crate::message::partition::{AlterPartition, AlteredPartition, LeaderRecovery};
use crate::replica::isr::Verdict;
use crate::replica::{Context, Replica, Role};

impl Replica {
    /// Returns the proposal to send to the controller now, if any, and marks it as in flight.
    /// Exactly one call of [`Self::isr_answer`] must follow.
    pub fn isr_proposal(&mut self, ctx: &Context<'_>) -> Option<AlterPartition> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.isr_mut().take_ready(ctx.now.mono, ctx.config.request_timeout)
    }

    /// Handles the result of a proposal: the controller's response for this partition, or the error
    /// of the whole request. `NETWORK_EXCEPTION` and `REQUEST_TIMED_OUT` mean that no response
    /// arrived. Does nothing if newer metadata has already resolved the proposal.
    pub fn isr_answer(
        &mut self,
        ctx: &Context<'_>,
        sent: &AlterPartition,
        response: Result<&AlteredPartition, ErrorCode>,
        out: &mut Effects,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        if !leader.isr().is_pending_proposal(sent) {
            return;
        }
        let now = ctx.now.mono;
        let altered = match response {
            Ok(altered) => altered,
            Err(ErrorCode::NetworkException | ErrorCode::RequestTimedOut) => {
                leader.isr_mut().on_no_response(now);
                return;
            }
            Err(_) => {
                leader.isr_mut().retry(now);
                return;
            }
        };
        match Verdict::of(altered.error) {
            Verdict::Applied => self.on_isr_altered(ctx, altered, out),
            Verdict::RollBack => {
                let joins = leader.isr().pending().is_some_and(|pending| pending.joins.is_some());
                if leader.isr_mut().roll_back() {
                    if joins {
                        out.note(Event::Sometimes(CoveragePoint::IsrExpandRolledBack));
                    }
                    self.note_isr(out);
                    self.advance_high_watermark(ctx, out);
                } else {
                    leader.isr_mut().retry(now);
                }
            }
            Verdict::AwaitMetadata => leader.isr_mut().await_metadata(),
            Verdict::Retry => leader.isr_mut().retry(now),
        }
    }

    /// Applies the ISR from the controller's response to an accepted proposal.
    fn on_isr_altered(&mut self, ctx: &Context<'_>, altered: &AlteredPartition, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        let current = altered.leader_epoch == self.leader_epoch
            && altered.partition_epoch >= self.partition_epoch;
        if !current {
            // The metadata has a newer ISR than this response.
            leader.isr_mut().await_metadata();
            return;
        }
        self.partition_epoch = altered.partition_epoch;
        leader.settle(altered.isr.as_slice().into());
        self.note_isr(out);
        self.advance_high_watermark(ctx, out);
    }

    /// Proposes to add a follower to the ISR if it is eligible and has caught up.
    pub(super) fn maybe_expand(&mut self, ctx: &Context<'_>, node: NodeId, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.isr().pending().is_some() || leader.isr().committed().contains(&node) {
            return;
        }
        let Some(remote) = leader.follower(node) else { return };
        if !leader.is_in_sync(ctx, remote, self.high_watermark) || !leader.is_eligible(ctx, remote)
        {
            return;
        }
        let members: Vec<NodeId> = leader.isr().committed().iter().copied().chain([node]).collect();
        self.propose(ctx, &members, Some(node), out);
    }

    /// Proposes to remove lagging followers from the ISR.
    pub(super) fn maybe_shrink(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.isr().pending().is_some() {
            return;
        }
        let out_of_sync = leader.out_of_sync(ctx, self.log.end_offset());
        if out_of_sync.is_empty() {
            return;
        }
        let mut members = leader.isr().committed().to_vec();
        members.retain(|node| !out_of_sync.contains(node));
        self.propose(ctx, &members, None, out);
    }

    fn propose(
        &mut self,
        ctx: &Context<'_>,
        members: &[NodeId],
        joins: Option<NodeId>,
        out: &mut Effects,
    ) {
        let Role::Leader(leader) = &mut self.role else { return };
        let broker_epoch = |node: NodeId| {
            // KIP-903: include the broker epoch from the follower's fetch, for the controller to
            // check. The defect ignores this.
            if ctx.defects.has(Defect::IsrRejoinStaleBrokerEpoch) {
                BrokerEpoch::NONE
            } else if node == ctx.node {
                ctx.broker_epoch
            } else {
                let seen = leader.follower(node).and_then(|remote| remote.broker_epoch);
                seen.unwrap_or(BrokerEpoch::NONE)
            }
        };
        let proposal = AlterPartition {
            partition: self.id,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            new_isr: members.iter().map(|node| (*node, broker_epoch(*node))).collect(),
            // KIP-704: the leader proposes an ISR only once it has recovered.
            recovery: LeaderRecovery::Recovered,
        };
        leader.isr_mut().propose(proposal, joins);
        self.changes.proposal = true;
        self.note_isr(out);
    }

    /// Emits the current ISR as an event for the invariant checks.
    pub(super) fn note_isr(&self, out: &mut Effects) {
        if let Some(view) = self.isr_view() {
            out.note(Event::Isr { partition: self.id, view: Arc::new(view) });
        }
    }
}
