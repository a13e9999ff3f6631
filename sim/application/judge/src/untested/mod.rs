//! Finds the invariants and the steps that have tested nothing.
//!
//! A mistake is certain after the runs without faults. Data that is only missing may still appear
//! after a fault, so it is a warning at first, and makes the test undecided if no trial had it.

mod invariants;
mod steps;
#[cfg(test)]
mod tests;

pub use self::invariants::{
    Lack, MissingData, absent_topics, misleading_comparison, missing_data, mistakes_in,
};
pub use self::steps::{copies_in_one_partition, rejected_steps};
use crate::baseline::Baseline;
use crate::history::{Evaluations, History};
use crate::scope::Scope;
use crate::undecided::UndecidedReason;

/// Returns the mistakes in a test file that a run without faults shows.
pub fn mistakes(scope: &Scope, history: &History) -> Vec<UndecidedReason> {
    // A rejected step comes first, because it also explains the data that a rule lacks.
    let mut all = rejected_steps(scope, history);
    for (index, invariant) in scope.invariants.iter().enumerate() {
        all.extend(mistakes_in(index, invariant, &history.evaluations));
    }
    all
}

/// Returns what to tell the user before the first fault.
pub fn warnings(baseline: &Baseline) -> Vec<String> {
    let missing = missing_data(&baseline.scope.invariants, &baseline.history.evaluations);
    let mut all = Vec::from_iter(missing.iter().filter_map(MissingData::warning));
    let topics = absent_topics(&baseline.scope, &baseline.history, std::iter::empty());
    all.extend(topics.into_iter().map(|reason| reason.text));
    all.extend(copies_in_one_partition(&baseline.history));
    all
}

/// Returns the data that neither the runs without faults nor some further trials had.
pub fn still_missing(baseline: &Baseline, trials: &Evaluations) -> Vec<MissingData> {
    let mut all = baseline.history.evaluations.clone();
    all.absorb(trials);
    missing_data(&baseline.scope.invariants, &all)
}

/// Returns why the invariants have tested nothing in all trials, apart from the [`mistakes`].
pub fn after_trials(
    baseline: &Baseline,
    trials: &Evaluations,
    has_plan: bool,
) -> Vec<UndecidedReason> {
    let normal = &baseline.history.evaluations;
    let mut all = normal.clone();
    all.absorb(trials);
    let mut reasons = Vec::new();
    for (index, invariant) in baseline.scope.invariants.iter().enumerate() {
        if mistakes_in(index, invariant, normal).is_empty() {
            reasons.extend(mistakes_in(index, invariant, &all));
        }
    }
    let mut missing = missing_data(&baseline.scope.invariants, &all);
    // A replay need not have the fault that fills a table.
    missing.retain(|data| has_plan || data.lack != Lack::Rows);
    reasons.extend(missing.into_iter().filter_map(|data| data.reason));
    reasons
}
