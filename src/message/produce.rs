//! Produce (0) and InitProducerId (22).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicRef};
use crate::message::Records;
use crate::message::transaction::TransactionVersion;
use crate::time::{Duration, Timestamp};

/// How many replicas must have a record before the broker responds.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Deserialize, serde::Serialize,
)]
pub enum Acks {
    /// 0: the broker sends no response.
    None,
    /// 1: the leader has appended the record.
    Leader,
    /// -1: all in-sync replicas have the record.
    All,
    /// Any other value. The request is rejected.
    Invalid,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceRequest {
    /// The transactional id, if the batches are part of a transaction.
    pub transactional_id: Option<Arc<str>>,
    /// With [`TransactionVersion::V2`] the broker adds the partitions to the transaction.
    pub version: TransactionVersion,
    pub acks: Acks,
    pub timeout: Duration,
    pub partitions: Vec<ProducePartition>,
    /// The producer's `client.id`, which selects its quota. No quota applies to `None`.
    pub client_id: Option<Arc<str>>,
}

sparse_hash!(ProduceRequest { transactional_id, version, acks, timeout, partitions }
    optional {} ignored { client_id });

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProducePartition {
    pub topic: TopicRef,
    pub partition: i32,
    /// One batch, if the request is valid.
    pub records: Records,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProduceResponse {
    /// In request order.
    pub partitions: Vec<ProducedPartition>,
    /// How long the broker reads no further request, because a quota was exceeded.
    pub throttle_time: Duration,
}

sparse_hash!(ProduceResponse { partitions } optional { throttle_time });

impl ProduceResponse {
    /// Returns a response without a throttle time.
    #[must_use]
    pub const fn of(partitions: Vec<ProducedPartition>) -> Self {
        ProduceResponse { partitions, throttle_time: Duration::ZERO }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ProducedPartition {
    pub topic: TopicRef,
    pub partition: i32,
    pub error: ErrorCode,
    pub base_offset: Offset,
    /// [`Timestamp::NONE`] unless the topic uses `LogAppendTime`.
    pub log_append_time: Timestamp,
    pub log_start_offset: Offset,
    /// The current leader, if known. Set with NOT_LEADER_OR_FOLLOWER (KIP-951).
    pub current_leader: Option<(NodeId, LeaderEpoch)>,
}

impl ProducedPartition {
    /// Returns the result for a partition to which nothing was appended.
    #[must_use]
    pub fn refused(request: &ProducePartition, error: ErrorCode) -> Self {
        ProducedPartition {
            topic: request.topic.clone(),
            partition: request.partition,
            error,
            base_offset: Offset::NONE,
            log_append_time: Timestamp::NONE,
            log_start_offset: Offset::NONE,
            current_leader: None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InitProducerIdRequest {
    pub transactional_id: Option<Arc<str>>,
    pub transaction_timeout: Duration,
    /// The producer id and epoch to bump (KIP-360), or `NONE`.
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InitProducerIdResponse {
    pub error: ErrorCode,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
}
