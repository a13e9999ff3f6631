//! Each claim of `scenarios/` can fail: it does once its cause is let in.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use seedlog_sim::command::execute;
use seedlog_sim::run::Report;
use seedlog_sim::scenario::Scenario;
use seedlog_sim::scenario::claims::Harm;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");

/// Settings that let it happen.
type Cause = &'static [&'static str];

/// Leaders acknowledge alone, and producers number nothing.
const ALONE: Cause = &["producer.acks=1", "producer.enable.idempotence=false"];
/// Nobody asks whether a record has arrived.
const UNASKED: Cause = &["producer.acks=0", "producer.enable.idempotence=false"];
/// Producers send again what is still under way, and number nothing.
const HASTY: Cause = &["producer.enable.idempotence=false", "producer.request.timeout.ms=200"];
/// A group without offsets begins at the end.
const LATEST: Cause = &["consumer.auto.offset.reset=latest"];
/// A group commits before it works.
const COMMITS_FIRST: Cause =
    &["group.commit=sync", "group.delivery=at-most-once", "group.work=10ms..50ms"];
/// An application commits before it works.
const APP_COMMITS_FIRST: Cause = &["app.0.delivery=at-most-once"];
/// An application commits after it has worked.
const APP_COMMITS_LAST: Cause = &["app.0.delivery=at-least-once"];
/// The controller notices late that a broker is dead.
const LATE_FENCING: Cause = &["controller.broker.session.timeout.ms=90000"];
/// Brokers go without a word, and the controller notices it late.
const NO_FAREWELL: Cause =
    &["broker.controlled.shutdown.enable=false", "controller.broker.session.timeout.ms=30000"];
/// A group notices late that a member is dead.
const LATE_EVICTION: Cause = &["consumer.session.timeout.ms=200000"];
/// There is one copy of each record.
const ONE_COPY: Cause = &["topics.0.replication-factor=1", "topic.min.insync.replicas=1"];
/// There is one copy of each record, and its disk is lost.
const LOST_DISK: Cause = &[
    "topics.0.replication-factor=1",
    "topic.min.insync.replicas=1",
    r#"step=[{do="send p1 orders-0 3"},{when="acked >= 3",do="wipe leader(orders-0)"},{after="5s",do="end"}]"#,
];

/// The claims of each scenario, what breaks them, and a seed with which that happens.
const CLAIMS: [(&str, &[Harm], Cause, u64); 103] = [
    ("asymmetric_partition", &[Harm::Lost], ALONE, 2),
    ("asymmetric_partition", &[Harm::Doubled], ALONE, 1),
    ("asymmetric_partition", &[Harm::Reordered], ALONE, 0),
    ("at_least_once", &[Harm::Lost], ALONE, 4),
    ("at_least_once", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("at_least_once", &[Harm::Skipped], APP_COMMITS_FIRST, 0),
    ("at_most_once", &[Harm::Blocked], LATE_FENCING, 0),
    ("atomic_visibility", &[Harm::Blocked], LATE_FENCING, 1),
    ("broken_connections", &[Harm::Lost, Harm::Doubled, Harm::Reordered], ALONE, 0),
    ("broker_failover", &[Harm::Lost], ALONE, 0),
    ("broker_failover", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("broker_failover_rf2", &[Harm::Lost], UNASKED, 0),
    ("broker_failover_rf2", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("clock_skew", &[Harm::Lost], ALONE, 2),
    ("clock_skew", &[Harm::Doubled], HASTY, 0),
    ("clock_skew", &[Harm::Reordered], HASTY, 3),
    ("commit_first", &[Harm::Lost], ALONE, 6),
    ("commit_first", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("commit_first", &[Harm::Repeated], APP_COMMITS_LAST, 0),
    ("compacted_then_deleted", &[Harm::Lost], LOST_DISK, 0),
    ("compaction", &[Harm::Lost], ALONE, 10),
    ("compaction", &[Harm::Doubled], ALONE, 29),
    ("compaction", &[Harm::Reordered], ALONE, 1),
    ("compression", &[Harm::Lost], UNASKED, 0),
    ("compression", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("compression", &[Harm::Blocked], LATE_FENCING, 0),
    ("consumer_crash", &[Harm::Lost], ALONE, 20),
    ("consumer_crash", &[Harm::Doubled], ALONE, 29),
    ("consumer_crash", &[Harm::Reordered], ALONE, 10),
    ("consumer_crash", &[Harm::Skipped], COMMITS_FIRST, 1),
    ("controller_failover", &[Harm::Lost], ALONE, 5),
    ("controller_failover", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("deletions", &[Harm::Lost], ALONE, 2),
    ("deletions", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("disk_faults", &[Harm::Lost], ALONE, 1),
    ("disk_faults", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("eos_pipeline", &[Harm::Skipped], APP_COMMITS_FIRST, 0),
    ("eos_pipeline", &[Harm::Blocked], LATE_FENCING, 0),
    ("everything", &[Harm::Repeated], APP_COMMITS_LAST, 0),
    ("group_changes_protocol", &[Harm::Lost, Harm::Reordered], ALONE, 3),
    ("group_changes_protocol", &[Harm::Doubled], ALONE, 22),
    ("group_coordinator_failover", &[Harm::Lost], ALONE, 4),
    ("group_coordinator_failover", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("group_rebalance", &[Harm::Lost], UNASKED, 3),
    ("group_rebalance", &[Harm::Doubled, Harm::Reordered], HASTY, 3),
    ("group_rebalance", &[Harm::Skipped], COMMITS_FIRST, 1),
    ("group_rebalance_848", &[Harm::Lost], UNASKED, 3),
    ("group_rebalance_848", &[Harm::Doubled, Harm::Reordered], HASTY, 3),
    ("group_rebalance_848", &[Harm::Skipped], COMMITS_FIRST, 0),
    ("grown_internal_topics", &[Harm::Blocked], NO_FAREWELL, 0),
    ("large_batches", &[Harm::Lost], ALONE, 2),
    ("large_batches", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("last_epoch", &[Harm::Blocked], &["producer.delivery.timeout.ms=15000"], 0),
    ("last_leader", &[Harm::Lost], UNASKED, 0),
    ("late_quorum", &[Harm::Reordered], ALONE, 15),
    ("late_sync", &[Harm::Repeated], &["group.commit=none"], 0),
    ("ledger_comes_back", &[Harm::Blocked], LATE_EVICTION, 0),
    ("ledger_double_spend", &[Harm::Blocked], LATE_EVICTION, 0),
    ("ledger_transfers", &[Harm::Blocked], LATE_EVICTION, 0),
    ("message_chaos", &[Harm::Lost], ALONE, 0),
    ("network_partition", &[Harm::Lost, Harm::Reordered], ALONE, 0),
    ("network_partition", &[Harm::Doubled], ALONE, 5),
    ("offset_reset", &[Harm::Lost], ALONE, 37),
    ("offset_reset", &[Harm::Doubled, Harm::Reordered], HASTY, 3),
    ("offset_retention", &[Harm::Doubled], HASTY, 0),
    ("offset_retention", &[Harm::Reordered], HASTY, 1),
    ("offset_retention", &[Harm::Skipped], LATEST, 0),
    ("old_leader_changelog", &[Harm::Blocked], LATE_FENCING, 0),
    ("old_leader_group", &[Harm::Lost], UNASKED, 0),
    ("old_leader_group", &[Harm::Skipped], COMMITS_FIRST, 0),
    ("old_leader_pipeline", &[Harm::Skipped], APP_COMMITS_FIRST, 0),
    ("power_loss", &[Harm::Lost], ALONE, 7),
    ("power_loss", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("producer_epochs", &[Harm::Blocked], LATE_FENCING, 2),
    ("reassignment", &[Harm::Lost], ALONE, 6),
    ("reassignment", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("reborn_topic", &[Harm::Lost], UNASKED, 0),
    ("retention", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("retry_dead_letter", &[Harm::Blocked], LATE_EVICTION, 0),
    ("rolling_restart", &[Harm::Lost], ALONE, 5),
    ("rolling_restart", &[Harm::Doubled], HASTY, 0),
    ("rolling_restart", &[Harm::Reordered], HASTY, 7),
    ("rolling_restart", &[Harm::Blocked], ONE_COPY, 0),
    ("rot_after_shutdown", &[Harm::Lost], LOST_DISK, 0),
    ("short_retention", &[Harm::Blocked], LATE_FENCING, 1),
    (
        "slow_disk",
        &[Harm::Doubled, Harm::Reordered, Harm::Blocked],
        &[
            "producer.enable.idempotence=false",
            "producer.request.timeout.ms=200",
            "fault.1.kind=pause",
            "fault.1.target=leader",
        ],
        0,
    ),
    ("static_members", &[Harm::Lost], UNASKED, 3),
    ("static_members", &[Harm::Doubled, Harm::Reordered], HASTY, 3),
    ("swarm", &[Harm::Reordered], HASTY, 0),
    ("tickets", &[Harm::Lost], ALONE, 11),
    ("topic_churn", &[Harm::Lost], UNASKED, 1),
    ("topic_churn", &[Harm::Doubled, Harm::Reordered], HASTY, 0),
    ("topic_churn", &[Harm::Blocked], LATE_FENCING, 0),
    ("transaction_offsets", &[Harm::Blocked], NO_FAREWELL, 0),
    (
        "transaction_timeout",
        &[Harm::Blocked],
        &["fault.1.for=60s..90s", "producer.transaction.timeout.ms=600000"],
        0,
    ),
    ("twin_members", &[Harm::Blocked], &["group.instances=[]"], 0),
    (
        "txn_coordinator_failover",
        &[Harm::Blocked],
        &["fault.6.for=60s..90s", "producer.transaction.timeout.ms=600000"],
        0,
    ),
    ("unclean_election", &[Harm::Lost], UNASKED, 0),
    ("unordered_retries", &[Harm::Lost], UNASKED, 0),
    ("zombie_consumer", &[Harm::Repeated], APP_COMMITS_LAST, 0),
    ("zombie_consumer", &[Harm::Skipped], APP_COMMITS_FIRST, 0),
    ("zombie_consumer", &[Harm::Blocked], LATE_FENCING, 0),
    ("zombie_producer", &[Harm::Blocked], LATE_FENCING, 9),
];

/// Seeds tried if the one that is known no longer does it.
const SEEDS: u64 = 40;

fn run(name: &str, cause: Cause, seed: u64) -> Report {
    let overrides: Vec<String> = cause.iter().map(|setting| (*setting).into()).collect();
    let file = PathBuf::from(FOLDER).join(format!("{name}.toml"));
    let scenario = Scenario::load(&file, &overrides).unwrap_or_else(|error| panic!("{error}"));
    execute(&Arc::new(scenario), seed)
}

fn breaks(name: &str, harms: &[Harm], cause: Cause, seed: u64) -> bool {
    let report = run(name, cause, seed);
    let is_broken = |harm: &Harm| {
        let claimed = format!("{} = ", harm.name());
        report.findings.iter().any(|it| it.is_of_claims() && it.claim.contains(&claimed))
    };
    harms.iter().all(is_broken)
}

/// The scenarios in four parts, of which every run of the tests takes one.
fn fail_once_their_cause_is_let_in(part: usize) {
    for (name, harms, cause, seed) in CLAIMS.iter().skip(part).step_by(4) {
        let found = [*seed].into_iter().chain(0..SEEDS).any(|it| breaks(name, harms, cause, it));
        assert!(found, "{name}: {harms:?} hold with {cause:?}");
    }
}

#[test]
fn claims_fail_once_their_cause_is_let_in() {
    fail_once_their_cause_is_let_in(0);
}

#[test]
#[ignore = "half a minute: run after changes of scenarios or accounts"]
fn other_claims_fail_once_their_cause_is_let_in() {
    fail_once_their_cause_is_let_in(1);
}

#[test]
#[ignore = "half a minute: run after changes of scenarios or accounts"]
fn all_other_claims_fail_once_their_cause_is_let_in() {
    fail_once_their_cause_is_let_in(2);
}

#[test]
#[ignore = "half a minute: run after changes of scenarios or accounts"]
fn the_last_claims_fail_once_their_cause_is_let_in() {
    fail_once_their_cause_is_let_in(3);
}

#[test]
fn no_claim_is_without_a_cause() {
    let files = std::fs::read_dir(FOLDER).expect("the scenarios are there");
    let files = files.filter_map(|file| Some(file.ok()?.path()));
    let mut claimed = BTreeSet::new();
    for file in files.filter(|file| file.extension().is_some_and(|ending| ending == "toml")) {
        let scenario = Scenario::load(&file, &[]).unwrap_or_else(|error| panic!("{error}"));
        let name = file.file_stem().map(|name| name.to_string_lossy().into_owned());
        let claims = scenario.claims.iter().map(|claim| (name.clone(), claim.harm.name()));
        claimed.extend(claims);
    }
    let known = CLAIMS.iter().flat_map(|(name, harms, ..)| {
        harms.iter().map(|harm| (Some((*name).to_owned()), harm.name()))
    });
    assert_eq!(claimed, known.collect());
}
