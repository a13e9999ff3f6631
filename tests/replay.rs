//! A recorded run is carried out again: event for event under its seed, fault for fault under
//! another one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use seedlog_sim::command::{record, replay};
use seedlog_sim::run::{Recording, Report, Run};
use seedlog_sim::scenario::Scenario;

const SEED: u64 = 5;

fn scenarios() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let entries = std::fs::read_dir(folder).expect("the scenarios are there");
    let mut files: Vec<PathBuf> =
        entries.map(|entry| entry.expect("an entry reads").path()).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    files.sort();
    assert!(files.len() > 10, "{files:?}");
    files
}

/// A short run of a scenario, read back from what `sim run --record` would write.
fn recorded(file: &Path) -> (Report, Recording) {
    let overrides = ["phases.safety=8s".to_owned(), "phases.liveness=30s".to_owned()];
    let scenario = Scenario::load(file, &overrides).unwrap_or_else(|error| panic!("{error}"));
    let text = std::fs::read_to_string(file).expect("it was just read");
    let (report, recording) = record(&Arc::new(scenario), text, SEED);
    let read = Recording::parse("recording.toml", &recording.print());
    assert_eq!(read.as_ref(), Ok(&recording), "{}", file.display());
    (report, recording)
}

/// The recording of a scenario as it is.
fn whole(name: &str, seed: u64) -> Recording {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.toml"));
    let scenario = Scenario::load(&file, &[]).unwrap_or_else(|error| panic!("{error}"));
    let text = std::fs::read_to_string(&file).expect("it was just read");
    record(&Arc::new(scenario), text, seed).1
}

fn run(recording: &Recording, delays: Option<u64>) -> Run {
    Run::replaying(recording.clone(), delays).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn every_scenario_goes_as_recorded_and_has_the_recorded_faults_under_another_seed() {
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
            assert!(other.parted.is_some(), "{name}: it is another run");
            // A few messages that had trouble are not sent at all.
            let (carried_out, recorded) = (other.carried_out, recording.len());
            assert!(carried_out * 10 >= recorded * 8, "{name}: {carried_out} of {recorded}");
            for kind in ["fault.loss", "fault.duplicate", "fault.corrupt", "fault.power-loss"] {
                let (then, now) = (report.count(kind), other.report.count(kind));
                assert!(now <= then, "{name}: {kind} {now} times, recorded {then} times");
            }
        }
    }
}

/// So it is with the recording of a bug that has been mended since.
#[test]
fn a_replay_that_outlives_its_recording_is_not_blamed_for_what_the_clients_had_begun() {
    // An open transaction; a record that its feed has to send again.
    for name in ["swarm_transactions", "swarm_store"] {
        let whole = whole(name, 2);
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
fn decisions_keep_their_places_among_the_events_of_one_instant() {
    // A send beside a consumer's timer; two producers that are started again at once.
    for (name, seed) in [("consumer_crash", 3), ("swarm_zombies", 8)] {
        let recording = whole(name, seed);
        assert_eq!(replay(run(&recording, None), &recording).parted, None, "{name}");
    }
}

#[test]
fn other_delays_leave_nobody_down_or_waiting_for_ever() {
    for (name, seed) in [
        // Producers stop themselves at other times.
        ("swarm_transactions", 11),
        // The cluster boots later: a feed has sent before it is started.
        ("swarm_store", 13),
        // The cluster boots sooner: a broker is paused when the time for faults is over.
        ("swarm_applications", 20),
    ] {
        let recording = whole(name, seed);
        let again = replay(run(&recording, Some(7)), &recording);
        assert_eq!(again.exit_code(), 3, "{name}: {:?}", again.report.findings);
    }
}

#[test]
fn with_other_delays_a_recorded_deletion_spares_what_an_application_has_not_read() {
    let recording = whole("ledger_transfers", 901);
    assert!(recording.print().contains(" trim requests-"), "this seed deletes requests");
    let again = replay(run(&recording, Some(2)), &recording);
    assert_eq!(again.exit_code(), 3, "{:?}", again.report.findings);
}
