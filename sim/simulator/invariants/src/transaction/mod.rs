//! Checks transactions: T1-T10.
//!
//! Three views are compared: what applications requested and received ([`client`]), what
//! coordinators decided ([`coordinator`]), and how the markers in committed logs end the records
//! ([`view`]).

mod client;
mod coordinator;
mod fencing;
mod late;
pub(crate) mod late_marker;
mod orphans;
mod partial;
mod replaced;
mod view;

use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::collections::CollectTree as _;
use seedlog::config::IsolationLevel;
use seedlog::event::{TransactionNote, TransactionState};
use seedlog::ids::{
    LeaderEpoch, NodeId, Offset, PartitionId, ProducerEpoch, ProducerId, TopicId, TopicName,
};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::fetch::FetchResponse;
use seedlog::metadata::Image;
use seedlog::op::{Outcome, Position};
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant, millis};

use super::Checkers;
use super::checks::{Check, CheckResults};
use super::known_issue::KnownIssue;
use super::naming;
use super::partition::Partition;
use super::payload::RecordId;
use super::retry::partition_id;
use super::shadow::{ShadowBatch, ShadowLog};
use crate::subject::{Detail, detail};
pub use client::{Decision, TransactionRef};
use coordinator::Committed;
pub use view::{Closed, PartitionTransactions, TransactionOutcome};

/// How long coordinators may take to find each other and the partition leaders when there are no
/// faults.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// The checkers' state for transactions.
#[derive(Clone, Debug, Default)]
pub struct Transactions {
    views: IndexMap<PartitionId, PartitionTransactions, FxBuildHasher>,
    coordinators: coordinator::CoordinatorLog,
    clients: client::Clients,
    fences: fencing::Fences,
    partial: partial::PartialCommits,
    pub ends: late::Ends,
    pub markers: late_marker::Markers,
    pub old_requests: replaced::OldRequests,
}

impl Transactions {
    /// Checks a committed data or control batch. If it is a marker, returns what it ends.
    pub fn committed(
        &mut self,
        id: PartitionId,
        named: Option<&(TopicName, i32)>,
        batch: &ShadowBatch,
        header: &BatchHeader,
        records: &[(RecordId, Offset)],
        checks: &mut CheckResults,
    ) -> Option<Closed> {
        if !header.is_transactional() {
            return None;
        }
        // A coordinator whose log lost an epoch reissues it.
        if !header.is_control() && !self.coordinators.is_untracked(header.producer_id) {
            self.fences.check_append(id, batch, header, checks);
        }
        let mut closed = {
            let view = self.views.entry(id).or_default();
            view.committed(batch, header, records, checks.now())?
        };
        let decided = self.coordinators.check_marker(id, named, &closed, checks);
        if self.coordinators.is_untracked(closed.producer) {
            self.clients.closed_unchecked(&closed);
        } else {
            self.clients.closed(id, &closed, decided, checks);
        }
        closed.decided = decided.map(|(_, at)| at);
        self.marked(id, &closed);
        Some(closed)
    }

    fn marked(&mut self, id: PartitionId, closed: &Closed) {
        if closed.commit {
            let decided = self.coordinators.decision(closed.producer, closed.epoch);
            let untracked = self.coordinators.is_untracked(closed.producer);
            let decided = decided.filter(|decided| decided.commit && !untracked);
            let decision = decided.map(|decided| (closed.producer, decided.at));
            self.partial.marked(id, closed.marker, decision, closed.open.is_some());
        }
    }

    /// Exempts a producer's markers from the comparison with its coordinator's decisions.
    pub fn exempt(&mut self, producer: ProducerId) {
        self.coordinators.lost(producer);
    }

    /// Returns whether no transaction is partially visible to `read_committed` consumers.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.partial.is_whole()
    }

    /// Returns the outcome of a batch's records.
    #[must_use]
    pub fn outcome(&self, id: PartitionId, batch: &ShadowBatch) -> TransactionOutcome {
        let Some(view) = self.views.get(&id) else { return TransactionOutcome::Visible };
        let header = BatchHeader::parse(&batch.bytes);
        header.map_or(TransactionOutcome::Visible, |header| view.outcome(&header))
    }

    /// Returns whether consumers with this isolation level should receive a batch's records.
    #[must_use]
    pub fn is_readable(&self, id: PartitionId, batch: &ShadowBatch, by: IsolationLevel) -> bool {
        match by {
            IsolationLevel::ReadUncommitted => true,
            IsolationLevel::ReadCommitted => self.outcome(id, batch) == TransactionOutcome::Visible,
        }
    }

    /// T4: a record that a `read_committed` consumer received is not aborted or undecided.
    pub fn check_read(
        &self,
        consumer: u32,
        id: PartitionId,
        offset: Offset,
        committed: &ShadowLog,
        checks: &mut CheckResults,
    ) {
        let Some(view) = self.views.get(&id) else { return };
        let Some(batch) = committed.at(offset).filter(|batch| batch.base <= offset) else { return };
        let Ok(header) = BatchHeader::parse(&batch.bytes) else { return };
        if !header.is_transactional() {
            return;
        }
        let outcome = view.outcome(&header);
        checks.expect(Check::NoAbortedRead, outcome == TransactionOutcome::Visible, || {
            let state = match outcome {
                TransactionOutcome::Visible => "committed",
                TransactionOutcome::Aborted => "aborted",
                TransactionOutcome::Undecided => "still open",
            };
            detail!(
                [consumer(consumer), at(id, offset)],
                "{} read {id} offset {offset} with read_committed, but its transaction (producer \
                 id {}, epoch {}) is {state}",
                naming::consumer(consumer),
                header.producer_id,
                header.producer_epoch
            )
        });
    }

    /// Returns the offset of a partition's first undecided record.
    #[must_use]
    pub fn first_open(&self, id: PartitionId) -> Option<Offset> {
        Some(self.views.get(&id)?.first_open()?.0)
    }

    /// Returns the offset below which committed records were passed to the application checks.
    #[must_use]
    pub fn shown(&self, id: PartitionId) -> Offset {
        self.views.get(&id).map_or(Offset::ZERO, |view| view.shown)
    }

    pub fn set_shown(&mut self, id: PartitionId, end: Offset) {
        self.views.entry(id).or_default().shown = end;
        self.partial.shown(id, end);
    }

    pub fn trimmed(&mut self, id: PartitionId, start: Offset) {
        if let Some(view) = self.views.get_mut(&id) {
            view.trimmed(start);
        }
    }

    pub fn removed(&mut self, topic: TopicId) {
        self.views.retain(|id, _| id.topic != topic);
        self.partial.removed(topic);
    }

    /// Records the partition that acknowledged a record, if the record is transactional.
    pub fn acknowledged(&mut self, record: RecordId, by: PartitionId) {
        self.clients.acknowledged(record, by);
    }

    /// Returns the number of remembered transactions.
    #[must_use]
    pub fn size(&self) -> usize {
        self.views.values().map(PartitionTransactions::size).sum::<usize>()
            + self.clients.size()
            + self.partial.size()
    }
}

/// Returns whether a coordinator partition lost more data than the protocol tolerates.
fn has_exempt_shard(
    image: &Image,
    partitions: &IndexMap<PartitionId, Partition, FxBuildHasher>,
    kind: CoordinatorKind,
) -> bool {
    let topic = image.names.get(kind.topic());
    partitions.iter().any(|(id, log)| log.exempt && Some(&id.topic) == topic)
}

fn still_open(id: PartitionId, first: Offset, producer: ProducerId) -> String {
    format!(
        "a transaction of producer id {producer} that began at {id} offset {first} is still open"
    )
}

impl Checkers {
    /// Records that an application sends a record in a transaction. Call it before the record can
    /// reach a log.
    pub fn transaction_sent(&mut self, transaction: TransactionRef, record: RecordId) {
        self.transactions.clients.sent(transaction, record);
    }

    /// Records that an application sends a group's offsets in a transaction.
    pub fn transaction_offsets(
        &mut self,
        transaction: TransactionRef,
        group: &str,
        positions: &[Position],
    ) {
        self.transactions.clients.offsets(transaction, group, positions);
    }

    /// Records that an application requests a commit or abort. Call it before the request can be
    /// sent.
    pub fn transaction_ending(&mut self, transaction: TransactionRef, decision: Decision) {
        self.transactions.clients.ending(transaction, decision);
    }

    /// Checks the outcome of an application's commit or abort.
    pub fn transaction_ended(
        &mut self,
        transaction: TransactionRef,
        decision: Decision,
        outcome: &Outcome,
    ) {
        // The decision may be lost between the first marker and the response.
        if self.transactions.clients.decided_for(transaction).is_some_and(|it| self.is_orphan(it)) {
            return;
        }
        let Checkers { transactions, groups, history, partitions, image, checks, .. } = self;
        let exempt = |id: PartitionId| partitions.get(&id).is_none_or(|log| log.exempt);
        let Transactions { clients, views, .. } = transactions;
        // A known Kafka issue may occur between the marker and the response.
        if checks.issues.any() && clients.first_marked(transaction).is_some_and(exempt) {
            return;
        }
        // Retention may delete a record before its transaction ends.
        let is_open =
            |record, id: PartitionId| views.get(&id).is_some_and(|view| view.is_open(record));
        let placed = |record, at: Option<PartitionId>| {
            history.is_placed(record) || at.is_some_and(|at| exempt(at) || is_open(record, at))
        };
        clients.ended(transaction, decision, outcome, placed, checks);
        let lost = has_exempt_shard(image, partitions, CoordinatorKind::Transaction);
        if decision == Decision::Commit && *outcome == Outcome::Done && !lost {
            let written = |group: &str, position: &Position| {
                let shard = seedlog::coordinator::shard_of(image, CoordinatorKind::Group, group);
                shard.is_none_or(exempt) || groups.is_written(group, position)
            };
            transactions.clients.check_offsets(transaction, written, checks);
        }
    }

    /// Describes a transaction that is still open and blocks `read_committed` consumers. Returns
    /// `None` if all have ended.
    #[must_use]
    pub fn open_transaction(&self) -> Option<String> {
        self.first_open_transaction().map(|(id, first, producer)| still_open(id, first, producer))
    }

    fn first_open_transaction(&self) -> Option<(PartitionId, Offset, ProducerId)> {
        let open = |(id, view): (&PartitionId, &PartitionTransactions)| {
            let (first, producer) = view.first_open()?;
            Some((*id, first, producer))
        };
        self.checked_views().find_map(open)
    }

    fn checked_views(&self) -> impl Iterator<Item = (&PartitionId, &PartitionTransactions)> {
        let judged = |id: &PartitionId| self.partitions.contains_key(id) && !self.may_hang(*id);
        self.transactions.views.iter().filter(move |(id, _)| judged(id))
    }

    /// T5: describes a transaction that has been open for too long, if any. An ongoing transaction
    /// may last until its timeout, when its coordinator aborts it. A decided transaction, or one
    /// without coordinator state, must end promptly.
    #[must_use]
    pub fn hanging_transaction(&self) -> Option<String> {
        let now = self.checks.now();
        let hangs = |producer: ProducerId, since: Instant| {
            let (ongoing, changed) = self.transactions.coordinators.status(producer);
            let (since, allowed) = match ongoing {
                true => (since, self.settings.transaction_limit),
                false => (since.max(changed), Duration::ZERO),
            };
            now.since(since) > allowed + SETTLE_TIME
        };
        let views = self.checked_views();
        let mut open = views.flat_map(|(id, view)| view.all_open().map(move |open| (id, open)));
        let (id, (producer, first, since)) =
            open.find(|(_, (producer, _, since))| hangs(*producer, *since))?;
        let for_ms = millis(now.since(since));
        Some(format!(
            "a transaction of producer id {producer} that began at {id} offset {first} is still \
             open after {}.{:03}s",
            for_ms / 1_000,
            for_ms % 1_000
        ))
    }

    /// Runs the final checks for T5 and T9.
    pub(super) fn transactions_ended(&mut self) {
        if self.transactions.views.is_empty() {
            return;
        }
        let open = self.first_open_transaction();
        let Checkers { transactions, partitions, image, checks, .. } = self;
        checks.expect(Check::NoHangingTransaction, open.is_none(), || {
            let Some((id, first, producer)) = open else { return Detail::default() };
            detail!([at(id, first)], "{}", still_open(id, first, producer))
        });
        // If decisions were lost, a transaction that was reported as committed may be aborted.
        if !has_exempt_shard(image, partitions, CoordinatorKind::Transaction) {
            let exempt = |id: PartitionId| partitions.get(&id).is_none_or(|log| log.exempt);
            transactions.clients.run_ended(exempt, checks);
        }
    }

    pub(super) fn on_transaction_note(&mut self, note: &Arc<TransactionNote>) {
        if note.from.decision().is_some() && !note.committed {
            self.transactions.markers.completed(note.producer_id);
        }
        let is_late = self.transactions.ends.is_late(self.checks.event(), note.producer_id);
        let decides = !note.committed && note.to.decision().is_some();
        if decides && is_late && self.checks.issues.excuse(KnownIssue::LateEnd) {
            // The request ends part of the next transaction, which may corrupt any dependent data.
            self.partitions.values_mut().for_each(|partition| partition.exempt = true);
        }
        let Checkers { transactions, image, partitions, checks, .. } = self;
        let Some(topic) = image.names.get(CoordinatorKind::Transaction.topic()) else { return };
        let Some(log) = partitions.get(&PartitionId { topic: *topic, partition: note.shard })
        else {
            return;
        };
        if log.exempt {
            // Decisions may be lost, so this producer's markers can no longer be checked.
            transactions.coordinators.lost(note.producer_id);
            return;
        }
        if note.committed {
            transactions.coordinators.claimed(note, log.true_high_watermark(), checks);
        } else {
            transactions.coordinators.appended(note, checks);
            // A log with one replica commits a record before its coordinator reports it.
            if transactions.coordinators.is_committed(note) {
                let at = note.offset;
                self.decisions_committed(note.shard, at, at, note.coordinator_epoch);
            }
        }
    }

    /// Checks the committed records of `__transaction_state` between two offsets.
    pub(super) fn decisions_committed(
        &mut self,
        shard: i32,
        base: Offset,
        last: Offset,
        epoch: LeaderEpoch,
    ) {
        // Only user-defined invariants need consistent cuts.
        let watched = self.applications.watches_cuts();
        let coordinators = &mut self.transactions.coordinators;
        for Committed { note, completes } in
            coordinators.committed(shard, base, last, epoch, &mut self.checks)
        {
            if let Some((producer, partitions)) = completes {
                self.check_complete(&note, producer, &partitions);
            }
            let Transactions { fences, partial, .. } = &mut self.transactions;
            if note.to.decision().is_some() {
                fences.check_decision(&note, &mut self.checks);
            }
            fences.record_producer_id(&note);
            if watched && note.to == TransactionState::PrepareCommit {
                let id = |(topic, partition): &(TopicName, i32)| {
                    let topic = *self.image.names.get(topic)?;
                    let id = PartitionId { topic, partition: *partition };
                    let data = seedlog::coordinator::kind_of(&self.image, id).is_none();
                    data.then_some(id)
                };
                let partitions = note.partitions.iter().filter_map(id).collect_tree();
                partial.decided((note.producer_id, note.offset), partitions);
            }
        }
    }

    /// T1: a transaction completes only after all its markers are written, and before the
    /// producer's next one begins.
    fn check_complete(
        &mut self,
        note: &TransactionNote,
        producer: ProducerId,
        partitions: &[(TopicName, i32)],
    ) {
        let open = partitions.iter().find_map(|(topic, partition)| {
            let id = PartitionId { topic: *self.image.names.get(topic)?, partition: *partition };
            self.partitions.get(&id).filter(|log| !log.exempt)?;
            let since = self.transactions.views.get(&id)?.open_since(producer)?;
            Some((id, since))
        });
        self.checks.expect(Check::LegalTransition, open.is_none(), || {
            let Some((id, since)) = open else { return Detail::default() };
            detail!(
                [process(&note.transactional_id), at(id, since)],
                "the coordinator of {:?} writes {:?}, but no marker has ended the records of \
                 producer id {producer} from {id} offset {since}",
                note.transactional_id,
                note.to
            )
        });
    }

    /// Records the epoch that a coordinator returned to a producer.
    pub(super) fn on_init_producer_id(&mut self, producer: ProducerId, epoch: ProducerEpoch) {
        self.transactions.fences.record_epoch(producer, epoch);
    }

    /// T6: the last stable offset in a Fetch response does not pass an open transaction.
    pub(super) fn on_fetch_response(&mut self, node: NodeId, response: &FetchResponse) {
        if self.transactions.views.is_empty() {
            return;
        }
        for fetched in &response.partitions {
            if !fetched.error.is_ok() {
                continue;
            }
            let id = partition_id(&self.image, &fetched.topic, fetched.partition);
            let Some((id, view)) = id.and_then(|id| Some((id, self.transactions.views.get(&id)?)))
            else {
                continue;
            };
            let Some(log) = self.partitions.get(&id).filter(|log| !log.exempt) else { continue };
            let bound = log.first_undecided(view).unwrap_or(log.true_high_watermark());
            let stable = fetched.last_stable_offset;
            self.checks.expect(Check::LastStableBound, stable <= bound, || {
                detail!(
                    [server(node), at(id, bound)],
                    "{} reports {stable} as the last stable offset, but {id} offset {bound} is \
                     in an open transaction or not yet committed",
                    naming::server(node)
                )
            });
        }
    }
}
