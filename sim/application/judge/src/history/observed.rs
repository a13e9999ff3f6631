//! What a trial has observed, apart from the traffic that must be attributed to inputs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{
    Batch, Check, Client, Commit, Connection, DatabaseFacts, DirectServer, Doubt, ErrorCounts,
    Evaluations, Event, ExtraRecord, Hang, Log, Logged, Name, Partition, Reader, RefusedWrite,
    RequestKind, ServerRole, Signature, Steps, TopicTraffic, TransactionEnd, WrittenFile,
};
use crate::clock::ClockKind;
use crate::instance::Instance;

/// A run without faults that tells a failure from a harmless explanation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Control {
    /// The later passes send each input to the next partition, which a filter would not notice.
    OtherPartitions,
    /// A check that expects a fixed number of inputs fails with fewer too.
    FewerInputs,
}

/// Recordings store this, so fields can only be added.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Observed {
    pub clock: ClockKind,
    /// The real time of the first pass in which little or nothing was skipped, without faults.
    pub unskipped: Duration,
    /// Whether the application uses a server that keeps the real time.
    pub has_outside_server: bool,
    /// What commands have tried to reach, apart from the addresses of placeholders.
    pub connections: Vec<Connection>,
    pub refused_writes: BTreeSet<RefusedWrite>,
    /// When the first of those was refused that may have been for an output.
    pub refused_at: Option<Instant>,
    pub traffic: TopicTraffic,
    /// Known only in a run without faults.
    pub logged_errors: ErrorCounts,
    /// The errors that it logged with the token of each input, in a run without faults.
    pub input_errors: BTreeMap<usize, Vec<String>>,
    /// The files that it wrote, by their paths with `*` for generated parts.
    pub files: BTreeMap<String, WrittenFile>,
    /// The servers that it was allowed to use without a proxy.
    pub direct_servers: BTreeMap<String, DirectServer>,
    /// How a run without faults differs from the ordinary ones.
    pub control: Option<Control>,
    pub hang: Option<Hang>,
    /// It is about the last round, and keeps the test from holding.
    pub doubt: Option<Doubt>,
    pub extra_records: Vec<ExtraRecord>,
    /// When the test added each partition to an existing topic.
    pub added_partitions: BTreeMap<Partition, Instant>,
    pub round_starts: Vec<Instant>,
    /// The first input of each later pass, in a run without faults.
    pub passes: Vec<usize>,
    /// Whether the inputs are a fixed sequence of two passes.
    pub is_fixed: bool,
    /// The number of inputs that the application had when it was last restarted without a fault.
    pub restarted_after: usize,
    pub database: DatabaseFacts,
    /// Whether any record is not replicated yet, or is in an open transaction.
    pub has_unreadable_records: bool,
    pub preloaded: BTreeSet<TopicName>,
    pub server: Option<ServerRole>,
    pub registry_requests: u64,
    pub batches: Vec<Batch>,
    /// For each batch ID, its copies in the log by their first offsets.
    pub logged: BTreeMap<u64, BTreeMap<i64, Logged>>,
    pub commits: Vec<Commit>,
    pub transaction_ends: Vec<TransactionEnd>,
    pub events: Vec<Event>,
    pub checks: Vec<Check>,
    pub evaluations: Evaluations,
    pub steps: Steps,
    /// When each kind of request was last sent.
    pub requests: BTreeMap<RequestKind, Instant>,
    /// The committed offset of each reader in each partition, by the partition's index.
    pub offsets: BTreeMap<Reader, BTreeMap<i32, i64>>,
    /// The groups that keep their names from one start to the next. `None` means all.
    pub stable_groups: Option<BTreeSet<Name>>,
    /// The topics that any member has subscribed to.
    pub subscriptions: BTreeSet<TopicName>,
    /// The topics that the application has looked up while they did not exist.
    pub absent_topics: BTreeSet<TopicName>,
    /// The stopped instances whose sessions have not timed out, with the simulated clock.
    pub stopped_members: Vec<Instance>,
    pub clients: BTreeMap<Instance, Client>,
    pub signatures: BTreeMap<String, Signature>,
    pub logs: BTreeMap<Partition, Log>,
    /// The inputs with a record that is not replicated yet, or is in an open transaction.
    pub unreadable: BTreeSet<usize>,
    /// When a record or an offset last moved.
    pub active: Instant,
    /// When an instance last started, or took a step to join its group.
    pub joined: Instant,
}
