//! The program behind `cargo sim`. It has only the simulator and `sim check`, so that the first
//! build is short. It passes any other command to the whole program, which Cargo then builds.

#![expect(clippy::disallowed_methods, reason = "the command line and the environment are read")]

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, ExitCode};

use clap::Args;
use clap::error::ErrorKind;
use seedlog_allocator as _;
use seedlog_commands::command::cli::{self, Arguments};
use seedlog_commands::command::{dispatch, exit_code, parse, report_usage};

/// The prefixes of the variables that describe this package. A build script that sees them runs
/// again.
const PACKAGE_VARIABLES: [&str; 2] = ["CARGO_MANIFEST_", "CARGO_PKG_"];

#[derive(Args, Debug)]
#[command(disable_help_flag = true)]
struct Unparsed {
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    words: Vec<OsString>,
}

impl Arguments for Unparsed {
    type Check = seedlog_check::CheckArgs;
    type Init = Unparsed;
    type Test = Unparsed;
    type Doctor = Unparsed;
    type Describe = Unparsed;
    type Serve = Unparsed;
    type Do = Unparsed;
}

/// Replaces this process with the whole program, or returns why that has failed.
fn run_whole_program(arguments: &[OsString]) -> String {
    if env::current_exe().is_ok_and(|path| !path.with_file_name("sim").exists()) {
        eprintln!("sim: building the rest of the program, which this command needs");
    }
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    for (name, _) in env::vars_os() {
        if PACKAGE_VARIABLES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    cargo.args(["run", "--release", "--bin", "sim", "--"]).args(arguments);
    format!("cannot start Cargo: {}", cargo.exec())
}

fn run(arguments: &[OsString]) -> Result<u8, String> {
    let mut words = vec![OsString::from("sim")];
    match arguments {
        [first, name] if first == "help" && name != "help" => {
            words.extend([name.clone(), "--help".into()]);
        }
        _ => words.extend_from_slice(arguments),
    }
    let code = match parse::<Unparsed>(&words, |command| command) {
        Ok(cli::Command::Check(args)) => {
            Some(seedlog_check::command(&args).map_err(|error| error.to_string())?)
        }
        Ok(command) => dispatch(&command).map_err(|error| error.to_string())?,
        // Scripts use `cargo sim --version` to build `target/release/sim`.
        Err(error) if error.kind() == ErrorKind::DisplayVersion => None,
        Err(error) => Some(report_usage(&error)?),
    };
    code.ok_or_else(|| run_whole_program(arguments))
}

fn main() -> ExitCode {
    exit_code(run(&Vec::from_iter(env::args_os().skip(1))))
}
