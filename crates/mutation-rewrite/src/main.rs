//! `cargo mutation`: writes the workspace again under `target/mutation/`, with mistakes in the
//! core, builds the hunt from it, and passes its command line on to that.

mod build;
mod scope;
mod sites;
mod text;
mod tree;

use std::path::Path;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    run().unwrap_or_else(|message| {
        eprintln!("mutation: {message}");
        ExitCode::from(2)
    })
}

#[expect(clippy::disallowed_methods, reason = "this is where the command line comes in")]
fn run() -> Result<ExitCode, String> {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("in the workspace");
    // The check runs so little that the compiler would take longer to optimise it.
    let is_long = words.first().is_some_and(|word| word != "check");
    let hunt = build::hunt(root, if is_long { tree::OPTIMISED } else { tree::PLAIN })?;
    let status = Command::new(&hunt).args(words).current_dir(root).status();
    let status = status.map_err(|error| format!("{}: {error}", hunt.display()))?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from).ok_or_else(|| format!("the hunt ended with {status}"))
}
