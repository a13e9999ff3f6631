//! Keeps the responses of one connection in request order.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::CorrelationId;
use seedlog::message::Request;

use crate::{Body, Head, Incoming};

/// Limits on the number and total size of queued requests. The latest request may exceed the size.
/// The core handles one request at a time, and the others wait as they would in a socket buffer.
const MAX_REQUESTS: usize = 64;
const MAX_BYTES: usize = 1 << 20;

/// A request that is in progress, or whose response is waiting for earlier ones.
struct Entry<G> {
    correlation: CorrelationId,
    head: Head,
    size: usize,
    /// The request, until it is passed to the node.
    request: Option<Arc<Request>>,
    /// The encoded response. It is empty for a request that has no response.
    response: Option<Bytes>,
    is_large: bool,
    _guard: G,
}

/// The in-flight requests of one connection. Responses are released in request order.
///
/// `G` is a guard that is held until the request's response is released, such as a permit for the
/// request's memory.
pub struct Pending<G = ()> {
    all: VecDeque<Entry<G>>,
    /// The number of entries, from the front, that have been passed to the node.
    given: usize,
    next: u32,
    bytes: usize,
    /// Whether a request with a potentially large response is in progress.
    awaits_large: bool,
}

impl<G> Default for Pending<G> {
    fn default() -> Self {
        Pending { all: VecDeque::new(), given: 0, next: 0, bytes: 0, awaits_large: false }
    }
}

impl<G> Pending<G> {
    /// Returns whether the caller may read another request from the connection.
    pub fn has_capacity(&self) -> bool {
        self.all.len() < MAX_REQUESTS && self.bytes < MAX_BYTES
    }

    /// Queues a request whose frame was `size` bytes long.
    pub fn push(&mut self, incoming: Incoming, size: usize, guard: G) {
        let (request, response) = match incoming.body {
            Body::Request(request) => (Some(request), None),
            Body::Response(response) => (None, Some(response)),
        };
        let is_produce = |request: &Arc<Request>| matches!(**request, Request::Produce(_));
        let is_large = request.as_ref().is_some_and(|request| !is_produce(request));
        let correlation = CorrelationId(self.next);
        let head = incoming.head;
        self.next = self.next.wrapping_add(1);
        self.bytes += size;
        let _guard = guard;
        self.all.push_back(Entry { correlation, head, size, request, response, is_large, _guard });
    }

    /// Returns the next request for the node. Returns `None` while a potentially large response is
    /// outstanding, so that a client that does not read cannot accumulate such responses.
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

    /// Returns the header of a pending request, and the slot for its response.
    pub fn response_slot(
        &mut self,
        correlation: CorrelationId,
    ) -> Option<(Head, &mut Option<Bytes>)> {
        let entry = self.all.iter_mut().find(|entry| entry.correlation == correlation)?;
        Some((entry.head, &mut entry.response))
    }

    /// Returns the next response to send. Write it before calling [`Self::next_request`] again.
    pub fn next_response(&mut self) -> Option<Bytes> {
        let entry = self.all.pop_front_if(|entry| entry.response.is_some())?;
        // A request that the codec handled itself may not have been counted yet.
        self.given = self.given.saturating_sub(1);
        self.awaits_large &= !entry.is_large;
        self.bytes -= entry.size;
        entry.response
    }
}
