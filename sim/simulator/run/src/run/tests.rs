//! Tests the determinism, recording and verdicts of runs.

mod apps;
mod conformance;
mod faults;
mod permanent;

use std::sync::Arc;

use super::*;
use crate::execute::{execute, first_difference, record};
use crate::replay::{Replayed, replay};

fn parse(text: &str) -> Arc<Scenario> {
    Arc::new(Scenario::parse("s.toml", text, &[]).unwrap_or_else(|error| panic!("{error}")))
}

fn replayed(recording: &Recording) -> Replayed {
    replay(Run::replaying(recording.clone(), None).expect("the scenario is valid"), recording)
}

fn scenario(more: &str) -> (Arc<Scenario>, String) {
    let text = format!(
        "# A small cluster under crashes.\n{more}\n\
         [phases]\nboot = \"30s\"\nsafety = \"5s\"\nliveness = \"30s\"\n\
         [workload]\nevery = \"5ms..20ms\"\n\
         [[fault]]\nkind = \"crash\"\ntarget = \"server\"\nevery = \"500ms..2s\"\n\
         for = \"100ms..1s\"\n"
    );
    (parse(&text), text)
}

#[test]
fn the_same_seed_gives_the_same_run_and_another_seed_another() {
    let (scenario, _) = scenario("");
    let reports = [3, 3, 4].map(|seed| execute(&scenario, seed));
    assert_eq!(reports[0], reports[1]);
    assert_ne!(reports[0].digest, reports[2].digest);
}

#[test]
fn a_fork_is_independent_and_identical_to_its_original() {
    let (scenario, _) = scenario("");
    let mut run = Run::new(&scenario, 5, true);
    for _ in 0..3_000 {
        run.step();
    }
    let mut fork = run.clone();
    let before = run.world.digest();
    fork.finish_all();
    assert_eq!(run.world.digest(), before);
    run.finish_all();
    assert_eq!(run.report(), fork.report());
}

#[test]
fn a_replay_continues_with_fewer_decisions_as_a_fresh_replay_would() {
    let (scenario, text) = scenario("[network]\nloss = \"5/1000\"");
    let (_, whole) = record(&scenario, text, 5);
    let replaying = |recording: &Recording| Run::replaying(recording.clone(), None).unwrap();
    let mut run = replaying(&whole);
    let half = whole.decisions.len() / 2;
    while run.decisions.replayed() < u64::try_from(half).unwrap() {
        run.step();
    }
    let without = |range: std::ops::Range<usize>| {
        let mut recording = whole.clone();
        recording.decisions.drain(range);
        recording
    };
    for fewer in [without(half + 5..half + 80), without(half + 5..whole.decisions.len())] {
        let continued = crate::execute::finish(run.continued_with(&fewer).expect("it continues"));
        assert_eq!(continued, crate::execute::finish(replaying(&fewer)));
        assert_ne!(continued.digest, whole.digest);
    }
    assert!(run.continued_with(&without(half - 1..half)).is_none());
    assert!(run.continued_with(&Recording { chances: Arc::default(), ..whole.clone() }).is_none());
    let mut more = whole.clone();
    more.decisions.push(whole.decisions[0].clone());
    assert!(run.continued_with(&more).is_none());
}

#[test]
fn a_difference_is_found_at_its_first_event() {
    let (scenario, _) = scenario("");
    let run = Run::new(&scenario, 5, true);
    assert_eq!(first_difference(run.clone(), run.clone()), None);
    let mut skewed = run.clone();
    for _ in 0..500 {
        skewed.step();
    }
    let event = skewed.world.events();
    let mut original = run;
    while original.world.events() < event {
        original.step();
    }
    let victim = ProcessId(3);
    skewed.world.skew_clock(victim, 1_000_000);
    let found = first_difference(original, skewed);
    assert!(found.is_some_and(|found| found > event), "{found:?} comes after {event}");
}

#[test]
fn a_replay_matches_its_recording() {
    let (scenario, text) = scenario("");
    let (report, recording) = record(&scenario, text, 9);
    let read = Recording::parse("r.toml", &recording.print()).expect("a printed recording parses");
    assert_eq!(read, recording);
    let again = replayed(&read);
    assert_eq!((&again.report.digest, again.parted), (&report.digest, None));
    assert_eq!((again.exit_code(), again.carried_out), (0, read.len()));
}

#[test]
fn a_recording_does_not_depend_on_fault_probabilities() {
    let (scenario, text) = scenario("[network]\nloss = \"5/1000\"\nduplicate = \"5/1000\"\n");
    let (report, mut recording) = record(&scenario, text, 9);
    assert!(report.count("fault.loss") > 0, "{:?}", report.faults);
    recording.text = recording.text.replace("loss = \"5/1000\"", "loss = \"999/1000\"");
    let again = replayed(&recording);
    assert_eq!((again.report.digest, again.parted), (report.digest, None));
    recording.chances = Arc::default();
    let without = replayed(&recording);
    assert_eq!(without.report.count("fault.loss"), 0, "faults that are not recorded do not happen");
    assert!(without.parted.is_some());
}

#[test]
fn a_replay_reports_where_it_diverged() {
    let (scenario, text) = scenario("");
    let (_, mut recording) = record(&scenario, text, 9);
    let middle = recording.decisions.len() / 2;
    recording.decisions.truncate(middle);
    let diverged = replayed(&recording);
    assert!(diverged.parted.is_some_and(|(before, after)| before < after));
    let reason = "half of the scenario's faults are missing";
    assert_eq!(
        (diverged.report.verdict, diverged.exit_code()),
        (Verdict::Undecided, 3),
        "{reason}"
    );
}

#[test]
fn a_run_with_an_unmet_requirement_is_undecided() {
    let (scenario, _) = scenario("require = [\"fault.wipe >= 1\"]");
    let report = execute(&scenario, 1);
    assert_eq!(report.verdict, Verdict::Undecided, "{:?}", report.findings);
}

#[test]
fn a_second_broker_shutdown_passes_the_conformance_checks() {
    let text = "# Twice.\nconformance = true\n\
                [[step]]\nafter = \"1s\"\ndo = [\"shutdown b3\", \"shutdown b3\"]\n\
                [[step]]\nafter = \"2s\"\ndo = \"end\"\n";
    let report = execute(&parse(text), 1);
    assert_eq!(report.verdict, Verdict::Held, "{:?}", report.findings);
}

#[test]
fn a_run_without_activity_is_undecided() {
    let text = "# Nothing is lost.\n[workload]\nproducers = 0\n[phases]\nsafety = \"1s\"\n";
    let report = execute(&parse(text), 1);
    assert_eq!(report.verdict, Verdict::Undecided, "{:?}", report.findings);
}

#[test]
fn tcp_retransmission_delays_messages_without_loss_or_reordering() {
    let (scenario, _) = scenario("[network]\nresend = \"1/50\"\n");
    let report = execute(&scenario, 4);
    assert_eq!(report.verdict, Verdict::Held, "{} {:?}", report.why, report.findings);
    assert!(report.count("fault.delay") > 10, "{:?}", report.faults);
    assert_eq!((report.count("fault.loss"), report.count("fault.reorder")), (0, 0));
}

#[test]
fn a_process_cut_off_from_the_core_is_fully_isolated() {
    let (scenario, _) = scenario("");
    let mut run = Run::new(&scenario, 5, true);
    while !matches!(run.phase, Phase::Safety { .. }) {
        assert!(run.step(), "the cluster boots");
    }
    run.heal_core();
    let processes: Vec<ProcessId> = run.cluster.everybody().collect();
    let outside: Vec<ProcessId> =
        processes.iter().copied().filter(|process| !run.faults.core.contains(process)).collect();
    let [down, healthy, ..] = *outside else { panic!("a broker and a controller are left out") };
    run.world.block(run.faults.core[0], down);
    run.heal_core();
    for one in processes.iter().copied() {
        for other in processes.iter().copied().filter(|other| *other != one) {
            assert_eq!(run.world.is_blocked(one, other), one == down || other == down);
        }
    }
    assert!(
        run.world.is_blocked(healthy, down),
        "it is also isolated from healthy processes outside the core"
    );
}

#[test]
fn a_swarm_draws_the_fault_budget_unless_the_scenario_sets_it() {
    let off = |more: &str| {
        let (scenario, _) = scenario(more);
        (0..40).filter(|seed| !crate::fault::has_fault_budget(&scenario, Seed(*seed))).count()
    };
    assert_eq!(off(""), 0);
    let drawn = off("swarm = true");
    assert!((4..=16).contains(&drawn), "{drawn} of 40");
    assert_eq!(off("swarm = true\n[fault-budget]\non = true"), 0);
    assert_eq!(off("[fault-budget]\non = false"), 40);
}

#[test]
fn without_a_fault_budget_only_safety_is_checked() {
    for on in [true, false] {
        let (scenario, _) = scenario(&format!("[fault-budget]\non = {on}"));
        let report = execute(&scenario, 1);
        assert_eq!((report.has_fault_budget, report.verdict), (on, Verdict::Held));
        // J8 (every record was read) is checked only after the liveness phase.
        assert_eq!(report.count("check.J8") > 0, on);
    }
}
