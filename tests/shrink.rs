//! Tests that a failing run shrinks to a minimal one that still fails.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog::defect::Defect;
use seedlog_sim::check::Property;
use seedlog_sim::execute::{execute, finish};
use seedlog_sim::run::{Recording, Report, Run, Verdict};
use seedlog_sim::scenario::Scenario;

use crate::released::sim_in;

/// Creates an empty working directory with a symlink to `scenarios/`.
pub fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("the directory is created");
    std::os::unix::fs::symlink(SCENARIOS, folder.join("scenarios"))
        .expect("the symlink is created");
    folder
}

const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
/// A run whose failure depends on just one of its many lost messages.
const RUN: &str = "scenarios/message_chaos.toml --seed 0 --set defects=dedupe-returns-oos";

#[test]
fn shrinking_gives_the_same_short_script_with_any_thread_count() {
    let folder = folder("shrunk");
    let shrink = |run: &str, more: &str| {
        let (code, text) =
            sim_in(&folder, &format!("shrink {run} --budget 10m --script s.toml {more}"));
        assert_eq!(code, Some(1), "{text}");
        fs::read_to_string(folder.join("s.toml")).expect("the script was written")
    };
    let script = shrink(RUN, "--jobs 1 --record small.toml");
    let scenario = Arc::new(Scenario::parse("s.toml", &script, &[]).unwrap());
    let acts: usize = scenario.steps.iter().map(|step| step.act.len()).sum();
    assert!(acts <= 4 && scenario.faults.is_empty() && script.contains("\"hold "), "{script}");
    let broken = (500..510).filter(|seed| execute(&scenario, *seed).broken() == ["P6"]);
    assert!(broken.count() >= 8, "{script}");
    assert_eq!(sim_in(&folder, "run s.toml --set defects=none").0, Some(0));
    assert_eq!(sim_in(&folder, "replay small.toml").0, Some(1));
    sim_in(&folder, &format!("run {RUN} --record whole.toml"));
    assert_eq!(shrink("whole.toml", "--jobs 3"), script);
}

#[test]
fn zero_budget_writes_the_recording_and_a_passing_run_writes_nothing() {
    let folder = folder("unshrunk");
    // A race, which the unshrunk script reproduces with too few seeds.
    let run = "scenarios/ledger_double_spend.toml --seed 2 --set app.0.design=check-then-act";
    let (code, text) = sim_in(&folder, &format!("shrink {run} --budget 0s --script s.toml"));
    assert_eq!(code, Some(1));
    assert!(text.contains("--budget stopped the search") && text.contains("no script"), "{text}");
    let held = "shrink scenarios/reborn_topic.toml --script s.toml --record new.toml";
    assert_eq!(sim_in(&folder, held).0, Some(0));
    assert_eq!(sim_in(&folder, "replay s.toml").0, Some(1));
    assert!(!folder.join("new.toml").exists());
}

/// Runs a file from `repros/`. Returns the report and the invariants that the file expects to
/// violate.
fn repro(path: &Path, set: &[String]) -> (Report, Vec<Property>) {
    let (file, text) =
        (path.display().to_string(), fs::read_to_string(path).expect("the file is readable"));
    if Recording::is_one(&text) {
        let mut recording = Recording::parse(&file, &text).expect("the recording parses");
        recording.overrides.extend_from_slice(set);
        let expected =
            recording.broken.iter().filter_map(|code| Property::from_code(code)).collect();
        return (
            finish(Run::replaying(recording, None).expect("the recording's scenario parses")),
            expected,
        );
    }
    let scenario = Arc::new(Scenario::parse(&file, &text, set).expect("the scenario parses"));
    (execute(&scenario, scenario.seed), scenario.violates.clone())
}

#[test]
fn every_repro_fails_with_its_defect_and_not_without() {
    let folder = Path::new(SCENARIOS).join("repros");
    let missing =
        Defect::ALL.iter().filter(|it| !folder.join(format!("{}.toml", it.id())).exists());
    let mut failures: Vec<String> =
        missing.map(|defect| format!("{defect}: has no repro")).collect();
    for path in fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()) {
        let (on, expected) = repro(&path, &[]);
        if !on.findings.first().is_some_and(|first| expected.contains(&first.property)) {
            failures.push(format!(
                "{}: violates {:?}, expected {expected:?}",
                path.display(),
                on.broken()
            ));
        }
        let (off, _) = repro(&path, &["defects=none".to_owned()]);
        // A shrunk recording may be undecided: it is too short to meet its scenario's `require`
        // conditions.
        if off.is_red() || (off.is_scripted && off.verdict != Verdict::Held) {
            failures.push(format!(
                "{}: without the defect: {} {:?}",
                path.display(),
                off.why,
                off.findings
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
