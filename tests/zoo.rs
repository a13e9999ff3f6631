//! Tests that every zoo scenario detects its defect, and holds when the defect is disabled.

use std::path::PathBuf;
use std::sync::Arc;

use seedlog::defect::Defect;
use seedlog_sim::execute::execute;
use seedlog_sim::run::{Report, Verdict};
use seedlog_sim::scenario::Scenario;

fn file(defect: Defect) -> PathBuf {
    let folder = PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/zoo"));
    folder.join(format!("{}.toml", defect.id()))
}

fn scenario(defect: Defect, overrides: &[String]) -> Arc<Scenario> {
    let scenario = Scenario::load(&file(defect), overrides);
    Arc::new(scenario.unwrap_or_else(|error| panic!("{error}")))
}

fn run(defect: Defect, overrides: &[String]) -> Report {
    let scenario = scenario(defect, overrides);
    execute(&scenario, scenario.seed)
}

#[test]
fn every_zoo_scenario_fails_with_its_defect_and_holds_without() {
    let mut failures = Vec::new();
    for defect in Defect::ALL.iter().copied() {
        let on = run(defect, &[]);
        if on.verdict != Verdict::Violated {
            failures
                .push(format!("{defect}: {:?} with the defect enabled: {}", on.verdict, on.why));
        }
        let expected = scenario(defect, &[]).violates.clone();
        let first = on.findings.first().map(|finding| finding.property);
        if !first.is_some_and(|first| expected.contains(&first)) {
            failures
                .push(format!("{defect}: the first violation is {first:?}, expected {expected:?}"));
        }
        let none = ["defects=none".to_owned()];
        let off = run(defect, &none);
        if off.verdict != Verdict::Held {
            failures.push(format!(
                "{defect}: {:?} with the defect disabled: {} {:?}",
                off.verdict,
                off.why,
                off.findings.first()
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn every_zoo_scenario_has_a_defect() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/zoo");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_str().unwrap();
        let known = Defect::ALL.iter().any(|defect| defect.id() == stem);
        assert!(known, "{}: no defect has this name", path.display());
    }
}
