//! `sim test`: the options, the progress and the files of a search.

use std::cell::Cell;
use std::fmt::Write as _;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use seedlog_sim_test::{Console, Outcome, Spec, Test, search};

use super::junit::{self, Case};
use super::{execute, explain, print, progress};
use crate::run::Verdict;

/// The seconds between two lines of progress when stderr is not a terminal.
const PROGRESS_INTERVAL: u64 = 15;

#[derive(Args, Debug)]
pub struct TestArgs {
    /// A scenario file whose `[test]` table has these options.
    pub scenario: Option<PathBuf>,
    /// Repeat the faults of a failure that an earlier test wrote to this file.
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    pub replay: Option<PathBuf>,
    /// Print the faults and the result of every trial.
    #[arg(long, short, help_heading = "Reports")]
    pub verbose: bool,
    /// Print the result as one JSON object.
    #[arg(long, help_heading = "Reports")]
    pub json: bool,
    /// Write the result as JUnit XML.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    pub junit: Option<PathBuf>,
    /// Write an HTML page with the cluster's events and the application's output.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    pub html: Option<PathBuf>,
    #[command(flatten)]
    pub spec: Spec,
}

/// Writes the replay file and the log of a failure to the current directory, under a new name.
fn save(test: &Test, outcome: &mut Outcome, scenario: &str) -> std::io::Result<()> {
    let is_free = |stem: &String| {
        ["toml", "log"].iter().all(|it| !Path::new(&format!("{stem}.{it}")).exists())
    };
    let stem =
        (1..).map(|number| format!("{}-{number}", test.name())).find(is_free).unwrap_or_default();
    let (replay, log) = (format!("{stem}.toml"), format!("{stem}.log"));
    std::fs::File::create_new(&replay)?.write_all(scenario.as_bytes())?;
    let mut text = String::new();
    for note in outcome.timeline() {
        let at = print::seconds(seedlog::time::millis(note.at.since(seedlog::time::Instant::ZERO)));
        let _ = writeln!(
            text,
            "{at:>9} {} | {}",
            if note.who.is_empty() { "sim" } else { &note.who },
            note.what
        );
    }
    std::fs::write(&log, text)?;
    outcome.set_files(&replay, Some(&log));
    Ok(())
}

fn run(test: &Test, args: &TestArgs) -> Result<Outcome, String> {
    progress::catch_ctrl_c_and_termination();
    let (bar, next) = (progress::bar(0, "{elapsed:>4} {wide_msg}"), Cell::new(PROGRESS_INTERVAL));
    let show = |activity: &str| {
        let seconds = bar.elapsed().as_secs();
        if !bar.is_hidden() {
            bar.set_message(activity.to_owned());
        } else if seconds >= next.get() {
            next.set(seconds + PROGRESS_INTERVAL);
            eprintln!("{seconds} s: {activity}");
        }
    };
    let line = |line: &str| bar.suspend(|| eprintln!("{line}"));
    let console = Console {
        progress: &show,
        line: &line,
        detail: if args.verbose { &line } else { &|_| {} },
        is_interrupted: progress::is_interrupted,
    };
    let outcome = search(test, (args.replay.is_some(), args.html.is_some()), &console);
    bar.finish_and_clear();
    outcome
}

/// Tests an application, and returns the exit code of the verdict.
///
/// # Errors
/// Returns a one-line message for the user.
pub fn command(args: &TestArgs) -> Result<u8, String> {
    let file = args.scenario.as_deref().or(args.replay.as_deref());
    let test = Test::new(file, args.spec.clone())?;
    for path in args.junit.iter().chain(&args.html) {
        if file.is_some_and(|file| file.canonicalize().ok() == path.canonicalize().ok()) {
            return Err(format!(
                "{} is the scenario; write the report to another file",
                path.display()
            ));
        }
        execute::may_write(path)?;
    }
    let result = run(&test, args);
    if progress::is_interrupted() && !result.as_ref().is_ok_and(|it| it.replay.is_some()) {
        let rows = result.iter().flat_map(|outcome| &outcome.rows);
        rows.for_each(|(label, row)| eprintln!("{:<9}{row}", format!("{label}:")));
        eprintln!("sim: interrupted");
        return Ok(progress::INTERRUPTED);
    }
    let mut outcome = result?;
    match (outcome.replay.clone(), &args.replay) {
        (Some(_), Some(replay)) => outcome.set_files(&replay.display().to_string(), None),
        (Some(scenario), None) => save(&test, &mut outcome, &scenario).unwrap_or_else(|error| {
            eprintln!("sim: cannot write the replay file to the current directory: {error}");
        }),
        (None, _) => {}
    }
    print::out(&if args.json { format!("{}\n", outcome.json()) } else { outcome.text() });
    if let Some(path) = &args.junit {
        let failure = (outcome.verdict != Verdict::Held)
            .then(|| (outcome.verdict.name(), outcome.summary.clone()));
        let case = Case { name: test.name().into(), failure, detail: outcome.text() };
        execute::write(path, &junit::print(&[("sim test".into(), vec![case])]))?;
    }
    let code = if progress::is_interrupted() {
        progress::INTERRUPTED
    } else {
        outcome.verdict.exit_code()
    };
    if let Some(path) = &args.html {
        match explain::page_of_test(test.name(), outcome) {
            Some(page) => execute::write(path, &page)
                .map(|()| eprintln!("open {} in a browser", path.display()))?,
            None => eprintln!("sim: no trial finished, so {} was not written", path.display()),
        }
    }
    Ok(code)
}
