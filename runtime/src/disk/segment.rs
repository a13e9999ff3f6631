//! One segment of a log: consecutive Kafka record batches in `BASE.log`.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use seedlog::ids::Offset;
use seedlog::record::{BatchHeader, HEADER_BYTES, batches};

use super::batches::{BatchIndex, Unflushed, headers, since};
use super::blocks::to_u64;
use super::change::LogDir;
use super::content::{SegmentFile, Source, length};
use crate::descriptors::retrying;

/// The distance in bytes between entries of the in-memory offset index.
const INDEX_INTERVAL: u64 = 16 << 10;
/// The read size for scanning batch headers.
const BLOCK: usize = 32 << 10;

/// The file extensions of a segment.
const EXTENSIONS: [&str; 2] = ["batches", "log"];
/// The file extensions of a compacted segment that is still being written.
pub const CLEANED: [&str; 2] = ["batches.cleaned", "log.cleaned"];

/// Returns a file name such as `00000000000000000042.log`.
pub fn file_name(base: Offset, suffix: &str) -> String {
    format!("{:020}.{suffix}", base.0)
}

/// Returns the names of the index and the log file of a segment.
pub fn file_names(base: Offset) -> [String; 2] {
    EXTENSIONS.map(|suffix| file_name(base, suffix))
}

pub struct Segment {
    /// The offset in the file names. The file may start with lower batches, which are ignored.
    pub base: Offset,
    pub file: Arc<SegmentFile>,
    /// The position of the next batch.
    size: u64,
    /// The offset after its last record.
    end: Offset,
    index: Vec<(Offset, u64)>,
    pub unflushed: Unflushed,
    /// Whether compaction wrote this segment.
    pub is_clean: bool,
}

/// The contents of a segment at startup.
pub struct RecoveredSegment {
    /// The summaries of the durable batches.
    pub summaries: Bytes,
    /// All bytes after those batches.
    pub rest: Bytes,
    /// The number of flushed bytes that the file lacks.
    pub missing: u64,
}

impl Segment {
    /// Creates an empty segment, overwriting any stale files with its name.
    pub fn create(dir: &Path, log_dir: &Arc<LogDir>, base: Offset) -> io::Result<Segment> {
        Segment::create_as(dir, log_dir, base, file_names(base))
    }

    /// Creates a segment for the output of a compaction.
    pub fn clean(dir: &Path, log_dir: &Arc<LogDir>, base: Offset) -> io::Result<Segment> {
        let names = CLEANED.map(|suffix| file_name(base, suffix));
        if dir.join(&names[1]).exists() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        Ok(Segment { is_clean: true, ..Segment::create_as(dir, log_dir, base, names)? })
    }

    fn create_as(
        dir: &Path,
        log_dir: &Arc<LogDir>,
        base: Offset,
        names: [String; 2],
    ) -> io::Result<Segment> {
        let batch_index = BatchIndex::create(&dir.join(&names[0]))?;
        retrying(|| File::create(dir.join(&names[1])))?;
        Ok(Segment::new(base, SegmentFile::new(log_dir, names, batch_index)))
    }

    fn new(base: Offset, file: SegmentFile) -> Segment {
        Segment {
            base,
            unflushed: file.batch_index.unflushed(),
            file: Arc::new(file),
            size: 0,
            end: base,
            index: Vec::new(),
            is_clean: false,
        }
    }

    /// Opens a segment, ignoring the batches below `from`. It had at least `flushed` bytes.
    pub fn open(
        dir: &Path,
        log_dir: &Arc<LogDir>,
        base: Offset,
        from: Offset,
        flushed: u64,
    ) -> io::Result<(Segment, RecoveredSegment)> {
        let names = file_names(base);
        let size = dir.join(&names[1]).metadata()?.len();
        let (batch_index, covered) = BatchIndex::open(&dir.join(&names[0]), size)?;
        let missing = covered.missing.max(flushed.saturating_sub(size));
        let mut segment = Segment::new(base, SegmentFile::new(log_dir, names, batch_index));
        let rest = segment.file.read(covered.end, size)?;
        headers(&covered.summaries).for_each(|header| segment.count(&header));
        let first = base.max(from);
        let mut below = 0;
        // Log recovery removes torn or corrupt batches later.
        for (header, batch) in batches(&rest).map_while(Result::ok) {
            segment.unflushed.add(&batch);
            segment.count(&header);
            below += if header.base_offset < first { batch.len() } else { 0 };
        }
        let summaries = Bytes::copy_from_slice(since(&covered.summaries, first));
        Ok((segment, RecoveredSegment { summaries, rest: rest.slice(below..), missing }))
    }

    fn count(&mut self, header: &BatchHeader) {
        if self.index.last().is_none_or(|(_, at)| self.size - at >= INDEX_INTERVAL) {
            self.index.push((header.base_offset, self.size));
        }
        self.size += to_u64(header.size());
        self.end = header.last_offset().next();
    }

    pub fn size(&self) -> u64 {
        self.size
    }

    /// The offset after its last record.
    pub fn end(&self) -> Offset {
        self.end
    }

    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// Writes batches into the page cache.
    pub fn append(&mut self, bytes: &Bytes) -> io::Result<()> {
        self.file.log()?.write_all_at(bytes, self.size)?;
        for (header, batch) in batches(bytes).map_while(Result::ok) {
            self.unflushed.add(&batch);
            self.count(&header);
        }
        Ok(())
    }

    /// Appends a range of another segment, followed by new batches. The worker writes them later.
    pub fn take(&mut self, old: &Segment, from: u64, to: u64, batches: &[Bytes]) {
        let begin = self.size;
        self.index.push((old.base, begin));
        let within = old.index.iter().filter(|(_, at)| (from + 1..to).contains(at));
        self.index.extend(within.map(|(base, at)| (*base, begin + at - from)));
        self.size += to - from;
        self.file.add_pending(begin, self.size, Source::Old(Arc::clone(&old.file), from));
        let begin = self.size;
        let mut new = BytesMut::new();
        for batch in batches {
            self.count(&BatchHeader::parse(batch).expect("the core should write valid batches"));
            new.extend_from_slice(batch);
        }
        self.file.add_pending(begin, self.size, Source::New(new.freeze()));
    }

    /// Returns the position of the first batch that matches, or the end of the segment. `near` must
    /// not be after that batch.
    pub fn find(&self, near: Offset, matches: impl Fn(&BatchHeader) -> bool) -> io::Result<u64> {
        let before = self.index.partition_point(|(base, _)| *base <= near);
        let mut position = self.index.get(before.saturating_sub(1)).map_or(0, |(_, at)| *at);
        let mut block = Bytes::new();
        let mut from = position;
        while position < self.size {
            let within = length(position - from);
            if within + HEADER_BYTES > block.len() {
                let to = self.size.min(position + to_u64(BLOCK));
                block = self.file.read(position, to)?;
                from = position;
                continue;
            }
            let header = BatchHeader::parse_torn(&block[within..]).map_err(io::Error::other)?;
            if matches(&header) {
                break;
            }
            position += to_u64(header.size());
        }
        Ok(position)
    }

    /// Returns the position of the first batch.
    pub fn start(&self) -> io::Result<u64> {
        self.find(self.base, |batch| batch.base_offset >= self.base)
    }

    /// Reads up to `max_bytes` bytes from a position.
    pub fn read(&self, position: u64, max_bytes: usize) -> io::Result<Bytes> {
        self.file.read(position, self.size.min(position.saturating_add(to_u64(max_bytes))))
    }

    /// Truncates the segment at a position.
    pub fn truncate(&mut self, position: u64) -> io::Result<()> {
        self.file.batch_index.cut(position, || self.file.open_index())?;
        self.file.log()?.set_len(position)?;
        self.unflushed = self.file.batch_index.unflushed();
        let indexed = self.unflushed.end();
        self.index.retain(|(_, at)| *at < position);
        self.size = position;
        // The segment becomes the active one.
        self.is_clean = false;
        for (_, batch) in batches(&self.file.read(indexed, position)?).map_while(Result::ok) {
            self.unflushed.add(&batch);
        }
        Ok(())
    }
}

/// Removes the files of a segment.
pub fn remove(dir: &Path, base: Offset) -> io::Result<()> {
    EXTENSIONS.iter().try_for_each(|suffix| std::fs::remove_file(dir.join(file_name(base, suffix))))
}

/// Renames the files of a segment. The index may be missing.
pub fn rename(dir: &Path, old: Offset, new: Offset) -> io::Result<()> {
    let path = |base, suffix| dir.join(file_name(base, suffix));
    match std::fs::rename(path(old, "batches"), path(new, "batches")) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    std::fs::rename(path(old, "log"), path(new, "log"))
}
