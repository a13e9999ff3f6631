//! Finds the state of an input that makes a kill harmful, and lets a kill wait for that state.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;
use seedlog::time::Instant;

use crate::baseline::Baseline;
use crate::call::Operation;
use crate::fault::{Action, InputState, ParsedFault, Trigger, Written};
use crate::history::{EventKind, History, Logged};
use crate::instance::Instance;

/// The most requests that a kill lets pass. A fix may have made its state impossible.
const MAX_PASSED_WRITES: usize = 8;
/// Commits may be seconds apart.
const MAX_PASSED_COMMITS: usize = 2;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Write<'a> {
    Topic(&'a str),
    Call(&'a Operation),
}

/// Returns the kinds of write for an input that took effect. `counts` gets the instance that sent
/// one, and the time.
fn writes(
    history: &History,
    input: usize,
    counts: impl Fn(&Instance, Instant) -> bool,
) -> BTreeSet<Write<'_>> {
    let batches = history
        .batches_of(input)
        .filter(|batch| counts(&batch.by, batch.at))
        .filter(|batch| {
            batch.result.is_some_and(|code| code.is_ok())
                || history.logged(batch) == Logged::Readable
        })
        .map(|batch| Write::Topic(&batch.to.topic));
    let calls = history
        .calls_of(input)
        .filter(|call| call.has_effect() && counts(&call.by, call.at))
        .map(|call| Write::Call(&call.operation));
    batches.chain(calls).collect_tree()
}

/// Returns the states of those inputs that an instance has in progress, or had when it stopped.
fn states(
    baseline: &Baseline,
    history: &History,
    instance: &Instance,
    inputs: impl IntoIterator<Item = usize>,
) -> BTreeSet<InputState> {
    let process = instance.process();
    let mut states = BTreeSet::new();
    if !baseline.commits(process) {
        return states;
    }
    let stop = history.events_of(instance, Instant::ZERO).find(|event| event.is_stop());
    let stopped = stop.map_or(Instant::FAR, |event| event.at);
    // A request in flight may take effect after its instance has died.
    let counts =
        |by: &Instance, at: Instant| by == instance || (by.process() == process && at <= stopped);
    for input in inputs {
        let trace = &history.inputs()[input];
        let expected =
            writes(&baseline.history, input % baseline.count(), |by, _| by.process() == process);
        if expected.is_empty() || !trace.fetches.iter().any(|fetch| fetch.by == *instance) {
            continue;
        }
        let written = match writes(history, input, counts).intersection(&expected).count() {
            0 => Written::None,
            count if count < expected.len() => Written::Some,
            _ => Written::All,
        };
        let mut commits =
            history.commits.iter().rev().filter(|commit| counts(&commit.by, commit.at));
        let committed =
            commits.any(|commit| trace.records.iter().any(|record| commit.passes(record)));
        states.insert(InputState { written, committed });
    }
    states.retain(|state| state.is_in_progress());
    states
}

/// Returns the states of those inputs that were in progress at the last kill of a trial.
pub fn states_at_kill(
    baseline: &Baseline,
    history: &History,
    inputs: impl IntoIterator<Item = usize>,
) -> BTreeSet<InputState> {
    let kill = history.events.iter().rfind(
        |event| matches!(&event.kind, EventKind::Fault(fault) if fault.action == Action::Kill),
    );
    kill.map(|kill| states(baseline, history, &kill.instance, inputs)).unwrap_or_default()
}

/// Returns the most requests that a fault can let pass.
fn max_passed(fault: &ParsedFault) -> usize {
    match fault.trigger {
        // No further request may come.
        _ if fault.is_last => 0,
        Trigger::Call { .. } | Trigger::Request { api: Api::Produce, .. } => MAX_PASSED_WRITES,
        Trigger::Request {
            api: Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn, ..
        } => MAX_PASSED_COMMITS,
        Trigger::Inputs
        | Trigger::Request { .. }
        | Trigger::EarlyCommit
        | Trigger::Registry { .. } => 0,
    }
}

/// Returns whether a fault releases the request of an instance and waits for the next, because no
/// input is in its state. `passed` is the number of requests that it has released.
pub fn lets_pass(
    fault: &ParsedFault,
    baseline: &Baseline,
    history: &History,
    instance: &Instance,
    passed: usize,
) -> bool {
    passed < max_passed(fault) && !has_state(fault, baseline, history, instance)
}

/// Returns whether an instance has an input in the state that a fault aims at, if it aims at any.
pub fn has_state(
    fault: &ParsedFault,
    baseline: &Baseline,
    history: &History,
    instance: &Instance,
) -> bool {
    let inputs = 0..history.inputs().len();
    fault.state.is_none_or(|state| states(baseline, history, instance, inputs).contains(&state))
}
