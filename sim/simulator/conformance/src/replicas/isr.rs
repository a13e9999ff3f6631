//! Conformance check D4: a leader proposes an ISR change when one is due, and keeps the proposal
//! until the controller has decided (KIP-497).

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::event::IsrView;
use seedlog::ids::{BrokerEpoch, NodeId};
use seedlog::message::partition::{AlterPartition, AlteredPartition};
use seedlog::message::{Api, Response};
use seedlog::replica::Replica;
use seedlog::time::{Duration, Instant};

use super::leader::Leadership;
use crate::context::{CheckContext, Step};
use crate::requests::Requests;

/// Errors that mean that the controller did not apply the proposal and nothing else has changed.
pub const REFUSED: [ErrorCode; 2] =
    [ErrorCode::IneligibleReplica, ErrorCode::OperationNotAttempted];
/// Results after which the controller's metadata settles the proposal.
pub const DECIDED: [ErrorCode; 7] = [
    ErrorCode::None,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::UnknownTopicId,
    ErrorCode::FencedLeaderEpoch,
    ErrorCode::InvalidUpdateVersion,
    ErrorCode::InvalidRequest,
    ErrorCode::NewLeaderElected,
];
/// Longer than any backoff before a proposal is sent.
pub const PAUSE: Duration = Duration::from_secs(2);

/// An ISR change in progress.
#[derive(Clone, Default)]
pub struct Proposal {
    joins: Option<(NodeId, BrokerEpoch)>,
    may_leave: Vec<NodeId>,
    sends: u64,
    /// The send times of the in-flight attempt and of the last attempt that got no response.
    in_flight: Option<Instant>,
    lost_at: Option<Instant>,
    /// The send time of the last attempt, with or without a response.
    sent: Instant,
    is_decided: bool,
}

/// Returns the controller's result for a partition in this step.
fn reply<'a>(step: &Step<'a>, replica: &Replica) -> Option<&'a AlteredPartition> {
    let (_, Response::AlterPartition(reply)) = step.received()? else { return None };
    reply.partitions.iter().find(|it| it.partition == replica.id() && reply.error.is_ok())
}

impl Leadership {
    /// Checks an ISR event. A leader emits one when it receives an ISR, makes a proposal, or
    /// withdraws one.
    pub fn noted(
        &mut self,
        view: &IsrView,
        replica: &Replica,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let id = replica.id();
        let old = self.isr.replace(view.clone());
        let is_same = old.as_ref().is_some_and(|old| {
            (old.partition_epoch, &old.committed) == (view.partition_epoch, &view.committed)
        });
        if is_same && self.proposal.is_none() {
            self.proposal = Some(self.proposed(view, replica, step, broker, cx));
            return;
        }
        let proposal = self.proposal.take();
        self.settled = step.now.mono;
        let is_view =
            |epoch, isr: &[NodeId]| (epoch, isr) == (view.partition_epoch, &*view.committed);
        let is_reported = match reply(step, replica) {
            Some(reply) if REFUSED.contains(&reply.error) => {
                // An earlier attempt that was still in flight when this one was sent may be
                // accepted later.
                let age = proposal.and_then(|it| Some(it.sent.since(it.joins.and(it.lost_at)?)));
                is_same && age.is_none_or(|age| age > step.scenario.broker.request_timeout)
            }
            Some(reply) => reply.error.is_ok() && is_view(reply.partition_epoch, &reply.isr),
            None => {
                let state = broker.image().partition(id).filter(|_| !is_same);
                state.is_some_and(|state| is_view(state.partition_epoch, &state.isr))
            }
        };
        let is_allowed = is_reported
            && view.maximal == view.committed
            && old.is_none_or(|old| old.partition_epoch <= view.partition_epoch);
        rule!(
            cx,
            JustReplica,
            is_allowed,
            "used an ISR for {id} that the controller has not confirmed"
        );
    }

    fn proposed(
        &self,
        view: &IsrView,
        replica: &Replica,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) -> Proposal {
        let Some(node) = view.maximal.iter().find(|node| !view.committed.contains(node)) else {
            let max_lag = step.scenario.broker.replica_lag_time_max;
            // A fetch may have been served later in the step, or not at all if the broker is about
            // to stop.
            let is_uncertain = !step.begun.is_empty() || broker.is_shutting_down();
            let followers = self.followers.iter();
            let laggards =
                followers.filter(|(_, it)| is_uncertain || it.may_lag(step.now.mono, max_lag));
            let may_leave = laggards.map(|(node, _)| *node).collect();
            return Proposal { may_leave, ..Proposal::default() };
        };
        rule!(
            cx,
            JustReplica,
            self.may_join(*node, replica, broker) || step.begun.len() > 1,
            "added b{node} to the ISR of {}, but b{node} is lagging, is fenced, or has a \
             different broker epoch",
            replica.id()
        );
        let incarnation = self.followers.get(node).map_or(BrokerEpoch::NONE, |it| it.incarnation);
        Proposal { joins: Some((*node, incarnation)), ..Proposal::default() }
    }

    /// Returns whether a follower may join the ISR (KAFKA-7128, KIP-841, KIP-903).
    fn may_join(&self, node: NodeId, replica: &Replica, broker: &Broker) -> bool {
        let needed = replica.epoch_start().max(Some(self.high_watermark));
        let follower = self.followers.get(&node);
        follower.is_some_and(|it| Some(it.end) >= needed && it.is_eligible(node, broker))
    }

    /// Checks, after a follower's fetch, that the leader proposed adding it if it is eligible.
    pub fn has_expanded(
        &self,
        node: NodeId,
        replica: &Replica,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let is_outside = self.isr.as_ref().is_some_and(|isr| !isr.committed.contains(&node));
        let must_propose =
            is_outside && self.proposal.is_none() && self.may_join(node, replica, broker);
        rule!(
            cx,
            JustReplica,
            !must_propose,
            "did not add b{node} to the ISR of {} although it is eligible",
            replica.id()
        );
    }

    /// Returns, after a wake-up, an ISR member that has been lagging for longer than the check
    /// interval.
    pub fn lagging_member(&self, step: &Step<'_>) -> Option<NodeId> {
        let max_lag = step.scenario.broker.replica_lag_time_max;
        let isr = self.isr.as_ref().filter(|_| self.proposal.is_none())?;
        let (node, _) = self.followers.iter().find(|(node, it)| {
            let from = it.lags_from(max_lag).map(|from| from.max(self.settled));
            from.is_some_and(|from| step.now.mono.since(from) > max_lag / 2)
                && isr.committed.contains(node)
        })?;
        Some(*node)
    }

    /// Returns the proposal in progress if `sent` refers to it.
    fn proposal_for(&mut self, sent: &AlterPartition) -> Option<(&mut Proposal, &IsrView)> {
        let isr = self.isr.as_ref().filter(|isr| isr.partition_epoch == sent.partition_epoch)?;
        Some((self.proposal.as_mut()?, isr))
    }

    pub fn sends(
        &mut self,
        sent: &AlterPartition,
        replica: &Replica,
        step: &Step<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let Some((proposal, isr)) = self.proposal_for(sent) else { return };
        proposal.sends += 1;
        proposal.sent = step.now.mono;
        proposal.lost_at = proposal.in_flight.replace(step.now.mono).or(proposal.lost_at);
        let is_named = |node: &NodeId| sent.new_isr.iter().any(|(it, _)| it == node);
        if let Some(node) =
            isr.committed.iter().find(|node| !is_named(node) && !proposal.may_leave.contains(node))
        {
            let id = replica.id();
            rule!(
                cx,
                JustReplica,
                false,
                "removed b{node} from the ISR of {id}, but b{node} is not lagging"
            );
        }
        // KIP-903: the controller validates each member against the broker epoch of its fetch.
        let is_valid = sent.leader_epoch == isr.leader_epoch
            && sent.new_isr.iter().all(|(node, _)| isr.maximal.contains(node))
            && proposal.joins.is_none_or(|joins| sent.new_isr.contains(&joins))
            && !sent.new_isr.contains(&(replica.leader(), BrokerEpoch::NONE));
        rule!(
            cx,
            JustReplica,
            is_valid,
            "proposed an ISR that differs from the one that it uses: {sent:?}"
        );
    }

    pub fn on_response(&mut self, sent: &AlterPartition, replica: &Replica, step: &Step<'_>) {
        if let Some((proposal, _)) = self.proposal_for(sent) {
            proposal.in_flight = None;
            proposal.is_decided =
                reply(step, replica).is_some_and(|it| DECIDED.contains(&it.error));
        }
    }

    /// Checks, in an audit, that a proposal is retried until the controller has decided.
    pub fn audit_retries(
        &self,
        replica: &Replica,
        broker: &Broker,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        let can_propose =
            || broker.raft().leader().is_some() && !requests.awaits(Api::AlterPartition);
        if let Some(proposal) = self.proposal.as_ref().filter(|it| !it.is_decided && can_propose())
        {
            let id = replica.id();
            let obligation = ("propose", id, self.settled, proposal.sends, requests.connects);
            let is_allowed = cx.may_be_pending(obligation, PAUSE);
            rule!(
                cx,
                JustReplica,
                is_allowed,
                "did not send its ISR change for {id} to the controller"
            );
        }
    }
}
