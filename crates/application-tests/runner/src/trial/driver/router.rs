//! Connects the clients in one private network to the servers that their routes name.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use seedlog_clock::Clock;
use seedlog_isolation::{Destination, Network, Progress, Route, Router};
use seedlog_sim_live::server::RegistryServer;
use seedlog_stores::MYSQL;

use super::networks::Networks;
use crate::history::{ConnectionOutcome, HostPort, Name, TrialServer};
use crate::instance::Instance;
use crate::network::{
    ConnectionAttempt, FirstPacket, Listeners, Opening, ServerKind, is_log_socket,
};
use crate::process::lock;
use crate::source::Connector;
use crate::trial::error::Fatal;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time, a silent client is taken to wait for its server.
const SILENCE: Duration = Duration::from_secs(3);
/// The same at an address that suggests MySQL.
const MYSQL_SILENCE: Duration = Duration::from_millis(300);

/// It has the addresses that one instance, or the other commands, also get as placeholders.
#[derive(Clone)]
pub struct TrialRouter {
    pub networks: Arc<Networks>,
    pub instance: Option<Instance>,
    pub brokers: Vec<SocketAddr>,
    pub registry: RegistryServer,
    pub proxies: BTreeMap<Name, SocketAddr>,
}

pub fn brokers(bootstrap: &str) -> Vec<SocketAddr> {
    bootstrap.split(',').flat_map(str::parse).collect()
}

fn address_of(destination: &Destination) -> HostPort {
    HostPort::new(&destination.host(), destination.port())
}

fn connect(address: &SocketAddr) -> Option<TcpStream> {
    TcpStream::connect_timeout(address, CONNECT_TIMEOUT).ok()
}

fn forward(stream: Option<TcpStream>) -> Route {
    stream.map_or(Route::Refuse, Route::Forward)
}

fn is_mysql(attempt: &ConnectionAttempt) -> bool {
    attempt.kind == ServerKind::Store(&MYSQL)
}

impl TrialRouter {
    pub fn into_network(self, clock: &Clock) -> Result<Arc<Network>, Fatal> {
        let TrialRouter { brokers, registry, proxies, .. } = &self;
        let addresses = brokers.iter().chain(proxies.values());
        let mut state = lock(&self.networks.state);
        state.server_ports.extend(addresses.map(SocketAddr::port));
        state.server_ports.insert(registry.address().port());
        state.count = state.count.wrapping_add(1);
        let number = state.count;
        drop(state);
        Ok(Arc::new(Network::new(number, Arc::new(self), clock)?))
    }

    pub fn connector(&self) -> Connector {
        let networks = self.networks.clone();
        Arc::new(move |server| {
            networks.connect_to_instance(&server.instance, server.address.port())
        })
    }

    fn process(&self) -> Option<&str> {
        self.instance.as_ref().map(Instance::process)
    }

    fn own(&self, mut attempt: ConnectionAttempt) -> ConnectionAttempt {
        attempt.process = self.process().map(Into::into);
        attempt
    }

    fn record(&self, attempt: ConnectionAttempt) {
        self.own(attempt).add_to(&mut lock(&self.networks.state).attempts);
    }

    fn connect(&self, server: &TrialServer, to: &HostPort, opening: &Opening) -> Option<TcpStream> {
        let mut address = match server {
            TrialServer::Kafka => {
                self.networks.add_broker_name(to);
                // The first broker that is up responds, as behind a load balancer.
                return self.brokers.iter().find_map(connect);
            }
            TrialServer::Registry => {
                self.registry.add_host(&to.host);
                self.registry.address()
            }
            TrialServer::Dependency(name) => *self.proxies.get(name)?,
            // The instance calls itself before it listens.
            TrialServer::Process(name) if to.is_local() && self.process() == Some(name) => {
                return None;
            }
            TrialServer::Process(name) => return self.networks.connect_to_process(name, to.port),
            _ => return None,
        };
        let uses_tls = matches!(opening, Opening::Sent(packet) if packet.kind == ServerKind::Tls);
        if uses_tls && self.networks.routes.is_http(server) {
            address =
                self.networks.with_tls(to, address).map_err(|error| self.failed(error)).ok()?;
        }
        connect(&address)
    }

    fn follow(&self, attempt: ConnectionAttempt, opening: &Opening) -> Route {
        let mut stream = None;
        if let ConnectionOutcome::Forwarded(server) = &attempt.outcome {
            stream = self.connect(server, &attempt.to, opening);
        }
        self.record(attempt);
        forward(stream)
    }
}

impl Router for TrialRouter {
    fn route(&self, destination: &Destination) -> Route {
        let Networks { routes, state, .. } = &*self.networks;
        let to = address_of(destination);
        if to.is_local() && lock(state).server_ports.contains(&to.port) {
            return forward(connect(&(Ipv4Addr::LOCALHOST, to.port).into()));
        } else if let Some(instance) = self.networks.instance_at(&to) {
            return forward(self.networks.connect_to_instance(&instance, to.port));
        }
        let opening = lock(state).openings.get(&to).cloned().unwrap_or(Opening::Connecting);
        if let Some(attempt) = routes.decide(&to, &opening, &self.networks.listeners()) {
            return self.follow(attempt, &opening);
        }
        let if_silent = routes.decide(&to, &Opening::Silent, &Listeners::new());
        let timeout = match if_silent {
            Some(attempt) if is_mysql(&attempt) => Some(MYSQL_SILENCE),
            Some(attempt) if attempt.is_obstacle() => Some(SILENCE),
            Some(_) | None => None,
        };
        Route::Inspect { timeout }
    }

    fn inspect(&self, destination: &Destination, bytes: &[u8], progress: Progress) -> Route {
        let Networks { routes, state, .. } = &*self.networks;
        let to = address_of(destination);
        let opening = match progress {
            _ if let Some(packet) = FirstPacket::parse(bytes) => Opening::Sent(packet),
            Progress::Received => return Route::Inspect { timeout: Some(SILENCE) },
            _ if !bytes.is_empty() => Opening::Sent(FirstPacket::UNKNOWN),
            Progress::TimedOut => Opening::Silent,
            Progress::Ended => Opening::Closed,
        };
        let Some(attempt) = routes.decide(&to, &opening, &Listeners::new()) else {
            return Route::Refuse;
        };
        if opening == Opening::Silent && !is_mysql(&attempt) {
            // A pool may open a connection long before it uses it.
            self.own(attempt).add_to(&mut lock(state).silent);
            return Route::Inspect { timeout: None };
        } else if opening != Opening::Closed {
            let mut state = lock(state);
            state.silent.retain(|silent| silent.to != to);
            // Later clients are then refused while the server is down, instead of being reset.
            if matches!(attempt.kind, ServerKind::Kafka | ServerKind::Store(_)) {
                state.openings.insert(to, opening.clone());
            }
        }
        self.follow(attempt, &opening)
    }

    fn allows_socket(&self, path: &Path) -> bool {
        let is_allowed = is_log_socket(path) || self.networks.has_socket(path);
        if !is_allowed && let Some(attempt) = self.networks.routes.refuse_socket(path) {
            self.record(attempt);
        }
        is_allowed
    }

    fn dropped_datagram(&self, destination: &Destination) {
        self.record(self.networks.routes.refuse_datagram(address_of(destination)));
    }

    fn service_lookup(&self, name: &str) {
        if let Some(attempt) = self.networks.routes.refuse_lookup(name) {
            self.record(attempt);
        }
    }

    fn failed(&self, error: io::Error) {
        lock(&self.networks.state).failure.get_or_insert(error);
    }
}
