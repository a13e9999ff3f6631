//! An application calls its clients exactly when their outcomes, its settings and its clock require
//! it.
//!
//! The model reads the application's journal. For each entry, it computes the expected calls from
//! the earlier outcomes and from the processor's output.

mod claims;
mod commits;
mod duty;
mod lane;
mod lookups;
mod membership;
mod restore;
mod tasks;
mod transaction;

use std::collections::BTreeMap;

use seedlog::client::app::journal::{Ask, Cause, Entry, Purpose};
use seedlog::error::ErrorCode;
use seedlog::event::{ApplicationNote, Counters, Event};
use seedlog::ids::Offset;
use seedlog::machine::{Effect, Input};
use seedlog::op::{Op, Outcome};
use seedlog_sim_cluster::app::AppTable;

use self::claims::Claims;
use self::commits::Commits;
use self::duty::Duty;
use self::lane::Lane;
use self::lookups::Lookups;
use self::membership::Membership;
use self::restore::Restore;
use self::tasks::Resend;
use self::transaction::Transaction;
use super::turn::{Partition, Turn};

#[derive(Clone, Default)]
pub struct Engine {
    lanes: BTreeMap<Partition, Lane>,
    /// The number of times that a partition was assigned or dropped its records.
    ownerships: u64,
    membership: Membership,
    commits: Commits,
    transaction: Transaction,
    claims: Claims,
    restore: Restore,
    resends: Vec<Resend>,
    lookups: Lookups,
    life: Life,
    /// This step's counters for events that have no note of their own.
    counters: Counters,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Life {
    #[default]
    Working,
    /// The application received a close call and is finishing the work in progress.
    Draining,
    /// The number of clients that have not closed yet.
    Closing(usize),
}

impl Engine {
    pub fn step(&mut self, app: &AppTable, journal: &[Entry], turn: &mut Turn<'_, '_>) {
        let was_closed = self.life == Life::Closing(0);
        if let Input::Call { call, op } = turn.step.input {
            let closes = **op == Op::Close && self.life == Life::Working;
            let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
            let is_refused = turn.step.effects.contains(&Effect::Return { call: *call, outcome });
            must!(turn, closes != is_refused, "accepted an invalid call or rejected a valid one");
            self.life = if closes { Life::Draining } else { self.life };
        }
        must!(turn, !was_closed || journal.is_empty(), "did work after it was closed");
        let mut wake = None;
        for entry in journal {
            let mut duty = Duty::new(app, turn.now, entry);
            match &entry.cause {
                Cause::Outcome(purpose, outcome) => self.on_outcome(purpose, outcome, &mut duty),
                Cause::Work { restored, .. } => self.works(restored, &mut duty),
            }
            wake = duty.wake;
            duty.judge(turn);
            self.lookups.take(entry, matches!(self.life, Life::Closing(_)), turn);
        }
        if !matches!(self.life, Life::Closing(_)) {
            self.lookups.settled(turn);
        }
        wake.into_iter().for_each(|at| turn.owes(at, "continue its work"));
        let is_done = |it: &Effect| matches!(it, Effect::Return { outcome: Outcome::Done, .. });
        let closes = !was_closed && self.life == Life::Closing(0);
        let is_true = closes == turn.step.effects.iter().any(is_done);
        must!(turn, is_true, "did not complete a close exactly when its clients had closed");
        self.counts(turn);
    }

    fn on_outcome(&mut self, purpose: &Purpose, outcome: &Outcome, duty: &mut Duty<'_>) {
        let is_done = *outcome == Outcome::Done;
        match purpose {
            Purpose::Subscribe => self.membership.subscribed(is_done, duty),
            Purpose::Poll => self.polled(outcome, duty),
            Purpose::Commit(positions) => self.committed(positions, is_done, duty),
            Purpose::Committed => self.goes_back(outcome, duty),
            Purpose::Seek => self.commits.sought(),
            Purpose::Send(task, record) => self.sent(task, record, outcome, duty),
            Purpose::Store(task, request) => self.stored(task, request, outcome, duty),
            Purpose::Init
            | Purpose::Begin
            | Purpose::Offsets
            | Purpose::EndCommit
            | Purpose::EndAbort => self.transacted(purpose, outcome, duty),
            Purpose::Tokens => self.claims.sees(outcome, duty),
            Purpose::CommitClaimed => self.confirmed(is_done, duty),
            Purpose::Claim => self.claimed(outcome, duty),
            Purpose::Epochs => self.restore.learns_epochs(outcome, duty),
            Purpose::Ends => self.restore.learns_ends(outcome, duty),
            Purpose::RestoreSeek => self.restore.sought(),
            Purpose::RestorePoll => self.restore.polled(outcome, duty),
            Purpose::RestoreAssign | Purpose::Reread => {}
            Purpose::CloseConsumer | Purpose::CloseProducer => {
                if let Life::Closing(open) = &mut self.life {
                    *open -= 1;
                }
            }
        }
    }

    fn works(&mut self, restored: &[(i32, Offset)], duty: &mut Duty<'_>) {
        if let Life::Closing(_) = self.life {
            return;
        }
        let is_working = self.life == Life::Working;
        if is_working {
            self.membership.subscribes(duty);
        }
        self.repeats(duty);
        self.rewinds(duty);
        self.claims(duty);
        if duty.app.is_exactly_once() {
            self.restores(restored, duty);
            self.transacts(duty);
        } else {
            self.starts(duty);
            self.commits(duty);
        }
        self.gives_up(duty);
        if is_working {
            self.polls(duty);
        } else if self.is_drained(duty) {
            duty.calls(Ask::Consumer(Purpose::CloseConsumer, Op::Close));
            duty.calls(Ask::Producer(Purpose::CloseProducer, Op::Close));
            self.life = Life::Closing(2);
        }
    }

    /// Returns whether all started work is finished and committed.
    fn is_drained(&self, duty: &Duty<'_>) -> bool {
        if duty.app.is_exactly_once() {
            return !self.transaction.is_open();
        }
        self.resends.is_empty()
            && !self.commits.is_in_flight
            && !self.lanes.values().any(|lane| lane.has_duties(duty))
            && self.uncommitted(duty).is_empty()
    }

    /// Returns whether the application is about to release the partition to another member.
    fn leaves(&self, partition: &Partition) -> bool {
        self.life == Life::Draining
            || self.membership.revoked.iter().flatten().any(|it| it == partition)
    }

    fn counts(&mut self, turn: &mut Turn<'_, '_>) {
        let noted = turn.step.notes().find_map(|event| {
            let Event::Application(note) = event else { return None };
            let ApplicationNote::Counters { counters, .. } = **note else { return None };
            Some(counters)
        });
        let own = |it: Counters| [it.received, it.published, it.paused, it.busiest];
        let (noted, due) =
            (own(noted.unwrap_or_default()), own(std::mem::take(&mut self.counters)));
        must!(
            turn,
            noted == due,
            "reported the counters {noted:?} (received, published, paused, busiest); expected \
             {due:?}"
        );
    }
}
