//! A proxy that applies the rules of a served cluster to the traffic of a real one.
//!
//! Each client `connection` has its `upstream` socket. `rewrite` has the changes that keep clients
//! on the proxy.

mod connection;
mod rewrite;
mod upstream;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, NodeId};
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;
use seedlog::time::Instant;
use tokio::sync::watch;

use self::connection::Connection;
use self::upstream::Event;
use super::socket::{self, Port, SocketEvent};
use crate::rule::{ClientEffect, Control, Rule};
use crate::server::error::{ProxyError, ServerError};
use crate::session::exchange::Gate;
use crate::session::{ClientSoftware, Observed, Stage};

/// The most events that one turn handles.
const MAX_EVENTS: usize = 64;

/// The cluster behind a proxy. An error from any method ends the turn.
pub trait Backend {
    /// Decides whether a request may reach the cluster. `image` has only the names of topics.
    fn admit(&mut self, client: &Arc<str>, request: &Request, image: &Image) -> Result<(), String>;

    /// Notes a response from the cluster, which the client may never get.
    fn on_response(&mut self, client: &Arc<str>, request: &Request, response: &Response);

    /// Causes a named fault at a request.
    fn inject(
        &mut self,
        fault: ClientEffect,
        client: &str,
        request: &Request,
    ) -> Result<Injected, String>;
}

/// The result of a named fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Injected {
    Done,
    /// The fault took effect, and the request gets this error.
    Rejected(ErrorCode),
    NoEffect,
}

/// One port for each broker.
struct Listener {
    /// The client that its new connections belong to.
    client: Arc<str>,
    addresses: BTreeMap<NodeId, Endpoint>,
}

pub struct Proxy {
    /// The names of the topics whose IDs clients have received.
    pub image: Image,
    /// The stages of requests that the caller has not taken yet.
    pub observed: Vec<(Observed, Stage)>,
    pub software: BTreeMap<Arc<str>, ClientSoftware>,
    /// Why it first closed a connection that did not speak Kafka's protocol.
    pub protocol_error: Option<String>,
    /// Whether Fetch responses lack the records with [`crate::SUPERSEDED_KEY`].
    pub emulates_compaction: bool,
    brokers: BTreeMap<NodeId, SocketAddr>,
    transactional_prefix: String,
    started: std::time::Instant,
    listeners: BTreeMap<usize, Listener>,
    connections: BTreeMap<u32, Connection>,
    rules: Vec<Rule>,
    /// The effect of each rule, as the backend gets it.
    effects: Vec<ClientEffect>,
    sender: mpsc::Sender<Event>,
    events: mpsc::Receiver<Event>,
    connection_count: Arc<AtomicU32>,
    /// The ports close when this is dropped.
    is_listening: watch::Sender<bool>,
    is_draining: bool,
}

impl Proxy {
    /// The brokers see each transactional ID with the prefix. Use it inside a tokio runtime.
    #[must_use]
    pub fn new(brokers: BTreeMap<NodeId, SocketAddr>, transactional_prefix: String) -> Proxy {
        let (sender, events) = mpsc::channel();
        Proxy {
            image: Image::default(),
            observed: Vec::new(),
            software: BTreeMap::new(),
            protocol_error: None,
            emulates_compaction: false,
            brokers,
            transactional_prefix,
            started: std::time::Instant::now(),
            listeners: BTreeMap::new(),
            connections: BTreeMap::new(),
            rules: Vec::new(),
            effects: Vec::new(),
            sender,
            events,
            connection_count: Arc::default(),
            is_listening: watch::Sender::new(true),
            is_draining: false,
        }
    }

    #[must_use]
    pub fn now(&self) -> Instant {
        self.time_of(std::time::Instant::now())
    }

    #[must_use]
    pub fn time_of(&self, real: std::time::Instant) -> Instant {
        Instant::ZERO + real.saturating_duration_since(self.started)
    }

    /// Gives a listener to a client, and returns its bootstrap servers. `first_port` is the port of
    /// the first broker, or 0.
    ///
    /// # Errors
    /// Returns a one-line message if a port cannot be opened.
    pub fn listen(
        &mut self,
        index: usize,
        client: Arc<str>,
        first_port: u16,
    ) -> Result<String, String> {
        let addresses = match self.listeners.remove(&index) {
            Some(listener) => listener.addresses,
            None => self.open_ports(index, first_port)?,
        };
        let servers: Vec<String> = addresses.values().map(ToString::to_string).collect();
        self.listeners.insert(index, Listener { client, addresses });
        Ok(servers.join(","))
    }

    fn open_ports(
        &self,
        index: usize,
        first_port: u16,
    ) -> Result<BTreeMap<NodeId, Endpoint>, ServerError> {
        let mut addresses = BTreeMap::new();
        for node in self.brokers.keys() {
            let port = if addresses.is_empty() { first_port } else { 0 };
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            let failed = |error| socket::bind_error(address, error, "--port");
            let listener = socket::listen(address).map_err(failed)?;
            let address = listener.local_addr().map_err(failed)?;
            let port = Port {
                handed_over: tokio::sync::mpsc::unbounded_channel().1,
                id: (index, node.0.cast_unsigned()),
                address,
                is_up: self.is_listening.subscribe(),
                mailbox: self.sender.clone(),
                count: Arc::clone(&self.connection_count),
                security: None,
                direct: None,
            };
            tokio::spawn(port.serve(listener));
            addresses.insert(*node, Endpoint { host: "127.0.0.1".into(), port: address.port() });
        }
        Ok(addresses)
    }

    /// Adds or ends a rule.
    ///
    /// # Errors
    /// Returns a one-line message for any other command.
    pub fn control(&mut self, control: &Control) -> Result<(), String> {
        match control {
            Control::AddRule(rule) => {
                self.rules.push(rule.to_rule());
                self.effects.push(rule.effect);
            }
            Control::Release(name) => self.end_rule(name, Gate::Open, None),
            Control::Drop(name) => self.end_rule(name, Gate::Dropped, None),
            Control::Reject { rule, error } => self.end_rule(rule, Gate::Open, Some(*error)),
            Control::CrashBroker(_)
            | Control::StartBroker(_)
            | Control::ShutDownBroker(_)
            | Control::MoveLeader { .. }
            | Control::AddPartitions { .. }
            | Control::ExpireOffsets(_)
            | Control::CutReplication(_)
            | Control::HealReplication(_)
            | Control::StrandBroker(_)
            | Control::ReconnectBroker(_)
            | Control::StartBrokerElsewhere(_)
            | Control::ElectPreferredLeader { .. }
            | Control::ExpireMember { .. }
            | Control::FenceProducer(_) => return Err(format!("a proxy cannot do `{control}`")),
        }
        Ok(())
    }

    fn end_rule(&mut self, name: &str, gate: Gate, error: Option<ErrorCode>) {
        for (index, rule) in self.rules.iter_mut().enumerate().filter(|(_, rule)| rule.name == name)
        {
            rule.is_removed = true;
            for connection in self.connections.values_mut() {
                connection.release(index, gate, error, &self.image);
            }
        }
    }

    /// Returns how often the rules with this name have taken effect.
    #[must_use]
    pub fn times_fired(&self, name: &str) -> u64 {
        self.rules.iter().filter(|rule| rule.name == name).map(|rule| rule.fired).sum()
    }

    /// Returns the requests that a broker is working on, each with its client.
    pub fn in_flight(&self) -> impl Iterator<Item = (&str, &Request)> {
        self.connections.values().flat_map(Connection::in_flight)
    }

    /// Forwards nothing more. The backend still learns the responses to the requests in flight.
    pub const fn drain(&mut self) {
        self.is_draining = true;
    }

    /// Waits up to `longest` for traffic, and forwards what the rules let pass.
    ///
    /// # Errors
    /// Returns a one-line message if the backend fails, or a broker cannot be used.
    pub fn turn(&mut self, backend: &mut dyn Backend, longest: Duration) -> Result<(), String> {
        self.pump_all(backend)?;
        let mut wait = if self.observed.is_empty() { longest } else { Duration::ZERO };
        for _ in 0..MAX_EVENTS {
            let Ok(event) = self.events.recv_timeout(std::mem::take(&mut wait)) else { break };
            self.handle(backend, event)?;
            self.pump_all(backend)?;
        }
        Ok(())
    }

    fn observe(&mut self, observed: Option<Observed>, stage: Stage) {
        self.observed.extend(observed.map(|observed| (observed, stage)));
    }

    fn pump_all(&mut self, backend: &mut dyn Backend) -> Result<(), ProxyError> {
        if self.is_draining {
            return Ok(());
        }
        let mut connections = std::mem::take(&mut self.connections);
        let result =
            connections.values_mut().try_for_each(|connection| connection.pump(self, backend));
        connections.retain(|_, connection| !connection.is_finished());
        self.connections = connections;
        result
    }

    fn with_connection(
        &mut self,
        conn: u32,
        action: impl FnOnce(&mut Connection, &mut Proxy) -> Result<(), ProxyError>,
    ) -> Result<(), ProxyError> {
        let Some(mut connection) = self.connections.remove(&conn) else { return Ok(()) };
        let result = action(&mut connection, self);
        self.connections.insert(conn, connection);
        result
    }

    fn handle(&mut self, backend: &mut dyn Backend, event: Event) -> Result<(), ProxyError> {
        match event {
            Event::Client(_) if self.is_draining => {}
            Event::Client(SocketEvent::Open { conn, port: (listener, node), replies }) => {
                let address = self.brokers[&NodeId(node.cast_signed())];
                let requests = upstream::connect(conn, address, self.sender.clone());
                let client = Arc::clone(&self.listeners[&listener].client);
                let connection = Connection::new(conn, listener, client, requests, replies);
                self.connections.insert(conn, connection);
            }
            Event::Client(SocketEvent::Frame { conn, frame }) => {
                self.with_connection(conn, |connection, proxy| {
                    connection.on_request(proxy, backend, frame)
                })?;
            }
            Event::Client(SocketEvent::Close { conn, reason }) => {
                self.protocol_error = self.protocol_error.take().or(reason);
                if let Some(connection) = self.connections.get_mut(&conn) {
                    connection.on_client_closed();
                }
            }
            Event::Response { conn, frame } => {
                self.with_connection(conn, |connection, proxy| {
                    connection.on_response(proxy, backend, frame)
                })?;
            }
            Event::BrokerClosed { conn } => {
                self.connections.remove(&conn);
            }
            Event::Unreachable { address, error } => {
                return Err(ProxyError::Unreachable { address, source: error });
            }
        }
        Ok(())
    }
}
