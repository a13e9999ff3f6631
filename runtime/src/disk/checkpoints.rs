//! `checkpoints`: the small files of all logs of a node, in one append-only file.
//!
//! One write and one sync store the changes of any number of logs, where separate files would take
//! two syncs each. The payload of each [block](super::blocks) is a list of entries: the key of a
//! log (16 bytes), a [`Kind`] (1 byte), a length (4 bytes) and the value. The last entry for a log
//! and kind counts, and a length of -1 removes the value.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut, Bytes};
use seedlog::ids::LogId;
use seedlog::machine::FileKey;

use super::blocks::{self, Magic, to_u64};
use super::sync::{read_if_exists, save};
use crate::descriptors::retrying;

const MAGIC: Magic = *b"SLC\x01";

/// The file is rewritten when it has this many bytes more than twice its current values.
const REWRITE_MARGIN: u64 = 1 << 20;

/// Identifies a log directory, and differs from that of an earlier log with the same name.
pub type LogKey = u128;

/// Identifies one of a log's values. The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind(u8);

impl Kind {
    pub const LOG_START: Kind = Kind(2);
    /// The base offset and size of each segment at the last clean shutdown.
    pub const SEGMENTS: Kind = Kind(4);

    /// Returns the log and kind of a file, or `None` if it does not belong to a log.
    pub fn of(file: FileKey) -> Option<(LogId, Kind)> {
        match file {
            FileKey::LeaderEpochs(log) => Some((log, Kind(0))),
            FileKey::Producers(log) => Some((log, Kind(1))),
            FileKey::LogStart(log) => Some((log, Kind::LOG_START)),
            FileKey::Incomplete(log) => Some((log, Kind(3))),
            FileKey::MetaProperties
            | FileKey::QuorumState
            | FileKey::Snapshot
            | FileKey::HighWatermarks
            | FileKey::CleanShutdown => None,
        }
    }
}

/// The files in which format 1 stores these values, in the directory of each log.
const FORMAT_1_FILES: [(Kind, &str); 3] =
    [(Kind(0), "leader-epochs"), (Kind(1), "producers"), (Kind(2), "log-start")];

pub struct Checkpoints {
    pub path: PathBuf,
    values: BTreeMap<(LogKey, Kind), Bytes>,
    /// The entries that are not in the file yet.
    pending: Vec<u8>,
    /// The size of the file, or `None` if it must be rewritten.
    end: Option<u64>,
    /// The size of the file when it was last rewritten.
    compacted: u64,
}

impl Checkpoints {
    /// Returns an empty set, which replaces the file at its first commit.
    pub fn new(root: &Path) -> Self {
        let path = root.join("checkpoints");
        Checkpoints { path, values: BTreeMap::new(), pending: Vec::new(), end: None, compacted: 0 }
    }

    /// Reads the file. Returns `false` if it ends in a truncated or corrupt block.
    pub fn load(&mut self) -> io::Result<bool> {
        let Some(bytes) = read_if_exists(&self.path)? else { return Ok(true) };
        let (payload, end) = blocks::decode(MAGIC, &bytes);
        let mut rest = &payload[..];
        while let (Ok(log), Ok(kind), Ok(length)) =
            (rest.try_get_u128(), rest.try_get_u8(), rest.try_get_i32())
        {
            match usize::try_from(length).ok().and_then(|length| rest.split_off(..length)) {
                Some(value) => self.values.insert((log, Kind(kind)), Bytes::copy_from_slice(value)),
                None => self.values.remove(&(log, Kind(kind))),
            };
        }
        Ok(end == to_u64(bytes.len()))
    }

    /// Adds the values that format 1 stores in a log's directory.
    pub fn import(&mut self, log: LogKey, dir: &Path) -> io::Result<()> {
        for (kind, name) in FORMAT_1_FILES {
            self.set(log, kind, read_if_exists(&dir.join(name))?.map(Bytes::from));
        }
        Ok(())
    }

    /// Removes the files that [`Self::import`] reads. A file that remains is ignored.
    pub fn remove_imported(dir: &Path) {
        FORMAT_1_FILES.iter().for_each(|(_, name)| drop(std::fs::remove_file(dir.join(name))));
    }

    pub fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub fn get(&self, log: LogKey, kind: Kind) -> Option<&Bytes> {
        self.values.get(&(log, kind))
    }

    /// Sets or removes a value. The change is durable after the next commit.
    pub fn set(&mut self, log: LogKey, kind: Kind, value: Option<Bytes>) {
        if self.get(log, kind) == value.as_ref() {
            return;
        }
        write_entry(&mut self.pending, log, kind, value.as_ref());
        match value {
            Some(value) => self.values.insert((log, kind), value),
            None => self.values.remove(&(log, kind)),
        };
    }

    /// Removes all values of a log.
    pub fn remove(&mut self, log: LogKey) {
        (0..=Kind::SEGMENTS.0).for_each(|kind| self.set(log, Kind(kind), None));
    }

    /// Drops the values of the logs that no longer exist.
    pub fn retain(&mut self, exists: impl Fn(LogKey) -> bool) {
        self.values.retain(|(log, _), _| exists(*log));
    }

    /// Makes all changes durable, atomically.
    pub fn commit(&mut self) -> io::Result<()> {
        if self.pending.is_empty() {
            return Ok(());
        }
        // After a failure, the end of the file is unknown.
        if let Some(end) = self.end.take().filter(|end| *end < 2 * self.compacted + REWRITE_MARGIN)
        {
            let block = blocks::encode(&self.pending);
            let file = retrying(|| File::options().write(true).open(&self.path))?;
            file.write_all_at(&block, end)?;
            file.sync_data()?;
            self.end = Some(end + to_u64(block.len()));
        } else {
            let mut payload = Vec::new();
            for (&(log, kind), value) in &self.values {
                write_entry(&mut payload, log, kind, Some(value));
            }
            let bytes = [&MAGIC[..], &blocks::encode(&payload)].concat();
            save(&self.path, &bytes)?;
            self.compacted = to_u64(bytes.len());
            self.end = Some(self.compacted);
        }
        self.pending = Vec::new();
        Ok(())
    }
}

fn write_entry(out: &mut Vec<u8>, log: LogKey, kind: Kind, value: Option<&Bytes>) {
    let length = |value: &Bytes| i32::try_from(value.len()).expect("a checkpoint should be small");
    out.put_u128(log);
    out.put_u8(kind.0);
    out.put_i32(value.map_or(-1, length));
    out.put_slice(value.map_or(&[][..], |value| value));
}
