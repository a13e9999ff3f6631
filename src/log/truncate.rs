//! Truncates a log at its end, after a divergence, and trims it at its start, for retention and
//! DeleteRecords.

use alloc::sync::Arc;

use bytes::Bytes;

use crate::defect::Defect;
use crate::ids::{LeaderEpoch, LogPoint, Offset};
use crate::log::paged::Paged;
use crate::log::producer::Producers;
use crate::log::segment::Segment;
use crate::log::{BatchMeta, Log};
use crate::machine::{Effect, Effects, FileKey};

/// The number of batches between two in-memory snapshots of the producer state.
const SNAPSHOT_INTERVAL: usize = 1024;

impl Log {
    /// Removes all batches, epochs and producer state from `to` on (KIP-101). If `to` is inside a
    /// batch, the whole batch is removed. Returns the new LEO.
    pub fn truncate(&mut self, to: Offset, out: &mut Effects) -> Offset {
        if to >= self.end {
            // The epoch cache may end with an epoch that has no records in this log.
            if self.history_mut().epochs.truncate(to) {
                self.save_epochs(out);
            }
            return self.end;
        }
        let to = to.max(self.start);
        let number = self.index.batch_at(to);
        let cut = if number < self.index.end() { self.index.get(number).base.min(to) } else { to };
        self.compaction = None;
        self.compacted = self.compacted.min(cut);
        self.cut_index(number, cut);
        if cut < self.start {
            self.start = cut;
            self.save_start(out);
        }
        self.rewind_flushes(cut);
        self.history_mut().aborted.truncate(cut);
        if self.history_mut().epochs.truncate(cut) {
            self.save_epochs(out);
        }
        // KAFKA-12153: the producer state must not include truncated batches.
        if !self.config().defects.has(Defect::ProducerStateNotTruncated) {
            self.rewind_producers();
            if self.producers.is_empty() {
                out.push(Effect::Delete { file: FileKey::Producers(self.id) });
            } else {
                self.save_producers(out);
            }
        }
        out.push(Effect::Truncate { log: self.id, to: cut });
        cut
    }

    /// Drops the index entries from `number` on, and sets the LEO to `cut`.
    pub(super) fn cut_index(&mut self, number: usize, cut: Offset) {
        self.cut_segments(cut);
        self.index.truncate(number);
        if self.index.is_empty() {
            // Positions count from the first batch.
            self.history_mut().sealed = Paged::default();
            self.active = Segment::empty(cut, 0);
        }
        self.end = cut;
    }

    /// Returns the end of the last batch that is entirely below `offset`, but at least the log
    /// start offset.
    #[must_use]
    pub fn end_before(&self, offset: Offset) -> Offset {
        let number = self.index.batch_at(offset);
        let before = (number > self.index.first()).then(|| self.index.get(number - 1));
        before.map_or(self.start, |batch| batch.last.next().max(self.start))
    }

    /// Advances the log start offset to `to`, at most to the LEO, and removes the batches below it.
    /// The last batch always stays on disk, because recovery derives the LEO from it.
    pub fn trim(&mut self, to: Offset, out: &mut Effects) {
        let to = to.min(self.end);
        if to <= self.start {
            return;
        }
        self.start = to;
        if self.history_mut().epochs.trim(to) {
            self.save_epochs(out);
        }
        self.history_mut().aborted.trim(to);
        self.save_start(out);
        self.remove_deleted(out);
    }

    /// Removes the batches below the log start offset, except the log's last batch.
    pub(super) fn remove_deleted(&mut self, out: &mut Effects) {
        let keep = self.index.batch_at(self.start).min(self.index.end().saturating_sub(1));
        if keep <= self.index.first() {
            return;
        }
        // From now on, only the snapshot has the producers of the removed batches. Write it even if
        // it is empty, because no batches would remain to correct an older snapshot.
        self.save_snapshot(out);
        let base = self.index.get(keep).base;
        self.drop_index_before(keep, base);
        out.push(Effect::Trim { log: self.id, to: base });
    }

    /// Drops the index entries before number `keep`, whose base offset is `base`.
    fn drop_index_before(&mut self, keep: usize, base: Offset) {
        self.trim_snapshots(base);
        self.index.trim(keep);
        let sealed = &mut Arc::make_mut(&mut self.history).sealed;
        let keep = if self.active.base <= base {
            sealed.end()
        } else {
            // The last segment that begins at or below `base` is still in use.
            sealed.partition_point(|segment| segment.base <= base).saturating_sub(1)
        };
        sealed.trim(keep.max(sealed.first()));
    }

    /// Removes everything and restarts the log at `to`. Used by a follower whose log ends before
    /// the leader's log starts.
    pub fn reset(&mut self, to: Offset, out: &mut Effects) {
        self.reset_with(to, Producers::default(), out);
    }

    /// Like [`Self::reset`], but installs the given producer state at `to`.
    pub fn reset_with(&mut self, to: Offset, producers: Producers, out: &mut Effects) {
        let name = Arc::clone(&self.setup.name);
        self.rewind_flushes(Offset::ZERO);
        let empty = Log::empty(self.id, name, self.config().clone());
        *self = Log { lost: self.lost, flushes: core::mem::take(&mut self.flushes), ..empty };
        self.start = to;
        self.end = to;
        self.flushed = to;
        self.flush_requested = to;
        self.active = Segment::empty(to, 0);
        if !producers.is_empty() {
            self.producers = producers;
            self.history_mut().snapshots = Arc::new(alloc::vec![(to, self.producers.clone())]);
            // Save the producers before the log start offset, so that after a crash a log with the
            // new start also has its producers.
            self.save_producers(out);
        }
        self.save_start(out);
        self.save_epochs(out);
        if self.producers.is_empty() {
            out.push(Effect::Delete { file: FileKey::Producers(self.id) });
        }
        out.push(Effect::Truncate { log: self.id, to: Offset::ZERO });
    }

    /// Encodes the producer state at the log start offset, for a replica that starts there.
    #[must_use]
    pub fn producers_at_start(&self) -> Bytes {
        let at = LogPoint { epoch: LeaderEpoch::NONE, offset: self.start };
        self.producers_at(self.start).encode(at)
    }

    /// Applies a batch to the producer state and the aborted transaction index. Periodically saves
    /// a snapshot, from which the state can be rebuilt after a truncation.
    pub(super) fn observe(&mut self, number: usize, batch: &BatchMeta) {
        if let Some(aborted) = self.producers.observe(batch, self.config().sequencing()) {
            self.history_mut().aborted.push(aborted);
        }
        if number % SNAPSHOT_INTERVAL == SNAPSHOT_INTERVAL - 1 && !self.producers.is_empty() {
            let snapshot = (batch.last.next(), self.producers.clone());
            Arc::make_mut(&mut self.history_mut().snapshots).push(snapshot);
        }
    }

    /// Saves a snapshot of the producer state at `at`, before compaction removes earlier batches.
    pub(super) fn snapshot_at(&mut self, at: Offset) {
        let state = self.producers_at(at);
        let index = self.history.snapshots.partition_point(|(offset, _)| *offset < at);
        let known = self.history.snapshots.get(index).is_some_and(|(offset, _)| *offset == at);
        if !known && !state.is_empty() {
            Arc::make_mut(&mut self.history_mut().snapshots).insert(index, (at, state));
        }
    }

    /// Applies the batches from number `first` on to the producer state, the snapshots and the
    /// aborted transaction index.
    pub(super) fn replay(&mut self, first: usize) {
        for number in first..self.index.end() {
            let batch = *self.index.get(number);
            self.observe(number, &batch);
        }
    }

    /// Returns the producer state at `end`, by replaying the index from the preceding snapshot.
    pub(super) fn producers_at(&self, end: Offset) -> Producers {
        let count = self.history.snapshots.partition_point(|(at, _)| *at <= end);
        let (from, mut producers) = match count.checked_sub(1) {
            Some(index) => self.history.snapshots[index].clone(),
            None => (Offset::ZERO, Producers::default()),
        };
        // A log may start inside a batch. A snapshot at that offset does not include the batch.
        let first = self.index.batch_at(from);
        for batch in self.index.iter_from(first).take_while(|batch| batch.last < end) {
            producers.observe(batch, self.config().sequencing());
        }
        producers
    }

    fn rewind_producers(&mut self) {
        let end = self.end;
        // The log may now end below its first snapshot: in a compaction gap, or before the batch in
        // which it started. Only that snapshot has the producers of the deleted records.
        if let Some((at, oldest)) = self.history.snapshots.first()
            && *at > end
            && self.index.is_empty()
        {
            let inherited = oldest.below(end, *at);
            self.history_mut().snapshots = Arc::new(alloc::vec![(end, inherited)]);
        }
        if self.history.snapshots.last().is_some_and(|(at, _)| *at > end) {
            Arc::make_mut(&mut self.history_mut().snapshots).retain(|(at, _)| *at <= end);
        }
        self.producers = self.producers_at(end);
    }

    /// Replaces the snapshots up to `base` with one at `base`, before the earlier batches are
    /// dropped from the index.
    fn trim_snapshots(&mut self, base: Offset) {
        let state = self.producers_at(base);
        let snapshots = Arc::make_mut(&mut self.history_mut().snapshots);
        snapshots.retain(|(at, _)| *at > base);
        if !state.is_empty() {
            snapshots.insert(0, (base, state));
        }
    }

    /// Drops the segments that start at or after `cut`. The preceding segment becomes active.
    fn cut_segments(&mut self, cut: Offset) {
        let keep = self.history.sealed.partition_point(|segment| segment.base < cut);
        let position = {
            let number = self.index.batch_at(cut);
            if number < self.index.end() {
                self.index.get(number).position
            } else {
                self.index.position_end()
            }
        };
        if self.active.base >= cut {
            if keep > self.history.sealed.first() {
                self.active = *self.history.sealed.get(keep - 1);
                self.history_mut().sealed.truncate(keep - 1);
            } else {
                self.history_mut().sealed.truncate(keep);
                self.active = Segment::empty(cut, position);
            }
        }
        self.refresh_active(cut);
    }

    /// Recomputes the active segment's timestamps from the batches below `cut`.
    fn refresh_active(&mut self, cut: Offset) {
        let Segment { base, position, .. } = self.active;
        let mut active = Segment::empty(base, position);
        let first = self.index.partition_point(|batch| batch.base < base);
        let left = self.index.iter_from(first).take_while(|batch: &&BatchMeta| batch.last < cut);
        for batch in left {
            active.add(batch);
        }
        self.active = active;
    }
}
