//! Occasionally probes a clone of a broker or a log with rare events: a fuzzing client, a restart,
//! a compaction or a truncation. The run is not affected.

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::log::Log;
use seedlog::machine::Input;
use seedlog::message::Response;
use seedlog::message::fetch::FetchResponse;
use seedlog::record::{self, BatchHeader};
use seedlog::replica::Replica;
use seedlog::rng::Rng;
use seedlog::time::Now;
use seedlog_cluster::cluster::Process;
use seedlog_invariants::Checkers;
use seedlog_world::{Disk, ProcessId, World};

use super::history::History;
use super::modeled::ModeledReplica;
use super::startup::StartupCheckpoints;
use super::{Logs, cleaner, walk};
use crate::context::CheckContext;
use crate::replicas::is_registered;
use crate::{Conformance, responses};

/// The number of broker inputs between two probes.
const INTERVAL: u64 = 32;
/// A probe scans the whole log, so logs with more batches than this are probed less often.
const SHORT_LOG: usize = 64;

/// A batch on disk.
#[derive(Clone)]
pub struct Stored {
    pub header: BatchHeader,
    pub bytes: Bytes,
}

/// A log between two steps, with its on-disk content.
pub struct Probe<'a> {
    pub now: Now,
    pub broker: &'a Broker,
    pub replica: &'a Replica,
    pub history: &'a History,
    pub disk: &'a Disk,
    pub stored: &'a [Stored],
}

impl Conformance {
    /// Runs the probes just before a process receives an input, when its disk has all earlier
    /// writes.
    #[inline(never)]
    pub fn before_input(
        &mut self,
        world: &World<Process>,
        process: ProcessId,
        checkers: &mut Checkers,
    ) {
        let Some(broker) = world.node(process).and_then(Process::broker) else { return };
        let seen =
            &mut self.processes[usize::try_from(process.0).expect("a process id fits in usize")];
        let logs = &mut seen.logs;
        let disk = world.disk(process);
        if logs.inputs == 0 {
            logs.found = StartupCheckpoints::on(disk);
        }
        logs.inputs += 1;
        logs.followers.clear();
        if let Some(Input::Response { response, .. }) = &self.input
            && let Response::Fetch(reply) = &**response
        {
            logs.await_response(reply, broker, disk);
        }
        if !logs.inputs.is_multiple_of(INTERVAL)
            || broker.is_shutting_down()
            || !is_registered(broker)
        {
            return;
        }
        let now = world.clock(process);
        let rng = &mut Rng::from_number(now.mono.as_nanos());
        let cx = &mut CheckContext {
            name: world.name(process),
            checkers,
            obligations: &mut seen.obligations,
        };
        let replicas = broker.replicas().map(|(_, replica)| replica);
        let used: Vec<&Replica> = replicas.filter(|it| it.log().end_offset().0 > 0).collect();
        let Some(replica) = used.get(rng.index(used.len().max(1))) else { return };
        if rng.index(replica.log().batch_count().max(1)) >= SHORT_LOG {
            return;
        }
        let Some(stored) = &Stored::all(disk, replica.log()) else { return };
        if !stored.is_empty() && (replica.leads() && rng.chance(2, 3) || rng.chance(1, 8)) {
            let waiting = seen.requests.waiting().map(|(conn, _)| conn);
            responses::fuzzed::probe(broker, waiting, replica.id(), stored, now, cx);
        } else if let Some(history) = logs.histories.get(&replica.log().id())
            && logs.saving == 0
        {
            let probe = Probe { now, broker, replica, history, disk, stored };
            let id = replica.id();
            let mismatch = probe.run(rng).err();
            let holds = mismatch.is_none();
            rule!(
                cx,
                LogKnowledge,
                holds,
                "failed a probe: its clone of {id} {}",
                mismatch.unwrap_or_default()
            );
        }
    }
}

impl Logs {
    /// Clones the followers for which a response does more than append batches, and occasionally
    /// the others.
    fn await_response(&mut self, reply: &FetchResponse, broker: &Broker, disk: &Disk) {
        if !reply.error.is_ok() {
            return;
        }
        for reply in &reply.partitions {
            let Some(replica) = responses::find_replica(broker, &reply.topic, reply.partition)
            else {
                continue;
            };
            let log = replica.log();
            let has_batches = !reply.records.chunks().is_empty();
            let is_empty = log.batch_count() == 0 || log.start_offset() == log.end_offset();
            let is_relevant = reply.diverging.is_some()
                || reply.log_start_offset > log.start_offset()
                || (has_batches && (is_empty || self.inputs.is_multiple_of(INTERVAL)));
            if is_relevant
                && log.batch_count() <= 4 * SHORT_LOG
                && !broker.is_shutting_down()
                && let Some(history) = self.histories.get(&log.id())
                && let Some(stored) = Stored::all(disk, log)
                && Stored::are_indexed(&stored, log)
            {
                self.followers.push(ModeledReplica::of(replica, &stored, history));
            }
        }
    }
}

impl Stored {
    /// Reads all batches of a log. Returns `None` if a batch is corrupt or the last write failed.
    fn all(disk: &Disk, log: &Log) -> Option<Vec<Stored>> {
        let all: Option<Vec<Stored>> = disk.batches(log.id()).map(|it| Stored::of(it.1)).collect();
        let last = log.batches().last().map(|it| (it.base, it.epoch));
        all.filter(|all| {
            all.last().map(|it| (it.header.base_offset, it.header.leader_epoch)) == last
        })
    }

    pub fn of(bytes: &Bytes) -> Option<Stored> {
        Some(Stored { header: record::verify(bytes).ok()?, bytes: bytes.clone() })
    }

    /// Returns whether a log's index has exactly these batches.
    pub fn are_indexed(all: &[Stored], log: &Log) -> bool {
        let stored = all.iter().map(|it| (it.header.base_offset, it.header.last_offset()));
        let sizes = all.iter().map(|it| u32::try_from(it.bytes.len()).unwrap_or(u32::MAX));
        stored.zip(sizes).eq(log.batches().map(|it| ((it.base, it.last), it.size)))
    }
}

impl Probe<'_> {
    /// Runs one probe. The error describes what was done to the clone and what went wrong.
    fn run(&self, rng: &mut Rng) -> Result<(), String> {
        if !Stored::are_indexed(self.stored, self.replica.log()) {
            return Err("has an index that differs from the batches on disk".into());
        }
        if rng.chance(1, 6) { cleaner::compact(self, rng) } else { walk::walk(self, rng) }
    }
}
