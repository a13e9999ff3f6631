//! Computes the assignment that the leader of a classic group must produce with each of Kafka's
//! assignors.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::config::AssignmentStrategy;
use seedlog::ids::TopicName;
use seedlog::message::group::JoinedMember;

use super::embedded::{Assignment, Subscription};
use super::ownership::Partitions;
use crate::clients::context::Partition;

/// The partition count of each subscribed topic that exists.
pub type Counts = BTreeMap<TopicName, usize>;
pub type Assignments = Vec<(Arc<str>, Bytes)>;

/// A member's subscription and its assigned partitions.
struct Assignee<'a> {
    member: &'a JoinedMember,
    subscription: Subscription,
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
        let mut subscription = Subscription::read(&member.subscription).unwrap_or_default();
        if let Some(memory) =
            subscription.memory.take().filter(|_| by == AssignmentStrategy::Sticky)
        {
            (subscription.owned, subscription.generation) = memory;
        }
        shares.push(Assignee { member, subscription, given: Partitions::new() });
    }
    // Static members come first, sorted by instance id (KIP-345).
    shares.compact_sort_by_key(|Assignee { member, .. }| {
        (member.instance.is_none(), Arc::clone(member.instance.as_ref().unwrap_or(&member.member)))
    });
    let each = |(topic, count): (&TopicName, &usize)| {
        (0..).take(*count).map(|at| (topic.clone(), at)).collect::<Vec<Partition>>()
    };
    let all: Vec<Partition> = counts.iter().flat_map(each).collect();
    let is_cooperative = by == AssignmentStrategy::CooperativeSticky;
    match by {
        AssignmentStrategy::Range => assign_range(&mut shares, &all),
        AssignmentStrategy::RoundRobin => assign_round_robin(&mut shares, &all),
        AssignmentStrategy::Sticky | AssignmentStrategy::CooperativeSticky => {
            assign_sticky(&mut shares, &all);
        }
    }
    let assignment = |(index, share): (usize, &Assignee<'_>)| {
        // KIP-429: a partition that another member may still be reading is assigned in the next
        // rebalance.
        let is_free = |it: &&Partition| {
            let mut others = shares.iter().filter(|other| other.member != share.member);
            others.all(|other| !other.subscription.owned.contains(*it))
                || owner(&shares, it) == Some(index)
        };
        let partitions = share.given.iter().filter(|it| !is_cooperative || is_free(it));
        let partitions: Partitions = partitions.cloned().collect_tree();
        let is_static = share.member.instance.is_some();
        let is_interim =
            is_cooperative && is_static && !share.subscription.owned.is_subset(&partitions);
        (Arc::clone(&share.member.member), Assignment { partitions, is_interim }.write())
    };
    let mut assignments: Assignments = shares.iter().enumerate().map(assignment).collect();
    assignments.compact_sort();
    assignments
}

/// Returns the indexes of the members that subscribe to a topic.
fn subscribers(shares: &[Assignee<'_>], topic: &TopicName) -> Vec<usize> {
    (0..shares.len()).filter(|index| shares[*index].subscription.topics.contains(topic)).collect()
}

fn assign_range(shares: &mut [Assignee<'_>], all: &[Partition]) {
    for mut left in all.chunk_by(|one, other| one.0 == other.0) {
        let subscribers = subscribers(shares, &left[0].0);
        for (position, subscriber) in subscribers.iter().enumerate() {
            let (range, rest) = left.split_at(left.len().div_ceil(subscribers.len() - position));
            shares[*subscriber].given.extend(range.iter().cloned());
            left = rest;
        }
    }
}

fn assign_round_robin(shares: &mut [Assignee<'_>], all: &[Partition]) {
    let mut next = 0;
    for partition in all {
        let subscribers = subscribers(shares, &partition.0);
        if let Some(subscriber) = subscribers.iter().find(|it| **it >= next).or(subscribers.first())
        {
            shares[*subscriber].given.insert(partition.clone());
            next = subscriber + 1;
        }
    }
}

/// Returns the member that claims a partition with the newest generation, if there is exactly one
/// (KAFKA-12984).
fn owner(shares: &[Assignee<'_>], partition: &Partition) -> Option<usize> {
    let claims =
        || shares.iter().enumerate().filter(|(_, it)| it.subscription.owned.contains(partition));
    let newest = claims().map(|(_, it)| it.subscription.generation).max()?;
    let mut owners = claims().filter(|(_, it)| it.subscription.generation == newest);
    owners.next().map(|(index, _)| index).filter(|_| owners.next().is_none())
}

/// Sticky assignment (KIP-54): a member keeps a partition unless another subscriber has at least
/// two fewer.
fn assign_sticky(shares: &mut [Assignee<'_>], all: &[Partition]) {
    let least_loaded = |shares: &[Assignee<'_>], (topic, _): &Partition| {
        subscribers(shares, topic).into_iter().min_by_key(|it| shares[*it].given.len())
    };
    let mut free = Vec::new();
    for partition in all {
        match owner(shares, partition).filter(|it| subscribers(shares, &partition.0).contains(it)) {
            Some(owner) => shares[owner].given.extend([partition.clone()]),
            None => free.push(partition),
        }
    }
    for partition in free {
        if let Some(subscriber) = least_loaded(shares, partition) {
            shares[subscriber].given.insert(partition.clone());
        }
    }
    let imbalance = |shares: &[Assignee<'_>]| {
        let mut by_load: Vec<_> = shares.iter().map(|it| &it.given).enumerate().collect();
        by_load.compact_sort_by_key(|(_, given)| Reverse(given.len()));
        by_load.into_iter().find_map(|(from, given)| {
            given.iter().rev().find_map(|partition| {
                let to = least_loaded(shares, partition)?;
                (shares[to].given.len() + 2 <= given.len()).then(|| (from, to, partition.clone()))
            })
        })
    };
    while let Some((from, to, partition)) = imbalance(shares) {
        shares[from].given.remove(&partition);
        shares[to].given.insert(partition);
    }
}
