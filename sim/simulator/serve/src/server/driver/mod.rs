//! Connects a session to its sockets, and paces it by a clock.

mod idle;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use seedlog::ids::{Endpoint, NodeId};
use seedlog::time::{Instant, Timestamp, millis};
use seedlog_clock::Clock;
use seedlog_cluster::scenario::script::Condition;
use seedlog_run::run::shell_word;
use serde_json::Value;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::direct::DirectSocket;
use super::security::Security;
use super::socket::{self, BrokerPorts, Port, READ_SIZE, SocketEvent};
use crate::min_bytes;
use crate::recording::Recorder;
use crate::rule::Control;
use crate::server::error::ServerError;
use crate::session::{Input, Output, Session, SessionReport};
use crate::setup::Setup;

/// The shortest sleep. Events that are closer together are delivered in one go.
const MIN_SLEEP: Duration = Duration::from_micros(200);
/// The sleep while no request or command is pending. The due events are then delivered together.
const IDLE_SLEEP: Duration = Duration::from_millis(250);
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// The default of a broker's `connections.max.idle.ms`.
const MAX_IDLE: Duration = Duration::from_secs(600);
/// The maximum number of different notices that a cluster prints.
const MAX_NOTICES: usize = 1_000;

pub enum Message {
    Socket(SocketEvent),
    /// It takes the place of the channel of its connection.
    Direct(DirectSocket),
    Command(String, oneshot::Sender<Result<String, String>>),
    /// Responds with whether the condition became true in time.
    Wait(String, Duration, oneshot::Sender<Result<bool, String>>),
    State(oneshot::Sender<Value>),
    Report(oneshot::Sender<SessionReport>),
    /// Ends the thread. The tasks of its ports end afterward.
    Stop(oneshot::Sender<(SessionReport, Vec<JoinHandle<()>>)>),
}

impl From<SocketEvent> for Message {
    fn from(event: SocketEvent) -> Self {
        Message::Socket(event)
    }
}

/// Where a cluster listens and records.
pub struct Placement {
    /// The prefix of its notices.
    pub label: String,
    pub host: IpAddr,
    pub advertised: Arc<str>,
    /// The port of the first broker. With 0, every broker gets a free port.
    pub port: u16,
    pub record: Option<PathBuf>,
}

struct Waiter {
    condition: Condition,
    deadline: Instant,
    response: oneshot::Sender<Result<bool, String>>,
}

enum Socket {
    /// The thread of the sockets sends these replies.
    Relayed(UnboundedSender<Bytes>),
    Direct(DirectSocket),
}

/// One port for each broker.
#[derive(Default)]
struct Listener {
    /// The client that all of its connections belong to.
    client: Option<Arc<str>>,
    /// The port of the first broker, or 0 for free ports.
    first: u16,
    ports: BTreeMap<u32, (watch::Sender<bool>, JoinHandle<()>)>,
    addresses: BTreeMap<NodeId, Endpoint>,
}

/// A session with its sockets. It must be used within a tokio runtime that another thread runs.
pub struct Driver {
    pub session: Session,
    /// The outputs that no socket or message is waiting for, if the session is observed.
    pub unhandled: Vec<Output>,
    pub ports: BrokerPorts,
    placement: Placement,
    mailbox: (mpsc::Sender<Message>, mpsc::Receiver<Message>),
    clock: Clock,
    security: Option<Arc<dyn Security>>,
    /// The same moment on that clock and in the session.
    origin: (std::time::Instant, Instant),
    /// That moment as a wall-clock time.
    booted: Timestamp,
    is_stopped: bool,
    /// The time to which the session has advanced.
    now: Instant,
    listeners: BTreeMap<usize, Listener>,
    /// The former ports of brokers. They stay reserved, so that no other server gets their clients.
    retired_ports: Vec<watch::Sender<bool>>,
    /// Whether each broker was up when the ports were last updated.
    were_up: Vec<bool>,
    connections: Arc<AtomicU32>,
    sockets: BTreeMap<u32, Socket>,
    /// When each socket of an observed session got the response to its last request.
    idle_since: BTreeMap<u32, Instant>,
    commands: BTreeMap<u32, oneshot::Sender<Result<String, String>>>,
    next_command: u32,
    waiters: Vec<Waiter>,
    recorder: Option<Recorder>,
    next_checkpoint: Instant,
    notices: BTreeSet<String>,
}

pub fn wall_clock() -> Timestamp {
    Timestamp(millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()))
}

impl Driver {
    /// Boots a cluster that any client can use, and returns it with its bootstrap servers.
    pub(super) fn public(
        setup: &Setup,
        placement: Placement,
    ) -> Result<(Driver, String), ServerError> {
        let mut driver = Driver::boot(setup, placement, Clock::real())?;
        let bootstrap = driver.open_listener(0, None, driver.placement.port)?;
        driver.start_recording(setup).map(|()| (driver, bootstrap))
    }

    /// Boots an observed cluster that has no ports yet, and that its caller advances. The clients
    /// share `clock`.
    ///
    /// # Errors
    /// Returns a one-line message if the cluster does not boot or the file cannot be written.
    pub fn observed(
        clock: Clock,
        setup: &Setup,
        record: Option<PathBuf>,
    ) -> Result<Driver, String> {
        let host = IpAddr::from([127, 0, 0, 1]);
        let placement = Placement {
            label: String::new(),
            host,
            advertised: "127.0.0.1".into(),
            port: 0,
            record,
        };
        let mut driver = Driver::boot(setup, placement, clock)?;
        driver.session.is_observed = true;
        driver.start_recording(setup)?;
        Ok(driver)
    }

    fn boot(setup: &Setup, placement: Placement, clock: Clock) -> Result<Driver, ServerError> {
        let wall = wall_clock();
        let started = clock.now();
        let session = Session::boot(setup, wall, false).map_err(ServerError::Boot)?;
        let now = session.run.world.now();
        Ok(Driver {
            session,
            unhandled: Vec::new(),
            ports: BrokerPorts::default(),
            placement,
            mailbox: mpsc::channel(),
            clock,
            security: None,
            origin: (started, now),
            booted: wall,
            is_stopped: false,
            now,
            listeners: BTreeMap::new(),
            retired_ports: Vec::new(),
            were_up: Vec::new(),
            connections: Arc::default(),
            sockets: BTreeMap::new(),
            idle_since: BTreeMap::new(),
            commands: BTreeMap::new(),
            next_command: 0,
            waiters: Vec::new(),
            recorder: None,
            next_checkpoint: now,
            notices: BTreeSet::new(),
        })
    }

    fn start_recording(&mut self, setup: &Setup) -> Result<(), ServerError> {
        let Some(path) = &self.placement.record else { return Ok(()) };
        let unwritable =
            |error| ServerError::UnwritableRecording { path: path.to_path_buf(), source: error };
        self.recorder = Some(Recorder::create(path, setup, self.booted).map_err(unwritable)?);
        Ok(())
    }

    pub(super) fn mailbox(&self) -> mpsc::Sender<Message> {
        self.mailbox.0.clone()
    }

    /// Adds TLS and SASL to the ports that open from now on.
    pub fn secure_with(&mut self, security: Arc<dyn Security>) {
        self.security = Some(security);
    }

    /// Opens the ports of a listener unless they are open, and assigns its future connections to
    /// `client`. `first` is the port of the first broker, or 0. Returns the bootstrap servers.
    ///
    /// # Errors
    /// Returns a one-line message if a port is not available.
    pub fn listen(
        &mut self,
        index: usize,
        client: Option<Arc<str>>,
        first: u16,
    ) -> Result<String, String> {
        Ok(self.open_listener(index, client, first)?)
    }

    fn open_listener(
        &mut self,
        index: usize,
        client: Option<Arc<str>>,
        first: u16,
    ) -> Result<String, ServerError> {
        let listener = self.listeners.entry(index).or_default();
        listener.client = client;
        listener.first = first;
        if listener.ports.is_empty() {
            for broker in 1..=self.session.run.scenario.cluster.brokers {
                self.open_port(index, broker, first)?;
            }
        }
        self.publish(index);
        let each = self.listeners[&index].addresses.values().map(|Endpoint { host, port }| {
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
        });
        Ok(each.collect::<Vec<_>>().join(","))
    }

    /// Tells the session the addresses of a listener.
    fn publish(&mut self, index: usize) {
        let Listener { client, addresses, .. } = &self.listeners[&index];
        match client {
            Some(client) => {
                drop(self.session.client_addresses.insert(client.clone(), addresses.clone()))
            }
            None => self.session.addresses.clone_from(addresses),
        }
    }

    fn open_port(&mut self, index: usize, broker: u32, first: u16) -> Result<(), ServerError> {
        self.were_up.clear();
        let port = if first == 0 { Ok(0) } else { u16::try_from(u32::from(first) + broker - 1) };
        let port = port.map_err(|_| ServerError::PortTooHigh { first, broker })?;
        let address = SocketAddr::new(self.placement.host, port);
        let failed = |error| socket::bind_error(address, error, "--port (0 picks free ports)");
        let socket = socket::listen(address).map_err(failed)?;
        let address = socket.local_addr().map_err(failed)?;
        let id = (index, broker);
        let (sender, is_up) = watch::channel(true);
        let mailbox = self.mailbox();
        let count = Arc::clone(&self.connections);
        let security = self.security.clone();
        let handed_over = self.ports.add(address.port(), is_up.clone());
        let direct = self.clock.is_simulated().then_some::<fn(_) -> _>(Message::Direct);
        let port = Port { id, address, is_up, handed_over, mailbox, count, security, direct };
        let task = tokio::spawn(port.serve(socket));
        let host = &self.placement.advertised;
        let listener = self.listeners.entry(index).or_default();
        let endpoint = Endpoint { host: Arc::clone(host), port: address.port() };
        listener.addresses.insert(NodeId(broker.cast_signed()), endpoint);
        listener.ports.insert(broker, (sender, task));
        Ok(())
    }

    /// Gives a stopped broker a new port in each listener.
    fn move_ports(&mut self, broker: u32) {
        for index in Vec::from_iter(self.listeners.keys().copied()) {
            let old = self.listeners[&index].ports.get(&broker).map(|(is_up, _)| is_up.clone());
            match self.open_port(index, broker, 0) {
                Ok(()) => self.retired_ports.extend(old),
                Err(error) => self.notice(error.to_string()),
            }
            self.publish(index);
        }
    }

    /// Returns the time to which the session has advanced, and the same as a wall-clock time.
    #[must_use]
    pub fn now(&self) -> (Instant, Timestamp) {
        (self.now, Timestamp(self.booted.0 + millis(self.now.since(self.origin.1))))
    }

    /// Converts a time of the driver's clock to that of the session.
    #[must_use]
    pub fn time_of(&self, real: std::time::Instant) -> Instant {
        self.origin.1 + real.saturating_duration_since(self.origin.0)
    }

    pub(super) fn run(mut self) {
        while !self.is_stopped {
            self.turn(IDLE_SLEEP);
        }
    }

    /// Waits up to `longest` for a message or an event, and handles it.
    pub fn turn(&mut self, longest: Duration) {
        let is_awaited = !self.session.is_idle() || !self.waiters.is_empty();
        let next = if is_awaited { self.session.next_event() } else { None };
        let next = next.into_iter().chain(self.waiters.iter().map(|waiter| waiter.deadline)).min();
        let now = self.time_of(self.clock.now());
        let sleep = next.map_or(longest, |at| at.since(now).max(MIN_SLEEP).min(longest));
        let message = self.mailbox.1.recv_timeout(sleep);
        self.now = self.time_of(self.clock.now());
        self.advance();
        if let Ok(message) = message {
            self.handle(message);
            self.advance();
        }
        if self.clock.is_simulated() {
            self.deliver();
        }
        if self.now >= self.next_checkpoint {
            self.next_checkpoint = self.now + CHECKPOINT_INTERVAL;
            self.record(|recorder, driver| recorder.checkpoint(driver.now, &driver.session, false));
        }
    }

    /// Handles what the direct sockets have received. Returns whether a client may have woken.
    fn poll_sockets(&mut self) -> bool {
        let mut scratch = [0; READ_SIZE];
        let mut events = Vec::new();
        let mut has_woken_client = false;
        for socket in self.sockets.values_mut() {
            if let Socket::Direct(socket) = socket {
                has_woken_client |= socket.poll(&mut scratch, &mut events);
            }
        }
        if events.is_empty() {
            return has_woken_client;
        }
        events.into_iter().for_each(|event| self.handle(event.into()));
        self.advance() || has_woken_client
    }

    /// Advances the session to `self.now`, and passes on its outputs. Returns whether any was more
    /// than an observation, so that a client or the caller may have new work.
    fn advance(&mut self) -> bool {
        let waiters = &mut self.waiters;
        let mut satisfied = Vec::new();
        let mut observe = |session: &Session| {
            satisfied.extend(waiters.extract_if(.., |waiter| session.is_true(&waiter.condition)));
        };
        self.session.advance(self.now, &mut observe);
        observe(&self.session);
        self.update_ports();
        self.close_idle_sockets();
        satisfied.into_iter().for_each(|waiter| drop(waiter.response.send(Ok(true))));
        let is_over =
            |waiter: &mut Waiter| waiter.deadline <= self.now || waiter.response.is_closed();
        for waiter in self.waiters.extract_if(.., is_over) {
            let _ = waiter.response.send(Ok(false));
        }
        let outputs = self.session.take_outputs();
        let has_outputs = outputs.iter().any(|output| !matches!(output, Output::Observed(..)));
        for output in outputs {
            match output {
                Output::Reply { conn, bytes } if let Some(socket) = self.sockets.get_mut(&conn) => {
                    if self.session.is_observed {
                        self.idle_since.insert(conn, self.now);
                    }
                    match socket {
                        Socket::Relayed(replies) => drop(replies.send(bytes)),
                        Socket::Direct(socket) => socket.send(bytes),
                    }
                }
                Output::Close { conn } if self.sockets.remove(&conn).is_some() => {}
                Output::Done { id, result } if self.commands.contains_key(&id) => {
                    drop(self.commands.remove(&id).map(|response| response.send(result)));
                }
                Output::Notice(text) => self.notice(text),
                Output::Reply { .. }
                | Output::Close { .. }
                | Output::Done { .. }
                | Output::Observed(..) => {
                    if self.session.is_observed {
                        self.unhandled.push(output);
                    }
                }
            }
        }
        if self.session.has_panicked() {
            self.commands.clear();
        }
        has_outputs
    }

    fn close_idle_sockets(&mut self) {
        let idle = self.idle_since.extract_if(.., |_, since| self.now >= *since + MAX_IDLE);
        for conn in idle.map(|(conn, _)| conn).collect::<Vec<u32>>() {
            self.handle(SocketEvent::Close { conn, reason: None }.into());
        }
    }

    /// Makes the port of each broker accept connections exactly while the broker does.
    fn update_ports(&mut self) {
        let are_up = || self.session.listening().map(|(_, is_up)| is_up);
        if are_up().eq(self.were_up.iter().copied()) {
            return;
        }
        self.were_up = are_up().collect();
        let mut added = Vec::new();
        for (broker, is_up) in self.session.listening() {
            for (index, listener) in &self.listeners {
                if let Some((port, _)) = listener.ports.get(&broker) {
                    port.send_if_modified(|old| std::mem::replace(old, is_up) != is_up);
                } else if is_up {
                    added.push((*index, broker, listener.first));
                }
            }
        }
        for (index, broker, first) in added {
            match self.open_port(index, broker, first).or_else(|_| self.open_port(index, broker, 0))
            {
                Ok(()) => self.publish(index),
                Err(error) => self.notice(error.to_string()),
            }
        }
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Socket(SocketEvent::Open { conn, port: (index, broker), replies }) => {
                self.sockets.insert(conn, Socket::Relayed(replies));
                let client =
                    self.listeners.get(&index).and_then(|listener| listener.client.clone());
                self.input(Input::Open { conn, broker, client });
            }
            Message::Socket(SocketEvent::Frame { conn, frame }) => {
                self.idle_since.remove(&conn);
                let lowered = min_bytes::lowered(&frame).filter(|_| self.session.is_observed);
                self.input(Input::Frame { conn, frame: lowered.unwrap_or(frame) })
            }
            Message::Socket(SocketEvent::Close { conn, reason }) => {
                self.idle_since.remove(&conn);
                if let Some(reason) = reason {
                    self.session.protocol_error.get_or_insert_with(|| reason.clone());
                    self.notice(reason);
                }
                if self.sockets.remove(&conn).is_some() {
                    self.input(Input::Close { conn });
                }
            }
            Message::Direct(direct) => {
                // The cluster may have closed the connection meanwhile.
                if let Some(socket) = self.sockets.get_mut(&direct.conn()) {
                    *socket = Socket::Direct(direct);
                }
            }
            Message::Command(text, response) => {
                self.next_command = self.next_command.wrapping_add(1);
                self.input(Input::Command { id: self.next_command, text });
                self.commands.insert(self.next_command, response);
            }
            Message::Wait(text, timeout, response) => match self.session.parse_condition(&text) {
                Ok(condition) => {
                    self.waiters.push(Waiter { condition, deadline: self.now + timeout, response })
                }
                Err(error) => drop(response.send(Err(error.to_string()))),
            },
            Message::State(response) => drop(response.send(self.session.state())),
            Message::Report(response) => drop(response.send(self.report())),
            Message::Stop(response) => {
                self.end_recording();
                let listeners = std::mem::take(&mut self.listeners).into_values();
                let tasks = listeners
                    .flat_map(|listener| listener.ports.into_values())
                    .map(|(_, task)| task);
                let _ = response.send((self.report(), tasks.collect()));
                self.is_stopped = true;
            }
        }
    }

    /// Starts a typed command, and returns the ID of its result.
    pub fn control(&mut self, control: &Control) -> u32 {
        self.next_command = self.next_command.wrapping_add(1);
        let id = self.next_command;
        if let Control::StartBrokerElsewhere(broker) = control {
            self.move_ports(*broker);
        }
        self.record(|recorder, driver| {
            recorder.input(driver.now, &Input::Command { id, text: control.to_string() })
        });
        self.session.control(self.now, id, control);
        id
    }

    /// Opens a connection without a socket, and returns its number.
    pub fn connect(&mut self, broker: u32) -> u32 {
        let conn = self.connections.fetch_add(1, Ordering::Relaxed);
        self.input(Input::Open { conn, broker, client: None });
        conn
    }

    pub fn input(&mut self, input: Input) {
        self.record(|recorder, driver| recorder.input(driver.now, &input));
        self.session.input(self.now, input);
    }

    /// Writes to the recording. After an error, the cluster continues without one.
    fn record(&mut self, write: impl FnOnce(&mut Recorder, &Driver) -> std::io::Result<()>) {
        let Some(mut recorder) = self.recorder.take() else { return };
        match write(&mut recorder, self) {
            Ok(()) => self.recorder = Some(recorder),
            Err(error) => self.notice(format!("the recording ends here: {error}")),
        }
    }

    fn report(&mut self) -> SessionReport {
        let path =
            self.placement.record.as_ref().map(|path| shell_word(&path.display().to_string()));
        self.session.report(&path.map(|path| format!("sim replay {path}")).unwrap_or_default())
    }

    /// Prints a line unless it was printed before, because a misconfigured client retries forever.
    fn notice(&mut self, text: String) {
        if self.notices.len() >= MAX_NOTICES || !self.notices.insert(text.clone()) {
            return;
        }
        if self.session.is_observed {
            self.unhandled.push(Output::Notice(text));
        } else {
            // A closed stderr must not stop the cluster.
            let line = format!("sim: {}{text}\n", self.placement.label);
            let _ = std::io::Write::write_all(&mut std::io::stderr(), line.as_bytes());
        }
    }

    pub fn end_recording(&mut self) {
        self.record(|recorder, driver| recorder.checkpoint(driver.now, &driver.session, true));
        self.recorder = None;
    }
}
