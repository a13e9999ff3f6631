//! The operator process: an admin client, and the connections of the fuzzing clients.
//!
//! Fuzzed requests are never retried. A connection carries one at a time, because a JoinGroup can
//! block until another request arrives.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::{Admin, AdminSetup};
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ConnId, CorrelationId, Endpoint};
use seedlog::machine::{Effect, Effects, Input, Machine};
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::{Duration, Instant, Now, earliest};
use seedlog_invariants::is_fuzz_client;

use super::{errors, subject};

/// The connection id space of fuzzing clients.
pub const SPACE: u8 = 9;
/// The maximum number of connections. To open another, the longest-waiting one is closed.
const MAX_CONNECTIONS: usize = 12;
/// The wait between FindCoordinator requests, and after a connection failure.
const BACKOFF: Duration = Duration::from_millis(25);

type Key = (CoordinatorKind, Arc<str>);

#[derive(Clone)]
pub struct Operator {
    admin: Admin,
    setup: Arc<AdminSetup>,
    coordinators: BTreeMap<Key, Endpoint>,
    connections: BTreeMap<ConnId, Connection>,
    /// The number of requests that fuzzing clients have sent.
    sent: u32,
    next_search: Instant,
}

#[derive(Clone)]
struct Connection {
    to: Endpoint,
    in_flight: Option<InFlight>,
}

#[derive(Clone)]
struct InFlight {
    call: CallId,
    key: Key,
    correlation: CorrelationId,
    request: Arc<Request>,
    until: Instant,
}

impl InFlight {
    fn send(&self, conn: ConnId, out: &mut Effects) {
        let correlation = self.correlation;
        let request = Arc::clone(&self.request);
        out.push(Effect::Send { conn, correlation, request });
    }
}

fn key_of(request: &Request) -> Option<Key> {
    let (kind, keys) = subject(request)?;
    keys.first().filter(|key| is_fuzz_client(key)).map(|key| (kind, Arc::clone(key)))
}

impl Operator {
    /// Returns whether a call belongs to a fuzzing client instead of the admin client.
    #[must_use]
    pub fn is_of_stray(op: &Op) -> bool {
        matches!(op, Op::Admin(request) if key_of(request).is_some())
    }

    #[must_use]
    pub fn start(setup: &Arc<AdminSetup>, seed: [u8; 32], now: Now, out: &mut Effects) -> Self {
        Operator {
            admin: Admin::start(setup, seed, now, out),
            setup: Arc::clone(setup),
            coordinators: BTreeMap::new(),
            connections: BTreeMap::new(),
            sent: 0,
            next_search: Instant::ZERO,
        }
    }

    pub fn check(&self) {
        self.admin.check();
    }

    /// Sends a fuzzed request. If the coordinator is unknown, sends FindCoordinator instead.
    fn send_fuzzed(
        &mut self,
        now: Instant,
        call: CallId,
        key: Key,
        request: &Request,
        out: &mut Effects,
    ) {
        let (to, request) = match self.coordinators.get(&key) {
            Some(to) => (to.clone(), request.clone()),
            None if now < self.next_search => {
                let outcome = Outcome::Failed(ErrorCode::CoordinatorNotAvailable);
                return out.push(Effect::Return { call, outcome });
            }
            None => {
                self.next_search = now + BACKOFF;
                let brokers = &self.setup.bootstrap;
                let turn = usize::try_from(self.sent).unwrap_or(0) % brokers.len();
                let find = FindCoordinatorRequest { kind: Some(key.0), keys: vec![key.1.clone()] };
                (brokers[turn].clone(), Request::FindCoordinator(find))
            }
        };
        self.sent += 1;
        let correlation = CorrelationId(self.sent);
        let request = Arc::new(request);
        let until = now + self.setup.config.request_timeout;
        let in_flight = InFlight { call, key, correlation, request, until };
        let mut connections = self.connections.iter_mut();
        if let Some((conn, connection)) = connections
            .find(|(_, connection)| connection.to == to && connection.in_flight.is_none())
        {
            in_flight.send(*conn, out);
            connection.in_flight = Some(in_flight);
            return;
        }
        if self.connections.len() >= MAX_CONNECTIONS
            && let Some((conn, _)) = self.deadlines().min_by_key(|(_, until)| *until)
        {
            out.push(Effect::Close { conn });
            self.closed(now, conn, out);
        }
        let conn = ConnId::outbound(SPACE, self.sent.into());
        out.push(Effect::Connect { conn, to: to.clone() });
        self.connections.insert(conn, Connection { to, in_flight: Some(in_flight) });
    }

    fn deadlines(&self) -> impl Iterator<Item = (ConnId, Instant)> {
        self.connections
            .iter()
            .filter_map(|(conn, connection)| Some((*conn, connection.in_flight.as_ref()?.until)))
    }

    fn on_response(&mut self, in_flight: InFlight, response: Arc<Response>, out: &mut Effects) {
        if let Response::FindCoordinator(found) = &*response {
            let endpoint = found.coordinators.first().and_then(|it| it.endpoint.clone());
            self.coordinators.extend(endpoint.map(|endpoint| (in_flight.key, endpoint)));
        } else if errors(&response).first() == Some(&ErrorCode::NotCoordinator) {
            self.coordinators.remove(&in_flight.key);
        }
        out.push(Effect::Return { call: in_flight.call, outcome: Outcome::Answered(response) });
    }

    fn closed(&mut self, now: Instant, conn: ConnId, out: &mut Effects) {
        let Some(in_flight) =
            self.connections.remove(&conn).and_then(|connection| connection.in_flight)
        else {
            return;
        };
        self.coordinators.remove(&in_flight.key);
        self.next_search = now + BACKOFF;
        let outcome = Outcome::Unknown(ErrorCode::NetworkException);
        out.push(Effect::Return { call: in_flight.call, outcome });
    }
}

impl Machine for Operator {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the admin client handles all other inputs")]
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, op } = &input
            && let Op::Admin(request) = &**op
            && let Some(key) = key_of(request)
        {
            return self.send_fuzzed(now.mono, *call, key, request, out);
        }
        match input {
            Input::Opened { conn } if conn.space() == SPACE => {
                if let Some(in_flight) =
                    self.connections.get(&conn).and_then(|connection| connection.in_flight.as_ref())
                {
                    in_flight.send(conn, out);
                }
            }
            Input::Closed { conn } if conn.space() == SPACE => self.closed(now.mono, conn, out),
            Input::Response { conn, correlation, response } if conn.space() == SPACE => {
                let connection = self.connections.get_mut(&conn);
                let in_flight = connection
                    .and_then(|it| it.in_flight.take_if(|it| it.correlation == correlation));
                if let Some(in_flight) = in_flight {
                    self.on_response(in_flight, response, out);
                }
            }
            other => self.admin.step(now, other, out),
        }
        let late: Vec<_> = self.deadlines().filter(|(_, until)| *until <= now.mono).collect();
        for (conn, _) in late {
            out.push(Effect::Close { conn });
            self.closed(now.mono, conn, out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        earliest([self.admin.deadline(), self.deadlines().map(|(_, until)| until).min()])
    }

    fn listens(&self) -> bool {
        self.admin.listens()
    }
}
