//! Runs one trial to its end, for the search.

use std::cell::{Cell, RefCell};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::info_span;

use super::context::{Caller, Context};
use super::driver::{self, with_tls_restart};
use super::error::Fatal;
use super::fork::Fork;
use super::machine::{Hint, Purpose, WrongServer};
use super::record::{Finished, Job, State};
use crate::baseline::Baseline;
use crate::dependency::{check_original, postgres_server};
use crate::history::{ObservationLog, Trace};

/// The time in which the listeners of a cluster close.
const CLOSE_TIME: Duration = Duration::from_millis(50);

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

fn history_of(log: &Finished<ObservationLog>, purpose: &Purpose<'_>) -> Finished {
    let lineage = match purpose {
        Purpose::Faults { baseline, .. } => Some(baseline.history.lineage().for_trial()),
        Purpose::Discovery | Purpose::Normal { .. } => None,
    };
    let history = log.history.history(lineage.unwrap_or_default());
    log.with_history(history.expect("the trial has applied the same observations"))
}

/// Returns `None` if the trial has to start again.
fn attempt(
    context: &Context<'_>,
    purpose: &Purpose<'_>,
    caller: &Caller<'_>,
) -> Result<Option<Finished>, Fatal> {
    let Context { test, shared, .. } = *context;
    let number = shared.started.fetch_add(1, Ordering::Relaxed);
    let _span = info_span!("trial", number).entered();
    // The length of a path can change what an application does.
    let root = &context.workspace.directory.join(format!("trial-{number:05}"));
    let mut log = None;
    let result = if context.clock.is_simulated() {
        Fork { context, purpose, caller, root, number }.run().map(|trial| {
            let finished = history_of(trial.as_ref()?, purpose);
            log = trial.map(|trial| trial.history);
            Some(finished)
        })
    } else {
        driver::drive(context, purpose.clone(), caller, root, context.recording(root))
    };
    let _ = seedlog_image::remove(root);
    // The next trial needs the same ports.
    if test.spec.port.is_some() {
        std::thread::sleep(CLOSE_TIME);
    }
    // Harm to the user's systems comes before any failure that may follow from it.
    if let Some(server) = postgres_server(context.stores) {
        check_original(server, &context.inputs.finder)?;
    }
    let Some(mut finished) = result? else { return Ok(None) };
    finished.id = shared.finished.fetch_add(1, Ordering::Relaxed);
    let recorded_lines = std::mem::take(&mut finished.observations.lines);
    if let Some(recorder) = &test.recorder
        && let Some(log) = log.or_else(|| finished.history.take_log())
    {
        recorder.add_trial(finished.with_history(log), &test.secrets);
    }
    let images = Vec::from_iter(test.deployments.values().map(|deployment| &deployment.image));
    for (process, lines) in recorded_lines {
        finished.observations.lines.insert(process, test.sources.own_lines(&lines, &images));
    }
    Ok(Some(Finished { recording: context.recording(root), ..finished }))
}

/// Runs a trial to its end. If it has to start again, it gets the same jobs.
fn drive(
    context: &Context<'_>,
    purpose: Purpose<'_>,
    caller: &Caller<'_>,
) -> Result<Finished, Fatal> {
    let jobs = RefCell::new(Vec::new());
    let position = Cell::new(0);
    let next_job = &|state| {
        let index = position.replace(position.get() + 1);
        let mut jobs = jobs.borrow_mut();
        if index == jobs.len() {
            jobs.push((caller.next_job)(state));
        }
        jobs[index].clone()
    };
    with_tls_restart(context.test, || {
        let mut has_deadlocked = false;
        loop {
            position.set(0);
            match attempt(context, &purpose, &Caller { next_job, ..*caller }).transpose() {
                // A thread of the program that embeds the test may have held a lock at the fork.
                Some(Err(Fatal::Scheduler(seedlog_scheduler::Error::Deadlock)))
                    if !has_deadlocked =>
                {
                    has_deadlocked = true
                }
                Some(result) => return result,
                None => {}
            }
        }
    })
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
        is_aborted: &|trial| match trial.job {
            // The end of the budget must not hide a failure.
            Some(job) if trial.suspects_failure => schedule.is_cancelled(job),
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

/// Starts the application, and stops it when it is ready for inputs.
pub fn run_to_fill_cache(
    context: &Context<'_>,
    is_aborted: &dyn Fn() -> bool,
) -> Result<Finished, Fatal> {
    let caller = Caller { is_aborted: &|_| is_aborted(), next_job: &|_| None, hint: &|_| {} };
    drive(context, Purpose::Normal { wrong_servers: &[] }, &caller)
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
