//! Moves one stopped thread through a system call.

use std::io;

use seedlog_ptrace::call::{Call, failure, is_interruption};
use seedlog_ptrace::procfs::{Activity, StatFile};
use seedlog_ptrace::sys::{Request, ptrace, wait};

use super::arch::Registers;
use super::{protocol, sys};

/// The signal of a stop at the end of a system call.
const EXIT_STOP: i32 = libc::SIGTRAP | 0x80;
/// A call that should not block is interrupted if it sleeps at this many ticks of the watchdog.
const MAX_SLEEPING_TICKS: u32 = 200;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The tracer owes it nothing.
    Code,
    /// Its call has not begun.
    Entry,
    /// The tracer has run a call for it, and its own call has no result yet.
    Exit,
}

pub struct Tracee {
    id: i32,
    pub place: Place,
    /// The registers at the entry of its call.
    registers: Registers,
}

pub fn new_call(number: i64, given: &[u64]) -> Call {
    let mut arguments = [0; 6];
    arguments[..given.len()].copy_from_slice(given);
    Call { number, arguments }
}

pub fn is_asleep(thread: i32) -> bool {
    StatFile::open(thread).is_ok_and(|file| file.activity() == Activity::Asleep)
}

impl Tracee {
    pub fn new(id: i32) -> io::Result<Tracee> {
        Ok(Tracee { id, place: Place::Code, registers: Registers::read(id)? })
    }

    /// Is called when the filter has stopped the thread.
    pub fn enter(&mut self) -> io::Result<()> {
        self.registers = Registers::read(self.id)?;
        self.place = Place::Entry;
        Ok(())
    }

    pub fn call(&self) -> Call {
        self.registers.call()
    }

    fn run_until(&self, request: Request, is_expected: fn(i32) -> bool) -> io::Result<()> {
        let mut sleeping_ticks = 0;
        ptrace(request, self.id, 0)?;
        loop {
            match wait(self.id).map(|waited| waited.status) {
                Ok(status)
                    if !libc::WIFSTOPPED(status) || status >> 16 == libc::PTRACE_EVENT_EXIT =>
                {
                    return Err(io::Error::from_raw_os_error(libc::ESRCH));
                }
                Ok(status) if is_expected(status) => return Ok(()),
                Ok(_) => ptrace(request, self.id, 0)?,
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                Err(_) if sleeping_ticks < MAX_SLEEPING_TICKS => {
                    sleeping_ticks += u32::from(is_asleep(self.id));
                }
                Err(_) => ptrace(Request::Interrupt, self.id, 0)?,
            }
        }
    }

    fn run_to_exit(&mut self) -> io::Result<Registers> {
        self.run_until(Request::ContinueToExit, |status| libc::WSTOPSIG(status) == EXIT_STOP)?;
        self.place = Place::Exit;
        Registers::read(self.id)
    }

    /// Returns to the entry of its own call. No signal handler runs meanwhile.
    fn return_to_entry(&mut self) -> io::Result<()> {
        if self.place == Place::Exit {
            let mask = sys::signal_mask(self.id)?;
            sys::set_signal_mask(self.id, u64::MAX)?;
            self.registers.before_call().write(self.id)?;
            self.run_until(Request::Continue, |status| status >> 16 == libc::PTRACE_EVENT_SECCOMP)?;
            sys::set_signal_mask(self.id, mask)?;
            self.place = Place::Entry;
        }
        Ok(())
    }

    /// Runs a call that does not block, and returns its result.
    pub fn execute(&mut self, call: Call) -> io::Result<i64> {
        self.return_to_entry()?;
        if call != self.call() {
            self.registers.write_call(self.id, call)?;
        }
        let result = self.run_to_exit()?.result();
        Ok(if is_interruption(result) { failure(libc::EINTR) } else { result })
    }

    /// Is like `execute`, but turns a failure into an error.
    pub fn require(&mut self, number: i64, arguments: &[u64]) -> io::Result<u64> {
        let result = self.execute(new_call(number, arguments))?;
        u64::try_from(result)
            .map_err(|_| io::Error::from_raw_os_error(i32::try_from(-result).unwrap_or(libc::EIO)))
    }

    /// Leaves its own call to the kernel.
    pub fn allow(&mut self) -> io::Result<()> {
        self.return_to_entry()?;
        self.place = Place::Code;
        Ok(())
    }

    pub fn finish(&mut self, result: i64) -> io::Result<()> {
        match std::mem::replace(&mut self.place, Place::Code) {
            Place::Entry => self.registers.skip_call(self.id, result),
            Place::Code | Place::Exit => self.registers.write_result(self.id, result),
        }
    }

    /// Runs calls before the first instruction of a new program. `site` is the address of an
    /// instruction that makes a system call.
    pub fn before_program<T>(
        &mut self,
        site: u64,
        work: impl FnOnce(&mut Tracee) -> io::Result<T>,
    ) -> io::Result<T> {
        let initial = self.run_to_exit()?;
        self.registers = initial.with_call(new_call(protocol::CALL, &[])).with_call_site(site);
        let result = work(self);
        self.place = Place::Code;
        initial.write(self.id)?;
        result
    }
}
