//! Connects the clocks of a process to a scheduler that runs the whole process.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

static SCHEDULER: OnceLock<&'static dyn Scheduler> = OnceLock::new();

/// Simulates the time of this process and of its descendants, including [`Instant::now`].
pub trait Scheduler: Sync {
    /// Declares that the command which the calling thread starts next is a server.
    fn prepare_server(&self);

    /// Implements [`Clock::hold`](crate::Clock::hold), until the result is dropped.
    fn hold(&self) -> Arc<()>;

    /// Implements [`Clock::await_server`](crate::Clock::await_server), likewise.
    fn await_server(&self) -> Arc<()>;

    fn skip_to(&self, time: Instant);

    /// Returns the result of [`next_copy_number`].
    fn copy_number(&self) -> usize;
}

/// Declares that a scheduler runs this process. Only the first call has an effect.
pub fn set_scheduler(scheduler: &'static dyn Scheduler) {
    SCHEDULER.get_or_init(|| scheduler);
}

pub fn scheduler() -> Option<&'static dyn Scheduler> {
    SCHEDULER.get().copied()
}

/// Returns whether a scheduler runs this process. All descendants then end with it.
#[must_use]
pub fn is_scheduled() -> bool {
    scheduler().is_some()
}

/// Returns a unique number for a trial's copy of a store. A scheduled trial is a fork, whose
/// changes to the counter no other trial would see.
pub fn next_copy_number(counter: &AtomicUsize) -> usize {
    scheduler().map_or_else(|| counter.fetch_add(1, Ordering::Relaxed), Scheduler::copy_number)
}
