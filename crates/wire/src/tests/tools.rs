//! Samples and tests for the APIs of admin tools.

use seedlog::ids::{Endpoint, LeaderEpoch, Offset, QuorumEpoch};
use seedlog::message::admin::{
    AlterReassignmentsRequest, AlterReassignmentsResponse, ConfigResource,
    ListReassignmentsRequest, ListReassignmentsResponse, OngoingReassignment,
};
use seedlog::message::cluster::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use seedlog::message::metadata::PartitionInfo;
use seedlog::message::overview::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse, LogDirectory, PagedPartition, PagedTopic, QuorumReplica,
};
use seedlog::message::quota::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, QuotaChange, QuotaEntity, QuotaFilter, QuotaNames,
};
use seedlog::message::raft::ReplicaKey;
use seedlog::time::{Duration, Timestamp};

use super::*;

fn entity() -> QuotaEntity {
    [("user".into(), Some("ann".into())), ("client-id".into(), None)].into()
}

fn log_dirs(_version: i16) -> Request {
    let partitions = Some(vec![("orders".into(), 1), ("orders".into(), 2)]);
    Request::DescribeLogDirs(DescribeLogDirsRequest { partitions })
}

fn reassign(version: i16) -> Request {
    let to = Some(vec![NodeId(1), NodeId(2)]);
    Request::AlterPartitionReassignments(AlterReassignmentsRequest {
        timeout: Duration::from_millis(9),
        allow_factor_change: version < 1,
        partitions: vec![("orders".into(), 1, to), ("orders".into(), 2, None)],
    })
}

fn reassignments(_version: i16) -> Request {
    let partitions = Some(vec![("orders".into(), 1)]);
    Request::ListPartitionReassignments(ListReassignmentsRequest { partitions })
}

fn quotas(_version: i16) -> Request {
    let names = [QuotaNames::One("ann".into()), QuotaNames::Default, QuotaNames::Any];
    let filters = names.map(|names| QuotaFilter { kind: "user".into(), names }).into();
    Request::DescribeClientQuotas(DescribeClientQuotasRequest { filters, strict: true })
}

fn alter_quotas(_version: i16) -> Request {
    let change = |value: Option<&str>| QuotaChange {
        name: "request_percentage".into(),
        value: value.map(Into::into),
    };
    let changes = vec![change(Some("1024")), change(Some("0.5")), change(None)];
    let entries = vec![(entity(), changes)];
    Request::AlterClientQuotas(AlterClientQuotasRequest { validate_only: true, entries })
}

fn quorum(_version: i16) -> Request {
    Request::DescribeQuorum(DescribeQuorumRequest)
}

fn unregister(_version: i16) -> Request {
    Request::UnregisterBroker(UnregisterBrokerRequest { node: NodeId(4) })
}

fn config_resources(version: i16) -> Request {
    let kinds = if version < 1 { vec![16] } else { vec![2, 32] };
    Request::ListConfigResources(ListConfigResourcesRequest { kinds })
}

fn pages(_version: i16) -> Request {
    Request::DescribeTopicPartitions(DescribeTopicPartitionsRequest {
        topics: vec!["orders".into(), "stock".into()],
        limit: 7,
        cursor: Some(("orders".into(), 3)),
    })
}

pub const REQUESTS: &[Sample<Request>] = &[
    (log_dirs, 1),
    (reassign, 0),
    (reassignments, 0),
    (quotas, 0),
    (alter_quotas, 0),
    (quorum, 0),
    (unregister, 0),
    (config_resources, 0),
    (pages, 0),
];

fn describe_log_dirs_response(version: i16) -> Response {
    let logs = vec![("orders".into(), 1, 100), ("orders".into(), 2, 0)];
    let directory = LogDirectory { path: "/data".into(), total_bytes: 9, usable_bytes: 4 };
    let directory = (version >= 4).then_some(directory);
    Response::DescribeLogDirs(DescribeLogDirsResponse { error: ErrorCode::None, logs, directory })
}

fn alter_partition_reassignments_response(_version: i16) -> Response {
    let partitions = vec![("orders".into(), 1, ErrorCode::NoReassignmentInProgress)];
    let error = ErrorCode::NotController;
    Response::AlterPartitionReassignments(AlterReassignmentsResponse { error, partitions })
}

fn list_partition_reassignments_response(_version: i16) -> Response {
    let moving = OngoingReassignment {
        topic: "orders".into(),
        partition: 1,
        replicas: vec![NodeId(1), NodeId(2)],
        adding: vec![NodeId(2)],
        removing: vec![NodeId(1)],
    };
    let partitions = vec![moving];
    Response::ListPartitionReassignments(ListReassignmentsResponse {
        error: ErrorCode::None,
        partitions,
    })
}

fn describe_client_quotas_response(_version: i16) -> Response {
    let values = vec![("producer_byte_rate".into(), "1024".into())];
    Response::DescribeClientQuotas(DescribeClientQuotasResponse {
        error: ErrorCode::InvalidRequest,
        message: Some("why".into()),
        entries: vec![(entity(), values)],
    })
}

fn alter_client_quotas_response(_version: i16) -> Response {
    let entries = vec![(entity(), ErrorCode::InvalidRequest, Some("why".into()))];
    Response::AlterClientQuotas(AlterClientQuotasResponse { entries })
}

fn describe_quorum_response(_version: i16) -> Response {
    let node = NodeId(7);
    let directory = Uuid([7; 4]);
    let replica = QuorumReplica {
        key: ReplicaKey { node, directory },
        end: Offset(5),
        fetched: Timestamp(6),
        caught_up: Timestamp(7),
    };
    Response::DescribeQuorum(DescribeQuorumResponse {
        error: ErrorCode::None,
        leader: node,
        epoch: QuorumEpoch(3),
        high_watermark: Offset(4),
        voters: vec![replica],
        observers: vec![replica, replica],
        nodes: vec![(node, Endpoint { host: "h".into(), port: 9093 })],
    })
}

fn unregister_broker_response(_version: i16) -> Response {
    let error = ErrorCode::BrokerIdNotRegistered;
    Response::UnregisterBroker(UnregisterBrokerResponse { error })
}

fn list_config_resources_response(_version: i16) -> Response {
    let resources = vec![ConfigResource::Group("g".into()), ConfigResource::Topic("t".into())];
    Response::ListConfigResources(ListConfigResourcesResponse { error: ErrorCode::None, resources })
}

fn describe_topic_partitions_response(_version: i16) -> Response {
    let info = PartitionInfo {
        error: ErrorCode::None,
        partition: 3,
        leader: NodeId(1),
        leader_epoch: LeaderEpoch(2),
        replicas: [NodeId(1), NodeId(2), NodeId(3)].into(),
        isr: [NodeId(1)].into(),
        offline: vec![NodeId(3)],
    };
    let partition = PagedPartition {
        info,
        eligible_leaders: [NodeId(2)].into(),
        last_known_leaders: [NodeId(3)].into(),
    };
    let topic = PagedTopic {
        error: ErrorCode::None,
        name: "orders".into(),
        id: Uuid([7; 4]),
        partitions: vec![partition],
    };
    let topics = vec![topic];
    let next = Some(("stock".into(), 0));
    Response::DescribeTopicPartitions(DescribeTopicPartitionsResponse { topics, next })
}

pub const RESPONSES: &[Sample<Response>] = &[
    (describe_log_dirs_response, 1),
    (alter_partition_reassignments_response, 0),
    (list_partition_reassignments_response, 0),
    (describe_client_quotas_response, 0),
    (alter_client_quotas_response, 0),
    (describe_quorum_response, 2),
    (unregister_broker_response, 0),
    (list_config_resources_response, 1),
    (describe_topic_partitions_response, 0),
];

#[test]
fn the_codec_rejects_delegation_tokens() {
    // DescribeDelegationToken version 1, for all owners.
    let request = [0, 41, 0, 1, 0, 0, 0, 5, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
    let incoming =
        decode_request(Bytes::copy_from_slice(&request)).expect("the API should be supported");
    let Body::Response(response) = incoming.body else {
        panic!("expected a response from the codec")
    };
    assert_eq!(response[4..10], [0, 0, 0, 5, 0, 64], "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED");
    assert!(decode_request(Bytes::copy_from_slice(&request[..12])).is_err());
}

#[test]
fn special_timestamps_require_a_version_that_supports_them() {
    use seedlog::message::offsets::OffsetSpec;
    let read = |time: i64, version| <OffsetSpec as convert::Wire<i64>>::from_wire(time, version);
    assert_eq!((read(-3, 6), read(-3, 7)), (OffsetSpec::Unknown, OffsetSpec::MaxTimestamp));
    assert_eq!((read(-4, 7), read(-4, 8)), (OffsetSpec::Unknown, OffsetSpec::Earliest));
    assert_eq!((read(-5, 8), read(-5, 9)), (OffsetSpec::Unknown, OffsetSpec::Tiered));
    assert_eq!((read(-99, 10), read(0, 1)), (OffsetSpec::Unknown, OffsetSpec::At(Timestamp(0))));
}
