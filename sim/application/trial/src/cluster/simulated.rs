//! A served cluster of the simulator, as the cluster of a trial.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::event::TransactionState;
use seedlog::ids::PartitionId;
use seedlog::message::Request;
use seedlog::message::admin::ConfigResource;
use seedlog::time::Instant;
use seedlog_clock::Clock;
use seedlog_cluster::scenario::script::Role;
use seedlog_invariants::TransactionOutcome;
use seedlog_logins::ClusterLogins;
use seedlog_serve::server::{BrokerPorts, Driver, RegistryServer};
use seedlog_serve::{Control, Observed, Output, Stage, checkers};

use super::error::ClusterError;
use super::feeder::{Feeder, RETRY_DELAY};
use super::log::{LogBatch, LogReader, LogUpdate};
use super::producer::{CLIENT, delete_all};
use super::recorder::{Recorder, add_software};
use super::status::{Lookups, record_lookup};
use super::{Cluster, ClusterStatus, CommittedRecords, Firing, OpenTransaction};
use crate::event::EventKind;
use crate::history::{History, Logged, Name, Partition};
use crate::inputs::{Input, Inputs};
use crate::instance::Instance;
use crate::process::parent::present;
use crate::spec::{StoredTopic, Test};

pub struct SimulatedCluster<'a> {
    test: &'a Test,
    driver: Driver,
    logins: Arc<ClusterLogins>,
    bootstrap: String,
    feeder: Feeder,
    recorder: Recorder<'a>,
    logs: LogReader<'a>,
    /// The commands that prepare the cluster or end sessions, until they have taken effect.
    awaited: BTreeSet<u32>,
    /// The commands without which the trial tests nothing, and why one of them has failed.
    required: BTreeSet<u32>,
    failure: Option<String>,
    /// The instances whose sessions were expired.
    stopped: BTreeSet<Instance>,
    /// The instance of each transaction that the test has aborted, until its ID is initialized.
    aborted: BTreeMap<Name, Name>,
    late_committer: Option<Name>,
    lookups: Lookups,
}

impl<'a> SimulatedCluster<'a> {
    /// Boots a cluster, and begins to prepare it. The readers in `history` get offset 0. It is
    /// ready once it is neither writing nor expiring.
    pub fn start(
        test: &'a Test,
        registry: RegistryServer,
        recording: Option<PathBuf>,
        inputs: &'a Inputs,
        history: &History,
        clock: &Clock,
    ) -> Result<SimulatedCluster<'a>, ClusterError> {
        let mut driver = Driver::observed(clock.clone(), &inputs.cluster_setup(test)?, recording)
            .map_err(ClusterError::Start)?;
        let logins = Arc::new(ClusterLogins::new(&test.tls, test.secrets.passwords(), clock));
        driver.secure_with(logins.clone());
        let bootstrap = driver.listen(0, Some(CLIENT.into()), 0).map_err(ClusterError::Start)?;
        // The first broker to register leads all partitions of the scenario's topics.
        let image = checkers(&driver.session.run).image();
        let mut elections = Vec::new();
        for (id, state) in image.partitions() {
            if state.replicas.first() != Some(&state.leader) {
                let topic = image.topics[&id.topic].name.to_string();
                elections.push(Control::ElectPreferredLeader { topic, partition: id.partition });
            }
        }
        let awaited = elections.iter().map(|election| driver.control(election)).collect_tree();
        let feeder = Feeder::new(&driver, history.offsets.keys());
        let mut cluster = SimulatedCluster {
            test,
            driver,
            logins,
            bootstrap,
            feeder,
            recorder: Recorder::new(inputs, registry),
            logs: LogReader::new(test),
            awaited,
            required: BTreeSet::new(),
            failure: None,
            stopped: BTreeSet::new(),
            aborted: BTreeMap::new(),
            late_committer: None,
            lookups: Lookups::new(),
        };
        cluster.write(&inputs.preloaded()?);
        Ok(cluster)
    }

    /// Continues to write.
    fn feed(&mut self) {
        let (now, time) = self.driver.now();
        for call in self.recorder.producer.next_calls(self.feeder.is_done(), now, time) {
            self.feeder.add(call);
        }
        self.feeder.poll(&mut self.driver);
    }

    fn running_brokers(&self) -> BTreeSet<u32> {
        let run = &self.driver.session.run;
        let running = run.cluster.all(Role::Broker).filter(|broker| run.world.is_up(*broker));
        running.map(|broker| broker.0 + 1).collect_tree()
    }

    /// Notices a request that shows that the test has aborted a transaction too early.
    fn check_aborted(&mut self, seen: &Observed) {
        if let Request::InitProducerId(init) = &*seen.request
            && let Some(id) = &init.transactional_id
        {
            self.aborted.remove(id);
        } else if let Request::EndTxn(end) = &*seen.request
            && end.commit
            && self.aborted.get(&end.transactional_id).is_some_and(|owner| *owner != seen.client)
        {
            self.late_committer = Some(seen.client.clone());
        }
    }

    fn open_transactions(&self) -> Vec<OpenTransaction> {
        let session = &self.driver.session;
        let mut open = Vec::new();
        for instance in &self.stopped {
            for id in session.transactional_ids(instance) {
                let transaction = session.run.watch.coordinators.transaction(id);
                if transaction.is_some_and(|found| found.state == TransactionState::Ongoing) {
                    open.push(OpenTransaction {
                        id: id.clone(),
                        instance: instance.name().clone(),
                    });
                }
            }
        }
        open
    }

    /// Returns the unread batches of a partition, if it has a leader.
    fn new_batches(&self, id: PartitionId, partition: &Partition) -> Option<Vec<LogBatch>> {
        let checkers = checkers(&self.driver.session.run);
        let (_, batches) = checkers.leader_log(id, self.logs.next_offset(partition))?;
        let batches = batches.map(|batch| {
            let is_replicated = batch.last < checkers.committed_end(id);
            let is_decided = is_replicated && batch.outcome != TransactionOutcome::Undecided;
            let is_aborted = batch.outcome == TransactionOutcome::Aborted;
            let state = if is_aborted { Logged::Aborted } else { Logged::Readable };
            LogBatch {
                base: batch.base,
                last: batch.last,
                bytes: batch.bytes.clone(),
                is_replicated,
                state: is_decided.then_some(state),
            }
        });
        Some(batches.collect())
    }
}

impl Cluster for SimulatedCluster<'_> {
    fn now(&self) -> Instant {
        self.driver.now().0
    }

    fn time_of(&self, real: std::time::Instant) -> Instant {
        self.driver.time_of(real)
    }

    fn bootstrap(&self) -> String {
        self.bootstrap.clone()
    }

    fn listen(&mut self, slot: usize, instance: &Name, port: u16) -> Result<String, ClusterError> {
        self.driver.listen(slot + 1, Some(instance.clone()), port).map_err(ClusterError::Start)
    }

    fn ports(&self) -> BrokerPorts {
        self.driver.ports.clone()
    }

    fn write(&mut self, records: &[Input]) {
        self.driver.session.emulates_compaction |=
            records.iter().any(|record| record.format.is_compacted);
        self.recorder.producer.write(records);
    }

    fn delete_records(&mut self, partitions: Vec<Partition>) {
        partitions.into_iter().for_each(|partition| self.feeder.add(delete_all(partition)));
    }

    fn is_writing(&self) -> bool {
        !self.feeder.is_done() || !self.recorder.producer.is_done()
    }

    fn poll(&mut self, history: &mut History, longest: Duration) -> Vec<Firing> {
        self.feed();
        self.driver.turn(longest);
        self.record(history)
    }

    fn catch_up(&mut self) {
        self.driver.catch_up();
    }

    fn deliver(&mut self) -> bool {
        self.feed();
        self.driver.deliver()
    }

    fn skip(&mut self, earliest: Instant, limit: Instant) {
        let next_attempt = if self.is_writing() { self.now() + RETRY_DELAY } else { Instant::FAR };
        self.driver.skip(earliest, limit.min(next_attempt));
    }

    fn record(&mut self, history: &mut History) -> Vec<Firing> {
        let mut firings = Vec::new();
        for output in std::mem::take(&mut self.driver.unhandled) {
            match output {
                Output::Reply { conn, bytes } => {
                    if let Some(response) = self.feeder.finish(&mut self.driver, conn, Some(bytes))
                    {
                        self.recorder.producer.on_response(&response);
                    }
                }
                Output::Close { conn } => drop(self.feeder.finish(&mut self.driver, conn, None)),
                Output::Done { id, result } => {
                    self.awaited.remove(&id);
                    if self.required.remove(&id) && result.is_err() {
                        self.failure = result.err();
                    }
                }
                Output::Observed(seen, stage) => {
                    if matches!(stage, Stage::Sent) {
                        self.check_aborted(&seen);
                    }
                    let image = checkers(&self.driver.session.run).image();
                    record_lookup(&mut self.lookups, self.test, &seen, &stage, image);
                    firings.extend(self.recorder.observe(history, seen, stage, image));
                }
                Output::Notice(_) => {}
            }
        }
        firings
    }

    fn read(&mut self, history: &mut History) -> Result<(), ClusterError> {
        let checkers = checkers(&self.driver.session.run);
        if self.driver.session.has_panicked() || !checkers.violations().is_empty() {
            let detail = checkers.violations().first().map_or("it panicked", |it| &it.detail);
            return Err(ClusterError::Bug { detail: detail.into() });
        } else if let Some(failure) = &self.failure {
            return Err(ClusterError::FaultFailed { failure: failure.into() });
        }
        let mut updates = Vec::new();
        for (id, state) in checkers.image().partitions() {
            let topic = checkers.image().topics[&id.topic].name.clone();
            if !["__consumer_offsets", "__transaction_state"].contains(&&*topic) {
                let partition = Partition { topic, index: id.partition };
                let batches = self.new_batches(id, &partition);
                updates.push(LogUpdate { partition, leader: state.leader, batches });
            }
        }
        let now = self.now();
        // Which values count as the current time must be the same in all trials.
        self.logs.record(history, updates, &self.recorder, now, present());
        let coordinators = &self.driver.session.run.watch.coordinators;
        for (reader, offsets) in &mut history.observed.offsets {
            for Partition { topic, index } in history.observed.logs.keys() {
                if *topic == reader.topic
                    && let Some(offset) = coordinators.offset(&reader.group, topic, *index)
                {
                    offsets.insert(*index, offset.0);
                }
            }
        }
        if history.clock.is_simulated() {
            let is_member = |instance: &&Instance| self.driver.session.is_member(instance);
            history.observed.stopped_members =
                self.stopped.iter().filter(is_member).cloned().collect();
        }
        self.recorder.confirm_commits(history, now);
        Ok(())
    }

    fn stored_topics(&self) -> Option<Vec<StoredTopic>> {
        let image = checkers(&self.driver.session.run).image();
        let mut topics = Vec::new();
        for (id, topic) in image.topics.iter().filter(|(_, topic)| !topic.name.starts_with("__")) {
            let mut records = Vec::new();
            for (index, _) in (0..).zip(&topic.partitions) {
                let partition = Partition { topic: topic.name.clone(), index };
                let batches =
                    self.new_batches(PartitionId { topic: *id, partition: index }, &partition)?;
                for batch in batches.iter().filter(|batch| !batch.is_control()) {
                    if batch.state? == Logged::Readable {
                        records.extend(super::stored_records(
                            std::slice::from_ref(&batch.bytes),
                            index,
                        ));
                    }
                }
            }
            let config = image.configs.get(&ConfigResource::Topic(topic.name.clone()));
            topics.push(StoredTopic {
                name: topic.name.clone(),
                partitions: topic.partitions.len(),
                config: config.cloned().unwrap_or_default(),
                records,
            });
        }
        Some(topics)
    }

    fn check(&self) -> Result<(), ClusterError> {
        if self.logins.needs_restart() {
            return Err(ClusterError::NeedsAuthority);
        }
        Ok(())
    }

    fn apply(&mut self, control: &Control) {
        let id = self.driver.control(control);
        if matches!(control, Control::AddPartitions { .. } | Control::ExpireOffsets(_)) {
            self.awaited.insert(id);
            self.required.insert(id);
        }
    }

    fn committed(&mut self) -> &mut CommittedRecords {
        &mut self.logs.committed
    }

    fn times_fired(&self, rule: &str) -> u64 {
        self.driver.session.times_fired(rule)
    }

    fn expire_sessions(&mut self, history: &mut History, instance: &Instance) {
        self.stopped.insert(instance.clone());
        if history.clock.is_simulated() {
            return;
        }
        let expiries = self.driver.session.member_expiries(instance);
        if !expiries.is_empty() {
            history.add_event(self.now(), instance, EventKind::SessionsExpired);
        }
        self.awaited.extend(expiries.iter().map(|expiry| self.driver.control(expiry)));
    }

    fn expire_transaction(&mut self, history: &mut History, transaction: OpenTransaction) {
        let OpenTransaction { id, instance } = transaction;
        history.add_event(
            self.now(),
            &Instance::from_label(&instance),
            EventKind::TransactionAborted(id.clone()),
        );
        self.awaited.insert(self.driver.control(&Control::FenceProducer(id.to_string())));
        self.aborted.insert(id, instance);
    }

    fn status(&self) -> ClusterStatus {
        let mut partitions = checkers(&self.driver.session.run).image().partitions();
        ClusterStatus {
            is_writing: self.is_writing(),
            is_expiring: !self.awaited.is_empty(),
            awaits_timeout: false,
            is_healthy: partitions.all(|(_, state)| state.isr.len() == state.replicas.len()),
            running_brokers: self.running_brokers(),
            open_transactions: self.open_transactions(),
            late_committer: self.late_committer.clone(),
            lookups: self.lookups.clone(),
            login_failure: self.logins.failure(),
        }
    }

    fn protocol_error(&self) -> Option<&str> {
        self.driver.session.protocol_error.as_deref()
    }

    fn finish(&mut self, history: &mut History) {
        self.driver.end_recording();
        for (instance, software) in self.driver.session.software() {
            add_software(history, instance, software);
        }
    }
}
