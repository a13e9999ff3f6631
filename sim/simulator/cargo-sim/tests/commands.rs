//! Runs `cargo-sim` with `echo` in the place of Cargo.

use std::process::Command;

const CARGO_RUN: &str = "run --release --bin sim -- ";

#[expect(clippy::disallowed_methods, reason = "it finds the program")]
fn stdout(arguments: &str) -> String {
    // The shell that wraps rustc drops `CARGO_BIN_EXE_cargo-sim`, because of its hyphen.
    let test = std::env::current_exe().expect("the test has a path");
    let mut programs = test.ancestors().map(|directory| directory.join("cargo-sim"));
    let mut command = Command::new(programs.find(|path| path.is_file()).expect("it was built"));
    let output = command.args(arguments.split(' ')).env("CARGO", "echo").output();
    String::from_utf8_lossy(&output.expect("the program starts").stdout).into()
}

#[test]
fn the_simulator_and_the_help_need_no_further_build() {
    for (arguments, expected) in [
        ("run consumer-crash --set phases.safety=1s --json", "\"verdict\""),
        ("--help", "Usage: sim "),
        ("help check", "Usage: sim check"),
    ] {
        assert!(stdout(arguments).contains(expected), "{arguments}: {}", stdout(arguments));
    }
}

#[test]
fn other_commands_reach_the_whole_program_unchanged() {
    for arguments in ["test --count 3 -- python -h a.py", "test -h", "help init", "-V", "doctor"] {
        assert_eq!(stdout(arguments), format!("{CARGO_RUN}{arguments}\n"));
    }
}
