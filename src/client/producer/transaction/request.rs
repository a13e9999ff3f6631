//! Builds and sends a transactional producer's requests to its coordinators.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::coordinator::Reach;
use crate::client::producer::sender::Sent;
use crate::client::producer::transaction::{State, Transaction, TxnApi};
use crate::client::producer::{Identity, Producer};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{ProducerEpoch, ProducerId, TopicName, TopicRef};
use crate::machine::{Effect, Effects};
use crate::message::Request;
use crate::message::commit::{CommittedPartition, Committer, TxnOffsetCommitRequest};
use crate::message::produce::InitProducerIdRequest;
use crate::message::transaction::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddedTransaction, EndTxnRequest,
    TransactionVersion,
};
use crate::op::Outcome;
use crate::time::{Instant, earliest};

impl Producer {
    /// Advances the transaction. Returns the time of the next step, unless a response arrives
    /// first.
    pub(in crate::client::producer) fn transact(
        &mut self,
        now: Instant,
        out: &mut Effects,
    ) -> Option<Instant> {
        self.transaction.as_ref()?;
        self.drop_unsent(out);
        self.expire_calls(now, out);
        self.drop_unsent(out);
        self.end_locally(out);
        let next = self.next_step().and_then(|api| self.attempt(now, api, out));
        let transaction = self.transaction.as_ref()?;
        let call = transaction.call.map(|(_, until)| until);
        let offsets = transaction.offsets.as_ref().map(|offsets| offsets.until);
        earliest([next, call, offsets])
    }

    /// Completes calls that have timed out. Their operations continue in the background.
    fn expire_calls(&mut self, now: Instant, out: &mut Effects) {
        let Some(transaction) = &mut self.transaction else { return };
        if let Some((call, until)) = transaction.call
            && until <= now
        {
            transaction.call = None;
            let outcome = Outcome::Unknown(ErrorCode::RequestTimedOut);
            out.push(Effect::Return { call, outcome });
        }
        if transaction.offsets.as_ref().is_some_and(|offsets| offsets.until <= now) {
            transaction.abortable(ErrorCode::RequestTimedOut, out);
        }
    }

    /// Ends a transaction locally if it never reached a coordinator.
    fn end_locally(&mut self, out: &mut Effects) {
        let idle = self.is_flushed();
        let Some(transaction) = &mut self.transaction else { return };
        let ends = transaction.is_ending() && !transaction.renewing && idle;
        if ends
            && !transaction.begun
            && !transaction.in_flight
            && transaction.adding.is_empty()
            && transaction.offsets.is_none()
        {
            transaction.ended(out);
        }
    }

    /// Returns whether every record of the transaction has completed.
    fn is_flushed(&self) -> bool {
        self.accumulator.is_empty()
    }

    fn next_step(&self) -> Option<TxnApi> {
        let transaction = self.transaction.as_ref().filter(|transaction| !transaction.in_flight)?;
        let sends = match transaction.state {
            State::Uninitialized
            | State::Ready
            | State::AbortableError(_)
            | State::FatalError(_) => return None,
            State::Initializing => return Some(TxnApi::Init),
            State::Aborting if transaction.renewing => return Some(TxnApi::Init),
            State::InTransaction | State::Committing => true,
            State::Aborting => false,
        };
        if !transaction.adding.is_empty() || (sends && !self.not_added().is_empty()) {
            return Some(TxnApi::AddPartitions);
        }
        if let Some(offsets) = transaction.offsets.as_ref().filter(|_| sends) {
            let first = transaction.version == TransactionVersion::V1 && !offsets.added;
            return Some(if first { TxnApi::AddOffsets } else { TxnApi::CommitOffsets });
        }
        // EndTxn must not overtake a record of the transaction.
        let flushed = self.is_flushed() || self.setup.defects.has(Defect::CommitBeforeFlush);
        (transaction.is_ending() && flushed).then_some(TxnApi::End)
    }

    /// Version 1: returns the partitions whose records are waiting for AddPartitionsToTxn.
    fn not_added(&self) -> Vec<(TopicName, i32)> {
        let Some(transaction) = &self.transaction else { return Vec::new() };
        let queues = self.accumulator.queues.iter().filter(|queue| !queue.batches.is_empty());
        let named = queues.map(|queue| (self.accumulator.topic_of(queue), queue.partition));
        named
            .filter(|(topic, partition)| !transaction.has_added(topic, *partition))
            .map(|(topic, partition)| (topic.clone(), partition))
            .collect()
    }

    fn attempt(&mut self, now: Instant, api: TxnApi, out: &mut Effects) -> Option<Instant> {
        let adding = if api == TxnApi::AddPartitions { self.not_added() } else { Vec::new() };
        let transaction = self.transaction.as_mut()?;
        if transaction.not_before > now {
            return Some(transaction.not_before);
        }
        let (coordinator, find) = match (api, &mut transaction.group) {
            (TxnApi::CommitOffsets, Some(coordinator)) => (coordinator, TxnApi::FindGroup),
            (_other, _) => (&mut transaction.coordinator, TxnApi::FindCoordinator),
        };
        let tag = Sent::Transaction(find);
        let node = match coordinator.reach(now, &mut self.network, tag, &mut self.rng, out) {
            Reach::Ready(node) => node,
            Reach::Wait(at) => return at,
        };
        if transaction.adding.is_empty() {
            transaction.adding = adding;
        }
        let request = match api {
            TxnApi::Init => transaction.init(self.setup.config.transaction_timeout),
            TxnApi::AddPartitions => transaction.add_partitions(),
            TxnApi::AddOffsets => transaction.add_offsets(),
            TxnApi::CommitOffsets => transaction.commit_offsets(),
            TxnApi::End => transaction.end(),
            TxnApi::FindCoordinator | TxnApi::FindGroup => {
                panic!("`Coordinator` sends its own lookups")
            }
        };
        transaction.in_flight = true;
        self.network.send(now, node, request, Sent::Transaction(api), out);
        None
    }

    /// Switches to the transaction's new producer id and epoch, and resets all sequence numbers.
    pub(super) fn renew_session(&mut self) {
        let session = self.transaction.as_ref().and_then(|transaction| transaction.session);
        let session = session.expect("the caller has just set the session");
        if self.identity != Identity::Held(session) {
            self.identity = Identity::Held(session);
            for queue in &mut self.accumulator.queues {
                queue.reset_sequences();
            }
        }
    }
}

impl Transaction {
    fn session(&self) -> (ProducerId, ProducerEpoch) {
        let session = self.session.expect("an initialized producer has a producer id");
        (session.id, session.epoch)
    }

    fn init(&self, timeout: crate::time::Duration) -> Request {
        let given = self.session.map(|session| (session.id, session.epoch));
        let (producer_id, producer_epoch) =
            given.unwrap_or((ProducerId::NONE, ProducerEpoch::NONE));
        Request::InitProducerId(InitProducerIdRequest {
            transactional_id: Some(Arc::clone(&self.id)),
            transaction_timeout: timeout,
            producer_id,
            producer_epoch,
        })
    }

    fn add_partitions(&self) -> Request {
        let (producer_id, producer_epoch) = self.session();
        let transactions = [AddedTransaction {
            transactional_id: Arc::clone(&self.id),
            producer_id,
            producer_epoch,
            verify_only: false,
            by_client: true,
            partitions: self.adding.clone(),
        }];
        let transactions = transactions.into();
        Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { transactions })
    }

    fn add_offsets(&mut self) -> Request {
        let (producer_id, producer_epoch) = self.session();
        self.begun = true;
        let offsets = self.offsets.as_ref().expect("this step requires pending offsets");
        Request::AddOffsetsToTxn(AddOffsetsToTxnRequest {
            transactional_id: Arc::clone(&self.id),
            producer_id,
            producer_epoch,
            group: Arc::clone(&offsets.group.group),
        })
    }

    fn commit_offsets(&mut self) -> Request {
        let (producer_id, producer_epoch) = self.session();
        // Version 2: the group coordinator adds its offsets partition to the transaction.
        self.begun = true;
        let offsets = self.offsets.as_ref().expect("this step requires pending offsets");
        let partitions = offsets.positions.iter().map(|position| CommittedPartition {
            topic: TopicRef::Name(position.topic.clone()),
            partition: position.partition,
            offset: position.offset,
            leader_epoch: position.leader_epoch,
            metadata: position.metadata.clone(),
        });
        Request::TxnOffsetCommit(TxnOffsetCommitRequest {
            transactional_id: Arc::clone(&self.id),
            producer_id,
            producer_epoch,
            committer: Committer {
                group: Arc::clone(&offsets.group.group),
                member: Arc::clone(&offsets.group.member),
                instance: offsets.group.instance.clone(),
                generation: offsets.group.generation,
            },
            partitions: partitions.collect(),
            version: self.version,
        })
    }

    fn end(&mut self) -> Request {
        let (producer_id, producer_epoch) = self.session();
        self.ending = true;
        Request::EndTxn(EndTxnRequest {
            transactional_id: Arc::clone(&self.id),
            producer_id,
            producer_epoch,
            commit: self.state == State::Committing,
            version: self.version,
        })
    }

    /// Resets the state after the transaction has ended, and completes the pending call.
    pub fn ended(&mut self, out: &mut Effects) {
        self.forget();
        self.enter(State::Ready);
        if let Some((call, _)) = self.call.take() {
            out.push(Effect::Return { call, outcome: Outcome::Done });
        }
    }
}
