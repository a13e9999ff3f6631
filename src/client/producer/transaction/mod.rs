//! Producer transactions (KIP-98, KIP-360, KIP-447, KIP-890), modeled on Kafka's
//! `TransactionManager`.
//!
//! - `state` holds the state of the transaction and its pending work.
//! - `request` builds the next request to a coordinator. Only one is in flight at a time.
//! - `response` handles the responses.
//!
//! A call returns after at most `max.block.ms`. The operation continues in the background, and the
//! application can repeat the call to wait for it.

mod request;
mod response;
mod state;

use alloc::sync::Arc;

use crate::client::coordinator::Coordinator;
use crate::client::producer::Producer;
use crate::client::producer::batch::Batch;
use crate::error::ErrorCode;
use crate::ids::CallId;
use crate::machine::{Effect, Effects};
use crate::message::coordinator::CoordinatorKind;
use crate::op::{GroupMetadata, Op, Outcome, Position};
use crate::time::{Instant, Now};

pub(crate) use state::{Offsets, State, Transaction, TxnApi};

/// Returns the outcome of a failed call. `in_doubt` means that it may have taken effect.
pub(super) fn failed(error: ErrorCode, in_doubt: bool) -> Outcome {
    if in_doubt { Outcome::Unknown(error) } else { Outcome::Failed(error) }
}

impl Transaction {
    /// Checks whether a record may be sent now.
    ///
    /// # Errors
    /// Returns the error to fail the send with.
    pub fn check_send(&self) -> Result<(), ErrorCode> {
        match self.state {
            State::InTransaction => Ok(()),
            State::AbortableError(error) | State::FatalError(error) => Err(error),
            State::Uninitialized
            | State::Initializing
            | State::Ready
            | State::Committing
            | State::Aborting => Err(ErrorCode::InvalidTxnState),
        }
    }

    /// Handles a call to initialize, begin, commit or abort. Returns `Ok(None)` if the call is
    /// pending.
    ///
    /// # Errors
    /// Returns the error that fails the call immediately.
    fn on_call(&mut self, op: &Op, call: (CallId, Instant)) -> Result<Option<Outcome>, ErrorCode> {
        if let State::FatalError(error) = self.state {
            return Err(error);
        }
        let next = match (op, self.state) {
            (Op::BeginTransaction, State::Ready) => {
                self.enter(State::InTransaction);
                return Ok(Some(Outcome::Done));
            }
            (Op::InitTransactions, State::Uninitialized) => State::Initializing,
            (Op::CommitTransaction, State::InTransaction) => State::Committing,
            (Op::AbortTransaction, State::InTransaction | State::AbortableError(_)) => {
                State::Aborting
            }
            (Op::CommitTransaction, State::AbortableError(error)) => return Err(error),
            // The application is repeating a call that timed out.
            (Op::InitTransactions, State::Initializing)
            | (Op::CommitTransaction, State::Committing)
            | (Op::AbortTransaction, State::Aborting)
                if self.call.is_none() =>
            {
                self.call = Some(call);
                return Ok(None);
            }
            _other => return Err(ErrorCode::InvalidTxnState),
        };
        self.enter(next);
        self.call = Some(call);
        Ok(None)
    }

    /// Fails the pending calls and enters the state in which the transaction can only be aborted.
    pub fn abortable(&mut self, error: ErrorCode, out: &mut Effects) {
        self.fail_calls(error, out);
        self.enter(State::AbortableError(error));
    }

    /// Fails the pending calls and the producer permanently.
    pub fn fatal(&mut self, error: ErrorCode, out: &mut Effects) {
        self.fail_calls(error, out);
        self.enter(State::FatalError(error));
        self.adding.clear();
    }

    fn fail_calls(&mut self, error: ErrorCode, out: &mut Effects) {
        if let Some((call, _)) = self.call.take() {
            out.push(Effect::Return { call, outcome: failed(error, self.in_doubt) });
        }
        self.drop_offsets(error, out);
    }

    fn drop_offsets(&mut self, error: ErrorCode, out: &mut Effects) {
        if let Some(offsets) = self.offsets.take() {
            let in_doubt = offsets.in_doubt || self.in_flight;
            self.needs_epoch_bump |= in_doubt;
            out.push(Effect::Return { call: offsets.call, outcome: failed(error, in_doubt) });
        }
    }

    /// Handles a failed batch. Its transaction is missing records and must be aborted.
    pub fn batch_failed(&mut self, batch: &Batch, error: ErrorCode, out: &mut Effects) {
        if batch.number.is_some_and(|number| Some(number.session) != self.session) {
            return;
        }
        self.needs_epoch_bump |= batch.number.is_some();
        self.send_failed(error, out);
    }

    /// Handles a failed send in the transaction.
    pub fn send_failed(&mut self, error: ErrorCode, out: &mut Effects) {
        let fenced =
            matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerIdMapping);
        match self.state {
            State::InTransaction | State::Committing if fenced => self.fatal(error, out),
            State::InTransaction | State::Committing if !self.ending => self.abortable(error, out),
            State::InTransaction
            | State::Committing
            | State::Uninitialized
            | State::Initializing
            | State::Ready
            | State::Aborting
            | State::AbortableError(_)
            | State::FatalError(_) => {}
        }
    }
}

impl Producer {
    /// Handles a transactional call.
    pub(super) fn on_transaction_call(
        &mut self,
        now: Now,
        call: CallId,
        op: &Op,
        out: &mut Effects,
    ) {
        let until = now.mono + self.setup.config.max_block;
        let idempotent = self.setup.is_idempotent();
        let outcome = match &mut self.transaction {
            None => Err(ErrorCode::InvalidRequest),
            Some(_) if !idempotent => Err(ErrorCode::InvalidConfig),
            Some(transaction) => {
                if let Op::SendOffsets { positions, group } = op {
                    let taken = transaction.check_send();
                    taken.and_then(|()| self.send_offsets(call, until, positions, group))
                } else {
                    transaction.on_call(op, (call, until))
                }
            }
        };
        match outcome {
            Ok(None) => self.work(now, out),
            Ok(Some(outcome)) => out.push(Effect::Return { call, outcome }),
            Err(error) => {
                out.push(Effect::Return { call, outcome: Outcome::Failed(error) });
            }
        }
    }

    fn send_offsets(
        &mut self,
        call: CallId,
        until: Instant,
        positions: &[Position],
        group: &GroupMetadata,
    ) -> Result<Option<Outcome>, ErrorCode> {
        let retry = self.backoff();
        let transaction = self.transaction.as_mut().expect("the caller checked for a transaction");
        if transaction.offsets.is_some() {
            return Err(ErrorCode::InvalidRequest);
        }
        if transaction.group.as_ref().is_none_or(|known| known.key() != &*group.group) {
            let key = Arc::clone(&group.group);
            transaction.group = Some(Coordinator::new(CoordinatorKind::Group, key, retry));
        }
        transaction.offsets = Some(Offsets {
            call,
            until,
            positions: positions.to_vec(),
            group: group.clone(),
            added: false,
            in_doubt: false,
        });
        Ok(None)
    }

    /// Aborts an open transaction before the producer closes.
    pub(super) fn abort_to_close(&mut self) {
        let Some(transaction) = &mut self.transaction else { return };
        if matches!(transaction.state, State::InTransaction | State::AbortableError(_)) {
            transaction.enter(State::Aborting);
        }
    }

    /// Drops the unsent records of an aborted transaction.
    pub(super) fn drop_unsent(&mut self, out: &mut Effects) {
        let Some(transaction) = &mut self.transaction else { return };
        if !transaction.drops_unsent() {
            return;
        }
        let (error, all) = match transaction.state {
            State::AbortableError(error) => (error, false),
            State::FatalError(error) => (error, true),
            State::Aborting => {
                transaction.drop_offsets(ErrorCode::TransactionAbortable, out);
                (ErrorCode::TransactionAbortable, false)
            }
            State::Uninitialized
            | State::Initializing
            | State::Ready
            | State::InTransaction
            | State::Committing => return,
        };
        for waiting in self.accumulator.waiting.drain(..) {
            out.push(Effect::Return { call: waiting.call, outcome: Outcome::Failed(error) });
        }
        for index in 0..self.accumulator.queues.len() {
            for batch in self.accumulator.queues[index].drop_batches(all) {
                self.give_up(&batch, error, out);
            }
        }
    }
}
