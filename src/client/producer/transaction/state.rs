//! The state of a transactional producer and its pending work.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::Backoff;
use crate::client::coordinator::Coordinator;
use crate::client::producer::batch::Session;
use crate::error::ErrorCode;
use crate::ids::{CallId, TopicName};
use crate::message::coordinator::CoordinatorKind;
use crate::message::transaction::TransactionVersion;
use crate::op::{GroupMetadata, Position};
use crate::time::Instant;

/// The states of Kafka's `TransactionManager`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Before the first `InitTransactions`.
    Uninitialized,
    Initializing,
    /// No transaction is open.
    Ready,
    InTransaction,
    Committing,
    Aborting,
    /// The transaction has failed and can only be aborted.
    AbortableError(ErrorCode),
    /// The producer has failed permanently. Another producer has or may have its transactional id.
    FatalError(ErrorCode),
}

/// A producer's transaction, with at most one request in flight.
#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    pub id: Arc<str>,
    pub version: TransactionVersion,
    pub state: State,
    pub coordinator: Coordinator,
    /// The coordinator of the group whose offsets were sent last.
    pub group: Option<Coordinator>,
    /// The producer id and epoch. Kept while the producer requests a new epoch (KIP-360).
    pub session: Option<Session>,
    /// The application's call that is waiting for the current state to end, and its deadline.
    pub call: Option<(CallId, Instant)>,
    /// Whether a request in the current state may have taken effect without a response.
    pub in_doubt: bool,
    /// Whether the transaction may have started on the coordinator.
    pub begun: bool,
    /// Version 1: the partitions that were added to this transaction.
    pub added: BTreeSet<(TopicName, i32)>,
    /// Version 1: the partitions in the pending AddPartitionsToTxn request.
    pub adding: Vec<(TopicName, i32)>,
    pub offsets: Option<Offsets>,
    /// Whether a failed record may be in a log with a sequence number of this epoch. The next
    /// transaction must not reuse that number, so it needs a new epoch.
    pub needs_epoch_bump: bool,
    /// Whether EndTxn was sent. A send that fails after that cannot change the outcome.
    pub ending: bool,
    /// Version 1: whether the producer is requesting a new epoch after an abort (KIP-360).
    pub renewing: bool,
    pub in_flight: bool,
    /// The end of the retry backoff.
    pub not_before: Instant,
    pub failures: u32,
}

/// Consumer offsets that are being added to the transaction (KIP-447).
#[derive(Clone, Debug)]
pub(crate) struct Offsets {
    pub call: CallId,
    pub until: Instant,
    pub positions: Vec<Position>,
    pub group: GroupMetadata,
    /// Version 1: whether AddOffsetsToTxn has succeeded.
    pub added: bool,
    pub in_doubt: bool,
}

/// The requests of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TxnApi {
    FindCoordinator,
    FindGroup,
    Init,
    AddPartitions,
    AddOffsets,
    CommitOffsets,
    End,
}

impl Transaction {
    pub fn new(id: Arc<str>, version: TransactionVersion, retry: Backoff) -> Self {
        Transaction {
            coordinator: Coordinator::new(CoordinatorKind::Transaction, Arc::clone(&id), retry),
            id,
            group: None,
            version,
            state: State::Uninitialized,
            session: None,
            call: None,
            in_doubt: false,
            begun: false,
            added: BTreeSet::new(),
            adding: Vec::new(),
            offsets: None,
            needs_epoch_bump: false,
            ending: false,
            renewing: false,
            in_flight: false,
            not_before: Instant::ZERO,
            failures: 0,
        }
    }

    pub fn is_ending(&self) -> bool {
        matches!(self.state, State::Committing | State::Aborting)
    }

    /// Returns whether unsent records must be dropped.
    pub fn drops_unsent(&self) -> bool {
        matches!(self.state, State::Aborting | State::AbortableError(_) | State::FatalError(_))
    }

    /// Changes the state, and resets the backoff and `in_doubt`.
    pub fn enter(&mut self, state: State) {
        assert!(
            !matches!(self.state, State::FatalError(_)),
            "cannot leave a fatal state: {state:?} after {:?}",
            self.state
        );
        self.state = state;
        self.in_doubt = false;
        self.failures = 0;
        self.not_before = Instant::ZERO;
    }

    /// Returns whether the partition's batches may be sent. In version 1, the partition must first
    /// be added to the transaction.
    pub fn has_added(&self, topic: &TopicName, partition: i32) -> bool {
        match self.version {
            TransactionVersion::V1 => self.added.contains(&(topic.clone(), partition)),
            TransactionVersion::V2 => true,
        }
    }

    /// Clears the state of the last transaction.
    pub fn forget(&mut self) {
        self.begun = false;
        self.needs_epoch_bump = false;
        self.ending = false;
        self.renewing = false;
        self.added.clear();
        self.adding.clear();
    }

    pub fn check(&self) {
        let open = match self.state {
            State::Uninitialized | State::Initializing | State::Ready => false,
            State::InTransaction
            | State::Committing
            | State::Aborting
            | State::AbortableError(_)
            | State::FatalError(_) => true,
        };
        assert!(open || self.offsets.is_none(), "offsets require an open transaction");
        assert!(open || self.adding.is_empty(), "added partitions require an open transaction");
        let needs = !matches!(
            self.state,
            State::Uninitialized | State::Initializing | State::FatalError(_)
        );
        assert!(!needs || self.session.is_some(), "an initialized producer has a producer id");
    }
}
