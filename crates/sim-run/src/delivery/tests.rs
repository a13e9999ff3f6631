//! What an account says of small runs, and that it says nothing where nothing happened.

use std::sync::Arc;

use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_cluster::scenario::claims::Harm;

use crate::execute::execute;
use crate::run::{Report, Verdict};

/// The run of a scenario of those lines.
fn run(lines: &str) -> Report {
    let text = format!("# Records are there.\n{lines}");
    let scenario = Scenario::parse("s.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"));
    execute(&Arc::new(scenario), 1)
}

/// What is said of a harm: how much of it, and why.
fn describe(report: &Report, harm: Harm) -> Option<(u64, &str)> {
    let mut told = report.account.iter().filter(|statement| statement.harm == harm);
    let found = told.next().map(|statement| (statement.count, &*statement.why));
    assert!(told.next().is_none(), "{:?}", report.account);
    found
}

#[test]
fn what_a_leader_acknowledged_alone_is_told_as_lost_with_the_setting_that_let_it() {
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
    let (count, why) = describe(&report, Harm::Lost).unwrap_or_else(|| panic!("{report:?}"));
    assert_eq!(count, 3, "{:?}", report.account);
    assert!(why.contains("min.insync.replicas=1") && why.contains("lost power"), "{why}");
    assert_eq!(report.verdict, Verdict::Held, "nobody claimed anything: {}", report.why);
}

#[test]
fn nothing_is_said_where_nothing_happened() {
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
    assert_eq!(report.account, []);
    let names: Vec<&str> = report.latencies.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["send", "end-to-end"]);
    assert!(report.latencies.iter().all(|(_, it)| it.p50 > 0 && it.worst >= it.p99));
}

#[test]
fn a_claim_is_broken_for_whom_it_is_made() {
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
        ("[claims]\nrepeated = 100000", Verdict::Held),
        ("[claims]\nrepeated = 0", Verdict::Violated),
        ("[claims]\ngroups.g.repeated = 0", Verdict::Violated),
        ("[claims]\nrepeated = 0\ngroups.g.repeated = 100000", Verdict::Held),
    ] {
        let report = run(&format!("{claim}{crashes}"));
        assert_eq!(report.verdict, verdict, "{claim:?}: {} {:?}", report.why, report.account);
    }
    let report = run(&format!("require = [\"rebalances <= 0\"]{crashes}"));
    assert_eq!(report.broken(), ["S2"], "{:?}", report.findings);
    assert!(report.findings[0].detail.starts_with("rebalances may be 0 at most"));
}

#[test]
fn what_is_deleted_before_a_group_comes_to_it_is_told() {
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
    let (count, why) = describe(&report, Harm::Skipped).expect("forty were never read");
    assert_eq!(count, 40, "{:?}", report.account);
    assert!(why.contains("DeleteRecords"), "{why}");
}

/// Without a group, too, readers of committed data wait for a producer that died.
#[test]
fn a_consumer_without_a_group_is_told_to_wait_for_the_transaction_that_holds_it_up() {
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
    let (count, why) = describe(&report, Harm::Blocked).unwrap_or_else(|| panic!("{report:?}"));
    assert!((50_000..80_000).contains(&count), "{:?}", report.account);
    assert!(why.contains("read_committed") && why.contains("p1"), "{why}");
}
