//! With exactly-once, an application commits output records together with input positions. It
//! aborts a transaction that lost a record or a partition, and reinitializes its producer when it
//! is fenced or the outcome is unknown (KIP-98, KIP-447).

use seedlog::client::app::journal::{Command, Purpose};
use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::commits::OwnedOffset;
use super::expected::{AppAction, Expectation, position};
use super::partition::PartitionState;
use super::{Engine, Lifecycle};
use crate::clients::context::Partition;

#[derive(Clone, Default)]
pub struct Transaction {
    /// Whether the producer has initialized the transactional id, which decides the previous
    /// transaction.
    pub has_id: bool,
    /// The earliest time at which a new producer may initialize.
    not_before: Instant,
    /// Whether a transaction call is in progress.
    is_calling: bool,
    /// When the open transaction stops accepting records.
    until: Option<Instant>,
    /// Whether a record or a partition was lost since the transaction began.
    pub must_abort: bool,
    pub records: usize,
    offsets: Vec<OwnedOffset>,
}

impl Transaction {
    pub fn is_open(&self) -> bool {
        self.is_calling || self.until.is_some()
    }

    fn calls(&mut self, purpose: Purpose, op: Op, expected: &mut Expectation<'_>) {
        self.is_calling = true;
        expected.calls(Command::Producer(purpose, op));
    }
}

fn is_fenced(outcome: &Outcome) -> bool {
    use ErrorCode::{InvalidProducerEpoch, InvalidProducerIdMapping, ProducerFenced};
    let (Outcome::Failed(error) | Outcome::Unknown(error)) = outcome else { return false };
    [ProducerFenced, InvalidProducerEpoch, InvalidProducerIdMapping].contains(error)
}

impl Engine {
    pub(super) fn advance_transaction(&mut self, expected: &mut Expectation<'_>) {
        let stops = self.lifecycle != Lifecycle::Working || self.membership.revoked.is_some();
        let txn = &mut self.transaction;
        match txn.until {
            _ if txn.is_calling => {}
            None if !txn.has_id => {
                if expected.is_due(txn.not_before) && self.lifecycle == Lifecycle::Working {
                    txn.calls(Purpose::Init, Op::InitTransactions, expected);
                }
            }
            None if stops || self.commits.is_rewinding() => {}
            None => {
                let startable =
                    |state: &PartitionState| state.startable(Offset::MAX, 1, expected).len();
                if self.partitions.values().map(startable).sum::<usize>() > 0
                    || self.claims.must_verify()
                {
                    txn.calls(Purpose::Begin, Op::BeginTransaction, expected);
                }
            }
            Some(_) if txn.must_abort => {
                txn.calls(Purpose::EndAbort, Op::AbortTransaction, expected)
            }
            Some(until) => {
                let is_full = txn.records >= expected.app.config.buffered_records;
                if !(stops || is_full || (expected.is_due(until) && txn.records > 0)) {
                    self.starts(expected);
                } else if self.partitions.values().all(|state| state.busy() == 0) {
                    let reached = |(partition, state): (&Partition, &PartitionState)| {
                        Some((partition.clone(), state.ownership, state.finished().last()?.next()))
                    };
                    self.ends_with(self.partitions.iter().filter_map(reached).collect(), expected);
                }
            }
        }
    }

    fn ends_with(&mut self, reached: Vec<OwnedOffset>, expected: &mut Expectation<'_>) {
        let Some(group) = self.membership.group.clone().filter(|_| !reached.is_empty()) else {
            return self.commits_transaction(expected);
        };
        let positions = reached.iter().map(|(it, _, offset)| position(it, *offset)).collect();
        self.transaction.offsets = reached;
        self.transaction.calls(Purpose::Offsets, Op::SendOffsets { positions, group }, expected);
    }

    fn commits_transaction(&mut self, expected: &mut Expectation<'_>) {
        for (partition, state) in &self.partitions {
            state.finished().for_each(|offset| {
                expected.push_action(AppAction::Finishes(partition.clone(), offset))
            });
        }
        self.transaction.calls(Purpose::EndCommit, Op::CommitTransaction, expected);
    }

    pub(super) fn transacted(
        &mut self,
        purpose: &Purpose,
        outcome: &Outcome,
        expected: &mut Expectation<'_>,
    ) {
        let txn = &mut self.transaction;
        let is_done = *outcome == Outcome::Done;
        txn.is_calling = false;
        let may_abort = !is_fenced(outcome)
            && (*purpose == Purpose::Offsets
                || (*purpose == Purpose::EndCommit && matches!(outcome, Outcome::Failed(_))));
        match (purpose, is_done) {
            (Purpose::Init, true) => txn.has_id = true,
            (Purpose::Begin, true) => {
                let until = Some(expected.now + expected.app.config.commit_interval);
                *txn = Transaction { has_id: true, until, ..Transaction::default() };
                if self.claims.must_verify() {
                    let reached = self.confirms(expected);
                    self.ends_with(reached, expected);
                }
            }
            (Purpose::Offsets, true) if !txn.must_abort => self.commits_transaction(expected),
            (Purpose::EndCommit, true) => self.has_committed(expected),
            (Purpose::EndAbort, true) => self.has_failed(expected),
            _ if may_abort => txn.calls(Purpose::EndAbort, Op::AbortTransaction, expected),
            _ => self.renews(expected),
        }
    }

    pub(super) fn lacks_record(&mut self, outcome: &Outcome, expected: &mut Expectation<'_>) {
        self.transaction.must_abort = true;
        if is_fenced(outcome) {
            self.renews(expected);
        }
    }

    fn has_committed(&mut self, expected: &mut Expectation<'_>) {
        self.transaction.until = None;
        for state in self.partitions.values_mut() {
            state.drops_finished();
            state.committed = state.done;
        }
        self.claims.ended(true, expected);
        // A partition that was lost and reassigned in the meantime may have resumed from before the
        // transaction.
        let mut is_behind = false;
        for (partition, ownership, offset) in std::mem::take(&mut self.transaction.offsets) {
            let state = self.partitions.get_mut(&partition).filter(|it| it.ownership != ownership);
            if let Some(state) = state.filter(|it| it.done < Some(offset)) {
                state.committed = Some(offset);
                is_behind = true;
            }
        }
        if is_behind {
            self.commits.must_rewind();
            self.forgets(expected);
        }
    }

    fn renews(&mut self, expected: &mut Expectation<'_>) {
        let txn = &mut self.transaction;
        txn.has_id = false;
        txn.is_calling = false;
        txn.not_before = expected.later();
        expected.calls(Command::RenewProducer);
        self.has_failed(expected);
    }

    /// Rewinds after a failed transaction. An abort does not reset positions, so the application
    /// must (KAFKA-17582).
    fn has_failed(&mut self, expected: &mut Expectation<'_>) {
        self.transaction.until = None;
        self.claims.ended(false, expected);
        self.commits.must_rewind();
        self.forgets(expected);
    }
}
