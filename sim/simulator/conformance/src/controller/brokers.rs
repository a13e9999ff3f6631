//! Checks broker registration, fencing and controlled shutdown (KIP-631, KIP-841), and producer id
//! allocation (KIP-730).

use std::collections::BTreeMap;

use seedlog::collections::CollectTree as _;
use seedlog::controller::Controller;
use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, NodeId, Offset, ProducerId};
use seedlog::machine::{Input, Machine as _};
use seedlog::message::cluster::{
    AllocateProducerIdsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse,
    BrokerRegistrationRequest, BrokerRegistrationResponse, UnregisterBrokerResponse,
};
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;
use seedlog::time::Instant;
use seedlog_cluster::cluster::Cluster;

use super::Change;
use crate::context::{CheckContext, Step};

#[derive(Clone)]
pub struct Sessions(BTreeMap<NodeId, BrokerSession>);

#[derive(Clone, Copy)]
struct BrokerSession {
    epoch: BrokerEpoch,
    end: Instant,
    /// The highest metadata offset that the broker has reported.
    applied: Offset,
    /// During a controlled shutdown, the lower and upper bound of the offset that the active
    /// brokers must apply first.
    handover: Option<(Offset, Offset)>,
}

impl BrokerSession {
    fn new(epoch: BrokerEpoch, step: &Step<'_>) -> Self {
        let end = step.now.mono + step.scenario.controller.broker_session_timeout;
        BrokerSession { epoch, end, applied: Offset::NONE, handover: None }
    }
}

impl Sessions {
    pub fn begin(image: &Image, step: &Step<'_>) -> Self {
        let unfenced = image.brokers.iter().filter(|(_, broker)| !broker.fenced);
        Sessions(
            unfenced
                .map(|(node, broker)| (*node, BrokerSession::new(broker.epoch, step)))
                .collect_tree(),
        )
    }

    fn is_alive(&self, node: NodeId, step: &Step<'_>) -> bool {
        self.0.get(&node).is_some_and(|session| session.end > step.now.mono)
    }

    /// Renews and expires sessions. Runs after the step's change has been checked.
    pub fn step(
        &mut self,
        change: &Change<'_>,
        is_isolated: bool,
        controller: &Controller,
        cx: &mut CheckContext<'_>,
    ) {
        let Change { step, new, ends: (before, after), .. } = *change;
        let brokers = &new.brokers;
        self.0.retain(|node, session| {
            brokers.get(node).is_some_and(|broker| broker.epoch == session.epoch)
                && (session.end > step.now.mono || *step.input != Input::Wake)
        });
        for request in &step.begun {
            let Some((node, heartbeat)) = renews(request, new) else { continue };
            let broker = &brokers[&node];
            let renewed = BrokerSession::new(brokers[&node].epoch, step);
            let session = self.0.entry(node).or_insert(renewed);
            session.end = renewed.end;
            let Some(heartbeat) = heartbeat else { continue };
            session.applied = session.applied.max(heartbeat.metadata_offset);
            if broker.fenced || !broker.in_controlled_shutdown {
                session.handover = None;
            } else if heartbeat.want_shutdown {
                let min = if is_isolated { after } else { before };
                session.handover.get_or_insert((min + -1, after + -1));
            }
        }
        for node in change.old.brokers.keys().filter(|node| !brokers.contains_key(node)) {
            let forgets = controller.session_end(*node).is_none();
            rule!(
                cx,
                JustController,
                forgets,
                "kept the session of b{node}, which is no longer registered"
            );
        }
        if !step.is_audit && step.begun.is_empty() {
            return;
        }
        for (node, broker) in brokers.iter() {
            let end = self.0.get(node).map(|session| session.end);
            let is_right = controller.session_end(*node) == end;
            rule!(cx, JustController, is_right, "has the wrong session deadline for b{node}");
            let wakes = controller.deadline().zip(end).is_some_and(|(wakes, end)| wakes <= end);
            let is_allowed = broker.fenced || wakes;
            rule!(
                cx,
                JustController,
                is_allowed,
                "has no wake-up scheduled to fence b{node} when its session expires"
            );
        }
    }

    /// Checks that a broker's registration changes only on its own request or when its session
    /// expires.
    pub fn changes(&self, change: &Change<'_>, cx: &mut CheckContext<'_>) {
        let sender = change.request.and_then(|request| {
            if let Request::UnregisterBroker(it) = request {
                return Some(it.node);
            }
            renews(request, change.new).map(|(node, _)| node)
        });
        for (node, prev) in change.old.brokers.iter().filter(|(node, _)| Some(**node) != sender) {
            let is_allowed = change.new.brokers.get(node).is_some_and(|cur| {
                let has_ended = !self.is_alive(*node, change.step);
                cur == prev || (has_ended && cur.fenced && cur.epoch == prev.epoch)
            });
            rule!(
                cx,
                JustController,
                is_allowed,
                "fenced, unfenced or replaced b{node} without a reason"
            );
        }
    }

    /// Checks the change made for a broker's request, and returns the expected response.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests do not concern brokers")]
    pub fn expected_response(
        &self,
        change: &Change<'_>,
        cx: &mut CheckContext<'_>,
    ) -> Option<Response> {
        let Change { request, old, new, step, ends: (before, after), .. } = *change;
        let (response, is_done) = match request? {
            Request::BrokerRegistration(request) => self.register(request, change),
            Request::BrokerHeartbeat(heartbeat) => self.heartbeat(heartbeat, change),
            Request::UnregisterBroker(it) => {
                let is_known = old.brokers.contains_key(&it.node);
                let error =
                    if is_known { ErrorCode::None } else { ErrorCode::BrokerIdNotRegistered };
                let response = Response::UnregisterBroker(UnregisterBrokerResponse { error });
                (response, !new.brokers.contains_key(&it.node))
            }
            Request::AllocateProducerIds(it) => {
                let first = old.next_producer_id;
                let count = step.scenario.controller.producer_id_block;
                let mut reply =
                    AllocateProducerIdsResponse { error: ErrorCode::None, first, count };
                let mut is_done = new.next_producer_id.0 == first.0 + i64::from(count);
                if old.brokers.get(&it.node).is_none_or(|broker| broker.epoch != it.epoch) {
                    reply.error = ErrorCode::StaleBrokerEpoch;
                    reply.first = ProducerId::NONE;
                    reply.count = 0;
                    is_done = before == after;
                }
                (Response::AllocateProducerIds(reply), is_done)
            }
            _ => return None,
        };
        rule!(
            cx,
            JustController,
            is_done,
            "made a change that does not match {response:?}, the expected response to {request:?}"
        );
        Some(response)
    }

    fn register(
        &self,
        request: &BrokerRegistrationRequest,
        change: &Change<'_>,
    ) -> (Response, bool) {
        let (before, after) = change.ends;
        let known = change.old.brokers.get(&request.node);
        let (error, epoch) = if *request.cluster_id != *Cluster::ID {
            (ErrorCode::InconsistentClusterId, BrokerEpoch::NONE)
        } else if let Some(same) = known.filter(|it| it.incarnation == request.incarnation) {
            (ErrorCode::None, same.epoch)
        } else if self.is_alive(request.node, change.step) {
            (ErrorCode::DuplicateBrokerRegistration, BrokerEpoch::NONE)
        } else {
            (ErrorCode::None, BrokerEpoch(before.0))
        };
        let is_registered = change.new.brokers.get(&request.node).is_some_and(|cur| {
            (cur.epoch, cur.incarnation, cur.directory)
                == (epoch, request.incarnation, request.directory)
                && (&cur.endpoint, &cur.rack) == (&request.endpoint, &request.rack)
                && cur.fenced
        });
        let is_done = if epoch.0 == before.0 { is_registered } else { before == after };
        (Response::BrokerRegistration(BrokerRegistrationResponse { error, epoch }), is_done)
    }

    fn heartbeat(
        &self,
        heartbeat: &BrokerHeartbeatRequest,
        change: &Change<'_>,
    ) -> (Response, bool) {
        let Change { old, new, ends: (before, after), .. } = *change;
        let mut reply = BrokerHeartbeatResponse {
            error: ErrorCode::StaleBrokerEpoch,
            caught_up: false,
            fenced: true,
            should_shutdown: false,
        };
        let prev = old.brokers.get(&heartbeat.node).filter(|it| it.epoch == heartbeat.epoch);
        let Some((prev, cur)) = prev.zip(new.brokers.get(&heartbeat.node)) else {
            return (Response::BrokerHeartbeat(reply), before == after);
        };
        reply.error = ErrorCode::None;
        reply.caught_up = heartbeat.metadata_offset.0 >= heartbeat.epoch.0;
        if prev.fenced {
            reply.should_shutdown = heartbeat.want_shutdown;
            reply.fenced = heartbeat.want_shutdown || heartbeat.want_fence || !reply.caught_up;
        } else if prev.in_controlled_shutdown {
            let handover = self.0.get(&heartbeat.node).and_then(|session| session.handover);
            let (min, max) = handover.unwrap_or((before + -1, before + -1));
            let mut active = self.0.iter().filter(|(node, _)| old.is_active(**node));
            let needed = if cur.fenced { min } else { max };
            reply.should_shutdown =
                heartbeat.want_shutdown && active.all(|(_, it)| it.applied >= needed);
            reply.fenced = reply.should_shutdown;
        } else {
            let leads = old.partitions().any(|(_, state)| state.leader == heartbeat.node);
            reply.should_shutdown = heartbeat.want_shutdown && (heartbeat.want_fence || !leads);
            reply.fenced = reply.should_shutdown || heartbeat.want_fence;
        }
        let leaves = heartbeat.want_shutdown || (prev.in_controlled_shutdown && !prev.fenced);
        // Without ELR, a fenced broker may be the last ISR member, and its partition is then
        // reevaluated.
        let is_last = || old.partitions().any(|(_, state)| state.isr.contains(&heartbeat.node));
        let is_done = cur.fenced == reply.fenced
            && (cur.fenced || cur.in_controlled_shutdown == leaves)
            && (cur != prev || before == after || (prev.fenced && leaves && is_last()));
        (Response::BrokerHeartbeat(reply), is_done)
    }
}

/// Returns the broker whose session a request renews, and the request if it is a heartbeat.
fn renews<'a>(
    request: &'a Request,
    image: &Image,
) -> Option<(NodeId, Option<&'a BrokerHeartbeatRequest>)> {
    if let Request::BrokerHeartbeat(heartbeat) = request {
        (image.brokers.get(&heartbeat.node)?.epoch == heartbeat.epoch)
            .then_some((heartbeat.node, Some(heartbeat)))
    } else if let Request::BrokerRegistration(new) = request {
        let is_known = image.brokers.get(&new.node)?.incarnation == new.incarnation;
        (is_known && *new.cluster_id == *Cluster::ID).then_some((new.node, None))
    } else {
        None
    }
}
