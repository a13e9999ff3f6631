//! A log in files: a directory with its segments, as Kafka has it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use seedlog::ids::Offset;
use seedlog::machine::LogName;
use seedlog::message::LogRange;
use seedlog::record::{BatchHeader, HEADER_BYTES};

use super::batches::{Unflushed, wide};
use super::change::{Change, LogDir, Rewrite, finish};
use super::content::{SegmentFile, whole};
use super::segment::{Segment, remove};

/// Bytes of a log that are flushed unasked.
const OVERDUE: u64 = 64 << 20;
/// A compacted segment grows no further.
const FULL: u64 = 64 << 20;

pub struct LogFiles {
    pub name: Arc<LogName>,
    pub dir: PathBuf,
    /// The same for the worker.
    pub place: Arc<LogDir>,
    /// In the order of their offsets; the last is appended to.
    segments: Vec<Segment>,
    /// The next batch begins a segment.
    rolls: bool,
}

/// What a start finds of a log.
pub struct FoundLog {
    pub headers: Bytes,
    pub chunks: Vec<Bytes>,
}

/// Batches that are to be read back.
pub struct Stored {
    pub file: Arc<SegmentFile>,
    pub from: u64,
    pub to: u64,
    /// They stay there as long as somebody has this.
    _place: Arc<LogDir>,
}

/// Segments, and their batches that are to be made durable.
pub type Dirty = Vec<(Arc<SegmentFile>, Unflushed)>;

impl LogFiles {
    /// A new log in an empty directory.
    pub fn new(name: Arc<LogName>, dir: PathBuf) -> Self {
        let place = Arc::new(LogDir::new(dir.clone()));
        LogFiles { name, dir, place, segments: Vec::new(), rolls: false }
    }

    pub fn open(name: Arc<LogName>, dir: PathBuf) -> io::Result<(Self, FoundLog)> {
        let mut log = LogFiles::new(name, dir);
        finish(&log.dir)?;
        let (mut headers, mut chunks) = (BytesMut::new(), Vec::new());
        // The quorum's log is small, and read whole.
        let mut is_known = *log.name != LogName::Metadata;
        let mut end = Offset::ZERO;
        for base in bases(&log.dir, ".log")? {
            let (segment, found) = Segment::open(&log.dir, base, end)?;
            if is_known {
                headers.extend_from_slice(&found.essences);
            } else if !found.essences.is_empty() {
                // Something before it was never known to be durable: all behind that is looked at.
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
            log.segments.push(segment);
        }
        Ok((log, FoundLog { headers: headers.freeze(), chunks }))
    }

    /// The next batch begins a segment.
    pub fn roll(&mut self) {
        self.rolls = true;
    }

    pub fn append(&mut self, base: Offset, batch: &Bytes) -> io::Result<()> {
        if self.segments.last().is_none_or(|last| self.rolls && !last.is_empty()) {
            self.segments.push(Segment::create(&self.dir, base)?);
        }
        self.rolls = false;
        self.segments.last_mut().expect("there is one now").append(batch)
    }

    /// The segment that holds an offset, or the first.
    fn holding(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// The stored bytes of some batches.
    pub fn read(&self, range: LogRange) -> io::Result<Vec<Bytes>> {
        let mut left = usize::try_from(range.bytes).expect("32 bits fit");
        let mut chunks = Vec::new();
        for segment in self.segments.iter().skip(self.holding(range.from)) {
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

    /// Whole batches from the one that holds `from` on, all of one segment; one at least.
    pub fn load(&self, from: Offset, most: usize) -> io::Result<Option<Stored>> {
        for segment in self.segments.iter().skip(self.holding(from)) {
            let first = segment.base.max(from);
            let position = segment.find(first, |batch| {
                batch.last_offset() >= first && batch.base_offset >= segment.base
            })?;
            if position == segment.size() {
                continue;
            }
            let head = segment.read(position, HEADER_BYTES)?;
            let first = BatchHeader::parse_torn(&head).map_err(io::Error::other)?;
            let to = segment.size().min(position + wide(most.max(first.size())));
            let (file, place) = (Arc::clone(&segment.file), Arc::clone(&self.place));
            return Ok(Some(Stored { file, from: position, to, _place: place }));
        }
        Ok(None)
    }

    /// Whether the worker has still to read or to change something here.
    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.place) > 1
    }

    /// Removes all batches that begin at or above `to`, and what is torn behind them.
    pub fn truncate(&mut self, to: Offset) -> io::Result<()> {
        while let Some(last) = self.segments.pop_if(|last| last.base >= to) {
            remove(&self.dir, last.base)?;
        }
        let Some(last) = self.segments.last_mut() else { return Ok(()) };
        let position = last.find(to, |batch| batch.base_offset >= to)?;
        last.truncate(position)
    }

    /// Removes the segments of which every batch ends below `to`.
    pub fn trim(&mut self, to: Offset) -> Change {
        let behind = self.segments.iter().skip(1).take_while(|next| next.base <= to).count();
        // Raft does not roll its log, and trims it behind each snapshot.
        self.rolls |= *self.name == LogName::Metadata;
        Change::Trim(self.segments.drain(..behind).map(|segment| segment.base).collect())
    }

    /// Puts others in the place of the batches that begin in `from..to`, which one segment holds.
    ///
    /// They go into a segment of their own or into that of the last call, behind what lies between.
    /// The old segment begins at `to` then, so that each byte is copied once however long that is.
    /// The worker copies; what it has not written yet is read as if it had.
    pub fn rewrite(&mut self, from: Offset, to: Offset, batches: &[Bytes]) -> io::Result<Change> {
        let at = self.holding(from);
        let old = &self.segments[at];
        let part = (old.start()?, old.find(from, |batch| batch.base_offset >= from)?);
        // What is appended to goes on, even with nothing left in it.
        let is_over = at + 1 < self.segments.len()
            && old.find(to, |batch| batch.base_offset >= to)? == old.size();
        let can_grow = |segment: &Segment| segment.is_clean && segment.size() < FULL;
        let before = at.checked_sub(1).filter(|before| can_grow(&self.segments[*before]));
        let grows = before.map(|before| self.segments[before].size());
        let at = if grows.is_some() {
            at
        } else {
            self.segments.insert(at, Segment::clean(&self.dir, old.base)?);
            at + 1
        };
        let (clean, rest) = self.segments.split_at_mut(at);
        let (clean, old) = (&mut clean[at - 1], &mut rest[0]);
        clean.take(old, part, batches);
        let rewrite = Rewrite {
            clean: Arc::clone(&clean.file),
            base: clean.base,
            grows,
            size: clean.size(),
            old: old.base,
            rest: (!is_over).then_some(to),
        };
        old.base = to;
        if is_over {
            self.segments.remove(at);
        }
        Ok(Change::Rewrite(rewrite))
    }

    /// Whether a start would have much to read, as nobody has asked for a flush for so long.
    pub fn is_overdue(&self) -> bool {
        self.segments.last().is_some_and(|last| last.unflushed.bytes() >= OVERDUE)
    }

    /// Everything that was appended since this was last asked.
    pub fn dirty(&mut self) -> Dirty {
        let dirty = self.segments.iter_mut().filter(|segment| !segment.unflushed.is_empty());
        dirty.map(|segment| (Arc::clone(&segment.file), segment.unflushed.take())).collect()
    }
}

/// The offsets that files with this ending are named by, in order.
fn bases(dir: &Path, ending: &str) -> io::Result<Vec<Offset>> {
    let mut bases = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let file = entry?.file_name();
        let base = file.to_str().and_then(|file| file.strip_suffix(ending)?.parse().ok());
        bases.extend(base.map(Offset));
    }
    bases.sort_unstable();
    Ok(bases)
}
