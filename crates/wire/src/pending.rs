//! The requests of one connection whose answers have yet to go out, in their order.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::CorrelationId;
use seedlog::message::Request;

use crate::{Body, Head, Incoming};

/// Requests that are read before the oldest is done, and their bytes but for the newest. The core
/// serves one at a time; the others wait as they would in a socket's buffer.
const MOST: usize = 64;
const MOST_BYTES: usize = 1 << 20;

/// A request that is not done, or whose answer cannot go out yet.
struct Entry<G> {
    correlation: CorrelationId,
    head: Head,
    size: usize,
    /// Until the node gets it.
    request: Option<Arc<Request>>,
    /// Empty if there is none.
    answer: Option<Bytes>,
    is_large: bool,
    _guard: G,
}

/// The in-flight requests of one connection. Responses are released in request order.
///
/// `G` is a guard that is held until the request's response is released, such as a permit for the
/// request's memory.
pub struct Pending<G = ()> {
    all: VecDeque<Entry<G>>,
    /// How many of them, from the oldest on, the node has been given.
    given: usize,
    next: u32,
    bytes: usize,
    /// Whether one is given whose answer may be large.
    awaits_large: bool,
}

impl<G> Default for Pending<G> {
    fn default() -> Self {
        Pending { all: VecDeque::new(), given: 0, next: 0, bytes: 0, awaits_large: false }
    }
}

impl<G> Pending<G> {
    /// Returns whether the caller may read another request from the connection.
    pub fn has_room(&self) -> bool {
        self.all.len() < MOST && self.bytes < MOST_BYTES
    }

    /// Queues a request whose frame was `size` bytes long.
    pub fn push(&mut self, incoming: Incoming, size: usize, guard: G) {
        let (request, answer) = match incoming.body {
            Body::Request(request) => (Some(request), None),
            Body::Response(answer) => (None, Some(answer)),
        };
        let is_produce = |request: &Arc<Request>| matches!(**request, Request::Produce(_));
        let is_large = request.as_ref().is_some_and(|request| !is_produce(request));
        let (correlation, head) = (CorrelationId(self.next), incoming.head);
        self.next = self.next.wrapping_add(1);
        self.bytes += size;
        let _guard = guard;
        self.all.push_back(Entry { correlation, head, size, request, answer, is_large, _guard });
    }

    /// The next request that the node may have. While an answer is on its way that may be large,
    /// there is none: who does not read shall not have many of them in memory.
    pub fn next_request(&mut self) -> Option<(CorrelationId, Arc<Request>)> {
        while !self.awaits_large {
            let entry = self.all.get_mut(self.given)?;
            self.given += 1;
            if let Some(request) = entry.request.take() {
                self.awaits_large = entry.is_large;
                return Some((entry.correlation, request));
            }
        }
        None
    }

    /// What the answer to a request needs to know of it, if somebody waits for it.
    pub fn response_slot(
        &mut self,
        correlation: CorrelationId,
    ) -> Option<(Head, &mut Option<Bytes>)> {
        let entry = self.all.iter_mut().find(|entry| entry.correlation == correlation)?;
        Some((entry.head, &mut entry.answer))
    }

    /// Returns the next response to send. Write it before calling [`Self::next_request`] again.
    pub fn next_response(&mut self) -> Option<Bytes> {
        let entry = self.all.pop_front_if(|entry| entry.answer.is_some())?;
        // One that was answered without the node may have waited behind others.
        self.given = self.given.saturating_sub(1);
        self.awaits_large &= !entry.is_large;
        self.bytes -= entry.size;
        entry.answer
    }
}
