//! A clock for unmodified processes that skips the time in which all of them wait.
//!
//! Simulated time is real time plus the time that was skipped. The owner of a [`Clock`] starts
//! processes with [`Clock::spawn`], calls [`Clock::idle`] to learn whether all of them wait, and
//! then calls [`Clock::skip_to`]. Its own threads take part through [`Clock::track`].
//!
//! A trial of `sim test` is instead a process that a [`Scheduler`] runs. There, the system's own
//! time is simulated, and a clock only passes its calls to the scheduler.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

mod child;
mod error;
#[cfg_attr(
    all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")),
    path = "linux/mod.rs"
)]
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "other.rs"
)]
mod platform;
mod scheduled;

use std::fmt::{self, Debug, Formatter};
use std::io;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

pub use child::{Child, FindSibling};
pub use error::{Peer, Unavailable, Unsupported};
use platform::Simulation;
use scheduled::scheduler;
pub use scheduled::{Scheduler, is_scheduled, next_copy_number, set_scheduler};

/// Locks a mutex even if a thread has panicked with it, so that a trial can still clean up.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Each clone is a command that is starting, on any clock. Until its `exec`, it has a copy of every
/// socket of this process, so the peer of a closed one is not woken yet.
static STARTING: LazyLock<Arc<()>> = LazyLock::new(Arc::default);

fn is_any_command_starting() -> bool {
    Arc::strong_count(&STARTING) > 1
}

/// The real clock, which is the default, or a simulated one. Clones are the same clock. Dropping
/// the last clone of a simulated clock kills its processes.
#[derive(Clone, Default)]
pub struct Clock {
    simulation: Option<Arc<Simulation>>,
    /// The same, or one that only observes processes in real time.
    tracer: Option<Arc<Simulation>>,
    scheduler: Option<&'static dyn Scheduler>,
}

/// Is told what the processes of a command are about to do. All traced processes wait meanwhile.
pub trait Observer: Send + Sync {
    /// Decides on a connection to a TCP or Unix socket that no traced process and no added server
    /// listens on. If it returns false, `connect` fails with `ECONNREFUSED`.
    fn allows_connection(&self, peer: &Peer) -> bool;

    /// A process opens a file for writing, or renames one to this path.
    fn writes_file(&self, path: &Path);
}

/// Every process and every tracked thread waits.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Idle {
    /// When the first timeout or timer of a process expires.
    pub deadline: Option<Instant>,
    /// When the first plain sleep ends, which waits for nothing but time.
    pub sleep_deadline: Option<Instant>,
}

/// Keeps a clock from being idle until it is dropped.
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Application,
    Server,
    /// An application that keeps the real time.
    RealTime,
}

impl Clock {
    #[must_use]
    pub const fn real() -> Clock {
        Clock { simulation: None, tracer: None, scheduler: None }
    }

    /// Creates a real clock on which [`Clock::spawn_observed`] works.
    ///
    /// # Errors
    /// Fails if this system does not let a process trace its children.
    pub fn traced() -> Result<Clock, Unavailable> {
        if is_scheduled() {
            return Clock::simulated();
        }
        let tracer = Simulation::start()?;
        tracer.keep_real_time();
        Ok(Clock { tracer: Some(Arc::new(tracer)), ..Clock::real() })
    }

    #[must_use]
    pub const fn is_traced(&self) -> bool {
        self.tracer.is_some() || self.scheduler.is_some()
    }

    /// Creates a simulated clock that starts at the real time.
    ///
    /// # Errors
    /// Fails if this system does not let a process trace its children, or cannot trap their reads
    /// of the processor's counter.
    pub fn simulated() -> Result<Clock, Unavailable> {
        if is_scheduled() {
            return Ok(Clock { scheduler: scheduler(), ..Clock::real() });
        }
        Simulation::check_counter()?;
        let simulation = Some(Arc::new(Simulation::start()?));
        Ok(Clock { tracer: simulation.clone(), simulation, scheduler: None })
    }

    #[must_use]
    pub const fn is_simulated(&self) -> bool {
        self.simulation.is_some() || self.scheduler.is_some()
    }

    /// Returns how far the clock is ahead of the real one.
    #[must_use]
    pub fn skipped(&self) -> Duration {
        self.simulation.as_ref().map_or(Duration::ZERO, |simulation| simulation.skipped())
    }

    /// Returns the monotonic time. [`Instant::elapsed`] does not apply to it.
    #[must_use]
    pub fn now(&self) -> Instant {
        Instant::now() + self.skipped()
    }

    #[must_use]
    pub fn system_time(&self) -> SystemTime {
        SystemTime::now() + self.skipped()
    }

    /// Starts a command whose processes use this clock. The command cannot be used again.
    ///
    /// # Errors
    /// Fails as [`Command::spawn`] does, or if the process cannot be traced.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        self.spawn_as(command, Role::Application)
    }

    /// Starts a server of one process. It reads the exact time, but its timeouts may expire up to
    /// 5 s late. The times of files and the processor's counter are not simulated for it, and
    /// `fsync` does nothing.
    ///
    /// # Errors
    /// Fails as [`Clock::spawn`] does.
    pub fn spawn_server(&self, command: &mut Command) -> io::Result<Child> {
        self.spawn_as(command, Role::Server)
    }

    /// Is like [`Clock::spawn`]. The observer is used only if the clock is traced.
    ///
    /// # Errors
    /// Fails as [`Clock::spawn`] does.
    pub fn spawn_observed(
        &self,
        command: &mut Command,
        observer: Arc<dyn Observer>,
    ) -> io::Result<Child> {
        self.spawn_sibling(command, Some(observer), &|| None)
    }

    /// Is like [`Clock::spawn_observed`], for a command that may run its program in a sibling.
    ///
    /// # Errors
    /// Fails as [`Clock::spawn`] does.
    pub fn spawn_sibling(
        &self,
        command: &mut Command,
        observer: Option<Arc<dyn Observer>>,
        find_sibling: FindSibling<'_>,
    ) -> io::Result<Child> {
        let _starting = STARTING.clone();
        if let Some(scheduler) = self.scheduler {
            scheduler.prepare_command(false, observer.clone());
        }
        let tracer = self.tracer.as_ref().filter(|_| self.is_simulated() || observer.is_some());
        let Some(tracer) = tracer else { return Child::start(command, find_sibling) };
        let role = if self.is_simulated() { Role::Application } else { Role::RealTime };
        tracer.spawn(command, role, observer, find_sibling)
    }

    fn spawn_as(&self, command: &mut Command, role: Role) -> io::Result<Child> {
        let _starting = STARTING.clone();
        if let Some(scheduler) = self.scheduler {
            scheduler.prepare_command(role == Role::Server, None);
        }
        match &self.simulation {
            Some(simulation) => simulation.spawn(command, role, None, &|| None),
            None => command.spawn().map(Child::from),
        }
    }

    /// Declares that a client waits for a server of [`Clock::spawn_server`]. A timeout is then late
    /// by at most the time that the client has waited, within the limits of 10 ms and 1 s.
    pub fn await_server(&self) -> ServerWait {
        let guard = self.simulation.as_ref().map(|simulation| simulation.await_server());
        ServerWait { _guard: guard.or_else(|| self.scheduler.map(Scheduler::await_server)) }
    }

    /// Wraps the function of a new thread, so that the clock is idle only while that thread is
    /// blocked. The timeouts of the thread stay in real time.
    pub fn track<T, F: FnOnce() -> T>(&self, function: F) -> impl FnOnce() -> T + use<T, F> {
        let starting = self.hold();
        let simulation = self.simulation.clone();
        move || {
            let _tracked = simulation.map(|simulation| simulation.track_current_thread());
            drop(starting);
            function()
        }
    }

    /// Stops skipping for work that the clock cannot see, such as a request to another server.
    pub fn hold(&self) -> Hold {
        let count = self.simulation.as_ref().map(|simulation| simulation.hold());
        Hold { _count: count.or_else(|| self.scheduler.map(Scheduler::hold)) }
    }

    /// Declares that tracked threads serve a TCP port on this host.
    pub fn add_server(&self, port: u16) {
        if let Some(tracer) = &self.tracer {
            tracer.add_server(port);
        }
    }

    /// Returns the servers outside the clock whose open connections have kept it from being idle,
    /// each with the real time for which they did.
    #[must_use]
    pub fn outside_servers(&self) -> Vec<(Peer, Duration)> {
        self.simulation.as_ref().map(|simulation| simulation.outside_servers()).unwrap_or_default()
    }

    /// Returns `false` if it is certain that the processes have connected only to added servers.
    #[must_use]
    pub fn may_have_other_peers(&self) -> bool {
        self.simulation.as_ref().is_none_or(|simulation| simulation.has_other_peers())
    }

    /// Returns the first use of time that is not simulated. The clock is never idle after it, but
    /// the process may have seen a wrong time if any was skipped before.
    #[must_use]
    pub fn unsupported(&self) -> Option<Unsupported> {
        self.simulation.as_ref()?.unsupported()
    }

    /// Returns the CPU time of the live processes, the tracked threads and the calling thread.
    #[must_use]
    pub fn cpu_time(&self) -> Duration {
        self.simulation.as_ref().map_or(Duration::ZERO, |simulation| simulation.cpu_time())
    }

    /// Returns `None` while anything but the calling thread can run, and always for the real clock.
    #[must_use]
    pub fn idle(&self) -> Option<Idle> {
        if is_any_command_starting() {
            return None;
        }
        self.simulation.as_ref()?.idle().filter(|_| !is_any_command_starting())
    }

    /// Advances an idle clock, and ends the waits that expire until then.
    pub fn skip_to(&self, time: Instant) {
        if let Some(simulation) = &self.simulation {
            simulation.skip(time.saturating_duration_since(self.now()));
        } else if let Some(scheduler) = self.scheduler {
            scheduler.skip_to(time);
        }
    }
}

impl Debug for Clock {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_simulated() { "Clock::simulated()" } else { "Clock::real()" })
    }
}
