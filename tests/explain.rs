//! Tests the tools that explain a violation: failure timelines, branches and traces.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use seedlog::defect::Defect;
use seedlog_sim::check::rule;
use seedlog_sim::command::{around, execute};
use seedlog_sim::run::Run;
use seedlog_sim::scenario::Scenario;
use serde_json::Value;

use crate::released::sim_in;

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
        let story = around(Run::new(&scenario, scenario.seed, true), &report);
        assert!((1..=20).contains(&story.len()), "{defect}: {story:#?}");
        for line in story.iter().chain([&report.findings[0].detail.replace(ROOT, "")]) {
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
        let (code, text) = sim(&format!("explain scenarios/zoo/{name}.toml --as-it-is"));
        assert_eq!(code, Some(1));
        assert!(text.lines().count() <= 25, "{text}");
        insta::assert_snapshot!(name, text);
    }
}

#[test]
fn branches_hold_without_the_crash_and_fail_after_it() {
    let fork = |more: &str| sim(&format!("fork scenarios/zoo/truncate-to-hw.toml {more}"));
    let violated = "4 violated  every running member of the ISR and ELR holds every committed \
                    record (check R4)";
    let table = [
        ("--at 1 --futures 4", 1, violated),
        ("--at 1 --futures 4 --no-more-faults", 0, "4 held"),
        ("--when epoch(orders-0)>=1 --futures 4 --no-more-faults", 1, violated),
        ("--at 1 --futures 2..3", 1, "truncates its log"),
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
    let place = |event: &Value| (event["ts"].as_u64(), event["tid"].as_u64());
    let events: BTreeSet<_> = of("X").map(place).collect();
    assert!(of("X").all(|event| of("M").any(|track| track["tid"] == event["tid"])));
    assert!(of("s").count() > 100 && of("s").count() == of("f").count());
    for (from, to) in of("s").zip(of("f")) {
        assert!(from["id"] == to["id"] && place(from) < place(to), "{from} {to}");
        assert!(events.contains(&place(from)) && events.contains(&place(to)), "{from} {to}");
    }
}
