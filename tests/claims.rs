//! Tests that every claim in `scenarios/` can fail, by running it with settings that violate it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use seedlog_sim::execute::execute;
use seedlog_sim::run::Report;
use seedlog_sim::scenario::Scenario;
use seedlog_sim::scenario::claims::ClaimKind;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");

/// Setting overrides that make a claim fail.
type Cause = &'static [&'static str];

/// Leaders acknowledge before replication, and idempotence is off.
const ACKS_1: Cause = &["producer.acks=1", "producer.enable.idempotence=false"];
/// Producers do not wait for acknowledgments.
const ACKS_0: Cause = &["producer.acks=0", "producer.enable.idempotence=false"];
/// Producers retry requests that are still in flight, and idempotence is off.
const EARLY_RETRIES: Cause =
    &["producer.enable.idempotence=false", "producer.request.timeout.ms=200"];
/// A group without committed offsets starts at the log end.
const LATEST: Cause = &["consumer.auto.offset.reset=latest"];
/// A group commits offsets before processing.
const COMMITS_FIRST: Cause =
    &["group.commit=sync", "group.delivery=at-most-once", "group.work=10ms..50ms"];
/// An application commits offsets before processing.
const APP_COMMITS_FIRST: Cause = &["app.0.delivery=at-most-once"];
/// An application commits offsets after processing.
const APP_COMMITS_LAST: Cause = &["app.0.delivery=at-least-once"];
/// The controller takes a long time to fence a dead broker.
const LATE_FENCING: Cause = &["controller.broker.session.timeout.ms=90000"];
/// Brokers stop without a controlled shutdown, and the controller takes a long time to fence them.
const ABRUPT_STOP: Cause =
    &["broker.controlled.shutdown.enable=false", "controller.broker.session.timeout.ms=30000"];
/// A group takes a long time to remove a dead member.
const LATE_EVICTION: Cause = &["consumer.session.timeout.ms=200000"];
/// The topic has one replica.
const ONE_REPLICA: Cause = &["topics.0.replication-factor=1", "topic.min.insync.replicas=1"];
/// The topic has one replica, and its disk is wiped.
const LOST_DISK: Cause = &[
    "topics.0.replication-factor=1",
    "topic.min.insync.replicas=1",
    r#"step=[{do="send p1 orders-0 3"},{when="acked >= 3",do="wipe leader(orders-0)"},{after="5s",do="end"}]"#,
];
/// The network loses messages, producers retry early, and idempotence is off.
const LOST_RESPONSES: Cause = &[
    "producer.enable.idempotence=false",
    "producer.max.in.flight.requests.per.connection=5",
    "producer.request.timeout.ms=200",
    "network.loss=5/100",
];
/// The network loses messages, and producers do not retry.
const NO_RETRIES: Cause =
    &["producer.enable.idempotence=false", "producer.retries=0", "network.loss=5/100"];
/// Consumers read uncommitted records.
const UNCOMMITTED: Cause = &["consumer.isolation.level=read_uncommitted"];
/// Members work for longer than `max.poll.interval.ms`.
const SLOW_MEMBERS: Cause = &["group.work=2s..3s", "consumer.max.poll.interval.ms=1000"];
/// All members have the same `group.instance.id`.
const SAME_INSTANCE: Cause = &[
    "group.static=false",
    "consumer.group.protocol=classic",
    r#"group.protocols=["classic"]"#,
    "workload.consumers=3",
    "group.members=3",
    r#"group.instances=["a","a","a"]"#,
];
/// The network loses messages, and sends expire early.
const SHORT_DELIVERY: Cause =
    &["producer.request.timeout.ms=500", "producer.delivery.timeout.ms=1000", "network.loss=5/100"];
/// Records are deleted after a second.
const SHORT_RETENTION: Cause = &["topic.retention.ms=1000"];

/// Each scenario's claims, the settings that violate them, and a seed that shows the violation.
const CLAIMS: [(&str, &[ClaimKind], Cause, u64); 156] = [
    ("asymmetric_partition", &[ClaimKind::Lost], ACKS_1, 2),
    ("asymmetric_partition", &[ClaimKind::Duplicated], ACKS_1, 1),
    ("asymmetric_partition", &[ClaimKind::Reordered], ACKS_1, 0),
    ("at_least_once", &[ClaimKind::Lost], ACKS_1, 4),
    ("at_least_once", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("at_least_once", &[ClaimKind::Skipped], APP_COMMITS_FIRST, 0),
    ("at_most_once", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("atomic_visibility", &[ClaimKind::Aborted], UNCOMMITTED, 1),
    ("atomic_visibility", &[ClaimKind::Blocked], LATE_FENCING, 1),
    (
        "broken_connections",
        &[ClaimKind::Lost, ClaimKind::Duplicated, ClaimKind::Reordered],
        ACKS_1,
        0,
    ),
    ("broker_failover", &[ClaimKind::Lost], ACKS_1, 0),
    ("broker_failover", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("broker_failover_rf2", &[ClaimKind::Lost], ACKS_0, 0),
    ("broker_failover_rf2", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("broker_replacement", &[ClaimKind::Lost], ACKS_0, 1),
    ("broker_replacement", &[ClaimKind::Duplicated], EARLY_RETRIES, 1),
    ("clock_skew", &[ClaimKind::Lost], ACKS_1, 2),
    ("clock_skew", &[ClaimKind::Duplicated], EARLY_RETRIES, 0),
    ("clock_skew", &[ClaimKind::Reordered], EARLY_RETRIES, 3),
    ("commit_first", &[ClaimKind::Lost], ACKS_1, 6),
    ("commit_first", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("commit_first", &[ClaimKind::Reprocessed], APP_COMMITS_LAST, 0),
    ("compacted_then_deleted", &[ClaimKind::Lost], LOST_DISK, 0),
    ("compaction", &[ClaimKind::Lost], ACKS_1, 10),
    ("compaction", &[ClaimKind::Duplicated], ACKS_1, 29),
    ("compaction", &[ClaimKind::Reordered], ACKS_1, 1),
    ("compression", &[ClaimKind::Lost], ACKS_0, 0),
    ("compression", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("compression", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("consumer_crash", &[ClaimKind::Lost], ACKS_1, 20),
    ("consumer_crash", &[ClaimKind::Duplicated], ACKS_1, 29),
    ("consumer_crash", &[ClaimKind::Reordered], ACKS_1, 10),
    ("consumer_crash", &[ClaimKind::Skipped], COMMITS_FIRST, 1),
    ("controller_failover", &[ClaimKind::Lost], ACKS_1, 5),
    ("controller_failover", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("deletion_disabled", &[ClaimKind::Lost], LOST_DISK, 0),
    ("deletions", &[ClaimKind::Lost], ACKS_1, 2),
    ("deletions", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("disk_capacity", &[ClaimKind::Blocked], &["topic.retention.bytes=-1"], 0),
    ("damaged_logs", &[ClaimKind::Lost], ACKS_1, 1),
    ("disk_faults", &[ClaimKind::Lost], ACKS_1, 1),
    ("disk_faults", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("eos_pipeline", &[ClaimKind::Duplicated], APP_COMMITS_LAST, 1),
    ("eos_pipeline", &[ClaimKind::Skipped], APP_COMMITS_FIRST, 0),
    ("eos_pipeline", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("everything", &[ClaimKind::Reprocessed], APP_COMMITS_LAST, 0),
    ("expired_send", &[ClaimKind::Aborted], UNCOMMITTED, 0),
    (
        "follower_fetching",
        &[ClaimKind::Skipped],
        &["group.delivery=at-most-once", "group.work=10ms..50ms", "fault.0.target=consumer"],
        0,
    ),
    ("group_changes_protocol", &[ClaimKind::Lost, ClaimKind::Reordered], ACKS_1, 3),
    ("group_changes_protocol", &[ClaimKind::Duplicated], ACKS_1, 22),
    ("group_coordinator_failover", &[ClaimKind::Lost], ACKS_1, 4),
    (
        "group_coordinator_failover",
        &[ClaimKind::Duplicated, ClaimKind::Reordered],
        EARLY_RETRIES,
        0,
    ),
    ("group_rebalance", &[ClaimKind::Lost], ACKS_0, 3),
    ("group_rebalance", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 3),
    ("group_rebalance", &[ClaimKind::Skipped], COMMITS_FIRST, 1),
    ("group_rebalance_848", &[ClaimKind::Lost], ACKS_0, 3),
    ("group_rebalance_848", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 3),
    ("group_rebalance_848", &[ClaimKind::Skipped], COMMITS_FIRST, 0),
    ("grown_internal_topics", &[ClaimKind::Blocked], ABRUPT_STOP, 0),
    ("large_batches", &[ClaimKind::Lost], ACKS_1, 2),
    ("large_batches", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("last_epoch", &[ClaimKind::Blocked], &["producer.delivery.timeout.ms=15000"], 0),
    ("last_leader", &[ClaimKind::Lost], ACKS_0, 0),
    ("late_quorum", &[ClaimKind::Reordered], ACKS_1, 15),
    ("late_retry", &[ClaimKind::Duplicated], LOST_RESPONSES, 1),
    ("late_retry", &[ClaimKind::Failed], NO_RETRIES, 0),
    ("late_sync", &[ClaimKind::Reprocessed], &["group.commit=none"], 0),
    ("ledger_comes_back", &[ClaimKind::Blocked], LATE_EVICTION, 0),
    ("ledger_double_spend", &[ClaimKind::Blocked], LATE_EVICTION, 0),
    ("ledger_transfers", &[ClaimKind::Blocked], LATE_EVICTION, 0),
    ("message_chaos", &[ClaimKind::Lost], ACKS_1, 0),
    ("minority_of_controllers", &[ClaimKind::Blocked], LOST_RESPONSES, 0),
    ("minority_of_controllers", &[ClaimKind::Failed], NO_RETRIES, 0),
    ("minority_of_controllers", &[ClaimKind::Lost], LOST_DISK, 0),
    ("network_partition", &[ClaimKind::Lost, ClaimKind::Reordered], ACKS_1, 0),
    ("network_partition", &[ClaimKind::Duplicated], ACKS_1, 5),
    ("offset_reset", &[ClaimKind::Lost], ACKS_1, 37),
    ("offset_reset", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 3),
    ("offset_retention", &[ClaimKind::Duplicated], EARLY_RETRIES, 0),
    ("offset_retention", &[ClaimKind::Reordered], EARLY_RETRIES, 1),
    ("offset_retention", &[ClaimKind::Skipped], LATEST, 0),
    ("old_leader_changelog", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("old_leader_group", &[ClaimKind::Lost], ACKS_0, 0),
    ("old_leader_group", &[ClaimKind::Skipped], COMMITS_FIRST, 0),
    ("old_leader_pipeline", &[ClaimKind::Skipped], APP_COMMITS_FIRST, 0),
    ("operator_election", &[ClaimKind::Lost], ACKS_0, 0),
    ("power_loss", &[ClaimKind::Lost], ACKS_1, 7),
    ("power_loss", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("producer_epochs", &[ClaimKind::Blocked], LATE_FENCING, 2),
    (
        "quotas",
        &[ClaimKind::Failed],
        &["workload.pending=5000", "workload.padding=500", "producer.delivery.timeout.ms=31000"],
        0,
    ),
    ("reassignment", &[ClaimKind::Lost], ACKS_1, 6),
    ("reassignment", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("reborn_topic", &[ClaimKind::Lost], LOST_DISK, 0),
    ("retention", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("retention_limits", &[ClaimKind::Lost], ACKS_0, 3),
    ("retention_limits", &[ClaimKind::Skipped], NO_RETRIES, 0),
    ("retry_dead_letter", &[ClaimKind::Blocked], LATE_EVICTION, 0),
    ("rolling_restart", &[ClaimKind::Lost], ACKS_1, 5),
    ("rolling_restart", &[ClaimKind::Duplicated], EARLY_RETRIES, 0),
    ("rolling_restart", &[ClaimKind::Reordered], EARLY_RETRIES, 7),
    ("rolling_restart", &[ClaimKind::Blocked], ONE_REPLICA, 0),
    ("rot_after_shutdown", &[ClaimKind::Lost], LOST_DISK, 0),
    ("short_retention", &[ClaimKind::Blocked], LATE_FENCING, 1),
    (
        "slow_disk",
        &[ClaimKind::Duplicated, ClaimKind::Reordered, ClaimKind::Blocked],
        &[
            "producer.enable.idempotence=false",
            "producer.request.timeout.ms=200",
            "fault.1.kind=pause",
            "fault.1.target=leader",
        ],
        0,
    ),
    ("static_members", &[ClaimKind::Lost], ACKS_0, 3),
    ("static_members", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 3),
    ("swarm", &[ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("swarm_clean_rebalances", &[ClaimKind::Lost], ACKS_0, 0),
    ("swarm_clean_rebalances", &[ClaimKind::Blocked], LOST_RESPONSES, 1),
    ("swarm_clean_rebalances", &[ClaimKind::Failed], NO_RETRIES, 0),
    ("swarm_clean_rebalances", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_clean_rebalances", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_coordinator_crash", &[ClaimKind::Lost], ACKS_0, 4),
    ("swarm_coordinator_crash", &[ClaimKind::Blocked], LOST_RESPONSES, 0),
    ("swarm_coordinator_crash", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_coordinator_crash", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_failover", &[ClaimKind::Skipped], LATEST, 3),
    ("swarm_failover", &[ClaimKind::Blocked], LATE_FENCING, 1),
    ("swarm_failover", &[ClaimKind::Aborted], UNCOMMITTED, 0),
    ("swarm_failover", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_failover", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_failover", &[ClaimKind::Lost], LOST_DISK, 0),
    ("swarm_failover", &[ClaimKind::Failed], SHORT_DELIVERY, 1),
    ("swarm_lost_responses", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_lost_responses", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_lost_responses", &[ClaimKind::Lost], LOST_DISK, 0),
    ("swarm_lost_responses", &[ClaimKind::Failed], SHORT_DELIVERY, 0),
    ("swarm_maintenance", &[ClaimKind::Lost], ACKS_0, 1),
    ("swarm_maintenance", &[ClaimKind::Blocked, ClaimKind::Duplicated], LOST_RESPONSES, 1),
    ("swarm_maintenance", &[ClaimKind::Failed], NO_RETRIES, 1),
    ("swarm_maintenance", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_maintenance", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_maintenance_transactions", &[ClaimKind::Blocked], LATE_FENCING, 2),
    ("swarm_maintenance_transactions", &[ClaimKind::Aborted], UNCOMMITTED, 0),
    ("swarm_maintenance_transactions", &[ClaimKind::Fenced], SAME_INSTANCE, 0),
    ("swarm_maintenance_transactions", &[ClaimKind::Lost], LOST_DISK, 0),
    ("swarm_settings", &[ClaimKind::Duplicated, ClaimKind::Reordered], LOST_RESPONSES, 0),
    ("swarm_settings", &[ClaimKind::Misordered], LOST_RESPONSES, 1),
    ("swarm_settings", &[ClaimKind::Lost], LOST_RESPONSES, 2),
    ("swarm_settings", &[ClaimKind::Failed], NO_RETRIES, 1),
    ("swarm_settings", &[ClaimKind::Reprocessed], SLOW_MEMBERS, 0),
    ("swarm_settings", &[ClaimKind::Skipped], SHORT_RETENTION, 1),
    ("tickets", &[ClaimKind::Lost], ACKS_1, 11),
    ("topic_churn", &[ClaimKind::Lost], LOST_DISK, 0),
    ("topic_churn", &[ClaimKind::Duplicated, ClaimKind::Reordered], EARLY_RETRIES, 0),
    ("topic_churn", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("transaction_offsets", &[ClaimKind::Blocked], ABRUPT_STOP, 0),
    (
        "transaction_timeout",
        &[ClaimKind::Blocked],
        &["fault.1.for=60s..90s", "producer.transaction.timeout.ms=600000"],
        0,
    ),
    ("twin_members", &[ClaimKind::Blocked], &["group.instances=[]"], 0),
    (
        "txn_coordinator_failover",
        &[ClaimKind::Blocked],
        &["fault.6.for=60s..90s", "producer.transaction.timeout.ms=600000"],
        0,
    ),
    ("unclean_election", &[ClaimKind::Lost], &["step.2.do=send p1 orders-0 9"], 0),
    ("unordered_retries", &[ClaimKind::Lost], ACKS_0, 0),
    ("zombie_consumer", &[ClaimKind::Reprocessed], APP_COMMITS_LAST, 0),
    ("zombie_consumer", &[ClaimKind::Skipped], APP_COMMITS_FIRST, 0),
    ("zombie_consumer", &[ClaimKind::Blocked], LATE_FENCING, 0),
    ("zombie_producer", &[ClaimKind::Blocked], LATE_FENCING, 9),
];

/// How many seeds to try if the listed seed no longer violates the claim.
const SEEDS: u64 = 40;

fn run(name: &str, cause: Cause, seed: u64) -> Report {
    let overrides: Vec<String> = cause.iter().map(|setting| (*setting).into()).collect();
    let file = PathBuf::from(FOLDER).join(format!("{name}.toml"));
    let scenario = Scenario::load(&file, &overrides).unwrap_or_else(|error| panic!("{error}"));
    execute(&Arc::new(scenario), seed)
}

fn is_violated(name: &str, kinds: &[ClaimKind], cause: Cause, seed: u64) -> bool {
    let report = run(name, cause, seed);
    let is_broken = |kind: &ClaimKind| {
        let claimed = format!("{} = ", kind.key());
        report.findings.iter().any(|it| it.is_of_claims() && it.claim().contains(&claimed))
    };
    kinds.iter().all(is_broken)
}

/// Checks one quarter of [`CLAIMS`]. Only the first quarter runs by default.
fn assert_claims_can_fail(part: usize) {
    for (name, kinds, cause, seed) in CLAIMS.iter().skip(part).step_by(4) {
        let found =
            [*seed].into_iter().chain(0..SEEDS).any(|it| is_violated(name, kinds, cause, it));
        assert!(found, "{name}: {kinds:?} not violated with {cause:?}");
    }
}

#[test]
fn claims_can_fail_part_1() {
    assert_claims_can_fail(0);
}

#[test]
#[ignore = "takes 30 s; run after changing scenarios or delivery reports"]
fn claims_can_fail_part_2() {
    assert_claims_can_fail(1);
}

#[test]
#[ignore = "takes 30 s; run after changing scenarios or delivery reports"]
fn claims_can_fail_part_3() {
    assert_claims_can_fail(2);
}

#[test]
#[ignore = "takes 30 s; run after changing scenarios or delivery reports"]
fn claims_can_fail_part_4() {
    assert_claims_can_fail(3);
}

#[test]
fn every_claim_has_settings_that_violate_it() {
    let files = std::fs::read_dir(FOLDER).expect("the scenarios directory exists");
    let files = files.filter_map(|file| Some(file.ok()?.path()));
    let mut claimed = BTreeSet::new();
    for file in files.filter(|file| file.extension().is_some_and(|ending| ending == "toml")) {
        let scenario = Scenario::load(&file, &[]).unwrap_or_else(|error| panic!("{error}"));
        let name = file.file_stem().map(|name| name.to_string_lossy().into_owned());
        let claims = scenario.claims.iter().map(|claim| (name.clone(), claim.kind.key()));
        claimed.extend(claims);
    }
    let known = CLAIMS.iter().flat_map(|(name, kinds, ..)| {
        kinds.iter().map(|kind| (Some((*name).to_owned()), kind.key()))
    });
    assert_eq!(claimed, known.collect());
}
