//! Chooses the ports on which instances listen.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::ProcessError;

/// Systems give higher ports to outgoing connections, which could take one before its instance.
const FIRST: u32 = 12_000;
const COUNT: u32 = 20_000;

/// Returns a port that is free, and that this process has not returned recently.
pub fn free() -> Result<u16, ProcessError> {
    static NEXT_PORT: AtomicU32 = AtomicU32::new(0);
    // Tests that run at the same time start far apart.
    let start = std::process::id() % COUNT * 7_639;
    let ports =
        (0..COUNT).map(|_| FIRST + (start + NEXT_PORT.fetch_add(1, Ordering::Relaxed)) % COUNT);
    let mut ports = ports.filter_map(|port| u16::try_from(port).ok());
    let found = ports.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok());
    found.ok_or(ProcessError::NoFreePort)
}

/// Returns the loopback address on which a port accepts connections.
pub fn open_address(port: u16) -> Option<SocketAddr> {
    let hosts = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];
    let mut addresses = hosts.into_iter().map(|host| SocketAddr::new(host, port));
    addresses.find(|it| TcpStream::connect_timeout(it, Duration::from_millis(20)).is_ok())
}
