//! Transaction APIs: AddPartitionsToTxn (24), AddOffsetsToTxn (25), EndTxn (26) and WriteTxnMarkers
//! (27). Also the admin APIs DescribeProducers (61), DescribeTransactions (65) and ListTransactions
//! (66). InitProducerId is in [`super::produce`], and TxnOffsetCommit is in [`super::commit`].

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::event::TransactionState;
use crate::ids::{Offset, ProducerEpoch, ProducerId, TopicName, TopicRef};
use crate::time::{Duration, Timestamp};

/// The transaction protocol version that a client uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionVersion {
    /// The producer adds partitions and groups to its transaction, and many transactions share an
    /// epoch. This version is subject to KAFKA-17754.
    V1,
    /// KIP-890 part 2: brokers add the partitions and groups, and each transaction ends with a new
    /// epoch.
    #[default]
    V2,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AddPartitionsToTxnRequest {
    pub transactions: Vec<AddedTransaction>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AddedTransaction {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// Only verifies that the partitions are in the transaction. Set by brokers (KIP-890 part 1).
    pub verify_only: bool,
    /// The request comes from a client, which must not add internal topics.
    pub by_client: bool,
    pub partitions: Vec<(TopicName, i32)>,
}

/// A partition with its error.
pub type PartitionOutcome = (TopicName, i32, ErrorCode);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AddPartitionsToTxnResponse {
    /// The top-level error. If there is none, the per-partition errors apply.
    pub error: ErrorCode,
    /// Each transactional id, with the requested partitions and their errors.
    pub transactions: Vec<(Arc<str>, Vec<PartitionOutcome>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AddOffsetsToTxnRequest {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub group: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AddOffsetsToTxnResponse {
    pub error: ErrorCode,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndTxnRequest {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub commit: bool,
    pub version: TransactionVersion,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EndTxnResponse {
    pub error: ErrorCode,
    /// The producer id and epoch for the next transaction. Set on success with
    /// [`TransactionVersion::V2`].
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WriteTxnMarkersRequest {
    pub markers: Vec<TxnMarker>,
}

/// A commit or abort marker to write for one producer to several partitions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TxnMarker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub commit: bool,
    /// The leader epoch of the coordinator's own partition.
    pub coordinator_epoch: i32,
    pub partitions: Vec<(TopicRef, i32)>,
    /// Determines how strictly a partition validates the producer epoch (KIP-1228).
    pub version: TransactionVersion,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WriteTxnMarkersResponse {
    /// In request order.
    pub markers: Vec<WrittenMarker>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WrittenMarker {
    pub producer_id: ProducerId,
    pub partitions: Vec<(TopicRef, i32, ErrorCode)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeProducersRequest {
    pub partitions: Vec<(TopicName, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeProducersResponse {
    pub partitions: Vec<(TopicName, i32, ErrorCode, Vec<ActiveProducer>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ActiveProducer {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// -1 if the producer has written no batch.
    pub last_sequence: i32,
    pub last_timestamp: Timestamp,
    /// -1 before the first marker.
    pub coordinator_epoch: i32,
    /// [`Offset::NONE`] if no transaction is open.
    pub transaction_start: Offset,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeTransactionsRequest {
    pub transactional_ids: Vec<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeTransactionsResponse {
    pub transactions: Vec<DescribedTransaction>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribedTransaction {
    pub transactional_id: Arc<str>,
    pub error: ErrorCode,
    /// Kafka's name: `Empty`, `Ongoing`, `PrepareCommit`, `PrepareAbort`, `CompleteCommit`,
    /// `CompleteAbort`, `Dead`, `PrepareEpochFence`.
    pub state: Arc<str>,
    pub timeout: Duration,
    /// When the latest transaction started, or [`Timestamp::NONE`] if there was none in this
    /// producer session.
    pub start: Timestamp,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub partitions: Vec<(TopicName, i32)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListTransactionsRequest {
    /// The states to list, by Kafka's names. Empty selects all.
    pub states: Vec<Arc<str>>,
    /// The producer ids to list. Empty selects all.
    pub producer_ids: Vec<ProducerId>,
    /// Selects only transactions that started more than this long ago, whether or not they have
    /// completed, and ids that never had a transaction.
    pub longer_than: Option<Duration>,
    /// A regular expression in RE2 syntax for the transactional ids. Empty selects all (KIP-1152).
    pub pattern: Option<Arc<str>>,
}

impl ListTransactionsRequest {
    /// Returns the state filters that are not valid state names.
    #[must_use]
    pub fn unknown_states(&self) -> Vec<Arc<str>> {
        let known = |name: &str| TransactionState::ALL.iter().any(|state| state.name() == name);
        self.states.iter().filter(|name| !known(name)).cloned().collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListTransactionsResponse {
    pub error: ErrorCode,
    /// The state filters of the request that are not valid state names.
    pub unknown_states: Vec<Arc<str>>,
    /// Transactional id, producer id, state.
    pub transactions: Vec<(Arc<str>, ProducerId, Arc<str>)>,
}
