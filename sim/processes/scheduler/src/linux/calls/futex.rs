//! Futexes, on which locks and condition variables are built. A wait may always end early.

use seedlog_ptrace::call::Call;
use seedlog_ptrace::time::Format;

use super::wait::Waiting;
use super::{Handled, Outcome, fail, read_int};
use crate::platform::state::{FutexWaiter, Tracer};
use crate::platform::sys::from_int;
use crate::platform::tracee::with_argument;
use crate::policy::Precision;

const ALL_BITS: i32 = -1;

fn is_shared(call: &Call) -> bool {
    call.int(1) & libc::FUTEX_PRIVATE_FLAG == 0
}

fn clock_of(call: &Call) -> i32 {
    let operation = call.int(1);
    let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0
        || operation & libc::FUTEX_CMD_MASK == libc::FUTEX_LOCK_PI;
    if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC }
}

impl Tracer {
    pub(super) fn futex(&mut self, id: i32, call: Call) -> Handled {
        let [address, _, _, timeout, second_address, _] = call.arguments;
        let woken = match call.int(1) & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => return self.wait_for_futex(id, call),
            libc::FUTEX_WAKE => self.wake_futex(id, address, call.int(2), ALL_BITS),
            libc::FUTEX_WAKE_BITSET => self.wake_futex(id, address, call.int(2), call.int(5)),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.wake_futex(id, address, i32::MAX, ALL_BITS)
            }
            libc::FUTEX_WAKE_OP => {
                self.thread(id).tracee.execute(call)?;
                self.wake_futex(id, address, call.int(2), ALL_BITS)
                    + self.wake_futex(id, second_address, call.int(3), ALL_BITS)
            }
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => {
                let deadline = self.absolute_deadline(id, timeout, clock_of(&call))?;
                let operation = libc::FUTEX_TRYLOCK_PI | call.int(1) & libc::FUTEX_PRIVATE_FLAG;
                let attempt = with_argument(call, 1, from_int(operation));
                return self.retry(id, attempt, deadline, libc::ETIMEDOUT);
            }
            _ => return Ok(Outcome::Run),
        };
        if is_shared(&call) {
            let process = self.thread(id).process;
            self.wake_changed_futexes(|waiter| waiter.process != process);
        }
        Ok(Outcome::Return(woken))
    }

    fn wait_for_futex(&mut self, id: i32, call: Call) -> Handled {
        let [address, _, _, timeout, ..] = call.arguments;
        let value = call.int(2);
        self.futex_waiters.retain(|waiter| waiter.thread != id);
        if read_int(&self.memory(id), address)? != value {
            return Ok(fail(libc::EAGAIN));
        }
        let has_bits = call.int(1) & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET;
        let deadline = if has_bits {
            self.absolute_deadline(id, timeout, clock_of(&call))?
        } else {
            self.relative_deadline(id, timeout, Format::Timespec)?
        };
        Ok(match self.wait_until(id, deadline, Precision::MayBeLate) {
            Waiting::TimedOut => fail(libc::ETIMEDOUT),
            Waiting::Interrupted if timeout == 0 => Outcome::Run,
            Waiting::Interrupted => fail(libc::EINTR),
            Waiting::Begun => {
                let process = self.thread(id).process;
                let bits = if has_bits { call.int(5) } else { ALL_BITS };
                let is_shared = is_shared(&call);
                self.futex_waiters.push(FutexWaiter {
                    thread: id,
                    process,
                    address,
                    value,
                    bits,
                    is_shared,
                });
                Outcome::Wait
            }
        })
    }

    fn wake_futex(&mut self, id: i32, address: u64, limit: i32, bits: i32) -> i64 {
        let process = self.thread(id).process;
        let matches = |waiter: &FutexWaiter| {
            waiter.address == address && waiter.process == process && waiter.bits & bits != 0
        };
        let mut count = 0;
        while count < limit.max(1)
            && let Some(index) = self.futex_waiters.iter().position(matches)
        {
            let waiter = self.futex_waiters.remove(index);
            self.release(waiter.thread, Some(0));
            count += 1;
        }
        count.into()
    }

    /// Wakes the waiters of shared futexes whose values have changed. Another process may have the
    /// memory at another address, and the kernel itself changes a futex when a thread exits.
    pub fn wake_changed_futexes(&mut self, is_candidate: impl Fn(&FutexWaiter) -> bool) {
        let changed = self.futex_waiters.extract_if(.., |waiter| {
            let value = || read_int(&self.processes[&waiter.process].memory, waiter.address).ok();
            waiter.is_shared && is_candidate(waiter) && value() != Some(waiter.value)
        });
        for waiter in Vec::from_iter(changed) {
            self.release(waiter.thread, Some(0));
        }
    }
}
