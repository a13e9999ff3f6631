//! Conformance check D8, broker side: a broker registers, sends heartbeats and shuts down as
//! KIP-631 specifies, using the controller that the quorum elected.

use std::collections::BTreeMap;

use seedlog::event::Event;
use seedlog::ids::{BrokerEpoch, ConnId, NodeId, Offset};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::{Request, Response};
use seedlog::op::Op;
use seedlog::time::Instant;

use super::forwards::Forwards;
use super::links::CONTROLLER;
use crate::context::{ANY_BACKOFF, CheckContext, Step};
use crate::quorum::{closed, controller_at};
use crate::requests::Requests;

#[derive(Clone, Default)]
pub struct ControllerRequests {
    /// The last known leader of the quorum.
    controller: Option<NodeId>,
    connections: BTreeMap<ConnId, NodeId>,
    epoch: Option<BrokerEpoch>,
    applied: Option<Offset>,
    heartbeats: Heartbeats,
    /// When the shutdown was requested.
    shutdown_at: Option<Instant>,
    /// Whether the broker may shut down without further approval from the controller.
    may_shut_down: bool,
    forwards: Forwards,
}

/// The state of registration and heartbeat requests.
#[derive(Clone, Default)]
struct Heartbeats {
    /// The connection of the last request, while it is open.
    conn: Option<ConnId>,
    in_flight_since: Option<Instant>,
    /// The earliest and the latest time for the next request.
    window: (Instant, Instant),
}

impl Heartbeats {
    fn on_failure(&mut self, now: Instant) {
        if self.in_flight_since.take().is_some() {
            self.window = (now + ANY_BACKOFF.0, now + ANY_BACKOFF.1);
        }
    }

    fn on_success(&mut self, next: Instant) {
        self.in_flight_since = None;
        self.window = (next, next);
    }
}

impl ControllerRequests {
    pub fn step(&mut self, step: &Step<'_>, requests: &Requests, cx: &mut CheckContext<'_>) {
        let now = step.now.mono;
        let config = &step.scenario.broker;
        let was_shutdown_approved = self.may_shut_down;
        self.on_input(step);
        for conn in closed(step).filter(|conn| conn.space() == CONTROLLER) {
            self.connections.remove(&conn);
            if self.heartbeats.conn.take_if(|open| *open == conn).is_some() {
                self.heartbeats.on_failure(now);
            }
        }
        step.effects.iter().for_each(|effect| self.on_effect(effect, step, cx));
        let Heartbeats { conn, in_flight_since, window: (_, latest), .. } = self.heartbeats;
        if let Some(since) = in_flight_since {
            let is_late = now.since(since) >= 2 * config.broker_heartbeat_interval;
            let is_allowed = !is_late || *step.input != Input::Wake;
            rule!(
                cx,
                JustController,
                is_allowed,
                "kept waiting for a controller response for two heartbeat intervals"
            );
        } else {
            let is_allowed = conn.is_none() || now < latest;
            rule!(
                cx,
                JustController,
                is_allowed,
                "did not send a registration or heartbeat when it was due"
            );
        }
        if self.shutdown_at.is_none() {
            self.forwards.step(step, requests, cx);
        }
        let serves = step.responses.iter().any(|sent| sent.waited.is_none());
        rule!(
            cx,
            JustController,
            !(was_shutdown_approved && serves),
            "served a request after it was cleared to shut down"
        );
    }

    pub fn controller(&self) -> Option<NodeId> {
        self.controller
    }

    /// Returns the deadline for the next heartbeat, or `None` while the broker waits for a
    /// connection or a response.
    pub fn heartbeat_deadline(&self) -> Option<Instant> {
        let Heartbeats { conn, in_flight_since, window: (_, latest), .. } = self.heartbeats;
        (conn.is_some() && in_flight_since.is_none()).then_some(latest)
    }

    fn is_caught_up(&self) -> bool {
        self.epoch.zip(self.applied).is_some_and(|(epoch, applied)| applied.0 >= epoch.0)
    }

    fn on_input(&mut self, step: &Step<'_>) {
        let now = step.now.mono;
        let config = &step.scenario.broker;
        if let Input::Call { op, .. } = step.input
            && **op == Op::Close
            && self.shutdown_at.is_none()
        {
            self.shutdown_at = Some(now);
            self.may_shut_down = self.epoch.is_none() || !config.controlled_shutdown;
            if !self.may_shut_down {
                self.heartbeats.window = (now, now);
            }
        }
        match step.received().map(|(_, reply)| reply) {
            Some(Response::BrokerRegistration(reply))
                if reply.error.is_ok() && reply.epoch.0 >= 0 =>
            {
                self.epoch = Some(reply.epoch);
                self.heartbeats.on_success(now);
            }
            Some(Response::BrokerHeartbeat(reply)) if reply.error.is_ok() => {
                self.may_shut_down |= reply.should_shutdown && self.shutdown_at.is_some();
                self.heartbeats.on_success(now + config.broker_heartbeat_interval);
            }
            Some(Response::BrokerRegistration(_) | Response::BrokerHeartbeat(_)) => {
                self.heartbeats.on_failure(now);
            }
            Some(_) | None => {}
        }
    }

    fn on_effect(&mut self, effect: &Effect, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        if let Effect::Note(Event::RoleChanged { leader, .. }) = effect {
            self.controller = Some(*leader).filter(|it| *it != NodeId::NONE).or(self.controller);
        } else if let Effect::Note(Event::MetadataApplied { offset, .. }) = effect {
            let was_behind = !self.is_caught_up();
            self.applied = Some(*offset);
            // The broker may report immediately that it has caught up.
            if was_behind && self.is_caught_up() {
                self.heartbeats.window.0 = step.now.mono;
            }
        } else if let Effect::Connect { conn, to } = effect {
            let to = controller_at(to).filter(|_| conn.space() == CONTROLLER);
            self.connections.extend(to.map(|node| (*conn, node)));
        } else if let Effect::Send { conn, request, .. } = effect
            && let Some(to) = self.connections.get(conn).copied()
        {
            let is_allowed =
                Some(to) == self.controller && self.record_request(*conn, request, step);
            rule!(
                cx,
                JustController,
                is_allowed,
                "sent {request:?} to node {to}, which is not allowed now"
            );
        } else if let Effect::Save { file: FileKey::CleanShutdown, .. } = effect {
            let waited = self.shutdown_at.map(|since| step.now.mono.since(since));
            let is_allowed =
                self.may_shut_down || waited >= Some(step.scenario.broker.request_timeout);
            rule!(
                cx,
                JustController,
                is_allowed,
                "shut down before the controller approved the shutdown"
            );
        }
    }

    /// Records a request, and returns whether the broker may send it.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are forwarded")]
    fn record_request(&mut self, conn: ConnId, request: &Request, step: &Step<'_>) -> bool {
        let is_valid = match request {
            Request::BrokerRegistration(_) => self.epoch.is_none(),
            Request::BrokerHeartbeat(heartbeat) => {
                Some(heartbeat.epoch) == self.epoch
                    && heartbeat.metadata_offset == self.applied.unwrap_or(Offset::NONE)
                    && (heartbeat.want_fence || self.is_caught_up())
                    && (heartbeat.want_shutdown == self.shutdown_at.is_some() || self.may_shut_down)
            }
            Request::AlterPartition(alter) => {
                return Some(alter.broker_epoch) == self.epoch && !alter.partitions.is_empty();
            }
            Request::AllocateProducerIds(allocate) => return Some(allocate.epoch) == self.epoch,
            _ => return true,
        };
        let heartbeats = &mut self.heartbeats;
        heartbeats.conn = Some(conn);
        let was_idle = heartbeats.in_flight_since.replace(step.now.mono).is_none();
        is_valid && was_idle && step.now.mono >= heartbeats.window.0
    }
}
