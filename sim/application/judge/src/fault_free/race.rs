//! Finds an input that a race with a commit or with another input has lost without any fault.

use seedlog::collections::CompactSort as _;

use super::Failure;
use crate::claim::Kind;
use crate::diagnosis::{Delivered, Diagnosis, diagnose_race_without_faults};
use crate::history::Trace;
use crate::model::sinks;
use crate::scope::Scope;
use crate::trial::{End, Finished};

/// Explains an input that lacks an output which it has in another run or pass.
fn loss(run: &Finished, runs: &[Finished], scope: &Scope) -> Option<Diagnosis> {
    let history = &run.history;
    let count = (*history.passes.first()?).max(1);
    let mut destinations = scope.named.iter().cloned().chain(sinks(history));
    destinations.find_map(|destination| {
        (0..count).filter(|input| history.is_finished(*input)).find_map(|input| {
            let has_output = |trace: &Trace| !trace.arrivals(&destination).is_empty();
            if history.inputs()[history.entity_of(input)].iter().any(has_output) {
                return None;
            }
            let mut copies = runs.iter().flat_map(|Finished { history, .. }| {
                let inputs = (input..history.inputs().len()).step_by(count);
                inputs.map(move |input| Delivered { history, input })
            });
            let trace = &history.inputs()[input];
            // Any other output may be a dead letter, or another right outcome.
            let copy = copies.find(|copy| {
                let copy = &copy.history.inputs()[copy.input];
                has_output(copy)
                    && trace
                        .outputs()
                        .all(|record| copy.outputs_in(&record.partition.topic).next().is_some())
                    && trace.rows.keys().all(|table| copy.rows.contains_key(table))
            })?;
            diagnose_race_without_faults(history, input, copy, &destination)
        })
    })
}

/// Only the runs that `has_waited` accepts can show a loss.
pub(super) fn find<'a>(
    runs: &'a [Finished],
    scope: &Scope,
    has_waited: impl Fn(&Finished) -> bool,
) -> Option<Failure<'a>> {
    Kind::Lost.bound(&scope.claims).filter(|bound| *bound == 0)?;
    let settled = runs.iter().filter(|run| run.end == End::Settled);
    let mut failures = Vec::from_iter(settled.filter(|run| loss(run, runs, scope).is_some()));
    failures.compact_sort_by_key(|run| !has_waited(run));
    let first = failures.first().filter(|run| has_waited(run))?;
    Some(Failure { diagnosis: loss(first, runs, scope)?, runs: failures })
}
