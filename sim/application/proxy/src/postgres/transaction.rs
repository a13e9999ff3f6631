//! Follows the transaction of a connection. The server reports it only in ReadyForQuery.

use super::portal::Portal;
use crate::intercept::{Response, StatementResult, Transaction};
use crate::sql::Kind;

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Status {
    #[default]
    Idle,
    /// Statements have run without BEGIN. The next Sync or the end of the query commits them.
    Implicit,
    Explicit,
    /// An explicit transaction that has had an error.
    Failed,
}

impl Status {
    /// Returns the status after a statement succeeds, or `None` if it must fail.
    fn after(self, kind: &Kind) -> Option<Self> {
        match (self, kind) {
            (_, Kind::Commit { chain: false } | Kind::Rollback { chain: false }) => {
                Some(Self::Idle)
            }
            (_, Kind::Commit { .. } | Kind::Rollback { .. } | Kind::RollbackTo(_)) => {
                self.in_block().then_some(Self::Explicit)
            }
            (Self::Failed, _) => None,
            (Self::Explicit, _) | (_, Kind::Begin) => Some(Self::Explicit),
            (Self::Idle | Self::Implicit, _) => Some(Self::Implicit),
        }
    }

    pub fn in_block(self) -> bool {
        matches!(self, Self::Explicit | Self::Failed)
    }

    /// Returns whether a request commits if it succeeds. `syncs` is true for Query and Sync.
    pub fn commits(mut self, portals: &[Portal], syncs: bool) -> bool {
        for portal in portals {
            let Some(next) = self.after(&portal.command.kind) else { return false };
            if matches!(portal.command.kind, Kind::Commit { .. }) && self != Self::Failed {
                return true;
            }
            self = next;
        }
        syncs && self == Self::Implicit
    }
}

struct Savepoint {
    name: String,
    /// The number of statements before it.
    position: usize,
}

/// Tracks the transaction, and builds the response to the current request.
#[derive(Default)]
pub struct Tracker {
    pub status: Status,
    savepoints: Vec<Savepoint>,
    /// The number of reported statements, without those that ROLLBACK TO has undone.
    position: usize,
    results: Vec<StatementResult>,
    /// The number of results that belong to transactions that have ended.
    settled: usize,
    error: Option<String>,
    ended: Option<Transaction>,
    undone: Option<usize>,
}

impl Tracker {
    /// Records a statement that has succeeded.
    pub fn complete(&mut self, kind: &Kind, results: Vec<StatementResult>) {
        self.position += results.len();
        self.results.extend(results);
        let next = self.status.after(kind).unwrap_or(self.status);
        let find = |name: &str| self.savepoints.iter().rposition(|saved| saved.name == name);
        match (kind, self.status) {
            (Kind::Rollback { .. }, _) | (Kind::Commit { .. }, Status::Failed) => {
                self.end(Transaction::RolledBack)
            }
            (Kind::Commit { .. }, _) => self.end(Transaction::Committed),
            (Kind::Savepoint(name), _) => {
                self.savepoints.push(Savepoint { name: name.clone(), position: self.position });
            }
            (Kind::Release(name), _) => self.savepoints.truncate(find(name).unwrap_or(usize::MAX)),
            (Kind::RollbackTo(name), _) => {
                if let Some(index) = find(name) {
                    self.savepoints.truncate(index + 1);
                    let undone = self.position - self.savepoints[index].position;
                    self.position -= undone;
                    *self.undone.get_or_insert(0) += undone;
                    self.clear_rows(self.results.len().saturating_sub(undone));
                }
            }
            _ => {}
        }
        self.status = next;
    }

    /// Records an error. `ends_block` says that it also ends an explicit transaction.
    pub fn fail(&mut self, code: String, ends_block: bool) {
        self.error = Some(code);
        if self.status.in_block() && !ends_block {
            self.status = Status::Failed;
        } else {
            self.end(Transaction::RolledBack);
        }
    }

    /// Records the status in a ReadyForQuery.
    pub fn ready(&mut self, status: &[u8]) {
        match (status, self.status) {
            (b"T", _) => self.status = Status::Explicit,
            (b"E", _) => self.status = Status::Failed,
            (_, Status::Idle) => {}
            (_, Status::Failed) => self.end(Transaction::RolledBack),
            (_, Status::Implicit | Status::Explicit) => self.end(Transaction::Committed),
        }
    }

    fn end(&mut self, outcome: Transaction) {
        if outcome == Transaction::RolledBack {
            self.clear_rows(self.settled);
        }
        if self.ended != Some(Transaction::Committed) {
            self.ended = Some(outcome);
        }
        self.settled = self.results.len();
        self.savepoints.clear();
        self.status = Status::Idle;
    }

    fn clear_rows(&mut self, start: usize) {
        self.results[start..].iter_mut().for_each(|result| result.rows = Some(0));
    }

    /// Ends a request that had `count` statements.
    pub fn response(&mut self, count: usize) -> Response {
        let mut results = std::mem::take(&mut self.results);
        self.position += count - results.len();
        self.settled = 0;
        results.resize(count, StatementResult { rows: Some(0), values: Vec::new() });
        let open = self.undone.take().map_or(Transaction::Open, Transaction::Undone);
        let transaction = self.ended.take().unwrap_or(open);
        Response::Sql { results, error: self.error.take(), transaction }
    }
}
