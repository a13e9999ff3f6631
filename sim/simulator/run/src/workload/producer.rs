//! A producer application that sends unique records.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{CallId, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::Scenario;
use seedlog_invariants::naming::INCARNATIONS;
use seedlog_invariants::{RecordId, TransactionRef};
use seedlog_world::value::{Range, Span};
use seedlog_world::{Draw as _, ProcessId, Seed, Subject, World};

use super::CALLS_PER_INCARNATION;
use super::event::{ClientEvent, Sent};
use super::rare_calls::{RareCalls, RareSend};
use super::transactor::{Due, TransactionTotals, Transactor};

/// The state of one producer process.
#[derive(Clone, Debug)]
pub struct ProducerClient {
    pub process: ProcessId,
    /// The producer's index, from 0.
    number: u32,
    /// How often the process has died. Each incarnation is a separate producer session.
    incarnation: u32,
    /// The number of records sent in this incarnation.
    sent: u64,
    pending: Vec<Pending>,
    keys: Arc<[Bytes]>,
    topics: Arc<[TopicName]>,
    every: Span,
    padding: Range,
    /// Draws keys and sizes.
    rng: Rng,
    /// Draws send times and topics. This is a separate stream, because a replay does not draw from
    /// it.
    pace: Rng,
    rare_calls: RareCalls,
    is_closing: bool,
    /// Whether a controlled shutdown has begun.
    is_stopping: bool,
    pub totals: Totals,
    /// The transaction state, if the producer is transactional.
    pub transactor: Option<Transactor>,
}

/// The number of sends by result, across all incarnations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    pub sent: u64,
    pub acked: u64,
    pub failed: u64,
    pub unknown: u64,
}

#[derive(Clone, Debug)]
struct Pending {
    number: u64,
    topic: TopicName,
    since: Instant,
}

/// Returns the session ID that the records of a producer's incarnation carry.
#[must_use]
pub fn source(producer: u32, incarnation: u32) -> u32 {
    producer * INCARNATIONS + incarnation.min(INCARNATIONS - 1)
}

/// The call ID of a flush. Sends use lower IDs.
const FLUSH: u64 = 1 << 39;
/// The call ID of a close. Rare flush calls use the IDs above it.
const CLOSE: u64 = FLUSH + 1;
/// The first call ID of transactional calls.
const CONTROL: u64 = 1 << 38;

impl ProducerClient {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed, process: ProcessId) -> Self {
        let workload = &scenario.workload;
        let number = Cluster::of(scenario).who(process).number - 1;
        let key = |key: u64| Bytes::from(format!("p{}-{key}", number + 1));
        ProducerClient {
            process,
            number,
            incarnation: 0,
            sent: 0,
            pending: Vec::new(),
            keys: (0..workload.keys).map(key).collect(),
            topics: workload.topics.iter().cloned().collect(),
            every: workload.every,
            padding: workload.padding,
            rng: seed.stream("producer", u64::from(number), 0),
            pace: seed.stream("producer pace", u64::from(number), 0),
            rare_calls: RareCalls::new(scenario, seed, process),
            is_closing: false,
            is_stopping: false,
            totals: Totals::default(),
            transactor: Transactor::new(scenario, seed, number),
        }
    }

    /// Draws the time until the next send.
    pub fn pause(&mut self) -> Duration {
        self.every.draw(&mut self.pace)
    }

    /// Draws the topic of the next record.
    pub fn topic(&mut self) -> TopicName {
        let index = if self.topics.len() == 1 { 0 } else { self.pace.index(self.topics.len()) };
        self.topics[index].clone()
    }

    #[must_use]
    pub fn pending(&self) -> u64 {
        u64::try_from(self.pending.len()).expect("a length fits u64")
    }

    /// Returns the start time of the oldest pending send.
    #[must_use]
    pub fn waits_since(&self) -> Option<Instant> {
        self.pending.iter().map(|pending| pending.since).min()
    }

    /// Sends one record to the given partition, or to the partition of a random key.
    pub fn send(
        &mut self,
        world: &mut World<Process>,
        topic: &TopicName,
        partition: Option<i32>,
        events: &mut Vec<ClientEvent>,
    ) -> RecordId {
        self.sent += 1;
        self.totals.sent += 1;
        let record = RecordId { source: self.source(), number: self.sent };
        let mut draws = world.dice(Subject::Send(self.process), &mut self.rng);
        let key = (!self.keys.is_empty()).then(|| match partition {
            None => self.keys[draws.place(self.keys.len())].clone(),
            // Use a separate key, because the normal keys map to fixed partitions.
            Some(partition) => Bytes::from(format!("p{}-to-{partition}", self.number + 1)),
        });
        let size = usize::try_from(self.padding.draw(&mut draws)).expect("the padding fits usize");
        let rare_call = self.rare_calls.of_producer(world.now());
        let size = if let Some(RareSend::Large(size)) = rare_call { size } else { size };
        let op = Op::Send(SendRecord {
            topic: topic.clone(),
            partition,
            key,
            value: Some(record.to_value(13 + size)),
            headers: Vec::new(),
            timestamp: None,
        });
        // A call to a process that is down never returns.
        if world.is_up(self.process) {
            let number = self.sent;
            let topic = topic.clone();
            self.pending.push(Pending { number, topic, since: world.now() });
        }
        world.call(self.process, self.call_id(self.sent), Arc::new(op));
        if let Some(transaction) = self.in_transaction() {
            events.push(ClientEvent::Joined(transaction, record));
        }
        match rare_call {
            Some(RareSend::Flush) => {
                world.call(self.process, self.call_id(CLOSE + self.sent), Arc::new(Op::Flush));
            }
            Some(RareSend::Close) if !std::mem::replace(&mut self.is_closing, true) => {
                world.call(self.process, self.call_id(CLOSE), Arc::new(Op::Close));
            }
            Some(RareSend::Close | RareSend::Large(_)) | None => {}
        }
        record
    }

    /// Begins a controlled shutdown: stops sending and closes the client, which flushes it.
    pub fn close(&mut self, world: &mut World<Process>) {
        self.is_stopping = true;
        if !std::mem::replace(&mut self.is_closing, true) {
            world.call(self.process, self.call_id(CLOSE), Arc::new(Op::Close));
        }
    }

    /// Returns whether a controlled shutdown has begun.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Returns whether this is the call with which the application closed the client.
    #[must_use]
    pub fn is_closed_by(&self, call: CallId) -> bool {
        call == self.call_id(CLOSE)
    }

    /// Requests that all buffered records are sent immediately.
    pub fn flush(&mut self, world: &mut World<Process>) {
        world.call(self.process, self.call_id(FLUSH), Arc::new(Op::Flush));
    }

    /// Returns the open transaction, if there is one.
    fn in_transaction(&self) -> Option<TransactionRef> {
        let number = self.transactor.as_ref()?.open()?;
        Some(TransactionRef { source: self.source(), number })
    }

    /// The producer's index, from 0.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// Returns what to do when the producer's timer fires.
    pub fn due(&mut self, sending: bool) -> Due {
        match &mut self.transactor {
            Some(transactor) => transactor.due(sending),
            None => Due::Send,
        }
    }

    /// Returns whether a transaction has begun and not ended.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.transactor.as_ref().is_some_and(Transactor::is_busy)
    }

    /// Returns the transaction counts across all incarnations.
    #[must_use]
    pub fn transactions(&self) -> TransactionTotals {
        self.transactor.as_ref().map_or_else(TransactionTotals::default, |t| t.totals)
    }

    /// Returns whether the producer can start a new send or transaction now.
    #[must_use]
    pub fn is_free(&self) -> bool {
        !self.is_stopping && self.transactor.as_ref().is_none_or(Transactor::is_idle)
    }

    /// Returns the ID of a transactional call in this incarnation.
    pub(super) fn call(&self, number: u64) -> CallId {
        self.call_id(CONTROL + number)
    }

    fn call_id(&self, number: u64) -> CallId {
        CallId(u64::from(self.incarnation) * CALLS_PER_INCARNATION + number)
    }

    /// Returns the session ID of this incarnation.
    pub(super) fn source(&self) -> u32 {
        source(self.number, self.incarnation)
    }

    /// Handles the death of the process. Returns the number of pending sends, whose results stay
    /// unknown.
    pub fn gone(&mut self, events: &mut Vec<ClientEvent>) -> u64 {
        self.on_transactor_exit(events);
        let lost = self.pending();
        self.totals.unknown += lost;
        for Pending { number, topic, since } in std::mem::take(&mut self.pending) {
            if self.transactor.is_none() {
                let record = RecordId { source: self.source(), number };
                events.push(ClientEvent::Abandoned { record, topic, since });
            }
        }
        self.incarnation += 1;
        self.sent = 0;
        self.is_closing = false;
        self.is_stopping = false;
        lost
    }

    /// Handles the result of a call. Returns the completed send if the call was a send of this
    /// incarnation.
    pub fn returned(&mut self, call: CallId, outcome: &Outcome) -> Option<Sent> {
        let number = call.0.checked_sub(self.call_id(0).0)?;
        let index = self.pending.iter().position(|pending| pending.number == number)?;
        let Pending { topic, since, .. } = self.pending.swap_remove(index);
        match outcome {
            Outcome::Sent { .. } | Outcome::Done => self.totals.acked += 1,
            Outcome::Failed(_) => self.totals.failed += 1,
            Outcome::Unknown(_)
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => {
                self.totals.unknown += 1;
            }
        }
        let record = RecordId { source: self.source(), number };
        Some(Sent { record, topic, outcome: outcome.clone(), since })
    }
}
