//! Tells whether the application has started, and how far it has read.

use std::time::Duration;

use seedlog::ids::TopicName;
use seedlog::message::Api;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::io::Action;
use super::supervisor::Supervised;
use crate::cluster::may_bring_work;
use crate::history::{Client, History, Partition, Reader, RequestKind, Trace};
use crate::instance::Instance;
use crate::rules::Rule;
use crate::spec::{Test, Transport};

/// How long the inputs wait for instances that get no partition.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// The same while a busy instance may still create a replication slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an instance must keep looking up offsets to count as waiting for records.
const POLLING_TIME: Duration = Duration::from_secs(2);
/// The idle time after which a single lookup is enough.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// The time in which an instance finds the starting offsets of all partitions.
const LOOKUP_TIME: Duration = Duration::from_secs(1);
/// The idle time after which a process that does not fetch from a topic has stopped reading it.
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// The writes for an input that are progress besides the usual ones, such as those to retry topics.
const EXTRA_WRITES: usize = 2;

/// How far the inputs have come. Repeating the same work does not raise it without end.
#[derive(Default)]
pub struct Progress {
    steps: usize,
    offsets: i64,
    measured_at: Instant,
    /// When `steps` was counted.
    counted_at: Instant,
}

fn count_writes(history: &History, input: usize) -> usize {
    let trace = &history.inputs()[input];
    let calls = history.calls_of(input).filter(|call| call.has_effect());
    trace.outputs().count() + trace.row_times().count() + calls.count()
}

pub fn has_output(test: &Test, trace: &Trace) -> bool {
    trace.has_rows()
        || trace.outputs().any(|record| {
            test.outputs.contains(&record.partition.topic)
                || (test.has_steps() && test.outputs.is_empty())
        })
}

/// Returns whether the application must write to a topic, and has not. Its rows may be an outbox.
pub fn awaits_topics(test: &Test, history: &History) -> bool {
    let mut logs = history.logs.iter();
    test.outputs.iter().any(|topic| !Rule::DeadLetterName.matches(topic))
        && !logs.any(|(partition, log)| log.end > 0 && test.outputs.contains(&partition.topic))
}

fn clients_of<'h>(history: &'h History, process: &str) -> impl Iterator<Item = &'h Client> {
    let clients = history.clients.iter().filter(move |(name, _)| name.process() == process);
    clients.map(|(_, client)| client)
}

/// Returns a process that is a member of a group and has read records, but has not committed.
pub fn silent_member<'t>(test: &'t Test, history: &History) -> Option<&'t str> {
    let mut names = test.processes.iter().map(|process| &*process.name);
    names.find(|name| {
        let mut positions = clients_of(history, name).flat_map(|client| client.positions.values());
        // A member that never reads its committed offsets keeps them elsewhere.
        positions.any(|position| *position > 0)
            && history.is_member(name)
            && history.has_sent(name, Api::OffsetFetch)
            && !history.commits.iter().any(|commit| commit.by.process() == *name)
    })
}

fn last_request(history: &History, reader: &Reader, api: Api) -> Option<Instant> {
    let topic = Some(reader.topic.clone());
    history.requests.get(&RequestKind { process: reader.process.clone(), api, topic }).copied()
}

impl App<'_> {
    pub fn watch_progress(&mut self) {
        let last = self.progress.measured_at.max(self.clock.last_progress());
        if self.now() < last + PROGRESS_INTERVAL.max(self.scan_interval()) {
            return;
        }
        // With many inputs, count their steps only if nothing else shows whether there is progress.
        let is_unchanged = self.history.active < self.progress.counted_at
            && self.test.transport == Transport::Kafka
            && self.history.checks.last().is_none_or(|last| last.ended < self.progress.counted_at);
        let is_known = is_unchanged || self.committed_offsets() > self.progress.offsets;
        if is_known && !self.scan_interval().is_zero() {
            self.update_progress(self.progress.steps);
        } else {
            self.measure_progress();
        }
    }

    pub fn measure_progress(&mut self) {
        let mut steps = 0;
        for (input, trace) in self.history.inputs().iter().enumerate() {
            // The work time of a load allows for repetitions.
            let is_load = self.work_time.is_some_and(|time| input >= time.first_input);
            let extra_writes = if is_load { 0 } else { EXTRA_WRITES };
            let max_writes = self.baseline.map_or(usize::MAX, |baseline| {
                count_writes(&baseline.history, input % baseline.count()) + extra_writes
            });
            steps += count_writes(&self.history, input).min(max_writes)
                + trace.rows.len()
                + usize::from(has_output(self.test, trace))
                + usize::from(trace.is_accepted() || trace.failure().is_some())
                + usize::from(!trace.fetches.is_empty());
        }
        self.progress.counted_at = self.now();
        self.update_progress(steps);
    }

    fn committed_offsets(&self) -> i64 {
        (self.history.logs.keys())
            .filter(|partition| self.test.is_input(&partition.topic))
            .flat_map(|partition| self.history.committed(partition))
            .map(|committed| committed.offset)
            .sum()
    }

    fn update_progress(&mut self, steps: usize) {
        let offsets = self.committed_offsets();
        let has_committed = offsets > self.progress.offsets;
        if steps > self.progress.steps || has_committed {
            self.clock.record_progress();
            // During an outage, each instance may fetch new inputs before it exits.
            if has_committed || !self.supervisor.is_fault_active {
                self.supervisor.reset_backoff();
            }
        }
        self.progress = Progress {
            steps: self.progress.steps.max(steps),
            offsets: self.progress.offsets.max(offsets),
            measured_at: self.now(),
            counted_at: self.progress.counted_at,
        };
    }

    pub fn has_fetched(&self, instance: &str) -> bool {
        let mut fetches = self.history.inputs().iter().rev().flat_map(|trace| &trace.fetches);
        fetches.any(|fetch| *fetch.by == *instance)
    }

    /// Returns whether a process fetches only when the end offsets show records, as Spark does.
    fn fetches_on_demand(&self, process: &str) -> bool {
        let normal = self.normal();
        let first_input = normal.inputs().first().map_or(Instant::FAR, |trace| trace.written);
        let mut starts = clients_of(normal, process).flat_map(|client| &client.starts);
        let mut instances = self.supervisor.of_process(process);
        !starts
            .any(|(from, start)| may_bring_work(self.test, &from.topic) && start.at <= first_input)
            && instances.any(|instance| self.status.cluster.lookups.contains_key(&*instance.id))
    }

    /// Returns whether an instance watches the end offsets of its topics instead of fetching. Any
    /// consumer may look them up while it starts, so one lookup does not show that.
    fn is_watching_offsets(&self, instance: &Instance) -> bool {
        let Some(lookups) = self.status.cluster.lookups.get(instance.name()) else { return false };
        if !self.fetches_on_demand(instance.process()) {
            return false;
        } else if !self.normal().inputs().is_empty() {
            return self.now() >= lookups.first + LOOKUP_TIME;
        }
        let is_polling = lookups.last >= lookups.first + POLLING_TIME;
        self.now() >= lookups.first + POLLING_TIME
            && self.clock.idle() >= if is_polling { LOOKUP_TIME } else { LOOKUP_TIMEOUT }
    }

    pub fn has_begun_to_read(&self, instance: &Instance) -> bool {
        self.history.clients.get(instance).is_some_and(|client| client.has_started)
            || self.is_watching_offsets(instance)
    }

    /// Returns whether an instance is ready for work. A process that only produces may not even
    /// connect before its first record.
    pub fn has_started(&self, instance: &Supervised) -> bool {
        let App { test, history, .. } = self;
        let process = instance.id.process();
        let normal = self.normal();
        let is_listening = instance.port.is_some();
        let is_server = test.is_named_server(process)
            || history.server.as_ref().is_some_and(|role| role.process == process);
        if is_server && !is_listening {
            return false;
        }
        // A server may create all its clients at its first request.
        let connects_late = is_listening
            && normal.inputs().first().is_some_and(|first| {
                clients_of(normal, process).all(|client| client.connected >= first.written)
            });
        let is_only_reader = test.transport == Transport::Kafka && test.processes.len() == 1;
        if is_only_reader || (normal.is_consumer(process) && !connects_late) {
            return self.has_begun_to_read(&instance.id);
        }
        // In a saga, a server may begin to read its replies only after it has opened its port.
        if test.has_steps()
            && test.processes.len() > 1
            && normal.inputs().is_empty()
            && !instance.was_idle
        {
            return false;
        }
        let is_producer = self.baseline.is_some() || history.has_sent(process, Api::Produce);
        let is_connected = history.clients.contains_key(&instance.id);
        (is_listening || instance.was_idle || (is_producer && is_connected))
            && !self.is_starting_stream(instance)
    }

    pub fn have_running_started(&self) -> bool {
        self.supervisor.running().all(|instance| self.has_started(instance))
    }

    pub fn have_all_started(&self) -> bool {
        self.missing_process().is_none() && self.have_running_started()
    }

    /// Returns the highest offset that any instance has requested.
    fn position(&self, partition: &Partition) -> Option<i64> {
        let clients = self.history.clients.values();
        clients.filter_map(|client| client.positions.get(partition)).max().copied()
    }

    fn can_receive(&self) -> bool {
        let App { test, history, .. } = self;
        if test.transport != Transport::Kafka {
            return self.have_all_started()
                && (history.server.is_some() || !test.transport.needs_server());
        }
        let mut running = self.supervisor.running();
        let is_watched = running.any(|instance| self.is_watching_offsets(&instance.id));
        self.has_fetched_from_inputs() || (is_watched && self.have_all_started())
    }

    pub fn has_fetched_from_inputs(&self) -> bool {
        let mut fetched = self.history.clients.values().flat_map(|client| client.positions.keys());
        fetched.any(|partition| self.test.is_input(&partition.topic))
    }

    /// Returns whether every partition is read, so that a consumer that starts at the latest offset
    /// misses nothing, and whether every table is loaded.
    fn is_fully_ready(&self) -> bool {
        let App { test, history, supervisor, .. } = self;
        // Without a baseline, a consumer that is slow to start looks the same.
        let is_watching = |instance: &Supervised| {
            self.baseline.is_some() && self.is_watching_offsets(&instance.id)
        };
        let are_logs_read = history.logs.iter().all(|(partition, log)| {
            let position = self.position(partition);
            if history.preloaded.contains(&partition.topic) && log.end > 0 {
                return position >= Some(log.end);
            }
            !test.is_input(&partition.topic)
                || position.is_some()
                || supervisor.running().all(is_watching)
        });
        let are_waiting =
            supervisor.running().all(|instance| match history.clients.get(&instance.id) {
                Some(client) if history.is_consumer(instance.id.process()) => {
                    !client.positions.is_empty() || is_watching(instance)
                }
                Some(_) | None => self.has_started(instance),
            });
        are_logs_read && are_waiting && self.missing_process().is_none()
    }

    /// Returns whether the first input can be sent.
    pub fn poll_ready(&mut self) -> bool {
        if self.are_inputs_allowed {
            return true;
        }
        let mut is_ready = self.supervisor.has_finished_job();
        if !is_ready && self.can_receive() {
            let awaits_slot = self.may_create_slot();
            let timeout = if awaits_slot { SLOT_TIMEOUT } else { READY_TIMEOUT };
            let latest = *self.first_ready.get_or_insert(self.clock.now()) + timeout;
            is_ready = (self.is_fully_ready() && !awaits_slot) || self.clock.has_reached(latest);
        }
        if is_ready {
            self.actions.push(Action::PrepareInputs);
            self.needs_real_time = true;
        }
        false
    }

    /// Returns whether a process reads its own topic back only now and then, as when it gets
    /// partitions. It has no reason to reach the end, whatever offsets it commits there.
    fn is_occasional(&self, reader: &Reader) -> bool {
        let normal = self.normal();
        let Some(last_input) = normal.inputs().last() else { return false };
        let Some(produced) = last_request(normal, reader, Api::Produce) else { return false };
        let has_stopped = last_request(normal, reader, Api::Fetch)
            .is_none_or(|fetched| fetched < produced.min(last_input.written));
        if self.baseline.is_some() {
            let mut readers = normal.offsets.keys();
            let is_known =
                readers.any(|known| known.process == reader.process && known.topic == reader.topic);
            return !is_known && (has_stopped || !self.may_have_work(&reader.topic));
        }
        has_stopped && !self.may_have_work(&reader.topic) && self.clock.idle() >= FETCH_TIMEOUT
    }

    /// Returns whether a topic may be one for retries, whose consumer pauses until they are due.
    fn may_have_work(&self, topic: &TopicName) -> bool {
        self.history.subscriptions.contains(topic) && !self.test.outputs.contains(topic)
    }

    /// Keeps the trial and the verdict from waiting for the offsets of occasional readers.
    pub fn forget_occasional_readers(&mut self) {
        let occasional: Vec<Reader> = (self.history.offsets.keys())
            .filter(|reader| !self.test.is_input(&reader.topic) && self.is_occasional(reader))
            .cloned()
            .collect();
        for reader in occasional {
            debug!(?reader, "the process only reads its own topic back");
            self.history.observed.offsets.remove(&reader);
        }
    }

    /// Returns whether a process has fetched a partition up to `end`.
    fn has_read(&self, process: &str, partition: &Partition, end: i64) -> bool {
        let App { history, supervisor, .. } = self;
        let is_at_end = (supervisor.running_of(process))
            .filter_map(|instance| history.clients.get(&instance.id))
            .any(|client| client.positions.get(partition) >= Some(&end));
        if is_at_end || !self.fetches_on_demand(process) {
            return is_at_end;
        }
        // It never asks for the end offset, and after a restart it may have nothing to fetch.
        let last = history.inputs().iter().rfind(|trace| {
            trace
                .records
                .iter()
                .any(|record| record.partition == *partition && record.offset + 1 == end)
        });
        last.iter().flat_map(|trace| &trace.fetches).any(|fetch| {
            fetch.topic == partition.topic
                && supervisor.of_process(process).any(|instance| *instance.id == *fetch.by)
        })
    }

    /// Returns a partition with records that a process has neither committed nor, unless
    /// `needs_commit`, fetched with a running instance.
    pub fn unread(&self, needs_commit: bool) -> Option<&Partition> {
        let mut logs = self.history.logs.iter().filter(|(_, log)| log.end > 0);
        let found = logs.find(|(partition, log)| {
            let is_read_by =
                |process: &str| !needs_commit && self.has_read(process, partition, log.end);
            let committed = self.history.committed(partition);
            if committed.is_empty() && self.test.is_input(&partition.topic) {
                return !self.test.processes.iter().any(|process| is_read_by(&process.name));
            }
            committed.iter().any(|reader| reader.offset < log.end && !is_read_by(reader.process))
        });
        found.map(|(partition, _)| partition)
    }

    /// Returns whether any record is not committed, or the last accepted input has no output.
    pub fn has_work(&self) -> bool {
        let last = self.history.inputs().last();
        self.unread(true).is_some()
            || last.is_some_and(|trace| trace.is_accepted() && !has_output(self.test, trace))
    }

    /// Returns whether the application has fetched everything. A transaction that is left open must
    /// not keep the last inputs back, because they may be what ends it.
    pub fn has_recovered(&self) -> bool {
        !self.status.is_sending
            && self.history.steps.open.is_empty()
            && self.have_all_started()
            && self.unread(false).is_none()
    }

    /// Returns whether the application has all records so far, and its writes are decided.
    pub fn is_caught_up(&self, needs_commit: bool) -> bool {
        let has_sent_all = !self.status.is_sending && self.history.steps.open.is_empty();
        let has_open_writes =
            !self.history.unreadable.is_empty() || self.status.has_calls_in_flight;
        has_sent_all
            && !has_open_writes
            && !self.awaits_expiry()
            && self.have_all_started()
            && self.unread(needs_commit).is_none()
    }
}
