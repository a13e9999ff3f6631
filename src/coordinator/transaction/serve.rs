//! Request handlers of the transaction coordinator.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::coordinator::transaction::TransactionCoordinator;
use crate::coordinator::transaction::decide::{
    self, EndDecision, EndRequest, InitDecision, Prepared, Session,
};
use crate::coordinator::transaction::entry::Entry;
use crate::coordinator::transaction::pending::Waiting;
use crate::coordinator::{
    ClientRequest, Context, Journal, Requester, pattern, refuse, respond, shard_of,
};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::TransactionState;
use crate::ids::{PartitionId, ProducerEpoch, ProducerId, TopicName};
use crate::machine::Effects;
use crate::message::coordinator::CoordinatorKind;
use crate::message::produce::{InitProducerIdRequest, InitProducerIdResponse};
use crate::message::transaction::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnResponse, AddedTransaction,
    DescribeTransactionsRequest, DescribeTransactionsResponse, DescribedTransaction, EndTxnRequest,
    EndTxnResponse, ListTransactionsRequest, ListTransactionsResponse,
};
use crate::message::{Request, Response};
use crate::time::{Duration, Timestamp};

impl TransactionCoordinator {
    pub(super) fn serve(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        to: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        let call = ClientRequest { to, request };
        if let Request::InitProducerId(init) = &**request {
            self.init_producer_id(ctx, journal, &call, init, out);
        } else if let Request::AddPartitionsToTxn(add) = &**request {
            let [add] = &*add.transactions else {
                panic!("the broker splits requests by transactional id");
            };
            self.add_partitions(ctx, journal, &call, add, out);
        } else if let Request::AddOffsetsToTxn(add) = &**request {
            self.add_offsets(ctx, journal, &call, add, out);
        } else if let Request::EndTxn(end) = &**request {
            self.end(ctx, journal, &call, end, out);
        } else if let Request::DescribeTransactions(query) = &**request {
            respond(to, Response::DescribeTransactions(self.describe(query)), out);
        } else if let Request::ListTransactions(query) = &**request {
            respond(to, Response::ListTransactions(self.list(ctx, query)), out);
        } else {
            refuse(to, request, ErrorCode::InvalidRequest, out);
        }
    }

    fn init_producer_id(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        init: &InitProducerIdRequest,
        out: &mut Effects,
    ) {
        let id =
            init.transactional_id.as_ref().expect("the request was routed by its transactional id");
        let result = self.decide_init(ctx, journal, id, init, out);
        let entry = match result {
            Ok(entry) => entry,
            Err(error) => return respond(call.to, init_response(Err(error)), out),
        };
        let session = (entry.producer_id, entry.producer_epoch);
        let known = self.entries.get(id);
        // KIP-360: the producer retried its request, and the entry is already written.
        if known.is_some_and(|known| known.producer_epoch == entry.producer_epoch)
            && known.is_some_and(|known| known.producer_id == entry.producer_id)
            && known.is_some_and(|known| known.state == TransactionState::Empty)
        {
            return respond(call.to, init_response(Ok(session)), out);
        }
        let response = init_response(Ok(session));
        let waiting = self.waiting(ctx, call, response);
        if let Err(error) = self.transit(ctx, journal, id, Some(entry), Some(waiting), out) {
            respond(call.to, init_response(Err(error)), out);
        }
    }

    /// Decides InitProducerId and returns the entry with the new session.
    fn decide_init(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        id: &Arc<str>,
        init: &InitProducerIdRequest,
        out: &mut Effects,
    ) -> Result<Entry, ErrorCode> {
        let timeout = init.transaction_timeout;
        if timeout == Duration::ZERO || timeout > ctx.config.transaction_max_timeout {
            return Err(ErrorCode::InvalidTransactionTimeout);
        }
        let rules = Self::rules(ctx);
        let Some(entry) = self.entries.get(id).map(Arc::clone) else {
            if self.pending.contains_key(id) {
                return Err(ErrorCode::ConcurrentTransactions);
            }
            let new = journal.producer_id().ok_or(ErrorCode::CoordinatorLoadInProgress)?;
            let entry = Entry::new(new, timeout, rules.now);
            return Ok(Entry { producer_epoch: ProducerEpoch(0), ..entry });
        };
        if self.pending.contains_key(id) {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let given = (init.producer_id != ProducerId::NONE)
            .then_some((init.producer_id, init.producer_epoch));
        match decide::init(&entry, given, timeout, rules)? {
            InitDecision::Write(entry) => Ok(entry),
            InitDecision::Rotate => {
                let new = journal.producer_id().ok_or(ErrorCode::CoordinatorLoadInProgress)?;
                Ok(decide::rotate(&entry, new, given.is_some(), timeout, rules))
            }
            InitDecision::Abort => {
                // KAFKA-5231: with the old epoch the producer could still write after the abort
                // marker.
                let keeps_epoch = ctx.defects.has(Defect::InitpidNoBump);
                self.abort(ctx, journal, id, keeps_epoch, out);
                Err(ErrorCode::ConcurrentTransactions)
            }
        }
    }

    fn waiting(&self, ctx: &Context<'_>, call: &ClientRequest<'_>, response: Response) -> Waiting {
        Waiting {
            to: call.to,
            request: Arc::clone(call.request),
            response,
            until: ctx.now.mono + ctx.config.request_timeout,
        }
    }

    /// Returns the entry of a transactional id, unless a transition is pending (KAFKA-18660).
    fn settled(&self, id: &str) -> Result<Arc<Entry>, ErrorCode> {
        if self.pending.contains_key(id) {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        self.entries.get(id).map(Arc::clone).ok_or(ErrorCode::InvalidProducerIdMapping)
    }

    fn add_partitions(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        add: &AddedTransaction,
        out: &mut Effects,
    ) {
        let id = &add.transactional_id;
        let session = (add.producer_id, add.producer_epoch);
        let done = |each: &dyn Fn(&(TopicName, i32)) -> ErrorCode| {
            let results = add.partitions.iter();
            let results = results.map(|at| (at.0.clone(), at.1, each(at))).collect();
            Response::AddPartitionsToTxn(AddPartitionsToTxnResponse {
                error: ErrorCode::None,
                transactions: alloc::vec![(Arc::clone(id), results)],
            })
        };
        // Add all partitions or none. No marker could end the transaction in a partition that does
        // not exist.
        let fault = |at: &(TopicName, i32)| addable(ctx, add, at).err();
        if add.partitions.iter().any(|at| fault(at).is_some()) {
            let error = |at: &_| fault(at).unwrap_or(ErrorCode::OperationNotAttempted);
            return respond(call.to, done(&error), out);
        }
        if add.verify_only {
            // A pending transition can be ignored. If it ends the transaction, the record is either
            // appended before the marker or rejected by the partition leader.
            let entry = self.entries.get(id).ok_or(ErrorCode::InvalidProducerIdMapping);
            let verified = |at: &(TopicName, i32)| {
                let verified = entry.and_then(|entry| decide::verify(entry, session, at));
                verified.err().unwrap_or(ErrorCode::None)
            };
            return respond(call.to, done(&verified), out);
        }
        let all = done(&|_| ErrorCode::None);
        let added =
            self.add_to_transaction(ctx, journal, call, (id, session), &add.partitions, all, out);
        if let Err(error) = added {
            respond(call.to, done(&|_| error), out);
        }
    }

    fn add_offsets(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        add: &AddOffsetsToTxnRequest,
        out: &mut Effects,
    ) {
        let id = &add.transactional_id;
        let done = |error| Response::AddOffsetsToTxn(AddOffsetsToTxnResponse { error });
        let session = (add.producer_id, add.producer_epoch);
        let kind = CoordinatorKind::Group;
        let shard = shard_of(ctx.image, kind, &add.group);
        let shard = shard.ok_or(ErrorCode::CoordinatorNotAvailable);
        let added = shard.and_then(|shard| {
            let partitions = [(TopicName::from(kind.topic()), shard.partition)];
            let response = done(ErrorCode::None);
            self.add_to_transaction(ctx, journal, call, (id, session), &partitions, response, out)
        });
        if let Err(error) = added {
            respond(call.to, done(error), out);
        }
    }

    /// Adds partitions to a transaction, and responds once the change is committed.
    #[expect(
        clippy::too_many_arguments,
        reason = "each input of the decision is a separate argument"
    )]
    fn add_to_transaction(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        (id, session): (&Arc<str>, Session),
        partitions: &[(TopicName, i32)],
        response: Response,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        let entry = self.settled(id)?;
        match decide::add(&entry, session, partitions, Self::rules(ctx))? {
            None => {
                respond(call.to, response, out);
                Ok(())
            }
            Some(entry) => {
                let waiting = self.waiting(ctx, call, response);
                self.transit(ctx, journal, id, Some(entry), Some(waiting), out)
            }
        }
    }

    fn end(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        end: &EndTxnRequest,
        out: &mut Effects,
    ) {
        let ended = self.decide_end(ctx, journal, call, end, out);
        if let Err(error) = ended {
            refuse(call.to, call.request, error, out);
        }
    }

    fn decide_end(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        call: &ClientRequest<'_>,
        end: &EndTxnRequest,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        let id = &end.transactional_id;
        let entry = self.entries.get(id).map(Arc::clone);
        let entry = entry.ok_or(ErrorCode::InvalidProducerIdMapping)?;
        let busy = self.pending.contains_key(id);
        let session = (end.producer_id, end.producer_epoch);
        let ending = EndRequest { session, commit: end.commit, version: end.version };
        let done = |(producer_id, producer_epoch)| {
            let error = ErrorCode::None;
            Response::EndTxn(EndTxnResponse { error, producer_id, producer_epoch })
        };
        match decide::end(&entry, ending, busy, Self::rules(ctx))? {
            EndDecision::Done => {
                respond(call.to, done(entry.next_session()), out);
                Ok(())
            }
            EndDecision::Prepare(Prepared { entry: mut next, rotates }) => {
                if rotates {
                    let new = journal.producer_id();
                    next.next_producer_id = new.ok_or(ErrorCode::CoordinatorLoadInProgress)?;
                }
                let response = done(next.next_session());
                let waiting = self.waiting(ctx, call, response);
                self.transit(ctx, journal, id, Some(next), Some(waiting), out)
            }
        }
    }

    fn describe(&self, query: &DescribeTransactionsRequest) -> DescribeTransactionsResponse {
        let describe = |id: &Arc<str>| {
            let entry = self.entries.get(id);
            let error = match entry {
                Some(_) => ErrorCode::None,
                None => ErrorCode::TransactionalIdNotFound,
            };
            DescribedTransaction {
                transactional_id: Arc::clone(id),
                error,
                state: Arc::from(entry.map_or("", |entry| entry.state.name())),
                timeout: entry.map_or(Duration::ZERO, |entry| entry.timeout),
                start: entry.map_or(Timestamp::NONE, |entry| entry.start),
                producer_id: entry.map_or(ProducerId::NONE, |entry| entry.producer_id),
                producer_epoch: entry.map_or(ProducerEpoch::NONE, |entry| entry.producer_epoch),
                partitions: entry
                    .map_or_else(Vec::new, |entry| entry.partitions.iter().cloned().collect()),
            }
        };
        let transactions = query.transactional_ids.iter().map(describe).collect();
        DescribeTransactionsResponse { transactions }
    }

    fn list(&self, ctx: &Context<'_>, query: &ListTransactionsRequest) -> ListTransactionsResponse {
        let refused = |error| ListTransactionsResponse {
            error,
            unknown_states: query.unknown_states(),
            transactions: Vec::new(),
        };
        let pattern = query.pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let pattern = match pattern.map(pattern::compile).transpose() {
            Ok(pattern) => pattern,
            Err(error) => return refused(error),
        };
        let matches = |id: &str, entry: &Entry| {
            let state = entry.state.name();
            let long = query
                .longer_than
                .is_none_or(|longer| entry.start.saturating_add(longer) < ctx.now.wall);
            (query.states.is_empty() || query.states.iter().any(|name| &**name == state))
                && (query.producer_ids.is_empty()
                    || query.producer_ids.contains(&entry.producer_id))
                && long
                && pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
        };
        let listed = self.entries.iter().filter(|(id, entry)| matches(id, entry));
        let listed = listed
            .map(|(id, entry)| (Arc::clone(id), entry.producer_id, Arc::from(entry.state.name())));
        ListTransactionsResponse { transactions: listed.collect(), ..refused(ErrorCode::None) }
    }
}

/// Checks that the sender may add the partition to a transaction.
///
/// # Errors
/// Returns `TOPIC_AUTHORIZATION_FAILED` if a client names an internal topic, or
/// `UNKNOWN_TOPIC_OR_PARTITION`.
fn addable(
    ctx: &Context<'_>,
    add: &AddedTransaction,
    (topic, partition): &(TopicName, i32),
) -> Result<(), ErrorCode> {
    if add.by_client && CoordinatorKind::owns(topic) {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    let id = ctx.image.names.get(topic);
    id.and_then(|id| ctx.image.partition(PartitionId { topic: *id, partition: *partition }))
        .map_or(Err(ErrorCode::UnknownTopicOrPartition), |_| Ok(()))
}

fn init_response(session: Result<(ProducerId, ProducerEpoch), ErrorCode>) -> Response {
    let (error, (producer_id, producer_epoch)) = match session {
        Ok(session) => (ErrorCode::None, session),
        Err(error) => (error, (ProducerId::NONE, ProducerEpoch::NONE)),
    };
    Response::InitProducerId(InitProducerIdResponse { error, producer_id, producer_epoch })
}
