//! Checks each step of a transaction coordinator: every record has a cause, has the content that
//! the cause requires, and is written in time.

mod rules;
mod sweeps;

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::transaction::{Entry, TransactionCoordinator};
use seedlog::coordinator::{Coordinator as _, shard_of};
use seedlog::error::ErrorCode;
use seedlog::event::{Event, TransactionNote, TransactionState};
use seedlog::ids::{LeaderEpoch, ProducerEpoch, ProducerId};
use seedlog::machine::Input;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog_cluster::cluster::fuzz::{errors, subject};

use self::rules::Rules;
use self::sweeps::Sweeps;
use super::{Cause, ShardStep, response_to};
use crate::context::CheckContext;
use crate::requests::Requests;

#[derive(Clone)]
pub struct TransactionShard {
    pub epoch: LeaderEpoch,
    before: TransactionCoordinator,
    /// A clone that has replayed everything appended since it was made. Its pending transitions are
    /// stale.
    replayed: TransactionCoordinator,
    /// The transactional ids for which `replayed` has a record from this coordinator.
    written: Vec<Arc<str>>,
    sweeps: Sweeps,
}

/// A record written in this step, and the previous record of the same transactional id.
struct Written<'a> {
    note: &'a TransactionNote,
    old: Option<Entry>,
    new: Option<Entry>,
}

impl Written<'_> {
    /// Returns whether the record completes a transaction. That needs no request and can happen in
    /// any step, because a marker that is due counts as written if its partition was deleted.
    fn completes(&self) -> bool {
        matches!(self.note.to, TransactionState::CompleteCommit | TransactionState::CompleteAbort)
    }
}

/// Returns an id's entry, including any pending transition.
fn newest<'a>(coordinator: &'a TransactionCoordinator, id: &str) -> Option<&'a Entry> {
    coordinator.transition(id).map_or(coordinator.entry(id).map(|it| &**it), |it| it.entry)
}

/// Returns an entry as the log stores it, without the last producer epoch.
fn logged(entry: Option<&Entry>) -> Option<Entry> {
    entry.map(|entry| Entry { last_producer_epoch: ProducerEpoch::NONE, ..entry.clone() })
}

impl TransactionShard {
    pub(super) fn begin(ctx: ShardStep<'_>, now: &TransactionCoordinator) -> Self {
        let epoch = ctx.replica.leader_epoch();
        let written = Vec::new();
        let sweeps = Sweeps::begin(ctx.step);
        TransactionShard { epoch, before: now.clone(), replayed: now.clone(), written, sweeps }
    }

    pub(super) fn step(
        &mut self,
        ctx: ShardStep<'_>,
        now: &TransactionCoordinator,
        cx: &mut CheckContext<'_>,
    ) {
        let notes = ctx.step.notes().filter_map(|note| {
            if let Event::Transaction(note) = note { Some(&**note) } else { None }
        });
        let notes: Vec<_> = notes.filter(|it| it.shard == ctx.replica.id().partition).collect();
        let mut records = Vec::new();
        for (note, batch) in notes.iter().filter(|note| !note.committed).zip(ctx.appended()) {
            let id = &note.transactional_id;
            let old = match self.written.contains(id) {
                true => logged(self.replayed.entry(id).map(|it| &**it)),
                false => logged(newest(&self.before, id)),
            };
            self.written.retain(|other| other != id);
            self.written.push(id.clone());
            self.replayed.replay(&ctx.context(), batch);
            records.push(Written {
                note,
                old,
                new: self.replayed.entry(id).map(|it| Entry::clone(it)),
            });
        }
        for id in notes.iter().map(|it| &it.transactional_id).filter(|id| self.written.contains(id))
        {
            let live = logged(newest(now, id));
            let read = self.replayed.entry(id).map(|it| &**it);
            let is_same = live.as_ref() == read;
            rule!(
                cx,
                JustCoordinator,
                is_same,
                "has {live:?} for {id} in memory, but {read:?} in its log"
            );
        }
        if let Cause::Request(_, request) = ctx.cause {
            for id in ctx.keys(CoordinatorKind::Transaction, request) {
                let is_requested =
                    |it: &Written<'_>| it.note.transactional_id == *id && !it.completes();
                let first = records.iter().position(is_requested);
                let record = first.map(|first| records.remove(first));
                self.serve(ctx, id, record, now, cx);
            }
        }
        if !matches!(ctx.cause, Cause::Unknown) {
            records.iter().for_each(|record| check_unrequested(ctx, record, cx));
        }
        if ctx.step.is_audit && ctx.can_write() && !ctx.broker.is_shutting_down() {
            audit(ctx, now, cx);
        }
        self.sweeps.step(ctx.step, now, cx);
        if !notes.is_empty() {
            self.before = now.clone();
        }
    }

    fn serve(
        &self,
        ctx: ShardStep<'_>,
        id: &Arc<str>,
        record: Option<Written<'_>>,
        now: &TransactionCoordinator,
        cx: &mut CheckContext<'_>,
    ) {
        let Cause::Request(to, request) = ctx.cause else { return };
        let immediate = response_to(ctx.step, to);
        let written = record.as_ref().and_then(|record| record.new.as_ref());
        let is_whole = subject(request).is_some_and(|(_, keys)| keys.len() == 1);
        // The broker may have run out of producer ids.
        let lacks_id =
            immediate.is_some_and(|it| errors(it) == [ErrorCode::CoordinatorLoadInProgress]);
        let new_id = written.map(new_producer_id).or((!lacks_id).then_some(ProducerId::NONE));
        let entry = self.before.entry(id).map(|it| &**it);
        let is_busy = self.before.transition(id).is_some();
        let rules = Rules { ctx, entry, is_busy, new_id };
        let Some((expected, entry)) = rules.serve(id, request) else { return };
        let is_right =
            written == logged(entry.as_ref()).as_ref() && record.is_some() == entry.is_some();
        rule!(
            cx,
            JustCoordinator,
            is_right,
            "wrote {written:?} for {request:?}; expected {entry:?}"
        );
        let kept = newest(now, id).map(|it| it.last_producer_epoch);
        let remembers = entry.as_ref().is_none_or(|it| Some(it.last_producer_epoch) == kept);
        rule!(
            cx,
            JustCoordinator,
            remembers,
            "has the wrong last producer epoch {kept:?} for {id}"
        );
        if !is_whole {
            return;
        }
        let is_pending = record.is_some_and(|it| it.note.offset >= ctx.replica.high_watermark());
        let given = match is_pending && errors(&expected).iter().all(|error| error.is_ok()) {
            true => now.transition(id).and_then(|it| it.response),
            false => immediate,
        };
        let is_right = given == Some(&expected);
        rule!(
            cx,
            JustCoordinator,
            is_right,
            "responded to {request:?} with {given:?}; expected {expected:?}"
        );
    }
}

/// Checks that a request waits only for a record that it caused. The client may disconnect long
/// before the broker's timeout, which would hide a missing response.
pub fn responds_or_writes(broker: &Broker, requests: &Requests, cx: &mut CheckContext<'_>) {
    let is_written = |id: &Arc<str>| {
        let shard = shard_of(broker.image(), CoordinatorKind::Transaction, id);
        let coordinator = shard.and_then(|shard| broker.transaction_coordinator(shard));
        coordinator
            .and_then(|coordinator| coordinator.transition(id))
            .is_some_and(|it| it.response.is_some())
    };
    for (_, request) in requests.waiting() {
        let Some((CoordinatorKind::Transaction, ids)) = subject(request) else { continue };
        let is_allowed = ids.into_iter().any(is_written);
        rule!(
            cx,
            JustCoordinator,
            is_allowed,
            "delayed its response to {request:?} without a pending write"
        );
    }
}

fn new_producer_id(entry: &Entry) -> ProducerId {
    Some(entry.next_producer_id).filter(|id| *id != ProducerId::NONE).unwrap_or(entry.producer_id)
}

/// Checks a record that no request caused. It must complete a decided transaction, abort a
/// timed-out one, or expire an unused id.
fn check_unrequested(
    ctx: ShardStep<'_>,
    Written { note, old, new }: &Written<'_>,
    cx: &mut CheckContext<'_>,
) {
    let new_id = new.as_ref().map(new_producer_id);
    let rules = Rules { ctx, entry: old.as_ref(), is_busy: false, new_id };
    let is_woken = matches!(ctx.step.input, Input::Wake);
    let is_allowed = match old {
        Some(old) if old.state.decision().is_some() => *new == Some(rules.completed(old)),
        Some(old) if rules.is_overdue(old) => {
            is_woken && *new == logged(rules.aborted(old).as_ref())
        }
        Some(old) => is_woken && rules.is_unused(old) && new.is_none(),
        None => false,
    };
    let id = &note.transactional_id;
    rule!(cx, JustCoordinator, is_allowed, "moved {id} from {old:?} to {new:?} without a reason");
}

fn audit(ctx: ShardStep<'_>, now: &TransactionCoordinator, cx: &mut CheckContext<'_>) {
    let config = &ctx.step.scenario.broker;
    let rules = Rules { ctx, entry: None, is_busy: false, new_id: None };
    for (id, entry) in now.entries().filter(|(id, _)| now.transition(id).is_none()) {
        // An abort in the last producer epoch may have to wait for a new producer id.
        let interval = if rules.is_overdue(entry) && !rules.is_last(entry.producer_epoch) {
            config.transaction_timeout_sweep_interval
        } else if rules.is_unused(entry) {
            config.transactional_id_sweep_interval
        } else {
            continue;
        };
        let obligation = (id, entry.last_update.0, ctx.replica.partition_epoch());
        let is_allowed = cx.may_be_pending(obligation, interval);
        let state = entry.state.name();
        rule!(cx, JustCoordinator, is_allowed, "kept {id} in state {state} after its timeout");
    }
}
