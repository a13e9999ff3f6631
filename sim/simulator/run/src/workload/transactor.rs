//! The transactional part of a producer application. It begins, commits and aborts transactions,
//! and creates a new client after it is fenced.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, TopicName};
use seedlog::op::{GroupMetadata, Op, Outcome, Position};
use seedlog::rng::Rng;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::Scenario;
use seedlog_invariants::{Decision, TransactionRef};
use seedlog_world::value::{Range, Ratio};
use seedlog_world::{Seed, World};

use super::{ClientEvent, ProducerClient, Sent, error_of};

/// The transaction state of one producer.
#[derive(Clone, Debug)]
pub struct Transactor {
    size: Range,
    aborts: Ratio,
    /// Draws the size of each transaction and whether it aborts.
    rng: Rng,
    stage: TransactionStage,
    /// The number of transactions begun in this incarnation.
    begun: u64,
    calls: u64,
    /// The call that the stage waits for.
    awaited: Option<CallId>,
    /// The topic, partition and offset of each acknowledged record in the open transaction.
    offsets: Vec<(TopicName, i32, i64)>,
    /// Whether this client has received a fencing error.
    fenced: bool,
    pub totals: TransactionTotals,
}

/// The number of transactions by result as the application saw it, across all incarnations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionTotals {
    pub begun: u64,
    pub committed: u64,
    pub aborted: u64,
    /// Transactions whose result is unknown.
    pub unknown: u64,
    /// Incarnations that were fenced by another producer with the same transactional ID.
    pub fenced: u64,
}

/// What the producer is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TransactionStage {
    New,
    Initializing,
    Idle,
    Open {
        /// The number of records still to send.
        left: u64,
        /// Whether the application will abort it.
        aborts: bool,
        /// Whether a call failed, so that it can only be aborted.
        must_abort: bool,
    },
    Ending(Decision),
    /// The client is unusable, and the application must create a new one.
    Over,
}

/// What a producer does when its timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    Nothing,
    Send,
    Begin,
    End(Decision),
}

/// What the application must do after a call returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Nothing,
    /// The application closes its client and opens a new one.
    NewLife,
}

impl Transactor {
    /// Returns `None` if the producer is not transactional.
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed, number: u32) -> Option<Self> {
        let transactions = scenario.transactions.as_ref()?;
        (number < transactions.producers).then(|| Transactor {
            size: transactions.size,
            aborts: transactions.aborts,
            rng: seed.stream("transactions", u64::from(number), 0),
            stage: TransactionStage::New,
            begun: 0,
            calls: 0,
            awaited: None,
            offsets: Vec::new(),
            fenced: false,
            totals: TransactionTotals::default(),
        })
    }

    /// Returns the number of the open transaction, if there is one.
    #[must_use]
    pub fn open(&self) -> Option<u64> {
        matches!(self.stage, TransactionStage::Open { .. }).then_some(self.begun)
    }

    /// Returns whether the producer can begin a transaction.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.stage == TransactionStage::Idle
    }

    /// Returns whether the producer needs a new client to continue.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.stage == TransactionStage::Over
    }

    /// Returns whether a transaction has begun and not ended.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self.stage, TransactionStage::Open { .. } | TransactionStage::Ending(_))
    }

    /// Returns what to do next. If `sending` is false, no new transaction begins.
    pub fn due(&mut self, sending: bool) -> Due {
        match &mut self.stage {
            TransactionStage::New
            | TransactionStage::Initializing
            | TransactionStage::Ending(_)
            | TransactionStage::Over => Due::Nothing,
            TransactionStage::Idle if sending => Due::Begin,
            TransactionStage::Idle => Due::Nothing,
            TransactionStage::Open { must_abort: true, .. }
            | TransactionStage::Open { left: 0, aborts: true, .. } => Due::End(Decision::Abort),
            TransactionStage::Open { left: 0, .. } => Due::End(Decision::Commit),
            TransactionStage::Open { .. } if !sending => Due::End(Decision::Commit),
            TransactionStage::Open { left, .. } => {
                *left -= 1;
                Due::Send
            }
        }
    }
}

/// Returns whether an error makes the client unusable.
fn is_fatal(error: ErrorCode) -> bool {
    is_fencing(error)
        || matches!(error, ErrorCode::TransactionCoordinatorFenced | ErrorCode::InvalidTxnState)
}

/// Returns whether an error means that another producer has taken over the transactional ID. When a
/// producer ID runs out of epochs, the transactional ID gets a new one, and the old producer
/// receives `INVALID_PRODUCER_ID_MAPPING`.
fn is_fencing(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidProducerIdMapping
    )
}

/// Transactional calls.
impl ProducerClient {
    fn control(&mut self, world: &mut World<Process>, op: Op) -> Option<CallId> {
        let transactor = self.transactor.as_mut()?;
        transactor.calls += 1;
        let number = transactor.calls;
        let call = self.call(number);
        world.call(self.process, call, Arc::new(op));
        Some(call)
    }

    /// Initializes transactions. Returns false if the producer is not transactional.
    pub fn init(&mut self, world: &mut World<Process>) -> bool {
        let call = self.control(world, Op::InitTransactions);
        let Some(transactor) = &mut self.transactor else { return false };
        transactor.stage = TransactionStage::Initializing;
        transactor.awaited = call;
        true
    }

    /// Begins a transaction, which includes all following sends.
    pub fn begin(&mut self, world: &mut World<Process>) -> bool {
        self.control(world, Op::BeginTransaction);
        let Some(transactor) = &mut self.transactor else { return false };
        let left = transactor.size.draw(&mut transactor.rng);
        let aborts = transactor.aborts.draw(&mut transactor.rng);
        transactor.stage = TransactionStage::Open { left, aborts, must_abort: false };
        transactor.begun += 1;
        transactor.totals.begun += 1;
        transactor.offsets.clear();
        true
    }

    /// Commits or aborts the open transaction.
    pub fn end(
        &mut self,
        world: &mut World<Process>,
        decision: Decision,
        events: &mut Vec<ClientEvent>,
    ) -> bool {
        let source = self.source();
        let op = match decision {
            Decision::Commit => Op::CommitTransaction,
            Decision::Abort => Op::AbortTransaction,
        };
        let call = self.control(world, op);
        let Some(transactor) = &mut self.transactor else { return false };
        let transaction = TransactionRef { source, number: transactor.begun };
        events.push(ClientEvent::Ending(transaction, decision));
        transactor.stage = TransactionStage::Ending(decision);
        transactor.awaited = call;
        true
    }

    /// Commits a consumer's positions with the open transaction.
    pub fn send_offsets(
        &mut self,
        world: &mut World<Process>,
        positions: Vec<Position>,
        group: GroupMetadata,
        events: &mut Vec<ClientEvent>,
    ) -> bool {
        let Some(number) = self.transactor.as_ref().and_then(Transactor::open) else {
            return false;
        };
        let transaction = TransactionRef { source: self.source(), number };
        events.push(ClientEvent::Offsets(transaction, Arc::clone(&group.group), positions.clone()));
        self.control(world, Op::SendOffsets { positions, group });
        true
    }

    /// Handles the result of a send in the open transaction.
    pub(super) fn sent_in_transaction(&mut self, sent: &Sent) -> Next {
        let Some(transactor) = &mut self.transactor else { return Next::Nothing };
        if let Outcome::Sent { partition, offset, .. } = sent.outcome {
            transactor.offsets.push((sent.topic.clone(), partition, offset.0));
        }
        error_of(&sent.outcome).map_or(Next::Nothing, |error| transactor.failed(error))
    }

    /// Handles the result of a transactional call. Returns `None` for any other call.
    pub(super) fn on_control_result(
        &mut self,
        call: CallId,
        outcome: &Outcome,
        events: &mut Vec<ClientEvent>,
    ) -> Option<Next> {
        let source = self.source();
        let first = self.call(0).0;
        let transactor = self.transactor.as_mut()?;
        if call.0 <= first || call.0 > first + transactor.calls {
            return None;
        }
        let error = error_of(outcome);
        if transactor.awaited != Some(call) {
            // This is the result of a begin or of sending offsets. After an error, the transaction
            // can only be aborted.
            return Some(error.map_or(Next::Nothing, |error| transactor.failed(error)));
        }
        transactor.awaited = None;
        let decision = match transactor.stage {
            TransactionStage::Initializing => {
                let done = error.is_none();
                transactor.stage =
                    if done { TransactionStage::Idle } else { TransactionStage::Over };
                return Some(if done { Next::Nothing } else { Next::NewLife });
            }
            TransactionStage::Ending(decision) => decision,
            TransactionStage::New
            | TransactionStage::Idle
            | TransactionStage::Open { .. }
            | TransactionStage::Over => return None,
        };
        let transaction = TransactionRef { source, number: transactor.begun };
        events.push(ClientEvent::Ended(transaction, decision, outcome.clone()));
        Some(transactor.ended(decision, outcome))
    }

    /// Handles the death of the process. The result of its open transaction is unknown.
    pub(super) fn on_transactor_exit(&mut self, events: &mut Vec<ClientEvent>) {
        let source = self.source();
        let Some(transactor) = &mut self.transactor else { return };
        let decision = match transactor.stage {
            TransactionStage::Open { .. } => Some(Decision::Abort),
            TransactionStage::Ending(decision) => Some(decision),
            TransactionStage::New
            | TransactionStage::Initializing
            | TransactionStage::Idle
            | TransactionStage::Over => None,
        };
        if let Some(decision) = decision {
            let transaction = TransactionRef { source, number: transactor.begun };
            let outcome = Outcome::Unknown(ErrorCode::NetworkException);
            events.push(ClientEvent::Ended(transaction, decision, outcome));
            transactor.totals.unknown += 1;
        }
        transactor.stage = TransactionStage::New;
        transactor.begun = 0;
        transactor.calls = 0;
        transactor.awaited = None;
        transactor.offsets.clear();
        transactor.fenced = false;
    }
}

impl Transactor {
    fn note_fencing(&mut self, error: ErrorCode) {
        if is_fencing(error) && !std::mem::replace(&mut self.fenced, true) {
            self.totals.fenced += 1;
        }
    }

    /// Handles a failed call within a transaction.
    fn failed(&mut self, error: ErrorCode) -> Next {
        self.note_fencing(error);
        if let TransactionStage::Open { must_abort, .. } = &mut self.stage {
            *must_abort = true;
        }
        // If the transaction is ending, the result of that call decides how to continue.
        if is_fatal(error)
            && !matches!(self.stage, TransactionStage::Ending(_) | TransactionStage::Over)
        {
            return Next::NewLife;
        }
        Next::Nothing
    }

    fn ended(&mut self, decision: Decision, outcome: &Outcome) -> Next {
        let Some(error) = error_of(outcome) else {
            match decision {
                Decision::Commit => self.totals.committed += 1,
                Decision::Abort => self.totals.aborted += 1,
            }
            self.stage = TransactionStage::Idle;
            return Next::Nothing;
        };
        self.note_fencing(error);
        let is_failed_commit =
            decision == Decision::Commit && matches!(outcome, Outcome::Failed(_));
        if is_failed_commit && !is_fatal(error) {
            self.stage = TransactionStage::Open { left: 0, aborts: true, must_abort: true };
            return Next::Nothing;
        }
        self.totals.unknown += u64::from(!is_failed_commit);
        self.stage = TransactionStage::Over;
        Next::NewLife
    }

    /// Removes and returns the positions of the records in the transaction that just committed.
    pub(super) fn take_offsets(&mut self) -> Vec<(TopicName, i32, i64)> {
        std::mem::take(&mut self.offsets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILS: fn(ErrorCode) -> Outcome = Outcome::Failed;
    const UNKNOWN: fn(ErrorCode) -> Outcome = Outcome::Unknown;

    fn at(stage: TransactionStage) -> Transactor {
        Transactor {
            size: Range::new(1, 1),
            aborts: Ratio::NEVER,
            rng: Rng::from_number(1),
            stage,
            begun: 1,
            calls: 0,
            awaited: None,
            offsets: Vec::new(),
            fenced: false,
            totals: TransactionTotals::default(),
        }
    }

    fn open(left: u64, aborts: bool, must_abort: bool) -> TransactionStage {
        TransactionStage::Open { left, aborts, must_abort }
    }

    #[test]
    fn an_open_transaction_ends_even_after_sending_stops() {
        let commit = Due::End(Decision::Commit);
        let abort = Due::End(Decision::Abort);
        let table = [
            // The stage, what is due while producers send, and what is due after they stop.
            (TransactionStage::New, Due::Nothing, Due::Nothing),
            (TransactionStage::Initializing, Due::Nothing, Due::Nothing),
            (TransactionStage::Idle, Due::Begin, Due::Nothing),
            (open(2, false, false), Due::Send, commit),
            (open(0, false, false), commit, commit),
            (open(0, true, false), abort, abort),
            (open(2, false, true), abort, abort),
            (TransactionStage::Ending(Decision::Commit), Due::Nothing, Due::Nothing),
            (TransactionStage::Over, Due::Nothing, Due::Nothing),
        ];
        for (stage, sending, after) in table {
            assert_eq!((at(stage).due(true), at(stage).due(false)), (sending, after), "{stage:?}");
        }
        let mut transactor = at(open(1, false, false));
        assert_eq!((transactor.due(true), transactor.due(true)), (Due::Send, commit));
    }

    #[test]
    fn a_failed_commit_aborts_and_an_unknown_result_replaces_the_client() {
        let commit = Decision::Commit;
        let abort = Decision::Abort;
        let must_abort = open(0, true, true);
        let abortable = ErrorCode::TransactionAbortable;
        let fenced = ErrorCode::ProducerFenced;
        let rotated = ErrorCode::InvalidProducerIdMapping;
        let table = [
            // committed, aborted, unknown, fenced
            (commit, Outcome::Done, TransactionStage::Idle, Next::Nothing, [1, 0, 0, 0]),
            (abort, Outcome::Done, TransactionStage::Idle, Next::Nothing, [0, 1, 0, 0]),
            (commit, FAILS(abortable), must_abort, Next::Nothing, [0; 4]),
            (abort, FAILS(abortable), TransactionStage::Over, Next::NewLife, [0, 0, 1, 0]),
            (commit, FAILS(fenced), TransactionStage::Over, Next::NewLife, [0, 0, 0, 1]),
            (commit, FAILS(rotated), TransactionStage::Over, Next::NewLife, [0, 0, 0, 1]),
            (commit, UNKNOWN(abortable), TransactionStage::Over, Next::NewLife, [0, 0, 1, 0]),
            (commit, UNKNOWN(fenced), TransactionStage::Over, Next::NewLife, [0, 0, 1, 1]),
        ];
        for (decision, outcome, stage, next, counts) in table {
            let mut transactor = at(TransactionStage::Ending(decision));
            assert_eq!(transactor.ended(decision, &outcome), next, "{decision:?} {outcome:?}");
            let TransactionTotals { committed, aborted, unknown, fenced, .. } = transactor.totals;
            let found = (transactor.stage, [committed, aborted, unknown, fenced]);
            assert_eq!(found, (stage, counts), "{decision:?} {outcome:?}");
        }
    }

    #[test]
    fn a_failed_send_forces_an_abort_and_fencing_counts_once() {
        let mut transactor = at(open(3, false, false));
        assert_eq!(transactor.failed(ErrorCode::RequestTimedOut), Next::Nothing);
        assert_eq!(transactor.stage, open(3, false, true));
        assert_eq!(transactor.failed(ErrorCode::ProducerFenced), Next::NewLife);
        assert_eq!(transactor.failed(ErrorCode::InvalidProducerEpoch), Next::NewLife);
        assert_eq!(transactor.totals.fenced, 1);
        let mut ending = at(TransactionStage::Ending(Decision::Commit));
        assert_eq!(
            ending.failed(ErrorCode::ProducerFenced),
            Next::Nothing,
            "the result of the commit decides"
        );
    }
}
