//! Futexes, on which locks and condition variables are built. A wait may always end early.

use seedlog_ptrace::call::Call;
use seedlog_ptrace::time::Format;

use super::wait::Waiting;
use super::{Handled, Outcome, fail, read_int};
use crate::platform::state::{FutexWaiter, Tracer};
use crate::platform::sys::from_int;
use crate::platform::tracee::new_call;
use crate::policy::Precision;

const ALL_BITS: i32 = -1;

/// The arguments of `futex`, as its manual page describes them.
struct Futex {
    address: u64,
    /// The command and its flags.
    operation: i32,
    /// The value that a wait expects, or the most threads to wake.
    value: i32,
    /// The address of the timeout. `FUTEX_WAKE_OP` has `second_limit` in its place.
    timeout: u64,
    /// The most threads to wake at the second address.
    second_limit: i32,
    second_address: u64,
    bits: i32,
}

impl Futex {
    fn of(call: &Call) -> Futex {
        let [address, _, _, timeout, second_address, _] = call.arguments;
        let [_, operation, value, second_limit, _, bits] = call.ints();
        Futex { address, operation, value, timeout, second_limit, second_address, bits }
    }

    const fn command(&self) -> i32 {
        self.operation & libc::FUTEX_CMD_MASK
    }

    const fn is_shared(&self) -> bool {
        self.operation & libc::FUTEX_PRIVATE_FLAG == 0
    }

    const fn clock(&self) -> i32 {
        let is_wall = self.operation & libc::FUTEX_CLOCK_REALTIME != 0
            || self.command() == libc::FUTEX_LOCK_PI;
        if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC }
    }
}

impl Tracer {
    pub(super) fn futex(&mut self, id: i32, call: Call) -> Handled {
        let futex = Futex::of(&call);
        let Futex { address, value: limit, .. } = futex;
        let woken = match futex.command() {
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => return self.wait_for_futex(id, &futex),
            libc::FUTEX_WAKE => self.wake_futex(id, address, limit, ALL_BITS),
            libc::FUTEX_WAKE_BITSET => self.wake_futex(id, address, limit, futex.bits),
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.wake_futex(id, address, i32::MAX, ALL_BITS)
            }
            libc::FUTEX_WAKE_OP => {
                self.thread(id).tracee.execute(call)?;
                self.wake_futex(id, address, limit, ALL_BITS)
                    + self.wake_futex(id, futex.second_address, futex.second_limit, ALL_BITS)
            }
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => {
                let deadline = self.absolute_deadline(id, futex.timeout, futex.clock())?;
                let operation = libc::FUTEX_TRYLOCK_PI | futex.operation & libc::FUTEX_PRIVATE_FLAG;
                let attempt = new_call(libc::SYS_futex, &[address, from_int(operation)]);
                return self.retry(id, attempt, deadline, libc::ETIMEDOUT);
            }
            _ => return Ok(Outcome::Run),
        };
        if futex.is_shared() {
            let process = self.thread(id).process;
            self.wake_changed_futexes(|waiter| waiter.process != process);
        }
        Ok(Outcome::Return(woken))
    }

    fn wait_for_futex(&mut self, id: i32, futex: &Futex) -> Handled {
        let Futex { address, value, timeout, .. } = *futex;
        self.futex_waiters.retain(|waiter| waiter.thread != id);
        if self.has_passed(self.threads[&id].progress.futex_deadline) {
            return Ok(fail(libc::ETIMEDOUT));
        } else if read_int(&self.memory(id), address)? != value {
            return Ok(fail(libc::EAGAIN));
        }
        let has_bits = futex.command() == libc::FUTEX_WAIT_BITSET;
        let deadline = if has_bits {
            self.absolute_deadline(id, timeout, futex.clock())?
        } else {
            self.relative_deadline(id, timeout, Format::Timespec)?
        };
        Ok(match self.wait_until(id, deadline, Precision::MayBeLate) {
            Waiting::TimedOut => fail(libc::ETIMEDOUT),
            Waiting::Interrupted if timeout == 0 => Outcome::Run,
            Waiting::Interrupted => fail(libc::EINTR),
            Waiting::Begun => {
                self.thread(id).progress.futex_deadline = deadline;
                let process = self.thread(id).process;
                let bits = if has_bits { futex.bits } else { ALL_BITS };
                let is_shared = futex.is_shared();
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
