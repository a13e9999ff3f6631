//! Requests and responses. A processor sends those of the external [`store`].

// The other modules have the newest version of each Kafka API, as plain structs.
//
// Only the runtime's codec handles wire versions. Messages are passed in an `Arc`, so that
// duplicated or delayed messages and forked simulations share them.

/// Implements `Hash` for a message whose `optional` fields count only if they are set, and whose
/// `ignored` fields never count. The simulator's digests therefore do not depend on features that a
/// run does not use.
macro_rules! sparse_hash {
    ($name:ident { $($field:ident),* } optional { $($optional:ident),* }
        $(ignored { $($ignored:ident),* })?) => {
        impl core::hash::Hash for $name {
            fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
                let $name { $($field,)* $($optional,)* $($($ignored: _,)*)? } = self;
                $(core::hash::Hash::hash($field, state);)*
                $($crate::message::hash_if_set($optional, state);)*
            }
        }
    };
}

#[doc(hidden)]
pub mod access;
#[doc(hidden)]
pub mod admin;
#[doc(hidden)]
pub mod cluster;
#[doc(hidden)]
pub mod commit;
#[doc(hidden)]
pub mod consumer_group;
#[doc(hidden)]
pub mod coordinator;
#[doc(hidden)]
pub mod error_response;
#[doc(hidden)]
pub mod fetch;
#[doc(hidden)]
pub mod group;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod offsets;
#[doc(hidden)]
pub mod overview;
#[doc(hidden)]
pub mod partition;
#[doc(hidden)]
pub mod produce;
#[doc(hidden)]
pub mod quota;
#[doc(hidden)]
pub mod raft;
pub mod store;
#[doc(hidden)]
pub mod transaction;

use alloc::vec::Vec;
use core::hash::{Hash, Hasher};

use bytes::Bytes;

use crate::ids::{LogId, Offset};
use crate::time::Duration;

fn hash_if_set<T: Default + PartialEq + Hash>(field: &T, state: &mut impl Hasher) {
    if *field != T::default() {
        field.hash(state);
    }
}

macro_rules! apis {
    ($($(#[$doc:meta])* $api:ident($request:path, $response:path),)*) => {
        /// A request of any API.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[doc(hidden)]
        pub enum Request {
            $($(#[$doc])* $api($request),)*
        }

        /// The response to the [`Request`] variant of the same name.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[doc(hidden)]
        pub enum Response {
            $($(#[$doc])* $api($response),)*
        }

        /// The APIs that seedlog supports.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Deserialize, serde::Serialize)]
        #[doc(hidden)]
        pub enum Api {
            $($(#[$doc])* $api,)*
        }

        impl Api {
            pub const ALL: &'static [Api] = &[$(Api::$api,)*];

            /// Returns Kafka's name for the API.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Api::$api => stringify!($api),)*
                }
            }
        }

        impl Request {
            #[must_use]
    #[inline]
            pub const fn api(&self) -> Api {
                match self {
                    $(Request::$api(_) => Api::$api,)*
                }
            }
        }

        impl Response {
            #[must_use]
    #[inline]
            pub const fn api(&self) -> Api {
                match self {
                    $(Response::$api(_) => Api::$api,)*
                }
            }
        }
    };
}

apis! {
    Produce(produce::ProduceRequest, produce::ProduceResponse),
    Fetch(fetch::FetchRequest, fetch::FetchResponse),
    ListOffsets(offsets::ListOffsetsRequest, offsets::ListOffsetsResponse),
    OffsetForLeaderEpoch(
        offsets::OffsetForLeaderEpochRequest,
        offsets::OffsetForLeaderEpochResponse
    ),
    DeleteRecords(offsets::DeleteRecordsRequest, offsets::DeleteRecordsResponse),
    InitProducerId(produce::InitProducerIdRequest, produce::InitProducerIdResponse),
    FindCoordinator(coordinator::FindCoordinatorRequest, coordinator::FindCoordinatorResponse),
    JoinGroup(group::JoinGroupRequest, group::JoinGroupResponse),
    SyncGroup(group::SyncGroupRequest, group::SyncGroupResponse),
    Heartbeat(group::HeartbeatRequest, group::HeartbeatResponse),
    LeaveGroup(group::LeaveGroupRequest, group::LeaveGroupResponse),
    DescribeGroups(group::DescribeGroupsRequest, group::DescribeGroupsResponse),
    ListGroups(group::ListGroupsRequest, group::ListGroupsResponse),
    DeleteGroups(group::DeleteGroupsRequest, group::DeleteGroupsResponse),
    ConsumerGroupHeartbeat(
        consumer_group::ConsumerGroupHeartbeatRequest,
        consumer_group::ConsumerGroupHeartbeatResponse
    ),
    ConsumerGroupDescribe(
        consumer_group::ConsumerGroupDescribeRequest,
        consumer_group::ConsumerGroupDescribeResponse
    ),
    OffsetCommit(commit::OffsetCommitRequest, commit::OffsetCommitResponse),
    OffsetFetch(commit::OffsetFetchRequest, commit::OffsetFetchResponse),
    OffsetDelete(commit::OffsetDeleteRequest, commit::OffsetDeleteResponse),
    TxnOffsetCommit(commit::TxnOffsetCommitRequest, commit::TxnOffsetCommitResponse),
    AddPartitionsToTxn(
        transaction::AddPartitionsToTxnRequest,
        transaction::AddPartitionsToTxnResponse
    ),
    AddOffsetsToTxn(transaction::AddOffsetsToTxnRequest, transaction::AddOffsetsToTxnResponse),
    EndTxn(transaction::EndTxnRequest, transaction::EndTxnResponse),
    WriteTxnMarkers(transaction::WriteTxnMarkersRequest, transaction::WriteTxnMarkersResponse),
    DescribeProducers(
        transaction::DescribeProducersRequest,
        transaction::DescribeProducersResponse
    ),
    DescribeTransactions(
        transaction::DescribeTransactionsRequest,
        transaction::DescribeTransactionsResponse
    ),
    ListTransactions(
        transaction::ListTransactionsRequest,
        transaction::ListTransactionsResponse
    ),
    Metadata(metadata::MetadataRequest, metadata::MetadataResponse),
    DescribeCluster(metadata::DescribeClusterRequest, metadata::DescribeClusterResponse),
    CreateTopics(admin::CreateTopicsRequest, admin::CreateTopicsResponse),
    DeleteTopics(admin::DeleteTopicsRequest, admin::DeleteTopicsResponse),
    CreatePartitions(admin::CreatePartitionsRequest, admin::CreatePartitionsResponse),
    DescribeConfigs(admin::DescribeConfigsRequest, admin::DescribeConfigsResponse),
    IncrementalAlterConfigs(admin::AlterConfigsRequest, admin::AlterConfigsResponse),
    AlterPartitionReassignments(
        admin::AlterReassignmentsRequest,
        admin::AlterReassignmentsResponse
    ),
    ListPartitionReassignments(admin::ListReassignmentsRequest, admin::ListReassignmentsResponse),
    ElectLeaders(admin::ElectLeadersRequest, admin::ElectLeadersResponse),
    DescribeClientQuotas(quota::DescribeClientQuotasRequest, quota::DescribeClientQuotasResponse),
    AlterClientQuotas(quota::AlterClientQuotasRequest, quota::AlterClientQuotasResponse),
    DescribeLogDirs(overview::DescribeLogDirsRequest, overview::DescribeLogDirsResponse),
    DescribeQuorum(overview::DescribeQuorumRequest, overview::DescribeQuorumResponse),
    ListConfigResources(
        overview::ListConfigResourcesRequest,
        overview::ListConfigResourcesResponse
    ),
    DescribeTopicPartitions(
        overview::DescribeTopicPartitionsRequest,
        overview::DescribeTopicPartitionsResponse
    ),
    BrokerRegistration(cluster::BrokerRegistrationRequest, cluster::BrokerRegistrationResponse),
    BrokerHeartbeat(cluster::BrokerHeartbeatRequest, cluster::BrokerHeartbeatResponse),
    UnregisterBroker(cluster::UnregisterBrokerRequest, cluster::UnregisterBrokerResponse),
    AllocateProducerIds(cluster::AllocateProducerIdsRequest, cluster::AllocateProducerIdsResponse),
    AlterPartition(partition::AlterPartitionRequest, partition::AlterPartitionResponse),
    /// Raft (KIP-595): requests a vote, or a non-binding pre-vote (KIP-996).
    Vote(raft::VoteRequest, raft::VoteResponse),
    BeginQuorumEpoch(raft::BeginQuorumEpochRequest, raft::BeginQuorumEpochResponse),
    EndQuorumEpoch(raft::EndQuorumEpochRequest, raft::EndQuorumEpochResponse),
    /// Raft replication: Kafka's Fetch on `__cluster_metadata`.
    QuorumFetch(raft::QuorumFetchRequest, raft::QuorumFetchResponse),
    /// Raft snapshot transfer (KIP-630).
    FetchSnapshot(raft::FetchSnapshotRequest, raft::FetchSnapshotResponse),
    /// The API of the external store. Not part of Kafka.
    Store(store::StoreRequest, store::StoreResponse),
    DescribeAcls(access::DescribeAclsRequest, access::DescribeAclsResponse),
    CreateAcls(access::CreateAclsRequest, access::CreateAclsResponse),
    DeleteAcls(access::DeleteAclsRequest, access::DeleteAclsResponse),
    DescribeUserScramCredentials(
        access::DescribeUserScramCredentialsRequest,
        access::DescribeUserScramCredentialsResponse
    ),
    AlterUserScramCredentials(
        access::AlterUserScramCredentialsRequest,
        access::AlterUserScramCredentialsResponse
    ),
}

impl Response {
    /// Returns how long the client must wait before its next request to the broker (KIP-219).
    #[must_use]
    pub fn throttle_time(&self) -> Duration {
        if let Response::Produce(produce::ProduceResponse { throttle_time, .. })
        | Response::Fetch(fetch::FetchResponse { throttle_time, .. }) = self
        {
            return *throttle_time;
        }
        Duration::ZERO
    }
}

/// Expands to a `Request` or `Response` pattern for the group and transaction coordinator APIs.
macro_rules! coordinated {
    ($kind:ident) => {
        $crate::message::$kind::FindCoordinator(_)
            | $crate::message::$kind::JoinGroup(_)
            | $crate::message::$kind::SyncGroup(_)
            | $crate::message::$kind::Heartbeat(_)
            | $crate::message::$kind::LeaveGroup(_)
            | $crate::message::$kind::DescribeGroups(_)
            | $crate::message::$kind::ListGroups(_)
            | $crate::message::$kind::DeleteGroups(_)
            | $crate::message::$kind::ConsumerGroupHeartbeat(_)
            | $crate::message::$kind::ConsumerGroupDescribe(_)
            | $crate::message::$kind::OffsetCommit(_)
            | $crate::message::$kind::OffsetFetch(_)
            | $crate::message::$kind::OffsetDelete(_)
            | $crate::message::$kind::TxnOffsetCommit(_)
            | $crate::message::$kind::AddPartitionsToTxn(_)
            | $crate::message::$kind::AddOffsetsToTxn(_)
            | $crate::message::$kind::EndTxn(_)
            | $crate::message::$kind::DescribeTransactions(_)
            | $crate::message::$kind::ListTransactions(_)
    };
}
pub(crate) use coordinated;

/// Expands to a pattern for the admin queries that a broker serves from its own disk or metadata.
macro_rules! operator_query {
    ($kind:ident) => {
        $crate::message::$kind::DescribeConfigs(_)
            | $crate::message::$kind::DescribeClientQuotas(_)
            | $crate::message::$kind::DescribeLogDirs(_)
            | $crate::message::$kind::ListConfigResources(_)
            | $crate::message::$kind::DescribeTopicPartitions(_)
            | $crate::message::$kind::DescribeAcls(_)
            | $crate::message::$kind::DescribeUserScramCredentials(_)
    };
}
pub(crate) use operator_query;

/// Expands to a pattern for the Raft APIs.
macro_rules! quorum {
    ($kind:ident) => {
        $crate::message::$kind::Vote(_)
            | $crate::message::$kind::BeginQuorumEpoch(_)
            | $crate::message::$kind::EndQuorumEpoch(_)
            | $crate::message::$kind::QuorumFetch(_)
            | $crate::message::$kind::FetchSnapshot(_)
    };
}
pub(crate) use quorum;

/// The record batches in a message: either their bytes or a reference to a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Records {
    /// Whole batches in order, one or more per chunk. A batch never spans chunks. Bytes received
    /// from the network are not yet validated.
    Inline(Vec<Bytes>),
    /// Batches in a log of the responding process. Valid only inside an `Effect::Respond`: the
    /// driver replaces it with the bytes before it sends the response.
    Stored(LogRange),
}

impl Records {
    pub const EMPTY: Records = Records::Inline(Vec::new());

    /// Returns the chunks of a received message.
    ///
    /// # Panics
    /// If the records are `Stored`, which indicates a bug in the driver.
    #[must_use]
    pub fn chunks(&self) -> &[Bytes] {
        match self {
            Records::Inline(chunks) => chunks,
            Records::Stored(_) => panic!("the driver must resolve stored ranges before sending"),
        }
    }

    /// Returns the size of the batches in bytes.
    #[must_use]
    pub fn size(&self) -> u32 {
        match self {
            Records::Stored(range) => range.bytes,
            Records::Inline(chunks) => {
                u32::try_from(chunks.iter().map(Bytes::len).sum::<usize>()).unwrap_or(u32::MAX)
            }
        }
    }
}

impl Default for Records {
    fn default() -> Self {
        Records::EMPTY
    }
}

/// Whole batches of one log: those with `from <= base offset < to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct LogRange {
    pub log: LogId,
    /// The base offset of the first batch.
    pub from: Offset,
    /// The offset after the last record of the last batch.
    pub to: Offset,
    /// Size of these batches in bytes.
    pub bytes: u32,
}
