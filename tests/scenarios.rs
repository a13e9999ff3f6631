//! Tests that every scenario holds, and runs the regression seeds. `scripts/nightly sweep` runs
//! many more seeds.

use std::path::Path;
use std::sync::Arc;

use seedlog_sim::Simulation;
use seedlog_sim::execute::execute;
use seedlog_sim::run::Verdict;
use seedlog_sim::scenario::Scenario;

/// Defines one test per scenario file, with conformance checks. The default seed is 0.
macro_rules! claims {
    ($($name:ident = $file:literal $(seed $seed:literal)?,)*) => {$(
        #[test]
        fn $name() {
            let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/", $file, ".toml");
            let seed = 0 $(+ $seed)?;
            Simulation::of(file).set("conformance=true").check(seed..seed + 1);
        }
    )*};
}

claims! {
    swarm_replicas = "swarm_replicas",
    swarm_quorum = "swarm_quorum",
    swarm_groups = "swarm_groups",
    swarm_mixed_groups = "swarm_mixed_groups",
    swarm_transactions = "swarm_transactions",
    swarm_applications = "swarm_applications",
    swarm_store = "swarm_store",
    swarm_expiry = "swarm_expiry",
    swarm_zombies = "swarm_zombies",
    swarm_clients = "swarm_clients",
    swarm_strays = "swarm_strays",
    swarm_sessions = "swarm_sessions",
    swarm_recovery = "swarm_recovery",
    swarm_maintenance = "swarm_maintenance",
    swarm_maintenance_transactions = "swarm_maintenance_transactions",
    swarm_clean_rebalances = "swarm_clean_rebalances",
    swarm_coordinator_crash = "swarm_coordinator_crash",
    swarm_failover = "swarm_failover",
    swarm_settings = "swarm_settings",
    swarm_lost_responses = "swarm_lost_responses",
    retention_limits = "retention_limits",
    operator_election = "operator_election",
    late_retry = "late_retry",
    expired_send = "expired_send",
    deletion_disabled = "deletion_disabled",
    minority_of_controllers = "minority_of_controllers",
    snapshot_catch_up = "snapshot_catch_up",
    lost_log = "lost_log",
    stale_read = "stale_read" seed 19,
    broker_failover = "broker_failover",
    broker_failover_rf2 = "broker_failover_rf2",
    controller_failover = "controller_failover",
    late_quorum = "late_quorum",
    power_loss = "power_loss",
    network_partition = "network_partition",
    asymmetric_partition = "asymmetric_partition",
    message_chaos = "message_chaos",
    broken_connections = "broken_connections",
    slow_disk = "slow_disk",
    disk_faults = "disk_faults",
    damaged_logs = "damaged_logs",
    clock_skew = "clock_skew",
    rolling_restart = "rolling_restart",
    reassignment = "reassignment",
    broker_replacement = "broker_replacement",
    follower_fetching = "follower_fetching",
    disk_capacity = "disk_capacity",
    quotas = "quotas",
    topic_churn = "topic_churn",
    compacted_then_deleted = "compacted_then_deleted",
    rot_after_shutdown = "rot_after_shutdown",
    last_leader = "last_leader",
    unordered_retries = "unordered_retries",
    large_batches = "large_batches",
    at_most_once = "at_most_once",
    unclean_election = "unclean_election",
    compression = "compression",
    retention = "retention",
    compaction = "compaction",
    deletions = "deletions",
    short_retention = "short_retention",
    atomic_visibility = "atomic_visibility",
    zombie_producer = "zombie_producer",
    transaction_timeout = "transaction_timeout",
    producer_epochs = "producer_epochs",
    last_epoch = "last_epoch",
    transaction_offsets = "transaction_offsets",
    txn_coordinator_failover = "txn_coordinator_failover",
    group_rebalance = "group_rebalance",
    static_members = "static_members",
    consumer_crash = "consumer_crash",
    old_leader_group = "old_leader_group",
    group_rebalance_848 = "group_rebalance_848",
    group_changes_protocol = "group_changes_protocol",
    group_coordinator_failover = "group_coordinator_failover",
    offset_reset = "offset_reset",
    grown_internal_topics = "grown_internal_topics",
    offset_retention = "offset_retention",
    reborn_topic = "reborn_topic",
    twin_members = "twin_members",
    late_sync = "late_sync",
    commit_first = "commit_first",
    at_least_once = "at_least_once",
    everything = "everything",
    swarm = "swarm",
    eos_pipeline = "eos_pipeline",
    old_leader_pipeline = "old_leader_pipeline",
    old_leader_changelog = "old_leader_changelog",
    unseen_leader_changelog = "unseen_leader_changelog",
    zombie_consumer = "zombie_consumer",
    ledger_double_spend = "ledger_double_spend",
    ledger_comes_back = "ledger_comes_back",
    ledger_transfers = "ledger_transfers",
    tickets = "tickets",
    retry_dead_letter = "retry_dead_letter",
}

/// Checks do not demand guarantees that the producer has turned off. With acks=1 a failover may
/// reuse offsets, and without idempotence records may be reordered.
#[test]
fn weaker_producer_settings_cause_no_false_violation() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/swarm.toml");
    for (setting, seeds) in [("producer.acks=1", [3, 5, 12]), ("producer.retries=0", [1, 8, 10])] {
        let anything = ["duplicated", "reordered"].map(|kind| format!("claims.{kind}=1000000"));
        let settings = [&anything[..], &[setting.to_owned()]].concat();
        let scenario = Scenario::load(Path::new(file), &settings);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        for seed in seeds {
            let report = execute(&scenario, seed);
            assert_eq!(report.verdict, Verdict::Held, "{setting} {seed}: {}", report.why);
        }
    }
}

/// A delayed fetch rewinds a follower whose partition is idle, and a consumer's size limit leaves
/// partitions behind.
#[test]
fn regression_seeds_of_fetch_sessions_hold() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/swarm_sessions.toml");
    [12, 317, 380].into_iter().for_each(|seed| seedlog_sim::check(file, seed..seed + 1));
}

/// With two slots, sessions are also denied and evicted.
#[test]
fn fetch_sessions_break_no_guarantee() {
    for (name, slots) in [("swarm_replicas", 1000), ("swarm", 1000), ("topic_churn", 2)] {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let slots = format!("broker.max.incremental.fetch.session.cache.slots={slots}");
        let settings = [slots, "conformance=false".to_owned()];
        let scenario = Scenario::load(Path::new(&file), &settings);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        for seed in 0..6 {
            let report = execute(&scenario, seed);
            assert_eq!(report.verdict, Verdict::Held, "{name} {seed}: {}", report.why);
        }
    }
}

/// `min.insync.replicas` changes while a partition has no leader, or the change is still pending
/// when the last phase begins.
#[test]
fn changing_min_isr_leaves_every_partition_with_a_leader() {
    for (name, seed) in [("ledger_transfers", 5064), ("ledger_double_spend", 5058), ("swarm", 5028)]
    {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// A member's owned partitions change just as it discovers a new coordinator. It must still send
/// the heartbeat that reports the change.
#[test]
fn a_pending_heartbeat_goes_to_the_new_coordinator() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/everything.toml");
    seedlog_sim::check(file, 7092..7093);
}

/// When faults exceed what the cluster can survive, a log may restart empty and a coordinator may
/// lose its decisions. Checks must allow both.
#[test]
fn unavoidable_data_loss_is_not_a_violation() {
    for (name, seed) in [("swarm", 7060), ("everything", 7017), ("everything", 7037)] {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// The only eligible leader of a partition restarts and so loses its eligibility to the last known
/// leader (KIP-966). That broker must also be healed.
#[test]
fn the_last_known_leader_is_healed_when_faults_end() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/everything.toml");
    seedlog_sim::check(file, 2279..2280);
}

/// The other replicas leave the ISR just after the set of servers to heal was chosen without their
/// leader.
#[test]
fn the_last_eligible_leader_is_healed() {
    seedlog_sim::check(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/stale_read.toml"), 5..6);
}

/// Regression seeds: each exposed a different bug in the core or in a checker. Adding faults to a
/// swarm changes its runs, so `tests/swarms/` keeps the versions that these seeds need.
#[test]
fn regression_seeds_of_frozen_swarms_hold() {
    for (name, seed) in [
        // An unclean election truncates a compacted `__consumer_offsets` log.
        ("groups", 106),
        // A new leader has missed a deletion; all replicas of a transaction decision are lost.
        ("transactions", 10425),
        ("transactions", 10427),
        // A compressed batch is corrupted on disk.
        ("replicas", 10401),
        // A queued request runs in the step of another request or a timer; a log arrives while it
        // waits.
        ("quorum", 11083),
        ("quorum", 10321),
        ("mixed_groups", 11125),
        ("quorum", 11160),
        // A log starts inside a batch; a power loss restores a batch in which an epoch began.
        ("replicas", 238),
        ("replicas", 836),
        // An unclean leader has different records at offsets that another replica has deleted.
        ("replicas", 600_026),
        // A static member restarts between revoking a partition and rejoining.
        ("store", 95),
        ("applications", 94),
        // The last commit before a member rejoins times out.
        ("clients", 20127),
        // A request has one partition that is in its transaction and one that is rejected.
        ("clients", 8),
        // A log starts inside a batch that is not yet stable.
        ("transactions", 20284),
        // A follower's log ends at the leader's log start, in an epoch that the leader has deleted.
        ("transactions", 2184),
        ("groups", 100_284),
        // A ready batch does not fit in a request together with lingering batches.
        ("clients", 20495),
        // A KIP-848 member cannot resolve the topic name of an assigned partition.
        ("clients", 200_017),
        // An application is fenced in a step in which it has updated its counters.
        ("store", 200_545),
        // A transaction's offsets arrive after the marker that fenced it.
        ("store", 201_152),
        // Several rebalances of a group are committed at once.
        ("mixed_groups", 200_174),
        // A coordinator is replaced before it has reported a commit.
        ("store", 200_500),
        // A consumer's position is reset before its commit; a new owner has not read anything yet.
        ("clients", 101_108),
        ("clients", 200_852),
        // A log loses batches below its start offset; a lost epoch is assigned again.
        ("groups", 100_250),
        ("transactions", 101_535),
        // The first batch of an unclean leader overlaps what a follower had kept.
        ("replicas", 400_178),
        // A member is reset to deleted offsets; a static member misses a generation.
        ("clients", 101_533),
        ("store", 201_649),
        // A leader has expired a producer's state.
        ("transactions", 7076),
    ] {
        let file = |folder| format!("{}/{folder}/swarm_{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let kept = file("tests/swarms");
        let file = if Path::new(&kept).exists() { kept } else { file("scenarios") };
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// Regression seeds for the current scenarios in `scenarios/`.
#[test]
#[ignore = "takes a minute; runs nightly"]
fn regression_seeds_of_current_swarms_hold() {
    for (name, seed) in [
        // The first batch of a session is split.
        ("swarm_clients", 500_137),
        // The transaction log loses the record that added a partition.
        ("swarm_transactions", 510_023),
        // A group is deleted and recreated with the same members.
        ("swarm_applications", 510_259),
        ("swarm_store", 501_457),
        // An unclean election loses the offsets of a ledger.
        ("swarm_applications", 610_240),
        // A power loss undoes a truncation below the checkpointed high watermark.
        ("swarm_mixed_groups", 610_001),
        // A power loss restores deleted batches that have compaction gaps.
        ("swarm_replicas", 600_458),
        // The high watermark rises in the step that checkpoints it, and is truncated to the
        // checkpoint.
        ("swarm_replicas", 810_373),
        // A topic is deleted while its broker shuts down.
        ("swarm", 510_834),
        // A member tries to confirm its partitions while its group rebalances.
        ("swarm_store", 810_983),
        // A failed batch is queued ahead of an older one, which must still expire.
        ("swarm_quorum", 801_403),
        // A broker becomes leader while a request to a transaction coordinator is pending.
        ("swarm_strays", 801_161),
        // The response that carries a new assignment goes to a late heartbeat.
        ("swarm_applications", 910_023),
        // An unclean leader removes its log after its election, or is fenced in the same batch.
        ("swarm_replicas", 910_273),
        ("swarm_replicas", 901_229),
        // The servers chosen for healing lack a replica that a partition needs.
        ("swarm_zombies", 910_262),
        ("swarm", 1_021_962),
        // A topic is deleted, and a coordinator's epoch ends, in one step.
        ("swarm_strays", 1_010_340),
        // A log ends in a compaction gap, or before its producer state snapshot.
        ("swarm_replicas", 1_012_078),
        ("swarm_replicas", 1_011_226),
        // A power loss discards a batch and restores an older one.
        ("swarm_store", 1_012_243),
        // Replicas of a group's log that has lost records are compacted differently.
        ("swarm_mixed_groups", 1_121_302),
        // A power loss restores a torn metadata batch below the snapshot.
        ("swarm_quorum", 1_111_453),
        // A partition that was added during the run has no eligible leader left.
        ("swarm_expiry", 1_112_500),
        // The transaction log loses an epoch, and a second session is assigned the same epoch.
        ("swarm_expiry", 1_200_185),
        // A group's leader assigns one generation twice, before and after its topic has grown.
        ("swarm_expiry", 1_200_376),
        ("swarm_strays", 1_200_925),
        // All producers wait for a partition that needs a manual leader election.
        ("swarm_expiry", 1_300_043),
        // A request is duplicated, and the producer receives only the rejection of one copy.
        ("swarm", 1_601_162),
        // A replaced coordinator gives a member its old assignment.
        ("swarm_mixed_groups", 1_603_292),
        // A commit arrives after its static member was removed, left and rejoined.
        ("swarm_store", 1_508_536),
        // Forty admin client calls wait for a coordinator, each with its own backoff.
        ("swarm_quorum", 1_801_204),
        // A log starts in a compaction gap, and its high watermark falls back to that offset.
        ("swarm_replicas", 1_701_715),
        // A power loss restores a batch that spans the log start offset, and it is compacted.
        ("swarm_replicas", 9_001_004),
        // A crash restores an aborted batch that all replicas had deleted, and it is compacted.
        ("swarm_transactions", 9_013_794),
        // A late request from a dead incarnation replaces the live incarnation's registration.
        ("swarm_quorum", 9_514_320),
        // A replaced leader lacks an older record that its successor has committed.
        ("swarm_applications", 9_016_481),
        // A member seeks past the epoch that it last read from, and commits that offset.
        ("swarm_clients", 9_516_246),
        // Late heartbeats make a member leave and rejoin, and it commits with its old epoch.
        ("swarm_applications", 10_008_607),
        // A reassignment removes one of two replicas, and the disk of the other fails.
        ("swarm_replicas", 1_802_290),
        // A leader without state for a producer is removed before its appends are committed.
        ("swarm", 1_802_936),
        ("swarm_replicas", 1_803_555),
        // A rejected batch expires, and the network delivers a duplicate that is appended.
        ("swarm_replicas", 1_714_374),
        ("swarm_replicas", 1_815_228),
        // An unclean election truncates a log into a compaction gap, and that replica becomes
        // leader.
        ("swarm_replicas", 1_818_163),
        // A flush completes after its batches were truncated and replicated again.
        ("swarm_replicas", 1_840_785),
        // A power loss undoes a log reset and restores a batch that spans the new start offset.
        ("swarm_replicas", 1_830_619),
        // A leader receives a rejection after a duplicate of its request was accepted and it was
        // replaced.
        ("swarm_replicas", 1_748_418),
        // Records are deleted, and their producer state snapshot is lost in a crash.
        ("swarm_replicas", 2_007_879),
        // A replaced leader commits before it receives a raised `min.insync.replicas`.
        ("swarm_replicas", 2_008_361),
        // A truncation above the high watermark ends in a gap, and that replica becomes leader.
        ("swarm_replicas", 2_010_076),
        // The commit that claims a partition is also the first commit of processed records.
        ("swarm_store", 4_003_917),
        // A lagging broker sends a producer metadata that lacks the partition of its pending batch.
        ("swarm_expiry", 7_008_430),
        // A paused leader receives a late rejection of an ISR expansion, but an older duplicate was
        // accepted.
        ("swarm_replicas", 1_722_971),
        // Late offsets from a pre-KIP-890 producer join its next transaction.
        ("swarm_applications", 16_005_127),
        // A member revokes partitions twice in one epoch, and its late commit arrives when they
        // have a new owner.
        ("swarm_clients", 27_501_330),
        // A follower has compacted away a duplicate record that its leader still serves.
        ("swarm_replicas", 30_002_120),
        // The conformance checks confused two actions within one step.
        ("swarm_replicas", 1_503_373),
        ("swarm_strays", 910_625),
        ("swarm_strays", 1_021_488),
        ("swarm_applications", 1_011_538),
        ("swarm_mixed_groups", 910_048),
        ("swarm_quorum", 911_015),
    ] {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

#[test]
fn regression_seeds_of_conformance_checks_hold() {
    for (file, seeds) in [
        // With these seeds, the crash loses the checkpointed log start offset.
        ("tests/directed/undone_deletion.toml", &[1, 4, 7][..]),
        // A transaction commits offsets with generation -2 for a KIP-848 group.
        ("scenarios/swarm_strays.toml", &[14_501_562]),
        // A paused application resumes from another instance's commit, and recommits it to claim
        // the partition.
        ("scenarios/swarm_store.toml", &[20_000_334]),
        // The same case as seed 25004181 of `swarm_expiry`.
        ("tests/directed/refused_after_waiting.toml", &[1, 2]),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        let scenario = Scenario::load(&path, &["conformance=true".to_owned()]);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        for &seed in seeds {
            let report = execute(&scenario, seed);
            assert_eq!(report.verdict, Verdict::Held, "{file} {seed}: {}", report.why);
        }
    }
}

fn assert_holds(file: &str, overrides: &[&str], seed: u64) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
    let scenario = Scenario::load(&path, &overrides).unwrap_or_else(|error| panic!("{error}"));
    let report = execute(&Arc::new(scenario), seed);
    assert_eq!(report.verdict, Verdict::Held, "{file} {seed}: {:?}", report.findings.first());
}

/// The consumer's metadata lacks the only reachable broker, and connections to the others time out.
#[test]
fn a_client_returns_to_its_bootstrap_servers_if_no_known_broker_is_reachable() {
    assert_holds("scenarios/swarm_recovery.toml", &["aim=true"], 175_642_616_889_916);
}

/// The only in-sync replica of a coordinator's partition loses its disk, so no broker may lead it.
#[test]
fn an_operator_elects_a_leader_for_an_internal_topic_that_has_no_candidate() {
    assert_holds("scenarios/swarm_recovery.toml", &[], 247_298_772_696_751);
    assert_holds("tests/directed/wiped_transaction_coordinator.toml", &[], 1);
}

#[test]
fn a_static_member_that_is_shut_down_three_times_in_a_row_violates_no_claim() {
    assert_holds("scenarios/swarm_clean_rebalances.toml", &["aim=true"], 87_313_490_114_445);
}

#[test]
fn a_static_member_repeats_no_record_if_a_new_coordinator_skips_a_generation() {
    assert_holds("scenarios/swarm_maintenance.toml", &["aim=true"], 87_313_490_114_536);
}

#[test]
fn the_reference_model_lets_a_static_member_keep_its_partitions_after_an_early_gap() {
    let overrides = [
        "conformance=true",
        "group.static=true",
        "consumer.partition.assignment.strategy=cooperative-sticky",
        "consumer.group.protocol=classic",
    ];
    assert_holds("scenarios/swarm_groups.toml", &overrides, 7003);
}

/// The leader stays paused. It accepts connections, and is the only broker that the producer uses.
#[test]
fn a_client_gets_metadata_elsewhere_if_its_broker_hangs() {
    let file = crate::shrink::folder("hung").join("s.toml");
    let text = "# Sends resume.\ntopic.min.insync.replicas = 2\n\
                fault = [{ kind = 'pause', target = 'leader', for = '1s..5s' }]";
    std::fs::write(&file, text).unwrap();
    Simulation::of(file).check(23..24);
}
