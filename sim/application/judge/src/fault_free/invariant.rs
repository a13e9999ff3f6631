//! Finds an invariant that is violated without any fault.

use seedlog::collections::CompactSort as _;

use super::Failure;
use super::check::has_worked;
use crate::diagnosis::diagnose_invariant;
use crate::history::BadRows;
use crate::scope::Scope;
use crate::trial::{End, Finished};
use crate::undecided::{ReasonId, UndecidedReason};

/// Returns whether a run has waited as long as the simulated clock has shown to be necessary.
fn has_waited(run: &Finished, runs: &[Finished]) -> bool {
    !matches!(run.end, End::Aborted(_))
        && !run.history.has_refusal()
        && (run.history.clock.is_simulated()
            || runs.iter().all(|other| other.history.evaluations.longest_repair <= run.idle))
}

fn violation<'a>(run: &'a Finished, runs: &[Finished]) -> Option<&'a BadRows> {
    let history = &run.history;
    let at_rest = history.final_rest_failure().filter(|_| {
        has_waited(run, runs) && has_worked(history) && history.steps.abandoned.is_empty()
    });
    history.evaluations.violation.as_ref().or(at_rest)
}

pub(super) fn find<'a>(runs: &'a [Finished], scope: &Scope) -> Option<Failure<'a>> {
    let mut failures = Vec::from_iter(runs.iter().filter(|run| violation(run, runs).is_some()));
    failures.compact_sort_by_key(|run| run.history.inputs().len());
    let run = failures.first()?;
    let mut diagnosis = diagnose_invariant(scope, &run.history, violation(run, runs)?);
    diagnosis.summary.insert_str(0, "without faults, ");
    Some(Failure { diagnosis, runs: failures })
}

/// Describes bad rows, whether or not they prove a violation.
pub(super) fn unexplained(runs: &[Finished], scope: &Scope) -> Option<UndecidedReason> {
    let rows = runs.iter().find_map(|run| {
        run.history
            .evaluations
            .violation
            .as_ref()
            .or(run.history.rest_failure().filter(|_| has_waited(run, runs)))
    })?;
    let name = &scope.invariants.get(rows.invariant)?.name;
    Some(ReasonId::InvariantNotConfirmed.with(format!(
        "in a run without faults, the invariant {name:?} had a row with {}",
        rows.rows.first()?
    )))
}
