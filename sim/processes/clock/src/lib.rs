//! The clock of a trial, for the code that starts its processes and waits for its servers.
//!
//! A trial with the simulated clock is a process that a [`Scheduler`] runs. There, the system's own
//! time is simulated, and a [`Clock`] passes its calls to the scheduler.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

mod child;
mod scheduled;

use std::fmt::{self, Debug, Formatter};
use std::io;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime};

pub use child::{Child, FindSibling};
use scheduled::scheduler;
pub use scheduled::{Scheduler, is_scheduled, next_copy_number, set_scheduler};

/// Locks a mutex even if a thread has panicked with it, so that a trial can still clean up.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The real clock, which is the default, or that of a scheduler.
#[derive(Clone, Default)]
pub struct Clock {
    scheduler: Option<&'static dyn Scheduler>,
}

/// Keeps a clock from skipping time until it is dropped.
#[must_use]
#[derive(Debug)]
pub struct Hold {
    _count: Option<Arc<()>>,
}

/// A client waits for a server until this is dropped.
#[must_use]
#[derive(Debug)]
pub struct ServerWait {
    _guard: Option<Arc<()>>,
}

impl Clock {
    #[must_use]
    pub const fn real() -> Clock {
        Clock { scheduler: None }
    }

    /// Returns the simulated clock if a scheduler runs this process, and else the real one.
    #[must_use]
    pub fn current() -> Clock {
        Clock { scheduler: scheduler() }
    }

    #[must_use]
    pub const fn of(scheduler: &'static dyn Scheduler) -> Clock {
        Clock { scheduler: Some(scheduler) }
    }

    #[must_use]
    pub const fn is_simulated(&self) -> bool {
        self.scheduler.is_some()
    }

    #[must_use]
    pub fn now(&self) -> Instant {
        Instant::now()
    }

    #[must_use]
    pub fn system_time(&self) -> SystemTime {
        SystemTime::now()
    }

    /// Starts a server of one process. It reads the exact time, but its timeouts may expire up to
    /// 5 s late. The times of files are not simulated for it.
    ///
    /// # Errors
    /// Fails as [`Command::spawn`] does.
    pub fn spawn_server(&self, command: &mut Command) -> io::Result<Child> {
        self.scheduler.into_iter().for_each(Scheduler::prepare_server);
        command.spawn().map(Child::from)
    }

    /// Declares that a client waits for a server of [`Clock::spawn_server`]. A timeout is then late
    /// by at most the time that the client has waited, within the limits of 10 ms and 1 s.
    pub fn await_server(&self) -> ServerWait {
        ServerWait { _guard: self.scheduler.map(Scheduler::await_server) }
    }

    /// Stops skipping for work that the clock cannot see, such as a request to another server.
    pub fn hold(&self) -> Hold {
        Hold { _count: self.scheduler.map(Scheduler::hold) }
    }

    /// Advances an idle clock, and ends the waits that expire until then.
    pub fn skip_to(&self, time: Instant) {
        if let Some(scheduler) = self.scheduler {
            scheduler.skip_to(time);
        }
    }
}

impl Debug for Clock {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_simulated() { "simulated" } else { "real" })
    }
}
