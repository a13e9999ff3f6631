//! Stops the test if a command connects to a server of the user without the proxy.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant as RealInstant};

use seedlog_clock::Clock;
use seedlog_stores::POSTGRES;

use super::Context;
use super::instances::{Instances, SAMPLE_INTERVAL, Throttle};
use crate::event::Instance;
use crate::process::{Endpoint, Group, Peer, SocketWatcher, lock};
use crate::spec::{Backend, Service};
use crate::trial::error::{Bypass, Client, UserServer};

/// The time between two looks for new sockets. An application that connects for each record shows
/// that without faults, so those runs look much more often.
const NORMAL_INTERVAL: Duration = Duration::from_millis(1);
const FAULT_INTERVAL: Duration = Duration::from_millis(10);

struct Protected {
    server: UserServer,
    addresses: Vec<SocketAddr>,
}

impl Protected {
    fn is_reached_by(&self, peer: &Peer) -> bool {
        let Some(peer) = peer.address() else { return false };
        self.addresses.iter().any(|address| Endpoint::from(*address).may_be_at(peer))
    }
}

/// The commands other than the application that are running, by their options.
pub type Scripts<'a> = BTreeMap<&'static str, &'a Group<'a>>;

fn protected_servers(context: &Context<'_>) -> Vec<Protected> {
    let mut all = Vec::new();
    if let Some(kafka) = context.kafka {
        let addresses = kafka.brokers.values().chain(&kafka.bootstrap).copied().collect();
        all.push(Protected { server: UserServer::Kafka, addresses });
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
            full_checks: Throttle::new(Clock::real(), SAMPLE_INTERVAL),
        }
    }

    /// Checks the new connections if that is due. Returns the time until it is due again.
    pub fn poll(
        &mut self,
        instances: &Instances<'_>,
        scripts: &Scripts<'_>,
    ) -> Result<Duration, Bypass> {
        if self.is_idle() {
            return Ok(Duration::MAX);
        }
        let started = RealInstant::now();
        if started >= self.next_look {
            // A socket may connect long after it was created.
            self.full_checks.run(|| self.watchers.clear());
            self.check_new(instances)?;
            self.check_scripts(scripts)?;
            let pause = (started.elapsed() * 4).clamp(self.interval, self.interval * 10);
            self.next_look = RealInstant::now() + pause;
        }
        Ok(self.next_look.saturating_duration_since(RealInstant::now()))
    }

    /// Checks all connections that are open now.
    pub fn check(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        self.watchers.clear();
        if self.is_idle() { Ok(()) } else { self.check_new(instances) }
    }

    fn is_idle(&self) -> bool {
        self.context.test.options.isolate
            || (self.protected.is_empty() && self.context.stores.is_empty())
    }

    fn check_new(&mut self, instances: &Instances<'_>) -> Result<(), Bypass> {
        for (instance, group) in instances.groups() {
            for peer in self.watchers.entry(instance.clone()).or_default().new_peers(group) {
                let found = self.protected.iter().find(|known| known.is_reached_by(&peer));
                let found = found.map(|known| known.server.clone());
                if let Some(server) = self.store_at(&peer).or(found) {
                    let client = Client::Application {
                        process: instance.process().into(),
                        had_inputs: lock(self.context.first_write).is_some(),
                    };
                    return Err(Bypass { server, client, peer });
                }
            }
        }
        Ok(())
    }

    /// Scripts may use the servers of `--tcp` and `--http` directly.
    fn check_scripts(&self, scripts: &Scripts<'_>) -> Result<(), Bypass> {
        if self.context.stores.is_empty() {
            return Ok(());
        }
        for (option, group) in scripts {
            // Their processes end quickly, so each look lists them again.
            for peer in SocketWatcher::default().new_peers(group) {
                if let Some(server) = self.store_at(&peer) {
                    return Err(Bypass { server, client: Client::Script(option), peer });
                }
            }
        }
        Ok(())
    }

    fn store_at(&self, peer: &Peer) -> Option<UserServer> {
        let servers = self.context.user_postgres;
        if servers.is_reached_by(peer) {
            let server =
                if servers.can_waive() { UserServer::OtherStore } else { UserServer::Store };
            return Some(server(&POSTGRES));
        }
        let address = peer.address()?;
        let mut others =
            self.context.stores.iter().filter(|other| other.store.postgres().is_none());
        let product = others.find(|other| other.product.default_port == address.port())?.product;
        let named = self.context.test.named_addresses();
        let is_named = named.into_iter().any(|named| Endpoint::from(named).may_be_at(address));
        (!is_named).then_some(UserServer::OtherStore(product))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_server_is_recognized_at_each_of_its_addresses() {
        let addresses = vec!["127.0.0.1:5433".parse().unwrap()];
        let server = Protected { server: UserServer::Store(&POSTGRES), addresses };
        for address in ["127.0.0.1:5433", "127.0.1.1:5433", "[::1]:5433", "[::ffff:7f00:1]:5433"] {
            assert!(server.is_reached_by(&Peer::Tcp(address.parse().unwrap())), "{address}");
        }
        assert!(server.is_reached_by(&Peer::Unix("/run/postgresql/.s.PGSQL.5433".into())));
        assert!(!server.is_reached_by(&Peer::Unix("/run/postgresql/.s.PGSQL.5432".into())));
        assert!(!server.is_reached_by(&Peer::Tcp("127.0.0.1:5432".parse().unwrap())));
    }
}
