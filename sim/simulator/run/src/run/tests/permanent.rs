//! Tests permanent faults (`for = "ever"`): the failed process stays down, and the others must make
//! whatever progress is still possible.

use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::script::Role;
use seedlog_world::ProcessId;

use super::{parse, replayed};
use crate::execute::{execute, record};
use crate::run::{Phase, Run, Verdict};

const KINDS: [&str; 6] = ["crash", "power", "wipe", "shutdown", "pause", "isolate"];

/// Returns a scenario with three brokers, replication factor 3, and one permanent fault source.
fn text(kind: &str, target: &str, more: &str) -> String {
    format!(
        "# Nothing is lost.\n[topic]\nmin.insync.replicas = 2\n\
         [[topics]]\nname = \"orders\"\npartitions = 4\n\
         [phases]\nsafety = \"20s\"\n[producer]\nrequest.timeout.ms = 2000\n\
         delivery.timeout.ms = 10000\n\
         [[fault]]\nkind = {kind:?}\ntarget = {target:?}\nevery = \"1s..4s\"\n\
         for = \"ever\"\n{more}"
    )
}

/// Runs to the end, and asserts that the run holds.
fn held(text: &str, seed: u64) -> Run {
    let mut run = Run::new(&parse(text), seed, true);
    run.finish_all();
    let report = run.report();
    assert_eq!(report.verdict, Verdict::Held, "{text}\nseed {seed}: {report:#?}");
    run
}

fn is_down(run: &Run, process: ProcessId) -> bool {
    let world = &run.world;
    // A healthy process has one blocked link too: the one to the isolated process.
    let cut = world.processes().filter(|other| world.is_blocked(process, *other)).count() > 1;
    !world.is_up(process) || world.is_paused(process) || cut
}

#[test]
fn the_cluster_survives_a_permanent_broker_failure() {
    for kind in KINDS {
        for seed in 0..3 {
            let run = held(&text(kind, "broker", "count = 1\n"), seed);
            let [gone] = run.faults.gone[..] else {
                panic!("{kind} {seed}: {:?}", run.faults.gone)
            };
            assert!(is_down(&run, gone), "{kind} {seed}");
            let remaining = run.cluster.everybody().filter(|process| *process != gone);
            assert!(remaining.into_iter().all(|process| !is_down(&run, process)), "{kind} {seed}");
        }
    }
}

#[test]
fn with_too_few_replicas_sends_fail_without_a_violation() {
    for seed in 0..4 {
        let text = text("crash", "broker", "[fault-budget]\nbrokers = 2\n");
        let mut run = Run::new(&parse(&text), seed, true);
        while run.faults.gone.len() < 2 {
            assert!(run.step(), "{seed}: two brokers fail before the run ends");
        }
        // Responses may still be in flight.
        let until = run.world.now() + crate::run::TICK;
        while run.world.now() < until {
            run.step();
        }
        let count = |run: &Run| {
            let report = run.report();
            (report.acked, report.ok + report.fail + report.info)
        };
        let before = count(&run);
        run.finish_all();
        let after = count(&run);
        assert_eq!(run.report().verdict, Verdict::Held, "{seed}: {:#?}", run.report());
        assert_eq!(after.0, before.0, "{seed}");
        assert!(after.1 > before.1, "{seed}: later sends fail: {before:?} {after:?}");
    }
}

/// Three seconds are too short for the cluster to detect a failed leader.
#[test]
fn the_remaining_servers_must_make_progress() {
    let lasts = ["safety = \"20s\"", "safety = \"4s\"\nliveness = \"3s\""];
    let text = text("crash", "leader", "count = 1\n").replace(lasts[0], lasts[1]);
    let report = execute(&parse(&text), 1);
    assert_eq!(report.broken(), ["L0"], "{report:#?}");
}

/// A transaction's offsets are committed, but its output topic has too few replicas to complete it.
#[test]
fn output_of_a_transaction_that_cannot_end_is_not_required() {
    let app = "when = \"PrepareCommit\"\n\
               [fault-budget]\nbrokers = 2\nrequire = [\"processed >= 0\"]\n\
               [[topics]]\nname = \"copies\"\npartitions = 4\n\
               [[app]]\nkind = \"copy\"\ninput = \"orders\"\noutput = \"copies\"\n\
               delivery = \"exactly-once\"\nsession.timeout.ms = 6000\n";
    for seed in 0..8 {
        let run = held(&text("crash", "transaction-coordinator", app), seed);
        assert_eq!(run.faults.gone.len(), 2, "{seed}");
    }
}

#[test]
fn remaining_members_take_over_and_failed_ones_need_not_read() {
    let group = "[workload]\nconsumers = 3\n[group]\n[consumer]\nsession.timeout.ms = 6000\n";
    for kind in KINDS.into_iter().filter(|kind| *kind != "wipe") {
        let all = held(&text(kind, "consumer", group), 1);
        assert_eq!(all.faults.gone.len(), 3, "{kind}");
        let one = held(&text(kind, "consumer", &format!("count = 1\n{group}")), 1);
        let left =
            one.workload.members.iter().filter(|member| !one.faults.gone.contains(&member.process));
        let owned: usize = left.map(|member| member.owned().len()).sum();
        assert_eq!((one.faults.gone.len(), owned), (1, 4), "{kind}");
    }
}

#[test]
fn permanent_isolation_outlasts_other_repairs() {
    let others = "count = 1\n[[fault]]\nkind = \"split\"\nevery = \"1s..2s\"\nfor = \"1s..2s\"\n\
                  [[fault]]\nkind = \"cut\"\nevery = \"100ms..500ms\"\nfor = \"100ms..500ms\"\n\
                  [fault-budget]\nbrokers = 2\n";
    let run = held(&text("isolate", "broker", others), 1);
    let gone = run.faults.gone[0];
    let mut others = run.cluster.everybody().filter(|process| *process != gone);
    assert!(
        others.all(|other| {
            run.world.is_blocked(gone, other) && run.world.is_blocked(other, gone)
        })
    );
}

#[test]
fn a_script_can_abandon_a_process() {
    let text = "# Nothing is lost.\n[topic]\nmin.insync.replicas = 2\n\
                [[step]]\ndo = [\"crash b2\", \"abandon b2\"]\n[[step]]\nafter = \"5s\"\n";
    let run = held(text, 1);
    let second = run.cluster.all(Role::Broker).nth(1);
    assert_eq!((run.faults.gone.first().copied(), run.phase()), (second, &Phase::Over));
    assert!(!run.world.is_up(run.faults.gone[0]));
}

#[test]
fn a_replay_repeats_permanent_faults() {
    let text = text("crash", "broker", "count = 1\n");
    let (report, recording) = record(&parse(&text), text, 2);
    let again = replayed(&recording);
    assert_eq!((again.parted, again.report.digest), (None, report.digest));
    assert_eq!(execute(&parse(&recording.text), 2).events, report.events);
}

#[test]
fn only_outages_can_be_permanent() {
    let text = |kind: &str, lasts: &str| {
        let text = format!("# A.\n[[fault]]\nkind = {kind:?}\nfor = {lasts:?}\n");
        Scenario::parse("s.toml", &text, &[]).map(|_| ()).map_err(|error| error.to_string())
    };
    for kind in KINDS {
        assert_eq!(text(kind, "ever"), Ok(()), "{kind}");
    }
    let expected = "s.toml:4: fault[0].for: a \"lag\" fault cannot be permanent; give a duration, \
                    or use one of these kinds: crash, power, wipe, shutdown, pause, isolate";
    assert_eq!(text("lag", "ever"), Err(expected.into()));
    let error = text("crash", "forever").expect_err("it is not a duration");
    assert!(
        error.ends_with("found \"forever\"; or write \"ever\" for a permanent fault"),
        "{error}"
    );
}
