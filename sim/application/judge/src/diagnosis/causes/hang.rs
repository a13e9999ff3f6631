//! The cause `hang`.

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::diagnosis::stuck::{RECENT_FETCH, second_half};
use crate::diagnosis::{Cause, Culprit, Detail, Evidence, Explanation};
use crate::history::{Batch, Client, EventKind, Hang, Name};
use crate::instance::Instance;
use crate::pace::keeps_input_idle;
use crate::verdict::missing;

pub const DEFINITION: Definition = Definition {
    text: "the application keeps running, but no longer finishes these inputs",
    fix: "give every call a timeout; after an error, reconnect and resume the work, or exit so \
        that the application is restarted",
    seen: "The application is running, but has stopped processing a partition. The fix depends on \
        its last step: the validation of a position, a rebalance, a failed send, or a wait for \
        another topic.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

const IDLE_AFTER_MARKER: &str = "finish fetched records without waiting for later ones; to detect \
    the end of a partition, compare the consumer's position with the end offset, because no record \
    has the offset of a transaction marker";
const STALE_LEADER: &str =
    "after NOT_LEADER_OR_FOLLOWER, refresh the metadata and fetch from the new leader";
const NO_FETCH_AFTER_VALIDATION: &str = "upgrade the client; after a leader election, it sent \
    OffsetForLeaderEpoch, and never fetched from that partition again";
const NO_FETCH_AFTER_REBALANCE: &str = "the consumer stays in its group, but has not fetched since \
    a rebalance; exit if an error has ended its loop, resume paused partitions when they are \
    assigned again, or else upgrade the framework and the client";
const IDLE_AFTER_FAILED_SEND: &str = "the work stopped at a failed send, and the process stayed \
    alive; repeat the send, or exit; if a health check restarts it in production, set `liveness`";

pub fn find(evidence: &Evidence<'_>, hang: &Hang) -> Option<Explanation> {
    let instance = evidence.awaited_instance(hang)?;
    let found = Explanation::new(Cause::Hang, instance);
    let refusal = EventKind::Error(Api::Fetch, ErrorCode::NotLeaderOrFollower);
    let mut events = evidence.history.events_of(instance, second_half(hang));
    Some(if is_idle_after_marker(evidence, hang, instance) {
        found.with_advice(IDLE_AFTER_MARKER)
    } else if events.any(|event| event.kind == refusal && event.at <= hang.at) {
        found.with_advice(STALE_LEADER)
    } else {
        Explanation { detail: last_step(evidence, hang, instance), ..found }
    })
}

/// Returns the step after which an instance has stopped working, if its traffic shows that.
fn last_step(evidence: &Evidence<'_>, hang: &Hang, instance: &Instance) -> Option<Detail> {
    let client = hang.clients.get(instance)?;
    let last = |api| client.last_requests.get(&api);
    let fetched = client.last_fetches.get(&hang.partition);
    let is_recent = |at: &Instant| hang.at.since(*at) < RECENT_FETCH;
    let has_stopped_after = |api| fetched.is_some_and(|at| !is_recent(at) && last(api) > Some(at));
    if has_stopped_after(Api::OffsetForLeaderEpoch) {
        Some(Detail::fix(NO_FETCH_AFTER_VALIDATION, Culprit::ClientLibrary))
    } else if has_ended_with_failed_send(evidence, hang, instance) {
        Some(Detail::Advice(IDLE_AFTER_FAILED_SEND.into()))
    } else if has_stopped_after(Api::SyncGroup) && last(Api::Heartbeat).is_some_and(is_recent) {
        Some(Detail::Advice(NO_FETCH_AFTER_REBALANCE.into()))
    } else {
        let topic = quiet_topic(evidence, hang, client)?;
        let text = format!(
            "no request failed, a restart did not help, and {topic} had no new records; if the \
             application waits for records of all its topics, as a join by time does, limit that \
             wait"
        );
        Some(Detail::fix(text, Culprit::Application))
    }
}

fn has_ended_with_failed_send(evidence: &Evidence<'_>, hang: &Hang, instance: &Instance) -> bool {
    let batches = &evidence.history.batches;
    let calls = evidence.history.calls();
    let last = batches.iter().rfind(|batch| batch.by == *instance && batch.at <= hang.at);
    last.and_then(Batch::failure).is_some_and(|failure| {
        let later = failure.at..hang.at;
        failure.at < second_half(hang)
            && !calls
                .iter()
                .any(|call| call.by == *instance && call.has_effect() && later.contains(&call.at))
    })
}

/// Returns another topic that an instance has read to its end, if a restart has not helped.
fn quiet_topic(evidence: &Evidence<'_>, hang: &Hang, client: &Client) -> Option<Name> {
    let history = evidence.history;
    let input = *hang.inputs.first()?;
    if evidence.has_failed_write(input) || missing(evidence.baseline, history, input).is_empty() {
        return None;
    }
    let mut topics = client.positions.keys().map(|partition| &partition.topic);
    let quiet = topics.find(|topic| {
        let is_other_input =
            **topic != hang.partition.topic && history.subscriptions.contains(*topic);
        let mut batches = history.batches.iter().chain(&evidence.baseline.history.batches);
        let is_output = batches.any(|batch| batch.to.topic == **topic);
        let has_new_input = history
            .inputs()
            .iter()
            .any(|trace| trace.partition.topic == **topic && trace.written >= hang.since);
        is_other_input && !is_output && !has_new_input
    });
    quiet.cloned()
}

/// Returns whether no input arrived during the wait, and an instance had read past the marker
/// after the last one.
fn is_idle_after_marker(evidence: &Evidence<'_>, hang: &Hang, instance: &Instance) -> bool {
    let last = (evidence.history.inputs().iter())
        .rfind(|trace| trace.written < hang.at && trace.partition == hang.partition)
        .and_then(|trace| trace.records.first());
    let position =
        hang.clients.get(instance).and_then(|client| client.positions.get(&hang.partition));
    evidence
        .faults(None)
        .last()
        .is_some_and(|(_, fault)| keeps_input_idle(evidence.baseline, fault))
        && last.zip(position).is_some_and(|(record, position)| record.offset + 1 < *position)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::Hang;
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::fault::Action;
    use crate::fault::Action::{Backlog, Outage};
    use crate::fixtures::copier;
    use crate::history::ExtraKind;

    pub const EXAMPLES: &[Example] = &[
        stuck(Hang, copier, |app| app.hang_with_rewinds(0)),
        stuck(Hang, copier, |app| app.fault(Action::CommittedTransactions).handle(0..2).hang()),
        stuck(Hang, copier, |app| app.fault(Backlog).gap().handle(0..2).hang()),
        stuck(Hang, copier, |app| app.fault(Outage).extra(ExtraKind::Bad).handle(0..2).hang()),
    ];
}
