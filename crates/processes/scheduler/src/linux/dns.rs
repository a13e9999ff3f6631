//! Passes the DNS queries of a private network to the name servers of this machine.
//!
//! A command then resolves names as usual, so its observer learns where it tries to connect.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::{fs, io};

use seedlog_ptrace::time::{Nanos, SECOND};

use super::sys;

pub const PORT: u16 = 53;
/// The real time that a lookup may take. It takes no simulated time.
pub const LOOKUP_TIMEOUT: Nanos = 2 * SECOND;
const MAX_MESSAGE: usize = 1 << 16;
const HEADER_SIZE: usize = 12;
const IS_RESPONSE: u8 = 0x80;
const SERVER_FAILURE: u8 = 2;

/// Returns the name servers that have IPv4 addresses.
pub fn name_servers() -> BTreeSet<Ipv4Addr> {
    let text = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let values =
        text.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
    let values = Vec::from_iter(values);
    if values.is_empty() {
        return [Ipv4Addr::LOCALHOST].into();
    }
    values.iter().filter_map(|value| value.parse().ok()).collect()
}

pub struct Relay {
    /// It is in the network of the machine.
    upstream: UdpSocket,
    /// They are in the private network, at the addresses of the name servers.
    listeners: Vec<UdpSocket>,
    /// The servers that are not asked again.
    unreachable: BTreeSet<IpAddr>,
}

impl Relay {
    pub fn new(upstream: UdpSocket, servers: &BTreeSet<Ipv4Addr>) -> io::Result<Relay> {
        let listeners = servers.iter().map(|server| UdpSocket::bind((*server, PORT)));
        let listeners = listeners.collect::<io::Result<_>>()?;
        Ok(Relay { upstream, listeners, unreachable: BTreeSet::new() })
    }

    pub fn listeners(&self) -> &[UdpSocket] {
        &self.listeners
    }

    fn ask(&self, server: SocketAddr, query: &[u8]) -> Option<Vec<u8>> {
        if self.unreachable.contains(&server.ip()) {
            return None;
        }
        self.upstream.connect(server).ok()?;
        self.upstream.send(query).ok()?;
        if !sys::is_ready(&self.upstream, libc::POLLIN, LOOKUP_TIMEOUT) {
            return None;
        }
        let mut response = vec![0; MAX_MESSAGE];
        let length = self.upstream.recv(&mut response).ok()?;
        response.truncate(length);
        Some(response)
    }

    /// Responds to all queries that have arrived.
    pub fn serve(&mut self) -> io::Result<()> {
        for listener in &self.listeners {
            while sys::is_ready(listener, libc::POLLIN, 0) {
                let mut query = vec![0; MAX_MESSAGE];
                let (length, client) = listener.recv_from(&mut query)?;
                query.truncate(length.max(HEADER_SIZE));
                let server = listener.local_addr()?;
                let response = self.ask(server, &query).unwrap_or_else(|| {
                    self.unreachable.insert(server.ip());
                    query[2] |= IS_RESPONSE;
                    query[3] = SERVER_FAILURE;
                    query
                });
                listener.send_to(&response, client)?;
            }
        }
        Ok(())
    }
}
