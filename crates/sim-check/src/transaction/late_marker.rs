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
const REMEMBERED: usize = 256;

#[derive(Clone, Debug, Default)]
pub struct Markers {
    /// Requests with version 1 markers, each with the producers that have completed a transaction
    /// since it was sent.
    sent: VecDeque<(Arc<Request>, Vec<ProducerId>)>,
    /// The event in which the last such request arrived, and the producers for which it was late.
    late: (u64, Vec<ProducerId>),
}

impl Markers {
    /// Observes a request that a broker sends.
    pub fn sent(&mut self, request: &Arc<Request>) {
        let Request::WriteTxnMarkers(write) = &**request else { return };
        if write.markers.iter().any(|marker| marker.version == TransactionVersion::V1) {
            self.sent.push_back((Arc::clone(request), Vec::new()));
            self.sent.drain(..self.sent.len().saturating_sub(REMEMBERED));
        }
    }

    pub fn completed(&mut self, producer: ProducerId) {
        for (_, completed) in self.sent.iter_mut().filter(|(_, it)| !it.contains(&producer)) {
            completed.push(producer);
        }
    }

    pub fn arrived(&mut self, event: u64, request: &Arc<Request>) {
        if let Request::WriteTxnMarkers(write) = &**request
            && let Some((_, completed)) = self.sent.iter().find(|(it, _)| Arc::ptr_eq(it, request))
        {
            let old = write.markers.iter().filter(|it| it.version == TransactionVersion::V1);
            self.late =
                (event, old.map(|it| it.producer_id).filter(|it| completed.contains(it)).collect());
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
        if self.late.0 != event {
            return false;
        }
        let session = |batch: &ShadowBatch| {
            BatchHeader::parse(&batch.bytes).ok().map(|it| (it.producer_id, it.producer_epoch))
        };
        let coordinator = |batch: &ShadowBatch| match Control::read(&batch.bytes)? {
            Control::Abort { coordinator_epoch } | Control::Commit { coordinator_epoch } => {
                Some(coordinator_epoch)
            }
            Control::LeaderChange { .. } | Control::Other(_) => None,
        };
        let before = log().into_iter().flat_map(ShadowLog::latest);
        let mut before = before.filter(|other| session(other) == session(batch)).map(coordinator);
        session(batch).is_some_and(|(producer, _)| self.late.1.contains(&producer))
            && before.next() == Some(None)
            && before.flatten().next() <= coordinator(batch)
    }
}
