//! `BASE.batches`: the index of a segment's durable batches.
//!
//! The file holds a summary of each batch ([`essence`]), so that startup does not have to read the
//! segment. A batch is added after it has been flushed. Startup reads and validates only the part
//! of the segment after the last indexed batch. A missing or corrupt index is rebuilt.
//! The summaries are the payload of its [blocks](super::blocks).

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use seedlog::ids::Offset;
use seedlog::log::{essence, essence_length};
use seedlog::record::BatchHeader;

use super::blocks::{self, Magic, to_u64};
use super::sync::read_if_exists;
use crate::descriptors::retrying;

const MAGIC: Magic = *b"SLB\x01";

/// The position of the first block.
pub const HEAD: u64 = 4;

/// The state of the index file, which is open only during a change. The node's thread truncates it,
/// and the disk worker appends to it.
pub struct BatchIndex(Mutex<IndexState>);

struct IndexState {
    /// The position of the next block.
    end: u64,
    /// The segment position up to which batches are indexed.
    covers: u64,
    /// Counts truncations. Batches collected before a truncation must not be indexed.
    truncations: u64,
}

/// Batches that were appended but may not be durable yet.
#[derive(Clone, Debug, Default)]
pub struct Unflushed {
    /// The position of the first batch in the segment.
    from: u64,
    end: u64,
    summaries: Vec<u8>,
    truncations: u64,
}

impl Unflushed {
    pub fn is_empty(&self) -> bool {
        self.summaries.is_empty()
    }

    /// Returns the total size of these batches.
    pub fn bytes(&self) -> u64 {
        self.end - self.from
    }

    /// Returns the position after the last batch.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Takes these batches, leaving an empty set that starts where they end.
    pub fn take(&mut self) -> Unflushed {
        let next = Unflushed { from: self.end, summaries: Vec::new(), ..*self };
        std::mem::replace(self, next)
    }

    pub fn add(&mut self, batch: &[u8]) {
        self.summaries
            .extend_from_slice(essence(batch).expect("appended batches should be complete"));
        self.end += to_u64(batch.len());
    }
}

/// The contents of an index.
pub struct Indexed {
    pub summaries: Vec<u8>,
    /// The segment position after the last indexed batch.
    pub end: u64,
    /// The number of indexed bytes that the segment lacks. If there are any, the index is empty.
    pub missing: u64,
}

impl BatchIndex {
    /// Creates an empty index, overwriting any file with its name.
    pub fn create(path: &Path) -> io::Result<Self> {
        retrying(|| std::fs::write(path, MAGIC))?;
        Ok(BatchIndex(Mutex::new(IndexState { end: HEAD, covers: 0, truncations: 0 })))
    }

    /// Reads the index of a segment of `size` bytes, or creates it.
    pub fn open(path: &Path, size: u64) -> io::Result<(Self, Indexed)> {
        let (summaries, end) = blocks::decode(MAGIC, &read_if_exists(path)?.unwrap_or_default());
        let covers: u64 = sizes(&summaries).sum();
        let missing = covers.saturating_sub(size);
        if missing > 0 || end == 0 {
            return Ok((Self::create(path)?, Indexed { summaries: Vec::new(), end: 0, missing }));
        }
        let state = IndexState { end, covers, truncations: 0 };
        Ok((BatchIndex(Mutex::new(state)), Indexed { summaries, end: covers, missing }))
    }

    fn state(&self) -> MutexGuard<'_, IndexState> {
        self.0.lock().expect("the lock should not be poisoned")
    }

    /// Returns an empty set that starts after the last indexed batch.
    pub fn unflushed(&self) -> Unflushed {
        let state = self.state();
        let from = state.covers;
        let truncations = state.truncations;
        Unflushed { from, end: from, summaries: Vec::new(), truncations }
    }

    /// Adds batches to the index after the segment has been flushed.
    pub fn flushed(
        &self,
        batches: &Unflushed,
        open: impl Fn() -> io::Result<File>,
    ) -> io::Result<()> {
        let mut state = self.state();
        if batches.truncations != state.truncations
            || batches.from != state.covers
            || batches.is_empty()
        {
            return Ok(());
        }
        let block = blocks::encode(&batches.summaries);
        open()?.write_all_at(&block, state.end)?;
        state.end += to_u64(block.len());
        state.covers = batches.end;
        Ok(())
    }

    /// Durably removes the entries beyond `position`. This must finish before the segment is
    /// truncated there and other batches take their place.
    pub fn cut(&self, position: u64, open: impl Fn() -> io::Result<File>) -> io::Result<()> {
        let mut state = self.state();
        state.truncations += 1;
        if state.covers <= position {
            return Ok(());
        }
        let mut bytes =
            vec![0; usize::try_from(state.end).expect("the index should fit in memory")];
        let file = open()?;
        file.read_exact_at(&mut bytes, 0)?;
        let (mut summaries, _) = blocks::decode(MAGIC, &bytes);
        let mut covers = 0;
        let mut kept = 0;
        for (size, length) in sizes(&summaries).zip(lengths(&summaries)) {
            if covers + size > position {
                break;
            }
            covers += size;
            kept += length;
        }
        summaries.truncate(kept);
        file.set_len(HEAD)?;
        state.end = HEAD;
        state.covers = 0;
        let truncations = state.truncations;

        drop(state);
        self.flushed(&Unflushed { from: 0, end: covers, summaries, truncations }, open)?;
        file.sync_data()
    }
}

/// Iterates over the headers in a sequence of batch summaries.
pub fn headers(mut summaries: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse_torn(summaries).ok()?;
        summaries = &summaries[essence_length(&header)..];
        Some(header)
    })
}

/// Returns the summaries from the first batch whose base offset is at least `from`.
pub fn since(summaries: &[u8], from: Offset) -> &[u8] {
    let before = headers(summaries).take_while(|header| header.base_offset < from);
    &summaries[before.map(|header| essence_length(&header)).sum()..]
}

fn lengths(summaries: &[u8]) -> impl Iterator<Item = usize> {
    headers(summaries).map(|header| essence_length(&header))
}

fn sizes(summaries: &[u8]) -> impl Iterator<Item = u64> {
    headers(summaries).map(|header| to_u64(header.size()))
}
