//! Splits requests and merges responses by resource, so that some resources can be denied while the
//! others are served.

use alloc::vec::Vec;

use crate::access::acl::{CLUSTER_NAME, ResourceType};
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, TopicRef};
use crate::message::admin::ConfigResource;
use crate::message::commit::{
    FetchedGroup, FetchedOffset, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchGroup,
};
use crate::message::coordinator::CoordinatorKind;
use crate::message::{Request, Response};
use crate::metadata::Image;

/// Decides from its type and name whether to keep a resource. The name is `None` for an unknown
/// topic id.
pub(super) type Keep<'a> = &'a mut dyn FnMut(ResourceType, Option<&str>) -> bool;

fn name<'a>(topic: &'a TopicRef, image: &'a Image) -> Option<&'a str> {
    match topic {
        TopicRef::Name(name) => Some(name),
        TopicRef::Id(id) => image.topics.get(id).map(|topic| &*topic.name),
    }
}

/// Keeps only the resources of a request that `keep` accepts.
pub(super) fn retain(request: &mut Request, image: &Image, keep: Keep<'_>) {
    let mut topic = |topic: &TopicRef| keep(ResourceType::Topic, name(topic, image));
    if let Request::Produce(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::Fetch(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::ListOffsets(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::OffsetForLeaderEpoch(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::DeleteRecords(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::Metadata(request) = request {
        request.topics.iter_mut().for_each(|topics| topics.retain(&mut topic));
    } else if let Request::DeleteTopics(request) = request {
        request.topics.retain(topic);
    } else if let Request::OffsetCommit(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else if let Request::TxnOffsetCommit(request) = request {
        request.partitions.retain(|each| topic(&each.topic));
    } else {
        named_topics(request, keep);
    }
}

/// Implements [`retain`] for requests that identify topics only by name.
fn named_topics(request: &mut Request, keep: Keep<'_>) {
    let mut topic = |name: &str| keep(ResourceType::Topic, Some(name));
    if let Request::CreateTopics(request) = request {
        request.topics.retain(|each| topic(&each.name));
    } else if let Request::CreatePartitions(request) = request {
        request.topics.retain(|each| topic(&each.name));
    } else if let Request::DescribeProducers(request) = request {
        request.partitions.retain(|each| topic(&each.0));
    } else if let Request::DescribeTopicPartitions(request) = request {
        request.topics.retain(|name| topic(name));
    } else if let Request::OffsetDelete(request) = request {
        request.partitions.retain(|each| topic(&each.0));
    } else if let Request::AddPartitionsToTxn(request) = request {
        let added = request.transactions.iter_mut();
        added.for_each(|each| each.partitions.retain(|partition| topic(&partition.0)));
    } else if let Request::ConsumerGroupHeartbeat(request) = request {
        request.subscribed_topics.iter_mut().for_each(|all| all.retain(|name| topic(name)));
    } else {
        others(request, keep);
    }
}

fn others(request: &mut Request, keep: Keep<'_>) {
    if let Request::DescribeConfigs(request) = request {
        request.resources.retain(|(resource, _)| settings(resource, keep));
    } else if let Request::IncrementalAlterConfigs(request) = request {
        request.resources.retain(|(resource, _)| settings(resource, keep));
    } else if let Request::FindCoordinator(request) = request {
        let kind = match request.kind {
            Some(CoordinatorKind::Group) => ResourceType::Group,
            Some(CoordinatorKind::Transaction) => ResourceType::TransactionalId,
            None => return,
        };
        request.keys.retain(|key| keep(kind, Some(key)));
    } else if let Request::DescribeGroups(request) = request {
        request.groups.retain(|group| keep(ResourceType::Group, Some(group)));
    } else if let Request::ConsumerGroupDescribe(request) = request {
        request.groups.retain(|group| keep(ResourceType::Group, Some(group)));
    } else if let Request::DeleteGroups(request) = request {
        request.groups.retain(|group| keep(ResourceType::Group, Some(group)));
    } else if let Request::OffsetFetch(request) = request {
        request.groups.retain(|entry| keep(ResourceType::Group, Some(&entry.group)));
    } else if let Request::DescribeTransactions(request) = request {
        request.transactional_ids.retain(|id| keep(ResourceType::TransactionalId, Some(id)));
    }
}

fn settings(resource: &ConfigResource, keep: Keep<'_>) -> bool {
    match resource {
        ConfigResource::Topic(name) => keep(ResourceType::Topic, Some(name)),
        ConfigResource::Group(name) => keep(ResourceType::Group, Some(name)),
        ConfigResource::Broker(_)
        | ConfigResource::Logger(_)
        | ConfigResource::ClientMetrics(_)
        | ConfigResource::Other(..) => keep(ResourceType::Cluster, Some(CLUSTER_NAME)),
    }
}

/// Builds an OffsetDelete response with an error for each partition. The generic error response for
/// this API lists no partitions.
pub(super) fn offset_delete_error(request: &OffsetDeleteRequest, error: ErrorCode) -> Response {
    let partitions = request.partitions.iter().map(|(topic, at)| (topic.clone(), *at, error));
    let partitions = partitions.collect();
    Response::OffsetDelete(OffsetDeleteResponse { error: ErrorCode::None, partitions })
}

/// Merges the errors for denied resources into a response.
pub(super) fn joined(response: Response, refused: Response) -> Response {
    macro_rules! join {
        ($($api:ident.$all:ident),* $(,)?) => {
            match (response, refused) {
                $((Response::$api(mut response), Response::$api(refused)) => {
                    response.$all.extend(refused.$all);
                    Response::$api(response)
                })*
                // Only responses with per-resource results can be partly denied.
                (response, refused) => panic!("cannot merge {refused:?} into {response:?}"),
            }
        };
    }
    join!(
        Produce.partitions,
        Fetch.partitions,
        ListOffsets.partitions,
        OffsetForLeaderEpoch.partitions,
        DeleteRecords.partitions,
        Metadata.topics,
        DeleteTopics.topics,
        OffsetCommit.partitions,
        TxnOffsetCommit.partitions,
        CreateTopics.topics,
        CreatePartitions.topics,
        DescribeProducers.partitions,
        DescribeTopicPartitions.topics,
        OffsetDelete.partitions,
        DescribeConfigs.resources,
        IncrementalAlterConfigs.resources,
        FindCoordinator.coordinators,
        DescribeGroups.groups,
        ConsumerGroupDescribe.groups,
        DeleteGroups.groups,
        OffsetFetch.groups,
        DescribeTransactions.transactions,
    )
}

/// Returns whether the response may contain resources that the request does not name.
pub(super) const fn needs_redaction(request: &Request) -> bool {
    matches!(
        request,
        Request::Metadata(_)
            | Request::DescribeTopicPartitions(_)
            | Request::OffsetFetch(_)
            | Request::ListGroups(_)
            | Request::ListTransactions(_)
            | Request::DescribeTransactions(_)
            | Request::ConsumerGroupDescribe(_)
    )
}

/// Removes the resources that the principal may not describe from a response.
pub(super) fn redact(
    response: &mut Response,
    request: &Request,
    image: &Image,
    visible: impl Fn(ResourceType, &str) -> bool,
) {
    let topic = |name: &str| visible(ResourceType::Topic, name);
    if let (Response::OffsetFetch(response), Request::OffsetFetch(fetch)) =
        (&mut *response, request)
    {
        for group in &mut response.groups {
            let named = |entry: &&OffsetFetchGroup| entry.group == group.group;
            let requested =
                fetch.groups.iter().find(named).and_then(|requested| requested.partitions.as_ref());
            redact_offsets(group, requested.is_some(), |topic_ref| {
                name(topic_ref, image).is_none_or(topic)
            });
        }
    }
    if let Response::Metadata(response) = response {
        response.topics.retain(|each| each.name.as_ref().is_none_or(|name| topic(name)));
    } else if let Response::DescribeTopicPartitions(response) = response {
        response.topics.retain(|each| topic(&each.name));
    } else if let Response::ListGroups(response) = response {
        response.groups.retain(|each| visible(ResourceType::Group, &each.group));
    } else if let Response::ListTransactions(response) = response {
        response.transactions.retain(|each| visible(ResourceType::TransactionalId, &each.0));
    } else if let Response::DescribeTransactions(response) = response {
        let all = response.transactions.iter_mut();
        all.for_each(|each| each.partitions.retain(|(name, _)| topic(name)));
    } else if let Response::ConsumerGroupDescribe(response) = response {
        for group in &mut response.groups {
            let assigned = group
                .members
                .iter()
                .flat_map(|member| member.assignment.iter().chain(&member.target));
            if !assigned.map(|(_, name, _)| name).all(|name| topic(name)) {
                group.error = ErrorCode::TopicAuthorizationFailed;
                group.members = Vec::new();
            }
        }
    }
}

/// Hides the offsets of unauthorized topics. Partitions that the request named get an error, and
/// others are omitted.
fn redact_offsets(group: &mut FetchedGroup, are_named: bool, visible: impl Fn(&TopicRef) -> bool) {
    if !are_named {
        return group.partitions.retain(|fetched| visible(&fetched.topic));
    }
    for fetched in group.partitions.iter_mut().filter(|fetched| !visible(&fetched.topic)) {
        *fetched = FetchedOffset {
            topic: fetched.topic.clone(),
            partition: fetched.partition,
            error: ErrorCode::TopicAuthorizationFailed,
            offset: Offset::NONE,
            leader_epoch: LeaderEpoch::NONE,
            metadata: Some("".into()),
        };
    }
}
