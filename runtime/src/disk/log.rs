//! A log stored as a directory of segments, as in Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use seedlog::ids::Offset;
use seedlog::machine::LogName;
use seedlog::message::LogRange;
use seedlog::record::{BatchHeader, HEADER_BYTES};

use super::batches::{HEAD, Unflushed};
use super::blocks::to_u64;
use super::change::{Change, LogDir, Rewrite, finish};
use super::checkpoints::LogKey;
use super::content::{SegmentFile, whole};
use super::segment::{Segment, file_names, remove};
use super::sync::sync;
use crate::descriptors::retrying;

/// The number of unflushed bytes that triggers a background flush.
const MAX_UNFLUSHED: u64 = 64 << 20;
/// The size at which a compacted segment stops growing.
const MAX_COMPACTED: u64 = 64 << 20;

pub struct LogFiles {
    pub name: Arc<LogName>,
    pub key: LogKey,
    pub dir: PathBuf,
    /// The worker's handle to `dir`.
    pub log_dir: Arc<LogDir>,
    /// The segments in offset order. The last one is active.
    segments: Vec<Segment>,
    /// The next batch starts a new segment.
    rolls: bool,
    /// Whether a segment may have been added or removed since the directory was last synced.
    is_dir_dirty: bool,
}

/// The contents of a log at startup.
pub struct FoundLog {
    pub headers: Bytes,
    pub chunks: Vec<Bytes>,
    pub damage: Option<Damage>,
}

/// The loss of flushed bytes.
pub struct Damage {
    /// A description for the operator.
    pub message: String,
    /// The first missing offset.
    pub gap: Offset,
}

/// A range of batches for the worker to read.
pub struct Stored {
    pub dir: PathBuf,
    pub file: Arc<SegmentFile>,
    pub from: u64,
    pub to: u64,
    /// Marks the log as in use, so that the range stays valid.
    _log_dir: Arc<LogDir>,
}

/// What a flush of a log must make durable.
pub struct Dirty {
    pub dir: PathBuf,
    /// Whether the directory has new entries. Syncing a file does not make its entry durable.
    has_new_entries: bool,
    segments: Vec<(Arc<SegmentFile>, Unflushed)>,
}

impl Dirty {
    /// Returns the number of syncs that a flush takes.
    pub fn len(&self) -> usize {
        self.segments.len() + usize::from(self.has_new_entries)
    }

    /// Flushes the segments. `is_synced` means that the whole file system has just been synced.
    pub fn flush(&self, is_synced: bool) -> io::Result<()> {
        let mut entries = (self.has_new_entries && !is_synced).then_some(&self.dir);
        self.segments.iter().try_for_each(|(file, batches)| {
            let synced = entries.take().map_or(Ok(()), |dir| sync(dir));
            let flushed = synced.and_then(|()| file.flush(batches, is_synced));
            flushed.or_else(|error| if file.is_removed() { Ok(()) } else { Err(error) })
        })
    }
}

impl LogFiles {
    /// Creates a log without segments.
    pub fn new(name: Arc<LogName>, key: LogKey, dir: PathBuf) -> Self {
        let log_dir = Arc::new(LogDir::new(dir.clone()));
        LogFiles { name, key, dir, log_dir, segments: Vec::new(), rolls: false, is_dir_dirty: true }
    }

    /// Opens the segments in the directory. `sizes` is the result of [`Self::segment_sizes`] if the
    /// shutdown was clean, and empty otherwise. The records below `start` are not needed.
    pub fn open(&mut self, mut sizes: &[u8], start: Offset) -> io::Result<FoundLog> {
        finish(&self.dir)?;
        let next = || Some((Offset(sizes.try_get_i64().ok()?), sizes.try_get_u64().ok()?));
        let sizes: BTreeMap<Offset, u64> = std::iter::from_fn(next).collect();
        let (bases, lost) = list_segments(&self.dir, &sizes)?;
        let was_deleted = |base: Offset| bases.first().is_some_and(|it| base < *it && *it <= start);
        let missing =
            |gap| Damage { message: format!("the segment {} is missing", file_names(gap)[1]), gap };
        let mut damage: Vec<_> =
            lost.into_iter().filter(|it| !was_deleted(*it)).map(missing).collect();
        let mut headers = BytesMut::new();
        let mut chunks = Vec::new();
        // The metadata log is small and is always read in full.
        let mut is_known = *self.name != LogName::Metadata;
        let mut end = Offset::ZERO;
        for base in bases {
            let flushed = sizes.get(&base).copied().unwrap_or(0);
            let (segment, found) = Segment::open(&self.dir, &self.log_dir, base, end, flushed)?;
            if found.missing > 0 {
                let name = &file_names(base)[1];
                let missing = found.missing;
                let message = format!("{name} lacks {missing} bytes that were flushed");
                damage.push(Damage { message, gap: segment.end() });
            }
            if is_known {
                headers.extend_from_slice(&found.summaries);
            } else if !found.summaries.is_empty() {
                // An earlier segment has unindexed batches, so everything after them is validated.
                let from = base.max(end);
                let start = segment.find(from, |batch| batch.base_offset >= from)?;
                let all = segment.read(start, usize::MAX)?;
                chunks.push(all.slice(..all.len() - whole(&found.rest)));
            }
            if !found.rest.is_empty() {
                chunks.push(found.rest);
                is_known = false;
            }
            end = end.max(segment.end());
            self.segments.push(segment);
        }
        let damage = damage.into_iter().min_by_key(|it| it.gap);
        Ok(FoundLog { headers: headers.freeze(), chunks, damage })
    }

    /// Encodes the base offset and size of each segment that has batches.
    pub fn segment_sizes(&self) -> Bytes {
        let mut sizes = BytesMut::new();
        for segment in self.segments.iter().filter(|segment| !segment.is_empty()) {
            sizes.put_i64(segment.base.0);
            sizes.put_u64(segment.size());
        }
        sizes.freeze()
    }

    /// The next batch starts a new segment.
    pub fn roll(&mut self) {
        self.rolls = true;
    }

    pub fn append(&mut self, base: Offset, batch: &Bytes) -> io::Result<()> {
        if self.segments.last().is_none_or(|last| self.rolls && !last.is_empty()) {
            self.segments.push(Segment::create(&self.dir, &self.log_dir, base)?);
            self.is_dir_dirty = true;
        }
        self.rolls = false;
        self.segments.last_mut().expect("the log should have a segment").append(batch)
    }

    /// Returns the index of the segment that contains an offset, or 0.
    fn segment_index(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// Reads the bytes of a range of batches.
    pub fn read(&self, range: LogRange) -> io::Result<Vec<Bytes>> {
        let mut left = usize::try_from(range.bytes).expect("u32 should fit in usize");
        let mut chunks = Vec::new();
        for segment in self.segments.iter().skip(self.segment_index(range.from)) {
            let from = segment.base.max(range.from);
            let position = segment.find(from, |batch| batch.base_offset >= from)?;
            let chunk = segment.read(position, left)?;
            left -= chunk.len();
            chunks.extend(Some(chunk).filter(|chunk| !chunk.is_empty()));
            if left == 0 {
                break;
            }
        }
        Ok(chunks)
    }

    /// Locates at least one batch, starting with the one that contains `from`, within one segment.
    pub fn load(&self, from: Offset, max_bytes: usize) -> io::Result<Option<Stored>> {
        for segment in self.segments.iter().skip(self.segment_index(from)) {
            let first = segment.base.max(from);
            let position = segment.find(first, |batch| {
                batch.last_offset() >= first && batch.base_offset >= segment.base
            })?;
            if position == segment.size() {
                continue;
            }
            let head = segment.read(position, HEADER_BYTES)?;
            let first = BatchHeader::parse_torn(&head).map_err(io::Error::other)?;
            let to = segment.size().min(position + to_u64(max_bytes.max(first.size())));
            let file = Arc::clone(&segment.file);
            let log_dir = Arc::clone(&self.log_dir);
            return Ok(Some(Stored {
                dir: self.dir.clone(),
                file,
                from: position,
                to,
                _log_dir: log_dir,
            }));
        }
        Ok(None)
    }

    /// Returns whether the worker has pending reads or changes for this log.
    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.log_dir) > 1
    }

    /// Removes all batches that start at or after `to`, and any torn write after them.
    pub fn truncate(&mut self, to: Offset) -> io::Result<()> {
        while let Some(last) = self.segments.pop_if(|last| last.base >= to) {
            self.log_dir.with(|dir| {
                *last.file.names() = None;
                remove(dir, last.base)
            })?;
            self.is_dir_dirty = true;
        }
        let Some(last) = self.segments.last_mut() else { return Ok(()) };
        let position = last.find(to, |batch| batch.base_offset >= to)?;
        last.truncate(position)
    }

    /// Removes the segments whose batches all end before `to`.
    pub fn trim(&mut self, to: Offset) -> Change {
        let behind = self.segments.iter().skip(1).take_while(|next| next.base <= to).count();
        // Raft trims its log after each snapshot but never rolls it, so roll it here.
        self.rolls |= *self.name == LogName::Metadata;
        Change::Trim(self.segments.drain(..behind).map(|segment| segment.base).collect())
    }

    /// Replaces the batches that start in `from..to`, which must be in one segment.
    ///
    /// The new batches go into a new segment or into that of the previous call, after any batches
    /// in between. The old segment then starts at `to`, so each byte is copied only once. The
    /// worker does the copying, but reads see the result immediately.
    pub fn rewrite(&mut self, from: Offset, to: Offset, batches: &[Bytes]) -> io::Result<Change> {
        let at = self.segment_index(from);
        let old = &self.segments[at];
        let start = old.start()?;
        let end = old.find(from, |batch| batch.base_offset >= from)?;
        // The active segment is kept even if it becomes empty.
        let is_removable = at + 1 < self.segments.len()
            && old.find(to, |batch| batch.base_offset >= to)? == old.size();
        let can_grow = |segment: &Segment| segment.is_clean && segment.size() < MAX_COMPACTED;
        let before = at.checked_sub(1).filter(|before| can_grow(&self.segments[*before]));
        let previous_size = before.map(|before| self.segments[before].size());
        let at = if previous_size.is_some() {
            at
        } else {
            self.segments.insert(at, Segment::clean(&self.dir, &self.log_dir, old.base)?);
            at + 1
        };
        let (clean, rest) = self.segments.split_at_mut(at);
        let clean = &mut clean[at - 1];
        let old = &mut rest[0];
        clean.take(old, start, end, batches);
        let rewrite = Rewrite {
            clean: Arc::clone(&clean.file),
            base: clean.base,
            previous_size,
            size: clean.size(),
            source: Arc::clone(&old.file),
            old: old.base,
            rest: (!is_removable).then_some(to),
        };
        old.base = to;
        if is_removable {
            self.segments.remove(at);
        }
        Ok(Change::Rewrite(rewrite))
    }

    /// Returns whether so much is unflushed that recovery would be slow.
    pub fn is_overdue(&self) -> bool {
        self.segments.last().is_some_and(|last| last.unflushed.bytes() >= MAX_UNFLUSHED)
    }

    /// Takes the batches appended since the last call.
    pub fn dirty(&mut self) -> Dirty {
        let dirty = self.segments.iter_mut().filter(|segment| !segment.unflushed.is_empty());
        let segments: Vec<_> =
            dirty.map(|segment| (Arc::clone(&segment.file), segment.unflushed.take())).collect();
        let has_new_entries = !segments.is_empty() && std::mem::take(&mut self.is_dir_dirty);
        Dirty { dir: self.dir.clone(), has_new_entries, segments }
    }
}

/// Returns the base offsets of the segments in a directory, and of those that are missing although
/// they are in `expected` or have an index. Removes such indexes.
fn list_segments(
    dir: &Path,
    expected: &BTreeMap<Offset, u64>,
) -> io::Result<(BTreeSet<Offset>, BTreeSet<Offset>)> {
    let mut logs = BTreeSet::new();
    let mut indexes = BTreeSet::new();
    for entry in retrying(|| std::fs::read_dir(dir))? {
        let file = entry?.file_name();
        let base = |suffix| file.to_str()?.strip_suffix(suffix)?.parse().ok().map(Offset);
        logs.extend(base(".log"));
        indexes.extend(base(".batches"));
    }
    let mut lost: BTreeSet<Offset> =
        expected.keys().copied().filter(|it| !logs.contains(it)).collect();
    for base in indexes.difference(&logs) {
        let index = dir.join(&file_names(*base)[0]);
        // A crash during a rename separates an index from its segment, which then has none.
        if indexes.is_superset(&logs) && index.metadata()?.len() > HEAD {
            lost.insert(*base);
        }
        std::fs::remove_file(index)?;
    }
    Ok((logs, lost))
}
