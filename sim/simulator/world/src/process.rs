//! One process: its state machine while it is up, and the state that survives a restart.

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::ids::ConnId;
use seedlog::machine::Input;
use seedlog::rng::Rng;
use seedlog::time::Instant;

use super::clock::Clock;
use super::connection::ConnectionRef;
use super::disk::{Disk, DiskFaults};
use super::event::IncarnationId;
use super::{Node, ProcessId};

/// A lazily created random stream. Forks share it until one of them draws.
#[derive(Clone, Debug, Default)]
pub(super) struct Stream(Option<Arc<Rng>>);

impl Stream {
    pub(super) fn get(&mut self, make: impl FnOnce() -> Rng) -> &mut Rng {
        Arc::make_mut(self.0.get_or_insert_with(|| Arc::new(make())))
    }
}

#[derive(Clone)]
pub(super) struct Process<N: Node> {
    pub(super) name: Arc<str>,
    pub(super) config: N::Config,
    /// The config was changed since the last start.
    pub(super) is_reconfigured: bool,
    pub(super) node: Option<N>,
    pub(super) incarnation: u32,
    pub(super) is_paused: bool,
    /// The machine lost power and has not restarted, so it sends no TCP resets.
    pub(super) is_powered_off: bool,
    /// Inputs that arrived during a pause and are not handled yet.
    pub(super) inbox: VecDeque<Input>,
    pub(super) alarm: Alarm,
    pub(super) clock: Clock,
    /// Shared between forks until one of them writes.
    pub(super) disk: Arc<Disk>,
    pub(super) disk_faults: Option<Arc<DiskFaults>>,
    pub(super) disk_stream: Stream,
    /// The outbound connections that it has not seen close, sorted by its own connection id.
    outbound: Vec<(ConnId, ConnectionRef)>,
}

/// The queued wake-up of a process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Alarm {
    /// The time of the wake-up, if there is one. Wake-ups with an older `token` are ignored.
    pub(super) at: Option<Instant>,
    pub(super) token: u32,
    /// A process that has just started is woken regardless of its deadline.
    pub(super) is_first: bool,
    /// The deadline that the process returned after its last step, on its own clock.
    pub(super) deadline: Option<Instant>,
}

impl<N: Node> Process<N> {
    pub(super) fn new(id: ProcessId, name: &str, config: N::Config) -> Self {
        Process {
            name: name.into(),
            config,
            is_reconfigured: false,
            node: None,
            incarnation: 0,
            is_paused: false,
            is_powered_off: false,
            inbox: VecDeque::new(),
            alarm: Alarm::default(),
            clock: Clock::new(u64::from(id.0 + 1) * 1_000_000_000_000),
            disk: Arc::default(),
            disk_faults: None,
            disk_stream: Stream::default(),
            outbound: Vec::new(),
        }
    }

    pub(super) fn incarnation_id(&self) -> IncarnationId {
        IncarnationId { incarnation: self.incarnation, disk: self.disk.incarnation }
    }

    /// Looks up an outbound connection.
    pub(super) fn outbound(&self, conn: ConnId) -> Option<ConnectionRef> {
        let index = self.outbound.binary_search_by_key(&conn, |(conn, _)| *conn).ok()?;
        Some(self.outbound[index].1)
    }

    /// Registers an outbound connection.
    ///
    /// # Panics
    /// If the id is already in use.
    pub(super) fn add_outbound(&mut self, conn: ConnId, name: ConnectionRef) {
        match self.outbound.binary_search_by_key(&conn, |(conn, _)| *conn) {
            Ok(_) => panic!("the connection id is already in use"),
            Err(index) => self.outbound.insert(index, (conn, name)),
        }
    }

    pub(super) fn remove_outbound(&mut self, conn: ConnId) {
        if let Ok(index) = self.outbound.binary_search_by_key(&conn, |(conn, _)| *conn) {
            self.outbound.remove(index);
        }
    }

    pub(super) fn clear_outbound(&mut self) {
        self.outbound.clear();
    }
}
