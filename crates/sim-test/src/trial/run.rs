//! Runs one trial to its end, for the search.

use super::driver::{Caller, Context, drive};
use super::error::Fatal;
use super::machine::{Hint, Purpose, WrongServer};
use super::record::{Finished, Job, State};
use crate::baseline::Baseline;
use crate::history::Trace;

/// Gives a trial its cases.
pub trait Schedule {
    /// Returns the case that follows a round without a violation.
    fn next(&self, state: State) -> Option<Job>;

    fn is_aborted(&self, current: &Job) -> bool;

    /// Returns whether even a trial that suspects a failure must end.
    fn is_cancelled(&self, current: &Job) -> bool {
        self.is_aborted(current)
    }

    /// Returns whether the trial confirms a failure, and therefore takes more time.
    fn is_rerun(&self) -> bool;
}

/// Runs a trial until the schedule has no further case for it, or a claim is violated.
///
/// # Errors
/// Returns why the test cannot go on.
pub fn run_with_faults(
    context: &Context<'_>,
    baseline: &Baseline,
    first: Job,
    schedule: &dyn Schedule,
) -> Result<Finished, Fatal> {
    let caller = Caller {
        is_aborted: &|trial| match trial.job() {
            // The end of the budget must not hide a failure.
            Some(job) if trial.suspects_failure() => schedule.is_cancelled(job),
            Some(job) => schedule.is_aborted(job),
            None => false,
        },
        next_job: &|state| schedule.next(state),
        hint: &|_| {},
    };
    let purpose = Purpose::Faults { baseline, first, is_rerun: schedule.is_rerun() };
    drive(context, purpose, &caller)
}

/// Runs the application without faults. If the inputs went to the port of a process that does not
/// take them, it runs again with another.
pub fn run_without_faults(
    context: &Context<'_>,
    is_aborted: &dyn Fn() -> bool,
    hint: &dyn Fn(Hint),
) -> Result<Finished, Fatal> {
    let caller = Caller { is_aborted: &|_| is_aborted(), next_job: &|_| None, hint };
    let mut best = drive(context, Purpose::Normal { wrong_servers: &[] }, &caller)?;
    let mut wrong_servers = Vec::from_iter(WrongServer::of(context.test, &best));
    while (1..context.test.processes.len()).contains(&wrong_servers.len()) {
        let run = drive(context, Purpose::Normal { wrong_servers: &wrong_servers }, &caller)?;
        if run.history.server.is_none() {
            break;
        }
        let Some(wrong) = WrongServer::of(context.test, &run) else { return Ok(run) };
        wrong_servers.push(wrong);
        if !best.history.inputs().iter().any(Trace::is_accepted) {
            best = run;
        }
    }
    Ok(best)
}

/// Starts the application once, and sends inputs to those of some topics that it reads.
pub fn run_for_discovery(
    context: &Context<'_>,
    is_aborted: &dyn Fn() -> bool,
) -> Result<Finished, Fatal> {
    let caller = Caller { is_aborted: &|_| is_aborted(), next_job: &|_| None, hint: &|_| {} };
    // Its inputs may go to the wrong topics, so the invariants do not apply.
    let mut test = context.test.clone();
    test.queries.clear();
    drive(&Context { test: &test, ..*context }, Purpose::Discovery, &caller)
}
