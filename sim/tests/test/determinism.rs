//! A seed decides a trial of `service.py`, and a whole search.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::verdicts::{expect, run};
use super::{directory, skip_without_namespaces, skip_without_python};

const SERVICE: &str = include_str!("service.py");

/// Returns a directory with the service and a test file, unless this system cannot repeat a trial.
pub fn project(name: &str, mode: &str) -> Option<PathBuf> {
    if skip_without_python() || skip_without_namespaces() {
        return None;
    }
    let python = super::python();
    let directory = directory(name);
    let file = format!(
        "[test]\ncommand = [{python:?}, 'service.py', '{mode}']\ninput = 'orders'\n\
         output = 'invoices'\ncount = 20\nclock = 'simulated'\nstart-time = 1700000000\n"
    );
    fs::write(directory.join("test.toml"), file).expect("the file is writable");
    fs::write(directory.join("service.py"), SERVICE).expect("the file is writable");
    Some(directory)
}

pub fn report(directory: &Path, arguments: &[&str]) -> Value {
    let (_, output) = run(directory, &[&["test", "--json"], arguments].concat());
    serde_json::from_str(output.lines().next().unwrap_or_default()).expect(&output)
}

#[test]
fn a_failing_trial_repeats_exactly_until_the_application_changes() {
    let Some(directory) = &project("exact", "drops") else { return };
    let found = report(directory, &["test.toml", "--faults", "errors", "--fail-fast"]);
    assert!(found["verdict"] == "violated" && found["repeats_exactly"] == true, "{found}");
    let exact = ["test", "--exact", "--replay", found["replay"].as_str().expect("it has a file")];
    assert_eq!(report(directory, &exact[1..])["digest"], found["digest"]);

    let change = |old, new| {
        assert!(SERVICE.contains(old));
        fs::write(directory.join("service.py"), SERVICE.replace(old, new)).expect("it is writable");
    };
    change("producer.flush()", "print(time.time(), orders); producer.flush()");
    expect(run(directory, &exact), 1, "never reached invoices");
    change("sys.argv[1]", "'exits'");
    expect(run(directory, &exact), 3, "the first difference is");
    expect(run(directory, &["test", "test.toml", "--exact"]), 2, "--exact needs --replay");
}

#[test]
#[ignore = "slow"]
fn the_seed_decides_a_search_and_the_number_of_jobs_does_not() {
    let Some(directory) = &project("search-digest", "exits") else { return };
    let digest = |seed, jobs| {
        let options = ["test.toml", "--budget", "essential", "--seed", seed, "--jobs", jobs];
        let held = report(directory, &options);
        assert!(held["verdict"] == "held" && held["digest"].is_string(), "{held}");
        held["digest"].clone()
    };
    let first = digest("1", "1");
    assert_eq!(digest("1", "5"), first);
    assert_ne!(digest("2", "2"), first);
}
