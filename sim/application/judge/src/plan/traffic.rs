//! What the requests of a trial say about the clients of a process.

use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::fault::{Action, Fault};
use crate::fault::{DATA_APIS, LOOKUP_APIS};
use crate::history::{History, RequestKind, Signature};
use crate::instance::Instance;

/// The time in which a client looks up offsets because of an event.
const LOOKUP_DELAY: Duration = Duration::from_millis(500);
/// Clients have one minute by default.
const LONG_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns whether a fault makes librdkafka stop reading. It does not repeat the OffsetFetch
/// request for a new assignment (its issue 5586).
pub fn provokes_known_hang(history: &History, fault: &Fault) -> bool {
    fault.request == Api::OffsetFetch
        && matches!(fault.action, Action::RetriableError | Action::Failover | Action::BrokerCrash)
        && history.signatures.get(&fault.process).is_some_and(Signature::is_librdkafka)
}

/// Returns the transaction timeout of a process that keeps its position outside its transactions,
/// if it is raised to outlast any restart. A two-phase commit, such as Flink's, needs that.
pub fn two_phase_timeout(history: &History, process: &str) -> Option<Duration> {
    let clients = history.clients.iter().filter(|(instance, _)| instance.process() == process);
    let shortest = clients.flat_map(|(_, client)| client.transaction_timeouts.values()).min();
    shortest.copied().filter(|timeout| {
        *timeout >= LONG_TRANSACTION_TIMEOUT && !history.has_sent(process, Api::TxnOffsetCommit)
    })
}

/// Returns whether such a process also assigns its partitions itself. Its own coordinator replaces
/// a worker that hangs, and a second copy of it would be a second job.
pub fn is_single_job(history: &History, process: &str) -> bool {
    two_phase_timeout(history, process).is_some()
        && history.is_consumer(process)
        && !history.is_member(process)
}

/// Returns how long a fault waits for a lookup that comes from a timer.
pub fn lookup_timeout(history: &History) -> Duration {
    Duration::from_secs(if history.clock.is_simulated() { 65 } else { 15 })
}

/// Returns whether a process looks up offsets long after its start, as it may to measure its lag.
pub fn is_repeated_lookup(history: &History, kind: &RequestKind) -> bool {
    let Some(first) = history.inputs().first() else { return false };
    // A client also looks them up to recover from an error, and before it fetches a new partition.
    let starts = history.clients.values().flat_map(|client| client.starts.values());
    let times = history.events.iter().map(|event| event.at).chain(starts.map(|start| start.at));
    let settled = times.fold(first.written.max(history.joined), Instant::max);
    LOOKUP_APIS.contains(&kind.api) && history.requests[kind] > settled + LOOKUP_DELAY
}

/// Returns whether a process sends a kind of request while it handles inputs.
pub fn is_steady(history: &History, kind: &RequestKind) -> bool {
    let is_same_process = |instance: &Instance| instance.process() == kind.process;
    let first_input = history.inputs()[0].written;
    if kind.api == Api::Fetch {
        let mut fetches = history.inputs().iter().flat_map(|trace| &trace.fetches);
        // A repartition topic may have no tokens, but its offsets are committed.
        let mut commits = history.commits.iter().filter(|commit| commit.at > first_input);
        let is_table = kind.topic.as_ref().is_some_and(|topic| history.preloaded.contains(topic));
        fetches.any(|fetch| is_same_process(&fetch.by) && Some(&fetch.topic) == kind.topic.as_ref())
            || (!is_table
                && commits.any(|commit| {
                    is_same_process(&commit.by) && Some(&commit.of.topic) == kind.topic.as_ref()
                }))
    } else if kind.api == Api::OffsetCommit {
        // Spring commits its position once, if the group has no offsets. A trial's group has.
        let mut commits = history.commits.iter().filter(|commit| commit.transactional_id.is_none());
        commits.any(|commit| is_same_process(&commit.by) && commit.offset > 0)
    } else if DATA_APIS.contains(&kind.api) || kind.api == Api::AddOffsetsToTxn {
        history.requests[kind] >= first_input
    } else {
        // The others may come late in a start, as the first Metadata request of a producer does.
        matches!(kind.api, Api::Heartbeat | Api::ConsumerGroupHeartbeat | Api::AddPartitionsToTxn)
    }
}

/// Returns the time from which the baseline no longer has the requests of a start.
pub fn steady_since(baseline: &Baseline) -> Instant {
    let input = baseline.history.passes.first().copied().unwrap_or(baseline.count() / 2);
    baseline.history.inputs()[input].written
}
