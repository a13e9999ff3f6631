//! Model-based tests: after any log operations and crashes, the file disk must return the same data
//! as the in-memory disk.

#[cfg(target_os = "linux")]
mod damage;
mod failures;

use std::collections::{BTreeMap, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use seedlog::config::TopicConfig;
use seedlog::ids::{
    LeaderEpoch, LogId, Offset, PartitionId, ProducerEpoch, ProducerId, TopicName, Uuid,
};
use seedlog::log::{Log, LogConfig};
use seedlog::machine::{Effect, Effects, FileKey, Input, LogName, Survived};
use seedlog::message::LogRange;
use seedlog::record::{Builder, HEADER_BYTES, Records, batches};
use seedlog::time::{Instant, Now, Timestamp};
use tokio::sync::mpsc;

use super::segment::{CLEANED, file_name, file_names};
use super::{Files, Memory};
use crate::mailbox::{Mailbox, NodeMessage};

const LOG: LogId = LogId(1);

/// A temporary directory that is removed on drop.
struct Directory(PathBuf);

impl Directory {
    fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("seedlog-disk-{}-{number}", std::process::id());
        Directory(std::env::temp_dir().join(name))
    }

    fn log(&self) -> PathBuf {
        self.0.join("orders-0")
    }

    /// Returns the files of the log with their inode numbers.
    fn files(&self) -> BTreeMap<PathBuf, u64> {
        let files = std::fs::read_dir(self.log()).unwrap().map(|file| file.unwrap().path());
        // Skip files that were renamed in the meantime.
        files.filter_map(|path| Some((path.clone(), path.metadata().ok()?.ino()))).collect()
    }

    /// Returns the newest file of the log with this extension.
    fn newest(&self, suffix: &str) -> PathBuf {
        let mut files = self.files().into_keys().rev();
        files.find(|path| path.extension().is_some_and(|found| found == suffix)).unwrap()
    }

    fn has_growing_segment(&self) -> bool {
        self.files().keys().any(|path| path.extension().is_some_and(|found| found == "grows"))
    }

    /// Copies the state that a crash at this moment would leave.
    fn copy(&self) -> Directory {
        loop {
            let copy = Directory::new();
            let files = self.files();
            std::fs::create_dir_all(copy.log()).unwrap();
            std::fs::copy(self.0.join("format"), copy.0.join("format")).unwrap();
            let copied = files.keys().all(|path| {
                std::fs::copy(path, copy.log().join(path.file_name().unwrap())).is_ok()
            });
            // The checkpoints are saved before the files change, and may not exist yet.
            let _ = std::fs::copy(self.0.join("checkpoints"), copy.0.join("checkpoints"));
            // The copy is consistent only if no file was renamed while it was made.
            if copied && self.files() == files {
                return copy;
            }
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn name() -> Arc<LogName> {
    let id = PartitionId { topic: Uuid([1, 2, 3, u32::MAX]), partition: 0 };
    Arc::new(LogName::Partition { topic: TopicName::from("orders"), id })
}

fn config() -> LogConfig {
    let mut topic = TopicConfig::default();
    for (name, value) in [("segment.records", "7"), ("cleanup.policy", "compact,delete")] {
        topic.set(name, value).unwrap();
    }
    LogConfig { topic: Arc::new(topic), ..LogConfig::default() }
}

fn now() -> Now {
    Now { mono: Instant::ZERO, wall: Timestamp(1_000) }
}

fn recover(disk_state: &Survived) -> (Log, Effects) {
    let mut out = Effects::new();
    let log = Log::recover(LOG, &disk_state.logs[0], disk_state, config(), now(), &mut out);
    log.check_all();
    (log, out)
}

fn fails(message: &NodeMessage) -> bool {
    matches!(message, NodeMessage::Input(Input::Lost { .. } | Input::LostFile { .. }))
}

/// Returns the stored keys and values by offset.
fn records(chunks: &[Bytes]) -> BTreeMap<Offset, (Option<Bytes>, Option<Bytes>)> {
    let mut found = BTreeMap::new();
    for (_, batch) in chunks.iter().flat_map(batches).map(Result::unwrap) {
        for record in Records::new(&batch).unwrap().map(Result::unwrap) {
            let copy = |bytes: Option<&[u8]>| bytes.map(Bytes::copy_from_slice);
            found.insert(record.offset, (copy(record.key), copy(record.value)));
        }
    }
    found
}

/// A log that is written to both disks.
struct Bench {
    files: Option<Files>,
    directory: Directory,
    memory: Memory,
    log: Log,
    mailbox: Mailbox,
    inbox: mpsc::UnboundedReceiver<NodeMessage>,
    /// The in-memory results of the loads that the file disk has not finished.
    loading: VecDeque<Arc<[Bytes]>>,
    producer: ProducerId,
    sequence: i32,
    /// Only committed records are compacted or trimmed, and truncation never goes below this.
    committed: Offset,
}

impl Bench {
    fn new() -> Self {
        let directory = Directory::new();
        let (mailbox, inbox) = mpsc::unbounded_channel();
        let mut files = Files::open(&directory.0).unwrap();
        assert_eq!(files.recover(&mailbox).unwrap(), Survived::default());
        let mut out = Effects::new();
        let log = Log::create(LOG, name(), config(), &mut out);
        let files = Some(files);
        let memory = Memory::default();
        let producer = ProducerId(1);
        let sequence = 0;
        let committed = Offset::ZERO;
        let loading = VecDeque::new();
        let mut bench = Bench {
            directory,
            files,
            memory,
            log,
            mailbox,
            inbox,
            loading,
            producer,
            sequence,
            committed,
        };
        bench.execute(&mut out);
        bench
    }

    fn execute(&mut self, out: &mut Effects) {
        self.try_execute(out).expect("the disk should not fail");
    }

    /// Executes effects on both disks, until the file disk reports a failure.
    fn try_execute(&mut self, out: &mut Effects) -> Result<(), Input> {
        for effect in out.drain() {
            let known = self.memory.execute(effect.clone()).unwrap_or_default();
            if let Ok(Some(failure)) = self.files.as_mut().unwrap().execute(effect) {
                return Err(failure);
            }
            if let Some(Input::Loaded { batches, .. }) = known {
                self.loading.push_back(batches);
            }
        }
        Ok(())
    }

    fn handle(&mut self, message: NodeMessage) {
        self.try_handle(message).expect("the disk should not fail");
    }

    /// Handles a completion from the disk worker. Returns an error if it reports a failure, or if
    /// one of the resulting effects fails.
    fn try_handle(&mut self, message: NodeMessage) -> Result<(), Input> {
        let has_failed = fails(&message);
        let NodeMessage::Input(input) = message else { return Ok(()) };
        if has_failed {
            return Err(input);
        }
        let Input::Loaded { from, batches, .. } = input else { return Ok(()) };
        let all = self.loading.pop_front().unwrap();
        assert!(all.starts_with(&batches) && !batches.is_empty());
        let mut out = Effects::new();
        self.log.loaded(now(), from, &batches, &mut out);
        self.try_execute(&mut out)
    }

    fn finish_compaction(&mut self) {
        while self.log.is_compacting() {
            let message = self.inbox.blocking_recv().unwrap();
            self.handle(message);
        }
    }

    fn append(&mut self, keys: &[u8]) {
        let mut batch = Builder::new().producer(self.producer, ProducerEpoch(0), self.sequence);
        for key in keys {
            // Large records make compaction read a segment in several parts.
            let size = if *key < 16 { 250_000 } else { 40 };
            batch.append(Timestamp(900), Some(&[*key % 5]), Some(&vec![*key; size]));
        }
        self.sequence += i32::try_from(keys.len()).unwrap();
        let mut out = Effects::new();
        self.log.append_as_leader(now(), LeaderEpoch(1), &batch.build(), &mut out).unwrap();
        self.execute(&mut out);
    }

    /// Returns the offset at the given tenth of the log.
    fn offset(&self, tenths: u8) -> Offset {
        let start = self.log.start_offset();
        let end = self.log.end_offset();
        start + (end - start) * i64::from(tenths) / 10
    }

    fn apply_op(&mut self, op: &Op) {
        if let Ok(message) = self.inbox.try_recv() {
            self.handle(message);
        }
        let mut out = Effects::new();
        match op {
            Op::Append(keys) => return self.append(keys),
            Op::Truncate(tenths) => {
                let to = self.offset(*tenths).max(self.committed);
                self.log.truncate(to, &mut out);
                // The producer's last batches are gone, so continue with a new producer.
                self.producer = ProducerId(self.producer.0 + 1);
                self.sequence = 0;
            }
            Op::Trim(tenths) => {
                self.committed = self.log.end_offset();
                self.log.trim(self.offset(*tenths), &mut out);
            }
            Op::Compact => {
                self.committed = self.log.end_offset();
                self.log.compact(self.committed, &mut out);
            }
            Op::Flush => self.log.flush(&mut out),
            Op::Wait => return self.finish_compaction(),
            Op::Crash => return self.crash(),
            Op::Restart => return self.restart(),
        }
        self.execute(&mut out);
    }

    /// Checks that a crash now leaves a log without gaps that has every retained record.
    fn crash(&self) {
        let copy = self.directory.copy();
        let mut files = Files::open(&copy.0).unwrap();
        let (found, _) = recover(&files.recover(&self.mailbox).unwrap());
        assert_eq!(found.end_offset(), self.log.end_offset());
        let Some(first) = found.batches().next() else { return };
        let bytes = found.batches().map(|batch| batch.size).sum();
        let range = LogRange { log: LOG, from: first.base, to: found.end_offset(), bytes };
        let found = records(&files.read(range));
        let known = records(&self.memory.recover().logs[0].chunks);
        for (offset, record) in known.range(self.log.start_offset()..) {
            let kept = found.get(offset) == Some(record);
            assert!(kept, "{offset:?} is not in {:?}", found.keys());
        }
    }

    /// Restarts, and checks that both disks recover the same log.
    fn restart(&mut self) {
        drop(self.files.take());
        while let Ok(message) = self.inbox.try_recv() {
            assert!(!fails(&message), "unexpected disk failure");
        }
        (self.mailbox, self.inbox) = mpsc::unbounded_channel();
        self.loading.clear();
        let mut files = Files::open(&self.directory.0).unwrap();
        let disk_state = files.recover(&self.mailbox).unwrap();
        self.files = Some(files);
        let (found, mut out) = recover(&disk_state);
        let (known, _) = recover(&self.memory.recover());
        assert_eq!(found.end_offset(), self.log.end_offset());
        let list = |log: &Log| -> Vec<(Offset, u32)> {
            log.batches().map(|batch| (batch.base, batch.size)).collect()
        };
        let here = list(&found);
        let there = list(&known);
        assert!(here.ends_with(&there), "{here:?} {there:?}");
        // Only whole segments are deleted, so trimmed batches can still affect epochs and
        // producers.
        let starts = self.log.start_offset()..=known.start_offset();
        assert!(starts.contains(&found.start_offset()), "{starts:?} {}", found.start_offset());
        if here == there && found.start_offset() == known.start_offset() {
            assert_eq!(found.end_point(), known.end_point());
            assert_eq!(found.epochs(), known.epochs());
            assert_eq!(found.producers(), known.producers());
        }
        self.log = found;
        self.execute(&mut out);
    }

    /// Checks that every batch reads back unchanged.
    fn check(&self) {
        let batches: Vec<_> = self.log.batches().collect();
        for first in [0, batches.len() / 2] {
            let Some(from) = batches.get(first).map(|batch| batch.base) else { continue };
            let bytes = batches[first..].iter().map(|batch| batch.size).sum();
            let range = LogRange { log: LOG, from, to: self.log.end_offset(), bytes };
            let joined = |chunks: Vec<Bytes>| {
                chunks.iter().fold(BytesMut::new(), |mut all, chunk| {
                    all.extend_from_slice(chunk);
                    all
                })
            };
            let read = joined(self.files.as_ref().unwrap().read(range));
            let size = usize::try_from(bytes).unwrap();
            assert!(read.len() == size && read.ends_with(&joined(self.memory.read(range))));
        }
    }
}

#[derive(Clone, Debug)]
enum Op {
    Append(Vec<u8>),
    Truncate(u8),
    Trim(u8),
    Compact,
    Flush,
    /// Waits for the compaction to finish.
    Wait,
    Crash,
    Restart,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        8 => prop::collection::vec(any::<u8>(), 1..5).prop_map(Op::Append),
        1 => (0..=10_u8).prop_map(Op::Truncate),
        1 => (0..=10_u8).prop_map(Op::Trim),
        1 => Just(Op::Compact),
        2 => Just(Op::Flush),
        1 => Just(Op::Wait),
        2 => Just(Op::Crash),
        2 => Just(Op::Restart),
    ]
}

/// A crash during a write leaves a partial batch, and a file system may extend a file before it
/// writes the data.
#[test]
fn recovery_removes_only_the_torn_tail() {
    for garbage in [&[0; 300][..], &[7; 30], b"\0\0\0\0\0\0\0\x63\0\0\0\x70\0\0\0\x01\x02"] {
        let mut bench = Bench::new();
        (0..5).for_each(|key| bench.append(&[key, key]));
        drop(bench.files.take());
        let log = bench.directory.newest("log");
        let mut file = std::fs::File::options().append(true).open(log).unwrap();
        std::io::Write::write_all(&mut file, garbage).unwrap();
        bench.restart();
        bench.append(&[9]);
        bench.restart();
        bench.check();
        assert_eq!(bench.log.end_offset(), Offset(11));
    }
}

/// Startup uses the index instead of reading flushed batches. Without the index, it reads
/// everything and gets the same result.
#[test]
fn the_index_skips_flushed_batches_and_is_optional() {
    let mut bench = Bench::new();
    (0..20).for_each(|key| bench.append(&[key]));
    bench.apply_op(&Op::Flush);
    drop(bench.files.take());
    let found = |bench: &Bench| {
        let mut files = Files::open(&bench.directory.0).unwrap();
        let disk_state = files.recover(&bench.mailbox).unwrap();
        let read: usize = disk_state.logs[0].chunks.iter().map(Bytes::len).sum();
        (read, recover(&disk_state).0.end_offset())
    };
    assert_eq!(found(&bench), (0, Offset(20)));
    let known = bench.directory.newest("batches");
    std::fs::write(&known, b"SLB\x01 and something else").unwrap();
    let (read, end) = found(&bench);
    assert!(read > 0);
    assert_eq!(end, Offset(20));
    std::fs::remove_file(&known).unwrap();
    assert_eq!(found(&bench), (read, Offset(20)));
}

/// Blocks the file names that compaction creates, one at a time, so that it fails at that step. A
/// crash at that step leaves the same files.
#[test]
fn a_compaction_that_stops_at_any_step_loses_nothing() {
    let mut names = Vec::from(CLEANED.map(|suffix| file_name(Offset::ZERO, suffix)));
    names.push(format!("{:020}-{:020}.swap", 0, 4));
    // The first step keeps one batch without records.
    names.push(format!("{:020}-{:020}-{HEADER_BYTES}.grows", 0, 4));
    // A segment has seven batches. It is renamed after the first four have been compacted.
    names.extend([4, 11, 18, 25].into_iter().flat_map(|base| file_names(Offset(base))));
    let mut torn_writes = 0;
    for name in names {
        let mut bench = Bench::new();
        (0..30).for_each(|key| bench.append(&[key % 15]));
        let blocker = bench.directory.log().join(&name);
        std::fs::create_dir(&blocker).unwrap();
        bench.apply_op(&Op::Compact);
        loop {
            assert!(bench.log.is_compacting(), "the compaction did not use {name}");
            let message = bench.inbox.blocking_recv().unwrap();
            if let Err(failure) = bench.try_handle(message) {
                assert!(matches!(failure, Input::Lost { log: LOG }), "{name}: {failure:?}");
                break;
            }
        }
        // Wait for the disk worker before changing its files.
        drop(bench.files.take());
        std::fs::remove_dir(&blocker).unwrap();
        if bench.directory.has_growing_segment() {
            let grown = bench.directory.log().join(file_name(Offset::ZERO, "log"));
            let mut grown = std::fs::File::options().append(true).open(grown).unwrap();
            std::io::Write::write_all(&mut grown, b"torn").unwrap();
            torn_writes += 1;
        }
        bench.crash();
    }
    assert_eq!(torn_writes, 6, "the last three renames should interrupt a growing segment");
}

#[test]
fn a_finished_compaction_survives_a_crash() {
    let mut bench = Bench::new();
    (0..30).for_each(|key| bench.append(&[key % 15]));
    bench.apply_op(&Op::Compact);
    bench.finish_compaction();
    drop(bench.files.take());
    bench.crash();
}

#[test]
fn removing_a_log_during_compaction_affects_neither_the_disk_nor_its_successor() {
    // Eight loads find the keys, and the next eight are rewritten if they change.
    for loads in 0..16 {
        let mut bench = Bench::new();
        (0..30).for_each(|key| bench.append(&[key % 15]));
        bench.apply_op(&Op::Compact);
        let mut handled = 0;
        while handled < loads {
            let message = bench.inbox.blocking_recv().unwrap();
            handled += usize::from(matches!(message, NodeMessage::Input(Input::Loaded { .. })));
            bench.handle(message);
        }
        // Wait until the worker is in the middle of a rewrite, or has finished a job.
        assert!(bench.log.is_compacting());
        while !bench.directory.has_growing_segment() && bench.inbox.is_empty() {
            std::thread::yield_now();
        }
        let mut out = Effects::new();
        out.push(Effect::Remove { log: LOG });
        bench.log = Log::create(LOG, name(), config(), &mut out);
        bench.execute(&mut out);
        bench.sequence = 0;
        (0..20).for_each(|key| bench.append(&[key]));
        bench.restart();
        bench.check();
    }
}

#[test]
fn a_directory_belongs_to_one_process_and_to_one_format() {
    let directory = Directory::new();
    let files = Files::open(&directory.0).unwrap();
    let error = Files::open(&directory.0).err().unwrap();
    assert!(error.to_string().contains("in use by another process"), "{error}");
    drop(files);
    std::fs::write(directory.0.join("format"), "3\n").unwrap();
    let error = Files::open(&directory.0).err().unwrap();
    assert!(error.to_string().contains("newer seedlog that wrote it"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]

    #[test]
    fn file_storage_matches_in_memory_storage(ops in prop::collection::vec(op(), 1..60)) {
        let mut bench = Bench::new();
        for op in &ops {
            bench.apply_op(op);
            bench.check();
        }
        bench.restart();
        bench.check();
    }
}

#[test]
fn a_failed_save_holds_trims_back_until_the_next_start() {
    let directory = Directory::new();
    let (mailbox, _inbox) = mpsc::unbounded_channel();
    let mut files = Files::open(&directory.0).unwrap();
    files.recover(&mailbox).unwrap();
    let mut out = Effects::new();
    let mut log = Log::create(LOG, name(), config(), &mut out);
    for _ in 0..8 {
        let mut batch = Builder::new();
        batch.append(Timestamp(900), Some(b"key"), Some(b"value"));
        log.append_as_leader(now(), LeaderEpoch(1), &batch.build(), &mut out).unwrap();
    }
    out.drain().for_each(|effect| drop(files.execute(effect)));
    // A file cannot replace a directory, so the save fails.
    let blocker = directory.0.join("meta.properties");
    for (fails, first) in [(true, Offset(0)), (false, Offset(7))] {
        if fails {
            std::fs::create_dir(&blocker).unwrap();
        }
        let save = Effect::Save { file: FileKey::MetaProperties, value: "1".into() };
        files.execute(save).unwrap();
        files.execute(Effect::Trim { log: LOG, to: Offset(7) }).unwrap();
        if fails {
            files.recover(&mailbox).expect_err("the directory should block the read");
            std::fs::remove_dir(&blocker).unwrap();
        }
        let (log, _) = recover(&files.recover(&mailbox).unwrap());
        assert_eq!(log.start_offset(), first);
    }
}
