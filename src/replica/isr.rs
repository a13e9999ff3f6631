//! The ISR, as the leader sees it: the one that the controller has confirmed, and at most one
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

/// A change that is to be proposed, or was and has no final answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pending {
    pub proposal: AlterPartition,
    /// The member that would join, or none if members would leave.
    pub joins: Option<NodeId>,
    stage: Stage,
    /// When the last request with this proposal failed without an answer, if that copy may reach
    /// the controller after the one that was sent last.
    unanswered: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// To be sent.
    Ready,
    /// To be sent again, not before this time.
    RestsUntil(Instant),
    /// Sent, no answer yet.
    InFlight,
    /// The controller has a newer state, and its metadata will settle the proposal.
    AwaitsMetadata,
}

/// What an answer to a proposal means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Applied,
    /// The controller has surely not applied it, and nothing else has changed.
    RollBack,
    /// The proposal stays pending until newer metadata comes.
    AwaitMetadata,
    Retry,
}

impl Verdict {
    /// What the controller's error for the partition means.
    pub fn of(error: ErrorCode) -> Self {
        if error.is_ok() {
            return Verdict::Applied;
        }
        // With these errors the partition epoch was right, and the controller has refused the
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

    /// The ISR that the controller has confirmed.
    pub fn committed(&self) -> &Arc<[NodeId]> {
        &self.committed
    }

    pub fn pending(&self) -> Option<&Pending> {
        self.pending.as_ref()
    }

    /// The controller has decided on a new ISR: drops the pending change.
    pub fn settle(&mut self, committed: Arc<[NodeId]>) {
        self.committed = committed;
        self.pending = None;
    }

    pub fn propose(&mut self, proposal: AlterPartition, joins: Option<NodeId>) {
        assert!(self.pending.is_none(), "one change at a time");
        self.pending = Some(Pending { proposal, joins, stage: Stage::Ready, unanswered: None });
    }

    /// Whether a replica is in the largest possible ISR: the confirmed members, and one that may
    /// have joined. A proposed removal does not count until the controller has confirmed it
    /// (KIP-497).
    pub fn may_contain(&self, node: NodeId, defects: Defects) -> bool {
        if let Some(pending) = &self.pending {
            if pending.joins == Some(node) {
                return true;
            }
            // KAFKA-13091: a removal that is only proposed must not count yet.
            if defects.has(Defect::HwOptimisticShrink) {
                return pending.proposal.new_isr.iter().any(|(member, _)| *member == node);
            }
        }
        self.committed.contains(&node)
    }

    /// How many replicas the largest possible ISR has.
    pub fn maximal_len(&self) -> usize {
        self.committed.len() + usize::from(self.joining().is_some())
    }

    /// The largest possible ISR.
    pub fn maximal(&self) -> Arc<[NodeId]> {
        match self.joining() {
            Some(node) => self.committed.iter().copied().chain([node]).collect(),
            None => Arc::clone(&self.committed),
        }
    }

    fn joining(&self) -> Option<NodeId> {
        self.pending.as_ref()?.joins
    }

    /// Takes the proposal to send, if it is due. No earlier copy is left after `request_timeout`.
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
                pending.unanswered.take_if(|at| now.since(*at) > request_timeout);
                Some(pending.proposal.clone())
            }
            Stage::RestsUntil(_) | Stage::InFlight | Stage::AwaitsMetadata => None,
        }
    }

    /// Makes a waiting proposal due if its time has come; true if so.
    pub fn wake(&mut self, now: Instant) -> bool {
        let over = self.rests_until().is_some_and(|at| at <= now);
        if over && let Some(pending) = &mut self.pending {
            pending.stage = Stage::Ready;
        }
        over
    }

    /// When a waiting proposal is due again.
    pub fn rests_until(&self) -> Option<Instant> {
        match self.pending.as_ref()?.stage {
            Stage::RestsUntil(at) => Some(at),
            Stage::Ready | Stage::InFlight | Stage::AwaitsMetadata => None,
        }
    }

    /// Whether this proposal is still pending.
    pub fn stands(&self, sent: &AlterPartition) -> bool {
        self.pending.as_ref().is_some_and(|pending| pending.proposal == *sent)
    }

    /// The proposal waits for newer metadata.
    pub fn await_metadata(&mut self) {
        if let Some(pending) = &mut self.pending {
            pending.stage = Stage::AwaitsMetadata;
        }
    }

    /// Sends the same proposal again after a while.
    pub fn retry(&mut self, now: Instant) {
        if let Some(pending) = &mut self.pending {
            pending.stage = Stage::RestsUntil(now + RETRY_BACKOFF);
        }
    }

    /// The request has no answer: sends the same proposal again later. The controller may have got
    /// it, or may still get it.
    pub fn went_unanswered(&mut self, now: Instant) {
        if let Some(pending) = &mut self.pending {
            pending.unanswered = Some(now);
        }
        self.retry(now);
    }

    /// Withdraws a refused proposal; false if that is not possible yet.
    ///
    /// An earlier copy of the same proposal may still reach the controller, and may be accepted
    /// then, for example if a fenced broker was unfenced. A replica would join the ISR without the
    /// leader's knowledge. So only the refusal of a request counts that was sent when no copy was
    /// left. When the answer comes says nothing: it may be old itself.
    pub fn roll_back(&mut self) -> bool {
        let Some(pending) = &self.pending else { return false };
        if pending.joins.is_some() && pending.unanswered.is_some() {
            return false;
        }
        self.pending = None;
        true
    }

    pub fn check(&self) {
        let Some(pending) = &self.pending else { return };
        match pending.joins {
            Some(node) => assert!(!self.committed.contains(&node), "who joins is not in yet"),
            None => assert!(
                pending.proposal.new_isr.len() < self.committed.len(),
                "a shrink takes somebody out"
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

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn proposal(isr: &[i32]) -> AlterPartition {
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
    fn the_maximal_isr_keeps_who_leaves_and_has_who_joins() {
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
    fn hw_optimistic_shrink_drops_who_is_only_proposed_to_leave() {
        let mut shrinks = isr(&[1, 2, 3]);
        shrinks.propose(proposal(&[1, 2]), None);
        let defects = Defects::NONE.with(Defect::HwOptimisticShrink);
        assert_eq!(members(&shrinks, defects), [1, 2]);
    }

    #[test]
    fn each_error_code_has_its_own_verdict() {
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
    fn a_proposal_is_sent_once_until_it_is_answered() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1]), None);
        assert_eq!(isr.rests_until(), None);
        assert_eq!(isr.take_ready(at(1), TIMEOUT), Some(proposal(&[1])));
        assert_eq!(isr.take_ready(at(9), TIMEOUT), None);
        assert!(isr.stands(&proposal(&[1])));
        assert!(!isr.stands(&proposal(&[2])));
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
    fn a_refused_join_stays_possible_while_a_copy_of_it_may_be_on_its_way() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
        isr.take_ready(at(0), TIMEOUT);
        isr.went_unanswered(at(5));
        isr.take_ready(at(35), TIMEOUT);
        assert!(!isr.roll_back(), "however late this answer comes");
        assert_eq!(members(&isr, Defects::NONE), [1, 2, 3]);
        isr.retry(at(35));
        isr.take_ready(at(36), TIMEOUT);
        assert!(isr.roll_back());
        assert_eq!(members(&isr, Defects::NONE), [1, 2]);
    }

    #[test]
    fn a_refusal_of_the_only_copy_takes_it_back() {
        let mut isr = isr(&[1, 2]);
        isr.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
        isr.take_ready(at(0), TIMEOUT);
        assert!(isr.roll_back());
        assert_eq!(isr.pending(), None);
    }
}
