//! The waits that no descriptor shows. The tracer repeats a form of the call that does not block.
//!
//! It does so after the turn of any other thread, which may have released a lock without a traced
//! call, and from time to time for locks that are held outside the run.

use seedlog_ptrace::call::{Call, failure};
use seedlog_ptrace::time::{Format, MILLISECOND, Nanos, SECOND};

use super::wait::Waiting;
use super::{Handled, Outcome, fail, read_int};
use crate::platform::state::Tracer;
use crate::platform::sys::from_int;
use crate::platform::tracee::{new_call, with_argument};
use crate::policy::{Precision, STEP};

/// The time between two attempts is this fraction of the time since the first, within limits.
const BACKOFF_DIVISOR: Nanos = 8;
/// The offset of `si_pid` in `siginfo_t`.
const SIGINFO_PROCESS: u64 = 16;

impl Tracer {
    /// Waits until the next attempt. At the deadline, the call fails with `timeout_error`.
    pub(super) fn back_off(
        &mut self,
        id: i32,
        deadline: Option<Nanos>,
        timeout_error: i32,
    ) -> Outcome {
        let now = self.now();
        let waited = now - self.thread(id).progress.started.unwrap_or(now);
        let next = now + (waited / BACKOFF_DIVISOR).clamp(MILLISECOND, SECOND);
        match self.wait_until(id, Some(next.min(deadline.unwrap_or(next))), Precision::MayBeLate) {
            Waiting::Begun => {
                self.retrying.insert(id);
                Outcome::Wait
            }
            Waiting::TimedOut => fail(timeout_error),
            Waiting::Interrupted => Outcome::Run,
        }
    }

    /// Lets the threads that wait for a lock try again.
    pub fn wake_retrying_threads(&mut self, except: i32) {
        for id in self.retrying.iter().filter(|id| **id != except) {
            self.policy.wake(*id);
        }
    }

    pub(super) fn retry(
        &mut self,
        id: i32,
        attempt: Call,
        deadline: Option<Nanos>,
        timeout_error: i32,
    ) -> Handled {
        // A thread that locks again at once would otherwise always come before those that wait.
        let is_first = !std::mem::replace(&mut self.thread(id).progress.is_charged, true);
        if is_first && !self.retrying.is_empty() {
            self.policy.delay(id, STEP);
            return Ok(Outcome::Wait);
        }
        let result = self.thread(id).tracee.execute(attempt)?;
        if [libc::EAGAIN, libc::EINTR].map(failure).contains(&result) {
            return Ok(self.back_off(id, deadline, timeout_error));
        }
        Ok(Outcome::Return(result))
    }

    /// Returns the address of a `struct timespec` that is zero.
    pub(super) fn zero_timeout(&self, id: i32) -> u64 {
        let scratch = self.scratch(id);
        self.memory(id).set_words(scratch, [0, 0]);
        scratch
    }

    pub(super) fn lock_file(&mut self, id: i32, call: Call) -> Handled {
        let operation = match call.int(1) {
            libc::LOCK_SH | libc::LOCK_EX if call.number == libc::SYS_flock => {
                call.int(1) | libc::LOCK_NB
            }
            libc::F_SETLKW if call.number == libc::SYS_fcntl => libc::F_SETLK,
            libc::F_OFD_SETLKW if call.number == libc::SYS_fcntl => libc::F_OFD_SETLK,
            _ => return Ok(Outcome::Run),
        };
        self.retry(id, with_argument(call, 1, from_int(operation)), None, libc::EAGAIN)
    }

    pub(super) fn change_semaphores(&mut self, id: i32, call: Call) -> Handled {
        let [set, operations, count, timeout, ..] = call.arguments;
        // The flags are the last two bytes of the first `struct sembuf`.
        if read_int(&self.memory(id), operations + 2)? >> 16 & libc::IPC_NOWAIT != 0 {
            return Ok(Outcome::Run);
        }
        let timeout = if call.number == libc::SYS_semtimedop { timeout } else { 0 };
        let deadline = self.relative_deadline(id, timeout, Format::Timespec)?;
        let attempt =
            new_call(libc::SYS_semtimedop, &[set, operations, count, self.zero_timeout(id)]);
        self.retry(id, attempt, deadline, libc::EAGAIN)
    }

    pub(super) fn use_message_queue(&mut self, id: i32, call: Call) -> Handled {
        let deadline = self.absolute_deadline(id, call.arguments[4], libc::CLOCK_REALTIME)?;
        let attempt = with_argument(call, 4, self.zero_timeout(id));
        let result = self.thread(id).tracee.execute(attempt)?;
        if result == failure(libc::ETIMEDOUT) {
            return Ok(self.back_off(id, deadline, libc::ETIMEDOUT));
        }
        Ok(Outcome::Return(result))
    }

    /// It is repeated whenever a child has exited.
    pub(super) fn wait_for_child(&mut self, id: i32, call: Call) -> Handled {
        let has_info = call.number == libc::SYS_waitid;
        let index = if has_info { 3 } else { 2 };
        if call.int(index) & libc::WNOHANG != 0 {
            return Ok(Outcome::Run);
        }
        let mut attempt = with_argument(call, index, from_int(call.int(index) | libc::WNOHANG));
        if has_info && call.arguments[2] == 0 {
            attempt.arguments[2] = self.scratch(id);
        }
        let result = self.thread(id).tracee.execute(attempt)?;
        if result != 0
            || (has_info
                && read_int(&self.memory(id), attempt.arguments[2] + SIGINFO_PROCESS)? != 0)
        {
            return Ok(Outcome::Return(result));
        }
        self.thread(id).progress.awaits_child = true;
        let waiting = self.wait_until(id, None, Precision::Exact);
        Ok(if waiting == Waiting::Begun { Outcome::Wait } else { Outcome::Run })
    }
}
