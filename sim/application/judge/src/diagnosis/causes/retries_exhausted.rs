//! The cause `retries-exhausted`.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::call::Call;
use crate::claim::Kind;
use crate::diagnosis::dependency::{FailedCall, is_command};
use crate::diagnosis::loss::{Loss, PassedError};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Commit, EventKind};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "a write failed several times; the record was skipped, and its offset committed",
    fix: "after the last attempt, stop without committing, or write the record to a dead-letter \
        topic",
    seen: "A send or a call failed several times, and the offset was then committed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_send(loss: &Loss<'_>, error: &PassedError<'_>) -> Option<Explanation> {
    loss.has_failed_repeatedly().then(|| error.explain(Cause::RetriesExhausted))
}

pub fn of_send_timeout(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    (loss.has_failed_repeatedly() && evidence.has_send_timed_out(loss))
        .then(|| Explanation::new(Cause::RetriesExhausted, &loss.commit.by))
}

pub fn of_transaction(loss: &Loss<'_>) -> Option<Explanation> {
    (loss.was_refetched() && loss.has_failed_repeatedly())
        .then(|| Explanation::new(Cause::RetriesExhausted, &loss.commit.by))
}

pub fn of_call_timeout(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let has_retried = evidence.calls_timed_out(loss)? > 1
        || has_reconnected_repeatedly(evidence, loss.commit, loss.fetched()?);
    has_retried.then(|| Explanation::new(Cause::RetriesExhausted, &loss.commit.by))
}

pub fn of_failed_connections(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    let fetched = evidence.unreachable_since(loss)?;
    let has_given_up = evidence.has_ignored_failure(by, fetched)
        && has_reconnected_repeatedly(evidence, loss.commit, fetched);
    has_given_up.then(|| Explanation::new(Cause::RetriesExhausted, by))
}

pub fn of_failed_call(evidence: &Evidence<'_>, call: &FailedCall<'_>) -> Option<Explanation> {
    let mut calls = evidence.calls_at(call.input, call.step);
    calls.retain(|call| !evidence.fails_as_usual(call));
    let has_retried = has_failed_repeatedly(&calls, &call.commit.by);
    let has_reconnected =
        call.is_skipped && has_reconnected_repeatedly(evidence, call.commit, call.at);
    call.explain_if_ignored(evidence, Cause::RetriesExhausted)
        .filter(|_| has_retried || has_reconnected)
}

/// Returns whether one operation of an instance failed in several transactions.
fn has_failed_repeatedly(calls: &[&Call], instance: &Instance) -> bool {
    let failed = calls.iter().filter(|call| call.by == *instance && call.failure.is_some());
    failed.clone().any(|call| {
        let same = failed.clone().filter(|other| other.operation == call.operation);
        let attempts: BTreeSet<u64> = same.map(|other| other.transaction).collect_tree();
        // The drivers of stores without SQL repeat a command once by themselves.
        attempts.len() > 1 + usize::from(is_command(call))
    })
}

/// Returns whether an instance made more attempts to connect before a commit than it lost
/// inputs. Such attempts carry no token.
fn has_reconnected_repeatedly(evidence: &Evidence<'_>, commit: &Commit, since: Instant) -> bool {
    let attempts = evidence
        .history
        .events_of(&commit.by, since)
        .filter(|event| event.at <= commit.at && matches!(event.kind, EventKind::Unreachable(_)));
    attempts.count() > evidence.judgment.of(Kind::Lost).count()
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::RetriesExhausted;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::copier;
    use crate::tests::calls::{charger, fail_to_connect, reconnect};
    use crate::tests::diagnosis::{FAILED, rejected};

    pub const EXAMPLES: &[Example] = &[
        lost(RetriesExhausted, copier, |app| {
            app.fetch(0..4).send(0..4, FAILED).send(0..4, FAILED).commit(4)
        }),
        lost(RetriesExhausted, charger, |app| {
            app.fetch(0..4).call("POST /charges", 0..4, rejected);
            app.call("POST /charges", 0..4, rejected).commit(4)
        }),
        lost(RetriesExhausted, charger, |app| reconnect(app, 11).commit(4)),
        lost(RetriesExhausted, charger, |app| fail_to_connect(app.fetch(0..4), 11).commit(4)),
    ];
}
