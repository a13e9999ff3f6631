//! The disk of one process: small files, logs, and what survives a crash.

mod batches;
mod image;
mod log;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{LogId, Offset};
use seedlog::machine::{FileKey, LogName, Survived};
use seedlog::time::{Duration, Instant};

use self::log::DiskLog;
use super::event::Event;
use super::fault::Fault;
use crate::value::{Draw, Ratio, Span};

/// The latencies and fault settings of a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskFaults {
    /// The latency of a flush. `save` and `load` are the latencies of those operations.
    pub flush: Span,
    pub save: Span,
    pub load: Span,
    /// The probability that a write or a flush fails with EIO.
    pub error: Ratio,
    /// The age at which the kernel writes back a dirty page. `None` means never.
    pub writeback: Option<Duration>,
    /// Whether checkpoint files are replaced in place without a flush, so that a crash can tear
    /// them (`Defect::CheckpointNotFsynced`). If false, saves are atomic and durable.
    pub torn_saves: bool,
}

impl Default for DiskFaults {
    fn default() -> Self {
        DiskFaults {
            flush: Span::new(Duration::from_micros(200), Duration::from_millis(2)),
            save: Span::new(Duration::from_micros(200), Duration::from_millis(2)),
            load: Span::new(Duration::from_micros(50), Duration::from_micros(500)),
            error: Ratio::NEVER,
            writeback: Some(Duration::from_secs(30)),
            torn_saves: false,
        }
    }
}

/// Which unflushed writes survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PowerLoss {
    /// A random prefix of each log's writes. The next batch may be torn.
    Drawn,
    /// None of them.
    KeepNothing,
    /// All of them.
    KeepAll,
    /// A random prefix, and always a part of the next batch if there is one.
    Torn,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ProcessEnd {
    /// Only the process ended, so the page cache survives.
    Process,
    Power(PowerLoss),
}

#[derive(Clone, Debug, Default)]
pub struct Disk {
    files: BTreeMap<FileKey, Bytes>,
    logs: BTreeMap<LogId, DiskLog>,
    /// Pending saves, oldest first. The value is `None` if the file was deleted in the meantime.
    saves: VecDeque<(FileKey, Option<Bytes>)>,
    /// A save has failed in this incarnation of the process.
    pub(super) has_lost_save: bool,
    /// Whether a log may have trimmed batches that are not removed yet.
    has_trimmed: bool,
    /// The completion time of the last pending save or load.
    busy_until: Instant,
    /// Unflushed checkpoint files and the times of their saves. Used only with `torn_saves`.
    unflushed_files: BTreeMap<FileKey, Instant>,
    /// The highest write count of any removed log. New logs continue from it.
    removed_writes: u64,
    /// The incarnation of the disk. Pending operations of earlier incarnations are dropped.
    pub(super) incarnation: u32,
    pub(super) is_stalled: bool,
    pub(super) is_full: bool,
    /// The space for logs in bytes. `None` means no limit.
    pub(super) capacity: Option<u64>,
    /// An append has exceeded `capacity`.
    pub(super) has_overflowed: bool,
    /// Pending injected errors, each for one log, or `None` for the next write of any kind.
    pub(super) fails: Vec<Option<LogId>>,
    /// Logs with a failed write that the process has not seen yet. Like a real driver, the disk
    /// writes nothing after the failure, so a log never has a gap.
    pub(super) fenced: Vec<LogId>,
    /// Completions that wait for a stall to end.
    pub(super) waiting: Vec<Event>,
}

/// Queries.
impl Disk {
    /// Returns the content of a file, as a process starting now would see it.
    #[must_use]
    pub fn file(&self, file: FileKey) -> Option<&Bytes> {
        self.files.get(&file)
    }

    /// Returns all logs, ordered by id.
    pub fn logs(&self) -> impl Iterator<Item = (LogId, &Arc<LogName>)> {
        self.logs.iter().map(|(id, log)| (*id, &log.name))
    }

    /// Returns the stored batches of a log, each with the base offset at which it was appended. An
    /// unknown log has none.
    pub fn batches(&self, log: LogId) -> impl Iterator<Item = (Offset, &Bytes)> {
        let log = self.logs.get(&log);
        log.into_iter().flat_map(|log| log.batches.iter().map(|one| (one.base, &one.bytes)))
    }

    /// Returns the size of all logs in bytes.
    #[must_use]
    pub fn used(&self) -> u64 {
        let bytes: usize = self.logs.values().map(|log| log.batches.size()).sum();
        u64::try_from(bytes).expect("a size fits u64")
    }

    /// Returns whether an append has exceeded the disk's current capacity.
    #[must_use]
    pub fn has_overflowed(&self) -> bool {
        self.has_overflowed
    }

    /// Returns the empty replacement of a wiped disk. It stays full or stalled if the old one was.
    pub(super) fn blank(old: &Disk) -> Disk {
        Disk {
            incarnation: old.incarnation.wrapping_add(1),
            is_stalled: old.is_stalled,
            is_full: old.is_full,
            capacity: old.capacity,
            ..Disk::default()
        }
    }

    pub(super) fn disk_state(&self) -> Survived {
        Survived {
            files: self.files.iter().map(|(key, value)| (*key, value.clone())).collect(),
            logs: self.logs.iter().map(|(id, log)| log.disk_state(*id)).collect(),
        }
    }
}

/// Files.
impl Disk {
    pub(super) fn format(&mut self, file: FileKey, content: Bytes) {
        self.files.insert(file, content);
    }

    /// Starts a save that takes `time`, and returns its completion time.
    pub(super) fn save(
        &mut self,
        now: Instant,
        time: Duration,
        file: FileKey,
        value: Bytes,
    ) -> Instant {
        self.saves.push_back((file, Some(value)));
        self.busy(now, time)
    }

    /// Returns the completion time of a load or save. They complete in order.
    pub(super) fn busy(&mut self, now: Instant, time: Duration) -> Instant {
        self.busy_until = self.busy_until.max(now + time);
        self.busy_until
    }

    /// Completes the oldest pending save.
    pub(super) fn saved(&mut self, now: Instant, file: FileKey, faults: &DiskFaults) {
        let (key, value) = self.saves.pop_front().expect("a completed save was pending");
        assert_eq!(key, file, "saves complete in order");
        self.remove_trimmed(now);
        let Some(value) = value else { return };
        self.files.insert(file, value);
        if faults.torn_saves && is_checkpoint(file) {
            self.unflushed_files.insert(file, now);
        }
    }

    /// Applies a failed save, which leaves either the old or the new content.
    pub(super) fn save_failed(&mut self, file: FileKey, value: Bytes, rng: &mut impl Draw) {
        if rng.chance(1, 2) {
            self.files.insert(file, value);
        }
    }

    pub(super) fn delete(&mut self, file: FileKey) {
        self.files.remove(&file);
        self.unflushed_files.remove(&file);
        for (_, value) in self.saves.iter_mut().filter(|(pending, _)| *pending == file) {
            *value = None;
        }
    }
}

/// Logs. Writing to a log that does not exist is a bug in the process.
impl Disk {
    /// Creates an empty log, replacing any log with the same id.
    pub(super) fn create(&mut self, log: LogId, name: Arc<LogName>) {
        self.remove(log);
        self.logs.insert(log, DiskLog::new(name, self.removed_writes));
    }

    pub(super) fn remove(&mut self, log: LogId) {
        if let Some(old) = self.logs.remove(&log) {
            self.removed_writes = self.removed_writes.max(old.writes);
        }
    }

    pub(super) fn append(
        &mut self,
        now: Instant,
        log: LogId,
        base: Offset,
        bytes: Bytes,
        faults: &DiskFaults,
    ) {
        let log = self.log(log);
        if let Some(age) = faults.writeback {
            log.written_back(now, age);
        }
        log.append(now, base, bytes);
    }

    pub(super) fn truncate(&mut self, now: Instant, log: LogId, to: Offset) {
        self.log(log).truncate(now, to);
    }

    pub(super) fn trim(&mut self, now: Instant, log: LogId, to: Offset) {
        self.log(log).trim(to);
        self.has_trimmed = true;
        self.remove_trimmed(now);
    }

    /// Removes trimmed batches, unless a save is pending or has failed. A trim never overtakes a
    /// save.
    fn remove_trimmed(&mut self, now: Instant) {
        if self.saves.is_empty() && !self.has_lost_save && std::mem::take(&mut self.has_trimmed) {
            self.logs.values_mut().for_each(|log| log.remove_trimmed(now));
        }
    }

    pub(super) fn rewrite(&mut self, log: LogId, from: Offset, to: Offset, batches: &[Bytes]) {
        let new: Vec<(Offset, Bytes)> =
            batches.iter().map(|bytes| (base_of(bytes).unwrap_or(from), bytes.clone())).collect();
        self.log(log).rewrite(from, to, &new);
    }

    /// Starts a flush. Returns its completion time, and the write count that it makes durable.
    pub(super) fn flush(&mut self, now: Instant, time: Duration, log: LogId) -> (Instant, u64) {
        let log = self.log(log);
        log.busy_until = log.busy_until.max(now + time);
        (log.busy_until, log.writes)
    }

    /// Completes a flush. The log may have been removed in the meantime.
    pub(super) fn flushed(&mut self, log: LogId, writes: u64) {
        if let Some(log) = self.logs.get_mut(&log) {
            log.flushed(writes);
        }
    }

    /// Returns the batches with `from <= base < to`.
    pub(super) fn read(&self, log: LogId, from: Offset, to: Offset) -> Vec<Bytes> {
        let Some(log) = self.logs.get(&log) else { return Vec::new() };
        let range = log.batches.from(from).take_while(|stored| stored.base < to);
        range.map(|stored| stored.bytes.clone()).collect()
    }

    /// Returns batches starting with the one that contains `from`, up to `max_bytes` but at least
    /// one.
    pub(super) fn load(&self, log: LogId, from: Offset, max_bytes: u32) -> Arc<[Bytes]> {
        let Some(log) = self.logs.get(&log) else { return Arc::new([]) };
        let first = log.batches.iter().take_while(|stored| stored.base <= from).last();
        let first = first.map_or(from, |stored| stored.base);
        let mut size = 0;
        let max_bytes = usize::try_from(max_bytes).expect("32 bits fit");
        let fits = |bytes: &&Bytes| {
            let is_first = size == 0;
            size += bytes.len();
            is_first || size <= max_bytes
        };
        log.batches.from(first).map(|stored| &stored.bytes).take_while(fits).cloned().collect()
    }

    fn log(&mut self, log: LogId) -> &mut DiskLog {
        self.logs.get_mut(&log).expect("a process writes only to logs that it has created")
    }
}

/// Crashes, power losses and bit rot.
impl Disk {
    /// Applies a crash or a power loss, and returns the disk faults that it caused.
    pub(super) fn end(
        &mut self,
        now: Instant,
        end: ProcessEnd,
        faults: &DiskFaults,
        rng: &mut impl Draw,
    ) -> Vec<Fault> {
        let mut delivered = self.end_saves(faults, rng);
        self.fails.clear();
        self.has_lost_save = false;
        self.logs.values_mut().for_each(DiskLog::keep_trimmed);
        let ProcessEnd::Power(keeps) = end else { return delivered };
        self.incarnation = self.incarnation.wrapping_add(1);
        self.waiting.clear();
        for log in self.logs.values_mut() {
            if let Some(age) = faults.writeback {
                log.written_back(now, age);
            }
            delivered.extend(log.power_loss(keeps, rng));
            log.busy_until = now;
        }
        for (file, at) in std::mem::take(&mut self.unflushed_files) {
            let is_old = faults.writeback.is_some_and(|age| now.since(at) > age);
            if !is_old && keeps != PowerLoss::KeepAll && self.tear(file, rng) {
                delivered.push(Fault::TornFile);
            }
        }
        delivered
    }

    /// Applies a random prefix of the pending saves. The next save may be torn.
    fn end_saves(&mut self, faults: &DiskFaults, rng: &mut impl Draw) -> Vec<Fault> {
        let mut delivered = Vec::new();
        self.busy_until = Instant::ZERO;
        self.waiting.retain(|event| !matches!(event, Event::Saved { .. }));
        if self.saves.is_empty() {
            return delivered;
        }
        let persisted = rng.place(self.saves.len() + 1);
        for (index, (file, value)) in std::mem::take(&mut self.saves).into_iter().enumerate() {
            let Some(value) = value else { continue };
            let tears = index == persisted && faults.torn_saves && is_checkpoint(file);
            if index < persisted || tears {
                self.files.insert(file, value);
            }
            if tears && self.tear(file, rng) {
                delivered.push(Fault::TornFile);
            }
        }
        delivered
    }

    /// Truncates a file to a random prefix. Returns false if it is missing or empty.
    fn tear(&mut self, file: FileKey, rng: &mut impl Draw) -> bool {
        let Some(value) = self.files.get_mut(&file).filter(|value| !value.is_empty()) else {
            return false;
        };
        *value = value.slice(..rng.place(value.len()));
        true
    }

    /// Cuts a log off at or inside a random batch, and marks it as a driver does that finds less
    /// than it has flushed. Returns false if the log is empty.
    pub(super) fn cut(&mut self, id: LogId, rng: &mut impl Draw) -> bool {
        let is_cut = self.logs.get_mut(&id).is_some_and(|log| log.cut(rng));
        if is_cut {
            self.files.insert(FileKey::Incomplete(id), Bytes::new());
        }
        is_cut
    }

    /// Removes a log with its files.
    pub(super) fn unlink(&mut self, log: LogId) {
        self.remove(log);
        for file in FileKey::of_log(log) {
            self.delete(file);
        }
    }

    /// Flips a bit in the stored batch at `base`, or in a random batch if `base` is `None`.
    pub(super) fn rot(&mut self, log: LogId, base: Option<Offset>, rng: &mut impl Draw) -> bool {
        let Some(log) = self.logs.get_mut(&log) else { return false };
        let index = match base {
            Some(base) => log.batches.iter().position(|stored| stored.base == base),
            None => match log.batches.iter().count() {
                0 => None,
                count => Some(rng.place(count)),
            },
        };
        let Some((index, stored)) =
            index.and_then(|index| log.batches.iter().enumerate().nth(index))
        else {
            return false;
        };
        let corrupted = bit_to_flip(&stored.bytes, rng)
            .and_then(|(byte, bit)| flip_at(&stored.bytes, byte, bit));
        let Some(corrupted) = corrupted else { return false };
        log.batches.set(index, corrupted);
        true
    }
}

/// Returns whether a file is a checkpoint, whose content a broker can rebuild.
fn is_checkpoint(file: FileKey) -> bool {
    match file {
        FileKey::HighWatermarks
        | FileKey::LeaderEpochs(_)
        | FileKey::Producers(_)
        | FileKey::LogStart(_) => true,
        FileKey::MetaProperties
        | FileKey::QuorumState
        | FileKey::Snapshot
        | FileKey::CleanShutdown
        | FileKey::Incomplete(_) => false,
    }
}

fn base_of(batch: &[u8]) -> Option<Offset> {
    let bytes = batch.get(..8)?;
    Some(Offset(i64::from_be_bytes(bytes.try_into().expect("a range of eight bytes"))))
}

/// The start of the part of a batch where corruption is detectable, including the magic byte and
/// the CRC. Kafka cannot detect a flip in the base offset or the leader epoch before it.
const CHECKED_FROM: usize = 16;

/// Picks a byte and a bit in the protected part of a batch. Returns `None` if that part is empty.
pub(super) fn bit_to_flip(batch: &Bytes, rng: &mut impl Draw) -> Option<(usize, u64)> {
    let len = batch.len().checked_sub(CHECKED_FROM).filter(|len| *len > 0)?;
    Some((CHECKED_FROM + rng.place(len), rng.under(8)))
}

/// Returns a copy with the bit flipped, or `None` if the batch is too short.
pub(super) fn flip_at(batch: &Bytes, byte: usize, bit: u64) -> Option<Bytes> {
    let mut copy = batch.to_vec();
    *copy.get_mut(byte)? ^= 1 << bit;
    Some(copy.into())
}
