//! A real Kafka cluster behind a proxy, as the cluster of a trial.
//!
//! Trials take turns on one `target`. Each creates and deletes its `resources`, and `guard` keeps
//! the application within them. The `client` writes the inputs, the `reader` reads the results, and
//! `sessions` tells when a stopped instance has timed out.

mod client;
mod error;
mod guard;
mod reader;
mod resources;
mod sessions;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, Offset, TopicName, TopicRef};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::{Api, Request};
use seedlog::time::Instant;
use seedlog_cluster::scenario::Scenario;
use seedlog_serve::requests::init_producer;
use seedlog_serve::server::{Proxy, RegistryServer, wall_clock};
use seedlog_serve::{Control, Subject};

use self::client::{body, error_in, metadata_request, succeeded};
pub use self::error::{KafkaError, TargetError};
use self::resources::Resources;
pub use self::target::Target;
use super::log::{LogReader, LogUpdate};
use super::producer::{CLIENT, Call, InputProducer, Recipient, TRANSACTIONAL_ID, commit_at_start};
use super::recorder::{Recorder, add_software};
use super::status::{Lookups, record_lookup};
use super::{
    Cluster, ClusterError, ClusterStatus, CommittedRecords, Firing, OpenTransaction,
    session_timeout,
};
use crate::event::EventKind;
use crate::history::{History, Name, Partition, Reader};
use crate::inputs::{Input, Inputs};
use crate::instance::Instance;
use crate::process::lock;
use crate::spec::Test;

/// The time between two reads just after a write, whose replication or markers take a moment.
const SETTLING_INTERVAL: Duration = Duration::from_millis(40);
const SETTLING_TIME: Duration = Duration::from_millis(400);
/// The time between two reads otherwise, and between two looks at the coordinators.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Longer than the longest transaction that a broker allows by default.
const MAX_WAIT: Duration = Duration::from_secs(20 * 60);
/// The requests after which there is something new to read.
const WRITES: [Api; 4] = [Api::Produce, Api::OffsetCommit, Api::EndTxn, Api::InitProducerId];

/// A timeout of a stopped instance that the trial waits for.
struct Timeout {
    instance: Name,
    /// `None` for its sessions.
    transaction: Option<OpenTransaction>,
    since: Instant,
}

pub struct KafkaCluster<'a> {
    test: &'a Test,
    proxy: Proxy,
    resources: Resources<'a>,
    bootstrap: String,
    recorder: Recorder<'a>,
    logs: LogReader<'a>,
    leaders: BTreeMap<Partition, NodeId>,
    is_in_sync: bool,
    /// The topics to which the test or the proxy has sent records.
    produced: BTreeSet<TopicName>,
    /// The instances whose sessions were awaited, and their open transactions.
    stopped: BTreeSet<Name>,
    open_transactions: Vec<OpenTransaction>,
    timeouts: Vec<Timeout>,
    lookups: Lookups,
    last_write: Instant,
    next_read: Instant,
    next_poll: Instant,
    failure: Option<KafkaError>,
}

impl<'a> KafkaCluster<'a> {
    /// Creates the topics of a trial. The readers in `history` get offset 0.
    pub fn start(
        target: &'a Target,
        test: &'a Test,
        registry: RegistryServer,
        inputs: &'a Inputs,
        history: &History,
    ) -> Result<KafkaCluster<'a>, ClusterError> {
        if target.created().is_some() {
            return Err(ClusterError::NotClean);
        }
        let scenario = inputs.cluster_setup(test)?.scenario().map_err(ClusterError::Start)?;
        let preloaded = inputs.preloaded()?;
        let resources = Resources::new(target, &scenario);
        let mut proxy = Proxy::new(target.brokers.clone(), resources.transactional_prefix.clone());
        let mut cluster = KafkaCluster {
            bootstrap: proxy.listen(0, CLIENT.into(), 0).map_err(ClusterError::Start)?,
            proxy,
            resources,
            recorder: Recorder::new(inputs, registry),
            logs: LogReader::new(test),
            leaders: BTreeMap::new(),
            is_in_sync: true,
            produced: BTreeSet::new(),
            test,
            stopped: BTreeSet::new(),
            open_transactions: Vec::new(),
            timeouts: Vec::new(),
            lookups: Lookups::new(),
            last_write: Instant::ZERO,
            next_read: Instant::ZERO,
            next_poll: Instant::ZERO,
            failure: None,
        };
        cluster.attempt(|cluster| cluster.prepare(&scenario, inputs, history));
        cluster.write(&preloaded);
        cluster.check().map(|()| cluster)
    }

    /// Does something unless the trial has failed, and keeps its error.
    fn attempt(&mut self, action: impl FnOnce(&mut Self) -> Result<(), KafkaError>) {
        if self.failure.is_none() {
            self.failure = action(self).err();
        }
    }

    fn prepare(
        &mut self,
        scenario: &Scenario,
        inputs: &Inputs,
        history: &History,
    ) -> Result<(), KafkaError> {
        let resources = &mut self.resources;
        for topic in &scenario.topics {
            resources.check_topic(&topic.name)?;
        }
        for topic in &scenario.topics {
            let replicas = topic.replication_factor;
            let mut settings = topic.config.clone();
            if inputs.has_topic(&topic.name) {
                let max_bytes = inputs.limits.max_batch_bytes.to_string();
                settings.insert(0, ("max.message.bytes".into(), max_bytes.into()));
            }
            resources.create_topic(&topic.name, topic.partitions, replicas, &settings)?;
        }
        // Any broker gives out producer IDs. This way, a new cluster also creates its coordinators.
        let kind = CoordinatorKind::Group;
        let request = init_producer(None);
        let response = resources.client.call_coordinator(kind, &CLIENT.into(), &request)?;
        let id = body!(InitProducerId, succeeded(response, "get a producer ID")?).producer_id;
        self.recorder.producer =
            InputProducer::new(id, resources.prefixed(TRANSACTIONAL_ID), inputs);
        self.refresh_metadata()?;
        for Reader { group, topic, .. } in history.offsets.keys() {
            let partitions = self.leaders.keys().filter(|partition| partition.topic == *topic);
            if let Some(request) = commit_at_start(group, topic, partitions.map(|it| it.index)) {
                self.resources.claim_group(group)?;
                let response = self.resources.call_group(group, &request)?;
                succeeded(response, &format!("commit an offset for group {group:?}"))?;
            }
        }
        Ok(())
    }

    fn refresh_metadata(&mut self) -> Result<(), KafkaError> {
        let Resources { client, topics, .. } = &mut self.resources;
        let request = metadata_request(topics.keys().cloned().map(TopicRef::Name).collect());
        self.leaders.retain(|partition, _| topics.contains_key(&partition.topic));
        self.is_in_sync = true;
        for topic in body!(Metadata, client.call(client.any_node(), &request)?).topics {
            let Some(name) = topic.name.filter(|_| topic.error.is_ok()) else { continue };
            if topics.get_mut(&name).is_some_and(|id| *id.get_or_insert(topic.id) != topic.id) {
                return Err(KafkaError::TopicReplaced { name });
            }
            for info in topic.partitions {
                self.is_in_sync &= info.isr.len() == info.replicas.len();
                let partition = Partition { topic: name.clone(), index: info.partition };
                self.leaders.insert(partition, info.leader);
            }
        }
        Ok(())
    }

    /// Makes the calls for the inputs that are due.
    fn feed(&mut self) -> Result<(), KafkaError> {
        let now = self.now();
        for Call { to, request } in self.recorder.producer.next_calls(true, now, wall_clock()) {
            if let Recipient::Leader(partition) = &to {
                self.produce(partition, &request)?;
            } else if let Recipient::Coordinator(kind, id) = &to {
                self.resources.transactions.insert(TRANSACTIONAL_ID.into(), CLIENT.into());
                let response = self.resources.client.call_coordinator(*kind, id, &request)?;
                let response = succeeded(response, "write inputs in a transaction")?;
                self.recorder.producer.on_response(&response);
            }
            self.note_write();
        }
        Ok(())
    }

    fn control(&mut self, control: &Control) -> Result<(), KafkaError> {
        if let Control::AddPartitions { topic, count } = control {
            self.resources.add_partitions(topic, *count)
        } else if let Control::ExpireOffsets(group) = control {
            self.resources.expire_offsets(&group.as_str().into())
        } else {
            self.proxy.control(control).map_err(KafkaError::Proxy)
        }
    }

    fn produce(&mut self, partition: &Partition, request: &Request) -> Result<(), KafkaError> {
        self.produced.insert(partition.topic.clone());
        let backoff = self.resources.client.backoff();
        loop {
            let error = match self.leaders.get(partition).filter(|it| **it != NodeId::NONE) {
                Some(leader) => error_in(&self.resources.client.call(*leader, request)?),
                None => Some(ErrorCode::LeaderNotAvailable),
            };
            let Some(error) = error else { return Ok(()) };
            let failure = KafkaError::Produce { partition: partition.clone(), code: error };
            let retriable = [
                ErrorCode::ConcurrentTransactions,
                ErrorCode::LeaderNotAvailable,
                ErrorCode::NotLeaderOrFollower,
                ErrorCode::NotEnoughReplicas,
                ErrorCode::RequestTimedOut,
                ErrorCode::UnknownTopicOrPartition,
            ];
            if !retriable.contains(&error) {
                return Err(failure);
            }
            backoff.wait(|| failure)?;
            self.refresh_metadata()?;
        }
    }

    fn note_write(&mut self) {
        self.last_write = self.now();
        self.next_read = Instant::ZERO;
    }

    fn read_offsets(&mut self, history: &mut History) -> Result<(), KafkaError> {
        for (Reader { group, topic, .. }, offsets) in &mut history.observed.offsets {
            for fetched in self.resources.committed_offsets(group)? {
                if fetched.topic == TopicRef::Name(topic.clone()) && fetched.offset >= Offset::ZERO
                {
                    offsets.insert(fetched.partition, fetched.offset.0);
                }
            }
        }
        Ok(())
    }

    fn read_logs(&mut self, history: &mut History) -> Result<(), KafkaError> {
        let mut tails = BTreeMap::new();
        for node in self.resources.client.nodes() {
            let led = self.leaders.iter().filter(|(_, leader)| **leader == node);
            let offsets = led.map(|(it, _)| (it.clone(), self.logs.next_offset(it))).collect_tree();
            tails.extend(reader::read(&mut self.resources.client, node, offsets)?);
        }
        let mut updates = Vec::new();
        for (partition, leader) in &self.leaders {
            let acknowledged = self.recorder.acknowledged.get(partition).copied();
            // With `acks=1`, a record is acknowledged before a consumer can see it.
            let tail =
                tails.remove(partition).filter(|it| Some(it.high_watermark.0) > acknowledged);
            let batches = tail.map(|tail| tail.batches);
            let has_records = batches.iter().flatten().any(|batch| !batch.is_control());
            if has_records && !self.produced.contains(&partition.topic) {
                return Err(KafkaError::Bypassed { partition: partition.clone() });
            }
            updates.push(LogUpdate { partition: partition.clone(), leader: *leader, batches });
        }
        let now = self.now();
        self.logs.record(history, updates, &self.recorder, now, wall_clock());
        Ok(())
    }

    /// Names what a timeout still waits for.
    fn pending(
        &mut self,
        history: &History,
        timeout: &Timeout,
    ) -> Result<Option<String>, KafkaError> {
        let Timeout { instance, transaction, .. } = timeout;
        if let Some(transaction) = transaction {
            let time = self.resources.open_transaction(&transaction.id)?;
            let time = time.filter(|_| self.open_transactions.contains(transaction));
            return Ok(time.map(|time| format!("the {} s transaction timeout", time.as_secs())));
        } else if self.resources.has_session(instance)? {
            let seconds = session_timeout(history, instance).as_secs();
            return Ok(Some(format!("the {seconds} s session timeout")));
        }
        // Such a request may still add a member or open a transaction.
        let mut requests = self.proxy.in_flight();
        let is_active =
            requests.any(|(by, request)| *by == **instance && request.api() != Api::Fetch);
        Ok(is_active.then(|| "the last requests".into()))
    }

    /// Records the timeouts that have passed, and shows what the others wait for.
    fn poll_timeouts(&mut self, history: &mut History) -> Result<(), KafkaError> {
        let mut waiting = None;
        for timeout in std::mem::take(&mut self.timeouts) {
            let instance = &timeout.instance;
            let time = self.now().since(timeout.since);
            if let Some(pending) = self.pending(history, &timeout)? {
                let text = format!("waited {} s for {pending} of {instance}", time.as_secs());
                if time > MAX_WAIT {
                    return Err(KafkaError::LongTimeout { wait: text });
                }
                waiting = Some(text);
                self.timeouts.push(timeout);
            } else if time.as_secs() > 0 {
                let event = match timeout.transaction {
                    Some(_) => EventKind::TransactionAwaited(time),
                    None => EventKind::SessionsAwaited(time),
                };
                history.add_event(self.now(), &Instance::from_label(instance), event);
            }
        }
        self.open_transactions = self.resources.open_transactions(&self.stopped)?;
        lock(&self.resources.target.status).waiting = waiting;
        Ok(())
    }

    fn poll_cluster(&mut self, history: &mut History) -> Result<(), KafkaError> {
        let now = self.now();
        let is_unknown = |topic| !self.leaders.keys().any(|partition| partition.topic == topic);
        if now >= self.next_poll || self.resources.topics.keys().cloned().any(is_unknown) {
            self.next_poll = now + POLL_INTERVAL;
            self.refresh_metadata()?;
            self.poll_timeouts(history)?;
        }
        if now >= self.next_read {
            let is_settling = now < self.last_write + SETTLING_TIME;
            self.next_read = now + if is_settling { SETTLING_INTERVAL } else { POLL_INTERVAL };
            // In this order, a commit is never seen before the outputs that preceded it.
            self.read_offsets(history)?;
            self.read_logs(history)?;
        }
        Ok(())
    }

    /// Waits for the requests in flight, which could create a topic or a group after its deletion.
    fn drain(&mut self) -> Result<(), KafkaError> {
        self.proxy.drain();
        let backoff = self.resources.client.backoff();
        while self.proxy.in_flight().any(|(_, request)| request.api() != Api::Fetch) {
            // A join waits for the other members.
            for group in Vec::from_iter(self.resources.groups.keys().cloned()) {
                self.resources.remove_members(&group, None)?;
            }
            backoff.wait(|| KafkaError::NoResponse)?;
            self.proxy.turn(&mut self.resources, Duration::ZERO).map_err(KafkaError::Proxy)?;
        }
        Ok(())
    }
}

impl Drop for KafkaCluster<'_> {
    fn drop(&mut self) {
        if self.failure.is_some() {
            self.resources.client = self.resources.client.reconnected();
        }
        // If this fails, so does the deletion of whatever it concerns.
        let _ = self.drain();
        self.resources.delete_all();
    }
}

impl Cluster for KafkaCluster<'_> {
    fn now(&self) -> Instant {
        self.proxy.now()
    }

    fn time_of(&self, real: std::time::Instant) -> Instant {
        self.proxy.time_of(real)
    }

    fn bootstrap(&self) -> String {
        self.bootstrap.clone()
    }

    fn listen(&mut self, slot: usize, instance: &Name, port: u16) -> Result<String, ClusterError> {
        self.proxy.listen(slot + 1, instance.clone(), port).map_err(ClusterError::Start)
    }

    fn write(&mut self, records: &[Input]) {
        self.proxy.emulates_compaction |= records.iter().any(|record| record.format.is_compacted);
        self.recorder.producer.write(records);
        self.attempt(Self::feed);
    }

    fn delete_records(&mut self, _: Vec<Partition>) {
        unreachable!("a test with a real cluster refuses the action `retention`");
    }

    fn is_writing(&self) -> bool {
        !self.recorder.producer.is_done()
    }

    fn poll(&mut self, history: &mut History, longest: Duration) -> Vec<Firing> {
        self.attempt(Self::feed);
        self.attempt(|cluster| {
            cluster.proxy.turn(&mut cluster.resources, longest).map_err(KafkaError::Proxy)
        });
        let mut firings = Vec::new();
        for (seen, stage) in std::mem::take(&mut self.proxy.observed) {
            if WRITES.contains(&seen.request.api()) {
                self.note_write();
            }
            if seen.request.api() == Api::Produce {
                let partitions = Subject::of(&seen.request, &self.proxy.image).partitions;
                self.produced.extend(partitions.into_iter().map(|(topic, _)| topic));
            }
            record_lookup(&mut self.lookups, self.test, &seen, &stage, &self.proxy.image);
            firings.extend(self.recorder.observe(history, seen, stage, &self.proxy.image));
        }
        firings
    }

    fn read(&mut self, history: &mut History) -> Result<(), ClusterError> {
        self.attempt(|cluster| cluster.poll_cluster(history));
        Ok(())
    }

    fn check(&self) -> Result<(), ClusterError> {
        self.failure.as_ref().map_or(Ok(()), |failure| Err(failure.clone().into()))
    }

    fn apply(&mut self, control: &Control) {
        self.attempt(|cluster| cluster.control(control));
    }

    fn committed(&mut self) -> &mut CommittedRecords {
        &mut self.logs.committed
    }

    fn times_fired(&self, rule: &str) -> u64 {
        self.proxy.times_fired(rule)
    }

    fn expire_sessions(&mut self, _: &mut History, instance: &Instance) {
        let instance = instance.name().clone();
        self.stopped.insert(instance.clone());
        self.timeouts.push(Timeout { instance, transaction: None, since: self.now() });
        self.next_poll = Instant::ZERO;
    }

    fn expire_transaction(&mut self, _: &mut History, transaction: OpenTransaction) {
        let instance = transaction.instance.clone();
        self.timeouts.push(Timeout { instance, transaction: Some(transaction), since: self.now() });
    }

    fn status(&self) -> ClusterStatus {
        ClusterStatus {
            is_writing: self.is_writing(),
            is_expiring: !self.timeouts.is_empty(),
            awaits_timeout: !self.timeouts.is_empty(),
            is_healthy: self.is_in_sync,
            running_brokers: BTreeSet::new(),
            open_transactions: self.open_transactions.clone(),
            late_committer: None,
            lookups: self.lookups.clone(),
            login_failure: None,
        }
    }

    fn protocol_error(&self) -> Option<&str> {
        self.proxy.protocol_error.as_deref()
    }

    fn finish(&mut self, history: &mut History) {
        for (instance, software) in &self.proxy.software {
            add_software(history, instance, software);
        }
    }
}
