//! An application processes as many records as its limits allow and executes the processor's
//! output. A record is done only when all of that has succeeded.

use seedlog::client::app::journal::{Command, Purpose, TaskRef};
use seedlog::config::Delivery;
use seedlog::ids::Offset;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::op::{Op, Outcome, SendRecord};
use seedlog::time::Instant;

use super::Engine;
use super::expected::{AppAction, Expectation, store_response};
use super::partition::{Held, PartitionState, Work};
use crate::clients::store::fence_of;

/// A failed call that must be retried.
#[derive(Clone)]
pub struct Resend {
    at: Instant,
    task: TaskRef,
    command: Command,
}

fn send(task: &TaskRef, record: &SendRecord) -> Command {
    Command::Producer(Purpose::Send(task.clone(), record.clone()), Op::Send(record.clone()))
}

fn call(task: &TaskRef, request: &StoreRequest) -> Command {
    Command::Store(Purpose::Store(task.clone(), request.clone()), request.clone())
}

impl Engine {
    pub(super) fn starts(&mut self, expected: &mut Expectation<'_>) {
        let config = &expected.app.config;
        let is_serial = expected.app.is_exactly_once();
        let busy =
            |engine: &Engine| engine.partitions.values().map(PartitionState::busy).sum::<usize>();
        let mut has_started = false;
        for partition in self.partitions.keys().cloned().collect::<Vec<_>>() {
            let state = &self.partitions[&partition];
            let capacity = match is_serial {
                true => config.buffered_records.saturating_sub(self.transaction.records),
                false => config.workers.saturating_sub(busy(self)),
            };
            let below = match (expected.commits_first(), self.leaves(&partition)) {
                (true, _) => state.committed,
                (false, true) => state.begun().map(Offset::next),
                (false, false) => Some(Offset::MAX),
            };
            let ownership = state.ownership;
            for offset in state.startable(below.unwrap_or(Offset::ZERO), capacity, expected) {
                has_started = true;
                let task = TaskRef { partition: partition.clone(), ownership, offset };
                if !self.runs(&task, expected) && is_serial {
                    break;
                }
            }
        }
        if has_started {
            let busy = u64::try_from(busy(self)).expect("a length fits in u64");
            self.counters.busiest = self.counters.busiest.max(busy);
        }
    }

    /// Passes a record, or the store's response for it, to the processor. Returns `true` if the
    /// processor has finished with the record.
    fn runs(&mut self, task: &TaskRef, expected: &mut Expectation<'_>) -> bool {
        let Some(held) = self.held(task) else { return false };
        let Some(output) = expected.runs(task, held.attempts + 1) else { return false };
        held.attempts += u32::from(held.waits());
        if let Some(delay) = output.again_after {
            held.work = Work::Waiting(expected.now + delay);
            expected.wakes(expected.now + delay);
            return false;
        }
        if let Some(Command::Store(Purpose::Store(caller, _), request)) = expected.next_call()
            && caller == task
        {
            held.work = Work::Calling;
            expected.calls(call(task, request));
            return false;
        }
        let mut sends = output.emitted.len();
        output.emitted.iter().for_each(|record| expected.calls(send(task, record)));
        // The model cannot predict the processor's state changes, so it accepts the actual
        // changelog sends.
        while let Some(Command::Producer(Purpose::Send(caller, record), _)) = expected.next_call()
            && caller == task
            && expected.changelog() == Some(&record.topic)
            && record.partition == Some(task.partition.1)
        {
            expected.calls(send(task, record));
            sends += 1;
        }
        self.transaction.records += 1;
        self.waits_for(sends, task, expected);
        true
    }

    fn waits_for(&mut self, sends: usize, task: &TaskRef, expected: &mut Expectation<'_>) {
        let Some(held) = self.held(task) else { return };
        held.work = if sends == 0 { Work::Done } else { Work::Sending(sends) };
        if sends == 0 && !expected.app.is_exactly_once() {
            expected.push_action(AppAction::Finishes(task.partition.clone(), task.offset));
            self.partitions
                .get_mut(&task.partition)
                .into_iter()
                .for_each(PartitionState::drops_finished);
        }
    }

    fn held(&mut self, task: &TaskRef) -> Option<&mut Held> {
        let state = self.partitions.get_mut(&task.partition)?;
        let index = state.held.binary_search_by_key(&task.offset, |it| it.offset).ok()?;
        state.held.get_mut(index).filter(|_| state.ownership == task.ownership)
    }

    pub(super) fn sent(
        &mut self,
        task: &TaskRef,
        record: &SendRecord,
        outcome: &Outcome,
        expected: &mut Expectation<'_>,
    ) {
        let is_accepted = matches!(outcome, Outcome::Sent { .. });
        self.counters.published += u64::from(is_accepted);
        let Some(&mut Held { work, .. }) = self.held(task) else { return };
        if !is_accepted {
            expected.push_action(AppAction::FailsToSend(task.partition.clone(), task.offset));
            match expected.app.config.delivery {
                Delivery::AtMostOnce => {}
                Delivery::AtLeastOnce => {
                    return self.must_repeat(task, send(task, record), expected);
                }
                Delivery::ExactlyOnce => return self.lacks_record(outcome, expected),
            }
        }
        if let Work::Sending(open) = work {
            self.waits_for(open - 1, task, expected);
        }
    }

    pub(super) fn stored(
        &mut self,
        task: &TaskRef,
        request: &StoreRequest,
        outcome: &Outcome,
        expected: &mut Expectation<'_>,
    ) {
        let Some(held) = self.held(task).filter(|it| it.work == Work::Calling) else { return };
        match store_response(outcome) {
            // The request may have taken effect, so it is retried with the same id.
            None | Some(StoreResponse::Failed(_)) => {
                self.must_repeat(task, call(task, request), expected);
            }
            Some(StoreResponse::Fenced) => {
                held.work = Work::Waiting(Instant::ZERO);
                let refused = fence_of(request).map(|fence| fence.token);
                if let Some(state) = self.partitions.get_mut(&task.partition) {
                    state.token = state.token.filter(|token| Some(*token) != refused);
                }
            }
            Some(_) => {
                self.runs(task, expected);
            }
        }
    }

    fn must_repeat(&mut self, task: &TaskRef, command: Command, expected: &Expectation<'_>) {
        self.resends.push(Resend { at: expected.later(), task: task.clone(), command });
    }

    pub(super) fn repeats(&mut self, expected: &mut Expectation<'_>) {
        for resend in std::mem::take(&mut self.resends) {
            if self.held(&resend.task).is_none() {
                continue;
            }
            match expected.is_due(resend.at) {
                true => expected.calls(resend.command),
                false => self.resends.push(resend),
            }
        }
    }
}
