//! Promises that Apache Kafka breaks itself: scenarios show how, and no random run takes one for
//! something else.

use std::sync::Arc;

use seedlog_sim::check::Hole;
use seedlog_sim::command::execute;
use seedlog_sim::run::{Report, Verdict};
use seedlog_sim::scenario::Scenario;

/// The names of the scenarios, each with the hole that it shows.
fn scenarios() -> impl Iterator<Item = (&'static str, Hole)> {
    let named = Hole::ALL.iter().map(|hole| (hole.name(), *hole));
    named.chain([("late-commit-of-transaction", Hole::LateCommit)])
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
fn each_hole_is_shown_by_its_scenario() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/holes");
    assert_eq!(std::fs::read_dir(folder).map(Iterator::count).ok(), Some(scenarios().count()));
    for (name, hole) in scenarios() {
        let text = text(name);
        let report = run(&text, &[]);
        assert_eq!(report.verdict, Verdict::Violated, "{name}: {}", report.why);
        assert_eq!(report.holes.first().map(|(met, _)| *met), Some(hole));
        let first = &report.findings[0].code;
        assert!(text.contains(&format!("violates = [\"{first}\"]")), "{name}: {first}");
    }
}

#[test]
fn where_nothing_is_to_break_a_hole_is_counted_and_no_violation() {
    for (name, hole) in scenarios() {
        let text = text(name);
        let expects = |line: &&str| line.starts_with("violates");
        let text: Vec<&str> = text.lines().filter(|line| !expects(line)).collect();
        let report = run(&text.join("\n"), &[]);
        assert_eq!(report.verdict, Verdict::Held, "{name}: {:?}", report.findings.first());
        assert_eq!(report.holes, [(hole, 1)]);
        assert_eq!(report.json()["holes"][hole.name()], 1);
    }
}

/// Settings that are not Kafka's keep what Kafka breaks.
#[test]
fn two_holes_are_closed_by_a_setting_each() {
    for (hole, setting) in [
        (Hole::RaisedMinimum, "broker.replica.commit.awaits.metadata.enable=true"),
        (Hole::ForgottenProducer, "broker.replica.fetch.producer.state.enable=true"),
    ] {
        let report = run(&text(hole.name()), &[setting.into(), "violates=[]".into()]);
        assert_eq!(report.verdict, Verdict::Held, "{hole:?}: {:?}", report.findings.first());
        assert_eq!(report.holes, []);
    }
}

#[test]
fn an_epoch_for_each_transaction_keeps_late_offsets_out() {
    let overrides = ["transaction.protocol=2".into(), "violates=[]".into()];
    let report = run(&text("late-commit-of-transaction"), &overrides);
    assert_eq!(report.verdict, Verdict::Held, "{:?}", report.findings.first());
    assert_eq!(report.holes, []);
}
