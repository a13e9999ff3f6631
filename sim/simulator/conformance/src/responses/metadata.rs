//! Conformance check D3: metadata responses match the broker's metadata image, in any order.

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicRef, topic_name_fault};
use seedlog::message::coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use seedlog::message::metadata::{BrokerInfo, MetadataRequest, MetadataResponse, PartitionInfo};
use seedlog::metadata::{Image, PartitionImage};

use crate::context::{CheckContext, is_permutation};

pub fn judge(
    request: &MetadataRequest,
    reply: &MetadataResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let image = broker.image();
    let is_valid = is_cluster(reply.controller, &reply.brokers, false, image);
    rule!(cx, TrueAnswer, is_valid, "listed brokers that differ from the unfenced brokers");
    let all = || image.topics.keys().copied().map(TopicRef::Id).collect();
    let topics: Vec<TopicRef> = request.topics.clone().unwrap_or_else(all);
    rule!(
        cx,
        TrueAnswer,
        topics.len() == reply.topics.len(),
        "omitted a topic from a metadata response"
    );
    for topic in &topics {
        let id = image.resolve(topic);
        let known = id.and_then(|id| image.topics.get(&id));
        let error = match topic {
            _ if known.is_some() => ErrorCode::None,
            TopicRef::Id(_) => ErrorCode::UnknownTopicId,
            TopicRef::Name(name) if topic_name_fault(name).is_some() => {
                ErrorCode::InvalidTopicException
            }
            TopicRef::Name(_) => ErrorCode::UnknownTopicOrPartition,
        };
        let states = known.map_or(&[][..], |known| &known.partitions[..]);
        let is_valid = reply.topics.iter().any(|reply| {
            let is_named = match topic {
                _ if known.is_some() => id == Some(reply.id),
                TopicRef::Id(id) => *id == reply.id,
                TopicRef::Name(name) => reply.name.as_ref() == Some(name),
            };
            let is_listed = |(index, state): (i32, &Arc<PartitionImage>)| {
                reply
                    .partitions
                    .iter()
                    .any(|it| it.partition == index && matches_image(state, it, image))
            };
            is_named
                && reply.error == error
                && states.len() == reply.partitions.len()
                && (0..).zip(states).all(is_listed)
        });
        rule!(
            cx,
            TrueAnswer,
            is_valid,
            "returned metadata for {topic:?} that differs from its metadata image"
        );
    }
}

/// Checks that the coordinator returned for each key is the leader of the key's partition.
pub fn found(
    request: &FindCoordinatorRequest,
    reply: &FindCoordinatorResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let image = broker.image();
    let expected = request.keys.iter().map(|key| {
        let Some(kind) = request.kind else { return (key, ErrorCode::InvalidRequest, None) };
        let state = shard_of(image, kind, key).and_then(|id| image.partition(id));
        match state.map(|state| state.leader).filter(|leader| is_alive(*leader, image)) {
            Some(leader) => {
                (key, ErrorCode::None, Some((leader, &image.brokers[&leader].endpoint)))
            }
            None => (key, ErrorCode::CoordinatorNotAvailable, None),
        }
    });
    let named = reply.coordinators.iter();
    let named = named.map(|it| (&it.key, it.error, it.endpoint.as_ref().map(|at| (it.node, at))));
    rule!(cx, TrueAnswer, expected.eq(named), "responded to {request:?} with {reply:?}");
}

fn is_alive(node: NodeId, image: &Image) -> bool {
    image.brokers.get(&node).is_some_and(|broker| !broker.fenced)
}

/// Returns whether the broker list matches the image. Any live broker may be named as the
/// controller.
pub fn is_cluster(
    controller: NodeId,
    reply: &[BrokerInfo],
    with_fenced: bool,
    image: &Image,
) -> bool {
    let listed = image.brokers.iter().filter(|(_, it)| with_fenced || !it.fenced);
    let listed = listed.map(|(node, it)| (*node, it.fenced));
    is_permutation(listed, reply.iter().map(|it| (it.node, it.fenced)))
        && (is_alive(controller, image) || reply.iter().all(|it| it.fenced))
}

fn matches_image(state: &PartitionImage, reply: &PartitionInfo, image: &Image) -> bool {
    let leader = match is_alive(state.leader, image) {
        true => (state.leader, ErrorCode::None),
        false => (NodeId::NONE, ErrorCode::LeaderNotAvailable),
    };
    (reply.leader, reply.error) == leader
        && reply.leader_epoch == state.leader_epoch
        && reply.replicas == state.replicas
        && is_permutation(&*reply.isr, &*state.isr)
        && is_permutation(state.replicas.iter().filter(|it| !is_alive(**it, image)), &reply.offline)
}
