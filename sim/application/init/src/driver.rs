//! Runs the application with each draft, and saves the last one.
#![expect(clippy::disallowed_methods, reason = "it reads the environment of a real process")]
#![expect(clippy::disallowed_types, reason = "the secrets grow while the output is hidden")]

use std::cell::RefCell;
use std::fs;
use std::path::Path;

use seedlog_runner::{
    Console, Effects, FirstRun, FirstRunError, IntegrationTests, SecretDetector, Spec, Test,
    first_run, image_variables,
};

use crate::compose::{Model, Project};
use crate::draft::marked_line;
use crate::error::Error;
use crate::files::{Scratch, isolation_of, save, unused_path, write_error};
use crate::hints::spring::Spring;
use crate::interview::Interview;
use crate::log::{Log, last_lines};
use crate::options::Options;
use crate::planner::Planner;
use crate::progress::with_progress;
use crate::recorded::Recorded;
use crate::setup::Context;
use crate::terminal::Terminal;
use crate::text::inert;
use crate::{integration, scan, secrets};

#[derive(Debug)]
#[non_exhaustive]
pub struct Written {
    /// The content of the test file.
    pub text: String,
    /// The paths of the new files that it refers to.
    pub other_files: Vec<String>,
    /// The line that the user has to complete.
    pub marked_line: Option<usize>,
    /// The key of a line that is a comment, and keeps the test from holding.
    pub disabled_key: Option<String>,
    pub starts: usize,
    /// Whether the repository has integration tests that were not used.
    pub has_unused_tests: bool,
    /// What the last run has shown, if no input has had an output.
    pub effects: Option<Effects>,
}

/// Checks the options that may have secrets, as a test of their own.
fn given_test(options: &Options) -> Result<Test, FirstRunError> {
    let Options { mut command, env, input_http, value, key, header, reset, postgres, .. } =
        options.clone();
    command.extend_from_slice(&options.compose);
    let postgres = postgres.map(|_| String::new());
    let mut spec = Spec {
        command,
        env,
        input_http,
        value,
        key,
        header,
        reset,
        postgres,
        ..isolation_of(options)
    };
    spec.env_file.clone_from(&options.env_file);
    spec.setup.clone_from(&options.setup);
    if options.compose.is_empty() {
        spec.container.clone_from(&options.container);
    }
    Ok(Test::new(None, spec)?)
}

fn describe(run: &FirstRun) -> String {
    let refused = run.attempts.iter().filter(|attempt| attempt.is_obstacle());
    let mut facts: Vec<String> = refused.map(|attempt| format!("it needs {attempt}")).collect();
    for flow in &run.flows {
        let count = flow.delivered.len();
        facts.push(format!("{count} of {} inputs of {} had an output", flow.sent, flow.origin));
    }
    if let Some(exit) = &run.exit {
        let log = Log::whole(run);
        let last_line = || last_lines(log.0.lines()).pop().map(str::to_owned);
        let reason = log.error().or_else(last_line).map(|line| format!(": {line}"));
        facts.push(format!("it {}{}", exit.description, reason.unwrap_or_default()));
    }
    if facts.is_empty() { "it read no topic".into() } else { facts.join("; ") }
}

/// Runs the application once, and returns whether the planner needs another run.
fn run_once(
    planner: &mut Planner<'_>,
    context: Context<'_>,
    console: &Console<'_>,
    starts: &mut usize,
) -> Result<bool, Error> {
    let scratch = Scratch::new()?;
    let title = planner.begin_run();
    let draft = planner.next_draft(&|name| scratch.path_of(name));
    let activity = format!("waiting for the outputs of {title}");
    let in_run = Console { progress: &|_| (console.progress)(&activity), ..*console };
    match scratch.load(draft, context)?.and_then(|test| first_run(&test, &in_run)) {
        Ok(found) => {
            *starts += found.starts;
            found.run.log.iter().for_each(|note| (console.detail)(&note.message));
            (console.line)(&format!("{title}: {}", describe(&found.run)));
            Ok(with_progress(console, "preparing the next run", || planner.observe(found))?)
        }
        Err(error) => {
            let line = format!("{title}: {error}");
            Ok(planner.recover(error).inspect(|_| (console.line)(&line))?)
        }
    }
}

/// Runs the application until the planner has finished.
fn explore(
    planner: &mut Planner<'_>,
    context: Context<'_>,
    interview: &mut Interview<'_>,
    starts: &mut usize,
) -> Result<(), Error> {
    loop {
        let goes_on = run_once(planner, context, interview.console, starts)?;
        let goes_on = interview.ask(planner, goes_on) || goes_on || planner.try_next_route();
        if (interview.console.is_interrupted)() {
            return Err(FirstRunError::Interrupted.into());
        } else if !goes_on {
            return Ok(());
        }
    }
}

/// Runs the user's own tests, if an option names them.
fn record_tests(
    context: Context<'_>,
    given: &Test,
    console: &Console<'_>,
    starts: &mut usize,
) -> Result<Recorded, Error> {
    let Some(command) = context.options.tests.clone() else { return Ok(Recorded::default()) };
    let has_own_servers = integration::has_own_servers(context.repository);
    let mut planner = with_progress(console, "looking for settings", || Planner::new(context))?;
    // The application runs beside such tests, so it first needs its topics and its settings.
    while !has_own_servers
        && run_once(&mut planner, context, console, starts)?
        && planner.has_new_setup()
    {}
    let tests = IntegrationTests { command, has_own_servers, ..IntegrationTests::default() };
    let run = integration::run(planner, context, tests, console)?;
    run.log.iter().for_each(|line| (console.detail)(line));
    if run.is_not_runnable && run.records.is_empty() {
        return Err(Error::Tests(run.log.last().map(|line| inert(line)).unwrap_or_default()));
    }
    // What the tests take from files under version control is no secret from the test file.
    let mut private = SecretDetector::default();
    context.repository.ignored.iter().for_each(|file| private.add_file(&file.text));
    let hide = |text: &str| private.hide(&given.redact(text));
    let recorded = Recorded::new(&run, context.repository, &hide);
    integration::describe(&run, &recorded).iter().for_each(|line| (console.line)(line));
    Ok(recorded)
}

/// Writes a test file with this name in the current directory.
///
/// # Errors
/// Returns why it could not run the application or write the file. An application that does not
/// work gets a file with a marked line instead.
pub fn init(path: &Path, options: &Options, console: &Console<'_>) -> Result<Written, Error> {
    if path.symlink_metadata().is_ok() {
        return Err(Error::Exists(path.into()));
    }
    let given = given_test(options)?;
    let current = std::env::current_dir().map_err(|error| write_error(path, error))?;
    let project = (!options.compose.is_empty())
        .then(|| Project::new(Model::read()?, &options.compose, &current))
        .transpose()?;
    let project = project.as_ref();
    given.warnings().for_each(|warning| (console.line)(&warning));
    let is_interrupted = console.is_interrupted;
    let read = || scan::read(&current, &options.command, is_interrupted);
    let repository = &with_progress(console, "reading the repository", read)?;
    let spring =
        &Spring::read(repository, &[&options.command[..], &options.env].concat().join(" "));
    let inherited = &if options.has_images() {
        image_variables(&given, console)?.into_iter().collect()
    } else {
        let names = std::env::vars_os().filter_map(|variable| variable.0.into_string().ok());
        names.chain(given.file_variable_names().cloned()).collect()
    };
    let mut secrets = with_progress(console, "finding the secrets to hide", || {
        secrets::in_repository(repository)
    })?;
    // A default login is often the name of its service.
    project.into_iter().flat_map(Project::service_names).for_each(|name| secrets.allow(name));
    let secrets = RefCell::new(secrets);
    let hide = |text: &str| inert(&secrets.borrow().hide(&given.redact(text)));
    let console = Console {
        progress: &|text| (console.progress)(&hide(text)),
        line: &|text| (console.line)(&hide(text)),
        detail: &|text| (console.detail)(&format!("  {}", hide(text))),
        ..*console
    };
    let recorded = &Recorded::default();
    let context = Context { options, repository, spring, inherited, project, recorded };
    let mut starts = 0;
    let recorded = &record_tests(context, &given, &console, &mut starts)?;
    let context = Context { recorded, ..context };
    let activity = format!("looking for inputs and settings in {} files", repository.files.len());
    let mut planner = with_progress(&console, &activity, || Planner::new(context))?;
    let mut interview = Interview {
        terminal: Terminal::new(options.is_interactive, is_interrupted),
        console: &console,
        add_secret: &|value| secrets::add_typed(&mut secrets.borrow_mut(), value),
    };
    explore(&mut planner, context, &mut interview, &mut starts)?;
    let Spec { command, env, input_http, value, key, header, reset, setup, .. } =
        given.spec_without_secrets();
    let command = if project.is_some() { Vec::new() } else { command };
    let public =
        Options { command, env, input_http, value, key, header, reset, setup, ..options.clone() };
    let effects = planner.failed_run().map(|effects| effects.hidden(&hide));
    let stem = path.with_extension("").display().to_string();
    let mut draft = planner.into_draft(&public, &|name| unused_path(&stem, name));
    if public != *options {
        draft
            .notes
            .push("Secrets are not saved. Set the variable of each {env:NAME} first.".into());
    }
    let text = draft.text(&hide);
    if is_interrupted() {
        return Err(FirstRunError::Interrupted.into());
    }
    save(path, &text, &draft)?;
    let disabled_key = draft.disabled_key();
    let other_files = draft.files.into_keys().collect();
    Ok(Written {
        marked_line: marked_line(&text),
        text,
        other_files,
        disabled_key,
        starts,
        has_unused_tests: options.tests.is_none()
            && !options.has_images()
            && integration::has_own_servers(repository),
        effects,
    })
}

/// Checks that the user has completed the line that `sim init` has marked.
///
/// # Errors
/// Returns the number of that line. A file that cannot be read is left to the caller.
pub fn check_edited(path: &Path) -> Result<(), Error> {
    // A pipe can be read only once.
    let text = path.is_file().then(|| fs::read_to_string(path).unwrap_or_default());
    let line = text.as_deref().and_then(marked_line);
    line.map_or(Ok(()), |line| Err(Error::Unedited { path: path.into(), line }))
}
