//! Conformance check D3: metadata responses match the broker's metadata image.

use seedlog::broker::Broker;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicRef, topic_name_fault};
use seedlog::message::coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use seedlog::message::metadata::{BrokerInfo, MetadataRequest, MetadataResponse, PartitionInfo};
use seedlog::metadata::{Image, PartitionImage};

use crate::context::CheckContext;

pub fn judge(
    asked: &MetadataRequest,
    reply: &MetadataResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let image = broker.image();
    let is_true = is_cluster(reply.controller, &reply.brokers, false, image);
    rule!(cx, TrueAnswer, is_true, "listed brokers that differ from the unfenced brokers");
    let own = broker.setup().server.node;
    let forwards = reply.controller == own || !is_alive(own, image);
    rule!(
        cx,
        TrueAnswer,
        forwards,
        "named another broker as the controller although it is not fenced itself"
    );
    let all = || image.topics.keys().copied().map(TopicRef::Id).collect();
    let topics: Vec<TopicRef> = asked.topics.clone().unwrap_or_else(all);
    rule!(
        cx,
        TrueAnswer,
        topics.len() == reply.topics.len(),
        "omitted a topic from a metadata response"
    );
    for (topic, reply) in topics.iter().zip(&reply.topics) {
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
        let mut both = (0..).zip(states).zip(&reply.partitions);
        let is_true = reply.error == error
            && own.is_none_or(|_| image.resolve(topic) == Some(reply.id))
            && states.len() == reply.partitions.len()
            && both.all(|((index, state), reply)| {
                reply.partition == index && is_told(state, reply, image)
            });
        rule!(
            cx,
            TrueAnswer,
            is_true,
            "returned metadata for {topic:?} that differs from its metadata image"
        );
    }
}

/// Checks that the coordinator returned for each key is the leader of the key's partition.
pub fn found(
    asked: &FindCoordinatorRequest,
    reply: &FindCoordinatorResponse,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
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
    let named = reply.coordinators.iter();
    let named = named.map(|it| (&it.key, it.error, it.endpoint.as_ref().map(|at| (it.node, at))));
    rule!(cx, TrueAnswer, due.eq(named), "responded to {asked:?} with {reply:?}");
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
    listed.map(|(node, it)| (*node, it.fenced)).eq(reply.iter().map(|it| (it.node, it.fenced)))
        && (is_alive(controller, image) || reply.iter().all(|it| it.fenced))
}

fn is_told(state: &PartitionImage, reply: &PartitionInfo, image: &Image) -> bool {
    let leader = match is_alive(state.leader, image) {
        true => (state.leader, ErrorCode::None),
        false => (NodeId::NONE, ErrorCode::LeaderNotAvailable),
    };
    (reply.leader, reply.error) == leader
        && reply.leader_epoch == state.leader_epoch
        && (&reply.replicas, &reply.isr) == (&state.replicas, &state.isr)
        && state.replicas.iter().filter(|node| !is_alive(**node, image)).eq(&reply.offline)
}
