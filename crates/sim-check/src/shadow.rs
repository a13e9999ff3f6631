//! Ghost state: what every replica's log holds, rebuilt from effects and never visible to nodes.

use std::collections::VecDeque;
use std::fmt;
use std::hash::Hasher as _;

use bytes::Bytes;
use rustc_hash::FxHasher;
use seedlog::ids::{LeaderEpoch, Offset};
use seedlog::record::{self, BatchHeader, Compression};

use super::payload::RecordId;
use crate::codecs::CODECS;

/// Bytes of a batch before its attributes: base offset, length, leader epoch, magic, CRC. All but
/// the length may differ between copies, or is a check of the rest.
const CONTENT: usize = 21;

/// One batch as some replica stores it.
#[derive(Clone, Debug)]
pub struct ShadowBatch {
    pub base: Offset,
    pub last: Offset,
    pub epoch: LeaderEpoch,
    /// A hash of its content as it was written; equal contents have equal digests.
    pub digest: u64,
    /// What compaction has left of the batch, uncompressed; empty if it has removed the batch.
    pub bytes: Bytes,
}

impl ShadowBatch {
    /// Reads what was appended. Damaged bytes make a batch too: one that equals no other.
    #[must_use]
    pub fn read(bytes: &Bytes) -> Option<Self> {
        Some(ShadowBatch::of(&BatchHeader::parse(bytes).ok()?, bytes.clone()))
    }

    fn of(header: &BatchHeader, bytes: Bytes) -> Self {
        let is_compressed = header.compression() != Compression::None;
        let opened = is_compressed.then(|| record::open_batch(&bytes, Some(CODECS)).ok());
        ShadowBatch {
            base: header.base_offset,
            last: header.last_offset(),
            epoch: header.leader_epoch,
            digest: digest(&bytes),
            bytes: opened.flatten().unwrap_or(bytes),
        }
    }

    /// Same content at the same place; the epoch is part of it.
    #[must_use]
    pub fn same(&self, other: &ShadowBatch) -> bool {
        self.base == other.base
            && self.last == other.last
            && self.epoch == other.epoch
            && self.digest == other.digest
    }

    /// Whether compaction has removed it.
    #[must_use]
    pub fn is_gone(&self) -> bool {
        self.bytes.is_empty()
    }

    /// For reports: `offsets 2 to 3 (p1 #3, p1 #4; leader epoch 1)`.
    #[must_use]
    pub fn describe(&self) -> String {
        let ShadowBatch { base, last, epoch, .. } = self;
        let place = if base == last {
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
        format!("{place} ({records}leader epoch {epoch})")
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

    /// The offset that the next record gets.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }

    pub fn append(&mut self, batch: ShadowBatch) {
        self.end = batch.last.next();
        self.batches.push_back(batch);
    }

    /// Removes what begins at or above `to`.
    pub fn truncate(&mut self, to: Offset) {
        while self.batches.back().is_some_and(|batch| batch.base >= to) {
            self.batches.pop_back();
        }
        self.end = self.end.min(to);
        self.start = self.start.min(self.end);
    }

    /// Removes what ends below `to`.
    pub fn trim(&mut self, to: Offset) {
        while self.batches.front().is_some_and(|batch| batch.last < to) {
            self.batches.pop_front();
        }
        self.begin_at(to);
    }

    /// Readers get nothing below `start`, whatever is still there.
    pub fn begin_at(&mut self, start: Offset) {
        self.start = self.start.max(start);
        self.end = self.end.max(self.start);
    }

    /// The batches with `from <= base < to`.
    pub fn between(&self, from: Offset, to: Offset) -> impl Iterator<Item = &ShadowBatch> {
        self.from(from).take_while(move |batch| batch.base < to)
    }

    /// Puts others in the place of the batches with `from <= base < to`.
    pub fn replace(&mut self, from: Offset, to: Offset, by: Vec<ShadowBatch>) {
        let first = self.batches.partition_point(|batch| batch.base < from);
        let mut rest = self.batches.split_off(first);
        let behind = rest.partition_point(|batch| batch.base < to);
        self.batches.extend(by);
        self.batches.extend(rest.drain(behind..));
    }

    /// Replaces each batch by what `look` makes of it.
    pub fn recall(&mut self, look: impl Fn(ShadowBatch) -> ShadowBatch) {
        self.batches = std::mem::take(&mut self.batches).into_iter().map(look).collect();
    }

    /// What compaction has left of a batch, if that is less than was known to be left.
    pub fn compacted(&mut self, base: Offset, left: Bytes) {
        let index = self.batches.partition_point(|batch| batch.base < base);
        let known = self.batches.get_mut(index).filter(|batch| batch.base == base);
        if let Some(batch) = known.filter(|batch| left.len() < batch.bytes.len()) {
            batch.bytes = left;
        }
    }

    fn exactly(&self, base: Offset) -> Option<&ShadowBatch> {
        let index = self.batches.partition_point(|batch| batch.base < base);
        self.batches.get(index).filter(|batch| batch.base == base)
    }

    /// The batch that holds `offset`, or the first after it.
    #[must_use]
    pub fn at(&self, offset: Offset) -> Option<&ShadowBatch> {
        // Most questions are about the end.
        let last = self.batches.back()?;
        if offset >= last.base {
            return (offset <= last.last).then_some(last);
        }
        let index = self.batches.partition_point(|batch| batch.last < offset);
        self.batches.get(index)
    }

    /// The first batch that begins at or above `offset`, and those behind it.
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

    /// The batch that holds `offset` or the first behind it, and those that follow.
    pub fn holding(&self, offset: Offset) -> impl Iterator<Item = &ShadowBatch> {
        let near = self.batches.len().saturating_sub(4);
        let start = match self.batches.get(near) {
            Some(batch) if batch.last < offset => {
                near + self.batches.iter().skip(near).take_while(|b| b.last < offset).count()
            }
            Some(_) | None => self.batches.partition_point(|batch| batch.last < offset),
        };
        self.batches.range(start..)
    }

    /// Where the first of its batches begins in whose place the other log has one of another epoch.
    pub(super) fn first_replaced(&self, other: &ShadowLog) -> Option<Offset> {
        let is_replaced = |own: &&ShadowBatch| {
            other.at(own.base).is_some_and(|it| it.base <= own.last && it.epoch != own.epoch)
        };
        self.batches.iter().find(is_replaced).map(|batch| batch.base)
    }

    /// All batches, the last one first.
    pub fn latest(&self) -> impl Iterator<Item = &ShadowBatch> {
        self.batches.iter().rev()
    }

    /// How many batches it has.
    #[must_use]
    pub fn len(&self) -> usize {
        self.batches.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }
}

/// A log as a restart finds it.
#[derive(Clone, Debug, Default)]
pub struct Survivor {
    /// Everything that can be read as batches, rotten or not: a broker that looks at no checksum
    /// takes it for its log.
    pub log: ShadowLog,
    /// Below this offset every batch is whole.
    pub whole: Offset,
}

impl Survivor {
    /// Reads what survived, up to the first bytes that are no batch.
    #[must_use]
    pub fn read(chunks: &[Bytes]) -> Self {
        let mut survivor = Survivor::default();
        let mut is_whole = true;
        for batch in chunks.iter().flat_map(record::batches) {
            let Ok((header, stored)) = batch else { break };
            is_whole &= record::verify(&stored).is_ok();
            let batch = ShadowBatch::of(&header, stored);
            if survivor.log.is_empty() {
                survivor.log = ShadowLog::starting_at(batch.base);
                survivor.log.batches.reserve(chunks.len());
            }
            if is_whole {
                survivor.whole = batch.last.next();
            }
            survivor.log.append(batch);
        }
        survivor
    }

    /// After a clean shutdown no log is cut: a batch that rotted since keeps its place, though
    /// nobody can read it any more. It is taken for what it was. A log that ended in the gap of a
    /// compaction still ends there.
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

/// Where the batches of a log begin, by their order and sizes alone.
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

/// A replica's log, and how far it was compared with what is committed.
#[derive(Clone, Debug, Default)]
pub struct Replica {
    pub log: ShadowLog,
    /// The log start offset that the broker saved last.
    pub begins: Offset,
    /// Where it began anew, because its leader had nothing older any more or a crash took what it
    /// had before its start: it knows no producer from before.
    pub anew: Offset,
    /// Below this offset it matches what is committed.
    pub verified: Offset,
}

/// Where a replica's log differs from what is committed.
/// Not every one is a violation, so it is put into words only when it is shown.
#[derive(Clone, Debug)]
pub struct Mismatch {
    committed: Box<ShadowBatch>,
    held: Box<ShadowBatch>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (held, committed) = (self.held.describe(), self.committed.describe());
        if held == committed {
            write!(f, "other content at {held} than was committed")
        } else {
            write!(f, "{held} instead of the committed {committed}")
        }
    }
}

impl Replica {
    /// Whether it has all that was committed in that range.
    pub fn holds(&mut self, committed: &ShadowLog, range: (Offset, Offset)) -> bool {
        self.verify(committed, range).is_ok_and(|upto| upto >= range.1)
    }

    /// Compares on, batch by batch, from `from` up to `upto`; each batch is compared once. What
    /// compaction has removed somewhere need not be here.
    ///
    /// # Errors
    /// The first difference. A log that is merely too short is none: it ends `verified`.
    pub fn verify(
        &mut self,
        committed: &ShadowLog,
        (from, upto): (Offset, Offset),
    ) -> Result<Offset, Mismatch> {
        if self.verified >= upto {
            return Ok(self.verified);
        }
        let from = self.verified.max(from).max(committed.start());
        let mut verified = from;
        let mut held = self.log.holding(from).peekable();
        for wanted in committed.holding(from) {
            if wanted.base >= upto {
                break;
            }
            let is_here = held.peek().is_some_and(|batch| batch.base <= wanted.base);
            // A replica that begins at `from` need not have the batch that `from` is in.
            let is_due = !wanted.is_gone() && wanted.base >= from;
            if is_due || is_here {
                let Some(batch) = held.next() else { break };
                if !batch.same(wanted) {
                    let (committed, held) = (Box::new(wanted.clone()), Box::new(batch.clone()));
                    return Err(Mismatch { committed, held });
                }
            }
            verified = wanted.last.next();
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
