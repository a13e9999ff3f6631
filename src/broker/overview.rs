//! Read-only admin requests that describe the cluster and this broker's logs.

use alloc::string::ToString;
use alloc::vec::Vec;

use crate::broker::access::describe;
use crate::broker::metadata_api::info;
use crate::broker::node::Node;
use crate::broker::partitions::Partitions;
use crate::broker::{configs, quotas};
use crate::error::ErrorCode;
use crate::ids::{TopicName, topic_name_fault};
use crate::machine::LogName;
use crate::message::admin::ConfigResource;
use crate::message::metadata::PartitionInfo;
use crate::message::overview::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
    PagedPartition, PagedTopic,
};
use crate::message::{Request, Response};
use crate::metadata::{Image, TopicImage};

/// Returns the response to a read-only admin request, or `None` for any other request.
pub(super) fn handle(node: &Node, partitions: &Partitions, request: &Request) -> Option<Response> {
    let image = node.image();
    if let Request::DescribeConfigs(request) = request {
        return Some(Response::DescribeConfigs(configs::describe(&node.setup, image, request)));
    }
    if let Request::DescribeClientQuotas(request) = request {
        return Some(Response::DescribeClientQuotas(quotas::describe(image, request)));
    }
    if let Request::DescribeLogDirs(request) = request {
        return Some(Response::DescribeLogDirs(log_dirs(partitions, request)));
    }
    if let Request::ListConfigResources(request) = request {
        return Some(Response::ListConfigResources(config_resources(image, request)));
    }
    if let Request::DescribeAcls(request) = request {
        let has_authorizer = node.setup.broker.authorizer().is_some();
        return Some(Response::DescribeAcls(describe::acls(image, has_authorizer, request)));
    }
    if let Request::DescribeUserScramCredentials(request) = request {
        return Some(Response::DescribeUserScramCredentials(describe::passwords(image, request)));
    }
    let Request::DescribeTopicPartitions(request) = request else { return None };
    let max = node.setup.broker.max_described_partitions;
    Some(Response::DescribeTopicPartitions(topic_partitions(image, max, request)))
}

fn log_dirs(partitions: &Partitions, request: &DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let is_requested = |topic: &TopicName, partition| match &request.partitions {
        None => true,
        Some(list) => list.iter().any(|(name, index)| name == topic && *index == partition),
    };
    let logs = partitions.iter().filter_map(|(id, replica)| match &**replica.log().name() {
        LogName::Partition { topic, .. } if is_requested(topic, id.partition) => {
            Some((topic.clone(), id.partition, replica.log().size()))
        }
        LogName::Partition { .. } | LogName::Metadata => None,
    });
    DescribeLogDirsResponse { error: ErrorCode::None, logs: logs.collect(), directory: None }
}

/// Returns one page of topics and their partitions, with at most `max` partitions.
fn topic_partitions(
    image: &Image,
    max: usize,
    request: &DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    let from = request.cursor.as_ref().map(|(name, _)| name);
    let first = request.cursor.as_ref().map_or(Ok(0), |(_, first)| usize::try_from(*first));
    let mut names = request.topics.clone();
    names.sort_unstable();
    names.dedup();
    let is_bad_cursor = from.is_some_and(|from| !names.is_empty() && !names.contains(from));
    let Some(first) = first.ok().filter(|_| !is_bad_cursor) else {
        let refused = names.iter().map(|name| PagedTopic::refused(name, ErrorCode::InvalidRequest));
        return DescribeTopicPartitionsResponse { topics: refused.collect(), next: None };
    };
    if names.is_empty() {
        names = image.names.keys().cloned().collect();
    }
    let limit = usize::try_from(request.limit).unwrap_or(0).clamp(1, max);
    let mut left = limit;
    let mut topics = Vec::new();
    for name in names.into_iter().filter(|name| from.is_none_or(|from| name >= from)) {
        if left == 0 {
            return DescribeTopicPartitionsResponse { topics, next: Some((name, 0)) };
        }
        let first = if from == Some(&name) { first } else { 0 };
        let Some(id) = image.names.get(&name).copied() else {
            let error = match topic_name_fault(&name) {
                Some(_) => ErrorCode::InvalidTopicException,
                None => ErrorCode::UnknownTopicOrPartition,
            };
            topics.push(PagedTopic::refused(&name, error));
            continue;
        };
        let topic = &image.topics[&id];
        let partitions = page(image, topic, first, left);
        let end = first + partitions.len();
        left -= partitions.len();
        topics.push(PagedTopic { error: ErrorCode::None, name: name.clone(), id, partitions });
        if end < topic.partitions.len() {
            let next = Some((name, i32::try_from(end).expect("partition indexes fit in i32")));
            return DescribeTopicPartitionsResponse { topics, next };
        }
    }
    DescribeTopicPartitionsResponse { topics, next: None }
}

fn page(image: &Image, topic: &TopicImage, first: usize, max: usize) -> Vec<PagedPartition> {
    let partitions = (0..).zip(&topic.partitions).skip(first).take(max);
    let described = partitions.map(|(index, partition)| PagedPartition {
        // This API does not report an error for a partition without a leader.
        info: PartitionInfo { error: ErrorCode::None, ..info(image, index, partition) },
        eligible_leaders: partition.elr.clone(),
        last_known_leaders: partition.last_known_elr.clone(),
    });
    described.collect()
}

/// Lists the resources of the requested types. Topics, live brokers and their loggers are always
/// listed. Other resources are listed only if they have settings.
fn config_resources(
    image: &Image,
    request: &ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let known = |kind: &i8| ConfigResource::KINDS.contains(kind);
    if !request.kinds.iter().all(known) {
        let error = ErrorCode::UnsupportedVersion;
        return ListConfigResourcesResponse { error, resources: Vec::new() };
    }
    let is_requested = |kind: i8| request.kinds.is_empty() || request.kinds.contains(&kind);
    let always = [ConfigResource::TOPIC, ConfigResource::BROKER];
    let set = image.configs.keys().filter(|resource| !always.contains(&resource.kind()));
    let live = || image.brokers.iter().filter(|(_, broker)| !broker.fenced).map(|(node, _)| *node);
    let loggers = live().map(|node| ConfigResource::Logger(node.0.to_string().into()));
    let brokers = live().map(|node| ConfigResource::Broker(Some(node)));
    let topics = image.names.keys().cloned().map(ConfigResource::Topic);
    let all = set.cloned().chain(loggers).chain(brokers).chain(topics);
    let resources = all.filter(|resource| is_requested(resource.kind())).collect();
    ListConfigResourcesResponse { error: ErrorCode::None, resources }
}

#[cfg(test)]
mod tests;
