//! Appends to the log, as a leader and as a follower.

use alloc::sync::Arc;

use bytes::Bytes;

use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use crate::log::Log;
use crate::log::index::BatchMeta;
use crate::log::producer::{Numbered, SentBatch};
use crate::log::segment::Segment;
use crate::machine::{Effect, Effects};
use crate::message::transaction::TransactionVersion;
use crate::record::{self, BatchError, BatchHeader, stamp, verify};
use crate::time::{Now, Timestamp};

/// The offsets of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    pub base: Offset,
    /// The offset of the last record.
    pub last: Offset,
    /// The batch is a duplicate (KIP-98): nothing was appended.
    pub duplicate: bool,
    /// The largest record timestamp, as stored.
    pub timestamp: Timestamp,
}

/// A marker that ends a transaction in this partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub coordinator_epoch: i32,
    pub commit: bool,
    /// How strictly producer epochs are compared (KIP-1228).
    pub version: TransactionVersion,
}

/// Where a batch comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Leader,
    /// Replicated from the leader, or recovered from disk.
    Copy,
}

impl Log {
    /// Appends a client's batch as the leader of `epoch`. Validates the batch and sets its offsets
    /// and other broker-assigned fields. A duplicate returns its original offsets.
    ///
    /// # Errors
    /// The error code for the producer. Nothing is appended.
    pub fn append_as_leader(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        batch: &Bytes,
        out: &mut Effects,
    ) -> Result<Appended, ErrorCode> {
        if self.lost {
            return Err(ErrorCode::KafkaStorageError);
        }
        let (header, stamped) = self.validate(now, epoch, batch)?;
        if header.has_producer()
            && let Numbered::Duplicate(sent) =
                self.producers.decide(&header, self.config().sequencing())?
        {
            let base = sent.base;
            let last = sent.last;
            let timestamp = sent.timestamp;
            return Ok(Appended { base, last, duplicate: true, timestamp });
        }
        Ok(self.append(&header, stamped, Origin::Leader, out))
    }

    /// Appends a batch that this broker built, without validation.
    ///
    /// # Errors
    /// `KAFKA_STORAGE_ERROR` if the disk failed.
    ///
    /// # Panics
    /// If the batch header is invalid.
    pub fn append_own(
        &mut self,
        epoch: LeaderEpoch,
        batch: &Bytes,
        out: &mut Effects,
    ) -> Result<Appended, ErrorCode> {
        if self.lost {
            return Err(ErrorCode::KafkaStorageError);
        }
        let stamped = stamp(batch, self.end, epoch);
        let header = BatchHeader::parse(&stamped).expect("a locally built batch is valid");
        Ok(self.append(&header, stamped, Origin::Leader, out))
    }

    /// Appends the marker that ends a producer's transaction here, as the leader of `epoch`.
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH`, `TRANSACTION_COORDINATOR_FENCED` or `KAFKA_STORAGE_ERROR`.
    pub fn append_control(
        &mut self,
        now: Now,
        epoch: LeaderEpoch,
        marker: Marker,
        out: &mut Effects,
    ) -> Result<(Appended, Bytes), ErrorCode> {
        let written = self.check_marker(marker)?;
        let batch = record::marker(
            marker.producer_id,
            marker.producer_epoch,
            marker.commit,
            marker.coordinator_epoch,
            now.wall,
        );
        if written {
            let base = self.end;
            let last = self.end + -1;
            let timestamp = Timestamp::NONE;
            return Ok((Appended { base, last, duplicate: true, timestamp }, batch));
        }
        Ok((self.append_own(epoch, &batch, out)?, batch))
    }

    /// Validates a marker. Returns `true` if it is already in the log.
    fn check_marker(&self, marker: Marker) -> Result<bool, ErrorCode> {
        let Some(producer) = self.producers.get(marker.producer_id) else { return Ok(false) };
        let defects = self.config().defects;
        if marker.producer_epoch < producer.epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        // KIP-98: a coordinator that was replaced must not end transactions.
        if marker.coordinator_epoch < producer.coordinator_epoch
            && !defects.has(Defect::ZombieTcMarker)
        {
            return Err(ErrorCode::TransactionCoordinatorFenced);
        }
        // KIP-1228: in version 2, a marker has a higher epoch than its transaction's records. A
        // marker with the same epoch therefore belongs to the previous transaction.
        let strict =
            marker.version == TransactionVersion::V2 && !defects.has(Defect::Tv2MarkerSameEpochOk);
        if strict && marker.producer_epoch == producer.epoch {
            return match producer.transaction_start {
                Some(_) => Err(ErrorCode::InvalidProducerEpoch),
                None => Ok(true),
            };
        }
        Ok(false)
    }

    /// Appends fetched batches, keeping their offsets and epochs. They must continue the log. Gaps
    /// are allowed, because the leader may have compacted its log. Batches before an invalid one
    /// remain appended, so check the LEO after an error.
    ///
    /// # Errors
    /// The error of the first invalid batch, or `Storage`.
    pub fn append_as_follower(
        &mut self,
        _now: Now,
        chunks: &[Bytes],
        out: &mut Effects,
    ) -> Result<Appended, BatchError> {
        if self.lost {
            return Err(BatchError::Storage);
        }
        let mut appended = Appended {
            base: self.end,
            last: self.end + -1,
            duplicate: false,
            timestamp: Timestamp::NONE,
        };
        let mut first = true;
        for chunk in chunks {
            for split in record::batches(chunk) {
                let (_, batch) = split?;
                let header = verify(&batch)?;
                self.ensure_next(&header, out)?;
                let one = self.append(&header, batch, Origin::Copy, out);
                if first {
                    appended.base = one.base;
                    first = false;
                }
                appended.last = one.last;
                appended.timestamp = appended.timestamp.max(one.timestamp);
            }
        }
        Ok(appended)
    }

    /// Checks that a leader's batch continues this log.
    fn ensure_next(&mut self, header: &BatchHeader, out: &mut Effects) -> Result<(), BatchError> {
        if header.leader_epoch.0 < 0 {
            return Err(BatchError::Invalid);
        }
        // After DeleteRecords, the leader's log may start inside a batch. An empty follower log
        // accepts the whole batch.
        let holds_start = header.base_offset < self.end && header.last_offset() >= self.end;
        // This log's records are all deleted, but it kept its last batch. That batch is from an
        // earlier leader. The current leader could not detect the divergence, because it has
        // trimmed those epochs.
        if holds_start && self.start == self.end && !self.index.is_empty() {
            self.reset_with(self.end, self.producers_at(header.base_offset), out);
        }
        if self.index.is_empty() && holds_start {
            // A log that was reset has kept the producer state of committed records. If the leaders
            // have since lost those records, that state may refer to offsets that this batch now
            // occupies.
            let base = header.base_offset;
            let overlaps = |sent: &SentBatch| sent.last >= base;
            if self.producers.iter().any(|(_, known)| known.batches().iter().any(overlaps)) {
                self.reset_with(self.end, self.producers.below(base, base), out);
            }
            self.end = header.base_offset;
            self.rewind_flushes(self.end);
            self.flushed = self.end;
            self.flush_requested = self.end;
            self.start = self.start.max(header.base_offset);
            self.active = Segment::empty(self.end, 0);
        }
        if header.base_offset >= self.end { Ok(()) } else { Err(BatchError::OutOfOrder) }
    }

    /// Appends a batch, for both leader and follower. `header` has the final offsets.
    fn append(
        &mut self,
        header: &BatchHeader,
        batch: Bytes,
        origin: Origin,
        out: &mut Effects,
    ) -> Appended {
        self.begin_epoch(header.leader_epoch, header.base_offset, out);
        if self.active.is_full(self.index.position_end(), header, &self.config().topic) {
            self.roll(out);
        }
        let meta = BatchMeta::new(header, &batch, self.index.position_end());
        self.index_batch(meta, origin);
        out.push(Effect::Append { log: self.id, base: meta.base, batch });
        if self.end - self.flush_requested >= self.config().topic.flush_messages {
            self.flush(out);
        }
        let base = meta.base;
        let last = meta.last;
        Appended { base, last, duplicate: false, timestamp: meta.max_timestamp }
    }

    /// Adds a batch to the index and the producer state.
    fn index_batch(&mut self, meta: BatchMeta, origin: Origin) {
        assert!(meta.base >= self.end, "a batch must be appended at the log end");
        self.active.add(&meta);
        let number = self.index.end();
        self.index.push(meta);
        self.end = meta.last.next();
        // KAFKA-5249: followers must also track producer state, because they may become leader. The
        // defect ignores this.
        if self.config().defects.has(Defect::ProducerStateNotReplicated) && origin == Origin::Copy {
            return;
        }
        self.observe(number, &meta);
    }

    /// Seals the active segment and begins a new one at the LEO.
    pub(super) fn roll(&mut self, out: &mut Effects) {
        self.flush(out);
        self.save_producers(out);
        self.seal();
        out.push(Effect::Roll { log: self.id });
        // With the defect, the epoch checkpoint is written late, for example here.
        if self.config().defects.has(Defect::CheckpointNotFsynced) {
            self.save_epochs(out);
        }
    }

    pub(super) fn seal(&mut self) {
        Arc::make_mut(&mut self.history).sealed.push(self.active);
        self.active = Segment::empty(self.end, self.index.position_end());
    }
}
