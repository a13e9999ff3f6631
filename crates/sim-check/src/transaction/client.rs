//! Transactions as their applications know them: T2, T3, T9 and G1b.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{Offset, PartitionId, ProducerId};
use seedlog::op::{Outcome, Position};

use super::super::payload::RecordId;
use super::super::tally::{Check, Tally};
use super::super::words;
use super::view::Closed;

/// Transactions remembered, oldest forgotten first: bounds memory in endless runs.
const REMEMBERED: usize = 1 << 13;

/// One transaction of an application: the session that began it (as in [`RecordId::source`]), and
/// its number there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionRef {
    pub source: u32,
    pub number: u64,
}

/// `2 of p1`, to follow the word transaction.
impl fmt::Display for TransactionRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.number, words::producer(self.source))
    }
}

/// How a transaction is to end.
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

/// What an application was told of its transaction's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndAnswer {
    Done(Decision),
    /// Its commit surely has not happened.
    NotCommitted,
    Unknown,
}

/// A decision of a coordinator: the producer id, and the offset in the coordinator's log.
pub type DecisionId = (ProducerId, Offset);

#[derive(Clone, Debug, Default)]
struct Transaction {
    /// Records sent that no marker has ended yet, with the partition that acknowledged them.
    missing: IndexMap<RecordId, Option<PartitionId>, FxBuildHasher>,
    /// What the application asked for last.
    asked: Option<Decision>,
    told: Option<EndAnswer>,
    /// How the first marker ended records of it, and where.
    fate: Option<(Decision, PartitionId, Offset)>,
    /// The coordinator's decision that the first marker carried out.
    decided: Option<DecisionId>,
    /// Partitions in which a marker has ended records of it.
    ended_in: Vec<PartitionId>,
    /// Consumer offsets that are committed with it.
    offsets: Vec<(Arc<str>, Position)>,
}

/// All transactions that are remembered.
#[derive(Clone, Debug, Default)]
pub struct Clients {
    transactions: IndexMap<TransactionRef, Transaction, FxBuildHasher>,
    /// The transaction of each record that no marker has ended yet.
    owners: IndexMap<RecordId, TransactionRef, FxBuildHasher>,
    /// The transaction that each decision has ended.
    decisions: IndexMap<DecisionId, TransactionRef, FxBuildHasher>,
}

/// For reports: a record, with its partition if one has acknowledged it.
fn sent_to(record: RecordId, partition: Option<PartitionId>) -> String {
    match partition {
        Some(partition) => format!("record {record} for {partition}"),
        None => format!("record {record}"),
    }
}

impl Clients {
    fn transaction(&mut self, id: TransactionRef) -> &mut Transaction {
        if self.transactions.len() > 2 * REMEMBERED {
            for (_, old) in self.transactions.drain(..REMEMBERED) {
                for record in old.missing.into_keys() {
                    self.owners.swap_remove(&record);
                }
            }
        }
        self.transactions.entry(id).or_default()
    }

    /// An application sends a record in a transaction.
    pub fn sent(&mut self, id: TransactionRef, record: RecordId) {
        self.transaction(id).missing.insert(record, None);
        self.owners.insert(record, id);
    }

    /// A record was acknowledged, perhaps one of a transaction.
    pub fn acknowledged(&mut self, record: RecordId, by: PartitionId) {
        let Some(id) = self.owners.get(&record) else { return };
        let transaction = self.transactions.get_mut(id);
        if let Some(at) = transaction.and_then(|each| each.missing.get_mut(&record)) {
            *at = Some(by);
        }
    }

    /// An application commits consumer offsets with a transaction.
    pub fn offsets(&mut self, id: TransactionRef, group: &str, positions: &[Position]) {
        let group: Arc<str> = Arc::from(group);
        let positions = positions.iter().map(|position| (Arc::clone(&group), position.clone()));
        self.transaction(id).offsets.extend(positions);
    }

    /// T10. The offsets that a committed transaction has sent are in the group's log.
    pub fn check_offsets(
        &mut self,
        id: TransactionRef,
        written: impl Fn(&str, &Position) -> bool,
        tally: &mut Tally,
    ) {
        // Of several offsets for one partition the last counts.
        let mut last: BTreeMap<(&str, &str, i32), &Position> = BTreeMap::new();
        let offsets = std::mem::take(&mut self.transaction(id).offsets);
        for (group, position) in &offsets {
            last.insert((group, &position.topic, position.partition), position);
        }
        for ((group, topic, partition), position) in last {
            tally.expect(Check::OffsetOutputAtomic, written(group, position), || {
                format!(
                    "transaction {id} was reported as committed, but its commit of \
                     {topic}-{partition} offset {} for group {group:?} is not in \
                     __consumer_offsets",
                    position.offset
                )
            });
        }
    }

    /// An application asks for the end of a transaction.
    pub fn ending(&mut self, id: TransactionRef, decision: Decision) {
        self.transaction(id).asked = Some(decision);
    }

    /// The partition in which a marker has first ended records of a transaction.
    pub fn first_marked(&self, id: TransactionRef) -> Option<PartitionId> {
        self.transactions.get(&id)?.fate.map(|(_, partition, _)| partition)
    }

    /// The producer id of the decision that the first marker of a transaction has carried out.
    pub fn decided_for(&self, id: TransactionRef) -> Option<ProducerId> {
        self.transactions.get(&id)?.decided.map(|(producer, _)| producer)
    }

    /// The application has its answer. `placed`: whether a record, acknowledged by that partition,
    /// is in a committed log, or may have been.
    pub fn ended(
        &mut self,
        id: TransactionRef,
        decision: Decision,
        outcome: &Outcome,
        placed: impl Fn(RecordId, Option<PartitionId>) -> bool,
        tally: &mut Tally,
    ) {
        let told = match outcome {
            Outcome::Done => EndAnswer::Done(decision),
            Outcome::Failed(_) if decision == Decision::Commit => EndAnswer::NotCommitted,
            // An abort that fails says little: the coordinator may have aborted already, by timeout
            // or for a new producer.
            Outcome::Failed(_)
            | Outcome::Unknown(_)
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => EndAnswer::Unknown,
        };
        let transaction = self.transaction(id);
        transaction.told = Some(told);
        transaction.check_truth(id, tally);
        if told == EndAnswer::Done(Decision::Commit) {
            let lost = transaction.missing.iter().find(|(record, at)| !placed(**record, **at));
            tally.expect(Check::OutcomeTruth, lost.is_none(), || {
                let lost = lost.map(|(record, at)| sent_to(*record, *at)).unwrap_or_default();
                format!(
                    "transaction {id} was reported as committed, but its {lost} is in no committed \
                     log"
                )
            });
        }
    }

    /// A marker ended records. `decided`: the coordinator's decision that it carries out.
    pub fn closed(
        &mut self,
        partition: PartitionId,
        closed: &Closed,
        decided: Option<DecisionId>,
        tally: &mut Tally,
    ) {
        let Some(open) = &closed.open else { return };
        let mut owner = None;
        for (record, offset) in &open.records {
            let Some(id) = self.owners.swap_remove(record) else { continue };
            // A marker without a decision was reported already.
            let same = *owner.get_or_insert(id) == id || decided.is_none();
            tally.expect(Check::MarkerAttribution, same, || {
                let owner = owner.map(|owner| owner.to_string()).unwrap_or_default();
                format!(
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
        self.attribute(id, partition, closed, decided, tally);
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        transaction.close(id, partition, closed, tally);
    }

    /// A marker ended records of a producer whose decisions may be lost: any end may come of that.
    pub fn closed_somehow(&mut self, closed: &Closed) {
        for (record, _) in closed.open.iter().flat_map(|open| &open.records) {
            let owner = self.owners.swap_remove(record);
            if let Some(transaction) = owner.and_then(|id| self.transactions.get_mut(&id)) {
                transaction.missing.swap_remove(record);
            }
        }
    }

    /// T2: one decision for each transaction, one transaction for each decision.
    fn attribute(
        &mut self,
        id: TransactionRef,
        partition: PartitionId,
        closed: &Closed,
        decided: Option<DecisionId>,
        tally: &mut Tally,
    ) {
        let Some(decided) = decided else { return };
        if self.decisions.len() > 2 * REMEMBERED {
            self.decisions.drain(..REMEMBERED);
        }
        let owner = *self.decisions.entry(decided).or_insert(id);
        let marker = closed.marker;
        tally.expect(Check::MarkerAttribution, owner == id, || {
            format!(
                "the marker at {partition} offset {marker} ends records of transaction {id}, but \
                 its coordinator wrote it to end transaction {owner}"
            )
        });
        let Some(transaction) = self.transactions.get_mut(&id) else { return };
        let first = *transaction.decided.get_or_insert(decided);
        tally.expect(Check::MarkerAttribution, first == decided, || {
            format!(
                "transaction {id} is decided twice, at offsets {} and {} of its coordinator's log; \
                 the marker at {partition} offset {marker} carries out the second",
                first.1, decided.1
            )
        });
    }

    /// At the end: what was committed is visible, all of it. `excused`: a partition has lost more
    /// than it promises to survive.
    pub fn run_ended(&self, excused: impl Fn(PartitionId) -> bool, tally: &mut Tally) {
        for (id, transaction) in &self.transactions {
            if transaction.told != Some(EndAnswer::Done(Decision::Commit)) {
                continue;
            }
            let mut missing = transaction.missing.iter();
            let missing = missing.find(|(_, at)| !at.is_some_and(&excused));
            tally.expect(Check::OutcomeTruth, missing.is_none(), || {
                let missing = missing.map(|(record, at)| sent_to(*record, *at)).unwrap_or_default();
                format!(
                    "transaction {id} was reported as committed, but its {missing} never became \
                     visible"
                )
            });
        }
    }

    /// How many transactions it remembers.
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
        tally: &mut Tally,
    ) {
        let (decision, marker) = (Decision::of(closed.commit), closed.marker);
        tally.expect(
            Check::MarkerAttribution,
            decision == Decision::Abort || self.asked == Some(Decision::Commit),
            || {
                format!(
                    "the marker at {partition} offset {marker} commits transaction {id}, but its \
                     application has not asked to commit it"
                )
            },
        );
        let twice = self.ended_in.contains(&partition);
        tally.expect(Check::IntermediateRead, !twice, || {
            format!(
                "transaction {id} ends a second time at {partition} offset {marker}, so readers \
                 could see only a part of it"
            )
        });
        self.ended_in.push(partition);
        let (first, there, at) = *self.fate.get_or_insert((decision, partition, marker));
        tally.expect(Check::AtomicVisibility, first == decision, || {
            format!(
                "transaction {id} is {} by the marker at {there} offset {at}, but {} by the marker \
                 at {partition} offset {marker}",
                first.done(),
                decision.done()
            )
        });
        self.check_truth(id, tally);
    }

    /// T9: what the application was told is what the markers say.
    fn check_truth(&self, id: TransactionRef, tally: &mut Tally) {
        let (Some(told), Some((fate, partition, marker))) = (self.told, self.fate) else { return };
        let (holds, told) = match told {
            EndAnswer::Done(decision) => (decision == fate, decision.done()),
            EndAnswer::NotCommitted => (fate != Decision::Commit, "definitely not committed"),
            EndAnswer::Unknown => return,
        };
        tally.expect(Check::OutcomeTruth, holds, || {
            format!(
                "transaction {id} was reported as {told}, but the marker at {partition} offset \
                 {marker} {} it",
                fate.done()
            )
        });
    }
}
