//! Outbound connections: connecting, reconnect backoff, correlation ids and request timeouts.
//!
//! Modeled on Kafka's `NetworkClient`. There is one connection per peer. It can have several
//! requests in flight, whose responses arrive in order. If the connection breaks or a request times
//! out, all its in-flight requests fail and the owner decides which to retry. [`RequestQueues`]
//! handles the server side of a connection.

mod fetch_session;
mod request_queues;

pub(crate) use fetch_session::FetchSessionHandler;
pub use request_queues::RequestQueues;

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::ids::{ConnId, CorrelationId, Endpoint};
use crate::machine::{Effect, Effects};
use crate::message::Request;
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};

/// One component's connections, in their own connection id space (see [`ConnId::outbound`]). `P`
/// identifies a peer. `T` is a tag that is passed with each request and returned with its response.
#[derive(Clone, Debug)]
pub struct Channels<P, T> {
    space: u8,
    backoff: Backoff,
    next_conn: u64,
    next_correlation: u32,
    /// Sorted by peer. There are only a few.
    channels: Vec<(P, Channel<T>)>,
    /// The next timeout. Cached because every step reads it and few steps change it.
    deadline: Option<Instant>,
}

/// An exponential backoff with jitter (KIP-580): `base * 2^failures` up to `max`, times 0.8 to 1.2.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Backoff {
    pub base: Duration,
    pub max: Duration,
}

impl Backoff {
    /// Returns the delay after `failures` consecutive failures, counting from 0.
    pub fn after(self, failures: u32, rng: &mut Rng) -> Duration {
        let full = self.base.saturating_mul(1 << failures.min(20)).min(self.max);
        let fifth = full / 5;
        rng.duration(full.saturating_sub(fifth), full.saturating_add(fifth))
    }
}

#[derive(Clone, Debug)]
struct Channel<T> {
    state: State,
    /// The number of consecutive connection failures.
    failures: u32,
    in_flight: VecDeque<InFlight<T>>,
    /// No request is sent before this instant, because the peer has throttled this client.
    throttled_until: Instant,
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
        /// When the attempt times out. A lost SYN produces no error.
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

    /// Returns the index of the peer's channel, or the index at which to insert it.
    fn index_of(&self, peer: &P) -> Result<usize, usize> {
        self.channels.binary_search_by(|(other, _)| other.cmp(peer))
    }

    fn get(&self, peer: &P) -> Option<&Channel<T>> {
        Some(&self.channels[self.index_of(peer).ok()?].1)
    }

    /// Returns whether the connection belongs to this pool.
    #[must_use]
    pub fn owns(&self, conn: ConnId) -> bool {
        conn.space() == self.space
    }

    /// Returns whether a request can be sent now. If not, starts connecting unless a backoff is in
    /// effect. Call it again when the connection is [`Ready`], or at the deadline.
    ///
    /// [`Ready`]: Channels::opened
    pub fn ready(&mut self, now: Instant, peer: &P, to: &Endpoint, out: &mut Effects) -> bool {
        let index = self.index_of(peer).unwrap_or_else(|index| {
            let state = State::Down { until: now };
            let channel = Channel {
                state,
                failures: 0,
                in_flight: VecDeque::new(),
                throttled_until: Instant::ZERO,
            };
            self.channels.insert(index, (peer.clone(), channel));
            index
        });
        let (_, channel) = &mut self.channels[index];
        match channel.state {
            State::Open { .. } => channel.throttled_until <= now,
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

    /// Sends nothing to a peer for `time`, and extends the timeouts of the requests in flight by
    /// that time, because the peer does not read them either (KIP-219).
    pub fn throttle(&mut self, now: Instant, peer: &P, time: Duration) {
        let Ok(index) = self.index_of(peer) else { return };
        let (_, channel) = &mut self.channels[index];
        channel.throttled_until = channel.throttled_until.max(now + time);
        channel.in_flight.iter_mut().for_each(|request| request.deadline += time);
        self.renew_deadline();
    }

    /// Returns the end of the throttle time, if the connection is open and throttled.
    #[must_use]
    pub fn throttled_until(&self, now: Instant, peer: &P) -> Option<Instant> {
        let open = self.get(peer).filter(|channel| matches!(channel.state, State::Open { .. }));
        Some(open?.throttled_until).filter(|until| *until > now)
    }

    /// Returns the number of requests that await a response.
    #[must_use]
    pub fn in_flight(&self, peer: &P) -> usize {
        self.get(peer).map_or(0, |channel| channel.in_flight.len())
    }

    /// Returns whether a request can be sent now, without opening a connection.
    #[must_use]
    pub fn is_open(&self, peer: &P) -> bool {
        self.get(peer).is_some_and(|channel| matches!(channel.state, State::Open { .. }))
    }

    /// Returns whether a connection attempt is in progress.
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

    /// Returns when [`Channels::ready`] may reconnect, if the connection is down.
    #[must_use]
    pub fn blocked_until(&self, peer: &P) -> Option<Instant> {
        match self.get(peer)?.state {
            State::Down { until } => Some(until),
            State::Dialling { .. } | State::Open { .. } => None,
        }
    }

    /// Sends a request on an open connection. `tag` is returned with the response or the failure.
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

    /// Sends a request that has no response (Produce with `acks=0`).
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
        let index = self.index_of(peer).expect("the channel must be open to send");
        let (_, channel) = &mut self.channels[index];
        let State::Open { conn } = channel.state else {
            panic!("the channel must be open to send")
        };
        out.push(Effect::Send { conn, correlation, request });
        (channel, correlation)
    }

    /// Handles `Input::Opened`. Returns the peer that is now ready.
    pub fn opened(&mut self, conn: ConnId) -> Option<P> {
        let (peer, channel) =
            self.channels.iter_mut().find(|(_, channel)| channel.state.dials(conn))?;
        channel.state = State::Open { conn };
        let peer = peer.clone();
        self.renew_deadline();
        Some(peer)
    }

    /// Handles `Input::Closed`. Returns the peer and the tags of its in-flight requests, oldest
    /// first. Returns `None` if the connection is no longer in the pool.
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

    /// Handles `Input::Response`. Returns the peer and the request's tag. Returns `None` if the
    /// response is a duplicate or arrived on an old connection.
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

    /// Closes connections on which a request or the connection attempt timed out. Returns the tags
    /// of their in-flight requests.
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

    /// Closes the connection to a peer. Returns the tags of its in-flight requests.
    pub fn close(&mut self, peer: &P, out: &mut Effects) -> Vec<T> {
        let Ok(index) = self.index_of(peer) else { return Vec::new() };
        let (_, channel) = self.channels.remove(index);
        self.renew_deadline();
        if let State::Open { conn } | State::Dialling { conn, .. } = channel.state {
            out.push(Effect::Close { conn });
        }
        channel.in_flight.into_iter().map(|request| request.tag).collect()
    }

    /// Returns the next request or connection timeout. This excludes the end of a backoff, for
    /// which see [`Channels::blocked_until`].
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
    fn a_response_returns_the_tag_once() {
        let mut channels = channels();
        let mut out = Effects::new();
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
    fn a_connection_attempt_times_out() {
        let mut channels = channels();
        let mut out = Effects::new();
        let mut rng = Rng::from_number(1);
        channels.ready(Instant::ZERO, &7, &endpoint(), &mut out);
        assert!(channels.is_dialling(&7) && !channels.is_open(&7));
        let until = channels.deadline().expect("a connection attempt has a deadline");
        assert_eq!(until, Instant::ZERO + SETUP_TIMEOUT);
        assert_eq!(channels.expire(until, &mut rng, &mut out), [(7, alloc::vec![])]);
        assert!(channels.blocked_until(&7).is_some());
    }

    #[test]
    fn a_timeout_closes_the_connection_and_fails_in_flight_requests() {
        let mut channels = channels();
        let mut out = Effects::new();
        let mut rng = Rng::from_number(1);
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
        assert!(!channels.ready(late, &7, &endpoint(), &mut out), "the backoff is still in effect");
        let until = channels.blocked_until(&7).expect("down");
        assert!(until >= late + Duration::from_millis(40));
        assert!(!channels.ready(until, &7, &endpoint(), &mut out));
        assert_eq!(channels.opened(ConnId::outbound(1, 1)), Some(7));
    }
}
