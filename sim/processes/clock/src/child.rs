//! A process that a clock has started.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{self, ChildStdout, Command, ExitStatus};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

/// Returns the ID of the process that runs a command's program, if the first process has cloned
/// one with `CLONE_PARENT` and has exited. That is the only way into a new PID namespace.
pub type FindSibling<'a> = &'a dyn Fn() -> Option<u32>;

/// Like [`process::Child`], but the program may run in a sibling of the process that was spawned.
#[derive(Debug)]
pub struct Child {
    inner: process::Child,
    sibling: Option<Sibling>,
}

#[derive(Debug)]
struct Sibling {
    id: Pid,
    status: Option<ExitStatus>,
}

impl Sibling {
    fn reap(&mut self, flags: WaitPidFlag) -> io::Result<Option<ExitStatus>> {
        while self.status.is_none() {
            let raw = match waitpid(self.id, Some(flags)) {
                Ok(WaitStatus::Exited(_, code)) => code << 8,
                Ok(WaitStatus::Signaled(_, signal, _)) => number_of(signal),
                Ok(WaitStatus::StillAlive) => break,
                Ok(_) | Err(Errno::EINTR) => continue,
                Err(error) => return Err(error.into()),
            };
            self.status = Some(ExitStatus::from_raw(raw));
        }
        Ok(self.status)
    }
}

#[expect(clippy::as_conversions, reason = "nix has no other conversion")]
const fn number_of(signal: Signal) -> i32 {
    signal as i32
}

impl From<process::Child> for Child {
    fn from(inner: process::Child) -> Child {
        Child { inner, sibling: None }
    }
}

impl Child {
    /// Spawns a command that may run its program in a sibling.
    pub fn start(command: &mut Command, find_sibling: FindSibling<'_>) -> io::Result<Child> {
        let spawned = command.spawn();
        let Some(id) = find_sibling() else { return spawned.map(Child::from) };
        let mut sibling = Sibling { id: Pid::from_raw(id.cast_signed()), status: None };
        let mut inner = spawned.inspect_err(|_| drop(sibling.reap(WaitPidFlag::empty())))?;
        inner.wait()?;
        Ok(Child { inner, sibling: Some(sibling) })
    }

    #[must_use]
    pub fn id(&self) -> u32 {
        self.sibling.as_ref().map_or(self.inner.id(), |sibling| sibling.id.as_raw().cast_unsigned())
    }

    pub const fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.inner.stdout.take()
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        match &mut self.sibling {
            Some(sibling) => sibling.reap(WaitPidFlag::WNOHANG),
            None => self.inner.try_wait(),
        }
    }

    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        match &mut self.sibling {
            Some(sibling) => Ok(sibling.reap(WaitPidFlag::empty())?.ok_or(Errno::ECHILD)?),
            None => self.inner.wait(),
        }
    }

    /// Sends SIGKILL, unless the process has exited.
    pub fn kill(&mut self) -> io::Result<()> {
        if self.try_wait()?.is_some() {
            return Ok(());
        }
        Ok(kill(Pid::from_raw(self.id().cast_signed()), Signal::SIGKILL)?)
    }
}
