//! Connects the clients in one private network to the servers that their routes name.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedlog_isolation::{Destination, Network, Progress, Route, Router};
use seedlog_serve::server::RegistryServer;
use seedlog_stores::MYSQL;

use super::networks::Networks;
use crate::dependency::Entrance;
use crate::history::{ConnectionOutcome, HostPort, Name, TrialServer};
use crate::instance::Instance;
use crate::integration::Observer;
use crate::network::{
    ConnectionAttempt, FirstPacket, Listeners, Opening, ServerKind, is_log_socket, is_update_check,
};
use crate::process::{Client, ProcessError, Rotation, Server, lock, may_be_command};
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
    pub client: Client,
    pub instance: Option<Instance>,
    pub rotation: Arc<Mutex<Rotation>>,
    pub brokers: Vec<SocketAddr>,
    pub registry: RegistryServer,
    pub proxies: BTreeMap<Name, Entrance>,
    /// Only the network of the user's own tests has this.
    pub observer: Option<Arc<Observer>>,
}

pub fn brokers(bootstrap: &str) -> Vec<SocketAddr> {
    bootstrap.split(',').flat_map(str::parse).collect()
}

fn address_of(destination: &Destination) -> HostPort {
    HostPort::new(&destination.host(), destination.port())
}

/// Whether a client is still in `connect`. A server can then take its connection without a relay.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Connecting,
    Inspected,
}

fn is_mysql(attempt: &ConnectionAttempt) -> bool {
    attempt.kind == ServerKind::Store(&MYSQL)
}

impl TrialRouter {
    pub fn into_network(self) -> Result<Arc<Network>, Fatal> {
        let TrialRouter { networks, brokers, registry, proxies, .. } = self.clone();
        let mut state = lock(&networks.state);
        state.server_ports.extend(brokers.iter().map(SocketAddr::port));
        state.server_ports.insert(registry.address().port());
        for Entrance { address, acceptor } in proxies.into_values() {
            state.server_ports.insert(address.port());
            state.acceptors.insert(address.port(), acceptor);
        }
        state.count = state.count.wrapping_add(1);
        let number = state.count;
        drop(state);
        let network = Network::new(number, networks.files.clone(), Arc::new(self), &networks.clock);
        Ok(Arc::new(network.map_err(ProcessError::from)?))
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
        if attempt.is_obstacle() && self.client.prepares() && is_update_check(&attempt.to) {
            attempt.outcome = ConnectionOutcome::Exempt("a check for updates");
        }
        attempt
    }

    fn record(&self, attempt: ConnectionAttempt) {
        self.own(attempt).add_to(&mut lock(&self.networks.state).attempts);
    }

    /// Connects to a server of this process, if that is up.
    fn connect_to_port(&self, port: u16, stage: Stage) -> Option<Route> {
        let Networks { broker_ports, state, .. } = &*self.networks;
        if stage == Stage::Connecting {
            if broker_ports.contains(port) {
                return Some(Route::Accept(Box::new(broker_ports.acceptor(port)?)));
            } else if let Some(accept) = lock(state).acceptors.get(&port).cloned() {
                return Some(Route::Accept(Box::new(move |stream| accept(stream))));
            }
        }
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).ok().map(Route::Forward)
    }

    fn connect(
        &self,
        server: &TrialServer,
        to: &HostPort,
        opening: &Opening,
        stage: Stage,
    ) -> Option<Route> {
        let mut address = match server {
            TrialServer::Kafka => {
                self.networks.add_broker_name(to);
                // The first broker that is up responds, as behind a load balancer.
                let mut brokers = self.brokers.iter();
                return brokers.find_map(|broker| self.connect_to_port(broker.port(), stage));
            }
            TrialServer::Registry => {
                self.registry.add_host(&to.host);
                self.registry.address()
            }
            TrialServer::Dependency(name) => self.proxies.get(name)?.address,
            // The instance calls itself before it listens.
            TrialServer::Process(name) if to.is_local() && self.process() == Some(name) => {
                return None;
            }
            TrialServer::Process(name) => {
                return self.networks.connect_to_process(name, to.port).map(Route::Forward);
            }
            _ => return None,
        };
        let uses_tls = matches!(opening, Opening::Sent(packet) if packet.kind == ServerKind::Tls);
        if uses_tls && self.networks.routes.is_http(server) {
            address =
                self.networks.with_tls(to, address).map_err(|error| self.failed(error)).ok()?;
        }
        self.connect_to_port(address.port(), stage)
    }

    fn follow(&self, attempt: ConnectionAttempt, opening: &Opening, stage: Stage) -> Route {
        let mut route = None;
        if let ConnectionOutcome::Forwarded(server) = &attempt.outcome {
            route = self.connect(server, &attempt.to, opening, stage);
        }
        self.record(attempt);
        route.unwrap_or(Route::Refuse)
    }

    /// Returns the instances to try if a script connects to its `{http-port}`.
    fn balanced_servers(&self, to: &HostPort) -> Option<Vec<Server>> {
        let may_be_balanced = to.is_local() && self.client != Client::Application;
        may_be_balanced.then(|| lock(&self.rotation).next(to.port))?
    }

    fn note_direct_use(&self, name: &str) {
        if self.client == Client::Application {
            lock(&self.networks.state).direct_servers.insert(name.into());
        }
    }
}

impl Router for TrialRouter {
    fn route(&self, destination: &Destination) -> Route {
        let Networks { routes, state, broker_ports, isolation, .. } = &*self.networks;
        let to = address_of(destination);
        let has_port =
            broker_ports.contains(to.port) || lock(state).server_ports.contains(&to.port);
        if let Some(route) = self.observer.as_ref().and_then(|observer| observer.route(&to)) {
            return route;
        } else if to.is_local() && has_port {
            return self.connect_to_port(to.port, Stage::Connecting).unwrap_or(Route::Refuse);
        } else if let Some(servers) = self.balanced_servers(&to) {
            let stream = servers.iter().find_map(|Server { instance, address }| {
                self.networks.connect_to_instance(instance, address.port())
            });
            return stream.map_or(Route::Refuse, Route::Forward);
        } else if let Some(instance) = self.networks.instance_at(&to) {
            let stream = self.networks.connect_to_instance(&instance, to.port);
            return stream.map_or(Route::Refuse, Route::Forward);
        } else if let Some(server) = isolation.direct.server_at(&to, self.instance.is_some()) {
            self.note_direct_use(&server.name);
            return server.connect();
        }
        let opening = lock(state).openings.get(&to).cloned().unwrap_or(Opening::Connecting);
        if let Some(attempt) = routes.decide(&to, &opening, &self.networks.listeners()) {
            return self.follow(attempt, &opening, Stage::Connecting);
        }
        let if_silent = routes.decide(&to, &Opening::Silent, &Listeners::new());
        let timeout = match if_silent {
            Some(attempt) if is_mysql(&attempt) => Some(MYSQL_SILENCE),
            Some(attempt) if attempt.is_obstacle() => Some(SILENCE),
            Some(_) | None => None,
        };
        Route::Inspect { timeout }
    }

    fn route_to_own_port(&self, port: u16) -> Option<Route> {
        self.observer.as_ref()?.route_to_own_port(port)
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
        self.follow(attempt, &opening, Stage::Inspected)
    }

    fn allows_socket(&self, path: &Path) -> bool {
        if is_log_socket(path) {
            return true;
        } else if let Some(socket) = self.networks.isolation.direct.socket_at(path) {
            self.note_direct_use(&socket.name);
            return true;
        } else if let Some(attempt) = self.networks.routes.refuse_socket(path, path.exists()) {
            self.record(attempt);
        }
        false
    }

    fn bound_socket(&self, path: &Path) {
        // A command may try a socket of the trial before its server has started.
        if let Some(earlier) = self.networks.routes.refuse_socket(path, true) {
            lock(&self.networks.state).attempts.retain(|attempt| attempt.to != earlier.to);
        }
    }

    fn writes_file(&self, path: &Path) {
        if self.client == Client::Application {
            self.networks.add_written_file(path);
        }
    }

    fn refused_change(&self, path: &Path) {
        self.networks.add_refused_write(path);
    }

    fn allows_signal(&self, process: u32) -> bool {
        may_be_command(process)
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
