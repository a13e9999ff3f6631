//! A client's connections. The client waits for a response exactly as long as its settings specify.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::{AcksSetting, IsolationLevel};
use seedlog::ids::{ConnId, CorrelationId, Endpoint, NodeId};
use seedlog::message::fetch::Isolation;
use seedlog::message::produce::Acks;
use seedlog::message::{Api, Request};
use seedlog::op::{Op, Outcome};
use seedlog::time::{Duration, Instant};

use super::context::{ClientContext, ClientEvent, Kind};
use crate::stabilization::error_of;

/// `socket.connection.setup.timeout.ms`
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The margin that a client adds to the rebalance timeout while it waits for a rebalance to
/// complete.
const REBALANCE_MARGIN: Duration = Duration::from_secs(5);

/// An in-flight request.
#[derive(Clone)]
pub struct InFlight {
    pub conn: ConnId,
    pub node: NodeId,
    pub correlation: CorrelationId,
    pub request: Arc<Request>,
    /// When the request times out.
    until: Instant,
}

#[derive(Clone, Default)]
pub struct Links {
    links: BTreeMap<ConnId, Link>,
    flights: Vec<InFlight>,
    /// The time of the last failure.
    failed_at: Instant,
    is_closing: bool,
    /// The end of the last throttle time that each broker has imposed (KIP-219).
    throttled: BTreeMap<NodeId, Instant>,
}

#[derive(Clone)]
struct Link {
    node: NodeId,
    /// When the connection attempt times out. `None` once the connection is open.
    until: Option<Instant>,
}

impl Links {
    pub fn on_connect(&mut self, conn: ConnId, to: &Endpoint, now: Instant) {
        let node = to.host.strip_prefix('b').and_then(|number| number.parse().ok());
        let node = node.map_or(NodeId::NONE, NodeId);
        self.links.insert(conn, Link { node, until: Some(now + SETUP_TIMEOUT) });
    }

    pub fn opened(&mut self, conn: ConnId) {
        self.links.entry(conn).and_modify(|link| link.until = None);
    }

    pub fn sent(
        &mut self,
        conn: ConnId,
        correlation: CorrelationId,
        request: &Arc<Request>,
        ctx: &mut ClientContext<'_, '_>,
    ) -> Option<InFlight> {
        let link = self.links.get(&conn).filter(|link| link.until.is_none());
        must!(ctx, link.is_some(), "sent a request on a connection that is not open");
        must!(ctx, keeps_settings(request, ctx), "sent a request that contradicts its settings");
        let until = ctx.now + timeout_of(request, ctx);
        let flight =
            InFlight { conn, node: link?.node, correlation, request: Arc::clone(request), until };
        if matches!(request.api(), Api::Produce | Api::Fetch) {
            let is_allowed = self.throttled_until(flight.node) <= ctx.now;
            must!(ctx, is_allowed, "sent a request to b{} during its throttle time", flight.node);
        }
        if let (Kind::Producer, Request::Produce(produce)) = (ctx.kind, &**request) {
            let limit = ctx.settings.producer.max_in_flight;
            let before = self.flights.iter().filter(|other| other.conn == conn).count();
            let has_room = u32::try_from(before).is_ok_and(|before| before < limit);
            must!(ctx, has_room, "has more than {limit} in-flight requests on a connection");
            if produce.acks == Acks::None {
                return Some(flight);
            }
        }
        if ctx.kind != Kind::Admin && matches!(request.api(), Api::Metadata | Api::Fetch) {
            let is_duplicate = |other: &InFlight| {
                other.request.api() == request.api()
                    && (other.conn == conn || request.api() == Api::Metadata)
            };
            let name = request.api().name();
            must!(
                ctx,
                !self.flights.iter().any(is_duplicate),
                "sent {name} while another one was in flight"
            );
        }
        self.flights.push(flight.clone());
        Some(flight)
    }

    pub fn complete(&mut self, conn: ConnId, correlation: CorrelationId) -> Option<InFlight> {
        let is_match = |it: &InFlight| it.conn == conn && it.correlation == correlation;
        Some(self.flights.remove(self.flights.iter().position(is_match)?))
    }

    /// Returns the end of the last throttle time that a broker has imposed.
    pub fn throttled_until(&self, node: NodeId) -> Instant {
        self.throttled.get(&node).copied().unwrap_or(Instant::ZERO)
    }

    /// Applies a throttle time, which also extends the timeouts of the connection's requests.
    fn throttle(&mut self, by: &InFlight, now: Instant, time: Duration) {
        self.throttled.insert(by.node, self.throttled_until(by.node).max(now + time));
        self.flights.iter_mut().filter(|it| it.conn == by.conn).for_each(|it| it.until += time);
    }

    pub fn is_overdue(&self, conn: ConnId, now: Instant) -> bool {
        let flights = self.flights.iter().filter(|flight| flight.conn == conn);
        let connect = self.links.get(&conn).and_then(|link| link.until);
        flights.map(|flight| flight.until).chain(connect).any(|at| at <= now)
    }

    /// Checks that the client has a reason to close a connection.
    pub fn check_close(&self, conn: ConnId, ctx: &mut ClientContext<'_, '_>) {
        let is_overdue = self.is_overdue(conn, ctx.now);
        must!(ctx, self.is_open(conn), "closed a connection that it does not have");
        let is_allowed = is_overdue || self.is_closing || !ctx.shows_calls();
        must!(ctx, is_allowed, "closed a connection on which nothing had timed out");
    }

    /// Removes a connection and returns its in-flight requests. Returns `None` if it is unknown.
    pub fn closed(&mut self, conn: ConnId) -> Option<Vec<InFlight>> {
        self.links.remove(&conn)?;
        Some(self.flights.extract_if(.., |flight| flight.conn == conn).collect())
    }

    pub fn take(&mut self, event: ClientEvent<'_>, ctx: &mut ClientContext<'_, '_>) {
        if let ClientEvent::Response(flight, response) = event
            && !response.throttle_time().is_zero()
        {
            self.throttle(flight, ctx.now, response.throttle_time());
        }
        match event {
            ClientEvent::Called(_, op) => self.is_closing |= matches!(**op, Op::Close),
            ClientEvent::Response(_, response) if error_of(response).is_none() => {}
            ClientEvent::Response(..)
            | ClientEvent::Disconnected
            | ClientEvent::Returned(_, Outcome::Failed(_) | Outcome::Unknown(_)) => {
                self.on_failure(ctx)
            }
            ClientEvent::Returned(call, _) if matches!(*call.op, Op::Close) => {
                must!(ctx, self.is_closed(), "kept a connection after it was closed");
            }
            ClientEvent::Woken
            | ClientEvent::Sent(_)
            | ClientEvent::NoResponse(_)
            | ClientEvent::Returned(..) => {}
        }
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        let connects = self.links.values().filter_map(|link| link.until);
        if let Some(deadline) = self.flights.iter().map(|flight| flight.until).chain(connects).min()
        {
            ctx.must_wake_by(deadline, "time out a request or a connection attempt");
        }
    }

    /// Records a failure after which the client may back off.
    pub fn on_failure(&mut self, ctx: &ClientContext<'_, '_>) {
        self.failed_at = ctx.now;
    }

    /// Returns the in-flight requests, oldest first.
    pub fn flights(&self) -> &[InFlight] {
        &self.flights
    }

    /// Returns the connections that are not open yet.
    pub fn connecting(&self) -> impl Iterator<Item = ConnId> {
        self.links.iter().filter(|(_, link)| link.until.is_some()).map(|(conn, _)| *conn)
    }

    pub fn is_open(&self, conn: ConnId) -> bool {
        self.links.contains_key(&conn)
    }

    /// Returns the time of the last failure, or `None` if the client has a connection to `node`.
    pub fn cut_off(&self, node: NodeId) -> Option<Instant> {
        self.links.values().all(|link| link.node != node).then_some(self.failed_at)
    }

    pub fn is_closed(&self) -> bool {
        self.links.is_empty()
    }

    pub fn is_closing(&self) -> bool {
        self.is_closing
    }

    /// Returns the time of the last failure or the end of the last throttle time, or `None` if the
    /// client is waiting for a response or a connection.
    pub fn idle(&self) -> Option<Instant> {
        let is_connected = self.links.values().all(|link| link.until.is_none());
        let since = self.throttled.values().copied().fold(self.failed_at, Instant::max);
        (self.flights.is_empty() && is_connected).then_some(since)
    }
}

/// Returns whether the fields of a request match the client's settings.
fn keeps_settings(request: &Request, ctx: &ClientContext<'_, '_>) -> bool {
    let producer = ctx.settings.producer;
    let consumer = ctx.settings.consumer;
    match (ctx.kind, request) {
        (Kind::Producer, Request::Produce(it)) => {
            let acks = match producer.acks {
                AcksSetting::None => Acks::None,
                AcksSetting::Leader => Acks::Leader,
                AcksSetting::All => Acks::All,
            };
            (it.acks, it.timeout) == (acks, producer.request_timeout)
        }
        (Kind::Producer, Request::InitProducerId(it)) if it.transactional_id.is_some() => {
            it.transaction_timeout == producer.transaction_timeout
        }
        (Kind::Consumer, Request::JoinGroup(it)) => {
            (it.session_timeout, it.rebalance_timeout)
                == (consumer.session_timeout, consumer.rebalance_timeout())
        }
        (Kind::Consumer, Request::ListOffsets(it)) if ctx.shows_calls() => {
            let is_committed = consumer.isolation_level == IsolationLevel::ReadCommitted;
            (it.isolation == Isolation::ReadCommitted) == is_committed
        }
        (_other, _) => true,
    }
}

/// Returns the client's timeout for a request.
fn timeout_of(request: &Request, ctx: &ClientContext<'_, '_>) -> Duration {
    let timeout = ctx.settings.request_timeout;
    let consumer = ctx.settings.consumer;
    match (ctx.kind, request) {
        (Kind::Consumer, Request::JoinGroup(_) | Request::SyncGroup(_)) => {
            timeout.max(consumer.rebalance_timeout() + REBALANCE_MARGIN)
        }
        (Kind::Consumer, Request::Fetch(fetch)) if fetch.max_wait >= timeout => {
            timeout + fetch.max_wait
        }
        (_other, _) => timeout,
    }
}
