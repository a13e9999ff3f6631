//! The servers that the user has named, and that a command may reach without a proxy.

use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use seedlog_isolation::Route;
use seedlog_postgres::Address;

use super::{Backend, Test};
use crate::history::HostPort;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

fn resolve(to: &HostPort) -> Vec<SocketAddr> {
    (to.host.as_str(), to.port).to_socket_addrs().into_iter().flatten().collect()
}

fn overlap(one: &[SocketAddr], other: &[SocketAddr]) -> bool {
    one.iter().any(|one| other.iter().any(|other| HostPort::from(*one) == HostPort::from(*other)))
}

#[derive(Clone)]
pub struct DirectServer {
    /// The address as the user has written it.
    pub name: String,
    to: HostPort,
    addresses: Vec<SocketAddr>,
    /// The application's requests to such a server have to pass its proxy, which injects faults.
    has_proxy: bool,
}

impl DirectServer {
    /// A name is looked up outside only if it has the port of this server.
    fn is_at(&self, to: &HostPort) -> bool {
        *to == self.to || (to.port == self.to.port && overlap(&resolve(to), &self.addresses))
    }

    pub fn connect(&self) -> Route {
        let connect = |address| TcpStream::connect_timeout(address, CONNECT_TIMEOUT).ok();
        self.addresses.iter().find_map(connect).map_or(Route::Refuse, Route::ForwardOutsideClock)
    }
}

#[derive(Clone)]
pub struct DirectSocket {
    /// The path as the user has written it.
    pub name: String,
    pub path: PathBuf,
}

#[derive(Clone, Default)]
pub struct DirectServers {
    servers: Vec<DirectServer>,
    pub sockets: Vec<DirectSocket>,
}

impl DirectServers {
    /// `brokers` are those of `--kafka`. No command may reach `postgres`, the server whose database
    /// the trials copy.
    pub fn new(test: &Test, brokers: &[SocketAddr], postgres: Option<Address>) -> DirectServers {
        let mut all = DirectServers::default();
        let mut proxied = brokers.to_vec();
        for service in &test.services {
            let (Backend::Tcp(addresses) | Backend::Mock { addresses, .. }) = &service.backend
            else {
                continue;
            };
            proxied.extend(addresses);
            all.servers.extend(addresses.first().map(|first| DirectServer {
                name: service.name.to_string(),
                to: (*first).into(),
                addresses: addresses.clone(),
                has_proxy: true,
            }));
        }
        let (postgres_addresses, postgres_socket) = match postgres {
            Some(Address::Tcp(addresses)) => (addresses, None),
            Some(Address::Unix(path)) => (Vec::new(), path.canonicalize().ok()),
            None => (Vec::new(), None),
        };
        for name in test.direct_addresses().cloned() {
            if let Some(to) = HostPort::parse(&name) {
                let addresses = resolve(&to);
                if !overlap(&addresses, &postgres_addresses) {
                    let has_proxy = overlap(&addresses, &proxied);
                    all.servers.push(DirectServer { name, to, addresses, has_proxy });
                }
            } else if let Ok(path) = test.application_directory.join(&name).canonicalize()
                && postgres_socket.as_ref() != Some(&path)
            {
                all.sockets.push(DirectSocket { name, path });
            }
        }
        all
    }

    pub fn server_at(&self, to: &HostPort, is_application: bool) -> Option<&DirectServer> {
        let is_allowed = |server: &&DirectServer| !(is_application && server.has_proxy);
        self.servers.iter().filter(is_allowed).find(|server| server.is_at(to))
    }

    pub fn socket_at(&self, path: &Path) -> Option<&DirectSocket> {
        self.sockets.iter().find(|socket| socket.path == path)
    }
}
