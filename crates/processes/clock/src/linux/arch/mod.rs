//! Everything that depends on the architecture. Each has one module, which provides these items.

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
mod native;

use std::io;

pub use seedlog_ptrace::numbers;
use seedlog_ptrace::vdso::{Function, STUB_DATA as STUB_OFFSET, STUB_SIZE};

pub use self::native::{
    BLOCKED_COUNTER, Cpu, FUNCTIONS, HIDES_CALL_IN_STOP, Registers, can_trap_counter,
    trap_counter_after_exec, trap_counter_before_exec,
};
use super::call::Call;
use super::procfs::Memory;
use super::time::Nanos;

/// The third argument of the stub's own `clock_gettime`, by which the filter recognizes it.
pub const STUB_MARK: u32 = 0x5eed_c10c;

pub fn stub() -> &'static [u8; STUB_SIZE] {
    &native::STUB
}

/// Where a thread has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    Entry,
    Exit,
    Signal,
    /// The tracer has interrupted it, or it is new, paused or continued.
    Event,
}

/// A stopped thread.
#[cfg_attr(target_arch = "x86_64", expect(dead_code, reason = "its registers tell everything"))]
pub struct Stopped<'a> {
    pub thread: i32,
    pub stop: Stop,
    pub memory: &'a Memory,
    /// The call that the thread was in, if the tracer has caused this stop.
    pub interrupted: Option<Call>,
}

/// Follows one thread from stop to stop, to supply what its registers do not show.
pub trait Tracker: Default {
    fn registers(&mut self, stopped: &Stopped<'_>) -> io::Result<Registers>;

    /// Makes a call that has failed with `EINTR` start again, unless a signal handler runs first.
    fn restart_call(&mut self, registers: &Registers) -> io::Result<()>;

    /// Is called last before the thread gets a signal.
    fn prepare_signal(&mut self, registers: &Registers, signal: i32) -> io::Result<()>;
}

/// The registers of a stopped thread. The methods change the thread, and not this copy.
pub trait Access {
    /// Returns the call that the thread is in. If there is none, or if it is not known, its
    /// number is negative.
    fn call(&self) -> Call;

    fn result(&self) -> i64;

    /// Ends a call that has run, or was interrupted.
    fn set_result(&self, result: i64) -> io::Result<()>;

    /// Ends a call that is about to begin.
    fn skip_call(&self, result: i64) -> io::Result<()>;

    /// Replaces a call that is about to begin.
    fn replace_call(&self, call: Call) -> io::Result<()>;

    /// Goes back to before the call at whose entry these registers were read.
    fn repeat_call(&self) -> io::Result<()>;

    /// Executes the current instruction if it reads the counter. Returns whether it does.
    fn emulate_counter(&self, memory: &Memory, now: Nanos) -> io::Result<bool>;

    /// Steps over the breakpoint by which [`trap_counter_after_exec`] reports a failure. Returns
    /// whether the thread is there.
    fn skip_failed_trap(&self, memory: &Memory) -> io::Result<bool>;
}
