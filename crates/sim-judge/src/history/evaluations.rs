//! The results of the queries of the invariants in one trial.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::History;

/// What a query has returned that must return nothing.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct BadRows {
    /// The index of the invariant.
    pub invariant: usize,
    pub at: Instant,
    /// The first rows, such as `name = "a", balance = -20`.
    pub rows: Vec<String>,
    pub has_more: bool,
    /// The inputs that the first row names, and its values.
    pub inputs: Vec<usize>,
    pub values: Vec<String>,
    /// When the query no longer returned that row.
    pub repaired_at: Option<Instant>,
}

/// A run of the `never-at-rest` queries.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct RestCheck {
    pub at: Instant,
    /// The number of inputs that had been written.
    pub inputs: usize,
    pub failure: Option<BadRows>,
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Evaluations {
    /// The first result of a `never` query that had rows.
    pub violation: Option<BadRows>,
    /// The latest one.
    pub at_rest: Option<RestCheck>,
    /// The longest time for which a `never-at-rest` query had rows, and then had none.
    pub longest_repair: Duration,
    /// The `sometimes` invariants that had a row.
    pub seen: BTreeSet<usize>,
    /// The number of commits, and of those whose state the queries have read.
    pub commits: u64,
    pub checked_commits: u64,
    /// Why a query could not run.
    pub error: Option<String>,
}

impl History {
    /// Returns the rows of a `never-at-rest` query, unless inputs have followed it.
    pub fn rest_failure(&self) -> Option<&BadRows> {
        let check = self.evaluations.at_rest.as_ref()?;
        check
            .failure
            .as_ref()
            .filter(|_| check.inputs == self.inputs.len() && self.steps.open.is_empty())
    }

    /// Returns those rows if no input can still change them.
    pub fn final_rest_failure(&self) -> Option<&BadRows> {
        let mut inputs = self.inputs.iter().enumerate();
        self.rest_failure().filter(|_| {
            self.steps.first_event(super::StepResult::Impossible).is_none()
                && inputs.all(|(input, trace)| {
                    trace.failure().is_some() || self.is_aborted(input) || self.is_finished(input)
                })
        })
    }
}
