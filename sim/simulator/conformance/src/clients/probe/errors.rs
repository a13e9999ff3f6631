//! A client reports non-retriable errors to its application, and no others. It rejects calls that
//! are invalid in its state and accepts the rest.

use std::sync::Arc;

use seedlog::error::ErrorCode as E;
use seedlog::ids::Offset;
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::op::{Op, Outcome};
use seedlog::time::Duration;

use super::{ClonedProcess, error_response};
use crate::clients::admin::Admin;
use crate::clients::context::passes;
use crate::clients::links::InFlight;
use crate::clients::producer::Producer;
use crate::context::CheckContext;

const POLL: Op = Op::Poll { max_records: 0, timeout: Duration::ZERO };
/// Errors that mean that the producer itself is stale.
const PRODUCER_ERRORS: [E; 4] =
    [E::ProducerFenced, E::InvalidProducerEpoch, E::InvalidProducerIdMapping, E::InvalidTxnState];
const TRANSACTION_ERRORS: [E; 4] =
    [E::TransactionAbortable, E::UnknownProducerId, E::TopicAuthorizationFailed, E::NotCoordinator];

fn failure(outcome: &Outcome) -> Option<E> {
    if let Outcome::Failed(error) | Outcome::Unknown(error) = outcome { Some(*error) } else { None }
}

fn reports(outcomes: &[Outcome], error: E) -> bool {
    outcomes.iter().any(|outcome| failure(outcome) == Some(error))
}

impl ClonedProcess {
    /// Responds with `error`, and returns the outcomes that the application gets immediately.
    fn is_refused(&mut self, flight: &InFlight, error: E) -> Vec<Outcome> {
        let response =
            error_response(&flight.request, error).expect("the request has an error response");
        let conn = flight.conn;
        let correlation = flight.correlation;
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

    /// Checks that the client rejects a call meant for another kind of client, and any call after
    /// close.
    fn closes(&mut self, supported: Op, foreign: Op, cx: &mut CheckContext<'_>) {
        let is_right = self.refuses(foreign).is_some()
            && self.refuses(Op::Close).is_none()
            && self.refuses(supported) == Some(E::InvalidRequest);
        rule!(cx, JustClient, is_right, "accepted an invalid call or did not close");
    }

    pub fn probe_producer(
        mut self,
        flight: &InFlight,
        model: &Producer,
        cx: &mut CheckContext<'_>,
    ) {
        let request = &*flight.request;
        if let Request::Produce(_) = request {
            let error = self.rng.pick(&[E::InvalidRecord, E::DuplicateSequenceNumber]);
            let outcomes = self.is_refused(flight, error);
            // The batch was written, but its offset is unknown.
            let is_sent = |it: &Outcome| matches!(it, Outcome::Sent { offset: Offset::NONE, .. });
            let is_reported = match error == E::InvalidRecord {
                true => reports(&outcomes, error),
                false => outcomes.iter().any(is_sent),
            };
            rule!(
                cx,
                JustClient,
                is_reported,
                "did not report the right outcome for a batch after {error:?}"
            );
        } else if let Request::FindCoordinator(find) = request
            && find.kind == Some(CoordinatorKind::Transaction)
        {
            let error = self.rng.pick(&[E::TransactionalIdAuthorizationFailed, E::NotCoordinator]);
            self.transaction_fails(flight, error, false, cx);
        } else if matches!(request, Request::InitProducerId(it) if it.transactional_id.is_some()) {
            let error = self.rng.pick([PRODUCER_ERRORS, TRANSACTION_ERRORS].as_flattened());
            self.transaction_fails(flight, error, false, cx);
        } else if let Request::AddPartitionsToTxn(_) = request {
            let error = self.rng.pick([PRODUCER_ERRORS, TRANSACTION_ERRORS].as_flattened());
            self.transaction_fails(flight, error, !PRODUCER_ERRORS.contains(&error), cx);
        } else if let Request::EndTxn(end) = request {
            // The call may be repeated only after it has timed out.
            let again = if end.commit { Op::CommitTransaction } else { Op::AbortTransaction };
            let is_right = self.refuses(again).is_some() == model.has_waiting_call();
            rule!(
                cx,
                JustClient,
                is_right,
                "did not allow exactly one commit or abort call at a time"
            );
            let error = self.rng.pick([PRODUCER_ERRORS, TRANSACTION_ERRORS].as_flattened());
            let may_abort = matches!(error, E::TransactionAbortable | E::UnknownProducerId);
            self.transaction_fails(flight, error, end.commit && may_abort, cx);
        }
        self.closes(Op::Flush, POLL, cx);
    }

    /// Checks that an error is treated as retriable, abortable or fatal, as required (KIP-360).
    fn transaction_fails(
        &mut self,
        to: &InFlight,
        error: E,
        may_abort: bool,
        cx: &mut CheckContext<'_>,
    ) {
        let outcomes = self.is_refused(to, error);
        let reported = if error == E::InvalidProducerEpoch { E::ProducerFenced } else { error };
        let is_reported = match passes(error) {
            true => !reports(&outcomes, reported),
            // A producer that is already aborting has no transaction to commit.
            false => [Some(reported), Some(E::InvalidTxnState)]
                .contains(&self.refuses(Op::CommitTransaction)),
        };
        rule!(cx, JustClient, is_reported, "mishandled the effect of {error:?} on a transaction");
        let is_dead = self.refuses(Op::AbortTransaction) == Some(reported);
        let is_fatal = !passes(error) && !may_abort;
        rule!(cx, JustClient, is_dead == is_fatal, "misclassified {error:?} as fatal or non-fatal");
    }

    pub fn probe_admin(mut self, flight: &InFlight, model: &Admin, cx: &mut CheckContext<'_>) {
        if let Request::FindCoordinator(_) = *flight.request {
            let is_reported = !self.is_refused(flight, E::GroupAuthorizationFailed).is_empty();
            return rule!(
                cx,
                JustClient,
                is_reported,
                "did not fail a call after its coordinator lookup was denied"
            );
        }
        let close = self.calling(Op::Close);
        let effects = self.step(close);
        let ends =
            |id| effects.iter().any(|it| matches!(it, Effect::Return { call, .. } if *call == id));
        let is_closed = model.calls().all(ends) && self.refuses(Op::Close).is_some();
        rule!(cx, JustClient, is_closed, "kept or accepted a call after it was closed");
    }
}
