//! A snapshot test of a replica's role transitions.

use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::*;

type Trigger = (&'static str, fn(&World, &mut Host));

/// Shrinks the ISR in a newer partition epoch, keeping the leader.
fn shrinks(world: &World, host: &mut Host) {
    let leader = match (host.replica.leads(), host.replica.follows()) {
        (true, _) => 1,
        (false, Some(leader)) => leader.0,
        (false, None) => -1,
    };
    let mut image = partition(leader, 2, &[leader]);
    image.partition_epoch = PartitionEpoch(21);
    host.apply(world, &image);
}

fn reassigned() -> PartitionImage {
    PartitionImage { replicas: [2, 3].map(NodeId).into(), ..partition(2, 3, &[2, 3]) }
}

const TRIGGERS: &[Trigger] = &[
    ("older registration: 2 leads", |world, host| host.apply(world, &partition(2, 1, &[1, 2, 3]))),
    ("same again: 1 leads", |world, host| host.apply(world, &partition(1, 2, &[1, 2, 3]))),
    ("same leader, smaller ISR", shrinks),
    ("new epoch: 1 leads", |world, host| host.apply(world, &partition(1, 3, &[1, 2, 3]))),
    ("new epoch: 2 leads", |world, host| host.apply(world, &partition(2, 3, &[1, 2, 3]))),
    ("new epoch: 3 leads", |world, host| host.apply(world, &partition(3, 3, &[1, 2, 3]))),
    ("new epoch: no leader", |world, host| host.apply(world, &partition(-1, 3, &[1, 2, 3]))),
    ("new epoch: moved away", |world, host| host.apply(world, &reassigned())),
    ("an incarnation too old: 2 leads", |world, host| {
        host.epoch = BrokerEpoch(9);
        host.apply(world, &partition(2, 3, &[1, 2, 3]));
    }),
    ("stopped", |_, host| {
        let mut out = Effects::new();
        host.replica.stop(&mut out);
        host.settle(out);
    }),
];

/// Returns the start states of broker 1 in epoch 2.
fn starts(world: &World) -> [(&'static str, Host); 5] {
    let build = |image: &PartitionImage| {
        let mut host = world.host(1);
        host.apply(world, image);
        host
    };
    let leader = build(&partition(1, 2, &[1, 2, 3]));
    let mut waits = world.host(1);
    waits.apply(world, &partition(1, 2, &[1, 2]));
    let mut other = world.host(3);
    other.apply(world, &partition(1, 2, &[1, 2]));
    waits.put(world, "a");
    other.catch_up(world, &mut waits);
    assert!(waits.proposal(world).is_some(), "broker 3 is proposed for the ISR");
    [
        ("New", world.host(1)),
        ("Leader", leader),
        ("Leader, a join pending", waits),
        ("Follower of 2", build(&partition(2, 2, &[1, 2, 3]))),
        ("No leader", build(&partition(-1, 2, &[1, 2, 3]))),
    ]
}

fn describe(host: &Host) -> String {
    let role = match (host.replica.leads(), host.replica.follows()) {
        (true, _) => {
            let (committed, maximal) = host.isr();
            let list = |nodes: &[NodeId]| {
                let nodes: Vec<String> = nodes.iter().map(|node| format!("{node}")).collect();
                nodes.join(" ")
            };
            format!("leads, ISR {}, at most {}", list(&committed), list(&maximal))
        }
        (false, Some(leader)) => format!("follows {leader}"),
        (false, None) => "idle".into(),
    };
    format!(
        "{role}, leader epoch {}, log epoch {}",
        host.replica.leader_epoch().0,
        host.replica.log().last_epoch().0
    )
}

fn event_names(host: &Host) -> String {
    let names = host.notes.iter().map(|event| {
        let text = format!("{event:?}");
        text.split([' ', '{']).next().map(String::from).expect("an event has a name")
    });
    names.collect::<Vec<String>>().join(" ")
}

#[test]
fn the_transition_table_is_known() {
    let world = World::new(1);
    let mut table = String::new();
    for (name, mut start) in starts(&world) {
        start.notes.clear();
        writeln!(table, "{name}: {}", describe(&start)).expect("writing to a String cannot fail");
        for (event, trigger) in TRIGGERS {
            let mut host = start.clone();
            trigger(&world, &mut host);
            if describe(&host) != describe(&start) || !host.notes.is_empty() {
                let now = describe(&host);
                let notes = event_names(&host);
                writeln!(table, "  {event:<32} -> {now}; {notes}")
                    .expect("writing to a String cannot fail");
            }
        }
    }
    insta::assert_snapshot!(table);
}
