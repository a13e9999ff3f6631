//! Decides which thread runs next, and how much simulated time its work takes.
//!
//! Time advances in steps, and only while no thread can run. Within a step, each thread runs until
//! it waits or is delayed, as if it had a CPU of its own. Files, locks and logs usually take no
//! time, so they do not move anything else. The `work` of a thread decides on its delays.
//!
//! The tracer removes a thread from the policy and from its own tables in one step. An unknown ID
//! is therefore a bug, and every method but [`Policy::add`] panics for one.

mod spinning;
#[cfg(test)]
mod tests;
mod work;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub use self::spinning::MAX_SPIN_DELAY;
use self::spinning::Spinning;
use self::work::Workload;
pub use self::work::{MAX_CLOCK_READS, Work, has_long_delays};
use crate::Activity;

/// A duration, or a time on the monotonic clock.
pub type Nanos = i64;
/// A thread, or a timer. Its value has no effect on any decision.
pub type Id = i32;

pub const MILLISECOND: Nanos = 1_000_000;
/// The time is always a multiple of this.
pub const STEP: Nanos = MILLISECOND / 10;
/// The monotonic time at the start.
pub const START: Nanos = 100_000_000 * MILLISECOND;
/// A server's wait up to this length is part of its work, and so is never late.
const SHORT_SERVER_WAIT: Nanos = MILLISECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// It runs before all others, takes no time and draws no numbers. So the number of its system
    /// calls, which depends on the state of the process before the fork, changes nothing.
    Harness,
    Application,
    /// Its timeouts expire together, and may be late.
    Server,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precision {
    Exact,
    /// The driver may skip past it.
    MayBeLate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at: Nanos,
    rank: u64,
    id: Id,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Queue {
    Exact,
    Timeouts,
    Servers,
}

#[derive(Clone, Copy)]
struct Position {
    queue: Queue,
    entry: Entry,
}

struct Thread {
    class: Class,
    workload: Workload,
    waiting_since: Option<Nanos>,
    is_paused: bool,
    /// Whether its turn has come during a pause.
    is_overdue: bool,
    position: Option<Position>,
}

/// When the next threads continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deadlines {
    pub first: Option<Nanos>,
    pub first_exact: Option<Nanos>,
}

pub struct Policy {
    seed: u64,
    now: Nanos,
    threads: BTreeMap<Id, Thread>,
    /// These run before all others, in order.
    urgent: VecDeque<Id>,
    exact: BTreeSet<Entry>,
    timeouts: BTreeSet<Entry>,
    servers: BTreeSet<Entry>,
    /// The timeouts of servers expire at multiples of this.
    server_interval: Nanos,
    /// Unless the application works, long delays would cost much and show nothing.
    pub activity: Activity,
    /// Whether a spinning thread has run more slowly than it would in production.
    pub has_slowed_thread: bool,
}

pub const fn round_up(time: Nanos, unit: Nanos) -> Nanos {
    (time + unit - 1) / unit * unit
}

impl Policy {
    pub const fn new(seed: u64) -> Policy {
        Policy {
            seed,
            now: START,
            threads: BTreeMap::new(),
            urgent: VecDeque::new(),
            exact: BTreeSet::new(),
            timeouts: BTreeSet::new(),
            servers: BTreeSet::new(),
            server_interval: STEP,
            activity: Activity::Working,
            has_slowed_thread: false,
        }
    }

    pub const fn now(&self) -> Nanos {
        self.now
    }

    /// Adds a waiting thread. `key` must be the same for it in every run.
    pub fn add(&mut self, id: Id, class: Class, key: u64) {
        // The tracer may postpone the handling of an exit. The kernel can reuse the ID meanwhile.
        if self.threads.contains_key(&id) {
            self.remove(id);
        }
        let thread = Thread {
            class,
            workload: Workload::new(self.seed, key, class),
            waiting_since: Some(self.now),
            is_paused: false,
            is_overdue: false,
            position: None,
        };
        self.threads.insert(id, thread);
    }

    pub fn remove(&mut self, id: Id) {
        self.dequeue(id);
        self.threads.remove(&id);
    }

    fn thread(&mut self, id: Id) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread was added to the policy, and not removed")
    }

    const fn queue(&mut self, queue: Queue) -> &mut BTreeSet<Entry> {
        match queue {
            Queue::Exact => &mut self.exact,
            Queue::Timeouts => &mut self.timeouts,
            Queue::Servers => &mut self.servers,
        }
    }

    /// Takes a thread out of all queues, and ends its wait.
    fn dequeue(&mut self, id: Id) {
        self.urgent.retain(|other| *other != id);
        let now = self.now;
        let thread = self.thread(id);
        if let Some(since) = thread.waiting_since.take() {
            thread.workload.spinning.add_wait(now - since);
        }
        if let Some(Position { queue, entry }) = thread.position.take() {
            let was_queued = self.queue(queue).remove(&entry);
            assert!(was_queued, "the position of a thread is in its queue");
        }
    }

    fn enqueue(&mut self, id: Id, queue: Queue, at: Nanos) {
        assert!(at >= self.now, "a thread cannot continue in the past");
        assert_eq!(at % STEP, 0, "a thread continues at the start of a step");
        self.dequeue(id);
        let thread = self.thread(id);
        let entry = Entry { at, rank: thread.workload.rank(at), id };
        thread.position = Some(Position { queue, entry });
        let is_new = self.queue(queue).insert(entry);
        assert!(is_new, "a thread has at most one position");
    }

    /// Makes a thread wait until it is woken, or until the first step after its deadline.
    pub fn wait(&mut self, id: Id, deadline: Option<Nanos>, precision: Precision) {
        self.dequeue(id);
        let class = self.thread(id).class;
        if let Some(deadline) = deadline {
            let queue = match precision {
                _ if class == Class::Server && deadline > self.now + SHORT_SERVER_WAIT => {
                    Queue::Servers
                }
                Precision::Exact => Queue::Exact,
                Precision::MayBeLate => Queue::Timeouts,
            };
            self.enqueue(id, queue, round_up(deadline.max(self.now) + 1, STEP));
        }
        self.thread(id).waiting_since = Some(self.now);
    }

    /// Ends the wait of a thread. It does not end a delay.
    pub fn wake(&mut self, id: Id) {
        if self.thread(id).waiting_since.is_some() {
            self.make_ready(id);
        }
    }

    /// Lets a thread continue in this step.
    fn make_ready(&mut self, id: Id) {
        if self.thread(id).class == Class::Harness {
            self.dequeue(id);
            self.urgent.push_back(id);
        } else {
            self.enqueue(id, Queue::Exact, self.now);
        }
    }

    /// Lets a thread continue before all others, so that it is the one to take a signal.
    pub fn run_next(&mut self, id: Id) {
        self.dequeue(id);
        self.urgent.push_front(id);
    }

    pub fn delay(&mut self, id: Id, time: Nanos) {
        self.enqueue(id, Queue::Exact, round_up(self.now + time, STEP));
    }

    /// Counts some work of the running thread. Returns whether that has delayed the thread.
    pub fn charge(&mut self, id: Id, work: Work) -> bool {
        let now = self.now;
        let activity = self.activity;
        let workload = &mut self.thread(id).workload;
        let Some(delay) = workload.add(now, work, activity) else { return false };
        self.has_slowed_thread |= workload.spinning.is_slowed_down();
        assert!(delay.time > 0, "a delay ends in a later step");
        let queue =
            if delay.precision == Precision::Exact { Queue::Exact } else { Queue::Timeouts };
        self.enqueue(id, queue, self.now + delay.time);
        true
    }

    /// Restarts the count of system calls by which each thread is found to spin.
    pub fn note_progress(&mut self) {
        for thread in self.threads.values_mut() {
            thread.workload.spinning = Spinning::default();
        }
    }

    pub fn set_paused(&mut self, id: Id, is_paused: bool) {
        let thread = self.thread(id);
        thread.is_paused = is_paused;
        if !is_paused && std::mem::take(&mut thread.is_overdue) {
            self.make_ready(id);
        }
    }

    pub fn set_server_interval(&mut self, interval: Nanos) {
        self.server_interval = round_up(interval.max(1), STEP);
    }

    fn first_server(&self) -> Option<Entry> {
        let entry = *self.servers.first()?;
        Some(Entry { at: round_up(entry.at, self.server_interval), ..entry })
    }

    fn first(&self) -> Option<Entry> {
        let others = self.exact.first().into_iter().chain(self.timeouts.first()).copied();
        others.chain(self.first_server()).min()
    }

    /// Returns the thread that runs now, if any can.
    pub fn choose(&mut self) -> Option<Id> {
        loop {
            let due = || self.first().filter(|entry| entry.at <= self.now).map(|entry| entry.id);
            let id = self.urgent.front().copied().or_else(due)?;
            self.dequeue(id);
            let thread = self.thread(id);
            if !thread.is_paused {
                return Some(id);
            }
            thread.is_overdue = true;
        }
    }

    pub fn deadlines(&self) -> Deadlines {
        Deadlines {
            first: self.first().map(|entry| entry.at),
            first_exact: self.exact.first().map(|entry| entry.at),
        }
    }

    pub fn advance_to(&mut self, time: Nanos) {
        self.now = self.now.max(round_up(time, STEP));
    }
}
