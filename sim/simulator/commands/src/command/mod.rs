//! The command line of `sim`, and the commands that need only the simulator.

pub mod cli;
mod crashes;
mod diff;
pub mod error;
pub mod execute;
pub mod explain;
mod fork;
pub mod held;
mod help;
mod new;
mod node;
pub mod output;
pub mod progress;
pub mod replay;
mod report;
pub mod shrink;
pub mod sweep;
mod trace;

use std::error::Error;
use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _};
use seedlog_recording::Origin;
use seedlog_run::print;

use self::cli::{Arguments, Cli, Command};
use crate::analysis::parallel;
use crate::check::Property;

/// Prints the error of a command, if there is one, and returns the exit code.
pub fn exit_code(result: Result<u8, String>) -> ExitCode {
    ExitCode::from(result.unwrap_or_else(|message| {
        eprintln!("sim: {message}");
        print::USAGE
    }))
}

/// Parses a command line. `adapt` may change its definition.
///
/// # Errors
/// Returns what [`report_usage`] takes, also for `--help`.
pub fn parse<A: Arguments>(
    words: &[OsString],
    adapt: impl FnOnce(clap::Command) -> clap::Command,
) -> Result<Command<A>, clap::Error> {
    let matches = adapt(help::with_groups(Cli::<A>::command())).try_get_matches_from(words)?;
    Cli::from_arg_matches(&matches).map(|cli| cli.command)
}

/// Prints the help or the version, and returns the exit code.
///
/// # Errors
/// Returns a one-line message if the command line is invalid.
pub fn report_usage(error: &clap::Error) -> Result<u8, String> {
    if error.use_stderr() && error.kind() != ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return Err(one_line(&error.to_string()));
    }
    let _ = error.print();
    Ok(if error.use_stderr() { print::USAGE } else { 0 })
}

/// Runs a command, and returns its exit code. Returns `None` if it needs more than the simulator.
///
/// # Errors
/// Returns why the command has no result.
pub fn dispatch<A: Arguments>(command: &Command<A>) -> Result<Option<u8>, Box<dyn Error>> {
    Ok(Some(match command {
        Command::Run(args) => execute::command(args)?,
        Command::New(args) => new::command(args)?,
        Command::Sweep(args) => sweep::command(args)?,
        Command::Crashes(args) => crashes::command(args)?,
        Command::Trace(args) => trace::command(args)?,
        Command::Diff(args) => diff::command(args)?,
        Command::Replay(args) if Origin::of(&args.recording).is_none() => replay::command(args)?,
        Command::Shrink(args) => shrink::command(args)?,
        Command::Explain(args) => explain::command(args)?,
        Command::Fork(args) => fork::command(args)?,
        Command::Report(args) => report::command(args)?,
        Command::Script => {
            print::out(crate::scenario::REFERENCE);
            print::out(&invariants());
            0
        }
        Command::Replay(_)
        | Command::Check(_)
        | Command::Init(_)
        | Command::Test(_)
        | Command::Describe(_)
        | Command::Doctor(_)
        | Command::Serve(_)
        | Command::Do(_)
        | Command::Merge(_)
        | Command::Bench(_)
        | Command::Completions { .. } => return Ok(None),
    }))
}

/// Formats the table of all invariants.
fn invariants() -> String {
    let row = |invariant: Property| {
        let cells = [invariant.id(), invariant.code(), invariant.group(), invariant.claim()];
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = Property::invariants().map(row).collect();
    format!(
        "\n# Invariants\n\nMessages use the name, and JSON the code. Scenarios accept both.\n\n\
         | Name | Code | Group | Invariant |\n|---|---|---|---|\n{rows}"
    )
}

/// Reduces a clap error to one line, without the usage text.
fn one_line(text: &str) -> String {
    let text = text.strip_prefix("error: ").unwrap_or(text);
    let sim = text.split("\n\nUsage:").next().unwrap_or(text);
    let sim = sim.split("\n\nFor more information").next().unwrap_or(sim);
    sim.split_whitespace().collect::<Vec<_>>().join(" ")
}
