//! Tests the notes on claims that held although the settings do not guarantee them.

use super::run;
use crate::delivery::Note;
use crate::run::Verdict;

fn notes(lines: &str, kind: &str) -> String {
    let report = run(&format!("phases.safety = \"6s\"\nworkload.every = \"200ms\"\n{lines}"));
    assert_eq!(report.verdict, Verdict::Held, "{lines}: {}", report.why);
    report.notes.iter().filter(|note| note.kind == kind).map(|note| &*note.text).collect()
}

#[test]
fn the_setting_that_allows_a_violation_is_named() {
    for (claim, lines, setting) in [
        ("lost", "producer.acks = 1", "acks=1"),
        ("lost", "", "min.insync.replicas=1"),
        ("lost", "broker.default.replication.factor = 1", "replication-factor=1"),
        ("lost", "broker.unclean.leader.election.enable = true", "unclean.leader.election"),
        ("duplicated", "producer.acks = 1", "acks=1 (which disables idempotence)"),
        ("reordered", "producer.enable.idempotence = false", "per.connection=5"),
        ("failed", "producer.retries = 3", "retries=3"),
        ("reprocessed", "group = {}", "at-least-once"),
        ("skipped", "group = { commit = 'sync', delivery = 'at-most-once' }", "at-most-once"),
        ("aborted", "transactions.aborts = '0/1'", "read_uncommitted"),
    ] {
        let note = notes(&format!("claims.{claim} = 0\n{lines}"), Note::UNSAFE);
        assert!(note.starts_with(claim) && note.contains(setting), "{lines}: {note}");
    }
}

#[test]
fn safe_settings_get_no_note() {
    let lines = "claims = { lost = 0, duplicated = 0, reordered = 0, skipped = 0, failed = 0 }\n\
                 broker.min.insync.replicas = 2\ngroup = {}";
    assert_eq!(notes(lines, Note::UNSAFE), "");
}

#[test]
fn the_key_that_prevents_a_loss_is_named() {
    for (setting, kind, key) in [
        ("producer.acks = 1", "pause", "`for`"),
        ("", "pause", "kind = \"power\""),
        ("", "power", "fault-budget.on=false"),
        ("topic.unclean.leader.election.enable = true", "pause", "fault-budget.brokers=3"),
    ] {
        let fault = format!("{{ kind = '{kind}', target = 'broker', every = '3s', for = '1s' }}");
        let note = notes(&format!("claims.lost = 0\n{setting}\nfault = [{fault}]"), Note::LIMIT);
        assert!(note.contains(key), "{setting}: {note}");
    }
}

#[test]
fn records_that_are_only_on_a_broker_without_power_do_not_count_as_kept() {
    let report = run(r#"
claims.lost = 0
producer.acks = 1
fault-budget.on = false
step = [
    { after = "1s", do = "hold late Fetch response brokers -> brokers" },
    { after = "1s", do = "power leader(orders-0) lost" },
]"#);
    assert_eq!(report.verdict, Verdict::Undecided);
    assert!(report.why.contains("lost power"), "{}", report.why);
}

#[test]
fn the_output_of_an_application_with_acks_1_does_not_count_as_kept() {
    let lines = r#"
claims.lost = 0
topic.min.insync.replicas = 2
topics = [{ name = "a" }, { name = "b" }]
app = [{ kind = "copy", input = "a", output = "b", acks = 1 }]"#;
    assert!(notes(lines, Note::UNSAFE).contains("acks=1"));
    let report = run(&format!("{lines}\nstep = [{{ after = '6s', do = 'crash leader(b-0)' }}]"));
    assert!(report.why.contains("output of application copy"), "{}", report.why);
}
