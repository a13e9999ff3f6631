//! The producer: takes one record a call, sends the records in batches, and returns each call with
//! the outcome of its record.
//!
//! - [`partitioner`]: which partition a record goes to: by Kafka's murmur2 of its key, sticky,
//!   round robin, or by the application's own function.
//! - `accumulator`: unsent batches, the memory that they take, and calls that wait for memory.
//! - `queue`: the batches of one partition in order and, for an idempotent producer, their sequence
//!   numbers.
//! - `restart`: sequence numbers start over after a gap.
//! - `sender`: requests, answers, retries, delivery timeout.
//! - `transaction`: begin, commit and abort, with the requests to the coordinators.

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
use crate::client::metadata::{Heard, Metadata};
use crate::client::network::{Network, NetworkConfig, News};
use crate::client::producer::accumulator::{Accumulator, Appended, Flush, Placed, Waiting};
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

/// What a producer is started with.
#[derive(Clone, Debug)]
pub struct ProducerSetup {
    pub client_id: Arc<str>,
    /// Where to ask for the cluster's brokers first; any one that lives is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub config: ProducerConfig,
    pub defects: Defects,
    /// The application's own partitioner: gets a record and the number of partitions, and gives the
    /// record's partition.
    pub partitioner: Option<fn(&SendRecord, i32) -> i32>,
    /// With an id, records are sent in transactions, and an older producer with the same id is
    /// fenced (KIP-98).
    pub transactional_id: Option<Arc<str>>,
    /// The space of its connections: [`crate::client::SPACE`], unless the process has several
    /// clients.
    pub space: u8,
}

impl ProducerSetup {
    /// Whether its sends are idempotent.
    #[must_use]
    pub fn is_idempotent(&self) -> bool {
        self.config.is_idempotent()
    }
}

/// A producer process.
#[derive(Clone, Debug)]
pub struct Producer {
    setup: Arc<ProducerSetup>,
    rng: Rng,
    network: Network<Sent>,
    accumulator: Accumulator,
    identity: Identity,
    /// All sequence numbers are about to start over: nothing new is sent until every request in
    /// flight is answered.
    restarting: bool,
    /// Only with a transactional id.
    transaction: Option<Transaction>,
    /// The queue with which the next request starts, so that each partition gets its turn.
    turn: usize,
    /// A send waits for memory, so batches are sent without lingering.
    memory_short: bool,
    closing: Option<Closing>,
    closed: bool,
    wake: Option<Instant>,
}

/// The producer id and epoch of an idempotent producer.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Identity {
    /// Not idempotent.
    NotNeeded,
    Wanted {
        not_before: Instant,
        failures: u32,
    },
    Asked {
        failures: u32,
    },
    /// The transaction's coordinator will give one.
    Awaited,
    Held(Session),
}

/// A call to close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Closing {
    call: CallId,
    flushed: bool,
    /// The close waits no longer than this for the end of a transaction.
    until: Instant,
}

/// Whether a record went into a batch.
enum Taken {
    Appended(Appended),
    /// Not yet: the metadata lacks the topic or the partition.
    NoMetadata,
    /// Not yet: the buffer is full.
    NoMemory,
    Refused(ErrorCode),
}

impl Producer {
    #[must_use]
    pub fn setup(&self) -> &Arc<ProducerSetup> {
        &self.setup
    }

    /// Starts without a connection; the first step dials.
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
        let wanted = Identity::Wanted { not_before: now.mono, failures: 0 };
        let (protocol, retry) = (config.transaction_protocol, network.retry);
        let id = setup.transactional_id.clone();
        let transaction = id.map(|id| Transaction::new(id, protocol, retry));
        let identity = match &transaction {
            _ if !setup.is_idempotent() => Identity::NotNeeded,
            Some(_) => Identity::Awaited,
            None => wanted,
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

    fn called(&mut self, now: Now, call: CallId, op: &Arc<Op>, out: &mut Effects) {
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
            | Op::AbortTransaction => self.transaction_called(now, call, op, out),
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
        let allowed = self.transaction.as_ref().map_or(Ok(()), Transaction::takes_sends);
        if let Err(error) = allowed {
            return fail(call, error, out);
        }
        let ticket = self.accumulator.ticket();
        // A send must not overtake one that waits for the same topic, nor take the memory that
        // another one waits for.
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
            Taken::Appended(Appended { full: true, .. }) => self.work(now, out),
            Taken::Appended(Appended { new_batch: true, .. }) => {
                if self.setup.config.linger.is_zero() {
                    self.work(now, out);
                } else {
                    let ready = now.mono + self.setup.config.linger;
                    let expires = now.mono + self.setup.config.delivery_timeout;
                    self.wake = earliest([self.wake, Some(ready.min(expires))]);
                }
            }
            Taken::Appended(Appended { new_batch: false, full: false }) => {}
            Taken::Refused(error) => {
                fail(call, error, out);
                self.send_failed(error, out);
            }
            Taken::NoMetadata | Taken::NoMemory => {
                let op = Arc::clone(op);
                self.accumulator.waiting.push_back(Waiting { call, op, ticket, until });
                self.work(now, out);
            }
        }
    }

    /// Puts a record into a batch, if its partition is known and there is memory.
    fn take(&mut self, now: Now, call: CallId, ticket: u64, record: &SendRecord) -> Taken {
        let config = &self.setup.config;
        let size = size_of(record);
        let size32 = u32::try_from(size).unwrap_or(u32::MAX);
        if size32 > config.max_request_size || u64::from(size32) > config.buffer_memory / 2 {
            return Taken::Refused(ErrorCode::MessageTooLarge);
        }
        let (index, new) = self.accumulator.topic(&record.topic);
        if new {
            self.network.want(&record.topic);
        }
        let Some(topic) = self.network.metadata.topic(&record.topic) else {
            if let Some(error) = self.network.metadata.refusal(&record.topic) {
                return Taken::Refused(error);
            }
            return Taken::NoMetadata;
        };
        let count = i32::try_from(topic.partitions.len()).expect("partitions are few");
        let known = 0..count;
        if record.partition.is_some_and(|partition| partition < 0) {
            return Taken::Refused(ErrorCode::UnknownTopicOrPartition);
        }
        if count == 0 || record.partition.is_some_and(|partition| !known.contains(&partition)) {
            return Taken::NoMetadata;
        }
        let own = record.partition.or_else(|| self.setup.partitioner.map(|own| own(record, count)));
        if own.is_some_and(|partition| !known.contains(&partition)) {
            return Taken::Refused(ErrorCode::UnknownTopicOrPartition);
        }
        if !self.accumulator.has_memory(size + crate::record::HEADER_BYTES, config.buffer_memory) {
            return Taken::NoMemory;
        }
        let partition = own.unwrap_or_else(|| {
            let spread = &mut self.accumulator.topic_mut(index).spread;
            let (key, how) = (record.key.as_deref(), config.partitioner);
            spread.pick(how, key, size32, config.batch_size, topic, &mut self.rng)
        });
        let timestamp = record.timestamp.unwrap_or(now.wall);
        let placed = Placed { call, ticket, record, timestamp, size, partition };
        Taken::Appended(self.accumulator.append(now.mono, index, &placed, self.limit()))
    }

    fn send_failed(&mut self, error: ErrorCode, out: &mut Effects) {
        if let Some(transaction) = &mut self.transaction {
            transaction.send_failed(error, out);
        }
    }

    /// Puts the waiting records into batches, in order, and fails those that have waited too long.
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
                Taken::Appended(_) => false,
                Taken::NoMetadata => {
                    self.network.request_refresh();
                    true
                }
                Taken::NoMemory => {
                    self.memory_short = true;
                    true
                }
                Taken::Refused(error) => {
                    fail(entry.call, error, out);
                    self.send_failed(error, out);
                    false
                }
            }
        });
        self.accumulator.waiting = waiting;
    }

    /// Does everything that the last input has made possible, and sets the next wake-up.
    fn work(&mut self, now: Now, out: &mut Effects) {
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

    /// Returns the completed flushes. Gives the time at which a pending close must end.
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

    /// Takes over a leader epoch that another client has heard of. Leaders of older epochs no
    /// longer count.
    pub(crate) fn note_epoch(&mut self, topic: &TopicName, partition: i32, heard: Heard) {
        self.network.note_epoch(topic, partition, heard);
    }

    /// The leaders that this producer has heard of.
    pub(crate) fn metadata(&self) -> &Metadata {
        &self.network.metadata
    }

    /// The group coordinator that has taken the last offsets of a transaction.
    pub(crate) fn group_coordinator(&self) -> Option<NodeId> {
        self.transaction.as_ref()?.group.as_ref()?.node()
    }

    /// Internal invariants.
    ///
    /// # Panics
    /// If one is broken: a bug of ours.
    pub fn check(&self) {
        self.accumulator.check(self.identity != Identity::NotNeeded);
        assert!(!self.closed || self.accumulator.is_empty(), "a closed producer holds nothing");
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
            return self.called(now, call, &op, out);
        }
        if self.closed {
            return;
        }
        match self.network.take(now.mono, input, &mut self.rng, out) {
            News::Nothing => {}
            News::Failed(requests) => self.unanswered(now.mono, requests, out),
            News::Answer(_, sent, response) => self.answered(now.mono, sent, &response, out),
        }
        self.work(now, out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.wake
    }
}
