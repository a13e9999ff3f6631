//! The discrete-event core of the seedlog simulator: processes, network links, disks and clocks,
//! driven by one event queue.
//!
//! A [`World`] runs state machines that implement [`Node`]. Each [`World::step`] advances simulated
//! time to the next event, delivers one input to one process, and applies the effects that the
//! process returns. An [`Observer`] sees every input and effect.
//!
//! # Determinism
//!
//! All randomness comes from a [`Seed`], with a separate stream for each link, disk and process.
//! Every input and effect is hashed into a [`Digest`], so equal digests identify equal runs. A
//! world is plain data: cloning it creates a fork that continues independently.
//!
//! # Faults
//!
//! - [`NetworkFaults`] and [`DiskFaults`] set latencies and the probabilities of random faults.
//! - Methods such as [`World::crash`], [`World::block`] and [`World::hold`] inject one fault. The
//!   world never schedules these itself. The caller requests [`World::control`] events and injects
//!   faults between steps.
//! - [`FaultCounts`] counts the faults that took effect.
//! - [`Chances`] stores the random fault decisions of a run, so that it can be replayed.
//!
//! [`value`] has the durations, ranges and probabilities that scenarios use.
//!
//! This crate is internal. Depend on `seedlog-sim`, which re-exports what users need.

mod chance;
mod clock;
mod connection;
mod corrupt;
mod crash_point;
mod digest;
mod disk;
mod event;
mod fault;
mod hold;
mod lifecycle;
mod link;
mod message_faults;
mod network;
mod observer;
mod process;
mod queue;
mod seed;
mod step;
mod storage;
#[cfg(test)]
mod tests;
pub mod value;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::ids::{CallId, Endpoint};
use seedlog::machine::{Effects, FileKey, Machine, Survived};
use seedlog::op::Op;
use seedlog::time::{Duration, Instant, Now};

use self::chance::ChanceLog;
pub use self::chance::{Chance, Chances, DecisionId, DecisionRng, Subject};
pub use self::clock::EPOCH_MS;
use self::connection::Connections;
pub use self::crash_point::{CrashPoint, Crashed};
pub use self::digest::Digest;
pub use self::disk::{Disk, DiskFaults, PowerLoss};
use self::event::Event;
pub use self::fault::{Fault, FaultCounts};
use self::hold::ActiveHold;
pub use self::hold::{Hold, HoldId, MessageKind, Payload};
use self::link::Links;
pub use self::link::NetworkFaults;
pub use self::message_faults::MessageFaults;
pub use self::observer::{Lifecycle, Observer};
use self::process::Process;
use self::queue::Queue;
pub use self::seed::Seed;
pub use crate::value::Draw;

/// A state machine that a world can start, and restart after a crash.
pub trait Node: Machine {
    type Config: Clone;

    /// Creates the process from the contents of its disk. Its first input is `Wake`.
    fn start(
        config: &Self::Config,
        seed: [u8; 32],
        now: Now,
        disk_state: Survived,
        out: &mut Effects,
    ) -> Self;

    /// Asserts the invariants of the node's own state. Called after every step.
    fn check(&self) {}
}

/// Identifies a process. The id does not change when the process restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId(pub u32);

/// The result of one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stepped {
    /// One input was delivered to this process.
    Delivered(ProcessId),
    /// The control event with this token is due. See [`World::control`].
    Control(u64),
    /// The event queue is empty.
    Idle,
}

/// The default settings of all links and disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorldConfig {
    pub network: NetworkFaults,
    pub disk: DiskFaults,
    /// Whether to call [`Node::check`] after every step.
    pub self_checks: bool,
}

impl Default for WorldConfig {
    fn default() -> Self {
        WorldConfig {
            network: NetworkFaults::default(),
            disk: DiskFaults::default(),
            self_checks: true,
        }
    }
}

/// Processes, links, disks and clocks, and the queue of their pending events.
#[derive(Clone)]
pub struct World<N: Node> {
    seed: Seed,
    /// The seed for link and disk latencies. A replay can use a different one than `seed`.
    delays: Seed,
    /// Whether latencies depend on the current time instead of on earlier draws.
    has_timed_delays: bool,
    time: Instant,
    queue: Queue<Event>,
    processes: Vec<Process<N>>,
    names: Arc<BTreeMap<Arc<str>, ProcessId>>,
    connections: Connections,
    links: Links,
    disk_faults: Arc<DiskFaults>,
    /// The number of events between two self-checks, as a bit mask. `None` turns them off.
    self_checks: Option<u64>,
    has_digest: bool,
    after_start: fn(N) -> N,
    holds: Vec<ActiveHold>,
    next_hold: u32,
    /// The number of messages that [`World::delay`] has held back.
    delayed: u64,
    chance_log: ChanceLog,
    faults: FaultCounts,
    digest: Digest,
    events: u64,
    writes: u64,
    crash_point: Option<CrashPoint>,
    is_cut_short: bool,
    crashed: Option<Box<Crashed>>,
    /// The number of consecutive events at the same simulated time, to detect livelock.
    events_at_same_time: u64,
    /// A reusable buffer for the effects of a step.
    out: Effects,
}

impl ProcessId {
    #[inline]
    fn index(self) -> usize {
        usize::try_from(self.0).expect("an index fits")
    }
}

/// Setup.
impl<N: Node> World<N> {
    #[must_use]
    pub fn new(seed: Seed, config: WorldConfig) -> Self {
        World {
            seed,
            delays: seed,
            has_timed_delays: false,
            time: Instant::ZERO,
            queue: Queue::new(),
            processes: Vec::new(),
            names: Arc::default(),
            connections: Connections::default(),
            links: Links::new(seed, config.network),
            disk_faults: Arc::new(config.disk),
            self_checks: config.self_checks.then_some(0),
            has_digest: true,
            after_start: |node| node,
            holds: Vec::new(),
            next_hold: 0,
            delayed: 0,
            chance_log: ChanceLog::default(),
            faults: FaultCounts::default(),
            digest: Digest::default(),
            events: 0,
            writes: 0,
            crash_point: None,
            is_cut_short: false,
            crashed: None,
            events_at_same_time: 0,
            out: Effects::new(),
        }
    }

    /// Draws link and disk latencies from another seed. Must be called before the first event.
    pub fn set_delays(&mut self, seed: Seed) {
        assert!(self.links.len() == 0 && self.events == 0, "latencies were already drawn");
        self.delays = seed;
        self.links.set_seed(seed);
    }

    /// Like [`Self::set_delays`], but a latency depends only on the seed, the link and the time.
    /// Removing events from a run then leaves the other latencies unchanged.
    pub fn set_timed_delays(&mut self, seed: Seed) {
        self.set_delays(seed);
        self.has_timed_delays = true;
    }

    /// Reseeds the latency streams after time has advanced.
    fn reseed_for_current_time(&mut self) {
        self.links.reseed_for_time(self.delays, self.time.as_nanos());
        for slot in &mut self.processes {
            slot.disk_stream = process::Stream::default();
        }
    }

    /// Draws all further link and disk latencies from another seed, so that a fork diverges.
    pub fn part_ways(&mut self, seed: Seed) {
        self.delays = seed;
        self.links.reseed(seed);
        for slot in &mut self.processes {
            slot.disk_stream = process::Stream::default();
        }
    }

    /// Sets a function that adjusts each process when it has started, before its first input.
    pub fn set_after_start(&mut self, adjust: fn(N) -> N) {
        self.after_start = adjust;
    }

    /// Adds a stopped process with an empty disk. Its host name is `name`, and it accepts
    /// connections on any port.
    ///
    /// # Panics
    /// If the name is taken.
    pub fn add(&mut self, name: &str, config: N::Config) -> ProcessId {
        let id = ProcessId(u32::try_from(self.processes.len()).expect("fewer than 2^32"));
        let process = Process::new(id, name, config);
        let taken = Arc::make_mut(&mut self.names).insert(Arc::clone(&process.name), id);
        assert!(taken.is_none(), "two processes are named {name}");
        self.processes.push(process);
        id
    }

    /// Writes a durable file to the disk of a stopped process, as formatting the storage does.
    pub fn format(&mut self, process: ProcessId, file: FileKey, content: Bytes) {
        assert!(!self.is_up(process), "cannot format the disk of a running process");
        Arc::make_mut(&mut self.processes[process.index()].disk).format(file, content);
    }

    /// Queues an API call to a client process. The call is dropped if the process is down.
    pub fn call(&mut self, process: ProcessId, call: CallId, op: Arc<Op>) {
        self.push(self.time, Event::Call { process, call, op });
    }

    /// Schedules a [`Stepped::Control`] with this token at `at`, or now if `at` is in the past.
    pub fn control(&mut self, at: Instant, token: u64) {
        self.push(at.max(self.time), Event::Control(token));
    }

    fn push(&mut self, at: Instant, event: Event) {
        self.queue.push(at.as_nanos(), event);
    }
}

/// Queries.
impl<N: Node> World<N> {
    /// Returns the true simulated time. Processes see only their own clocks.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.time
    }

    /// Returns the time of the next event. That event may be a no-op, such as an outdated timer.
    #[must_use]
    pub fn next_at(&self) -> Option<Instant> {
        self.queue.next_at().map(Instant::from_nanos)
    }

    /// Returns whether a [`World::control`] event with this token is pending at the current time.
    pub fn has_control_now(&self, token: u64) -> bool {
        self.queue.remaining_now().any(|event| matches!(event, Event::Control(it) if *it == token))
    }

    /// Returns the number of inputs delivered so far.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the number of queued events, such as messages in flight and timers.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.queue.len()
    }

    /// Returns the number of connections that are open at one end or both.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.connections.iter().count()
    }

    /// Returns the processes that have a connection to `process` that was used in the last
    /// `within`, sorted by id.
    #[must_use]
    pub fn peers(&self, process: ProcessId, within: Duration) -> Vec<ProcessId> {
        let names = self.connections.of(process).into_iter();
        let mut peers: Vec<ProcessId> = names
            .filter_map(|(name, side)| Some((self.connections.get(name)?, side)))
            .filter(|(connection, _)| connection.last_use() + within >= self.time)
            .map(|(connection, side)| connection.end(side.other()).process)
            .filter(|peer| *peer != process)
            .collect();
        peers.sort_unstable();
        peers.dedup();
        peers
    }

    #[must_use]
    pub fn digest(&self) -> Digest {
        self.digest
    }

    #[must_use]
    pub fn seed(&self) -> Seed {
        self.seed
    }

    /// Counts a fault that the world cannot observe itself, such as a completed reassignment.
    pub fn count(&mut self, fault: Fault) {
        self.faults.count(fault);
    }

    #[must_use]
    pub fn delivered_faults(&self) -> &FaultCounts {
        &self.faults
    }

    /// Returns all processes in the order in which they were added.
    pub fn processes(&self) -> impl Iterator<Item = ProcessId> + use<N> {
        let count = u32::try_from(self.processes.len()).expect("fewer than 2^32");
        (0..count).map(ProcessId)
    }

    #[must_use]
    pub fn find(&self, name: &str) -> Option<ProcessId> {
        self.names.get(name).copied()
    }

    #[must_use]
    pub fn name(&self, process: ProcessId) -> &Arc<str> {
        &self.processes[process.index()].name
    }

    /// Returns the address of a process.
    #[must_use]
    pub fn endpoint(&self, process: ProcessId) -> Endpoint {
        Endpoint { host: Arc::clone(self.name(process)), port: 9092 }
    }

    /// Returns the state machine of a process if it is up. A paused process is up.
    #[must_use]
    pub fn node(&self, process: ProcessId) -> Option<&N> {
        self.processes[process.index()].node.as_ref()
    }

    #[must_use]
    pub fn config(&self, process: ProcessId) -> &N::Config {
        &self.processes[process.index()].config
    }

    /// Returns how many times the process has been started.
    #[must_use]
    pub fn incarnation(&self, process: ProcessId) -> u32 {
        self.processes[process.index()].incarnation
    }

    #[must_use]
    pub fn is_up(&self, process: ProcessId) -> bool {
        self.node(process).is_some()
    }

    #[must_use]
    pub fn is_paused(&self, process: ProcessId) -> bool {
        self.processes[process.index()].is_paused
    }

    /// Returns the current time on the clocks of a process.
    #[must_use]
    pub fn clock(&self, process: ProcessId) -> Now {
        self.processes[process.index()].clock.read(self.time)
    }

    #[must_use]
    pub fn disk(&self, process: ProcessId) -> &Disk {
        &self.processes[process.index()].disk
    }
}
