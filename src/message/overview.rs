//! Read-only APIs for admin tools: DescribeLogDirs (35), DescribeQuorum (55), ListConfigResources
//! (74) and DescribeTopicPartitions (75).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{Endpoint, NodeId, Offset, QuorumEpoch, TopicId, TopicName};
use crate::message::admin::ConfigResource;
use crate::message::metadata::PartitionInfo;
use crate::message::raft::ReplicaKey;
use crate::time::Timestamp;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeLogDirsRequest {
    /// `None` selects all partitions on the broker.
    pub partitions: Option<Vec<(TopicName, i32)>>,
}

/// Describes the broker's single log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribeLogDirsResponse {
    pub error: ErrorCode,
    /// Each partition with the size of its log in bytes.
    pub logs: Vec<(TopicName, i32, u64)>,
    /// Set by a driver that stores the logs in files.
    pub directory: Option<LogDirectory>,
}

sparse_hash!(DescribeLogDirsResponse { error, logs } optional { directory });

/// The path of a log directory, and the size of its volume (KIP-827).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LogDirectory {
    pub path: Arc<str>,
    pub total_bytes: u64,
    pub usable_bytes: u64,
}

/// Describes the metadata quorum, which is the only quorum.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeQuorumRequest;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeQuorumResponse {
    pub error: ErrorCode,
    /// [`NodeId::NONE`] on error.
    pub leader: NodeId,
    pub epoch: QuorumEpoch,
    pub high_watermark: Offset,
    pub voters: Vec<QuorumReplica>,
    pub observers: Vec<QuorumReplica>,
    /// The endpoints of the voters.
    pub nodes: Vec<(NodeId, Endpoint)>,
}

impl DescribeQuorumResponse {
    #[must_use]
    pub fn refused(error: ErrorCode) -> Self {
        DescribeQuorumResponse {
            error,
            leader: NodeId::NONE,
            epoch: QuorumEpoch(0),
            high_watermark: Offset::NONE,
            voters: Vec::new(),
            observers: Vec::new(),
            nodes: Vec::new(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct QuorumReplica {
    pub key: ReplicaKey,
    /// The log end offset, or [`Offset::NONE`] if the replica has not fetched from this leader.
    pub end: Offset,
    /// The time of the replica's last fetch.
    pub fetched: Timestamp,
    /// The last time that the replica was caught up with the leader.
    pub caught_up: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListConfigResourcesRequest {
    /// Kafka's ids of the resource types to list. Empty selects all.
    pub kinds: Vec<i8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListConfigResourcesResponse {
    pub error: ErrorCode,
    pub resources: Vec<ConfigResource>,
}

/// A paginated description of partitions (KIP-966).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeTopicPartitionsRequest {
    /// Empty selects all topics.
    pub topics: Vec<TopicName>,
    /// The maximum number of partitions in the response.
    pub limit: i32,
    /// The topic and partition at which the page starts.
    pub cursor: Option<(TopicName, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeTopicPartitionsResponse {
    /// Sorted by name.
    pub topics: Vec<PagedTopic>,
    /// The cursor for the next page, or `None` on the last page.
    pub next: Option<(TopicName, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PagedTopic {
    pub error: ErrorCode,
    pub name: TopicName,
    pub id: TopicId,
    pub partitions: Vec<PagedPartition>,
}

impl PagedTopic {
    #[must_use]
    pub fn refused(name: &TopicName, error: ErrorCode) -> Self {
        PagedTopic { error, name: name.clone(), id: TopicId::ZERO, partitions: Vec::new() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PagedPartition {
    pub info: PartitionInfo,
    pub eligible_leaders: Arc<[NodeId]>,
    pub last_known_leaders: Arc<[NodeId]>,
}
