//! Tests replay of recorded runs. The same seed gives the same events; another seed gives the same
//! faults.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog_sim::execute::record;
use seedlog_sim::replay::replay;
use seedlog_sim::run::{Recording, Report, Run};
use seedlog_sim::scenario::Scenario;

use crate::released::sim_in;

const SEED: u64 = 5;

fn scenarios() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let entries = std::fs::read_dir(folder).expect("the scenarios directory exists");
    let mut files: Vec<PathBuf> =
        entries.map(|entry| entry.expect("the entry is readable").path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    files.sort();
    assert!(files.len() > 10, "{files:?}");
    files
}

/// Records a short run of a scenario, and checks that the recording survives printing and parsing.
fn recorded(file: &Path) -> (Report, Recording) {
    let overrides = ["phases.safety=8s".to_owned(), "phases.liveness=30s".to_owned()];
    let scenario = Scenario::load(file, &overrides).unwrap_or_else(|error| panic!("{error}"));
    let text = std::fs::read_to_string(file).expect("the scenario was just loaded");
    let (report, recording) = record(&Arc::new(scenario), text, SEED);
    let read = Recording::parse("recording.toml", &recording.print());
    assert_eq!(read.as_ref(), Ok(&recording), "{}", file.display());
    (report, recording)
}

/// Records a full run of a scenario without overrides.
fn record_run(name: &str, seed: u64) -> Recording {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.toml"));
    let scenario = Scenario::load(&file, &[]).unwrap_or_else(|error| panic!("{error}"));
    let text = std::fs::read_to_string(&file).expect("the scenario was just loaded");
    record(&Arc::new(scenario), text, seed).1
}

fn run(recording: &Recording, delays: Option<u64>) -> Run {
    Run::replaying(recording.clone(), delays).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn every_scenario_replays_exactly_and_keeps_its_faults_with_another_seed() {
    for file in scenarios() {
        let name = file.display();
        let (report, mut recording) = recorded(&file);
        let again = replay(run(&recording, None), &recording);
        assert_eq!(again.parted, None, "{name}");
        assert_eq!(again.carried_out, recording.len(), "{name}");
        assert_eq!(again.report.digest, report.digest, "{name}");
        assert_eq!(again.report.verdict, report.verdict, "{name}");

        let other_delays = replay(run(&recording, Some(SEED + 1)), &recording);
        recording.seed = SEED + 1;
        let other_seed = replay(run(&recording, None), &recording);
        for other in [other_delays, other_seed] {
            assert!(other.parted.is_some(), "{name}: the replay must diverge");
            // Some messages that had faults in the recording are never sent in this run.
            let carried_out = other.carried_out;
            let recorded = recording.len();
            assert!(carried_out * 10 >= recorded * 8, "{name}: {carried_out} of {recorded}");
            for kind in ["fault.loss", "fault.duplicate", "fault.corrupt", "fault.power-loss"] {
                let then = report.count(kind);
                let now = other.report.count(kind);
                assert!(now <= then, "{name}: {kind} {now} times, recorded {then} times");
            }
        }
    }
}

#[test]
fn a_recording_of_an_earlier_release_exits_with_its_verdict_unless_it_must_be_exact() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file = "tests/released/recordings/schedule.toml";
    let (code, text) = sim_in(root, &format!("replay {file}"));
    assert!(code == Some(0) && text.contains("diverged") && text.contains("--exact"), "{text}");
    assert_eq!(sim_in(root, &format!("replay {file} --json")).0, Some(0));
    assert_eq!(sim_in(root, &format!("replay {file} --exact")).0, Some(3));

    // These sends are due long after the run has ended.
    let late = "decisions = [\n".to_owned();
    let text = std::fs::read_to_string(root.join(file)).unwrap();
    let (head, _) = text.split_once(&late).unwrap();
    let sends = "\"9000000000000 send p1 orders 1\",\n".repeat(9);
    let folder = crate::shrink::folder("late");
    std::fs::write(folder.join("late.toml"), format!("{head}{late}{sends}]\n")).unwrap();
    let (code, text) = sim_in(&folder, "replay late.toml");
    assert!(code == Some(3) && text.contains("too few"), "{text}");
}

/// A replay runs past the end of its recording when the recorded bug has been fixed.
#[test]
fn unfinished_client_work_at_the_end_of_a_recording_is_not_a_violation() {
    // The recordings end with an open transaction, or with a record that the feed must resend.
    for name in ["swarm_transactions", "swarm_store"] {
        let whole = record_run(name, 2);
        for quarters in 1..4 {
            let mut cut = whole.clone();
            cut.decisions.truncate(whole.decisions.len() * quarters / 4);
            let again = replay(run(&cut, None), &cut);
            let findings = &again.report.findings;
            assert_eq!(again.exit_code(), 3, "{name}, {quarters}/4: {findings:?}");
        }
    }
}

#[test]
fn decisions_keep_their_order_among_simultaneous_events() {
    // Covers a send at the same instant as a consumer's timer, and two simultaneous producer
    // restarts.
    for (name, seed) in [("consumer_crash", 3), ("swarm_zombies", 8)] {
        let recording = record_run(name, seed);
        assert_eq!(replay(run(&recording, None), &recording).parted, None, "{name}");
    }
}

#[test]
fn different_delays_leave_no_process_down_or_blocked() {
    for (name, seed) in [
        // Producers stop themselves at different times.
        ("swarm_transactions", 11),
        // The cluster boots later, so a feed's send is replayed before the feed has started.
        ("swarm_store", 13),
        // The cluster boots earlier, so a broker is paused when the fault phase ends.
        ("swarm_applications", 20),
    ] {
        let recording = record_run(name, seed);
        let again = replay(run(&recording, Some(7)), &recording);
        assert_eq!(again.exit_code(), 3, "{name}: {:?}", again.report.findings);
    }
}

#[test]
fn with_different_delays_a_replayed_deletion_keeps_unread_records() {
    let recording = record_run("ledger_transfers", 901);
    assert!(
        recording.print().contains(" trim requests-"),
        "this seed must delete records from `requests`"
    );
    let again = replay(run(&recording, Some(2)), &recording);
    assert_eq!(again.exit_code(), 3, "{:?}", again.report.findings);
}
