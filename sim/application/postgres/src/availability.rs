//! Keeps a crash apart from the requests whose outcome a test has to know, such as commits.

use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use seedlog_clock::lock;

/// A request that takes longer waits for a lock or a timer, so a crash rolls it back.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default)]
struct State {
    is_down: bool,
    crashes: usize,
    permits: usize,
}

#[derive(Default)]
pub struct Availability {
    state: Mutex<State>,
    changed: Condvar,
}

/// Delays a crash of the server until it is dropped.
#[must_use]
pub struct Permit {
    availability: Arc<Availability>,
    crashes: usize,
}

impl Availability {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Returns `None` from the start of a crash until the end of its recovery.
    pub fn permit(self: &Arc<Self>) -> Option<Permit> {
        let mut state = self.state();
        if state.is_down {
            return None;
        }
        state.permits += 1;
        Some(Permit { availability: self.clone(), crashes: state.crashes })
    }

    pub fn permit_after_recovery(self: &Arc<Self>) -> Option<Permit> {
        drop(
            self.changed.wait_timeout_while(self.state(), RECOVERY_TIMEOUT, |state| state.is_down),
        );
        self.permit()
    }

    /// Refuses new permits, and waits for the current ones.
    pub fn begin_crash(&self) {
        let mut state = self.state();
        state.is_down = true;
        state.crashes += 1;
        drop(self.changed.wait_timeout_while(state, REQUEST_TIMEOUT, |state| state.permits > 0));
    }

    pub fn end_recovery(&self) {
        self.state().is_down = false;
        self.changed.notify_all();
    }
}

impl Permit {
    /// Returns how often the server had crashed when it was granted.
    pub(crate) const fn crashes(&self) -> usize {
        self.crashes
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.availability.state().permits -= 1;
        self.availability.changed.notify_all();
    }
}
