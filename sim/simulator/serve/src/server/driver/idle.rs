//! What a cluster on a simulated clock does while all of its clients wait.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use seedlog::collections::CompactSort as _;
use seedlog::rng::Rng;
use seedlog::time::Instant;
use tokio::sync::mpsc::UnboundedSender;

use super::{Driver, Message};
use crate::server::socket::{PortId, SocketEvent};

/// Responses that are ready within this time are ordered by the seed, not by their latencies.
const ORDER_WINDOW: Duration = Duration::from_millis(10);

struct Response {
    rank: u64,
    /// It keeps the connection open until the response is sent.
    socket: UnboundedSender<Bytes>,
    bytes: Bytes,
}

/// Ranks the ports by a seed, and keeps responses until their clients wait.
pub struct Order {
    seed: u64,
    ranks: BTreeMap<u32, u64>,
    responses: Vec<Response>,
    release_at: Instant,
}

impl Order {
    fn rank_of_port(&self, (listener, broker): PortId) -> u64 {
        let port = u64::try_from(listener).unwrap_or(0) << 16 | u64::from(broker);
        Rng::from_number(self.seed.rotate_left(32) ^ port).next_u64()
    }

    /// All messages of a connection have the same rank, so they stay in order.
    pub fn rank(&mut self, message: &Message) -> u64 {
        let Message::Socket(event) = message else { return 0 };
        if let SocketEvent::Open { conn, port, .. } = event {
            self.ranks.insert(*conn, self.rank_of_port(*port));
        }
        let (SocketEvent::Open { conn, .. }
        | SocketEvent::Frame { conn, .. }
        | SocketEvent::Close { conn, .. }) = event;
        self.ranks.get(conn).copied().unwrap_or(0)
    }

    pub fn keep(&mut self, now: Instant, conn: u32, socket: UnboundedSender<Bytes>, bytes: Bytes) {
        if self.responses.is_empty() {
            self.release_at = now + ORDER_WINDOW;
        }
        let rank = self.ranks.get(&conn).copied().unwrap_or(0);
        let position = self.responses.partition_point(|earlier| earlier.rank <= rank);
        self.responses.insert(position, Response { rank, socket, bytes });
    }

    /// Sends at most this many responses.
    pub fn release(&mut self, count: usize) {
        for response in self.responses.drain(..count.min(self.responses.len())) {
            let _ = response.socket.send(response.bytes);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        (!self.responses.is_empty()).then_some(self.release_at)
    }
}

impl Driver {
    /// Makes [`Driver::deliver`] pass on messages in an order that a seed decides, and responses
    /// one at a time. [`Driver::turn`] still passes on all of them at once.
    pub fn order_by(&mut self, seed: u64) {
        let release_at = self.now;
        self.order =
            Some(Order { seed, ranks: BTreeMap::new(), responses: Vec::new(), release_at });
    }

    /// Returns whether a response is ready, and waits for [`Driver::deliver`].
    #[must_use]
    pub fn keeps_responses(&self) -> bool {
        self.order.as_ref().and_then(Order::deadline).is_some()
    }

    /// Advances to the present. Returns whether the session had outputs.
    pub fn catch_up(&mut self) -> bool {
        self.now = self.time_of(self.clock.now());
        self.advance()
    }

    /// Advances to the present, and passes on what is due. Returns whether there was anything.
    pub fn deliver(&mut self) -> bool {
        let has_outputs = self.catch_up();
        if let Some(order) = &mut self.order
            && order.deadline().is_some_and(|at| at <= self.now)
        {
            order.release(1);
            return true;
        }
        let mut messages = Vec::from_iter(self.mailbox.1.try_iter());
        if messages.is_empty() {
            return has_outputs;
        }
        if let Some(order) = &mut self.order {
            let ranked = messages.into_iter().map(|message| (order.rank(&message), message));
            let mut ranked = Vec::from_iter(ranked);
            ranked.compact_sort_by_key(|(rank, _)| *rank);
            messages = ranked.into_iter().map(|(_, message)| message).collect();
        }
        messages.into_iter().for_each(|message| self.handle(message));
        self.advance();
        true
    }

    /// Runs the cluster until `limit` or until it has an output, and skips the clock to that time.
    /// The outputs before `earliest` are passed on together.
    pub fn skip(&mut self, earliest: Instant, limit: Instant) {
        let mut time = limit.min(self.order.as_ref().and_then(Order::deadline).unwrap_or(limit));
        while let Some(next) = self.session.next_event().filter(|next| *next <= time) {
            self.session.advance(next, &mut |_| {});
            if self.session.has_outputs() || self.session.next_event() == Some(next) {
                time = next.max(earliest).min(time);
                break;
            }
        }
        self.clock.skip_to(self.origin.0 + time.since(self.origin.1));
        self.now = self.now.max(time);
        self.advance();
    }
}
