//! Aims faults at each place in the application that sends a kind of request.
//!
//! A fault at one request tests only the code that has sent it. Another type of event, and a later
//! send for the same input, may have other error handling. So each gets its own case, in which the
//! test lets the application finish, and then sends one input of that type.

use std::collections::BTreeMap;

use seedlog::message::Api;

use super::order::Ranked;
use super::{Case, Planner, Position};
use crate::baseline::Baseline;
use crate::fault::Action::{self, *};
use crate::fault::Fault;
use crate::history::Batch;

/// These affect the work for one input. The others test a client library, or last long enough to
/// meet every type.
const AIMED_ACTIONS: [Action; 9] = [
    Kill,
    ServerError,
    FatalError,
    LoseResponse,
    HoldAll,
    Disconnect,
    HttpError,
    SerializationFailure,
    PartialFailure,
];
/// The cases for further types are optional, because each may cost a start.
const MAX_ESSENTIAL_TYPES: usize = 8;
/// Further sends for one input probably come from a loop.
const MAX_SENDS: usize = 4;
/// A batch with several inputs has some that are this close, because keys repeat.
const NEIGHBORS: usize = 32;

fn sends<'a>(baseline: &'a Baseline, fault: &Fault, input: usize) -> Vec<&'a Batch> {
    let batches = baseline.history.batches_of(input);
    let is_own = |batch: &&Batch| {
        batch.by.process() == fault.process && fault.topic.as_deref() == Some(&batch.to.topic)
    };
    batches.filter(is_own).collect()
}

/// Returns whether an input of the baseline has led to the request of a fault.
pub fn leads_to_request(baseline: &Baseline, fault: &Fault, input: usize) -> bool {
    let history = &baseline.history;
    match (&fault.call, fault.request.api()) {
        (Some(point), _) => history
            .calls_of(input)
            .any(|call| call.by.process() == fault.process && point.matches(call)),
        (None, Some(Api::Produce)) => !sends(baseline, fault, input).is_empty(),
        (None, Some(Api::OffsetCommit | Api::EndTxn)) => {
            history.inputs()[input].fetches.iter().any(|fetch| fetch.by.process() == fault.process)
        }
        (None, _) => false,
    }
}

/// Returns how many requests to the topic of a fault an input has to itself, one after another.
fn separate_sends(baseline: &Baseline, fault: &Fault, input: usize) -> usize {
    let history = &baseline.history;
    let is_shared = |batch: &Batch| {
        let mut neighbors =
            input.saturating_sub(NEIGHBORS)..history.inputs().len().min(input + NEIGHBORS);
        neighbors.any(|other| {
            other != input && history.batches_of(other).any(|it| std::ptr::eq(it, batch))
        })
    };
    let is_separate = |[earlier, later]: &&[&Batch; 2]| {
        earlier.acknowledged().is_some_and(|at| at <= later.at) && !is_shared(later)
    };
    1 + sends(baseline, fault, input).array_windows().take_while(is_separate).count()
}

fn can_be_aimed(Case { faults, position, is_essential }: &Case) -> bool {
    let [first, rest @ ..] = &faults[..] else { return false };
    let is_plain = first.state.is_none() && first.after_requests.is_none() && !first.is_optional();
    *is_essential
        && *position <= Position::Last
        && AIMED_ACTIONS.contains(&first.action)
        && is_plain
        && rest.iter().all(Fault::is_optional)
}

impl Planner<'_> {
    /// Returns the copies of a case for each type of event, and for each later send of an input.
    pub(super) fn at_each_site(&self, Ranked { rank, case }: &Ranked) -> Vec<Ranked> {
        // Reaching an input of some type takes a varying number of others.
        if !self.baseline.can_repeat || !can_be_aimed(case) {
            return Vec::new();
        }
        let fault = &case.faults[0];
        let mut types: BTreeMap<&str, usize> = BTreeMap::new();
        for (input, name) in self.scope.event_types.iter().enumerate() {
            if leads_to_request(self.baseline, fault, input) {
                let count = types.entry(name).or_insert(MAX_SENDS);
                *count = separate_sends(self.baseline, fault, input).min(*count);
            }
        }
        let is_for_later_sends = fault.action == ServerError && case.position == Position::Middle;
        let mut ranked = Vec::new();
        for (index, (name, sends)) in types.iter().enumerate() {
            // The case itself tests the first send of the only type.
            let first = usize::from(types.len() == 1);
            for send in first..if is_for_later_sends { *sends } else { 1 } {
                let mut aimed = Ranked { rank: *rank, case: case.clone() };
                aimed.case.faults[0].event_type = Some((*name).into());
                aimed.case.faults[0].after_requests = send.try_into().ok().filter(|send| *send > 0);
                if index >= MAX_ESSENTIAL_TYPES {
                    aimed.make_optional();
                }
                ranked.push(aimed);
            }
        }
        ranked
    }
}
