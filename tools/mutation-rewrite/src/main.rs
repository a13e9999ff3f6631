//! `cargo mutation`: copies the workspace to `target/mutation/`, inserts mutants into the core,
//! builds the runner (`seedlog-mutation-runner`) from the copy, and passes the command line to it.

mod build;
mod error;
mod scope;
mod sites;
mod text;
mod tree;

use std::path::Path;
use std::process::{Command, ExitCode};

use crate::error::RewriteError;

fn main() -> ExitCode {
    run().unwrap_or_else(|message| {
        eprintln!("mutation: {message}");
        ExitCode::from(2)
    })
}

#[expect(clippy::disallowed_methods, reason = "the entry point reads the command line")]
fn run() -> Result<ExitCode, RewriteError> {
    let args: Vec<_> = std::env::args_os().skip(1).collect();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .expect("the crate is two levels below the workspace root");
    // These run so few events that optimizing would take longer than it saves.
    let is_long = args.first().is_some_and(|word| word != "check" && word != "page");
    let runner = build::runner(root, if is_long { tree::OPTIMIZED } else { tree::PLAIN })?;
    let status = Command::new(&runner).args(args).current_dir(root).status();
    let status =
        status.map_err(|error| RewriteError::Io { path: runner.to_path_buf(), source: error })?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from).ok_or(RewriteError::RunnerKilled { status })
}
