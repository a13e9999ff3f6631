//! Creates and deletes topics, and adds partitions.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::CompactSort as _;
use crate::controller::configs::validate_topic_config;
use crate::controller::placement::Load;
use crate::controller::rules::{Draft, Rules};
use crate::coordinator::kind_of;
use crate::error::ErrorCode;
use crate::ids::{NodeId, PartitionId, TopicId, TopicName, TopicRef, Uuid, topic_name_fault};
use crate::message::admin::{
    ConfigResource, CreatableTopic, CreatePartitionsRequest, CreatePartitionsResponse,
    CreatePartitionsTopic, CreateTopicsRequest, CreateTopicsResponse, CreatedTopic,
    DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic,
};
use crate::metadata::{Image, MetadataRecord, PartitionImage};
use crate::rng::Rng;

/// The maximum number of partitions that one request may create, as in Kafka.
const MAX_PARTITIONS: usize = 10_000;

/// An error code with a message for the user.
type ApiError = (ErrorCode, String);

fn api_error(error: ErrorCode, message: &str) -> ApiError {
    (error, message.to_string())
}

/// Rejects a request that would create too many partitions in all. A count that is too large by
/// itself is rejected with its topic.
fn check_total(counts: impl Iterator<Item = usize>) -> Result<(), ApiError> {
    if counts.filter(|count| *count <= MAX_PARTITIONS).sum::<usize>() <= MAX_PARTITIONS {
        return Ok(());
    }
    let message = format!("one request can create at most {MAX_PARTITIONS} partitions; split it");
    Err((ErrorCode::PolicyViolation, message))
}

/// Creates topics. Each one succeeds or fails as a whole.
pub(super) fn create_topics(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    rng: &mut Rng,
    request: &CreateTopicsRequest,
) -> CreateTopicsResponse {
    let twice =
        |name: &TopicName| request.topics.iter().filter(|topic| topic.name == *name).count() > 1;
    let total = check_total(request.topics.iter().map(|topic| {
        let count = match topic.num_partitions {
            -1 if !topic.assignments.is_empty() => return topic.assignments.len(),
            -1 => rules.config.num_partitions,
            count => count,
        };
        usize::try_from(count).unwrap_or(0)
    }));
    let topics = request.topics.iter().map(|topic| {
        let created = if let Err(error) = &total {
            Err(error.clone())
        } else if twice(&topic.name) {
            Err(api_error(ErrorCode::InvalidRequest, "the request names the topic twice"))
        } else {
            create_topic(draft, rules, rng, topic, request.validate_only)
        };
        created.unwrap_or_else(|(error, message)| CreatedTopic {
            name: topic.name.clone(),
            id: Uuid::ZERO,
            error,
            message: Some(message),
            num_partitions: -1,
            replication_factor: -1,
            configs: [].into(),
        })
    });
    CreateTopicsResponse { topics: topics.collect() }
}

fn create_topic(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    rng: &mut Rng,
    topic: &CreatableTopic,
    validate_only: bool,
) -> Result<CreatedTopic, ApiError> {
    check_name(draft.state(), &topic.name)?;
    for (name, value) in &topic.configs {
        let value = value.as_deref().ok_or_else(|| format!("{name} has no value"));
        value
            .and_then(|value| validate_topic_config(name, value))
            .map_err(|message| (ErrorCode::InvalidConfig, message))?;
    }
    let assignments = assign(draft.state(), rules, rng, topic)?;
    let states = new_partitions(draft.state(), &assignments)?;
    let id = if validate_only { Uuid::ZERO } else { fresh_id(draft.state(), rng) };
    if !validate_only {
        draft.push(MetadataRecord::Topic { name: topic.name.clone(), id });
        for (partition, state) in (0..).zip(states) {
            let id = PartitionId { topic: id, partition };
            draft.push(MetadataRecord::Partition { id, state });
        }
        for (name, value) in &topic.configs {
            let resource = ConfigResource::Topic(topic.name.clone());
            let name = name.clone();
            let value = value.clone();
            draft.push(MetadataRecord::Config { resource, name, value });
        }
    }
    // If a setting is given twice, the last value counts.
    let config =
        |name: &str| topic.configs.iter().rev().find(|config| *config.0 == *name)?.1.clone();
    Ok(CreatedTopic {
        name: topic.name.clone(),
        id,
        error: ErrorCode::None,
        message: None,
        num_partitions: i32::try_from(assignments.len()).expect("the count is limited"),
        replication_factor: i16::try_from(assignments[0].len()).unwrap_or(i16::MAX),
        configs: draft.state().topic_entries(config),
    })
}

/// Generates an unused topic id.
fn fresh_id(image: &Image, rng: &mut Rng) -> TopicId {
    loop {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&rng.next_u64().to_be_bytes());
        bytes[8..].copy_from_slice(&rng.next_u64().to_be_bytes());
        let id = Uuid::from_bytes(bytes);
        if id != Uuid::ZERO && !image.topics.contains_key(&id) {
            return id;
        }
    }
}

fn check_name(image: &Image, name: &Arc<str>) -> Result<(), ApiError> {
    if let Some(fault) = topic_name_fault(name) {
        return Err(api_error(ErrorCode::InvalidTopicException, fault));
    }
    if &**name == "__cluster_metadata" {
        let message = "__cluster_metadata is the name of the metadata log";
        return Err(api_error(ErrorCode::InvalidRequest, message));
    }
    if image.names.contains_key(name) {
        let message = format!("Topic '{name}' already exists.");
        return Err((ErrorCode::TopicAlreadyExists, message));
    }
    // Kafka's metric names do not distinguish '.' from '_'.
    let plain = |name: &str| name.replace('.', "_");
    if name.contains(['.', '_'])
        && let Some(other) = image.names.keys().find(|other| plain(other) == plain(name))
    {
        let message = format!("topic {name:?} collides with {other:?}");
        return Err((ErrorCode::InvalidTopicException, message));
    }
    Ok(())
}

/// Returns the replicas of each partition of a new topic.
fn assign(
    image: &Image,
    rules: Rules<'_>,
    rng: &mut Rng,
    topic: &CreatableTopic,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    if !topic.assignments.is_empty() {
        return manual_assignment(image, topic);
    }
    let default = |value, default| if value == -1 { default } else { value };
    let count = default(topic.num_partitions, rules.config.num_partitions);
    let count = usize::try_from(count).ok().filter(|count| (1..=MAX_PARTITIONS).contains(count));
    let count = count.ok_or_else(|| {
        let message = format!("a new topic has 1 to {MAX_PARTITIONS} partitions");
        (ErrorCode::InvalidPartitions, message)
    })?;
    let factor = match topic.replication_factor {
        -1 => rules.config.default_replication_factor,
        factor => factor,
    };
    assign_replicas(&mut Load::of(image), rng, count, usize::try_from(factor).unwrap_or(0))
}

fn assign_replicas(
    load: &mut Load,
    rng: &mut Rng,
    count: usize,
    factor: usize,
) -> Result<Vec<Vec<NodeId>>, ApiError> {
    let brokers = load.brokers();
    let refuse = |error| (error, format!("{factor} replicas do not fit {brokers} brokers"));
    (0..count).map(|_| load.assign(factor, rng).map_err(refuse)).collect()
}

fn manual_assignment(image: &Image, topic: &CreatableTopic) -> Result<Vec<Vec<NodeId>>, ApiError> {
    if topic.num_partitions != -1 || topic.replication_factor != -1 {
        let message = "assignments stand for the numbers of partitions and replicas";
        return Err(api_error(ErrorCode::InvalidRequest, message));
    }
    let mut assignments = topic.assignments.clone();
    assignments.compact_sort_by_key(|(index, _)| *index);
    let gapless = (0..).zip(&assignments).all(|(expected, (index, _))| expected == *index);
    if !gapless || assignments.len() > MAX_PARTITIONS {
        let message = "assigned partitions count from zero without gaps";
        return Err(api_error(ErrorCode::InvalidReplicaAssignment, message));
    }
    let factor = assignments[0].1.len();
    for (_, replicas) in &assignments {
        check_replicas(image, replicas)?;
        if replicas.len() != factor {
            let message = "all partitions have as many replicas";
            return Err(api_error(ErrorCode::InvalidReplicaAssignment, message));
        }
    }
    Ok(assignments.into_iter().map(|(_, replicas)| replicas).collect())
}

/// Validates a user-specified replica list.
pub(super) fn check_replicas(image: &Image, replicas: &[NodeId]) -> Result<(), ApiError> {
    let refuse = |message| Err(api_error(ErrorCode::InvalidReplicaAssignment, message));
    if replicas.is_empty() {
        return refuse("a partition has at least one replica");
    }
    if (1..replicas.len()).any(|at| replicas[..at].contains(&replicas[at])) {
        return refuse("a broker hosts at most one replica of a partition");
    }
    if !replicas.iter().all(|node| image.brokers.contains_key(node)) {
        return refuse("replicas go to registered brokers");
    }
    Ok(())
}

/// Returns the initial state of new partitions. The active replicas form the ISR, and the first of
/// them is the leader.
fn new_partitions(
    image: &Image,
    assignments: &[Vec<NodeId>],
) -> Result<Vec<PartitionImage>, ApiError> {
    let state = |replicas: &Vec<NodeId>| {
        let active = replicas.iter().copied().filter(|node| image.is_active(*node));
        let isr: Vec<NodeId> = active.collect();
        let Some(leader) = isr.first().copied() else {
            let message = "all replicas are fenced or shutting down";
            return Err(api_error(ErrorCode::InvalidReplicaAssignment, message));
        };
        Ok(PartitionImage::new(replicas, &isr, leader))
    };
    assignments.iter().map(state).collect()
}

/// Deletes topics by name or by id.
pub(super) fn delete_topics(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    request: &DeleteTopicsRequest,
) -> DeleteTopicsResponse {
    let image = draft.state();
    let find = |topic: &TopicRef| match topic {
        TopicRef::Name(name) => image.names.get(name).copied(),
        TopicRef::Id(id) => image.topics.contains_key(id).then_some(*id),
    };
    let found: Vec<Option<TopicId>> = request.topics.iter().map(find).collect();
    let once = |id: TopicId| found.iter().filter(|other| **other == Some(id)).count() == 1;
    let decide = |(topic, found): (&TopicRef, &Option<TopicId>)| match (found, topic) {
        _ if !rules.config.delete_topics => {
            DeletedTopic::refused(topic, ErrorCode::TopicDeletionDisabled)
        }
        (Some(id), _) if once(*id) => {
            let name = Some(image.topics[id].name.clone());
            DeletedTopic { name, id: *id, error: ErrorCode::None }
        }
        (None, TopicRef::Id(_)) => DeletedTopic::refused(topic, ErrorCode::UnknownTopicId),
        (None, TopicRef::Name(name)) if !name.is_empty() => {
            DeletedTopic::refused(topic, ErrorCode::UnknownTopicOrPartition)
        }
        (Some(_) | None, _) => DeletedTopic::refused(topic, ErrorCode::InvalidRequest),
    };
    let topics: Vec<DeletedTopic> = request.topics.iter().zip(&found).map(decide).collect();
    for topic in topics.iter().filter(|topic| topic.error.is_ok()) {
        draft.push(MetadataRecord::RemoveTopic { id: topic.id });
    }
    DeleteTopicsResponse { topics }
}

/// Adds partitions to topics.
pub(super) fn create_partitions(
    draft: &mut Draft<'_>,
    rng: &mut Rng,
    request: &CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    let twice =
        |name: &TopicName| request.topics.iter().filter(|topic| topic.name == *name).count() > 1;
    let total = check_total(request.topics.iter().filter_map(|topic| {
        let old = draft.state().topics[draft.state().names.get(&topic.name)?].partitions.len();
        usize::try_from(topic.count).ok()?.checked_sub(old)
    }));
    let topics = request.topics.iter().map(|topic| {
        let grown = if let Err(error) = &total {
            Err(error.clone())
        } else if twice(&topic.name) {
            Err(api_error(ErrorCode::InvalidRequest, "the request names the topic twice"))
        } else {
            grow(draft, rng, topic, request.validate_only)
        };
        match grown {
            Ok(()) => (topic.name.clone(), ErrorCode::None, None),
            Err((error, message)) => (topic.name.clone(), error, Some(message)),
        }
    });
    CreatePartitionsResponse { topics: topics.collect() }
}

fn grow(
    draft: &mut Draft<'_>,
    rng: &mut Rng,
    topic: &CreatePartitionsTopic,
    validate_only: bool,
) -> Result<(), ApiError> {
    let image = draft.state();
    let Some(id) = image.names.get(&topic.name).copied() else {
        return Err(api_error(ErrorCode::UnknownTopicOrPartition, "no such topic"));
    };
    let old = &image.topics[&id].partitions;
    let more = usize::try_from(topic.count).ok().and_then(|count| count.checked_sub(old.len()));
    let Some(more) = more.filter(|more| (1..=MAX_PARTITIONS).contains(more)) else {
        let now = old.len();
        let message = format!(
            "the topic has {now} partitions and only grows, by at most {MAX_PARTITIONS} at a time"
        );
        return Err((ErrorCode::InvalidPartitions, message));
    };
    let factor = old.first().map_or(1, |first| first.replicas.len() - first.adding.len());
    let assignments = match &topic.assignments {
        None => assign_replicas(&mut Load::of(image), rng, more, factor.max(1))?,
        Some(assignments) => {
            if assignments.len() != more {
                let message = format!("{more} new partitions need as many assignments");
                return Err((ErrorCode::InvalidReplicaAssignment, message));
            }
            for replicas in assignments {
                check_replicas(image, replicas)?;
            }
            assignments.clone()
        }
    };
    let states = new_partitions(image, &assignments)?;
    if !validate_only {
        let first = i32::try_from(old.len()).expect("partitions are i32");
        // When an internal topic grows, its keys must stay in their partitions. (Apache Kafka's
        // coordinators read the partition count at startup, so after a restart they look in the
        // wrong partitions.)
        let internal = kind_of(image, PartitionId { topic: id, partition: 0 }).is_some();
        let spread = image.shards.contains_key(&id);
        if internal && !spread {
            draft.push(MetadataRecord::Shards { id, count: first });
        }
        for (partition, state) in (first..).zip(states) {
            let id = PartitionId { topic: id, partition };
            draft.push(MetadataRecord::Partition { id, state });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
