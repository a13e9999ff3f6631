//! Derives what a `read_committed` consumer may see of one partition from its committed log alone.
//!
//! A broker's own last stable offset is never used, because it may be wrong.

use std::collections::{BTreeMap, VecDeque};

use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::record::{BatchHeader, Control};
use seedlog::time::Instant;

use super::super::payload::RecordId;
use super::super::shadow::ShadowBatch;

/// The transaction outcome of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionOutcome {
    Visible,
    Aborted,
    /// The record's transaction is still open.
    Undecided,
}

/// One partition's transactions.
#[derive(Clone, Debug, Default)]
pub struct PartitionTransactions {
    open: BTreeMap<ProducerId, OpenTransaction>,
    /// The open transactions by first offset.
    firsts: BTreeMap<Offset, ProducerId>,
    /// The marker offset of each aborted transaction, by producer ID and first offset.
    aborted: BTreeMap<(ProducerId, Offset), Offset>,
    /// The aborted transactions in marker order.
    order: VecDeque<(Offset, ProducerId, Offset)>,
    /// The offset below which records were passed to the application checks.
    pub shown: Offset,
}

/// A producer's records in one partition that no marker has ended yet.
#[derive(Clone, Debug)]
pub struct OpenTransaction {
    pub first: Offset,
    /// When the first batch was committed.
    pub since: Instant,
    /// The epochs of the first and last batch.
    pub epochs: (ProducerEpoch, ProducerEpoch),
    pub records: Vec<(RecordId, Offset)>,
}

/// A marker and the records that it ends. It ends none if its transaction wrote nothing here or
/// already had a marker.
#[derive(Clone, Debug)]
pub struct Closed {
    pub producer: ProducerId,
    pub epoch: ProducerEpoch,
    pub commit: bool,
    pub marker: Offset,
    pub open: Option<OpenTransaction>,
    /// The offset of the marker's decision in the coordinator's log.
    pub decided: Option<Offset>,
}

impl PartitionTransactions {
    /// Applies a committed batch. If it is a marker, returns what it ends.
    pub fn committed(
        &mut self,
        batch: &ShadowBatch,
        header: &BatchHeader,
        records: &[(RecordId, Offset)],
        now: Instant,
    ) -> Option<Closed> {
        let producer = header.producer_id;
        if !header.is_transactional() || producer == ProducerId::NONE {
            return None;
        }
        if !header.is_control() {
            let first = batch.base;
            let open = self.open.entry(producer).or_insert_with(|| {
                self.firsts.insert(first, producer);
                let epoch = header.producer_epoch;
                OpenTransaction { first, since: now, epochs: (epoch, epoch), records: Vec::new() }
            });
            open.epochs.1 = header.producer_epoch;
            open.records.extend_from_slice(records);
            return None;
        }
        let commit = match Control::read(&batch.bytes)? {
            Control::Commit { .. } => true,
            Control::Abort { .. } => false,
            Control::LeaderChange { .. } | Control::Other(_) => return None,
        };
        let open = self.open.remove(&producer);
        if let Some(open) = &open {
            self.firsts.remove(&open.first);
            if !commit {
                self.aborted.insert((producer, open.first), batch.last);
                self.order.push_back((batch.last, producer, open.first));
            }
        }
        let epoch = header.producer_epoch;
        let marker = batch.last;
        Some(Closed { producer, epoch, commit, marker, open, decided: None })
    }

    /// Returns the outcome of a batch's records.
    #[must_use]
    pub fn outcome(&self, header: &BatchHeader) -> TransactionOutcome {
        if !header.is_transactional() {
            return TransactionOutcome::Visible;
        }
        let producer = header.producer_id;
        let offset = header.base_offset;
        if self.open.get(&producer).is_some_and(|open| open.first <= offset) {
            return TransactionOutcome::Undecided;
        }
        let before = self.aborted.range((producer, Offset(i64::MIN))..=(producer, offset));
        match before.last() {
            Some((_, marker)) if *marker >= offset => TransactionOutcome::Aborted,
            Some(_) | None => TransactionOutcome::Visible,
        }
    }

    /// Returns whether a record is in an open transaction, even if it was deleted from the log.
    #[must_use]
    pub fn is_open(&self, record: RecordId) -> bool {
        self.open.values().any(|open| open.records.iter().any(|(known, _)| *known == record))
    }

    /// Returns the first offset of a producer's open transaction.
    #[must_use]
    pub fn open_since(&self, producer: ProducerId) -> Option<Offset> {
        self.open.get(&producer).map(|open| open.first)
    }

    /// Returns the offset and producer ID of the first undecided record.
    #[must_use]
    pub fn first_open(&self) -> Option<(Offset, ProducerId)> {
        self.firsts.first_key_value().map(|(first, producer)| (*first, *producer))
    }

    /// Returns the producer ID, first offset and start time of each open transaction.
    pub fn all_open(&self) -> impl Iterator<Item = (ProducerId, Offset, Instant)> {
        self.open.iter().map(|(producer, open)| (*producer, open.first, open.since))
    }

    /// Forgets the aborted transactions below `start`, which no replica has anymore.
    pub fn trimmed(&mut self, start: Offset) {
        while let Some((_, producer, first)) = self.order.pop_front_if(|(last, ..)| *last < start) {
            self.aborted.remove(&(producer, first));
        }
    }

    /// Returns the number of remembered transactions.
    #[must_use]
    pub fn size(&self) -> usize {
        self.open.len() + self.aborted.len()
    }
}
