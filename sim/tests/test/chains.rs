//! Chains of faults, the distinct bugs of one search, and the bounds on a recovery.

use std::fs;
use std::path::Path;

use super::determinism::{project, report};
use super::verdicts::{expect, run};

const KILL: &str = "action = 'kill'\nrequest = 'Produce'";
pub const FAILED_SEND: &str = "action = 'server-error'\nrequest = 'Produce'";

/// Replays some faults, each given by the keys of its table.
pub fn replay(directory: &Path, faults: &[&str], options: &[&str]) -> (Option<i32>, String) {
    let mut file = fs::read_to_string(directory.join("test.toml")).expect("the file exists");
    for fault in faults {
        file += &format!("[[test.fault]]\nprocess = 'service'\nafter-inputs = 5\n{fault}\n");
    }
    fs::write(directory.join("replay.toml"), file).expect("the file is writable");
    run(directory, &[&["test", "--replay", "replay.toml", "--reruns", "1"], options].concat())
}

#[test]
fn the_claim_recovery_bounds_the_wait_for_a_session() {
    let Some(directory) = &project("recovery", "exits") else { return };
    let output = expect(replay(directory, &[KILL], &["--claim", "recovery<=20s"]), 1, "catch up");
    assert!(output.contains("lower session.timeout.ms"), "{output}");
    expect(replay(directory, &[KILL], &["--claim", "recovery<=soon"]), 2, "'recovery<=60s'");
}

#[test]
#[ignore = "slow"]
fn a_recovery_within_its_bound_holds_and_an_unexplained_one_is_pointed_out() {
    let Some(directory) = &project("slow-recovery", "waits") else { return };
    let claim = ["--claim", "recovery<=60s"];
    let output = expect(replay(directory, &[KILL], &claim), 0, "recovery <= 1m");
    assert!(!output.contains("slow:"), "{output}");
    expect(replay(directory, &[FAILED_SEND], &[]), 0, "slow:");
    expect(replay(directory, &[FAILED_SEND], &claim), 1, "look in its log");
}

#[test]
#[ignore = "slow"]
fn a_consumer_that_exits_after_ten_minutes_or_spins_is_stuck() {
    for mode in ["exits-late", "spins-after-error", "logs-forever", "wakes-forever"] {
        let Some(directory) = &project(mode, mode) else { return };
        expect(replay(directory, &[FAILED_SEND], &[]), 1, "were stuck");
    }
}

#[test]
fn a_stale_broker_and_a_quota_harm_only_a_service_that_is_wrong_about_them() {
    let stale = "action = 'stale-broker'\nrequest = 'Produce'";
    let throttle = "action = 'throttle'\nrequest = 'Produce'\nwhen = 'after'";
    for (mode, fault, text) in [("acks-1", stale, "acks=all"), ("sheds-load", throttle, "quota")] {
        let Some(directory) = &project(mode, mode) else { return };
        expect(replay(directory, &[fault], &[]), 1, text);
    }
    let Some(directory) = &project("peers", "exits") else { return };
    expect(replay(directory, &[stale, throttle, "action = 'new-address'"], &[]), 0, "held");
}

#[test]
fn a_setting_of_the_brokers_harms_only_a_service_that_relies_on_another() {
    let delay = "action = 'rebalance-delay'";
    let append_time = "action = 'log-append-time'";
    let Some(directory) = &project("settings", "exits") else { return };
    expect(replay(directory, &[delay, append_time], &[]), 0, "held");
    let Some(directory) = &project("append-time", "needs-create-time") else { return };
    expect(replay(directory, &[append_time], &[]), 1, "LogAppendTime");
    let own = ["--set", "broker.log.message.timestamp.type=CreateTime"];
    expect(replay(directory, &[append_time], &own), 3, "undecided");
}

#[test]
#[ignore = "slow"]
fn a_service_that_cannot_wait_for_its_group_or_outlive_its_producer_is_stuck() {
    let Some(directory) = &project("impatient", "impatient") else { return };
    expect(replay(directory, &["action = 'rebalance-delay'"], &[]), 1, "stuck");
    let Some(directory) = &project("expiry", "transactions") else { return };
    let quiet = "action = 'quiet-period'\nrequest = 'EndTxn'";
    expect(replay(directory, &[quiet], &[]), 0, "held");
    let output = expect(replay(directory, &["action = 'producer-expiry'", quiet], &[]), 1, "stuck");
    assert!(output.contains("INVALID_PRODUCER_ID_MAPPING"), "{output}");
}

#[test]
fn an_error_that_kafka_does_not_return_is_refused() {
    let Some(directory) = &project("impossible-error", "exits") else { return };
    let fault = "action = 'retriable-error'\nrequest = 'Heartbeat'\nerror = 'UNKNOWN_MEMBER_ID'";
    expect(replay(directory, &[fault], &[]), 2, "set error to COORDINATOR_NOT_AVAILABLE or");
}

#[test]
#[ignore = "slow"]
fn a_search_finds_and_shrinks_a_bug_that_no_planned_fault_reaches() {
    let Some(directory) = &project("chain", "needs-chain") else { return };
    let options = ["test.toml", "--faults", "load", "--budget", "10m", "--fail-fast"];
    let found = report(directory, &options);
    let faults = found["faults"].as_array().expect("it has a finding");
    let actions = Vec::from_iter(faults.iter().map(|fault| &fault["action"]));
    assert_eq!(actions, ["empty-header", "repeated-headers"], "{found}");
    let held = report(directory, &["test.toml", "--faults", "load", "--skip", "chains"]);
    assert!(held["verdict"] == "held" && held["chains"] == 0, "{held}");
}

#[test]
#[ignore = "slow"]
fn one_search_lists_two_bugs_with_one_cause_at_their_places() {
    let Some(directory) = &project("two-bugs", "has-two-bugs") else { return };
    // A place is relative to the root of its repository.
    fs::create_dir(directory.join(".git")).expect("the directory is writable");
    let options = ["test.toml", "--faults", "errors", "--budget", "essential"];
    let first = report(directory, &[&options[..], &["--fail-fast"]].concat());
    assert!(first["text"].as_str().is_some_and(|text| text.contains("--fail-fast")), "{first}");
    let all = report(directory, &options);
    let further = &all["further"][0];
    assert!(further["verdict"] == "violated" && further["place"] != all["place"], "{all}");
    let file = further["replay"].as_str().expect("it has its own file");
    assert_eq!(report(directory, &["--replay", file])["place"], further["place"]);
}

#[test]
#[ignore = "slow"]
fn a_default_search_lists_each_of_four_bugs_once() {
    let Some(directory) = &project("four-bugs", "") else { return };
    fs::write(directory.join("service.py"), include_str!("four_bugs.py")).expect("it is writable");
    let options = "test.toml --http payments --http shipping --env PAYMENTS={payments} \
        --env SHIPPING={shipping}";
    let all = report(directory, &Vec::from_iter(options.split(' ')));
    let further = all["further"].as_array().expect("it is a list");
    let bugs = [&all].into_iter().chain(further).filter(|it| it["verdict"] == "violated");
    let mut causes = Vec::from_iter(bugs.map(|bug| bug["cause"].as_str().unwrap_or_default()));
    causes.sort_unstable();
    let expected =
        ["ignored-send-error", "poison-record", "retry-without-idempotency-key", "swallowed-error"];
    assert_eq!(causes, expected, "{}", all["text"]);
    assert!(all["text"].as_str().is_some_and(|text| text.starts_with("violated: 4 bugs\n  1. ")));
}

#[test]
#[ignore = "slow"]
fn thousands_of_bad_records_show_a_leak_and_an_exhausted_pool() {
    let Some(directory) = &project("flood", "") else { return };
    fs::write(directory.join("service.py"), include_str!("leaks.py")).expect("it is writable");
    let search = |leak: &str| {
        let options = ["--faults", "bad-records", "--budget", "essential", "--env", leak];
        report(directory, &[&["test.toml"], &options[..]].concat())
    };
    let text = |result: &serde_json::Value| result["text"].as_str().unwrap_or_default().to_owned();
    let correct = search("LEAK=nothing");
    assert!(correct["verdict"] == "held" && !text(&correct).contains("grew:"), "{correct}");
    let leaks = search("LEAK=files");
    assert!(leaks["verdict"] == "held" && text(&leaks).contains("open files once"), "{leaks}");
    let hangs = search("LEAK=permits");
    let count = hangs["faults"][0]["attempts"].as_u64();
    assert!(hangs["verdict"] == "violated" && count >= Some(1_000), "{hangs}");
}

#[test]
#[ignore = "slow"]
fn recurring_rebalances_show_a_leak_and_a_future_record_shows_a_loss() {
    let Some(directory) = &project("recurring", "") else { return };
    fs::write(directory.join("service.py"), include_str!("leaks.py")).expect("it is writable");
    let search = |class: &str, leak: &str| {
        let options = ["--faults", class, "--budget", "essential", "--fail-fast", "--env", leak];
        let skip = ["--skip", "chains,fatal-error,server-error,repeated-error,malformed-record"];
        report(directory, &[&["test.toml"], &options[..], &skip].concat())
    };
    let leaks = search("errors", "LEAK=threads");
    let text = leaks["text"].as_str().unwrap_or_default();
    assert!(
        text.contains("threads once it had caught up") && text.contains("again up to"),
        "{text}"
    );
    let loses = search("bad-records", "LEAK=age");
    assert_eq!(loses["faults"][0]["action"], "skewed-timestamps", "{loses}");
}
