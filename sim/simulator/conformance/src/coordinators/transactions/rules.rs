//! The reference model of one transactional id (KIP-98, KIP-360, KIP-890).

use std::sync::Arc;

use seedlog::coordinator::shard_of;
use seedlog::coordinator::transaction::Entry;
use seedlog::error::ErrorCode;
use seedlog::event::TransactionState as State;
use seedlog::ids::{ProducerEpoch, ProducerId, TopicName, TopicRef};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::produce::{InitProducerIdRequest, InitProducerIdResponse};
use seedlog::message::transaction::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnResponse, AddedTransaction, EndTxnRequest,
    EndTxnResponse, TransactionVersion,
};
use seedlog::message::{Request, Response};
use seedlog::time::Timestamp;

use super::super::model::{existing, require};
use super::super::{ShardStep, refused};

type Session = (ProducerId, ProducerEpoch);
type Partition = (TopicName, i32);
/// The session to return to the client, and the entry to write first.
type Outcome = Result<(Session, Option<Entry>), ErrorCode>;

pub(super) struct Rules<'a> {
    pub ctx: ShardStep<'a>,
    /// The committed entry.
    pub entry: Option<&'a Entry>,
    /// Whether the id has an uncommitted record.
    pub is_busy: bool,
    /// The new producer id that the coordinator took. `None` if it has run out of ids.
    pub new_id: Option<ProducerId>,
}

fn session(entry: &Entry) -> Session {
    (entry.producer_id, entry.producer_epoch)
}

fn claim(entry: &Entry, session: Session) -> Result<(), ErrorCode> {
    let (id, epoch) = session;
    require(id == entry.producer_id, ErrorCode::InvalidProducerIdMapping)?;
    require(epoch == entry.producer_epoch, ErrorCode::ProducerFenced)
}

/// Returns the session that follows a decided transaction.
fn next_session(entry: &Entry) -> Session {
    match entry.next_producer_id {
        ProducerId::NONE => session(entry),
        next => (next, ProducerEpoch(0)),
    }
}

impl<'a> Rules<'a> {
    /// Returns the expected response and the record to write, or `None` for a read-only request.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests change nothing")]
    pub fn serve(&self, id: &Arc<str>, request: &Request) -> Option<(Response, Option<Entry>)> {
        let error = ErrorCode::None;
        let verdict = match request {
            Request::DescribeTransactions(_) => return None,
            _ if id.is_empty() => Err(ErrorCode::InvalidRequest),
            Request::InitProducerId(request) => self.init(request),
            Request::AddOffsetsToTxn(request) => self.add_offsets(request),
            Request::EndTxn(request) => self.end(request),
            Request::AddPartitionsToTxn(request) => {
                let txn = request.transactions.iter().find(|it| it.transactional_id == *id)?;
                return Some(self.add_partitions(txn));
            }
            _ => return None,
        };
        let ((producer_id, producer_epoch), entry) = match self.written(verdict) {
            Ok(taken) => taken,
            Err(error) => return Some((refused(request, error), self.fenced_by(request))),
        };
        let response = match request {
            Request::InitProducerId(_) => Response::InitProducerId(InitProducerIdResponse {
                error,
                producer_id,
                producer_epoch,
            }),
            Request::EndTxn(_) => {
                Response::EndTxn(EndTxnResponse { error, producer_id, producer_epoch })
            }
            _ => refused(request, error),
        };
        Some((response, entry))
    }

    fn written(&self, verdict: Outcome) -> Outcome {
        let (reply, entry) = verdict?;
        require(entry.is_none() || self.ctx.can_write(), ErrorCode::CoordinatorNotAvailable)?;
        Ok((reply, entry))
    }

    /// Returns whether `epoch` is the last usable one. The maximum epoch is reserved for ending a
    /// transaction.
    pub fn is_last(&self, epoch: ProducerEpoch) -> bool {
        epoch.0.saturating_add(1) >= self.ctx.step.scenario.broker.producer_epoch_max
    }

    fn wall(&self) -> Timestamp {
        self.ctx.step.now.wall
    }

    pub fn is_overdue(&self, entry: &Entry) -> bool {
        entry.state == State::Ongoing && self.wall().saturating_sub(entry.timeout) > entry.start
    }

    pub fn is_unused(&self, entry: &Entry) -> bool {
        let expiration = self.ctx.step.scenario.broker.transactional_id_expiration;
        let is_idle = entry.state != State::Ongoing && entry.state.decision().is_none();
        is_idle && self.wall().saturating_sub(expiration) >= entry.last_update
    }

    /// Returns the next entry with only the changes that every record makes.
    fn next(&self, entry: &Entry, state: State) -> Entry {
        let previous_producer_id = entry.producer_id;
        let last_update = self.wall();
        Entry { state, previous_producer_id, last_update, ..entry.clone() }
    }

    fn new_id(&self) -> Result<ProducerId, ErrorCode> {
        self.new_id.ok_or(ErrorCode::CoordinatorLoadInProgress)
    }

    /// Returns the entry, or an error if it is missing or about to change.
    fn settled(&self) -> Result<&'a Entry, ErrorCode> {
        require(!self.is_busy, ErrorCode::ConcurrentTransactions)?;
        let entry = self.entry.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        require(entry.state.decision().is_none(), ErrorCode::ConcurrentTransactions)?;
        Ok(entry)
    }

    /// Returns the entry that an InitProducerId may act on, or `None` for a new transactional id.
    fn initialized(&self, request: &InitProducerIdRequest) -> Result<Option<&'a Entry>, ErrorCode> {
        let timeout = request.transaction_timeout;
        let config = &self.ctx.step.scenario.broker;
        let fits = !timeout.is_zero() && timeout <= config.transaction_max_timeout;
        require(fits, ErrorCode::InvalidTransactionTimeout)?;
        if self.entry.is_none() && !self.is_busy {
            return Ok(None);
        }
        let entry = self.settled()?;
        let is_known = [ProducerId::NONE, entry.producer_id].contains(&request.producer_id)
            || (request.producer_id == entry.previous_producer_id
                && self.is_last(request.producer_epoch));
        require(is_known, ErrorCode::ProducerFenced).map(|()| Some(entry))
    }

    /// Returns the abort record that an InitProducerId causes. The new producer must wait until the
    /// previous producer's transaction is aborted.
    fn fenced_by(&self, request: &Request) -> Option<Entry> {
        let Request::InitProducerId(request) = request else { return None };
        let entry = self.initialized(request).ok()??;
        self.aborted(entry).filter(|_| entry.state == State::Ongoing && self.ctx.can_write())
    }

    fn init(&self, request: &InitProducerIdRequest) -> Outcome {
        let known = self.initialized(request)?;
        let begun = |(producer_id, producer_epoch), last_producer_epoch| {
            let entry = Entry {
                producer_id,
                previous_producer_id: known.map_or(producer_id, |it| it.producer_id),
                next_producer_id: ProducerId::NONE,
                producer_epoch,
                last_producer_epoch,
                timeout: request.transaction_timeout,
                state: State::Empty,
                partitions: Arc::default(),
                start: Timestamp::NONE,
                last_update: self.wall(),
                version: known.map_or(TransactionVersion::V2, |it| it.version),
            };
            Ok((session(&entry), Some(entry)))
        };
        let Some(entry) = known else {
            return begun((self.new_id()?, ProducerEpoch(0)), ProducerEpoch::NONE);
        };
        require(entry.state != State::Ongoing, ErrorCode::ConcurrentTransactions)?;
        let (id, epoch) = session(entry);
        let given = (request.producer_id != ProducerId::NONE).then_some(request.producer_epoch);
        let last = given.unwrap_or(ProducerEpoch::NONE);
        match given {
            // KIP-360: the producer missed the response.
            Some(given) if given != epoch => {
                require(given == entry.last_producer_epoch, ErrorCode::ProducerFenced)?;
                if entry.state == State::Empty {
                    Ok(((id, epoch), None))
                } else {
                    begun((id, epoch), last)
                }
            }
            _ if self.is_last(epoch) => begun((self.new_id()?, ProducerEpoch(0)), last),
            _ => begun((id, ProducerEpoch(epoch.0 + 1)), last),
        }
    }

    fn add(&self, given: Session, partitions: &[Partition]) -> Outcome {
        let entry = self.settled()?;
        claim(entry, given)?;
        let mut next = self.next(entry, State::Ongoing);
        Arc::make_mut(&mut next.partitions).extend(partitions.iter().cloned());
        if entry.state != State::Ongoing {
            next.start = self.wall();
        }
        let is_changed = entry.state != State::Ongoing || next.partitions != entry.partitions;
        Ok((given, is_changed.then_some(next)))
    }

    fn add_offsets(&self, request: &AddOffsetsToTxnRequest) -> Outcome {
        let kind = CoordinatorKind::Group;
        let shard = shard_of(self.ctx.broker.image(), kind, &request.group);
        let partition = shard.ok_or(ErrorCode::CoordinatorNotAvailable)?.partition;
        self.add((request.producer_id, request.producer_epoch), &[(kind.topic().into(), partition)])
    }

    /// Adds either all partitions or none.
    fn add_partitions(&self, request: &AddedTransaction) -> (Response, Option<Entry>) {
        let given = (request.producer_id, request.producer_epoch);
        let fault = |(topic, index): &Partition| {
            let is_open = !request.by_client || !CoordinatorKind::owns(topic);
            let found = existing(self.ctx.broker.image(), &TopicRef::Name(topic.clone()), *index);
            require(is_open, ErrorCode::TopicAuthorizationFailed).and(found).err()
        };
        let is_faulty = request.partitions.iter().any(|it| fault(it).is_some());
        let added = self.written(self.add(given, &request.partitions));
        let outcome = |it: &Partition| match (is_faulty, request.verify_only) {
            (true, _) => fault(it).or(Some(ErrorCode::OperationNotAttempted)),
            (false, true) => self.verify(given, it).err(),
            (false, false) => added.as_ref().err().copied(),
        };
        let each = request
            .partitions
            .iter()
            .map(|it| (it.0.clone(), it.1, outcome(it).unwrap_or_default()));
        let transactions = vec![(request.transactional_id.clone(), each.collect())];
        let response = AddPartitionsToTxnResponse { error: ErrorCode::None, transactions };
        let entry = added.ok().filter(|_| !is_faulty && !request.verify_only).and_then(|it| it.1);
        (Response::AddPartitionsToTxn(response), entry)
    }

    fn verify(&self, given: Session, partition: &Partition) -> Result<(), ErrorCode> {
        let entry = self.entry.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        claim(entry, given)?;
        require(entry.state.decision().is_none(), ErrorCode::ConcurrentTransactions)?;
        require(entry.partitions.contains(partition), ErrorCode::TransactionAbortable)
    }

    fn end(&self, request: &EndTxnRequest) -> Outcome {
        let id = request.producer_id;
        let epoch = request.producer_epoch;
        let bumps = request.version == TransactionVersion::V2;
        let entry = self.entry.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        if !bumps {
            claim(entry, (id, epoch))?;
        }
        self.settled()?;
        let is_complete = [State::CompleteCommit, State::CompleteAbort].contains(&entry.state);
        let is_last_txn = !bumps
            || (id == entry.producer_id && epoch.0.checked_add(1) == Some(entry.producer_epoch.0))
            || (id == entry.previous_producer_id
                && entry.producer_epoch.0 == 0
                && self.is_last(epoch));
        if is_complete && is_last_txn {
            let is_match = request.commit == (entry.state == State::CompleteCommit);
            return require(is_match, ErrorCode::InvalidTxnState).map(|()| (session(entry), None));
        }
        claim(entry, (id, epoch))?;
        // KIP-890: a client that aborts cannot know whether a send has started the transaction.
        let is_open = entry.state == State::Ongoing;
        require(is_open || (bumps && !request.commit), ErrorCode::InvalidTxnState)?;
        let mut next = self.decided(entry, request.commit, bumps)?;
        if !is_open {
            next.start = self.wall();
        }
        Ok((next_session(&next), Some(next)))
    }

    fn decided(&self, entry: &Entry, commits: bool, bumps: bool) -> Result<Entry, ErrorCode> {
        let state = if commits { State::PrepareCommit } else { State::PrepareAbort };
        let mut next = Entry { version: TransactionVersion::V1, ..self.next(entry, state) };
        if bumps {
            next.version = TransactionVersion::V2;
            next.last_producer_epoch = entry.producer_epoch;
            next.producer_epoch.0 += 1;
            if self.is_last(entry.producer_epoch) {
                next.next_producer_id = self.new_id()?;
            }
        }
        Ok(next)
    }

    /// Returns the entry for an abort by the coordinator, with an epoch that fences the producer.
    /// Returns `None` if that needs a producer id that the coordinator has not taken.
    pub fn aborted(&self, entry: &Entry) -> Option<Entry> {
        let has_id = self.new_id.is_some_and(|id| id != ProducerId::NONE);
        self.decided(entry, false, true)
            .ok()
            .filter(|_| has_id || !self.is_last(entry.producer_epoch))
    }

    pub fn completed(&self, entry: &Entry) -> Entry {
        let commits = entry.state == State::PrepareCommit;
        let (producer_id, producer_epoch) = next_session(entry);
        Entry {
            producer_id,
            producer_epoch,
            next_producer_id: ProducerId::NONE,
            partitions: Arc::default(),
            ..self.next(entry, if commits { State::CompleteCommit } else { State::CompleteAbort })
        }
    }
}
