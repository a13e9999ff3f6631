//! Model applications, and what their requests do. Every topic has one partition.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;

use crate::cluster::{ClusterStatus, LookupTimes};
use crate::history::*;
use crate::instance::Instance;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Waits for some milliseconds.
    Sleep(u64),
    /// Waits for some milliseconds for each record of the last poll.
    Work(u64),
    Exit(i32),
    Listen,
    /// Keeps the clock from skipping from now on.
    Spin,
    /// Sends JoinGroup.
    Rebalance,
    /// Gets an error instead of its committed offset.
    FailToJoin,
    /// Continues at the committed offset, once no transaction has offsets.
    Join,
    /// Waits until the end offset shows records.
    WatchEnd,
    /// Waits for at most so many records.
    Poll(usize),
    Produce,
    Commit,
    /// Commits a poll of at most so many records, and else goes back to the committed offset.
    CommitUpTo(usize),
    CommitOnShutdown,
    /// Reads the output topic, and commits its end.
    ReadBack,
    /// Begins a transaction whose ID is the name of the instance.
    Begin,
    SendOffsets,
    End,
    /// Saves the position and the open transaction.
    Checkpoint,
    /// Commits the transaction of the checkpoint, and continues at its position.
    Restore,
}

impl Operation {
    pub const fn api(self) -> Option<Api> {
        use Operation::*;
        Some(match self {
            Join | FailToJoin => Api::OffsetFetch,
            Rebalance => Api::JoinGroup,
            WatchEnd => Api::ListOffsets,
            Poll(_) | ReadBack => Api::Fetch,
            Produce => Api::Produce,
            Commit | CommitUpTo(_) => Api::OffsetCommit,
            SendOffsets => Api::TxnOffsetCommit,
            End => Api::EndTxn,
            Sleep(_) | Work(_) | Exit(_) | Listen | Spin | CommitOnShutdown | Begin
            | Checkpoint | Restore => return None,
        })
    }
}

/// What the first instance and the later ones do at their start, and what all then repeat.
#[derive(Clone, Copy)]
pub struct Model<'a> {
    pub start: &'a [Operation],
    pub restart: &'a [Operation],
    pub cycle: &'a [Operation],
}

pub struct Process {
    pub id: Instance,
    pub operations: VecDeque<Operation>,
    /// The inputs of the last poll.
    pub batch: Range<usize>,
    pub wakes_at: Instant,
    pub is_paused: bool,
    pub is_listening: bool,
    pub is_spinning: bool,
    pub commits_on_shutdown: bool,
    pub exit_code: Option<i32>,
    /// The rule that holds its request or the response.
    pub held_by: Option<String>,
}

#[derive(Default)]
pub struct Transaction {
    pub inputs: Range<usize>,
    offset: Option<usize>,
}

#[derive(Clone)]
struct Checkpoint {
    transaction: Name,
    position: usize,
}

#[derive(Default)]
pub struct Broker {
    pub now: Instant,
    pub status: ClusterStatus,
    pub transactions: BTreeMap<Name, Transaction>,
    committed: usize,
    checkpoint: Option<Checkpoint>,
}

pub fn partition(topic: &str) -> Partition {
    Partition { topic: topic.into(), index: 0 }
}

impl Broker {
    /// Returns whether the operation is done.
    pub fn execute(&mut self, history: &mut History, by: &mut Process, next: Operation) -> bool {
        let name = by.id.name().clone();
        self.record_request(history, &by.id, next);
        match next {
            Operation::Sleep(millis) => by.wakes_at = self.now + Duration::from_millis(millis),
            Operation::Work(millis) => {
                let records = u32::try_from(by.batch.len()).unwrap();
                by.wakes_at = self.now + Duration::from_millis(millis) * records;
            }
            Operation::Exit(code) => by.exit_code = Some(code),
            Operation::Listen => by.is_listening = true,
            Operation::CommitOnShutdown => by.commits_on_shutdown = true,
            Operation::Spin => by.is_spinning = true,
            Operation::Rebalance => history.add_event(self.now, &by.id, EventKind::Joined),
            Operation::FailToJoin => {
                let error = EventKind::Error(Api::OffsetFetch, ErrorCode::NotCoordinator);
                history.add_event(self.now, &by.id, error);
            }
            Operation::Join if self.transactions.values().any(|open| open.offset.is_some()) => {
                let error = EventKind::Error(Api::OffsetFetch, ErrorCode::UnstableOffsetCommit);
                history.add_event(self.now, &by.id, error);
                return false;
            }
            Operation::Join => by.batch = self.committed..self.committed,
            Operation::WatchEnd => {
                let times = LookupTimes { first: self.now, last: self.now };
                self.status.lookups.entry(name).or_insert(times).last = self.now;
                return by.batch.end < history.inputs().len();
            }
            Operation::Poll(most) => return self.fetch(history, by, most),
            Operation::Produce => self.produce(history, by),
            Operation::CommitUpTo(most) if by.batch.len() > most => {
                by.batch = self.committed..self.committed;
            }
            Operation::Commit | Operation::CommitUpTo(_) => {
                self.commit(history, &by.id, by.batch.end)
            }
            Operation::ReadBack => {
                let end = history.logs.get(&partition("invoices")).map_or(0, |log| log.end);
                history.observed.offsets.insert(reader(&by.id, "invoices"), [(0, end)].into());
            }
            Operation::Begin => _ = self.transactions.insert(name, Transaction::default()),
            Operation::SendOffsets => {
                self.transactions.get_mut(&name).unwrap().offset = Some(by.batch.end);
            }
            Operation::End if self.end(history, &by.id, &name) => {}
            Operation::End => by.exit_code = Some(1),
            Operation::Checkpoint => {
                self.checkpoint = Some(Checkpoint { transaction: name, position: by.batch.end });
            }
            Operation::Restore => self.restore(history, by),
        }
        true
    }

    fn record_request(&self, history: &mut History, by: &Instance, operation: Operation) {
        let Some(api) = operation.api() else { return };
        let topic = if matches!(operation, Operation::Poll(_)) { "orders" } else { "invoices" };
        let topic = matches!(api, Api::Fetch | Api::Produce).then(|| topic.into());
        history
            .observed
            .requests
            .insert(RequestKind { process: by.process().into(), api, topic }, self.now);
        let client = Client { connected: self.now, ..Client::default() };
        let client = history.observed.clients.entry(by.clone()).or_insert(client);
        client.has_started |= api == Api::Fetch;
        client.last_requests.insert(api, self.now);
    }

    fn fetch(&self, history: &mut History, by: &mut Process, most: usize) -> bool {
        let offset = by.batch.end.try_into().unwrap();
        let client = history.observed.clients.get_mut(&*by.id).unwrap();
        let start = Start { at: self.now, offset, is_at_end: false };
        client.starts.entry(partition("orders")).or_insert(start);
        client.last_fetches.insert(partition("orders"), self.now);
        client.positions.insert(partition("orders"), offset);
        by.batch = by.batch.end..history.inputs().len().min(by.batch.end + most);
        let fetch = Fetch { at: self.now, by: by.id.clone(), topic: "orders".into() };
        for input in by.batch.clone() {
            history.inputs_mut()[input].fetches.push(fetch.clone());
            history.observed.active = self.now;
        }
        !by.batch.is_empty()
    }

    pub fn append(&self, history: &mut History, topic: &str, inputs: Range<usize>) {
        for input in inputs {
            let log = history.observed.logs.entry(partition(topic)).or_default();
            let offset = log.end;
            log.end += 1;
            log.has_tokens = true;
            history.inputs_mut()[input].records.push(Record {
                at: self.now,
                partition: partition(topic),
                offset,
                content: 0,
                key: Some(0),
                fields: None,
            });
            history.observed.active = self.now;
        }
    }

    fn produce(&mut self, history: &mut History, by: &Process) {
        let name = by.id.name();
        for input in by.batch.clone() {
            let batch = history.batches.len();
            history.inputs_mut()[input].batches.push(batch);
        }
        history.observed.batches.push(Batch {
            at: self.now,
            by: by.id.clone(),
            to: partition("invoices"),
            acks: Acks::All,
            sequence: None,
            transactional_id: self.transactions.contains_key(name).then(|| name.clone()),
            id: history.batches.len().try_into().unwrap(),
            content: 0,
            has_tokens: true,
            result: Some(ErrorCode::None),
            offset: None,
            response: Some(Reply { at: self.now, error: ErrorCode::None }),
        });
        match self.transactions.get_mut(name) {
            Some(transaction) => transaction.inputs = by.batch.clone(),
            None => self.append(history, "invoices", by.batch.clone()),
        }
    }

    fn commit(&mut self, history: &mut History, by: &Instance, position: usize) {
        self.committed = position;
        let offset = position.try_into().unwrap();
        history.observed.offsets.insert(reader(by, "orders"), [(0, offset)].into());
        history.observed.active = self.now;
        history.observed.commits.push(Commit {
            at: self.now,
            by: by.clone(),
            group: "group".into(),
            of: partition("orders"),
            offset,
            transactional_id: None,
            has_generation: true,
        });
    }

    /// Commits a transaction, and returns whether it was open.
    fn end(&mut self, history: &mut History, by: &Instance, id: &str) -> bool {
        let Some(transaction) = self.transactions.remove(id) else { return false };
        self.append(history, "invoices", transaction.inputs);
        if let Some(offset) = transaction.offset {
            self.commit(history, by, offset);
        }
        true
    }

    fn restore(&mut self, history: &mut History, by: &mut Process) {
        let Some(Checkpoint { transaction, position }) = self.checkpoint.clone() else { return };
        by.batch = position..position;
        self.end(history, &by.id, &transaction);
        let abort = EventKind::TransactionAborted(transaction);
        if history.events.iter().any(|event| event.kind == abort) {
            self.status.late_committer = Some(by.id.name().clone());
        }
    }
}

fn reader(instance: &Instance, topic: &str) -> Reader {
    Reader { process: instance.process().into(), topic: topic.into(), group: "group".into() }
}
