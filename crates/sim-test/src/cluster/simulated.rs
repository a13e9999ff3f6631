//! A served cluster of the simulator, as the cluster of a trial.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustc_hash::FxBuildHasher;
use seedlog::event::TransactionState;
use seedlog::ids::{Offset, PartitionId};
use seedlog::time::Instant;
use seedlog_sim_check::TransactionOutcome;
use seedlog_sim_live::server::{Driver, RegistryServer};
use seedlog_sim_live::{Control, Output, Stage, checkers, for_each_record};

use super::feeder::{self, Feeder};
use super::recorder::{Fingerprint, Recorder};
use super::{Cluster, Expiry, Firing};
use crate::history::{History, Logged, Name, Partition, Record, Update, process_of};
use crate::inputs::{Input, Inputs};
use crate::spec::Test;

/// The session timeout of a member of a KIP-848 group, which the broker sets.
const CONSUMER_SESSION_TIMEOUT: Duration = Duration::from_secs(45);
const RECENT_UPDATES: usize = 500;

pub struct SimulatedCluster<'a> {
    driver: Driver,
    bootstrap: String,
    test: &'a Test,
    recorder: Recorder<'a>,
    /// The next offset to read in each partition.
    cursors: BTreeMap<Partition, Offset>,
    /// The commands that prepare the cluster or end sessions, until they have taken effect.
    awaited: BTreeSet<u32>,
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
    ) -> Result<SimulatedCluster<'a>, String> {
        let mut driver = Driver::observed(&test.setup, recording)?;
        let bootstrap = driver.listen(0, Some(feeder::CLIENT.into()), 0)?;
        // The first broker to register leads all partitions of the scenario's topics.
        let image = checkers(&driver.session.run).image();
        let mut elections = Vec::new();
        for (id, state) in image.partitions() {
            if state.replicas.first() != Some(&state.leader) {
                let topic = image.topics[&id.topic].name.to_string();
                elections.push(Control::ElectPreferredLeader { topic, partition: id.partition });
            }
        }
        let awaited = elections.iter().map(|election| driver.control(election)).collect();
        let mut feeder = Feeder::default();
        feeder.prepare(&driver, history.offsets.keys());
        feeder.write(&driver, &inputs.preloaded()?);
        let (recorder, cursors) = (Recorder::new(inputs, registry, feeder), BTreeMap::new());
        Ok(SimulatedCluster { driver, bootstrap, test, recorder, cursors, awaited })
    }

    /// Reads the new records of a partition, as a `read_committed` consumer would.
    fn read_log(&mut self, history: &mut History, id: PartitionId, partition: &Partition) {
        let (checkers, now) = (checkers(&self.driver.session.run), self.driver.now().0);
        let cursor = self.cursors.entry(partition.clone()).or_default();
        let mut log = history.logs.remove(partition).unwrap_or_default();
        log.leader = checkers.image().partition(id).map_or(log.leader, |state| state.leader.0);
        let batches = checkers.leader_log(id, *cursor).map(|(_, batches)| batches);
        if batches.is_none() {
            history.has_unreadable_records = true;
            // Without a leader, anything that was sent to the partition may be in its log.
            let is_sent = |input: &usize| history.batches_of(*input).any(|it| it.to == *partition);
            let sent: Vec<usize> = (0..history.inputs.len()).filter(is_sent).collect();
            history.unreadable.extend(sent);
        }
        let mut is_blocked = false;
        for batch in batches.into_iter().flatten() {
            let bytes = std::slice::from_ref(batch.bytes);
            is_blocked |= batch.last >= checkers.committed_end(id)
                || batch.outcome == TransactionOutcome::Undecided;
            let is_aborted = batch.outcome == TransactionOutcome::Aborted;
            if !is_blocked {
                *cursor = batch.last.next();
                let state = if is_aborted { Logged::Aborted } else { Logged::Readable };
                let copies = history.logged.entry(Fingerprint::of(partition, bytes).id);
                copies.or_default().insert(batch.base.0, state);
            }
            if is_aborted {
                continue;
            }
            for_each_record(bytes, |header, record| {
                let inputs = self.recorder.inputs_in(history, partition, header, &record);
                if is_blocked {
                    history.has_unreadable_records = true;
                    return history.unreadable.extend(inputs);
                }
                log.end = record.offset.0 + 1;
                let (topic, time) = (&partition.topic, self.driver.now().1);
                let is_output = self.test.outputs.contains(topic);
                let fields =
                    is_output.then(|| Arc::new(self.recorder.fields(topic, &record, time)));
                if let Some(fields) = fields.clone().filter(|_| inputs.is_empty()) {
                    // An application may repeat its totals forever.
                    let mut recent = history.updates.iter().rev().take(RECENT_UPDATES);
                    if history.is_fixed && !recent.any(|update| update.fields == fields) {
                        history.active = now;
                    }
                    history.updates.push(Update { at: now, topic: topic.clone(), fields });
                }
                for input in inputs {
                    history.inputs[input].records.push(Record {
                        at: now,
                        partition: partition.clone(),
                        offset: record.offset.0,
                        content: FxBuildHasher.hash_one((record.key, record.value)),
                        has_key: record.key.is_some_and(|key| !key.is_empty()),
                        fields: fields.clone(),
                    });
                    (log.has_tokens, history.active) = (true, now);
                }
            });
        }
        history.logs.insert(partition.clone(), log);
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

    fn listen(&mut self, slot: usize, instance: &Name, port: u16) -> Result<String, String> {
        self.driver.listen(slot + 1, Some(instance.clone()), port)
    }

    fn write(&mut self, records: &[Input]) {
        self.recorder.feeder.write(&self.driver, records);
    }

    fn is_writing(&self) -> bool {
        !self.recorder.feeder.is_done()
    }

    fn poll(&mut self, history: &mut History, longest: Duration) -> Vec<Firing> {
        self.recorder.feeder.poll(&mut self.driver);
        self.driver.turn(longest);
        let mut firings = Vec::new();
        for output in std::mem::take(&mut self.driver.unclaimed) {
            match output {
                Output::Reply { conn, bytes } => {
                    self.recorder.feeder.finish(&mut self.driver, conn, Some(bytes));
                }
                Output::Close { conn } => self.recorder.feeder.finish(&mut self.driver, conn, None),
                Output::Done { id, .. } => drop(self.awaited.remove(&id)),
                Output::Observed(seen, Stage::Fired(rule, broker)) => {
                    let (instance, broker) = (seen.client, broker.0 + 1);
                    firings.push(Firing { rule, instance, broker, sent: seen.sent, at: seen.at });
                }
                Output::Observed(seen, stage) if &*seen.client != feeder::CLIENT => {
                    let image = checkers(&self.driver.session.run).image();
                    self.recorder.observe(history, &seen, &stage, image);
                }
                Output::Observed(..) | Output::Notice(_) => {}
            }
        }
        firings
    }

    fn read(&mut self, history: &mut History) -> Result<(), String> {
        let checkers = checkers(&self.driver.session.run);
        if self.driver.session.has_panicked() || !checkers.violations().is_empty() {
            let detail = checkers.violations().first().map_or("it panicked", |it| &it.detail);
            return Err(format!(
                "the simulated cluster failed, which is a bug in seedlog: {detail}"
            ));
        }
        let mut partitions = Vec::new();
        for (id, _) in checkers.image().partitions() {
            let topic = checkers.image().topics[&id.topic].name.clone();
            if !["__consumer_offsets", "__transaction_state"].contains(&&*topic) {
                partitions.push((id, Partition { topic, index: id.partition }));
            }
        }
        // An input must be read before its outputs, which may become readable at the same time.
        partitions.sort_by_key(|(_, partition)| !self.test.is_input(&partition.topic));
        history.has_unreadable_records = false;
        history.unreadable.clear();
        for (id, partition) in &partitions {
            self.read_log(history, *id, partition);
        }
        let coordinators = &self.driver.session.run.watch.coordinators;
        for (reader, offsets) in &mut history.offsets {
            for (_, Partition { topic, index }) in &partitions {
                if *topic == reader.topic
                    && let Some(offset) = coordinators.offset(&reader.group, topic, *index)
                {
                    offsets.insert(*index, offset.0);
                }
            }
        }
        Ok(())
    }

    fn apply(&mut self, control: &Control) {
        self.driver.control(control);
    }

    fn times_fired(&self, rule: &str) -> u64 {
        self.driver.session.times_fired(rule)
    }

    fn expire(&mut self, history: &History, instance: &Name, expiry: Expiry) {
        let (session, client) = (&self.driver.session, history.clients.get(instance));
        let session_timeout = client.and_then(|it| it.session_timeout);
        let mut controls = Vec::new();
        for id in session.transactional_ids(instance) {
            let state = session.run.watch.coordinators.transaction(id).map(|it| it.state);
            let is_open = state == Some(TransactionState::Ongoing);
            let timeout = client.and_then(|it| it.transaction_timeouts.get(id));
            let has_timed_out = timeout
                .is_some_and(|it| *it <= session_timeout.unwrap_or(CONSUMER_SESSION_TIMEOUT));
            if match expiry {
                Expiry::All => true,
                Expiry::Open => is_open,
                Expiry::TimedOut => is_open && has_timed_out,
            } {
                controls.push(Control::FenceProducer(id.to_string()));
            }
        }
        controls.extend(session.member_expiries(instance));
        for control in controls {
            self.awaited.insert(self.driver.control(&control));
        }
    }

    fn is_expiring(&self) -> bool {
        !self.awaited.is_empty()
    }

    fn is_healthy(&self) -> bool {
        let mut partitions = checkers(&self.driver.session.run).image().partitions();
        partitions.all(|(_, state)| state.isr.len() == state.replicas.len())
    }

    fn protocol_error(&self) -> Option<&str> {
        self.driver.session.protocol_error.as_deref()
    }

    fn finish(&mut self, history: &mut History) {
        self.driver.end_recording();
        for (instance, software) in self.driver.session.software() {
            if history.clients.contains_key(instance) {
                let signature = history.signatures.entry(process_of(instance).into()).or_default();
                signature.libraries.extend(software.libraries.clone());
                signature.names.extend(software.client_ids.iter().cloned());
            }
        }
    }
}
