//! State transitions of one transactional id, as pure functions from the entry and the request to
//! the next entry.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use crate::coordinator::transaction::entry::Entry;
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::event::TransactionState;
use crate::ids::{ProducerEpoch, ProducerId, TopicName};
use crate::message::transaction::TransactionVersion;
use crate::time::{Duration, Timestamp};

/// The inputs of a decision other than the entry and the request.
#[derive(Clone, Copy, Debug)]
pub(super) struct DecisionContext {
    pub now: Timestamp,
    /// The maximum producer epoch (32,767 in Kafka).
    pub epoch_max: ProducerEpoch,
    pub defects: Defects,
}

impl DecisionContext {
    /// Returns whether the producer id has no epoch left for another session. The maximum epoch is
    /// reserved for fencing.
    pub(super) fn is_exhausted(self, epoch: ProducerEpoch) -> bool {
        epoch.0 >= self.epoch_max.0 - 1
    }

    /// Returns the next epoch, or `None` if `epoch` is the maximum.
    fn above(self, epoch: ProducerEpoch) -> Option<ProducerEpoch> {
        (epoch < self.epoch_max).then(|| ProducerEpoch(epoch.0 + 1))
    }
}

/// The decision for an InitProducerId request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum InitDecision {
    /// Write this entry, and respond with its producer id and epoch.
    Write(Entry),
    /// Allocate a new producer id, because the current one has no epoch left.
    Rotate,
    /// Abort the open transaction first, with an epoch that fences its producer.
    Abort,
}

/// Decides InitProducerId for a known transactional id. `given` is the producer id and epoch in the
/// request, if any (KIP-360).
///
/// # Errors
/// Returns `CONCURRENT_TRANSACTIONS` or `PRODUCER_FENCED`.
pub(super) fn init(
    entry: &Entry,
    given: Option<(ProducerId, ProducerEpoch)>,
    timeout: Duration,
    rules: DecisionContext,
) -> Result<InitDecision, ErrorCode> {
    // Completing a prepared transaction may change the producer id, and the producer may already
    // have received the new one.
    if entry.is_prepared() {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    if let Some((id, epoch)) = given {
        let present = id == entry.producer_id;
        let rotated = id == entry.previous_producer_id && rules.is_exhausted(epoch);
        if entry.producer_epoch != ProducerEpoch::NONE && !present && !rotated {
            return Err(ErrorCode::ProducerFenced);
        }
    }
    if entry.state == TransactionState::Ongoing {
        return Ok(InitDecision::Abort);
    }
    assert!(entry.is_idle(), "an entry that is neither ongoing nor prepared is idle");
    let given = given.map(|(_, epoch)| epoch);
    let is_current = given.is_none_or(|epoch| epoch == entry.producer_epoch);
    if is_current && rules.is_exhausted(entry.producer_epoch) {
        return Ok(InitDecision::Rotate);
    }
    next_epoch(entry, given, timeout, rules).map(InitDecision::Write)
}

/// Returns the entry with the next epoch of the same producer id.
fn next_epoch(
    entry: &Entry,
    given: Option<ProducerEpoch>,
    timeout: Duration,
    rules: DecisionContext,
) -> Result<Entry, ErrorCode> {
    let present = entry.producer_epoch;
    let bumped = || rules.above(present).expect("an exhausted producer id is replaced instead");
    let (epoch, last) = match given {
        None => (bumped(), ProducerEpoch::NONE),
        Some(_) if present == ProducerEpoch::NONE => (bumped(), present),
        Some(epoch) if epoch == present => (bumped(), present),
        // KIP-360: the producer retried its request because it missed the response.
        Some(epoch) if epoch == entry.last_producer_epoch => (present, epoch),
        Some(_) => return Err(ErrorCode::ProducerFenced),
    };
    Ok(Entry { producer_epoch: epoch, last_producer_epoch: last, ..idle(entry, timeout, rules) })
}

/// Returns the entry with a new producer id. `is_current` is true if the request carries the
/// current session, in which case the same producer may retry it (KIP-360).
pub(super) fn rotate(
    entry: &Entry,
    id: ProducerId,
    is_current: bool,
    timeout: Duration,
    rules: DecisionContext,
) -> Entry {
    Entry {
        producer_id: id,
        producer_epoch: ProducerEpoch(0),
        last_producer_epoch: if is_current { entry.producer_epoch } else { ProducerEpoch::NONE },
        ..idle(entry, timeout, rules)
    }
}

fn idle(entry: &Entry, timeout: Duration, rules: DecisionContext) -> Entry {
    Entry {
        timeout,
        state: TransactionState::Empty,
        partitions: Arc::default(),
        start: Timestamp::NONE,
        last_update: rules.now,
        next_producer_id: ProducerId::NONE,
        ..entry.clone()
    }
}

/// The producer id and epoch in a request.
pub(super) type Session = (ProducerId, ProducerEpoch);

/// Checks that the session is the current one for the transactional id.
///
/// # Errors
/// Returns `INVALID_PRODUCER_ID_MAPPING` or `PRODUCER_FENCED`.
pub(super) fn claim(entry: &Entry, (id, epoch): Session) -> Result<(), ErrorCode> {
    if id != entry.producer_id {
        Err(ErrorCode::InvalidProducerIdMapping)
    } else if epoch != entry.producer_epoch {
        Err(ErrorCode::ProducerFenced)
    } else {
        Ok(())
    }
}

/// Checks that a partition is part of this session's open transaction.
///
/// # Errors
/// Returns the errors of [`claim`], `CONCURRENT_TRANSACTIONS` if the transaction is prepared, or
/// `TRANSACTION_ABORTABLE` if the partition is not in the transaction.
pub(super) fn verify(
    entry: &Entry,
    session: Session,
    partition: &(TopicName, i32),
) -> Result<(), ErrorCode> {
    claim(entry, session)?;
    if entry.is_prepared() {
        Err(ErrorCode::ConcurrentTransactions)
    } else if entry.state == TransactionState::Ongoing && entry.partitions.contains(partition) {
        Ok(())
    } else {
        Err(ErrorCode::TransactionAbortable)
    }
}

/// Adds partitions to the transaction. Returns `None` if it already contains all of them.
///
/// # Errors
/// Returns the errors of [`claim`], or `CONCURRENT_TRANSACTIONS` while the previous transaction is
/// not complete.
pub(super) fn add(
    entry: &Entry,
    session: Session,
    partitions: &[(TopicName, i32)],
    rules: DecisionContext,
) -> Result<Option<Entry>, ErrorCode> {
    // KIP-98: late markers of the previous transaction would end this one. This check comes first,
    // because the request may carry the session that becomes current only when the previous
    // transaction completes.
    if entry.is_prepared() && !rules.defects.has(Defect::NewTxnBeforeComplete) {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    claim(entry, session)?;
    let ongoing = entry.state == TransactionState::Ongoing;
    if ongoing && partitions.iter().all(|partition| entry.partitions.contains(partition)) {
        return Ok(None);
    }
    let mut all: BTreeSet<(TopicName, i32)> =
        if ongoing { BTreeSet::clone(&entry.partitions) } else { BTreeSet::new() };
    all.extend(partitions.iter().cloned());
    Ok(Some(Entry {
        state: TransactionState::Ongoing,
        partitions: Arc::new(all),
        start: if ongoing { entry.start } else { rules.now },
        last_update: rules.now,
        ..entry.clone()
    }))
}

/// An EndTxn request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EndRequest {
    pub session: Session,
    pub commit: bool,
    pub version: TransactionVersion,
}

/// The decision for an EndTxn request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EndDecision {
    /// The transaction has already ended with this result. The producer missed the response.
    Done,
    Prepare(Prepared),
}

/// A transaction in a prepare state, to be written to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Prepared {
    pub entry: Entry,
    /// Whether the producer id changes. If so, the caller must store the next producer id in the
    /// entry.
    pub rotates: bool,
}

/// Decides a client's EndTxn. `busy` is true if the entry has a pending transition.
///
/// # Errors
/// Returns `INVALID_PRODUCER_ID_MAPPING`, `PRODUCER_FENCED`, `INVALID_TXN_STATE` or
/// `CONCURRENT_TRANSACTIONS`.
pub(super) fn end(
    entry: &Entry,
    ending: EndRequest,
    busy: bool,
    rules: DecisionContext,
) -> Result<EndDecision, ErrorCode> {
    // A prepared transaction is busy until it completes. In Kafka, its transition stays pending for
    // that long.
    let busy = busy || entry.is_prepared();
    // KIP-890: each transaction has its own epoch, so that a late EndTxn cannot end the next one
    // (KAFKA-17754).
    if ending.version == TransactionVersion::V2 && !rules.defects.has(Defect::DelayedEndtxn) {
        end_with_bump(entry, ending, busy, rules)
    } else {
        end_with_same_epoch(entry, ending, busy, rules)
    }
}

/// Decides EndTxn for transaction version 1, in which all transactions of a session share one
/// epoch.
fn end_with_same_epoch(
    entry: &Entry,
    EndRequest { session, commit, .. }: EndRequest,
    busy: bool,
    rules: DecisionContext,
) -> Result<EndDecision, ErrorCode> {
    claim(entry, session)?;
    if busy {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    let done =
        if commit { TransactionState::CompleteCommit } else { TransactionState::CompleteAbort };
    if entry.state == TransactionState::Ongoing {
        Ok(EndDecision::Prepare(prepare(entry, commit, false, rules)))
    } else if entry.state == done {
        Ok(EndDecision::Done)
    } else {
        Err(ErrorCode::InvalidTxnState)
    }
}

/// Decides EndTxn for transaction version 2, which bumps the epoch after each transaction.
fn end_with_bump(
    entry: &Entry,
    EndRequest { session, commit, .. }: EndRequest,
    busy: bool,
    rules: DecisionContext,
) -> Result<EndDecision, ErrorCode> {
    // KAFKA-18660: this check comes first, because the session may be about to change.
    if busy {
        return Err(ErrorCode::ConcurrentTransactions);
    }
    let completed = match entry.state {
        TransactionState::CompleteCommit => Some(true),
        TransactionState::CompleteAbort => Some(false),
        TransactionState::Empty | TransactionState::Ongoing => None,
        TransactionState::PrepareCommit
        | TransactionState::PrepareAbort
        | TransactionState::Dead
        | TransactionState::PrepareEpochFence => {
            panic!("a prepared entry is busy, and transient states are never stored")
        }
    };
    if let Some(committed) = completed
        && is_retry(entry, session, rules)
    {
        return if committed == commit {
            Ok(EndDecision::Done)
        } else {
            Err(ErrorCode::InvalidTxnState)
        };
    }
    claim(entry, session)?;
    if entry.state == TransactionState::Ongoing {
        Ok(EndDecision::Prepare(prepare(entry, commit, true, rules)))
    } else if commit {
        Err(ErrorCode::InvalidTxnState)
    } else {
        // KIP-890: a client may abort a transaction that never began, because it cannot know
        // whether a send started it.
        let nothing = Entry { partitions: Arc::default(), start: rules.now, ..entry.clone() };
        Ok(EndDecision::Prepare(prepare(&nothing, false, true, rules)))
    }
}

/// Returns whether the session is the one of the most recently completed transaction.
fn is_retry(entry: &Entry, (id, epoch): Session, rules: DecisionContext) -> bool {
    let same_id = id == entry.producer_id && rules.above(epoch) == Some(entry.producer_epoch);
    let rotated = id == entry.previous_producer_id
        && entry.producer_epoch == ProducerEpoch(0)
        && rules.is_exhausted(epoch);
    same_id || rotated
}

/// Moves a transaction to a prepare state. If `bumps` is true, the session gets the next epoch, or
/// a new producer id if no epoch is left.
fn prepare(entry: &Entry, commit: bool, bumps: bool, rules: DecisionContext) -> Prepared {
    let state =
        if commit { TransactionState::PrepareCommit } else { TransactionState::PrepareAbort };
    // Without an epoch bump, the markers use transaction version 1 (KIP-1228).
    let version = TransactionVersion::V1;
    let mut next = Entry { state, last_update: rules.now, version, ..entry.clone() };
    // The maximum epoch is reserved for this bump. Only a log written by another implementation can
    // contain an open transaction that already has it. Such a transaction ends without a bump.
    if let Some(above) = rules.above(entry.producer_epoch).filter(|_| bumps) {
        next.producer_epoch = above;
        next.last_producer_epoch = entry.producer_epoch;
        next.version = TransactionVersion::V2;
    }
    Prepared { entry: next, rotates: bumps && rules.is_exhausted(entry.producer_epoch) }
}

/// Aborts an open transaction on the coordinator's initiative. Unless `keeps_epoch` is true, the
/// epoch is bumped as in a version 2 EndTxn. The bump fences a version 1 producer. A version 2
/// producer sees the abort in the response to its own EndTxn and can continue (as in Kafka since
/// 4.3).
pub(super) fn fence(entry: &Entry, keeps_epoch: bool, rules: DecisionContext) -> Prepared {
    assert_eq!(entry.state, TransactionState::Ongoing, "only an ongoing transaction is aborted");
    prepare(entry, false, !keeps_epoch, rules)
}

/// Completes a prepared transaction after all its markers are written.
pub(super) fn complete(entry: &Entry, rules: DecisionContext) -> Entry {
    let state = match entry.state {
        TransactionState::PrepareCommit => TransactionState::CompleteCommit,
        TransactionState::PrepareAbort => TransactionState::CompleteAbort,
        TransactionState::Empty
        | TransactionState::Ongoing
        | TransactionState::CompleteCommit
        | TransactionState::CompleteAbort
        | TransactionState::Dead
        | TransactionState::PrepareEpochFence => panic!("only a prepared transaction can complete"),
    };
    let (producer_id, producer_epoch) = entry.next_session();
    Entry {
        state,
        producer_id,
        producer_epoch,
        next_producer_id: ProducerId::NONE,
        partitions: Arc::default(),
        last_update: rules.now,
        ..entry.clone()
    }
}
