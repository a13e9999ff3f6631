//! Decides when the open transaction of a stopped instance times out.
//!
//! A real timeout takes minutes, so the trial does not wait for it. But a replacement may commit
//! the transaction, as Flink does from its checkpoint, so it stays open until that is ruled out.

use seedlog::error::ErrorCode;
use seedlog::message::Api;
use tracing::debug;

use super::app::App;
use super::io::Action;
use super::supervisor::{RunState, Supervised};
use crate::cluster::{OpenTransaction, session_timeout};
use crate::history::{Batch, EventKind};
use crate::trial::error::Stall;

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
            || open.any(|transaction| self.absent_owner(transaction).is_some())
    }

    pub fn watch_transactions(&mut self) -> Result<(), Stall> {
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
