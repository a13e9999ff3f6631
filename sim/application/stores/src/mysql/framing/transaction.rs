//! Follows the transaction of a connection. The server only reports whether one is open.

use std::collections::BTreeMap;

use seedlog_proxy::{Transaction, Verb};

use super::bound::Bound;
use crate::mysql::statement::Control;
use crate::mysql::wire::response::Status;

#[derive(Default)]
pub struct Tracker {
    pub status: Status,
    /// The number of reported statements that are in effect in the open transaction.
    length: usize,
    has_writes: bool,
    /// The length at each savepoint.
    savepoints: BTreeMap<String, usize>,
}

impl Tracker {
    pub fn is_open(&self) -> bool {
        self.status.has(Status::IN_TRANSACTION)
    }

    /// Returns whether a statement commits if it succeeds.
    pub fn commits(&self, bound: &Bound) -> bool {
        let has_autocommit = self.status.has(Status::AUTOCOMMIT);
        match bound.parsed.control {
            _ if bound.may_commit || self.is_final(bound) => true,
            Control::Commit | Control::ImplicitCommit => true,
            Control::EnableAutocommit => !has_autocommit,
            Control::None => has_autocommit && !self.is_open(),
            Control::Rollback
            | Control::Savepoint(_)
            | Control::RollbackTo(_)
            | Control::Use(_) => false,
        }
    }

    /// Returns whether a rollback after a statement would have nothing to undo.
    const fn is_final(&self, bound: &Bound) -> bool {
        bound.is_irreversible && !self.has_writes
    }

    /// Records the success of a statement, after `status` has been updated.
    pub fn succeed(&mut self, bound: &Bound) -> Transaction {
        if self.is_final(bound) {
            return self.end(Transaction::Committed);
        }
        self.length += bound.statements.len();
        self.has_writes |= bound.statements.iter().any(|statement| statement.verb != Verb::Select);
        match &bound.parsed.control {
            Control::Rollback => self.end(Transaction::RolledBack),
            Control::Commit | Control::ImplicitCommit => self.end(Transaction::Committed),
            Control::Savepoint(name) => {
                self.savepoints.insert(name.clone(), self.length);
                Transaction::Open
            }
            Control::RollbackTo(name) => {
                let saved = self.savepoints.get(name).copied().unwrap_or(0);
                let undone = self.length.saturating_sub(saved);
                self.length -= undone;
                Transaction::Undone(undone)
            }
            _ if self.is_open() => Transaction::Open,
            Control::None | Control::EnableAutocommit | Control::Use(_) => {
                self.end(Transaction::Committed)
            }
        }
    }

    /// Records an error in the same way. Most errors undo only their own statement.
    pub fn fail(&mut self, count: usize) -> Transaction {
        if self.is_open() { Transaction::Undone(count) } else { self.end(Transaction::RolledBack) }
    }

    fn end(&mut self, outcome: Transaction) -> Transaction {
        self.length = 0;
        self.has_writes = false;
        self.savepoints.clear();
        outcome
    }
}
