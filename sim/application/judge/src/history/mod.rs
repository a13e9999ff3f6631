//! The record of one trial: what the application did, and where each token is.
//!
//! A history is plain data. The verdict and the diagnosis read nothing else of a trial.

mod commits;
mod connections;
mod errors;
mod evaluations;
mod extra;
mod hang;
pub mod lineage;
mod log;
mod observed;
mod outputs;
mod replication;
mod samples;
mod signature;
mod steps;
mod system;
mod topics;
mod views;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::TopicName;
use seedlog::message::Api;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

pub use self::commits::CommitIndex;
pub use self::connections::{
    Connection, ConnectionOutcome, HostPort, RefusedWrite, RequestLine, TrialServer,
    describe_refusals,
};
pub use self::errors::ErrorCounts;
pub use self::evaluations::{BadRows, Evaluations, RestCheck};
pub use self::extra::{ExtraKind, ExtraRecord};
pub use self::hang::{Doubt, Hang, describe_duration};
use self::log::Journal;
pub use self::log::{InvalidLog, Observation, ObservationLog};
pub use self::observed::{Control, Observed};
pub use self::samples::{Conversion, Sample, TextForm, ValueType};
pub use self::signature::Signature;
pub use self::steps::{Slot, StepEvent, StepResult, Steps, names_only_entity};
pub use self::system::{Check, DirectServer, WrittenFile};
pub use self::topics::{TopicRequests, TopicTraffic, Turn};
use crate::call::{Access, Call, Operation, TableName};
pub use crate::event::{Event, EventKind};
use crate::fault::{Action, Fault};
pub use crate::fields::{Field, Fields};
use crate::history::lineage::Lineage;
use crate::instance::Instance;
pub use crate::instance::Name;
use crate::tokens::token;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub struct Partition {
    pub topic: TopicName,
    pub index: i32,
}

impl Partition {
    /// Returns whether a fault makes its records late.
    pub fn lags_in(&self, fault: &Fault) -> bool {
        fault.action == Action::Lag
            && fault.topic.as_deref() == Some(&*self.topic)
            && fault.partition.is_none_or(|index| index == self.index)
    }
}

impl Display for Partition {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// Where outputs go.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Destination {
    Topic(TopicName),
    Table(Name),
    /// A route of an HTTP service.
    Route(Operation),
    /// What `--check` reads.
    Sink,
}

impl Destination {
    pub const fn topic(&self) -> Option<&TopicName> {
        if let Destination::Topic(topic) = self { Some(topic) } else { None }
    }

    pub const fn table(&self) -> Option<&Name> {
        if let Destination::Table(table) = self { Some(table) } else { None }
    }

    /// Returns the topic, the dependency or the sink that has it.
    pub fn location(&self) -> Name {
        match self {
            Destination::Table(table) => TableName::parse(table).product.name.into(),
            Destination::Route(operation) => operation.dependency.clone(),
            Destination::Topic(_) | Destination::Sink => self.to_string().into(),
        }
    }

    /// Returns the name by which an option refers to it.
    pub fn option_name(&self) -> String {
        match self {
            Destination::Topic(name) | Destination::Table(name) => name.to_string(),
            Destination::Route(route) => format!("{} {route}", route.dependency),
            Destination::Sink => "sink".into(),
        }
    }

    /// Returns whether one of some names in an option refers to it.
    pub fn is_among(&self, names: &[String]) -> bool {
        match self {
            _ if names.is_empty() => false,
            Destination::Table(table) => TableName::parse(table).is_among(names),
            Destination::Route(route) if names.contains(&route.to_string()) => true,
            Destination::Topic(_) | Destination::Route(_) | Destination::Sink => {
                names.contains(&self.option_name())
            }
        }
    }

    /// Returns whether a call is an attempt to change it.
    pub fn is_written_by(&self, call: &Call) -> bool {
        match self {
            Destination::Table(table) => !call.is_read() && call.operation.is_on_table(table),
            Destination::Route(operation) => call.operation == *operation,
            Destination::Topic(_) | Destination::Sink => false,
        }
    }
}

impl Display for Destination {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Destination::Topic(topic) => f.write_str(topic),
            Destination::Table(table) => TableName::parse(table).fmt(f),
            Destination::Route(route) => write!(f, "{route} of {}", route.dependency),
            Destination::Sink => f.write_str("the sink"),
        }
    }
}

/// The history of one input.
#[derive(Clone, Debug)]
pub struct Trace {
    pub written: Instant,
    pub key: Option<Name>,
    /// For an input from outside Kafka, the topic is the name of the route or the option.
    pub partition: Partition,
    /// `None` for an input in a topic.
    pub submission: Option<Submission>,
    /// The fields of the successful response, if it is one of several copies.
    pub response: Option<Arc<Fields>>,
    /// The records with its token that a `read_committed` consumer can read, in the order in which
    /// they became readable. The first is the input itself, if that is in a topic.
    pub records: Vec<Record>,
    /// Its outputs outside Kafka.
    pub rows: BTreeMap<Destination, Rows>,
    /// The indexes of the calls that had or returned its token.
    pub calls: BTreeSet<usize>,
    pub fetches: Vec<Fetch>,
    /// The indexes of the batches that had its token.
    pub batches: Vec<usize>,
}

/// The rows or the effective calls with one token in one destination.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// When each was written, or else first seen.
    pub seen: Vec<Instant>,
    /// The most rows that were there at any time.
    pub max: usize,
    /// The fields of those that belong to no other input.
    pub fields: Vec<Arc<Fields>>,
    /// How often they have the token, which one list can have several times.
    pub occurrences: usize,
    /// How often the rows of a table or the sink have changed.
    pub revision: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Row {
    pub inputs: Vec<usize>,
    /// The input of each further occurrence of a token in one value.
    pub repeats: Vec<usize>,
    pub fields: Arc<Fields>,
    /// The time to live that it was given.
    pub expiry: Option<Duration>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Table {
    /// The paths of the primary key, and of the columns whose values come from a sequence.
    pub key: BTreeSet<String>,
    pub generated: BTreeSet<String>,
    pub rows: Vec<Row>,
}

/// The tables that have changed since a trial began.
pub type Tables = BTreeMap<Name, Arc<Table>>;

/// What is known about the stores of a trial, besides their current rows.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct DatabaseFacts {
    /// The changed tables before the first input, if they could be read.
    pub tables_at_start: Option<Tables>,
    pub advanced_sequences: usize,
    pub unlogged_tables: Vec<String>,
    /// The tables with a foreign key to each table.
    pub referring_tables: BTreeMap<String, Vec<String>>,
    /// The stores that a command such as `--check` has read.
    pub read_by_command: BTreeSet<Name>,
    /// The stores that a fault can crash.
    pub crashable: BTreeSet<Name>,
    /// The statements without a token that have found no row, as those of an idle job do.
    #[serde(default)]
    pub empty_polls: BTreeSet<Operation>,
}

/// The result of sending an input from outside Kafka.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Submission {
    Pending,
    /// It must arrive. `by` is the instance that responded.
    Accepted {
        at: Instant,
        by: Option<Instance>,
    },
    /// It may arrive or not.
    Failed(String),
    /// The same, but the status says that the request is wrong, so no sender repeats it.
    Invalid {
        at: Instant,
        by: Instance,
        reason: String,
    },
}

impl Submission {
    pub fn failure(&self) -> Option<&str> {
        match self {
            Submission::Failed(reason) | Submission::Invalid { reason, .. } => Some(reason),
            Submission::Pending | Submission::Accepted { .. } => None,
        }
    }
}

/// A record without a token in an output topic, such as a new total for its key.
#[derive(Clone, Debug)]
pub struct Update {
    pub at: Instant,
    pub topic: TopicName,
    pub fields: Arc<Fields>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Record {
    pub at: Instant,
    pub partition: Partition,
    pub offset: i64,
    /// The hash of the key and the value.
    pub content: u64,
    /// The hash of the key, unless that is null or empty.
    pub key: Option<u64>,
    /// `None` for an input.
    pub fields: Option<Arc<Fields>>,
}

/// The delivery of a record to an instance.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Fetch {
    pub at: Instant,
    pub by: Instance,
    pub topic: TopicName,
}

/// An attempt to write records to one partition.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Batch {
    pub at: Instant,
    pub by: Instance,
    pub to: Partition,
    pub acks: Acks,
    /// `None` if the producer is not idempotent.
    pub sequence: Option<Sequence>,
    pub transactional_id: Option<Name>,
    /// The hash of the partition, the sequence and the records. A retry has the same one.
    pub id: u64,
    /// The hash of the records alone.
    pub content: u64,
    pub has_tokens: bool,
    /// The result at the broker, which the application may not have received.
    pub result: Option<ErrorCode>,
    /// The offset that the broker gave its first record.
    pub offset: Option<i64>,
    pub response: Option<Reply>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
pub struct Sequence {
    pub producer: i64,
    pub epoch: i16,
    pub first: i32,
}

/// A response that the application received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Reply {
    pub at: Instant,
    pub error: ErrorCode,
}

impl Batch {
    /// Returns the response if it was an error.
    pub fn failure(&self) -> Option<Reply> {
        self.response.filter(|reply| !reply.error.is_ok())
    }

    /// Returns when the application received a response without an error.
    pub fn acknowledged(&self) -> Option<Instant> {
        self.response.filter(|reply| reply.error.is_ok()).map(|reply| reply.at)
    }
}

/// What a partition's log has of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Logged {
    Readable,
    Aborted,
    Absent,
}

/// An offset commit that took effect.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Commit {
    /// When the application sent it.
    pub at: Instant,
    pub by: Instance,
    pub group: Name,
    pub of: Partition,
    pub offset: i64,
    pub transactional_id: Option<Name>,
    /// Whether the coordinator could check that the instance still was a member.
    pub has_generation: bool,
}

impl Commit {
    pub fn passes(&self, record: &Record) -> bool {
        self.of == record.partition && self.offset > record.offset
    }
}

/// The committed offset of a reader.
#[derive(Clone, Copy, Debug)]
pub struct Committed<'a> {
    pub process: &'a str,
    pub offset: i64,
}

/// A request that ended a transaction.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct TransactionEnd {
    /// When the application sent it.
    pub at: Instant,
    pub by: Instance,
    pub transactional_id: Name,
    pub is_commit: bool,
    /// Whether the application received a response without an error.
    pub is_acknowledged: bool,
}

/// A kind of request of a process. Only Produce and Fetch have a topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct RequestKind {
    pub process: String,
    pub api: Api,
    pub topic: Option<TopicName>,
}

/// A process that commits offsets of a topic, and its group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Reader {
    pub process: String,
    pub topic: TopicName,
    pub group: Name,
}

/// The first fetch of an instance from a partition.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct Start {
    pub at: Instant,
    pub offset: i64,
    /// Whether the instance had looked up the end of the partition, and only that.
    pub is_at_end: bool,
}

/// How often in a row an instance has received the records from one offset on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Refetches {
    pub offset: i64,
    pub count: usize,
}

/// What an instance has sent to the cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Client {
    pub connected: Instant,
    /// Whether it has fetched, or has got its assignment.
    pub has_started: bool,
    /// The offset of its latest fetch from each partition.
    pub positions: BTreeMap<Partition, i64>,
    pub starts: BTreeMap<Partition, Start>,
    #[serde(skip)]
    pub refetches: BTreeMap<Partition, Refetches>,
    /// The offsets in its latest commit requests, which need not have taken effect.
    #[serde(skip)]
    pub sent_offsets: BTreeMap<Partition, i64>,
    /// When it last sent each kind of request, and a fetch for each partition.
    pub last_requests: BTreeMap<Api, Instant>,
    pub last_fetches: BTreeMap<Partition, Instant>,
    /// When it first received the first record of a partition of each preloaded topic.
    pub loaded: BTreeMap<TopicName, Instant>,
    /// The limits and the isolation level of its fetches.
    pub fetch_max_bytes: u32,
    pub partition_max_bytes: u32,
    pub reads_committed: bool,
    /// When each of its members was active, by group and member ID.
    pub members: BTreeMap<Name, BTreeMap<Name, Range<Instant>>>,
    pub session_timeout: Option<Duration>,
    pub max_poll_interval: Option<Duration>,
    pub transaction_timeouts: BTreeMap<Name, Duration>,
}

/// The readable part of a partition.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Log {
    /// The offset after the last readable record.
    pub end: i64,
    pub has_tokens: bool,
    pub leader: i32,
}

/// The process that takes inputs on a port.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ServerRole {
    pub process: String,
    /// Whether it ignores `{http-port}`.
    pub chooses_port: bool,
}

/// The observations of a trial, and the views that [`History::observe`] derives from them.
#[derive(Clone, Debug, Default)]
pub struct History {
    pub observed: Observed,
    /// It is kept only if the trial is recorded.
    journal: Option<Journal>,
    inputs: Vec<Trace>,
    updates: Vec<Update>,
    calls: Vec<Call>,
    tables: Tables,
    tables_after_first_pass: Tables,
    lineage: Lineage,
}

impl Deref for History {
    type Target = Observed;

    fn deref(&self) -> &Observed {
        &self.observed
    }
}

impl Trace {
    pub const fn new(written: Instant, key: Option<Name>, partition: Partition) -> Trace {
        Trace {
            written,
            key,
            partition,
            submission: None,
            response: None,
            records: Vec::new(),
            rows: BTreeMap::new(),
            calls: BTreeSet::new(),
            fetches: Vec::new(),
            batches: Vec::new(),
        }
    }

    pub const fn is_accepted(&self) -> bool {
        matches!(self.submission, Some(Submission::Accepted { .. }))
    }

    /// Returns why it was not accepted from outside Kafka.
    pub fn failure(&self) -> Option<&str> {
        self.submission.as_ref()?.failure()
    }

    /// Returns the records with its token in a topic, without the input itself.
    pub fn outputs_in<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Record> {
        self.outputs().filter(move |record| *record.partition.topic == *topic)
    }

    /// Returns the records with its token that the application wrote.
    pub fn outputs(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().skip(usize::from(self.is_in_log()))
    }

    /// Returns whether it is a record, and has become readable.
    pub fn is_in_log(&self) -> bool {
        self.submission.is_none()
            && self.records.first().is_some_and(|record| record.fields.is_none())
    }

    /// An output that names only the entity can precede its first input, if another copy was first.
    fn add_record(&mut self, record: Record) {
        let is_input = record.fields.is_none() && self.submission.is_none() && !self.is_in_log();
        let earlier = self.outputs().filter(|other| other.at <= record.at).count();
        let position = if is_input { 0 } else { usize::from(self.is_in_log()) + earlier };
        self.records.insert(position, record);
    }

    /// Returns when each of its outputs in a destination was first seen.
    pub fn arrivals(&self, destination: &Destination) -> Vec<Instant> {
        match destination.topic() {
            Some(topic) => self.outputs_in(topic).map(|record| record.at).collect(),
            None => self.rows.get(destination).map(|rows| rows.seen.clone()).unwrap_or_default(),
        }
    }

    /// Returns the fields of its outputs in a destination.
    pub fn fields_in<'a>(&'a self, destination: &'a Destination) -> Vec<&'a Fields> {
        if let Some(topic) = destination.topic() {
            return self.outputs_in(topic).filter_map(|record| record.fields.as_deref()).collect();
        }
        let rows = self.rows.get(destination).into_iter().flat_map(|rows| &rows.fields);
        rows.map(Arc::as_ref).collect()
    }

    /// Returns how often its outputs in a destination have its token.
    pub fn occurrences(&self, input: usize, destination: &Destination) -> usize {
        if destination.topic().is_none() {
            return self.rows.get(destination).map_or(0, |rows| rows.occurrences);
        }
        let fields = self.fields_in(destination).into_iter().flatten();
        let items = fields.filter(|(path, _)| path.starts_with("value") && path.contains('['));
        let token = LazyCell::new(|| token(input));
        items.filter(|(_, field)| field.text().is_some_and(|text| text.contains(&*token))).count()
    }

    /// Returns the times of its outputs outside Kafka.
    pub fn row_times(&self) -> impl Iterator<Item = Instant> {
        self.rows.values().flat_map(|rows| rows.seen.iter().copied())
    }

    pub fn has_rows(&self) -> bool {
        self.row_times().next().is_some()
    }

    /// Returns whether it has led to a row or to a record.
    pub fn has_outputs(&self) -> bool {
        self.has_rows() || self.outputs().next().is_some()
    }

    /// Returns whether a destination had a row with its token that is gone.
    pub fn has_deleted_row(&self, destination: &Destination) -> bool {
        self.rows.get(destination).is_some_and(|rows| rows.max > rows.seen.len())
    }
}

impl History {
    pub fn add_event(&mut self, at: Instant, instance: &Instance, kind: EventKind) {
        self.observed.events.push(Event { at, instance: instance.clone(), kind });
    }

    /// Returns the start of the round at some time. The faults of earlier rounds had ended by then.
    pub fn round_start(&self, at: Instant) -> Instant {
        self.round_starts.iter().copied().rfind(|start| *start <= at).unwrap_or(Instant::ZERO)
    }

    pub fn events_of_round_at(&self, at: Instant) -> impl Iterator<Item = &Event> {
        let start = self.round_start(at);
        self.events.iter().filter(move |event| self.round_start(event.at) == start)
    }

    /// Returns whether an instance has started with the command of `upgrade`.
    pub fn is_upgraded(&self, instance: &Instance) -> bool {
        let earlier = self.events.iter().take_while(|event| event.instance != *instance);
        let changes = earlier
            .filter_map(Event::fault)
            .filter(|fault| fault.action.changes_version() && fault.process == instance.process());
        changes.last().is_some_and(|fault| fault.action == Action::Upgrade)
    }

    /// Returns the number of instances of a process that have started and not stopped.
    pub fn instance_count(&self, process: &str) -> usize {
        let events = self.events.iter().filter(|event| event.instance.process() == process);
        let starts = events.clone().filter(|event| event.kind == EventKind::Started).count();
        starts.saturating_sub(events.filter(|event| event.is_stop()).count())
    }

    pub fn is_redelivered(&self, input: usize) -> bool {
        let mut deliveries = BTreeSet::new();
        let mut fetches = self.inputs[input].fetches.iter();
        fetches.any(|fetch| !deliveries.insert((&fetch.topic, fetch.by.process())))
    }

    /// Returns whether an input was delivered again, or a write for it has failed.
    pub fn is_disturbed(&self, input: usize) -> bool {
        self.is_redelivered(input)
            || self.calls_of(input).any(|call| call.failure.is_some())
            || self.batches_of(input).any(|batch| batch.failure().is_some())
    }

    /// Returns the statements with which the application finds inputs without knowing them.
    pub fn polls(&self) -> BTreeSet<&Operation> {
        (self.calls.iter())
            .filter(|call| call.returned.first().is_some_and(|input| call.has_polled(*input)))
            .map(|call| &call.operation)
            .collect_tree()
    }

    pub fn is_polled(&self, table: &str) -> bool {
        self.polls().iter().any(|poll| poll.is_on_table(table))
    }

    pub fn partition_count(&self, topic: &str) -> usize {
        self.logs.keys().filter(|partition| *partition.topic == *topic).count()
    }

    /// Returns whether an input may have more work left when all its tokens have arrived.
    pub fn has_indirect_outputs(&self) -> bool {
        let mut writes = self.calls_since_first_input().filter(|call| call.has_effect());
        writes.any(|call| {
            !call.has_tokens()
                || call.operation.access == Access::Update
                || (call.overwrites && call.occurrence > 1)
        }) || (!self.calls.is_empty() && self.batches.iter().any(|batch| !batch.has_tokens))
    }

    pub fn has_tokens_in_tables(&self) -> bool {
        self.tables.values().flat_map(|table| &table.rows).any(|row| !row.inputs.is_empty())
    }

    /// Returns the inputs so far, without the failed requests that the tables show not to have
    /// arrived.
    pub fn arrived_inputs(&self) -> Vec<usize> {
        let is_known = self.has_tokens_in_tables();
        let is_absent = |trace: &Trace| is_known && trace.failure().is_some() && !trace.has_rows();
        (0..self.inputs.len().max(1))
            .filter(|input| {
                !self.inputs.get(*input).is_some_and(is_absent) && !self.is_aborted(*input)
            })
            .collect()
    }

    pub fn table(&self, name: &str) -> Option<&Table> {
        self.tables.get(name).map(|table| &**table)
    }

    pub fn calls_of(&self, input: usize) -> impl DoubleEndedIterator<Item = &Call> {
        self.inputs[input].calls.iter().map(|index| &self.calls[*index])
    }

    /// Returns the calls without those of the first start, such as migrations.
    pub fn calls_since_first_input(&self) -> impl Iterator<Item = &Call> {
        let first = self.inputs.first().map_or(Instant::FAR, |trace| trace.written);
        self.calls.iter().filter(move |call| call.at >= first)
    }

    /// Returns the attempts to write a record with the token of an input.
    pub fn batches_of(&self, input: usize) -> impl DoubleEndedIterator<Item = &Batch> {
        self.inputs[input].batches.iter().map(|index| &self.batches[*index])
    }

    /// Returns what the log has of this attempt.
    pub fn logged(&self, batch: &Batch) -> Logged {
        let error = batch.result.or(batch.response.map(|reply| reply.error));
        let copies = self.logged.get(&batch.id).filter(|_| error.is_none_or(ErrorCode::is_ok));
        let Some(copies) = copies else { return Logged::Absent };
        let found = match batch.offset {
            Some(offset) => copies.get_key_value(&offset),
            None if batch.sequence.is_some() || batch.acks == Acks::None => {
                copies.first_key_value()
            }
            // A retry has the same ID, and the copy at its offset is not this attempt.
            None => copies.iter().find(|(offset, _)| {
                let mut attempts = self.batches.iter().filter(|other| other.id == batch.id);
                attempts.all(|other| other.offset != Some(**offset))
            }),
        };
        found.map_or(Logged::Absent, |(_, state)| *state)
    }

    /// Returns the request that ended the transaction of a batch.
    pub fn end_of(&self, batch: &Batch) -> Option<&TransactionEnd> {
        let id = batch.transactional_id.as_ref()?;
        let mut later = self.transaction_ends.iter().filter(|end| end.at >= batch.at);
        later.find(|end| end.transactional_id == *id && end.by == batch.by)
    }

    /// Returns the records of an input in the topics whose offsets the application commits.
    fn records_with_readers(&self, input: usize) -> impl Iterator<Item = &Record> {
        let records = self.inputs[input].records.iter();
        records.filter(|record| self.offsets.keys().any(|by| by.topic == record.partition.topic))
    }

    pub fn has_reader(&self, input: usize) -> bool {
        self.records_with_readers(input).next().is_some()
    }

    /// Returns whether every reader of an input's token has committed past it. Without a reader,
    /// a restart must have given the application the chance to go back to it.
    pub fn is_passed(&self, input: usize) -> bool {
        (input < self.restarted_after || self.has_reader(input))
            && self.records_with_readers(input).all(|record| self.is_record_passed(record))
    }

    /// Returns whether any process subscribes to a topic, or fetches from it.
    pub fn is_read(&self, topic: &TopicName) -> bool {
        self.subscriptions.contains(topic)
            || self
                .requests
                .keys()
                .any(|request| request.api == Api::Fetch && request.topic.as_ref() == Some(topic))
    }

    pub fn has_sent(&self, process: &str, api: Api) -> bool {
        self.requests.keys().any(|kind| kind.process == process && kind.api == api)
    }

    /// Returns whether a process is a member of a group.
    pub fn is_member(&self, process: &str) -> bool {
        self.has_sent(process, Api::JoinGroup)
            || self.has_sent(process, Api::ConsumerGroupHeartbeat)
    }

    /// Returns whether a process reads records, or is about to.
    pub fn is_consumer(&self, process: &str) -> bool {
        let apis = [Api::Fetch, Api::OffsetFetch, Api::ListOffsets];
        self.is_member(process) || apis.into_iter().any(|api| self.has_sent(process, api))
    }

    pub fn updates_in<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = &'a Update> {
        self.updates.iter().filter(move |update| *update.topic == *topic)
    }

    pub fn has_tokens(&self, topic: &str) -> bool {
        self.logs.iter().any(|(partition, log)| *partition.topic == *topic && log.has_tokens)
    }

    /// Returns the events of an instance from some time on.
    pub fn events_of<'a>(
        &'a self,
        instance: &'a str,
        since: Instant,
    ) -> impl Iterator<Item = &'a Event> {
        self.events.iter().filter(move |event| *event.instance == *instance && event.at >= since)
    }

    /// Returns how the latest check failed.
    pub fn check_failure(&self) -> Option<&str> {
        self.checks.last()?.failure.as_deref()
    }
}
