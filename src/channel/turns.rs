//! Inbound connections of a server. It serves one request of a connection at a time.
//!
//! Kafka mutes a connection from a request until its answer is sent (`SocketServer`), also while
//! the request waits in purgatory. So a producer's batches cannot overtake each other, even if one
//! of them has to wait. A client that needs two answers at the same time opens two connections.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use indexmap::IndexMap;
use indexmap::map::Entry;
use rustc_hash::FxBuildHasher;

use crate::ids::{ConnId, CorrelationId};
use crate::machine::{Effect, Effects, Input};
use crate::message::Request;

/// For each connection: the request that is being served, and those that wait behind it. The driver
/// bounds their number, since it stops reading from a connection without answers.
#[derive(Clone, Debug, Default)]
pub struct Turns {
    lines: IndexMap<ConnId, Line, FxBuildHasher>,
}

#[derive(Clone, Debug)]
struct Line {
    served: CorrelationId,
    waiting: VecDeque<(CorrelationId, Arc<Request>)>,
}

impl Turns {
    /// The input, if it can be taken now; a request whose connection is busy comes back from
    /// [`Self::next`].
    pub fn admit(&mut self, input: Input) -> Option<Input> {
        match input {
            Input::Request { from, correlation, request } => match self.lines.entry(from) {
                Entry::Occupied(line) => {
                    line.into_mut().waiting.push_back((correlation, request));
                    None
                }
                Entry::Vacant(free) => {
                    free.insert(Line { served: correlation, waiting: VecDeque::new() });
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

    /// The next request whose turn has come, after the effects from `seen` on.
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

    fn answer(conn: u64, number: u32) -> Effect {
        let response = Arc::new(Response::Store(StoreResponse::Failed(ErrorCode::None)));
        let correlation = CorrelationId(number);
        Effect::Respond { to: ConnId::inbound(conn), correlation, response }
    }

    /// The request that is taken after these effects.
    fn after(turns: &mut Turns, effects: impl IntoIterator<Item = Effect>) -> Vec<Input> {
        let (mut out, mut seen) = (Effects::new(), 0);
        effects.into_iter().for_each(|effect| out.push(effect));
        core::iter::from_fn(|| turns.next(&out, &mut seen)).collect()
    }

    #[test]
    fn a_request_waits_until_the_one_before_is_answered() {
        let mut turns = Turns::default();
        assert_eq!(turns.admit(request(1, 0)), Some(request(1, 0)));
        assert_eq!(turns.admit(request(1, 1)), None);
        assert_eq!(turns.admit(request(1, 2)), None);
        assert_eq!(turns.admit(request(2, 0)), Some(request(2, 0)), "others do not wait for it");
        assert_eq!(after(&mut turns, [answer(1, 2), answer(2, 0)]), []);
        assert_eq!(after(&mut turns, [answer(1, 0)]), [request(1, 1)]);
        let served = Effect::Served { to: ConnId::inbound(1), correlation: CorrelationId(1) };
        assert_eq!(after(&mut turns, [served]), [request(1, 2)], "without an answer, too");
        assert_eq!(after(&mut turns, [answer(1, 2)]), []);
        assert!(turns.lines.is_empty());
    }

    #[test]
    fn what_waits_goes_with_its_connection() {
        for by_peer in [true, false] {
            let (mut turns, conn) = (Turns::default(), ConnId::inbound(1));
            turns.admit(request(1, 0));
            turns.admit(request(1, 1));
            if by_peer {
                turns.admit(Input::Closed { conn });
            } else {
                assert_eq!(after(&mut turns, [Effect::Close { conn }]), []);
            }
            assert_eq!(after(&mut turns, [answer(1, 0)]), []);
            assert!(turns.lines.is_empty());
        }
    }
}
