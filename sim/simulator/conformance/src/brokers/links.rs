//! Conformance checks D1 and D2: a broker keeps a connection to another server while it needs it,
//! and closes it when a response is overdue.

use std::sync::Arc;

use seedlog::event::Event;
use seedlog::ids::{ConnId, CorrelationId, Endpoint, NodeId};
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::time::{Duration, Instant};

use super::StepView;
use crate::context::CheckContext;
use crate::quorum::controller_at;

/// The id spaces of a broker's outbound connections: to the leaders that it follows, to the active
/// controller, and to other brokers for transactions.
pub const LEADERS: u8 = 2;
pub const CONTROLLER: u8 = 3;
pub const PEERS: u8 = 4;

/// `socket.connection.setup.timeout.ms`.
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

pub type RequestId = (ConnId, CorrelationId);

/// What a connection is used for. Each purpose has its own connection to a server, to avoid
/// head-of-line blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Fetches,
    Reports,
    IsrChanges,
    Work,
    Markers,
    Verifications,
}

#[derive(Clone, Default)]
pub struct Links {
    pub all: Vec<Link>,
    /// The connections that closed in this step.
    pub ended: Vec<Link>,
    /// The request whose response is this step's input.
    pub completed: Option<SentRequest>,
    /// The connections that the broker needed in this step but did not have.
    pub needed: Vec<(Endpoint, Purpose)>,
}

#[derive(Clone)]
pub struct Link {
    pub conn: ConnId,
    pub to: Endpoint,
    pub is_open: bool,
    pub in_flight: Vec<SentRequest>,
    started_at: Instant,
    /// `None` until the purpose can be inferred.
    purpose: Option<Purpose>,
}

#[derive(Clone)]
pub struct SentRequest {
    pub id: RequestId,
    pub request: Arc<Request>,
    /// The response deadline, or `None` if it depends on a client's timeout.
    until: Option<Instant>,
}

impl Purpose {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are forwarded")]
    pub fn of(request: &Request) -> Self {
        match request {
            Request::Fetch(_) => Purpose::Fetches,
            Request::BrokerRegistration(_) | Request::BrokerHeartbeat(_) => Purpose::Reports,
            Request::AlterPartition(_) => Purpose::IsrChanges,
            Request::WriteTxnMarkers(_) => Purpose::Markers,
            Request::AddPartitionsToTxn(_) => Purpose::Verifications,
            _ => Purpose::Work,
        }
    }

    fn timeout(self, at: StepView<'_>) -> Option<Duration> {
        match self {
            Purpose::Reports => Some(2 * at.config().broker_heartbeat_interval),
            Purpose::Fetches | Purpose::IsrChanges | Purpose::Markers => {
                Some(at.config().request_timeout)
            }
            Purpose::Work | Purpose::Verifications => None,
        }
    }
}

impl Link {
    fn is_overdue(&self, now: Instant) -> bool {
        match self.is_open {
            true => self.in_flight.iter().any(|it| it.until.is_some_and(|until| until <= now)),
            false => self.started_at + SETUP_TIMEOUT <= now,
        }
    }

    /// Returns whether the broker has a reason to close the connection in this step.
    fn may_end(&self, at: StepView<'_>, controller: Option<NodeId>, has_left: bool) -> bool {
        let may_be_late =
            self.is_overdue(at.now()) || self.in_flight.iter().any(|it| it.until.is_none());
        let is_unneeded = match self.conn.space() {
            LEADERS => has_left || at.step.notes().any(is_new_role),
            CONTROLLER => controller_at(&self.to) != controller,
            _ => false,
        };
        is_unneeded || (at.is_woken() && may_be_late)
    }
}

fn is_new_role(note: &Event) -> bool {
    matches!(
        note,
        Event::LeaderStarted { .. } | Event::FollowerStarted { .. } | Event::ReplicaStopped { .. }
    )
}

impl Links {
    pub fn step(
        &mut self,
        at: StepView<'_>,
        controller: Option<NodeId>,
        has_left: bool,
        cx: &mut CheckContext<'_>,
    ) {
        self.ended.clear();
        self.needed.clear();
        self.on_input(at.step.input);
        for effect in at.step.effects {
            if let Effect::Send { conn, correlation, request } = effect {
                self.sends((*conn, *correlation), request, at, cx);
            } else if let Effect::Connect { conn, to } = effect
                && (LEADERS..=PEERS).contains(&conn.space())
            {
                let conn = *conn;
                let to = to.clone();
                let started_at = at.now();
                self.all.push(Link {
                    conn,
                    to,
                    is_open: false,
                    in_flight: Vec::new(),
                    started_at,
                    purpose: None,
                });
            } else if let Effect::Close { conn } = effect
                && let Some(link) = self.end(*conn)
            {
                let is_allowed = link.may_end(at, controller, has_left);
                let to = &link.to.host;
                rule!(cx, NoFlood, is_allowed, "closed a connection to {to} without a reason");
            }
        }
        if !at.is_woken() && !at.step.is_audit {
            return;
        }
        for link in &self.all {
            let is_stale = match link.conn.space() {
                LEADERS => has_left,
                CONTROLLER => controller_at(&link.to) != controller,
                _ => false,
            };
            let is_allowed = !(is_stale || (at.is_woken() && link.is_overdue(at.now())));
            rule!(
                cx,
                AnsweredInTime,
                is_allowed,
                "kept a stale or timed-out connection to {}",
                link.to.host
            );
        }
    }

    fn on_input(&mut self, input: &Input) {
        self.completed = None;
        if let Input::Response { conn, correlation, .. } = input
            && let Some(link) = self.of(*conn)
        {
            let index = link.in_flight.iter().position(|it| it.id.1 == *correlation);
            self.completed = index.map(|index| link.in_flight.remove(index));
        } else if let Input::Opened { conn } = input
            && let Some(link) = self.of(*conn)
        {
            link.is_open = true;
        } else if let Input::Closed { conn } = input {
            self.end(*conn);
        }
    }

    fn sends(
        &mut self,
        id: RequestId,
        request: &Arc<Request>,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let Some(link) = self.of(id.0) else { return };
        let purpose = Purpose::of(request);
        let fits_purpose = link.purpose.replace(purpose).is_none_or(|known| known == purpose);
        let may_send = link.in_flight.is_empty()
            || matches!(purpose, Purpose::Work | Purpose::Markers | Purpose::Verifications);
        let api = request.api().name();
        rule!(
            cx,
            NoFlood,
            fits_purpose && may_send,
            "sent {api} on a connection that other requests are using"
        );
        let until = purpose.timeout(at).map(|timeout| at.now() + timeout);
        link.in_flight.push(SentRequest { id, request: Arc::clone(request), until });
    }

    fn of(&mut self, conn: ConnId) -> Option<&mut Link> {
        self.all.iter_mut().find(|link| link.conn == conn)
    }

    fn end(&mut self, conn: ConnId) -> Option<&Link> {
        let index = self.all.iter().position(|link| link.conn == conn)?;
        self.ended.push(self.all.remove(index));
        self.ended.last()
    }

    pub fn peer(&self, conn: ConnId) -> Option<&Endpoint> {
        self.all.iter().find(|link| link.conn == conn).map(|link| &link.to)
    }

    /// Returns the open connections that are known to have `purpose`.
    pub fn ready(&self, purpose: Purpose) -> impl Iterator<Item = &Link> {
        self.all.iter().filter(move |link| link.is_open && link.purpose == Some(purpose))
    }

    /// Returns whether the request's connection closed in this step.
    pub fn is_lost(&self, id: RequestId) -> bool {
        self.ended.iter().any(|link| link.conn == id.0)
    }

    pub fn has_response(&self, id: RequestId) -> bool {
        self.completed.as_ref().is_some_and(|sent| sent.id == id)
    }

    /// Infers the purpose of each new connection to another broker, if exactly one purpose needed
    /// it.
    pub fn attribute(&mut self, at: StepView<'_>) {
        if self.needed.is_empty() {
            return;
        }
        for effect in at.step.effects {
            let Effect::Connect { conn, to } = effect else { continue };
            let mut needed = self.needed.iter().filter(|it| it.0 == *to).map(|it| it.1);
            let only = needed.next().filter(|first| needed.all(|other| other == *first));
            if let Some(link) = self.of(*conn).filter(|_| conn.space() == PEERS) {
                link.purpose = only;
            }
        }
    }
}
