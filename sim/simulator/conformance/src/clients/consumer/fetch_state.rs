//! A consumer's position in one partition, and the records that it has fetched but not returned.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use seedlog::config::{ConsumerConfig, IsolationLevel, OffsetReset};
use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, LeaderEpoch, NodeId, Offset, TopicId};
use seedlog::message::fetch::FetchedPartition;
use seedlog::message::offsets::OffsetSpec;
use seedlog::op::SeekTo;
use seedlog::record::{self, BatchError, BatchHeader, Compression, Control, Record};
use seedlog::time::{Instant, Timestamp};
use seedlog_invariants::codecs::CODECS;

use super::view::View;
use crate::clients::context::{ClientContext, Retry, is_outdated, is_transient};

#[derive(Clone)]
pub struct FetchState {
    pub position: FetchPosition,
    pub is_paused: bool,
    pub in_flight: Option<InFlightRequest>,
    pub retry: Retry,
    pub fetched: VecDeque<Buffered>,
    /// After a seek to a timestamp, records are skipped until one is at least this recent.
    pub since: Option<Timestamp>,
    /// The preferred read replica (KIP-392), the leader epoch that named it, and its expiry.
    pub read_replica: Option<(NodeId, LeaderEpoch, Instant)>,
}

/// The in-flight request for a partition. Responses to other requests are ignored.
#[derive(Clone, Copy)]
pub struct InFlightRequest {
    pub correlation: CorrelationId,
    /// The index of the partition in the request and in the response.
    pub index: usize,
    /// The leader epoch in the request.
    pub epoch: LeaderEpoch,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FetchPosition {
    /// The consumer must fetch the committed offset.
    Committed,
    Reset(OffsetSpec),
    At(At),
    /// Only a seek clears the error.
    Failed(ErrorCode),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct At {
    /// The offset after the last record returned to the application.
    pub offset: Offset,
    /// The leader epoch of the previous record.
    pub epoch: LeaderEpoch,
    /// Whether `epoch` comes from a fetched record, and not from a lookup.
    pub has_read: bool,
    /// The leader epoch against which the position was validated (KIP-320).
    pub checked: LeaderEpoch,
    /// The divergence offset that this leader reported, and the epoch before it. It is not applied
    /// until the high watermark passes it, which proves that the leader is current.
    pub fork: Option<(Offset, LeaderEpoch)>,
    pub topic: TopicId,
}

#[derive(Clone)]
pub enum Buffered {
    /// A record or the end of a batch, with the offset after it and the batch's epoch.
    Open(Option<Record>, Offset, LeaderEpoch),
    /// A batch whose records cannot be decoded. The error appears only when a poll reaches it.
    Sealed(ErrorCode),
    Damaged(ErrorCode),
}

impl FetchPosition {
    pub fn at(offset: Offset, epoch: LeaderEpoch, checked: LeaderEpoch) -> Self {
        FetchPosition::At(At {
            offset,
            epoch,
            has_read: false,
            checked,
            fork: None,
            topic: TopicId::ZERO,
        })
    }

    pub fn reset(config: &ConsumerConfig) -> Self {
        match config.auto_offset_reset {
            OffsetReset::Earliest => FetchPosition::Reset(OffsetSpec::Earliest),
            OffsetReset::Latest => FetchPosition::Reset(OffsetSpec::Latest),
            OffsetReset::None => FetchPosition::Failed(ErrorCode::OffsetOutOfRange),
        }
    }
}

impl FetchState {
    pub fn new(position: FetchPosition) -> Self {
        FetchState {
            position,
            is_paused: false,
            in_flight: None,
            retry: Retry::default(),
            fetched: VecDeque::new(),
            since: None,
            read_replica: None,
        }
    }

    pub fn at(&self) -> Option<At> {
        if let FetchPosition::At(at) = self.position { Some(at) } else { None }
    }

    /// Returns whether the consumer may send a request for this partition to its leader.
    pub fn is_idle(&self) -> bool {
        self.in_flight.is_none() && !self.is_paused && self.fetched.is_empty()
    }

    pub fn moves(&mut self, position: FetchPosition) {
        *self = FetchState { is_paused: self.is_paused, ..FetchState::new(position) };
    }

    pub fn seeks(&mut self, to: SeekTo) -> Result<(), ErrorCode> {
        self.moves(match to {
            SeekTo::Earliest => FetchPosition::Reset(OffsetSpec::Earliest),
            SeekTo::Latest => FetchPosition::Reset(OffsetSpec::Latest),
            SeekTo::Time(time) => FetchPosition::Reset(OffsetSpec::At(time)),
            SeekTo::Offset(offset) if offset.0 < 0 => return Err(ErrorCode::OffsetOutOfRange),
            SeekTo::Offset(offset) => {
                FetchPosition::at(offset, LeaderEpoch::NONE, LeaderEpoch::NONE)
            }
        });
        Ok(())
    }

    pub fn is_refused(&mut self, error: ErrorCode, view: &mut View, ctx: &ClientContext<'_, '_>) {
        view.is_fresh &= !is_outdated(error);
        self.read_replica = None;
        if is_transient(error) {
            self.retry.failed(ctx)
        } else {
            self.position = FetchPosition::Failed(error)
        }
    }

    /// Returns the error that every poll must report, if any.
    pub fn failure(&self) -> Option<ErrorCode> {
        match (self.position, self.fetched.front()) {
            (FetchPosition::Failed(error), _) => Some(error),
            (_, Some(Buffered::Damaged(error))) if !self.is_paused => Some(*error),
            (_other, _) => None,
        }
    }

    /// Buffers the batches from `next` on, up to the first corrupt one. The last batch may be
    /// truncated.
    pub fn fills(&mut self, mut next: Offset, fetched: &FetchedPartition, config: &ConsumerConfig) {
        let hides_aborted = config.isolation_level == IsolationLevel::ReadCommitted;
        let mut upcoming: Vec<_> = fetched.aborted.iter().filter(|_| hides_aborted).collect();
        let mut aborting = BTreeSet::new();
        let mut has_batches = false;
        let before = self.position;
        for batch in fetched.records.chunks().iter().flat_map(record::batches) {
            let checked = batch.and_then(|(header, bytes)| {
                let is_checked = config.check_crcs && header.last_offset() >= next;
                Ok((if is_checked { record::verify(&bytes)? } else { header }, bytes))
            });
            let (header, bytes) = match checked {
                Ok((header, _)) if header.last_offset() < next => continue,
                Ok(batch) => batch,
                Err(BatchError::Truncated) if has_batches => return,
                Err(error) => return self.fetched.push_back(Buffered::Damaged(error.code())),
            };
            // KIP-98: an aborted transaction extends from its first offset to its marker.
            let begun = upcoming.extract_if(.., |it| it.first_offset <= header.last_offset());
            aborting.extend(begun.map(|it| it.producer_id));
            if let Some(Control::Abort { .. }) = Control::read(&bytes) {
                aborting.remove(&header.producer_id);
            }
            let is_aborted = header.is_transactional() && aborting.contains(&header.producer_id);
            let end = header.last_offset().next();
            let epoch = header.leader_epoch;
            if !header.is_control() && !is_aborted {
                self.opens(next, &header, &bytes);
            } else if self.fetched.is_empty() {
                // The consumer skips all leading control and aborted batches in one move.
                self.position = before;
                self.reaches(end, epoch);
            } else {
                self.fetched.push_back(Buffered::Open(None, end, epoch));
            }
            next = end;
            has_batches = true;
        }
    }

    fn opens(&mut self, next: Offset, header: &BatchHeader, bytes: &Bytes) {
        let is_compressed =
            header.compression() != Compression::None && record::verify(bytes).is_ok();
        let unpacked =
            is_compressed.then(|| record::open_batch(bytes, Some(CODECS)).ok()).flatten();
        let mut records = match record::records(unpacked.as_ref().unwrap_or(bytes)) {
            Ok(records) => records,
            Err(error) => return self.fetched.push_back(Buffered::Sealed(error.code())),
        };
        records.retain(|it| it.offset >= next);
        let last = records.pop();
        let epoch = header.leader_epoch;
        for record in records {
            let after = record.offset.next();
            self.fetched.push_back(Buffered::Open(Some(record), after, epoch));
        }
        // Compaction may have removed the records at the end of the batch.
        self.fetched.push_back(Buffered::Open(last, header.last_offset().next(), epoch));
    }

    fn reaches(&mut self, offset: Offset, epoch: LeaderEpoch) {
        if let FetchPosition::At(at) = &mut self.position {
            at.offset = offset;
            at.has_read |= epoch != LeaderEpoch::NONE;
            at.epoch = if epoch == LeaderEpoch::NONE { at.epoch } else { epoch };
        }
    }

    /// Returns the next record for the application.
    pub fn next_record(&mut self) -> Option<Record> {
        loop {
            match self.fetched.pop_front()? {
                Buffered::Open(record, after, epoch) => {
                    self.reaches(after, epoch);
                    if let Some(record) = record.filter(|it| Some(it.timestamp) >= self.since) {
                        self.since = None;
                        return Some(record);
                    }
                }
                Buffered::Sealed(error) | Buffered::Damaged(error) => {
                    self.fetched = [Buffered::Damaged(error)].into();
                    return None;
                }
            }
        }
    }
}
