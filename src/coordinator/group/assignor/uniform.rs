//! The `uniform` assignor. It balances the partition counts as far as the subscriptions allow, and
//! members keep as many of their previous partitions as possible.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Subscribers, Targets};
use crate::collections::CollectTree as _;
use crate::ids::TopicId;

/// The new target assignments, and the members ordered by partition count.
struct Balancer<'a> {
    subscribers: &'a Subscribers<'a>,
    targets: Targets,
    by_load: BTreeSet<(usize, Arc<str>)>,
}

pub(super) fn assign(subscribers: &Subscribers<'_>, topics: &BTreeMap<TopicId, i32>) -> Targets {
    let mut left: BTreeSet<(TopicId, i32)> = topics
        .iter()
        .flat_map(|(topic, partitions)| (0..*partitions).map(|partition| (*topic, partition)))
        .collect_tree();
    let mut targets = Targets::new();
    for (id, member) in subscribers {
        let kept = member.had.iter().filter(|(topic, _)| member.topics.contains(topic));
        // If several members had a partition, only the first keeps it, because it is then removed
        // from `left`.
        let kept = kept.filter(|partition| left.remove(partition)).copied().collect_tree();
        targets.insert(id.clone(), kept);
    }
    let by_load = targets.iter().map(|(id, target)| (target.len(), id.clone())).collect_tree();
    let mut scale = Balancer { subscribers, targets, by_load };
    for partition in left {
        if let Some((_, id)) = scale.lightest(partition.0) {
            scale.give(&id, partition);
        }
    }
    while scale.shift() {}
    scale.targets
}

impl Balancer<'_> {
    /// Returns the subscriber of the topic that has the fewest partitions.
    fn lightest(&self, topic: TopicId) -> Option<(usize, Arc<str>)> {
        let wants = |id: &Arc<str>| self.subscribers[id].topics.contains(&topic);
        self.by_load.iter().find(|(_, id)| wants(id)).cloned()
    }

    /// Moves one partition to a member that has at least two fewer. Returns `false` if no such move
    /// exists. Each move reduces the sum of the squared counts, so repeated calls terminate.
    fn shift(&mut self) -> bool {
        let Some((least, _)) = self.by_load.first().cloned() else { return false };
        let heavy = self.by_load.iter().rev().take_while(|(load, _)| *load >= least + 2);
        let heavy: Vec<(usize, Arc<str>)> = heavy.cloned().collect();
        for (load, from) in heavy {
            // Try a member's last partitions first, so that its other partitions stay in place.
            let mut topic = None;
            for partition in self.targets[&from].iter().rev().copied() {
                if topic == Some(partition.0) {
                    continue;
                }
                topic = Some(partition.0);
                if let Some((lighter, to)) = self.lightest(partition.0)
                    && load >= lighter + 2
                {
                    self.take(&from, partition);
                    self.give(&to, partition);
                    return true;
                }
            }
        }
        false
    }

    fn give(&mut self, id: &Arc<str>, partition: (TopicId, i32)) {
        self.edit_target(id, |target| target.insert(partition));
    }

    fn take(&mut self, id: &Arc<str>, partition: (TopicId, i32)) {
        self.edit_target(id, |target| target.remove(&partition));
    }

    fn edit_target(&mut self, id: &Arc<str>, change: impl FnOnce(&mut super::Partitions) -> bool) {
        let target = self.targets.get_mut(id).expect("every member has a target");
        self.by_load.remove(&(target.len(), id.clone()));
        assert!(change(target), "a move changes the target assignment");
        self.by_load.insert((target.len(), id.clone()));
    }
}
