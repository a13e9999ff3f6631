//! An application that sends unique records.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{CallId, TopicName};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::words::LIVES;
use seedlog_sim_check::{RecordId, TransactionRef};
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_world::value::{Range, Span};
use seedlog_sim_world::{Draw as _, ProcessId, Seed, Subject, World};

use super::event::{ClientEvent, Sent};
use super::transactor::{Due, TransactionTotals, Transactor};
use super::whims::{SendWhim, Whims};

/// One producer process and what it has sent.
#[derive(Clone, Debug)]
pub struct ProducerClient {
    pub process: ProcessId,
    /// From 0.
    number: u32,
    /// How often the process has died: each life is a session of its own.
    life: u32,
    /// Records sent in this life.
    sent: u64,
    pending: Vec<Pending>,
    keys: Arc<[Bytes]>,
    topics: Arc<[TopicName]>,
    every: Span,
    padding: Range,
    /// Draws what is sent.
    rng: Rng,
    /// Draws when and where to. A stream of its own: a replay draws nothing from it.
    pace: Rng,
    whims: Whims,
    is_closing: bool,
    pub totals: Totals,
    /// Of a producer that sends everything in transactions.
    pub transactor: Option<Transactor>,
}

/// Sends of all lives by how they ended.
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

/// The session of a producer's life, as its records name it.
#[must_use]
pub fn source(producer: u32, life: u32) -> u32 {
    producer * LIVES + life.min(LIVES - 1)
}

/// Calls of one life never mix with those of another.
const LIFE: u64 = 1 << 40;
/// A call that is no send.
const FLUSH: u64 = 1 << 39;
/// The call to close. Those to flush follow it.
const CLOSE: u64 = FLUSH + 1;
/// Calls about transactions.
const CONTROL: u64 = 1 << 38;

impl ProducerClient {
    #[must_use]
    pub fn new(scenario: &Scenario, seed: Seed, process: ProcessId) -> Self {
        let workload = &scenario.workload;
        let first = scenario.cluster.brokers + scenario.cluster.controllers;
        let number = process.0 - first;
        let key = |key: u64| Bytes::from(format!("p{}-{key}", number + 1));
        ProducerClient {
            process,
            number,
            life: 0,
            sent: 0,
            pending: Vec::new(),
            keys: (0..workload.keys).map(key).collect(),
            topics: workload.topics.iter().cloned().collect(),
            every: workload.every,
            padding: workload.padding,
            rng: seed.stream("producer", u64::from(number), 0),
            pace: seed.stream("producer pace", u64::from(number), 0),
            whims: Whims::new(scenario, seed, process),
            is_closing: false,
            totals: Totals::default(),
            transactor: Transactor::new(scenario, seed, number),
        }
    }

    /// When the next send is due, from now.
    pub fn pause(&mut self) -> Duration {
        self.every.draw(&mut self.pace)
    }

    /// A topic for the next record.
    pub fn topic(&mut self) -> TopicName {
        let index = if self.topics.len() == 1 { 0 } else { self.pace.index(self.topics.len()) };
        self.topics[index].clone()
    }

    #[must_use]
    pub fn pending(&self) -> u64 {
        u64::try_from(self.pending.len()).expect("a length fits u64")
    }

    /// Since when a send has no answer.
    #[must_use]
    pub fn waits_since(&self) -> Option<Instant> {
        self.pending.iter().map(|pending| pending.since).min()
    }

    /// Sends one record: to that partition, or by a key of its own.
    pub fn send(
        &mut self,
        world: &mut World<Process>,
        topic: &TopicName,
        partition: Option<i32>,
        events: &mut Vec<ClientEvent>,
    ) -> RecordId {
        self.sent += 1;
        self.totals.sent += 1;
        let record = RecordId { source: source(self.number, self.life), number: self.sent };
        let mut dice = world.dice(Subject::Send(self.process), &mut self.rng);
        let key = (!self.keys.is_empty()).then(|| match partition {
            None => self.keys[dice.place(self.keys.len())].clone(),
            // A key of its own: the others have their partitions.
            Some(partition) => Bytes::from(format!("p{}-to-{partition}", self.number + 1)),
        });
        let size = usize::try_from(self.padding.draw(&mut dice)).expect("a small padding");
        let whim = self.whims.of_producer(world.now());
        let size = if let Some(SendWhim::Large(size)) = whim { size } else { size };
        let op = Op::Send(SendRecord {
            topic: topic.clone(),
            partition,
            key,
            value: Some(record.to_value(13 + size)),
            headers: Vec::new(),
            timestamp: None,
        });
        // Nobody answers for a process that is down.
        if world.is_up(self.process) {
            let (number, topic) = (self.sent, topic.clone());
            self.pending.push(Pending { number, topic, since: world.now() });
        }
        let call = CallId(u64::from(self.life) * LIFE + self.sent);
        world.call(self.process, call, Arc::new(op));
        if let Some(transaction) = self.in_transaction() {
            events.push(ClientEvent::Joined(transaction, record));
        }
        let first = u64::from(self.life) * LIFE + CLOSE;
        match whim {
            Some(SendWhim::Flush) => {
                world.call(self.process, CallId(first + self.sent), Arc::new(Op::Flush));
            }
            Some(SendWhim::Close) if !std::mem::replace(&mut self.is_closing, true) => {
                world.call(self.process, CallId(first), Arc::new(Op::Close));
            }
            Some(SendWhim::Close | SendWhim::Large(_)) | None => {}
        }
        record
    }

    /// Whether that is the call with which its application has closed it.
    #[must_use]
    pub fn is_closed_by(&self, call: CallId) -> bool {
        call.0 == u64::from(self.life) * LIFE + CLOSE
    }

    /// Asks for everything buffered to be sent at once.
    pub fn flush(&mut self, world: &mut World<Process>) {
        let call = CallId(u64::from(self.life) * LIFE + FLUSH);
        world.call(self.process, call, Arc::new(Op::Flush));
    }

    /// The transaction that a record belongs to that is sent now; none if none is open.
    fn in_transaction(&self) -> Option<TransactionRef> {
        let number = self.transactor.as_ref()?.open()?;
        Some(TransactionRef { source: source(self.number, self.life), number })
    }

    /// From 0.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.number
    }

    /// What to do when its time has come.
    pub fn due(&mut self, sending: bool) -> Due {
        match &mut self.transactor {
            Some(transactor) => transactor.due(sending),
            None => Due::Send,
        }
    }

    /// Whether a transaction is begun and has not ended.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.transactor.as_ref().is_some_and(Transactor::is_busy)
    }

    /// Its transactions of all lives.
    #[must_use]
    pub fn transactions(&self) -> TransactionTotals {
        self.transactor.as_ref().map_or_else(TransactionTotals::default, |t| t.totals)
    }

    /// Whether it can send a record of its own now.
    #[must_use]
    pub fn is_free(&self) -> bool {
        self.transactor.as_ref().is_none_or(Transactor::is_idle)
    }

    /// The transactional calls of this life.
    pub(super) fn call(&self, number: u64) -> CallId {
        CallId(u64::from(self.life) * LIFE + CONTROL + number)
    }

    /// The session of this life.
    pub(super) fn source(&self) -> u32 {
        source(self.number, self.life)
    }

    /// The process died: sends without an answer never get one. Returns how many those are.
    pub fn gone(&mut self, events: &mut Vec<ClientEvent>) -> u64 {
        self.transactor_gone(events);
        let lost = self.pending();
        self.totals.unknown += lost;
        self.pending.clear();
        self.life += 1;
        self.sent = 0;
        self.is_closing = false;
        lost
    }

    /// The end of a send, if the answered call was one of this life.
    pub fn returned(&mut self, call: CallId, outcome: &Outcome) -> Option<Sent> {
        let number = call.0.checked_sub(u64::from(self.life) * LIFE)?;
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
        let record = RecordId { source: source(self.number, self.life), number };
        Some(Sent { record, topic, outcome: outcome.clone(), since })
    }
}
