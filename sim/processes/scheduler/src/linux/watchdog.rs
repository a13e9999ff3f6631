//! Waits for the running thread, and notices if it does not stop. This uses real time, so an
//! intervention is reported.
//!
//! The exception is a server's loop that only waits for another thread, as those of MySQL and
//! MongoDB do. It has the same effect wherever it is interrupted, and gets a fixed delay.

use std::io;

use seedlog_ptrace::procfs::{self, Position, SyscallFile};
use seedlog_ptrace::sys::{Alarm, Request, Waited, ptrace, wait};
use seedlog_ptrace::time::{Format, MILLISECOND, Nanos, SECOND, Setting};

use super::arch::Registers;
use super::state::Tracer;
use super::sys;
use super::tracee::is_asleep;
use crate::policy::{Class, MAX_SPIN_DELAY, Precision};
use crate::{Activity, Disturbance};

const TICK: Nanos = 5 * MILLISECOND;
/// A thread blocks in the kernel if it is asleep at this many ticks in a row.
const BLOCKED_TICKS: u32 = 40;
/// The CPU time after which a thread is taken to spin. A compiler or a collector may need much.
const SPIN_TIME: Nanos = 3 * SECOND;
/// The same once a thread of its process has spun.
const LATER_SPIN_TIME: Nanos = 15 * MILLISECOND;
/// After this much CPU time in a stall, a thread is not taken to compute anything. It then runs
/// only once in [`MAX_SPIN_DELAY`].
const MAX_SPIN_IN_STALL: Nanos = 5 * SECOND;
/// A loop only waits if this many samples of its registers equal earlier ones.
const REPEATED_SAMPLES: usize = 3;
const MAX_SAMPLES: usize = 100;
/// A sample counts if the thread has run for this long since the last.
const SAMPLE_TIME: Nanos = MILLISECOND / 10;
/// The delay of such a loop if one step was not enough.
const LOOP_DELAY: Nanos = 10 * MILLISECOND;

pub enum Stop {
    /// A status of `waitpid`.
    Status(i32),
    /// Other threads run before this one has stopped at a call.
    Postponed,
}

/// Makes `waitpid` fail at every tick.
pub fn start() -> io::Result<Alarm> {
    let alarm = Alarm::new()?;
    alarm.set(Setting { value: sys::real_time() + TICK, interval: TICK }.encode(Format::Timespec));
    Ok(alarm)
}

impl Tracer {
    pub fn await_stop(&mut self, id: i32) -> io::Result<Stop> {
        let thread = self.thread(id);
        let process = thread.process;
        let class = thread.class;
        // A new program or a core dump first waits for the other threads to exit.
        let mut awaits_others =
            matches!(thread.tracee.call().number, libc::SYS_execve | libc::SYS_execveat);
        let mut first_cpu_time = None;
        let mut spin_time = None;
        let mut sleeping_ticks = 0;
        loop {
            match wait(if awaits_others { -1 } else { id }) {
                Ok(Waited { thread, status })
                    if thread == id || status >> 16 == libc::PTRACE_EVENT_EXEC =>
                {
                    let Some(time) = spin_time else { return Ok(Stop::Status(status)) };
                    self.postpone_spinning(id, status, time);
                    return Ok(Stop::Postponed);
                }
                Ok(waited) => self.handle_other_thread(process, waited),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                Err(_) if is_asleep(id) => {
                    awaits_others = true;
                    sleeping_ticks += 1;
                    if sleeping_ticks >= BLOCKED_TICKS && self.leave_blocked(id) {
                        return Ok(Stop::Postponed);
                    }
                }
                Err(_) => {
                    awaits_others = true;
                    sleeping_ticks = 0;
                    let cpu_time = sys::cpu_time(process);
                    let used = cpu_time - *first_cpu_time.get_or_insert(cpu_time);
                    let limit =
                        if self.process_of(id).has_spun { LATER_SPIN_TIME } else { SPIN_TIME };
                    if class == Class::Server
                        && used >= TICK / 2
                        && spin_time.is_none()
                        && let Some(stop) = self.stop_waiting_loop(id)?
                    {
                        return Ok(stop);
                    } else if class != Class::Harness && used >= limit {
                        spin_time = Some(used + TICK);
                        ptrace(Request::Interrupt, id, 0)?;
                    }
                }
            }
        }
    }

    /// Samples the registers of a running thread. Returns `None` if it still runs, and computes.
    fn stop_waiting_loop(&mut self, id: i32) -> io::Result<Option<Stop>> {
        let process = self.thread(id).process;
        let mut samples = Vec::new();
        let mut repeated = 0;
        let mut sampled_at = 0;
        for _ in 0..MAX_SAMPLES {
            ptrace(Request::Interrupt, id, 0)?;
            let status = loop {
                match wait(id) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    waited => break waited?.status,
                }
            };
            if status >> 16 != libc::PTRACE_EVENT_STOP {
                return Ok(Some(Stop::Status(status)));
            }
            let cpu_time = sys::cpu_time(process);
            if cpu_time - std::mem::replace(&mut sampled_at, cpu_time) >= SAMPLE_TIME {
                let sample = Registers::read(id)?.to_bytes();
                repeated += usize::from(samples.contains(&sample));
                samples.push(sample);
            }
            if repeated == REPEATED_SAMPLES {
                let has_looped = std::mem::replace(&mut self.thread(id).progress.has_looped, true);
                let delay = if has_looped { LOOP_DELAY } else { 0 };
                self.log(id, format_args!("waits in a loop"));
                self.policy.wait(id, Some(self.now() + delay), Precision::Exact);
                return Ok(Some(Stop::Postponed));
            }
            ptrace(Request::Continue, id, 0)?;
            sys::pause();
        }
        Ok(None)
    }

    fn handle_other_thread(&mut self, running_process: i32, Waited { thread: id, status }: Waited) {
        let Some(thread) = self.threads.get_mut(&id) else { return };
        if thread.process != running_process || self.blocked.contains(&id) {
            thread.pending_status = Some(status);
        } else if libc::WIFSTOPPED(status) {
            let _ = ptrace(Request::Continue, id, 0);
        } else {
            self.forget_thread(id);
        }
    }

    /// Lets as much simulated time pass as a thread has used the CPU, or much more in a stall.
    fn postpone_spinning(&mut self, id: i32, status: i32, time: Nanos) {
        let thread = self.thread(id);
        thread.pending_status = Some(status);
        let program = procfs::program(thread.process);
        self.note(Disturbance::Spin { program });
        self.process_of(id).has_spun = true;
        if self.policy.activity == Activity::Stalled {
            self.spin_in_stalls += time;
            if self.spin_in_stalls > MAX_SPIN_IN_STALL {
                return self.policy.delay(id, MAX_SPIN_DELAY);
            }
        }
        self.spinning.insert(id);
        self.policy.delay(id, time);
    }

    /// Leaves a thread in the kernel, unless the run is meant to wait for it.
    fn leave_blocked(&mut self, id: i32) -> bool {
        let Ok(Position::InCall(call)) = SyscallFile::open(id).and_then(|file| file.position())
        else {
            return false;
        };
        if self.leads_to_parent(id, call.descriptor()) {
            return false;
        }
        let program = procfs::program(self.thread(id).process);
        self.note(Disturbance::BlockingCall { program, number: call.number });
        self.blocked.insert(id);
        self.policy.wait(id, None, Precision::Exact);
        true
    }

    /// Wakes the threads that were left in the kernel, and have stopped since.
    pub fn poll_blocked_threads(&mut self) {
        for id in self.blocked.clone() {
            let status = &mut self.thread(id).pending_status;
            *status = status.or_else(|| Some(sys::try_wait(id)?.status));
            if status.is_some() {
                self.blocked.remove(&id);
                self.policy.wake(id);
            } else {
                self.write_clock(id);
            }
        }
    }
}
