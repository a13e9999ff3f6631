//! A global view of the cluster for scripts, fault targeting and liveness checks. Simulated
//! processes cannot see it.

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::shard_of;
use seedlog::ids::{NodeId, Offset, PartitionId, TopicName};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::metadata::{Image, PartitionImage};
use seedlog_world::{ProcessId, World};

use super::state::{self, QuorumState, ReplicaState};
use super::{Cluster, Coordinators, Process};
use crate::scenario::Scenario;
use crate::scenario::script::{Part, Role};

/// Read access to the state of a cluster. `image` is the newest metadata that a running controller
/// has applied.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub scenario: &'a Scenario,
    pub world: &'a World<Process>,
    pub cluster: &'a Cluster,
    pub image: &'a Image,
    pub coordinators: &'a Coordinators,
}

/// Returns the applied offset and the image of the most up-to-date running controller.
#[must_use]
pub fn newest_image(world: &World<Process>, cluster: &Cluster) -> Option<(Offset, Arc<Image>)> {
    let controllers = cluster.all(Role::Controller);
    let running = controllers.filter_map(|process| world.node(process)?.controller());
    let newest = running.max_by_key(|controller| controller.applied())?;
    Some((newest.applied(), Arc::clone(newest.image())))
}

impl<'a> View<'a> {
    /// Replaces topic ids in `text` with topic names.
    #[must_use]
    pub fn name_topics(&self, mut text: String) -> String {
        for (name, id) in &self.image.names {
            let id = id.to_string();
            if text.contains(&id) {
                text = text.replace(&id, name);
            }
        }
        text
    }

    /// Returns the active controller. If two consider themselves active, the later epoch wins.
    #[must_use]
    pub fn controller(&self) -> Option<ProcessId> {
        let controllers = self.cluster.all(Role::Controller);
        let active = controllers.filter_map(|process| {
            let controller = self.world.node(process)?.controller()?;
            controller.is_active().then(|| (state::quorum(controller.raft()), process))
        });
        active.max_by_key(|(quorum, _)| quorum.epoch).map(|(_, process)| process)
    }

    /// Returns the metadata that a server has applied.
    #[must_use]
    pub fn image_of(&self, process: ProcessId) -> Option<&'a Image> {
        let node = self.world.node(process)?;
        if let Some(broker) = node.broker() {
            return Some(broker.image());
        }
        node.controller().map(|controller| &**controller.image())
    }

    #[must_use]
    pub fn id(&self, part: &Part) -> Option<PartitionId> {
        let topic = *self.image.names.get(&part.topic)?;
        Some(PartitionId { topic, partition: part.partition })
    }

    #[must_use]
    pub fn partition(&self, part: &Part) -> Option<&'a PartitionImage> {
        self.image.partition(self.id(part)?).map(|partition| &**partition)
    }

    /// Returns a partition from the metadata of one server.
    #[must_use]
    pub fn partition_of(&self, process: ProcessId, part: &Part) -> Option<&'a PartitionImage> {
        View { image: self.image_of(process)?, ..*self }.partition(part)
    }

    /// Returns the process of a node, or `None` for [`NodeId::NONE`].
    #[must_use]
    pub fn process(&self, node: NodeId) -> Option<ProcessId> {
        self.cluster.of_node(node)
    }

    /// Returns the leader of each partition of an internal topic. A broker can appear more than
    /// once.
    #[must_use]
    pub fn hosts(&self, kind: CoordinatorKind) -> Vec<ProcessId> {
        let topic = self.image.names.get(kind.topic());
        let topic = topic.and_then(|id| self.image.topics.get(id));
        let partitions = topic.into_iter().flat_map(|topic| &topic.partitions);
        partitions.filter_map(|partition| self.process(partition.leader)).collect()
    }

    /// Returns the coordinator of a group or a transactional id.
    #[must_use]
    pub fn coordinator(&self, kind: CoordinatorKind, key: &str) -> Option<ProcessId> {
        let shard = shard_of(self.image, kind, key)?;
        self.process(self.image.partition(shard)?.leader)
    }

    /// Returns the state of a replica on a broker.
    #[must_use]
    pub fn replica(&self, process: ProcessId, id: PartitionId) -> Option<ReplicaState> {
        state::replica(self.world.node(process)?.broker()?, id)
    }

    /// Returns the state of a server in the metadata quorum.
    #[must_use]
    pub fn quorum(&self, process: ProcessId) -> Option<QuorumState> {
        let node = self.world.node(process)?;
        let raft = node.broker().map(Broker::raft).or_else(|| Some(node.controller()?.raft()));
        raft.map(state::quorum)
    }

    /// Returns the partitions that the scenario declares.
    #[must_use]
    pub fn partitions(&self) -> Vec<Part> {
        let topics = self.scenario.topics.iter();
        let parts = topics.flat_map(|topic| {
            let count = i32::try_from(topic.partitions).expect("the range was checked");
            (0..count).map(|partition| Part { topic: topic.name.clone(), partition })
        });
        parts.collect()
    }

    /// Returns the declared partitions, followed by those that were added to these topics later.
    pub fn partitions_with_grown(&self) -> Vec<Part> {
        let grown = self.scenario.topics.iter().flat_map(|topic| {
            let declared = usize::try_from(topic.partitions).expect("the range was checked");
            self.partitions_of(&topic.name).into_iter().skip(declared)
        });
        self.partitions().into_iter().chain(grown).collect()
    }

    /// Returns the current partitions of a topic.
    #[must_use]
    pub fn partitions_of(&self, topic: &TopicName) -> Vec<Part> {
        let known = self.image.names.get(topic).and_then(|id| self.image.topics.get(id));
        let count = known.map_or(0, |known| known.partitions.len());
        (0..).take(count).map(|partition| Part { topic: topic.clone(), partition }).collect()
    }

    /// Returns whether the running incarnation of a broker is the one that is registered.
    #[must_use]
    pub fn is_registered(&self, node: NodeId) -> bool {
        let running = self.cluster.of_node(node).and_then(|process| self.world.node(process));
        let epoch = running.and_then(Process::broker).map(Broker::epoch);
        let registered = self.image.brokers.get(&node).map(|broker| broker.epoch);
        registered.is_some() && epoch == registered
    }

    /// Returns whether the running incarnation of a broker is registered and can be a leader.
    #[must_use]
    pub fn serves(&self, process: ProcessId) -> bool {
        let Some(node) = self.cluster.node(process) else { return false };
        self.is_registered(node) && self.image.brokers.get(&node).is_some_and(|it| it.is_active())
    }
}
