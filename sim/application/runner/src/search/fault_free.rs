//! Examines every run without faults, so that no failure is lost when a run is repeated.

use std::time::Duration;

use super::normal::shared_files;
use super::{Search, SearchError};
use crate::baseline::Baseline;
use crate::code::{Code, Threads};
use crate::fault_free::{self, Failure};
use crate::history::Control;
use crate::process::lock;
use crate::results::{Finding, Measurement, Reruns};
use crate::trial::{Context, End, Finished};
use crate::undecided::UndecidedReason;

/// The baseline has the seeds before it.
const FIRST_FURTHER_SEED: usize = 2;
/// A loss in one start of three shows again in these runs with a probability of 99.7%.
const MAX_SEEDS: usize = 16;

impl Finding {
    pub fn without_faults(
        failure: Failure<'_>,
        runs: &[Finished],
        found_after: Duration,
    ) -> Finding {
        let has_failed = |run: &Finished| failure.runs.iter().any(|failed| failed.id == run.id);
        let counted = runs.iter().filter(|run| {
            has_failed(run)
                || (run.history.control.is_none() && !matches!(run.end, End::Aborted(_)))
        });
        Finding {
            reruns: Reruns {
                count: counted.count(),
                reproduced: failure.runs.len(),
                ..Reruns::default()
            },
            waited: failure.runs.iter().map(|run| run.idle).max().unwrap_or_default(),
            trial: failure.runs[0].clone(),
            diagnosis: failure.diagnosis,
            evidence: runs.iter().map(|run| run.id).collect(),
            faults: Vec::new(),
            found_after,
            measurement: Measurement::default(),
            threads: Threads::default(),
            code: Code::default(),
        }
    }
}

impl Search<'_> {
    /// Returns whether further runs without faults may start.
    pub(super) fn may_adapt(&self) -> bool {
        self.has_time() && lock(&self.monitor.finding).is_none()
    }

    /// Keeps the test from holding, even if nothing confirms this failure.
    pub(super) fn note_failure(&self, reason: UndecidedReason) {
        lock(&self.context.shared.first_failure).get_or_insert(reason);
    }

    fn run_needed_control(&self) -> Result<(), SearchError> {
        let Context { test, inputs, clock, .. } = *self.context;
        let Some(control) = fault_free::needed_control(&lock(&self.monitor.normal_runs)) else {
            return Ok(());
        };
        let reads_inputs = test.spec.check.as_ref().is_some_and(|check| check.contains("{inputs}"));
        (self.console.line)(match control {
            Control::FewerInputs if reads_inputs => return Ok(()),
            Control::FewerInputs => {
                "the check failed once the inputs were repeated; trying fewer inputs"
            }
            Control::OtherPartitions => {
                "one partition has no outputs; trying its inputs in another"
            }
        });
        let context = &Context { inputs: &inputs.for_control(control), ..*self.context };
        Search { context, ..*self }.run_with_seeds(clock, 0..1).map(drop)
    }

    fn keep_finding(&self, failure: Option<Failure<'_>>, runs: &[Finished]) -> bool {
        let failure =
            failure.filter(|failure| !failure.diagnosis.is_skipped_by(&self.skipped.causes));
        let Some(failure) = failure else { return false };
        *lock(&self.monitor.finding) =
            Some(Finding::without_faults(failure, runs, self.started.elapsed()));
        true
    }

    /// Returns whether the runs so far show a violation. That may take a further run.
    pub(super) fn finds_violation(&self) -> Result<bool, SearchError> {
        self.run_needed_control()?;
        let runs = lock(&self.monitor.normal_runs);
        Ok(self.keep_finding(fault_free::find(&runs, &self.context.test.judged_scope()), &runs))
    }

    /// Looks for a loss that only some runs have. If one may have it, further seeds decide.
    pub(super) fn find_random_loss(&self, mut runs: Vec<Finished>) -> Result<(), SearchError> {
        let scope = self.context.test.judged_scope();
        let mut seeds = (FIRST_FURTHER_SEED..MAX_SEEDS).step_by(2);
        while lock(&self.monitor.finding).is_none()
            && !self.keep_finding(fault_free::random_loss(&runs, &scope), &runs)
            && self.has_time()
            && runs.iter().any(fault_free::may_lose_at_random)
            && let Some(first) = seeds.next()
        {
            if first == FIRST_FURTHER_SEED {
                (self.console.line)("an input had no output in one run; trying further seeds");
            }
            runs.extend(self.run_with_seeds(self.context.clock, first..first + 2)?);
        }
        Ok(())
    }

    /// Notes the failures without faults that prove no violation.
    pub(super) fn note_unexplained_failures(&self) {
        let scope = self.context.test.judged_scope();
        if let Some(failure) =
            fault_free::unexplained_failure(&lock(&self.monitor.normal_runs), &scope)
        {
            self.note_failure(failure);
        }
    }

    /// Notes the failures in the runs that the baseline was not derived from.
    pub(super) fn note_replaced_runs(&self, baseline: &Baseline, kept: &[Finished]) {
        let runs = lock(&self.monitor.normal_runs);
        // A run with another clock may have ended before the outputs that a timer writes.
        let mut replaced = runs.iter().filter(|run| {
            kept.iter().all(|other| other.id != run.id)
                && kept.iter().any(|other| other.history.clock == run.history.clock)
        });
        if shared_files(&runs).is_none()
            && let Some(failure) =
                replaced.find_map(|run| fault_free::in_replaced_run(baseline, run))
        {
            self.note_failure(failure);
        }
    }
}
