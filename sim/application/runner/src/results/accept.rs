//! Compares a violation with the findings that the test file accepts.

use std::collections::{BTreeMap, BTreeSet};

use super::Suspect;
use crate::baseline::Baseline;
use crate::call::{Call, CallError};
use crate::claim::Kind;
use crate::code::{FailurePoint, TrialLog};
use crate::coverage::{Example, round_at};
use crate::diagnosis::{Cause, affected_inputs};
use crate::fault::{Class, Fault, main_fault};
use crate::history::History;
use crate::spec::Accepted;
use crate::trial::Finished;
use crate::verdict::{Judgment, Violation};

/// The failed calls that each entry has covered, by the index of the entry.
#[derive(Clone, Default)]
pub struct Matches(BTreeMap<usize, BTreeSet<String>>);

impl Matches {
    pub fn add(&mut self, suspect: &Suspect) {
        for (index, calls) in &suspect.acceptance.entries.0 {
            self.0.entry(*index).or_default().extend(calls.iter().cloned());
        }
    }

    /// Returns `None` if an entry has matched nothing.
    pub fn calls_of(&self, index: usize) -> Option<&BTreeSet<String>> {
        self.0.get(&index)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[derive(Clone, Default)]
pub struct Acceptance {
    /// The entries that match an affected input.
    entries: Matches,
    /// An affected input that none matches, if others are matched.
    pub other_input: Option<usize>,
}

/// Returns whether an entry can describe a violation, which must be about single inputs.
pub fn is_acceptable(violation: Violation) -> bool {
    matches!(violation, Violation::Claim(kind) if kind != Kind::Changed)
}

/// Returns the failed calls that may have ended the handling of an input, the likeliest first.
fn failures_for<'a>(trial: &'a Finished, input: usize, faults: &[Fault]) -> Vec<&'a Call> {
    let history = &trial.history;
    let failed_at = |call: &Call| {
        let failure = call.failure.as_ref()?;
        let mut points = faults.iter().filter_map(|fault| fault.call.as_ref());
        let is_disturbed = points.any(|point| *point.dependency == *call.operation.dependency);
        // A status such as 404 is also a normal response.
        let is_normal = matches!(failure.error, CallError::Status(status @ ..500)
            if faults.iter().all(|fault| fault.status != Some(status)));
        (is_disturbed && !is_normal).then_some(failure.at)
    };
    if let last @ Some(_) = history.calls_of(input).filter_map(failed_at).max() {
        // All statements of a transaction fail at the same time.
        return history.calls_of(input).rev().filter(|call| failed_at(call) == last).collect();
    }
    // The call has no token, or it was made for another input of the same batch.
    let written = history.inputs()[input].written;
    let round = round_at(&trial.rounds, written);
    let others = history.calls().iter().filter(|call| {
        failed_at(call).is_some_and(|at| at >= written && round_at(&trial.rounds, at) == round)
    });
    Vec::from_iter(others.min_by_key(|call| call.has_tokens()))
}

/// Returns whether the log shows that an input has failed in other code than a call for another.
fn has_other_callers(log: &TrialLog<'_>, input: usize, call: &Call) -> bool {
    let other = call.inputs.first().filter(|_| !call.inputs.contains(&input));
    let callers = other.and_then(|other| log.callers_for(*other).zip(log.callers_for(input)));
    callers.is_some_and(|(of_call, of_input)| of_call != of_input)
}

fn connection_to(dependency: &str) -> String {
    format!("connect to {dependency}")
}

fn qualified(operation: &str, dependency: &str) -> String {
    format!("{operation} of {dependency}")
}

/// Adds the dependency to an operation that another one also gets.
fn name_call(history: &History, operation: &str, dependency: &str) -> String {
    let mut others =
        history.calls().iter().filter(|call| *call.operation.dependency != *dependency);
    if others.any(|call| call.is_named(operation)) {
        qualified(operation, dependency)
    } else {
        operation.into()
    }
}

fn has_name(call: &Call, name: &str) -> bool {
    call.is_named(name)
        || name == qualified(&call.operation.to_string(), &call.operation.dependency)
}

/// Returns the call that has failed for an input, or else the one at which a fault has fired.
fn likeliest_call(
    trial: &Finished,
    log: &TrialLog<'_>,
    input: usize,
    faults: &[Fault],
) -> Option<String> {
    let points = main_fault(faults).into_iter().chain(faults);
    let points = Vec::from_iter(points.filter_map(|fault| fault.call.as_ref()));
    let Some(first) = points.first() else {
        let batches = || trial.history.batches_of(input);
        let is_written = |topic| {
            batches().any(|batch| batch.to.topic == topic && batch.acknowledged().is_some())
        };
        let failed = batches()
            .rfind(|batch| batch.failure().is_some() && !is_written(batch.to.topic.clone()));
        return failed.map(|batch| Accepted::send_to(&batch.to.topic));
    };
    let failures = failures_for(trial, input, faults);
    let hit = points.iter().find(|point| failures.iter().any(|call| point.has_operation_of(call)));
    // An outage begins at one call, and then fails the others too.
    let has_outage = faults.iter().any(|fault| fault.action.class() == Class::Outages);
    let history = &trial.history;
    Some(match failures.first() {
        // Without a connection, the test does not see which call the application has tried.
        Some(other) if has_outage && has_other_callers(log, input, other) => {
            connection_to(&other.operation.dependency)
        }
        Some(other) if has_outage && hit.is_none() => {
            name_call(history, &other.operation.to_string(), &other.operation.dependency)
        }
        _ => {
            let point = hit.unwrap_or(first);
            name_call(history, &point.operation, &point.dependency)
        }
    })
}

/// Returns the call that an entry must name. In an outage, nothing links a loss without a cause, a
/// stack trace or a failed call of its own to the call at which the outage began.
pub fn failed_call(
    trial: &Finished,
    log: &TrialLog<'_>,
    input: usize,
    cause: Cause,
    faults: &[Fault],
) -> Option<String> {
    let mut outages = faults.iter().filter(|fault| fault.action.class() == Class::Outages);
    if let Some(point) = outages.find_map(|fault| fault.call.as_ref())
        && cause == Cause::Unknown
        && log.callers_for(input).is_none()
        && trial.history.calls_of(input).all(|call| call.failure.is_none())
    {
        return Some(connection_to(&point.dependency));
    }
    likeliest_call(trial, log, input, faults)
}

impl Acceptance {
    pub fn new(
        accepted: &[Accepted],
        baseline: &Baseline,
        Example { trial, round }: &Example,
        judgment: &Judgment,
        violation: Violation,
    ) -> Acceptance {
        let faults = trial.faults_in(*round..=trial.rounds.len().saturating_sub(1));
        let mut acceptance = Acceptance::default();
        let Violation::Claim(kind) = violation else { return acceptance };
        if !is_acceptable(violation)
            || !judgment.forbidden.is_empty()
            || !accepted.iter().any(|entry| entry.applies_to(kind, &faults))
        {
            return acceptance;
        }
        let log = TrialLog::new(trial);
        let affected = affected_inputs(baseline, &trial.history, judgment, kind);
        let faults_at = |at| {
            let round = round_at(&trial.rounds, at).max(*round);
            trial.faults_in(round..=round)
        };
        let points = Vec::from_iter(affected.iter().map(|affected| FailurePoint {
            place: log.place_for(affected.input),
            call: likeliest_call(trial, &log, affected.input, &faults_at(affected.at)),
        }));
        let all = affected.iter().zip(&points);
        for (affected, FailurePoint { place, call }) in all.clone() {
            // One logged error may stand for a batch, and a long log is cut.
            let mut alike = all.clone().filter(|(other, point)| {
                let may_be_same_call = call.is_none() || point.call == *call;
                other.outputs == affected.outputs
                    && other.cause == affected.cause
                    && may_be_same_call
            });
            // Nothing links an unexplained failure to that error if its own call has succeeded.
            let mut successes = trial
                .history
                .calls_of(affected.input)
                .filter(|own| own.has_effect() && own.failure.is_none());
            let is_unrelated = affected.cause == Cause::Unknown
                && successes.any(|own| call.as_ref().is_some_and(|call| has_name(own, call)));
            let borrowed = alike.find_map(|(_, point)| point.place.clone());
            let place = place.clone().or(borrowed.filter(|_| !is_unrelated));
            let faults = faults_at(affected.at);
            let call = failed_call(trial, &log, affected.input, affected.cause, &faults);
            let point = FailurePoint { place, call };
            let is_match = |entry: &Accepted| {
                entry.applies_to(kind, &faults) && entry.matches(affected, &point)
            };
            match accepted.iter().position(is_match) {
                Some(index) => acceptance.entries.0.entry(index).or_default().extend(point.call),
                None => _ = acceptance.other_input.get_or_insert(affected.input),
            }
        }
        acceptance.other_input.take_if(|_| acceptance.entries.is_empty());
        acceptance
    }

    pub fn is_complete(&self) -> bool {
        !self.entries.is_empty() && self.other_input.is_none()
    }
}
