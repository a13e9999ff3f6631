//! The table of supported APIs: the key, versions, request shape and codec functions of each.

use bytes::Bytes;
use kafka_protocol::messages as wire;
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use seedlog::message::{Api, Request, Response};

use super::convert::{Extras, Wire};
use super::shape::Shape;
use super::{CodecError, Head, Result, decode, request_frame, response_frame};
use super::{
    access, cluster, commit, configs, consumer_group, fetch, group, metadata, offsets, overview,
    produce, quotas, raft, replicas, topics, transaction,
};

/// One API.
pub struct Row {
    /// The Kafka API key.
    pub key: i16,
    pub api: Api,
    /// The lowest advertised version. Old librdkafka looks for specific old versions (KAFKA-18659),
    /// so, as in Kafka 4, some are advertised but rejected when used.
    pub advertised: i16,
    /// The lowest and highest supported versions.
    pub from: i16,
    pub to: i16,
    pub shape: Shape,
    pub request_header: fn(i16) -> i16,
    pub read_request: fn(&mut Bytes, i16) -> Result<(Request, Extras)>,
    pub write_request: fn(&wire::RequestHeader, &Request) -> Result<Bytes>,
    /// Decodes a response, including its header.
    pub read_response: fn(&mut Bytes, i16) -> Result<Response>,
    pub write_response: fn(Head, &Response) -> Result<Bytes>,
}

impl Row {
    pub fn serves(&self, version: i16) -> bool {
        (self.from..=self.to).contains(&version)
    }
}

/// The kind of server. As in Kafka, brokers and controllers support different APIs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Broker,
    Controller,
}

/// The client APIs that a broker forwards to the controller.
const FORWARDED: &[Api] = &[
    Api::CreateTopics,
    Api::DeleteTopics,
    Api::CreatePartitions,
    Api::IncrementalAlterConfigs,
    Api::AlterPartitionReassignments,
    Api::ListPartitionReassignments,
    Api::ElectLeaders,
    Api::AlterClientQuotas,
    Api::CreateAcls,
    Api::DeleteAcls,
    Api::AlterUserScramCredentials,
    Api::DescribeQuorum,
    Api::UnregisterBroker,
];

impl Role {
    /// Returns all APIs that this role supports.
    pub(crate) fn rows(self) -> impl Iterator<Item = &'static Row> {
        let (served, others): (&[Row], _) = match self {
            Role::Broker => (BROKER, &[][..]),
            Role::Controller => (CONTROLLER, BROKER),
        };
        served.iter().chain(others.iter().filter(|row| FORWARDED.contains(&row.api)))
    }

    /// Looks up a supported API by key.
    pub(crate) fn row(self, key: i16) -> Option<&'static Row> {
        self.rows().find(|row| row.key == key)
    }
}

/// Returns the row of an API.
pub fn by_api(api: Api) -> Result<&'static Row> {
    let row = BROKER.iter().chain(CONTROLLER).find(|row| row.api == api);
    row.ok_or_else(|| CodecError::new(format!("{} is not supported", api.name())))
}

fn read<W: Decodable, T: Wire<W>>(frame: &mut Bytes, version: i16) -> Result<(T, Extras)> {
    let wire = decode::<W>(frame, version)?;
    let extras = T::extras(&wire);
    Ok((T::from_wire(wire, version), extras))
}

fn write<W: Encodable + HeaderVersion, T: Wire<W>>(head: Head, response: &T) -> Result<Bytes> {
    let mut wire = response.to_wire(head.version);
    T::fill(&mut wire, head.extras);
    response_frame(head, &wire)
}

/// Defines a table. The core and the wire crate both use Kafka's names for the messages.
macro_rules! table {
    ($(#[$doc:meta])* $table:ident: $(
        $key:literal $api:ident $advertised:literal, $from:literal..=$to:literal,
        $request:ident $response:ident, $shape:expr;
    )*) => {
        $(#[$doc])*
        pub const $table: &[Row] = &[$(Row {
            key: $key,
            api: Api::$api,
            advertised: $advertised,
            from: $from,
            to: $to,
            shape: $shape,
            request_header: wire::$request::header_version,
            read_request: |frame, version| {
                let (request, extras) = read::<wire::$request, _>(frame, version)?;
                Ok((Request::$api(request), extras))
            },
            write_request: |header, request| {
                let Request::$api(request) = request else { panic!("wrong API for this row") };
                let version = header.request_api_version;
                request_frame::<wire::$request>(header, &request.to_wire(version))
            },
            read_response: |frame, version| {
                decode::<wire::ResponseHeader>(frame, wire::$response::header_version(version))?;
                let wire = decode::<wire::$response>(frame, version)?;
                Ok(Response::$api(Wire::from_wire(wire, version)))
            },
            write_response: |head, response| {
                let Response::$api(response) = response else { panic!("wrong API for this row") };
                write::<wire::$response, _>(head, response)
            },
        }),*];
    };
}

table! {
    /// The APIs of brokers, for clients and other brokers.
    BROKER:
    0 Produce 0, 3..=13, ProduceRequest ProduceResponse, produce::PRODUCE;
    1 Fetch 4, 4..=16, FetchRequest FetchResponse, fetch::FETCH;
    2 ListOffsets 1, 1..=10, ListOffsetsRequest ListOffsetsResponse, offsets::LIST_OFFSETS;
    3 Metadata 0, 0..=12, MetadataRequest MetadataResponse, metadata::METADATA;
    8 OffsetCommit 2, 2..=9, OffsetCommitRequest OffsetCommitResponse, commit::OFFSET_COMMIT;
    9 OffsetFetch 1, 1..=9, OffsetFetchRequest OffsetFetchResponse, commit::OFFSET_FETCH;
    10 FindCoordinator 0, 0..=6, FindCoordinatorRequest FindCoordinatorResponse,
        metadata::FIND_COORDINATOR;
    11 JoinGroup 0, 0..=9, JoinGroupRequest JoinGroupResponse, group::JOIN_GROUP;
    12 Heartbeat 0, 0..=4, HeartbeatRequest HeartbeatResponse, group::HEARTBEAT;
    13 LeaveGroup 0, 0..=5, LeaveGroupRequest LeaveGroupResponse, group::LEAVE_GROUP;
    14 SyncGroup 0, 0..=5, SyncGroupRequest SyncGroupResponse, group::SYNC_GROUP;
    15 DescribeGroups 0, 0..=6, DescribeGroupsRequest DescribeGroupsResponse,
        group::DESCRIBE_GROUPS;
    16 ListGroups 0, 0..=5, ListGroupsRequest ListGroupsResponse, group::LIST_GROUPS;
    19 CreateTopics 2, 2..=7, CreateTopicsRequest CreateTopicsResponse, topics::CREATE_TOPICS;
    20 DeleteTopics 1, 1..=6, DeleteTopicsRequest DeleteTopicsResponse, topics::DELETE_TOPICS;
    21 DeleteRecords 0, 0..=2, DeleteRecordsRequest DeleteRecordsResponse, offsets::DELETE_RECORDS;
    22 InitProducerId 0, 0..=5, InitProducerIdRequest InitProducerIdResponse,
        produce::INIT_PRODUCER_ID;
    23 OffsetForLeaderEpoch 2, 2..=4, OffsetForLeaderEpochRequest OffsetForLeaderEpochResponse,
        offsets::OFFSET_FOR_LEADER_EPOCH;
    24 AddPartitionsToTxn 0, 0..=5, AddPartitionsToTxnRequest AddPartitionsToTxnResponse,
        transaction::ADD_PARTITIONS_TO_TXN;
    25 AddOffsetsToTxn 0, 0..=4, AddOffsetsToTxnRequest AddOffsetsToTxnResponse,
        transaction::ADD_OFFSETS_TO_TXN;
    26 EndTxn 0, 0..=5, EndTxnRequest EndTxnResponse, transaction::END_TXN;
    27 WriteTxnMarkers 1, 1..=1, WriteTxnMarkersRequest WriteTxnMarkersResponse,
        transaction::WRITE_TXN_MARKERS;
    28 TxnOffsetCommit 0, 0..=5, TxnOffsetCommitRequest TxnOffsetCommitResponse,
        commit::TXN_OFFSET_COMMIT;
    29 DescribeAcls 1, 1..=3, DescribeAclsRequest DescribeAclsResponse, access::DESCRIBE_ACLS;
    30 CreateAcls 1, 1..=3, CreateAclsRequest CreateAclsResponse, access::CREATE_ACLS;
    31 DeleteAcls 1, 1..=3, DeleteAclsRequest DeleteAclsResponse, access::DELETE_ACLS;
    32 DescribeConfigs 1, 1..=4, DescribeConfigsRequest DescribeConfigsResponse,
        configs::DESCRIBE_CONFIGS;
    35 DescribeLogDirs 1, 1..=4, DescribeLogDirsRequest DescribeLogDirsResponse,
        overview::DESCRIBE_LOG_DIRS;
    37 CreatePartitions 0, 0..=3, CreatePartitionsRequest CreatePartitionsResponse,
        topics::CREATE_PARTITIONS;
    42 DeleteGroups 0, 0..=2, DeleteGroupsRequest DeleteGroupsResponse, group::DELETE_GROUPS;
    43 ElectLeaders 0, 0..=2, ElectLeadersRequest ElectLeadersResponse, topics::ELECT_LEADERS;
    44 IncrementalAlterConfigs 0, 0..=1, IncrementalAlterConfigsRequest
        IncrementalAlterConfigsResponse, configs::INCREMENTAL_ALTER_CONFIGS;
    45 AlterPartitionReassignments 0, 0..=1, AlterPartitionReassignmentsRequest
        AlterPartitionReassignmentsResponse, replicas::ALTER_PARTITION_REASSIGNMENTS;
    46 ListPartitionReassignments 0, 0..=0, ListPartitionReassignmentsRequest
        ListPartitionReassignmentsResponse, replicas::LIST_PARTITION_REASSIGNMENTS;
    47 OffsetDelete 0, 0..=0, OffsetDeleteRequest OffsetDeleteResponse, commit::OFFSET_DELETE;
    48 DescribeClientQuotas 0, 0..=1, DescribeClientQuotasRequest DescribeClientQuotasResponse,
        quotas::DESCRIBE_CLIENT_QUOTAS;
    49 AlterClientQuotas 0, 0..=1, AlterClientQuotasRequest AlterClientQuotasResponse,
        quotas::ALTER_CLIENT_QUOTAS;
    50 DescribeUserScramCredentials 0, 0..=0, DescribeUserScramCredentialsRequest
        DescribeUserScramCredentialsResponse, access::DESCRIBE_PASSWORDS;
    51 AlterUserScramCredentials 0, 0..=0, AlterUserScramCredentialsRequest
        AlterUserScramCredentialsResponse, access::ALTER_PASSWORDS;
    55 DescribeQuorum 0, 0..=2, DescribeQuorumRequest DescribeQuorumResponse,
        overview::DESCRIBE_QUORUM;
    60 DescribeCluster 0, 0..=2, DescribeClusterRequest DescribeClusterResponse,
        metadata::DESCRIBE_CLUSTER;
    61 DescribeProducers 0, 0..=0, DescribeProducersRequest DescribeProducersResponse,
        transaction::DESCRIBE_PRODUCERS;
    64 UnregisterBroker 0, 0..=0, UnregisterBrokerRequest UnregisterBrokerResponse,
        replicas::UNREGISTER_BROKER;
    65 DescribeTransactions 0, 0..=0, DescribeTransactionsRequest DescribeTransactionsResponse,
        transaction::DESCRIBE_TRANSACTIONS;
    66 ListTransactions 0, 0..=2, ListTransactionsRequest ListTransactionsResponse,
        transaction::LIST_TRANSACTIONS;
    68 ConsumerGroupHeartbeat 0, 0..=1, ConsumerGroupHeartbeatRequest
        ConsumerGroupHeartbeatResponse, consumer_group::CONSUMER_GROUP_HEARTBEAT;
    69 ConsumerGroupDescribe 0, 0..=1, ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse,
        consumer_group::CONSUMER_GROUP_DESCRIBE;
    74 ListConfigResources 0, 0..=1, ListConfigResourcesRequest ListConfigResourcesResponse,
        overview::LIST_CONFIG_RESOURCES;
    75 DescribeTopicPartitions 0, 0..=0, DescribeTopicPartitionsRequest
        DescribeTopicPartitionsResponse, overview::DESCRIBE_TOPIC_PARTITIONS;
}

table! {
    /// The APIs that only controllers support.
    CONTROLLER:
    1 QuorumFetch 18, 18..=18, FetchRequest FetchResponse, fetch::FETCH;
    52 Vote 2, 2..=2, VoteRequest VoteResponse, raft::VOTE;
    53 BeginQuorumEpoch 1, 1..=1, BeginQuorumEpochRequest BeginQuorumEpochResponse,
        raft::BEGIN_QUORUM_EPOCH;
    54 EndQuorumEpoch 1, 1..=1, EndQuorumEpochRequest EndQuorumEpochResponse,
        raft::END_QUORUM_EPOCH;
    56 AlterPartition 3, 3..=3, AlterPartitionRequest AlterPartitionResponse,
        cluster::ALTER_PARTITION;
    59 FetchSnapshot 1, 1..=1, FetchSnapshotRequest FetchSnapshotResponse, raft::FETCH_SNAPSHOT;
    62 BrokerRegistration 4, 4..=4, BrokerRegistrationRequest BrokerRegistrationResponse,
        cluster::BROKER_REGISTRATION;
    63 BrokerHeartbeat 1, 1..=1, BrokerHeartbeatRequest BrokerHeartbeatResponse,
        cluster::BROKER_HEARTBEAT;
    67 AllocateProducerIds 0, 0..=0, AllocateProducerIdsRequest AllocateProducerIdsResponse,
        cluster::ALLOCATE_PRODUCER_IDS;
}
