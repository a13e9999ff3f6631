//! Serializes the requests of each inbound connection.
//!
//! Kafka mutes a connection from the time it reads a request until it sends the response
//! (`SocketServer`), even while the request is in purgatory. A producer's batches therefore cannot
//! be reordered when one of them is delayed. A client needs two connections for two concurrent
//! requests. A connection stays muted after the response while its client is throttled.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;
use rustc_hash::FxBuildHasher;

use crate::ids::{ConnId, CorrelationId};
use crate::machine::{Effect, Effects, Input};
use crate::message::Request;
use crate::time::{Instant, Timers};

/// The current request and the queued requests of each connection. The driver bounds the queue,
/// because it stops reading from a connection with too many outstanding requests.
#[derive(Clone, Debug, Default)]
pub struct RequestQueues {
    lines: IndexMap<ConnId, RequestQueue, FxBuildHasher>,
    /// The end of the throttle time of each throttled connection.
    muted: Timers<ConnId>,
}

#[derive(Clone, Debug)]
struct RequestQueue {
    /// The request in progress, or `None` while the connection is throttled.
    served: Option<CorrelationId>,
    waiting: VecDeque<(CorrelationId, Arc<Request>)>,
}

impl RequestQueues {
    /// Returns the input if it can be processed now. A request on a busy connection is queued, and
    /// [`Self::next`] returns it later.
    pub fn admit(&mut self, input: Input) -> Option<Input> {
        match input {
            Input::Request { from, correlation, request } => match self.lines.entry(from) {
                Entry::Occupied(line) => {
                    line.into_mut().waiting.push_back((correlation, request));
                    None
                }
                Entry::Vacant(free) => {
                    free.insert(RequestQueue {
                        served: Some(correlation),
                        waiting: VecDeque::new(),
                    });
                    Some(Input::Request { from, correlation, request })
                }
            },
            Input::Closed { conn } => {
                self.close(conn);
                Some(Input::Closed { conn })
            }
            other @ (Input::Wake
            | Input::Opened { .. }
            | Input::Response { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Call { .. }
            | Input::Identified { .. }) => Some(other),
        }
    }

    /// Scans the effects from index `seen` on for a completed request, and returns the next queued
    /// request of its connection.
    pub fn next(&mut self, out: &Effects, seen: &mut usize) -> Option<Input> {
        while let Some(effect) = out.as_slice().get(*seen) {
            *seen += 1;
            let (from, done) = match effect {
                Effect::Respond { to, correlation, .. } | Effect::Served { to, correlation } => {
                    (*to, *correlation)
                }
                Effect::Close { conn } => {
                    self.close(*conn);
                    continue;
                }
                Effect::Connect { .. }
                | Effect::Send { .. }
                | Effect::Create { .. }
                | Effect::Append { .. }
                | Effect::Flush { .. }
                | Effect::Truncate { .. }
                | Effect::Trim { .. }
                | Effect::Roll { .. }
                | Effect::Rewrite { .. }
                | Effect::Remove { .. }
                | Effect::Save { .. }
                | Effect::Delete { .. }
                | Effect::Load { .. }
                | Effect::Return { .. }
                | Effect::Note(_)
                | Effect::Halt => continue,
            };
            let line = self.lines.get_mut(&from).filter(|line| line.served == Some(done));
            let Some(line) = line else { continue };
            if self.muted.get(&from).is_some() {
                line.served = None;
            } else if let Some(input) = self.advance(from) {
                return Some(input);
            }
        }
        None
    }

    /// Keeps a connection muted until `until`. Call it before [`Self::next`] sees the response to
    /// the connection's current request.
    pub fn mute(&mut self, conn: ConnId, until: Instant) {
        self.muted.set(conn, until);
    }

    /// Unmutes connections whose throttle time has passed, until one has a queued request, and
    /// returns that request.
    pub fn unmute(&mut self, now: Instant) -> Option<Input> {
        loop {
            let conn = self.muted.pop_due(now)?;
            if let Some(input) = self.advance(conn) {
                return Some(input);
            }
        }
    }

    /// Returns when to call [`Self::unmute`].
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.muted.next()
    }

    /// Returns the next queued request of a connection, or marks the connection as idle.
    fn advance(&mut self, from: ConnId) -> Option<Input> {
        let Entry::Occupied(mut line) = self.lines.entry(from) else { return None };
        let Some((correlation, request)) = line.get_mut().waiting.pop_front() else {
            line.swap_remove();
            return None;
        };
        line.get_mut().served = Some(correlation);
        Some(Input::Request { from, correlation, request })
    }

    fn close(&mut self, conn: ConnId) {
        self.lines.swap_remove(&conn);
        self.muted.cancel(&conn);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::error::ErrorCode;
    use crate::message::Response;
    use crate::message::metadata::MetadataRequest;
    use crate::message::store::StoreResponse;

    fn request(conn: u64, number: u32) -> Input {
        let request = MetadataRequest { topics: None, allow_auto_topic_creation: false };
        let request = Arc::new(Request::Metadata(request));
        let from = ConnId::inbound(conn);
        Input::Request { from, correlation: CorrelationId(number), request }
    }

    fn respond(conn: u64, number: u32) -> Effect {
        let response = Arc::new(Response::Store(StoreResponse::Failed(ErrorCode::None)));
        let correlation = CorrelationId(number);
        Effect::Respond { to: ConnId::inbound(conn), correlation, response }
    }

    /// Returns the queued requests that these effects release.
    fn after(turns: &mut RequestQueues, effects: impl IntoIterator<Item = Effect>) -> Vec<Input> {
        let mut out = Effects::new();
        let mut seen = 0;
        effects.into_iter().for_each(|effect| out.push(effect));
        core::iter::from_fn(|| turns.next(&out, &mut seen)).collect()
    }

    #[test]
    fn a_request_waits_for_the_previous_response() {
        let mut turns = RequestQueues::default();
        assert_eq!(turns.admit(request(1, 0)), Some(request(1, 0)));
        assert_eq!(turns.admit(request(1, 1)), None);
        assert_eq!(turns.admit(request(1, 2)), None);
        assert_eq!(
            turns.admit(request(2, 0)),
            Some(request(2, 0)),
            "other connections are not blocked"
        );
        assert_eq!(after(&mut turns, [respond(1, 2), respond(2, 0)]), []);
        assert_eq!(after(&mut turns, [respond(1, 0)]), [request(1, 1)]);
        let served = Effect::Served { to: ConnId::inbound(1), correlation: CorrelationId(1) };
        assert_eq!(after(&mut turns, [served]), [request(1, 2)], "`Served` also releases it");
        assert_eq!(after(&mut turns, [respond(1, 2)]), []);
        assert!(turns.lines.is_empty());
    }

    #[test]
    fn a_muted_connection_is_not_read_until_its_throttle_time_has_passed() {
        let mut turns = RequestQueues::default();
        let until = Instant::from_nanos(9);
        turns.admit(request(1, 0));
        turns.mute(ConnId::inbound(1), until);
        assert_eq!(after(&mut turns, [respond(1, 0)]), []);
        assert_eq!(turns.admit(request(1, 1)), None);
        assert_eq!((turns.unmute(Instant::ZERO), turns.deadline()), (None, Some(until)));
        assert_eq!(turns.unmute(until), Some(request(1, 1)));
        assert_eq!(after(&mut turns, [respond(1, 1)]), []);
        assert!(turns.lines.is_empty());
    }

    #[test]
    fn closing_a_connection_drops_its_queued_requests() {
        for by_peer in [true, false] {
            let mut turns = RequestQueues::default();
            let conn = ConnId::inbound(1);
            turns.admit(request(1, 0));
            turns.admit(request(1, 1));
            if by_peer {
                turns.admit(Input::Closed { conn });
            } else {
                assert_eq!(after(&mut turns, [Effect::Close { conn }]), []);
            }
            assert_eq!(after(&mut turns, [respond(1, 0)]), []);
            assert!(turns.lines.is_empty());
        }
    }
}
