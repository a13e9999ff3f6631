//! Tests that each kind of failure gets its cause, and that the first fix prevents it.

use std::sync::Arc;

use super::{run, run_with};
use crate::print;
use crate::run::Verdict;

/// Runs a scenario that must violate `claim` for this cause, and hold with the first fix.
#[track_caller]
fn assert_fixed(lines: &str, claim: &str, cause: &str, detail: &str, fix: &str) {
    let report = run(lines);
    let text = print::report(&report, &[]);
    assert_eq!(report.failure(), Some((claim.into(), cause)), "{text}");
    assert!(report.cause().is_some_and(|it| it.contains(detail)), "{text}");
    assert!(text.contains("for a verified fix, run: sim explain s.toml --seed 1"), "{text}");
    assert_eq!(report.fixes()[0].set.join(" "), fix);
    for other in &report.fixes()[1..] {
        let text = format!("# A.\n{lines}");
        let scenario = super::Scenario::parse("s.toml", &text, &other.set).map(Arc::new);
        assert!(scenario.is_ok(), "{other:?}: {scenario:?}");
    }
    let fixed = run_with(lines, &report.fixes()[0].set);
    assert_eq!(fixed.verdict, Verdict::Held, "{}", print::report(&fixed, &[]));
}

#[test]
fn an_exit_without_a_flush_loses_the_buffer_and_a_shutdown_does_not() {
    let lines = r#"
producer.linger.ms = 3000
workload.every = "100ms"
phases.safety = "8s"
fault = [{ kind = "crash", target = "producer", every = "4500ms", for = "1s" }]
claims.unflushed = 0"#;
    assert_fixed(lines, "unflushed", "linger", "linger.ms=3000", "producer.linger.ms=0");
    let closed = run_with(lines, &run(lines).fixes()[1].set);
    let stops = (closed.count("fault.shutdown"), closed.count("fault.crash"));
    assert_eq!((closed.verdict, stops), (Verdict::Held, (1, 0)), "{:?}", closed.statements);
}

#[test]
fn aborted_records_are_reported_for_groups_and_other_consumers() {
    for reader in ["group = {}", ""] {
        let lines = format!(
            "{reader}\ntransactions.aborts = \"1/2\"\nphases.safety = \"5s\"\n\
             workload.every = \"50ms\"\nclaims.aborted = 0"
        );
        let fix = "consumer.isolation.level=read_committed";
        assert_fixed(&lines, "aborted", "read-uncommitted", "read_uncommitted", fix);
    }
}

#[test]
fn workers_process_the_records_of_a_key_out_of_order() {
    let lines = r#"
workload = { keys = 1, every = "40ms" }
group = { workers = 4, work = "1ms..60ms", position = "done" }
phases.safety = "5s"
claims = { misordered = 0, reordered = 0 }"#;
    assert_fixed(lines, "misordered", "concurrent-workers", "4 workers", "group.workers=1");
    assert_eq!(run(lines).findings.len(), 1, "the log is in order");
}

#[test]
fn an_unordered_application_processes_the_records_of_a_key_out_of_order() {
    let lines = r#"
topics = [{ name = "in" }, { name = "out" }]
workload = { producers = 0, consumers = 0 }
feed = [{ kind = "tickets", topic = "in", customers = 2, fails = "1/4", every = "40ms" }]
app = [{ kind = "tickets", input = "in", output = "out", ordered = false }]
phases.safety = "6s"
claims.misordered = 0"#;
    assert_fixed(lines, "misordered", "concurrent-workers", "ordered=", "app.0.ordered=true");
}

#[test]
fn added_partitions_move_keys_past_their_unread_records() {
    let lines = r#"
producer.metadata.max.age.ms = 500
consumer.metadata.max.age.ms = 500
workload = { consumers = 3, keys = 6, poll-records = 2, every = "50ms" }
group.work = "250ms"
step = [{ after = "6s", do = "grow orders to 3" }, { after = "5s" }]
claims.misordered = 0"#;
    let fix = "topics.0.partitions=3";
    assert_fixed(lines, "misordered", "partitions-added", "from 1 to 3", fix);
}

#[test]
fn records_that_an_application_sends_again_are_duplicates() {
    let lines = r#"
workload = { producers = 0, consumers = 0 }
feed = [{ kind = "messages", topic = "orders", repeat = "1/3", every = "50ms" }]
phases.safety = "3s"
claims.duplicated = 0"#;
    let text = "sent acknowledged records again";
    assert_fixed(lines, "duplicated", "application-resend", text, "feed.0.repeat=0/1");
}

#[test]
fn records_on_removed_brokers_are_lost() {
    let lines = r#"
cluster.brokers = 4
topics = [{ name = "orders", assignments = [[3, 4]] }]
workload.every = "100ms"
phases.liveness = "0s"
step = [{ after = "2s", do = ["crash [b3, b4]", "abandon [b3, b4]"] }, { after = "12s" }]
claims.lost = 0"#;
    let fix = "topics.0.assignments=[[3,4,1]]";
    assert_fixed(lines, "lost", "replicas-removed", "never came back", fix);
    assert!(run(lines).statements[0].mitigation.starts_with("move the replicas first"));
}

#[test]
fn the_budget_allows_the_loss_of_a_single_replica_if_a_claim_is_about_it() {
    let lines = r#"
cluster.brokers = 2
topics = [{ name = "orders", replication-factor = 1 }]
workload.every = "100ms"
phases.safety = "4s"
fault = [{ kind = "wipe", target = "leader", every = "2s", count = 1 }]"#;
    let fix = "topics.0.replication-factor=3 cluster.brokers=3 topic.min.insync.replicas=2";
    let claimed = format!("{lines}\nclaims.lost = 0");
    assert_fixed(&claimed, "lost", "single-replica", "lost its disk", fix);
    let blocked = run(lines);
    assert_eq!(blocked.verdict, Verdict::Undecided);
    assert!(blocked.why.ends_with("--set fault-budget.on=false"), "{}", blocked.why);
}

#[test]
fn the_lost_disk_of_the_only_replica_in_sync_is_named() {
    let lines = r#"
producer.acks = 1
topics = [{ name = "orders", assignments = [[1, 2]] }]
workload.every = "100ms"
fault-budget.on = false
step = [
  { after = "1s", do = "crash b2" },
  { after = "12s", do = ["wipe b1", "start [b1, b2]"] },
  { after = "1s", when = "isr(orders-0) == [b1, b2]", or = "go on" },
]
claims.lost = 0"#;
    let fix = "producer.acks=all topic.min.insync.replicas=2";
    assert_fixed(lines, "lost", "lost-disk", "b1 lost its disk", fix);
}

#[test]
fn a_fix_changes_a_setting_at_the_level_that_takes_effect() {
    for (setting, fix) in [
        ("broker.min.insync.replicas = 3", "broker.min.insync.replicas=2"),
        ("topic.min.insync.replicas = 3", "topics.0.config.min.insync.replicas=2"),
    ] {
        let lines = format!(
            r#"{setting}
workload.every = "200ms"
step = [{{ do = "crash leader(orders-0)" }}, {{ after = "20s", do = "start brokers" }}]
claims.blocked = "12s""#
        );
        assert_fixed(&lines, "blocked", "below-min-isr", "min.insync.replicas=3", fix);
    }
}

#[test]
fn the_retention_limit_that_deleted_unread_records_is_named() {
    for (limit, cause, fix) in [
        ("retention.bytes = 2000", "retention-bytes", "retention.bytes=-1"),
        ("retention.ms = 2000", "retention-ms", "retention.ms=604800000"),
    ] {
        let lines = format!(
            r#"
broker.log.retention.check.interval.ms = 1000
topic = {{ {limit}, segment.ms = 1000 }}
workload.every = "50ms"
group = {{}}
step = [{{ after = "5s", do = "pause k1" }}, {{ after = "8s", do = "resume k1" }}]
claims.skipped = 0"#
        );
        let text = limit.replace(' ', "");
        assert_fixed(&lines, "skipped", cause, &text, &format!("topics.0.config.{fix}"));
        assert!(!run(&lines).statements[0].mitigation.contains("member"), "there is one partition");
    }
}

#[test]
fn a_late_acknowledgment_does_not_hide_retention_by_time() {
    let lines = r#"
broker.log.retention.check.interval.ms = 1000
topic = { retention.ms = 4000, retention.bytes = 1000000, segment.ms = 1000 }
workload.every = "50ms"
group = {}
step = [
    { after = "5s", do = ["pause k1", "clog brokers -> p1"] },
    { after = "3s", do = "heal everything" },
    { after = "8s", do = "resume k1" },
]
claims.skipped = 0"#;
    assert_eq!(run(lines).failure(), Some(("skipped".into(), "retention-ms")));
}

#[test]
fn slow_processing_gets_a_sufficient_poll_interval() {
    let lines = r#"
consumer.max.poll.interval.ms = 3000
workload.every = "500ms"
group = { commit = "sync", work = "4s" }
phases.safety = "15s"
phases.liveness = "30s"
claims.reprocessed = 0"#;
    let fix = "consumer.max.poll.interval.ms=8000";
    assert_fixed(lines, "reprocessed", "max-poll-interval", "=3000", fix);
}

#[test]
fn a_poison_record_blocks_its_partition() {
    let lines = r#"
consumer = { session.timeout.ms = 6000, heartbeat.interval.ms = 1000 }
workload.every = "100ms"
group = { commit = "sync", poison = "1/10" }
phases = { safety = "5s", liveness = "25s" }
"#;
    let text = "always fails on orders-0 offset";
    let fix = "group.on-poison=dead-letter";
    let claimed = format!("{lines}claims = {{ blocked = \"20s\", skipped = 0 }}");
    assert_fixed(&claimed, "blocked", "poison-record", text, fix);
    assert_fixed(lines, "L0", "poison-record", text, fix);
    let skipping = run_with(&claimed, &["group.on-poison=skip".into()]);
    assert_eq!(skipping.failure(), Some(("skipped".into(), "poison-skipped")));
}

#[test]
fn a_violated_invariant_has_a_cause() {
    let report = run("step = [{ assert = \"down(b1)\" }]");
    assert_eq!(report.failure(), Some(("S1".into(), "assertion")));
    assert!(print::report(&report, &[]).contains("\ncause       the cluster was not"));
}

const COPY: &str = r#"
topics = [{ name = "in" }, { name = "out" }]
workload = { consumers = 0, every = "100ms" }
consumer.session.timeout.ms = 6000
"#;

#[test]
fn the_output_of_a_reprocessed_record_is_a_duplicate() {
    let lines = format!(
        r#"{COPY}app = [{{ kind = "copy", instances = 1, input = "in", output = "out" }}]
step = [
    {{ after = "5s", do = "hold late OffsetCommit request x1 -> brokers" }},
    {{ after = "1s", do = ["crash x1", "drop late", "start x1"] }},
    {{ after = "12s" }},
]
claims.duplicated = 0"#
    );
    let fix = "app.0.delivery=exactly-once";
    assert_fixed(&lines, "duplicated", "application-output", "the first is out-0", fix);
    let required = format!("{lines}\nrequire = ['reprocessed >= 1']");
    assert_eq!(run(&required).verdict, Verdict::Held);
    let for_topic = run(&format!("{required}\nclaims.topics.out.duplicated = 0"));
    assert_eq!(for_topic.verdict, Verdict::Violated);
}

#[test]
fn the_retries_of_an_application_duplicate_its_output() {
    let lines = format!(
        r#"{COPY}step = [
    {{ after = "5s", do = "hold late Produce response brokers -> x1" }},
    {{ after = "1s", do = ["drop late", "reset x1"] }},
    {{ after = "2s" }},
]
app = [{{ kind = "copy", instances = 1, input = "in", output = "out", enable.idempotence = false }}]
claims.topics.out.duplicated = 0"#
    );
    let fix = "app.0.enable.idempotence=true";
    assert_fixed(&lines, "duplicated", "no-idempotence", "the first is out-0", fix);
}

#[test]
fn equal_outputs_for_different_inputs_are_not_duplicates() {
    let report = run(r#"
topics = [{ name = "in" }, { name = "out" }]
workload = { producers = 0, consumers = 0 }
feed = [{ kind = "messages", topic = "in", repeat = "1/3", every = "100ms" }]
app = [{ kind = "copy", input = "in", output = "out" }]
phases.safety = "5s"
claims.topics.out.duplicated = 0"#);
    assert_eq!(report.verdict, Verdict::Held, "{}", print::report(&report, &[]));
}

#[test]
fn an_aimed_crash_interrupts_short_work_below_the_highest_offset() {
    let lines = r#"
aim = true
aim-early-commits = true
consumer.session.timeout.ms = 6000
group = { commit = "sync", workers = 4, work = "1ms..15ms", position = "highest" }
fault = [{ kind = "crash", target = "consumer", every = "4s..7s", for = "1s", count = 1 }]
phases.safety = "8s"
claims.skipped = 0"#;
    // The second crash interrupts records that were written before the group formed.
    for lines in [lines, &lines.replace("4s..7s", "1s..7s")] {
        assert_fixed(lines, "skipped", "commit-highest", "highest finished", "group.position=done");
    }
}
