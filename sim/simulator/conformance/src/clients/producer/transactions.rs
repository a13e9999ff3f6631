//! A transactional producer writes only to its open transaction, commits only a complete one, and
//! reports the coordinator's result to its application (KIP-98, KIP-890).

use std::collections::BTreeSet;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, ProducerEpoch, ProducerId};
use seedlog::message::produce::ProduceRequest;
use seedlog::message::transaction::{EndTxnRequest, TransactionVersion};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::batches::{Session, header_of};
use crate::calls::Call;
use crate::clients::context::{ClientContext, ClientEvent, Partition, Retry, passes};
use crate::clients::leaders::Leaders;
use crate::stabilization::error_of;

#[derive(Clone, Default)]
pub struct Transactions {
    /// The latest producer id and epoch from the coordinator.
    session: Option<Session>,
    is_fenced: bool,
    /// Whether a request to a coordinator is in flight.
    is_in_flight: bool,
    /// The backoff of InitProducerId and EndTxn.
    retry: Retry,
    open: Requests,
    calls: Calls,
    /// The calls that wait for a coordinator, each with its timeout.
    waiting: Vec<(CallId, Instant)>,
}

/// The requests sent for the current transaction.
#[derive(Clone, Default)]
struct Requests {
    is_begun: bool,
    /// The partitions that the coordinator has added. Used only before KIP-890.
    added: BTreeSet<Partition>,
    has_group: bool,
    /// The batches that no leader has accepted, by partition and base sequence.
    unaccepted: BTreeSet<(Partition, i32)>,
    lacks_offsets: bool,
    /// Whether the EndTxn in progress is a commit.
    ending: Option<bool>,
}

/// The application's calls since the transaction began, and their results.
#[derive(Clone, Default)]
struct Calls {
    /// Whether the last call to end the transaction was a commit.
    ending: Option<bool>,
    /// Whether a failure was reported to the application, or would be justified.
    must_abort: bool,
    lacks_records: bool,
    /// Whether the transaction has writes, so that only the coordinator can end it.
    is_written: bool,
    /// Whether the coordinator confirmed a commit (`true`) or an abort (`false`).
    ended: Option<bool>,
    /// Whether an EndTxn may have taken effect without a response.
    is_in_doubt: bool,
}

/// Returns the session in a transactional request to a coordinator, or `None` for other requests.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are not transactional")]
fn session_of(request: &Request) -> Option<Session> {
    match request {
        Request::InitProducerId(it) if it.transactional_id.is_some() => {
            Some((it.producer_id, it.producer_epoch))
        }
        Request::AddPartitionsToTxn(it) => {
            it.transactions.first().map(|it| (it.producer_id, it.producer_epoch))
        }
        Request::AddOffsetsToTxn(it) => Some((it.producer_id, it.producer_epoch)),
        Request::TxnOffsetCommit(it) => Some((it.producer_id, it.producer_epoch)),
        Request::EndTxn(it) => Some((it.producer_id, it.producer_epoch)),
        _ => None,
    }
}

impl Transactions {
    pub fn take(
        &mut self,
        event: ClientEvent<'_>,
        leaders: &Leaders,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        match event {
            ClientEvent::Called(id, op) => self.called(id, op, ctx),
            ClientEvent::Sent(flight) => {
                if let Request::Produce(it) = &*flight.request
                    && it.transactional_id.is_some()
                {
                    self.writes(it, leaders, ctx);
                }
                self.on_request(&flight.request, ctx);
            }
            ClientEvent::Response(flight, Response::Produce(response)) => {
                let Request::Produce(request) = &*flight.request else { return };
                let results = batches(request, leaders).zip(&response.partitions);
                for ((session, batch), _) in results.filter(|(_, result)| result.error.is_ok()) {
                    if Some(session) == self.session {
                        self.open.unaccepted.remove(&batch);
                    }
                }
            }
            ClientEvent::Response(flight, response) => {
                self.ended(&flight.request, Some(response), ctx)
            }
            ClientEvent::NoResponse(flight) => self.ended(&flight.request, None, ctx),
            ClientEvent::Returned(call, outcome) => self.returned(call, outcome, ctx),
            ClientEvent::Woken | ClientEvent::Disconnected => {}
        }
    }

    fn writes(
        &mut self,
        request: &ProduceRequest,
        leaders: &Leaders,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        let is_allowed = !self.is_fenced && self.open.ending.is_none();
        must!(ctx, is_allowed, "wrote to a transaction after it was fenced or sent EndTxn");
        self.open.is_begun = true;
        self.calls.is_written = true;
        for (session, batch) in batches(request, leaders) {
            must!(
                ctx,
                Some(session) == self.session,
                "wrote with a producer epoch other than its current one"
            );
            let is_allowed =
                request.version == TransactionVersion::V2 || self.open.added.contains(&batch.0);
            must!(ctx, is_allowed, "wrote to a partition that it had not added to its transaction");
            self.open.unaccepted.insert(batch);
        }
    }

    fn on_request(&mut self, request: &Request, ctx: &mut ClientContext<'_, '_>) {
        let Some(session) = session_of(request) else { return };
        let name = request.api().name();
        let current = self.session;
        let current = current.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        must!(
            ctx,
            session == current,
            "sent {name} with a producer epoch other than its current one"
        );
        must!(ctx, !self.is_fenced, "sent {name} after it was fenced");
        must!(
            ctx,
            !self.is_in_flight,
            "sent {name} while another coordinator request was in flight"
        );
        self.is_in_flight = true;
        self.retry.tries(name, ctx);
        if let Request::EndTxn(end) = request {
            return self.ends(end, ctx);
        }
        if let Request::TxnOffsetCommit(commit) = request {
            let is_allowed = commit.version == TransactionVersion::V2 || self.open.has_group;
            must!(
                ctx,
                is_allowed,
                "committed offsets for a group that it had not added to its transaction"
            );
            self.open.lacks_offsets = true;
            self.calls.is_written = true;
        }
        if request.api() != Api::InitProducerId {
            must!(ctx, self.open.ending.is_none(), "sent {name} after EndTxn");
            self.open.is_begun = true;
        }
    }

    fn ends(&mut self, end: &EndTxnRequest, ctx: &mut ClientContext<'_, '_>) {
        let open = &mut self.open;
        must!(ctx, open.is_begun, "sent EndTxn for a transaction without any earlier request");
        let is_whole =
            open.unaccepted.is_empty() && !open.lacks_offsets && !self.calls.lacks_records;
        must!(ctx, is_whole || !end.commit, "committed a transaction that may be incomplete");
        let is_same = open.ending.replace(end.commit).is_none_or(|first| first == end.commit);
        let is_requested = !ctx.shows_calls() || self.calls.ending.unwrap_or(false) == end.commit;
        must!(
            ctx,
            is_same && is_requested,
            "sent an EndTxn that contradicts the earlier commit or abort decision"
        );
    }

    /// Processes the end of a request, with or without a response.
    fn ended(
        &mut self,
        request: &Request,
        response: Option<&Response>,
        ctx: &ClientContext<'_, '_>,
    ) {
        if session_of(request).is_none() {
            return;
        }
        self.is_in_flight = false;
        let error =
            response.map_or(ErrorCode::NetworkException, |it| error_of(it).unwrap_or_default());
        if let Some(response) = response
            && error.is_ok()
        {
            self.retry = Retry::default();
            return self.accepted(request, response);
        }
        self.is_fenced |=
            matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch);
        if !passes(error) {
            self.calls.must_abort = true;
            self.open.ending = None;
            self.retry = Retry::default();
        } else if matches!(request.api(), Api::EndTxn | Api::InitProducerId) {
            self.retry.failed(ctx);
            self.calls.is_in_doubt |= error != ErrorCode::ConcurrentTransactions;
        }
    }

    fn accepted(&mut self, request: &Request, response: &Response) {
        match (request, response) {
            (_, Response::InitProducerId(it)) => {
                self.session = Some((it.producer_id, it.producer_epoch));
            }
            (Request::AddPartitionsToTxn(it), _) => {
                let all = it.transactions.iter().flat_map(|it| &it.partitions);
                self.open.added.extend(all.cloned());
                self.calls.is_written = true;
            }
            (Request::AddOffsetsToTxn(_), _) => self.open.has_group = true,
            (Request::TxnOffsetCommit(_), _) => self.open.lacks_offsets = false,
            (Request::EndTxn(end), Response::EndTxn(it)) => {
                if end.version == TransactionVersion::V2 {
                    self.session = Some((it.producer_id, it.producer_epoch));
                }
                self.open = Requests::default();
                self.calls.ended = Some(end.commit);
            }
            (_other, _) => {}
        }
    }

    fn called(&mut self, id: CallId, op: &Op, ctx: &ClientContext<'_, '_>) {
        let ends = matches!(op, Op::CommitTransaction | Op::AbortTransaction);
        if ends && self.waiting.is_empty() {
            self.calls.ending = Some(*op == Op::CommitTransaction);
        }
        self.calls.must_abort |= *op == Op::AbortTransaction;
        if ends || *op == Op::InitTransactions {
            self.waiting.push((id, ctx.now + ctx.settings.producer.max_block));
        }
    }

    fn returned(&mut self, call: &Call, outcome: &Outcome, ctx: &mut ClientContext<'_, '_>) {
        let until = self.waiting.extract_if(.., |(id, _)| *id == call.id).next();
        let calls = &mut self.calls;
        let is_immediate = ctx.is_input(call.id);
        match (&*call.op, outcome) {
            (Op::BeginTransaction, Outcome::Done) => *calls = Calls::default(),
            (Op::InitTransactions, Outcome::Done) => {
                must!(
                    ctx,
                    self.session.is_some(),
                    "completed transaction initialization without a producer id"
                );
            }
            (Op::CommitTransaction | Op::AbortTransaction, Outcome::Done) => {
                let commits = *call.op == Op::CommitTransaction;
                let is_consistent = calls.ended.map_or(!calls.is_written, |ended| ended == commits);
                let is_whole = !(commits && calls.lacks_records);
                must!(
                    ctx,
                    is_consistent && is_whole,
                    "reported a commit or abort that does not match the transaction's outcome"
                );
            }
            (Op::CommitTransaction, Outcome::Failed(_)) if is_immediate => calls.ending = None,
            (Op::CommitTransaction, Outcome::Failed(_)) => {
                let is_allowed = !calls.is_in_doubt && calls.ended != Some(true);
                must!(ctx, is_allowed, "reported a commit as failed, but it may have succeeded");
                calls.ending = None;
            }
            (Op::Send(_), Outcome::Failed(error) | Outcome::Unknown(error)) => {
                // A send outside a transaction does not belong to one.
                calls.lacks_records |= !is_immediate || *error == ErrorCode::MessageTooLarge;
            }
            (_, Outcome::Unknown(ErrorCode::RequestTimedOut)) => {
                let is_up = until.is_none_or(|(_, until)| until <= ctx.now);
                must!(ctx, is_up, "timed out a transaction call before its deadline");
            }
            (_other, _) => {}
        }
        let has_failed = matches!(outcome, Outcome::Failed(_) | Outcome::Unknown(_));
        calls.must_abort |= has_failed && self.session.is_some();
    }

    pub fn settled(&self, ctx: &mut ClientContext<'_, '_>) {
        if let Some((_, until)) = self.waiting.first() {
            ctx.must_wake_by(*until, "time out a transaction call");
        }
    }

    /// Returns whether the producer may drop its unsent records.
    pub fn must_abort(&self) -> bool {
        self.calls.must_abort
    }

    /// Returns whether an application call is waiting for a coordinator.
    pub fn has_waiting_call(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn was_called_to_end(&self) -> bool {
        self.calls.ending.is_some()
    }

    pub fn is_end_requested(&self) -> bool {
        self.has_waiting_call() && self.was_called_to_end()
    }
}

/// Returns the session, partition and base sequence of each batch.
fn batches<'a>(
    request: &'a ProduceRequest,
    leaders: &'a Leaders,
) -> impl Iterator<Item = (Session, (Partition, i32))> + 'a {
    request.partitions.iter().map_while(|it| {
        let header = header_of(it.records.chunks())?;
        let partition = leaders.partition(&it.topic, it.partition)?;
        Some(((header.producer_id, header.producer_epoch), (partition, header.base_sequence)))
    })
}
