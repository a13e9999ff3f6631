//! Tests the tools that explain a violation: failure timelines, branches and traces.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use seedlog::defect::Defect;
use seedlog_sim::check::rule;
use seedlog_sim::execute::{around, execute};
use seedlog_sim::run::Run;
use seedlog_sim::scenario::Scenario;
use serde_json::Value;

use crate::released::sim_in;
use crate::shrink::folder;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn sim(line: &str) -> (Option<i32>, String) {
    sim_in(Path::new(ROOT), line)
}

#[test]
fn zoo_timelines_contain_no_ids_or_debug_output() {
    for defect in Defect::ALL {
        let path = Path::new(ROOT).join(format!("scenarios/zoo/{}.toml", defect.id()));
        let scenario = Arc::new(Scenario::load(&path, &[]).unwrap());
        assert_eq!(rule(*defect), scenario.claim);
        let report = execute(&scenario, scenario.seed);
        let timeline = around(Run::new(&scenario, scenario.seed, true), &report);
        assert!((1..=20).contains(&timeline.len()), "{defect}: {timeline:#?}");
        for line in timeline.iter().chain([&report.findings[0].detail.replace(ROOT, "")]) {
            // Matches checksums, member IDs and topic IDs. The 16-digit IDs that applications
            // generate are allowed.
            let has_id = line
                .split(|c: char| !c.is_ascii_hexdigit())
                .any(|word| [8, 32].contains(&word.len()));
            let is_debug = ["Some(", "None", " { ", "Id(", "$"].iter().any(|it| line.contains(it));
            assert!(!has_id && !is_debug, "{defect}: {line}");
        }
    }
}

#[test]
fn explain_shows_required_faults_point_of_no_return_and_rule() {
    for name in ["truncate-to-hw", "delayed-endtxn"] {
        let (code, text) = sim(&format!("explain scenarios/zoo/{name}.toml --no-shrink --seeds 3"));
        assert_eq!(code, Some(1));
        assert!(text.lines().count() <= 25, "{text}");
        insta::assert_snapshot!(name, text);
    }
}

/// Explains a scenario that fails, and returns the output.
fn explain(name: &str, scenario: &str, flags: &str) -> String {
    let folder = folder(name);
    fs::write(folder.join("s.toml"), scenario).expect("the file is written");
    let (code, text) = sim_in(&folder, &format!("explain s.toml {flags}"));
    assert_eq!(code, Some(1), "{text}");
    text
}

/// Returns the text of the rows with this label.
fn rows<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(label)).map(str::trim).collect()
}

/// A retry duplicates a record, and a member that commits before processing crashes.
const TWO_CLAIMS: &str = r#"# Nothing is duplicated or skipped.
producer.enable.idempotence = false
consumer.session.timeout.ms = 6000
workload.every = "100ms"
group = { commit = "sync", delivery = "at-most-once", work = "2s" }
claims = { duplicated = 0, skipped = 0 }

[[step]]
when = "consumed >= 20"
do = ["hold h Produce response brokers -> p1"]

[[step]]
after = "500ms"
do = ["drop h", "reset p1", "restart k1"]
"#;

#[test]
fn every_violated_claim_is_named_and_fixes_are_combined() {
    let text = explain("two-claims", TWO_CLAIMS, "--no-shrink --seeds 3 --budget 1h");
    let violated = rows(&text, "violated").join("\n");
    assert!(violated.contains("duplicated = 0") && violated.contains("skipped = 0"), "{text}");
    let fix = rows(&text, "mitigation").concat();
    assert!(fix.contains("enable.idempotence=true") && fix.contains("at-least-once"), "{text}");
    assert_eq!(rows(&text, "verified"), ["0 of 3 seeds fail with it, 3 without"], "{text}");
}

#[test]
fn no_fix_is_printed_when_the_budget_leaves_no_time_to_test_it() {
    let text = explain("no-time", TWO_CLAIMS, "--no-shrink --budget 0s");
    assert_eq!(rows(&text, "mitigation"), ["none found (--budget stopped the search)"], "{text}");
    assert!(!text.contains("--set"), "{text}");
}

/// The leader acknowledges a record that its only follower never gets.
const UNREPLICATED: &str = r#"# Nothing is lost.
client = "librdkafka"
cluster.brokers = 4
producer = { acks = 1, linger.ms = 20 }
topics = [{ name = "payments", partitions = 2, replication-factor = 2 }]
workload = { automatic = false, keys = 3 }
claims.lost = 0

[[step]]
bind = ["old = leader(payments-0)"]
do = ["clock c1 forward 1ms", "hold h Fetch response brokers -> brokers", "send p1 payments-0 1"]

[[step]]
after = "1s"
do = ["crash $old", "drop h"]

[[step]]
after = "12s"
"#;

#[test]
fn the_timeline_describes_the_users_setup_and_has_no_needless_fault() {
    // With no time, the search for a script keeps the clock fault.
    let text = explain("needless", UNREPLICATED, "--budget 0s");
    assert!(text.contains("shrunk to 2 faults (from 3)"), "{text}");
    assert!(!text.contains("still violated") && !text.contains("clock"), "{text}");
}

#[test]
fn shrinking_keeps_the_settings_and_lists_other_changes() {
    let folder = folder("settings");
    fs::write(folder.join("s.toml"), UNREPLICATED).unwrap();
    let (_, text) = sim_in(&folder, "shrink s.toml --budget 1h --script small.toml");
    let [whole, small] =
        ["s.toml", "small.toml"].map(|it| Scenario::load(&folder.join(it), &[]).expect(&text));
    assert_eq!((whole.topics, whole.cluster.brokers), (small.topics, small.cluster.brokers));
    assert_eq!(format!("{:?}", whole.producer), format!("{:?}", small.producer));
    assert_eq!(rows(&text, "changed"), ["removed workload.keys"], "{text}");
}

#[test]
fn a_failure_that_no_setting_prevents_lists_the_tried_settings() {
    let scenario = "# Nothing is lost.\nproducer.acks = 1\nworkload.every = \"200ms\"\n\
                    fault-budget.on = false\nclaims.lost = 0\n\
                    [[step]]\nafter = \"2s\"\ndo = [\"wipe brokers\", \"start brokers\"]\n\
                    [[step]]\nafter = \"20s\"\n";
    let text = explain("hopeless", scenario, "--no-shrink --seeds 3 --budget 1h");
    assert!(rows(&text, "mitigation").concat().starts_with("none found"), "{text}");
    assert!(rows(&text, "tried").concat().contains("seed 1 violates lost = 0"), "{text}");
    assert!(!text.contains("--set"), "{text}");
}

#[test]
fn branches_hold_without_the_crash_and_fail_after_it() {
    let fork = |more: &str| sim(&format!("fork scenarios/zoo/truncate-to-hw.toml {more}"));
    let violated = "4 violated  every running member of the ISR and ELR holds every committed \
                    record (invariant isr-complete)";
    let table = [
        ("--at 1 --branches 4", 1, violated),
        ("--at 1 --branches 4 --no-more-faults", 0, "4 held"),
        ("--when epoch(orders-0)>=1 --branches 4 --no-more-faults", 1, violated),
        ("--at 1 --branches 2..3", 1, "truncates its log"),
        ("--at 1000000", 2, ""),
    ];
    for (more, expected, output) in table {
        let (code, text) = fork(more);
        assert!(code == Some(expected) && text.contains(output), "{more}: {code:?} {text}");
    }
}

#[test]
fn perfetto_flows_connect_two_events_on_named_tracks() {
    let (_, text) = sim("trace scenarios/zoo/truncate-to-hw.toml --format perfetto");
    let trace: Value = serde_json::from_str(&text).unwrap();
    let all = trace["traceEvents"].as_array().unwrap();
    let of = |phase: &'static str| all.iter().filter(move |event| event["ph"] == phase);
    let position = |event: &Value| (event["ts"].as_u64(), event["tid"].as_u64());
    let events: BTreeSet<_> = of("X").map(position).collect();
    assert!(of("X").all(|event| of("M").any(|track| track["tid"] == event["tid"])));
    assert!(of("s").count() > 100 && of("s").count() == of("f").count());
    for (from, to) in of("s").zip(of("f")) {
        assert!(from["id"] == to["id"] && position(from) < position(to), "{from} {to}");
        assert!(events.contains(&position(from)) && events.contains(&position(to)), "{from} {to}");
    }
}
