//! `BASE.batches`: the index of a segment's durable batches.
//!
//! The file holds a summary of each batch ([`essence`]), so that startup does not have to read the
//! segment. A batch is added after it has been flushed. Startup reads and validates only the part
//! of the segment after the last indexed batch. A missing or corrupt index is rebuilt.
//!
//! The file starts with [`MAGIC`], whose last byte is the format version. Blocks follow, each with
//! the payload length, the payload's CRC-32C, and the payload. Reading stops at the first truncated
//! or corrupt block.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Mutex, MutexGuard};

use seedlog::ids::Offset;
use seedlog::log::{essence, essence_length};
use seedlog::record::{BatchHeader, crc32c};

const MAGIC: &[u8; 4] = b"SLB\x01";
/// The position of the first block.
const HEAD: u64 = 4;
const BLOCK_HEAD: usize = 8;

/// Converts a length to a file position.
pub fn wide(length: usize) -> u64 {
    u64::try_from(length).expect("a length should fit in u64")
}

/// The index file. The node's thread truncates it, and the disk worker appends to it.
pub struct BatchIndex(Mutex<Known>);

struct Known {
    file: File,
    /// The position of the next block.
    end: u64,
    /// The segment position up to which batches are indexed.
    covers: u64,
    /// Counts truncations. Batches collected before a truncation must not be indexed.
    cuts: u64,
}

/// Batches that were appended but may not be durable yet.
#[derive(Clone, Debug, Default)]
pub struct Unflushed {
    /// The position of the first batch in the segment.
    from: u64,
    upto: u64,
    essences: Vec<u8>,
    cuts: u64,
}

impl Unflushed {
    pub fn is_empty(&self) -> bool {
        self.essences.is_empty()
    }

    /// Returns the total size of these batches.
    pub fn bytes(&self) -> u64 {
        self.upto - self.from
    }

    /// Returns the position after the last batch.
    pub fn upto(&self) -> u64 {
        self.upto
    }

    /// Takes these batches, leaving an empty set that starts where they end.
    pub fn take(&mut self) -> Unflushed {
        let next = Unflushed { from: self.upto, essences: Vec::new(), ..*self };
        std::mem::replace(self, next)
    }

    pub fn add(&mut self, batch: &[u8]) {
        self.essences
            .extend_from_slice(essence(batch).expect("appended batches should be complete"));
        self.upto += wide(batch.len());
    }
}

/// The contents of an index.
pub struct Covered {
    pub essences: Vec<u8>,
    /// The segment position after the last indexed batch.
    pub upto: u64,
}

impl BatchIndex {
    /// Opens or creates the index of a segment of `size` bytes, and reads it.
    pub fn open(path: &Path, size: u64) -> io::Result<(Self, Covered)> {
        let file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut bytes = vec![0; usize::try_from(file.metadata()?.len()).unwrap_or(0)];
        file.read_exact_at(&mut bytes, 0)?;
        let (essences, end) = blocks(&bytes);
        let mut covered = Covered { essences, upto: 0 };
        covered.upto = sizes(&covered.essences).sum();
        let mut end = end;
        if covered.upto > size || end == 0 {
            // The index is new, invalid, or does not match this segment.
            covered = Covered { essences: Vec::new(), upto: 0 };
            file.set_len(0)?;
            file.write_all_at(MAGIC, 0)?;
            end = HEAD;
        }
        let known = Known { file, end, covers: covered.upto, cuts: 0 };
        Ok((BatchIndex(Mutex::new(known)), covered))
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect("the lock should not be poisoned")
    }

    /// Returns an empty set that starts after the last indexed batch.
    pub fn unflushed(&self) -> Unflushed {
        let known = self.known();
        let (from, cuts) = (known.covers, known.cuts);
        Unflushed { from, upto: from, essences: Vec::new(), cuts }
    }

    /// Adds batches to the index after the segment has been flushed.
    pub fn flushed(&self, batches: &Unflushed) -> io::Result<()> {
        let mut known = self.known();
        if batches.cuts != known.cuts || batches.from != known.covers || batches.is_empty() {
            return Ok(());
        }
        let length = u32::try_from(batches.essences.len())
            .expect("a block should be smaller than a segment");
        let mut block = Vec::with_capacity(BLOCK_HEAD + batches.essences.len());
        block.extend_from_slice(&length.to_be_bytes());
        block.extend_from_slice(&crc32c(&batches.essences).to_be_bytes());
        block.extend_from_slice(&batches.essences);
        known.file.write_all_at(&block, known.end)?;
        known.end += wide(block.len());
        known.covers = batches.upto;
        Ok(())
    }

    /// Durably removes the entries beyond `position`. This must finish before the segment is
    /// truncated there and other batches take their place.
    pub fn cut(&self, position: u64) -> io::Result<()> {
        let mut known = self.known();
        known.cuts += 1;
        if known.covers <= position {
            return Ok(());
        }
        let mut bytes =
            vec![0; usize::try_from(known.end).expect("the index should fit in memory")];
        known.file.read_exact_at(&mut bytes, 0)?;
        let (mut essences, _) = blocks(&bytes);
        let (mut covers, mut kept) = (0, 0);
        for (size, length) in sizes(&essences).zip(lengths(&essences)) {
            if covers + size > position {
                break;
            }
            covers += size;
            kept += length;
        }
        essences.truncate(kept);
        known.file.set_len(HEAD)?;
        (known.end, known.covers) = (HEAD, 0);
        let cuts = known.cuts;
        let file = known.file.try_clone()?;
        drop(known);
        self.flushed(&Unflushed { from: 0, upto: covers, essences, cuts })?;
        file.sync_data()
    }
}

/// Returns the payload of the valid blocks and the position after them. The position is 0 if the
/// magic number is missing.
fn blocks(bytes: &[u8]) -> (Vec<u8>, u64) {
    let mut essences = Vec::new();
    let Some(mut rest) = bytes.strip_prefix(MAGIC) else { return (essences, 0) };
    while let Some((head, behind)) = rest.split_at_checked(BLOCK_HEAD) {
        let number =
            |at: usize| u32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let length = usize::try_from(number(0)).expect("u32 should fit in usize");
        let Some((block, behind)) = behind.split_at_checked(length) else { break };
        if crc32c(block) != number(4) {
            break;
        }
        essences.extend_from_slice(block);
        rest = behind;
    }
    (essences, wide(bytes.len() - rest.len()))
}

/// Iterates over the headers in a sequence of batch summaries.
pub fn headers(mut essences: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        let header = BatchHeader::parse_torn(essences).ok()?;
        essences = &essences[essence_length(&header)..];
        Some(header)
    })
}

/// Returns the summaries from the first batch whose base offset is at least `from`.
pub fn since(essences: &[u8], from: Offset) -> &[u8] {
    let before = headers(essences).take_while(|header| header.base_offset < from);
    &essences[before.map(|header| essence_length(&header)).sum()..]
}

fn lengths(essences: &[u8]) -> impl Iterator<Item = usize> {
    headers(essences).map(|header| essence_length(&header))
}

fn sizes(essences: &[u8]) -> impl Iterator<Item = u64> {
    headers(essences).map(|header| wide(header.size()))
}
