//! An application calls its clients exactly when their outcomes, its settings and its clock require
//! it.
//!
//! The model reads the application's journal. For each entry, it computes the expected calls from
//! the earlier outcomes and from the processor's output.

mod claims;
mod commits;
mod expected;
mod lookups;
mod membership;
mod partition;
mod restore;
mod tasks;
mod transaction;

use std::collections::BTreeMap;

use seedlog::client::app::journal::{Cause, Command, Entry, Purpose};
use seedlog::error::ErrorCode;
use seedlog::event::{ApplicationNote, Counters, Event};
use seedlog::ids::Offset;
use seedlog::machine::{Effect, Input};
use seedlog::op::{Op, Outcome};
use seedlog_cluster::app::AppTable;

use self::claims::Claims;
use self::commits::Commits;
use self::expected::Expectation;
use self::lookups::Lookups;
use self::membership::Membership;
use self::partition::PartitionState;
use self::restore::Restore;
use self::tasks::Resend;
use self::transaction::Transaction;
use super::context::{ClientContext, Partition};

#[derive(Clone, Default)]
pub struct Engine {
    partitions: BTreeMap<Partition, PartitionState>,
    /// The number of times that a partition was assigned or dropped its records.
    ownerships: u64,
    membership: Membership,
    commits: Commits,
    transaction: Transaction,
    claims: Claims,
    restore: Restore,
    resends: Vec<Resend>,
    lookups: Lookups,
    lifecycle: Lifecycle,
    /// This step's counters for events that have no note of their own.
    counters: Counters,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Lifecycle {
    #[default]
    Working,
    /// The application received a close call and is finishing the work in progress.
    Draining,
    /// The number of clients that have not closed yet.
    Closing(usize),
}

impl Engine {
    pub fn step(&mut self, app: &AppTable, journal: &[Entry], ctx: &mut ClientContext<'_, '_>) {
        let was_closed = self.lifecycle == Lifecycle::Closing(0);
        if let Input::Call { call, op } = ctx.step.input {
            let closes = **op == Op::Close && self.lifecycle == Lifecycle::Working;
            let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
            let is_refused = ctx.step.effects.contains(&Effect::Return { call: *call, outcome });
            must!(ctx, closes != is_refused, "accepted an invalid call or rejected a valid one");
            self.lifecycle = if closes { Lifecycle::Draining } else { self.lifecycle };
        }
        must!(ctx, !was_closed || journal.is_empty(), "did work after it was closed");
        let mut wake = None;
        for entry in journal {
            let mut expected = Expectation::new(app, ctx.now, entry);
            match &entry.cause {
                Cause::Outcome(purpose, outcome) => {
                    self.on_outcome(purpose, outcome, &mut expected)
                }
                Cause::Work { restored, .. } => self.advance(restored, &mut expected),
            }
            wake = expected.wake;
            expected.judge(ctx);
            self.lookups.take(entry, matches!(self.lifecycle, Lifecycle::Closing(_)), ctx);
        }
        if !matches!(self.lifecycle, Lifecycle::Closing(_)) {
            self.lookups.settled(ctx);
        }
        if let Some(at) = wake {
            ctx.must_wake_by(at, "continue its work");
        }
        let is_done = |it: &Effect| matches!(it, Effect::Return { outcome: Outcome::Done, .. });
        let closes = !was_closed && self.lifecycle == Lifecycle::Closing(0);
        let is_valid = closes == ctx.step.effects.iter().any(is_done);
        must!(ctx, is_valid, "did not complete a close exactly when its clients had closed");
        self.counts(ctx);
    }

    fn on_outcome(&mut self, purpose: &Purpose, outcome: &Outcome, expected: &mut Expectation<'_>) {
        let is_done = *outcome == Outcome::Done;
        match purpose {
            Purpose::Subscribe => self.membership.subscribed(is_done, expected),
            Purpose::Poll => self.polled(outcome, expected),
            Purpose::Commit(positions) => self.committed(positions, is_done, expected),
            Purpose::Committed => self.on_rewind_offsets(outcome, expected),
            Purpose::Seek => self.commits.on_seek_done(),
            Purpose::Send(task, record) => self.sent(task, record, outcome, expected),
            Purpose::Store(task, request) => self.stored(task, request, outcome, expected),
            Purpose::Init
            | Purpose::Begin
            | Purpose::Offsets
            | Purpose::EndCommit
            | Purpose::EndAbort => self.transacted(purpose, outcome, expected),
            Purpose::Tokens => self.claims.on_tokens(outcome, expected),
            Purpose::CommitClaimed => self.confirmed(is_done, expected),
            Purpose::Claim => self.claimed(outcome, expected),
            Purpose::Epochs => self.restore.learns_epochs(outcome, expected),
            Purpose::Ends => self.restore.learns_ends(outcome, expected),
            Purpose::RestoreSeek => self.restore.on_seek_done(),
            Purpose::RestorePoll => self.restore.polled(outcome, expected),
            Purpose::RestoreAssign | Purpose::Reread => {}
            Purpose::CloseConsumer | Purpose::CloseProducer => {
                if let Lifecycle::Closing(open) = &mut self.lifecycle {
                    *open -= 1;
                }
            }
        }
    }

    fn advance(&mut self, restored: &[(i32, Offset)], expected: &mut Expectation<'_>) {
        if let Lifecycle::Closing(_) = self.lifecycle {
            return;
        }
        let is_working = self.lifecycle == Lifecycle::Working;
        if is_working {
            self.membership.subscribes(expected);
        }
        self.repeats(expected);
        self.rewinds(expected);
        self.claims(expected);
        if expected.app.is_exactly_once() {
            self.restores(restored, expected);
            self.advance_transaction(expected);
        } else {
            self.starts(expected);
            self.commits(expected);
        }
        self.release(expected);
        if is_working {
            self.polls(expected);
        } else if self.is_drained(expected) {
            expected.calls(Command::Consumer(Purpose::CloseConsumer, Op::Close));
            expected.calls(Command::Producer(Purpose::CloseProducer, Op::Close));
            self.lifecycle = Lifecycle::Closing(2);
        }
    }

    /// Returns whether all started work is finished and committed.
    fn is_drained(&self, expected: &Expectation<'_>) -> bool {
        if expected.app.is_exactly_once() {
            return !self.transaction.is_open();
        }
        self.resends.is_empty()
            && !self.commits.is_in_flight
            && !self.partitions.values().any(|state| state.has_unfinished_work(expected))
            && self.uncommitted(expected).is_empty()
    }

    /// Returns whether the application is about to release the partition to another member.
    fn leaves(&self, partition: &Partition) -> bool {
        self.lifecycle == Lifecycle::Draining
            || self.membership.revoked.iter().flatten().any(|it| it == partition)
    }

    fn counts(&mut self, ctx: &mut ClientContext<'_, '_>) {
        let noted = ctx.step.notes().find_map(|event| {
            let Event::Application(note) = event else { return None };
            let ApplicationNote::Counters { counters, .. } = **note else { return None };
            Some(counters)
        });
        let compared = |it: Counters| [it.received, it.published, it.paused, it.busiest];
        let noted = compared(noted.unwrap_or_default());
        let modeled = compared(std::mem::take(&mut self.counters));
        must!(
            ctx,
            noted == modeled,
            "reported the counters {noted:?} (received, published, paused, busiest); expected \
             {modeled:?}"
        );
    }
}
