//! The leader's view of the ISR: the one that the controller has committed, and at most one
//! proposed change (KIP-497).

use alloc::sync::Arc;

use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::ids::NodeId;
use crate::message::partition::AlterPartition;
use crate::time::{Duration, Instant};

/// How long to wait before a proposal is sent again.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The ISR with at most one pending change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Isr {
    committed: Arc<[NodeId]>,
    pending: Option<Pending>,
}

/// A proposed ISR change that is not yet resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pending {
    pub proposal: AlterPartition,
    /// The replica that would join, or `None` if the ISR would shrink.
    pub joins: Option<NodeId>,
    stage: Stage,
    /// When the last request with this proposal failed without a response. Set while that request
    /// may still reach the controller after the most recent one.
    lost_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// To be sent.
    Ready,
    /// Waiting to be retried at this time.
    RestsUntil(Instant),
    /// Sent and awaiting a response.
    InFlight,
    /// The controller has a newer state. A metadata update will resolve the proposal.
    AwaitsMetadata,
}

/// The action to take after the response to a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Applied,
    /// The controller definitely did not apply the proposal, and nothing else changed.
    RollBack,
    /// The proposal stays pending until newer metadata arrives.
    AwaitMetadata,
    Retry,
}

impl Verdict {
    /// Classifies the controller's error code for the partition.
    pub fn of(error: ErrorCode) -> Self {
        if error.is_ok() {
            return Verdict::Applied;
        }
        // These errors mean that the partition epoch was current and the controller rejected the
        // change.
        if matches!(error, ErrorCode::OperationNotAttempted | ErrorCode::IneligibleReplica) {
            return Verdict::RollBack;
        }
        if matches!(
            error,
            ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId
                | ErrorCode::FencedLeaderEpoch
                | ErrorCode::InvalidUpdateVersion
                | ErrorCode::InvalidRequest
                | ErrorCode::NewLeaderElected
        ) {
            return Verdict::AwaitMetadata;
        }
        Verdict::Retry
    }
}

impl Isr {
    pub fn new(committed: Arc<[NodeId]>) -> Self {
        Isr { committed, pending: None }
    }

    /// Returns the ISR that the controller has committed.
    pub fn committed(&self) -> &Arc<[NodeId]> {
        &self.committed
    }

    pub fn pending(&self) -> Option<&Pending> {
        self.pending.as_ref()
    }

    /// Applies a new committed ISR and drops the pending change.
    pub fn settle(&mut self, committed: Arc<[NodeId]>) {
        self.committed = committed;
        self.pending = None;
    }

    pub fn propose(&mut self, proposal: AlterPartition, joins: Option<NodeId>) {
        assert!(self.pending.is_none(), "an ISR change is already pending");
        self.pending = Some(Pending { proposal, joins, stage: Stage::Ready, lost_at: None });
    }

    /// Returns whether a replica is in the maximal ISR: the committed members plus any proposed
    /// addition. A proposed removal takes effect only when the controller has committed it
    /// (KIP-497).
    pub fn may_contain(&self, node: NodeId, defects: Defects) -> bool {
        if let Some(pending) = &self.pending {
            if pending.joins == Some(node) {
                return true;
            }
            // KAFKA-13091: a removal that is only proposed must not count yet. The defect ignores
            // this.
            if defects.has(Defect::HwOptimisticShrink) {
                return pending.proposal.new_isr.iter().any(|(member, _)| *member == node);
            }
        }
        self.committed.contains(&node)
    }

    /// Returns the size of the maximal ISR.
    pub fn maximal_len(&self) -> usize {
        self.committed.len() + usize::from(self.joining().is_some())
    }

    /// Returns the maximal ISR: the committed members plus any proposed addition.
    pub fn maximal(&self) -> Arc<[NodeId]> {
        match self.joining() {
            Some(node) => self.committed.iter().copied().chain([node]).collect(),
            None => Arc::clone(&self.committed),
        }
    }

    fn joining(&self) -> Option<NodeId> {
        self.pending.as_ref()?.joins
    }

    /// Returns the proposal if it is due, and marks it as in flight. An earlier request is assumed
    /// to be gone after `request_timeout`.
    pub fn take_ready(
        &mut self,
        now: Instant,
        request_timeout: Duration,
    ) -> Option<AlterPartition> {
        self.wake(now);
        let pending = self.pending.as_mut()?;
        match pending.stage {
            Stage::Ready => {
                pending.stage = Stage::InFlight;
                pending.lost_at.take_if(|at| now.since(*at) > request_timeout);
                Some(pending.proposal.clone())
            }
            Stage::RestsUntil(_) | Stage::InFlight | Stage::AwaitsMetadata => None,
        }
    }

    /// Ends the retry backoff if it has expired. Returns whether it did.
    pub fn wake(&mut self, now: Instant) -> bool {
        let over = self.rests_until().is_some_and(|at| at <= now);
        if over && let Some(pending) = &mut self.pending {
            pending.stage = Stage::Ready;
        }
        over
    }

    /// Returns when the retry backoff ends.
    pub fn rests_until(&self) -> Option<Instant> {
        match self.pending.as_ref()?.stage {
            Stage::RestsUntil(at) => Some(at),
            Stage::Ready | Stage::InFlight | Stage::AwaitsMetadata => None,
        }
    }

    /// Returns whether this proposal is still pending.
    pub fn is_pending_proposal(&self, sent: &AlterPartition) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.proposal == *sent)
    }

    /// Suspends the proposal until newer metadata arrives.
    pub fn await_metadata(&mut self) {
        if let Some(pending) = &mut self.pending {
            pending.stage = Stage::AwaitsMetadata;
        }
    }

    /// Schedules a retry of the proposal.
    pub fn retry(&mut self, now: Instant) {
        if let Some(pending) = &mut self.pending {
            pending.stage = Stage::RestsUntil(now + RETRY_BACKOFF);
        }
    }

    /// Schedules a retry after a request got no response. The controller may have received that
    /// request, or may still receive it.
    pub fn on_no_response(&mut self, now: Instant) {
        if let Some(pending) = &mut self.pending {
            pending.lost_at = Some(now);
        }
        self.retry(now);
    }

    /// Withdraws a rejected proposal. Returns `false` if that is not yet safe.
    ///
    /// An earlier request with the same proposal may still reach the controller and be accepted,
    /// for example after a fenced broker is unfenced. The replica would then join the ISR without
    /// the leader tracking it. A rejection therefore counts only if its request was sent after all
    /// earlier requests were gone. The arrival time of the response proves nothing, because the
    /// response may itself be delayed.
    pub fn roll_back(&mut self) -> bool {
        let Some(pending) = &self.pending else { return false };
        if pending.joins.is_some() && pending.lost_at.is_some() {
            return false;
        }
        self.pending = None;
        true
    }

    pub fn check(&self) {
        let Some(pending) = &self.pending else { return };
        match pending.joins {
            Some(node) => assert!(
                !self.committed.contains(&node),
                "the joining replica is already in the ISR"
            ),
            None => assert!(
                pending.proposal.new_isr.len() < self.committed.len(),
                "a shrink must remove a member"
            ),
        }
    }
}

#[cfg(test)]
mod table;

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::ids::{BrokerEpoch, LeaderEpoch, PartitionEpoch, PartitionId};
    use crate::message::partition::LeaderRecovery;

    pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

    pub(super) fn proposal(isr: &[i32]) -> AlterPartition {
        AlterPartition {
            partition: PartitionId::default(),
            leader_epoch: LeaderEpoch(1),
            partition_epoch: PartitionEpoch(4),
            new_isr: isr.iter().map(|node| (NodeId(*node), BrokerEpoch(9))).collect(),
            recovery: LeaderRecovery::Recovered,
        }
    }

    fn isr(committed: &[i32]) -> Isr {
        Isr::new(committed.iter().copied().map(NodeId).collect())
    }

    fn members(isr: &Isr, defects: Defects) -> Vec<i32> {
        (1..=4).filter(|node| isr.may_contain(NodeId(*node), defects)).collect()
    }

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn the_maximal_isr_includes_leaving_and_joining_replicas() {
        let mut shrinks = isr(&[1, 2, 3]);
        shrinks.propose(proposal(&[1, 2]), None);
        shrinks.check();
        assert_eq!(members(&shrinks, Defects::NONE), [1, 2, 3]);
        assert_eq!(shrinks.maximal_len(), 3);
        let mut grows = isr(&[1, 2]);
        grows.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
        grows.check();
        assert_eq!(members(&grows, Defects::NONE), [1, 2, 3]);
        assert_eq!(*grows.maximal(), [1, 2, 3].map(NodeId));
    }

    #[cfg(feature = "defects")]
    #[test]
    fn hw_optimistic_shrink_drops_a_replica_before_its_removal_is_committed() {
        let mut shrinks = isr(&[1, 2, 3]);
        shrinks.propose(proposal(&[1, 2]), None);
        let defects = Defects::NONE.with(Defect::HwOptimisticShrink);
        assert_eq!(members(&shrinks, defects), [1, 2]);
    }

    #[test]
    fn each_error_code_has_a_verdict() {
        let table = [
            (ErrorCode::None, Verdict::Applied),
            (ErrorCode::OperationNotAttempted, Verdict::RollBack),
            (ErrorCode::IneligibleReplica, Verdict::RollBack),
            (ErrorCode::UnknownTopicOrPartition, Verdict::AwaitMetadata),
            (ErrorCode::UnknownTopicId, Verdict::AwaitMetadata),
            (ErrorCode::FencedLeaderEpoch, Verdict::AwaitMetadata),
            (ErrorCode::InvalidUpdateVersion, Verdict::AwaitMetadata),
            (ErrorCode::InvalidRequest, Verdict::AwaitMetadata),
            (ErrorCode::NewLeaderElected, Verdict::AwaitMetadata),
            (ErrorCode::NotController, Verdict::Retry),
            (ErrorCode::StaleBrokerEpoch, Verdict::Retry),
            (ErrorCode::RequestTimedOut, Verdict::Retry),
            (ErrorCode::UnknownServerError, Verdict::Retry),
        ];
        for (error, verdict) in table {
            assert_eq!(Verdict::of(error), verdict, "{error}");
        }
    }

    #[test]
    fn a_proposal_is_not_resent_while_in_flight() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1]), None);
        assert_eq!(isr.rests_until(), None);
        assert_eq!(isr.take_ready(at(1), TIMEOUT), Some(proposal(&[1])));
        assert_eq!(isr.take_ready(at(9), TIMEOUT), None);
        assert!(isr.is_pending_proposal(&proposal(&[1])));
        assert!(!isr.is_pending_proposal(&proposal(&[2])));
        isr.retry(at(10));
        assert_eq!(isr.take_ready(at(10), TIMEOUT), None);
        assert_eq!(isr.take_ready(at(10) + RETRY_BACKOFF, TIMEOUT), Some(proposal(&[1])));
        isr.await_metadata();
        assert_eq!((isr.rests_until(), isr.take_ready(at(99), TIMEOUT)), (None, None));
        isr.settle([NodeId(1)].into());
        assert_eq!(*isr.committed(), [NodeId(1)].into());
        assert_eq!(isr.pending(), None);
    }

    #[test]
    fn a_rejected_expansion_stays_pending_while_an_earlier_request_may_arrive() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
        isr.take_ready(at(0), TIMEOUT);
        isr.on_no_response(at(5));
        isr.take_ready(at(35), TIMEOUT);
        assert!(!isr.roll_back(), "no matter how late the response arrives");
        assert_eq!(members(&isr, Defects::NONE), [1, 2, 3]);
        isr.retry(at(35));
        isr.take_ready(at(36), TIMEOUT);
        assert!(isr.roll_back());
        assert_eq!(members(&isr, Defects::NONE), [1, 2]);
    }

    #[test]
    fn rejection_of_the_only_request_rolls_back() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
        isr.take_ready(at(0), TIMEOUT);
        assert!(isr.roll_back());
        assert_eq!(isr.pending(), None);
    }
}
