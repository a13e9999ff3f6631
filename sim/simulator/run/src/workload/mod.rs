//! The client workload: producers that send unique records, consumers that read everything, and an
//! admin client.
//!
//! Every operation ends as ok, fail (certainly without effect) or info (unknown). Checkers need
//! this distinction, or they would report violations in a correct cluster.

mod acts;
mod admin;
mod consumer;
mod event;
mod feeder;
mod member;
mod pace;
mod pool;
mod producer;
mod rare_calls;
mod transactor;

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::AcksSetting;
use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, TopicName};
use seedlog::op::{Op, Outcome, SeekTo};
use seedlog::time::Instant;
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::script::Role;
use seedlog_invariants::Decision;
use seedlog_world::{Lifecycle, ProcessId, Seed, World};

use self::rare_calls::RareCalls;

pub use admin::{AdminClient, created};
pub use consumer::ConsumerClient;
pub use event::{ClientEvent, Sent};
pub use feeder::{FeedSend, Feeder};
pub use member::MemberClient;
pub use producer::{ProducerClient, source};
pub use transactor::{Due, Next, TransactionTotals, Transactor};

/// The number of operations by result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub ok: u64,
    pub fail: u64,
    pub info: u64,
}

/// The clients of a run.
#[derive(Clone, Debug)]
pub struct Workload {
    pub producers: Vec<ProducerClient>,
    /// The group members. They are the first consumers by number.
    pub members: Vec<MemberClient>,
    /// The consumers without a group.
    pub consumers: Vec<ConsumerClient>,
    pub admin: AdminClient,
    pub feeders: Vec<Feeder>,
    pub history: History,
    /// Whether producers send automatically.
    pub sending: bool,
    /// Whether sends come from a recording instead.
    is_replay: bool,
    /// Whether transactional producers begin transactions automatically.
    automatic: bool,
    /// Whether stopped clients restart automatically. In a scripted scenario, the script restarts
    /// them.
    supervised: bool,
    /// The highest acknowledged offset by topic and partition, or -1 if there is none. Records of a
    /// transaction count once it commits.
    pub acked: Vec<Vec<i64>>,
    /// The number of acknowledged records, by topic and partition.
    responses: Vec<Vec<i64>>,
    /// Whether `acked` holds the last acknowledged offset instead of the highest. With acks=1, a
    /// new leader may reuse offsets.
    falls_back: bool,
    topics: Vec<TopicName>,
    /// The events that have not been forwarded to the checkers yet.
    pub events: Vec<ClientEvent>,
    /// The clients that their applications are closing in order to recreate them.
    pub closing: Vec<ProcessId>,
    /// The processes that have completed a controlled shutdown.
    pub closed: Vec<ProcessId>,
    /// The members whose applications have failed on a record.
    pub crashing: Vec<ProcessId>,
    /// The timers that clients have requested.
    pub timers: Vec<(ProcessId, Instant)>,
    /// The records of the clients outside the simulation.
    pub external: BTreeMap<ProcessId, ExternalTotals>,
}

/// The records that a client outside the simulation has written and read.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExternalTotals {
    pub acked: u64,
    pub consumed: u64,
}

/// The range of call IDs per incarnation, so that incarnations never share an ID.
const CALLS_PER_INCARNATION: u64 = 1 << 40;

/// Returns a table by topic and partition in which every entry is `value`.
fn per_partition(scenario: &Scenario, value: i64) -> Vec<Vec<i64>> {
    scenario.topics.iter().map(|topic| (0..topic.partitions).map(|_| value).collect()).collect()
}

/// Returns the error of a call that failed or may have failed.
pub(crate) fn error_of(outcome: &Outcome) -> Option<ErrorCode> {
    let (Outcome::Failed(error) | Outcome::Unknown(error)) = outcome else { return None };
    Some(*error)
}

/// Returns the seek that retries a batch, if a poll failed because the batch was unreadable.
fn retry_seek(world: &World<Process>, process: ProcessId) -> Option<Op> {
    let Some(Process::Consumer(consumer)) = world.node(process) else { return None };
    let (topic, partition, offset) = consumer.unreadable()?;
    Some(Op::Seek { topic, partition, to: SeekTo::Offset(offset) })
}

impl Workload {
    #[must_use]
    pub fn new(scenario: &Scenario, cluster: &Cluster, seed: Seed) -> Self {
        let producers = cluster.all(Role::Producer);
        let producers = producers.map(|process| ProducerClient::new(scenario, seed, process));
        let mut members = Vec::new();
        let mut consumers = Vec::new();
        for (number, process) in (0..).zip(cluster.all(Role::Consumer)) {
            match &scenario.group {
                Some(group) if number < group.members => {
                    members.push(MemberClient::new(scenario, group, seed, number, process));
                }
                Some(_) | None => consumers.push(
                    ConsumerClient::new(scenario, number, process)
                        .with_rare_calls(RareCalls::new(scenario, seed, process)),
                ),
            }
        }
        let feeders = (0..).zip(cluster.all(Role::Feed)).zip(&scenario.feeds);
        let feeders =
            feeders.map(|((number, process), table)| Feeder::new(table, seed, number, process));
        Workload {
            producers: producers.collect(),
            members,
            consumers,
            admin: AdminClient::new(cluster.admin()),
            feeders: feeders.collect(),
            history: History::default(),
            sending: false,
            is_replay: false,
            automatic: scenario.workload.automatic,
            supervised: scenario.steps.is_empty(),
            responses: per_partition(scenario, 0),
            acked: per_partition(scenario, -1),
            falls_back: scenario.producer.acks == AcksSetting::Leader,
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            events: Vec::new(),
            closing: Vec::new(),
            closed: Vec::new(),
            crashing: Vec::new(),
            timers: Vec::new(),
            external: BTreeMap::new(),
        }
    }

    /// Resets or starts a client when its process stops or starts.
    pub fn lifecycle(
        &mut self,
        world: &mut World<Process>,
        cluster: &Cluster,
        process: ProcessId,
        change: Lifecycle,
    ) {
        let name = cluster.who(process);
        let index = usize::try_from(name.number - 1).expect("the client number fits usize");
        let gone = match change {
            Lifecycle::Crashed | Lifecycle::PowerLost | Lifecycle::Halted => true,
            Lifecycle::Started => false,
            Lifecycle::Paused | Lifecycle::Resumed | Lifecycle::Wiped => return,
        };
        match (name.role, gone) {
            (Role::Producer, true) => {
                self.history.info += self.producers[index].gone(&mut self.events);
            }
            (Role::Producer, false) if self.automatic => {
                self.producers[index].init(world);
            }
            (Role::Consumer, gone) => match index.checked_sub(self.members.len()) {
                None if gone => self.members[index].gone(),
                None => self.members[index].started(world),
                Some(index) if gone => self.consumers[index].gone(),
                Some(index) => self.consumers[index].started(world),
            },
            (Role::Admin, true) => self.history.info += self.admin.gone(),
            (Role::Feed, true) => self.history.info += self.feeders[index].gone(),
            (Role::Producer | Role::Admin | Role::Feed, false)
            | (Role::Broker | Role::Controller | Role::Store | Role::App, _) => {}
        }
    }

    /// Handles the result of a client call.
    pub fn returned(
        &mut self,
        world: &mut World<Process>,
        cluster: &Cluster,
        process: ProcessId,
        call: CallId,
        outcome: &Outcome,
    ) {
        let name = cluster.who(process);
        let index = usize::try_from(name.number - 1).expect("the client number fits usize");
        match name.role {
            Role::Producer => self.producer_returned(index, call, outcome),
            Role::Consumer => match index.checked_sub(self.members.len()) {
                None => self.member_returned(world, index, call, outcome),
                Some(index) => {
                    if let Some(records) = self.consumers[index].returned(world, call, outcome) {
                        self.history.ok += 1;
                        self.events
                            .push(ClientEvent::Polled { consumer: name.number - 1, records });
                    }
                }
            },
            Role::Admin => {
                self.count(outcome);
                self.admin.returned(call, outcome);
            }
            Role::Feed => {
                let by = Arc::clone(world.name(process));
                let Some(fed) = self.feeders[index].returned(&by, call, outcome) else { return };
                self.count(outcome);
                if let Outcome::Sent { partition, offset, .. } = outcome {
                    self.note_offset(&fed.topic, *partition, offset.0);
                }
                self.events.push(ClientEvent::Fed(fed));
            }
            // The only call that an application receives is the one to close.
            Role::App if *outcome == Outcome::Done => self.closed.push(process),
            Role::Broker | Role::Controller | Role::Store | Role::App => {}
        }
    }

    fn producer_returned(&mut self, index: usize, call: CallId, outcome: &Outcome) {
        let producer = &mut self.producers[index];
        let process = producer.process;
        if producer.is_closed_by(call) && producer.is_stopping() {
            return self.closed.push(process);
        }
        if producer.is_closed_by(call) && !self.closing.contains(&process) {
            return self.closing.push(process);
        }
        let next = match producer.on_control_result(call, outcome, &mut self.events) {
            Some(next) => {
                self.note_ended(index);
                next
            }
            None => {
                let Some(sent) = producer.returned(call, outcome) else { return };
                let next = producer.sent_in_transaction(&sent);
                if producer.transactor.is_none()
                    && let Outcome::Sent { partition, offset, .. } = sent.outcome
                {
                    self.note_offset(&sent.topic, partition, offset.0);
                }
                self.events.push(ClientEvent::Sent(sent));
                next
            }
        };
        self.count(outcome);
        // In a scripted scenario, the script restarts the client.
        let is_stopping = self.producers[index].is_stopping();
        if next == Next::NewLife
            && self.automatic
            && !is_stopping
            && !self.closing.contains(&process)
        {
            self.closing.push(process);
        }
    }

    /// Counts the records of a committed transaction as acknowledged.
    fn note_ended(&mut self, index: usize) {
        let committed = matches!(
            self.events.last(),
            Some(ClientEvent::Ended(transaction, Decision::Commit, Outcome::Done))
                if transaction.source == self.producers[index].source()
        );
        if committed && let Some(transactor) = &mut self.producers[index].transactor {
            for (topic, partition, offset) in transactor.take_offsets() {
                self.note_offset(&topic, partition, offset);
            }
        }
    }

    fn member_returned(
        &mut self,
        world: &mut World<Process>,
        index: usize,
        call: CallId,
        outcome: &Outcome,
    ) {
        let member = &mut self.members[index];
        let before = self.events.len();
        let timer = member.returned(world, call, outcome);
        self.events.append(&mut member.events);
        let process = member.process;
        // This error is fatal for Kafka clients: another member may have the same
        // `group.instance.id`.
        let is_fenced = *outcome == Outcome::Failed(ErrorCode::FencedInstanceId);
        if is_fenced && self.supervised && !self.closing.contains(&process) {
            self.closing.push(process);
        }
        self.timers.extend(timer.map(|at| (process, at)));
        if member.has_failed() {
            self.crashing.push(process);
        }
        if member.is_closed() {
            self.closed.push(process);
        }
        if self.events.len() > before {
            self.count(outcome);
        }
    }

    /// Handles a client's timer.
    pub fn timer(&mut self, world: &mut World<Process>, process: ProcessId) {
        if let Some(member) = self.members.iter_mut().find(|member| member.process == process)
            && world.is_up(process)
        {
            let timer = member.timer(world);
            if member.has_failed() {
                self.crashing.push(process);
            }
            self.timers.extend(timer.map(|at| (process, at)));
            self.events.append(&mut member.events);
        }
    }

    fn count(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Done
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => self.history.ok += 1,
            Outcome::Failed(_) => self.history.fail += 1,
            Outcome::Unknown(_) => self.history.info += 1,
        }
    }

    /// Returns a counter per topic and partition that grows with each acknowledged record.
    #[must_use]
    pub fn advance(&self) -> &[Vec<i64>] {
        if self.falls_back { &self.responses } else { &self.acked }
    }

    /// The number of acknowledged records, by topic and partition.
    #[must_use]
    pub fn answered(&self) -> &[Vec<i64>] {
        &self.responses
    }

    fn note_offset(&mut self, topic: &TopicName, partition: i32, offset: i64) {
        let Ok(partition) = usize::try_from(partition) else { return };
        let Some(topic) = self.topics.iter().position(|name| name == topic) else { return };
        let Some(highest) = self.acked[topic].get_mut(partition) else { return };
        *highest = if self.falls_back { offset } else { (*highest).max(offset) };
        self.responses[topic][partition] += 1;
    }

    /// Returns the number of pending sends.
    #[must_use]
    pub fn pending(&self) -> u64 {
        let fed: u64 = self.feeders.iter().map(Feeder::pending).sum();
        fed + self.producers.iter().map(ProducerClient::pending).sum::<u64>()
    }

    /// Describes a transactional producer that is not ready for its next transaction. Permanently
    /// failed producers are ignored.
    #[must_use]
    pub fn unfinished(&self, gone: &[ProcessId]) -> Option<String> {
        let is_busy = |one: &&ProducerClient| !one.is_free() && !gone.contains(&one.process);
        let busy = self.producers.iter().find(is_busy)?;
        Some(format!("producer p{} cannot begin a transaction", busy.number() + 1))
    }

    /// Returns how often producers and members were fenced.
    #[must_use]
    pub fn fenced(&self) -> u64 {
        let members: u64 = self.members.iter().map(|member| member.fenced).sum();
        members + self.producers.iter().map(|p| p.transactions().fenced).sum::<u64>()
    }

    /// Returns the number of records that consumers have received.
    #[must_use]
    pub fn consumed(&self) -> u64 {
        let members: u64 = self.members.iter().map(|member| member.consumed).sum();
        let external: u64 = self.external.values().map(|totals| totals.consumed).sum();
        members + external + self.consumers.iter().map(|consumer| consumer.consumed).sum::<u64>()
    }

    /// Returns the number of acknowledged records of producers.
    #[must_use]
    pub fn acknowledged(&self) -> u64 {
        let external: u64 = self.external.values().map(|totals| totals.acked).sum();
        external + self.producers.iter().map(|producer| producer.totals.acked).sum::<u64>()
    }

    /// Describes a consumer without a group that has not read up to the `expected` offsets, by
    /// topic and partition. Permanently failed consumers are ignored.
    #[must_use]
    pub fn unread(&self, expected: &[Vec<i64>], gone: &[ProcessId]) -> Option<String> {
        for consumer in self.consumers.iter().filter(|one| !gone.contains(&one.process)) {
            if let Some((topic, partition, position)) = consumer.behind(expected) {
                let highest = expected[topic][partition];
                return Some(format!(
                    "consumer k{} is at offset {position} of {}-{partition}, but offset \
                     {highest} was acknowledged",
                    consumer.number + 1,
                    self.topics[topic],
                ));
            }
        }
        None
    }

    /// Describes a partition that the group has not read up to its `expected` offset. Returns
    /// `None` if all members have failed permanently.
    #[must_use]
    pub fn unread_by_group(&self, expected: &[Vec<i64>], gone: &[ProcessId]) -> Option<String> {
        let first = self.members.iter().find(|member| !gone.contains(&member.process))?;
        for (topic, highest) in expected.iter().enumerate() {
            for (partition, highest) in highest.iter().enumerate() {
                let reached = self.members.iter().map(|member| member.reached[topic][partition]);
                let reached = reached.max().unwrap_or(-1);
                if reached < *highest {
                    return Some(format!(
                        "group {} has read {}-{partition} up to offset {reached}, but offset \
                         {highest} was acknowledged",
                        first.group(),
                        self.topics[topic],
                    ));
                }
            }
        }
        None
    }
}
