//! Appends batches from a few producers, as a leader or as a follower.

use bytes::Bytes;
use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use seedlog::log::{Appended, Log, Producers};
use seedlog::machine::{Effect, Effects};
use seedlog::record::{self, BatchHeader, Builder, Compression, HEADER_BYTES, repack, stamp};
use seedlog::time::Timestamp;
use seedlog_invariants::codecs::CODECS;

use super::{CheckResult, ModelTest, expect};
use crate::logs::{Stored, sequence_after};

impl ModelTest {
    pub(super) fn append(&mut self) -> CheckResult {
        for _ in 0..=self.rng.index(self.burst) {
            self.now.wall.0 += self.rng.pick(&[0, 1, 2, 3]);
            let batch = self.draw_batch();
            self.append_one(&batch)?;
        }
        Ok(())
    }

    fn append_one(&mut self, batch: &Bytes) -> CheckResult {
        // Simulate a gap from the leader's compaction. Compaction keeps the first batch of each
        // epoch.
        let is_first = self.model.epochs.last().is_some_and(|it| it.epoch == self.epoch)
            && self.model.last().is_some_and(|last| last.leader_epoch != self.epoch);
        let gap = if !is_first && self.rng.chance(1, 12) { 2 } else { 0 };
        let stored = Stored::of(&stamp(batch, self.model.end + gap, self.epoch));
        let stored = stored.expect("the batch is valid");
        let before = self.log.producers().clone();
        let header = stored.header;
        let chunks = std::slice::from_ref(&stored.bytes);
        // An expired producer has started again, and a replay contains both of its sessions.
        let sent = before.get(header.producer_id).map_or(&[][..], |it| it.batches());
        let may_repeat = sent.iter().any(|it| it.first_sequence == header.base_sequence);
        let log = &mut self.log;
        let out = &mut self.out;
        let appended = match self.rng.below(3) {
            0 if gap == 0 => log.append_own(self.epoch, batch, out).ok(),
            1 if gap == 0 && !header.is_control() && !may_repeat => {
                log.append_as_leader(self.now, self.epoch, batch, out).ok()
            }
            _ => log.append_as_follower(self.now, chunks, out).ok(),
        };
        let base = header.base_offset;
        let last = header.last_offset();
        let expected = Appended { base, last, duplicate: false, timestamp: header.max_timestamp };
        expect(appended == Some(expected), "the offsets of an append")?;
        self.took(stored, before);
        self.write()
    }

    /// Applies an appended batch to the model. `before` is the producer state before that batch.
    fn took(&mut self, batch: Stored, before: Producers) {
        let topic = self.topic();
        let header = batch.header;
        self.model.begin_epoch(header.leader_epoch, header.base_offset);
        let rolls = match self.model.is_active_trimmed() {
            true => self.out.as_slice().iter().any(|it| matches!(it, Effect::Roll { .. })),
            false => self.model.is_full(&header, &topic),
        };
        if rolls {
            self.model.roll(!before.is_empty());
        }
        self.model.append(batch, &topic);
        self.memory.before.push((header.last_offset(), before));
    }

    /// Builds a producer's next batch or marker, or a batch without a producer.
    fn draw_batch(&mut self) -> Bytes {
        if self.rng.chance(if self.is_anonymous { 7 } else { 1 }, 8) {
            let timestamp = if self.rng.chance(1, 8) { Timestamp::NONE } else { self.now.wall };
            return self.fill(Builder::new(), timestamp);
        }
        let id = ProducerId(self.rng.pick(&[0, 1, 1, 1, 1, 2, 2]));
        let known = self.log.producers().get(id).cloned();
        let is_open = known.as_ref().is_some_and(|it| it.transaction_start.is_some());
        let is_marker = self.rng.chance(1, if is_open { 3 } else { 12 });
        let bumps = (is_marker || !is_open) && self.rng.chance(1, 8);
        let epoch = ProducerEpoch(known.as_ref().map_or(0, |it| it.epoch.0) + i16::from(bumps));
        if is_marker {
            return record::marker(id, epoch, self.rng.chance(1, 2), self.epoch.0, self.now.wall);
        }
        let last = known.as_ref().and_then(|it| it.batches().last()).filter(|_| !bumps);
        let max = self.log.config().sequence_max;
        let sequence = last.map_or(0, |last| sequence_after(last.last_sequence, 1, max));
        let mut builder = Builder::new().producer(id, epoch, sequence);
        if is_open || self.rng.chance(self.transactions, 4) {
            builder = builder.transactional();
        }
        let timestamp = Timestamp(self.now.wall.0 - self.rng.pick(&[0, 0, 5]));
        self.fill(builder, timestamp)
    }

    fn fill(&mut self, mut builder: Builder, timestamp: Timestamp) -> Bytes {
        for _ in 0..self.rng.pick(&[1, 1, 2, 3]) {
            let key = self.rng.pick(&[b"a", b"b", b"c", b"d"]);
            let value = self.rng.pick(&[None, Some(&b"v"[..]), Some(b"vw"), Some(b"vvvvv")]);
            builder.append(timestamp, Some(key), value);
        }
        let batch = builder.build();
        if self.rng.chance(3, 4) {
            return batch;
        }
        let records = (CODECS.compress)(Compression::Lz4, None, &batch[HEADER_BYTES..]);
        repack(&BatchHeader::parse(&batch).expect("the batch is valid"), Compression::Lz4, &records)
    }

    pub(super) fn begin_epoch(&mut self) -> CheckResult {
        self.elect();
        if self.rng.chance(1, 2) {
            self.log.assign_epoch(self.epoch, &mut self.out);
            self.model.begin_epoch(self.epoch, self.model.end);
        }
        Ok(())
    }

    /// Checks that a follower accepts a batch that starts before its log end only if it has no
    /// records and the leader's log starts within that batch.
    pub(super) fn append_overlapping(&mut self) -> CheckResult {
        self.rejects_corruption()?;
        let start = self.model.start;
        let end = self.model.end;
        if end == Offset::ZERO {
            return Ok(());
        }
        self.elect();
        let batch = stamp(&self.fill(Builder::new(), self.now.wall), end + -1, self.epoch);
        let stored = Stored::of(&batch).expect("the batch is valid");
        let prev = self.producers_at(end + -1);
        let is_exact = self.is_exact(end + -1);
        let mut sent = self.log.producers().iter().flat_map(|(_, known)| known.batches());
        let is_replaced = sent.any(|it| it.last >= end + -1);
        drop(sent);
        let is_accepted = self.log.append_as_follower(self.now, &[batch], &mut self.out).is_ok();
        let is_empty = start == end || self.model.batches.is_empty();
        expect(
            is_accepted == (is_empty && stored.header.last_offset() >= end),
            "its handling of an overlapping batch",
        )?;
        if is_accepted {
            if !self.model.batches.is_empty() {
                self.check_producers(&prev, is_exact)?;
                self.model.reset(end, self.has_producers());
                self.compacted = Offset::ZERO;
            } else if is_replaced {
                // The log had been reset with a producer whose batch was at that offset.
                let mut sent = self.log.producers().iter().flat_map(|(_, known)| known.batches());
                expect(
                    sent.all(|it| it.last < end + -1),
                    "the producer state of replaced batches",
                )?;
                self.model.reset(end, self.has_producers());
                self.compacted = Offset::ZERO;
            }
            self.model.rewind(end + -1);
            self.model.start = self.model.start.max(end + -1);
            self.memory.forget();
            self.memory.before.clear();
            self.took(stored, self.log.producers().clone());
        }
        Ok(())
    }

    /// Checks that the log rejects corrupt batches, and any append after a failed write
    /// (KAFKA-10778).
    fn rejects_corruption(&mut self) -> CheckResult {
        let now = self.now;
        let epoch = self.epoch;
        let out = &mut Effects::new();
        let batch = self.fill(Builder::new(), now.wall);
        let next = stamp(&batch, self.model.end, epoch);
        let mut corrupt = next.to_vec();
        corrupt[HEADER_BYTES] ^= 1;
        let no_epoch = stamp(&batch, self.model.end, LeaderEpoch::NONE);
        let accepts = |log: &mut Log, batch: Bytes, out: &mut Effects| {
            log.append_as_follower(now, &[batch], out).is_ok()
        };
        let mut log = self.log.clone();
        let damaged = [corrupt.into(), next.slice(..next.len() - 1), no_epoch];
        let is_accepted = damaged.into_iter().any(|batch| accepts(&mut log, batch, out));
        expect(!is_accepted && out.is_empty(), "its handling of a corrupt batch")?;
        log.lost();
        if self.rng.chance(1, 2) {
            log.reset(self.model.end, &mut Effects::new());
        }
        let is_accepted = accepts(&mut log, next, out)
            || log.append_own(epoch, &batch, out).is_ok()
            || log.append_as_leader(now, epoch, &batch, out).is_ok();
        expect(!is_accepted && out.is_empty(), "its handling of a disk failure")
    }

    pub(super) fn complete_flush(&mut self) -> CheckResult {
        if self.rng.chance(1, 2) {
            self.log.flush(&mut self.out);
            self.model.flush();
            self.write()?;
        }
        for _ in 0..self.flushes.in_progress().len().min(3) {
            let end = self.rng.pick(&self.flushes.in_progress());
            self.log.flushed(end);
            self.model.flushed = self.model.flushed.max(self.flushes.done(end));
        }
        Ok(())
    }
}
