//! Table-driven tests of the assignors. A member row holds the id, the topics, the owned partitions
//! and the generation.

use std::string::{String, ToString as _};
use std::{format, vec};

use super::*;
use crate::defect::Defect;

type Row<'a> = (&'a str, &'a str, &'a str, i32);

/// Parses a list of partitions such as `t0 u1`.
fn partitions(text: &str) -> Vec<Partition> {
    let one = |word: &str| {
        let (topic, partition) = word.split_at(1);
        (TopicName::from(topic), partition.parse().expect("the partition is a number"))
    };
    text.split_whitespace().map(one).collect()
}

fn member(row: Row<'_>) -> Member {
    let (id, topics, owned, generation) = row;
    let instance = id.strip_prefix('!').map(Arc::from);
    let topics = topics.split_whitespace().map(TopicName::from).collect();
    Member { id: id.into(), instance, topics, owned: partitions(owned), generation }
}

fn counts(text: &str) -> Counts {
    partitions(text).into_iter().collect()
}

fn shown(assigned: &Assignments) -> String {
    let part = |partitions: &Vec<Partition>| {
        let mut sorted = partitions.clone();
        sorted.sort();
        let words = sorted.iter().map(|(topic, partition)| format!("{topic}{partition}"));
        words.collect::<Vec<_>>().join(" ")
    };
    let members = assigned.iter().map(|(id, partitions)| format!("{id}: {}", part(partitions)));
    members.collect::<Vec<_>>().join(", ")
}

fn assign(strategy: AssignmentStrategy, sizes: &str, members: &[Row<'_>]) -> String {
    let members: Vec<Member> = members.iter().copied().map(member).collect();
    shown(&Assignor::Known(strategy).assign(&members, &counts(sizes), Defects::NONE))
}

#[test]
fn range_assigns_consecutive_partitions_of_each_topic() {
    let both = [("a", "t u", "", -1), ("b", "t u", "", -1)];
    let table = [
        ("t3 u3", &both[..], "a: t0 t1 u0 u1, b: t2 u2"),
        ("t2 u2", &both, "a: t0 u0, b: t1 u1"),
        ("t1", &both, "a: t0, b: "),
        ("t2 u2", &[("a", "t", "", -1), ("b", "t u", "", -1)], "a: t0, b: t1 u0 u1"),
        ("t3", &[("a", "t", "", -1), ("!b", "t", "", -1)], "!b: t0 t1, a: t2"),
        ("t3", &[("a", "gone", "", -1)], "a: "),
    ];
    for (sizes, members, expected) in table {
        assert_eq!(assign(AssignmentStrategy::Range, sizes, members), expected, "{sizes}");
    }
}

#[test]
fn round_robin_goes_through_all_partitions_of_all_topics() {
    let both = [("a", "t u", "", -1), ("b", "t u", "", -1)];
    let table = [
        ("t3 u3", &both[..], "a: t0 t2 u1, b: t1 u0 u2"),
        ("t1 u2", &[("a", "u", "", -1), ("b", "t u", "", -1)], "a: u0, b: t0 u1"),
        ("t2 x9", &both, "a: t0, b: t1"),
    ];
    for (sizes, members, expected) in table {
        assert_eq!(assign(AssignmentStrategy::RoundRobin, sizes, members), expected, "{sizes}");
    }
}

#[test]
fn sticky_is_even_and_moves_no_more_than_it_must() {
    let table = [
        ("t4", vec![("a", "t", "", -1), ("b", "t", "", -1)], "a: t0 t2, b: t1 t3"),
        // A new member takes partitions from the member that has the most.
        ("t4", vec![("a", "t", "t0 t1 t2 t3", 3), ("b", "t", "", -1)], "a: t0 t1, b: t2 t3"),
        (
            "t4",
            vec![("a", "t", "t0 t1", 3), ("b", "t", "t2 t3", 3), ("c", "t", "", -1)],
            "a: t0, b: t2 t3, c: t1",
        ),
        // A member left.
        ("t4", vec![("a", "t", "t0", 3), ("b", "t", "t2 t3", 3)], "a: t0 t1, b: t2 t3"),
        // Deleted and unsubscribed partitions are dropped.
        ("t2", vec![("a", "t", "t0 t5 u0", 3)], "a: t0 t1"),
        // Only one member subscribes to u.
        ("t2 u4", vec![("a", "t u", "t0", 3), ("b", "t", "t1", 3)], "a: u0 u1 u2 u3, b: t0 t1"),
        // The claim with the highest generation wins.
        ("t2", vec![("a", "t", "t0 t1", 2), ("b", "t", "t1", 3)], "a: t0, b: t1"),
        ("t1", vec![("a", "t", "t0", 2), ("b", "t", "t0", 3)], "a: , b: t0"),
    ];
    for (sizes, members, expected) in table {
        assert_eq!(assign(AssignmentStrategy::Sticky, sizes, &members), expected, "{members:?}");
    }
}

#[test]
fn cooperative_revokes_in_one_rebalance_and_assigns_in_the_next() {
    let table = [
        ("t4", vec![("a", "t", "t0 t1 t2 t3", 3), ("b", "t", "", -1)], "a: t0 t1, b: "),
        ("t4", vec![("a", "t", "t0 t1", 4), ("b", "t", "", 4)], "a: t0 t1, b: t2 t3"),
        // A stale claim blocks a move, but the current owner keeps its partitions.
        ("t2", vec![("a", "t", "t0", 2), ("b", "t", "t0 t1", 3)], "a: , b: t0"),
        ("t1", vec![("a", "t", "t0", 2), ("b", "t", "t0", 3)], "a: , b: t0"),
        // Claims with the same generation cancel out.
        ("t1", vec![("a", "t", "t0", 3), ("b", "t", "t0", 3)], "a: , b: "),
    ];
    for (sizes, members, expected) in table {
        let strategy = AssignmentStrategy::CooperativeSticky;
        assert_eq!(assign(strategy, sizes, &members), expected, "{members:?}");
    }
}

#[test]
fn assign_before_revoke_defect_assigns_an_owned_partition() {
    let members = [("a", "t", "t0 t1", 3), ("b", "t", "", -1)].map(member);
    let cooperative = Assignor::Known(AssignmentStrategy::CooperativeSticky);
    let given = |defects| shown(&cooperative.assign(&members, &counts("t2"), defects));
    assert_eq!(given(Defects::NONE), "a: t0, b: ");
    let broken = Defects::NONE.with(Defect::AssignBeforeRevoke);
    assert_eq!(
        given(broken),
        if broken.has(Defect::AssignBeforeRevoke) { "a: t0, b: t1" } else { "a: t0, b: " }
    );
}

#[test]
fn every_subscribed_partition_gets_one_owner() {
    let mut rng = crate::rng::Rng::from_number(5);
    for _ in 0..200 {
        let sizes = counts(&format!("t{} u{}", rng.below(6), rng.below(4)));
        let random = |rng: &mut crate::rng::Rng, index: usize| {
            let topics = ["t", "u", "t u"][rng.index(3)];
            let mut owned = String::new();
            for at in 0..6 {
                if rng.chance(1, 3) {
                    owned.push_str(&format!("{}{at} ", ["t", "u"][rng.index(2)]));
                }
            }
            let generation = i32::try_from(rng.below(3)).expect("small");
            member((&index.to_string(), topics, &owned, generation))
        };
        let members: Vec<Member> = (0..=rng.index(4)).map(|at| random(&mut rng, at)).collect();
        for strategy in ["range", "roundrobin", "sticky", "cooperative-sticky"] {
            let strategy =
                crate::config::Setting::parse(strategy).expect("the strategy name is valid");
            let assigned = Assignor::Known(strategy).assign(&members, &sizes, Defects::NONE);
            let mut seen = alloc::collections::BTreeSet::new();
            for (id, partition) in
                assigned.iter().flat_map(|(id, all)| all.iter().map(move |p| (id, p)))
            {
                assert!(
                    seen.insert(partition.clone()),
                    "{partition:?} is assigned twice: {members:?}"
                );
                let recipient = members
                    .iter()
                    .find(|member| member.id == *id)
                    .expect("the assignee is a member");
                assert!(
                    subscribes(recipient, &partition.0),
                    "{id} does not subscribe to {partition:?}"
                );
            }
            let subscribed =
                sizes.iter().filter(|(topic, _)| members.iter().any(|m| subscribes(m, topic)));
            let all: i32 = subscribed.map(|(_, count)| *count).sum();
            let given = i32::try_from(seen.len()).expect("few");
            let cooperative = strategy == AssignmentStrategy::CooperativeSticky;
            assert!(given == all || (cooperative && given < all), "{strategy:?}: {members:?}");
        }
    }
}
