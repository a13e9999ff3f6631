//! The properties that KIP-848 assignors guarantee for a new target assignment.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CompactSort as _;
use seedlog::ids::TopicId;

use super::model::Partitions;

/// A member with its old and new target assignments.
pub struct Assignee<'a> {
    /// The instance id, or the member id if there is none.
    pub sort_key: &'a str,
    pub wants: BTreeSet<TopicId>,
    pub had: &'a Partitions,
    pub has: &'a Partitions,
}

/// Describes what is wrong with the members' targets, if anything. `topics` holds the partition
/// counts.
pub fn mismatch(
    assignor: &str,
    shares: &mut [Assignee<'_>],
    topics: &BTreeMap<TopicId, i32>,
) -> Option<&'static str> {
    let subscribed = topics.iter().filter(|(id, _)| shares.iter().any(|it| it.wants.contains(id)));
    let all: Vec<_> = subscribed.flat_map(|(id, count)| (0..*count).map(|at| (*id, at))).collect();
    let mut given: Vec<_> = shares.iter().flat_map(|share| share.has.iter().copied()).collect();
    given.sort_unstable();
    if given != all {
        return Some("does not assign each partition to exactly one member");
    }
    if shares.iter().any(|it| it.has.iter().any(|(topic, _)| !it.wants.contains(topic))) {
        return Some("assigns a member a topic that it does not subscribe to");
    }
    if assignor == "range" {
        shares.compact_sort_by_key(|share| share.sort_key);
        let is_right = topics.keys().all(|topic| is_in_ranges(*topic, shares));
        return (!is_right).then_some("does not consist of equal ranges");
    }
    let could_take = |light: &Assignee<'_>, heavy: &Assignee<'_>| {
        light.has.len() + 2 <= heavy.has.len()
            && heavy.has.iter().any(|(topic, _)| light.wants.contains(topic))
    };
    if shares.iter().any(|light| shares.iter().any(|heavy| could_take(light, heavy))) {
        return Some("is not balanced");
    }
    let is_uniform = shares.windows(2).all(|pair| pair[0].wants == pair[1].wants);
    let swaps = |it: &Assignee<'_>| {
        it.had.difference(it.has).any(|lost| all.contains(lost)) && !it.has.is_subset(it.had)
    };
    (is_uniform && shares.iter().any(swaps)).then_some("moves more partitions than necessary")
}

/// Returns whether the members have consecutive ranges, with any extra partitions going to the
/// first members.
fn is_in_ranges(topic: TopicId, shares: &[Assignee<'_>]) -> bool {
    let assigned = |share: &Assignee<'_>| -> Vec<i32> {
        share.has.iter().filter(|(other, _)| *other == topic).map(|(_, at)| *at).collect()
    };
    let ranges: Vec<_> =
        shares.iter().filter(|it| it.wants.contains(&topic)).map(assigned).collect();
    let max = ranges.first().map_or(0, Vec::len);
    ranges.iter().flatten().is_sorted()
        && ranges.iter().rev().map(Vec::len).is_sorted()
        && ranges.iter().all(|range| range.len() + 1 >= max)
}
