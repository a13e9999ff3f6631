//! Detects markers that arrive after another request has completed their transaction.
//!
//! For a producer without KIP-890, a leader accepts a marker that has the epoch of the open
//! transaction. KIP-1228 changes this only for transaction version 2. The marker of a replaced
//! coordinator is fenced, unless the leader has forgotten the producer.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::ids::{Offset, PartitionId, ProducerEpoch, ProducerId};
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;
use seedlog::record::{BatchHeader, Control};
use seedlog::time::Timestamp;

use crate::shadow::{ShadowBatch, ShadowLog};

/// The number of remembered requests. A request that more than this many overtake is not detected
/// as late.
const MAX_REQUESTS: usize = 256;

#[derive(Clone, Debug, Default)]
pub struct Markers {
    sent: VecDeque<SentMarkers>,
    /// The event in which the last of those requests arrived.
    arrival: u64,
    /// The producers for which that request was late.
    late_for: Vec<ProducerId>,
    /// The last version 1 marker of each producer in each partition.
    last: BTreeMap<(PartitionId, ProducerId), LastMarker>,
}

#[derive(Clone, Copy, Debug)]
struct LastMarker {
    coordinator_epoch: i32,
    offset: Offset,
    timestamp: Timestamp,
}

/// A leader's replica, and what it may have forgotten.
pub struct Leader<'a> {
    pub partition: PartitionId,
    pub log: &'a ShadowLog,
    /// The offset at which it restarted its log, without the state of any producer.
    pub restart: Offset,
    /// The time up to which it may have expired producers.
    pub expired: Timestamp,
}

fn session(batch: &ShadowBatch) -> Option<(ProducerId, ProducerEpoch)> {
    BatchHeader::parse(&batch.bytes).ok().map(|it| (it.producer_id, it.producer_epoch))
}

fn marker_epoch(batch: &ShadowBatch) -> Option<i32> {
    match Control::read(&batch.bytes)? {
        Control::Abort { coordinator_epoch } | Control::Commit { coordinator_epoch } => {
            Some(coordinator_epoch)
        }
        Control::LeaderChange { .. } | Control::Other(_) => None,
    }
}

/// A request with version 1 markers.
#[derive(Clone, Debug)]
struct SentMarkers {
    request: Arc<Request>,
    /// The producers that have completed a transaction since the request was sent.
    completed: Vec<ProducerId>,
}

impl Markers {
    /// Observes a request that a broker sends.
    pub fn sent(&mut self, request: &Arc<Request>) {
        let Request::WriteTxnMarkers(write) = &**request else { return };
        if write.markers.iter().any(|marker| marker.version == TransactionVersion::V1) {
            self.sent
                .push_back(SentMarkers { request: Arc::clone(request), completed: Vec::new() });
            self.sent.drain(..self.sent.len().saturating_sub(MAX_REQUESTS));
        }
    }

    pub fn completed(&mut self, producer: ProducerId) {
        for sent in self.sent.iter_mut().filter(|sent| !sent.completed.contains(&producer)) {
            sent.completed.push(producer);
        }
    }

    pub fn arrived(&mut self, event: u64, request: &Arc<Request>) {
        if let Request::WriteTxnMarkers(write) = &**request
            && let Some(sent) = self.sent.iter().find(|sent| Arc::ptr_eq(&sent.request, request))
        {
            let v1 = write.markers.iter().filter(|it| it.version == TransactionVersion::V1);
            let producers = v1.map(|marker| marker.producer_id);
            self.late_for = producers.filter(|id| sent.completed.contains(id)).collect();
            self.arrival = event;
        }
    }

    /// Returns whether a batch appended in this event is a late marker that ends the next
    /// transaction and is not fenced by its coordinator epoch.
    #[must_use]
    pub fn ends_the_next(&self, batch: &ShadowBatch, log: &ShadowLog) -> bool {
        let mut earlier = log.latest().filter(|other| session(other) == session(batch));
        let is_data = |batch: &ShadowBatch| marker_epoch(batch).is_none();
        session(batch).is_some_and(|(producer, _)| self.late_for.contains(&producer))
            && earlier.next().is_some_and(is_data)
            && earlier.find_map(marker_epoch) <= marker_epoch(batch)
    }

    /// Returns whether a request with version 1 markers has arrived in this event.
    #[must_use]
    pub fn has_arrived(&self, event: u64) -> bool {
        self.arrival == event
    }

    /// Notes a batch that such a request has appended. Returns whether it is the marker of a
    /// replaced coordinator, which ends the next transaction because the leader may have forgotten
    /// the marker of its successor.
    pub fn escapes_fencing(&mut self, batch: &ShadowBatch, leader: &Leader<'_>) -> bool {
        let Some(coordinator_epoch) = marker_epoch(batch) else { return false };
        let Ok(header) = BatchHeader::parse(&batch.bytes) else { return false };
        let marker =
            LastMarker { coordinator_epoch, offset: batch.base, timestamp: header.max_timestamp };
        let Some(last) = self.last.insert((leader.partition, header.producer_id), marker) else {
            return false;
        };
        let is_forgotten = last.offset < leader.restart || last.timestamp <= leader.expired;
        // The records of an open transaction may already be deleted.
        let previous = leader.log.latest().find(|other| session(other) == session(batch));
        let may_be_open = previous.and_then(marker_epoch).is_none();
        coordinator_epoch < last.coordinator_epoch && is_forgotten && may_be_open
    }
}
