//! Error responses to the record and metadata requests that a broker serves locally.

use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{NodeId, TopicId, TopicRef};
use crate::message::access::{DescribeAclsResponse, DescribeUserScramCredentialsResponse};
use crate::message::admin::{DescribeConfigsResponse, DescribedConfigs};
use crate::message::fetch::{FetchResponse, FetchedPartition};
use crate::message::metadata::{MetadataResponse, TopicInfo};
use crate::message::offsets::{
    DeleteRecordsResponse, DeletedRecords, EpochEnd, ListOffsetsResponse, ListedOffset,
    OffsetForLeaderEpochResponse,
};
use crate::message::overview::{
    DescribeLogDirsResponse, DescribeTopicPartitionsResponse, ListConfigResourcesResponse,
    PagedTopic,
};
use crate::message::produce::{ProduceResponse, ProducedPartition};
use crate::message::quota::DescribeClientQuotasResponse;
use crate::message::{Request, Response};

/// Builds the error response to a request that a broker serves locally. Returns `None` for other
/// requests.
#[must_use]
pub fn served(request: &Request, error: ErrorCode) -> Option<Response> {
    records(request, error).or_else(|| metadata(request, error))
}

fn records(request: &Request, error: ErrorCode) -> Option<Response> {
    Some(if let Request::Produce(request) = request {
        let results = request.partitions.iter().map(|it| ProducedPartition::refused(it, error));
        Response::Produce(ProduceResponse::of(results.collect()))
    } else if let Request::Fetch(request) = request {
        let results = request.partitions.iter().map(|it| FetchedPartition::refused(it, error));
        Response::Fetch(FetchResponse::of(results.collect()))
    } else if let Request::ListOffsets(request) = request {
        let results = request.partitions.iter().map(|it| ListedOffset::refused(it, error));
        Response::ListOffsets(ListOffsetsResponse { partitions: results.collect() })
    } else if let Request::OffsetForLeaderEpoch(request) = request {
        let results = request.partitions.iter().map(|it| EpochEnd::refused(it, error));
        Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse {
            partitions: results.collect(),
        })
    } else if let Request::DeleteRecords(request) = request {
        let results = request.partitions.iter().map(|it| DeletedRecords::refused(it, error));
        Response::DeleteRecords(DeleteRecordsResponse { partitions: results.collect() })
    } else {
        return None;
    })
}

fn metadata(request: &Request, error: ErrorCode) -> Option<Response> {
    Some(if let Request::Metadata(request) = request {
        let topics = request.topics.iter().flatten().map(|topic| {
            let (name, id) = match topic {
                TopicRef::Name(name) => (Some(name.clone()), TopicId::ZERO),
                TopicRef::Id(id) => (None, *id),
            };
            TopicInfo { error, name, id, partitions: Vec::new() }
        });
        Response::Metadata(MetadataResponse {
            cluster_id: "".into(),
            controller: NodeId::NONE,
            brokers: Vec::new(),
            topics: topics.collect(),
        })
    } else if let Request::DescribeTopicPartitions(request) = request {
        let topics = request.topics.iter().map(|name| PagedTopic::refused(name, error)).collect();
        Response::DescribeTopicPartitions(DescribeTopicPartitionsResponse { topics, next: None })
    } else if let Request::DescribeConfigs(request) = request {
        let resources = request.resources.iter().map(|(resource, _)| DescribedConfigs {
            resource: resource.clone(),
            error,
            message: None,
            configs: Vec::new(),
        });
        Response::DescribeConfigs(DescribeConfigsResponse { resources: resources.collect() })
    } else if matches!(request, Request::DescribeClientQuotas(_)) {
        let response = DescribeClientQuotasResponse { error, message: None, entries: Vec::new() };
        Response::DescribeClientQuotas(response)
    } else if matches!(request, Request::DescribeLogDirs(_)) {
        Response::DescribeLogDirs(DescribeLogDirsResponse {
            error,
            logs: Vec::new(),
            directory: None,
        })
    } else if matches!(request, Request::ListConfigResources(_)) {
        let resources = Vec::new();
        Response::ListConfigResources(ListConfigResourcesResponse { error, resources })
    } else if matches!(request, Request::DescribeAcls(_)) {
        Response::DescribeAcls(DescribeAclsResponse { error, message: None, acls: Vec::new() })
    } else if matches!(request, Request::DescribeUserScramCredentials(_)) {
        let response =
            DescribeUserScramCredentialsResponse { error, message: None, users: Vec::new() };
        Response::DescribeUserScramCredentials(response)
    } else {
        return None;
    })
}
