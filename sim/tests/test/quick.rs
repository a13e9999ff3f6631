//! `--quick` in a Git repository.
#![expect(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;

use super::determinism::report;
use super::lines::{FEW_FAULTS, KINDS, line_of, project};
use super::verdicts::{expect, run};

/// With few faults and no chains, the search ends with its plan, however slow the machine is.
fn quick(options: &[&'static str]) -> Vec<&'static str> {
    let common = ["test.toml", "--quick", "--budget", "10m", "--seed", "1", "--fail-fast"];
    [&common[..], &FEW_FAULTS, options].concat()
}

fn git(directory: &Path, arguments: &[&str]) {
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(directory);
    git.args(["-c", "user.name=test", "-c", "user.email=test@localhost"]);
    let output = git.args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn commit(directory: &Path, files: &[&str]) {
    git(directory, &[&["add"], files].concat());
    git(directory, &["commit", "--message", "change"]);
}

#[test]
fn a_quick_search_finds_a_new_bug_and_then_replays_it_first() {
    let Some(directory) = &project("quick", "none") else { return };
    let service = directory.join("service.py");
    git(directory, &["init"]);
    commit(directory, &["test.toml", "service.py"]);
    fs::write(&service, KINDS.replace("BUG != \"drops\"", "BUG == \"drops\"")).unwrap();
    commit(directory, &["service.py"]);
    let found = report(directory, &quick(&[]));
    assert!(found["verdict"] == "violated", "{found}");
    assert!(found["quick"]["at_changes"]["covered"].as_u64() > Some(0), "{found}");

    let replay = found["replay"].as_str().unwrap();
    // Neither of these is a replay file of this test.
    fs::write(directory.join("bunfig.toml"), "[test]\ncoverage = true\n").unwrap();
    fs::write(directory.join("other.toml"), "[test]\ncommand = 'false'\nfault = []\n").unwrap();
    commit(directory, &[replay, "bunfig.toml", "other.toml"]);
    // The claims of the search do not replace those of a replay.
    let replayed = report(directory, &quick(&["--claim", "reordered=0"]));
    assert!(replayed["verdict"] == "violated" && replayed["replay"] == replay, "{replayed}");

    fs::write(&service, KINDS.replace("\"voided\"", "\"cancelled\"")).unwrap();
    commit(directory, &["service.py"]);
    let held = report(directory, &quick(&["--record", "trials"]));
    let summary = held["summary"].as_str().unwrap();
    assert!(held["verdict"] == "held" && summary.contains(" in a quick search of "), "{held}");
    assert!(summary.contains(" essential faults") && summary.contains(" and 1 replay file"));
    assert_eq!(held["quick"]["replays_not_run"], json!(["other.toml"]));
    assert_eq!(held["quick"]["changed_lines_run"], 1);
    let unreached = json!([{ "file": "service.py", "line": line_of("\"voided\"") }]);
    assert_eq!(held["quick"]["changed_lines_not_run"], unreached);
    expect(run(directory, &["replay", "trials"]), 0, held["text"].as_str().unwrap());
    fs::write(directory.join("quick.json"), held.to_string()).unwrap();
    expect(run(directory, &["merge", "quick.json"]), 3, "no shard of a search");
}

#[test]
fn a_quick_search_does_not_start_without_its_commits_and_replay_files() {
    let Some(directory) = &project("quick-errors", "none") else { return };
    let fails = |options: &[&str], text| {
        expect(run(directory, &[&["test", "test.toml"], options].concat()), 2, text)
    };
    git(directory, &["init"]);
    fails(&["--quick"], "needs a Git repository with a commit");
    fs::write(directory.join("damaged.toml"), "<<<<<<< HEAD\n[[test.fault]]\n").unwrap();
    commit(directory, &["test.toml", "damaged.toml"]);
    fails(&["--quick=--all"], "no common ancestor of \"--all\"");
    fails(&["--quick", "--budget", "full"], "is limited by time");
    fails(&["--quick"], "damaged.toml:1");
}
