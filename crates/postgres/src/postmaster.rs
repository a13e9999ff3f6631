//! Starts and stops the main process of a private server.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use seedlog_clock::{Child, Clock};

use crate::directory::create_private_file;

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const PID_FILE: &str = "postmaster.pid";
/// The index of the line in that file which has the server's status.
const STATUS_LINE: usize = 7;

/// Dropping it stops the server without a checkpoint.
pub struct Postmaster {
    process: Child,
    data: PathBuf,
    /// A simulated clock kills its processes when it is dropped.
    clock: Clock,
}

impl Postmaster {
    /// Runs a command for the directory `data`, and waits until the server accepts connections.
    pub fn start(
        mut command: Command,
        data: &Path,
        clock: &Clock,
        is_interrupted: fn() -> bool,
    ) -> io::Result<Postmaster> {
        let log = data.with_extension("log");
        let process = clock.spawn(command.stderr(create_private_file(&log)?))?;
        let mut postmaster = Postmaster { process, data: data.into(), clock: clock.clone() };
        let deadline = Instant::now() + START_TIMEOUT;
        while !postmaster.is_ready() {
            if postmaster.process.try_wait()?.is_some() {
                return Err(logged_error(&String::from_utf8_lossy(&fs::read(log)?)));
            } else if is_interrupted() {
                return Err(io::ErrorKind::Interrupted.into());
            } else if Instant::now() > deadline {
                return Err(io::ErrorKind::TimedOut.into());
            }
            thread::sleep(POLL_INTERVAL);
        }
        fs::remove_file(log)?;
        Ok(postmaster)
    }

    fn is_ready(&self) -> bool {
        let text = fs::read_to_string(self.data.join(PID_FILE)).unwrap_or_default();
        text.lines().nth(STATUS_LINE).is_some_and(|status| status.trim() == "ready")
    }

    /// Stops the server, and waits for that. It writes all data after SIGINT, and none after
    /// SIGQUIT.
    pub fn stop(&mut self, signal: Signal) -> io::Result<()> {
        let _hold = self.clock.hold();
        if self.process.try_wait()?.is_none() {
            kill(Pid::from_raw(self.process.id().cast_signed()), signal)?;
        }
        match self.process.wait()? {
            status if status.success() => Ok(()),
            status => Err(io::Error::other(format!("it stopped with {status}"))),
        }
    }
}

impl Drop for Postmaster {
    fn drop(&mut self) {
        let _ = self.stop(Signal::SIGQUIT);
    }
}

/// Returns the reason for a failed start.
pub fn logged_error(log: &str) -> io::Error {
    let fatal = log.lines().rev().find_map(|line| Some(line.split_once("FATAL:")?.1));
    io::Error::other(fatal.or(log.lines().next()).unwrap_or("it exited without a message").trim())
}
