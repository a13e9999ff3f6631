//! The place of a finding, accepted findings, and the liveness probe, with `service.py`.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::directory;
use super::verdicts::{expect, run};

const SERVICE: &str = include_str!("service.py");
const FAILED_SEND: &str = "[[test.fault]]\naction = 'server-error'\nprocess = 'service'\n\
    when = 'before'\nrequest = 'Produce'\ntopic = 'invoices'\nafter-inputs = 5\n";

/// Returns the place of the first line of the service that has some text.
fn place_of(text: &str) -> String {
    let index = SERVICE.lines().position(|line| line.contains(text)).expect(text);
    format!("service.py:{}", index + 1)
}

fn project(name: &str) -> PathBuf {
    let directory = directory(name);
    fs::create_dir(directory.join(".git")).expect("the directory is writable");
    fs::write(directory.join("service.py"), SERVICE).expect("the file is writable");
    directory
}

fn replay(directory: &Path, mode: &str, keys: &str) -> (Option<i32>, String) {
    let python = super::python();
    let file = format!(
        "[test]\ncommand = [{python:?}, 'service.py', '{mode}']\ninput = 'orders'\n\
         output = 'invoices'\ncount = 20\nreruns = 1\n{keys}\n{FAILED_SEND}"
    );
    fs::write(directory.join("test.toml"), file).expect("the file is writable");
    run(directory, &["test", "--replay", "test.toml"])
}

#[test]
fn a_silent_loss_shows_the_line_that_waits_for_the_send() {
    if super::skip_without_python() {
        return;
    }
    let directory = project("place");
    let place = format!("place:   {} waits for the send to invoices", place_of("producer.flush()"));
    let output = expect(replay(&directory, "drops", "clock = 'simulated'"), 1, &place);
    assert!(output.find("| producer.flush()") < output.find("  1. "), "{output}");
}

#[test]
#[ignore = "slow"]
fn a_debug_agent_that_hides_a_failure_or_is_missing_leaves_the_verdict() {
    let directory = project("debug");
    expect(replay(&directory, "drops", ""), 1, "violated");
    let debugged = run(&directory, &["test", "--replay", "test.toml", "--debug"]);
    assert!(expect(debugged, 1, "did not repeat").contains("pip install debugpy"));
    let on_real_clock = ["test", "--replay", "test.toml", "--debug", "--clock", "real"];
    expect(run(&directory, &on_real_clock), 2, "needs --clock simulated");
}

#[test]
#[ignore = "slow"]
fn only_the_accepted_place_is_tolerated() {
    let directory = project("accept");
    let place = place_of("raise RuntimeError");
    expect(replay(&directory, "logs", ""), 1, &format!("{place}, from the logged error"));
    let (_, output) = run(&directory, &["test", "--replay", "test.toml", "--json"]);
    let report: Value =
        serde_json::from_str(output.lines().next().expect("it reports")).expect("JSON");
    let entry = report["accept"].as_str().expect("it offers an entry").to_owned();
    expect(replay(&directory, "logs", &entry), 2, "reason");
    let entry = entry.replace("reason = \"\"", "reason = 'known'");
    expect(replay(&directory, "logs", &entry), 0, "accepted:");
    expect(replay(&directory, "logs", &entry.replace(&place, "service.py:1")), 1, "violated");
}

#[test]
#[ignore = "slow"]
fn a_hang_has_a_place_unless_the_probe_ends_it() {
    let directory = project("liveness");
    let probe = "liveness = 'GET /health'";
    expect(replay(&directory, "stops", probe), 0, "held");
    let blocked = format!("{}, where a thread is blocked", place_of("time.sleep"));
    expect(replay(&directory, "hangs", probe), 1, &blocked);
}

#[test]
#[ignore = "slow"]
fn a_probe_follows_a_redirect() {
    expect(replay(&project("redirect"), "stops", "liveness = 'GET /moved'"), 0, "held");
}
