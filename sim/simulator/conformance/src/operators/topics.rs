//! Topic creation, partition creation and topic deletion.

use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicName, TopicRef, topic_name_fault};
use seedlog::message::admin::{
    ConfigResource, ConfigSource, CreatableTopic, CreatePartitionsTopic, CreateTopicsRequest,
    CreateTopicsResponse, CreatedTopic,
};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::metadata::{Image, PartitionImage};

use super::configs::{Settings, is_topic_setting};
use super::{AdminChange, Part, are_replicas, only_one, partitions, require};

/// The maximum number of partitions that one request may create.
const MAX_NEW_PARTITIONS: usize = 10_000;

/// Returns whether two topic names collide. Kafka's metric names do not distinguish '.' from '_'.
fn collide(one: &str, other: &str) -> bool {
    one != other && one.replace('.', "_") == other.replace('.', "_")
}

/// Returns whether a response has each new topic's partition count, replication factor and config
/// sources (KIP-525). The whole id must be random (KIP-516), unless the request only validates.
pub fn describes_new_topics(request: &CreateTopicsRequest, reply: &CreateTopicsResponse) -> bool {
    let is_valid = |(topic, reply): (&CreatableTopic, &CreatedTopic)| {
        let numbers = match topic.assignments.first() {
            Some((_, replicas)) => [topic.assignments.len(), replicas.len()].map(Some),
            None => [topic.num_partitions, topic.replication_factor.into()].map(count),
        };
        let reported = [reply.num_partitions, reply.replication_factor.into()].map(count);
        let is_set = |name: &str| topic.configs.iter().any(|config| *config.0 == *name);
        reply.name == topic.name
            && reply.id.to_bytes().chunks(8).all(|half| (half == [0; 8]) == request.validate_only)
            && numbers.iter().zip(reported).all(|(requested, reply)| requested.or(reply) == reply)
            && reply.configs.iter().all(|it| (it.source == ConfigSource::Topic) == is_set(&it.name))
    };
    request.topics.iter().zip(&reply.topics).filter(|(_, reply)| reply.error.is_ok()).all(is_valid)
}

/// Returns `None` for -1, which requests the default.
fn count(number: i32) -> Option<usize> {
    usize::try_from(number).ok()
}

/// The replicas that new partitions must have.
enum Replicas<'a> {
    Named(Vec<&'a [NodeId]>),
    Placed { count: usize, factor: usize },
}

impl AdminChange<'_> {
    pub(super) fn create(self, topics: &[CreatableTopic]) -> Option<Vec<Part>> {
        let names = || topics.iter().map(|topic| &topic.name);
        if names().any(|one| names().any(|other| collide(one, other))) {
            return None;
        }
        let create = |topic: &CreatableTopic| {
            only_one(topics, |other| other.name == topic.name)?;
            self.create_one(topic, topics.len() == 1)
        };
        Some(topics.iter().map(|topic| Part::of(&topic.name, create(topic))).collect())
    }

    fn create_one(self, topic: &CreatableTopic, is_single: bool) -> Result<bool, ErrorCode> {
        let name = &topic.name;
        let names = &self.old.names;
        require(topic_name_fault(name).is_none(), ErrorCode::InvalidTopicException)?;
        require(!names.contains_key(name), ErrorCode::TopicAlreadyExists)?;
        require(!names.keys().any(|it| collide(it, name)), ErrorCode::InvalidTopicException)?;
        let mut settings = Settings::new();
        for (name, value) in &topic.configs {
            let value = value.as_ref().filter(|value| is_topic_setting(name, value));
            settings.insert(name.clone(), value.ok_or(ErrorCode::InvalidConfig)?.clone());
        }
        let numbers = [topic.num_partitions, topic.replication_factor.into()];
        let replicas = if let Some((_, first)) = topic.assignments.first() {
            require(numbers == [-1, -1], ErrorCode::InvalidRequest)?;
            let of = |index| topic.assignments.iter().find(|it| it.0 == index).map(|it| &it.1[..]);
            let assigned: Vec<&[NodeId]> = (0..).map_while(of).collect();
            let is_whole = assigned.len() == topic.assignments.len()
                && assigned.iter().all(|nodes| nodes.len() == first.len());
            require(is_whole, ErrorCode::InvalidReplicaAssignment)?;
            Replicas::Named(assigned)
        } else {
            let config = &self.step.scenario.controller;
            let or = |requested, default| {
                usize::try_from(if requested == -1 { default } else { requested })
            };
            let count = or(numbers[0], config.num_partitions).unwrap_or(0);
            let factor = or(numbers[1], config.default_replication_factor.into()).unwrap_or(0);
            require((1..=MAX_NEW_PARTITIONS).contains(&count), ErrorCode::InvalidPartitions)?;
            Replicas::Placed { count, factor }
        };
        let has = self.new.configs.get(&ConfigResource::Topic(name.clone()));
        Ok(self.adds(name, &replicas, is_single)? && has.into_iter().flatten().eq(&settings))
    }

    pub(super) fn grow(self, topics: &[CreatePartitionsTopic]) -> Vec<Part> {
        let grow = |topic: &CreatePartitionsTopic| {
            only_one(topics, |other| other.name == topic.name)?;
            let had = || partitions(self.old, &topic.name);
            let first = had().next().ok_or(ErrorCode::UnknownTopicOrPartition)?;
            let count = usize::try_from(topic.count).unwrap_or(0).saturating_sub(had().count());
            require((1..=MAX_NEW_PARTITIONS).contains(&count), ErrorCode::InvalidPartitions)?;
            let replicas = match &topic.assignments {
                Some(all) => {
                    require(all.len() == count, ErrorCode::InvalidReplicaAssignment)?;
                    Replicas::Named(all.iter().map(|nodes| &nodes[..]).collect())
                }
                None => {
                    let factor = (first.replicas.len() - first.adding.len()).max(1);
                    Replicas::Placed { count, factor }
                }
            };
            Ok(self.adds(&topic.name, &replicas, topics.len() == 1)?
                && self.keeps_keys(&topic.name))
        };
        topics.iter().map(|topic| Part::of(&topic.name, grow(topic))).collect()
    }

    /// Returns whether an internal topic still maps its keys to its original partitions.
    fn keeps_keys(self, topic: &TopicName) -> bool {
        let Some(id) = self.old.names.get(topic) else { return true };
        let had = i32::try_from(partitions(self.old, topic).count()).ok();
        let first = self.old.shards.get(id).copied().or(had);
        self.new.shards.get(id).copied() == first.filter(|_| CoordinatorKind::owns(topic))
    }

    /// Checks the new partitions. `is_single` means that the request places no other topic's
    /// partitions.
    fn adds(
        self,
        topic: &TopicName,
        replicas: &Replicas<'_>,
        is_single: bool,
    ) -> Result<bool, ErrorCode> {
        let old = self.old;
        let created: Vec<&PartitionImage> =
            partitions(self.new, topic).skip(partitions(old, topic).count()).collect();
        let is_as_requested = match replicas {
            Replicas::Named(assigned) => {
                let can_begin = |nodes: &&[NodeId]| {
                    are_replicas(nodes, old) && nodes.iter().any(|node| old.is_active(*node))
                };
                require(assigned.iter().all(can_begin), ErrorCode::InvalidReplicaAssignment)?;
                created.iter().map(|it| &*it.replicas).eq(assigned.iter().copied())
            }
            Replicas::Placed { count, factor } => {
                let fits = (1..=old.brokers.len()).contains(factor)
                    && old.brokers.values().any(|broker| broker.is_active());
                require(fits, ErrorCode::InvalidReplicationFactor)?;
                created.len() == *count
                    && created.iter().all(|it| it.replicas.len() == *factor)
                    && created.iter().all(|it| are_replicas(&it.replicas, old))
                    && (!is_single || is_spread(&created, old))
            }
        };
        let begins_in_sync = |state: &&PartitionImage| {
            state.replicas.iter().filter(|node| old.is_active(**node)).eq(&*state.isr)
                && state.isr.first() == Some(&state.leader)
        };
        Ok(is_as_requested && created.iter().all(begins_in_sync))
    }

    pub(super) fn delete(self, topics: &[TopicRef]) -> Vec<Part> {
        let name_of =
            |topic: &TopicRef| Some(&self.old.topics.get(&self.old.resolve(topic)?)?.name);
        let delete = |topic: &TopicRef| {
            require(self.step.scenario.controller.delete_topics, ErrorCode::TopicDeletionDisabled)?;
            let name = name_of(topic).ok_or(match topic {
                TopicRef::Id(_) => ErrorCode::UnknownTopicId,
                TopicRef::Name(name) if name.is_empty() => ErrorCode::InvalidRequest,
                TopicRef::Name(_) => ErrorCode::UnknownTopicOrPartition,
            })?;
            only_one(topics, |other| name_of(other) == Some(name))?;
            let settings = ConfigResource::Topic(name.clone());
            Ok(!self.new.names.contains_key(name) && !self.new.configs.contains_key(&settings))
        };
        let part = |topic| Part::of(&name_of(topic).cloned().unwrap_or_default(), delete(topic));
        topics.iter().map(part).collect()
    }
}

/// Returns whether each replica went to the best broker: one in another rack, then an active one,
/// then the least loaded. If every broker gets a replica, active ones come first.
fn is_spread(created: &[&PartitionImage], old: &Image) -> bool {
    let staying = |state: &PartitionImage| -> Vec<NodeId> {
        state.replicas.iter().copied().filter(|node| !state.removing.contains(node)).collect()
    };
    let mut placed: Vec<Vec<NodeId>> = old.partitions().map(|(_, state)| staying(state)).collect();
    created.iter().all(|state| {
        let is_best = |(index, node): (usize, &NodeId)| {
            let taken = &state.replicas[..index];
            let rank = |node: &NodeId| {
                let rack = &old.brokers[node].rack;
                let same_rack =
                    taken.iter().filter(|it| rack.is_some() && old.brokers[it].rack == *rack);
                let leads = placed.iter().filter(|it| index == 0 && it.first() == Some(node));
                let hosts = placed.iter().filter(|it| it.contains(node));
                let same_rack = same_rack.count();
                let has_choice = state.replicas.len() < old.brokers.len();
                (
                    has_choice.then_some(same_rack),
                    !old.is_active(*node),
                    same_rack,
                    leads.count(),
                    hosts.count(),
                )
            };
            old.brokers.keys().filter(|it| !taken.contains(it)).map(rank).min() == Some(rank(node))
        };
        let is_spread = state.replicas.iter().enumerate().all(is_best);
        placed.push(state.replicas.to_vec());
        is_spread
    })
}
