//! Runs unmodified processes one thread at a time, in simulated time, in an order that a seed
//! decides.
//!
//! [`start`] forks this process, and runs a function in the copy. That copy is the *harness*, and
//! the thread of the function is its *driver*. The scheduler runs the harness and every command
//! that it starts. The driver controls the time through a [`Controller`].
//!
//! The `policy` makes every decision, and has no I/O. `linux` carries them out with ptrace.
//!
//! This crate is internal, and has no stable API. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

mod fork_lock;
#[cfg_attr(
    all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")),
    path = "linux/mod.rs"
)]
#[cfg_attr(
    not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))),
    path = "other.rs"
)]
mod platform;
#[deny(clippy::disallowed_types, clippy::disallowed_methods)]
pub mod policy;
pub mod random;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

pub use fork_lock::ForkBlocker;
pub use platform::{Controller, Running, controller, real_system_time, start};
use serde::{Deserialize, Serialize};

/// A Go program whose environment has this variable gets a log of its lines in that directory.
pub const LINES_VARIABLE: &str = "SEEDLOG_LINES";

/// With the programs and their files, this decides a run.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// See [`policy::has_long_delays`].
    pub seed: u64,
    /// It changes the random bytes that processes get, but not the schedule.
    pub entropy_salt: u64,
    /// The wall-clock time at the start, since 1970.
    pub start_time: Duration,
    /// Whether the processes need the network of this machine.
    pub uses_host_network: bool,
    /// Whether files keep their real times. A call that reads them then needs no stop.
    pub has_real_file_times: bool,
    /// See [`seedlog_clock::next_copy_number`].
    pub copy_number: usize,
    /// A directory that should have the same path in every run. See [`Controller::fixed_path`].
    pub directory: Option<PathBuf>,
    /// The directory below which the logs of [`LINES_VARIABLE`] may be, without a fixed path.
    pub own_directory: Option<PathBuf>,
    /// A file that gets a line for each system call of a command.
    pub log: Option<PathBuf>,
}

/// What the driver knows about the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    Working,
    /// It only polls, and so gets no long delays.
    Resting,
    /// It has made no progress for much longer than its work takes. A thread that keeps spinning
    /// then gets only a small share of the simulated time.
    Stalled,
    /// A debugger has stopped it. No time passes while the driver waits, and its system calls cause
    /// no delays, so that it can still respond to the debugger.
    Debugged,
}

/// Every thread but the driver waits.
#[derive(Clone, Copy, Debug)]
pub struct Idle {
    /// When the first thread continues, or the first timer expires.
    pub deadline: Option<Instant>,
    /// The same for sleeps and delays, which must not end late.
    pub exact_deadline: Option<Instant>,
}

/// Why a run may not repeat.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, thiserror::Error,
)]
pub enum Disturbance {
    #[error("this system forbids user namespaces, so process IDs and ports vary ({reason})")]
    NoNamespaces { reason: String },
    #[error("this system forbids turning off the randomization of memory addresses")]
    RandomAddresses,
    #[error("the server at {address} runs outside the test")]
    OutsideServer { address: String },
    #[error("a thread of {program} spins or computes for seconds without a system call")]
    Spin { program: String },
    #[error("{program} blocks in system call {number}, which is not simulated")]
    BlockingCall { program: String, number: i64 },
}

/// What the scheduler has noticed so far.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Usage {
    pub disturbances: BTreeSet<Disturbance>,
    /// The first use of time that is not simulated.
    pub unsupported: Option<String>,
    /// For how long a command's connection to each outside server has prevented skipping.
    pub outside_servers: BTreeMap<String, Duration>,
    /// Whether a spinning thread has run more slowly than it would in production.
    pub has_slowed_thread: bool,
    /// The CPU time of the scheduler and the live processes.
    pub cpu_time: Duration,
    pub real_time: Duration,
}

#[derive(Clone, Debug, Deserialize, Serialize, thiserror::Error)]
pub enum Error {
    #[error("the simulated clock needs Linux on x86-64 or ARM64")]
    Platform,
    #[error("this system does not permit tracing a child process with ptrace and seccomp ({0})")]
    Tracing(String),
    #[error("the clock functions of this kernel (the vDSO) cannot be replaced")]
    Vdso,
    #[error(
        "Linux {kernel} cannot trap reads of the processor's counter; on ARM64, the simulated \
         clock needs Linux 6.12 or newer"
    )]
    Counter { kernel: String },
    #[error("cannot set up namespaces: {0}")]
    Namespaces(String),
    #[error("{0}")]
    System(String),
    #[error("the threads of the test itself wait for each other")]
    Deadlock,
    #[error("the process of the trial ended with {0}")]
    Ended(String),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::System(error.to_string())
    }
}

/// Runs a shell under the scheduler, once, to learn whether this system allows that.
pub fn check() -> Result<(), Error> {
    static RESULT: OnceLock<Result<(), Error>> = OnceLock::new();
    if let Some(result) = RESULT.get() {
        return result.clone();
    }
    let run_shell = |_| {
        let status = Command::new("/bin/sh").args(["-c", ":"]).stderr(Stdio::null()).status();
        if !status.is_ok_and(|status| status.success()) {
            std::process::abort();
        }
    };
    let result = ForkBlocker::allow_forks(|| start(&Settings::default(), &run_shell)?.wait());
    RESULT.get_or_init(|| result).clone()
}
