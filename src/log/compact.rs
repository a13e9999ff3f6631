//! Compaction: keeps only the newest record of each key (`cleanup.policy=compact`).
//!
//! The log holds no keys in memory, so it reads the sealed batches twice, in chunks. The first pass
//! finds the newest offset of each key, and the second rewrites the batches. Offsets never change.
//! Some batches are kept even when empty: each producer's last batch, the first batch of each
//! leader epoch, and the first and last batch of the compacted range.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::ids::Offset;
use crate::log::Log;
use crate::log::index::{BatchKind, BatchMeta};
use crate::log::paged::Paged;
use crate::log::segment::Segment;
use crate::machine::{Effect, Effects};
use crate::record::{
    BatchError, BatchHeader, Compression, HEADER_BYTES, RecordView, Records, open_batch, rebuild,
    repack,
};
use crate::time::Now;

const CHUNK_BYTES: u32 = 1 << 20;

/// A compaction in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Compaction {
    /// Batches from this offset on are not compacted.
    end: Offset,
    /// The offset at which the requested chunk starts.
    next: Offset,
    /// The newest offset of each key that was read so far.
    newest: BTreeMap<Bytes, Offset>,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Learn,
    Rewrite,
}

impl Log {
    /// Starts compacting the sealed segments below the last stable offset. Does nothing unless the
    /// topic is compacted, there is new data, and no compaction is in progress.
    pub fn compact(&mut self, high_watermark: Offset, out: &mut Effects) {
        let stable = self.active.base.min(self.last_stable_offset(high_watermark));
        // The high watermark can be inside a batch if the log start offset is. That batch may be
        // uncommitted, because a power loss may have undone its truncation.
        let next = self.index.iter_from(self.index.batch_at(stable)).next();
        let end = next.map_or(stable, |next| stable.min(next.base));
        let is_needed = self.config().compacts() && !self.lost && self.compaction.is_none();
        if !is_needed || end <= self.compacted {
            return;
        }
        let newest = BTreeMap::new();
        let compaction = Compaction { end, next: self.start, newest, phase: Phase::Learn };
        if self.more(&compaction) {
            self.load_next(compaction, out);
        }
    }

    #[must_use]
    pub fn is_compacting(&self) -> bool {
        self.compaction.is_some()
    }

    /// Continues the compaction with loaded batches. Ignores batches that it did not request.
    pub fn loaded(&mut self, now: Now, from: Offset, chunks: &[Bytes], out: &mut Effects) {
        if self.compaction.as_ref().is_none_or(|compaction| compaction.next != from) {
            return;
        }
        let compaction = self.compaction.take().expect("checked above");
        let compaction = Arc::unwrap_or_clone(compaction);
        // If the bytes do not match the index, the log was truncated during the read or the disk is
        // corrupt. Rewrite nothing; a later compaction can retry.
        let Some(batches) = self.match_loaded(&compaction, chunks) else { return };
        let step = match compaction.phase {
            Phase::Learn => self.learn(compaction, &batches, out),
            Phase::Rewrite => self.rewrite(now, compaction, &batches, out),
        };
        if step.is_err() {
            self.compaction = None;
        }
    }

    /// Requests the next chunk. It starts at the next existing batch, because an earlier compaction
    /// may have left a gap.
    fn load_next(&mut self, mut compaction: Compaction, out: &mut Effects) {
        let from = self.index.get(self.index.batch_at(compaction.next)).base;
        compaction.next = from;
        self.compaction = Some(Arc::new(compaction));
        let max_bytes = CHUNK_BYTES.max(self.config().topic.max_message_bytes);
        out.push(Effect::Load { log: self.id, from, max_bytes });
    }

    /// Returns the loaded batches below the compaction's end, or `None` if they do not match the
    /// index.
    fn match_loaded(
        &self,
        compaction: &Compaction,
        chunks: &[Bytes],
    ) -> Option<Vec<(BatchMeta, Bytes)>> {
        let mut expected = self.index.iter_from(self.index.batch_at(compaction.next));
        let mut matched = Vec::new();
        for split in chunks.iter().flat_map(crate::record::batches) {
            let (header, batch) = split.ok()?;
            let Some(meta) = expected.next() else { break };
            if meta.base >= compaction.end {
                break;
            }
            let same = (meta.base, meta.last, meta.epoch)
                == (header.base_offset, header.last_offset(), header.leader_epoch);
            if !same || crate::record::verify(&batch).is_err() {
                return None;
            }
            matched.push((*meta, batch));
        }
        (!matched.is_empty()).then_some(matched)
    }

    fn learn(
        &mut self,
        mut compaction: Compaction,
        batches: &[(BatchMeta, Bytes)],
        out: &mut Effects,
    ) -> Result<(), BatchError> {
        for (meta, batch) in batches {
            if let Some(plain) = self.opened(meta, batch) {
                for record in Records::new(&plain)? {
                    let record = record?;
                    if let Some(key) = record.key {
                        compaction.newest.insert(Bytes::copy_from_slice(key), record.offset);
                    }
                }
            }
            compaction.next = meta.last.next();
        }
        if !self.more(&compaction) {
            compaction.phase = Phase::Rewrite;
            compaction.next = self.start;
            self.snapshot_at(compaction.end);
        }
        self.load_next(compaction, out);
        Ok(())
    }

    fn rewrite(
        &mut self,
        now: Now,
        mut compaction: Compaction,
        batches: &[(BatchMeta, Bytes)],
        out: &mut Effects,
    ) -> Result<(), BatchError> {
        let from = batches[0].0.base;
        let mut kept = Vec::new();
        let mut changed = false;
        for (meta, batch) in batches {
            let left = self.compacted_batch(now, &compaction, meta, batch)?;
            changed |= left.as_ref() != Some(batch);
            kept.extend(left.map(|left| (*meta, left)));
            compaction.next = meta.last.next();
        }
        if changed {
            let to = compaction.next;
            self.reindex(from, to, &kept);
            let batches: Arc<[Bytes]> = kept.into_iter().map(|(_, batch)| batch).collect();
            out.push(Effect::Rewrite { log: self.id, from, to, batches });
        }
        if self.more(&compaction) {
            self.load_next(compaction, out);
        } else {
            self.compacted = compaction.end;
        }
        Ok(())
    }

    /// Returns whether batches below the compaction's end remain to be loaded.
    fn more(&self, compaction: &Compaction) -> bool {
        let number = self.index.batch_at(compaction.next);
        number < self.index.end() && self.index.get(number).base < compaction.end
    }

    /// Decompresses a data batch that was not aborted. Returns `None` for other batches, and if
    /// decompression fails. A batch that fails to decompress is not compacted.
    fn opened(&self, meta: &BatchMeta, batch: &Bytes) -> Option<Bytes> {
        let counts = meta.kind == BatchKind::Data && !self.is_aborted(meta);
        counts.then(|| open_batch(batch, self.config().codecs).ok()).flatten()
    }

    /// Recompresses a batch with its original codec, unless it has no records left.
    fn packed(&self, plain: Bytes, compression: Compression) -> Result<Bytes, BatchError> {
        let header = BatchHeader::parse(&plain)?;
        if compression == Compression::None || header.record_count == 0 {
            return Ok(plain);
        }
        let codecs = self.config().codecs.ok_or(BatchError::Compressed)?;
        let records = (codecs.compress)(compression, None, &plain[HEADER_BYTES..]);
        Ok(repack(&header, compression, &records))
    }

    fn is_aborted(&self, meta: &BatchMeta) -> bool {
        meta.transactional
            && self
                .aborted(meta.base, meta.last.next())
                .any(|aborted| aborted.producer_id == meta.producer_id)
    }

    /// Returns the compacted batch, or `None` if the batch is removed.
    fn compacted_batch(
        &self,
        now: Now,
        compaction: &Compaction,
        meta: &BatchMeta,
        batch: &Bytes,
    ) -> Result<Option<Bytes>, BatchError> {
        let header = BatchHeader::parse(batch)?;
        let aborted = meta.kind == BatchKind::Data && self.is_aborted(meta);
        let plain = self.opened(meta, batch);
        if !aborted && plain.is_none() {
            return Ok(Some(batch.clone()));
        }
        let mut kept: Vec<RecordView<'_>> = Vec::new();
        let mut tombstones = false;
        if let Some(plain) = &plain {
            // KIP-534: a tombstone stays for delete.retention.ms after its first compaction.
            let expired = header.delete_horizon().is_some_and(|horizon| horizon <= now.wall);
            for record in Records::new(plain)? {
                let record = record?;
                let newest = record.key.and_then(|key| compaction.newest.get(key));
                let superseded = newest != Some(&record.offset);
                if superseded || (record.value.is_none() && expired) {
                    continue;
                }
                tombstones |= record.value.is_none();
                kept.push(record);
            }
        }
        let producer = self.producers.get(meta.producer_id);
        let newest = producer.and_then(|producer| producer.batches().last());
        // Keep the first batch, because recovery derives the log start from it. Keep the last one
        // (KAFKA-17076), so that every gap ends with a committed batch and no truncation leaves the
        // log end inside a gap.
        let next = self.index.iter_from(self.index.batch_at(meta.last.next())).next();
        let is_first_or_last = meta.base == self.index.get(self.index.first()).base
            || next.is_none_or(|next| next.base >= compaction.end);
        // Keep the first batch of a leader epoch, because a replica derives the end of the previous
        // epoch from it. With a later batch, that replica could as leader let a follower keep
        // records that were never committed (KIP-101).
        let begins_epoch = self.epoch_at(meta.base + -1) != Some(meta.epoch);
        let needed = is_first_or_last
            || begins_epoch
            || newest.is_some_and(|newest| newest.base == meta.base);
        if kept.is_empty() && !needed {
            return Ok(None);
        }
        let horizon = (tombstones && header.delete_horizon().is_none())
            .then(|| now.wall.saturating_add(self.config().topic.delete_retention));
        let all = i64::try_from(kept.len()).expect("an in-memory count fits i64")
            == i64::from(header.record_count);
        if all && horizon.is_none() {
            return Ok(Some(batch.clone()));
        }
        let left = rebuild(&header.compressed_by(Compression::None), &kept, horizon);
        self.packed(left, header.compression()).map(Some)
    }

    /// Replaces the index entries with `from <= base < to` by the rewritten batches.
    fn reindex(&mut self, from: Offset, to: Offset, kept: &[(BatchMeta, Bytes)]) {
        let old = core::mem::take(&mut self.index);
        let mut push = |meta: &BatchMeta, size: u32| {
            let position = self.index.position_end();
            self.index.push(BatchMeta { position, size, ..*meta });
        };
        let mut new = kept.iter();
        for meta in old.iter() {
            if meta.base < from || meta.base >= to {
                if meta.base >= to {
                    for (meta, batch) in new.by_ref() {
                        push(meta, size_of_batch(batch));
                    }
                }
                push(meta, meta.size);
            }
        }
        for (meta, batch) in new {
            push(meta, size_of_batch(batch));
        }
        self.reposition();
    }

    /// Recomputes the segment positions and drops empty segments.
    fn reposition(&mut self) {
        let mut sealed = Paged::default();
        let at = |index: &Paged<BatchMeta>, base: Offset| {
            let number = index.partition_point(|batch| batch.base < base);
            let exists = number < index.end();
            (number, if exists { index.get(number).position } else { index.position_end() })
        };
        let mut begun: Option<(usize, Segment)> = None;
        for segment in self.segments() {
            let (number, position) = at(&self.index, segment.base);
            if let Some((begin, segment)) = begun
                && begin < number
            {
                sealed.push(segment);
            }
            begun = Some((number, Segment { position, ..*segment }));
        }
        self.history_mut().sealed = sealed;
        self.active = begun.expect("there is always an active segment").1;
    }
}

fn size_of_batch(batch: &Bytes) -> u32 {
    u32::try_from(batch.len()).expect("a batch is below 2 GiB")
}
