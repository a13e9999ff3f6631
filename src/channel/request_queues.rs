//! Serializes the requests of each inbound connection.
//!
//! Kafka mutes a connection from the time it reads a request until it sends the response
//! (`SocketServer`), even while the request is in purgatory. A producer's batches therefore cannot
//! be reordered when one of them is delayed. A client needs two connections for two concurrent
//! requests.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;
use rustc_hash::FxBuildHasher;

use crate::ids::{ConnId, CorrelationId};
use crate::machine::{Effect, Effects, Input};
use crate::message::Request;

/// The current request and the queued requests of each connection. The driver bounds the queue,
/// because it stops reading from a connection with too many outstanding requests.
#[derive(Clone, Debug, Default)]
pub struct RequestQueues {
    lines: IndexMap<ConnId, RequestQueue, FxBuildHasher>,
}

#[derive(Clone, Debug)]
struct RequestQueue {
    served: CorrelationId,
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
                    free.insert(RequestQueue { served: correlation, waiting: VecDeque::new() });
                    Some(Input::Request { from, correlation, request })
                }
            },
            Input::Closed { conn } => {
                self.lines.swap_remove(&conn);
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
                    self.lines.swap_remove(conn);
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
            let Entry::Occupied(mut entry) = self.lines.entry(from) else { continue };
            let line = entry.get_mut();
            if line.served != done {
                continue;
            }
            match line.waiting.pop_front() {
                Some((correlation, request)) => {
                    line.served = correlation;
                    return Some(Input::Request { from, correlation, request });
                }
                None => entry.swap_remove(),
            };
        }
        None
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
        let ask = MetadataRequest { topics: None, allow_auto_topic_creation: false };
        let request = Arc::new(Request::Metadata(ask));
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
        let (mut out, mut seen) = (Effects::new(), 0);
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
    fn closing_a_connection_drops_its_queued_requests() {
        for by_peer in [true, false] {
            let (mut turns, conn) = (RequestQueues::default(), ConnId::inbound(1));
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
