//! Processes individual records and handles the outcomes of their sends and store requests.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use bytes::Bytes;

use crate::client::app::claim::{fence, store_response};
use crate::client::app::engine::{Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::partition_state::{Order, PartitionState, Work};
use crate::client::app::processor::{Actions, Context, Processor};
use crate::config::Delivery;
use crate::defect::Defect;
use crate::event::{ApplicationNote, UnsentNote};
use crate::ids::Offset;
use crate::message::store::{Apply, StoreRequest, StoreResponse};
use crate::op::{Op, Outcome, SendRecord};
use crate::time::{Instant, Now};

/// Identifies a record that is being processed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskRef {
    pub partition: Partition,
    pub ownership: u64,
    pub offset: Offset,
}

/// A failed send or store request that is waiting for a retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resend {
    pub at: Instant,
    pub task: TaskRef,
    pub command: Command,
}

impl<P: Processor> Engine<P> {
    /// Starts processing one record per free worker.
    pub(super) fn start_tasks(&mut self, now: Now, turn: &mut TurnOutput) {
        // Fast path: most steps only deliver responses.
        if !self.partitions.values().any(PartitionState::has_waiting) {
            return;
        }
        let order = self.order();
        let mut started = false;
        let mut busy = self.busy();
        let partitions: Vec<Partition> = self.partitions.keys().cloned().collect();
        for partition in partitions {
            let state =
                self.partitions.get(&partition).expect("the partition was just read from the map");
            if !state.has_waiting() {
                continue;
            }
            // A transaction has its own record limit.
            let capacity = match order {
                Order::Transaction => self.transaction_capacity(),
                Order::Key | Order::Free => self.setup.config.workers.saturating_sub(busy),
            };
            let below = self.startable_below(&partition);
            let ownership = state.ownership;
            let (offsets, later) = state.startable(now.mono, order, below, capacity);
            later.into_iter().for_each(|at| self.wake_at(at));
            if offsets.is_empty() {
                continue;
            }
            for offset in offsets {
                let task = TaskRef { partition: partition.clone(), ownership, offset };
                let is_done = self.run(now, &task, None, turn);
                if !is_done && order == Order::Transaction {
                    break;
                }
            }
            started = true;
            busy = self.busy();
        }
        if started {
            let busy = u64::try_from(busy).expect("a length fits u64");
            self.counters.busiest = self.counters.busiest.max(busy);
        }
    }

    /// Returns the number of records in progress across all partitions.
    fn busy(&self) -> usize {
        self.partitions.values().map(PartitionState::busy).sum()
    }

    /// Returns the offset below which records of the partition may be started.
    fn startable_below(&self, partition: &Partition) -> Offset {
        let state = &self.partitions[partition];
        if self.commits_first() {
            return state.committed.unwrap_or(Offset::ZERO);
        }
        // In a partition that is being given up, start no records beyond those already started. If
        // an earlier record needed a retry, the committed offset could not pass it, and the next
        // owner would reprocess the later ones.
        if self.leaves(partition) { state.begun().unwrap_or(Offset::ZERO) } else { Offset::MAX }
    }

    /// Runs the processor on a record, or resumes it with the store's response. Returns `false` if
    /// the processor postponed the record or called the store.
    fn run(
        &mut self,
        now: Now,
        task: &TaskRef,
        response: Option<(&StoreRequest, &StoreResponse)>,
        turn: &mut TurnOutput,
    ) -> bool {
        let state =
            self.partitions.get_mut(&task.partition).expect("only buffered records are processed");
        let index = state.entries.binary_search_by_key(&task.offset, |entry| entry.record.offset);
        let entry = &mut state.entries[index.expect("only buffered records are processed")];
        let fence = fence(&self.setup, &task.partition, state.right);
        let mut context = Context {
            now,
            rng: &mut self.rng,
            state: &mut state.local,
            attempt: entry.attempts,
            client: &self.setup.client_id,
            group: &self.setup.group,
            fence,
            actions: Actions::default(),
        };
        match response {
            None => {
                entry.attempts += 1;
                self.processor.process(&entry.record, &mut context);
            }
            Some((request, response)) => {
                self.processor.answered(&entry.record, request, response, &mut context);
            }
        }
        let actions = context.conclude();
        self.carry_out(now.mono, task, actions, turn)
    }

    /// Handles the outcome of a store request. Schedules a retry if the request failed.
    pub(super) fn on_store_response(
        &mut self,
        now: Now,
        task: TaskRef,
        request: StoreRequest,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        if self.entry(&task).is_none_or(|entry| entry.work != Work::Calling) {
            return;
        }
        match store_response(outcome) {
            // The request had no effect, so the record is processed again from the start.
            Some(StoreResponse::Fenced) => return self.fenced(&task, &request),
            // No response or an error: retry below.
            Some(StoreResponse::Failed(_)) | None => {}
            Some(response) => {
                self.run(now, &task, Some((&request, response)), turn);
                return;
            }
        }
        // The store may or may not have applied the request ("indeterminate" in Jepsen's terms), so
        // the retry must use the same id. The defect ignores this.
        let request = if self.setup.defects.has(Defect::RetryFreshId) {
            with_fresh_id(request, self.rng.next_u64())
        } else {
            request
        };
        let at = now.mono + self.setup.config.retry_backoff;
        let command = Command::Store(Purpose::Store(task.clone(), request.clone()), request);
        self.resend.push(Resend { at, task, command });
    }

    fn carry_out(
        &mut self,
        now: Instant,
        task: &TaskRef,
        actions: Actions,
        turn: &mut TurnOutput,
    ) -> bool {
        actions.notes.iter().for_each(|note| self.count(note));
        turn.notes.extend(actions.notes);
        if let Some(request) = actions.call {
            self.entry(task).expect("the record was just processed").work = Work::Calling;
            let purpose = Purpose::Store(task.clone(), request.clone());
            turn.commands.push(Command::Store(purpose, request));
            return false;
        }
        let mut emitted = actions.emitted;
        emitted.extend(self.changelog(&task.partition, &actions.changed));
        let entry = self.entry(task).expect("the record was just processed");
        entry.work = match actions.again_after {
            Some(delay) => Work::Waiting { not_before: now + delay },
            None => Work::Sending { pending: emitted.len() },
        };
        if let Some(delay) = actions.again_after {
            self.wake_at(now + delay);
        }
        let is_done = actions.again_after.is_none();
        if is_done {
            self.transaction.records += 1;
            self.remember(task, actions.changed);
        }
        for record in emitted {
            let purpose = Purpose::Send(task.clone(), record.clone());
            turn.commands.push(Command::Producer(purpose, Op::Send(record)));
        }
        self.finish(task, turn);
        is_done
    }

    /// Records the changes to a state that has no changelog, so that an abort can undo them.
    fn remember(&mut self, task: &TaskRef, changed: Vec<(Bytes, Option<Bytes>)>) {
        if !self.is_transactional() || self.has_changelog() {
            return;
        }
        let state = self
            .partitions
            .get_mut(&task.partition)
            .expect("the partition holds the record that was just processed");
        let undo = changed.into_iter().map(|(key, before)| (task.offset, key, before));
        state.undo.extend(undo);
    }

    pub(super) fn entry(&mut self, task: &TaskRef) -> Option<&mut super::partition_state::Entry> {
        let state = self.partitions.get_mut(&task.partition)?;
        if state.ownership != task.ownership {
            return None;
        }
        state.find(task.offset)
    }

    /// Marks a record as done if all of its sends are acknowledged.
    fn finish(&mut self, task: &TaskRef, turn: &mut TurnOutput) {
        let Some(entry) = self.entry(task) else { return };
        if entry.work != (Work::Sending { pending: 0 }) {
            return;
        }
        entry.work = Work::Done;
        // With exactly-once delivery, the notes are emitted when the transaction commits.
        if !self.is_transactional() {
            self.counters.processed += 1;
            turn.notes.push(self.processed(&task.partition, task.offset));
        }
        let state = self
            .partitions
            .get_mut(&task.partition)
            .expect("the partition holds the entry that was just found");
        if !matches!(self.setup.config.delivery, Delivery::ExactlyOnce) {
            state.settle();
        }
    }

    pub(super) fn processed(&self, partition: &Partition, offset: Offset) -> ApplicationNote {
        ApplicationNote::Processed {
            group: Arc::clone(&self.setup.group),
            topic: Arc::clone(&partition.0),
            partition: partition.1,
            offset,
        }
    }

    /// Handles the outcome of a send.
    pub(super) fn sent(
        &mut self,
        now: Instant,
        task: TaskRef,
        record: SendRecord,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        let accepted = matches!(outcome, Outcome::Sent { .. });
        if accepted {
            self.counters.published += 1;
        }
        if self.entry(&task).is_none() {
            return;
        }
        if !accepted {
            turn.notes.push(unsent(&task, &record, outcome));
        }
        match self.setup.config.delivery {
            Delivery::AtLeastOnce if !accepted => {
                let at = now + self.setup.config.retry_backoff;
                let command = Command::Producer(
                    Purpose::Send(task.clone(), record.clone()),
                    Op::Send(record),
                );
                return self.resend.push(Resend { at, task, command });
            }
            Delivery::ExactlyOnce if !accepted => {
                return self.on_transaction_error(now, outcome, turn);
            }
            // With at-most-once delivery, a failed send is not retried.
            Delivery::AtMostOnce | Delivery::AtLeastOnce | Delivery::ExactlyOnce => {}
        }
        let entry = self.entry(&task).expect("the entry was checked above");
        if let Work::Sending { pending } = &mut entry.work {
            *pending -= 1;
        }
        self.finish(&task, turn);
    }

    /// Retries failed sends and store requests, unless their record is no longer buffered.
    pub(super) fn send_again(&mut self, now: Instant, turn: &mut TurnOutput) {
        for resend in take(&mut self.resend) {
            if self.entry(&resend.task).is_none() {
                continue;
            }
            if resend.at > now {
                self.wake_at(resend.at);
                self.resend.push(resend);
                continue;
            }
            turn.commands.push(resend.command);
        }
    }

    fn count(&mut self, note: &ApplicationNote) {
        match note {
            ApplicationNote::Retried { .. } => {
                self.counters.failed += 1;
                self.counters.retried += 1;
            }
            ApplicationNote::DeadLettered { .. } => {
                self.counters.failed += 1;
                self.counters.dead_lettered += 1;
            }
            ApplicationNote::Duplicate { .. } => self.counters.duplicates += 1,
            ApplicationNote::Processed { .. }
            | ApplicationNote::Applied(_)
            | ApplicationNote::Malformed(_)
            | ApplicationNote::Astray(_)
            | ApplicationNote::Restored(_)
            | ApplicationNote::Rebalanced { .. }
            | ApplicationNote::Unsent(_)
            | ApplicationNote::Worked(_)
            | ApplicationNote::Counters { .. } => {}
        }
    }
}

fn unsent(task: &TaskRef, record: &SendRecord, outcome: &Outcome) -> ApplicationNote {
    ApplicationNote::Unsent(UnsentNote {
        topic: Arc::clone(&task.partition.0),
        partition: task.partition.1,
        offset: task.offset,
        to: record.topic.clone(),
        outcome: outcome.clone(),
    })
}

/// Returns the request with a new id, so that the store cannot detect the duplicate.
fn with_fresh_id(request: StoreRequest, fresh: u64) -> StoreRequest {
    match request {
        StoreRequest::Apply(apply) => {
            let once = apply.once.map(|id| format!("{id}-{fresh:016x}").into());
            StoreRequest::Apply(Apply { once, ..apply })
        }
        StoreRequest::Get { .. }
        | StoreRequest::Put { .. }
        | StoreRequest::Tokens { .. }
        | StoreRequest::Claim { .. } => request,
    }
}
