//! Keeps this process from forking while other threads work.
//!
//! A fork has only the thread that made it. A lock that another thread held at that moment, such as
//! that of a `LazyLock` or of the allocator, would stay locked in it forever.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use seedlog_clock::lock;

static BLOCKERS: Mutex<usize> = Mutex::new(0);
static RELEASED: Condvar = Condvar::new();

/// While one exists, [`start`](crate::start) waits.
#[must_use]
pub struct ForkBlocker(());

impl ForkBlocker {
    /// Waits for the end of a fork in progress.
    pub fn acquire() -> ForkBlocker {
        *lock(&BLOCKERS) += 1;
        ForkBlocker(())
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
