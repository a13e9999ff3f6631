//! Broker requests to the active controller: registration, heartbeats and producer id blocks
//! (KIP-631, KIP-730).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::error::ErrorCode;
use crate::ids::{
    BrokerEpoch, Endpoint, LeaderEpoch, Listeners, LogPoint, NodeId, Offset, PartitionId,
    ProducerId, Uuid,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BrokerRegistrationRequest {
    pub node: NodeId,
    pub cluster_id: Arc<str>,
    /// Changes each time the process starts.
    pub incarnation: Uuid,
    /// The id of the broker's log directory.
    pub directory: Uuid,
    pub endpoint: Endpoint,
    pub listeners: Listeners,
    pub rack: Option<Arc<str>>,
    /// The epoch of the previous incarnation, if it shut down cleanly (KIP-966).
    pub previous_epoch: BrokerEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BrokerRegistrationResponse {
    pub error: ErrorCode,
    pub epoch: BrokerEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerHeartbeatRequest {
    pub node: NodeId,
    pub epoch: BrokerEpoch,
    /// The offset of the last metadata record that the broker has applied.
    pub metadata_offset: Offset,
    pub want_fence: bool,
    pub want_shutdown: bool,
    /// seedlog extension: the broker's logs of the partitions that have no leader, if its log is
    /// incomplete or no replica is a candidate.
    pub logs: BTreeMap<PartitionId, LogReport>,
}

sparse_hash!(BrokerHeartbeatRequest { node, epoch, metadata_offset, want_fence, want_shutdown }
    optional {} ignored { logs });

/// The extent of a replica's log, for an election of the longest log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogReport {
    /// The partition's leader epoch in the broker's metadata.
    pub leader_epoch: LeaderEpoch,
    pub start: Offset,
    /// The log end offset, and the epoch of the last record.
    pub end: LogPoint,
    /// Whether the log has lost records that were durable.
    pub is_incomplete: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BrokerHeartbeatResponse {
    pub error: ErrorCode,
    pub caught_up: bool,
    pub fenced: bool,
    pub should_shutdown: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnregisterBrokerRequest {
    pub node: NodeId,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnregisterBrokerResponse {
    pub error: ErrorCode,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AllocateProducerIdsRequest {
    pub node: NodeId,
    pub epoch: BrokerEpoch,
}

/// A block of producer ids reserved for this broker: `first .. first + count`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AllocateProducerIdsResponse {
    pub error: ErrorCode,
    pub first: ProducerId,
    pub count: i32,
}
