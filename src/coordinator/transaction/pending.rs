//! Transitions that are appended but not yet committed, and the actions that follow their commit.

use alloc::sync::Arc;

use crate::coordinator::transaction::entry::{Entry, is_legal};
use crate::coordinator::transaction::{TransactionCoordinator, decide, record};
use crate::coordinator::{Context, Journal, Requester, refuse, respond};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event, TransactionNote, TransactionState};
use crate::ids::{ConnId, Offset, ProducerId};
use crate::machine::Effects;
use crate::message::{Request, Response};
use crate::record::Builder;
use crate::time::Instant;

/// A transition that is appended but not yet committed.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    /// The new entry, or `None` if the transactional id is being removed.
    entry: Option<Entry>,
    /// The offset of the record.
    pub offset: Offset,
    waiting: Option<Waiting>,
}

/// The request that caused a transition, and its response.
#[derive(Clone, Debug)]
pub(super) struct Waiting {
    pub to: Requester,
    pub request: Arc<Request>,
    /// The response to send once the transition is committed.
    pub response: Response,
    /// When the client receives a retriable error if the transition is still not committed.
    pub until: Instant,
}

impl Pending {
    /// Returns when the waiting request times out.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.as_ref().map(|waiting| waiting.until)
    }

    pub(super) fn hang_up(&mut self, conn: ConnId) {
        if self.waiting.as_ref().is_some_and(|waiting| waiting.to.0 == conn) {
            self.waiting = None;
        }
    }

    /// Sends an error response to the waiting request, if any.
    pub(super) fn refuse(self, error: ErrorCode, out: &mut Effects) {
        if let Some(waiting) = self.waiting {
            refuse(waiting.to, &waiting.request, error, out);
        }
    }
}

/// Maps a log append error to the error for the client (KIP-98).
pub(super) fn append_error(error: ErrorCode) -> ErrorCode {
    let not_coordinator = [ErrorCode::NotLeaderOrFollower, ErrorCode::KafkaStorageError];
    let too_large = [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge];
    if not_coordinator.contains(&error) {
        ErrorCode::NotCoordinator
    } else if too_large.contains(&error) {
        ErrorCode::UnknownServerError
    } else {
        ErrorCode::CoordinatorNotAvailable
    }
}

/// A pending transition, for checkers.
#[derive(Clone, Copy, Debug)]
pub struct Transition<'a> {
    /// The new entry, or `None` if the transactional id is being removed.
    pub entry: Option<&'a Entry>,
    /// The response that waits for the commit.
    pub response: Option<&'a Response>,
}

impl TransactionCoordinator {
    /// Returns the pending transition of a transactional id.
    #[must_use]
    pub fn transition(&self, id: &str) -> Option<Transition<'_>> {
        self.pending.get(id).map(|pending| Transition {
            entry: pending.entry.as_ref(),
            response: pending.waiting.as_ref().map(|waiting| &waiting.response),
        })
    }

    /// Appends the record of a transition and makes it the pending transition.
    ///
    /// # Errors
    /// Returns the error for the client if the append fails. The entry is then unchanged.
    pub(super) fn transit(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        id: &Arc<str>,
        entry: Option<Entry>,
        waiting: Option<Waiting>,
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        assert!(!self.pending.contains_key(id), "at most one transition is pending");
        let known = self.entries.get(id);
        // Only the latest producer id change is kept. A producer that missed more than one is a
        // zombie.
        let entry = entry.map(|entry| {
            let previous_producer_id = known.map_or(entry.producer_id, |known| known.producer_id);
            Entry { previous_producer_id, ..entry }
        });
        let from = known.map_or(TransactionState::Empty, |entry| entry.state);
        let to = entry.as_ref().map_or(TransactionState::Dead, |entry| entry.state);
        let broken = ctx.defects.has(Defect::NewTxnBeforeComplete);
        assert!(broken || is_legal(from, to), "{id}: invalid transition from {from:?} to {to:?}");
        if let Some(entry) = &entry {
            let kept = self.entries.get(id).map(|known| known.producer_epoch);
            let epoch = entry.producer_epoch;
            // The log may have been written with a higher epoch limit.
            let given = epoch <= Self::rules(ctx).epoch_max || kept == Some(epoch);
            assert!(given, "{id}: epoch {epoch} exceeds the maximum");
        }
        let mut batch = Builder::new();
        let value = entry.as_ref().map(record::encode_value);
        batch.append(ctx.now.wall, Some(&record::encode_key(id)), value.as_deref());
        let offset = journal.append(&batch.build(), out).map_err(append_error)?;
        let pending = Pending { entry, offset, waiting };
        self.note(id, from, &pending, false, out);
        self.pending.insert(Arc::clone(id), pending);
        // KIP-98: an uncommitted decision may be lost with this coordinator, and the next
        // coordinator may decide differently.
        if to.decision().is_some() && ctx.defects.has(Defect::TcDecideBeforeDurable) {
            self.settle(ctx, journal, id, out);
        }
        Ok(())
    }

    /// Applies a committed transition and sends the waiting response.
    pub(super) fn settle(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        id: &Arc<str>,
        out: &mut Effects,
    ) {
        let pending = self.pending.remove(id).expect("the transition is pending");
        let from = self.entries.get(id).map_or(TransactionState::Empty, |entry| entry.state);
        self.note(id, from, &pending, true, out);
        let Pending { entry, waiting, .. } = pending;
        let Some(entry) = entry else {
            Arc::make_mut(&mut self.entries).remove(id);
            return;
        };
        let rotated = |known: &Arc<Entry>| known.producer_id != entry.producer_id;
        if self.entries.get(id).is_some_and(rotated) {
            out.note(Event::Sometimes(CoveragePoint::ProducerIdRotated));
        }
        let decided = entry.is_prepared();
        self.insert(Arc::clone(id), Arc::new(entry));
        if let Some(waiting) = waiting {
            respond(waiting.to, waiting.response, out);
        }
        if decided {
            self.send_markers(ctx, journal, id, out);
        }
    }

    /// Sends the markers of a prepared transaction. A transaction without partitions completes
    /// immediately.
    pub(super) fn send_markers(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        id: &Arc<str>,
        out: &mut Effects,
    ) {
        let entry = Arc::clone(self.entries.get(id).expect("decided"));
        if self.markers.begin(self.shard, self.epoch, id, &entry) {
            self.complete(ctx, journal, id, out);
        }
    }

    /// Completes a transaction whose markers are all written. If the append fails, the sweep
    /// retries.
    pub(super) fn complete(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        id: &Arc<str>,
        out: &mut Effects,
    ) {
        let Some(entry) = self.entries.get(id).filter(|entry| entry.is_prepared()) else { return };
        let entry = decide::complete(entry, Self::rules(ctx));
        if self.transit(ctx, journal, id, Some(entry), None, out).is_err() {
            self.sweep.incomplete(ctx, id);
        }
    }

    /// Fails the requests that have timed out. Their transitions stay pending, because the records
    /// may still be committed.
    pub(super) fn give_up_waiting(&mut self, ctx: &Context<'_>, out: &mut Effects) {
        let forgets = ctx.defects.has(Defect::TcForgetsLateAppend);
        self.pending.retain(|_, pending| {
            let late = pending.waiting.take_if(|each| each.until <= ctx.now.mono);
            let Some(late) = late else { return true };
            refuse(late.to, &late.request, ErrorCode::CoordinatorNotAvailable, out);
            !forgets
        });
    }

    fn note(
        &self,
        id: &Arc<str>,
        from: TransactionState,
        pending: &Pending,
        committed: bool,
        out: &mut Effects,
    ) {
        let old = self.entries.get(id).map(Arc::as_ref);
        let entry = pending.entry.as_ref().or(old);
        let partitions = entry.map(|entry| entry.partitions.iter().cloned().collect());
        out.note(Event::Transaction(Arc::new(TransactionNote {
            transactional_id: Arc::clone(id),
            producer_id: entry.map_or(ProducerId::NONE, |entry| entry.producer_id),
            producer_epoch: entry.map_or_else(Default::default, |entry| entry.producer_epoch),
            from,
            to: pending.entry.as_ref().map_or(TransactionState::Dead, |entry| entry.state),
            shard: self.shard,
            offset: pending.offset,
            coordinator_epoch: self.epoch,
            committed,
            partitions: partitions.unwrap_or_default(),
        })));
    }
}
