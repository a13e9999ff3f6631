//! Decides when the timeouts of servers expire.
//!
//! A database has dozens of threads that wake up many times per second. Stopping for each of them
//! would make a long outage almost as slow as in real time, so they wake up together and late.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use super::time::{MILLISECOND, Nanos, SECOND};

/// The time between two wake-ups while no client waits for a response.
const IDLE_INTERVAL: Nanos = 5 * SECOND;
/// While a client waits, the interval doubles between these limits.
const MIN_INTERVAL: Nanos = 10 * MILLISECOND;
const MAX_INTERVAL: Nanos = SECOND;
/// While no client waits, an absolute timeout takes at least this long even if no time is skipped.
/// On a busy machine, a thread that wakes up every 10 ms would keep the clock from ever being idle.
pub const MIN_IDLE_WAIT: Nanos = 500 * MILLISECOND;

#[derive(Default)]
pub struct Servers {
    pub processes: BTreeSet<i32>,
    /// Their CPU time when the clock was last idle.
    pub idle_cpu_time: Nanos,
    /// The threads that only a timeout or their own process can wake, as of that CPU time.
    pub parked: BTreeSet<i32>,
    requests: Vec<PendingRequest>,
    last_wake_up: Nanos,
}

struct PendingRequest {
    sent: Nanos,
    guard: Weak<()>,
}

impl PendingRequest {
    fn is_pending(&self) -> bool {
        self.guard.strong_count() > 0
    }
}

impl Servers {
    /// Adds a request, which is pending until the result is dropped.
    pub fn add_request(&mut self, now: Nanos) -> Arc<()> {
        let guard = Arc::default();
        self.requests.retain(PendingRequest::is_pending);
        self.requests.push(PendingRequest { sent: now, guard: Arc::downgrade(&guard) });
        guard
    }

    /// Returns the time before which no skip stops for a server.
    pub fn next_wake_up(&self) -> Nanos {
        let pending = self.requests.iter().filter(|request| request.is_pending());
        let times = pending.map(|request| {
            let waited = (self.last_wake_up - request.sent).max(0);
            request.sent + waited + waited.clamp(MIN_INTERVAL, MAX_INTERVAL)
        });
        times.fold(self.last_wake_up + IDLE_INTERVAL, Nanos::min)
    }

    /// Returns when the tracer ends a server's wait that begins now.
    pub fn postpone(&self, deadline: Nanos, now: Nanos) -> Nanos {
        let is_awaited = self.requests.iter().any(PendingRequest::is_pending);
        if is_awaited { deadline } else { deadline.max(now + MIN_IDLE_WAIT) }
    }

    /// Is called when no timeout is due.
    pub fn note_idle(&mut self, wake_up: Nanos, now: Nanos) {
        if wake_up <= now {
            self.last_wake_up = now;
        }
    }
}
