//! What all waits share, and sleeps.

use std::io;

use seedlog_ptrace::call::Call;
use seedlog_ptrace::time::{Format, MILLISECOND, NEVER, Nanos};

use super::{Handled, Outcome, SUCCESS, fail, invalid_argument, read_words};
use crate::platform::state::Tracer;
use crate::policy::Precision;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Waiting {
    Begun,
    TimedOut,
    /// A signal is pending. If the kernel runs the call, it ends as it should.
    Interrupted,
}

impl Tracer {
    /// Converts a timeout of a thread's current call.
    pub(super) fn deadline_after(&self, id: i32, timeout: Nanos) -> Option<Nanos> {
        let started = self.threads[&id].progress.started.unwrap_or(self.now());
        (timeout < NEVER / 4).then_some(started + timeout)
    }

    /// A negative timeout never ends.
    pub(super) fn deadline_in_millis(&self, id: i32, timeout: i32) -> Option<Nanos> {
        self.deadline_after(id, Nanos::from(timeout) * MILLISECOND).filter(|_| timeout >= 0)
    }

    fn read_timeout(&self, id: i32, address: u64, format: Format) -> io::Result<Option<Nanos>> {
        if address == 0 {
            return Ok(None);
        }
        format.decode(read_words(&self.memory(id), address)?).ok_or_else(invalid_argument).map(Some)
    }

    pub(super) fn relative_deadline(
        &self,
        id: i32,
        address: u64,
        format: Format,
    ) -> io::Result<Option<Nanos>> {
        Ok(self.read_timeout(id, address, format)?.and_then(|time| self.deadline_after(id, time)))
    }

    pub(super) fn absolute_deadline(
        &self,
        id: i32,
        address: u64,
        clock: i32,
    ) -> io::Result<Option<Nanos>> {
        let time = self.read_timeout(id, address, Format::Timespec)?;
        Ok(time
            .map(|time| self.readings.to_monotonic(clock, time))
            .filter(|time| *time < NEVER / 4))
    }

    pub(super) fn has_passed(&self, deadline: Option<Nanos>) -> bool {
        deadline.is_some_and(|deadline| deadline <= self.now())
    }

    pub(super) fn wait_until(
        &mut self,
        id: i32,
        deadline: Option<Nanos>,
        precision: Precision,
    ) -> Waiting {
        if self.has_passed(deadline) {
            return Waiting::TimedOut;
        } else if self.has_signal(id) {
            return Waiting::Interrupted;
        }
        self.policy.wait(id, deadline, precision);
        Waiting::Begun
    }

    /// Makes a thread wait until the tracer releases it.
    pub(super) fn suspend(&mut self, id: i32) -> Outcome {
        self.thread(id).progress.is_suspended = true;
        self.policy.wait(id, None, Precision::Exact);
        Outcome::Wait
    }

    pub(super) fn write_remaining(
        &self,
        id: i32,
        address: u64,
        format: Format,
        deadline: Option<Nanos>,
    ) {
        let remaining = deadline.map_or(NEVER, |deadline| deadline - self.now());
        self.memory(id).set_words(address, format.encode(remaining));
    }

    pub(super) fn sleep(&mut self, id: i32, call: Call) -> Handled {
        let has_clock = call.number == libc::SYS_clock_nanosleep;
        let [timeout, remaining] = match call.arguments {
            [_clock, _flags, timeout, remaining, ..] if has_clock => [timeout, remaining],
            [timeout, remaining, ..] => [timeout, remaining],
        };
        let [clock, flags, ..] = call.ints();
        let is_absolute = has_clock && flags & libc::TIMER_ABSTIME != 0;
        let deadline = if is_absolute {
            self.absolute_deadline(id, timeout, clock)?
        } else {
            self.relative_deadline(id, timeout, Format::Timespec)?
        };
        Ok(match self.wait_until(id, deadline, Precision::Exact) {
            Waiting::Begun => Outcome::Wait,
            Waiting::TimedOut => SUCCESS,
            Waiting::Interrupted => {
                if !is_absolute {
                    self.write_remaining(id, remaining, Format::Timespec, deadline);
                }
                fail(libc::EINTR)
            }
        })
    }
}
