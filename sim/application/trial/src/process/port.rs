//! Chooses the ports on which instances listen.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use super::ProcessError;

/// Systems give higher ports to outgoing connections, which could take one before its instance.
const FIRST: u32 = 12_000;
const COUNT: u32 = 20_000;
/// The ports that a trial in a process of its own can use before it reaches those of the next.
const PORTS_PER_TRIAL: u32 = 200;

/// Tests that run at the same time start far apart.
static NEXT: LazyLock<AtomicU32> = LazyLock::new(|| (std::process::id() % COUNT * 7_639).into());

/// Returns a position for [`continue_at`] that no other trial uses.
pub fn reserve() -> u32 {
    NEXT.fetch_add(PORTS_PER_TRIAL, Ordering::Relaxed)
}

/// Returns a position for a trial that has a network of its own.
pub const fn position_for(seed: u32) -> u32 {
    seed % COUNT * PORTS_PER_TRIAL
}

pub fn continue_at(position: u32) {
    NEXT.store(position, Ordering::Relaxed);
}

/// Returns a port that is free, and that this process has not returned recently.
pub fn free() -> Result<u16, ProcessError> {
    let ports = (0..COUNT).map(|_| FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT);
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
