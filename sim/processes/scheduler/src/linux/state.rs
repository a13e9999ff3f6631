//! The state of the tracer.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, BufWriter};
use std::os::fd::RawFd;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use seedlog_ptrace::procfs::{self, Descriptor, Memory};
use seedlog_ptrace::time::{Nanos, from_duration};

use super::breakpoints::KnownProgram;
use super::clock::{Readings, SCRATCH};
use super::namespaces::Namespaces;
use super::process::{Process, Substitute};
use super::sys::{self, Epoll, SharedPage};
use super::thread::Thread;
use crate::policy::{Policy, START};
use crate::random::derive;
use crate::{Disturbance, Settings, Usage};

/// The most disturbances, and the most outside servers, that a run reports.
pub const MAX_REPORTED: usize = 20;

pub struct FutexWaiter {
    pub thread: i32,
    pub process: i32,
    pub address: u64,
    pub value: i32,
    pub bits: i32,
    /// Whether another process may wake it.
    pub is_shared: bool,
}

/// How a process refers to a timer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TimerName {
    Alarm { process: i32 },
    Posix { process: i32, number: i32 },
    File { inode: u64 },
}

/// What happens when a timer expires.
pub enum Expiry {
    Nothing,
    /// `info` is a `siginfo_t`.
    Signal {
        process: i32,
        thread: Option<i32>,
        info: [i32; 32],
    },
    Readable(Substitute),
}

pub struct Timer {
    pub name: TimerName,
    pub clock: i32,
    pub expiry: Expiry,
    pub due: Option<Nanos>,
    pub interval: Nanos,
    /// The expirations that have not been read.
    pub count: i64,
}

/// A signalfd. Only its owner could poll a real one.
pub struct SignalFile {
    pub substitute: Substitute,
    pub process: i32,
    pub mask: u64,
}

/// A call that waits for the listener of a seccomp filter.
pub struct Notification {
    pub thread: i32,
    pub listener: u64,
    pub is_received: bool,
}

/// A command's connection to a server outside the run.
pub struct OutsideConnection {
    pub peer: String,
    pub descriptor: Descriptor,
    /// The socket, as in `socket:[8712]`.
    pub target: PathBuf,
    pub seen_open: Nanos,
}

#[derive(Default)]
pub struct Sockets {
    /// Where the processes of the run have bound sockets.
    pub ports: BTreeSet<u16>,
    pub paths: BTreeSet<PathBuf>,
    /// How many ports were chosen for listeners, and for clients.
    pub listener_ports: u16,
    pub client_ports: u16,
    /// The inodes of sockets that lead to a name service of the machine.
    pub lookups: BTreeSet<u64>,
    pub outside: Vec<OutsideConnection>,
    /// Whether any process has ever connected to an outside server.
    pub has_outside_peer: bool,
    /// The TCP sockets that have bytes to send, by their inodes.
    pub congested: BTreeMap<u64, File>,
    /// The thread of the application that has last written to a stream.
    pub last_sender: i32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId {
    pub device: u64,
    pub inode: u64,
}

pub struct Tracer {
    pub policy: Policy,
    pub readings: Readings,
    pub threads: BTreeMap<i32, Thread>,
    pub processes: BTreeMap<i32, Process>,
    /// The ID of the harness, and of its driver.
    pub harness: i32,
    pub harness_status: Option<i32>,
    /// The descriptor that connects the harness to its parent.
    pub channel: RawFd,
    pub entropy_seed: u64,
    pub namespaces: Option<Namespaces>,
    pub uses_host_network: bool,
    /// It has the descriptors that threads wait for.
    pub epoll: Epoll,
    /// The device of files without an inode, such as an eventfd.
    pub anonymous_device: u64,
    /// It gets copies of descriptors if `pidfd_getfd` is forbidden.
    pub receiver: Option<UnixDatagram>,
    /// The oldest is first.
    pub futex_waiters: Vec<FutexWaiter>,
    /// They have negative IDs, under which the policy treats them as threads.
    pub timers: BTreeMap<i32, Timer>,
    pub signal_files: Vec<SignalFile>,
    pub notifications: Vec<Notification>,
    pub sockets: Sockets,
    /// When each file was last written, on the simulated wall clock.
    pub file_times: BTreeMap<FileId, Nanos>,
    /// The threads that block in the kernel, and those that the watchdog has interrupted.
    pub blocked: BTreeSet<i32>,
    pub spinning: BTreeSet<i32>,
    /// The CPU time of spinning threads while the application was stalled.
    pub spin_in_stalls: Nanos,
    /// The threads that wait for a lock.
    pub retrying: BTreeSet<i32>,
    /// While the driver waits for all other threads, the time until which they may run.
    pub idle_limit: Option<Nanos>,
    pub driver_ran_at: Nanos,
    pub shared: Arc<SharedPage>,
    pub skipped: Nanos,
    /// The start on the real monotonic clock, and on the clock of the file system.
    pub real_start: Nanos,
    pub real_wall_start: Nanos,
    pub usage: Usage,
    pub own_directory: Option<PathBuf>,
    pub go_programs: BTreeMap<FileId, KnownProgram>,
    pub log: Option<BufWriter<File>>,
}

impl Tracer {
    pub fn new(
        settings: &Settings,
        harness: i32,
        channel: RawFd,
        namespaces: Option<Namespaces>,
        shared: Arc<SharedPage>,
    ) -> io::Result<Tracer> {
        let epoll = Epoll::new()?;
        // A port that is the same with every seed would look like a fixed one.
        let first_port = u16::from(settings.seed.to_le_bytes()[0]) * 50;
        Ok(Tracer {
            policy: Policy::new(settings.seed),
            readings: Readings::new(from_duration(settings.start_time) - START),
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            harness,
            harness_status: None,
            channel,
            entropy_seed: derive(settings.seed, settings.entropy_salt),
            namespaces,
            uses_host_network: settings.uses_host_network,
            anonymous_device: nix::sys::stat::fstat(&epoll.0)?.st_dev,
            epoll,
            receiver: None,
            futex_waiters: Vec::new(),
            timers: BTreeMap::new(),
            signal_files: Vec::new(),
            notifications: Vec::new(),
            sockets: Sockets { listener_ports: first_port, ..Sockets::default() },
            file_times: BTreeMap::new(),
            blocked: BTreeSet::new(),
            spinning: BTreeSet::new(),
            spin_in_stalls: 0,
            retrying: BTreeSet::new(),
            idle_limit: None,
            driver_ran_at: START,
            shared,
            skipped: 0,
            real_start: sys::real_time(),
            real_wall_start: sys::read_clock(libc::CLOCK_REALTIME_COARSE),
            usage: Usage::default(),
            own_directory: settings.own_directory.clone(),
            go_programs: BTreeMap::new(),
            log: settings.log.as_ref().map(File::create).transpose()?.map(BufWriter::new),
        })
    }

    pub const fn now(&self) -> Nanos {
        self.policy.now()
    }

    pub const fn wall_time(&self) -> Nanos {
        self.now() + self.readings.wall_offset
    }

    pub fn thread(&mut self, id: i32) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread is traced")
    }

    pub fn process_of(&mut self, thread: i32) -> &mut Process {
        self.processes.get_mut(&self.threads[&thread].process).expect("a thread has a process")
    }

    pub fn memory(&self, thread: i32) -> Rc<Memory> {
        self.processes[&self.threads[&thread].process].memory.clone()
    }

    /// Returns the address of memory in a thread's process that the tracer may overwrite.
    pub fn scratch(&self, thread: i32) -> u64 {
        self.processes[&self.threads[&thread].process].inherited.page + SCRATCH
    }

    pub fn has_private_network(&self) -> bool {
        self.namespaces.as_ref().is_some_and(|namespaces| namespaces.has_private_network)
    }

    pub fn note(&mut self, disturbance: Disturbance) {
        if self.usage.disturbances.len() < MAX_REPORTED {
            self.usage.disturbances.insert(disturbance);
        }
    }

    pub fn note_unsupported(&mut self, process: i32, feature: &str) {
        self.usage.unsupported.get_or_insert_with(|| {
            let program = procfs::program(process);
            format!("{program} uses {feature}, which the simulated clock does not support")
        });
    }

    /// Ends a thread's wait for descriptors.
    pub fn unwatch(&mut self, id: i32) {
        for watch in std::mem::take(&mut self.thread(id).watches) {
            self.epoll.remove(&watch.file);
        }
    }

    /// Lets the waiting call of another thread continue, or ends it with a result.
    pub fn release(&mut self, id: i32, result: Option<i64>) {
        // The parent of `vfork` may have been killed before its child releases it.
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.progress.result = result;
            thread.progress.is_suspended = false;
            self.policy.wake(id);
        }
    }
}
