//! Runs an application without faults and without a verdict, for `sim init` and `--try`.

use std::cell::RefCell;

use super::discover::{Discovered, discover};
use super::event_types::{self, Source};
use super::{Console, SearchError, advice, fallback, scheduler, with_context};
use crate::clock::ClockKind;
use crate::discovery::{FirstRun, TopicChoice};
use crate::integration::{IntegrationRun, IntegrationTests};
use crate::obstacle::{Failure, Obstacle};
use crate::process::preset_variables;
use crate::report::Effects;
use crate::spec::Test;
use crate::trial::{Context, End, run_integration_tests, run_without_faults};

/// What a few short runs without faults have shown.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Discovery {
    /// The run from which the topics were chosen.
    pub run: FirstRun,
    pub topics: TopicChoice,
    pub starts: usize,
    /// Why the inputs have no outputs that a test could judge, and the next step.
    pub obstacle: Option<Obstacle>,
    /// The same as text.
    pub failure: Option<String>,
    /// What the first input of each topic has caused.
    pub effects: Effects,
    /// The other types of events that have had outputs, as `--event-type` takes them.
    pub event_types: Vec<String>,
    /// Those that the code has branches for, and that have had none.
    pub untested_types: Vec<String>,
    /// The variables that the test sets by itself.
    pub preset_variables: Vec<&'static str>,
}

/// Why the application could not be run.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FirstRunError {
    #[error("the test was interrupted")]
    Interrupted,
    /// A store could not be started, or could not load its file.
    #[error("{0}")]
    Store(String),
    #[error("{0}")]
    Other(String),
}

impl From<String> for FirstRunError {
    fn from(message: String) -> FirstRunError {
        FirstRunError::Other(message)
    }
}

/// Does some work with the servers of a test, and hides the secrets in its error.
fn run<T>(
    test: &Test,
    console: &Console<'_>,
    work: impl FnOnce(&Context<'_>, &Console<'_>) -> Result<T, SearchError>,
) -> Result<T, FirstRunError> {
    let secrets = &RefCell::new(test.secrets.clone());
    let redact = |text: String| secrets.borrow().redact(text).into_inner();
    match with_context(test, None, secrets, console, work) {
        _ if (console.is_interrupted)() => Err(FirstRunError::Interrupted),
        Ok(result) => Ok(result),
        Err(SearchError::Store(error)) => Err(FirstRunError::Store(redact(error.to_string()))),
        Err(error) => Err(FirstRunError::Other(redact(error.to_string()))),
    }
}

/// Unpacks the images of a test, and returns the names of the variables that they set.
///
/// # Errors
/// Returns why an image cannot be used.
pub fn image_variables(test: &Test, console: &Console<'_>) -> Result<Vec<String>, FirstRunError> {
    let deployments = test.load_images(console.progress, &console.is_interrupted);
    let deployments = deployments.map_err(|error| test.redact(&error.to_string()))?;
    Ok(deployments.values().flat_map(|deployment| deployment.variables.keys().cloned()).collect())
}

fn obstacle(found: &Discovered) -> Option<Obstacle> {
    let mut files = found.trial.history.files.iter();
    let has_files = files.any(|(path, file)| file.may_be_output(path));
    let has_failed = !found.choice.is_usable || !found.run.has_outputs();
    let is_reported = has_failed && !(has_files && found.test.sends_one_of_each);
    is_reported.then(|| found.test.secrets.redact(found.obstacle()).into_inner())
}

/// Returns the types of events that work, and the others.
fn try_event_types(
    context: &Context<'_>,
    console: &Console<'_>,
    found: &mut Discovered,
) -> Result<(Vec<String>, Vec<String>), SearchError> {
    let types = event_types::find_after_discovery(context, console, found)?;
    types.add_outputs(found)?;
    let added = types.variants;
    let Discovered { test, trial, inputs, .. } = &*found;
    let context = &Context { test, inputs, ..*context };
    let lines = trial.lines();
    let mut untested = Source::new(test, trial, &lines).untested(context, &lines);
    untested.retain(|it| added.iter().all(|variant| variant.field.value != it.value));
    let untested = untested.iter().map(|it| format!("{}={}", it.field, it.value));
    Ok((added.iter().map(ToString::to_string).collect(), untested.collect()))
}

/// Runs an application without faults on a simulated cluster, and discovers the topics that the
/// test lacks. That takes at most three starts, and trying other types of events a few more. It
/// prints no lines.
///
/// # Errors
/// Returns why the application could not be run. Its own failure is a part of the result.
pub fn first_run(test: &Test, console: &Console<'_>) -> Result<Discovery, FirstRunError> {
    let (mut event_types, mut untested_types) = Default::default();
    let found = run(test, &Console { line: &|_| {}, ..*console }, |context, console| {
        let mut found = discover(context, console)?;
        if found.choice.is_usable && found.run.has_outputs() {
            (event_types, untested_types) = try_event_types(context, console, &mut found)?;
        }
        Ok(found)
    })?;
    let obstacle = obstacle(&found);
    Ok(Discovery {
        effects: Effects::new(&found.test, &found.inputs, &found.trial, obstacle.as_ref()),
        event_types,
        untested_types,
        preset_variables: preset_variables(test),
        failure: obstacle.as_ref().map(ToString::to_string),
        obstacle,
        run: found.test.secrets.redact(found.run).into_inner(),
        topics: found.choice,
        starts: found.starts,
    })
}

/// Runs the user's own tests once with the servers of a test, and records what they do.
///
/// # Errors
/// Returns why they could not be run. Their own failure is a part of the result.
pub fn integration_run(
    test: &Test,
    tests: &IntegrationTests,
    console: &Console<'_>,
) -> Result<IntegrationRun, FirstRunError> {
    run(test, console, |context, console| {
        let test = &context.test.for_setup();
        let context = &Context { test, clock: ClockKind::Real, probes: None, ..*context };
        Ok(run_integration_tests(context, tests, console.progress)?)
    })
}

/// Makes one run without faults, with the steps and the invariants.
fn try_rules(context: &Context<'_>, console: &Console<'_>) -> Result<Effects, SearchError> {
    let can_skip = fallback::check_system(context.test).is_ok();
    let context =
        &Context { clock: if can_skip { context.clock } else { ClockKind::Real }, ..*context };
    let trial = |_: usize, is_aborted: &dyn Fn() -> bool| {
        Ok(run_without_faults(context, is_aborted, &|_| {})?)
    };
    let trial = scheduler::run_one(console, "waiting for the effects of the inputs", &trial)?;
    let obstacle = (trial.end != End::Settled)
        .then(|| advice::obstacle(context.test, &trial, Failure::Unfinished));
    Ok(Effects::new(context.test, context.inputs, &trial, obstacle.as_ref()))
}

/// Sends one input of each kind, and returns what they have caused.
///
/// # Errors
/// Returns why the application could not be run. Its own failure is a part of the result.
pub fn try_inputs(test: &Test, console: &Console<'_>) -> Result<Effects, FirstRunError> {
    let mut test = test.clone();
    test.sends_one_of_each = true;
    run(&test, console, |context, console| {
        if context.test.has_steps() {
            return try_rules(context, console);
        }
        let found = discover(context, console)?;
        // Discovery runs no queries, because its inputs may go to the wrong topics.
        if found.choice.is_usable && found.run.has_outputs() && !found.test.queries.is_empty() {
            let inputs = crate::inputs::build(&found.test, context.workspace)?;
            return try_rules(&Context { test: &found.test, inputs: &inputs, ..*context }, console);
        }
        Ok(Effects::new(&found.test, &found.inputs, &found.trial, obstacle(&found).as_ref()))
    })
}
