//! Every scenario's claim holds, over several seeds.

use std::path::Path;
use std::sync::Arc;

use seedlog_sim::command::execute;
use seedlog_sim::run::Verdict;
use seedlog_sim::scenario::Scenario;

/// One test per scenario file: `name = "file" seeds`.
macro_rules! claims {
    ($($name:ident = $file:literal over $seeds:expr,)*) => {$(
        #[test]
        fn $name() {
            let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/", $file, ".toml");
            seedlog_sim::check(file, $seeds);
        }
    )*};
}

claims! {
    replicas_keep_to_the_protocol = "swarm_replicas" over 0..8,
    the_quorum_keeps_to_the_protocol = "swarm_quorum" over 0..8,
    groups_come_to_rest = "swarm_groups" over 0..8,
    groups_of_old_and_new_members_come_to_rest = "swarm_mixed_groups" over 0..8,
    transactions_survive_small_settings = "swarm_transactions" over 0..8,
    a_changelog_survives_leaders_that_come_back = "swarm_applications" over 0..8,
    a_store_that_stalls_has_each_effect_once = "swarm_store" over 0..8,
    what_expires_under_a_transaction_breaks_no_rule = "swarm_expiry" over 0..8,
    who_has_lost_their_place_changes_nothing = "swarm_zombies" over 0..8,
    clients_with_whims_keep_to_the_protocol = "swarm_clients" over 0..8,
    stray_clients_get_the_protocols_answers = "swarm_strays" over 0..8,
    a_coordinator_loads_nothing_that_was_truncated = "stale_read" over 19..24,
    what_is_acknowledged_survives_broker_failover = "broker_failover" over 0..3,
    two_replicas_survive_broker_failover = "broker_failover_rf2" over 0..3,
    metadata_survives_controller_failover = "controller_failover" over 0..4,
    decisions_survive_controllers_that_come_back_late = "late_quorum" over 0..3,
    what_is_acknowledged_survives_power_loss = "power_loss" over 0..4,
    a_partitioned_network_loses_nothing = "network_partition" over 0..4,
    an_asymmetric_partition_loses_nothing = "asymmetric_partition" over 0..4,
    chaos_on_the_wire_loses_nothing = "message_chaos" over 0..4,
    broken_connections_lose_nothing = "broken_connections" over 0..4,
    slow_disks_lose_nothing = "slow_disk" over 0..4,
    failing_disks_lose_nothing = "disk_faults" over 0..4,
    skewed_clocks_lose_nothing = "clock_skew" over 0..4,
    a_rolling_restart_loses_nothing = "rolling_restart" over 0..4,
    partitions_move_without_loss = "reassignment" over 0..4,
    topics_come_and_go = "topic_churn" over 0..4,
    a_change_of_policy_cuts_no_compacted_log = "compacted_then_deleted" over 0..3,
    what_rots_after_a_shutdown_is_not_cut_off = "rot_after_shutdown" over 0..3,
    only_the_last_leader_is_taken_back = "last_leader" over 0..3,
    without_idempotence_retries_are_overtaken = "unordered_retries" over 0..3,
    batches_that_are_too_large_are_sent_in_parts = "large_batches" over 0..3,
    at_most_once_never_reorders = "at_most_once" over 0..4,
    an_unclean_election_loses_and_all_agree_again = "unclean_election" over 0..4,
    compression_changes_no_record = "compression" over 0..6,
    who_was_away_too_long_begins_again = "retention" over 0..4,
    compaction_keeps_the_newest_of_every_key = "compaction" over 0..4,
    what_was_deleted_is_missed_by_nobody = "deletions" over 0..4,
    records_that_are_soon_deleted_are_not_lost = "short_retention" over 0..3,
    committed_transactions_are_read_whole_and_aborted_ones_never = "atomic_visibility" over 0..4,
    a_zombie_producer_is_fenced = "zombie_producer" over 0..4,
    a_transaction_out_of_time_is_aborted = "transaction_timeout" over 0..4,
    a_producer_whose_epochs_run_out_goes_on = "producer_epochs" over 0..4,
    a_producer_at_its_last_epoch_goes_on = "last_epoch" over 0..2,
    offsets_hold_as_their_transaction_ends = "transaction_offsets" over 0..2,
    transactions_survive_their_coordinators = "txn_coordinator_failover" over 0..3,
    classic_groups_rebalance = "group_rebalance" over 0..3,
    static_members_find_their_places_kept = "static_members" over 0..3,
    who_crashes_with_default_timeouts_leaves_nothing_unread = "consumer_crash" over 0..4,
    a_group_heeds_no_leader_that_was_replaced = "old_leader_group" over 0..3,
    groups_of_the_new_protocol_rebalance = "group_rebalance_848" over 0..3,
    a_group_changes_its_protocol_with_members_in_it = "group_changes_protocol" over 0..3,
    groups_survive_their_coordinators = "group_coordinator_failover" over 0..3,
    members_begin_where_their_reset_policy_says = "offset_reset" over 0..3,
    groups_and_transactions_outlast_the_growth_of_their_topics = "grown_internal_topics" over 0..3,
    offsets_are_kept_for_as_long_as_retention_has_it = "offset_retention" over 0..3,
    a_topic_that_was_made_again_is_read_from_its_beginning = "reborn_topic" over 0..3,
    of_two_under_one_name_the_older_is_fenced = "twin_members" over 0..3,
    a_late_sync_gets_no_part_of_another_generation = "late_sync" over 0..3,
    what_is_committed_first_is_never_done_twice = "commit_first" over 0..4,
    what_is_done_at_least_once_is_never_left_out = "at_least_once" over 0..5,
    any_mix_of_faults_and_workloads_is_survived = "everything" over 0..8,
    any_mix_of_faults_is_survived = "swarm" over 0..8,
    a_pipeline_delivers_exactly_once = "eos_pipeline" over 0..3,
    a_pipeline_heeds_no_leader_that_was_replaced = "old_leader_pipeline" over 0..3,
    state_is_whole_although_a_replaced_leader_answers = "old_leader_changelog" over 0..3,
    state_is_whole_although_an_unseen_leader_answers = "unseen_leader_changelog" over 0..3,
    a_zombie_pipeline_delivers_nothing_twice = "zombie_consumer" over 0..2,
    no_money_is_spent_twice = "ledger_double_spend" over 0..3,
    who_comes_back_to_a_new_group_is_no_zombie = "ledger_comes_back" over 0..3,
    transfers_make_and_lose_no_money = "ledger_transfers" over 0..3,
    a_hundred_tickets_a_second_stay_in_order = "tickets" over 0..2,
    what_fails_is_retried_and_then_a_dead_letter = "retry_dead_letter" over 0..3,
}

/// What a producer does not ask for is not missed: offsets that a failover gives anew with acks=1,
/// and the order of records where idempotence is off.
#[test]
fn a_producer_that_asks_for_less_raises_no_alarm() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/swarm.toml");
    for (setting, seeds) in [("producer.acks=1", [3, 5, 12]), ("producer.retries=0", [1, 8, 10])] {
        let anything = ["doubled", "reordered"].map(|harm| format!("claims.{harm}=1000000"));
        let settings = [&anything[..], &[setting.to_owned()]].concat();
        let scenario = Scenario::load(Path::new(file), &settings);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        for seed in seeds {
            let report = execute(&scenario, seed);
            assert_eq!(report.verdict, Verdict::Held, "{setting} {seed}: {}", report.why);
        }
    }
}

/// min.insync.replicas changes while a partition has no leader, or is asked for and not yet known
/// when the last phase begins.
#[test]
fn an_operator_who_changes_the_minimum_leaves_every_partition_a_leader() {
    for (name, seed) in [("ledger_transfers", 5064), ("ledger_double_spend", 5058), ("swarm", 5028)]
    {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// What a member holds has changed, and at the same time it finds another coordinator: the
/// heartbeat that tells of it is still due.
#[test]
fn news_for_a_coordinator_that_was_replaced_go_to_the_next() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/everything.toml");
    seedlog_sim::check(file, 7092..7093);
}

/// Where faults go beyond what can be survived, a log may begin anew, and a coordinator may have
/// forgotten what it decided. Nothing more is asked of them.
#[test]
fn what_nobody_could_keep_is_not_asked_for() {
    for (name, seed) in [("swarm", 7060), ("everything", 7017), ("everything", 7037)] {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// The only broker that may lead a partition comes back, and by that loses its place to the last
/// known leader (KIP-966): that one has to be healed, too.
#[test]
fn the_last_known_leader_is_not_left_out_when_faults_end() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/everything.toml");
    seedlog_sim::check(file, 2279..2280);
}

/// The other replicas leave the ISR just after the core was chosen without their leader.
#[test]
fn the_last_broker_that_may_lead_is_healed() {
    seedlog_sim::check(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/stale_read.toml"), 5..6);
}

/// Runs that were red, each by a fault of its own in the core or in a checker. A swarm that gets
/// new faults gives other runs, so `tests/swarms/` keeps those as they were.
#[test]
fn what_the_small_swarms_have_found_stays_mended() {
    for (name, seed) in [
        // An unclean election cuts a compacted log of groups short.
        ("groups", 106),
        // A new leader has not heard of a deletion; a decision is lost with all its copies.
        ("transactions", 10425),
        ("transactions", 10427),
        // A compressed batch rots.
        ("replicas", 10401),
        // A request's turn comes in the step of another, or of a timer; a log comes while it waits.
        ("quorum", 11083),
        ("quorum", 10321),
        ("mixed_groups", 11125),
        ("quorum", 11160),
        // A log begins within a batch; a power loss brings one back in which an epoch had begun.
        ("replicas", 238),
        ("replicas", 836),
        // An unclean leader has other records where another replica has deleted them.
        ("replicas", 600_026),
        // A static member restarts between giving a partition up and joining again.
        ("store", 95),
        ("applications", 94),
        // The last commit before a member joins again runs out of time.
        ("clients", 20127),
        // A request has a partition that is in its transaction, and one that is refused.
        ("clients", 8),
        // A log begins within a batch that is not stable.
        ("transactions", 20284),
        // A follower's log ends where its leader's begins, in an epoch that the leader has deleted.
        ("transactions", 2184),
        ("groups", 100_284),
        // A ready batch does not fit into a request beside those that linger.
        ("clients", 20495),
        // A member of KIP-848 cannot name the topic of a partition that it was given.
        ("clients", 200_017),
        // An application is fenced in a step in which it has counted.
        ("store", 200_545),
        // A transaction's offsets come behind the marker that has fenced it.
        ("store", 201_152),
        // Several rounds of a group are committed at once.
        ("mixed_groups", 200_174),
        // A coordinator is replaced before it has reported a commit.
        ("store", 200_500),
        // A consumer's position is reset before its commit; a new owner has yet to read.
        ("clients", 101_108),
        ("clients", 200_852),
        // A log loses batches below its start; a lost epoch is given out again.
        ("groups", 100_250),
        ("transactions", 101_535),
        // The first batch of an unclean leader overlaps what a follower had kept.
        ("replicas", 400_178),
        // A member is reset to deleted offsets; a static one misses a generation.
        ("clients", 101_533),
        ("store", 201_649),
        // A leader has let a producer expire.
        ("transactions", 7076),
    ] {
        let file = |folder| format!("{}/{folder}/swarm_{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let kept = file("tests/swarms");
        let file = if Path::new(&kept).exists() { kept } else { file("scenarios") };
        seedlog_sim::check(file.as_str(), seed..seed + 1);
    }
}

/// The same for the swarms as they are today.
#[test]
fn what_the_present_swarms_have_found_stays_mended() {
    for (name, seed) in [
        // The first batch of a session is split.
        ("swarm_clients", 500_137),
        // The log of transactions loses that a partition was added.
        ("swarm_transactions", 510_023),
        // A group is deleted, and begins anew with the same members.
        ("swarm_applications", 510_259),
        ("swarm_store", 501_457),
        // An unclean election loses the offsets of a ledger.
        ("swarm_applications", 610_240),
        // A power loss undoes a truncation below the saved high watermark.
        ("swarm_mixed_groups", 610_001),
        // A power loss brings back deleted batches with the gaps of a compaction.
        ("swarm_replicas", 600_458),
        // A high watermark rises in the step that saves it, and is truncated to what was saved.
        ("swarm_replicas", 810_373),
        // A topic is deleted while its broker shuts down.
        ("swarm", 510_834),
        // A member wants its partitions confirmed while its group rebalances.
        ("swarm_store", 810_983),
        // A failed batch goes ahead of an older one, which has to expire behind it.
        ("swarm_quorum", 801_403),
        // A broker begins to lead while a transaction's coordinator is asked.
        ("swarm_strays", 801_161),
        // A late heartbeat gets the answer that tells a new assignment.
        ("swarm_applications", 910_023),
        // An unclean leader removes its log after its election, or is fenced in the same batch.
        ("swarm_replicas", 910_273),
        ("swarm_replicas", 901_229),
        // The healthy core lacks what a partition needs.
        ("swarm_zombies", 910_262),
        ("swarm", 1_021_962),
        // A topic is deleted, and a coordinator's epoch ends, in one step.
        ("swarm_strays", 1_010_340),
        // A log ends in the gap of a compaction, or before its snapshot of producers.
        ("swarm_replicas", 1_012_078),
        ("swarm_replicas", 1_011_226),
        // A power loss takes a batch, and brings an older one back.
        ("swarm_store", 1_012_243),
        // Replicas of a group's log that has lost records are compacted differently.
        ("swarm_mixed_groups", 1_121_302),
        // A power loss brings back a torn batch of metadata, below the snapshot.
        ("swarm_quorum", 1_111_453),
        // A partition that was added during the run has nobody left to lead it.
        ("swarm_expiry", 1_112_500),
        // The log of transactions loses an epoch, and a second session gets it.
        ("swarm_expiry", 1_200_185),
        // A group's leader assigns one generation twice, before and after its topic has grown.
        ("swarm_expiry", 1_200_376),
        ("swarm_strays", 1_200_925),
        // All producers wait for a partition that only an operator can give a leader.
        ("swarm_expiry", 1_300_043),
        // A request comes twice, and its producer hears only of the copy that is refused.
        ("swarm", 1_601_162),
        // A replaced coordinator gives a member its old assignment.
        ("swarm_mixed_groups", 1_603_292),
        // A commit is late, and its static member has been removed, has left and has come back.
        ("swarm_store", 1_508_536),
        // Forty calls of an admin client wait for a coordinator, each with its own back-off.
        ("swarm_quorum", 1_801_204),
        // A log starts in the gap of a compaction, and its high watermark falls to there.
        ("swarm_replicas", 1_701_715),
        // A power loss brings back a batch that reaches over the log start, and it is compacted.
        ("swarm_replicas", 9_001_004),
        // A crash brings back an aborted batch that all had deleted, and it is compacted.
        ("swarm_transactions", 9_013_794),
        // A dead incarnation's late request takes the registration of the living one.
        ("swarm_quorum", 9_514_320),
        // A replaced leader lacks an older record that its successor has committed.
        ("swarm_applications", 9_016_481),
        // A member seeks beyond the epoch that it has last read in, and commits there.
        ("swarm_clients", 9_516_246),
        // Late heartbeats make a member leave and join, and it commits in the epoch that it had.
        ("swarm_applications", 10_008_607),
        // A reassignment removes one of the two copies, and the other one's disk fails.
        ("swarm_replicas", 1_802_290),
        // A leader that does not know a producer is removed before what it took is committed.
        ("swarm", 1_802_936),
        ("swarm_replicas", 1_803_555),
        // A refused batch expires, and the network delivers a copy of it that is appended.
        ("swarm_replicas", 1_714_374),
        ("swarm_replicas", 1_815_228),
        // An unclean election truncates a log into the gap of a compaction, and that log leads.
        ("swarm_replicas", 1_818_163),
        // A flush ends after its batches were truncated and copied again.
        ("swarm_replicas", 1_840_785),
        // A power loss undoes a reset, and brings back a batch that reaches over the new start.
        ("swarm_replicas", 1_830_619),
        // A leader hears of a refusal after a copy of its request was accepted and it was replaced.
        ("swarm_replicas", 1_748_418),
        // Records are deleted, and the snapshot of their producers is lost with the process.
        ("swarm_replicas", 2_007_879),
        // A replaced leader commits before it hears of a raised minimum.
        ("swarm_replicas", 2_008_361),
        // A truncation above the high watermark ends in a gap, and that log leads.
        ("swarm_replicas", 2_010_076),
        // The commit for a claim is also the first of the records that are done.
        ("swarm_store", 4_003_917),
        // A broker that lags tells a producer of a topic without the partition that has its batch.
        ("swarm_expiry", 7_008_430),
        // A paused leader hears late that a join was refused, and an older copy has got through.
        ("swarm_replicas", 1_722_971),
        // Offsets of a producer from before KIP-890 come late, and join its next transaction.
        ("swarm_applications", 16_005_127),
        // A member gives partitions up twice in one epoch, and its late commit meets their owner.
        ("swarm_clients", 27_501_330),
        // A follower has compacted away the second copy of a record, which its leader still serves.
        ("swarm_replicas", 30_002_120),
        // The rules of conduct have taken one thing of a step for another.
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
fn what_the_rules_of_conduct_have_objected_to_stays_mended() {
    for (file, seeds) in [
        // With these seeds the crash takes the saved log start.
        ("tests/directed/undone_deletion.toml", &[1, 4, 7][..]),
        // A transaction commits offsets with generation -2 for a group of KIP-848.
        ("scenarios/swarm_strays.toml", &[14_501_562]),
        // A paused application goes on from another's commit, and commits that again for a claim.
        ("scenarios/swarm_store.toml", &[20_000_334]),
        // As seed 25004181 of `swarm_expiry`.
        ("tests/directed/refused_after_waiting.toml", &[1, 2]),
    ] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
        let scenario = Scenario::load(&path, &["conduct=true".to_owned()]);
        let scenario = Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")));
        for &seed in seeds {
            let report = execute(&scenario, seed);
            assert_eq!(report.verdict, Verdict::Held, "{file} {seed}: {}", report.why);
        }
    }
}
