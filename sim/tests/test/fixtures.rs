//! `--try`, `--setup` and records from a command, with the program in `application.rs`.

use std::fs;
use std::path::Path;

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
        run(&directory, &["test", "--replay", "test.toml", "--writable", "."])
    };
    let script = r#"echo >>starts; while read -r line; do echo "{\"value\":$line}"; done"#;
    expect(replay(script), 0, "held");
    assert_eq!(fs::read_to_string(directory.join("starts")).expect("it has run"), "\n");
    expect(replay("echo ERROR no fixture >&2"), 2, "no fixture");
}

/// Returns the first code block of a page of the manual that has this text after its fence.
fn block_of(page: &str, kind: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs").join(page);
    let text = fs::read_to_string(path).expect("the page exists");
    let (_, rest) = text.split_once(&format!("```{kind}\n")).expect("the page has the block");
    rest.split("```").next().expect("the block has an end").into()
}

/// These commands write no recording, from which the guide could be generated.
#[test]
fn init_and_try_print_what_the_guide_shows() {
    if super::skip_without_python() || super::skip_without_namespaces() {
        return;
    }
    let guide = "how-to/test-an-application.md";
    let directory = super::directory("guide");
    fs::create_dir(directory.join(".git")).unwrap();
    fs::write(directory.join("billing.py"), block_of("getting-started.md", "python")).unwrap();
    let python = &super::python();
    expect(run(&directory, &["init", "--", python, "billing.py"]), 0, "seedlog.toml");
    let file = fs::read_to_string(directory.join("seedlog.toml")).unwrap();
    assert_eq!(file.replace(python, "python"), block_of(guide, "toml"));
    expect(run(&directory, &["test", "--try"]), 0, &block_of(guide, "text"));
}
