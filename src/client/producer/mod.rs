//! The producer. It accepts one record per call, sends the records in batches, and completes each
//! call with the outcome of its record.
//!
//! - [`partitioner`] chooses a record's partition: by Kafka's murmur2 hash of the key, sticky,
//!   round robin, or with a custom function.
//! - `accumulator` holds the unacknowledged batches, tracks their memory, and queues blocked sends.
//! - `queue` orders the batches of one partition and assigns sequence numbers for idempotence.
//! - `restart` resets the sequence numbers after a gap.
//! - `sender` handles requests, responses, retries and the delivery timeout.
//! - `transaction` implements begin, commit and abort, with the requests to the coordinators.

mod accumulator;
mod batch;
pub mod partitioner;
mod queue;
mod restart;
mod sender;
#[cfg(test)]
mod tests;
mod transaction;

use alloc::sync::Arc;

use crate::channel::Backoff;
use crate::client::metadata::{Metadata, ObservedEpoch};
use crate::client::network::{Network, NetworkConfig, NetworkEvent};
use crate::client::producer::accumulator::{
    Accumulator, Appended, Flush, PartitionedRecord, Waiting,
};
use crate::client::producer::batch::{Limit, Session, size_of};
use crate::client::producer::sender::Sent;
use crate::client::producer::transaction::Transaction;
use crate::config::{AcksSetting, ProducerConfig};
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{CallId, Endpoint, NodeId, TopicName};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::message::produce::Acks;
use crate::op::{Op, Outcome, SendRecord};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

/// The parameters for starting a producer.
#[derive(Clone, Debug)]
pub struct ProducerSetup {
    pub client_id: Arc<str>,
    /// The bootstrap servers. One reachable server is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub config: ProducerConfig,
    pub defects: Defects,
    /// A custom partitioner. It receives a record and the partition count, and returns the
    /// partition.
    pub partitioner: Option<fn(&SendRecord, i32) -> i32>,
    /// If set, records are sent in transactions, and an older producer with the same id is fenced
    /// (KIP-98).
    pub transactional_id: Option<Arc<str>>,
    /// The connection space. Use [`crate::client::SPACE`] unless the process has several clients.
    pub space: u8,
}

impl ProducerSetup {
    /// Returns whether the producer is idempotent.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        self.config.is_idempotent()
    }
}

/// A producer client.
#[derive(Clone, Debug)]
pub struct Producer {
    setup: Arc<ProducerSetup>,
    rng: Rng,
    network: Network<Sent>,
    accumulator: Accumulator,
    identity: Identity,
    /// Whether all sequence numbers are about to be reset. Nothing new is sent until all in-flight
    /// requests complete.
    restarting: bool,
    /// Set only with a transactional id.
    transaction: Option<Transaction>,
    /// The queue that the next request starts with. It rotates so that no partition starves.
    turn: usize,
    /// Whether a send is waiting for memory. If so, batches are sent without lingering.
    memory_short: bool,
    closing: Option<Closing>,
    closed: bool,
    wake: Option<Instant>,
}

/// The producer id and epoch of an idempotent producer.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Identity {
    /// The producer is not idempotent.
    NotNeeded,
    Needed {
        not_before: Instant,
        failures: u32,
    },
    Requested {
        failures: u32,
    },
    /// Waiting for the transaction coordinator to assign one.
    Awaited,
    Held(Session),
}

/// A pending close call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Closing {
    call: CallId,
    flushed: bool,
    /// When the close stops waiting for the transaction to end.
    until: Instant,
}

/// The result of trying to append a record to a batch.
enum AppendResult {
    Appended(Appended),
    /// The send must wait because the topic or partition is missing from the metadata.
    NoMetadata,
    /// The send must wait because the buffer is full.
    NoMemory,
    Refused(ErrorCode),
}

impl Producer {
    #[must_use]
    pub fn setup(&self) -> &Arc<ProducerSetup> {
        &self.setup
    }

    /// Creates the producer. It connects in its first step.
    #[must_use]
    pub fn start(setup: &Arc<ProducerSetup>, seed: [u8; 32], now: Now, _out: &mut Effects) -> Self {
        let config = &setup.config;
        let network = NetworkConfig {
            space: setup.space,
            request_timeout: config.request_timeout,
            metadata_max_age: config.metadata_max_age,
            retry: Backoff { base: config.retry_backoff, max: config.retry_backoff_max },
            reconnect: Backoff {
                base: config.reconnect_backoff,
                max: config.reconnect_backoff_max,
            },
            auto_create_topics: true,
        };
        let needed = Identity::Needed { not_before: now.mono, failures: 0 };
        let protocol = config.transaction_protocol;
        let retry = network.retry;
        let id = setup.transactional_id.clone();
        let transaction = id.map(|id| Transaction::new(id, protocol, retry));
        let identity = match &transaction {
            _ if !setup.is_idempotent() => Identity::NotNeeded,
            Some(_) => Identity::Awaited,
            None => needed,
        };
        Producer {
            setup: Arc::clone(setup),
            rng: Rng::new(seed),
            network: Network::new(Arc::clone(&setup.bootstrap), network),
            accumulator: Accumulator::new(transaction.is_some()),
            identity,
            restarting: false,
            transaction,
            turn: 0,
            memory_short: false,
            closing: None,
            closed: false,
            wake: Some(now.mono),
        }
    }

    fn acks(&self) -> Acks {
        match self.setup.config.acks {
            AcksSetting::None => Acks::None,
            AcksSetting::Leader => Acks::Leader,
            AcksSetting::All => Acks::All,
        }
    }

    fn backoff(&self) -> Backoff {
        let config = &self.setup.config;
        Backoff { base: config.retry_backoff, max: config.retry_backoff_max }
    }

    fn limit(&self) -> Limit {
        Limit::new(self.setup.config.batch_size, self.setup.config.sequence_max)
    }

    fn on_call(&mut self, now: Now, call: CallId, op: &Arc<Op>, out: &mut Effects) {
        if self.closing.is_some() || self.closed {
            return fail(call, ErrorCode::InvalidRequest, out);
        }
        match &**op {
            Op::Send(record) => self.send(now, call, op, record, out),
            Op::Flush => {
                let ticket = self.accumulator.ticket();
                self.accumulator.flushes.push(Flush { call, ticket });
                self.work(now, out);
            }
            Op::Close => {
                let until = now.mono + self.setup.config.max_block;
                self.closing = Some(Closing { call, flushed: false, until });
                self.abort_to_close();
                let ticket = self.accumulator.ticket();
                self.accumulator.flushes.push(Flush { call, ticket });
                self.work(now, out);
            }
            Op::InitTransactions
            | Op::BeginTransaction
            | Op::SendOffsets { .. }
            | Op::CommitTransaction
            | Op::AbortTransaction => self.on_transaction_call(now, call, op, out),
            Op::Assign(_)
            | Op::Poll { .. }
            | Op::Seek { .. }
            | Op::Pause { .. }
            | Op::Resume { .. }
            | Op::Subscribe(_)
            | Op::Unsubscribe
            | Op::Commit(_)
            | Op::Committed(_)
            | Op::Admin(_) => fail(call, ErrorCode::InvalidRequest, out),
        }
    }

    fn send(
        &mut self,
        now: Now,
        call: CallId,
        op: &Arc<Op>,
        record: &SendRecord,
        out: &mut Effects,
    ) {
        let allowed = self.transaction.as_ref().map_or(Ok(()), Transaction::check_send);
        if let Err(error) = allowed {
            return fail(call, error, out);
        }
        let ticket = self.accumulator.ticket();
        // A send must not overtake a waiting send to the same topic, or take memory that another
        // send is waiting for.
        let blocked = self.accumulator.waiting.iter().any(|waiting| {
            let topic = &waiting.record().topic;
            *topic == record.topic || self.network.metadata.topic(topic).is_some()
        });
        let until = now.mono + self.setup.config.max_block;
        if blocked {
            let op = Arc::clone(op);
            self.accumulator.waiting.push_back(Waiting { call, op, ticket, until });
            return;
        }
        match self.take(now, call, ticket, record) {
            AppendResult::Appended(Appended { full: true, .. }) => self.work(now, out),
            AppendResult::Appended(Appended { new_batch: true, .. }) => {
                if self.setup.config.linger.is_zero() {
                    self.work(now, out);
                } else {
                    let ready = now.mono + self.setup.config.linger;
                    let expires = now.mono + self.setup.config.delivery_timeout;
                    self.wake = earliest([self.wake, Some(ready.min(expires))]);
                }
            }
            AppendResult::Appended(Appended { new_batch: false, full: false }) => {}
            AppendResult::Refused(error) => {
                fail(call, error, out);
                self.send_failed(error, out);
            }
            AppendResult::NoMetadata | AppendResult::NoMemory => {
                let op = Arc::clone(op);
                self.accumulator.waiting.push_back(Waiting { call, op, ticket, until });
                self.work(now, out);
            }
        }
    }

    /// Appends a record to a batch, if its partition is known and memory is available.
    fn take(&mut self, now: Now, call: CallId, ticket: u64, record: &SendRecord) -> AppendResult {
        let config = &self.setup.config;
        let size = size_of(record);
        let size32 = u32::try_from(size).unwrap_or(u32::MAX);
        if size32 > config.max_request_size || u64::from(size32) > config.buffer_memory / 2 {
            return AppendResult::Refused(ErrorCode::MessageTooLarge);
        }
        let (index, new) = self.accumulator.topic(&record.topic);
        if new {
            self.network.want(&record.topic);
        }
        let Some(topic) = self.network.metadata.topic(&record.topic) else {
            if let Some(error) = self.network.metadata.refusal(&record.topic) {
                return AppendResult::Refused(error);
            }
            return AppendResult::NoMetadata;
        };
        let count =
            i32::try_from(topic.partitions.len()).expect("the partition count fits in an i32");
        let known = 0..count;
        if record.partition.is_some_and(|partition| partition < 0) {
            return AppendResult::Refused(ErrorCode::UnknownTopicOrPartition);
        }
        if count == 0 || record.partition.is_some_and(|partition| !known.contains(&partition)) {
            return AppendResult::NoMetadata;
        }
        let custom =
            record.partition.or_else(|| self.setup.partitioner.map(|custom| custom(record, count)));
        if custom.is_some_and(|partition| !known.contains(&partition)) {
            return AppendResult::Refused(ErrorCode::UnknownTopicOrPartition);
        }
        if !self.accumulator.has_memory(size + crate::record::HEADER_BYTES, config.buffer_memory) {
            return AppendResult::NoMemory;
        }
        let partition = custom.unwrap_or_else(|| {
            let spread = &mut self.accumulator.topic_mut(index).spread;
            let key = record.key.as_deref();
            let strategy = config.partitioner;
            spread.pick(strategy, key, size32, config.batch_size, topic, &mut self.rng)
        });
        let timestamp = record.timestamp.unwrap_or(now.wall);
        let placed = PartitionedRecord { call, ticket, record, timestamp, size, partition };
        AppendResult::Appended(self.accumulator.append(now.mono, index, &placed, self.limit()))
    }

    fn send_failed(&mut self, error: ErrorCode, out: &mut Effects) {
        if let Some(transaction) = &mut self.transaction {
            transaction.send_failed(error, out);
        }
    }

    /// Appends the waiting records to batches in order, and fails those that exceeded
    /// `max.block.ms`.
    fn admit(&mut self, now: Now, out: &mut Effects) {
        self.memory_short = false;
        if self.accumulator.waiting.is_empty() {
            return;
        }
        let mut waiting = core::mem::take(&mut self.accumulator.waiting);
        waiting.retain(|entry| {
            if entry.until <= now.mono {
                fail(entry.call, ErrorCode::RequestTimedOut, out);
                self.send_failed(ErrorCode::RequestTimedOut, out);
                return false;
            }
            if self.memory_short {
                return true;
            }
            match self.take(now, entry.call, entry.ticket, entry.record()) {
                AppendResult::Appended(_) => false,
                AppendResult::NoMetadata => {
                    self.network.request_refresh();
                    true
                }
                AppendResult::NoMemory => {
                    self.memory_short = true;
                    true
                }
                AppendResult::Refused(error) => {
                    fail(entry.call, error, out);
                    self.send_failed(error, out);
                    false
                }
            }
        });
        self.accumulator.waiting = waiting;
    }

    /// Performs all work that is possible now and schedules the next wake-up.
    fn work(&mut self, now: Now, out: &mut Effects) {
        self.accumulator.prune();
        self.expire_batches(now.mono, out);
        self.admit(now, out);
        let next_request = self.transact(now.mono, out);
        let next_send = earliest([next_request, self.drain(now.mono, out)]);
        self.network.pump(now.mono, &mut self.rng, out);
        let closes = self.finish_flushes(now.mono, out);
        if self.closed {
            self.wake = None;
            return;
        }
        let expiry = self.next_expiry();
        let waiting = self.accumulator.waiting.front().map(|entry| entry.until);
        let network = self.network.deadline();
        self.wake = earliest([next_send, closes, expiry, waiting, network]);
    }

    /// Completes finished flush and close calls. Returns the deadline of a close that is still
    /// waiting for a transaction.
    fn finish_flushes(&mut self, now: Instant, out: &mut Effects) -> Option<Instant> {
        for call in self.accumulator.flushed() {
            match &mut self.closing {
                Some(closing) if closing.call == call => closing.flushed = true,
                Some(_) | None => out.push(Effect::Return { call, outcome: Outcome::Done }),
            }
        }
        let closing = self.closing.filter(|closing| closing.flushed)?;
        let ending = self.transaction.as_ref().is_some_and(Transaction::is_ending);
        if ending && closing.until > now {
            return Some(closing.until);
        }
        self.closed = true;
        self.network.shut_down(out);
        out.push(Effect::Return { call: closing.call, outcome: Outcome::Done });
        None
    }

    /// Records a leader epoch that another client observed. Leaders with an older epoch are ignored
    /// from then on.
    pub(crate) fn note_epoch(&mut self, topic: &TopicName, partition: i32, seen: ObservedEpoch) {
        self.network.note_epoch(topic, partition, seen);
    }

    /// Returns the producer's cached metadata.
    pub(crate) fn metadata(&self) -> &Metadata {
        &self.network.metadata
    }

    /// Returns the group coordinator that accepted the last transactional offset commit.
    pub(crate) fn group_coordinator(&self) -> Option<NodeId> {
        self.transaction.as_ref()?.group.as_ref()?.node()
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in this crate.
    pub fn check(&self) {
        self.accumulator.check(self.identity != Identity::NotNeeded);
        assert!(!self.closed || self.accumulator.is_empty(), "a closed producer must be empty");
        if let Some(transaction) = &self.transaction {
            transaction.check();
        }
    }
}

fn fail(call: CallId, error: ErrorCode, out: &mut Effects) {
    out.push(Effect::Return { call, outcome: Outcome::Failed(error) });
}

impl Machine for Producer {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        if let Input::Call { call, op } = input {
            return self.on_call(now, call, &op, out);
        }
        if self.closed {
            return;
        }
        match self.network.take(now.mono, input, &mut self.rng, out) {
            NetworkEvent::Nothing => {}
            NetworkEvent::Failed(requests) => self.on_no_response(now.mono, requests, out),
            NetworkEvent::Response(_, sent, response) => {
                self.on_response(now.mono, sent, &response, out)
            }
        }
        self.work(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.wake
    }
}
