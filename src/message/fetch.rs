//! Fetch (1), for consumers and for followers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, LeaderEpoch, LogPoint, NodeId, Offset, ProducerId, TopicRef};
use crate::message::Records;
use crate::time::Duration;

/// The reader's isolation level.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Isolation {
    #[default]
    ReadUncommitted,
    ReadCommitted,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    /// The fetching replica and its broker epoch (KIP-903), or `None` for a consumer.
    pub replica: Option<(NodeId, BrokerEpoch)>,
    pub max_wait: Duration,
    pub min_bytes: u32,
    pub max_bytes: u32,
    pub isolation: Isolation,
    pub partitions: Vec<FetchPartition>,
    /// The consumer's `client.rack`. A consumer with a rack may read from a follower (KIP-392).
    pub rack: Option<Arc<str>>,
    /// The consumer's `client.id`, which selects its quota. No quota applies to `None`.
    pub client_id: Option<Arc<str>>,
    /// `None` for a fetch outside a session.
    pub session: Option<FetchSession>,
}

sparse_hash!(FetchRequest { replica, max_wait, min_bytes, max_bytes, isolation, partitions }
    optional { rack } ignored { client_id, session });

/// The session fields of a request (KIP-227).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FetchSession {
    /// The session, or 0 if the client has none.
    pub id: i32,
    /// Counts the incremental requests of the session. With 0, the request is a full one that
    /// replaces the session.
    pub epoch: i32,
    /// The partitions to remove from the session.
    pub forgotten: Vec<(TopicRef, i32)>,
}

impl FetchSession {
    /// The epoch of a full request that closes the session.
    pub const CLOSE: i32 = -1;

    pub(crate) const fn next_epoch(epoch: i32) -> i32 {
        epoch % i32::MAX + 1
    }
}

impl FetchRequest {
    /// Returns whether the request names only the changes to its session.
    #[must_use]
    pub fn is_incremental(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.epoch > 0)
    }
}

/// The offsets of a partition that every fetch response reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Watermarks {
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    pub log_start_offset: Offset,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FetchPartition {
    pub topic: TopicRef,
    pub partition: i32,
    /// The leader epoch known to the fetcher (KIP-320). [`LeaderEpoch::NONE`] skips the check.
    pub current_leader_epoch: LeaderEpoch,
    /// A follower's log end offset, or a consumer's position.
    pub fetch_offset: Offset,
    /// The epoch of the last batch before `fetch_offset` (KIP-595), [`LeaderEpoch::NONE`] if
    /// unknown.
    pub last_fetched_epoch: LeaderEpoch,
    /// A follower's own log start offset.
    pub log_start_offset: Offset,
    pub max_bytes: u32,
}

impl FetchPartition {
    pub(crate) fn key(&self) -> (TopicRef, i32) {
        (self.topic.clone(), self.partition)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchResponse {
    pub error: ErrorCode,
    /// In request order. Empty if the fetch was throttled. The response to an incremental request
    /// has only the partitions with something new, in any order.
    pub partitions: Vec<FetchedPartition>,
    /// How long the broker reads no further request, because a quota was exceeded.
    pub throttle_time: Duration,
    /// The session that the request opened or continued, or 0.
    pub session_id: i32,
}

sparse_hash!(FetchResponse { error, partitions } optional { throttle_time, session_id });

impl FetchResponse {
    /// Returns a response without a top-level error or a throttle time.
    #[must_use]
    pub const fn of(partitions: Vec<FetchedPartition>) -> Self {
        FetchResponse {
            error: ErrorCode::None,
            partitions,
            throttle_time: Duration::ZERO,
            session_id: 0,
        }
    }

    /// Returns a response that has only a top-level error.
    pub(crate) fn failed(error: ErrorCode) -> Self {
        FetchResponse { error, ..FetchResponse::of(Vec::new()) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedPartition {
    pub topic: TopicRef,
    pub partition: i32,
    pub error: ErrorCode,
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    pub log_start_offset: Offset,
    /// The point at which the fetcher's log diverges from the leader's and must be truncated
    /// (KIP-595). If set, there are no records.
    pub diverging: Option<LogPoint>,
    /// The current leader, if known. Set with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH
    /// (KIP-951).
    pub current_leader: Option<(NodeId, LeaderEpoch)>,
    /// The aborted transactions that overlap the records, for `read_committed`.
    pub aborted: Vec<AbortedTransaction>,
    pub records: Records,
    /// The follower to fetch from instead (KIP-392). If set, there are no records.
    pub preferred_read_replica: Option<NodeId>,
}

sparse_hash!(FetchedPartition {
    topic, partition, error, high_watermark, last_stable_offset, log_start_offset, diverging,
    current_leader, aborted, records
} optional { preferred_read_replica });

impl FetchedPartition {
    pub(crate) fn key(&self) -> (TopicRef, i32) {
        (self.topic.clone(), self.partition)
    }

    pub(crate) fn watermarks(&self) -> Watermarks {
        let Self { high_watermark, last_stable_offset, log_start_offset, .. } = *self;
        Watermarks { high_watermark, last_stable_offset, log_start_offset }
    }

    /// Returns an empty result without an error.
    pub(crate) fn empty(request: &FetchPartition) -> Self {
        Self::refused(request, ErrorCode::None)
    }

    #[must_use]
    pub fn refused(request: &FetchPartition, error: ErrorCode) -> Self {
        FetchedPartition {
            topic: request.topic.clone(),
            partition: request.partition,
            error,
            high_watermark: Offset::NONE,
            last_stable_offset: Offset::NONE,
            log_start_offset: Offset::NONE,
            diverging: None,
            current_leader: None,
            aborted: Vec::new(),
            records: Records::EMPTY,
            preferred_read_replica: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AbortedTransaction {
    pub producer_id: ProducerId,
    pub first_offset: Offset,
}
