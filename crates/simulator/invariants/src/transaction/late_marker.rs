//! Detects markers that arrive after another request has completed their transaction.
//!
//! For a producer without KIP-890, a leader accepts a marker that has the epoch of the open
//! transaction. KIP-1228 changes this only for transaction version 2.

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::ids::ProducerId;
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;
use seedlog::record::{BatchHeader, Control};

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
    pub fn ends_the_next<'a>(
        &self,
        event: u64,
        batch: &ShadowBatch,
        log: impl FnOnce() -> Option<&'a ShadowLog>,
    ) -> bool {
        if self.arrival != event {
            return false;
        }
        let session = |batch: &ShadowBatch| {
            BatchHeader::parse(&batch.bytes).ok().map(|it| (it.producer_id, it.producer_epoch))
        };
        let marker_epoch = |batch: &ShadowBatch| match Control::read(&batch.bytes)? {
            Control::Abort { coordinator_epoch } | Control::Commit { coordinator_epoch } => {
                Some(coordinator_epoch)
            }
            Control::LeaderChange { .. } | Control::Other(_) => None,
        };
        let newest_first = log().into_iter().flat_map(ShadowLog::latest);
        let mut earlier = newest_first.filter(|other| session(other) == session(batch));
        let is_data = |batch: &ShadowBatch| marker_epoch(batch).is_none();
        session(batch).is_some_and(|(producer, _)| self.late_for.contains(&producer))
            && earlier.next().is_some_and(is_data)
            && earlier.find_map(marker_epoch) <= marker_epoch(batch)
    }
}
