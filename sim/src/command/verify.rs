//! Tests candidate fixes by running the user's scenario with them, over fresh seeds.

use std::collections::VecDeque;
use std::fmt::{self, Display, Formatter};
use std::ops::Range;
use std::sync::Arc;

use seedlog_sim_run::delivery::Fix;

use super::{execute, parallel};
use crate::run::Report;
use crate::scenario::Scenario;

/// The maximum number of candidates in one combination.
const DEPTH: usize = 3;

/// A failure of a scenario, and the seeds on which fixes for it are tested.
pub struct Experiment<'a> {
    pub file: &'a str,
    pub text: &'a str,
    pub overrides: &'a [String],
    /// A seed that fails. Candidates run with it first, which rejects most of them quickly.
    pub seed: u64,
    /// The seeds that a fix must pass in addition.
    pub fresh: Range<u64>,
    pub threads: usize,
    /// Returns whether a run has the failure.
    pub fails: &'a (dyn Fn(&Report) -> bool + Sync),
    /// Returns the candidate fixes for the failure of a run.
    pub candidates: &'a (dyn Fn(&Report) -> Vec<Fix> + Sync),
    /// Called before every run. Returns whether to cancel the search.
    pub is_canceled: &'a (dyn Fn() -> bool + Sync),
}

/// A fix with which no seed had the failure.
#[derive(Clone, Debug)]
pub struct Verified {
    pub fix: Fix,
    /// The number of fresh seeds.
    pub seeds: usize,
    /// The number of those that fail without the fix.
    pub without: usize,
}

impl Display for Verified {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "0 of {} seeds fail with it, {} without", self.seeds, self.without)
    }
}

impl Experiment<'_> {
    /// Returns the first fix that prevents the failure of `report` on all seeds. If a run still
    /// fails with a candidate, the candidates for that run are combined with it.
    pub fn first_fix(&self, report: &Report) -> Option<Verified> {
        let mut queue: VecDeque<(Fix, usize)> =
            (self.candidates)(report).into_iter().map(|fix| (fix, 1)).collect();
        let mut tried: Vec<Vec<String>> = Vec::new();
        while let Some((fix, depth)) = queue.pop_front() {
            let mut sorted = fix.set.clone();
            sorted.sort();
            if tried.contains(&sorted) {
                continue;
            }
            tried.push(sorted);
            let Some(scenario) = self.scenario(&fix.set) else { continue };
            let seeds: Vec<u64> = std::iter::once(self.seed).chain(self.fresh.clone()).collect();
            let Some(failed) = self.failures(&scenario, &seeds, true)?.pop() else {
                let baseline = self.scenario(&[])?;
                let without = self.failures(&baseline, &seeds[1..], false)?.len();
                return Some(Verified { fix, seeds: seeds.len() - 1, without });
            };
            if depth < DEPTH {
                let more = (self.candidates)(&failed).into_iter();
                queue.extend(more.map(|next| (combined(&fix, &next), depth + 1)));
            }
        }
        None
    }

    /// Returns the scenario with more overrides, or `None` if they make it invalid.
    fn scenario(&self, set: &[String]) -> Option<Arc<Scenario>> {
        let overrides = [self.overrides, set].concat();
        Scenario::parse(self.file, self.text, &overrides).ok().map(Arc::new)
    }

    /// Returns the reports of the seeds that fail, or `None` if the search was canceled.
    fn failures(
        &self,
        scenario: &Arc<Scenario>,
        seeds: &[u64],
        only_first: bool,
    ) -> Option<Vec<Report>> {
        let run = |index: usize| {
            let report = (!(self.is_canceled)()).then(|| execute(scenario, seeds[index]))?;
            Some((self.fails)(&report).then_some(report))
        };
        let ends = |result: &Option<Option<Report>>| {
            result.as_ref().is_none_or(|failed| only_first && failed.is_some())
        };
        let results = parallel::until(self.threads, seeds.len(), run, ends);
        Some(results.into_iter().collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
    }
}

/// Returns both fixes as one. If both set a key, the second takes precedence.
fn combined(first: &Fix, second: &Fix) -> Fix {
    let key = |set: &str| set.split('=').next().map(str::to_owned);
    let is_kept = |set: &&String| second.set.iter().all(|other| key(other) != key(set));
    let costs = [&first.cost, &second.cost].into_iter().filter(|cost| !cost.is_empty());
    let mut costs: Vec<&str> = costs.map(String::as_str).collect();
    costs.dedup();
    Fix {
        set: first.set.iter().filter(is_kept).chain(&second.set).cloned().collect(),
        cost: costs.join("; "),
    }
}
