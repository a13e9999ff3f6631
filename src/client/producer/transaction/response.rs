//! Handles the coordinators' responses to transactional requests.

use crate::client::coordinator::{Coordinator, is_elsewhere};
use crate::client::errors::is_retriable;
use crate::client::producer::Producer;
use crate::client::producer::batch::Session;
use crate::client::producer::transaction::{State, Step, Transaction};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::machine::{Effect, Effects};
use crate::message::Response;
use crate::message::transaction::TransactionVersion;
use crate::op::Outcome;
use crate::time::Instant;

/// The action to take after an error from a coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ErrorAction {
    Again,
    /// Find the coordinator again, then retry.
    Elsewhere,
    Abort,
    Fatal,
}

/// Classifies an error as Kafka's `TransactionManager` does. An error about the producer is fatal.
/// An error about its records or its group only aborts the transaction.
const fn verdict(step: Step, error: ErrorCode) -> ErrorAction {
    if is_elsewhere(error) {
        return ErrorAction::Elsewhere;
    }
    if is_retriable(error) {
        return ErrorAction::Again;
    }
    let of_the_producer = matches!(
        error,
        ErrorCode::ProducerFenced
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::InvalidTxnState
    );
    let of_the_group = matches!(
        error,
        ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration | ErrorCode::FencedInstanceId
    );
    let abortable = match step {
        Step::AddPartitions => !of_the_producer,
        Step::AddOffsets | Step::End => matches!(error, ErrorCode::UnknownProducerId),
        Step::CommitOffsets | Step::FindGroup => of_the_group,
        Step::Init | Step::FindCoordinator => false,
    };
    if abortable || matches!(error, ErrorCode::TransactionAbortable) {
        ErrorAction::Abort
    } else {
        ErrorAction::Fatal
    }
}

/// Returns whether the error guarantees that neither this request nor an earlier attempt took
/// effect.
const fn is_final(error: ErrorCode) -> bool {
    !is_retriable(error) || matches!(error, ErrorCode::ConcurrentTransactions)
}

/// Returns the most significant of the per-partition errors.
fn worst(errors: impl Iterator<Item = ErrorCode> + Clone) -> ErrorCode {
    let errors = errors.filter(|error| !error.is_ok());
    let first = errors.clone().next().unwrap_or(ErrorCode::None);
    // OPERATION_NOT_ATTEMPTED only means that another partition failed. A non-retriable error takes
    // precedence over a retriable one.
    let mut reasons = errors.filter(|error| *error != ErrorCode::OperationNotAttempted).peekable();
    let reason = reasons.peek().copied().unwrap_or(first);
    reasons.find(|error| !is_retriable(*error)).unwrap_or(reason)
}

/// Returns the error code of a response, or `None` if the response has the wrong type.
fn error_of(step: Step, response: &Response) -> Option<ErrorCode> {
    if let (Step::Init, Response::InitProducerId(answer)) = (step, response) {
        return Some(answer.error);
    }
    if let (Step::AddPartitions, Response::AddPartitionsToTxn(answer)) = (step, response) {
        if !answer.error.is_ok() {
            return Some(answer.error);
        }
        let each = answer.transactions.iter().flat_map(|(_, partitions)| partitions);
        return Some(worst(each.map(|(_, _, error)| *error)));
    }
    if let (Step::AddOffsets, Response::AddOffsetsToTxn(answer)) = (step, response) {
        return Some(answer.error);
    }
    if let (Step::CommitOffsets, Response::TxnOffsetCommit(answer)) = (step, response) {
        return Some(worst(answer.partitions.iter().map(|(_, _, error)| *error)));
    }
    if let (Step::End, Response::EndTxn(answer)) = (step, response) {
        return Some(answer.error);
    }
    None
}

impl Producer {
    pub(in crate::client::producer) fn transaction_answered(
        &mut self,
        now: Instant,
        step: Step,
        response: &Response,
        out: &mut Effects,
    ) {
        if matches!(step, Step::FindCoordinator | Step::FindGroup) {
            return self.coordinator_found(now, step, response, out);
        }
        let Some(error) = error_of(step, response) else {
            // Treat a response of the wrong type as missing.
            return self.transaction_unanswered(now, step);
        };
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        transaction.in_flight = false;
        if matches!(transaction.state, State::FatalError(_)) {
            return;
        }
        if error.is_ok() {
            return self.transaction_advanced(step, response, out);
        }
        if !is_final(error) {
            transaction.in_doubt(step);
        }
        // Partition leaders and coordinators use different error codes for a fenced producer.
        let error = if error == ErrorCode::InvalidProducerEpoch {
            ErrorCode::ProducerFenced
        } else {
            error
        };
        match verdict(step, error) {
            // An abort does not need to add a deleted topic.
            ErrorAction::Again
                if error == ErrorCode::UnknownTopicOrPartition
                    && transaction.state == State::Aborting =>
            {
                transaction.enrolling.clear();
            }
            ErrorAction::Again => self.transaction_again(now),
            ErrorAction::Elsewhere => {
                transaction.look_elsewhere(step);
                self.transaction_again(now);
            }
            ErrorAction::Abort if transaction.can_abort() => {
                transaction.spoilt = true;
                transaction.abortable(error, out);
            }
            // The transaction is being aborted anyway.
            ErrorAction::Abort if !matches!(step, Step::Init | Step::End) => {
                transaction.enrolling.clear();
            }
            ErrorAction::Abort | ErrorAction::Fatal => transaction.fatal(error, out),
        }
    }

    /// Schedules a retry after a backoff.
    fn transaction_again(&mut self, now: Instant) {
        let failures = self.transaction.as_ref().map_or(0, |transaction| transaction.failures);
        let wait = self.retry_backoff(failures);
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        transaction.not_before = now + wait;
        transaction.failures = failures.saturating_add(1);
    }

    /// Handles a request that received no response and so may have taken effect.
    pub(in crate::client::producer) fn transaction_unanswered(&mut self, now: Instant, step: Step) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        if matches!(step, Step::FindCoordinator | Step::FindGroup) {
            return transaction.coordinator_of(step).unanswered(now, &mut self.rng);
        }
        transaction.in_flight = false;
        transaction.in_doubt(step);
        transaction.look_elsewhere(step);
        self.transaction_again(now);
    }

    fn coordinator_found(
        &mut self,
        now: Instant,
        step: Step,
        response: &Response,
        out: &mut Effects,
    ) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        if matches!(transaction.state, State::FatalError(_)) {
            return;
        }
        let (network, rng) = (&mut self.network, &mut self.rng);
        let coordinator = transaction.coordinator_of(step);
        let Err(error) = coordinator.found(now, response, network, rng) else { return };
        if step == Step::FindCoordinator {
            transaction.fatal(error, out);
        } else if transaction.can_abort() {
            transaction.abortable(error, out);
        }
    }

    fn transaction_advanced(&mut self, step: Step, response: &Response, out: &mut Effects) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        transaction.failures = 0;
        match step {
            Step::Init => {
                let Response::InitProducerId(answer) = response else { return };
                let (id, epoch) = (answer.producer_id, answer.producer_epoch);
                transaction.session = Some(Session { id, epoch });
                transaction.ended(out);
                self.renew_session();
            }
            Step::AddPartitions => {
                transaction.begun = true;
                let enrolled = core::mem::take(&mut transaction.enrolling);
                transaction.enrolled.extend(enrolled);
            }
            Step::AddOffsets => {
                if let Some(offsets) = &mut transaction.offsets {
                    offsets.added = true;
                }
            }
            Step::CommitOffsets => {
                if let Some(offsets) = transaction.offsets.take() {
                    out.push(Effect::Return { call: offsets.call, outcome: Outcome::Done });
                }
            }
            Step::End => self.transaction_ended(response, out),
            Step::FindCoordinator | Step::FindGroup => {
                panic!("coordinator lookups are handled earlier")
            }
        }
    }

    fn transaction_ended(&mut self, response: &Response, out: &mut Effects) {
        let Response::EndTxn(answer) = response else { return };
        let defects = self.setup.defects;
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        match transaction.version {
            // KIP-890: each transaction has its own epoch.
            TransactionVersion::V2 => {
                let (id, epoch) = (answer.producer_id, answer.producer_epoch);
                transaction.session = Some(Session { id, epoch });
                transaction.ended(out);
                self.renew_session();
            }
            TransactionVersion::V1 if transaction.spoilt => {
                // KIP-360: if a sequence number of this epoch is in a log, the broker would drop a
                // new record with that number as a duplicate. The defect ignores this.
                if defects.has(Defect::SeqReuseAfterAbort) {
                    transaction.ended(out);
                    let max = self.setup.config.sequence_max;
                    for queue in &mut self.accumulator.queues {
                        queue.reuse_numbers(max, defects);
                    }
                } else {
                    transaction.renewing = true;
                }
            }
            TransactionVersion::V1 => transaction.ended(out),
        }
    }
}

impl Transaction {
    /// Records that a request may have taken effect, or may still do so.
    fn in_doubt(&mut self, step: Step) {
        match (step, &mut self.offsets) {
            (Step::CommitOffsets, Some(offsets)) => offsets.doubt = true,
            (Step::Init | Step::End, _) => self.doubt = true,
            (_other, _) => {}
        }
    }

    /// Returns the coordinator that a request is sent to or looks up.
    fn coordinator_of(&mut self, step: Step) -> &mut Coordinator {
        match (step, &mut self.group) {
            (Step::CommitOffsets | Step::FindGroup, Some(group)) => group,
            (_other, _) => &mut self.coordinator,
        }
    }

    fn look_elsewhere(&mut self, step: Step) {
        let coordinator = self.coordinator_of(step);
        if let Some(node) = coordinator.node() {
            coordinator.forget(node);
        }
    }

    const fn can_abort(&self) -> bool {
        match self.state {
            State::InTransaction | State::Committing => true,
            State::Uninitialized
            | State::Initializing
            | State::Ready
            | State::Aborting
            | State::AbortableError(_)
            | State::FatalError(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fenced_producer_is_fatal_and_fenced_member_is_abortable() {
        let steps =
            [Step::Init, Step::AddPartitions, Step::AddOffsets, Step::CommitOffsets, Step::End];
        for step in steps {
            for (error, expected) in [
                (ErrorCode::ProducerFenced, ErrorAction::Fatal),
                (ErrorCode::InvalidProducerIdMapping, ErrorAction::Fatal),
                (ErrorCode::InvalidTxnState, ErrorAction::Fatal),
                (ErrorCode::TransactionAbortable, ErrorAction::Abort),
                (ErrorCode::ConcurrentTransactions, ErrorAction::Again),
                (ErrorCode::NotCoordinator, ErrorAction::Elsewhere),
            ] {
                assert_eq!(verdict(step, error), expected, "{step:?} {error}");
            }
        }
        assert_eq!(verdict(Step::CommitOffsets, ErrorCode::IllegalGeneration), ErrorAction::Abort);
        assert_eq!(
            verdict(Step::CommitOffsets, ErrorCode::OffsetMetadataTooLarge),
            ErrorAction::Fatal
        );
        assert_eq!(
            verdict(Step::AddPartitions, ErrorCode::InvalidTopicException),
            ErrorAction::Abort
        );
    }

    #[test]
    fn coordinator_change_leaves_the_outcome_unknown() {
        assert!(!is_final(ErrorCode::CoordinatorNotAvailable));
        assert!(!is_final(ErrorCode::NotCoordinator));
        assert!(is_final(ErrorCode::ConcurrentTransactions));
        assert!(is_final(ErrorCode::ProducerFenced));
    }
}
