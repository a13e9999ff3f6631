//! Tests added and removed brokers, restarts with other settings, racks, full disks and quotas.

use std::sync::Arc;

use seedlog_sim::execute::execute;
use seedlog_sim::run::{Report, Verdict};
use seedlog_sim::scenario::Scenario;
use seedlog_sim::scenario::claims::ClaimKind;

fn parse(text: &str, overrides: &[String]) -> Result<Scenario, String> {
    Scenario::parse("changes.toml", text, overrides).map_err(|error| error.to_string())
}

/// Runs a scenario, and asserts that it holds.
fn run(text: &str, overrides: &[String], seed: u64) -> Report {
    let scenario = parse(text, overrides).unwrap_or_else(|error| panic!("{error}"));
    let report = execute(&Arc::new(scenario), seed);
    assert_eq!(report.verdict, Verdict::Held, "{}: {:?}", report.why, report.findings);
    report
}

/// Asserts that a harm has this cause, and that the first fix prevents it.
fn assert_explained_and_fixed(text: &str, kind: ClaimKind, cause: &str) {
    let report = run(text, &[], 1);
    let statement = report.statements.iter().find(|it| it.kind == kind && it.cause == cause);
    let statement = statement.unwrap_or_else(|| panic!("{:?}", report.statements));
    let fixed = run(text, &statement.fixes[0].set, 1);
    assert!(fixed.statements.iter().all(|it| it.kind != kind), "{:?}", fixed.statements);
}

#[test]
fn a_restart_changes_the_settings_of_one_broker() {
    let text = r#"
        conformance = true
        [topic]
        segment.bytes = 5000
        [[topics]]
        name = "orders"
        assignments = [[1], [3]]
        [[step]]
        after = "2s"
        do = "restart b3 with log.retention.ms=500, log.retention.check.interval.ms=100"
        [[step]]
        when = "start(orders-1, b3) > 0"
        assert = "start(orders-0, b1) == 0"
    "#;
    run(text, &[], 1);
}

#[test]
fn a_restart_rejects_invalid_settings() {
    for (action, message) in [
        ("restart b1 with log.retention.ms=soon", "log.retention.ms"),
        ("restart b1 with broker.id=7", "cannot change broker.id"),
        ("restart p1 with acks=2", "acks"),
        ("start k1 with isolation.levl=read_committed", "isolation.level"),
        ("crash rack(west)", "no broker is in rack"),
    ] {
        let error = parse(&format!("[[step]]\ndo = {action:?}"), &[]).expect_err(action);
        assert!(error.contains(message), "{action}: {error}");
    }
}

#[test]
fn a_restart_accepts_other_spellings_and_warns_about_unsimulated_settings() {
    let text = r#"
        [[step]]
        do = [
            "restart p1 with acks=-1, bootstrap.servers=localhost",
            "restart b1 with max.connections=10, replica.selector.class=com.example.Nearest",
        ]
    "#;
    let scenario = parse(text, &[]).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(scenario.notes.warnings.len(), 2, "{:?}", scenario.notes);
}

#[test]
fn a_broker_that_is_unregistered_while_it_leads_does_not_block_its_consumers() {
    let text = "[[step]]\nafter = \"1s\"\ndo = \"unregister leader(orders-0)\"\n\
                [[step]]\nafter = \"2s\"\ndo = \"end\"";
    run(text, &[], 1);
}

#[test]
fn every_partition_survives_the_loss_of_a_rack() {
    let text = r#"
        [cluster]
        brokers = 6
        racks = ["a", "b", "c"]
        [[topics]]
        name = "orders"
        partitions = 3
        replication-factor = 2
        [phases]
        liveness = "0s"
        [workload]
        automatic = false
        [[step]]
        do = "crash rack(a)"
        [[step]]
        when = "fenced(rack(a))"
        assert = ["up(leader(orders-0))", "up(leader(orders-1))", "up(leader(orders-2))"]
    "#;
    for seed in 0..8 {
        run(text, &[], seed);
    }
}

#[test]
fn a_full_disk_is_reported_with_a_retention_that_fits() {
    let text = "[disk]\ncapacity = 300000\n[workload]\npadding = 500\n[phases]\nsafety = \"20s\"";
    assert_explained_and_fixed(text, ClaimKind::Blocked, "disk-full");
}

#[test]
fn sends_that_expire_behind_a_quota_are_reported_as_failed() {
    let text = r#"
        [quota]
        producer_byte_rate = 8000
        [producer]
        delivery.timeout.ms = 6000
        request.timeout.ms = 3000
        [workload]
        padding = 500
        pending = 5000
        [phases]
        safety = "10s"
    "#;
    assert_explained_and_fixed(text, ClaimKind::Failed, "quota");
}

#[test]
fn a_backlog_behind_a_quota_is_neither_lost_nor_a_lack_of_progress() {
    for set in [
        &["quota.consumer_byte_rate=50"][..],
        &["quota.producer_byte_rate=10"],
        &["quota.producer_byte_rate=1000", "producer.acks=0", "producer.enable.idempotence=false"],
    ] {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let report = run("[phases]\nsafety = \"4s\"", &set, 1);
        assert!(report.statements.iter().all(|it| it.cause == "quota"), "{:?}", report.statements);
        let is_noted = report.notes.iter().any(|note| note.kind == "quota");
        assert!(is_noted || !report.statements.is_empty(), "{set:?}");
    }
}

#[test]
fn share_groups_and_second_clusters_are_refused() {
    for text in ["[consumer]\ngroup.protocol = \"share\"", "[[mirror]]\nfrom = \"east\""] {
        let error = parse(text, &[]).expect_err(text);
        assert!(error.contains("not simulated"), "{error}");
    }
}
