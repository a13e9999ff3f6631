//! System calls that wait with a timeout.
//!
//! Their arguments stay as they are. Simulated time is never behind real time, so the kernel's
//! timeout is never early. The tracer interrupts a call whose time is up, and sets its result.

use std::io;
use std::net::TcpStream;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, EAGAIN, ETIMEDOUT};

use super::arch::numbers;
use super::call::{Call, failure};
use super::filter::SYS_FUTEX_WAIT;
use super::procfs::Memory;
use super::sys;
use super::time::{self, Format, MILLISECOND, Nanos};

/// Where a call has its timeout. The first number is the index of an argument.
#[derive(Clone, Copy)]
enum Timeout {
    Milliseconds(usize),
    Relative(usize, Format),
    /// A timespec on this clock.
    Absolute(usize, i32),
}

fn timeout_of(call: &Call) -> Option<Timeout> {
    let relative = |argument| Timeout::Relative(argument, Format::Timespec);
    Some(match call.number {
        numbers::POLL => Timeout::Milliseconds(2),
        numbers::EPOLL_WAIT | libc::SYS_epoll_pwait => Timeout::Milliseconds(3),
        numbers::SELECT => Timeout::Relative(4, Format::Timeval),
        libc::SYS_nanosleep => relative(0),
        libc::SYS_ppoll | libc::SYS_rt_sigtimedwait => relative(2),
        libc::SYS_epoll_pwait2 | libc::SYS_semtimedop => relative(3),
        libc::SYS_pselect6 => relative(4),
        libc::SYS_clock_nanosleep if !time::is_simulated(call.int(0)) => return None,
        libc::SYS_clock_nanosleep if call.int(1) & libc::TIMER_ABSTIME == 0 => relative(2),
        libc::SYS_clock_nanosleep => Timeout::Absolute(2, call.int(0)),
        libc::SYS_futex => match call.int(1) & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT => relative(3),
            libc::FUTEX_LOCK_PI => Timeout::Absolute(3, CLOCK_REALTIME),
            _ if call.int(1) & libc::FUTEX_CLOCK_REALTIME != 0 => {
                Timeout::Absolute(3, CLOCK_REALTIME)
            }
            _ => Timeout::Absolute(3, CLOCK_MONOTONIC),
        },
        libc::SYS_futex_waitv => Timeout::Absolute(3, call.int(4)),
        SYS_FUTEX_WAIT => Timeout::Absolute(4, call.int(5)),
        libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => Timeout::Absolute(4, CLOCK_REALTIME),
        _ => return None,
    })
}

/// The last call of a thread that had a timeout. It may have returned since.
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    pub call: Call,
    pub deadline: Nanos,
    pub is_absolute: bool,
    /// How often the thread has slept, for a call that can repeat without a stop.
    pub sleeps: Option<u64>,
}

impl Wait {
    /// Returns `None` if the call has no timeout, does not block, or will be rejected.
    pub fn begin(call: Call, memory: &Memory, now: Nanos) -> Option<Wait> {
        let timeout = timeout_of(&call)?;
        let deadline = match timeout {
            Timeout::Milliseconds(argument) if call.int(argument) <= 0 => return None,
            Timeout::Milliseconds(argument) => now + Nanos::from(call.int(argument)) * MILLISECOND,
            Timeout::Relative(argument, format) => {
                let mut words: [i64; 2] = memory.words(call.arguments[argument])?;
                if call.number == numbers::SELECT {
                    // This call alone accepts a fraction of more than a second.
                    words = [words[0].checked_add(words[1] / 1_000_000)?, words[1] % 1_000_000];
                }
                now + format.decode(words).filter(|length| *length > 0)?
            }
            Timeout::Absolute(argument, clock) => {
                let words = memory.words(call.arguments[argument])?;
                time::to_monotonic(clock, Format::Timespec.decode(words)?)
            }
        };
        let is_absolute = matches!(timeout, Timeout::Absolute(..));
        Some(Wait { call, deadline, is_absolute, sleeps: None })
    }

    pub fn is_sleep(&self) -> bool {
        match self.call.number {
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep => true,
            numbers::SELECT | libc::SYS_pselect6 => self.call.int(0) == 0,
            _ => false,
        }
    }

    /// Returns whether the kernel reports the remaining time, however the call ends.
    pub const fn updates_timeout(&self) -> bool {
        matches!(self.call.number, numbers::SELECT | libc::SYS_pselect6 | libc::SYS_ppoll)
    }

    /// Replaces the remaining time that the kernel has reported.
    pub fn write_remaining(&self, memory: &Memory, now: Nanos) {
        let Some(Timeout::Relative(timeout, format)) = timeout_of(&self.call) else { return };
        let argument = match self.call.number {
            libc::SYS_nanosleep | libc::SYS_clock_nanosleep => timeout + 1,
            _ if self.updates_timeout() => timeout,
            _ => return,
        };
        memory.set_words(self.call.arguments[argument], format.encode(self.deadline - now));
    }

    /// Does what the kernel does at the timeout, and returns the result of the call.
    pub fn expire(&self, memory: &Memory) -> i64 {
        match self.call.number {
            numbers::SELECT | libc::SYS_pselect6 => {
                let words = usize::try_from(self.call.int(0)).unwrap_or(0).div_ceil(64);
                for set in self.call.arguments[1..4].iter().filter(|set| **set != 0) {
                    let _ = memory.write(*set, &vec![0; words * 8]);
                }
                0
            }
            libc::SYS_futex
            | libc::SYS_futex_waitv
            | SYS_FUTEX_WAIT
            | libc::SYS_mq_timedsend
            | libc::SYS_mq_timedreceive => failure(ETIMEDOUT),
            libc::SYS_rt_sigtimedwait | libc::SYS_semtimedop => failure(EAGAIN),
            libc::SYS_connect => failure(libc::EINPROGRESS),
            _ if self.sleeps.is_some() => failure(EAGAIN),
            _ => 0,
        }
    }
}

/// Returns the `SO_RCVTIMEO` or `SO_SNDTIMEO` that applies to a call.
pub fn socket_timeout(process: i32, call: &Call) -> io::Result<Option<Nanos>> {
    let timeout = match call.number {
        libc::SYS_read
        | libc::SYS_readv
        | libc::SYS_recvfrom
        | libc::SYS_recvmsg
        | libc::SYS_recvmmsg
        | libc::SYS_accept
        | libc::SYS_accept4 => TcpStream::read_timeout,
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_sendto
        | libc::SYS_sendmsg
        | libc::SYS_sendmmsg
        | numbers::SENDFILE
        | libc::SYS_connect => TcpStream::write_timeout,
        _ => return Ok(None),
    };
    // All kinds of socket have these options, and other files have no timeout.
    let socket = TcpStream::from(sys::duplicate(process, call.int(0))?);
    Ok(timeout(&socket).ok().flatten().map(time::from_duration))
}
