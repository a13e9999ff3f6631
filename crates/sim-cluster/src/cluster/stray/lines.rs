//! The operator's process: an admin client, and beside it the connections of stray clients. Each of
//! their requests has a connection to itself, as a JoinGroup may wait for the next one, and is sent
//! once.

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
use seedlog_sim_check::is_stray;

use super::{errors, subject};

/// The connection space of stray clients.
pub const SPACE: u8 = 9;
/// For one more, the connection that has waited longest is closed.
const LINES: usize = 12;
/// Between two searches for a coordinator, and after a connection has failed.
const BACKOFF: Duration = Duration::from_millis(25);

type Key = (CoordinatorKind, Arc<str>);

#[derive(Clone)]
pub struct Operator {
    admin: Admin,
    setup: Arc<AdminSetup>,
    coordinators: BTreeMap<Key, Endpoint>,
    lines: BTreeMap<ConnId, Line>,
    /// How many requests of strays were sent.
    sent: u32,
    next_search: Instant,
}

#[derive(Clone)]
struct Line {
    to: Endpoint,
    asked: Option<Asked>,
}

#[derive(Clone)]
struct Asked {
    call: CallId,
    key: Key,
    correlation: CorrelationId,
    request: Arc<Request>,
    until: Instant,
}

impl Asked {
    fn send(&self, conn: ConnId, out: &mut Effects) {
        let (correlation, request) = (self.correlation, Arc::clone(&self.request));
        out.push(Effect::Send { conn, correlation, request });
    }
}

fn key_of(request: &Request) -> Option<Key> {
    let (kind, keys) = subject(request)?;
    keys.first().filter(|key| is_stray(key)).map(|key| (kind, Arc::clone(key)))
}

impl Operator {
    /// Whether a call is a stray client's, and not the admin client's.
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
            lines: BTreeMap::new(),
            sent: 0,
            next_search: Instant::ZERO,
        }
    }

    pub fn check(&self) {
        self.admin.check();
    }

    /// While the coordinator is not known, the search for it takes the place of the request.
    fn ask(&mut self, now: Instant, call: CallId, key: Key, request: &Request, out: &mut Effects) {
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
        let (correlation, request) = (CorrelationId(self.sent), Arc::new(request));
        let until = now + self.setup.config.request_timeout;
        let asked = Asked { call, key, correlation, request, until };
        let mut lines = self.lines.iter_mut();
        if let Some((conn, line)) = lines.find(|(_, line)| line.to == to && line.asked.is_none()) {
            asked.send(*conn, out);
            line.asked = Some(asked);
            return;
        }
        if self.lines.len() >= LINES
            && let Some((conn, _)) = self.deadlines().min_by_key(|(_, until)| *until)
        {
            out.push(Effect::Close { conn });
            self.closed(now, conn, out);
        }
        let conn = ConnId::outbound(SPACE, self.sent.into());
        out.push(Effect::Connect { conn, to: to.clone() });
        self.lines.insert(conn, Line { to, asked: Some(asked) });
    }

    fn deadlines(&self) -> impl Iterator<Item = (ConnId, Instant)> {
        self.lines.iter().filter_map(|(conn, line)| Some((*conn, line.asked.as_ref()?.until)))
    }

    fn answered(&mut self, asked: Asked, response: Arc<Response>, out: &mut Effects) {
        if let Response::FindCoordinator(found) = &*response {
            let endpoint = found.coordinators.first().and_then(|it| it.endpoint.clone());
            self.coordinators.extend(endpoint.map(|endpoint| (asked.key, endpoint)));
        } else if errors(&response).first() == Some(&ErrorCode::NotCoordinator) {
            self.coordinators.remove(&asked.key);
        }
        out.push(Effect::Return { call: asked.call, outcome: Outcome::Answered(response) });
    }

    fn closed(&mut self, now: Instant, conn: ConnId, out: &mut Effects) {
        let Some(asked) = self.lines.remove(&conn).and_then(|line| line.asked) else { return };
        self.coordinators.remove(&asked.key);
        self.next_search = now + BACKOFF;
        let outcome = Outcome::Unknown(ErrorCode::NetworkException);
        out.push(Effect::Return { call: asked.call, outcome });
    }
}

impl Machine for Operator {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are the admin client's")]
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, op } = &input
            && let Op::Admin(request) = &**op
            && let Some(key) = key_of(request)
        {
            return self.ask(now.mono, *call, key, request, out);
        }
        match input {
            Input::Opened { conn } if conn.space() == SPACE => {
                if let Some(asked) = self.lines.get(&conn).and_then(|line| line.asked.as_ref()) {
                    asked.send(conn, out);
                }
            }
            Input::Closed { conn } if conn.space() == SPACE => self.closed(now.mono, conn, out),
            Input::Response { conn, correlation, response } if conn.space() == SPACE => {
                let line = self.lines.get_mut(&conn);
                let asked =
                    line.and_then(|it| it.asked.take_if(|it| it.correlation == correlation));
                if let Some(asked) = asked {
                    self.answered(asked, response, out);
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
