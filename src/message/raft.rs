//! The Raft APIs of the metadata quorum (KIP-595, KIP-630, KIP-853, KIP-996).

use alloc::vec::Vec;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::ids::{LogPoint, NodeId, Offset, QuorumEpoch, Uuid};

/// Identifies a replica by node id and directory id (KIP-853). A node with a new disk is a
/// different replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaKey {
    pub node: NodeId,
    pub directory: Uuid,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct VoteRequest {
    pub epoch: QuorumEpoch,
    pub candidate: ReplicaKey,
    /// The recipient of the request.
    pub voter: ReplicaKey,
    /// The epoch of the candidate's last record, and its log end offset.
    pub last: LogPoint,
    /// Whether this is a pre-vote, which does not change the voter's state (KIP-996).
    pub pre_vote: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct VoteResponse {
    pub error: ErrorCode,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
    pub granted: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BeginQuorumEpochRequest {
    pub epoch: QuorumEpoch,
    pub leader: NodeId,
    pub voter: ReplicaKey,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BeginQuorumEpochResponse {
    pub error: ErrorCode,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndQuorumEpochRequest {
    pub epoch: QuorumEpoch,
    pub leader: NodeId,
    /// The preferred successors, the most caught up first.
    pub preferred: Vec<ReplicaKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndQuorumEpochResponse {
    pub error: ErrorCode,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QuorumFetchRequest {
    /// The fetching voter or observer. Brokers and controllers with a wiped disk are observers.
    pub replica: ReplicaKey,
    pub epoch: QuorumEpoch,
    /// The fetcher's log end offset. All records below it are durable on the fetcher.
    pub fetch_offset: Offset,
    pub last_fetched_epoch: QuorumEpoch,
    /// The fetcher's high watermark (KIP-1166). The leader responds immediately if its own is
    /// higher.
    pub high_watermark: Offset,
    pub max_wait: crate::time::Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct QuorumFetchResponse {
    pub error: ErrorCode,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
    pub high_watermark: Offset,
    /// If set, the fetcher must truncate. Holds the largest epoch at or below the requested one,
    /// and its end offset.
    pub diverging: Option<LogPoint>,
    /// If set, the requested records were deleted and the fetcher must first fetch this snapshot.
    pub snapshot: Option<LogPoint>,
    /// Whole batches, in order.
    pub batches: Vec<Bytes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FetchSnapshotRequest {
    pub replica: ReplicaKey,
    pub epoch: QuorumEpoch,
    pub snapshot: LogPoint,
    pub position: u64,
    pub max_bytes: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FetchSnapshotResponse {
    pub error: ErrorCode,
    pub epoch: QuorumEpoch,
    pub leader: Option<NodeId>,
    pub snapshot: LogPoint,
    pub size: u64,
    pub position: u64,
    pub bytes: Bytes,
}
