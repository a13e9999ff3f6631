//! Actions that wait for the high watermark: responses, classic group assignments and events for
//! checkers.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::coordinator::Requester;
use crate::event::Event;
use crate::ids::{ConnId, Offset};
use crate::message::{Request, Response};

/// An action to perform once all records below an offset are committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// Send a response. The request is kept in case an error response is needed instead.
    Answer {
        to: Requester,
        request: Arc<Request>,
        response: Arc<Response>,
    },
    /// Make the assignment of a classic group's generation take effect.
    Assigned {
        group: Arc<str>,
        generation: i32,
        assignments: Arc<BTreeMap<Arc<str>, Bytes>>,
    },
    Note(Event),
}

/// The waiting actions, ordered by offset and then by insertion.
#[derive(Clone, Debug, Default)]
pub(super) struct WaitingList {
    next: u64,
    pub entries: BTreeMap<(Offset, u64), Waiting>,
}

impl WaitingList {
    /// Queues an action until all records below `end` are committed. Returns its sequence number.
    pub fn push(&mut self, end: Offset, waiting: Waiting) -> u64 {
        let number = self.next;
        self.next += 1;
        self.entries.insert((end, number), waiting);
        number
    }

    /// Removes and returns the next entry that `high_watermark` has reached, with its key.
    pub fn pop(&mut self, high_watermark: Offset) -> Option<((Offset, u64), Waiting)> {
        let entry = self.entries.first_entry()?;
        let key = *entry.key();
        (key.0 <= high_watermark).then(|| (key, entry.remove()))
    }

    pub fn remove(&mut self, end: Offset, number: u64) -> Option<Waiting> {
        self.entries.remove(&(end, number))
    }

    /// Returns the assignments of a generation, if they are waiting to be committed.
    pub fn assigned(&self, name: &str, of: i32) -> Option<&BTreeMap<Arc<str>, Bytes>> {
        self.entries.values().find_map(|waiting| {
            let Waiting::Assigned { group, generation, assignments } = waiting else { return None };
            (**group == *name && *generation == of).then_some(&**assignments)
        })
    }

    /// Drops the responses for a closed connection. Returns their keys, so that the caller can
    /// cancel their timers.
    pub fn hang_up(&mut self, conn: ConnId) -> Vec<(Offset, u64)> {
        let is_its = |waiting: &mut Waiting| match waiting {
            Waiting::Answer { to, .. } => to.0 == conn,
            Waiting::Assigned { .. } | Waiting::Note(_) => false,
        };
        self.entries.extract_if(.., |_, waiting| is_its(waiting)).map(|(key, _)| key).collect()
    }

    /// Returns all entries, in order.
    pub fn into_entries(self) -> impl Iterator<Item = Waiting> {
        self.entries.into_values()
    }

    pub fn check(&self, high_watermark: Offset, end: Offset) {
        let first = self.entries.keys().next();
        let last = self.entries.keys().next_back();
        assert!(
            first.is_none_or(|(at, _)| *at > high_watermark),
            "no entry waits for a committed offset"
        );
        assert!(last.is_none_or(|(at, _)| *at <= end), "no entry waits beyond the end of the log");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorCode;
    use crate::ids::CorrelationId;
    use crate::message::group::{HeartbeatRequest, HeartbeatResponse};

    /// The keys are needed to cancel the timers, which would otherwise fire for missing entries.
    #[test]
    fn hang_up_returns_the_keys_of_dropped_responses() {
        let waiting_for = |conn| Waiting::Answer {
            to: (ConnId(conn), CorrelationId(1)),
            request: Arc::new(Request::Heartbeat(HeartbeatRequest {
                group: "g".into(),
                generation: 1,
                member: "m".into(),
                instance: None,
            })),
            response: Arc::new(Response::Heartbeat(HeartbeatResponse { error: ErrorCode::None })),
        };
        let mut list = WaitingList::default();
        let end = Offset(5);
        let first = list.push(end, waiting_for(1));
        let second = list.push(end, waiting_for(2));
        assert_eq!(list.hang_up(ConnId(1)), [(end, first)]);
        assert_eq!(list.remove(end, first), None);
        assert_eq!(list.remove(end, second), Some(waiting_for(2)));
    }
}
