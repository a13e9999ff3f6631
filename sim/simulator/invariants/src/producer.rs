//! Checks producer sessions in one partition's committed log: P1, P2, P5.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use seedlog::ids::{Offset, PartitionId, ProducerEpoch, ProducerId};
use seedlog::record::BatchHeader;
use seedlog::time::Timestamp;

use super::checks::{Check, CheckResults};
use super::shadow::ShadowBatch;
use crate::subject::{Detail, detail};

/// The number of producers per partition that are remembered regardless of age.
const MAX_PRODUCERS: usize = 64;

/// The committed state of each idempotent producer in one partition.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    by_producer: BTreeMap<ProducerId, ProducerHistory>,
    /// Whether some producers were evicted, so that an unknown producer may have written here
    /// before.
    partial: bool,
}

#[derive(Clone, Copy, Debug)]
struct ProducerHistory {
    epoch: ProducerEpoch,
    /// The next expected sequence number.
    next: i32,
    last: LastBatch,
    /// The last batch with sequence numbers in this epoch.
    numbered: Option<LastBatch>,
}

/// The batch from which brokers derive a producer's state.
#[derive(Clone, Copy, Debug)]
pub struct LastBatch {
    pub offset: Offset,
    timestamp: Timestamp,
    /// Whether the batch is in an open transaction.
    is_open: bool,
}

impl LastBatch {
    fn of(batch: &ShadowBatch, header: &BatchHeader) -> Self {
        let is_open = header.is_transactional() && !header.is_control();
        LastBatch { offset: batch.last, timestamp: header.max_timestamp, is_open }
    }

    /// Returns whether a broker may have expired this state, if it expires producers that have been
    /// idle since `expired`.
    #[must_use]
    pub fn may_expire(self, expired: Timestamp) -> bool {
        !self.is_open && self.timestamp <= expired
    }
}

/// Describes a batch and its producer.
fn wrote(id: PartitionId, batch: &ShadowBatch, header: &BatchHeader) -> String {
    format!("producer id {} wrote {id} {}", header.producer_id, batch.describe())
}

/// Describes the unexpected epoch or sequence number of a batch, and the expected one.
fn out_of_sequence(
    id: PartitionId,
    batch: &ShadowBatch,
    header: &BatchHeader,
    known: Option<ProducerHistory>,
) -> Detail {
    let wrote = wrote(id, batch, header);
    let epoch = header.producer_epoch;
    let first = header.base_sequence;
    match known {
        Some(known) if epoch < known.epoch => detail!(
            [partition(id), batch(batch), offset(known.last.offset)],
            "{wrote} with producer epoch {epoch}, but already had epoch {} at offset {}",
            known.epoch,
            known.last.offset
        ),
        Some(known) if epoch == known.epoch => detail!(
            [partition(id), batch(batch), offset(known.last.offset)],
            "{wrote} with sequence number {first}, but {} was expected after offset {}",
            known.next,
            known.last.offset
        ),
        Some(_) | None => detail!(
            [partition(id), batch(batch)],
            "{wrote} with sequence number {first}, but 0 was expected for its first batch in \
             producer epoch {epoch}"
        ),
    }
}

impl Sessions {
    /// Checks a committed batch. `sequence_max` is the last sequence number before the wrap to 0.
    /// `from_start` is whether no session is older than the partition. If one is, its first
    /// sequence number may have any value, because a broker without state for a producer accepts
    /// any.
    pub fn committed(
        &mut self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        sequence_max: i32,
        from_start: bool,
        checks: &mut CheckResults,
    ) {
        if header.producer_id == ProducerId::NONE {
            return;
        }
        if header.is_control() || header.base_sequence < 0 {
            self.unnumbered(id, batch, header, checks);
            return;
        }
        let epoch = header.producer_epoch;
        let first = header.base_sequence;
        let known = self.by_producer.get(&header.producer_id).copied();
        let message = || out_of_sequence(id, batch, header, known);
        if let Some(session) = known {
            checks.expect(Check::ProducerEpochMonotone, epoch >= session.epoch, message);
        }
        // KAFKA-7692: sequence numbers wrap to 0.
        checks.expect(Check::SequenceContiguity, first <= sequence_max, || {
            detail!(
                [partition(id), batch(batch)],
                "{} with sequence number {first}, but sequence numbers wrap to 0 after \
                 {sequence_max}",
                wrote(id, batch, header)
            )
        });
        match known {
            Some(session) if session.epoch == epoch => {
                // Up to half the sequence space behind is a duplicate. Up to half ahead is a gap.
                let ring = i64::from(sequence_max) + 1;
                let ahead = (i64::from(first) - i64::from(session.next)).rem_euclid(ring);
                checks.expect(Check::NoDuplicate, ahead == 0 || ahead < ring / 2, message);
                checks.expect(Check::SequenceContiguity, ahead == 0 || ahead >= ring / 2, message);
            }
            Some(_) => checks.expect(Check::SequenceContiguity, first == 0, message),
            None => checks.expect(
                Check::SequenceContiguity,
                first == 0 || !from_start || self.partial,
                message,
            ),
        }
        let ring = i64::from(sequence_max) + 1;
        let next = (i64::from(first) + i64::from(header.record_count)).rem_euclid(ring);
        let next = i32::try_from(next).expect("the remainder is at most `sequence_max`");
        let last = LastBatch::of(batch, header);
        let session = ProducerHistory { epoch, next, last, numbered: Some(last) };
        self.by_producer.insert(header.producer_id, session);
    }

    /// Forgets a producer that has been idle since `expired`, because the leader may then accept a
    /// late marker with an older epoch.
    pub fn expire(&mut self, header: &BatchHeader, expired: Timestamp) {
        if header.is_control() && self.refuses(header).is_some_and(|it| it.may_expire(expired)) {
            self.by_producer.remove(&header.producer_id);
        }
    }

    /// Returns the batch that would make a broker reject this one as a duplicate, out of sequence
    /// or from an old epoch. Returns `None` if a broker with the producer's state would accept it.
    #[must_use]
    pub fn refuses(&self, header: &BatchHeader) -> Option<LastBatch> {
        let session = self.by_producer.get(&header.producer_id)?;
        let is_numbered = !header.is_control() && header.base_sequence >= 0;
        match header.producer_epoch.cmp(&session.epoch) {
            Ordering::Less => Some(session.last),
            _ if !is_numbered => None,
            Ordering::Greater => (header.base_sequence != 0).then_some(session.last),
            Ordering::Equal if header.base_sequence == session.next => None,
            // A broker that has seen only a marker of the producer expects sequence number 0.
            Ordering::Equal if header.base_sequence == 0 => session.numbered,
            Ordering::Equal => Some(session.last),
        }
    }

    /// Checks a marker or a coordinator's own batch, which have no sequence numbers. A marker may
    /// start a new epoch, whose sequence begins at 0.
    fn unnumbered(
        &mut self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        checks: &mut CheckResults,
    ) {
        let epoch = header.producer_epoch;
        let last = LastBatch::of(batch, header);
        let new = ProducerHistory { epoch, next: 0, last, numbered: None };
        let session = self.by_producer.entry(header.producer_id).or_insert(new);
        checks.expect(Check::ProducerEpochMonotone, epoch >= session.epoch, || {
            out_of_sequence(id, batch, header, Some(*session))
        });
        let numbered = session.numbered.map(|it| LastBatch { is_open: last.is_open, ..it });
        *session = if epoch > session.epoch {
            new
        } else {
            ProducerHistory { last, numbered, ..*session }
        };
    }

    /// Forgets the producers without a batch at or after `start`, if too many are remembered.
    pub fn trimmed(&mut self, start: Offset) {
        let known = self.by_producer.len();
        if known > MAX_PRODUCERS {
            self.by_producer.retain(|_, session| session.last.offset >= start);
            self.partial |= self.by_producer.len() < known;
        }
    }
}
