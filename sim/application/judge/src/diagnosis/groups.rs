//! Compares the consumer groups of the instances of one process.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;

use super::join;
use crate::history::{History, Name};
use crate::instance::Instance;

fn committed_groups<'a>(history: &'a History, by: &Instance, topic: &str) -> BTreeSet<&'a Name> {
    let own = history.commits.iter().filter(|commit| commit.by == *by);
    own.filter(|commit| *commit.of.topic == *topic).map(|commit| &commit.group).collect_tree()
}

/// Returns the groups of an instance, without those that commit only other topics.
fn possible_groups<'a>(history: &'a History, by: &Instance, topic: &str) -> BTreeSet<&'a Name> {
    let joined = history.clients.get(by).into_iter().flat_map(|client| client.members.keys());
    let possible = joined.filter(|group| {
        let mut commits = history.commits.iter().filter(|commit| commit.group == **group);
        commits.clone().next().is_none() || commits.any(|commit| *commit.of.topic == *topic)
    });
    possible.chain(committed_groups(history, by, topic)).collect_tree()
}

/// Names the groups in which two instances of one process read a topic, if they share none.
pub(super) fn different_groups(
    history: &History,
    instances: [&Instance; 2],
    topic: &str,
) -> Option<String> {
    let [first, second] = instances;
    if first == second || first.process() != second.process() {
        return None;
    }
    let mut groups = instances.map(|by| committed_groups(history, by, topic));
    if groups.iter().any(BTreeSet::is_empty) {
        groups = instances.map(|by| possible_groups(history, by, topic));
    }
    // An instance with fewer groups may have stopped before it used the one that both share.
    let are_known = !groups[0].is_empty() && groups[0].len() == groups[1].len();
    (are_known && groups[0].is_disjoint(&groups[1])).then(|| {
        let [one, other] = groups.map(|own| join(own.iter().map(|group| format!("{group:?}"))));
        format!("{second} read {topic} in group {other}, and {first} in group {one}")
    })
}
