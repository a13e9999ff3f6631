//! Finds the violations in runs without faults, which must not become what counts as normal.
//!
//! These functions get every run of one form of the inputs, also those that were repeated.

mod check;
mod invariant;
mod race;
mod unprocessed;

pub use self::check::expects_fixed_inputs;
pub use self::unprocessed::{
    MIN_REPEATED_FETCHES, end_of_outputs, may_lose_at_random, retries_in_vain,
};
use crate::baseline::Baseline;
use crate::diagnosis::Diagnosis;
use crate::history::Control;
use crate::rules::names::may_have_state;
use crate::scope::Scope;
use crate::trial::{End, Finished};
use crate::undecided::{ReasonId, UndecidedReason};
use crate::verdict::{Violation, judge};

pub struct Failure<'a> {
    pub diagnosis: Diagnosis,
    /// The runs that have it. The diagnosis is about the first.
    pub runs: Vec<&'a Finished>,
}

/// Returns a further run that is needed to tell whether these have a failure.
pub fn needed_control(runs: &[Finished]) -> Option<Control> {
    let needed = if runs.iter().any(|run| run.history.evaluations.violation.is_some()) {
        return None;
    } else if check::fails_only_after_repetition(runs) {
        Control::FewerInputs
    } else if runs.iter().any(unprocessed::is_suspicious) {
        Control::OtherPartitions
    } else {
        return None;
    };
    runs.iter().all(|run| run.history.control != Some(needed)).then_some(needed)
}

/// Returns a failure that no other form of the inputs could explain.
pub fn find<'a>(runs: &'a [Finished], scope: &Scope) -> Option<Failure<'a>> {
    invariant::find(runs, scope)
        .or_else(|| unprocessed::find(runs, scope))
        .or_else(|| check::find(runs))
        .or_else(|| race::find(runs, scope, |run| run.history.clock.is_simulated()))
        .filter(|_| !share_files(runs, scope))
}

/// Looks for a loss in runs that differ, when nothing else explains that.
pub fn random_loss<'a>(runs: &'a [Finished], scope: &Scope) -> Option<Failure<'a>> {
    race::find(runs, scope, |_| true)
        .or_else(|| unprocessed::random_loss(runs, scope))
        .filter(|_| !share_files(runs, scope))
}

/// Returns whether a run may have read what another wrote, so that the test has caused its failure.
fn share_files(runs: &[Finished], scope: &Scope) -> bool {
    let mut files = runs.iter().flat_map(|run| &run.observations.files);
    !scope.has_reset && files.any(|file| may_have_state(&file.to_string_lossy()))
}

/// Describes a failure that proves no violation, and so leaves the test undecided.
pub fn unexplained_failure(runs: &[Finished], scope: &Scope) -> Option<UndecidedReason> {
    check::unexplained_check(runs).or_else(|| invariant::unexplained(runs, scope)).or_else(|| {
        let failure = unprocessed::find(runs, scope).filter(|_| share_files(runs, scope))?;
        Some(ReasonId::SharedFile.with(format!(
            "{}; the runs have shared a file, so keep it in {{dir}}, or pass --reset",
            failure.diagnosis.summary
        )))
    })
}

/// Describes a violation in a run that was repeated, and so is not a part of the baseline.
pub fn in_replaced_run(baseline: &Baseline, run: &Finished) -> Option<UndecidedReason> {
    let history = &run.history;
    // Such runs disturb each other if they run at the same time.
    let may_conflict = run.observations.exits > 0
        || history.has_outside_server
        || !history.direct_servers.is_empty();
    if may_conflict || run.end != End::Settled || history.control.is_some() {
        return None;
    }
    let mut judgment = judge(baseline, history, 0, history.inputs().len());
    // Its generated IDs were not followed, and its later passes may differ as in any run.
    judgment.problems.retain(|problem| {
        problem.input < baseline.count()
            && !baseline.history.lineage().follows(&problem.destination)
    });
    judgment.changes.clear();
    let Violation::Claim(kind) = *judgment.violations(&baseline.scope.claims).first()? else {
        return None;
    };
    Some(ReasonId::FailedOnceWithoutFaults.with(format!(
        "in one run without faults, {} of {} inputs were {}, and later runs did not repeat that; \
         look for a race, or pass --jobs 1 if two copies of the application share data",
        judgment.count(kind),
        baseline.count(),
        kind.key()
    )))
}
