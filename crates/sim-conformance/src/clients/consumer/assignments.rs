//! What the leader of a classic group has to assign, by each of Kafka's assignors.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::AssignmentStrategy;
use seedlog::ids::TopicName;
use seedlog::message::group::JoinedMember;

use super::embedded::{Assignment, Subscription};
use super::holding::Partitions;
use crate::clients::turn::Partition;

/// The partitions of each wanted topic that exists.
pub type Counts = BTreeMap<TopicName, usize>;
pub type Assignments = Vec<(Arc<str>, Bytes)>;

/// What a member has asked for, and what it gets.
struct Share<'a> {
    member: &'a JoinedMember,
    asked: Subscription,
    given: Partitions,
}

pub fn name(strategy: AssignmentStrategy) -> &'static str {
    match strategy {
        AssignmentStrategy::Range => "range",
        AssignmentStrategy::RoundRobin => "roundrobin",
        AssignmentStrategy::Sticky => "sticky",
        AssignmentStrategy::CooperativeSticky => "cooperative-sticky",
    }
}

pub fn assign(by: AssignmentStrategy, members: &[JoinedMember], counts: &Counts) -> Assignments {
    let mut shares = Vec::new();
    for member in members {
        let mut asked = Subscription::read(&member.subscription).unwrap_or_default();
        if let Some(memory) = asked.memory.take().filter(|_| by == AssignmentStrategy::Sticky) {
            (asked.owned, asked.generation) = memory;
        }
        shares.push(Share { member, asked, given: Partitions::new() });
    }
    // Static members come first, by their names (KIP-345).
    shares.sort_by_key(|Share { member, .. }| {
        (member.instance.is_none(), Arc::clone(member.instance.as_ref().unwrap_or(&member.member)))
    });
    let each = |(topic, count): (&TopicName, &usize)| {
        (0..).take(*count).map(|at| (topic.clone(), at)).collect::<Vec<Partition>>()
    };
    let all: Vec<Partition> = counts.iter().flat_map(each).collect();
    let is_cooperative = by == AssignmentStrategy::CooperativeSticky;
    match by {
        AssignmentStrategy::Range => in_ranges(&mut shares, &all),
        AssignmentStrategy::RoundRobin => in_turn(&mut shares, &all),
        AssignmentStrategy::Sticky | AssignmentStrategy::CooperativeSticky => {
            as_before(&mut shares, &all);
        }
    }
    let assignment = |(index, share): (usize, &Share<'_>)| {
        // KIP-429: what another member may still read is assigned in the next round.
        let is_free = |it: &&Partition| {
            let mut others = shares.iter().filter(|other| other.member != share.member);
            others.all(|other| !other.asked.owned.contains(*it))
                || owner(&shares, it) == Some(index)
        };
        let partitions = share.given.iter().filter(|it| !is_cooperative || is_free(it));
        let partitions: Partitions = partitions.cloned().collect();
        let is_static = share.member.instance.is_some();
        let is_interim = is_cooperative && is_static && !share.asked.owned.is_subset(&partitions);
        (Arc::clone(&share.member.member), Assignment { partitions, is_interim }.write())
    };
    let mut assignments: Assignments = shares.iter().enumerate().map(assignment).collect();
    assignments.sort();
    assignments
}

/// The members that want a topic.
fn takers(shares: &[Share<'_>], topic: &TopicName) -> Vec<usize> {
    (0..shares.len()).filter(|index| shares[*index].asked.topics.contains(topic)).collect()
}

fn in_ranges(shares: &mut [Share<'_>], all: &[Partition]) {
    for mut left in all.chunk_by(|one, other| one.0 == other.0) {
        let takers = takers(shares, &left[0].0);
        for (place, taker) in takers.iter().enumerate() {
            let (own, rest) = left.split_at(left.len().div_ceil(takers.len() - place));
            shares[*taker].given.extend(own.iter().cloned());
            left = rest;
        }
    }
}

fn in_turn(shares: &mut [Share<'_>], all: &[Partition]) {
    let mut next = 0;
    for partition in all {
        let takers = takers(shares, &partition.0);
        if let Some(taker) = takers.iter().find(|it| **it >= next).or(takers.first()) {
            shares[*taker].given.insert(partition.clone());
            next = taker + 1;
        }
    }
}

/// The only member that claims a partition with the newest generation (KAFKA-12984).
fn owner(shares: &[Share<'_>], partition: &Partition) -> Option<usize> {
    let claims = || shares.iter().enumerate().filter(|(_, it)| it.asked.owned.contains(partition));
    let newest = claims().map(|(_, it)| it.asked.generation).max()?;
    let mut owners = claims().filter(|(_, it)| it.asked.generation == newest);
    owners.next().map(|(index, _)| index).filter(|_| owners.next().is_none())
}

/// KIP-54: members keep what they have, unless another that wants it has at least two fewer.
fn as_before(shares: &mut [Share<'_>], all: &[Partition]) {
    let poorest = |shares: &[Share<'_>], (topic, _): &Partition| {
        takers(shares, topic).into_iter().min_by_key(|it| shares[*it].given.len())
    };
    let mut free = Vec::new();
    for partition in all {
        match owner(shares, partition).filter(|it| takers(shares, &partition.0).contains(it)) {
            Some(owner) => shares[owner].given.extend([partition.clone()]),
            None => free.push(partition),
        }
    }
    for partition in free {
        if let Some(taker) = poorest(shares, partition) {
            shares[taker].given.insert(partition.clone());
        }
    }
    let unfair = |shares: &[Share<'_>]| {
        let mut richest: Vec<_> = shares.iter().map(|it| &it.given).enumerate().collect();
        richest.sort_by_key(|(_, given)| Reverse(given.len()));
        richest.into_iter().find_map(|(from, given)| {
            given.iter().rev().find_map(|partition| {
                let to = poorest(shares, partition)?;
                (shares[to].given.len() + 2 <= given.len()).then(|| (from, to, partition.clone()))
            })
        })
    };
    while let Some((from, to, partition)) = unfair(shares) {
        shares[from].given.remove(&partition);
        shares[to].given.insert(partition);
    }
}
