//! Shared helpers for application tests.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::app::AppSetup;
use crate::client::app::copy::Copy;
use crate::client::app::engine::{Command, Engine, Purpose, TurnOutput};
use crate::client::app::processor::Processor;
use crate::client::testing::endpoint;
use crate::config::{AppConfig, ConsumerConfig, Delivery, ProducerConfig};
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::event::ApplicationNote;
use crate::ids::Offset;
use crate::message::Response;
use crate::message::store::StoreResponse;
use crate::op::{ConsumedRecord, GroupMetadata, Op, Outcome, Rebalance};
use crate::rng::Rng;
use crate::time::{Duration, Instant, Now, Timestamp};

pub fn setup(delivery: Delivery) -> AppSetup {
    AppSetup {
        client_id: "x1".into(),
        bootstrap: [endpoint(1)].into(),
        consumer: ConsumerConfig::default(),
        producer: ProducerConfig::default(),
        config: AppConfig { delivery, ..AppConfig::default() },
        defects: Defects::NONE,
        group: "g".into(),
        instance: None,
        inputs: ["in".into()].into(),
        changelog: None,
        store: None,
    }
}

/// An engine for which the test plays the role of the embedded clients.
#[derive(Clone)]
pub struct Rig<P> {
    pub engine: Engine<P>,
    pub now: Now,
    /// The engine's pending commands, oldest first.
    pub commands: Vec<Command>,
    /// The notes that the engine emitted.
    pub notes: Vec<ApplicationNote>,
}

pub fn copy() -> Copy {
    Copy { output: "out".into() }
}

pub fn generation(generation: i32) -> GroupMetadata {
    GroupMetadata { group: "g".into(), member: "m".into(), instance: None, generation }
}

pub fn record(partition: i32, offset: i64, key: &str, value: &str) -> ConsumedRecord {
    ConsumedRecord {
        topic: "in".into(),
        partition,
        offset: Offset(offset),
        timestamp: Timestamp(1_000),
        key: Some(Bytes::from(alloc::string::String::from(key))),
        value: Some(Bytes::from(alloc::string::String::from(value))),
        headers: Vec::new(),
    }
}

impl Command {
    /// Returns the purpose of a call, or `None` for a command that has no outcome.
    pub fn purpose(&self) -> Option<&Purpose> {
        match self {
            Command::Consumer(purpose, _)
            | Command::Producer(purpose, _)
            | Command::Restorer(purpose, _)
            | Command::Admin(purpose, _)
            | Command::Store(purpose, _) => Some(purpose),
            Command::RenewProducer | Command::ReadAgain | Command::NoteEpoch(..) => None,
        }
    }
}

/// Wraps a store response in an outcome.
pub fn stored(response: StoreResponse) -> Outcome {
    Outcome::Answered(Arc::new(Response::Store(response)))
}

impl<P: Processor> Rig<P> {
    /// Creates an engine that is subscribed and polling.
    pub fn new(setup: AppSetup, processor: P) -> Self {
        let engine = Engine::new(&Arc::new(setup), processor, Rng::from_number(1));
        let now = Now { mono: Instant::ZERO + Duration::from_secs(1), wall: Timestamp(1_000) };
        let mut rig = Rig { engine, now, commands: Vec::new(), notes: Vec::new() };
        rig.turn(|_, _, _| ());
        rig.complete(|purpose| *purpose == Purpose::Subscribe, Outcome::Done);
        rig
    }

    /// Creates an engine that has initialized its transactions, if any, and owns partition 0.
    pub fn started(setup: AppSetup, processor: P) -> Self {
        let mut rig = Rig::new(setup, processor);
        if rig.engine.is_transactional() {
            rig.done(&Purpose::Init);
        }
        rig.assigned(&[0]);
        rig
    }

    fn turn(&mut self, before: impl FnOnce(&mut Engine<P>, Now, &mut TurnOutput)) {
        let mut turn = TurnOutput::default();
        before(&mut self.engine, self.now, &mut turn);
        self.engine.work(self.now, &mut turn);
        self.engine.check();
        self.commands.extend(turn.commands);
        self.notes.extend(turn.notes.into_iter().filter(|note| !note.is_aside()));
    }

    /// Completes the oldest pending call that matches `which`.
    pub fn complete(&mut self, which: impl Fn(&Purpose) -> bool, outcome: Outcome) {
        let index = self.commands.iter().position(|command| command.purpose().is_some_and(&which));
        let index =
            index.unwrap_or_else(|| panic!("no matching call is pending: {:?}", self.commands));
        let command = self.commands.remove(index);
        let purpose = command.purpose().expect("the matched call has a purpose").clone();
        self.turn(|engine, now, turn| engine.returned(now, purpose, &outcome, turn));
    }

    pub fn polled(&mut self, records: Vec<ConsumedRecord>) {
        self.complete(|purpose| *purpose == Purpose::Poll, Outcome::Polled(records.into()));
    }

    pub fn rebalanced(&mut self, change: Rebalance) {
        let outcome = Outcome::Rebalanced(Arc::new(change));
        self.complete(|purpose| *purpose == Purpose::Poll, outcome);
    }

    pub fn assigned(&mut self, partitions: &[i32]) {
        let partitions = partitions.iter().map(|partition| ("in".into(), *partition)).collect();
        self.rebalanced(Rebalance::Assigned(partitions, generation(1)));
    }

    pub fn sent(&mut self) {
        let outcome =
            Outcome::Sent { partition: 0, offset: Offset(0), timestamp: Timestamp(1_000) };
        self.complete(|purpose| matches!(purpose, Purpose::Send(..)), outcome);
    }

    pub fn send_times_out(&mut self) {
        let timed_out = Outcome::Failed(ErrorCode::RequestTimedOut);
        self.complete(|purpose| matches!(purpose, Purpose::Send(..)), timed_out);
    }

    /// Completes a claim, granting the token that follows `newest`.
    pub fn claims(&mut self, newest: i64) {
        let response = stored(StoreResponse::Tokens([newest].into()));
        self.complete(|call| *call == Purpose::Tokens, response);
        self.done(&Purpose::CommitClaimed);
        let given = stored(StoreResponse::Claimed([true].into()));
        self.complete(|call| *call == Purpose::Claim, given);
    }

    pub fn done(&mut self, purpose: &Purpose) {
        self.complete(|call| call == purpose, Outcome::Done);
    }

    pub fn fail(&mut self, purpose: &Purpose, error: ErrorCode) {
        self.complete(|call| call == purpose, Outcome::Failed(error));
    }

    pub fn pass(&mut self, time: Duration) {
        self.now.mono += time;
        self.turn(|_, _, _| ());
    }

    pub fn close(&mut self) {
        self.turn(|engine, _, _| engine.close());
    }

    /// Describes the pending calls, except polls.
    pub fn calls(&self) -> Vec<alloc::string::String> {
        let mut calls = Vec::new();
        for command in &self.commands {
            calls.push(match command {
                Command::Consumer(_, op) | Command::Producer(_, op) => describe(op),
                Command::Restorer(_, op) => alloc::format!("restorer: {}", describe(op)),
                Command::Admin(..) => "ends?".into(),
                Command::Store(_, request) => alloc::format!("{request:?}"),
                Command::RenewProducer => "new producer".into(),
                Command::NoteEpoch(..) | Command::ReadAgain => "note epoch".into(),
            });
        }
        calls.retain(|call| call != "poll" && call != "note epoch");
        calls
    }
}

fn describe(op: &Op) -> alloc::string::String {
    use alloc::format;
    let text = |bytes: &Option<Bytes>| {
        bytes.as_ref().map_or_else(
            || "-".into(),
            |bytes| alloc::string::String::from_utf8_lossy(bytes).into_owned(),
        )
    };
    let positions = |list: &[crate::op::Position]| {
        let each = list.iter().map(|at| format!(" {}@{}", at.partition, at.offset));
        each.collect::<alloc::string::String>()
    };
    match op {
        Op::Send(record) => {
            format!("send {} {}={}", record.topic, text(&record.key), text(&record.value))
        }
        Op::Poll { .. } => "poll".into(),
        Op::Commit(Some(list)) => format!("commit{}", positions(list)),
        Op::SendOffsets { positions: list, group } => {
            format!("offsets{} of {:?} {}", positions(list), &*group.member, group.generation)
        }
        Op::Seek { partition, to, .. } => format!("seek {partition} {to:?}"),
        Op::Assign(list) => format!("assign {}", list.len()),
        Op::Committed(list) => format!("committed? {}", list.len()),
        Op::InitTransactions => "init".into(),
        Op::BeginTransaction => "begin".into(),
        Op::CommitTransaction => "commit transaction".into(),
        Op::AbortTransaction => "abort transaction".into(),
        Op::Subscribe(_) => "subscribe".into(),
        Op::Close => "close".into(),
        Op::Commit(None)
        | Op::Flush
        | Op::Pause { .. }
        | Op::Resume { .. }
        | Op::Unsubscribe
        | Op::Admin(_) => panic!("an application never makes this call: {op:?}"),
    }
}
