//! Tests the known Kafka issues: invariants that Apache Kafka itself violates. Each has a scenario
//! that reproduces it, and other runs count it instead of reporting a violation.

use std::sync::Arc;

use seedlog_sim::check::KnownIssue;
use seedlog_sim::execute::execute;
use seedlog_sim::run::{Report, Verdict};
use seedlog_sim::scenario::Scenario;

/// Returns each scenario's name and the known issue that it reproduces.
fn scenarios() -> impl Iterator<Item = (&'static str, KnownIssue)> {
    let named = KnownIssue::ALL.iter().map(|issue| (issue.name(), *issue));
    named.chain([("late-commit-of-transaction", KnownIssue::LateCommit)])
}

fn text(name: &str) -> String {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/holes");
    let path = format!("{folder}/{name}.toml");
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn run(text: &str, overrides: &[String]) -> Report {
    let scenario = Scenario::parse("hole.toml", text, overrides);
    let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
    execute(&scenario, scenario.seed)
}

#[test]
fn each_known_issue_is_reproduced_by_its_scenario() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/holes");
    assert_eq!(std::fs::read_dir(folder).map(Iterator::count).ok(), Some(scenarios().count()));
    for (name, issue) in scenarios() {
        let text = text(name);
        let report = run(&text, &[]);
        assert_eq!(report.verdict, Verdict::Violated, "{name}: {}", report.why);
        assert_eq!(report.known_issues.first().map(|(found, _)| *found), Some(issue));
        let first = report.findings[0].property.code();
        assert!(text.contains(&format!("violates = [\"{first}\"]")), "{name}: {first}");
    }
}

#[test]
fn without_violates_a_known_issue_is_counted_and_the_run_holds() {
    for (name, issue) in scenarios() {
        let text = text(name);
        let expects = |line: &&str| line.starts_with("violates");
        let text: Vec<&str> = text.lines().filter(|line| !expects(line)).collect();
        let report = run(&text.join("\n"), &[]);
        assert_eq!(report.verdict, Verdict::Held, "{name}: {:?}", report.findings.first());
        assert_eq!(report.known_issues, [(issue, 1)]);
        assert_eq!(report.json()["holes"][issue.name()], 1);
    }
}

/// The leader has restarted its log, and so has forgotten the epoch of the newer coordinator.
#[test]
fn the_marker_of_a_replaced_coordinator_is_a_late_marker() {
    let text = include_str!("../scenarios/swarm_expiry.toml");
    let report = run(text, &["seed=181727511584814".into(), "aim=true".into()]);
    assert_eq!(report.verdict, Verdict::Held, "{:?}", report.findings.first());
    assert_eq!(report.known_issues, [(KnownIssue::LateMarker, 1)]);
}

#[test]
fn a_claim_about_data_that_is_no_longer_checked_is_undecided() {
    let overrides = ["claims.duplicated=0".into(), "violates=[]".into()];
    let report = run(&text("forgotten-producer"), &overrides);
    assert_eq!(report.verdict, Verdict::Undecided, "{:?}", report.findings);
    assert!(report.why.ends_with("known Kafka issue forgotten-producer"), "{}", report.why);
}

/// Seedlog has settings, not present in Apache Kafka, that prevent these two issues.
#[test]
fn two_known_issues_are_prevented_by_a_setting() {
    for (issue, setting) in [
        (KnownIssue::RaisedMinimum, "broker.replica.commit.awaits.metadata.enable=true"),
        (KnownIssue::ForgottenProducer, "broker.replica.fetch.producer.state.enable=true"),
    ] {
        let report = run(&text(issue.name()), &[setting.into(), "violates=[]".into()]);
        assert_eq!(report.verdict, Verdict::Held, "{issue:?}: {:?}", report.findings.first());
        assert_eq!(report.known_issues, []);
    }
}

#[test]
fn transaction_protocol_2_rejects_late_offset_commits() {
    let overrides = ["transaction.protocol=2".into(), "violates=[]".into()];
    let report = run(&text("late-commit-of-transaction"), &overrides);
    assert_eq!(report.verdict, Verdict::Held, "{:?}", report.findings.first());
    assert_eq!(report.known_issues, []);
}
