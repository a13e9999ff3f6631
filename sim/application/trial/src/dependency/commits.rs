//! Lets the trial query the state after a commit, before the next one changes it.
//!
//! Only commits wait here, and never for each other. Reads and the statements of open transactions
//! go on, so handlers overlap as they would without a query.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::history::Name;
use crate::process::lock;

/// A commit that takes longer probably waits for a lock.
const COMMIT_TIME: Duration = Duration::from_millis(20);

/// A request to which a stub or a mock has responded.
#[derive(Clone)]
pub struct ApiCall {
    pub service: Name,
    pub method: String,
    pub target: String,
    pub body: Vec<u8>,
    pub status: u16,
    pub input: Option<usize>,
}

/// When a connection waits for the queries.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Waiting {
    #[default]
    Never,
    AfterCommit,
    /// A record may have been committed since the last query.
    BeforeAndAfter,
}

#[derive(Default)]
pub struct GateState {
    pub waiting: Waiting,
    /// The number of commits that a server is working on.
    pub in_flight: usize,
    /// The commits since the trial last took them.
    pub commits: u64,
    pub calls: Vec<ApiCall>,
    /// The number of connections that wait for the next turn.
    pub waiters: usize,
    turn: u64,
}

/// No commit begins while its state is locked.
#[derive(Default)]
pub struct CommitGate {
    state: Mutex<GateState>,
    changed: Condvar,
}

impl CommitGate {
    pub fn lock(&self) -> MutexGuard<'_, GateState> {
        lock(&self.state)
    }

    fn await_turn<'a>(&self, mut state: MutexGuard<'a, GateState>) -> MutexGuard<'a, GateState> {
        let turn = state.turn;
        state.waiters += 1;
        self.changed
            .wait_while(state, |state| state.turn == turn)
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub fn begin(&self) {
        let mut state = self.lock();
        if state.waiters > 0 || state.waiting == Waiting::BeforeAndAfter {
            state = self.await_turn(state);
        }
        state.in_flight += 1;
    }

    pub fn end(&self, has_changed: bool, call: Option<ApiCall>) {
        let mut state = self.lock();
        state.in_flight -= 1;
        state.commits += u64::from(has_changed);
        state.calls.extend(call);
        self.changed.notify_all();
        if has_changed && state.waiting != Waiting::Never {
            drop(self.await_turn(state));
        }
    }

    /// Gives the commits in progress a moment to end.
    pub fn lock_between_commits(&self) -> MutexGuard<'_, GateState> {
        let result =
            self.changed.wait_timeout_while(self.lock(), COMMIT_TIME, |state| state.in_flight > 0);
        result.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Lets the waiting connections go on.
    pub fn release(&self, state: &mut GateState) {
        state.waiters = 0;
        state.turn += 1;
        self.changed.notify_all();
    }

    pub fn close(&self) {
        let mut state = self.lock();
        state.waiting = Waiting::Never;
        self.release(&mut state);
    }
}
