//! Checks that a failure needs its faults, and does not need the simulated clock.
//!
//! A trial can have more inputs than the runs without faults. If a stock or a quota runs out
//! meanwhile, the later inputs lack outputs although nothing is lost.

use super::{RERUNS, Rerun, has_long, rounds_of};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::clock::ClockKind;
use crate::coverage::Example;
use crate::diagnosis::Cause;
use crate::pace::Pace;
use crate::search::scheduler::{self, Jobs, Repetition};
use crate::search::{Fallback, Finding, Results, Search, SearchError, Undecided};
use crate::trial::{Context, Finished, run_with_faults};
use crate::verdict::{Violation, judge};

/// Returns the inputs of a trial that have a kind of problem.
fn affected(baseline: &Baseline, trial: &Finished, kind: Kind) -> Vec<usize> {
    let judgment = judge(baseline, &trial.history, 0, trial.settled);
    judgment.of(kind).map(|problem| problem.input).collect()
}

/// Returns the kind of a finding if the number of its inputs could explain it.
fn doubtful_kind(baseline: &Baseline, Finding { diagnosis, trial, .. }: &Finding) -> Option<Kind> {
    let Violation::Claim(kind @ (Kind::Lost | Kind::Duplicated)) = diagnosis.violation else {
        return None;
    };
    let last = affected(baseline, trial, kind).into_iter().max()?;
    let outlasts_faults = trial.rounds.last().is_some_and(|round| last >= round.inputs.end);
    let is_doubtful = last >= baseline.history.inputs.len()
        && !baseline.loses_without_faults
        && (diagnosis.cause == Cause::Unknown || outlasts_faults);
    is_doubtful.then_some(kind)
}

impl Search<'_> {
    /// Runs rounds without faults until there are this many inputs, or a claim is violated.
    fn run_control(
        &self,
        baseline: &Baseline,
        inputs: usize,
    ) -> Result<Option<Finished>, SearchError> {
        let context = self.context;
        let rounds = inputs / Pace::of(baseline).middle();
        let monitor = self.monitor;
        let run = |_, is_aborted: &dyn Fn() -> bool| {
            let first = rounds_of(&[], 0).pop_front().expect("there is a round");
            let rounds = std::sync::Mutex::new(vec![first.clone(); rounds].into());
            monitor.accept(run_with_faults(
                context,
                baseline,
                first,
                &Rerun { is_aborted, rounds },
            )?)
        };
        let work = Repetition::new(1, &context.workspace.is_interrupted, &run);
        let mut control = None;
        let show_progress = || (self.console.progress)("sending as many inputs without faults");
        scheduler::run(&work, Jobs::ONE, &mut |trial| control = Some(trial), &show_progress)?;
        Ok(control)
    }

    /// Fails if a finding may be due to a key or a lease that had not expired in an outside server.
    /// Long faults would take too long with the real clock.
    fn compare_with_real_clock(
        &self,
        baseline: &Baseline,
        finding: &Finding,
    ) -> Result<(), SearchError> {
        if !self.context.clock.is_simulated()
            || self.context.test.options.clock.is_some()
            || !finding.trial.history.has_outside_server
            || has_long(&finding.faults)
        {
            return Ok(());
        }
        let context = &Context { clock: ClockKind::Real, ..*self.context };
        let search = Search { context, ..*self };
        for _ in 0..RERUNS {
            let trials =
                search.repeat(baseline, &finding.faults, 1, "confirming with the real clock")?;
            let attempt =
                self.evaluate(baseline, &finding.faults, &trials, finding.diagnosis.violation);
            // An interruption leaves no trial.
            if trials.is_empty() || attempt.reruns.reproduced > 0 {
                return Ok(());
            }
        }
        Err(Fallback::NotRepeated.into())
    }

    /// Makes a finding undecided if as many inputs give the same result without faults.
    pub(in crate::search) fn check_findings(
        &self,
        baseline: &Baseline,
        results: &mut Results,
    ) -> Result<(), SearchError> {
        for finding in std::mem::take(&mut results.findings) {
            self.compare_with_real_clock(baseline, &finding)?;
            if let Some(kind) = doubtful_kind(baseline, &finding)
                && let Some(trial) =
                    self.run_control(baseline, finding.trial.history.inputs.len())?
                && let Some(first) = affected(baseline, &trial, kind).into_iter().min()
            {
                let reason = format!(
                    "even without faults, the outputs change after about {first} inputs; if a \
                     stock, a balance or a quota runs out, start with a larger one; otherwise \
                     those inputs are {}",
                    kind.key()
                );
                let example = Some(Example { round: trial.rounds.len() - 1, trial });
                let faults = finding.faults;
                results.undecided = vec![Undecided { example, faults, ..Undecided::new(reason) }];
            } else {
                results.findings.push(finding);
            }
        }
        Ok(())
    }
}
