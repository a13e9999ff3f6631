//! Exactly-once delivery: the output records and the input offsets are committed in one transaction
//! (KIP-98, KIP-447).

use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::commit::{position, to_positions};
use crate::client::app::engine::{Closing, Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::partition_state::{PartitionState, Work};
use crate::client::app::processor::Processor;
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::Offset;
use crate::op::{GroupMetadata, Op, Outcome, Position};
use crate::time::{Instant, Now};

#[derive(Clone, Debug)]
pub(super) struct Transaction {
    stage: TxnStage,
    /// The number of records processed in this transaction.
    pub records: usize,
    /// The offsets that it commits, each with its partition and ownership number.
    offsets: Vec<(Partition, u64, Offset)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TxnStage {
    /// A new producer must initialize the transactional id, which fences the old producer.
    Fresh {
        not_before: Instant,
    },
    Initialising,
    /// No transaction is open.
    Between,
    Beginning,
    Open {
        until: Instant,
    },
    /// The transaction must be aborted.
    Broken,
    SendingOffsets,
    /// Offsets are being sent, but the transaction must be aborted whatever the result.
    OffsetsThenAbort,
    Committing,
    Aborting,
}

impl Default for Transaction {
    fn default() -> Self {
        Transaction {
            stage: TxnStage::Fresh { not_before: Instant::ZERO },
            records: 0,
            offsets: Vec::new(),
        }
    }
}

impl Transaction {
    /// Returns whether the engine is idle between transactions or has yet to initialize its
    /// producer.
    pub fn is_between(&self) -> bool {
        matches!(self.stage, TxnStage::Between | TxnStage::Fresh { .. })
    }

    /// Returns the name of the stage, for tests.
    #[cfg(test)]
    pub fn stage_name(&self) -> alloc::string::String {
        alloc::format!("{:?}", self.stage)
    }

    /// Returns whether the outcome of the last transaction is known.
    pub fn is_known(&self) -> bool {
        !matches!(self.stage, TxnStage::Fresh { .. } | TxnStage::Initialising)
    }

    /// Marks the open transaction for abort, for example because the application lost partitions.
    /// The group coordinator might not reject the transaction: a member whose session expired can
    /// return in the same generation before the coordinator detects the expiry.
    pub fn break_off(&mut self) {
        if matches!(self.stage, TxnStage::Open { .. }) {
            self.stage = TxnStage::Broken;
        } else if self.stage == TxnStage::SendingOffsets {
            self.stage = TxnStage::OffsetsThenAbort;
        }
    }
}

/// Returns whether another producer has taken over the transactional id.
fn is_fenced(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::Failed(error) | Outcome::Unknown(error) if matches!(
            error,
            ErrorCode::ProducerFenced
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidProducerIdMapping
        )
    )
}

/// Returns the offset after the partition's last processed record in the open transaction.
fn reached(state: &PartitionState) -> Option<Offset> {
    let done = state.entries.iter().take_while(|entry| entry.work == Work::Done);
    done.last().map(|entry| entry.record.offset.next())
}

impl<P: Processor> Engine<P> {
    /// Returns how many more records fit in the transaction. Processed records stay in the buffer
    /// until the commit, so the buffer size is the limit.
    pub(super) fn transaction_capacity(&self) -> usize {
        self.setup.config.buffered_records.saturating_sub(self.transaction.records)
    }

    /// Advances the transaction.
    pub(super) fn transact(&mut self, now: Now, turn: &mut TurnOutput) {
        match self.transaction.stage {
            TxnStage::Fresh { not_before } if not_before > now.mono => self.wake_at(not_before),
            TxnStage::Fresh { .. } => {
                if self.closing == Closing::No {
                    self.transaction.stage = TxnStage::Initialising;
                    turn.commands.push(Command::Producer(Purpose::Init, Op::InitTransactions));
                }
            }
            TxnStage::Between => {
                if self.may_begin(now.mono) {
                    self.transaction.stage = TxnStage::Beginning;
                    turn.commands.push(Command::Producer(Purpose::Begin, Op::BeginTransaction));
                }
            }
            TxnStage::Open { until } => {
                let is_urgent = self.closing != Closing::No || self.membership.is_revoking();
                // With an interval of 0, a transaction contains only the records that can start
                // immediately.
                let is_over = until <= now.mono && self.transaction.records > 0;
                let ends = is_urgent || is_over || self.transaction_capacity() == 0;
                if !ends {
                    if until > now.mono {
                        self.wake_at(until);
                    }
                    return self.start_tasks(now, turn);
                }
                if self.partitions.values().all(|state| state.busy() == 0) {
                    self.send_offsets(turn);
                }
            }
            TxnStage::Broken => self.abort(turn),
            TxnStage::Initialising
            | TxnStage::Beginning
            | TxnStage::SendingOffsets
            | TxnStage::OffsetsThenAbort
            | TxnStage::Committing
            | TxnStage::Aborting => {}
        }
    }

    /// Returns whether a new transaction should begin, for ready records or for a claim.
    fn may_begin(&mut self, now: Instant) -> bool {
        let stops = self.closing != Closing::No || self.membership.is_revoking();
        if stops || self.commit.is_rewinding() {
            return false;
        }
        let order = self.order();
        let mut any = self.claims.is_seen();
        let mut later = None;
        for state in self.partitions.values() {
            let (found, at) = state.startable(now, order, Offset::MAX, 1);
            any |= !found.is_empty();
            later = crate::time::earliest([later, at]);
        }
        later.into_iter().for_each(|at| self.wake_at(at));
        any
    }

    pub(super) fn on_init(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        if *outcome == Outcome::Done {
            self.transaction.stage = TxnStage::Between;
        } else {
            self.renew(now, turn);
        }
    }

    pub(super) fn begun(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        if *outcome != Outcome::Done {
            return self.renew(now, turn);
        }
        let until = now + self.setup.config.commit_interval;
        self.transaction =
            Transaction { stage: TxnStage::Open { until }, ..Transaction::default() };
        if self.claims.is_seen() {
            let positions = to_positions(&self.claimed_positions(now));
            self.add_offsets(positions, turn);
        }
    }

    /// Handles a failed send in the transaction. Aborts the transaction, or starts a new producer
    /// if this one is fenced.
    pub(super) fn on_transaction_error(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        if is_fenced(outcome) { self.renew(now, turn) } else { self.transaction.break_off() }
    }

    /// Adds the input offsets to the transaction, together with the current group metadata.
    fn send_offsets(&mut self, turn: &mut TurnOutput) {
        let positions: Vec<_> = self
            .partitions
            .iter()
            .filter_map(|(partition, state)| Some(position(partition, reached(state)?)))
            .collect();
        self.add_offsets(positions, turn);
    }

    fn add_offsets(&mut self, positions: Vec<Position>, turn: &mut TurnOutput) {
        if positions.is_empty() {
            return self.request_commit(turn);
        }
        let moved = positions.iter().filter_map(|at| {
            let partition = (at.topic.clone(), at.partition);
            let ownership = self.partitions.get(&partition)?.ownership;
            Some((partition, ownership, at.offset))
        });
        self.transaction.offsets = moved.collect();
        let group = self.group_metadata();
        self.transaction.stage = TxnStage::SendingOffsets;
        turn.commands
            .push(Command::Producer(Purpose::Offsets, Op::SendOffsets { positions, group }));
    }

    fn group_metadata(&self) -> GroupMetadata {
        let bare = || GroupMetadata {
            group: self.setup.group.clone(),
            member: "".into(),
            instance: None,
            generation: -1,
        };
        // KIP-447: the coordinator rejects offsets from a member that has lost its partitions.
        // Before KIP-447, only a stable transactional id could fence such a member. The defect
        // ignores this.
        if self.setup.defects.has(Defect::RandomTransactionalId) {
            return bare();
        }
        self.membership.metadata.clone().unwrap_or_else(bare)
    }

    pub(super) fn offsets_sent(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        if *outcome == Outcome::Done && self.transaction.stage == TxnStage::SendingOffsets {
            self.request_commit(turn);
        } else if is_fenced(outcome) {
            self.renew(now, turn);
        } else {
            self.abort(turn);
        }
    }

    fn request_commit(&mut self, turn: &mut TurnOutput) {
        let mut done: Vec<(Partition, Offset)> = Vec::new();
        for (partition, state) in &self.partitions {
            let entries = state.entries.iter().take_while(|entry| entry.work == Work::Done);
            done.extend(entries.map(|entry| (partition.clone(), entry.record.offset)));
        }
        turn.notes
            .extend(done.iter().map(|(partition, offset)| self.processed(partition, *offset)));
        self.counters.processed += u64::try_from(done.len()).expect("a length fits u64");
        self.transaction.stage = TxnStage::Committing;
        turn.commands.push(Command::Producer(Purpose::EndCommit, Op::CommitTransaction));
    }

    pub(super) fn transaction_committed(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        match outcome {
            Outcome::Done => {
                self.transaction.stage = TxnStage::Between;
                for state in self.partitions.values_mut() {
                    state.settle();
                    state.committed = state.done;
                }
                self.claim_transacted(now, true, turn);
                self.catch_up();
            }
            Outcome::Failed(_) if !is_fenced(outcome) => self.abort(turn),
            // Initializing a new producer resolves the transaction.
            Outcome::Failed(_)
            | Outcome::Unknown(_)
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => self.renew(now, turn),
        }
    }

    /// Skips past a committed transaction if one of its partitions was lost and reassigned during
    /// the commit. The coordinator that reassigned it may have been replaced, and may not have the
    /// new offset.
    fn catch_up(&mut self) {
        let mut is_behind = false;
        for (partition, ownership, offset) in take(&mut self.transaction.offsets) {
            if let Some(state) = self.partitions.get_mut(&partition)
                && state.ownership != ownership
                && state.done < Some(offset)
            {
                state.committed = Some(offset);
                is_behind = true;
            }
        }
        if is_behind {
            self.commit.request_rewind();
            self.forget_uncommitted();
        }
    }

    fn abort(&mut self, turn: &mut TurnOutput) {
        self.transaction.stage = TxnStage::Aborting;
        turn.commands.push(Command::Producer(Purpose::EndAbort, Op::AbortTransaction));
    }

    pub(super) fn transaction_aborted(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        if *outcome != Outcome::Done {
            return self.renew(now, turn);
        }
        self.transaction.stage = TxnStage::Between;
        self.start_over(now, turn);
    }

    /// Starts a new producer. Initializing it commits or aborts the last transaction.
    fn renew(&mut self, now: Instant, turn: &mut TurnOutput) {
        let not_before = now + self.setup.config.retry_backoff;
        self.transaction.stage = TxnStage::Fresh { not_before };
        turn.commands.push(Command::RenewProducer);
        self.start_over(now, turn);
    }

    /// Arranges for the records of a failed transaction to be processed again.
    fn start_over(&mut self, now: Instant, turn: &mut TurnOutput) {
        self.claim_transacted(now, false, turn);
        // An abort discards the output, so the consumer must rewind too (KAFKA-17582). The defect
        // ignores this.
        if self.setup.defects.has(Defect::NoRewindOnAbort) {
            for state in self.partitions.values_mut() {
                state.entries.iter_mut().for_each(|entry| {
                    if !matches!(entry.work, Work::Waiting { .. }) {
                        entry.work = Work::Done;
                    }
                });
                state.settle();
            }
        } else {
            self.commit.request_rewind();
            self.forget_uncommitted();
        }
    }
}
