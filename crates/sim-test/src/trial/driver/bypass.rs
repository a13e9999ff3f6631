//! Stops the test if the application connects to a server of the user without the proxy.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::time::{Duration, Instant as RealInstant};

use seedlog_postgres::Address;

use super::Context;
use super::instances::{Instances, SAMPLE_INTERVAL, Throttle};
use crate::event::Instance;
use crate::process::{Peer, SocketWatcher, lock};
use crate::spec::{Backend, Service, is_url};
use crate::trial::error::{Bypass, UserServer};

/// The time between two looks for new sockets. An application that connects for each record shows
/// that without faults, so those runs look much more often.
const NORMAL_INTERVAL: Duration = Duration::from_millis(1);
const FAULT_INTERVAL: Duration = Duration::from_millis(10);

struct Protected {
    server: UserServer,
    addresses: Vec<SocketAddr>,
}

/// Returns whether an address belongs to this machine.
fn is_local(host: IpAddr) -> bool {
    host.is_loopback() || UdpSocket::bind((host, 0)).is_ok()
}

/// Returns the TCP address of the PostgreSQL server that has a Unix socket.
fn postgres_address(socket: &Path) -> Option<SocketAddr> {
    let port = socket.file_name()?.to_str()?.strip_prefix(".s.PGSQL.")?.parse().ok()?;
    Some((Ipv4Addr::LOCALHOST, port).into())
}

impl Protected {
    fn is_reached_by(&self, peer: &Peer) -> bool {
        let peer = match peer {
            Peer::Tcp(address) => Some(*address),
            Peer::Unix(path) => postgres_address(path),
        };
        let Some(peer) = peer else { return false };
        let peer_host = peer.ip().to_canonical();
        let same_port = self.addresses.iter().filter(|address| address.port() == peer.port());
        same_port
            .map(|address| address.ip().to_canonical())
            .any(|host| host == peer_host || (is_local(host) && is_local(peer_host)))
    }
}

fn protected_servers(context: &Context<'_>) -> Vec<Protected> {
    let mut all = Vec::new();
    if let Some(kafka) = context.kafka {
        let addresses = kafka.brokers.values().chain(&kafka.bootstrap).copied().collect();
        all.push(Protected { server: UserServer::Kafka, addresses });
    }
    // Nothing tells the application where a private server is.
    if let Some(server) = context.postgres
        && context.test.spec.postgres.as_deref().is_some_and(is_url)
    {
        let addresses = match server.address() {
            Address::Tcp(addresses) => addresses,
            Address::Unix(path) => Vec::from_iter(postgres_address(&path)),
        };
        all.push(Protected { server: UserServer::Postgres, addresses });
    }
    for Service { name, backend } in &context.test.services {
        match backend.clone() {
            Backend::Stub => {}
            Backend::Mock { addresses, .. } => {
                all.push(Protected { server: UserServer::Http(name.clone()), addresses });
            }
            Backend::Tcp(addresses) => {
                all.push(Protected { server: UserServer::Tcp(name.clone()), addresses });
            }
        }
    }
    all
}

pub struct Guard<'a> {
    context: &'a Context<'a>,
    protected: Vec<Protected>,
    watchers: BTreeMap<Instance, SocketWatcher>,
    interval: Duration,
    next_look: RealInstant,
    full_checks: Throttle,
}

impl<'a> Guard<'a> {
    pub fn new(context: &'a Context<'a>, is_normal: bool) -> Guard<'a> {
        Guard {
            context,
            protected: protected_servers(context),
            watchers: BTreeMap::new(),
            interval: if is_normal { NORMAL_INTERVAL } else { FAULT_INTERVAL },
            next_look: RealInstant::now(),
            full_checks: Throttle::new(SAMPLE_INTERVAL),
        }
    }

    /// Checks the new connections if that is due. Returns the time until it is due again.
    pub fn poll(&mut self, instances: &Instances<'_>) -> Result<Duration, Bypass> {
        if self.protected.is_empty() {
            return Ok(Duration::MAX);
        }
        let started = RealInstant::now();
        if started >= self.next_look {
            // A socket may connect long after it was created.
            self.full_checks.run(|| self.watchers.clear());
            self.check_new(instances)?;
            let pause = (started.elapsed() * 4).clamp(self.interval, self.interval * 10);
            self.next_look = RealInstant::now() + pause;
        }
        Ok(self.next_look.saturating_duration_since(RealInstant::now()))
    }

    /// Checks all connections that are open now.
    pub fn check(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        self.watchers.clear();
        if self.protected.is_empty() { Ok(()) } else { self.check_new(instances) }
    }

    fn check_new(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        for (instance, group) in instances.groups() {
            for peer in self.watchers.entry(instance.clone()).or_default().new_peers(group) {
                if let Some(found) = self.protected.iter().find(|known| known.is_reached_by(&peer))
                {
                    return Err(Bypass {
                        server: found.server.clone(),
                        process: instance.process().into(),
                        peer,
                        had_inputs: lock(self.context.first_write).is_some(),
                    });
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_server_is_recognized_at_each_of_its_addresses() {
        let addresses = vec!["127.0.0.1:5433".parse().unwrap()];
        let server = Protected { server: UserServer::Postgres, addresses };
        for address in ["127.0.0.1:5433", "127.0.1.1:5433", "[::1]:5433", "[::ffff:7f00:1]:5433"] {
            assert!(server.is_reached_by(&Peer::Tcp(address.parse().unwrap())), "{address}");
        }
        assert!(server.is_reached_by(&Peer::Unix("/run/postgresql/.s.PGSQL.5433".into())));
        assert!(!server.is_reached_by(&Peer::Unix("/run/postgresql/.s.PGSQL.5432".into())));
        assert!(!server.is_reached_by(&Peer::Tcp("127.0.0.1:5432".parse().unwrap())));
    }
}
