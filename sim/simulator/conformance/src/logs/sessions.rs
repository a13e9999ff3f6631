//! The producer state that a log must have, derived only from its latest batches (KIP-98).
//!
//! A log may have additional state from batches that were deleted or compacted away.

use std::collections::BTreeMap;

use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use seedlog::log::{BatchKind, BatchMeta, Log, Producer, SentBatch};
use seedlog::record::{BatchHeader, Control};
use seedlog::time::Timestamp;

/// The number of batches that a log remembers per producer (KAFKA-5494).
const WINDOW: usize = 5;

/// The batch fields that the checks need.
#[derive(Clone, Copy)]
pub struct Batch {
    pub base: Offset,
    pub last: Offset,
    pub epoch: LeaderEpoch,
    pub timestamp: Timestamp,
    pub producer: ProducerId,
    producer_epoch: ProducerEpoch,
    sequence: i32,
    kind: BatchKind,
    is_transactional: bool,
}

impl Batch {
    pub fn read(header: &BatchHeader, bytes: &[u8]) -> Self {
        let kind = match header.is_control().then(|| Control::read(bytes)) {
            None => BatchKind::Data,
            Some(Some(Control::Commit { coordinator_epoch })) => {
                BatchKind::Commit { coordinator_epoch }
            }
            Some(Some(Control::Abort { coordinator_epoch })) => {
                BatchKind::Abort { coordinator_epoch }
            }
            Some(_) => BatchKind::Other,
        };
        Batch {
            base: header.base_offset,
            last: header.last_offset(),
            epoch: header.leader_epoch,
            timestamp: header.max_timestamp,
            producer: header.producer_id,
            producer_epoch: header.producer_epoch,
            sequence: header.base_sequence,
            kind,
            is_transactional: header.is_transactional(),
        }
    }

    pub fn indexed(meta: &BatchMeta) -> Self {
        Batch {
            base: meta.base,
            last: meta.last,
            epoch: meta.epoch,
            timestamp: meta.max_timestamp,
            producer: meta.producer_id,
            producer_epoch: meta.producer_epoch,
            sequence: meta.base_sequence,
            kind: meta.kind,
            is_transactional: meta.transactional,
        }
    }

    /// Returns whether the batch is corrupt on disk. It then has neither a timestamp nor a
    /// producer.
    pub fn is_corrupt(&self) -> bool {
        self.timestamp == Timestamp::NONE && self.producer.0 < 0
    }

    fn coordinator_epoch(&self) -> Option<i32> {
        match self.kind {
            BatchKind::Commit { coordinator_epoch } | BatchKind::Abort { coordinator_epoch } => {
                Some(coordinator_epoch)
            }
            BatchKind::Data | BatchKind::Other => None,
        }
    }
}

/// Returns the sequence number `records` records later. It wraps to 0 after `max`.
pub fn sequence_after(sequence: i32, records: i64, max: i32) -> i32 {
    let later = (i64::from(sequence) + records).rem_euclid(i64::from(max) + 1);
    i32::try_from(later).expect("the result is at most max")
}

/// The producer state of a contiguous range of batches.
#[derive(Clone, Default)]
pub struct Sessions {
    /// The start and end offset of the range.
    run: Option<(Offset, Offset)>,
    by_producer: BTreeMap<ProducerId, SessionModel>,
    aborts: BTreeMap<Offset, Abort>,
}

#[derive(Clone)]
struct SessionModel {
    /// From this offset on, all of the producer's batches were seen and it cannot have expired.
    since: Offset,
    epoch: ProducerEpoch,
    timestamp: Timestamp,
    window: Vec<SentBatch>,
    open: Option<Offset>,
    /// The coordinator epoch of the last marker.
    coordinator_epoch: Option<i32>,
}

/// An abort marker, with the producer's session before it.
#[derive(Clone, Copy)]
struct Abort {
    producer: ProducerId,
    since: Offset,
    open: Option<Offset>,
}

impl Sessions {
    /// Builds the state for a log with these batches. With `may_forget`, inactive producers may
    /// have expired at any time.
    pub fn of(batches: impl Iterator<Item = Batch>, log: &Log, may_forget: bool) -> Self {
        let forgotten = Timestamp(if may_forget { i64::MAX } else { i64::MIN });
        let mut sessions = Sessions::default();
        batches.for_each(|batch| sessions.add(&batch, forgotten, log.config().sequence_max));
        if sessions.run.is_some_and(|(_, end)| end != log.end_offset()) {
            return Sessions::default();
        }
        sessions.forget(log, forgotten);
        sessions
    }

    /// Adds a batch. A producer that has been inactive since `forgotten` may have expired.
    pub fn add(&mut self, batch: &Batch, forgotten: Timestamp, sequence_max: i32) {
        let is_corrupt = batch.is_corrupt();
        let continued = self.run.filter(|(_, end)| *end == batch.base && !is_corrupt);
        if continued.is_none() {
            *self = Sessions::default();
        }
        let from = continued.map_or(batch.base, |(from, _)| from);
        self.run = (!is_corrupt).then_some((from, batch.last.next()));
        if batch.producer.0 < 0 {
            return;
        }
        let session =
            self.by_producer.entry(batch.producer).or_insert_with(|| SessionModel::at(batch));
        if session.is_silent(forgotten) {
            *session = SessionModel::at(batch);
        }
        if let BatchKind::Abort { .. } = batch.kind {
            let SessionModel { since, open, .. } = *session;
            self.aborts.insert(batch.last, Abort { producer: batch.producer, since, open });
        }
        session.add(batch, sequence_max);
    }

    /// Drops the producers that the log has legitimately expired.
    pub fn forget(&mut self, log: &Log, forgotten: Timestamp) {
        let is_known = |id: &ProducerId| log.producers().get(*id).is_some();
        self.by_producer.retain(|id, session| is_known(id) || !session.is_silent(forgotten));
    }

    /// Returns whether a leader may append `batch` next.
    pub fn may_append(&self, batch: &Batch, forgotten: Timestamp, sequence_max: i32) -> bool {
        let known = self.by_producer.get(&batch.producer).filter(|it| !it.is_silent(forgotten));
        let Some(session) = known else { return true };
        if let Some(epoch) = batch.coordinator_epoch() {
            return batch.producer_epoch >= session.epoch
                && Some(epoch) >= session.coordinator_epoch;
        }
        let last = session.window.last().filter(|_| batch.producer_epoch == session.epoch);
        let next = last.map_or(0, |last| sequence_after(last.last_sequence, 1, sequence_max));
        // Only a marker may have been seen for the session.
        let is_next = batch.sequence == next
            || (session.window.is_empty() && batch.producer_epoch == session.epoch);
        // A coordinator's own batches have no sequence numbers.
        batch.producer_epoch >= session.epoch && (batch.sequence < 0 || is_next)
    }

    pub fn is_known(&self, id: ProducerId, log: &Log) -> bool {
        let known = log.producers().get(id);
        match (self.by_producer.get(&id), known, self.run) {
            (Some(session), known, _) => known.is_some_and(|known| session.is_known_as(known)),
            (None, Some(known), Some((from, _))) => {
                known.batches().iter().all(|batch| batch.base < from)
                    && known.transaction_start < Some(from)
            }
            (None, None, _) | (None, _, None) => true,
        }
    }

    /// Describes where the log's producer state differs, if anywhere.
    pub fn find_mismatch(&self, log: &Log) -> Option<String> {
        let mut ids = self.by_producer.keys().copied().chain(log.producers().iter().map(|it| it.0));
        if let Some(id) = ids.find(|id| !self.is_known(*id, log)) {
            return Some(format!("the state of producer {id}"));
        }
        let from = self.run?.0.max(log.start_offset());
        let mut listed = log.aborted(from, Offset::MAX).peekable();
        for (marker, abort) in self.aborts.range(from..) {
            let is_right = match listed.next_if(|it| it.last == *marker) {
                Some(it) => {
                    it.producer_id == abort.producer
                        && (Some(it.first) == abort.open || it.first < abort.since)
                }
                None => abort.open.is_none(),
            };
            if !is_right {
                return Some(format!("the transaction that was aborted at offset {marker}"));
            }
        }
        listed.next().map(|it| format!("an abort at offset {}, where nothing was aborted", it.last))
    }
}

impl SessionModel {
    fn at(batch: &Batch) -> Self {
        SessionModel {
            since: batch.base,
            epoch: batch.producer_epoch,
            timestamp: batch.timestamp,
            window: Vec::new(),
            open: None,
            coordinator_epoch: None,
        }
    }

    fn is_silent(&self, since: Timestamp) -> bool {
        self.open.is_none() && self.timestamp <= since
    }

    fn add(&mut self, batch: &Batch, sequence_max: i32) {
        if self.epoch != batch.producer_epoch {
            self.window.clear();
        }
        self.epoch = batch.producer_epoch;
        self.timestamp = batch.timestamp;
        if let Some(epoch) = batch.coordinator_epoch() {
            self.open = None;
            self.coordinator_epoch = Some(epoch);
        } else if batch.is_transactional {
            self.open.get_or_insert(batch.base);
        }
        if batch.kind == BatchKind::Data && batch.sequence >= 0 {
            let Batch { base, last, timestamp, sequence: first_sequence, .. } = *batch;
            let last_sequence = sequence_after(first_sequence, last - base, sequence_max);
            self.window.push(SentBatch { first_sequence, last_sequence, base, last, timestamp });
            self.window.drain(..self.window.len().saturating_sub(WINDOW));
        }
    }

    fn is_known_as(&self, known: &Producer) -> bool {
        let began_before = self.coordinator_epoch.is_none()
            && known.transaction_start.is_some_and(|start| start < self.since);
        (known.epoch, known.last_timestamp) == (self.epoch, self.timestamp)
            && known.batches().iter().filter(|batch| batch.base >= self.since).eq(&self.window)
            && (known.transaction_start == self.open || began_before)
            && self.coordinator_epoch.is_none_or(|epoch| epoch == known.coordinator_epoch)
    }
}
