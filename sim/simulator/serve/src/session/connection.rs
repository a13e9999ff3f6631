//! Relays the requests and responses of one client connection, in order.
//!
//! Each request and each response passes a gate, at which `rules` can stop it. A message that waits
//! there also stops the later ones in its direction, as it would in TCP.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{ConnId, CorrelationId};
use seedlog::machine::{Effect, Input};
use seedlog::message::Response;
use seedlog::time::Instant;
use seedlog_wire::{self as wire, Role, ServerContext};
use seedlog_world::ProcessId;

use super::clients::client_id;
use super::exchange::{self, Gate, Reply, endpoints};
use super::{Observed, Output, Session, Stage};
use crate::fetch;
use crate::traffic::Floors;

/// The ID space of client connections in the world. Procedures use the next one.
pub const SPACE: u8 = 1;

/// Returns the number of a client connection, or `None` for the connection of a procedure.
pub fn number_of(conn: ConnId) -> Option<u32> {
    u32::try_from(conn.0 ^ ConnId::outbound(SPACE, 0).0).ok()
}

fn id_of(conn: u32) -> ConnId {
    ConnId::outbound(SPACE, conn.into())
}

#[derive(Debug)]
pub struct Connection {
    pub broker: ProcessId,
    /// The ID and the process of the client, which are known from its first frame.
    pub client: Option<(Arc<str>, ProcessId)>,
    /// Whether the connection in the world was requested, and whether it is established.
    is_dialed: bool,
    is_open: bool,
    /// Whether the client has closed its socket. Its requests may still be on their way.
    pub is_abandoned: bool,
    /// The unanswered requests, oldest first.
    pub exchanges: VecDeque<Exchange>,
    /// The number of exchanges, from the front, whose request has passed its gate.
    sent: usize,
    next: u32,
    /// When the connection is closed because it has lost a message.
    pub broken_at: Option<Instant>,
    /// The end of the last throttle time, before which no further request is read (KIP-219).
    pub muted_until: Instant,
}

pub type Exchange = exchange::Exchange<Tracking>;

/// What the traffic report needs to know about a request.
#[derive(Debug, Default)]
pub struct Tracking {
    floors: Floors,
    /// Whether the traffic report knows that the client gets no response.
    is_loss_reported: bool,
}

impl Connection {
    pub fn process(&self) -> Option<ProcessId> {
        self.client.as_ref().map(|(_, process)| *process)
    }

    pub fn is_idle(&self) -> bool {
        self.exchanges.is_empty()
            || (self.is_abandoned && matches!(self.next_request_gate(), Some(Gate::Held(_))))
    }

    fn next_request_gate(&self) -> Option<Gate> {
        self.exchanges.get(self.sent).map(|exchange| exchange.gate)
    }

    /// Returns the floors of the requests whose response the client may still get.
    pub fn floors(&self) -> impl Iterator<Item = &Floors> {
        self.exchanges.iter().filter(|it| !it.context.is_loss_reported).map(|it| &it.context.floors)
    }
}

impl Session {
    pub(super) fn open(&mut self, conn: u32, broker: u32, client: Option<Arc<str>>) {
        if !self.listening().any(|listening| listening == (broker, true)) {
            return self.outputs.push(Output::Close { conn });
        }
        let connection = Connection {
            broker: ProcessId(broker - 1),
            client: client.map(|id| self.client(&id)),
            is_dialed: false,
            is_open: false,
            is_abandoned: false,
            exchanges: VecDeque::new(),
            sent: 0,
            next: 0,
            broken_at: None,
            muted_until: Instant::ZERO,
        };
        self.connections.insert(conn, connection);
    }

    /// Returns the process of a client, and starts it if it is new.
    pub(super) fn client(&mut self, id: &str) -> (Arc<str>, ProcessId) {
        let client = self.clients.named(id);
        if self.run.world.incarnation(client.process) == 0 {
            self.run.start_external(client.process);
        }
        (Arc::clone(&client.id), client.process)
    }

    /// Queues a frame that a client sent.
    pub(super) fn receive(&mut self, conn: u32, frame: Bytes) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        let correlation = CorrelationId(connection.next);
        connection.next = connection.next.wrapping_add(1);
        let id = connection.client.is_none().then(|| client_id(&frame));
        if self.is_observed
            && let Some((client, _)) = &connection.client
        {
            self.clients.named(client).software.observe(&frame);
        }
        let member_id =
            || ((u128::from(conn) << 64) | u128::from(correlation.0) | 1 << 127).to_be_bytes();
        let server = ServerContext::new(Role::Broker);
        let incoming = match wire::decode_request(frame, &server, &"/127.0.0.1".into(), member_id) {
            Ok(incoming) => incoming,
            Err(error) => {
                let broker = self.run.world.name(connection.broker);
                let notice =
                    format!("{broker} closed a connection after an invalid request: {error}");
                self.protocol_error.get_or_insert_with(|| notice.clone());
                self.outputs.push(Output::Notice(notice));
                return self.close(conn, connection);
            }
        };
        if let Some(id) = id {
            connection.client = Some(self.client(&id));
        }
        let now = self.run.world.now();
        let mut exchange =
            Exchange::new(correlation, incoming.head, incoming.body, now, Tracking::default());
        if let (Some(request), Some((client, _))) = (&exchange.request, &connection.client) {
            self.traffic.on_request(client, request);
            exchange.context.floors = Floors::of(&self.run, request);
            self.observe(exchange.observed(conn, client, now), Stage::Sent);
        }
        connection.exchanges.push_back(exchange);
        self.connections.insert(conn, connection);
        self.pump(conn);
    }

    /// Outputs a stage of a pending request, if the session is observed.
    pub(super) fn observe(&mut self, observed: Option<Observed>, stage: Stage) {
        if self.is_observed
            && let Some(observed) = observed
        {
            self.outputs.push(Output::Observed(observed, stage));
        }
    }

    /// Handles the close of a client's socket. The requests that it has sent still arrive.
    pub(super) fn client_closed(&mut self, conn: u32) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.is_abandoned = true;
        self.abandon_pending(&mut connection);
        self.connections.insert(conn, connection);
        self.pump(conn);
    }

    /// Handles an input of a connection in the world.
    pub(super) fn relay(&mut self, conn: u32, input: Input) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        if let Input::Response { correlation, response, .. } = input {
            let mut sent = connection.exchanges.iter_mut().take(connection.sent);
            // The network may duplicate a response.
            let found = sent.find(|it| it.correlation == correlation && it.reply.is_none());
            let Some(exchange) = found else { return };
            let Some((client, _)) = &connection.client else { return };
            if let Some(request) = &exchange.request {
                self.traffic.on_response(&self.run, request, &response);
            }
            let response = exchange.on_response(response, None);
            let observed = exchange.observed(conn, client, self.run.world.now());
            self.observe(observed, Stage::Responded(response));
        } else if let Input::Opened { .. } = input {
            connection.is_open = true;
        } else {
            return self.discard(conn);
        }
        self.pump(conn);
    }

    /// Passes on every message of a connection that can pass.
    pub(super) fn pump(&mut self, conn: u32) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        let is_over = match connection.process() {
            None => connection.is_abandoned,
            Some(process) if !self.run.world.is_up(process) => true,
            Some(process) if self.run.world.is_paused(process) => false,
            Some(process) => self.pump_running(conn, &mut connection, process).is_none(),
        };
        if is_over {
            self.close(conn, connection);
        } else {
            self.connections.insert(conn, connection);
        }
    }

    /// Returns `None` if the connection must close.
    fn pump_running(
        &mut self,
        conn: u32,
        connection: &mut Connection,
        process: ProcessId,
    ) -> Option<()> {
        if connection.broken_at.is_some_and(|at| at <= self.run.world.now()) {
            return None;
        }
        if !std::mem::replace(&mut connection.is_dialed, true) {
            let to = self.run.world.endpoint(connection.broker);
            self.run.emit(process, Effect::Connect { conn: id_of(conn), to });
        }
        let is_readable = connection.is_open && connection.muted_until <= self.run.world.now();
        while is_readable && connection.sent < connection.exchanges.len() {
            let index = connection.sent;
            if !self.passes(conn, connection, index)? {
                break;
            }
            let exchange = &mut connection.exchanges[index];
            if let Some(request) = exchange.forward() {
                let correlation = exchange.correlation;
                self.run.emit(process, Effect::Send { conn: id_of(conn), correlation, request });
            }
            connection.sent += 1;
        }
        if connection.is_abandoned {
            return connection.next_request_gate().filter(|gate| *gate != Gate::Dropped).map(drop);
        }
        while connection.sent > 0
            && connection.exchanges[0].reply.is_some()
            && self.passes(conn, connection, 0)?
        {
            let exchange = connection.exchanges.pop_front()?;
            connection.sent -= 1;
            let bytes = self.deliver(conn, &connection.client.as_ref()?.0, exchange)?;
            self.outputs.push(Output::Reply { conn, bytes });
        }
        Some(())
    }

    /// Returns whether a message may pass its gate now, or `None` if the connection must close.
    fn passes(&mut self, conn: u32, connection: &mut Connection, index: usize) -> Option<bool> {
        if connection.exchanges[index].gate == Gate::Unchecked {
            connection.exchanges[index].gate = self.apply_rules(conn, connection, index);
        }
        match connection.exchanges[index].gate {
            Gate::Open => Some(true),
            Gate::Until(at) => Some(at <= self.run.world.now()),
            Gate::Dropped => {
                self.break_connection(conn, connection);
                Some(false)
            }
            Gate::Unchecked | Gate::Held(_) | Gate::Busy => Some(false),
            Gate::Closing => None,
        }
    }

    /// Encodes a response for its client, and counts its records.
    fn deliver(&mut self, conn: u32, client: &Arc<str>, exchange: Exchange) -> Option<Bytes> {
        let observed = exchange.observed(conn, client, self.run.world.now());
        let mut response = match exchange.reply? {
            Reply::Encoded(bytes) => return Some(bytes),
            Reply::Response(response, _) => response,
        };
        let compacted = self.emulates_compaction.then(|| fetch::compacted(&response)).flatten();
        response = compacted.map_or(response, Arc::new);
        self.observe(observed, Stage::Delivered(Arc::clone(&response)));
        let request = exchange.request?;
        let floors = &exchange.context.floors;
        let (acked, fetched) =
            self.traffic.on_delivery(&self.run, client, &request, floors, &response);
        if acked + fetched > 0 {
            let client = self.clients.named(client);
            client.acked += acked;
            client.fetched += fetched;
            let totals = self.run.workload.external.entry(client.process).or_default();
            totals.acked += acked;
            totals.consumed += fetched;
        }
        self.advertise(client, &mut response);
        if self.is_observed && !self.emulates_compaction {
            let filled = fetch::with_partial_batches(&self.run, &request, &response);
            response = filled.map_or(response, Arc::new);
        }
        let encoded = wire::encode_response(exchange.head, &response);
        let notice = |error| Output::Notice(format!("cannot encode a response: {error}"));
        encoded.map_err(|error| self.outputs.push(notice(error))).ok()
    }

    /// Replaces the names of brokers in the world with their real addresses.
    fn advertise(&self, client: &str, response: &mut Arc<Response>) {
        if !matches!(
            **response,
            Response::Metadata(_) | Response::DescribeCluster(_) | Response::FindCoordinator(_)
        ) {
            return;
        }
        let addresses = self.client_addresses.get(client).unwrap_or(&self.addresses);
        for (node, endpoint) in endpoints(Arc::make_mut(response)) {
            if let Some(real) = addresses.get(&node) {
                endpoint.clone_from(real);
            }
        }
    }

    /// Tells the traffic report that the client gets no response to its pending requests.
    pub(super) fn abandon_pending(&mut self, connection: &mut Connection) {
        let Some((client, _)) = &connection.client else { return };
        for Exchange { request, context, .. } in &mut connection.exchanges {
            if !context.is_loss_reported
                && let Some(request) = request
            {
                self.traffic.produced.abandoned(&self.run, client, request, &context.floors);
            }
            context.is_loss_reported = true;
        }
    }

    /// Closes a connection at both ends, if it still exists.
    pub(super) fn discard(&mut self, conn: u32) {
        if let Some(connection) = self.connections.remove(&conn) {
            self.close(conn, connection);
        }
    }

    fn close(&mut self, conn: u32, mut connection: Connection) {
        self.abandon_pending(&mut connection);
        let world = &self.run.world;
        let process = connection.process().filter(|it| world.is_up(*it) && !world.is_paused(*it));
        if let (Some(process), true) = (process, connection.is_dialed) {
            self.run.emit(process, Effect::Close { conn: id_of(conn) });
        }
        self.outputs.push(Output::Close { conn });
    }
}
