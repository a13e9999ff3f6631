//! The `range` assignor. Each member gets a range of consecutive partitions of each topic. If the
//! same members subscribe to two topics of equal size, partitions with the same number go to the
//! same member.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Subscribers, Targets};
use crate::collections::{CollectTree as _, CompactSort as _};
use crate::ids::TopicId;

pub(super) fn assign(subscribers: &Subscribers<'_>, topics: &BTreeMap<TopicId, i32>) -> Targets {
    let empty = |id: &Arc<str>| (id.clone(), super::Partitions::new());
    let mut targets: Targets = subscribers.keys().map(empty).collect_tree();
    for (topic, partitions) in topics {
        let eligible = subscribers.iter().filter(|(_, member)| member.topics.contains(topic));
        let mut eligible: Vec<_> = eligible.collect();
        if eligible.is_empty() {
            continue;
        }
        eligible.compact_sort_by_key(|(_, member)| &member.sort_key);
        let members = i32::try_from(eligible.len()).expect("the member count fits in i32");
        let least = partitions / members;
        let more = partitions % members;
        let mut next = 0;
        for (index, (id, _)) in (0..).zip(eligible) {
            let end = next + least + i32::from(index < more);
            if let Some(target) = targets.get_mut(id) {
                target.extend((next..end).map(|partition| (*topic, partition)));
            }
            next = end;
        }
    }
    targets
}
