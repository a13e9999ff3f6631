//! Finds the `sometimes` invariants without a row, and the topics in queries that do not exist.

use crate::baseline::Baseline;
use crate::coverage::Coverage;
use crate::invariant::Condition;
use crate::undecided::{ReasonId, UndecidedReason};
use crate::untested::absent_topics;

/// Returns the names of the `sometimes` invariants that no trial has satisfied.
pub fn unsatisfied_names(baseline: &Baseline, coverage: &Coverage) -> Vec<String> {
    let seen = &baseline.history.evaluations.seen | &coverage.evaluations.seen;
    let all = baseline.scope.invariants.iter().enumerate();
    let unsatisfied = all.filter(|(index, invariant)| {
        invariant.condition == Condition::Sometimes && !seen.contains(index)
    });
    unsatisfied.map(|(_, invariant)| invariant.name.clone()).collect()
}

pub fn describe_unsatisfied(name: &str) -> UndecidedReason {
    ReasonId::SometimesWithoutRow.with(format!(
        "the query of {name:?} returned no row in any trial; correct it, or add steps that lead to \
         that state"
    ))
}

/// Returns a reason for each `sometimes` invariant that no trial has satisfied.
pub fn unsatisfied_invariants(baseline: &Baseline, coverage: &Coverage) -> Vec<UndecidedReason> {
    unsatisfied_names(baseline, coverage).iter().map(|name| describe_unsatisfied(name)).collect()
}

/// Returns a reason for each query that selects the records of a topic which no trial had.
pub fn unknown_topics(baseline: &Baseline, coverage: &Coverage) -> Vec<UndecidedReason> {
    absent_topics(&baseline.scope, &baseline.history, coverage.requested_topics())
}
