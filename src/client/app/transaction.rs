//! Exactly-once delivery: the output records and the input offsets are committed in one transaction
//! (KIP-98, KIP-447).

use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::commit::{carried, position};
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
    stage: Stage,
    /// The number of records processed in this transaction.
    pub records: usize,
    /// The offsets that it commits, each with its partition and ownership number.
    offsets: Vec<(Partition, u64, Offset)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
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
    OffsetsInVain,
    Committing,
    Aborting,
}

impl Default for Transaction {
    fn default() -> Self {
        Transaction {
            stage: Stage::Fresh { not_before: Instant::ZERO },
            records: 0,
            offsets: Vec::new(),
        }
    }
}

impl Transaction {
    /// Returns whether the engine is idle between transactions or has yet to initialize its
    /// producer.
    pub fn is_between(&self) -> bool {
        matches!(self.stage, Stage::Between | Stage::Fresh { .. })
    }

    /// Returns the name of the stage, for tests.
    #[cfg(test)]
    pub fn stage_name(&self) -> alloc::string::String {
        alloc::format!("{:?}", self.stage)
    }

    /// Returns whether the outcome of the last transaction is known.
    pub fn is_known(&self) -> bool {
        !matches!(self.stage, Stage::Fresh { .. } | Stage::Initialising)
    }

    /// Marks the open transaction for abort, for example because the application lost partitions.
    /// The group coordinator might not reject the transaction: a member whose session expired can
    /// return in the same generation before the coordinator detects the expiry.
    pub fn break_off(&mut self) {
        if matches!(self.stage, Stage::Open { .. }) {
            self.stage = Stage::Broken;
        } else if self.stage == Stage::SendingOffsets {
            self.stage = Stage::OffsetsInVain;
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
fn reached(lane: &PartitionState) -> Option<Offset> {
    let done = lane.entries.iter().take_while(|entry| entry.work == Work::Done);
    done.last().map(|entry| entry.record.offset.next())
}

impl<P: Processor> Engine<P> {
    /// Returns how many more records fit in the transaction. Processed records stay in the buffer
    /// until the commit, so the buffer size is the limit.
    pub(super) fn room_in_transaction(&self) -> usize {
        self.setup.config.buffered_records.saturating_sub(self.transaction.records)
    }

    /// Advances the transaction.
    pub(super) fn transact(&mut self, now: Now, todo: &mut TurnOutput) {
        match self.transaction.stage {
            Stage::Fresh { not_before } if not_before > now.mono => self.wake_at(not_before),
            Stage::Fresh { .. } => {
                if self.closing == Closing::No {
                    self.transaction.stage = Stage::Initialising;
                    todo.asks.push(Command::Producer(Purpose::Init, Op::InitTransactions));
                }
            }
            Stage::Between => {
                if self.may_begin(now.mono) {
                    self.transaction.stage = Stage::Beginning;
                    todo.asks.push(Command::Producer(Purpose::Begin, Op::BeginTransaction));
                }
            }
            Stage::Open { until } => {
                let hurries = self.closing != Closing::No || self.membership.is_revoking();
                // With an interval of 0, a transaction contains only the records that can start
                // immediately.
                let is_over = until <= now.mono && self.transaction.records > 0;
                let ends = hurries || is_over || self.room_in_transaction() == 0;
                if !ends {
                    if until > now.mono {
                        self.wake_at(until);
                    }
                    return self.start_tasks(now, todo);
                }
                if self.lanes.values().all(|lane| lane.busy() == 0) {
                    self.send_offsets(todo);
                }
            }
            Stage::Broken => self.abort(todo),
            Stage::Initialising
            | Stage::Beginning
            | Stage::SendingOffsets
            | Stage::OffsetsInVain
            | Stage::Committing
            | Stage::Aborting => {}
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
        for lane in self.lanes.values() {
            let (found, at) = lane.startable(now, order, Offset::MAX, 1);
            any |= !found.is_empty();
            later = crate::time::earliest([later, at]);
        }
        later.into_iter().for_each(|at| self.wake_at(at));
        any
    }

    pub(super) fn initialised(&mut self, now: Instant, outcome: &Outcome, todo: &mut TurnOutput) {
        if *outcome == Outcome::Done {
            self.transaction.stage = Stage::Between;
        } else {
            self.renew(now, todo);
        }
    }

    pub(super) fn begun(&mut self, now: Instant, outcome: &Outcome, todo: &mut TurnOutput) {
        if *outcome != Outcome::Done {
            return self.renew(now, todo);
        }
        let until = now + self.setup.config.commit_interval;
        self.transaction = Transaction { stage: Stage::Open { until }, ..Transaction::default() };
        if self.claims.is_seen() {
            let positions = carried(&self.claimed_positions(now));
            self.add_offsets(positions, todo);
        }
    }

    /// Handles a failed send in the transaction. Aborts the transaction, or starts a new producer
    /// if this one is fenced.
    pub(super) fn transaction_broke(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        todo: &mut TurnOutput,
    ) {
        if is_fenced(outcome) { self.renew(now, todo) } else { self.transaction.break_off() }
    }

    /// Adds the input offsets to the transaction, together with the current group metadata.
    fn send_offsets(&mut self, todo: &mut TurnOutput) {
        let positions: Vec<_> = self
            .lanes
            .iter()
            .filter_map(|(partition, lane)| Some(position(partition, reached(lane)?)))
            .collect();
        self.add_offsets(positions, todo);
    }

    fn add_offsets(&mut self, positions: Vec<Position>, todo: &mut TurnOutput) {
        if positions.is_empty() {
            return self.ask_to_commit(todo);
        }
        let moved = positions.iter().filter_map(|at| {
            let partition = (at.topic.clone(), at.partition);
            let ownership = self.lanes.get(&partition)?.ownership;
            Some((partition, ownership, at.offset))
        });
        self.transaction.offsets = moved.collect();
        let group = self.group_metadata();
        self.transaction.stage = Stage::SendingOffsets;
        todo.asks.push(Command::Producer(Purpose::Offsets, Op::SendOffsets { positions, group }));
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

    pub(super) fn offsets_sent(&mut self, now: Instant, outcome: &Outcome, todo: &mut TurnOutput) {
        if *outcome == Outcome::Done && self.transaction.stage == Stage::SendingOffsets {
            self.ask_to_commit(todo);
        } else if is_fenced(outcome) {
            self.renew(now, todo);
        } else {
            self.abort(todo);
        }
    }

    fn ask_to_commit(&mut self, todo: &mut TurnOutput) {
        let mut done: Vec<(Partition, Offset)> = Vec::new();
        for (partition, lane) in &self.lanes {
            let entries = lane.entries.iter().take_while(|entry| entry.work == Work::Done);
            done.extend(entries.map(|entry| (partition.clone(), entry.record.offset)));
        }
        todo.notes
            .extend(done.iter().map(|(partition, offset)| self.processed(partition, *offset)));
        self.counters.processed += u64::try_from(done.len()).expect("a length fits u64");
        self.transaction.stage = Stage::Committing;
        todo.asks.push(Command::Producer(Purpose::EndCommit, Op::CommitTransaction));
    }

    pub(super) fn transaction_committed(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        todo: &mut TurnOutput,
    ) {
        match outcome {
            Outcome::Done => {
                self.transaction.stage = Stage::Between;
                for lane in self.lanes.values_mut() {
                    lane.settle();
                    lane.committed = lane.done;
                }
                self.claim_transacted(now, true, todo);
                self.catch_up();
            }
            Outcome::Failed(_) if !is_fenced(outcome) => self.abort(todo),
            // Initializing a new producer resolves the transaction.
            Outcome::Failed(_)
            | Outcome::Unknown(_)
            | Outcome::Sent { .. }
            | Outcome::Polled(_)
            | Outcome::Rebalanced(_)
            | Outcome::Committed(_)
            | Outcome::Answered(_) => self.renew(now, todo),
        }
    }

    /// Skips past a committed transaction if one of its partitions was lost and reassigned during
    /// the commit. The coordinator that reassigned it may have been replaced, and may not have the
    /// new offset.
    fn catch_up(&mut self) {
        let mut is_behind = false;
        for (partition, ownership, offset) in take(&mut self.transaction.offsets) {
            if let Some(lane) = self.lanes.get_mut(&partition)
                && lane.ownership != ownership
                && lane.done < Some(offset)
            {
                lane.committed = Some(offset);
                is_behind = true;
            }
        }
        if is_behind {
            self.commit.request_rewind();
            self.forget_uncommitted();
        }
    }

    fn abort(&mut self, todo: &mut TurnOutput) {
        self.transaction.stage = Stage::Aborting;
        todo.asks.push(Command::Producer(Purpose::EndAbort, Op::AbortTransaction));
    }

    pub(super) fn transaction_aborted(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        todo: &mut TurnOutput,
    ) {
        if *outcome != Outcome::Done {
            return self.renew(now, todo);
        }
        self.transaction.stage = Stage::Between;
        self.start_over(now, todo);
    }

    /// Starts a new producer. Initializing it commits or aborts the last transaction.
    fn renew(&mut self, now: Instant, todo: &mut TurnOutput) {
        let not_before = now + self.setup.config.retry_backoff;
        self.transaction.stage = Stage::Fresh { not_before };
        todo.asks.push(Command::RenewProducer);
        self.start_over(now, todo);
    }

    /// Arranges for the records of a failed transaction to be processed again.
    fn start_over(&mut self, now: Instant, todo: &mut TurnOutput) {
        self.claim_transacted(now, false, todo);
        // An abort discards the output, so the consumer must rewind too (KAFKA-17582). The defect
        // ignores this.
        if self.setup.defects.has(Defect::NoRewindOnAbort) {
            for lane in self.lanes.values_mut() {
                lane.entries.iter_mut().for_each(|entry| {
                    if !matches!(entry.work, Work::Waiting { .. }) {
                        entry.work = Work::Done;
                    }
                });
                lane.settle();
            }
        } else {
            self.commit.request_rewind();
            self.forget_uncommitted();
        }
    }
}
