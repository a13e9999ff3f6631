//! Outbound connections: connecting, reconnect backoff, correlation ids and request timeouts.
//!
//! After Kafka's `NetworkClient`: there is one connection to a peer, with several requests in
//! flight, which are answered in order. If the connection breaks or a request times out, all
//! requests in flight on it fail, and the owner decides which to send again. [`Turns`] is for the
//! other end: requests that come in on one connection.

mod turns;

pub use turns::Turns;

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{ConnId, CorrelationId, Endpoint};
use crate::machine::{Effect, Effects};
use crate::message::Request;
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};

/// One owner's connections by peer, in a connection space of their own (see [`ConnId::outbound`]).
/// `P` names a peer. The owner gives a `T` with each request, and gets it back with the answer.
#[derive(Clone, Debug)]
pub struct Channels<P, T> {
    space: u8,
    backoff: Backoff,
    next_conn: u64,
    next_correlation: u32,
    /// In the order of their peers. They are few.
    channels: Vec<(P, Channel<T>)>,
    /// The next timeout. Every step asks for it, and few change it.
    deadline: Option<Instant>,
}

/// An exponential backoff with jitter (KIP-580): `base * 2^failures` up to `max`, times 0.8 to 1.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Backoff {
    pub base: Duration,
    pub max: Duration,
}

impl Backoff {
    /// How long to wait after `failures` failures in a row (the first failure counts 0).
    pub fn after(self, failures: u32, rng: &mut Rng) -> Duration {
        let full = self.base.saturating_mul(1 << failures.min(20)).min(self.max);
        let fifth = full / 5;
        rng.duration(full.saturating_sub(fifth), full.saturating_add(fifth))
    }
}

#[derive(Clone, Debug)]
struct Channel<T> {
    state: State,
    /// Failed connection attempts in a row.
    failures: u32,
    in_flight: VecDeque<InFlight<T>>,
}

/// Kafka's `socket.connection.setup.timeout.ms`.
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq)]
enum State {
    /// No new attempt before this instant.
    Down {
        until: Instant,
    },
    Dialling {
        conn: ConnId,
        /// When the attempt times out, since a lost SYN has no answer at all.
        until: Instant,
    },
    Open {
        conn: ConnId,
    },
}

impl State {
    fn dials(&self, of: ConnId) -> bool {
        matches!(self, State::Dialling { conn, .. } if *conn == of)
    }
}

#[derive(Clone, Debug)]
struct InFlight<T> {
    correlation: CorrelationId,
    deadline: Instant,
    tag: T,
}

impl<P: Ord + Clone, T> Channels<P, T> {
    #[must_use]
    pub fn new(space: u8, backoff: Backoff) -> Self {
        Channels {
            space,
            backoff,
            next_conn: 0,
            next_correlation: 0,
            channels: Vec::new(),
            deadline: None,
        }
    }

    /// Where a peer's channel is, or else where it belongs.
    fn place(&self, peer: &P) -> Result<usize, usize> {
        self.channels.binary_search_by(|(other, _)| other.cmp(peer))
    }

    fn get(&self, peer: &P) -> Option<&Channel<T>> {
        Some(&self.channels[self.place(peer).ok()?].1)
    }

    /// Whether a connection belongs to this pool.
    #[must_use]
    pub fn owns(&self, conn: ConnId) -> bool {
        conn.space() == self.space
    }

    /// Whether a request can be sent now. If not, opens a connection, unless it must back off. The
    /// owner tries again when the connection is [`Ready`], or at the deadline.
    ///
    /// [`Ready`]: Channels::opened
    pub fn ready(&mut self, now: Instant, peer: &P, to: &Endpoint, out: &mut Effects) -> bool {
        let place = self.place(peer).unwrap_or_else(|place| {
            let state = State::Down { until: now };
            let channel = Channel { state, failures: 0, in_flight: VecDeque::new() };
            self.channels.insert(place, (peer.clone(), channel));
            place
        });
        let (_, channel) = &mut self.channels[place];
        match channel.state {
            State::Open { .. } => true,
            State::Dialling { .. } => false,
            State::Down { until } if until > now => false,
            State::Down { .. } => {
                let conn = ConnId::outbound(self.space, self.next_conn);
                self.next_conn += 1;
                channel.state = State::Dialling { conn, until: now + SETUP_TIMEOUT };
                self.renew_deadline();
                out.push(Effect::Connect { conn, to: to.clone() });
                false
            }
        }
    }

    /// Requests without an answer yet.
    #[must_use]
    pub fn in_flight(&self, peer: &P) -> usize {
        self.get(peer).map_or(0, |channel| channel.in_flight.len())
    }

    /// Whether a request can be sent now. Opens no connection.
    #[must_use]
    pub fn is_open(&self, peer: &P) -> bool {
        self.get(peer).is_some_and(|channel| matches!(channel.state, State::Open { .. }))
    }

    /// Whether a connection is being opened.
    #[must_use]
    pub fn is_dialling(&self, peer: &P) -> bool {
        self.get(peer).is_some_and(|channel| matches!(channel.state, State::Dialling { .. }))
    }

    /// Closes all connections, and drops the requests in flight.
    pub fn close_all(&mut self, out: &mut Effects) {
        self.deadline = None;
        for (_, channel) in core::mem::take(&mut self.channels) {
            if let State::Open { conn } | State::Dialling { conn, .. } = channel.state {
                out.push(Effect::Close { conn });
            }
        }
    }

    /// When [`Channels::ready`] may connect again, if it must back off.
    #[must_use]
    pub fn blocked_until(&self, peer: &P) -> Option<Instant> {
        match self.get(peer)?.state {
            State::Down { until } => Some(until),
            State::Dialling { .. } | State::Open { .. } => None,
        }
    }

    /// Sends on an open connection; `tag` comes back with the answer or the failure.
    ///
    /// # Panics
    /// If the channel is not [`ready`](Channels::ready).
    pub fn send(
        &mut self,
        peer: &P,
        request: Arc<Request>,
        deadline: Instant,
        tag: T,
        out: &mut Effects,
    ) {
        let (channel, correlation) = self.transmit(peer, request, out);
        channel.in_flight.push_back(InFlight { correlation, deadline, tag });
        self.deadline = earliest([self.deadline, Some(deadline)]);
    }

    /// Sends a request that has no answer (Produce with acks=0).
    ///
    /// # Panics
    /// If the channel is not [`ready`](Channels::ready).
    pub fn send_one_way(&mut self, peer: &P, request: Arc<Request>, out: &mut Effects) {
        self.transmit(peer, request, out);
    }

    fn transmit(
        &mut self,
        peer: &P,
        request: Arc<Request>,
        out: &mut Effects,
    ) -> (&mut Channel<T>, CorrelationId) {
        let correlation = CorrelationId(self.next_correlation);
        self.next_correlation = self.next_correlation.wrapping_add(1);
        let place = self.place(peer).expect("only an open channel sends");
        let (_, channel) = &mut self.channels[place];
        let State::Open { conn } = channel.state else { panic!("only an open channel sends") };
        out.push(Effect::Send { conn, correlation, request });
        (channel, correlation)
    }

    /// Takes `Input::Opened`. Gives the peer, which is ready now.
    pub fn opened(&mut self, conn: ConnId) -> Option<P> {
        let (peer, channel) =
            self.channels.iter_mut().find(|(_, channel)| channel.state.dials(conn))?;
        channel.state = State::Open { conn };
        let peer = peer.clone();
        self.renew_deadline();
        Some(peer)
    }

    /// Takes `Input::Closed`. Gives the peer and the requests that were in flight, oldest first;
    /// none for a connection that is not among these any more.
    pub fn closed(&mut self, now: Instant, conn: ConnId, rng: &mut Rng) -> Option<(P, Vec<T>)> {
        let (peer, channel) = self.channels.iter_mut().find(|(_, channel)| {
            channel.state.dials(conn) || channel.state == State::Open { conn }
        })?;
        let wait = self.backoff.after(channel.failures, rng);
        channel.failures = channel.failures.saturating_add(1);
        channel.state = State::Down { until: now + wait };
        let lost = (peer.clone(), channel.in_flight.drain(..).map(|request| request.tag).collect());
        self.renew_deadline();
        Some(lost)
    }

    /// Takes `Input::Response`. Gives the peer and the request's tag; none if the request is not in
    /// flight any more (the answer is a duplicate, or came over an old connection).
    pub fn answered(&mut self, conn: ConnId, correlation: CorrelationId) -> Option<(P, T)> {
        let (peer, channel) =
            self.channels.iter_mut().find(|(_, channel)| channel.state == State::Open { conn })?;
        let index =
            channel.in_flight.iter().position(|request| request.correlation == correlation)?;
        channel.failures = 0;
        let request = channel.in_flight.remove(index).expect("the index was just found");
        let peer = peer.clone();
        if self.deadline == Some(request.deadline) {
            self.renew_deadline();
        }
        Some((peer, request.tag))
    }

    /// Closes connections with an overdue request, or that did not open in time. Gives the requests
    /// that were in flight on them.
    pub fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) -> Vec<(P, Vec<T>)> {
        if self.deadline.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let late: Vec<ConnId> = self
            .channels
            .iter()
            .filter_map(|(_, channel)| match channel.state {
                State::Dialling { conn, until } => (until <= now).then_some(conn),
                State::Open { conn } => {
                    channel.in_flight.iter().any(|request| request.deadline <= now).then_some(conn)
                }
                State::Down { .. } => None,
            })
            .collect();
        late.into_iter()
            .filter_map(|conn| {
                out.push(Effect::Close { conn });
                self.closed(now, conn, rng)
            })
            .collect()
    }

    /// Closes the connection to a peer. Gives the requests that were in flight.
    pub fn close(&mut self, peer: &P, out: &mut Effects) -> Vec<T> {
        let Ok(place) = self.place(peer) else { return Vec::new() };
        let (_, channel) = self.channels.remove(place);
        self.renew_deadline();
        if let State::Open { conn } | State::Dialling { conn, .. } = channel.state {
            out.push(Effect::Close { conn });
        }
        channel.in_flight.into_iter().map(|request| request.tag).collect()
    }

    /// The next timeout of a request or a dial. The end of a backoff is not included: an owner that
    /// has something to send asks [`Channels::blocked_until`].
    #[must_use]
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    fn renew_deadline(&mut self) {
        let mut first = None;
        for (_, channel) in &self.channels {
            if let State::Dialling { until, .. } = channel.state {
                first = earliest([first, Some(until)]);
            }
            for request in &channel.in_flight {
                first = earliest([first, Some(request.deadline)]);
            }
        }
        self.deadline = first;
    }
}

#[cfg(test)]
mod table;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::metadata::MetadataRequest;

    fn request() -> Arc<Request> {
        Arc::new(Request::Metadata(MetadataRequest {
            topics: None,
            allow_auto_topic_creation: false,
        }))
    }

    fn endpoint() -> Endpoint {
        Endpoint { host: "b1".into(), port: 9092 }
    }

    fn channels() -> Channels<u8, &'static str> {
        let backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };
        Channels::new(1, backoff)
    }

    #[test]
    fn a_request_comes_back_with_its_tag_once() {
        let (mut channels, mut out) = (channels(), Effects::new());
        let now = Instant::ZERO;
        assert!(!channels.ready(now, &7, &endpoint(), &mut out));
        let conn = ConnId::outbound(1, 0);
        assert_eq!(out.as_slice(), [Effect::Connect { conn, to: endpoint() }]);
        assert_eq!(channels.opened(conn), Some(7));
        assert!(channels.ready(now, &7, &endpoint(), &mut out));
        channels.send(&7, request(), now + Duration::from_secs(1), "tag", &mut out);
        assert_eq!(channels.answered(conn, CorrelationId(0)), Some((7, "tag")));
        assert_eq!(channels.answered(conn, CorrelationId(0)), None);
    }

    #[test]
    fn a_dial_without_an_answer_is_given_up() {
        let (mut channels, mut out, mut rng) = (channels(), Effects::new(), Rng::from_number(1));
        channels.ready(Instant::ZERO, &7, &endpoint(), &mut out);
        assert!(channels.is_dialling(&7) && !channels.is_open(&7));
        let until = channels.deadline().expect("a dial has a deadline");
        assert_eq!(until, Instant::ZERO + SETUP_TIMEOUT);
        assert_eq!(channels.expire(until, &mut rng, &mut out), [(7, alloc::vec![])]);
        assert!(channels.blocked_until(&7).is_some());
    }

    #[test]
    fn a_late_answer_closes_the_connection_and_fails_what_is_in_flight() {
        let (mut channels, mut out, mut rng) = (channels(), Effects::new(), Rng::from_number(1));
        let now = Instant::ZERO;
        channels.ready(now, &7, &endpoint(), &mut out);
        channels.opened(ConnId::outbound(1, 0));
        channels.send(&7, request(), now + Duration::from_secs(1), "first", &mut out);
        channels.send(&7, request(), now + Duration::from_secs(9), "second", &mut out);
        let late = now + Duration::from_secs(1);
        assert_eq!(channels.deadline(), Some(late));
        assert_eq!(
            channels.expire(late, &mut rng, &mut out),
            [(7, alloc::vec!["first", "second"])]
        );
        assert!(!channels.ready(late, &7, &endpoint(), &mut out), "the backoff holds");
        let until = channels.blocked_until(&7).expect("down");
        assert!(until >= late + Duration::from_millis(40));
        assert!(!channels.ready(until, &7, &endpoint(), &mut out));
        assert_eq!(channels.opened(ConnId::outbound(1, 1)), Some(7));
    }
}
