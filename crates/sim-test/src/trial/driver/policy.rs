//! Decides which servers outside the test an application may connect to.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use seedlog_stores::{POSTGRES, Product};

use super::Context;
use crate::history::{DirectServer, HostPort};
use crate::network::{exemption, is_log_socket, is_system_socket};
use crate::process::{Endpoint, Host, Peer, UserPostgres, inherited_variables, lock, other_server};
use crate::shell::with_variables;
use crate::spec::{Backend, Service};
use crate::trial::error::UserServer;

const ENGINE_SOCKETS: [&str; 4] = ["docker.sock", "podman.sock", "containerd.sock", "crio.sock"];

#[derive(Clone)]
pub enum Decision {
    /// Nothing listens there, or the test or the operating system does.
    Harmless,
    /// `name` is the address as the user has written it.
    Allowed {
        name: String,
        reason: DirectServer,
    },
    /// It is refused, and has a purpose that is no output.
    Exempt(&'static str),
    Undeclared,
    Bypass(UserServer),
}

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

/// Returns whether the name of a program or the scheme of a URL is that of a store.
fn names_store(text: &str, product: &Product) -> bool {
    let other_names: &[&str] = match product.option {
        "redis" => &["valkey", "keydb", "dragonfly"],
        "mysql" => &["mariadb"],
        "mongodb" => &["mongo"],
        _ => &[],
    };
    other_names.iter().chain([&product.option]).any(|name| text.contains(name))
}

pub fn is_same_server(one: &Peer, other: &Peer) -> bool {
    let addresses = one.address().zip(other.address());
    one == other || addresses.is_some_and(|(one, other)| Endpoint::from(one).may_be_at(other))
}

pub struct Policy {
    protected: Vec<Protected>,
    user_postgres: UserPostgres,
    stores: Vec<&'static Product>,
    /// The values of `--ignore-call`.
    waivers: Vec<String>,
    /// The servers that `--check` connects to.
    checked: Vec<Peer>,
    /// The variables and the arguments that have a URL.
    urls: Vec<String>,
    workspace: PathBuf,
}

impl Policy {
    pub fn new(context: &Context<'_>) -> Policy {
        let test = context.test;
        let words = test.processes.iter().flat_map(|process| {
            let upgrade = test.upgrade_of(&process.name).unwrap_or_default();
            process.command.iter().chain(upgrade).chain(&process.env)
        });
        let mut urls = Vec::from_iter(words.chain(&test.spec.env).map(|word| with_variables(word)));
        urls.extend(
            inherited_variables().into_values().chain(test.file_variables.values().cloned()),
        );
        urls.retain(|text| text.contains("://"));
        Policy {
            protected: protected_servers(context),
            user_postgres: context.user_postgres.clone(),
            stores: test.products().collect(),
            waivers: test.options.ignore_call.clone(),
            checked: lock(&context.shared.checked_servers).clone(),
            urls,
            workspace: context.workspace.directory.clone(),
        }
    }

    pub const fn protects_servers(&self) -> bool {
        !self.protected.is_empty() || !self.stores.is_empty()
    }

    /// Resolves a name each time, because it may stand for changing addresses.
    fn waiver(&self, peer: &Peer) -> Option<&String> {
        self.waivers.iter().find(|given| {
            let mut addresses = given.to_socket_addrs().into_iter().flatten();
            *peer == Peer::Unix(given.into())
                || addresses.any(|address| is_same_server(&Peer::Tcp(address), peer))
        })
    }

    fn proxied_server(&self, peer: &Peer) -> Option<UserServer> {
        Some(self.protected.iter().find(|known| known.is_reached_by(peer))?.server.clone())
    }

    /// Returns the server at an address if it is the user's own, of a store that the test provides.
    pub fn store_at(&self, peer: &Peer) -> Option<UserServer> {
        let is_postgres = self.user_postgres.is_reached_by(peer);
        if is_postgres && !self.user_postgres.can_waive() {
            return Some(UserServer::Store(&POSTGRES));
        }
        let port = peer.address()?.port();
        let mut others = self.stores.iter().copied().filter(|product| **product != POSTGRES);
        let product = if is_postgres {
            &POSTGRES
        } else {
            others.find(|product| product.default_port == port)?
        };
        let is_named = self.waiver(peer).is_some() || self.proxied_server(peer).is_some();
        (!is_named).then_some(UserServer::OtherStore(product))
    }

    pub fn user_server(&self, peer: &Peer) -> Option<UserServer> {
        self.store_at(peer).or_else(|| self.proxied_server(peer))
    }

    /// Recognizes a store of the test at any port, by its program or by a URL with that port.
    fn second_store(&self, peer: &Peer, program: &str) -> Option<&'static Product> {
        let port = peer.address().map(|address| address.port().to_string());
        let urls = self.urls.iter().filter_map(|text| text.split_once("://"));
        let matching = urls.filter(|(_, rest)| {
            rest.split([':', '/', '?', ',']).any(|part| Some(part) == port.as_deref())
        });
        let names = Vec::from_iter(matching.map(|(scheme, _)| scheme).chain([program]));
        self.stores
            .iter()
            .copied()
            .find(|product| names.iter().any(|name| names_store(name, product)))
    }

    fn is_harmless_socket(&self, path: &Path) -> bool {
        let is_absent = path.is_absolute() && !path.exists();
        let is_abstract = path.to_string_lossy().starts_with('@');
        is_absent
            || is_abstract
            || path.starts_with(&self.workspace)
            || path.ends_with("nscd/socket")
            || is_log_socket(path)
            || is_system_socket(path)
    }

    pub fn decide(&self, peer: &Peer) -> Decision {
        let program = match peer {
            Peer::Unix(path)
                if path.exists() && ENGINE_SOCKETS.iter().any(|name| path.ends_with(name)) =>
            {
                let reason = if self.waiver(peer).is_some() {
                    DirectServer::Waived
                } else {
                    DirectServer::Containers
                };
                return Decision::Allowed { name: peer.to_string(), reason };
            }
            Peer::Unix(path) if self.is_harmless_socket(path) => return Decision::Harmless,
            Peer::Unix(_) => peer.to_string(),
            Peer::Tcp(address) if Host::from(address.ip()) != Host::Local => String::new(),
            Peer::Tcp(address) => match other_server(address.port()) {
                Some(server) => server.program,
                None => return Decision::Harmless,
            },
        };
        if let Some(server) = self.user_server(peer) {
            Decision::Bypass(server)
        } else if let Some(name) = self.waiver(peer) {
            Decision::Allowed { name: name.clone(), reason: DirectServer::Waived }
        } else if let Some(product) = self.second_store(peer, &program) {
            Decision::Bypass(UserServer::OtherStore(product))
        } else if self.checked.iter().any(|checked| is_same_server(checked, peer)) {
            Decision::Allowed { name: peer.to_string(), reason: DirectServer::Checked }
        } else {
            peer.address()
                .and_then(|address| exemption(&HostPort::from(address), None))
                .map_or(Decision::Undeclared, Decision::Exempt)
        }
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
