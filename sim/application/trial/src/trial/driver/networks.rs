//! The private networks of one trial, and what their routers share.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use seedlog::collections::CollectTree as _;
use seedlog_clock::Clock;
use seedlog_isolation::{Files, Network};
use seedlog_logins::{Tls, TlsRelay};
use seedlog_serve::server::BrokerPorts;

use super::Context;
use crate::dependency::Acceptor;
use crate::history::{ConnectionOutcome, DirectServer, History, HostPort, RefusedWrite};
use crate::instance::Instance;
use crate::network::{ConnectionAttempt, Listeners, Opening, Routes};
use crate::process::{is_internal_file, lock, refused_write};
use crate::scope::{Scope, Subject};
use crate::spec::Isolation;
use crate::trial::error::Fatal;

/// Limits the list for an application that writes a file for each input.
const MAX_WRITTEN_FILES: usize = 20_000;
const MAX_REFUSED_WRITES: usize = 5;

pub fn listening_ports(network: &Network) -> BTreeSet<u16> {
    network.listeners().into_iter().flatten().map(|address| address.port()).collect_tree()
}

/// The network of an instance, which ends with it.
#[derive(Clone)]
struct Member {
    instance: Instance,
    network: Weak<Network>,
    address: IpAddr,
    http_port: u16,
}

/// Serves HTTPS at one address, in front of a stub or the registry.
struct Relay {
    to: HostPort,
    server: SocketAddr,
    tls: TlsRelay,
}

#[derive(Default)]
pub struct State {
    /// The number of networks so far.
    pub count: u16,
    /// The ports of the trial's brokers, registry and proxies on the loopback address.
    pub server_ports: BTreeSet<u16>,
    /// The proxies by those ports.
    pub acceptors: BTreeMap<u16, Acceptor>,
    /// What the first client of each broker or store has done.
    pub openings: BTreeMap<HostPort, Opening>,
    pub attempts: Vec<ConnectionAttempt>,
    /// The attempts whose clients have not sent anything yet.
    pub silent: Vec<ConnectionAttempt>,
    /// The servers that the application has used without a proxy, as the user has named them.
    pub direct_servers: BTreeSet<String>,
    /// The files that the application has written.
    pub written: BTreeSet<PathBuf>,
    /// Whether a change was refused that a copy of the working directories would allow.
    pub needs_copy: bool,
    refused_writes: BTreeSet<RefusedWrite>,
    pub failure: Option<io::Error>,
    /// The newest is first.
    members: Vec<Member>,
    listeners: Listeners,
}

pub struct Networks {
    pub routes: Routes,
    pub state: Mutex<State>,
    pub isolation: Isolation,
    pub files: Arc<Files>,
    pub broker_ports: BrokerPorts,
    scope: Scope,
    tls: Tls,
    relays: Mutex<Vec<Relay>>,
    pub clock: Clock,
}

impl Networks {
    /// Returns `None` with `--no-isolation`. `root` is the directory of the trial.
    pub fn new(
        context: &Context<'_>,
        root: &Path,
        broker_ports: BrokerPorts,
    ) -> Result<Option<Networks>, Fatal> {
        let Context { test, workspace, .. } = *context;
        let Some(isolation) = test.isolation.clone() else { return Ok(None) };
        Ok(Some(Networks {
            routes: Routes::new(test),
            state: Mutex::default(),
            files: workspace.files(test, &isolation, root.join("layers"))?,
            isolation,
            broker_ports,
            scope: test.judged_scope(),
            tls: test.tls.clone(),
            relays: Mutex::default(),
            clock: Clock::current(),
        }))
    }

    pub fn add_written_file(&self, path: &Path) {
        let written = &mut lock(&self.state).written;
        if written.len() < MAX_WRITTEN_FILES && !is_internal_file(path) {
            written.insert(path.into());
        }
    }

    pub fn add_refused_write(&self, path: &Path) {
        let Some(write) = refused_write(path) else { return };
        let mut directories = self.isolation.working_directories.iter();
        let mut state = lock(&self.state);
        state.needs_copy |= !self.isolation.has_namespaces()
            && directories.any(|directory| path.starts_with(directory));
        let is_known = state.refused_writes.iter().any(|known| known.writable == write.writable);
        let is_waived = self.scope.waives(&Subject::File(write.path.clone()));
        if !is_known && !is_waived && state.refused_writes.len() < MAX_REFUSED_WRITES {
            state.refused_writes.insert(write);
        }
    }

    /// Adds a host to the certificate of the brokers, since not all clients send its name.
    pub fn add_broker_name(&self, to: &HostPort) {
        self.tls.add_host(&to.host, &self.clock);
    }

    /// Returns the address at which a server of the trial speaks TLS for a host.
    pub fn with_tls(&self, to: &HostPort, server: SocketAddr) -> io::Result<SocketAddr> {
        let mut relays = lock(&self.relays);
        if let Some(relay) = relays.iter().find(|relay| relay.to == *to && relay.server == server) {
            return Ok(relay.tls.address());
        }
        let tls = self.tls.start_relay(&to.host, server, &self.clock)?;
        let address = tls.address();
        relays.push(Relay { to: to.clone(), server, tls });
        Ok(address)
    }

    pub fn tls_problems(&self) -> Vec<String> {
        let describe = |relay: &Relay| Some(format!("{}: {}", relay.to, relay.tls.failure()?));
        lock(&self.relays).iter().filter_map(describe).collect()
    }

    pub fn add_member(&self, instance: &Instance, network: &Arc<Network>, http_port: u16) {
        let address = network.address().into();
        let network = Arc::downgrade(network);
        let member = Member { instance: instance.clone(), network, address, http_port };
        lock(&self.state).members.insert(0, member);
    }

    /// Returns the first result for a running instance, starting with the newest.
    fn find<T>(&self, mut result: impl FnMut(&Member, &Network) -> Option<T>) -> Option<T> {
        let members = lock(&self.state).members.clone();
        members.iter().find_map(|member| result(member, &*member.network.upgrade()?))
    }

    /// Returns the ports on which each process has been seen to listen, including the current ones.
    pub fn listeners(&self) -> Listeners {
        let members = lock(&self.state).members.clone();
        for Member { instance, network, .. } in members {
            let Some(network) = network.upgrade() else { continue };
            let ports = listening_ports(&network);
            lock(&self.state).listeners.entry(instance.process().into()).or_default().extend(ports);
        }
        lock(&self.state).listeners.clone()
    }

    /// Returns the instance that has an address, or whose `{http-port}` it has.
    pub fn instance_at(&self, to: &HostPort) -> Option<Instance> {
        let members = &lock(&self.state).members;
        let member = members.iter().find(|member| {
            to.host.parse() == Ok(member.address) || (to.is_local() && to.port == member.http_port)
        });
        member.map(|member| member.instance.clone())
    }

    pub fn connect_to_instance(&self, instance: &Instance, port: u16) -> Option<TcpStream> {
        self.find(
            |member, network| {
                if member.instance == *instance { network.connect(port).ok() } else { None }
            },
        )
    }

    /// Connects to an instance at this port. If its process has never had that port, as with
    /// `--host`, connects to its `{http-port}` or to its only port.
    pub fn connect_to_process(&self, process: &str, port: u16) -> Option<TcpStream> {
        let known = lock(&self.state).listeners.get(process).cloned().unwrap_or_default();
        self.find(|member, network| {
            if member.instance.process() != process {
                return None;
            }
            let preferred = [port, member.http_port].into_iter().find(|port| known.contains(port));
            let only = known.first().copied().filter(|_| known.len() == 1);
            network.connect(preferred.or(only)?).ok()
        })
    }

    /// Copies the attempts to a history. Fails if a network has not worked as it should.
    pub fn record(&self, history: &mut History) -> Result<(), Fatal> {
        let mut state = lock(&self.state);
        history.observed.connections.clear();
        for mut attempt in state.attempts.iter().chain(&state.silent).cloned() {
            // One process may call another before that listens.
            if attempt.is_obstacle()
                && let Some(process) = Routes::process_at(&attempt.to, &state.listeners)
            {
                attempt.outcome = ConnectionOutcome::Forwarded(process);
            }
            attempt.recorded().add_to(&mut history.observed.connections);
        }
        history.observed.refused_writes.clone_from(&state.refused_writes);
        let direct = state.direct_servers.iter().map(|name| (name.clone(), DirectServer::Waived));
        history.observed.direct_servers = direct.collect_tree();
        state.failure.take().map_or(Ok(()), |error| Err(Fatal::Network(error)))
    }
}
