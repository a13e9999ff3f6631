//! Waits until a server is ready, and stops it.

use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use seedlog_clock::{Child, Clock};

const START_TIMEOUT: Duration = Duration::from_secs(180);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(2);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How the start of a process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Startup {
    Ready,
    Exited(ExitStatus),
}

/// The main process of a server. Dropping it kills the process.
pub struct ServerProcess {
    child: Child,
    /// A simulated clock kills its processes when it is dropped.
    clock: Clock,
}

impl ServerProcess {
    /// Takes over a process that `clock` has started.
    pub fn new(child: Child, clock: &Clock) -> ServerProcess {
        ServerProcess { child, clock: clock.clone() }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Waits in real time until the server is ready or has exited.
    ///
    /// # Errors
    /// Fails with `Interrupted` after Ctrl-C, and with `TimedOut` after three minutes.
    pub fn wait_until(
        &mut self,
        mut is_ready: impl FnMut() -> bool,
        is_interrupted: fn() -> bool,
    ) -> io::Result<Startup> {
        let _hold = self.clock.hold();
        let _wait = self.clock.await_server();
        let started = Instant::now();
        while !is_ready() {
            if let Some(status) = self.try_wait()? {
                return Ok(Startup::Exited(status));
            } else if is_interrupted() {
                return Err(io::ErrorKind::Interrupted.into());
            } else if started.elapsed() > START_TIMEOUT {
                return Err(io::ErrorKind::TimedOut.into());
            }
            thread::sleep((started.elapsed() / 20).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
        }
        Ok(Startup::Ready)
    }

    /// Sends a signal unless the process has exited, and waits for its exit.
    pub fn stop(&mut self, signal: Signal) -> io::Result<ExitStatus> {
        let _hold = self.clock.hold();
        if self.try_wait()?.is_none() {
            kill(Pid::from_raw(self.id().cast_signed()), signal)?;
        }
        self.child.wait()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.stop(Signal::SIGKILL);
    }
}

/// Keeps other threads from starting a process. `sim test` marks an application by changing a
/// resource limit while it starts. A server that inherited the mark would be killed with it.
pub fn lock_spawning() -> MutexGuard<'static, ()> {
    static SPAWNING: Mutex<()> = Mutex::new(());
    SPAWNING.lock().unwrap_or_else(PoisonError::into_inner)
}
