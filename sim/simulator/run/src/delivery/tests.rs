//! Tests the delivery report on small runs.

mod causes;
mod guarantees;
mod levels;
mod verdicts;

use std::sync::Arc;

use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;

use crate::execute::execute;
use crate::run::{Report, Verdict};

/// Runs a scenario that consists of these lines.
fn run(lines: &str) -> Report {
    run_with(lines, &[])
}

fn run_with(lines: &str, overrides: &[String]) -> Report {
    let text = format!("# Records are there.\n{lines}");
    let scenario = Scenario::parse("s.toml", &text, overrides)
        .map(Arc::new)
        .unwrap_or_else(|error| panic!("{error}"));
    execute(&scenario, 1)
}

/// Returns the count and cause of the only statement of a kind.
fn describe(report: &Report, kind: ClaimKind) -> Option<(u64, &str)> {
    let mut matching = report.statements.iter().filter(|statement| statement.kind == kind);
    let found = matching.next().map(|statement| (statement.count, &*statement.why));
    assert!(matching.next().is_none(), "{:?}", report.statements);
    found
}

#[test]
fn unreplicated_records_are_reported_as_lost_with_the_cause() {
    let report = run(r#"
[topic]
min.insync.replicas = 1
[phases]
safety = "300s"
[workload]
producers = 1
consumers = 0
automatic = false
[[step]]
bind = ["old = leader(orders-0)"]
do = ["send p1 orders-0 2", "flush p1"]
[[step]]
when = "acked >= 2"
do = ["cut $old <-> brokers", "send p1 orders-0 3", "flush p1"]
[[step]]
when = "acked >= 5"
do = ["send p1 orders-0 3", "flush p1"]
[[step]]
when = "acked >= 8"
do = ["power $old lost", "heal everything"]
[[step]]
after = "5s"
do = ["start $old"]
[[step]]
when = "up($old)"
after = "20s"
do = ["end"]
"#);
    let (count, text) = describe(&report, ClaimKind::Lost).unwrap_or_else(|| panic!("{report:?}"));
    assert_eq!(count, 3, "{:?}", report.statements);
    assert!(text.contains("min.insync.replicas=1") && text.contains("lost power"), "{text}");
    assert_eq!(report.verdict, Verdict::Held, "the scenario has no claims: {}", report.why);
}

#[test]
fn a_run_without_problems_has_an_empty_report() {
    let report = run(r#"
[phases]
safety = "10s"
[workload]
producers = 2
consumers = 2
[group]
members = 2
"#);
    assert_eq!(report.verdict, Verdict::Held, "{}", report.why);
    assert_eq!(report.statements, []);
    let names: Vec<&str> = report.latencies.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["send", "end-to-end"]);
    assert!(report.latencies.iter().all(|(_, it)| it.p50 > 0 && it.worst >= it.p99));
}

#[test]
fn a_claim_applies_only_to_its_scope() {
    let crashes = r#"
[phases]
safety = "30s"
[consumer]
session.timeout.ms = 6000
[workload]
producers = 1
consumers = 2
[group]
members = 2
[[fault]]
kind = "crash"
target = "consumer"
every = "8s..12s"
for = "1s"
"#;
    for (claim, verdict) in [
        ("", Verdict::Held),
        ("[claims]\nreprocessed = 100000", Verdict::Held),
        ("[claims]\nreprocessed = 0", Verdict::Violated),
        ("[claims]\ngroups.g.reprocessed = 0", Verdict::Violated),
        ("[claims]\nreprocessed = 0\ngroups.g.reprocessed = 100000", Verdict::Held),
    ] {
        let report = run(&format!("{claim}{crashes}"));
        assert_eq!(report.verdict, verdict, "{claim:?}: {} {:?}", report.why, report.statements);
    }
    let report = run(&format!("require = [\"rebalances <= 0\"]{crashes}"));
    assert_eq!(report.broken(), ["S2"], "{:?}", report.findings);
    assert!(report.findings[0].detail.ends_with(", but the limit is 0"));
}

#[test]
fn records_deleted_before_being_read_are_reported_as_skipped() {
    let report = run(r#"
[phases]
safety = "20s"
[workload]
producers = 1
consumers = 1
automatic = false
[group]
members = 1
[[step]]
when = "owned(k1) == 1"
do = ["crash k1", "send p1 orders-0 50", "flush p1"]
[[step]]
after = "5s"
do = ["trim orders-0 to 40"]
[[step]]
after = "80s"
do = ["start k1"]
[[step]]
after = "60s"
do = ["end"]
"#);
    let (count, text) = describe(&report, ClaimKind::Skipped).expect("40 records were never read");
    assert_eq!(count, 40, "{:?}", report.statements);
    assert!(text.contains("DeleteRecords"), "{text}");
}

/// A `read_committed` consumer without a group is also blocked by the transaction of a dead
/// producer.
#[test]
fn an_open_transaction_is_reported_as_blocking_a_standalone_consumer() {
    let report = run(r#"
[producer]
transaction.timeout.ms = 60000
[consumer]
isolation.level = "read_committed"
[topic]
min.insync.replicas = 2
[phases]
safety = "300s"
[workload]
producers = 2
consumers = 1
automatic = false
[transactions]
producers = 1
aborts = "0/1"
[[step]]
do = ["init p1"]
[[step]]
when = "idle(p1)"
do = ["begin p1", "send p1 orders-0 1"]
[[step]]
when = "acked >= 1"
do = ["crash p1", "send p2 orders-0 5"]
[[step]]
when = "consumed >= 5"
do = ["end"]
"#);
    let (count, text) =
        describe(&report, ClaimKind::Blocked).unwrap_or_else(|| panic!("{report:?}"));
    assert!((50_000..80_000).contains(&count), "{:?}", report.statements);
    assert!(text.contains("read_committed") && text.contains("p1"), "{text}");
}
