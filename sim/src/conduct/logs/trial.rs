//! Trials: now and then a copy of a broker or of a log meets what seldom happens to the real one:
//! a stray client, a restart, a compaction, a truncation. The run goes on as it would without.

use bytes::Bytes;
use seedlog::ids::Offset;
use seedlog::log::Log;
use seedlog::machine::{Effect, Effects, FileKey};
use seedlog::record::{self, BatchHeader};
use seedlog::replica::Replica;
use seedlog::rng::Rng;
use seedlog::time::Now;

use super::history::{History, misplaced};
use super::{cleaner, restart};
use crate::check::Checkers;
use crate::cluster::Process;
use crate::conduct::court::Court;
use crate::conduct::replicas::is_registered;
use crate::conduct::{Conduct, answers};
use crate::world::{Disk, ProcessId, World};

/// Inputs of a broker between two trials.
const EVERY: u64 = 32;
/// A trial takes a pass over a log, so one with more batches has fewer trials.
const SHORT: usize = 64;

/// A batch on a disk.
#[derive(Clone)]
pub struct Stored {
    pub header: BatchHeader,
    pub bytes: Bytes,
}

/// A log between two steps, with all that its disk has of it.
pub struct Trial<'a> {
    pub now: Now,
    pub own: &'a Replica,
    pub history: &'a History,
    pub disk: &'a Disk,
    pub stored: &'a [Stored],
}

impl Conduct {
    /// A process is about to take an input: its disk has all that it has written so far.
    pub fn rests(&mut self, world: &World<Process>, process: ProcessId, checkers: &mut Checkers) {
        let Some(broker) = world.node(process).and_then(Process::broker) else { return };
        let seen = &mut self.processes[usize::try_from(process.0).expect("an index fits")];
        let (logs, disk) = (&mut seen.logs, world.disk(process));
        if logs.inputs == 0 {
            logs.found = disk.file(FileKey::HighWatermarks).cloned();
        }
        logs.inputs += 1;
        if !logs.inputs.is_multiple_of(EVERY) || broker.is_shutting_down() || !is_registered(broker)
        {
            return;
        }
        let now = world.clock(process);
        let rng = &mut Rng::from_number(now.mono.as_nanos());
        let court = &mut Court { name: world.name(process), checkers, debts: &mut seen.debts };
        let replicas = broker.replicas().map(|(_, own)| own);
        let used: Vec<&Replica> = replicas.filter(|own| own.log().batch_count() > 0).collect();
        let Some(own) = used.get(rng.index(used.len().max(1))) else { return };
        if rng.index(own.log().batch_count()) >= SHORT {
            return;
        }
        let Some(stored) = &Stored::all(disk, own.log()) else { return };
        if own.leads() && rng.chance(2, 3) || rng.chance(1, 8) {
            let waiting = seen.requests.waiting().map(|(conn, _)| conn);
            answers::strays::visit(broker, waiting, (own.id(), stored), now, court);
        } else if let Some(history) = logs.histories.get(&own.log().id())
            && logs.saving == 0
        {
            let trial = Trial { now, own, history, disk, stored };
            let (id, wrong) = (own.id(), trial.hold(rng).err());
            let holds = wrong.is_none();
            rule!(court, LogKnowledge, holds, "has a copy of {id} {}", wrong.unwrap_or_default());
        }
    }
}

impl Stored {
    /// None if a batch is damaged, or if the last write has failed.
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

    /// Whether a log's index has these batches, and no others.
    pub fn are_indexed(all: &[Stored], log: &Log) -> bool {
        let stored = all.iter().map(|it| (it.header.base_offset, it.header.last_offset()));
        let sizes = all.iter().map(|it| u32::try_from(it.bytes.len()).unwrap_or(u32::MAX));
        stored.zip(sizes).eq(log.batches().map(|it| ((it.base, it.last), it.size)))
    }
}

impl Trial<'_> {
    /// The error tells what was done to the copy, and what is wrong with it then.
    fn hold(&self, rng: &mut Rng) -> Result<(), String> {
        if !Stored::are_indexed(self.stored, self.own.log()) {
            return Err("with other batches in its index than on its disk".into());
        }
        match rng.below(6) {
            0 => cleaner::compact(self, rng),
            1 | 2 => self.truncate(rng),
            _ => restart::restart(self, rng),
        }
    }

    /// A log that is truncated is as it was before those batches, and takes them again.
    fn truncate(&self, rng: &mut Rng) -> Result<(), String> {
        let (mut log, out) = (self.own.log().clone(), &mut Effects::new());
        let floor = self.history.compacted.max(log.start_offset());
        let first = self.stored.partition_point(|it| it.header.last_offset() < floor);
        if first == self.stored.len() {
            return Ok(());
        }
        let (kept, gone) = self.stored.split_at(first + rng.index(self.stored.len() - first));
        let (base, last) = (gone[0].header.base_offset, gone[0].header.last_offset());
        let to = if rng.chance(1, 2) { base.max(floor) } else { last };
        log.truncate(to, out);
        let newest = |from: Offset| {
            let active = kept.iter().filter(|it| it.header.base_offset >= from);
            active.map(|it| it.header.max_timestamp).max()
        };
        let is_cut = log.end_offset() == base
            && Stored::are_indexed(kept, &log)
            && out.as_slice().contains(&Effect::Truncate { log: log.id(), to: base })
            && log.epochs().entries().iter().all(|entry| entry.offset < base)
            && log.segments().last().is_some_and(|active| {
                newest(active.base).is_none_or(|newest| newest == active.max_timestamp)
            });
        let wrong = |log: &Log| self.history.sessions_of(log).misjudged(log).or(misplaced(log));
        if let Some(what) = if is_cut { wrong(&log) } else { Some("its end".into()) } {
            return Err(format!("that is truncated to offset {to}, and is wrong about {what}"));
        }
        let chunks: Vec<Bytes> = gone.iter().map(|it| it.bytes.clone()).collect();
        let is_whole = log.append_as_follower(self.now, &chunks, out).is_ok()
            && Stored::are_indexed(self.stored, &log);
        match if is_whole { wrong(&log) } else { Some("its end".into()) } {
            Some(what) => Err(format!("that takes offset {base} again, and is wrong about {what}")),
            None => Ok(()),
        }
    }
}
