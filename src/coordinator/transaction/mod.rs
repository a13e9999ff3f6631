//! The transaction coordinator, which manages one partition of `__transaction_state` (KIP-98,
//! KIP-890).
//!
//! Each transactional id has an [`Entry`] and at most one *pending* transition, which is appended
//! to the log but not yet committed. While a transition is pending, other requests that would
//! change the id fail with CONCURRENT_TRANSACTIONS. Responses and markers are sent only for
//! committed transitions.
//!
//! A *session* is a producer id together with an epoch.
//!
//! - `decide`: pure functions from an entry and a request to the next entry.
//! - `pending`: pending transitions, and the actions that follow their commit.
//! - `serve`: request handlers.
//! - `sweep`: periodic tasks, such as aborting timed-out transactions and expiring unused ids.
//! - `markers`: the markers of prepared transactions that are not written yet.

mod decide;
mod entry;
mod markers;
mod pending;
mod record;
mod serve;
mod sweep;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

pub use entry::Entry;
pub use markers::{MarkerKey, MarkerOutcome, PendingMarker};
pub use pending::Transition;

use crate::collections::CompactSort as _;
use crate::coordinator::transaction::decide::DecisionContext;
use crate::coordinator::transaction::markers::Markers;
use crate::coordinator::transaction::pending::Pending;
use crate::coordinator::transaction::sweep::Sweep;
use crate::coordinator::{Context, Coordinator, Journal, Requester};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::TransactionState;
use crate::ids::{ConnId, LeaderEpoch, Offset, ProducerEpoch, TopicName};
use crate::machine::Effects;
use crate::message::Request;
use crate::message::coordinator::CoordinatorKind;
use crate::record::{BatchHeader, Records};
use crate::time::{Instant, earliest};

/// The transaction coordinator of one partition of `__transaction_state`.
#[derive(Clone, Debug)]
pub struct TransactionCoordinator {
    shard: i32,
    /// The leader epoch in which this coordinator is active.
    epoch: LeaderEpoch,
    /// The committed state of each transactional id.
    entries: Arc<BTreeMap<Arc<str>, Arc<Entry>>>,
    pending: BTreeMap<Arc<str>, Pending>,
    markers: Markers,
    sweep: Sweep,
}

impl TransactionCoordinator {
    /// Returns the committed state of a transactional id.
    #[must_use]
    pub fn entry(&self, id: &str) -> Option<&Arc<Entry>> {
        self.entries.get(id)
    }

    /// Returns all transactional ids with their committed state.
    pub fn entries(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<Entry>)> {
        self.entries.iter()
    }

    /// Takes the markers that the broker must deliver. The broker retries each until it can call
    /// [`Self::delivered`] with a final outcome.
    pub fn take_markers(&mut self) -> Vec<PendingMarker> {
        self.markers.take_fresh()
    }

    /// Handles the outcome of a marker write. The last successful write completes the transaction.
    pub fn delivered(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        key: &MarkerKey,
        partition: &(TopicName, i32),
        delivery: MarkerOutcome,
        out: &mut Effects,
    ) {
        if self.markers.delivered(key, partition, delivery) {
            self.complete(ctx, journal, &key.0, out);
        }
    }

    fn rules(ctx: &Context<'_>) -> DecisionContext {
        DecisionContext {
            now: ctx.now.wall,
            epoch_max: ProducerEpoch(ctx.config.producer_epoch_max),
            defects: ctx.defects,
        }
    }

    fn insert(&mut self, id: Arc<str>, entry: Arc<Entry>) {
        Arc::make_mut(&mut self.entries).insert(id, entry);
    }
}

impl Coordinator for TransactionCoordinator {
    const KIND: CoordinatorKind = CoordinatorKind::Transaction;

    fn new(shard: i32) -> Self {
        TransactionCoordinator {
            shard,
            epoch: LeaderEpoch::NONE,
            entries: Arc::default(),
            pending: BTreeMap::new(),
            markers: Markers::default(),
            sweep: Sweep::default(),
        }
    }

    fn replay(&mut self, _ctx: &Context<'_>, batch: &Bytes) {
        let Ok(header) = BatchHeader::parse(batch) else { return };
        if header.is_control() {
            return;
        }
        let Ok(records) = Records::new(batch) else { return };
        for record in records.map_while(Result::ok) {
            // Skip records that cannot be decoded, which another implementation may have written.
            let Some(Ok(Some(id))) = record.key.map(record::decode_key) else { continue };
            match record.value.map(record::decode_value) {
                Some(Ok(entry)) => self.insert(id, Arc::new(entry)),
                Some(Err(_)) => {}
                None => {
                    Arc::make_mut(&mut self.entries).remove(&id);
                }
            }
        }
    }

    fn lead(
        &mut self,
        ctx: &Context<'_>,
        epoch: LeaderEpoch,
        journal: &mut impl Journal,
        out: &mut Effects,
    ) {
        self.epoch = epoch;
        self.sweep.begin(ctx);
        let prepared = self.entries.iter().filter(|(_, entry)| entry.is_prepared());
        let prepared: Vec<Arc<str>> = prepared.map(|(id, _)| Arc::clone(id)).collect();
        for id in prepared {
            // KoP #1412: the coordinator that prepared the transaction may have failed before its
            // markers were written.
            if !ctx.defects.has(Defect::TcLoadDropsPrepare) {
                self.send_markers(ctx, journal, &id, out);
            }
        }
    }

    fn request(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        to: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        self.serve(ctx, journal, to, request, out);
    }

    fn marker(
        &mut self,
        _ctx: &Context<'_>,
        _journal: &mut impl Journal,
        _marker: &Bytes,
        _offset: Offset,
        _out: &mut Effects,
    ) {
        // No transaction writes to this topic, so markers are ignored.
    }

    fn committed(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        high_watermark: Offset,
        out: &mut Effects,
    ) {
        let done = |pending: &Pending| pending.offset < high_watermark;
        let mut ready: Vec<(Offset, Arc<str>)> = self
            .pending
            .iter()
            .filter(|(_, pending)| done(pending))
            .map(|(id, pending)| (pending.offset, Arc::clone(id)))
            .collect();
        ready.compact_sort();
        for (_, id) in ready {
            self.settle(ctx, journal, &id, out);
        }
    }

    fn wake(&mut self, ctx: &Context<'_>, journal: &mut impl Journal, out: &mut Effects) {
        self.give_up_waiting(ctx, out);
        self.maybe_sweep(ctx, journal, out);
    }

    fn deadline(&self) -> Option<Instant> {
        let deadlines = self.pending.values().filter_map(Pending::deadline);
        earliest([self.sweep.deadline(), deadlines.min()])
    }

    fn hang_up(&mut self, conn: ConnId) {
        for pending in self.pending.values_mut() {
            pending.hang_up(conn);
        }
    }

    fn resign(self, out: &mut Effects) {
        for pending in self.pending.into_values() {
            pending.refuse(ErrorCode::NotCoordinator, out);
        }
    }

    fn check(&self) {
        for (id, entry) in &*self.entries {
            let is_storable = !matches!(
                entry.state,
                TransactionState::Dead | TransactionState::PrepareEpochFence
            );
            assert!(is_storable, "{id}: {:?} is never a stored state", entry.state);
            let open = entry.state == TransactionState::Ongoing || entry.is_prepared();
            assert!(
                open || entry.partitions.is_empty(),
                "{id}: has partitions but no open transaction"
            );
        }
    }
}
