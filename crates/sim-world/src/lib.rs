//! The world: processes, links, disks and clocks under one event queue.
//!
//! A world is plain data: a clone of it is a fork that goes on by itself. A world plans nothing by
//! itself: a run asks for [`World::control`] events, and applies faults between two steps.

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
pub use self::chance::{Chance, Chances, Dice, Occasion, Subject};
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

/// A machine that a world can start, and start again after a crash.
pub trait Node: Machine {
    type Config: Clone;

    /// Makes the process from what its disk holds. Its first input will be `Wake`.
    fn start(
        config: &Self::Config,
        seed: [u8; 32],
        now: Now,
        survived: Survived,
        out: &mut Effects,
    ) -> Self;

    /// Asserts the invariants of the node's own state; called after every step.
    fn check(&self) {}
}

/// Names a process of a world; stays the same over its restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProcessId(pub u32);

/// What a step delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stepped {
    /// One input, to this process.
    Delivered(ProcessId),
    /// The run's own event with that token is due: see [`World::control`].
    Control(u64),
    /// Nothing is left to happen.
    Idle,
}

/// The settings of all links and disks that have none of their own.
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

/// Machines, links, disks and clocks, and everything that is still to happen to them.
#[derive(Clone)]
pub struct World<N: Node> {
    seed: Seed,
    /// The seed from which delays of links and disks are drawn. A replay may use another one.
    delays: Seed,
    /// Whether each moment has delays of its own, whatever was drawn before.
    has_timed_delays: bool,
    time: Instant,
    queue: Queue<Event>,
    processes: Vec<Process<N>>,
    names: Arc<BTreeMap<Arc<str>, ProcessId>>,
    connections: Connections,
    links: Links,
    disk_faults: Arc<DiskFaults>,
    self_checks: bool,
    holds: Vec<ActiveHold>,
    next_hold: u32,
    chance_log: ChanceLog,
    faults: FaultCounts,
    digest: Digest,
    events: u64,
    writes: u64,
    crash_point: Option<CrashPoint>,
    is_cut_short: bool,
    crashed: Option<Box<Crashed>>,
    /// Events in a row at the same time: see [`step`].
    at_once: u64,
    /// A buffer for the effects of a step, used again for each.
    out: Effects,
}

impl ProcessId {
    fn index(self) -> usize {
        usize::try_from(self.0).expect("an index fits")
    }
}

/// Building.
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
            self_checks: config.self_checks,
            holds: Vec::new(),
            next_hold: 0,
            chance_log: ChanceLog::default(),
            faults: FaultCounts::default(),
            digest: Digest::default(),
            events: 0,
            writes: 0,
            crash_point: None,
            is_cut_short: false,
            crashed: None,
            at_once: 0,
            out: Effects::new(),
        }
    }

    /// Draws the usual delays of links and disks from another seed. Before the first event only.
    pub fn set_delays(&mut self, seed: Seed) {
        assert!(self.links.len() == 0 && self.events == 0, "nothing has been drawn yet");
        self.delays = seed;
        self.links.set_seed(seed);
    }

    /// As [`Self::set_delays`], but a delay depends on nothing besides this seed, its link and the
    /// moment: what is left out of a run does not change the delays of the rest.
    pub fn set_timed_delays(&mut self, seed: Seed) {
        self.set_delays(seed);
        self.has_timed_delays = true;
    }

    /// Another moment has come.
    fn draw_anew(&mut self) {
        self.links.at_moment(self.delays, self.time.as_nanos());
        for slot in &mut self.processes {
            slot.disk_stream = process::Stream::default();
        }
    }

    /// From now on draws the usual delays of links and disks from another seed: a fork goes its own
    /// way.
    pub fn part_ways(&mut self, seed: Seed) {
        self.delays = seed;
        self.links.begin_anew(seed);
        for slot in &mut self.processes {
            slot.disk_stream = process::Stream::default();
        }
    }

    /// Adds a process that is down and whose disk is empty. Its host is `name`; it answers on any
    /// port.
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

    /// Puts a file on the disk of a process that is down, durably (formatting).
    pub fn format(&mut self, process: ProcessId, file: FileKey, content: Bytes) {
        assert!(!self.is_up(process), "a disk is formatted while nobody uses it");
        Arc::make_mut(&mut self.processes[process.index()].disk).format(file, content);
    }

    /// Asks a client process for something, now. Ignored if it is down when the call arrives.
    pub fn call(&mut self, process: ProcessId, call: CallId, op: Arc<Op>) {
        self.push(self.time, Event::Call { process, call, op });
    }

    /// At `at` (or now, if that is past) a step will return [`Stepped::Control`] with this token.
    pub fn control(&mut self, at: Instant, token: u64) {
        self.push(at.max(self.time), Event::Control(token));
    }

    fn push(&mut self, at: Instant, event: Event) {
        self.queue.push(at.as_nanos(), event);
    }
}

/// Queries.
impl<N: Node> World<N> {
    /// Simulated time since the beginning; no process sees it.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.time
    }

    /// When the next event is due. It may do nothing, such as a timer that was set anew.
    #[must_use]
    pub fn next_at(&self) -> Option<Instant> {
        self.queue.next_at().map(Instant::from_nanos)
    }

    /// Whether a [`World::control`] with this token is still to come at this very time.
    pub fn has_control_now(&self, token: u64) -> bool {
        self.queue.left_now().any(|event| matches!(event, Event::Control(it) if *it == token))
    }

    /// Inputs delivered so far.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.events
    }

    /// How much waits to happen: messages under way, deadlines, and so on.
    #[must_use]
    pub fn pending(&self) -> usize {
        self.queue.len()
    }

    /// Connections that at least one end has open.
    #[must_use]
    pub fn connections(&self) -> usize {
        self.connections.iter().count()
    }

    /// The processes that this one is connected to and has exchanged messages with within that
    /// time, sorted by id.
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

    /// Counts a fault that only the run can see, such as a reassignment that the cluster has
    /// completed.
    pub fn count(&mut self, fault: Fault) {
        self.faults.count(fault);
    }

    #[must_use]
    pub fn delivered_faults(&self) -> &FaultCounts {
        &self.faults
    }

    /// All processes in the order they were added.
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

    /// Where a process listens.
    #[must_use]
    pub fn endpoint(&self, process: ProcessId) -> Endpoint {
        Endpoint { host: Arc::clone(self.name(process)), port: 9092 }
    }

    /// The machine, if the process is up (paused ones are).
    #[must_use]
    pub fn node(&self, process: ProcessId) -> Option<&N> {
        self.processes[process.index()].node.as_ref()
    }

    #[must_use]
    pub fn config(&self, process: ProcessId) -> &N::Config {
        &self.processes[process.index()].config
    }

    /// How often the process has been started.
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

    /// What the clocks of a process show.
    #[must_use]
    pub fn clock(&self, process: ProcessId) -> Now {
        self.processes[process.index()].clock.read(self.time)
    }

    #[must_use]
    pub fn disk(&self, process: ProcessId) -> &Disk {
        &self.processes[process.index()].disk
    }
}
