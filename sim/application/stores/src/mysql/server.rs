//! Starts the processes of private servers.

use std::error::Error;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::{fs, io};

use seedlog_clock::Clock;
use seedlog_proxy::{Address, Socket};
use seedlog_supervisor::{Directory, ServerProcess, Startup};

use super::programs::{Programs, SOCKET};
use crate::error::{StoreError, StoreErrorKind};

pub fn start_failure(source: impl Into<Box<dyn Error + Send + Sync>>) -> StoreError {
    StoreError::new(StoreErrorKind::Start, "cannot start MySQL").with_source(source)
}

pub fn address(data: &Path) -> Address {
    Address::Unix(data.join(SOCKET))
}

/// Returns why the process for a data directory has exited.
pub fn exit_reason(data: &Path, status: ExitStatus) -> String {
    let log = fs::read(data.with_extension("log")).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let error = log.lines().find_map(|line| line.get(line.find("ERROR")?..)?.split_once(' '));
    let line = error.map(|(_level, text)| text).or(log.lines().last()).unwrap_or("no message");
    format!("the server stopped with {status}: {line}")
}

pub struct Launcher {
    pub programs: Programs,
    pub directory: Directory,
    pub is_interrupted: fn() -> bool,
}

impl Launcher {
    pub fn initialize(&self, data: &Path) -> Result<(), StoreError> {
        let command = self.programs.initializer(data);
        let mut process = self.spawn(command, data, &Clock::real()).map_err(start_failure)?;
        match self.wait(&mut process, || false)? {
            Startup::Exited(status) if !status.success() => {
                Err(start_failure(exit_reason(data, status)))
            }
            Startup::Exited(_) | Startup::Ready => Ok(()),
        }
    }

    /// Starts a server, and waits until it greets a client.
    pub fn start(&self, data: &Path, clock: &Clock) -> Result<ServerProcess, StoreError> {
        let _wait = clock.await_server();
        let command = self.programs.server(data);
        let mut process = self.spawn(command, data, clock).map_err(start_failure)?;
        let mut socket = None;
        let is_ready = || {
            socket = socket.take().or_else(|| Socket::connect(&address(data)).ok());
            socket.as_ref().is_some_and(has_greeting)
        };
        match self.wait(&mut process, is_ready)? {
            Startup::Ready => Ok(process),
            Startup::Exited(status) => Err(start_failure(exit_reason(data, status))),
        }
    }

    fn spawn(&self, mut command: Command, data: &Path, clock: &Clock) -> io::Result<ServerProcess> {
        self.directory.start(&mut command, &data.with_extension("log"), clock)
    }

    fn wait(
        &self,
        process: &mut ServerProcess,
        is_ready: impl FnMut() -> bool,
    ) -> Result<Startup, StoreError> {
        process.wait_until(is_ready, self.is_interrupted).map_err(|error| {
            if (self.is_interrupted)() { StoreError::interrupted() } else { start_failure(error) }
        })
    }
}

fn has_greeting(socket: &Socket) -> bool {
    socket.readable_within(0) && socket.read(&mut Vec::new()) > 0
}
