//! Decides when the sessions and the open transactions of stopped instances time out.
//!
//! With the simulated clock, the trial waits for their timeouts. With the real clock, it aborts a
//! transaction sooner. But a replacement may commit it, as Flink does from its checkpoint, so it
//! stays open until that is ruled out.

use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::io::Action;
use super::supervisor::{RunState, Supervised};
use crate::cluster::{OpenTransaction, session_timeout};
use crate::history::{Batch, EventKind};
use crate::instance::Instance;
use crate::trial::error::Stall;

/// The time in which a coordinator removes a member after its timeout.
const EXPIRY_TIME: Duration = Duration::from_millis(200);
/// A member does not expire during a rebalance, which takes at most this long by default.
const REBALANCE_TIMEOUT: Duration = Duration::from_mins(5);

/// The stopped instances for whose timeouts a trial with the simulated clock waits.
#[derive(Default)]
pub struct Timeouts {
    sessions: Vec<Instance>,
    transactions: Vec<Instance>,
}

/// Why no instance is expected to commit a transaction.
#[derive(Clone, Copy, Debug)]
enum Reason {
    /// Others have sent the outputs of all its inputs again.
    Repeated,
    /// The others cannot get their offsets until it ends.
    Blocking,
    /// The application has had the time, and does nothing.
    Idle,
}

impl App<'_> {
    /// Returns the instance of a transaction, if it does not return before the timeout.
    fn absent_owner(&self, transaction: &OpenTransaction) -> Option<&Supervised> {
        let owner = self.supervisor.find(&transaction.instance)?;
        let is_absent = match owner.state {
            RunState::Running => false,
            RunState::Ended | RunState::Paused { is_long: true } => true,
            RunState::Paused { is_long: false } => {
                let client = self.history.clients.get(&owner.id)?;
                let timeout = client.transaction_timeouts.get(&transaction.id)?;
                *timeout <= session_timeout(&self.history, &owner.id)
            }
        };
        is_absent.then_some(owner)
    }

    /// Returns whether a session or a transaction of a stopped instance has yet to end.
    pub fn awaits_expiry(&self) -> bool {
        let mut open = self.status.cluster.open_transactions.iter();
        self.status.cluster.is_expiring
            || !self.timeouts.sessions.is_empty()
            || open.any(|transaction| self.absent_owner(transaction).is_some())
    }

    /// Returns whether the application waits for a timeout that is not due to its repeated exits.
    pub fn is_excused(&self) -> bool {
        let exits = self.supervisor.exits;
        let mut owners =
            self.timeouts.transactions.iter().filter_map(|id| self.supervisor.find(id));
        (self.status.cluster.awaits_timeout && exits.is_none_or(|exits| exits.first == exits.last))
            || self.is_in_grace_period()
            || owners.any(|owner| exits.is_none_or(|exits| owner.stopped_at <= exits.first))
    }

    fn pending_timeouts(&mut self) -> Timeouts {
        let mut pending = Timeouts::default();
        let members = self.history.stopped_members.iter().filter_map(|id| self.supervisor.find(id));
        for member in members.filter(|member| member.state != RunState::Running) {
            let timeout = session_timeout(&self.history, &member.id);
            let due = member.stopped_at + timeout + EXPIRY_TIME;
            if !self.clock.has_reached(due) || self.clock.now() < due + timeout + REBALANCE_TIMEOUT
            {
                pending.sessions.push(member.id.clone());
            }
        }
        let open = self.status.cluster.open_transactions.iter();
        let owners = open.filter_map(|transaction| self.absent_owner(transaction));
        pending.transactions.extend(owners.map(|owner| owner.id.clone()));
        pending.transactions.dedup();
        pending
    }

    pub fn await_timeouts(&mut self) {
        let pending = self.pending_timeouts();
        let earlier = std::mem::take(&mut self.timeouts);
        for instance in earlier.sessions.iter().filter(|id| !pending.sessions.contains(id)) {
            if !self.has_left(instance) {
                self.on_timeout(instance, EventKind::SessionsAwaited);
            }
        }
        for instance in earlier.transactions.iter().filter(|id| !pending.transactions.contains(id))
        {
            self.on_timeout(instance, EventKind::TransactionAwaited);
        }
        self.status.cluster.awaits_timeout = !pending.sessions.is_empty();
        self.timeouts = pending;
    }

    /// A member that has left still counts as one until the rebalance ends.
    fn has_left(&self, instance: &Instance) -> bool {
        let timeout = session_timeout(&self.history, instance);
        let mut events = self.history.events_of(instance, Instant::ZERO);
        events.any(|event| event.kind == EventKind::Left && self.now() < event.at + timeout * 2 / 3)
    }

    /// Returns whether the waits of the trial have stood still since the last poll.
    pub const fn awaits_session(&self) -> bool {
        self.status.cluster.awaits_timeout || !self.timeouts.sessions.is_empty()
    }

    fn on_timeout(&mut self, instance: &Instance, event: fn(Duration) -> EventKind) {
        let stopped =
            self.supervisor.find(instance).filter(|found| found.state != RunState::Running);
        if let Some(stopped_at) = stopped.map(|stopped| stopped.stopped_at)
            && self.now().since(stopped_at).as_secs() > 0
        {
            let event = event(self.now().since(stopped_at));
            debug!(%instance, ?event);
            // The timeline must show the wait before the work of the replacement.
            let at =
                if self.history.joined > stopped_at { self.history.joined } else { self.now() };
            self.history.add_event(at, instance, event);
        }
        self.clock.restart_idle_time();
        self.clock.refine();
    }

    pub fn expire_transactions(&mut self) -> Result<(), Stall> {
        let cluster = &self.status.cluster;
        if let Some(instance) = &cluster.late_committer {
            return Err(Stall::AbortedTooEarly(instance.clone()));
        } else if cluster.is_expiring {
            return Ok(());
        }
        let mut expiries = Vec::new();
        for transaction in &cluster.open_transactions {
            if let Some(reason) = self.reason_to_expire(transaction) {
                debug!(?transaction, ?reason, "no instance will commit the transaction");
                expiries.push(Action::ExpireTransaction(transaction.clone()));
            }
        }
        if !expiries.is_empty() {
            self.actions.extend(expiries);
            self.status.cluster.is_expiring = true;
            self.restart_idle_time();
        }
        Ok(())
    }

    fn reason_to_expire(&self, transaction: &OpenTransaction) -> Option<Reason> {
        let owner = self.absent_owner(transaction)?;
        let has_started = self.have_all_started();
        let timeout = if has_started { self.limits.long } else { self.limits.recovery };
        if self.clock.idle() >= timeout && self.now() >= owner.stopped_at + timeout {
            Some(Reason::Idle)
        } else if !self.status.cluster.is_healthy || self.missing_process().is_some() {
            None
        } else if self.is_blocking(owner) {
            Some(Reason::Blocking)
        } else {
            (has_started && self.is_repeated(transaction)).then_some(Reason::Repeated)
        }
    }

    fn is_blocking(&self, owner: &Supervised) -> bool {
        let refusal = EventKind::Error(Api::OffsetFetch, ErrorCode::UnstableOffsetCommit);
        let is_blocked = |instance: &Supervised| {
            let mut events = self.history.events_of(&instance.id, owner.stopped_at);
            events.any(|event| event.kind == refusal)
        };
        let others: Vec<&Supervised> = self.supervisor.running_of(owner.id.process()).collect();
        others.iter().any(|other| is_blocked(other))
            && others.iter().all(|other| is_blocked(other) || self.has_started(other))
    }

    fn is_repeated(&self, transaction: &OpenTransaction) -> bool {
        let history = &self.history;
        let is_open = |batch: &&Batch| {
            *batch.by.name() == transaction.instance
                && batch.transactional_id.as_ref() == Some(&transaction.id)
                && history.end_of(batch).is_none()
        };
        let mut has_outputs = false;
        for input in &history.unreadable {
            for open in history.batches_of(*input).filter(is_open) {
                let mut later = history.batches_of(*input).filter(|batch| batch.at > open.at);
                if !later.any(|batch| batch.by != open.by && batch.to.topic == open.to.topic) {
                    return false;
                }
                has_outputs = true;
            }
        }
        has_outputs
    }
}
