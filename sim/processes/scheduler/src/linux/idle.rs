//! What happens between turns, and while no thread can run.

use std::sync::atomic::Ordering;

use seedlog_ptrace::numbers;
use seedlog_ptrace::procfs::{Position, SyscallFile};
use seedlog_ptrace::time::{MILLISECOND, Nanos, SECOND};

use super::state::Tracer;
use super::sys;
use super::tracee::is_asleep;
use crate::Error;
use crate::policy::STEP;

/// No wait of the driver is this long, unless it is for a lock that nothing will release.
const MAX_DRIVER_WAIT: Nanos = 900 * SECOND;
/// The longest real wait for something outside the run, between two looks at blocked threads.
const MAX_REAL_WAIT: Nanos = 5 * MILLISECOND;

impl Tracer {
    /// Wakes the threads whose descriptors are ready. Returns whether there were any.
    pub fn wake_ready_threads(&mut self) -> bool {
        self.poll_blocked_threads();
        let mut ready = self.epoll.take_ready();
        ready.retain(|id| self.threads.contains_key(id));
        ready.sort_by_key(|id| self.threads[id].key);
        for id in &ready {
            self.thread(*id).progress.has_watched_in_vain = false;
            self.policy.wake(*id);
        }
        !ready.is_empty()
    }

    /// Returns whether a thread that was left in the kernel may continue by itself. The opening of
    /// a named pipe and the wait for a message end only through another thread.
    fn needs_real_time(&self) -> bool {
        self.blocked.iter().any(|id| {
            let call = SyscallFile::open(*id).and_then(|file| file.position());
            let has_no_timeout = matches!(call, Ok(Position::InCall(call))
                if matches!(call.number, numbers::OPEN | libc::SYS_openat | libc::SYS_msgrcv));
            !(has_no_timeout && is_asleep(*id))
        })
    }

    /// Advances the time, or lets the driver do that.
    pub fn pass_time(&mut self) -> Result<(), Error> {
        if !self.sockets.congested.is_empty() {
            self.flush_congested_sockets();
            if self.wake_ready_threads() {
                return Ok(());
            }
        }
        let Some(limit) = self.idle_limit else { return self.pass_time_without_driver() };
        let is_busy =
            self.has_outside_connection() || self.needs_real_time() || !self.spinning.is_empty();
        let deadlines = self.policy.deadlines();
        if let Some(time) = deadlines.first_exact.filter(|time| *time <= limit && !is_busy) {
            self.policy.advance_to(deadlines.first.unwrap_or(time));
            return Ok(());
        }
        self.idle_limit = None;
        let remaining = [deadlines.first, deadlines.first_exact]
            .map(|deadline| deadline.map_or(0, |time| time - self.now()).to_ne_bytes());
        let response = if is_busy { &[] } else { remaining.as_flattened() };
        let length = self.respond(self.harness, response)?;
        self.release(self.harness, Some(length));
        Ok(())
    }

    /// Lets as much time pass as the driver has skipped since its last stop.
    pub fn follow_skip(&mut self) {
        let time = self.shared.get().skipped_to.swap(0, Ordering::Relaxed);
        if time > self.now() {
            self.skipped += time - self.now();
            self.policy.advance_to(time);
            self.driver_ran_at = self.now();
        }
    }

    /// Advances the time while the driver waits for something else, such as a query.
    fn pass_time_without_driver(&mut self) -> Result<(), Error> {
        let now = self.now();
        if now > self.driver_ran_at + MAX_DRIVER_WAIT {
            return Err(Error::Deadlock);
        }
        self.policy.set_server_interval(STEP);
        let deadline = self.policy.deadlines().first;
        if !self.sockets.has_outside_peer && !self.needs_real_time() {
            self.policy.advance_to(deadline.ok_or(Error::Deadlock)?);
            return Ok(());
        }
        // What runs outside needs real time.
        let longest = deadline.map_or(MAX_REAL_WAIT, |time| (time - now).clamp(0, MAX_REAL_WAIT));
        let started = sys::real_time();
        sys::is_ready(&self.epoll.0, libc::POLLIN, longest);
        self.policy.advance_to(now + longest.min(sys::real_time() - started));
        Ok(())
    }
}
