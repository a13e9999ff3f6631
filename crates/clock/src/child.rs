//! A process that a clock has started.

use std::io;
use std::process::{self, ChildStdout, ExitStatus};
use std::sync::{Arc, OnceLock};

/// Like [`process::Child`], whose waits would take the events of a traced process from its tracer.
#[derive(Debug)]
pub struct Child {
    pub(crate) inner: process::Child,
    /// Where the tracer puts the status, if the process is traced.
    pub(crate) status: Option<Arc<OnceLock<ExitStatus>>>,
}

impl From<process::Child> for Child {
    fn from(inner: process::Child) -> Child {
        Child { inner, status: None }
    }
}

impl Child {
    #[must_use]
    pub fn id(&self) -> u32 {
        self.inner.id()
    }

    pub const fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.inner.stdout.take()
    }

    pub fn try_wait(&mut self) -> io::Result<Option<ExitStatus>> {
        match &self.status {
            Some(status) => Ok(status.get().copied()),
            None => self.inner.try_wait(),
        }
    }

    pub fn wait(&mut self) -> io::Result<ExitStatus> {
        match &self.status {
            Some(status) => Ok(*status.wait()),
            None => self.inner.wait(),
        }
    }

    /// Sends SIGKILL, unless the process has exited.
    pub fn kill(&mut self) -> io::Result<()> {
        if self.try_wait()?.is_some() { Ok(()) } else { self.inner.kill() }
    }
}
