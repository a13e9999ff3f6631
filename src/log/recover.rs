//! Recovery: restores a log from the bytes that a crash has left.
//!
//! The index, the leader epochs and the producer state are made from the batches, up to the first
//! one that is cut, damaged or out of order. Checkpoint files only add what the batches no longer
//! show. Each of them may be missing, old or damaged.
//!
//! After a clean shutdown nothing is truncated, since the whole log was durable, and the broker
//! still counts as having all its records. A batch that was damaged on the disk since then keeps
//! its place, and cannot be read.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use crate::defect::Defect;
use crate::event::{Event, Mark};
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

/// Where a partition's log ended when its broker was last shut down, if that was clean.
fn clean_end(survived: &SurvivedLog, files: &Survived) -> Offset {
    let marked = match *survived.name {
        LogName::Partition { .. } => files.file(FileKey::CleanShutdown).is_some(),
        LogName::Metadata => false,
    };
    let snapshot = files.file(FileKey::Producers(survived.log)).filter(|_| marked);
    let snapshot = snapshot.and_then(|file| Producers::decode(file));
    snapshot.map_or(Offset::ZERO, |(at, _)| at.offset)
}

/// What a snapshot knows of the producers at `start`.
fn inherited(snapshot: Option<(LogPoint, Producers)>, start: Offset) -> Producers {
    match snapshot {
        Some((at, saved)) if at.offset == start => saved,
        Some((at, saved)) if at.offset > start => saved.below(start, at.offset),
        // An older one lacks batches, and would have their producers' next ones refused.
        Some(_) | None => Producers::default(),
    }
}

/// What a log needs of a stored batch to know it again: the header, and of a control batch
/// everything. None if the bytes begin with no whole batch.
#[must_use]
pub fn essence(batch: &[u8]) -> Option<&[u8]> {
    let header = BatchHeader::parse(batch).ok()?;
    batch.get(..essence_length(&header))
}

/// How many bytes the [`essence`] of a batch has.
#[must_use]
pub fn essence_length(header: &BatchHeader) -> usize {
    if header.is_control() { header.size() } else { HEADER_BYTES }
}

/// The batches whose [`essence`] follows in these bytes.
fn known(mut headers: &[u8]) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    core::iter::from_fn(move || {
        if headers.is_empty() {
            return None;
        }
        let header = BatchHeader::parse_torn(headers).expect("a driver hands on good headers");
        let (batch, behind) = headers.split_at(essence_length(&header));
        headers = behind;
        Some((header, batch))
    })
}

impl Log {
    /// Restores a log, and truncates what is damaged.
    pub fn recover(
        id: LogId,
        survived: &SurvivedLog,
        files: &Survived,
        config: LogConfig,
        now: Now,
        out: &mut Effects,
    ) -> Log {
        let mut log = Log::empty(id, Arc::clone(&survived.name), config);
        let start = files.file(FileKey::LogStart(id)).and_then(|file| file::decode_offset(file));
        let start = start.unwrap_or_default();
        let clean_end = clean_end(survived, files);
        let is_whole = log.scan(survived, clean_end);
        let has_fallen = log.cut_before_fall(start, clean_end);
        if !is_whole || has_fallen {
            out.push(Effect::Truncate { log: id, to: log.end });
            out.note(Event::Sometimes(Mark::TornTailCut));
        }
        let first = log.index.iter().next().map(|batch| batch.base);
        let start = start.max(first.unwrap_or_default());
        if log.index.is_empty() {
            (log.end, log.active) = (start, Segment::empty(start, 0));
        }
        log.start = start;
        let snapshot = files.file(FileKey::Producers(id)).and_then(|file| Producers::decode(file));
        let is_undone = snapshot.as_ref().is_some_and(|(at, _)| log.has_outlived_reset(*at));
        let held = log.index.iter_from(log.index.holding(start)).next();
        if start > log.end || (is_undone && held.is_none_or(|batch| batch.base < start)) {
            // No batch after the log start is left, and those before it are of no use. Nor is an
            // old one that reaches over the start: the producers there are those of other batches.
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
        // Such a snapshot would count again once the log has grown to it. But a leader may have
        // batches that compaction had removed here, and the snapshot need not know of those.
        if is_ahead {
            log.save_snapshot(out);
        }
        log.remove_deleted(out);
        log.flush(out);
        log.check();
        log
    }

    /// Whether the log still reaches its end at the clean shutdown. Damaged batches count, as long
    /// as the next one can be found.
    #[must_use]
    pub fn keeps_clean_end(survived: &SurvivedLog, files: &Survived) -> bool {
        let clean_end = clean_end(survived, files);
        let mut next = Offset::ZERO;
        for (header, _) in known(&survived.headers) {
            next = header.last_offset().next();
        }
        for chunk in &survived.chunks {
            let mut rest = &chunk[..];
            while next < clean_end && !rest.is_empty() {
                match BatchHeader::parse_rotten(rest) {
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

    /// Where the batches begin that a power loss has brought back after others had taken their
    /// place. The saved leader epochs are still those of the others.
    pub(crate) fn first_revived(&self, files: &Survived) -> Option<Offset> {
        // With the defect the checkpoint may be older than the high watermark, and shows nothing.
        let is_current = !self.config().defects.has(Defect::CheckpointNotFsynced);
        let saved = files.file(FileKey::LeaderEpochs(self.id)).filter(|_| is_current);
        let saved = saved.and_then(|file| Epochs::decode(file)).unwrap_or_default();
        let mut batches = self.index.iter_from(self.index.holding(self.start));
        let first = batches.find(|batch| saved.at(batch.last).is_some_and(|it| it != batch.epoch));
        first.map(|batch| batch.base)
    }

    /// Indexes the batches up to the first bad one at or after `clean_end`. True if there was none.
    fn scan(&mut self, survived: &SurvivedLog, clean_end: Offset) -> bool {
        for (header, batch) in known(&survived.headers) {
            self.found(&header, batch, header.size());
        }
        let next = survived.chunks.iter().skip(1).map(|chunk| &chunk[..]).chain([&[][..]]);
        for (chunk, next) in survived.chunks.iter().zip(next) {
            let mut rest = &chunk[..];
            while !rest.is_empty() {
                let header = self.scan_batch(rest, next).ok();
                let Some(header) = header.or_else(|| self.rotten(rest, clean_end)) else {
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

    /// Ends the index before two batches of which the second has the earlier epoch, unless the
    /// first is deleted: no follower would copy them. True if there were such.
    ///
    /// A crash has undone the deletion of the first, or one of the epochs is damaged, which no CRC
    /// covers. The batches do not show which, so neither stays, and no record before them goes.
    fn cut_before_fall(&mut self, start: Offset, clean_end: Offset) -> bool {
        let first = self.index.holding(start.max(clean_end));
        let falls = |next: &usize| self.index.get(next - 1).epoch > self.index.get(*next).epoch;
        let Some(next) = (first + 1..self.index.end()).find(falls) else { return false };
        let number = next - 1;
        let before = (number > self.index.first()).then(|| self.index.get(number - 1));
        self.cut_index(number, before.map_or(Offset::ZERO, |batch| batch.last.next()));
        true
    }

    /// Indexes a batch that takes so many bytes on the disk.
    fn found(&mut self, header: &BatchHeader, batch: &[u8], size: usize) {
        if self.index.is_empty() {
            self.end = header.base_offset;
            self.active = Segment::empty(self.end, 0);
        }
        if self.active.is_full(self.index.position_end(), header, &self.config().topic) {
            self.seal();
        }
        let mut meta = BatchMeta::new(header, batch, self.index.position_end());
        meta.size = u32::try_from(size).expect("at most the header's size");
        self.active.add(&meta);
        self.index.push(meta);
        self.end = meta.last.next();
    }

    /// Checks the batch that `bytes` begin with; what follows these is in `next`.
    fn scan_batch(&self, bytes: &[u8], next: &[u8]) -> Result<BatchHeader, BatchError> {
        // Kafka's `analyzeAndValidateRecords`: the log ends before the first batch that is not
        // whole.
        let header = if self.config().defects.has(Defect::TornTailNoCrc) {
            BatchHeader::parse_torn(bytes)?
        } else {
            let size = BatchHeader::parse(bytes)?.size();
            verify(&bytes[..size])?
        };
        // Compaction leaves gaps, and the topic may have been compacted once. But the CRC does not
        // cover the base offset, so a batch that overlaps the next one has a wrong one.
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

    /// A batch that was damaged since a clean shutdown. It keeps its place.
    fn rotten(&self, bytes: &[u8], clean_end: Offset) -> Option<BatchHeader> {
        let header = BatchHeader::parse_rotten(bytes)?;
        let follows = self.index.is_empty() || header.base_offset >= self.end;
        (follows && header.base_offset < clean_end).then_some(header)
    }

    /// The leader epochs of the batches, and those of the checkpoint that agree with them.
    fn restore_epochs(&mut self, files: &Survived) {
        let file = files.file(FileKey::LeaderEpochs(self.id));
        let saved = file.and_then(|file| Epochs::decode(file));
        // KAFKA-16541: the checkpoint may be lost, or older than the log.
        if self.config().defects.has(Defect::CheckpointNotFsynced) {
            let epochs = &mut Arc::make_mut(&mut self.history).epochs;
            *epochs = saved.unwrap_or_default();
            epochs.truncate(self.end);
            return;
        }
        let mut starts: BTreeMap<LeaderEpoch, Offset> = BTreeMap::new();
        let (mut last, mut fall) = (LeaderEpoch::NONE, None);
        for batch in self.index.iter() {
            // A log keeps its last batch when all records are deleted. After an unclean election
            // the batches behind that one may be of an earlier epoch.
            if batch.epoch < last {
                starts.clear();
                fall = Some((batch.epoch, batch.base));
            }
            if batch.epoch != last {
                starts.entry(batch.epoch).or_insert(batch.base);
                last = batch.epoch;
            }
        }
        for entry in saved.iter().flat_map(Epochs::entries) {
            // An old checkpoint may still have the epoch of that deleted batch.
            let is_gone = fall.is_some_and(|(to, at)| entry.epoch > to && entry.offset <= at);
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

    /// Whether the batches allow that `epoch` began at `start`.
    fn agrees(&self, epoch: LeaderEpoch, start: Offset) -> bool {
        let number = self.index.partition_point(|batch| batch.base < start);
        // A power loss may bring back a truncated batch, within which a later epoch had begun.
        let before = number > self.index.first() && {
            let batch = self.index.get(number - 1);
            batch.epoch >= epoch || batch.last >= start
        };
        let after = number < self.index.end() && self.index.get(number).epoch < epoch;
        !before && !after
    }

    /// Whether the log has batches from before it began anew, given the point of its snapshot. One
    /// without an epoch was saved by an empty log. A crash may keep the files of a reset and undo
    /// its truncation, and the batches that come back may diverge from the leader's.
    fn has_outlived_reset(&self, snapshot: LogPoint) -> bool {
        snapshot == LogPoint { epoch: LeaderEpoch::NONE, offset: self.start }
            && self.index.iter().next().is_some_and(|first| first.last < self.start)
    }

    /// The producers of the batches from the log start on, on top of those that it had there.
    fn replay_from_start(&mut self, producers: Producers) {
        self.history_mut().marks = Arc::new(alloc::vec![(self.start, producers.clone())]);
        self.producers = producers;
        self.replay(self.index.holding(self.start));
    }

    /// The producers of the batches. The snapshot adds those whose batches were removed.
    fn restore_producers(&mut self, snapshot: Option<(LogPoint, Producers)>) {
        // KAFKA-9892: the snapshot may be lost, or older than the log.
        if self.config().defects.has(Defect::CheckpointNotFsynced) {
            self.producers = snapshot.map(|(_, saved)| saved).unwrap_or_default();
            return;
        }
        let first = self.index.iter().next().map_or(self.end, |batch| batch.base);
        if let Some((at, saved)) = &snapshot {
            self.producers = saved.below(first, at.offset);
            self.history_mut().marks = Arc::new(alloc::vec![(first, self.producers.clone())]);
        }
        // KAFKA-5249: recovery must restore the producers of all batches.
        if self.config().defects.has(Defect::ProducerStateNotReplicated) {
            return;
        }
        self.replay(self.index.first());
        if let Some((at, mut saved)) = snapshot.filter(|(at, _)| self.holds(*at)) {
            // The snapshot also knows which producers were fenced by batches that are gone.
            let first = self.index.partition_point(|batch| batch.base < at.offset);
            for batch in self.index.iter_from(first) {
                saved.observe(batch, self.config().sequencing());
            }
            self.producers.adopt(saved);
        }
    }

    /// Whether this log was at that point once.
    fn holds(&self, at: LogPoint) -> bool {
        let number = self.index.partition_point(|batch| batch.base < at.offset);
        if number == self.index.first() {
            return at.offset == self.start;
        }
        let batch = self.index.get(number - 1);
        at.offset <= self.end && batch.last < at.offset && batch.epoch == at.epoch
    }
}
