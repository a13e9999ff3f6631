//! `sim init`: writes the test file of an application.

use std::path::Path;

use clap::Args;
use seedlog_init::{Options, Written, init};
use serde_json::Value;

use super::error::CommandError;
use super::output::{CommandReport, Output, warn};
use super::progress;
use super::test::{DEFAULT_FILE, add_log, with_console};
use crate::run::Verdict;

#[derive(Args, Debug)]
pub struct InitArgs {
    #[command(flatten)]
    pub options: Options,
    /// Print the application's output after each run.
    #[arg(long, short)]
    pub verbose: bool,
}

/// Writes the file, and returns the exit code of an undecided test if it needs an edit.
pub fn command(args: &InitArgs) -> Result<u8, CommandError> {
    let path = Path::new(DEFAULT_FILE);
    let mut options = args.options.clone();
    options.is_interactive = true;
    let written = match with_console(args.verbose, |console| init(path, &options, console)) {
        Err(_) if progress::is_interrupted() => {
            warn("sim: interrupted; no file was written");
            return Ok(progress::INTERRUPTED);
        }
        result => result?,
    };
    let files = [vec![DEFAULT_FILE.into()], written.other_files].concat().join(", ");
    let is_complete = written.marked_line.is_none()
        && written.disabled_key.is_none()
        && written.effects.is_none();
    let verdict = if is_complete { Verdict::Held } else { Verdict::Undecided };
    let next = if let Some(line) = written.marked_line {
        format!("complete line {line} of {DEFAULT_FILE}, then run `sim test --try`")
    } else if written.effects.is_some() {
        format!("add what the application lacks to {DEFAULT_FILE}, then run `sim test --try`")
    } else if let Some(key) = written.disabled_key {
        format!("read the comment at `{key}`; as it is, `sim test` can fail, but cannot hold")
    } else {
        "run `sim test`".into()
    };
    let tests = if written.has_unused_tests && !is_complete {
        format!(
            "or:      remove {files}, and let `sim init --tests COMMAND` learn from your tests\n"
        )
    } else {
        String::new()
    };
    let Written { text, starts, effects, .. } = written;
    let last_run = effects.map_or_else(String::new, |mut effects| {
        add_log(&mut effects);
        effects.text()
    });
    let text = format!(
        "\n{text}\n{last_run}wrote:   {files}\nstarts:  {starts}\nnext:    {next}\n{tests}"
    );
    let output = Output { json: false, junit: None, html: None };
    Ok(output.write(CommandReport::new(verdict, text, Value::Null))?)
}
