//! Tests aimed faults: sweeps find the failures that settings allow, within the scenario's limits.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use seedlog::time::{Duration, Instant};
use seedlog_sim::Simulation;
use seedlog_sim::execute::{execute, finish, record};
use seedlog_sim::replay::replay;
use seedlog_sim::run::{Recording, Run, Verdict};
use seedlog_sim::scenario::Scenario;
use seedlog_sim::scenario::script::{Action, ProcessAct};

use crate::released::sim_in;

const ORDERS: &str = r#"# An acknowledged order is never lost.
producer.acks = 1
fault = [{ kind = "crash", target = "leader", every = "2s..10s", for = "1s..5s" }]
claims.lost = 0
"#;

fn parse(text: &str, overrides: &[&str]) -> Arc<Scenario> {
    let overrides: Vec<String> = overrides.iter().map(ToString::to_string).collect();
    Arc::new(Scenario::parse("s.toml", text, &overrides).expect("the scenario is valid"))
}

/// Returns a new directory that has `text` as `s.toml`.
fn folder(name: &str, text: &str) -> PathBuf {
    let folder = crate::shrink::folder(name);
    fs::write(folder.join("s.toml"), text).expect("the file is written");
    folder
}

#[test]
fn a_single_run_is_aimed_only_on_request() {
    let digest = |set| execute(&parse(ORDERS, set), 174).digest;
    assert_eq!(digest(&[]), digest(&["aim=false"]));
    assert_ne!(digest(&[]), digest(&["aim=true"]));
    let aimed = format!("{ORDERS}aim = true");
    assert_eq!(parse(&aimed, &[]).aim, Some(true));
    assert_eq!(parse(&aimed, &["aim=false"]).in_sweep(0).aim, Some(false));
}

#[test]
fn the_command_that_a_sweep_prints_reproduces_its_run() {
    let folder = folder("aim-repro", ORDERS);
    let (code, lines) = sim_in(&folder, "sweep s.toml --seeds 2..4 --json");
    assert_eq!((code, lines.lines().count()), (Some(1), 2));
    let json = |line: &str| serde_json::from_str::<serde_json::Value>(line).unwrap();
    for (run, is_aimed) in lines.lines().map(json).zip([true, false]) {
        assert_eq!(run["aimed"], is_aimed);
        let command = run["repro"].as_str().unwrap().strip_prefix("sim ").unwrap();
        assert_eq!(json(&sim_in(&folder, &format!("{command} --json")).1)["digest"], run["digest"]);
    }
}

const WORKERS: &str = r#"# No record is skipped.
consumer.session.timeout.ms = 6000
group = { commit = "sync", workers = 4, work = "1ms..15ms", position = "highest" }
fault = [{ kind = "crash", target = "consumer", every = "4s..7s", for = "1s", count = 1 }]
phases.safety = "8s"
claims.skipped = 0
"#;

#[test]
fn a_sweep_aims_at_early_commits_only_where_that_applies() {
    let overrides = |text: &str, seed| parse(text, &[]).in_sweep(seed).overrides.join(" ");
    assert_eq!(overrides(WORKERS, 0), "aim=true aim-early-commits=true");
    assert_eq!(overrides(WORKERS, 3), "");
    assert_eq!(overrides(ORDERS, 0), "aim=true");
    assert_eq!(overrides(&format!("{WORKERS}aim-early-commits = false"), 0), "aim=true");
}

#[test]
fn the_settings_that_a_sweep_adds_are_recorded() {
    let scenario = parse(WORKERS, &[]).in_sweep(1);
    let (report, recording) = record(&scenario, WORKERS.into(), 1);
    assert!(report.repro.to_string().ends_with("--set aim=true --set aim-early-commits=true"));
    assert_ne!(report.digest, execute(&parse(WORKERS, &["aim=true"]), 1).digest);
    let recording = Recording::parse("run.toml", &recording.print()).unwrap();
    let recorded = recording.scenario().unwrap();
    assert_eq!((recorded.aim, recorded.aim_early_commits), (Some(true), Some(true)));
}

#[test]
fn the_library_aims_a_range_but_not_a_pinned_seed() {
    let simulation = || Simulation::of(folder("aim-library", ORDERS).join("s.toml"));
    simulation().check(0..1);
    let failure = simulation().first_failure(0..2).expect("an aimed run loses a record");
    assert_eq!(simulation().set("aim=true").run(failure.seed).digest, failure.digest);
    let sweep = || simulation().shrink_for(Duration::ZERO).check(0..2);
    let message = std::panic::catch_unwind(sweep).unwrap_err();
    assert!(message.downcast_ref::<String>().unwrap().contains("with acks=1"));
}

#[test]
fn an_aimed_run_replays_exactly_and_does_not_depend_on_the_checkers() {
    for name in ["swarm_replicas", "swarm_groups", "swarm_transactions", "swarm_store"] {
        let file = format!("{}/scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
        let text = fs::read_to_string(file).unwrap();
        let scenario = parse(&text, &["aim=true", "phases.stabilization=0s"]);
        let (report, recording) = record(&scenario, text, 1);
        assert!(recording.print().contains("hold aim-delay"), "{name}");
        let recording = Recording::parse("r.toml", &recording.print()).unwrap();
        let again = replay(Run::replaying(recording.clone(), None).unwrap(), &recording);
        assert_eq!((again.parted, again.report.digest), (None, report.digest), "{name}");
    }
    let digest = |checks| finish(Run::new(&parse(ORDERS, &["aim=true"]), 0, checks)).digest;
    assert_eq!(digest(true), digest(false));
}

#[test]
fn aimed_faults_keep_their_range_and_count_and_every_delay_ends() {
    for (every, low, high) in [("fault.0.every=2s..6s", 2, 6), ("fault.0.every=4s", 4, 4)] {
        let set = ["aim=true", "fault.0.count=4", "workload.every=100ms", every];
        let range = Duration::from_secs(low)..Duration::from_secs(high) + Duration::from_micros(1);
        let (_, recording) = record(&parse(ORDERS, &set), ORDERS.into(), 0);
        let mut crashes = 0;
        let mut started = None::<Instant>;
        let mut delays = BTreeMap::new();
        for (at, action) in &recording.decisions {
            if let Action::Process(ProcessAct::Crash, _) = action {
                crashes += 1;
                assert!(started.is_none_or(|it| range.contains(&at.since(it))), "{every}: {at:?}");
            } else if let Action::Process(ProcessAct::Start, _) = action {
                started = Some(*at);
            } else if let Action::Hold(hold) = action {
                delays.insert(&hold.name, *at);
            } else if let Action::Release(name, _) = action {
                assert!(at.since(delays.remove(name).unwrap()) <= Duration::from_secs(3));
            }
        }
        assert_eq!((crashes, delays.len()), (4, 0), "{every}");
    }
}

#[test]
fn a_delay_does_not_count_as_a_requested_fault() {
    let text = ORDERS.replace("}]", r#"}, { kind = "lose", apis = ["EndTxn"] }]"#);
    let report = execute(&parse(&text, &["aim=true", "producer.acks=all"]), 0);
    assert!(report.count("fault.hold") > 0);
    assert_eq!(report.verdict, Verdict::Undecided);
}

#[test]
fn a_sweep_names_the_budget_that_prevents_a_loss_and_finds_the_loss_without_it() {
    let text = r#"# Nothing is lost.
topics = [{ name = "orders", replication-factor = 2 }]
fault = [{ kind = "power", target = "broker", for = "10s..20s" }]
claims.lost = 0"#;
    let folder = folder("aim-budget", text);
    let (code, text) = sim_in(&folder, "sweep s.toml --seeds 0..2");
    assert_eq!((code, text.matches("with min.insync.replicas=1").count()), (Some(0), 1), "{text}");
    assert!(text.contains("set fault-budget.on=false"), "{text}");
    let (code, text) = sim_in(&folder, "sweep s.toml --seeds 0..5 --set fault-budget.on=false");
    assert!(code == Some(1) && !text.contains("not guaranteed"), "{text}");
}

#[test]
fn a_seed_that_is_undecided_only_when_aimed_runs_again() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/zombie_consumer.toml");
    let folder = folder("aim-fallback", &fs::read_to_string(file).unwrap());
    let (code, text) = sim_in(&folder, "sweep s.toml --seeds 101..102");
    assert!(code == Some(0) && text.contains("1 seed ran again unaimed"), "{text}");
}

#[test]
fn a_delay_leaves_a_client_the_time_to_shut_down() {
    let text = "# All is flushed.\naim = true\nclaims.unflushed = 0\nphases.safety = '10s'\n\
                fault = [{ kind = 'shutdown', target = 'producer', every = '1s', for = '100ms' }]";
    assert_eq!(execute(&parse(text, &[]), 0).verdict, Verdict::Held);
}

/// One LeaveGroup request completes a rebalance, and removes the leader that it has just elected.
#[test]
fn the_reference_model_accepts_a_group_leader_that_leaves_at_once() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/swarm_strays.toml");
    Simulation::of(file).set("aim=true").check(104..105);
}
