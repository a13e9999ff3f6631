//! Snapshot tests of the group transition tables, generated from the implementation.

use std::fmt::Write as _;
use std::string::String;

use super::classic::{SESSION, described, heartbeat, join, leave, stable, sync};
use super::*;
use crate::coordinator::group::record::{CurrentValue, Held};
use crate::message::consumer_group::ConsumerGroupHeartbeatRequest;

type Trigger = (&'static str, fn(&mut Rig, &Arc<str>));

/// Returns a classic group in each state, with the id of a current or former member.
fn classic_groups() -> [(&'static str, Rig, Arc<str>); 5] {
    let (stable, ids) = stable(1);
    let id = &ids[0];
    let mut preparing = stable.clone();
    preparing.send(join(""));
    let mut completing = stable.clone();
    completing.send(join(id));
    let mut empty = stable.clone();
    empty.call(leave(id, None));
    empty.commit();
    [
        ("no group", Rig::new(), id.clone()),
        ("Empty", empty, id.clone()),
        ("PreparingRebalance", preparing, id.clone()),
        ("CompletingRebalance", completing, id.clone()),
        ("Stable", stable, id.clone()),
    ]
}

fn generation(rig: &Rig) -> i32 {
    let group = rig.coordinator.groups.classic(GROUP);
    group.map_or(0, |group| group.generation)
}

const TRIGGERS: &[Trigger] = &[
    ("new member joins", |rig, _| {
        rig.send(join(""));
    }),
    ("member rejoins", |rig, id| {
        rig.send(join(id));
    }),
    ("leader syncs", |rig, id| {
        rig.send(sync(id, generation(rig), &[(id, &[0])]));
    }),
    ("leader syncs, committed", |rig, id| {
        rig.send(sync(id, generation(rig), &[(id, &[0])]));
        rig.commit();
    }),
    ("leader syncs, rejected", |rig, id| {
        rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
        rig.send(sync(id, generation(rig), &[(id, &[0])]));
        rig.log.refuses = None;
    }),
    ("heartbeat", |rig, id| {
        rig.send(heartbeat(id, generation(rig)));
    }),
    ("member leaves", |rig, id| {
        rig.send(leave(id, None));
    }),
    ("plain commit", |rig, _| {
        rig.send(commit(non_member(), 5));
    }),
    ("member commits", |rig, id| {
        rig.send(commit(member(id, generation(rig)), 5));
    }),
    ("session timeout", |rig, _| rig.pass(SESSION)),
    ("rebalance timeout", |rig, _| rig.pass(Duration::from_secs(61))),
    ("deleted", |rig, _| {
        let groups = alloc::vec![GROUP.into()];
        let delete = crate::message::group::DeleteGroupsRequest { groups };
        rig.send(Request::DeleteGroups(delete));
    }),
    ("coordinator fails", |rig, _| rig.fail_over()),
];

#[test]
fn the_classic_transition_table_is_known() {
    let mut table = String::new();
    for (name, mut start, id) in classic_groups() {
        start.commit();
        writeln!(table, "{name}").unwrap();
        let before = generation(&start);
        for (event, trigger) in TRIGGERS {
            let mut rig = start.clone();
            rig.responses.clear();
            trigger(&mut rig, &id);
            let responses: Vec<_> =
                rig.responses.iter().map(|(_, response)| error(response)).collect();
            let increase = generation(&rig) - before;
            let state = described(&mut rig).state;
            let mut line = std::format!("  {event:<24} -> {state}");
            if increase != 0 {
                write!(line, ", generation {increase:+}").unwrap();
            }
            for response in responses {
                write!(line, ", {response}").unwrap();
            }
            writeln!(table, "{line}").unwrap();
        }
    }
    insta::assert_snapshot!(table);
}

type HeartbeatTrigger = (&'static str, fn(&mut Rig) -> Option<ConsumerGroupHeartbeatRequest>);

/// Returns groups of two or three members in which member `b` is in each possible state.
fn members() -> [(&'static str, Rig); 5] {
    let two = consumer::two();
    let mut shrinking = two.clone();
    shrinking.heartbeat(consumer::join("c"));
    let mut unrevoked = shrinking.clone();
    unrevoked.heartbeat(consumer::unchanged("b", 2));
    let mut unreleased = Rig::new();
    unreleased.heartbeat(consumer::join("a"));
    unreleased.heartbeat(consumer::join("b"));
    let mut growing = two.clone();
    growing.heartbeat(consumer::unchanged("a", -1));
    [
        ("Stable", two),
        ("Stable, target shrank", shrinking),
        ("Stable, another left", growing),
        ("UnrevokedPartitions", unrevoked),
        ("UnreleasedPartitions", unreleased),
    ]
}

const HEARTBEATS: &[HeartbeatTrigger] = &[
    ("heartbeat", |rig| Some(consumer::unchanged("b", epoch(rig)))),
    ("owns its assignment", |rig| {
        let held = current(rig).map(|current| current.assigned.clone()).unwrap_or_default();
        let held: Vec<i32> = held.keys().map(|(_, partition)| *partition).collect();
        Some(consumer::owning("b", epoch(rig), &held))
    }),
    ("owns all partitions", |rig| Some(consumer::owning("b", epoch(rig), &[0, 1, 2, 3]))),
    ("future epoch", |rig| Some(consumer::unchanged("b", epoch(rig) + 1))),
    ("rejoins", |_| Some(consumer::join("b"))),
    ("leaves", |_| Some(consumer::unchanged("b", -1))),
    ("another leaves, heartbeat", |rig| {
        rig.heartbeat(consumer::unchanged("a", -1));
        Some(consumer::unchanged("b", epoch(rig)))
    }),
    ("rebalance timeout", |rig| {
        rig.run_for(consumer::REBALANCE);
        None
    }),
    ("session timeout", |rig| {
        rig.run_for(rig.config.group_consumer_session_timeout);
        None
    }),
    ("coordinator fails", |rig| {
        rig.fail_over();
        None
    }),
];

fn current(rig: &Rig) -> Option<&CurrentValue> {
    Some(&rig.coordinator.groups.consumer(GROUP)?.members.get("b")?.current)
}

fn epoch(rig: &Rig) -> i32 {
    current(rig).map_or(0, |current| current.epoch)
}

#[test]
fn the_member_transition_table_is_known() {
    let mut table = String::new();
    for (name, start) in members() {
        writeln!(table, "{name}, epoch {}", epoch(&start)).unwrap();
        for (event, trigger) in HEARTBEATS {
            let mut rig = start.clone();
            let response = trigger(&mut rig).map(|request| rig.heartbeat(request));
            let mut line = std::format!("  {event:<26} -> ");
            match current(&rig) {
                None => line.push_str("gone"),
                Some(now) => {
                    let numbers = |set: &Held| -> Vec<i32> {
                        set.keys().map(|(_, partition)| *partition).collect()
                    };
                    let has = numbers(&now.assigned);
                    let revoking = numbers(&now.revoking);
                    write!(line, "{:?}, epoch {}, has {has:?}", now.state, now.epoch).unwrap();
                    if !revoking.is_empty() {
                        write!(line, ", revoking {revoking:?}").unwrap();
                    }
                }
            }
            if let Some(response) = response.filter(|response| !response.error.is_ok()) {
                write!(line, ", {}", response.error).unwrap();
            }
            writeln!(table, "{line}").unwrap();
        }
    }
    insta::assert_snapshot!(table);
}
