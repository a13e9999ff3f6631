//! Error responses to requests that only the active controller serves.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, ProducerId, TopicId};
use crate::message::access::{
    AlterUserScramCredentialsResponse, CreateAclsResponse, DeleteAclsResponse,
};
use crate::message::admin::{
    AlterConfigsResponse, AlterReassignmentsResponse, CreatePartitionsResponse,
    CreateTopicsResponse, CreatedTopic, DeleteTopicsResponse, DeletedTopic, ElectLeadersResponse,
    ListReassignmentsResponse,
};
use crate::message::cluster::{
    AllocateProducerIdsResponse, BrokerHeartbeatResponse, BrokerRegistrationResponse,
    UnregisterBrokerResponse,
};
use crate::message::overview::DescribeQuorumResponse;
use crate::message::partition::AlterPartitionResponse;
use crate::message::quota::AlterClientQuotasResponse;
use crate::message::{Request, Response, coordinated, operator_query, quorum};

/// Builds the error response to a controller request. Returns `None` for other requests.
#[must_use]
pub fn controlled(request: &Request, error: ErrorCode) -> Option<Response> {
    let response = topics(request, error).or_else(|| replicas(request, error));
    response.or_else(|| brokers(request, error))
}

fn topics(request: &Request, error: ErrorCode) -> Option<Response> {
    if let Request::CreateTopics(request) = request {
        let topics = request.topics.iter().map(|topic| CreatedTopic {
            name: topic.name.clone(),
            id: TopicId::ZERO,
            error,
            message: None,
            num_partitions: -1,
            replication_factor: -1,
            configs: Vec::new(),
        });
        let topics = topics.collect();
        return Some(Response::CreateTopics(CreateTopicsResponse { topics }));
    }
    if let Request::DeleteTopics(request) = request {
        let topics = request.topics.iter();
        let topics = topics.map(|topic| DeletedTopic::refused(topic, error)).collect();
        return Some(Response::DeleteTopics(DeleteTopicsResponse { topics }));
    }
    if let Request::CreatePartitions(request) = request {
        let topics = request.topics.iter();
        let topics = topics.map(|topic| (topic.name.clone(), error, None)).collect();
        return Some(Response::CreatePartitions(CreatePartitionsResponse { topics }));
    }
    if let Request::IncrementalAlterConfigs(request) = request {
        let resources = request.resources.iter();
        let resources = resources.map(|(name, _)| (name.clone(), error, None)).collect();
        return Some(Response::IncrementalAlterConfigs(AlterConfigsResponse { resources }));
    }
    None
}

fn replicas(request: &Request, error: ErrorCode) -> Option<Response> {
    if matches!(request, Request::AlterPartitionReassignments(_)) {
        let response = AlterReassignmentsResponse { error, partitions: Vec::new() };
        return Some(Response::AlterPartitionReassignments(response));
    }
    if matches!(request, Request::ListPartitionReassignments(_)) {
        let response = ListReassignmentsResponse { error, partitions: Vec::new() };
        return Some(Response::ListPartitionReassignments(response));
    }
    if matches!(request, Request::ElectLeaders(_)) {
        let response = ElectLeadersResponse { error, partitions: Vec::new() };
        return Some(Response::ElectLeaders(response));
    }
    let response = AlterPartitionResponse { error, partitions: Vec::new() };
    matches!(request, Request::AlterPartition(_)).then_some(Response::AlterPartition(response))
}

fn brokers(request: &Request, error: ErrorCode) -> Option<Response> {
    if matches!(request, Request::BrokerRegistration(_)) {
        let response = BrokerRegistrationResponse { error, epoch: BrokerEpoch::NONE };
        return Some(Response::BrokerRegistration(response));
    }
    if matches!(request, Request::BrokerHeartbeat(_)) {
        return Some(Response::BrokerHeartbeat(BrokerHeartbeatResponse {
            error,
            caught_up: false,
            fenced: true,
            should_shutdown: false,
        }));
    }
    if let Request::AlterClientQuotas(request) = request {
        let entries = request.entries.iter().map(|(entity, _)| (entity.clone(), error, None));
        let entries = entries.collect();
        return Some(Response::AlterClientQuotas(AlterClientQuotasResponse { entries }));
    }
    if let Request::CreateAcls(request) = request {
        let results = request.acls.iter().map(|_| (error, None)).collect();
        return Some(Response::CreateAcls(CreateAclsResponse { results }));
    }
    if let Request::DeleteAcls(request) = request {
        let filters = request.filters.iter().map(|_| (error, None, Vec::new())).collect();
        return Some(Response::DeleteAcls(DeleteAclsResponse { filters }));
    }
    if let Request::AlterUserScramCredentials(request) = request {
        let users = request.deletions.iter().map(|(user, _)| user);
        let users = users.chain(request.upsertions.iter().map(|upsertion| &upsertion.user));
        let users: BTreeSet<&Arc<str>> = users.collect_tree();
        let users = users.into_iter().map(|user| (user.clone(), error, None)).collect();
        let response = AlterUserScramCredentialsResponse { users };
        return Some(Response::AlterUserScramCredentials(response));
    }
    if matches!(request, Request::DescribeQuorum(_)) {
        return Some(Response::DescribeQuorum(DescribeQuorumResponse::refused(error)));
    }
    if matches!(request, Request::UnregisterBroker(_)) {
        return Some(Response::UnregisterBroker(UnregisterBrokerResponse { error }));
    }
    let first = ProducerId::NONE;
    let response = AllocateProducerIdsResponse { error, first, count: 0 };
    matches!(request, Request::AllocateProducerIds(_))
        .then_some(Response::AllocateProducerIds(response))
}

/// Returns the error of a controller response. For an API without a top-level error, returns the
/// error of the first item.
#[must_use]
pub fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::CreateTopics(body) => first(body.topics.iter().map(|topic| topic.error)),
        Response::DeleteTopics(body) => first(body.topics.iter().map(|topic| topic.error)),
        Response::CreatePartitions(body) => first(body.topics.iter().map(|topic| topic.1)),
        Response::IncrementalAlterConfigs(body) => {
            first(body.resources.iter().map(|resource| resource.1))
        }
        Response::AlterPartitionReassignments(body) => body.error,
        Response::ListPartitionReassignments(body) => body.error,
        Response::ElectLeaders(body) => body.error,
        Response::AlterClientQuotas(body) => first(body.entries.iter().map(|entry| entry.1)),
        Response::CreateAcls(body) => first(body.results.iter().map(|result| result.0)),
        Response::DeleteAcls(body) => first(body.filters.iter().map(|filter| filter.0)),
        Response::AlterUserScramCredentials(body) => first(body.users.iter().map(|user| user.1)),
        Response::DescribeQuorum(body) => body.error,
        Response::UnregisterBroker(body) => body.error,
        Response::AllocateProducerIds(body) => body.error,
        Response::AlterPartition(body) => body.error,
        Response::BrokerRegistration(body) => body.error,
        Response::BrokerHeartbeat(body) => body.error,
        Response::InitProducerId(body) => body.error,
        Response::DescribeCluster(body) => body.error,
        Response::Fetch(body) => body.error,
        Response::Produce(_)
        | Response::ListOffsets(_)
        | Response::OffsetForLeaderEpoch(_)
        | Response::DeleteRecords(_)
        | coordinated!(Response)
        | Response::WriteTxnMarkers(_)
        | Response::DescribeProducers(_)
        | Response::Metadata(_)
        | operator_query!(Response)
        | Response::Store(_)
        | quorum!(Response) => ErrorCode::None,
    }
}

fn first(mut errors: impl Iterator<Item = ErrorCode>) -> ErrorCode {
    errors.next().unwrap_or(ErrorCode::None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{BrokerEpoch, NodeId, Offset, TopicRef};
    use crate::message::admin::{DeleteTopicsRequest, ListReassignmentsRequest};
    use crate::message::cluster::{BrokerHeartbeatRequest, UnregisterBrokerRequest};
    use crate::message::metadata::MetadataRequest;
    use crate::time::Duration;

    #[test]
    fn only_controller_requests_get_an_error_response_and_it_carries_the_error() {
        let node = NodeId(1);
        let requests = [
            Request::DeleteTopics(DeleteTopicsRequest {
                topics: alloc::vec![TopicRef::Name("t".into())],
                timeout: Duration::ZERO,
            }),
            Request::ListPartitionReassignments(ListReassignmentsRequest { partitions: None }),
            Request::UnregisterBroker(UnregisterBrokerRequest { node }),
            Request::BrokerHeartbeat(BrokerHeartbeatRequest {
                node,
                epoch: BrokerEpoch(1),
                metadata_offset: Offset(1),
                want_fence: false,
                want_shutdown: false,
                logs: Default::default(),
            }),
        ];
        for request in requests {
            let response = controlled(&request, ErrorCode::NotController)
                .expect("the request is a controller request");
            assert_eq!(error_of(&response), ErrorCode::NotController, "{request:?}");
        }
        let other =
            Request::Metadata(MetadataRequest { topics: None, allow_auto_topic_creation: false });
        assert_eq!(controlled(&other, ErrorCode::NotController), None);
    }
}
