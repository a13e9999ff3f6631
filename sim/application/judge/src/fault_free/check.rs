//! Tells a check that fails at rest from one that cannot run, or that came too early.

use std::time::Duration;

use super::Failure;
use crate::call::Call;
use crate::diagnosis::{Cause, Diagnosis, Fact};
use crate::history::{Check, Control, Destination, History, Trace};
use crate::rules::Rule;
use crate::trial::{End, Finished};
use crate::undecided::{ReasonId, UndecidedReason};
use crate::verdict::Violation;

/// Returns the last check of each pass after which the application was idle.
fn at_rest(run: &Finished) -> impl Iterator<Item = &Check> {
    let history = &run.history;
    // A fixed sequence does not wait between its passes.
    let earlier = history.passes.iter().copied().filter(|_| !history.is_fixed);
    let last = (!matches!(run.end, End::Aborted(_))).then_some(history.inputs().len());
    earlier.chain(last).filter_map(|end| history.checks.iter().rfind(|check| check.inputs == end))
}

/// Returns the longest time from the last input of a pass until its check passed.
fn time_to_pass(run: &Finished) -> Duration {
    let history = &run.history;
    let times = at_rest(run).filter_map(|last| {
        let first = history
            .checks
            .iter()
            .find(|check| check.inputs == last.inputs && check.failure.is_none())?;
        Some(first.started.since(history.inputs()[..first.inputs].last()?.written))
    });
    times.max().unwrap_or_default()
}

/// Returns a check that failed at rest, unless only the simulated clock has waited long enough.
fn failed<'a>(run: &'a Finished, runs: &[Finished]) -> Option<&'a Check> {
    let history = &run.history;
    let mut simulated = runs.iter().filter(|other| other.history.clock.is_simulated());
    let was_too_short = !history.clock.is_simulated()
        && simulated.any(|other| time_to_pass(other) > run.idle.max(other.observations.clock.real));
    at_rest(run)
        .find(|check| check.failure.is_some())
        .filter(|_| !was_too_short && !history.has_refusal())
}

fn has_passed(runs: &[Finished]) -> bool {
    runs.iter().flat_map(|run| &run.history.checks).any(|check| check.failure.is_none())
}

/// Returns whether the application has evidently accepted the form of the inputs.
pub(super) fn has_worked(history: &History) -> bool {
    let mut topics =
        history.inputs().iter().flat_map(Trace::outputs).map(|record| &record.partition.topic);
    let has_written = topics
        .any(|topic| !Rule::RejectionName.matches(topic) && !Rule::StateTopic.matches(topic))
        || history.inputs().iter().any(Trace::has_rows)
        || history.calls_since_first_input().any(Call::has_effect)
        || history.files.keys().any(|path| !Rule::LogFile.matches(path));
    has_written && 2 * history.logged_errors.rejected_inputs < history.inputs().len()
}

/// Returns a check whose failure is about the data. One that has never passed must exit with 1,
/// because `test`, `grep` and `diff` use higher codes for their own errors.
fn violated<'a>(run: &'a Finished, runs: &[Finished]) -> Option<&'a Check> {
    let history = &run.history;
    let check = failed(run, runs)?;
    // A script that has passed on real data has no mistake, whatever it prints now.
    let has_run_before =
        at_rest(run).any(|earlier| earlier.failure.is_none() && earlier.inputs < check.inputs);
    if check.is_unavailable()
        || (check.may_be_broken() && !(has_run_before && check.exit_code == Some(1)))
    {
        return None;
    }
    let is_working = has_passed(runs) || (check.exit_code == Some(1) && has_worked(history));
    (is_working && (0..check.inputs).all(|input| history.is_finished(input))).then_some(check)
}

/// Returns whether every run passes its check after the user's inputs, and fails it after more.
pub(super) fn fails_only_after_repetition(runs: &[Finished]) -> bool {
    let ended = runs.iter().filter(|run| run.history.control.is_none() && run.end == End::Settled);
    let each = ended.map(|run| {
        let first_pass = run.history.passes.first();
        failed(run, runs).zip(first_pass).is_some_and(|(check, count)| check.inputs > *count)
    });
    each.min() == Some(true) && has_passed(runs)
}

/// Returns whether the check passes only after exactly the user's inputs, as one with a constant
/// total does. Its failure after more inputs then says nothing about the application.
pub fn expects_fixed_inputs(runs: &[Finished]) -> bool {
    fails_only_after_repetition(runs)
        && runs.iter().any(|run| {
            run.history.control == Some(Control::FewerInputs)
                && at_rest(run).next().is_some()
                && run.history.checks.iter().all(|check| check.failure.is_some())
        })
}

/// Describes a check that has failed at rest, whether or not that proves a violation.
pub fn unexplained_check(runs: &[Finished]) -> Option<UndecidedReason> {
    let check =
        runs.iter().find_map(|run| failed(run, runs)).filter(|_| !expects_fixed_inputs(runs))?;
    Some(ReasonId::CheckFailed.with(format!(
        "in a run without faults, the check command {}; make sure that it can run, and that the \
         application keeps its files in {{dir}}",
        check.failure.as_ref()?
    )))
}

pub(super) fn find(runs: &[Finished]) -> Option<Failure<'_>> {
    let failures = Vec::from_iter(runs.iter().filter(|run| violated(run, runs).is_some()));
    let run = failures.first().filter(|_| !expects_fixed_inputs(runs))?;
    let check = violated(run, runs)?;
    let history = &run.history;
    let mut timeline = Vec::new();
    if let Some(passed) = history
        .checks
        .iter()
        .rfind(|earlier| earlier.failure.is_none() && earlier.inputs < check.inputs)
    {
        let text = format!("the check passed after {} inputs", passed.inputs);
        timeline.push(Fact::about(passed.ended, &Destination::Sink, text, false));
    }
    let text = format!(
        "the check failed after {} inputs, when the application had finished them",
        check.inputs
    );
    timeline.push(Fact::about(check.ended, &Destination::Sink, text, true));
    let summary = format!("the check command {}", check.failure.as_ref()?);
    let mut diagnosis =
        Diagnosis::without_faults(Violation::Check, Cause::Unknown, &summary, timeline);
    diagnosis.fix = "no fault is needed, so look for a missing condition or a race; the test \
        repeats its inputs with new tokens, and {inputs} gives the check all of them"
        .into();
    Some(Failure { diagnosis, runs: failures })
}
