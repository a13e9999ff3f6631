//! Tells an input that waits in a replication slot from one that its relay has left behind.

use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::call::{Call, Replication};
use crate::history::History;

/// Returns whether a relay that resumes would still get the changes of an input.
pub fn waits_in_slot(baseline: &Baseline, history: &History, input: usize) -> bool {
    let normal = baseline.history.calls_of(input % baseline.count());
    let mut changes = normal.filter(|call| call.replication == Some(Replication::Change));
    changes.any(|change| waits_for_relay(history, input, change.by.process()))
}

fn waits_for_relay(history: &History, input: usize, relay: &str) -> bool {
    let Some(committed) = first_commit(history, input) else { return false };
    let is_by_relay = |call: &&Call| call.by.process() == relay;
    let has_resumed_since = |time: Instant| {
        let start = history.replication_calls(Replication::Start).rfind(is_by_relay);
        start.is_some_and(|start| start.at > time)
    };
    if let Some(change) = history.last_change(input, relay) {
        return history.confirmation(input, relay).is_none() && !has_resumed_since(change.at);
    }
    // A stream has the transactions in the order of their commits.
    let changes = history.replication_calls(Replication::Change).filter(is_by_relay);
    let latest = changes.rev().find_map(|change| first_commit(history, *change.returned.last()?));
    latest < Some(committed) && !has_resumed_since(committed)
}

fn first_commit(history: &History, input: usize) -> Option<Instant> {
    history.calls_of(input).filter(|call| call.has_effect()).find_map(|call| call.committed)
}
