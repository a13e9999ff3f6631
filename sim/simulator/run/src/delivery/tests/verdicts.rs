//! Tests runs that must hold, and claims that cannot be judged.

use seedlog_cluster::scenario::claims::ClaimKind;

use super::{describe, run, run_with};
use crate::print;
use crate::run::Verdict;

#[test]
fn a_claim_that_cannot_be_judged_makes_the_run_undecided() {
    let down = r#"step = [{ after = "1s", do = "crash brokers" }]"#;
    for (lines, text) in [
        ("workload.consumers = 0\nclaims.skipped = 0", "has no consumer"),
        ("workload.automatic = false\nclaims.lost = 0", "no send succeeded"),
        ("workload.automatic = false\nclaims.blocked = \"5s\"", "nothing was sent"),
        ("workload.keys = 0\nclaims.misordered = 0", "no processed record had a key"),
        ("transactions = {}\nclaims.failed = 0", "only producers without transactions"),
        ("group.automatic = false\nclaims.reprocessed = 0", "group g received no record"),
        ("group.poison = \"1/1000000\"", "no member received such a record"),
        (&format!("{down}\nclaims.lost = 0"), "no replica of orders-0 was running"),
    ] {
        let report = run(&format!("phases = {{ safety = \"1s\", liveness = \"0s\" }}\n{lines}"));
        assert_eq!(report.verdict, Verdict::Undecided, "{lines}");
        assert!(report.why.contains(text), "{lines}: {}", report.why);
    }
}

#[test]
fn a_slow_group_lags_and_violates_nothing() {
    let lines = r#"
workload = { poll-records = 2, every = "50ms" }
group.work = "1s"
phases = { safety = "6s", liveness = "15s" }
claims = { lost = 0, skipped = 0 }"#;
    for client in ["java", "librdkafka", "kafkajs"] {
        let report = run_with(lines, &[format!("client={client}")]);
        assert_eq!(report.verdict, Verdict::Held, "{}", print::report(&report, &[]));
        assert!(report.notes[0].text.contains("slower than the producers"), "{client}");
    }
    assert_eq!(run(lines).verdict, Verdict::Held);
    let limited = run_with(lines, &["topic.retention.bytes=1000000".into()]);
    assert_eq!(limited.verdict, Verdict::Undecided);
    assert!(limited.why.contains("retention may delete"), "{}", limited.why);
}

#[test]
fn an_unclean_election_is_allowed_at_any_level_and_repeats_no_record() {
    for level in ["topic", "broker", "controller"] {
        let report = run(&format!(
            r#"{level}.unclean.leader.election.enable = true
topics = [{{ name = "orders", assignments = [[1, 2]] }}]
workload.every = "100ms"
step = [
  {{ after = "1s", do = "crash b2" }},
  {{ after = "12s", do = ["crash b1", "start b2"] }},
  {{ after = "20s", do = "start b1" }},
]
claims = {{ reprocessed = 0, duplicated = 0 }}"#
        ));
        assert_eq!(report.verdict, Verdict::Held, "{}", print::report(&report, &[]));
        let (_, text) = describe(&report, ClaimKind::Lost).expect("b2 lacks records");
        assert!(text.starts_with("unclean.leader.election.enable=true"), "{text}");
    }
}

#[test]
fn short_stalls_and_the_time_below_the_minimum_isr_are_reported() {
    let report = run(r#"
broker.min.insync.replicas = 3
workload.every = "100ms"
broker.broker.session.timeout.ms = 4000
step = [{ after = "1s", do = "shutdown b1" }, { after = "2s", do = "start b1" }]"#);
    assert_eq!((report.verdict, &report.statements[..]), (Verdict::Held, &[][..]));
    assert!((2_000..10_000).contains(&report.longest_stall_ms()), "{:?}", report.longest_stall);
    assert!(report.notes[0].text.contains("than min.insync.replicas=3 for"), "{:?}", report.notes);
}

#[test]
fn every_violated_claim_is_named() {
    let report = run(r#"
transactions.aborts = "1/2"
group = { workers = 4, work = "1ms..90ms", position = "done" }
workload.keys = 1
phases.safety = "4s"
claims = { aborted = 0, misordered = 0, lost = 0 }"#);
    let text = print::report(&report, &[]);
    assert_eq!(text.matches("\nviolated    the scenario claims").count(), 2, "{text}");
    let aborted = &report.json()["account"][0];
    assert_eq!(aborted["cause"], "read-uncommitted");
    assert_eq!(aborted["fixes"][0]["set"][0], "consumer.isolation.level=read_committed");
}

#[test]
fn a_producer_is_not_blocked_while_it_is_idle_after_a_failed_send() {
    for last_action in ["workload off", "workload on"] {
        let report = run(&format!(
            r#"producer = {{ delivery.timeout.ms = 2000, request.timeout.ms = 1000 }}
workload = {{ consumers = 0, every = "200ms" }}
phases.liveness = "0s"
step = [
  {{ after = "2s", do = "isolate p1" }},
  {{ after = "4s", do = "workload off" }},
  {{ after = "3s", do = "heal everything" }},
  {{ after = "20s", do = "{last_action}" }},
  {{ after = "2s" }},
]"#
        ));
        let text = print::report(&report, &[]);
        assert!((4_000..7_000).contains(&report.longest_stall_ms()), "{text}");
    }
}
