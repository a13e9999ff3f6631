//! Takes `sim test` and `sim init` to each verdict, with the program in `application.rs`.

use std::fs;
use std::io::Read as _;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use super::application::project;
use super::{finish, sim, skip_without_namespaces, start};

pub const KILL: &str = "[[test.fault]]\naction = 'kill'\nprocess = 'billing'\nwhen = 'before'\n\
                    request = 'Produce'\nafter-inputs = 3\n";

#[track_caller]
pub fn expect((code, output): (Option<i32>, String), expected_code: i32, text: &str) -> String {
    assert!(code == Some(expected_code) && output.contains(text), "{code:?}: {output}");
    output
}

pub fn run(directory: &Path, args: &[&str]) -> (Option<i32>, String) {
    finish(sim(directory).args(args).spawn().expect("sim starts"))
}

/// Runs a test, and checks that its recording gives the same report.
fn test(directory: &Path, options: &[&str], mode: &[&str]) -> (Option<i32>, String) {
    let common = ["--fail-fast", "--record", "test.trials", "--reruns", "1", "--", "sh", "billing"];
    let (code, output) = finish(start(directory, &[options, &common, mode].concat()));
    let (replayed_code, replayed) = run(directory, &["replay", "test.trials"]);
    assert!(replayed.len() > 40 && output.starts_with(&replayed), "{output}\n{replayed}");
    assert_eq!(code, replayed_code, "{output}");
    (code, output)
}

fn test_one_kill(directory: &Path, options: &[&str], mode: &[&str]) -> (Option<i32>, String) {
    fs::write(directory.join("kill.toml"), KILL).expect("the file is writable");
    test(directory, &[&["--replay", "kill.toml", "--count", "10"], options].concat(), mode)
}

#[test]
fn a_search_finds_an_early_commit_and_its_replay_file_holds_after_the_fix() {
    let directory = project("violated");
    let result = test(&directory, &["--faults", "crashes", "--count", "20"], &["commits-early"]);
    let output = expect(result, 1, "sim test --replay billing-1.toml");
    assert_eq!(output.matches("reproduced: ").count(), 1, "{output}");
    assert!(output.contains("sim describe commit-before-ack\n") && !output.contains("\nfaults "));
    expect(run(&directory, &["replay", "test.trials", "--json"]), 1, "commit-before-ack");
    expect(test(&directory, &["--replay", "billing-1.toml"], &[]), 0, "held");
}

#[test]
fn a_lone_kill_at_an_early_commit_is_replayed_with_delayed_outputs() {
    let directory = project("lone-kill");
    let kill = KILL.replace("'before'", "'early-commit'").replace("Produce", "OffsetCommit");
    fs::write(directory.join("kill.toml"), kill).expect("the file is writable");
    let options = ["--replay", "kill.toml", "--count", "20"];
    let output = expect(test(&directory, &options, &["commits-early"]), 1, "commit-before-ack");
    // On the real clock, the kill has time to come before the outputs.
    let is_simulated = !output.contains("using the real clock");
    assert_eq!(output.contains("the outputs are delayed"), is_simulated, "{output}");
    expect(test(&directory, &options, &[]), 0, "held");
}

#[test]
fn the_shards_of_a_search_hold_only_together() {
    let directory = project("shards");
    let options = "--count 10 --faults crashes --budget essential --json --shard";
    for (shard, file) in [("1/2", "1.json"), ("2/2", "2.json")] {
        let args = Vec::from_iter(options.split(' ').chain([shard, "--", "sh", "billing"]));
        let output = start(&directory, &args).wait_with_output().expect("sim exits");
        fs::write(directory.join(file), output.stdout).expect("the file is writable");
    }
    expect(run(&directory, &["merge", "2.json", "1.json"]), 0, " random chains of faults");
    fs::write(directory.join("cut.json"), "{\"verdict\":\"viol").expect("the file is writable");
    expect(run(&directory, &["merge", "1.json", "2.json", "cut.json"]), 2, "cut.json:1");
    let result = run(&directory, &["merge", "1.json", "1.json"]);
    assert!(expect(result, 3, "lack the result of shard 2/2").contains("describe missing-shard"));
    // The first shard now has other code than the second.
    fs::write(directory.join("module.sh"), "true").expect("the file is writable");
    let args = Vec::from_iter(options.split(' ').chain(["1/2", "--", "sh", "billing"]));
    let output = start(&directory, &args).wait_with_output().expect("sim exits");
    fs::write(directory.join("1.json"), output.stdout).expect("the file is writable");
    expect(run(&directory, &["merge", "2.json", "1.json"]), 2, "comes from a different build");
}

#[test]
fn released_replay_files_give_their_verdicts() {
    for (name, mode, code, text) in [
        ("billing-1", "commits-early", 1, "never reached invoices"),
        ("billing-2", "correct", 0, "held"),
    ] {
        let file = format!("{}/tests/released/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        expect(test(&project(name), &["--replay", &file], &[mode]), code, text);
    }
}

#[test]
fn a_released_trial_recording_keeps_its_cause() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released");
    expect(
        run(&released, &["replay", "inbox-1.trials", "--json"]),
        1,
        "marker-in-separate-transaction",
    );
}

#[test]
fn errors_for_most_inputs_are_undecided_unless_they_are_waived() {
    let directory = project("throws");
    expect(test_one_kill(&directory, &[], &["throws"]), 3, "ERROR cannot store");
    expect(test_one_kill(&directory, &["--ignore-error", "cannot store"], &["throws"]), 0, "held");
}

#[test]
fn a_failed_check_differs_from_one_that_cannot_run() {
    let directory = project("checks");
    let mode = ["appends", "{dir}/stock"];
    let limit = "touch {dir}/stock; test $(wc -l < {dir}/stock) -le 15 || ! echo no such item >&2";
    expect(test_one_kill(&directory, &["--check", limit], &mode), 1, "without faults");
    expect(test_one_kill(&directory, &["--check", "no-such-check"], &mode), 3, "no-such-check");
    expect(run(&directory, &["replay", "test.trials"]), 3, "sim describe check-failed\n");
}

#[test]
fn a_file_with_tokens_is_an_output_unless_it_is_waived() {
    let directory = project("files");
    let mode = ["appends", "{dir}/ledger"];
    let sink = ["--output-file", mode[1]];
    expect(test_one_kill(&directory, &sink, &mode), 1, "--allow-duplicates sink");
    let log = [&sink[..], &["--allow-duplicates", "sink"]].concat();
    expect(test_one_kill(&directory, &log, &mode), 0, "as the sink");
    let wrong = ["--output-file", "{dir}/ledger#orders"];
    expect(test_one_kill(&directory, &wrong, &mode), 3, "check output-file");
    expect(test_one_kill(&directory, &[], &mode), 3, "--ignore-file");
    expect(test_one_kill(&directory, &["--ignore-file", mode[1]], &mode), 0, "held");
}

#[test]
fn an_undeclared_server_gets_no_connection_unless_it_is_waived() {
    let directory = project("undeclared");
    let server = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    server.set_nonblocking(true).expect("it is open");
    let address = server.local_addr().expect("it is bound").to_string();
    let mode = ["calls", &address];
    for clock in ["simulated", "real"] {
        expect(test_one_kill(&directory, &["--clock", clock], &mode), 3, &address);
        assert!(server.accept().is_err());
    }
    server.set_nonblocking(false).expect("it is open");
    let (sender, connections) = std::sync::mpsc::channel();
    std::thread::spawn(move || server.incoming().try_for_each(|_| sender.send(())));
    expect(test_one_kill(&directory, &["--ignore-call", &address], &mode), 0, "held");
    assert!(connections.try_recv().is_ok());
}

#[test]
fn a_command_that_starts_a_container_never_holds() {
    let directory = project("container");
    std::os::unix::fs::symlink("/bin/sh", directory.join("docker")).expect("it can be linked");
    fs::write(directory.join("run"), "exec sh billing").expect("the file is writable");
    let options = "--count 10 --faults crashes --budget 10s -- ./docker run billing";
    let result = finish(start(&directory, &options.split(' ').collect::<Vec<_>>()));
    let output = expect(result, 3, "container");
    assert!(output.lines().any(|line| line.starts_with("warning") && line.contains("container")));
}

#[test]
fn no_saved_file_has_a_secret_that_the_application_read_from_dotenv() {
    let directory = project("dotenv");
    fs::write(directory.join(".env"), "DB_PASSWORD=made-up-4711\n").expect("it is writable");
    let options = ["--html", "page.html", "--check", "cat .env; no-such-check"];
    let mut saved = expect(test_one_kill(&directory, &options, &["prints", ".env"]), 3, "");
    for name in ["page.html", "billing-1.log"] {
        saved += &fs::read_to_string(directory.join(name)).expect(name);
    }
    let recording = fs::read(directory.join("test.trials")).expect("it was written");
    let frame = recording.strip_prefix(b"seedlog trials 1\n").expect("it has a header");
    let mut trials = String::new();
    zstd::Decoder::new(frame).and_then(|mut it| it.read_to_string(&mut trials)).expect("text");
    for text in [saved, trials] {
        assert!(text.contains("DB_PASSWORD=***") && !text.contains("made-up"));
    }
}

#[test]
fn init_writes_a_file_with_which_a_search_holds() {
    if skip_without_namespaces() {
        return;
    }
    let directory = project("init");
    let git = Command::new("git").args(["init", "--quiet"]).current_dir(&directory).status();
    assert!(git.is_err() || directory.join(".git").exists());
    fs::write(directory.join(".gitignore"), ".env\n").expect("it is writable");
    fs::write(directory.join(".env"), "TENANT=made-up-4711\n").expect("it is writable");
    expect(run(&directory, &["init", "--", "sh", "billing"]), 0, "seedlog.toml");
    let file = fs::read_to_string(directory.join("seedlog.toml")).expect("it was written");
    assert!(file.contains("invoices") && !file.contains("made-up"), "{file}");
    let search =
        ["test", "--count", "10", "--faults", "crashes", "--shard", "1/8", "--budget", "20s"];
    expect(run(&directory, &search), 0, "held");
}

#[test]
fn init_says_what_it_could_not_find_out() {
    if skip_without_namespaces() {
        return;
    }
    let command = "echo bad config; exit 7";
    expect(run(&project("init-exits"), &["init", "--", command]), 3, "bad config");
    expect(run(&project("init-missing"), &["init", "--", "no-such-program"]), 2, "no-such-program");
}
