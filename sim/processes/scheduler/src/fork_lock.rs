//! Keeps this process from forking while other threads work.
//!
//! A fork has only the thread that made it. A lock that another thread held at that moment, such as
//! that of a `LazyLock` or of the allocator, would stay locked in it forever.

use std::cell::Cell;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use seedlog_clock::lock;

static BLOCKERS: Mutex<usize> = Mutex::new(0);
static RELEASED: Condvar = Condvar::new();

thread_local! {
    static CURRENT: Cell<Option<ForkBlocker>> = const { Cell::new(None) };
}

/// While one exists, [`start`](crate::start) waits.
#[must_use]
pub struct ForkBlocker(());

impl ForkBlocker {
    /// Waits for the end of a fork in progress.
    pub fn acquire() -> ForkBlocker {
        *lock(&BLOCKERS) += 1;
        ForkBlocker(())
    }

    /// Blocks forks during some work of this thread, except within [`ForkBlocker::allow_forks`].
    pub fn cover<T>(self, work: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(self));
        let result = work();
        CURRENT.set(outer);
        result
    }

    /// Allows forks while this thread only waits.
    pub fn allow_forks<T>(wait: impl FnOnce() -> T) -> T {
        let was_blocking = CURRENT.take().is_some();
        let result = wait();
        CURRENT.set(was_blocking.then(ForkBlocker::acquire));
        result
    }

    /// Waits until no blocker exists. None is created until the result is dropped.
    pub fn exclude_all() -> MutexGuard<'static, usize> {
        let waited = RELEASED.wait_while(lock(&BLOCKERS), |count| *count > 0);
        waited.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ForkBlocker {
    fn drop(&mut self) {
        *lock(&BLOCKERS) -= 1;
        RELEASED.notify_all();
    }
}
