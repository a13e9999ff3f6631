//! Starts and stops the main process of a private server.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use seedlog_clock::Clock;
use seedlog_supervisor::{ServerProcess, Startup, create_private_file};

pub const PID_FILE: &str = "postmaster.pid";
/// The index of the line in that file which has the server's status.
const STATUS_LINE: usize = 7;

/// Dropping it stops the server without a checkpoint.
pub struct Postmaster {
    process: ServerProcess,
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
        let spawning = seedlog_supervisor::lock_spawning();
        let child = command.stderr(create_private_file(&log)?).spawn()?.into();
        drop(spawning);
        let mut postmaster = Postmaster { process: ServerProcess::new(child, clock) };
        if postmaster.process.wait_until(|| is_ready(data), is_interrupted)? != Startup::Ready {
            return Err(logged_error(&String::from_utf8_lossy(&fs::read(log)?)));
        }
        fs::remove_file(log)?;
        Ok(postmaster)
    }

    /// Makes all its processes exit without writing anything, and does not wait for that.
    pub fn begin_quit(&mut self) -> io::Result<()> {
        if self.process.try_wait()?.is_none() {
            kill(Pid::from_raw(self.process.id().cast_signed()), Signal::SIGQUIT)?;
        }
        Ok(())
    }

    /// Stops the server, and waits for that. It writes all data after SIGINT, and none after
    /// SIGQUIT.
    pub fn stop(&mut self, signal: Signal) -> io::Result<()> {
        match self.process.stop(signal)? {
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

fn is_ready(data: &Path) -> bool {
    let text = fs::read_to_string(data.join(PID_FILE)).unwrap_or_default();
    text.lines().nth(STATUS_LINE).is_some_and(|status| status.trim() == "ready")
}

/// Returns the reason for a failed start.
pub fn logged_error(log: &str) -> io::Error {
    let fatal = log.lines().rev().find_map(|line| Some(line.split_once("FATAL:")?.1));
    io::Error::other(fatal.or(log.lines().next()).unwrap_or("it exited without a message").trim())
}
