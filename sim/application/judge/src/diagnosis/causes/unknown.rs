//! The cause `unknown`, and the conditions under which any other would be a guess.

use seedlog::message::Api;

use super::{Definition, Hooks};
use crate::call::Call;
use crate::claim::Kind;
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::loss::{Loss, MissingOutput};
use crate::diagnosis::order::Reordering;
use crate::diagnosis::producer::{NextReader, Uncommitted};
use crate::diagnosis::replication::RelayLoss;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Action;
use crate::history::{Batch, Destination, Event, EventKind, Fetch, Hang, History};
use crate::instance::Instance;
use crate::verdict::{Delivery, Problem, one_of_for, unfinished};

pub const DEFINITION: Definition = Definition {
    text: "unknown; the traffic matches no known pattern",
    fix: "compare the steps below with the application's log",
    seen: "The recorded requests show none of the other causes. The numbered lines of the report \
        still say what happened. In a pipeline, the last of them names the first step that did not \
        write.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn may_be_due_to_other_step(evidence: &Evidence<'_>, problem: &Problem) -> bool {
    matches!(problem.kind, Kind::Lost | Kind::Duplicated)
        && evidence.may_be_due_to_other_step(problem)
}

/// Returns whether a lost input has another output, and none of its writes has failed.
pub fn may_be_other_outcome(evidence: &Evidence<'_>, &input: &usize) -> bool {
    one_of_for(evidence.baseline, evidence.history, input).is_some()
        && evidence.history.calls_of(input).all(|call| call.failure.is_none())
        && evidence.history.batches_of(input).all(|batch| batch.acknowledged().is_some())
}

/// A row that was in the sink and vanished was not lost on its way there.
pub fn has_vanished(history: &History, missing: &MissingOutput<'_>) -> bool {
    missing.step.is_none() && history.inputs()[missing.input].has_deleted_row(&missing.output)
}

/// The same goes for a committed row that no read has seen.
pub fn is_committed_row(history: &History, missing: &MissingOutput<'_>) -> bool {
    let MissingOutput { input, output, step } = missing;
    let is_written =
        history.calls_of(*input).any(|call| call.has_effect() && output.is_written_by(call));
    step.is_none() && is_written && history.inputs()[*input].arrivals(output).is_empty()
}

/// An unconfirmed change does not show whether the slot or the relay has skipped it.
pub fn of_relay(relay: &RelayLoss<'_>) -> Option<Explanation> {
    Some(Explanation::new(Cause::Unknown, relay.by))
}

/// Without faults, a later write marks the outbox row, so this one has only claimed it.
pub fn of_claimed_row(
    evidence: &Evidence<'_>,
    calls: &LostCalls<'_>,
    removal: &Call,
) -> Option<Explanation> {
    let table = Destination::Table(removal.operation.object.clone());
    unfinished(evidence.baseline, evidence.history, calls.input, &table)
        .map(|_| Explanation::new(Cause::Unknown, &removal.by))
}

/// Some clients look up both ends. If such a member finds no committed offset and starts at the
/// end, a reset and a stored position look the same.
pub fn of_possible_reset(history: &History, reader: &NextReader<'_>) -> Option<Explanation> {
    let NextReader { by, start, partition } = *reader;
    let written = history.inputs().iter().filter(|trace| trace.written <= start.at);
    let is_end = written
        .flat_map(|trace| &trace.records)
        .all(|other| other.partition != *partition || other.offset < start.offset);
    let asks_group =
        history.is_member(by.process()) && history.has_sent(by.process(), Api::OffsetFetch);
    (is_end && asks_group).then(|| Explanation::new(Cause::Unknown, by))
}

pub fn is_acknowledged(batch: &Batch) -> bool {
    batch.acknowledged().is_some()
}

/// Returns whether no stop explains why an output was not written.
pub fn had_time_to_send(evidence: &Evidence<'_>, uncommitted: &Uncommitted<'_>) -> bool {
    let Uncommitted { input, step, fetch, attempt, .. } = *uncommitted;
    let Some(by) = uncommitted.by.filter(|by| evidence.was_interrupted(by)) else { return true };
    // The process may also have lost it on its way to a database.
    let is_direct = step.and_then(|step| step.output_topic()).is_some() || fetch.is_some();
    attempt.is_none() && (!is_direct || has_sent_repetition(evidence, input, by))
}

/// Returns whether an instance has written a later repetition of an input with a key. The input
/// itself was then no longer in its queue.
fn has_sent_repetition(evidence: &Evidence<'_>, input: usize, instance: &Instance) -> bool {
    let history = evidence.history;
    let repetitions = (input..history.inputs().len()).step_by(evidence.baseline.count()).skip(1);
    let mut delivered = repetitions
        .filter(|later| evidence.judgment.results.get(*later) == Some(&Delivery::Delivered));
    delivered.any(|later| {
        history.inputs()[later].outputs().any(|record| record.key.is_some())
            && history.batches_of(later).all(|batch| batch.by == *instance)
    })
}

/// A client drops the records that expire in its queue without any request.
pub fn may_have_expired_in_queue(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    loss.untried_since().is_some_and(|fetched| evidence.may_have_timed_out(loss, fetched))
}

pub fn is_in_transaction(batch: &Batch) -> bool {
    batch.transactional_id.is_some()
}

pub fn may_be_correct_commit(evidence: &Evidence<'_>, loss: &Loss<'_>, batch: &Batch) -> bool {
    batch.acknowledged().is_some_and(|at| at <= loss.commit.at) || evidence.may_be_relayed(loss)
}

/// Returns whether an input may have been dropped for a reason that the traffic hides.
pub fn may_be_unrelated_to_stop(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    let is_cut_short = evidence.was_interrupted(&loss.commit.by) && !evidence.may_be_relayed(loss);
    !is_cut_short || drops_new_inputs(evidence, loss) || may_be_dropped_under_load(evidence, loss)
}

/// Returns whether an instance that was never stopped also lost inputs without sending them.
fn drops_new_inputs(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    let stops = evidence.stops();
    evidence.judgment.of(Kind::Lost).any(|problem| {
        let trace = &evidence.history.inputs()[problem.input];
        let is_alive = |fetch: &Fetch| !stops.contains(&fetch.by);
        problem.input != loss.input
            && trace.batches.is_empty()
            && matches!(&trace.fetches[..], [only] if is_alive(only))
    })
}

/// Returns whether an input may have been gone before its instance stopped.
fn may_be_dropped_under_load(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    // The order of visible writes shows a pool of workers, which also leaves gaps.
    evidence.actions().any(Action::is_workload)
        && match loss.step {
            Some(_) => evidence.has_delivered_repetition(loss),
            None => evidence.delivered_after(loss).next().is_some(),
        }
}

pub fn needs_transaction(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    evidence.needs_transaction(loss)
}

/// A record before the highest finished one may have been dropped instead of being unfinished.
pub fn of_possible_drop(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    evidence
        .commits_highest_offset(&loss.step?, loss.commit)
        .then(|| Explanation::new(Cause::Unknown, &loss.commit.by))
}

/// An instance that could not connect and was then stopped may have given up on the input, or may
/// still have been trying when it committed.
pub fn may_have_given_up(evidence: &Evidence<'_>, loss: &Loss<'_>) -> bool {
    evidence.unreachable_since(loss).is_some()
}

pub fn is_aborted(history: &History, problem: &Problem) -> bool {
    history.is_aborted(problem.input)
}

pub fn is_pipelined(order: &Reordering<'_>) -> bool {
    order.is_pipelined()
}

pub fn still_exits(evidence: &Evidence<'_>, hang: &Hang) -> bool {
    !evidence.lasting_events(hang, Event::is_stop).is_empty()
}

pub fn still_joins(evidence: &Evidence<'_>, hang: &Hang) -> bool {
    !evidence.lasting_events(hang, |event| event.kind == EventKind::Joined).is_empty()
}

pub fn has_bad_records(history: &History) -> bool {
    history.bad_records().next().is_some()
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::Unknown;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::Terminate;
    use crate::fixtures::copier;
    use crate::tests::calls::{charger, fail_to_connect};

    pub const EXAMPLES: &[Example] = &[
        lost(Unknown, copier, |app| app.fetch(0..4).commit(4)),
        lost(Unknown, charger, |app| {
            fail_to_connect(app.fetch(0..4), 3).commit(4).fault(Terminate).exit()
        }),
    ];
}
