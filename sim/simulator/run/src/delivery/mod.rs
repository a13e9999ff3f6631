//! The delivery report: what happened to the records of a run, and which clients were blocked.
//!
//! Checkers verify Kafka's guarantees. The delivery report instead counts records that were lost,
//! skipped, reprocessed, duplicated, reordered or delayed, even if the settings allow it. It names
//! the setting and the event that caused each problem. A scenario limits these counts in
//! `[claims]`.
//!
//! During the run, `written` tracks acknowledgments, `readers` what groups have processed,
//! `standalone` what other consumers have read, and `outages`, `leaders` and `limits` the state of
//! the cluster. At the `end`, `losses`, `records`, `outputs`, `groups`, `processing` and `waits`
//! turn this data into statements. Each has a `reason`, whose mitigations come from `changes`.

mod changes;
mod end;
mod groups;
mod guarantees;
mod latency;
mod leaders;
mod limits;
mod losses;
mod notes;
mod outages;
mod outputs;
mod processing;
mod readers;
mod reason;
mod records;
mod standalone;
mod statement;
#[cfg(test)]
mod tests;
mod transactions;
mod unjudged;
mod waits;
mod written;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::{ApplicationNote, Event};
use seedlog::ids::{Offset, PartitionId, TopicId, TopicName};
use seedlog::metadata::Image;
use seedlog::op::{ConsumedRecord, Outcome};
use seedlog::time::{Duration, Instant, millis};
pub use seedlog_catalog::text::{counted, thousands};
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::Role;
use seedlog_invariants::naming::INCARNATIONS;
use seedlog_invariants::{Checkers, Tag};
use seedlog_world::{Lifecycle, ProcessId, World};

use crate::workload::{ClientEvent, FeedSend, Sent};

pub use end::{EndOfRun, Shared, Summary};
pub use latency::Percentiles;
pub use notes::Note;
pub use reason::Reason;
pub use statement::{Fix, Statement, broken, worst};

use latency::{Latency, Period};
use leaders::InSync;
use limits::Limits;
use outages::{OutageCause, Outages};
use readers::{Group, Member, ReprocessCause};
use standalone::StandaloneConsumer;
use transactions::LongTransactions;
use written::{Abandoned, Acked, Records, Written};

/// A topic name and a partition index.
type TopicPartition = (TopicName, i32);

/// One value per partition, in the order in which the partitions were first seen.
type ByPartition<T> = IndexMap<TopicPartition, T, FxBuildHasher>;

/// The data collected during a run for its delivery report.
#[derive(Clone, Debug)]
pub struct DeliveryReport {
    /// Whether the cluster also has clients outside the simulation.
    pub(crate) is_served: bool,
    written: Written,
    groups: BTreeMap<Arc<str>, Group>,
    /// The group and name of each process that can be a group member.
    members: BTreeMap<ProcessId, Member>,
    /// The consumers that belong to a group, by number.
    consumers: Vec<ProcessId>,
    /// The consumers without a group. They are numbered after the group members.
    standalone: Vec<StandaloneConsumer>,
    /// The producer names, by number.
    producers: Vec<Arc<str>>,
    outages: Outages,
    limits: Limits,
    transactions: LongTransactions,
    /// The recent leaders of each partition, with their start times.
    leaders: BTreeMap<PartitionId, VecDeque<(Instant, ProcessId)>>,
    /// The recent ISRs of each partition.
    in_sync: BTreeMap<PartitionId, VecDeque<InSync>>,
    /// Whether the keys of the records that applications process are looked up, which is slow.
    needs_keys: bool,
    /// The topic IDs in the latest metadata.
    topics: BTreeMap<TopicName, TopicId>,
    /// When deleted records were last pruned.
    pruned_at: Instant,
}

/// Appends an item, and drops the oldest one if there would be more than `max`.
fn push_bounded<T>(items: &mut VecDeque<T>, item: T, max: usize) {
    if items.len() == max {
        items.pop_front();
    }
    items.push_back(item);
}

/// Returns the time within which an active reader gets a new record, besides its processing time.
fn recent(scenario: &Scenario) -> Duration {
    (scenario.phases.liveness / 2).clamp(Duration::from_secs(1), Duration::from_secs(15))
}

const PRUNE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a deleted record stays tracked, because a consumer may still be processing it.
const PRUNE_DELAY: Duration = Duration::from_secs(60);

/// Formats an instant as `12.3 s`.
fn at(instant: Instant) -> String {
    let ms = ms(instant.since(Instant::ZERO));
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}

/// Formats a duration as `12.3 s`, or as `12 ms` below one second.
#[must_use]
pub fn seconds(ms: u64) -> String {
    if ms < 1_000 { format!("{ms} ms") } else { format!("{}.{} s", ms / 1_000, ms % 1_000 / 100) }
}

/// Returns the verb for a count.
fn were(count: u64) -> &'static str {
    if count == 1 { "was" } else { "were" }
}

fn length(count: usize) -> u64 {
    u64::try_from(count).expect("a length fits u64")
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(millis(duration)).expect("a duration is not negative")
}

impl DeliveryReport {
    #[must_use]
    pub fn new(scenario: &Scenario, cluster: &Cluster) -> Self {
        let mut groups = BTreeMap::new();
        let mut members = BTreeMap::new();
        let mut consumers = Vec::new();
        let name = |process: ProcessId| -> Arc<str> { cluster.who(process).to_string().into() };
        let member = |process: ProcessId, group: &Arc<str>| {
            (process, Member { process, group: Arc::clone(group), name: name(process) })
        };
        if let Some(work) = &scenario.group {
            let mut group = Group::new(&work.id);
            group.topics = scenario.topics.iter().map(|topic| topic.name.clone()).collect();
            group.piles_up = work.workers.is_some();
            groups.insert(Arc::clone(&work.id), group);
            consumers.extend(cluster.all(Role::Consumer).zip(0..work.members).map(|(it, _)| it));
            members.extend(consumers.iter().map(|process| member(*process, &work.id)));
        }
        let standalone = cluster.all(Role::Consumer).skip(consumers.len());
        let standalone = standalone.map(|it| StandaloneConsumer::new(it, name(it))).collect();
        let mut processes = cluster.all(Role::App);
        for app in &scenario.apps {
            let group: &mut Group =
                groups.entry(Arc::clone(&app.group)).or_insert_with(|| Group::new(&app.group));
            group.topics.extend(app.input.iter().cloned());
            group.exact |= app.is_exactly_once();
            let instances = (0..app.instances).filter_map(|_| processes.next());
            members.extend(instances.map(|process| member(process, &app.group)));
        }
        DeliveryReport {
            is_served: false,
            written: Written::new(scenario),
            groups,
            members,
            consumers,
            standalone,
            producers: cluster.all(Role::Producer).map(name).collect(),
            outages: Outages::new(scenario.has_ephemeral_storage),
            limits: Limits::default(),
            transactions: LongTransactions::default(),
            leaders: BTreeMap::new(),
            in_sync: BTreeMap::new(),
            needs_keys: scenario
                .claims
                .iter()
                .any(|claim| matches!(claim.kind, ClaimKind::Misordered | ClaimKind::Reordered)),
            topics: BTreeMap::new(),
            pruned_at: Instant::ZERO,
        }
    }

    /// Sets the wall-clock time, in milliseconds, at time zero.
    pub fn set_epoch(&mut self, epoch_ms: i64) {
        self.written.epoch_ms = Some(epoch_ms);
    }

    /// Records an event that a client reported to its application.
    pub fn client_did(&mut self, event: &ClientEvent, now: Instant) {
        match event {
            ClientEvent::Sent(Sent { record, topic, outcome, since }) => {
                let Some(by) = self.producer(record.source) else { return };
                self.written.resumed(&by, *since);
                self.sent(&by, topic, (*record).into(), outcome, Period::new(*since, now));
                if matches!(outcome, Outcome::Failed(_) | Outcome::Unknown(_)) {
                    self.written.gave_up(&by, now);
                }
            }
            ClientEvent::Abandoned { record, topic, since } => {
                let Some(by) = self.producer(record.source) else { return };
                let abandoned = Abandoned { by, record: *record, since: *since, at: now };
                self.written.abandoned.entry(topic.clone()).or_default().push(abandoned);
            }
            ClientEvent::Poisoned { consumer, record, action } => {
                if let Some((member, group)) = self.consumer(*consumer) {
                    group.failed_on(member, record, *action, now);
                }
            }
            ClientEvent::Fed(FeedSend { by, topic, tag, outcome, since, is_repeat }) => {
                let repeats = self.written.fed.entry(topic.clone()).or_default();
                if *is_repeat && let Outcome::Sent { partition, offset, .. } = outcome {
                    let first = Records { count: 0, partition: *partition, offset: *offset };
                    repeats.get_or_insert(first).count += 1;
                }
                self.sent(by, topic, *tag, outcome, Period::new(*since, now));
            }
            ClientEvent::Polled { consumer, records } => {
                let number = usize::try_from(*consumer).expect("the client number fits usize");
                let Some(process) = self.consumers.get(number) else {
                    let standalone = &mut self.standalone[number - self.consumers.len()];
                    return standalone.polled(records, &self.written, now);
                };
                let group = self.members.get(process).map(|member| &member.group);
                if let Some(group) = group.and_then(|group| self.groups.get_mut(group)) {
                    group.polled(*process, records, &self.written, now);
                }
            }
            ClientEvent::Worked { group, records } => {
                if let Some(group) = self.groups.get_mut(group) {
                    group.worked(records, now);
                }
            }
            ClientEvent::Rebalanced { consumer, change, .. } => {
                if let Some((member, group)) = self.consumer(*consumer) {
                    group.rebalanced(member, change, now);
                }
            }
            ClientEvent::Left { consumer } => {
                if let Some((member, group)) = self.consumer(*consumer) {
                    group.on_exit(member, ReprocessCause::Rebalance, now);
                }
            }
            // The group commits offsets in transactions, so reprocessing a record has no visible
            // effect.
            ClientEvent::Offsets(_, group, _) => {
                if let Some(group) = self.groups.get_mut(group) {
                    group.exact = true;
                }
            }
            ClientEvent::Ending(transaction, _) => {
                let Some(by) = self.producer(transaction.source) else { return };
                self.written.ending(&by, now);
            }
            ClientEvent::Ended(transaction, _, outcome) => {
                let Some(by) = self.producer(transaction.source) else { return };
                // The result is unknown if the producer has died, which ends its wait.
                self.written.ended(&by, !matches!(outcome, Outcome::Failed(_)), now);
            }
            ClientEvent::Joined(..) | ClientEvent::Committed { .. } => {}
        }
    }

    /// Returns the name of the producer with this session ID.
    fn producer(&self, source: u32) -> Option<Arc<str>> {
        self.producers.get(usize::try_from(source / INCARNATIONS).ok()?).cloned()
    }

    fn sent(
        &mut self,
        by: &Arc<str>,
        topic: &TopicName,
        tag: Tag,
        outcome: &Outcome,
        pending: Period,
    ) {
        match outcome {
            Outcome::Sent { partition, offset, .. } => {
                let acked = Acked { offset: *offset, tag, sent: pending.from, at: pending.to };
                self.written.acked(by, (topic.clone(), *partition), acked);
            }
            Outcome::Failed(error) => self.written.failed(by, *error, false, pending),
            Outcome::Unknown(error) => self.written.failed(by, *error, true, pending),
            Outcome::Done
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => {}
        }
    }

    /// Returns the member that a process is, and its group.
    fn member(&mut self, process: ProcessId) -> Option<(&Member, &mut Group)> {
        let member = self.members.get(&process)?;
        Some((member, self.groups.get_mut(&member.group)?))
    }

    /// Like [`Self::member`], but takes the number of a consumer.
    fn consumer(&mut self, number: u32) -> Option<(&Member, &mut Group)> {
        let process = *self.consumers.get(usize::try_from(number).ok()?)?;
        self.member(process)
    }

    /// Records an event that a process emitted.
    pub fn noted(
        &mut self,
        process: ProcessId,
        event: &Event,
        world: &World<Process>,
        checkers: &Checkers,
    ) {
        let now = world.now();
        match event {
            Event::LeaderStarted { partition, .. } => self.leader_started(*partition, process, now),
            Event::Isr { partition: id, view } => {
                let image = world.node(process).and_then(Process::broker).map(|it| it.image());
                let min = image
                    .and_then(|it| Some(it.partition(*id)?.min_isr(it.topic_config(id.topic)?)));
                self.isr_changed(*id, view, min.unwrap_or(1), now);
            }
            Event::Transaction(note) if note.committed => self.transactions.noted(note, now),
            Event::Group(note) => {
                if let Some(group) = self.groups.get_mut(&note.group) {
                    group.coordinator = Some(process);
                }
            }
            Event::OffsetCommitted(note) => {
                if let Some(group) = self.groups.get_mut(&note.group) {
                    group.committed((note.topic.clone(), note.partition), note.offset);
                }
            }
            Event::Reset(note) => {
                if let Some((_, group)) = self.member(process) {
                    group.reset(note, now);
                }
            }
            Event::Application(note) => self.application(process, note, checkers, now),
            Event::Throttled { client_id, quota, time, .. } => {
                self.limits.throttled((*quota, Arc::clone(client_id)), now, *time);
            }
            Event::Transaction(_)
            | Event::FollowerStarted { .. }
            | Event::ReplicaStopped { .. }
            | Event::HighWatermark { .. }
            | Event::Registered { .. }
            | Event::Fenced { .. }
            | Event::MetadataApplied { .. }
            | Event::Voted { .. }
            | Event::RoleChanged { .. }
            | Event::QuorumHighWatermark { .. }
            | Event::Snapshot { .. }
            | Event::StateApplied { .. }
            | Event::ControllerReplied { .. }
            | Event::SettingWithoutEffect { .. }
            | Event::Damaged { .. }
            | Event::LogIncomplete { .. }
            | Event::Sometimes(_) => {}
        }
    }

    fn application(
        &mut self,
        process: ProcessId,
        note: &ApplicationNote,
        checkers: &Checkers,
        now: Instant,
    ) {
        if let ApplicationNote::Processed { group, topic, partition, offset } = note {
            let tp = (topic.clone(), *partition);
            let since = self.written.parts.get(&tp).and_then(|part| part.since(*offset));
            let id = self.needs_keys.then(|| self.id(&tp)).flatten();
            if let Some(group) = self.groups.get_mut(group)
                && group.processed(tp, *offset, since, now)
                && let Some(record) = id.and_then(|id| checkers.committed_record(id, *offset))
            {
                let record = ConsumedRecord {
                    topic: topic.clone(),
                    partition: *partition,
                    offset: *offset,
                    timestamp: record.timestamp,
                    key: record.key,
                    value: record.value,
                    headers: Vec::new(),
                };
                group.order.processed(&record, now);
            }
        } else if let ApplicationNote::Rebalanced { group, change } = note
            && let Some(member) = self.members.get(&process)
            && let Some(group) = self.groups.get_mut(group)
        {
            group.rebalanced(member, change, now);
        }
    }

    /// Records that a process started, stopped, paused or resumed.
    pub fn lifecycle(
        &mut self,
        (process, name): (ProcessId, &Arc<str>),
        change: Lifecycle,
        now: Instant,
    ) {
        let standalone = self.standalone.iter_mut().find(|it| it.process == process);
        let Some(cause) = OutageCause::of(change) else {
            self.outages.end(process, false, now);
            self.limits.started(process, now);
            if let Some(consumer) = standalone {
                consumer.started(now);
            }
            return;
        };
        self.outages.begin(process, name, cause, now);
        if cause == OutageCause::Paused {
            return;
        }
        self.written.on_exit(name);
        if let Some(consumer) = standalone {
            consumer.on_exit();
        }
        if let Some((member, group)) = self.member(process) {
            group.on_exit(member, ReprocessCause::Crash, now);
        }
    }

    /// Records that a process was isolated from all others, or was reconnected.
    pub fn cut_off(&mut self, process: (ProcessId, &Arc<str>), is_cut: bool, now: Instant) {
        match is_cut {
            true => self.outages.begin(process.0, process.1, OutageCause::CutOff, now),
            false => self.outages.end(process.0, true, now),
        }
    }

    /// Records that all network partitions have healed.
    pub fn healed(&mut self, now: Instant) {
        self.outages.end_isolations(now);
    }

    /// Applies newer metadata. Resets the data of a topic that was deleted and recreated.
    pub fn updated(&mut self, image: &Image) {
        for (name, id) in &image.names {
            let before = self.topics.insert(name.clone(), *id);
            if before.is_some_and(|before| before != *id) {
                self.written.parts.retain(|(topic, _), _| topic != name);
                self.written.abandoned.remove(name);
                let groups = self.groups.values_mut();
                groups.for_each(|group| group.parts.retain(|(topic, _), _| topic != name));
                self.standalone.iter_mut().for_each(|it| it.forget(name));
            }
        }
    }

    fn id(&self, tp: &TopicPartition) -> Option<PartitionId> {
        Some(PartitionId { topic: *self.topics.get(&tp.0)?, partition: tp.1 })
    }

    /// Prunes records some time after their deletion, to bound memory use in long runs.
    pub fn tidy(&mut self, checkers: &Checkers, now: Instant) {
        if now < self.pruned_at + PRUNE_INTERVAL {
            return;
        }
        self.pruned_at = now;
        for abandoned in self.written.abandoned.values_mut() {
            // Their requests may still arrive, and retention may delete them before the run ends.
            abandoned.retain(|it| it.at + PRUNE_DELAY < now || !checkers.is_committed(it.record));
        }
        for (tp, part) in &mut self.written.parts {
            let Some(topic) = self.topics.get(tp.0.as_ref()) else { continue };
            let id = PartitionId { topic: *topic, partition: tp.1 };
            let below = checkers.deleted(id);
            part.note_deleted(below, now);
            let is_over = |acked: &Acked| acked.offset < below && acked.at + PRUNE_DELAY < now;
            let count = part.acked.iter().take_while(|acked| is_over(acked)).count();
            if count == 0 {
                continue;
            }
            let gone: Vec<Acked> = part.acked.drain(..count).collect();
            let end = gone.iter().map(|acked| acked.offset).max().unwrap_or(Offset::ZERO);
            for group in self.groups.values_mut() {
                group.deleted(tp, end, &gone);
            }
            let read = self.standalone.iter_mut().filter_map(|it| it.read.get_mut(tp));
            read.for_each(|read| read.forget(end));
        }
    }

    /// Returns whether a group has recently received or processed a new record.
    #[must_use]
    pub fn is_group_reading(&self, name: &str, scenario: &Scenario, now: Instant) -> bool {
        let work = scenario.group.as_ref().filter(|work| &*work.id == name);
        let busy =
            work.map_or(Duration::ZERO, |work| work.longest(scenario.workload.poll_records) * 2);
        let last = self.groups.get(name).and_then(|group| group.progressed);
        last.is_some_and(|at| now.since(at) <= recent(scenario) + busy)
    }

    /// Returns whether a consumer without a group has recently read a new record.
    #[must_use]
    pub fn is_consumer_reading(
        &self,
        process: ProcessId,
        scenario: &Scenario,
        now: Instant,
    ) -> bool {
        let consumer = self.standalone.iter().find(|it| it.process == process);
        consumer.and_then(|it| it.progressed).is_some_and(|at| now.since(at) <= recent(scenario))
    }

    /// Returns whether a record that crashes members still blocks a group.
    #[must_use]
    pub fn is_poisoned(&self) -> bool {
        self.groups.values().any(|group| group.parts.values().any(|it| it.poison.is_some()))
    }

    /// Returns whether a process is down, paused or isolated.
    #[must_use]
    pub fn is_unavailable(&self, process: ProcessId, now: Instant) -> bool {
        self.outages.during(Period::new(now, now), |name| name == process).is_some()
    }

    /// Returns the send latency and the end-to-end latency from producer to consumer.
    #[must_use]
    pub fn latencies(&self) -> [(&'static str, Option<Percentiles>); 2] {
        let mut all = Latency::default();
        self.groups.values().for_each(|group| all.add(&group.latency));
        self.standalone.iter().for_each(|consumer| all.add(&consumer.latency));
        [("send", self.written.latency.percentiles()), ("end-to-end", all.percentiles())]
    }
}
