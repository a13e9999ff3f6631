//! Decides which servers outside the test a command may connect to.

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use seedlog_stores::{POSTGRES, PRODUCTS, Product};

use super::addresses::{Endpoint, Host};
use super::descendants::{Listener, tcp_listener, unix_listener};
use super::parent::is_private_path;
use super::refusal::{Client, UserServer, kind_of};
use super::{Peer, UserPostgres, Workspace, inherited_variables};
use crate::history::{DirectServer, HostPort};
use crate::network::{ServerKind, exemption, is_log_socket, is_system_socket};
use crate::shell::with_variables;
use crate::spec::{Backend, Service, Test};

const HTTPS_PORT: u16 = 443;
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
    Undeclared {
        /// The stores of the test of which it may be a second server.
        possible_stores: Vec<&'static Product>,
    },
    Bypass(UserServer),
}

impl Decision {
    pub const fn allows(&self) -> bool {
        matches!(self, Decision::Harmless | Decision::Allowed { .. })
    }
}

/// What a test has learned about the user's servers since its start.
#[derive(Default)]
pub struct KnownServers {
    /// Those of `--kafka`.
    pub brokers: Vec<SocketAddr>,
    pub postgres: UserPostgres,
    /// The servers whose content `--check` judges.
    pub checked: Vec<Peer>,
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

fn protected_servers(test: &Test, brokers: Vec<SocketAddr>) -> Vec<Protected> {
    let mut all = Vec::new();
    if !brokers.is_empty() {
        all.push(Protected { server: UserServer::Kafka, addresses: brokers });
    }
    for Service { name, backend } in &test.services {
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
        "postgres" => &["postmaster", "pgbouncer", ".s.PGSQL."],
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
    checked: Vec<Peer>,
    /// The variables and the arguments that have a URL.
    urls: Vec<String>,
    workspace: PathBuf,
    /// Whether the trial has to start again before it can use an outside server.
    pub is_self_contained: bool,
}

impl Policy {
    pub fn new(test: &Test, workspace: &Workspace, known: KnownServers) -> Policy {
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
            protected: protected_servers(test, known.brokers),
            user_postgres: known.postgres,
            stores: test.products().collect(),
            waivers: test.options.ignore_call.clone(),
            checked: known.checked,
            urls,
            workspace: workspace.directory.clone(),
            is_self_contained: false,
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
    fn store_at(&self, peer: &Peer) -> Option<UserServer> {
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

    /// Returns the stores of the test, unless a server is known to be something else.
    fn possible_stores(&self, peer: &Peer, program: &str) -> Vec<&'static Product> {
        let is_recognized = kind_of(peer) != ServerKind::Unknown
            || PRODUCTS.iter().any(|product| names_store(program, product));
        if is_recognized { Vec::new() } else { self.stores.clone() }
    }

    /// Returns the names of a socket and of its program, unless a connection is harmless.
    fn unix_server(&self, path: &Path) -> Option<String> {
        let is_absent = path.is_absolute() && !path.exists();
        let is_of_libc = path.ends_with("nscd/socket") || is_log_socket(path);
        if is_absent || is_of_libc || path.starts_with(&self.workspace) || is_private_path(path) {
            return None;
        }
        let program = match unix_listener(path) {
            Some(Listener::Own) => return None,
            Some(Listener::Other { program }) => program,
            // It may be in a container.
            None => String::new(),
        };
        let names = format!("{program} {}", path.display());
        // Development environments also keep the sockets of databases below `/run/user`.
        let is_usually_harmless = is_system_socket(path) || path.to_string_lossy().starts_with('@');
        let mut databases = PRODUCTS.iter().filter(|product| product.default_port != 0);
        let is_database = databases.any(|product| names_store(&names, product));
        (is_database || !is_usually_harmless).then_some(names)
    }

    /// Returns what is known of the program at an address, unless a connection is harmless.
    fn outside_server(&self, peer: &Peer) -> Option<String> {
        match peer {
            Peer::Unix(path) => self.unix_server(path),
            Peer::Tcp(address) if Host::from(address.ip()) != Host::Local => Some(String::new()),
            Peer::Tcp(address) => match tcp_listener(address.port())? {
                Listener::Own => None,
                Listener::Other { program } => Some(program),
            },
        }
    }

    pub fn decide(&self, peer: &Peer, client: &Client) -> Decision {
        if is_engine(peer) {
            let is_waived = self.waiver(peer).is_some();
            let reason = if is_waived { DirectServer::Waived } else { DirectServer::Containers };
            return Decision::Allowed { name: peer.to_string(), reason };
        }
        let Some(program) = self.outside_server(peer) else { return Decision::Harmless };
        if let Some(server) = self.user_server(peer) {
            // Only the application's requests have to get faults.
            let is_allowed = match server {
                _ if client.is_application() => false,
                UserServer::Http(_) | UserServer::Tcp(_) => true,
                UserServer::Kafka => self.waiver(peer).is_some(),
                UserServer::Store(_) | UserServer::OtherStore(_) => false,
            };
            if is_allowed {
                return Decision::Allowed { name: peer.to_string(), reason: DirectServer::Waived };
            }
            Decision::Bypass(server)
        } else if let Some(name) = self.waiver(peer) {
            Decision::Allowed { name: name.clone(), reason: DirectServer::Waived }
        } else if let Some(product) = self.second_store(peer, &program) {
            Decision::Bypass(UserServer::OtherStore(product))
        } else if self.checked.iter().any(|checked| is_same_server(checked, peer)) {
            Decision::Allowed { name: peer.to_string(), reason: DirectServer::Checked }
        } else if let Some(purpose) = optional_purpose(peer, client) {
            Decision::Exempt(purpose)
        } else {
            Decision::Undeclared { possible_stores: self.possible_stores(peer, &program) }
        }
    }
}

fn is_engine(peer: &Peer) -> bool {
    let Peer::Unix(path) = peer else { return false };
    ENGINE_SOCKETS.iter().any(|name| path.ends_with(name)) && path.exists()
}

/// Returns the purpose of a server if a command usually works without it.
fn optional_purpose(peer: &Peer, client: &Client) -> Option<&'static str> {
    let address = peer.address()?;
    let may_be_build_tool = matches!(client, Client::Setup | Client::Reset | Client::Generator);
    if may_be_build_tool && address.port() == HTTPS_PORT {
        return Some("a check for updates");
    }
    exemption(&HostPort::from(address), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_prepares_the_test_may_do_without_a_website() {
        let peer = Peer::Tcp(([127, 0, 0, 1], HTTPS_PORT).into());
        assert!(optional_purpose(&peer, &Client::Setup).is_some());
        for client in [Client::Step, Client::Check, Client::Application("billing".into())] {
            assert!(optional_purpose(&peer, &client).is_none());
        }
    }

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
