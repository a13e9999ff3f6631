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
use crate::platform::tracee::new_call;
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
        let [file, _, lock, ..] = call.arguments;
        let [_, command, ..] = call.ints();
        let without_wait = match command {
            libc::LOCK_SH | libc::LOCK_EX if call.number == libc::SYS_flock => {
                command | libc::LOCK_NB
            }
            libc::F_SETLKW if call.number == libc::SYS_fcntl => libc::F_SETLK,
            libc::F_OFD_SETLKW if call.number == libc::SYS_fcntl => libc::F_OFD_SETLK,
            _ => return Ok(Outcome::Run),
        };
        let attempt = new_call(call.number, &[file, from_int(without_wait), lock]);
        self.retry(id, attempt, None, libc::EAGAIN)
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
        let [queue, message, length, priority, timeout, _] = call.arguments;
        let deadline = self.absolute_deadline(id, timeout, libc::CLOCK_REALTIME)?;
        let no_wait = self.zero_timeout(id);
        let attempt = new_call(call.number, &[queue, message, length, priority, no_wait]);
        let result = self.thread(id).tracee.execute(attempt)?;
        if result == failure(libc::ETIMEDOUT) {
            return Ok(self.back_off(id, deadline, libc::ETIMEDOUT));
        }
        Ok(Outcome::Return(result))
    }

    /// It is repeated whenever a child has exited.
    pub(super) fn wait_for_child(&mut self, id: i32, call: Call) -> Handled {
        let has_info = call.number == libc::SYS_waitid;
        let options = match call.ints() {
            [_kind, _child, _info, options, ..] if has_info => options,
            [_child, _status, options, ..] => options,
        };
        if options & libc::WNOHANG != 0 {
            return Ok(Outcome::Run);
        }
        let options = from_int(options | libc::WNOHANG);
        let result;
        let has_changed = if has_info {
            let [kind, child, info, _, usage, _] = call.arguments;
            // Only the `siginfo_t` shows whether `waitid` has found a child.
            let info = if info == 0 { self.scratch(id) } else { info };
            let attempt = new_call(call.number, &[kind, child, info, options, usage]);
            result = self.thread(id).tracee.execute(attempt)?;
            result != 0 || read_int(&self.memory(id), info + SIGINFO_PROCESS)? != 0
        } else {
            let [child, status, _, usage, ..] = call.arguments;
            let attempt = new_call(call.number, &[child, status, options, usage]);
            result = self.thread(id).tracee.execute(attempt)?;
            result != 0
        };
        if has_changed {
            return Ok(Outcome::Return(result));
        }
        self.thread(id).progress.awaits_child = true;
        let waiting = self.wait_until(id, None, Precision::Exact);
        Ok(if waiting == Waiting::Begun { Outcome::Wait } else { Outcome::Run })
    }
}
