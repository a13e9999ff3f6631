//! The results of the queries of the invariants in one trial.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{History, Sample};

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

/// The results before the first input.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct StartCheck {
    pub seen: BTreeSet<usize>,
    pub empty_probes: BTreeSet<usize>,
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
    /// The result of each probe that could run.
    #[serde(default)]
    pub samples: BTreeMap<usize, Sample>,
    #[serde(default)]
    pub start: StartCheck,
}

impl Evaluations {
    pub fn has_value(&self, probe: usize) -> bool {
        self.samples.get(&probe).is_some_and(Sample::has_value)
    }

    /// Keeps the results so far as those before the first input.
    pub fn record_start(&mut self) {
        let empty = self.samples.keys().copied().filter(|probe| !self.has_value(*probe));
        self.start = StartCheck { seen: self.seen.clone(), empty_probes: empty.collect_tree() };
    }

    /// Adds the data that the queries have found in another trial.
    pub fn absorb(&mut self, other: &Evaluations) {
        self.seen.extend(&other.seen);
        for (probe, sample) in &other.samples {
            self.samples.entry(*probe).or_default().absorb(sample);
        }
    }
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
