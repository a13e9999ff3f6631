//! `--try`, `--setup` and records from a command, with the program in `application.rs`.

use std::fs;

use super::application::project;
use super::verdicts::{KILL, expect, run};
use super::{finish, start};

#[test]
fn try_shows_the_effects_and_the_errors_of_one_input() {
    let directory = project("try");
    let result = run(&directory, &["test", "--try", "--", "sh", "billing", "throws"]);
    let output = expect(result, 0, "input 731900001 in orders");
    for text in ["topic invoices", "ERROR cannot store", "billing-1.log", "no verdict"] {
        assert!(output.contains(text) && !output.contains("731900002"), "{output}");
    }
    expect(
        run(&directory, &["test", "--try", "--", "echo ERROR no config; false"]),
        3,
        "no config",
    );
}

#[test]
fn setup_runs_once_and_each_trial_has_its_files() {
    let directory = project("setup");
    fs::write(directory.join("kill.toml"), KILL).expect("the file is writable");
    let test = |options: &[&str]| {
        let rest =
            ["--replay", "kill.toml", "--count", "10", "--", "sh", "billing", "needs", "{dir}/a"];
        finish(start(&directory, &[options, &rest].concat()))
    };
    expect(test(&["--setup", "echo >>runs; touch {dir}/a"]), 0, "held");
    assert_eq!(fs::read_to_string(directory.join("runs")).expect("it has run"), "\n");
    expect(test(&["--setup", "echo ERROR no table; echo done; false"]), 2, "ERROR no table");
    expect(test(&["--setup", "sleep 60", "--setup-timeout", "100ms"]), 2, "setup-timeout");
}

#[test]
fn one_process_builds_the_records_of_a_step() {
    let directory = project("generator");
    let replay = |script: &str| {
        fs::write(directory.join("records"), script).expect("the file is writable");
        let test = "[test]\ncommand = 'sh billing'\noutput = 'invoices'\ncount = 6\n\
                    [[test.step]]\ntopic = 'orders'\ncommand = 'sh records'\n";
        fs::write(directory.join("test.toml"), [test, KILL].concat()).expect("it is writable");
        run(&directory, &["test", "--replay", "test.toml"])
    };
    let script = r#"echo >>starts; while read -r line; do echo "{\"value\":$line}"; done"#;
    expect(replay(script), 0, "held");
    assert_eq!(fs::read_to_string(directory.join("starts")).expect("it has run"), "\n");
    expect(replay("echo ERROR no fixture >&2"), 2, "no fixture");
}
