//! Partition assignors for the leader of a classic group. Each is a pure function from the members'
//! subscriptions and current partitions to the new assignment.

mod cooperative;
mod range;
mod roundrobin;
mod sticky;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::{CollectTree as _, CompactSort as _};
use crate::config::AssignmentStrategy;
use crate::defect::Defects;
use crate::ids::TopicName;

/// A topic name and a partition index.
pub type Partition = (TopicName, i32);

/// The partition count of each existing topic.
pub type Counts = BTreeMap<TopicName, i32>;

/// A member of a classic group, as reported to the group leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: Arc<str>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Arc<str>>,
    /// The subscribed topics, sorted.
    pub topics: Vec<TopicName>,
    /// The partitions that the member reports as owned.
    pub owned: Vec<Partition>,
    /// The generation in which they were assigned, or -1 if it is unknown.
    pub generation: i32,
}

/// The new partitions of each member, by member id.
pub type Assignments = BTreeMap<Arc<str>, Vec<Partition>>;

/// A user-defined assignor. It receives the members and the partition count of each topic, and must
/// assign each partition to at most one member.
pub type CustomAssignor = fn(&[Member], &Counts) -> Assignments;

/// The assignor that a member uses.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Assignor {
    Known(AssignmentStrategy),
    Custom(CustomAssignor),
}

impl Assignor {
    /// Returns the assignor's name in the group protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Assignor::Known(AssignmentStrategy::Range) => "range",
            Assignor::Known(AssignmentStrategy::RoundRobin) => "roundrobin",
            Assignor::Known(AssignmentStrategy::Sticky) => "sticky",
            Assignor::Known(AssignmentStrategy::CooperativeSticky) => "cooperative-sticky",
            Assignor::Custom(_) => "custom",
        }
    }

    /// Returns whether members keep their partitions while they rejoin (KIP-429).
    pub const fn is_cooperative(self) -> bool {
        matches!(self, Assignor::Known(AssignmentStrategy::CooperativeSticky))
    }

    /// Returns whether members send their previous partitions as user data. An eager sticky member
    /// needs this because it owns no partitions when it joins.
    pub const fn remembers(self) -> bool {
        matches!(self, Assignor::Known(AssignmentStrategy::Sticky))
    }

    pub fn assign(self, members: &[Member], counts: &Counts, defects: Defects) -> Assignments {
        match self {
            Assignor::Known(AssignmentStrategy::Range) => range::assign(members, counts),
            Assignor::Known(AssignmentStrategy::RoundRobin) => roundrobin::assign(members, counts),
            Assignor::Known(AssignmentStrategy::Sticky) => sticky::assign(members, counts),
            Assignor::Known(AssignmentStrategy::CooperativeSticky) => {
                cooperative::assign(members, counts, defects)
            }
            Assignor::Custom(assign) => assign(members, counts),
        }
    }
}

/// Sorts members as Kafka's assignors do. Static members come first, ordered by instance id, which
/// survives a restart.
fn in_order(members: &[Member]) -> Vec<&Member> {
    let mut sorted: Vec<&Member> = members.iter().collect();
    sorted.compact_sort_by_key(|member| match &member.instance {
        Some(instance) => (false, instance.clone()),
        None => (true, member.id.clone()),
    });
    sorted
}

/// Returns an empty assignment for each member.
fn nothing(members: &[Member]) -> Assignments {
    members.iter().map(|member| (member.id.clone(), Vec::new())).collect_tree()
}

fn subscribes(member: &Member, topic: &TopicName) -> bool {
    member.topics.contains(topic)
}
