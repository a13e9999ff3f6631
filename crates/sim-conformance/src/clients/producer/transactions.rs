//! A transactional producer writes only into its open transaction, commits only a whole one, and
//! tells its application what its coordinator has said (KIP-98, KIP-890).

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
use crate::calm::error_of;
use crate::clients::leaders::Leaders;
use crate::clients::turn::{Deed, Partition, Retry, Turn, passes};

#[derive(Clone, Default)]
pub struct Transactions {
    /// As its coordinator has last given it.
    session: Option<Session>,
    is_fenced: bool,
    /// It waits for a coordinator.
    is_asking: bool,
    /// Of the requests that take an id or end a transaction.
    retry: Retry,
    open: Requests,
    calls: Calls,
    /// The calls that wait for a coordinator, each with its timeout.
    waiting: Vec<(CallId, Instant)>,
}

/// What was sent for the present transaction.
#[derive(Clone, Default)]
struct Requests {
    is_begun: bool,
    /// Before KIP-890: what the coordinator knows to be in it.
    added: BTreeSet<Partition>,
    has_group: bool,
    /// Batches that no leader has accepted, by their first sequence numbers.
    unaccepted: BTreeSet<(Partition, i32)>,
    lacks_offsets: bool,
    /// Whether the EndTxn that is under way commits.
    ending: Option<bool>,
}

/// What the application has called since it began the transaction, and what came of it.
#[derive(Clone, Default)]
struct Calls {
    /// Whether its last call to end it was to commit.
    ending: Option<bool>,
    /// It was told of a failure, or has reason to be.
    is_doomed: bool,
    lacks_records: bool,
    /// Something is written that only the coordinator can end.
    is_written: bool,
    /// Whether the coordinator has said that it is committed.
    ended: Option<bool>,
    /// An EndTxn may have had its effect without an answer.
    is_in_doubt: bool,
}

/// The session that a request to a coordinator names; none if it is no such request.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about transactions")]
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
    pub fn take(&mut self, deed: Deed<'_>, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        match deed {
            Deed::Called(id, op) => self.called(id, op, turn),
            Deed::Sent(flight) => {
                if let Request::Produce(it) = &*flight.request
                    && it.transactional_id.is_some()
                {
                    self.writes(it, leaders, turn);
                }
                self.asks(&flight.request, turn);
            }
            Deed::Answered(flight, Response::Produce(response)) => {
                let Request::Produce(request) = &*flight.request else { return };
                let answers = batches(request, leaders).zip(&response.partitions);
                for ((session, batch), _) in answers.filter(|(_, answer)| answer.error.is_ok()) {
                    if Some(session) == self.session {
                        self.open.unaccepted.remove(&batch);
                    }
                }
            }
            Deed::Answered(flight, response) => self.ended(&flight.request, Some(response), turn),
            Deed::Unanswered(flight) => self.ended(&flight.request, None, turn),
            Deed::Returned(call, outcome) => self.returned(call, outcome, turn),
            Deed::Woken | Deed::Disconnected => {}
        }
    }

    fn writes(&mut self, request: &ProduceRequest, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        let may = !self.is_fenced && self.open.ending.is_none();
        must!(turn, may, "writes to a transaction that has come to its end");
        (self.open.is_begun, self.calls.is_written) = (true, true);
        for (session, batch) in batches(request, leaders) {
            must!(turn, Some(session) == self.session, "writes with another epoch than it has");
            let may =
                request.version == TransactionVersion::V2 || self.open.added.contains(&batch.0);
            must!(turn, may, "writes to a partition that it has not added to its transaction");
            self.open.unaccepted.insert(batch);
        }
    }

    fn asks(&mut self, request: &Request, turn: &mut Turn<'_, '_>) {
        let Some(session) = session_of(request) else { return };
        let (name, own) = (request.api().name(), self.session);
        let own = own.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        must!(turn, session == own, "sends {name} with another epoch than it has");
        must!(turn, !self.is_fenced, "sends {name}, though it is fenced");
        must!(turn, !self.is_asking, "sends {name} while it waits for a coordinator");
        self.is_asking = true;
        self.retry.tries(name, turn);
        if let Request::EndTxn(end) = request {
            return self.ends(end, turn);
        }
        if let Request::TxnOffsetCommit(commit) = request {
            let may = commit.version == TransactionVersion::V2 || self.open.has_group;
            must!(turn, may, "commits offsets of a group that it has not added");
            (self.open.lacks_offsets, self.calls.is_written) = (true, true);
        }
        if request.api() != Api::InitProducerId {
            must!(turn, self.open.ending.is_none(), "sends {name} after EndTxn");
            self.open.is_begun = true;
        }
    }

    fn ends(&mut self, end: &EndTxnRequest, turn: &mut Turn<'_, '_>) {
        let open = &mut self.open;
        must!(turn, open.is_begun, "ends a transaction that nobody can know of");
        let is_whole =
            open.unaccepted.is_empty() && !open.lacks_offsets && !self.calls.lacks_records;
        must!(
            turn,
            is_whole || !end.commit,
            "commits a transaction of which a part may be missing"
        );
        let is_same = open.ending.replace(end.commit).is_none_or(|first| first == end.commit);
        let is_wanted = !turn.shows_calls() || self.calls.ending.unwrap_or(false) == end.commit;
        must!(turn, is_same && is_wanted, "ends a transaction otherwise than was decided");
    }

    /// A request has this answer, or none.
    fn ended(&mut self, request: &Request, response: Option<&Response>, turn: &Turn<'_, '_>) {
        if session_of(request).is_none() {
            return;
        }
        self.is_asking = false;
        let error =
            response.map_or(ErrorCode::NetworkException, |it| error_of(it).unwrap_or_default());
        if let Some(response) = response.filter(|_| error.is_ok()) {
            self.retry = Retry::default();
            return self.accepted(request, response);
        }
        self.is_fenced |=
            matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch);
        if !passes(error) {
            (self.calls.is_doomed, self.open.ending, self.retry) = (true, None, Retry::default());
        } else if matches!(request.api(), Api::EndTxn | Api::InitProducerId) {
            self.retry.failed(turn);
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
                (self.open, self.calls.ended) = (Requests::default(), Some(end.commit));
            }
            (_other, _) => {}
        }
    }

    fn called(&mut self, id: CallId, op: &Op, turn: &Turn<'_, '_>) {
        let ends = matches!(op, Op::CommitTransaction | Op::AbortTransaction);
        if ends && self.waiting.is_empty() {
            self.calls.ending = Some(*op == Op::CommitTransaction);
        }
        self.calls.is_doomed |= *op == Op::AbortTransaction;
        if ends || *op == Op::InitTransactions {
            self.waiting.push((id, turn.now + turn.settings.producer.max_block));
        }
    }

    fn returned(&mut self, call: &Call, outcome: &Outcome, turn: &mut Turn<'_, '_>) {
        let until = self.waiting.extract_if(.., |(id, _)| *id == call.id).next();
        let (calls, is_at_once) = (&mut self.calls, turn.brings(call.id));
        match (&*call.op, outcome) {
            (Op::BeginTransaction, Outcome::Done) => *calls = Calls::default(),
            (Op::InitTransactions, Outcome::Done) => {
                must!(turn, self.session.is_some(), "begins without a producer id");
            }
            (Op::CommitTransaction | Op::AbortTransaction, Outcome::Done) => {
                let commits = *call.op == Op::CommitTransaction;
                let is_so = calls.ended.map_or(!calls.is_written, |ended| ended == commits);
                let is_whole = !(commits && calls.lacks_records);
                must!(turn, is_so && is_whole, "tells of the end of a transaction what is not so");
            }
            (Op::CommitTransaction, Outcome::Failed(_)) if is_at_once => calls.ending = None,
            (Op::CommitTransaction, Outcome::Failed(_)) => {
                let may = !calls.is_in_doubt && calls.ended != Some(true);
                must!(turn, may, "says that a commit has failed, which may have succeeded");
                calls.ending = None;
            }
            (Op::Send(_), Outcome::Failed(error) | Outcome::Unknown(error)) => {
                // A send outside of a transaction is no part of one.
                calls.lacks_records |= !is_at_once || *error == ErrorCode::MessageTooLarge;
            }
            (_, Outcome::Unknown(ErrorCode::RequestTimedOut)) => {
                let is_up = until.is_none_or(|(_, until)| until <= turn.now);
                must!(turn, is_up, "gives a call about a transaction up before its time");
            }
            (_other, _) => {}
        }
        let has_failed = matches!(outcome, Outcome::Failed(_) | Outcome::Unknown(_));
        calls.is_doomed |= has_failed && self.session.is_some();
    }

    pub fn settled(&self, turn: &mut Turn<'_, '_>) {
        if let Some((_, until)) = self.waiting.first() {
            turn.owes(*until, "give a call about a transaction up");
        }
    }

    /// Whether the producer has reason to drop the records that it has not sent.
    pub fn is_doomed(&self) -> bool {
        self.calls.is_doomed
    }

    /// Whether the application waits for a coordinator.
    pub fn is_called(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn was_called_to_end(&self) -> bool {
        self.calls.ending.is_some()
    }

    pub fn is_called_to_end(&self) -> bool {
        self.is_called() && self.was_called_to_end()
    }
}

/// Each batch with its session, its partition and its first sequence number.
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
