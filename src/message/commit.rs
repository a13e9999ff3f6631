//! Group offset APIs: OffsetCommit (8), OffsetFetch (9), OffsetDelete (47) and TxnOffsetCommit
//! (28).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicName, TopicRef};
use crate::message::transaction::TransactionVersion;

/// The client that commits. A non-member uses an empty member id and generation -1.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Committer {
    pub group: Arc<str>,
    /// Empty for a non-member.
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
    /// The generation in a classic group, or the member epoch in a KIP-848 group.
    pub generation: i32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetCommitRequest {
    pub committer: Committer,
    pub partitions: Vec<CommittedPartition>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommittedPartition {
    pub topic: TopicRef,
    pub partition: i32,
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The leader epoch of the last record read (KIP-320), or [`LeaderEpoch::NONE`] if unknown.
    pub leader_epoch: LeaderEpoch,
    pub metadata: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetCommitResponse {
    /// In request order.
    pub partitions: Vec<(TopicRef, i32, ErrorCode)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetFetchRequest {
    pub groups: Vec<OffsetFetchGroup>,
    /// Whether to return an error for offsets that an open transaction may still change (KIP-447).
    pub require_stable: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetFetchGroup {
    pub group: Arc<str>,
    /// A KIP-848 member id and epoch to validate, if any.
    pub member: Option<(Arc<str>, i32)>,
    /// `None` selects all partitions with a committed offset.
    pub partitions: Option<Vec<(TopicRef, i32)>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetFetchResponse {
    /// In request order.
    pub groups: Vec<FetchedGroup>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FetchedGroup {
    pub group: Arc<str>,
    pub error: ErrorCode,
    pub partitions: Vec<FetchedOffset>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FetchedOffset {
    pub topic: TopicRef,
    pub partition: i32,
    /// UNSTABLE_OFFSET_COMMIT while a transactional commit is pending.
    pub error: ErrorCode,
    /// [`Offset::NONE`] if none is committed.
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
    pub metadata: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetDeleteRequest {
    pub group: Arc<str>,
    pub partitions: Vec<(TopicName, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetDeleteResponse {
    pub error: ErrorCode,
    pub partitions: Vec<(TopicName, i32, ErrorCode)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TxnOffsetCommitRequest {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The consumer's member id and generation, used to fence zombies (KIP-447).
    pub committer: Committer,
    pub partitions: Vec<CommittedPartition>,
    /// With [`TransactionVersion::V2`], the group coordinator adds its offsets partition to the
    /// transaction.
    pub version: TransactionVersion,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TxnOffsetCommitResponse {
    /// In request order.
    pub partitions: Vec<(TopicRef, i32, ErrorCode)>,
}
