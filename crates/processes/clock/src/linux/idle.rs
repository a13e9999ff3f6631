//! Finds out whether all threads of a clock wait, and until when.

use super::procfs::{self, Activity, Position};
use super::state::{INACCESSIBLE, State};
use super::time::{self, Nanos};
use super::wait::{self, Wait};
use crate::Idle;

/// The low bits of the IDs of CPU clocks, as clock_getcpuclockid(3) and pthread_getcpuclockid(3)
/// set them.
const PROCESS_CPU_CLOCK: i32 = 2;
const THREAD_CPU_CLOCK: i32 = 6;

impl State {
    pub fn cpu_time(&self) -> Nanos {
        let processes = self.processes.keys().map(|id| !id << 3 | PROCESS_CPU_CLOCK);
        let threads = self.tracked.keys().map(|id| !id << 3 | THREAD_CPU_CLOCK);
        processes.chain(threads).map(time::read).sum()
    }

    fn is_busy(&self, id: i32) -> bool {
        let Some(thread) = self.threads.get(&id) else {
            return self.tracked.get(&id).is_some_and(|stat| stat.activity() != Activity::Asleep);
        };
        match thread.stat.activity() {
            Activity::Busy => true,
            Activity::Asleep => false,
            Activity::Stopped => !thread.is_paused,
        }
    }

    pub fn idle(&mut self) -> Option<Idle> {
        if self.is_busy(self.last_busy) || self.now() < self.busy_until {
            return None;
        }
        let cpu_time = self.cpu_time();
        let processes = Vec::from_iter(self.processes.keys().copied());
        let timerfd = self.timerfds.remaining(&processes).map(|remaining| self.now() + remaining);
        let server_cpu_time = self.find_parked_threads();
        let unparked = self.threads.keys().filter(|id| !self.servers.parked.contains(id));
        let mut threads = self.tracked.keys().chain(unparked);
        if let Some(busy) = threads.find(|id| self.is_busy(**id)) {
            self.last_busy = *busy;
            return None;
        }
        if self.sockets.are_any_outside(&processes) {
            return None;
        }
        if self.sockets.have_timeouts {
            self.find_socket_waits();
        }
        let wake_up = self.servers.next_wake_up();
        let deadlines = [self.first_wait(wake_up), self.timer_deadline(), timerfd];
        let deadline = deadlines.into_iter().flatten().min();
        let now = self.now();
        // The threads are examined one by one. If none has run meanwhile, none has woken another.
        if self.cpu_time() != cpu_time
            || self.unsupported.is_some()
            || deadline.is_some_and(|at| at <= now)
        {
            return None;
        }
        self.servers.idle_cpu_time = server_cpu_time;
        self.servers.note_idle(wake_up, now);
        let threads = self.threads.values().filter(|thread| !thread.is_paused && !thread.is_server);
        let sleeps = threads.filter_map(|thread| thread.wait.filter(Wait::is_sleep));
        Some(Idle {
            deadline: deadline.map(time::to_instant),
            sleep_deadline: sleeps.map(|wait| wait.deadline).min().map(time::to_instant),
        })
    }

    /// Most threads of a server need not be examined until it has run again. Returns the CPU time
    /// of the servers.
    fn find_parked_threads(&mut self) -> Nanos {
        let clocks = self.servers.processes.iter().map(|id| !id << 3 | PROCESS_CPU_CLOCK);
        let cpu_time = clocks.map(time::read).sum();
        if cpu_time != self.servers.idle_cpu_time {
            self.servers.parked.clear();
        } else if self.servers.parked.is_empty() {
            for (id, thread) in self.threads.iter().filter(|(_, thread)| thread.is_server) {
                if let Ok(Position::InCall(call)) = thread.syscall.position()
                    && matches!(call.number, libc::SYS_futex | libc::SYS_clock_nanosleep)
                {
                    self.servers.parked.insert(*id);
                }
            }
        }
        cpu_time
    }

    /// Returns the earliest deadline of the waits that have not ended.
    fn first_wait(&mut self, wake_up: Nanos) -> Option<Nanos> {
        let now = self.now();
        loop {
            let threads = self.threads.iter_mut().filter(|(_, thread)| !thread.is_paused);
            let (&id, thread) = threads
                .filter(|(_, thread)| thread.wait.is_some())
                .min_by_key(|(_, thread)| thread.deadline(wake_up))?;
            if thread.confirm_wait(id).is_err() {
                self.reject(id, INACCESSIBLE);
            } else if let Some(deadline) = thread.deadline(wake_up) {
                if deadline <= now {
                    thread.check_at = Some(now);
                    self.wake_by(now);
                }
                return Some(deadline);
            }
        }
    }

    /// Adds the calls that wait for the timeout of a socket. Stopping at every read would be too
    /// slow, so such a wait counts from the first time that the clock is idle.
    fn find_socket_waits(&mut self) {
        let now = self.now();
        for (id, thread) in &mut self.threads {
            if !thread.is_server
                && !thread.confirm_wait(*id).unwrap_or(false)
                && let Ok(Position::InCall(call)) = thread.syscall.position()
                && let Ok(Some(timeout)) = wait::socket_timeout(thread.process, &call)
            {
                let sleeps = procfs::sleeps(*id);
                let deadline = now + timeout;
                thread.wait = Some(Wait { call, deadline, is_absolute: false, sleeps });
                thread.check_at = None;
            }
        }
    }
}
