//! The time that a process reads without a system call.
//!
//! Each program has a page of its own. The tracer writes it before a turn, and reads it afterward.
//! Every read advances the clocks a little, so that timestamps differ. That never moves a deadline
//! or another step.

use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::sync::atomic::{AtomicI64, Ordering};

use seedlog_ptrace::procfs::Memory;
use seedlog_ptrace::time::{MICROSECOND, Nanos};

use super::arch::WALL_CLOCKS;
use super::process::Process;
use super::sys::{ClockWords, SharedPage, from_int, from_size};
use super::tracee::Tracee;
use crate::policy::{MAX_CLOCK_READS, STEP, round_up};

pub const PAGE_SIZE: u64 = 4_096;
/// Where the page has room for the arguments of calls that the tracer makes for a thread.
pub const SCRATCH: u64 = 128;

/// The stub knows the offsets of the first five fields. Only the harness has the others.
#[repr(C)]
pub struct Page {
    monotonic: AtomicI64,
    monotonic_tick: AtomicI64,
    wall: AtomicI64,
    wall_tick: AtomicI64,
    /// When it is negative, the stub makes a system call.
    reads_left: AtomicI64,
    pub skipped: AtomicI64,
    pub has_outside_server: AtomicI64,
    pub has_unsupported_use: AtomicI64,
    rest: [AtomicI64; 504],
}

impl Page {
    /// Advances the clocks of the harness, and returns the new time. The tracer follows at the next
    /// stop, which saves a stop for each skip.
    pub fn skip(&self, length: Nanos) -> Nanos {
        let now = self.monotonic.load(Ordering::Relaxed);
        let time = round_up(now + length, STEP);
        for clock in [&self.monotonic, &self.wall, &self.skipped] {
            clock.fetch_add(time - now, Ordering::Relaxed);
        }
        time
    }
}

/// The page of the tracer and of the harness, which do not begin with `execve`.
pub static OWN_PAGE: Page = Page {
    monotonic: AtomicI64::new(0),
    monotonic_tick: AtomicI64::new(0),
    wall: AtomicI64::new(0),
    wall_tick: AtomicI64::new(0),
    reads_left: AtomicI64::new(i64::MAX),
    skipped: AtomicI64::new(0),
    has_outside_server: AtomicI64::new(0),
    has_unsupported_use: AtomicI64::new(0),
    rest: [const { AtomicI64::new(0) }; 504],
};

pub fn own_page_address() -> u64 {
    from_size(std::ptr::from_ref(&OWN_PAGE).expose_provenance())
}

/// Makes a new program map its page. Returns the address, and a mapping for the tracer, which saves
/// two system calls in each turn. There is none if the program may not create a file in memory.
/// `empty_text` is the address of a zero byte.
pub fn map_page(
    id: i32,
    tracee: &mut Tracee,
    empty_text: u64,
) -> io::Result<(u64, Option<SharedPage<ClockWords>>)> {
    let number = tracee.require(libc::SYS_memfd_create, &[empty_text, 0]).ok();
    let shared = number.and_then(|number| {
        let file = File::options().read(true).write(true).open(format!("/proc/{id}/fd/{number}"));
        SharedPage::of_file(&file.ok()?, PAGE_SIZE).ok()
    });
    let [flags, file] = match number.filter(|_| shared.is_some()) {
        Some(number) => [from_int(libc::MAP_SHARED), number],
        None => [from_int(libc::MAP_PRIVATE | libc::MAP_ANONYMOUS), u64::MAX],
    };
    let access = from_int(libc::PROT_READ | libc::PROT_WRITE);
    let address = tracee.require(libc::SYS_mmap, &[0, PAGE_SIZE, access, flags, file])?;
    if let Some(number) = number {
        tracee.require(libc::SYS_close, &[number])?;
    }
    Ok((address, shared))
}

pub fn is_wall_clock(clock: i32) -> bool {
    (0..32).contains(&clock) && WALL_CLOCKS >> clock & 1 == 1
}

/// The latest values that a command has read.
pub struct Readings {
    /// How far the wall clock is ahead of the monotonic one.
    pub wall_offset: Nanos,
    monotonic: Nanos,
    wall: Nanos,
}

impl Readings {
    pub const fn new(wall_offset: Nanos) -> Readings {
        Readings { wall_offset, monotonic: 0, wall: 0 }
    }

    pub fn begin_turn(&mut self, now: Nanos, process: &Process) {
        self.monotonic = self.monotonic.max(now);
        self.wall = self.wall.max(now + self.wall_offset);
        let values = [self.monotonic, 1, self.wall, MICROSECOND, MAX_CLOCK_READS];
        let Some(page) = &process.inherited.shared_page else {
            return process.memory.set_words(process.inherited.page, values);
        };
        for (word, value) in page.get().iter().zip(values) {
            word.store(value, Ordering::Relaxed);
        }
    }

    pub fn end_turn(&mut self, process: &Process) {
        let values = match &process.inherited.shared_page {
            Some(page) => Some(page.get().each_ref().map(|word| word.load(Ordering::Relaxed))),
            None => process.memory.words(process.inherited.page),
        };
        if let Some([monotonic, _, wall, ..]) = values {
            self.monotonic = self.monotonic.max(monotonic);
            self.wall = self.wall.max(wall);
        }
    }

    /// Converts a time of any clock to the monotonic one.
    pub fn to_monotonic(&self, clock: i32, time: Nanos) -> Nanos {
        if is_wall_clock(clock) { time - self.wall_offset } else { time }
    }
}

/// Reads a clock as the stub does.
pub fn read(clock: i32, memory: &Memory, page: u64) -> Nanos {
    let address =
        if is_wall_clock(clock) { page + from_size(offset_of!(Page, wall)) } else { page };
    let [time, tick] = memory.words(address).unwrap_or_default();
    memory.set_words(address, [time + tick]);
    time + tick
}

pub fn has_spent_reads(memory: &Memory, page: u64) -> bool {
    memory.words(page + from_size(offset_of!(Page, reads_left))).is_some_and(|[left]| left < 0)
}
