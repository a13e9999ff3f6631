//! The bytes of a segment. The disk worker writes compacted segments. Until it has done so, reads
//! are served from the source of the data.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockWriteGuard, Weak};

use bytes::Bytes;
use seedlog::record::{BatchHeader, batches};

use super::batches::{BatchIndex, Unflushed};
use super::blocks::to_u64;
use super::change::LogDir;
use crate::descriptors::{CachedFile, retrying};

/// The number of bytes to copy at a time.
const COPY_BYTES: u64 = 4 << 20;

/// The part of a segment that the node's thread and the disk worker share.
pub struct SegmentFile {
    log_dir: Weak<LogDir>,
    /// The current names of the index and the log file, or `None` once they are removed. They
    /// change only under the lock of the directory.
    names: Mutex<Option<[String; 2]>>,
    log: CachedFile,
    pub batch_index: BatchIndex,
    /// The ranges after the end of the file that have not been written yet, in order. A reader
    /// holds the lock, so that the files of their sources stay in place.
    pending: RwLock<Vec<Part>>,
}

/// A range of bytes that has not been written yet.
struct Part {
    from: u64,
    to: u64,
    source: Source,
}

pub enum Source {
    /// Another segment, starting at a position.
    Old(Arc<SegmentFile>, u64),
    New(Bytes),
}

pub fn length(bytes: u64) -> usize {
    usize::try_from(bytes).expect("a segment should be smaller than 4 GiB")
}

/// Returns the length of the complete batches at the start of `bytes`.
pub fn whole(bytes: &Bytes) -> usize {
    batches(bytes).map_while(Result::ok).map(|(_, batch)| batch.len()).sum()
}

impl SegmentFile {
    pub fn new(log_dir: &Arc<LogDir>, names: [String; 2], batch_index: BatchIndex) -> Self {
        let log_dir = Arc::downgrade(log_dir);
        let names = Mutex::new(Some(names));
        SegmentFile {
            log_dir,
            names,
            log: CachedFile::default(),
            batch_index,
            pending: RwLock::default(),
        }
    }

    /// Returns the names of the files. Hold the lock of the directory to change them.
    pub fn names(&self) -> MutexGuard<'_, Option<[String; 2]>> {
        self.names.lock().expect("the lock should not be poisoned")
    }

    /// Returns whether the segment or its log has been removed.
    pub fn is_removed(&self) -> bool {
        self.names().is_none() || LogDir::is_invalid(&self.log_dir)
    }

    fn open(&self, index: usize) -> io::Result<File> {
        let removed = || io::Error::from(io::ErrorKind::NotFound);
        let file = self.log_dir.upgrade().ok_or_else(removed)?.with(|dir| {
            let path = dir.join(&self.names().as_ref().ok_or_else(removed)?[index]);
            retrying(|| File::options().read(true).write(true).open(&path))
        });
        file?.ok_or_else(removed)
    }

    pub fn open_index(&self) -> io::Result<File> {
        self.open(0)
    }

    pub fn log(&self) -> io::Result<Arc<File>> {
        self.log.get(|| self.open(1))
    }

    /// Syncs the file, unless `is_synced` says that this is done, and adds batches to the index.
    pub fn flush(&self, batches: &Unflushed, is_synced: bool) -> io::Result<()> {
        if !is_synced {
            self.log()?.sync_data()?;
        }
        self.batch_index.flushed(batches, || self.open_index())
    }

    fn pending(&self) -> RwLockWriteGuard<'_, Vec<Part>> {
        self.pending.write().expect("the lock should not be poisoned")
    }

    /// Adds a pending range, which is readable immediately.
    pub fn add_pending(&self, from: u64, to: u64, source: Source) {
        self.pending().push(Part { from, to, source });
    }

    /// Reads the bytes between two positions.
    pub fn read(&self, from: u64, to: u64) -> io::Result<Bytes> {
        let mut bytes = vec![0; length(to.saturating_sub(from))];
        self.fill(from, &mut bytes)?;
        Ok(bytes.into())
    }

    fn fill(&self, from: u64, bytes: &mut [u8]) -> io::Result<()> {
        let parts = self.pending.read().expect("the lock should not be poisoned");
        let to = from + to_u64(bytes.len());
        let written = parts.first().map_or(to, |part| part.from.clamp(from, to));
        if written > from {
            self.log()?.read_exact_at(&mut bytes[..length(written - from)], from)?;
        }
        for part in &*parts {
            let begin = part.from.max(from);
            let end = part.to.min(to);
            if begin >= end {
                continue;
            }
            let target = &mut bytes[length(begin - from)..length(end - from)];
            match &part.source {
                Source::Old(file, position) => file.fill(position + begin - part.from, target)?,
                Source::New(new) => {
                    let new = &new[length(begin - part.from)..];
                    target.copy_from_slice(&new[..target.len()]);
                }
            }
        }
        Ok(())
    }

    /// Writes the pending ranges up to a position, and syncs the file.
    pub fn write(&self, to: u64) -> io::Result<()> {
        let mut written = self.batch_index.unflushed();
        while written.end() < to {
            let from = written.end();
            let mut block = self.read(from, to.min(from + COPY_BYTES))?;
            match whole(&block) {
                // The first batch is larger than the copy size.
                0 => {
                    let size = BatchHeader::parse_torn(&block).map_err(io::Error::other)?.size();
                    block = self.read(from, from + to_u64(size))?;
                }
                length => block.truncate(length),
            }
            self.log()?.write_all_at(&block, from)?;
            for batch in batches(&block) {
                written.add(&batch.map_err(io::Error::other)?.1);
            }
        }
        self.flush(&written, false)?;
        self.pending().retain(|part| part.to > to);
        Ok(())
    }
}
