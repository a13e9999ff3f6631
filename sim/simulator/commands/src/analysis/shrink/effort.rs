//! The thread count, time budget and progress bar of a search.

use std::sync::atomic::{AtomicBool, Ordering};

use seedlog::time::Duration;

use super::failure::Failure;
use crate::analysis::budget::Budget;
use crate::analysis::progress::{ProgressBar, bar, is_interrupted};
use crate::analysis::{execute, parallel};
use crate::run::Run;

pub struct Effort {
    pub threads: usize,
    /// How many of the validation seeds must reproduce the violation for a script to be kept.
    pub threshold: usize,
    budget: Budget,
    was_cut_short: AtomicBool,
    bar: ProgressBar,
}

impl Effort {
    pub fn new(jobs: Option<u16>, time: Duration) -> Self {
        Effort {
            threads: jobs.map_or_else(parallel::cores, usize::from),
            threshold: super::MIN_REPRODUCED,
            budget: Budget::of(time),
            was_cut_short: AtomicBool::new(false),
            bar: bar(0, "{spinner} {pos} runs tried: {msg}"),
        }
    }

    pub fn is_spent(&self) -> bool {
        let is_spent = is_interrupted() || self.budget.is_spent();
        self.was_cut_short.fetch_or(is_spent, Ordering::Relaxed);
        is_spent
    }

    pub fn set_status(&self, progress: String) {
        self.bar.set_message(progress);
    }

    /// Ends the search. Returns what stopped it early, if anything did.
    pub fn end(&self) -> Option<&'static str> {
        self.bar.finish_and_clear();
        let reason = if is_interrupted() { "Ctrl-C" } else { "--budget" };
        self.was_cut_short.load(Ordering::Relaxed).then_some(reason)
    }

    /// Continues a run while `may_fail` returns true and the budget lasts. Returns whether it has
    /// `failure`.
    pub fn reproduces(
        &self,
        run: &mut Run,
        failure: &Failure,
        mut may_fail: impl FnMut(&Run) -> bool,
    ) -> bool {
        let finding = &failure.finding;
        self.bar.inc(1);
        run.world.skip_digest();
        let report = execute::advance(run, |run| {
            let is_late = run.world.events().is_multiple_of(1_024) && self.is_spent();
            !is_late && (may_fail(run) || finding.is_of_claims())
        });
        // Claims can only be evaluated at the end of a run.
        let is_judged = run.is_over() || !finding.is_of_claims();
        is_judged && failure.is_in(&report)
    }
}
