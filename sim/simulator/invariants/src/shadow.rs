//! Shadow logs: the contents of every replica's log, rebuilt from effects and never visible to
//! nodes.

use std::collections::VecDeque;
use std::hash::Hasher as _;
use std::{fmt, ptr};

use bytes::Bytes;
use rustc_hash::FxHasher;
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::record::{self, BatchHeader, Compression};

use super::payload::RecordId;
use crate::codecs::ANY_CODEC;

/// The size of a batch's header before its attributes: base offset, length, leader epoch, magic and
/// CRC. The digest skips these bytes, because they differ between copies or derive from the rest.
const CONTENT: usize = 21;

/// One batch as a replica stores it.
#[derive(Clone, Debug)]
pub struct ShadowBatch {
    pub base: Offset,
    pub last: Offset,
    pub epoch: LeaderEpoch,
    /// A hash of the content as first written. Equal contents have equal digests.
    pub digest: u64,
    /// The uncompressed batch after any compaction. Empty if compaction removed it.
    pub bytes: Bytes,
    /// Whether a recovery has found the checksum of these bytes to be correct.
    pub(super) is_verified: bool,
}

impl ShadowBatch {
    /// Parses an appended batch. A corrupt batch with a valid header equals no other batch.
    #[must_use]
    pub fn read(bytes: &Bytes) -> Option<Self> {
        Some(ShadowBatch::of(&BatchHeader::parse(bytes).ok()?, bytes.clone()))
    }

    fn of(header: &BatchHeader, bytes: Bytes) -> Self {
        let is_compressed = header.compression() != Compression::None;
        let opened = is_compressed.then(|| record::open_batch(&bytes, Some(ANY_CODEC)).ok());
        ShadowBatch {
            base: header.base_offset,
            last: header.last_offset(),
            epoch: header.leader_epoch,
            digest: digest(&bytes),
            bytes: opened.flatten().unwrap_or(bytes),
            is_verified: false,
        }
    }

    /// Returns whether both batches have the same offsets, leader epoch and content.
    #[must_use]
    pub fn same(&self, other: &ShadowBatch) -> bool {
        self.base == other.base
            && self.last == other.last
            && self.epoch == other.epoch
            && self.digest == other.digest
    }

    /// Returns whether compaction removed the batch.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Describes the batch for messages: `offsets 2 to 3 (p1 #3, p1 #4; leader epoch 1)`.
    #[must_use]
    pub fn describe(&self) -> String {
        let ShadowBatch { base, last, epoch, .. } = self;
        let position = if base == last {
            format!("offset {base}")
        } else {
            format!("offsets {base} to {last}")
        };
        let records: Vec<RecordId> = RecordId::in_batch(&self.bytes).map(|(id, _)| id).collect();
        let records = match &records[..] {
            [] => String::new(),
            [one] => format!("{one}; "),
            [one, other] => format!("{one}, {other}; "),
            [first, rest @ ..] => format!("{first} and {} more; ", rest.len()),
        };
        format!("{position} ({records}leader epoch {epoch})")
    }
}

fn digest(bytes: &[u8]) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(bytes.get(CONTENT..).unwrap_or_default());
    hasher.finish()
}

/// The batches of one log, in order.
#[derive(Clone, Debug, Default)]
pub struct ShadowLog {
    batches: VecDeque<ShadowBatch>,
    start: Offset,
    end: Offset,
}

impl ShadowLog {
    #[must_use]
    pub fn starting_at(start: Offset) -> Self {
        ShadowLog { batches: VecDeque::new(), start, end: start }
    }

    #[must_use]
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns the log end offset.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    pub fn append(&mut self, batch: ShadowBatch) {
        self.end = batch.last.next();
        self.batches.push_back(batch);
    }

    /// Removes the batches that start at or above `to`.
    pub fn truncate(&mut self, to: Offset) {
        while self.batches.back().is_some_and(|batch| batch.base >= to) {
            self.batches.pop_back();
        }
        self.end = self.end.min(to);
        self.start = self.start.min(self.end);
    }

    /// Removes the batches that end below `to`.
    pub fn trim(&mut self, to: Offset) {
        while self.batches.front().is_some_and(|batch| batch.last < to) {
            self.batches.pop_front();
        }
        self.begin_at(to);
    }

    /// Raises the log start offset without removing batches.
    pub fn begin_at(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.end = self.end.max(self.start);
    }

    /// Returns the batches with `from <= base < to`.
    pub fn between(&self, from: Offset, to: Offset) -> impl Iterator<Item = &ShadowBatch> {
        self.from(from).take_while(move |batch| batch.base < to)
    }

    /// Replaces the batches with `from <= base < to`.
    pub fn replace(&mut self, from: Offset, to: Offset, by: Vec<ShadowBatch>) {
        let first = self.batches.partition_point(|batch| batch.base < from);
        let mut rest = self.batches.split_off(first);
        let behind = rest.partition_point(|batch| batch.base < to);
        self.batches.extend(by);
        self.batches.extend(rest.drain(behind..));
    }

    /// Replaces each batch with the result of `update`.
    pub fn recall(&mut self, update: impl Fn(ShadowBatch) -> ShadowBatch) {
        self.batches = std::mem::take(&mut self.batches).into_iter().map(update).collect();
    }

    /// Replaces a batch's bytes with its compacted form, if that is shorter than the known form.
    pub fn compacted(&mut self, base: Offset, left: Bytes) {
        let index = self.batches.partition_point(|batch| batch.base < base);
        let known = self.batches.get_mut(index).filter(|batch| batch.base == base);
        if let Some(batch) = known.filter(|batch| left.len() < batch.bytes.len()) {
            batch.bytes = left;
            batch.is_verified = false;
        }
    }

    fn exactly(&self, base: Offset) -> Option<&ShadowBatch> {
        let index = self.batches.partition_point(|batch| batch.base < base);
        self.batches.get(index).filter(|batch| batch.base == base)
    }

    /// Returns the batch that contains `offset`, or the first batch after it.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<&ShadowBatch> {
        // Most lookups are near the end.
        let last = self.batches.back()?;
        if offset >= last.base {
            return (offset <= last.last).then_some(last);
        }
        let index = self.batches.partition_point(|batch| batch.last < offset);
        self.batches.get(index)
    }

    /// Returns the batches that start at or above `offset`.
    pub fn from(&self, offset: Offset) -> impl Iterator<Item = &ShadowBatch> {
        let near = self.batches.len().saturating_sub(4);
        let start = match self.batches.get(near) {
            Some(batch) if batch.base <= offset => {
                near + self.batches.iter().skip(near).take_while(|b| b.base < offset).count()
            }
            Some(_) | None => self.batches.partition_point(|batch| batch.base < offset),
        };
        self.batches.range(start..)
    }

    /// Returns the batches that end at or above `offset`.
    pub fn batches_from(&self, offset: Offset) -> impl Iterator<Item = &ShadowBatch> {
        let near = self.batches.len().saturating_sub(4);
        let start = match self.batches.get(near) {
            Some(batch) if batch.last < offset => {
                near + self.batches.iter().skip(near).take_while(|b| b.last < offset).count()
            }
            Some(_) | None => self.batches.partition_point(|batch| batch.last < offset),
        };
        self.batches.range(start..)
    }

    /// Returns the base offset of the first batch for which `other` has a batch from a different
    /// epoch.
    pub(super) fn first_replaced(&self, other: &ShadowLog) -> Option<Offset> {
        let mut others = other.batches.iter().peekable();
        let is_replaced = |local: &&ShadowBatch| {
            // The logs usually have the same batches, so most need no search.
            while others.next_if(|it| it.base < local.base).is_some() {}
            let found = others.next_if(|it| it.base == local.base).or_else(|| other.at(local.base));
            found.is_some_and(|it| it.base <= local.last && it.epoch != local.epoch)
        };
        self.batches.iter().find(is_replaced).map(|batch| batch.base)
    }

    /// Returns all batches, newest first.
    pub fn latest(&self) -> impl Iterator<Item = &ShadowBatch> {
        self.batches.iter().rev()
    }

    /// Returns the number of batches.
    #[must_use]
    pub fn len(&self) -> usize {
        self.batches.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }
}

/// A log as found on disk after a restart.
#[derive(Clone, Debug, Default)]
pub struct RecoveredLog {
    /// Every batch that can be parsed, corrupt or not. A broker that skips checksums uses all of
    /// them.
    pub log: ShadowLog,
    /// The offset below which every batch is intact.
    pub whole: Offset,
}

impl RecoveredLog {
    /// Parses the chunks on disk, up to the first bytes that are not a batch. `old` is the log
    /// before the restart. Its verified batches are reused if the disk has the very same bytes,
    /// because a long run would otherwise spend much of its time on checksums.
    #[must_use]
    pub fn read(chunks: &[Bytes], old: Option<&ShadowLog>) -> Self {
        let mut recovered = RecoveredLog::default();
        let mut known = old.iter().flat_map(|old| &old.batches).peekable();
        let mut is_whole = true;
        let mut add = |batch: ShadowBatch| {
            if recovered.log.is_empty() {
                recovered.log = ShadowLog::starting_at(batch.base);
                recovered.log.batches.reserve(chunks.len());
            }
            is_whole &= batch.is_verified;
            if is_whole {
                recovered.whole = batch.last.next();
            }
            recovered.log.append(batch);
        };
        'chunks: for chunk in chunks {
            let is_same = |it: &&ShadowBatch| it.is_verified && ptr::eq(&*it.bytes, &**chunk);
            if let Some(batch) = known.next_if(is_same) {
                add(batch.clone());
                continue;
            }
            for batch in record::batches(chunk) {
                let Ok((header, stored)) = batch else { break 'chunks };
                let is_verified = record::verify(&stored).is_ok();
                while known.next_if(|it| it.base <= header.base_offset).is_some() {}
                add(ShadowBatch { is_verified, ..ShadowBatch::of(&header, stored) });
            }
        }
        recovered
    }

    /// Restores corrupt batches from `old` after a clean shutdown, when recovery truncates nothing.
    /// An unreadable batch keeps its position and counts as the original. A log that ended in a
    /// compaction gap still ends there.
    pub fn keep_uncut(&mut self, old: &ShadowLog, chunks: &[Bytes]) {
        let mut log = ShadowLog::default();
        for base in bases(chunks) {
            let Some(batch) = old.exactly(base).or_else(|| self.log.exactly(base)) else { return };
            if log.is_empty() {
                log = ShadowLog::starting_at(base);
            }
            log.append(batch.clone());
        }
        if log.latest().zip(old.latest()).next().is_some_and(|(last, was)| last.same(was)) {
            log.end = log.end.max(old.end);
        }
        if !log.is_empty() {
            self.log = log;
        }
    }
}

/// Returns the base offsets of a log's batches, using only their order and lengths.
fn bases(chunks: &[Bytes]) -> Vec<Offset> {
    let mut bases: Vec<Offset> = Vec::new();
    for chunk in chunks {
        let mut rest = &chunk[..];
        while let Some((base, behind)) = rest.split_first_chunk::<8>()
            && let Some(length) = behind.first_chunk::<4>()
        {
            let base = Offset(i64::from_be_bytes(*base));
            let size = usize::try_from(i32::from_be_bytes(*length)).ok().map(|size| size + 12);
            let next = size.and_then(|size| rest.get(size..));
            let (true, Some(next)) = (bases.last().is_none_or(|last| *last < base), next) else {
                return bases;
            };
            bases.push(base);
            rest = next;
        }
    }
    bases
}

/// A replica's log, and how far it has been compared with the committed log.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    pub log: ShadowLog,
    /// The log start offset that the broker last saved.
    pub begins: Offset,
    /// The offset at which the replica restarted its log, because its leader had nothing older or a
    /// crash lost its earlier batches. It has no producer state from before this offset.
    pub restart: Offset,
    /// The offset below which the log matches the committed log.
    pub verified: Offset,
}

/// A difference between a replica's log and the committed log. It is formatted lazily, because not
/// every difference is a violation.
#[derive(Clone, Debug)]
pub struct Mismatch {
    pub committed: Box<ShadowBatch>,
    pub held: Box<ShadowBatch>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let held = self.held.describe();
        let committed = self.committed.describe();
        if held == committed {
            write!(f, "content at {held} that differs from the committed content")
        } else {
            write!(f, "{held} instead of the committed {committed}")
        }
    }
}

impl Replica {
    /// Returns whether the replica has every committed batch in a range.
    pub fn holds(&mut self, committed: &ShadowLog, range: (Offset, Offset)) -> bool {
        self.verify(committed, range.0, range.1).is_ok_and(|end| end >= range.1)
    }

    /// Compares the log with the committed log from `from` to `end`, and returns the offset below
    /// which they match. Each batch is compared only once. Batches that compaction removed on any
    /// replica are not required.
    ///
    /// # Errors
    /// Returns the first difference. A log that is only too short is not an error.
    pub fn verify(
        &mut self,
        committed: &ShadowLog,
        from: Offset,
        end: Offset,
    ) -> Result<Offset, Mismatch> {
        if self.verified >= end {
            return Ok(self.verified);
        }
        let from = self.verified.max(from).max(committed.start());
        let mut verified = from;
        let mut held = self.log.batches_from(from).peekable();
        for expected in committed.batches_from(from) {
            if expected.base >= end {
                break;
            }
            let is_here = held.peek().is_some_and(|batch| batch.base <= expected.base);
            // A replica that starts at `from` need not have the batch that contains `from`.
            let is_required = !expected.is_gone() && expected.base >= from;
            if is_required || is_here {
                let Some(batch) = held.next() else { break };
                if !batch.same(expected) {
                    let committed = Box::new(expected.clone());
                    let held = Box::new(batch.clone());
                    return Err(Mismatch { committed, held });
                }
            }
            verified = expected.last.next();
        }
        drop(held);
        self.verified = self.verified.max(verified.min(self.log.end()));
        Ok(self.verified)
    }

    pub fn truncate(&mut self, to: Offset) {
        self.log.truncate(to);
        self.verified = self.verified.min(self.log.end());
    }
}
