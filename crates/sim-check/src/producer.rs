//! Producer sessions along one partition's committed log: P1, P2, P5.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use seedlog::ids::{Offset, PartitionId, ProducerEpoch, ProducerId};
use seedlog::record::BatchHeader;
use seedlog::time::Timestamp;

use super::shadow::ShadowBatch;
use super::tally::{Check, Tally};

/// This many producers of a partition are remembered, however old they are.
const REMEMBERED: usize = 64;

/// What each idempotent producer has committed in one partition.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    by_producer: BTreeMap<ProducerId, Session>,
    /// Some were forgotten: a producer that is not known may have written here before.
    partial: bool,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    epoch: ProducerEpoch,
    /// The sequence that must come next.
    next: i32,
    last: Witness,
    /// Its last batch with sequence numbers in this epoch.
    numbered: Option<Witness>,
}

/// A batch by which brokers know its producer.
#[derive(Clone, Copy, Debug)]
pub struct Witness {
    pub offset: Offset,
    timestamp: Timestamp,
    /// It is in a transaction that no marker has ended.
    is_open: bool,
}

impl Witness {
    fn of(batch: &ShadowBatch, header: &BatchHeader) -> Self {
        let is_open = header.is_transactional() && !header.is_control();
        Witness { offset: batch.last, timestamp: header.max_timestamp, is_open }
    }

    /// Whether a broker may have let it go that drops producers which are silent since `expired`.
    #[must_use]
    pub fn may_expire(self, expired: Timestamp) -> bool {
        !self.is_open && self.timestamp <= expired
    }
}

/// For reports: who wrote what.
fn wrote(id: PartitionId, batch: &ShadowBatch, header: &BatchHeader) -> String {
    format!("producer id {} wrote {id} {}", header.producer_id, batch.describe())
}

/// For reports: the epoch or sequence number of a batch, and the one that was due.
fn out_of_turn(
    id: PartitionId,
    batch: &ShadowBatch,
    header: &BatchHeader,
    known: Option<Session>,
) -> String {
    let wrote = wrote(id, batch, header);
    let (epoch, first) = (header.producer_epoch, header.base_sequence);
    match known {
        Some(known) if epoch < known.epoch => format!(
            "{wrote} with producer epoch {epoch}, but had epoch {} at offset {} already",
            known.epoch, known.last.offset
        ),
        Some(known) if epoch == known.epoch => format!(
            "{wrote} with sequence number {first}, but {} was due after offset {}",
            known.next, known.last.offset
        ),
        Some(_) | None => format!(
            "{wrote} with sequence number {first}, but 0 was due for its first batch in producer \
             epoch {epoch}"
        ),
    }
}

impl Sessions {
    /// A batch was committed. `sequence_max`: the last sequence number before 0. `from_birth`: no
    /// session is older than the partition. Otherwise the first sequence of a producer may be any,
    /// as a broker that has no state of a producer accepts any.
    pub fn committed(
        &mut self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        (sequence_max, from_birth): (i32, bool),
        tally: &mut Tally,
    ) {
        if header.producer_id == ProducerId::NONE {
            return;
        }
        if header.is_control() || header.base_sequence < 0 {
            self.unnumbered(id, batch, header, tally);
            return;
        }
        let (epoch, first) = (header.producer_epoch, header.base_sequence);
        let known = self.by_producer.get(&header.producer_id).copied();
        let what = || out_of_turn(id, batch, header, known);
        if let Some(session) = known {
            tally.expect(Check::ProducerEpochMonotone, epoch >= session.epoch, what);
        }
        // KAFKA-7692: after the last number comes 0.
        tally.expect(Check::SequenceContiguity, first <= sequence_max, || {
            format!(
                "{} with sequence number {first}, but after {sequence_max} comes 0",
                wrote(id, batch, header)
            )
        });
        match known {
            Some(session) if session.epoch == epoch => {
                // Half the ring back is a repetition, half the ring ahead is a gap.
                let ring = i64::from(sequence_max) + 1;
                let ahead = (i64::from(first) - i64::from(session.next)).rem_euclid(ring);
                tally.expect(Check::NoDuplicate, ahead == 0 || ahead < ring / 2, what);
                tally.expect(Check::SequenceContiguity, ahead == 0 || ahead >= ring / 2, what);
            }
            Some(_) => tally.expect(Check::SequenceContiguity, first == 0, what),
            None => tally.expect(
                Check::SequenceContiguity,
                first == 0 || !from_birth || self.partial,
                what,
            ),
        }
        let ring = i64::from(sequence_max) + 1;
        let next = (i64::from(first) + i64::from(header.record_count)).rem_euclid(ring);
        let next = i32::try_from(next).expect("below the ring's size");
        let last = Witness::of(batch, header);
        let session = Session { epoch, next, last, numbered: Some(last) };
        self.by_producer.insert(header.producer_id, session);
    }

    /// If a producer has been silent since `expired`, the leader may have taken a late marker of an
    /// older epoch.
    pub fn expire(&mut self, header: &BatchHeader, expired: Timestamp) {
        if header.is_control() && self.refuses(header).is_some_and(|it| it.may_expire(expired)) {
            self.by_producer.remove(&header.producer_id);
        }
    }

    /// If a broker that knows the producer would refuse this batch, as repeated, out of sequence,
    /// or of an old epoch: the last batch by which it knows that.
    #[must_use]
    pub fn refuses(&self, header: &BatchHeader) -> Option<Witness> {
        let session = self.by_producer.get(&header.producer_id)?;
        let is_numbered = !header.is_control() && header.base_sequence >= 0;
        match header.producer_epoch.cmp(&session.epoch) {
            Ordering::Less => Some(session.last),
            _ if !is_numbered => None,
            Ordering::Greater => (header.base_sequence != 0).then_some(session.last),
            Ordering::Equal if header.base_sequence == session.next => None,
            // One that knows the producer by a marker alone takes 0 for its next number.
            Ordering::Equal if header.base_sequence == 0 => session.numbered,
            Ordering::Equal => Some(session.last),
        }
    }

    /// A marker, or a coordinator's own batch: these have no sequence numbers. A marker may bring a
    /// new epoch, whose sequence begins at 0.
    fn unnumbered(
        &mut self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
        tally: &mut Tally,
    ) {
        let (epoch, last) = (header.producer_epoch, Witness::of(batch, header));
        let new = Session { epoch, next: 0, last, numbered: None };
        let session = self.by_producer.entry(header.producer_id).or_insert(new);
        tally.expect(Check::ProducerEpochMonotone, epoch >= session.epoch, || {
            out_of_turn(id, batch, header, Some(*session))
        });
        let numbered = session.numbered.map(|it| Witness { is_open: last.is_open, ..it });
        *session = if epoch > session.epoch { new } else { Session { last, numbered, ..*session } };
    }

    /// No replica has what was committed below `start` any more. If many producers are known, those
    /// without a later batch are forgotten.
    pub fn trimmed(&mut self, start: Offset) {
        let known = self.by_producer.len();
        if known > REMEMBERED {
            self.by_producer.retain(|_, session| session.last.offset >= start);
            self.partial |= self.by_producer.len() < known;
        }
    }
}
