//! Checks transactions as their applications see them: T2, T3, T9 and G1b.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{Offset, PartitionId, ProducerId};
use seedlog::op::{Outcome, Position};

use super::super::checks::{Check, CheckResults};
use super::super::naming;
use super::super::payload::RecordId;
use super::view::Closed;
use crate::subject::{Subject, detail};

/// The number of remembered transactions. The oldest are evicted first, to bound memory.
const MAX_TRANSACTIONS: usize = 1 << 13;

/// Identifies an application's transaction by its session (as in [`RecordId::source`]) and its
/// number in that session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionRef {
    pub source: u32,
    pub number: u64,
}

/// Formats as `2 of p1`, to follow the word "transaction".
impl fmt::Display for TransactionRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.number, naming::producer(self.source))
    }
}

/// Whether a transaction commits or aborts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Decision {
    Commit,
    Abort,
}

impl Decision {
    fn of(commit: bool) -> Self {
        if commit { Decision::Commit } else { Decision::Abort }
    }

    fn done(self) -> &'static str {
        match self {
            Decision::Commit => "committed",
            Decision::Abort => "aborted",
        }
    }
}

/// The transaction outcome that was reported to an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReportedOutcome {
    Done(Decision),
    /// The commit definitely did not happen.
    NotCommitted,
    Unknown,
}

/// A coordinator's decision: the producer ID and the offset in the coordinator's log.
pub type DecisionId = (ProducerId, Offset);

#[derive(Clone, Debug, Default)]
struct Transaction {
    /// The sent records that no marker has ended yet, each with the partition that acknowledged it.
    missing: IndexMap<RecordId, Option<PartitionId>, FxBuildHasher>,
    /// The decision that the application last requested.
    requested: Option<Decision>,
    reported: Option<ReportedOutcome>,
    /// The decision and position of the first marker that ended records of this transaction.
    end: Option<(Decision, PartitionId, Offset)>,
    /// The coordinator's decision that the first marker carried out.
    decided: Option<DecisionId>,
    /// The partitions in which a marker has ended records of this transaction.
    ended_in: Vec<PartitionId>,
    /// The consumer offsets that the transaction commits.
    offsets: Vec<(Arc<str>, Position)>,
}

/// All remembered transactions.
#[derive(Clone, Debug, Default)]
pub struct Clients {
    transactions: IndexMap<TransactionRef, Transaction, FxBuildHasher>,
    /// The transaction of each record that no marker has ended yet.
    owners: IndexMap<RecordId, TransactionRef, FxBuildHasher>,
    /// The transaction that each decision ended.
    decisions: IndexMap<DecisionId, TransactionRef, FxBuildHasher>,
}

/// Describes a record, with its partition if it was acknowledged.
fn sent_to(record: RecordId, partition: Option<PartitionId>) -> String {
    match partition {
        Some(partition) => format!("record {record} for {partition}"),
        None => format!("record {record}"),
    }
}

/// Adds a record, and the partition that acknowledged it, to a subject.
fn add_sent(subject: Subject, sent: (&RecordId, &Option<PartitionId>)) -> Subject {
    let (record, partition) = sent;
    subject.record(*record).maybe(*partition, Subject::partition)
}

impl Clients {
    fn transaction(&mut self, id: TransactionRef) -> &mut Transaction {
        if self.transactions.len() > 2 * MAX_TRANSACTIONS {
            for (_, old) in self.transactions.drain(..MAX_TRANSACTIONS) {
                for record in old.missing.into_keys() {
                    self.owners.swap_remove(&record);
                }
            }
        }
        self.transactions.entry(id).or_default()
    }

    /// Records that an application sends a record in a transaction.
    pub fn sent(&mut self, id: TransactionRef, record: RecordId) {
        self.transaction(id).missing.insert(record, None);
        self.owners.insert(record, id);
    }

    /// Records the partition that acknowledged a record, if the record is transactional.
    pub fn acknowledged(&mut self, record: RecordId, by: PartitionId) {
        let Some(id) = self.owners.get(&record) else { return };
        let transaction = self.transactions.get_mut(id);
        if let Some(at) = transaction.and_then(|each| each.missing.get_mut(&record)) {
            *at = Some(by);
        }
    }

    /// Records the consumer offsets that an application sends in a transaction.
    pub fn offsets(&mut self, id: TransactionRef, group: &str, positions: &[Position]) {
        let group: Arc<str> = Arc::from(group);
        let positions = positions.iter().map(|position| (Arc::clone(&group), position.clone()));
        self.transaction(id).offsets.extend(positions);
    }

    /// T10: the offsets of a committed transaction are in the group's log.
    pub fn check_offsets(
        &mut self,
        id: TransactionRef,
        written: impl Fn(&str, &Position) -> bool,
        checks: &mut CheckResults,
    ) {
        // The last offset for each partition takes effect.
        let mut last: BTreeMap<(&str, &str, i32), &Position> = BTreeMap::new();
        let offsets = std::mem::take(&mut self.transaction(id).offsets);
        for (group, position) in &offsets {
            last.insert((group, &position.topic, position.partition), position);
        }
        for ((group, topic, partition), position) in last {
            checks.expect(Check::OffsetOutputAtomic, written(group, position), || {
                detail!(
                    [transaction(id), group(group), at_topic(topic, partition, position.offset)],
                    "transaction {id} was reported as committed, but its commit of \
                     {topic}-{partition} offset {} for group {group:?} is not in \
                     __consumer_offsets",
                    position.offset
                )
            });
        }
    }

    /// Records that an application requests a commit or abort.
    pub fn ending(&mut self, id: TransactionRef, decision: Decision) {
        self.transaction(id).requested = Some(decision);
    }

    /// Returns the partition of the first marker that ended records of a transaction.
    pub fn first_marked(&self, id: TransactionRef) -> Option<PartitionId> {
        self.transactions.get(&id)?.end.map(|(_, partition, _)| partition)
    }

    /// Returns the producer ID of the decision behind a transaction's first marker.
    pub fn decided_for(&self, id: TransactionRef) -> Option<ProducerId> {
        self.transactions.get(&id)?.decided.map(|(producer, _)| producer)
    }

    /// Checks the outcome that an application received. `placed` returns whether a record that a
    /// partition acknowledged is, or may have been, in a committed log.
    pub fn ended(
        &mut self,
        id: TransactionRef,
        decision: Decision,
        outcome: &Outcome,
        placed: impl Fn(RecordId, Option<PartitionId>) -> bool,
        checks: &mut CheckResults,
    ) {
        let reported = match outcome {
            Outcome::Done => ReportedOutcome::Done(decision),
            Outcome::Failed(_) if decision == Decision::Commit => ReportedOutcome::NotCommitted,
            // A failed abort proves nothing. The coordinator may have already aborted, after a
            // timeout or for a new producer.
            Outcome::Failed(_)
            | Outcome::Unknown(_)
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => ReportedOutcome::Unknown,
        };
        let transaction = self.transaction(id);
        transaction.reported = Some(reported);
        transaction.check_outcome(id, checks);
        if reported == ReportedOutcome::Done(Decision::Commit) {
            let lost = transaction.missing.iter().find(|(record, at)| !placed(**record, **at));
            checks.expect(Check::OutcomeTruth, lost.is_none(), || {
                let sent = lost.map(|(record, at)| sent_to(*record, *at)).unwrap_or_default();
                detail!(
                    [transaction(id), maybe(lost, add_sent)],
                    "transaction {id} was reported as committed, but its {sent} is not in any \
                     committed log"
                )
            });
        }
    }

    /// Checks a marker that ended records. `decided` is the coordinator's decision that it carries
    /// out.
    pub fn closed(
        &mut self,
        partition: PartitionId,
        closed: &Closed,
        decided: Option<DecisionId>,
        checks: &mut CheckResults,
    ) {
        let Some(open) = &closed.open else { return };
        let mut owner = None;
        for (record, offset) in &open.records {
            let Some(id) = self.owners.swap_remove(record) else { continue };
            // A marker without a decision was already reported.
            let same = *owner.get_or_insert(id) == id || decided.is_none();
            checks.expect(Check::MarkerAttribution, same, || {
                let first = owner;
                let owner = first.map(|first| first.to_string()).unwrap_or_default();
                detail!(
                    [
                        at(partition, closed.marker),
                        transaction(id),
                        maybe(first, Subject::transaction),
                        record(*record),
                        offset(*offset)
                    ],
                    "the marker at {partition} offset {} ends both transaction {owner} and \
                     transaction {id} (record {record} at offset {offset})",
                    closed.marker
                )
            });
            if let Some(transaction) = self.transactions.get_mut(&id) {
                transaction.missing.swap_remove(record);
            }
        }
        let Some(id) = owner else { return };
        self.attribute(id, partition, closed, decided, checks);
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        transaction.close(id, partition, closed, checks);
    }

    /// Applies a marker without checks, for a producer whose decisions may be lost.
    pub fn closed_unchecked(&mut self, closed: &Closed) {
        for (record, _) in closed.open.iter().flat_map(|open| &open.records) {
            let owner = self.owners.swap_remove(record);
            if let Some(transaction) = owner.and_then(|id| self.transactions.get_mut(&id)) {
                transaction.missing.swap_remove(record);
            }
        }
    }

    /// T2: each transaction has one decision, and each decision has one transaction.
    fn attribute(
        &mut self,
        id: TransactionRef,
        partition: PartitionId,
        closed: &Closed,
        decided: Option<DecisionId>,
        checks: &mut CheckResults,
    ) {
        let Some(decided) = decided else { return };
        if self.decisions.len() > 2 * MAX_TRANSACTIONS {
            self.decisions.drain(..MAX_TRANSACTIONS);
        }
        let owner = *self.decisions.entry(decided).or_insert(id);
        let marker = closed.marker;
        checks.expect(Check::MarkerAttribution, owner == id, || {
            detail!(
                [at(partition, marker), transaction(id), transaction(owner)],
                "the marker at {partition} offset {marker} ends records of transaction {id}, but \
                 its coordinator wrote it to end transaction {owner}"
            )
        });
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        let first = *transaction.decided.get_or_insert(decided);
        checks.expect(Check::MarkerAttribution, first == decided, || {
            detail!(
                [at(partition, marker), transaction(id)],
                "transaction {id} is decided twice, at offsets {} and {} of its coordinator's log; \
                 the marker at {partition} offset {marker} carries out the second",
                first.1,
                decided.1
            )
        });
    }

    /// T9: at the end of the run, every record of a committed transaction is visible. `exempt`
    /// returns whether a partition lost more data than the protocol tolerates.
    pub fn run_ended(&self, exempt: impl Fn(PartitionId) -> bool, checks: &mut CheckResults) {
        for (id, transaction) in &self.transactions {
            if transaction.reported != Some(ReportedOutcome::Done(Decision::Commit)) {
                continue;
            }
            let mut missing = transaction.missing.iter();
            let missing = missing.find(|(_, at)| !at.is_some_and(&exempt));
            checks.expect(Check::OutcomeTruth, missing.is_none(), || {
                let sent = missing.map(|(record, at)| sent_to(*record, *at)).unwrap_or_default();
                detail!(
                    [transaction(*id), maybe(missing, add_sent)],
                    "transaction {id} was reported as committed, but its {sent} never became \
                     visible"
                )
            });
        }
    }

    /// Returns the number of remembered transactions.
    pub fn size(&self) -> usize {
        self.transactions.len()
    }
}

impl Transaction {
    fn close(
        &mut self,
        id: TransactionRef,
        partition: PartitionId,
        closed: &Closed,
        checks: &mut CheckResults,
    ) {
        let decision = Decision::of(closed.commit);
        let marker = closed.marker;
        checks.expect(
            Check::MarkerAttribution,
            decision == Decision::Abort || self.requested == Some(Decision::Commit),
            || {
                detail!(
                    [at(partition, marker), transaction(id)],
                    "the marker at {partition} offset {marker} commits transaction {id}, but its \
                     application has not requested a commit"
                )
            },
        );
        let twice = self.ended_in.contains(&partition);
        checks.expect(Check::IntermediateRead, !twice, || {
            detail!(
                [at(partition, marker), transaction(id)],
                "transaction {id} ends a second time at {partition} offset {marker}, so \
                 consumers could see only part of it"
            )
        });
        self.ended_in.push(partition);
        let (first, there, at) = *self.end.get_or_insert((decision, partition, marker));
        checks.expect(Check::AtomicVisibility, first == decision, || {
            detail!(
                [at(there, at), at(partition, marker), transaction(id)],
                "transaction {id} is {} by the marker at {there} offset {at}, but {} by the marker \
                 at {partition} offset {marker}",
                first.done(),
                decision.done()
            )
        });
        self.check_outcome(id, checks);
    }

    /// T9: the reported outcome matches the markers.
    fn check_outcome(&self, id: TransactionRef, checks: &mut CheckResults) {
        let Some(reported) = self.reported else {
            return;
        };
        let Some((end, partition, marker)) = self.end else {
            return;
        };
        let (holds, reported) = match reported {
            ReportedOutcome::Done(decision) => (decision == end, decision.done()),
            ReportedOutcome::NotCommitted => (end != Decision::Commit, "definitely not committed"),
            ReportedOutcome::Unknown => return,
        };
        checks.expect(Check::OutcomeTruth, holds, || {
            detail!(
                [at(partition, marker), transaction(id)],
                "transaction {id} was reported as {reported}, but the marker at {partition} offset \
                 {marker} {} it",
                end.done()
            )
        });
    }
}
