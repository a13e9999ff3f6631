//! Recovery: restores a log from disk at startup.
//!
//! The index, the leader epochs and the producer state are rebuilt from the batches, up to the
//! first one that is torn, corrupt or out of order. Checkpoint files only add what can no longer be
//! derived from the batches. Any of them may be missing, stale or corrupt.
//!
//! After a clean shutdown nothing is truncated, because the whole log was durable and the broker is
//! still considered to have all its records. A batch that was corrupted since then keeps its
//! offsets but cannot be read.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::defect::Defect;
use crate::event::{CoveragePoint, Event};
use crate::ids::{LeaderEpoch, LogId, LogPoint, Offset};
use crate::log::epochs::Epochs;
use crate::log::file;
use crate::log::index::BatchMeta;
use crate::log::producer::Producers;
use crate::log::segment::Segment;
use crate::log::{Log, LogConfig};
use crate::machine::{Effect, Effects, FileKey, LogName, Survived, SurvivedLog};
use crate::record::{BatchError, BatchHeader, HEADER_BYTES, verify};
use crate::time::Now;

/// Returns the partition's log end offset at the last clean shutdown, or zero if the shutdown was
/// unclean.
fn clean_end(stored: &SurvivedLog, files: &Survived) -> Offset {
    let marked = match *stored.name {
        LogName::Partition { .. } => files.file(FileKey::CleanShutdown).is_some(),
        LogName::Metadata => false,
    };
    let snapshot = files.file(FileKey::Producers(stored.log)).filter(|_| marked);
    let snapshot = snapshot.and_then(|file| Producers::decode(file));
    snapshot.map_or(Offset::ZERO, |(at, _)| at.offset)
}

/// Returns the producer state at `start`, as far as the snapshot provides it.
fn inherited(snapshot: Option<(LogPoint, Producers)>, start: Offset) -> Producers {
    match snapshot {
        Some((at, saved)) if at.offset == start => saved,
        Some((at, saved)) if at.offset > start => saved.below(start, at.offset),
        // An older snapshot misses batches, so the next batches of those producers would be
        // rejected.
        Some(_) | None => Producers::default(),
    }
}

/// Returns the part of a stored batch that recovery needs: the header, or the whole of a control
/// batch. Returns `None` if the bytes do not start with a whole batch.
#[must_use]
pub fn essence(batch: &[u8]) -> Option<&[u8]> {
    let header = BatchHeader::parse(batch).ok()?;
    batch.get(..essence_length(&header))
}

/// Returns the length of a batch's [`essence`] in bytes.
#[must_use]
pub fn essence_length(header: &BatchHeader) -> usize {
    if header.is_control() { header.size() } else { HEADER_BYTES }
}

/// Iterates over a concatenation of batch [`essence`]s.
fn known(mut headers: &[u8]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    core::iter::from_fn(move || {
        if headers.is_empty() {
            return None;
        }
        let header =
            BatchHeader::parse_torn(headers).expect("the driver must supply valid headers");
        let (batch, behind) = headers.split_at(essence_length(&header));
        headers = behind;
        Some((header, batch))
    })
}

impl Log {
    /// Restores a log and truncates its corrupt tail.
    pub fn recover(
        id: LogId,
        stored: &SurvivedLog,
        files: &Survived,
        config: LogConfig,
        now: Now,
        out: &mut Effects,
    ) -> Log {
        let mut log = Log::empty(id, Arc::clone(&stored.name), config);
        let start = files.file(FileKey::LogStart(id)).and_then(|file| file::decode_offset(file));
        let start = start.unwrap_or_default();
        let is_complete = Log::keeps_clean_end(stored, files);
        let clean_end = if is_complete { clean_end(stored, files) } else { Offset::ZERO };
        let is_whole = log.scan(stored, clean_end);
        let has_epoch_drop = log.cut_at_epoch_drop(start, clean_end);
        if !is_whole || has_epoch_drop {
            out.push(Effect::Truncate { log: id, to: log.end });
            out.note(Event::Sometimes(CoveragePoint::TornTailCut));
        }
        let first = log.index.iter().next().map(|batch| batch.base);
        let start = start.max(first.unwrap_or_default());
        if log.index.is_empty() {
            log.end = start;
            log.active = Segment::empty(start, 0);
        }
        log.start = start;
        let snapshot = files.file(FileKey::Producers(id)).and_then(|file| Producers::decode(file));
        let is_undone = snapshot.as_ref().is_some_and(|(at, _)| log.predates_reset(*at));
        let held = log.index.iter_from(log.index.batch_at(start)).next();
        if start > log.end || (is_undone && held.is_none_or(|batch| batch.base < start)) {
            // No batch remains after the log start, and the earlier ones are useless. So is a batch
            // from before a reset that spans the start, because the producer state there comes from
            // other batches.
            let mut producers = inherited(snapshot, start);
            producers.expire(now.wall, log.config().producer_id_expiration);
            log.reset_with(start, producers, out);
            return log;
        }
        log.restore_epochs(files);
        let is_ahead = snapshot.as_ref().is_some_and(|(at, _)| at.offset > log.end);
        if is_undone {
            log.replay_from_start(inherited(snapshot, start));
        } else {
            log.restore_producers(snapshot);
        }
        log.producers.expire(now.wall, log.config().producer_id_expiration);
        // Replace a snapshot that is ahead of the log, or it would become valid again once the log
        // reaches its offset. The leader may have batches that compaction had removed here, and the
        // snapshot may not include them.
        if is_ahead {
            log.save_snapshot(out);
        }
        log.remove_deleted(out);
        log.flush(out);
        log.check();
        log
    }

    /// Returns whether the log still reaches the end offset that it had at the clean shutdown.
    /// Corrupt batches count, as long as the next batch can be located. Returns `false` for a log
    /// that is marked as incomplete.
    #[must_use]
    pub fn keeps_clean_end(stored: &SurvivedLog, files: &Survived) -> bool {
        if files.file(FileKey::Incomplete(stored.log)).is_some() {
            return false;
        }
        let clean_end = clean_end(stored, files);
        let mut next = Offset::ZERO;
        for (header, _) in known(&stored.headers) {
            next = header.last_offset().next();
        }
        for chunk in &stored.chunks {
            let mut rest = &chunk[..];
            while next < clean_end && !rest.is_empty() {
                match BatchHeader::parse_corrupt(rest) {
                    Some(header) if header.base_offset >= next => {
                        next = header.base_offset.next();
                        rest = &rest[header.size()..];
                    }
                    Some(_) | None => return false,
                }
            }
        }
        true
    }

    /// Returns whether a log that was flushed by a clean shutdown ends before `offset`, as far as
    /// its headers show without validation.
    pub(crate) fn is_known_to_end_before(
        offset: Offset,
        stored: &SurvivedLog,
        files: &Survived,
    ) -> bool {
        let start =
            files.file(FileKey::LogStart(stored.log)).and_then(|it| file::decode_offset(it));
        let end = known(&stored.headers).last().map(|(header, _)| header.last_offset().next());
        files.file(FileKey::CleanShutdown).is_some()
            && stored.chunks.is_empty()
            && end.max(start).unwrap_or_default() < offset
    }

    /// Returns the first offset of truncated batches that reappeared after a power loss. They are
    /// detected because the leader epoch checkpoint still describes the batches that had replaced
    /// them.
    pub(crate) fn first_revived(&self, files: &Survived) -> Option<Offset> {
        // With the defect, the checkpoint may be older than the high watermark and proves nothing.
        let is_current = !self.config().defects.has(Defect::CheckpointNotFsynced);
        let saved = files.file(FileKey::LeaderEpochs(self.id)).filter(|_| is_current);
        let saved = saved.and_then(|file| Epochs::decode(file)).unwrap_or_default();
        let mut batches = self.index.iter_from(self.index.batch_at(self.start));
        let first = batches.find(|batch| saved.at(batch.last).is_some_and(|it| it != batch.epoch));
        first.map(|batch| batch.base)
    }

    /// Indexes the batches up to the first invalid one at or after `clean_end`. Returns `true` if
    /// there was none.
    fn scan(&mut self, stored: &SurvivedLog, clean_end: Offset) -> bool {
        for (header, batch) in known(&stored.headers) {
            self.found(&header, batch, header.size());
        }
        let next = stored.chunks.iter().skip(1).map(|chunk| &chunk[..]).chain([&[][..]]);
        for (chunk, next) in stored.chunks.iter().zip(next) {
            let mut rest = &chunk[..];
            while !rest.is_empty() {
                let header = self.scan_batch(rest, next).ok();
                let Some(header) = header.or_else(|| self.corrupt_header(rest, clean_end)) else {
                    return false;
                };
                let size = header.size().min(rest.len());
                let (batch, behind) = rest.split_at(size);
                self.found(&header, batch, size);
                rest = behind;
            }
        }
        if !self.index.is_empty() {
            self.end = self.end.max(clean_end);
        }
        true
    }

    /// Truncates the index before the first pair of batches whose leader epoch decreases, because
    /// no follower would replicate them. Ignores a pair whose first batch is deleted. Returns
    /// whether it truncated.
    ///
    /// Either a crash undid the deletion of the first batch, or one of the epochs is corrupt (the
    /// CRC does not cover them). The cases are indistinguishable, so both batches are removed and
    /// all earlier records are kept.
    fn cut_at_epoch_drop(&mut self, start: Offset, clean_end: Offset) -> bool {
        let first = self.index.batch_at(start.max(clean_end));
        let epoch_drops =
            |next: &usize| self.index.get(next - 1).epoch > self.index.get(*next).epoch;
        let Some(next) = (first + 1..self.index.end()).find(epoch_drops) else { return false };
        let number = next - 1;
        let before = (number > self.index.first()).then(|| self.index.get(number - 1));
        self.cut_index(number, before.map_or(Offset::ZERO, |batch| batch.last.next()));
        true
    }

    /// Indexes a batch that occupies `size` bytes on disk.
    fn found(&mut self, header: &BatchHeader, batch: &[u8], size: usize) {
        if self.index.is_empty() {
            self.end = header.base_offset;
            self.active = Segment::empty(self.end, 0);
        }
        if self.active.is_full(self.index.position_end(), header, &self.config().topic) {
            self.seal();
        }
        let mut meta = BatchMeta::new(header, batch, self.index.position_end());
        meta.size = u32::try_from(size).expect("at most the size in the header");
        self.active.add(&meta);
        self.index.push(meta);
        self.end = meta.last.next();
    }

    /// Validates the first batch in `bytes`. `next` is the following chunk.
    fn scan_batch(&self, bytes: &[u8], next: &[u8]) -> Result<BatchHeader, BatchError> {
        // As in Kafka's `analyzeAndValidateRecords`, the log ends before the first invalid batch.
        // The defect ignores this.
        let header = if self.config().defects.has(Defect::TornTailNoCrc) {
            BatchHeader::parse_torn(bytes)?
        } else {
            let size = BatchHeader::parse(bytes)?.size();
            verify(&bytes[..size])?
        };
        // Allow gaps, because the topic may have been compacted at some time. The CRC does not
        // cover the base offset, so a batch that overlaps the next one has a corrupt base offset.
        let meets = self.end == header.base_offset || {
            let behind = bytes.get(header.size()..).filter(|behind| !behind.is_empty());
            let after = BatchHeader::parse(behind.unwrap_or(next)).ok();
            after.is_none_or(|after| after.base_offset > header.last_offset())
        };
        let follows = self.index.is_empty() || header.base_offset >= self.end;
        if follows && meets && header.leader_epoch.0 >= 0 {
            Ok(header)
        } else {
            Err(BatchError::OutOfOrder)
        }
    }

    /// Returns the header of a batch that was corrupted after a clean shutdown. It stays in the
    /// log.
    fn corrupt_header(&self, bytes: &[u8], clean_end: Offset) -> Option<BatchHeader> {
        let header = BatchHeader::parse_corrupt(bytes)?;
        let follows = self.index.is_empty() || header.base_offset >= self.end;
        (follows && header.base_offset < clean_end).then_some(header)
    }

    /// Rebuilds the leader epochs from the batches, and adds the checkpoint entries that are
    /// consistent with them.
    fn restore_epochs(&mut self, files: &Survived) {
        let file = files.file(FileKey::LeaderEpochs(self.id));
        let saved = file.and_then(|file| Epochs::decode(file));
        // KAFKA-16541: the checkpoint may be lost, or older than the log. The defect ignores this.
        if self.config().defects.has(Defect::CheckpointNotFsynced) {
            let epochs = &mut Arc::make_mut(&mut self.history).epochs;
            *epochs = saved.unwrap_or_default();
            epochs.truncate(self.end);
            return;
        }
        let mut starts: BTreeMap<LeaderEpoch, Offset> = BTreeMap::new();
        let mut last = LeaderEpoch::NONE;
        let mut epoch_drop = None;
        for batch in self.index.iter() {
            // A log keeps its last batch when all records are deleted. After an unclean election,
            // the following batches may have a lower epoch.
            if batch.epoch < last {
                starts.clear();
                epoch_drop = Some((batch.epoch, batch.base));
            }
            if batch.epoch != last {
                starts.entry(batch.epoch).or_insert(batch.base);
                last = batch.epoch;
            }
        }
        for entry in saved.iter().flat_map(Epochs::entries) {
            // An old checkpoint may still have the epoch of that deleted batch.
            let is_gone = epoch_drop.is_some_and(|(to, at)| entry.epoch > to && entry.offset <= at);
            if !is_gone && self.agrees(entry.epoch, entry.offset) {
                let start = starts.entry(entry.epoch).or_insert(entry.offset);
                *start = (*start).min(entry.offset);
            }
        }
        let epochs = &mut Arc::make_mut(&mut self.history).epochs;
        for (epoch, start) in starts {
            epochs.assign(epoch, start);
        }
        epochs.truncate(self.end);
        epochs.trim(self.start);
    }

    /// Returns whether the batches are consistent with `epoch` starting at `start`.
    fn agrees(&self, epoch: LeaderEpoch, start: Offset) -> bool {
        let number = self.index.partition_point(|batch| batch.base < start);
        // A power loss may restore a truncated batch that spans the start of a later epoch.
        let before = number > self.index.first() && {
            let batch = self.index.get(number - 1);
            batch.epoch >= epoch || batch.last >= start
        };
        let after = number < self.index.end() && self.index.get(number).epoch < epoch;
        !before && !after
    }

    /// Returns whether the log has batches from before its last reset, given the position of its
    /// producer snapshot. A snapshot without an epoch was saved by an empty log. A crash may keep
    /// the files written by a reset but undo its truncation, and the restored batches may diverge
    /// from the leader's.
    fn predates_reset(&self, snapshot: LogPoint) -> bool {
        snapshot == LogPoint { epoch: LeaderEpoch::NONE, offset: self.start }
            && self.index.iter().next().is_some_and(|first| first.last < self.start)
    }

    /// Rebuilds the producer state by replaying the batches from the log start on top of
    /// `producers`.
    fn replay_from_start(&mut self, producers: Producers) {
        self.history_mut().snapshots = Arc::new(alloc::vec![(self.start, producers.clone())]);
        self.producers = producers;
        self.replay(self.index.batch_at(self.start));
    }

    /// Rebuilds the producer state from the batches. The snapshot adds producers whose batches were
    /// removed.
    fn restore_producers(&mut self, snapshot: Option<(LogPoint, Producers)>) {
        // KAFKA-9892: the snapshot may be lost, or older than the log. The defect ignores this.
        if self.config().defects.has(Defect::CheckpointNotFsynced) {
            self.producers = snapshot.map(|(_, saved)| saved).unwrap_or_default();
            return;
        }
        let first = self.index.iter().next().map_or(self.end, |batch| batch.base);
        if let Some((at, saved)) = &snapshot {
            self.producers = saved.below(first, at.offset);
            self.history_mut().snapshots = Arc::new(alloc::vec![(first, self.producers.clone())]);
        }
        // KAFKA-5249: recovery must restore the producers of all batches. The defect ignores this.
        if self.config().defects.has(Defect::ProducerStateNotReplicated) {
            return;
        }
        self.replay(self.index.first());
        if let Some((at, mut saved)) = snapshot.filter(|(at, _)| self.holds(*at)) {
            // The snapshot also records which producers were fenced by removed batches.
            let first = self.index.partition_point(|batch| batch.base < at.offset);
            for batch in self.index.iter_from(first) {
                saved.observe(batch, self.config().sequencing());
            }
            self.producers.adopt(saved);
        }
    }

    /// Returns whether `at` is a position in this log's history.
    fn holds(&self, at: LogPoint) -> bool {
        let number = self.index.partition_point(|batch| batch.base < at.offset);
        if number == self.index.first() {
            return at.offset == self.start;
        }
        let batch = self.index.get(number - 1);
        at.offset <= self.end && batch.last < at.offset && batch.epoch == at.epoch
    }
}
