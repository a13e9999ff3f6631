//! Tests the scenarios that reproduce publicly reported Kafka incidents. Each must fail with the
//! reported settings, name the cause in its delivery report, and hold with its mitigation.

use std::path::PathBuf;
use std::sync::Arc;

use seedlog_sim::execute::execute;
use seedlog_sim::run::{Report, Verdict};
use seedlog_sim::scenario::Scenario;
use seedlog_sim::scenario::claims::ClaimKind;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/incidents");

/// Each incident, the kind of claim that it violates, and text that its delivery report must
/// contain.
const INCIDENTS: [(&str, ClaimKind, &str); 15] = [
    ("committed_in_queue", ClaimKind::Skipped, "committed before they were processed"),
    ("expired_offsets", ClaimKind::Skipped, "offsets.retention.minutes=1"),
    ("handed_over", ClaimKind::Skipped, "enable.auto.commit=true"),
    ("long_work", ClaimKind::Reprocessed, "sends heartbeats only between polls"),
    ("new_member", ClaimKind::Reprocessed, "a rebalance revoked partitions from"),
    ("new_partitions", ClaimKind::Skipped, "metadata.max.age.ms=600000"),
    ("open_transaction", ClaimKind::Blocked, "the transaction of p1 had been open"),
    ("overtaken_retries", ClaimKind::Reordered, "max.in.flight.requests.per.connection"),
    ("parallel_work", ClaimKind::Skipped, "commit the highest finished offset"),
    ("planned_election", ClaimKind::Lost, "acks=1"),
    ("restarted_numbers", ClaimKind::Duplicated, "producer.sequence.restart=all"),
    ("shared_transactional_id", ClaimKind::Fenced, "share the transactional.id"),
    ("short_rebalance", ClaimKind::Reprocessed, "max.poll.interval.ms=20000"),
    ("slow_network", ClaimKind::Duplicated, "enable.idempotence=false"),
    ("unreplicated_offsets", ClaimKind::Blocked, "the group's coordinator"),
];

fn run(name: &str, overrides: &[String]) -> Report {
    let file = PathBuf::from(FOLDER).join(format!("{name}.toml"));
    let scenario = Scenario::load(&file, overrides).unwrap_or_else(|error| panic!("{error}"));
    let seed = scenario.seed;
    execute(&Arc::new(scenario), seed)
}

/// Returns the setting on the scenario's `# Mitigation:` line.
fn mitigation(name: &str) -> String {
    let text =
        std::fs::read_to_string(format!("{FOLDER}/{name}.toml")).expect("the scenario exists");
    let mitigation = text.lines().find_map(|line| line.strip_prefix("# Mitigation: "));
    mitigation.unwrap_or_else(|| panic!("{name} has no mitigation")).into()
}

#[test]
fn every_incident_is_reported_with_its_cause() {
    assert_eq!(std::fs::read_dir(FOLDER).map(Iterator::count).ok(), Some(INCIDENTS.len()));
    for (name, kind, cause) in INCIDENTS {
        let report = run(name, &[]);
        assert_eq!(report.verdict, Verdict::Violated, "{name}: {}", report.why);
        assert_eq!(report.broken(), ["S2"], "{name}: {:?}", report.findings);
        let mut statements = report.statements.iter().filter(|statement| statement.kind == kind);
        assert!(statements.any(|it| it.why.contains(cause)), "{name}: {:?}", report.statements);
        assert!(report.findings[0].claim().contains(kind.key()), "{name}: {:?}", report.findings);
    }
}

#[test]
fn every_incident_is_prevented_by_its_mitigation() {
    for (name, kind, _) in INCIDENTS {
        let report = run(name, &[mitigation(name)]);
        assert_eq!(report.verdict, Verdict::Held, "{name}: {} {:?}", report.why, report.findings);
        let statements = report.statements.iter().filter(|statement| statement.kind == kind);
        assert!(
            kind == ClaimKind::Blocked || statements.count() == 0,
            "{name}: {:?}",
            report.statements
        );
    }
}
