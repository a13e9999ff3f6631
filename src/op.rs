//! The calls that an application makes to a client, and their outcomes.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, TopicName};
use crate::message::{Request, Response};
use crate::time::{Duration, Timestamp};

/// A call to a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Op {
    /// Producer: sends one record. Returns [`Outcome::Sent`], [`Outcome::Failed`] or
    /// [`Outcome::Unknown`].
    Send(SendRecord),
    /// Producer: sends all buffered records immediately. Returns when all earlier sends have
    /// completed.
    Flush,
    /// Consumer: consumes exactly these partitions from now on (KIP-62's `assign`).
    Assign(Vec<(TopicName, i32)>),
    /// Consumer: returns up to `max_records` records. With 0, it reports only rebalances. Returns
    /// immediately if records are buffered, otherwise when records arrive or `timeout` expires.
    /// Only one poll may be pending at a time.
    Poll {
        max_records: usize,
        timeout: Duration,
    },
    /// Consumer: moves the position of a partition.
    Seek {
        topic: TopicName,
        partition: i32,
        to: SeekTo,
    },
    /// Consumer: stops fetching from a partition until it is resumed.
    Pause {
        topic: TopicName,
        partition: i32,
    },
    Resume {
        topic: TopicName,
        partition: i32,
    },
    /// Consumer: joins the group and consumes the assigned partitions of these topics. Polls report
    /// assignment changes as [`Outcome::Rebalanced`].
    Subscribe(Vec<TopicName>),
    /// Consumer: leaves the group.
    Unsubscribe,
    /// Consumer: commits these positions or, with `None`, the positions after all polled records.
    /// Returns when the coordinator responds. This is Kafka's `commitSync`, or `commitAsync` if the
    /// application does not wait.
    Commit(Option<Vec<Position>>),
    /// Consumer: fetches the committed offsets of these partitions. Returns [`Outcome::Committed`].
    Committed(Vec<(TopicName, i32)>),
    /// Producer: initializes the transactional id. This fences the previous producer with that id
    /// and ends its open transaction. Call it once, before the first transaction.
    InitTransactions,
    /// Producer: begins a transaction that contains all following sends.
    BeginTransaction,
    /// Producer: commits a consumer's offsets as part of the transaction (KIP-447).
    SendOffsets {
        positions: Vec<Position>,
        group: GroupMetadata,
    },
    /// Producer: commits the transaction once all its sends have completed. If a send failed, the
    /// commit fails without effect and the transaction can only be aborted.
    CommitTransaction,
    AbortTransaction,
    /// Admin: sends one request. The client finds the right broker, follows redirects and retries.
    Admin(Request),
    /// Closes the client. A producer flushes first. A consumer waits up to one request timeout for
    /// its commits. Calls that are still pending then fail with NETWORK_EXCEPTION.
    Close,
}

/// A record that an application sends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SendRecord {
    pub topic: TopicName,
    /// The partition. With `None`, the producer's partitioner chooses it.
    pub partition: Option<i32>,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(Arc<str>, Option<Bytes>)>,
    /// The creation time. With `None`, the producer uses the time at which it buffers the record.
    pub timestamp: Option<Timestamp>,
}

impl SendRecord {
    /// Returns a record without headers, whose partition and timestamp the producer chooses.
    pub(crate) fn new(topic: TopicName, key: Option<Bytes>, value: Option<Bytes>) -> Self {
        SendRecord { topic, partition: None, key, value, headers: Vec::new(), timestamp: None }
    }
}

/// The target of [`Op::Seek`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SeekTo {
    Earliest,
    Latest,
    Offset(Offset),
    /// The first record at or after this timestamp.
    Time(Timestamp),
}

/// A consumer's position in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct Position {
    pub topic: TopicName,
    pub partition: i32,
    /// The offset of the next record to read.
    pub offset: Offset,
    /// The leader epoch of the last record read, or [`LeaderEpoch::NONE`] if it is unknown.
    pub leader_epoch: LeaderEpoch,
    pub metadata: Option<Arc<str>>,
}

/// Identifies a consumer's group membership. Offset commits that carry it are rejected once the
/// membership has ended (KIP-447).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub struct GroupMetadata {
    pub group: Arc<str>,
    /// The member id. Empty if the consumer is not a member.
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
    /// The generation or member epoch. -1 if the consumer is not a member.
    pub generation: i32,
}

/// A change of one member's assignment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Rebalance {
    /// These partitions are being revoked. The member owns them until its next poll, so it can
    /// still commit their offsets.
    Revoked(Vec<(TopicName, i32)>),
    /// These partitions are lost. Another member may own them, and commits for them are rejected.
    Lost(Vec<(TopicName, i32)>),
    /// These partitions are newly assigned, under the given membership.
    Assigned(Vec<(TopicName, i32)>, GroupMetadata),
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[doc(hidden)]
pub enum Outcome {
    /// The call succeeded.
    Done,
    /// A record was acknowledged as `acks` requires. With `acks=0`, the offset is [`Offset::NONE`].
    Sent { partition: i32, offset: Offset, timestamp: Timestamp },
    /// The call failed and definitely had no effect.
    Failed(ErrorCode),
    /// The call failed but may have taken effect, for example after a timeout or an error that
    /// followed the append.
    Unknown(ErrorCode),
    /// The polled records, in offset order within each partition. May be empty.
    Polled(Arc<[ConsumedRecord]>),
    /// Returned by a poll instead of records when the assignment has changed. Changes are reported
    /// one at a time, in order.
    Rebalanced(Arc<Rebalance>),
    /// The committed offsets, in request order. A partition without one has [`Offset::NONE`].
    Committed(Arc<[Position]>),
    /// The broker's response to an admin request.
    Answered(Arc<Response>),
}

/// A record that a consumer delivers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConsumedRecord {
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(Arc<str>, Option<Bytes>)>,
}
