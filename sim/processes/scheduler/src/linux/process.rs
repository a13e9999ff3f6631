//! What the tracer knows about a process.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::rc::Rc;

use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::time::Nanos;

use super::breakpoints::Breakpoints;
use super::sys::{self, ClockWords, SharedPage};

/// The writing end of a pipe that takes the place of a special file, such as a timerfd. The tracer
/// recognizes the pipe by its inode, and writes to it to make it readable.
pub struct Substitute {
    pub inode: u64,
    pub writer: File,
}

/// What a child gets from its parent.
#[derive(Clone, Default)]
pub struct Inherited {
    /// The address of its clock page.
    pub page: u64,
    /// The tracer's own mapping of that page, if it has one. A fork then shares the page, which is
    /// safe because only one thread runs at a time.
    pub shared_page: Option<Rc<SharedPage<ClockWords>>>,
    pub is_server: bool,
    /// The listener of the seccomp filter that isolates it.
    pub listener: Option<Rc<Substitute>>,
    /// Whether it has a handler for the signal by which the counter is emulated.
    pub handles_faults: bool,
    pub breakpoints: Option<Rc<Breakpoints>>,
}

pub struct Process {
    pub inherited: Inherited,
    pub memory: Rc<Memory>,
    /// It is `None` if `pidfd_getfd` does not work for it.
    pub handle: Option<OwnedFd>,
    /// Its live threads, the oldest first.
    pub threads: Vec<i32>,
    /// Whether it is in a PID namespace below that of the tracer, and whether it is PID 1 there.
    pub is_nested: bool,
    pub is_init: bool,
    pub is_paused: bool,
    /// Whether the watchdog has had to interrupt it.
    pub has_spun: bool,
    pub vfork_parent: Option<i32>,
    /// The CPU time that it has been told.
    pub cpu_time: Nanos,
    /// The total size of the stacks that it has mapped.
    pub stack_bytes: u64,
    /// Its thread that has had the latest turn.
    pub last_thread: i32,
    /// For the harness, the last values that the tracer has written to its clock page.
    pub clock_words: [i64; 8],
}

impl Process {
    pub fn new(id: i32, inherited: Inherited) -> io::Result<Process> {
        let status = Status::read(id)?;
        let ids = Vec::from_iter(status.field("NSpid").split_whitespace());
        Ok(Process {
            inherited,
            memory: Rc::new(Memory::open(id)?),
            handle: sys::open_process(id).ok(),
            threads: Vec::new(),
            is_nested: ids.len() > 1,
            is_init: ids.last() == Some(&"1"),
            is_paused: false,
            has_spun: false,
            vfork_parent: None,
            cpu_time: 0,
            stack_bytes: 0,
            last_thread: id,
            clock_words: [0; 8],
        })
    }
}

/// The content of `/proc/ID/status`.
pub struct Status(String);

impl Status {
    pub fn read(thread: i32) -> io::Result<Status> {
        let mut bytes = Vec::with_capacity(4_096);
        File::open(format!("/proc/{thread}/status"))?.take(u64::MAX).read_to_end(&mut bytes)?;
        Ok(Status(String::from_utf8_lossy(&bytes).into_owned()))
    }

    pub fn field(&self, name: &str) -> &str {
        let value = self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap_or_default().trim()
    }

    pub fn signals(&self, name: &str) -> u64 {
        u64::from_str_radix(self.field(name), 16).unwrap_or(0)
    }
}

/// Returns whether a process runs a program for 64 bits.
pub fn is_native(process: i32) -> bool {
    const ELF_CLASS_32: u8 = 1;
    let mut header = [0; 5];
    let _ = File::open(format!("/proc/{process}/exe")).and_then(|mut file| file.read(&mut header));
    header[4] != ELF_CLASS_32
}
