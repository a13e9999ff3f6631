//! Spreads the partitions as evenly as the subscriptions allow, and moves as few as possible
//! (KIP-54).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Assignments, Counts, Member, Partition, in_order, subscribes};
use crate::collections::{CollectTree as _, CompactSort as _};

pub(super) fn assign(members: &[Member], counts: &Counts) -> Assignments {
    let mut plan = Plan::keep(members, counts);
    plan.fill(counts);
    plan.even_out();
    plan.parts.into_iter().map(|(id, part)| (id, part.into_iter().collect())).collect_tree()
}

/// Returns the current owner of each partition: the member that claims it with the highest
/// generation. If two members claim it with the same generation, the correct one cannot be
/// determined, so both claims are ignored (KAFKA-12984).
pub(super) fn owners(members: &[Member]) -> BTreeMap<Partition, Arc<str>> {
    let mut claims: BTreeMap<&Partition, (i32, Option<&Arc<str>>)> = BTreeMap::new();
    for member in members {
        let owned: BTreeSet<&Partition> = member.owned.iter().collect_tree();
        for partition in owned {
            let claim = (member.generation, Some(&member.id));
            let best = claims.entry(partition).or_insert(claim);
            if claim.0 > best.0 {
                *best = claim;
            } else if claim.0 == best.0 && claim.1 != best.1 {
                best.1 = None;
            }
        }
    }
    let clear = claims.into_iter();
    clear
        .filter_map(|(partition, (_, owner))| Some((partition.clone(), owner?.clone())))
        .collect_tree()
}

/// An assignment under construction.
struct Plan<'a> {
    /// The members in tie-breaking order.
    members: Vec<&'a Member>,
    parts: BTreeMap<Arc<str>, BTreeSet<Partition>>,
}

impl<'a> Plan<'a> {
    /// Starts from the currently owned partitions whose owners still subscribe to them.
    fn keep(members: &'a [Member], counts: &Counts) -> Self {
        let members_in_order = in_order(members);
        let mut parts: BTreeMap<Arc<str>, BTreeSet<Partition>> =
            members.iter().map(|member| (member.id.clone(), BTreeSet::new())).collect_tree();
        for ((topic, partition), owner) in owners(members) {
            let exists = counts.get(&topic).is_some_and(|count| (0..*count).contains(&partition));
            let member = members.iter().find(|member| member.id == owner);
            if exists && member.is_some_and(|member| subscribes(member, &topic)) {
                parts.entry(owner).or_default().insert((topic, partition));
            }
        }
        Plan { members: members_in_order, parts }
    }

    fn load(&self, member: &Member) -> usize {
        self.parts.get(&member.id).map_or(0, BTreeSet::len)
    }

    /// Returns the subscriber of the topic that has the fewest partitions.
    fn least_loaded(&self, topic: &Arc<str>) -> Option<&'a Member> {
        let takers = self.members.iter().copied().filter(|member| subscribes(member, topic));
        takers.min_by_key(|member| self.load(member))
    }

    /// Assigns the partitions without an owner.
    fn fill(&mut self, counts: &Counts) {
        let kept: BTreeSet<Partition> = self.parts.values().flatten().cloned().collect_tree();
        for (topic, count) in counts {
            let all = (0..*count).map(|partition| (topic.clone(), partition));
            for partition in all.filter(|partition| !kept.contains(partition)) {
                let Some(recipient) = self.least_loaded(topic) else { break };
                self.parts.entry(recipient.id.clone()).or_default().insert(partition);
            }
        }
    }

    /// Moves partitions to members that have at least two fewer, until no such move is left. Each
    /// move reduces the sum of the squared counts, so the loop terminates.
    fn even_out(&mut self) {
        while let Some((from, to, partition)) = self.unfair() {
            self.parts.entry(from).or_default().remove(&partition);
            self.parts.entry(to).or_default().insert(partition);
        }
    }

    fn unfair(&self) -> Option<(Arc<str>, Arc<str>, Partition)> {
        let mut most_loaded_first = self.members.clone();
        most_loaded_first.compact_sort_by_key(|member| core::cmp::Reverse(self.load(member)));
        for from in most_loaded_first {
            let load = self.load(from);
            for partition in self.parts.get(&from.id)?.iter().rev() {
                let Some(to) = self.least_loaded(&partition.0) else { continue };
                if self.load(to) + 1 < load {
                    return Some((from.id.clone(), to.id.clone(), partition.clone()));
                }
            }
        }
        None
    }
}
