//! The state of one transactional id.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use crate::event::TransactionState;
use crate::ids::{ProducerEpoch, ProducerId, TopicName};
use crate::message::transaction::TransactionVersion;
use crate::time::{Duration, Timestamp};

/// The partitions of a transaction, sorted.
pub(super) type Partitions = Arc<BTreeSet<(TopicName, i32)>>;

/// The committed state of a transactional id (Kafka's `TransactionMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub producer_id: ProducerId,
    /// The producer id before the last transition. Usually equal to `producer_id`.
    pub previous_producer_id: ProducerId,
    /// The producer id to use after this transaction completes. Set only if the current one has no
    /// epoch left.
    pub next_producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The previous epoch. As in Kafka, it is not stored in the log, so it is lost on failover.
    pub last_producer_epoch: ProducerEpoch,
    pub timeout: Duration,
    pub state: TransactionState,
    pub partitions: Arc<BTreeSet<(TopicName, i32)>>,
    /// When the last transaction began, or [`Timestamp::NONE`] if this session has had none.
    pub start: Timestamp,
    pub last_update: Timestamp,
    /// The transaction protocol version of the last transaction.
    pub version: TransactionVersion,
}

impl Entry {
    /// Creates the entry of a new transactional id with its first producer id.
    pub(super) fn new(producer_id: ProducerId, timeout: Duration, now: Timestamp) -> Self {
        Entry {
            producer_id,
            previous_producer_id: ProducerId::NONE,
            next_producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            last_producer_epoch: ProducerEpoch::NONE,
            timeout,
            state: TransactionState::Empty,
            partitions: Partitions::default(),
            start: Timestamp::NONE,
            last_update: now,
            version: TransactionVersion::V2,
        }
    }

    /// Returns whether the transaction is prepared: its outcome is decided, but it is not complete
    /// yet.
    pub(super) fn is_prepared(&self) -> bool {
        self.state.decision().is_some()
    }

    /// Returns whether no transaction is open or being completed.
    pub(super) fn is_idle(&self) -> bool {
        matches!(
            self.state,
            TransactionState::Empty
                | TransactionState::CompleteCommit
                | TransactionState::CompleteAbort
        )
    }

    /// Returns the session that the client uses after this transaction.
    pub(super) fn next_session(&self) -> (ProducerId, ProducerEpoch) {
        if self.next_producer_id == ProducerId::NONE {
            (self.producer_id, self.producer_epoch)
        } else {
            (self.next_producer_id, ProducerEpoch(0))
        }
    }
}

/// Returns whether the state transition is valid (KIP-98, KIP-890).
pub(super) fn is_legal(from: TransactionState, to: TransactionState) -> bool {
    use TransactionState::{
        CompleteAbort, CompleteCommit, Dead, Empty, Ongoing, PrepareAbort, PrepareCommit,
        PrepareEpochFence,
    };
    match to {
        Empty => matches!(from, Empty | CompleteCommit | CompleteAbort),
        Ongoing => matches!(from, Ongoing | Empty | CompleteCommit | CompleteAbort),
        PrepareCommit => from == Ongoing,
        // KIP-890: a client may abort a transaction that never began, which bumps its epoch.
        PrepareAbort => {
            matches!(from, Ongoing | PrepareEpochFence | Empty | CompleteCommit | CompleteAbort)
        }
        CompleteCommit => from == PrepareCommit,
        CompleteAbort => from == PrepareAbort,
        Dead => matches!(from, Empty | CompleteCommit | CompleteAbort),
        PrepareEpochFence => from == Ongoing,
    }
}
