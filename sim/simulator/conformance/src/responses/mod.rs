//! Conformance checks D1 and D3: a broker's responses match the state of its replicas, each error
//! has a cause, and no response is delayed needlessly.

mod fetch;
pub mod fuzzed;
mod metadata;
mod offsets;
mod produce;

use seedlog::broker::Broker;
use seedlog::coordinator::shard_of;
use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::ids::{LeaderEpoch, LogId, NodeId, Offset, PartitionId, TopicRef};
use seedlog::machine::{Effect, Input};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::fetch::Isolation;
use seedlog::message::produce::ProduceRequest;
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;

use super::context::{CheckContext, SentResponse, Step};
use super::requests::Requests;
use super::stabilization::error_of;

pub use self::produce::is_valid;

pub fn step(step: &Step<'_>, broker: &Broker, requests: &Requests, cx: &mut CheckContext<'_>) {
    // Otherwise a response may reflect a state that changed later in the same step.
    let mut after = step.effects.iter().skip_while(|it| !matches!(it, Effect::Respond { .. }));
    let is_steady = is_single(step)
        && !step.applies_metadata()
        && !after.any(|it| {
            matches!(
                it,
                Effect::Append { .. }
                    | Effect::Save { .. }
                    | Effect::Note(Event::HighWatermark { .. })
            )
        });
    if is_steady {
        for sent in &step.responses {
            judge(sent, broker, cx);
        }
    }
    step.responses.iter().for_each(|sent| produce::names_no_offset(sent.response, cx));
    if (step.is_audit || step.applies_metadata()) && !broker.is_shutting_down() {
        for (_, request) in requests.waiting().filter(|(conn, _)| !requests.has_new_log(*conn)) {
            let api = request.api().name();
            rule!(
                cx,
                AnsweredInTime,
                has_to_wait(request, broker),
                "delayed its response to {api} although it could respond"
            );
        }
    }
}

/// Returns whether no request began in the step other than the step's input.
pub fn is_single(step: &Step<'_>) -> bool {
    step.begun.len() <= usize::from(matches!(step.input, Input::Request { .. }))
}

pub fn find_replica<'a>(
    broker: &'a Broker,
    topic: &TopicRef,
    partition: i32,
) -> Option<&'a Replica> {
    broker.replica(PartitionId { topic: broker.image().resolve(topic)?, partition })
}

pub fn replica_of(broker: &Broker, log: LogId) -> Option<&Replica> {
    broker.replicas().map(|(_, replica)| replica).find(|replica| replica.log().id() == log)
}

/// Returns the smallest ISR size that accepts writes with `acks=all`.
pub fn min_isr(replica: &Replica) -> usize {
    let min_isr = usize::try_from(replica.log().config().topic.min_insync_replicas);
    min_isr.unwrap_or(usize::MAX).min(replica.replicas().len())
}

/// Returns the error for a partition of which the broker has no replica.
fn missing_error(broker: &Broker, topic: &TopicRef, partition: i32) -> ErrorCode {
    let image = broker.image();
    let known = image.resolve(topic).filter(|topic| image.topics.contains_key(topic));
    match known.map(|topic| image.partition(PartitionId { topic, partition })) {
        Some(Some(_)) => ErrorCode::NotLeaderOrFollower,
        None if matches!(topic, TopicRef::Id(_)) => ErrorCode::UnknownTopicId,
        Some(None) | None => ErrorCode::UnknownTopicOrPartition,
    }
}

/// Returns the leader hint for a client that sent its request to the wrong broker (KIP-951).
fn leader_of(broker: &Broker, topic: &TopicRef, partition: i32) -> Option<(NodeId, LeaderEpoch)> {
    let topic = broker.image().resolve(topic)?;
    let state = broker.image().partition(PartitionId { topic, partition })?;
    (state.leader != NodeId::NONE).then_some((state.leader, state.leader_epoch))
}

/// Returns the error, if any, for a request with leader epoch `epoch` (KIP-320).
fn fence(replica: &Replica, epoch: LeaderEpoch) -> Option<ErrorCode> {
    match epoch {
        _ if epoch > replica.leader_epoch() => Some(ErrorCode::UnknownLeaderEpoch),
        LeaderEpoch(0..) if epoch < replica.leader_epoch() => Some(ErrorCode::FencedLeaderEpoch),
        _ => (!replica.leads()).then_some(ErrorCode::NotLeaderOrFollower),
    }
}

fn readable_end(replica: &Replica, isolation: Isolation) -> Offset {
    match isolation {
        Isolation::ReadUncommitted => replica.high_watermark(),
        Isolation::ReadCommitted => replica.last_stable_offset(),
    }
}

/// Returns whether the broker is the coordinator of the request's group or transaction, or `None`
/// for other requests.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests have no single coordinator")]
fn coordinates(request: &Request, broker: &Broker) -> Option<bool> {
    let (kind, key) = match request {
        Request::JoinGroup(it) => (CoordinatorKind::Group, &it.group),
        Request::SyncGroup(it) => (CoordinatorKind::Group, &it.group),
        Request::Heartbeat(it) => (CoordinatorKind::Group, &it.group),
        Request::ConsumerGroupHeartbeat(it) => (CoordinatorKind::Group, &it.group),
        Request::OffsetCommit(it) => (CoordinatorKind::Group, &it.committer.group),
        Request::EndTxn(it) => (CoordinatorKind::Transaction, &it.transactional_id),
        _ => return None,
    };
    Some(
        shard_of(broker.image(), kind, key)
            .and_then(|id| broker.replica(id))
            .is_some_and(Replica::leads),
    )
}

fn replicates(replica: &Replica) -> bool {
    replica.leads() && replica.high_watermark() < replica.log().end_offset()
}

fn has_to_wait(request: &Request, broker: &Broker) -> bool {
    if let Request::Fetch(fetch) = request {
        fetch.partitions.iter().all(|part| {
            find_replica(broker, &part.topic, part.partition).is_none_or(|it| {
                fetch::fence(it, fetch, part).is_none()
                    && (fetch.min_bytes > 1 || !fetch::has_records(it, fetch, part))
            })
        })
    } else if let Request::Produce(produce @ ProduceRequest { transactional_id: None, .. }) =
        request
    {
        let mut replicas = produce
            .partitions
            .iter()
            .filter_map(|it| find_replica(broker, &it.topic, it.partition));
        replicas.any(replicates)
    } else if let Request::DeleteRecords(delete) = request {
        delete.partitions.iter().any(|part| {
            let replica = find_replica(broker, &part.topic, part.partition);
            replica.is_some_and(|it| it.leads() && it.log().start_offset() >= part.before)
        })
    } else if let Request::WriteTxnMarkers(write) = request {
        let named = write.markers.iter().flat_map(|marker| &marker.partitions);
        named
            .filter_map(|(topic, partition)| find_replica(broker, topic, *partition))
            .any(replicates)
    } else {
        coordinates(request, broker) != Some(false)
    }
}

fn judge(sent: &SentResponse<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
    let SentResponse { request, response, waited } = sent;
    match (&**request, response) {
        (Request::Fetch(request), Response::Fetch(reply)) => {
            fetch::judge(request, reply, *waited, broker, cx)
        }
        (Request::Produce(request), Response::Produce(reply)) => {
            produce::judge(request, reply, *waited, broker, cx)
        }
        (Request::DeleteRecords(request), Response::DeleteRecords(reply)) => {
            offsets::deletion(request, reply, *waited, broker, cx)
        }
        (Request::ListOffsets(request), Response::ListOffsets(reply)) if waited.is_none() => {
            offsets::listed(request, reply, broker, cx);
        }
        (Request::OffsetForLeaderEpoch(request), Response::OffsetForLeaderEpoch(reply)) => {
            offsets::epoch_ends(request, reply, broker, cx);
        }
        (Request::DescribeGroups(request), Response::DescribeGroups(reply)) => {
            let is_whole =
                request.groups.iter().all(|name| reply.groups.iter().any(|it| it.group == *name));
            rule!(cx, TrueAnswer, is_whole, "did not describe all of {:?}", request.groups);
        }
        (Request::Metadata(request), Response::Metadata(reply)) => {
            metadata::judge(request, reply, broker, cx);
        }
        (Request::FindCoordinator(request), Response::FindCoordinator(reply)) => {
            metadata::found(request, reply, broker, cx);
        }
        _ => {
            let is_allowed =
                coordinates(request, broker) != Some(false) || error_of(response).is_some();
            rule!(
                cx,
                TrueAnswer,
                is_allowed,
                "accepted {}, but is not the coordinator",
                request.api().name()
            );
        }
    }
}
