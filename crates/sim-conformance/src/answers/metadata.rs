//! D3: metadata responses match the broker's metadata image.

use seedlog::broker::Broker;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicRef, topic_name_fault};
use seedlog::message::coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use seedlog::message::metadata::{BrokerInfo, MetadataRequest, MetadataResponse, PartitionInfo};
use seedlog::metadata::{Image, PartitionImage};

use crate::court::Court;

pub fn judge(
    asked: &MetadataRequest,
    told: &MetadataResponse,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    let image = broker.image();
    let is_true = is_cluster(told.controller, &told.brokers, false, image);
    rule!(court, TrueAnswer, is_true, "listed brokers that differ from the unfenced brokers");
    let own = broker.setup().server.node;
    let forwards = told.controller == own || !is_alive(own, image);
    rule!(
        court,
        TrueAnswer,
        forwards,
        "named another broker as the controller although it is not fenced itself"
    );
    let all = || image.topics.keys().copied().map(TopicRef::Id).collect();
    let topics: Vec<TopicRef> = asked.topics.clone().unwrap_or_else(all);
    rule!(
        court,
        TrueAnswer,
        topics.len() == told.topics.len(),
        "omitted a topic from a metadata response"
    );
    for (topic, told) in topics.iter().zip(&told.topics) {
        let own = image.resolve(topic).and_then(|id| image.topics.get(&id));
        let error = match topic {
            _ if own.is_some() => ErrorCode::None,
            TopicRef::Id(_) => ErrorCode::UnknownTopicId,
            TopicRef::Name(name) if topic_name_fault(name).is_some() => {
                ErrorCode::InvalidTopicException
            }
            TopicRef::Name(_) => ErrorCode::UnknownTopicOrPartition,
        };
        let states = own.map_or(&[][..], |own| &own.partitions[..]);
        let mut both = (0..).zip(states).zip(&told.partitions);
        let is_true = told.error == error
            && own.is_none_or(|_| image.resolve(topic) == Some(told.id))
            && states.len() == told.partitions.len()
            && both.all(|((index, state), told)| {
                told.partition == index && is_told(state, told, image)
            });
        rule!(
            court,
            TrueAnswer,
            is_true,
            "returned metadata for {topic:?} that differs from its metadata image"
        );
    }
}

/// Checks that the coordinator returned for each key is the leader of the key's partition.
pub fn found(
    asked: &FindCoordinatorRequest,
    told: &FindCoordinatorResponse,
    broker: &Broker,
    court: &mut Court<'_>,
) {
    let image = broker.image();
    let due = asked.keys.iter().map(|key| {
        let Some(kind) = asked.kind else { return (key, ErrorCode::InvalidRequest, None) };
        let state = shard_of(image, kind, key).and_then(|id| image.partition(id));
        match state.map(|state| state.leader).filter(|leader| is_alive(*leader, image)) {
            Some(leader) => {
                (key, ErrorCode::None, Some((leader, &image.brokers[&leader].endpoint)))
            }
            None => (key, ErrorCode::CoordinatorNotAvailable, None),
        }
    });
    let named = told.coordinators.iter();
    let named = named.map(|it| (&it.key, it.error, it.endpoint.as_ref().map(|at| (it.node, at))));
    rule!(court, TrueAnswer, due.eq(named), "responded to {asked:?} with {told:?}");
}

fn is_alive(node: NodeId, image: &Image) -> bool {
    image.brokers.get(&node).is_some_and(|broker| !broker.fenced)
}

/// Returns whether the broker list matches the image. Any live broker may be named as the
/// controller.
pub fn is_cluster(
    controller: NodeId,
    told: &[BrokerInfo],
    with_fenced: bool,
    image: &Image,
) -> bool {
    let listed = image.brokers.iter().filter(|(_, it)| with_fenced || !it.fenced);
    listed.map(|(node, it)| (*node, it.fenced)).eq(told.iter().map(|it| (it.node, it.fenced)))
        && (is_alive(controller, image) || told.iter().all(|it| it.fenced))
}

fn is_told(state: &PartitionImage, told: &PartitionInfo, image: &Image) -> bool {
    let leader = match is_alive(state.leader, image) {
        true => (state.leader, ErrorCode::None),
        false => (NodeId::NONE, ErrorCode::LeaderNotAvailable),
    };
    (told.leader, told.error) == leader
        && told.leader_epoch == state.leader_epoch
        && (&told.replicas, &told.isr) == (&state.replicas, &state.isr)
        && state.replicas.iter().filter(|node| !is_alive(**node, image)).eq(&told.offline)
}
