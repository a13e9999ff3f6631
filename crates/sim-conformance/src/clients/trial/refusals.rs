//! A client tells its application of an error that no retry can mend, and of no other. It refuses
//! calls that come at the wrong time, and takes the others.

use std::sync::Arc;

use seedlog::error::ErrorCode as E;
use seedlog::ids::Offset;
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::op::{Op, Outcome};
use seedlog::time::Duration;

use super::{Double, bare_answer};
use crate::clients::admin::Admin;
use crate::clients::links::Flight;
use crate::clients::producer::Producer;
use crate::clients::turn::passes;
use crate::court::Court;

const POLL: Op = Op::Poll { max_records: 0, timeout: Duration::ZERO };
/// These say that the producer itself is outdated.
const OF_PRODUCER: [E; 4] =
    [E::ProducerFenced, E::InvalidProducerEpoch, E::InvalidProducerIdMapping, E::InvalidTxnState];
const OF_TRANSACTION: [E; 4] =
    [E::TransactionAbortable, E::UnknownProducerId, E::TopicAuthorizationFailed, E::NotCoordinator];

fn failure(outcome: &Outcome) -> Option<E> {
    if let Outcome::Failed(error) | Outcome::Unknown(error) = outcome { Some(*error) } else { None }
}

fn tells(outcomes: &[Outcome], error: E) -> bool {
    outcomes.iter().any(|outcome| failure(outcome) == Some(error))
}

impl Double {
    /// What the application is told at once.
    fn is_refused(&mut self, flight: &Flight, error: E) -> Vec<Outcome> {
        let response = bare_answer(&flight.request, error).expect("a broker may refuse it");
        let (conn, correlation) = (flight.conn, flight.correlation);
        let effects =
            self.step(Input::Response { conn, correlation, response: Arc::new(response) });
        let outcome = |effect| {
            if let Effect::Return { outcome, .. } = effect { Some(outcome) } else { None }
        };
        effects.into_iter().filter_map(outcome).collect()
    }

    fn refuses(&mut self, op: Op) -> Option<E> {
        self.call(op).as_ref().and_then(failure)
    }

    /// A call of another kind of client is wrong, and so is any call after the one to close.
    fn closes(&mut self, (own, foreign): (Op, Op), court: &mut Court<'_>) {
        let is_right = self.refuses(foreign).is_some()
            && self.refuses(Op::Close).is_none()
            && self.refuses(own) == Some(E::InvalidRequest);
        rule!(court, JustClient, is_right, "takes a wrong call, or does not close");
    }

    pub fn meets_as_producer(mut self, flight: &Flight, model: &Producer, court: &mut Court<'_>) {
        let request = &*flight.request;
        if let Request::Produce(_) = request {
            let error = self.rng.pick(&[E::InvalidRecord, E::DuplicateSequenceNumber]);
            let outcomes = self.is_refused(flight, error);
            // The batch is there, and nobody knows where.
            let is_sent = |it: &Outcome| matches!(it, Outcome::Sent { offset: Offset::NONE, .. });
            let is_told = match error == E::InvalidRecord {
                true => tells(&outcomes, error),
                false => outcomes.iter().any(is_sent),
            };
            rule!(court, JustClient, is_told, "does not tell what {error:?} means for a batch");
        } else if let Request::FindCoordinator(find) = request
            && find.kind == Some(CoordinatorKind::Transaction)
        {
            let error = self.rng.pick(&[E::TransactionalIdAuthorizationFailed, E::NotCoordinator]);
            self.transaction_fails(flight, error, false, court);
        } else if matches!(request, Request::InitProducerId(it) if it.transactional_id.is_some()) {
            let error = self.rng.pick([OF_PRODUCER, OF_TRANSACTION].as_flattened());
            self.transaction_fails(flight, error, false, court);
        } else if let Request::AddPartitionsToTxn(_) = request {
            let error = self.rng.pick([OF_PRODUCER, OF_TRANSACTION].as_flattened());
            self.transaction_fails(flight, error, !OF_PRODUCER.contains(&error), court);
        } else if let Request::EndTxn(end) = request {
            // A call that has timed out may be made again, and no other.
            let again = if end.commit { Op::CommitTransaction } else { Op::AbortTransaction };
            let is_right = self.refuses(again).is_some() == model.is_called();
            rule!(court, JustClient, is_right, "does not take one call at a time to end it");
            let error = self.rng.pick([OF_PRODUCER, OF_TRANSACTION].as_flattened());
            let may_abort = matches!(error, E::TransactionAbortable | E::UnknownProducerId);
            self.transaction_fails(flight, error, end.commit && may_abort, court);
        }
        self.closes((Op::Flush, POLL), court);
    }

    /// An error passes, or spoils the transaction, or is the end of the producer (KIP-360).
    fn transaction_fails(&mut self, to: &Flight, error: E, may_abort: bool, court: &mut Court<'_>) {
        let outcomes = self.is_refused(to, error);
        let told = if error == E::InvalidProducerEpoch { E::ProducerFenced } else { error };
        let is_told = match passes(error) {
            true => !tells(&outcomes, told),
            // One that aborts already has no transaction to commit.
            false => [Some(told), Some(E::InvalidTxnState)]
                .contains(&self.refuses(Op::CommitTransaction)),
        };
        rule!(court, JustClient, is_told, "misjudges what {error:?} does to a transaction");
        let is_over = self.refuses(Op::AbortTransaction) == Some(told);
        let is_fatal = !passes(error) && !may_abort;
        rule!(court, JustClient, is_over == is_fatal, "misjudges whether {error:?} is fatal");
    }

    pub fn meets_as_admin(mut self, flight: &Flight, model: &Admin, court: &mut Court<'_>) {
        if let Request::FindCoordinator(_) = *flight.request {
            let is_told = !self.is_refused(flight, E::GroupAuthorizationFailed).is_empty();
            return rule!(court, JustClient, is_told, "goes on, though it may have no coordinator");
        }
        let close = self.calling(Op::Close);
        let effects = self.step(close);
        let ends =
            |id| effects.iter().any(|it| matches!(it, Effect::Return { call, .. } if *call == id));
        let is_closed = model.calls().all(ends) && self.refuses(Op::Close).is_some();
        rule!(court, JustClient, is_closed, "keeps or takes a call though it is closed");
    }
}
