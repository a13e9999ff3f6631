//! Compaction: only the newest record of each key stays (`cleanup.policy=compact`).
//!
//! The log has no keys in memory, so it reads the sealed batches twice, part by part: first to find
//! the newest offset of each key, then to rewrite the batches. Offsets never change. The last batch
//! of a producer, and the first and the last that are compacted, stay even without records.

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

/// A compaction under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Compaction {
    /// Batches from this offset on are not compacted.
    upto: Offset,
    /// The offset at which the requested part begins.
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
    /// Starts to compact the sealed segments below the last stable offset, if the topic is
    /// compacted, there are new ones, and no compaction is under way.
    pub fn compact(&mut self, high_watermark: Offset, out: &mut Effects) {
        let stable = self.active.base.min(self.last_stable_offset(high_watermark));
        // The high watermark lies within a batch if the log start does. That batch need not be
        // committed: a power loss may have brought it back.
        let next = self.index.iter_from(self.index.holding(stable)).next();
        let upto = next.map_or(stable, |next| stable.min(next.base));
        let wanted = self.config().compacts() && !self.lost && self.compaction.is_none();
        if !wanted || upto <= self.compacted {
            return;
        }
        let newest = BTreeMap::new();
        let compaction = Compaction { upto, next: self.start, newest, phase: Phase::Learn };
        if self.more(&compaction) {
            self.load_next(compaction, out);
        }
    }

    #[must_use]
    pub fn is_compacting(&self) -> bool {
        self.compaction.is_some()
    }

    /// Takes the batches that were read, if they are the ones that the compaction has asked for.
    pub fn loaded(&mut self, now: Now, from: Offset, chunks: &[Bytes], out: &mut Effects) {
        if self.compaction.as_ref().is_none_or(|compaction| compaction.next != from) {
            return;
        }
        let compaction = self.compaction.take().expect("just seen");
        let compaction = Arc::unwrap_or_clone(compaction);
        // The bytes do not match the index: the log was truncated meanwhile, or the disk is
        // damaged. Nothing is rewritten, and a later compaction may try again.
        let Some(batches) = self.match_loaded(&compaction, chunks) else { return };
        let step = match compaction.phase {
            Phase::Learn => self.learn(compaction, &batches, out),
            Phase::Rewrite => self.rewrite(now, compaction, &batches, out),
        };
        if step.is_err() {
            self.compaction = None;
        }
    }

    /// Asks for the next part. It begins with the next existing batch, since an earlier compaction
    /// may have left a gap.
    fn load_next(&mut self, mut compaction: Compaction, out: &mut Effects) {
        let from = self.index.get(self.index.holding(compaction.next)).base;
        compaction.next = from;
        self.compaction = Some(Arc::new(compaction));
        let max_bytes = CHUNK_BYTES.max(self.config().topic.max_message_bytes);
        out.push(Effect::Load { log: self.id, from, max_bytes });
    }

    /// The loaded batches below the compaction's end, if they are those of the index.
    fn match_loaded(
        &self,
        compaction: &Compaction,
        chunks: &[Bytes],
    ) -> Option<Vec<(BatchMeta, Bytes)>> {
        let mut expected = self.index.iter_from(self.index.holding(compaction.next));
        let mut matched = Vec::new();
        for split in chunks.iter().flat_map(crate::record::batches) {
            let (header, batch) = split.ok()?;
            let Some(meta) = expected.next() else { break };
            if meta.base >= compaction.upto {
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
            self.mark_at(compaction.upto);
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
            self.compacted = compaction.upto;
        }
        Ok(())
    }

    /// Whether batches below the compaction's end are left to load.
    fn more(&self, compaction: &Compaction) -> bool {
        let number = self.index.holding(compaction.next);
        number < self.index.end() && self.index.get(number).base < compaction.upto
    }

    /// A batch with its records open, if it has data that was not aborted. Batches that cannot be
    /// opened are not compacted.
    fn opened(&self, meta: &BatchMeta, batch: &Bytes) -> Option<Bytes> {
        let counts = meta.kind == BatchKind::Data && !self.is_aborted(meta);
        counts.then(|| open_batch(batch, self.config().codecs).ok()).flatten()
    }

    /// Compresses a batch as it was before, unless it has no records left.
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

    /// The compacted batch; none if it is removed.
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
        // By the first batch a restart knows where the log begins. KAFKA-17076: the last one ends
        // every gap with a committed batch, so no truncation of later ones leaves the end in a gap.
        let next = self.index.iter_from(self.index.holding(meta.last.next())).next();
        let is_outmost = meta.base == self.index.get(self.index.first()).base
            || next.is_none_or(|next| next.base >= compaction.upto);
        // By the first batch of a leader epoch a replica that copies the log knows where the epoch
        // before ends. If it took a later one for that, it would let a follower keep records that
        // were never committed (KIP-101).
        let begins_epoch = self.epoch_at(meta.base + -1) != Some(meta.epoch);
        let needed =
            is_outmost || begins_epoch || newest.is_some_and(|newest| newest.base == meta.base);
        if kept.is_empty() && !needed {
            return Ok(None);
        }
        let horizon = (tombstones && header.delete_horizon().is_none())
            .then(|| now.wall.saturating_add(self.config().topic.delete_retention));
        let all =
            i64::try_from(kept.len()).expect("records in memory") == i64::from(header.record_count);
        if all && horizon.is_none() {
            return Ok(Some(batch.clone()));
        }
        let left = rebuild(&header.compressed_by(Compression::None), &kept, horizon);
        self.packed(left, header.compression()).map(Some)
    }

    /// Puts the rewritten batches in the place of those with `from <= base < to`.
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

    /// Computes the positions of the segments again, and drops the empty ones.
    fn reposition(&mut self) {
        let mut sealed = Paged::default();
        let at = |index: &Paged<BatchMeta>, base: Offset| {
            let number = index.partition_point(|batch| batch.base < base);
            let there = number < index.end();
            (number, if there { index.get(number).position } else { index.position_end() })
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
        self.active = begun.expect("the active segment is always there").1;
    }
}

fn size_of_batch(batch: &Bytes) -> u32 {
    u32::try_from(batch.len()).expect("a batch is below 2 GiB")
}
