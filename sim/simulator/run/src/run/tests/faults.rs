//! Tests that each fault source injects its fault and repairs it.

use std::collections::BTreeSet;

use seedlog::broker::Broker;
use seedlog::time::Duration;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::{Action, LinkAct, ProcessAct, ProcessSet, Role};
use seedlog_world::ProcessId;

use super::parse;
use crate::run::{Phase, Run};

/// Returns a run with one fault source, just after its first fault began.
fn after_first_fault(source: &str) -> Run {
    after_first_fault_of(source, 1)
}

fn after_first_fault_of(source: &str, seed: u64) -> Run {
    let text = format!(
        "# One source.\n[cluster]\nbrokers = 3\ncontrollers = 3\n\
         [[fault]]\n{source}\nevery = \"1s\"\nfor = \"2s\"\n"
    );
    let mut run = Run::new(&parse(&text), seed, true);
    while run.faults.sources[0].begun == 0 {
        assert!(run.step(), "the source begins a fault before the run ends");
    }
    run
}

type Links = BTreeSet<(ProcessId, ProcessId)>;

/// Returns the links that `accept` selects by their sender and receiver.
fn links(run: &Run, accept: impl Fn(ProcessId, ProcessId) -> bool) -> Links {
    let all: Vec<ProcessId> = run.world.processes().collect();
    let pairs = all.iter().flat_map(|from| all.iter().map(move |to| (*from, *to)));
    pairs.filter(|(from, to)| from != to && accept(*from, *to)).collect()
}

fn blocked(run: &Run) -> Links {
    links(run, |from, to| run.world.is_blocked(from, to))
}

/// Checks that the source ends its fault before it begins the next.
fn ends_before_the_next(mut run: Run) {
    while run.faults.sources[0].begun == 1 && !blocked(&run).is_empty() {
        assert!(run.step(), "a fault ends before the run does");
    }
    assert_eq!(blocked(&run), BTreeSet::new());
}

#[test]
fn isolate_deafen_and_mute_block_their_directions() {
    for (kind, target, inbound, outbound) in [
        ("isolate", "broker", true, true),
        ("deafen", "controller", true, false),
        ("mute", "server", false, true),
    ] {
        let run = after_first_fault(&format!("kind = {kind:?}\ntarget = {target:?}"));
        let victim = run.faults.sources[0].away[0];
        let expected =
            links(&run, |from, to| (inbound && to == victim) || (outbound && from == victim));
        assert_eq!(blocked(&run), expected, "{kind}");
        ends_before_the_next(run);
    }
}

#[test]
fn split_partitions_the_network_in_two() {
    let run = after_first_fault("kind = \"split\"");
    let inside: BTreeSet<ProcessId> = run.faults.sources[0].away.iter().copied().collect();
    let all: Vec<ProcessId> = run.world.processes().collect();
    assert!(!inside.is_empty() && inside.len() < all.len(), "{inside:?} of {all:?}");
    let across = links(&run, |from, to| inside.contains(&from) != inside.contains(&to));
    assert_eq!(blocked(&run), across);
    ends_before_the_next(run);
}

#[test]
fn cut_targets_a_link_in_use() {
    for seed in 0..20 {
        let run = after_first_fault_of("kind = \"cut\"\ntarget = \"client\"", seed);
        let blocked: Vec<(ProcessId, ProcessId)> = blocked(&run).into_iter().collect();
        let [(from, to)] = blocked[..] else { panic!("seed {seed}: {blocked:?}") };
        assert!(
            run.world.peers(from, Duration::from_secs(3)).contains(&to),
            "seed {seed}: {from:?} to {to:?}"
        );
    }
}

#[test]
fn a_rolling_restart_takes_every_server_in_turn_and_one_at_a_time() {
    let mut run = after_first_fault("kind = \"roll\"");
    let servers: Vec<ProcessId> = run.cluster.servers().collect();
    let mut incarnations: Vec<u32> =
        servers.iter().map(|server| run.world.incarnation(*server)).collect();
    let mut restarted = Vec::new();
    while restarted.len() < servers.len() {
        let down = servers.iter().filter(|server| !run.world.is_up(**server)).count();
        assert!(down <= 1, "{down} are down at the same time");
        for (server, incarnation) in servers.iter().zip(&mut incarnations) {
            if run.world.incarnation(*server) != *incarnation {
                *incarnation = run.world.incarnation(*server);
                restarted.push(*server);
            }
        }
        assert!(run.step(), "only {restarted:?} of {servers:?} were restarted");
    }
    assert_eq!(restarted, servers, "each server restarts once, in order");
}

/// Returns a fault-free run with three brokers that host all partitions, a few seconds into the
/// safety phase.
fn stable_run() -> Run {
    let text = "# Calm.\n[cluster]\nbrokers = 3\ncontrollers = 3\n\
                [controller]\nbroker.session.timeout.ms = 9000\n";
    let mut run = Run::new(&parse(text), 1, true);
    while !matches!(run.phase(), Phase::Safety { .. }) {
        assert!(run.step(), "the cluster boots");
    }
    advance(&mut run, Duration::from_secs(3));
    run
}

fn advance(run: &mut Run, by: Duration) {
    let until = run.world.now() + by;
    while run.world.now() < until {
        assert!(run.step(), "the run continues");
    }
}

fn brokers(run: &Run) -> [ProcessId; 3] {
    let brokers: Vec<ProcessId> = run.cluster.all(Role::Broker).collect();
    brokers.try_into().expect("there are three")
}

/// Restarts the second broker, which invalidates its ISR membership. Returns whether the core can
/// then omit the third broker and rely on the first alone.
fn relies_on_first(run: &mut Run) -> bool {
    let [_, second, third] = brokers(run);
    let restart = Action::Process(ProcessAct::Restart, run.cluster.only(second));
    run.decided(&restart);
    run.refresh_metadata();
    run.survivors().can_do_without(&[third])
}

#[test]
fn a_core_can_rely_on_one_healthy_broker() {
    assert!(relies_on_first(&mut stable_run()));
}

#[test]
fn a_core_does_not_rely_on_a_broker_that_is_shutting_down() {
    let mut run = stable_run();
    let [first, ..] = brokers(&run);
    let shutdown = Action::Process(ProcessAct::Shutdown, run.cluster.only(first));
    run.decided(&shutdown);
    let shuts_down = |run: &Run| {
        let broker = run.world.node(first).and_then(Process::broker);
        broker.is_some_and(Broker::is_shutting_down)
    };
    while !shuts_down(&run) {
        assert!(run.step(), "the run continues");
    }
    assert!(!relies_on_first(&mut run));
}

#[test]
fn a_core_does_not_rely_on_a_broker_cut_off_from_the_controller() {
    let mut run = stable_run();
    let [first, ..] = brokers(&run);
    let cut = Action::Link(LinkAct::Cut, run.cluster.only(first), ProcessSet::Everybody, true);
    run.decided(&cut);
    advance(&mut run, Duration::from_secs(5));
    let node = run.cluster.node(first).expect("a broker is a node");
    run.refresh_metadata();
    assert!(run.view().image.is_active(node), "not fenced yet");
    assert!(!relies_on_first(&mut run));
}

#[test]
fn a_start_during_shutdown_waits_for_the_shutdown() {
    let mut run = stable_run();
    let [first, ..] = brokers(&run);
    for act in [ProcessAct::Shutdown, ProcessAct::Start] {
        let action = Action::Process(act, run.cluster.only(first));
        run.decided(&action);
    }
    let before = run.world.incarnation(first);
    advance(&mut run, Duration::from_secs(20));
    assert!(run.world.is_up(first));
    assert_eq!(run.world.incarnation(first), before + 1, "once");
}

#[test]
fn clients_still_reach_a_server_that_is_stranded() {
    for seed in 0..4 {
        let run = after_first_fault_of("kind = \"strand\"", seed);
        let victim = run.faults.sources[0].away[0];
        let cut = blocked(&run);
        let is_server = |process| run.cluster.node(process).is_some();
        assert!(!cut.is_empty());
        assert!(
            cut.iter().all(|(a, b)| [*a, *b].contains(&victim) && is_server(*a) && is_server(*b))
        );
        ends_before_the_next(run);
    }
}

#[test]
fn only_messages_of_the_named_api_are_held_or_lost() {
    for (kind, api, is_used) in
        [("hold", "Produce", true), ("lose", "Fetch", true), ("hold", "EndTxn", false)]
    {
        let mut run = after_first_fault(&format!("kind = {kind:?}\napis = [{api:?}]"));
        assert_eq!(matches!(run.faults.sources[0].undo[..], [Action::Drop(_)]), kind == "lose");
        while run.faults.sources[0].begun == 1 && run.step() {}
        assert_eq!(run.report().count("fault.hold") > 0, is_used, "{kind} {api}");
    }
}

#[test]
fn a_triggered_fault_targets_the_triggering_server() {
    let other = "[[fault]]\nkind = \"crash\"\ntarget = \"active-controller\"";
    let source =
        format!("kind = \"clock-jump\"\nwhen = \"leads-quorum\"\nevery = \"1ms\"\n{other}");
    let mut run = after_first_fault(&source);
    assert_eq!(run.watch.marks.controllers, 2, "the fault waited for an election");
    let true_time = run.world.clock(run.cluster.admin()).wall;
    let skewed = run.cluster.servers().find(|it| run.world.clock(*it).wall != true_time);
    while run.view().controller().is_none() && run.step() {}
    assert_eq!(skewed, run.view().controller());
}
