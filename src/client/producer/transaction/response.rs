//! Handles the coordinators' responses to transactional requests.

use crate::client::coordinator::{Coordinator, is_coordinator_error};
use crate::client::errors::is_retriable;
use crate::client::producer::Producer;
use crate::client::producer::batch::Session;
use crate::client::producer::transaction::{State, Transaction, TxnApi};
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
    FindCoordinator,
    Abort,
    Fatal,
}

/// Classifies an error as Kafka's `TransactionManager` does. An error about the producer is fatal.
/// An error about its records or its group only aborts the transaction.
const fn verdict(api: TxnApi, error: ErrorCode) -> ErrorAction {
    if is_coordinator_error(error) {
        return ErrorAction::FindCoordinator;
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
    let abortable = match api {
        TxnApi::AddPartitions => !of_the_producer,
        TxnApi::AddOffsets | TxnApi::End => matches!(error, ErrorCode::UnknownProducerId),
        TxnApi::CommitOffsets | TxnApi::FindGroup => of_the_group,
        TxnApi::Init | TxnApi::FindCoordinator => false,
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
fn error_of(api: TxnApi, response: &Response) -> Option<ErrorCode> {
    if let (TxnApi::Init, Response::InitProducerId(response)) = (api, response) {
        return Some(response.error);
    }
    if let (TxnApi::AddPartitions, Response::AddPartitionsToTxn(response)) = (api, response) {
        if !response.error.is_ok() {
            return Some(response.error);
        }
        let each = response.transactions.iter().flat_map(|(_, partitions)| partitions);
        return Some(worst(each.map(|(_, _, error)| *error)));
    }
    if let (TxnApi::AddOffsets, Response::AddOffsetsToTxn(response)) = (api, response) {
        return Some(response.error);
    }
    if let (TxnApi::CommitOffsets, Response::TxnOffsetCommit(response)) = (api, response) {
        return Some(worst(response.partitions.iter().map(|(_, _, error)| *error)));
    }
    if let (TxnApi::End, Response::EndTxn(response)) = (api, response) {
        return Some(response.error);
    }
    None
}

impl Producer {
    pub(in crate::client::producer) fn on_txn_response(
        &mut self,
        now: Instant,
        api: TxnApi,
        response: &Response,
        out: &mut Effects,
    ) {
        if matches!(api, TxnApi::FindCoordinator | TxnApi::FindGroup) {
            return self.coordinator_found(now, api, response, out);
        }
        let Some(error) = error_of(api, response) else {
            // Treat a response of the wrong type as missing.
            return self.on_txn_no_response(now, api);
        };
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        transaction.in_flight = false;
        if matches!(transaction.state, State::FatalError(_)) {
            return;
        }
        if error.is_ok() {
            return self.transaction_advanced(api, response, out);
        }
        if !is_final(error) {
            transaction.mark_in_doubt(api);
        }
        // Partition leaders and coordinators use different error codes for a fenced producer.
        let error = if error == ErrorCode::InvalidProducerEpoch {
            ErrorCode::ProducerFenced
        } else {
            error
        };
        match verdict(api, error) {
            // An abort does not need to add a deleted topic.
            ErrorAction::Again
                if error == ErrorCode::UnknownTopicOrPartition
                    && transaction.state == State::Aborting =>
            {
                transaction.adding.clear();
            }
            ErrorAction::Again => self.transaction_again(now),
            ErrorAction::FindCoordinator => {
                transaction.rediscover_coordinator(api);
                self.transaction_again(now);
            }
            ErrorAction::Abort if transaction.can_abort() => {
                transaction.needs_epoch_bump = true;
                transaction.abortable(error, out);
            }
            // The transaction is being aborted anyway.
            ErrorAction::Abort if !matches!(api, TxnApi::Init | TxnApi::End) => {
                transaction.adding.clear();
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
    pub(in crate::client::producer) fn on_txn_no_response(&mut self, now: Instant, api: TxnApi) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        if matches!(api, TxnApi::FindCoordinator | TxnApi::FindGroup) {
            return transaction.coordinator_of(api).on_no_response(now, &mut self.rng);
        }
        transaction.in_flight = false;
        transaction.mark_in_doubt(api);
        transaction.rediscover_coordinator(api);
        self.transaction_again(now);
    }

    fn coordinator_found(
        &mut self,
        now: Instant,
        api: TxnApi,
        response: &Response,
        out: &mut Effects,
    ) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        if matches!(transaction.state, State::FatalError(_)) {
            return;
        }
        let network = &mut self.network;
        let rng = &mut self.rng;
        let coordinator = transaction.coordinator_of(api);
        let Err(error) = coordinator.found(now, response, network, rng) else { return };
        if api == TxnApi::FindCoordinator {
            transaction.fatal(error, out);
        } else if transaction.can_abort() {
            transaction.abortable(error, out);
        }
    }

    fn transaction_advanced(&mut self, api: TxnApi, response: &Response, out: &mut Effects) {
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        transaction.failures = 0;
        match api {
            TxnApi::Init => {
                let Response::InitProducerId(response) = response else { return };
                let id = response.producer_id;
                let epoch = response.producer_epoch;
                transaction.session = Some(Session { id, epoch });
                transaction.ended(out);
                self.renew_session();
            }
            TxnApi::AddPartitions => {
                transaction.begun = true;
                let added = core::mem::take(&mut transaction.adding);
                transaction.added.extend(added);
            }
            TxnApi::AddOffsets => {
                if let Some(offsets) = &mut transaction.offsets {
                    offsets.added = true;
                }
            }
            TxnApi::CommitOffsets => {
                if let Some(offsets) = transaction.offsets.take() {
                    out.push(Effect::Return { call: offsets.call, outcome: Outcome::Done });
                }
            }
            TxnApi::End => self.transaction_ended(response, out),
            TxnApi::FindCoordinator | TxnApi::FindGroup => {
                panic!("coordinator lookups are handled earlier")
            }
        }
    }

    fn transaction_ended(&mut self, response: &Response, out: &mut Effects) {
        let Response::EndTxn(response) = response else { return };
        let defects = self.setup.defects;
        let transaction = self.transaction.as_mut().expect("the producer is transactional");
        match transaction.version {
            // KIP-890: each transaction has its own epoch.
            TransactionVersion::V2 => {
                let id = response.producer_id;
                let epoch = response.producer_epoch;
                transaction.session = Some(Session { id, epoch });
                transaction.ended(out);
                self.renew_session();
            }
            TransactionVersion::V1 if transaction.needs_epoch_bump => {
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
    fn mark_in_doubt(&mut self, api: TxnApi) {
        match (api, &mut self.offsets) {
            (TxnApi::CommitOffsets, Some(offsets)) => offsets.in_doubt = true,
            (TxnApi::Init | TxnApi::End, _) => self.in_doubt = true,
            (_other, _) => {}
        }
    }

    /// Returns the coordinator that a request is sent to or looks up.
    fn coordinator_of(&mut self, api: TxnApi) -> &mut Coordinator {
        match (api, &mut self.group) {
            (TxnApi::CommitOffsets | TxnApi::FindGroup, Some(group)) => group,
            (_other, _) => &mut self.coordinator,
        }
    }

    fn rediscover_coordinator(&mut self, api: TxnApi) {
        let coordinator = self.coordinator_of(api);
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
        let steps = [
            TxnApi::Init,
            TxnApi::AddPartitions,
            TxnApi::AddOffsets,
            TxnApi::CommitOffsets,
            TxnApi::End,
        ];
        for api in steps {
            for (error, expected) in [
                (ErrorCode::ProducerFenced, ErrorAction::Fatal),
                (ErrorCode::InvalidProducerIdMapping, ErrorAction::Fatal),
                (ErrorCode::InvalidTxnState, ErrorAction::Fatal),
                (ErrorCode::TransactionAbortable, ErrorAction::Abort),
                (ErrorCode::ConcurrentTransactions, ErrorAction::Again),
                (ErrorCode::NotCoordinator, ErrorAction::FindCoordinator),
            ] {
                assert_eq!(verdict(api, error), expected, "{api:?} {error}");
            }
        }
        assert_eq!(
            verdict(TxnApi::CommitOffsets, ErrorCode::IllegalGeneration),
            ErrorAction::Abort
        );
        assert_eq!(
            verdict(TxnApi::CommitOffsets, ErrorCode::OffsetMetadataTooLarge),
            ErrorAction::Fatal
        );
        assert_eq!(
            verdict(TxnApi::AddPartitions, ErrorCode::InvalidTopicException),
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
