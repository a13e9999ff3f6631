//! Runs the application with each draft, and saves the last one.
#![expect(clippy::disallowed_methods, reason = "it reads the environment of a real process")]
#![expect(clippy::disallowed_types, reason = "the secrets grow while the output is hidden")]

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use seedlog_runner::{
    Console, Effects, FirstRun, FirstRunError, Spec, Test, first_run, image_variables,
};

use crate::compose::{Model, Project};
use crate::draft::{Draft, marked_line};
use crate::error::Error;
use crate::hints::spring::Spring;
use crate::interview::Interview;
use crate::options::Options;
use crate::planner::Planner;
use crate::progress::with_progress;
use crate::setup::Context;
use crate::terminal::Terminal;
use crate::text::inert;
use crate::{scan, secrets};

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
    /// What the last run has shown, if no input has had an output.
    pub effects: Option<Effects>,
}

/// A private directory for the files of one run, which may have the secrets of the command line.
struct Scratch(PathBuf);

impl Scratch {
    fn new() -> Result<Scratch, Error> {
        let stem = std::env::temp_dir().join(format!("seedlog-init-{}", std::process::id()));
        let path = PathBuf::from(unused_path(&stem.display().to_string(), "draft"));
        create_private_directory(&path)?;
        Ok(Scratch(path))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn write_error(path: &Path, error: io::Error) -> Error {
    Error::Write { path: path.into(), error }
}

fn unused_path(stem: &str, name: &str) -> String {
    let numbered = (2..).map(|number| format!("{stem}-{number}-{name}"));
    let mut paths = std::iter::once(format!("{stem}-{name}")).chain(numbered);
    paths.find(|path| fs::symlink_metadata(path).is_err()).unwrap_or_default()
}

fn create_private_directory(path: &Path) -> Result<(), Error> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.create(path).map_err(|error| write_error(path, error))
}

fn create(path: &Path, text: &str) -> Result<(), Error> {
    let missing = path.parent().filter(|parent| *parent != Path::new("") && !parent.exists());
    missing.map_or(Ok(()), create_private_directory)?;
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| write_error(path, error))
}

fn save(path: &Path, text: &str, draft: &Draft) -> Result<(), Error> {
    create(path, text)?;
    draft.files.iter().try_for_each(|(other, content)| create(other.as_ref(), content))
}

/// Returns the only option of a run that its test file cannot have.
fn isolation_of(options: &Options) -> Spec {
    Spec { no_isolation: options.no_isolation, ..Spec::default() }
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
    facts.extend(run.exit.iter().map(|exit| format!("it {}", exit.description)));
    if facts.is_empty() { "it read no topic".into() } else { facts.join("; ") }
}

/// Runs the application until the planner has finished, and returns the number of its starts.
fn explore(
    planner: &mut Planner<'_>,
    options: &Options,
    current: &Path,
    interview: &mut Interview<'_>,
) -> Result<usize, Error> {
    let console = interview.console;
    let mut starts = 0;
    loop {
        let scratch = Scratch::new()?;
        let title = planner.begin_run();
        let mut draft = planner.next_draft(&|name| scratch.0.join(name).display().to_string());
        draft.test.set("directory", current.display().to_string());
        let path = scratch.0.join("draft.toml");
        save(&path, &draft.text(&str::to_owned), &draft)?;
        let activity = format!("waiting for the outputs of {title}");
        let in_run = Console { progress: &|_| (console.progress)(&activity), ..*console };
        let test = Test::new(Some(&path), isolation_of(options));
        // Even SIGKILL then leaves no secret, and a directory only if the run needs other files.
        let _ = fs::remove_file(&path).and_then(|()| fs::remove_dir(&scratch.0));
        let goes_on = match test.map_err(Into::into).and_then(|test| first_run(&test, &in_run)) {
            Ok(found) => {
                starts += found.starts;
                found.run.log.iter().for_each(|note| (console.detail)(&note.message));
                (console.line)(&format!("{title}: {}", describe(&found.run)));
                with_progress(console, "preparing the next run", || planner.observe(found))?
            }
            Err(error) => {
                let line = format!("{title}: {error}");
                planner.recover(error).inspect(|_| (console.line)(&line))?
            }
        };
        drop(scratch);
        let goes_on = interview.ask(planner, goes_on) || goes_on || planner.try_next_route();
        if (console.is_interrupted)() {
            return Err(FirstRunError::Interrupted.into());
        } else if !goes_on {
            return Ok(starts);
        }
    }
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
    let context = Context { options, repository, spring, inherited, project };
    let activity = format!("looking for inputs and settings in {} files", repository.files.len());
    let mut planner = with_progress(&console, &activity, || Planner::new(context))?;
    let mut interview = Interview {
        terminal: Terminal::new(options.is_interactive, is_interrupted),
        console: &console,
        add_secret: &|value| secrets::add_typed(&mut secrets.borrow_mut(), value),
    };
    let starts = explore(&mut planner, options, &current, &mut interview)?;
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
