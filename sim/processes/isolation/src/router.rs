//! The decisions that a network leaves to its owner.

use std::fmt::{self, Display, Formatter};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    /// The name that resolved to the address, in lower case. It is `localhost` for the loopback
    /// and unspecified addresses and for that of the network, and `None` for other literal ones.
    pub name: Option<String>,
    pub address: SocketAddr,
}

impl Destination {
    pub const LOCALHOST: &str = "localhost";

    #[must_use]
    pub const fn new(name: Option<String>, address: SocketAddr) -> Destination {
        Destination { name, address }
    }

    /// Returns the name, or else the IP address.
    #[must_use]
    pub fn host(&self) -> String {
        self.name.clone().unwrap_or_else(|| self.address.ip().to_string())
    }

    #[must_use]
    pub const fn port(&self) -> u16 {
        self.address.port()
    }

    #[must_use]
    pub fn is_local(&self) -> bool {
        self.name.as_deref() == Some(Destination::LOCALHOST)
    }
}

impl Display for Destination {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}:{}", self.port()),
            None => self.address.fmt(f),
        }
    }
}

/// Gives a server its end of a connection.
pub type Acceptor = Box<dyn FnOnce(TcpStream) + Send>;

pub enum Route {
    /// Passes the connection to a server in this process, which is much cheaper than a relay.
    /// [`Router::inspect`] cannot return this.
    Accept(Acceptor),
    /// Relays to a server that uses the clock of the network.
    Forward(TcpStream),
    /// Relays to any other server. No time is skipped while the connection is open.
    ForwardOutsideClock(TcpStream),
    /// Refuses the connection, or resets it if it was accepted for inspection.
    Refuse,
    /// Accepts the connection, and calls [`Router::inspect`] when more bytes arrive. A timeout is
    /// in real time, and no time is skipped while it runs.
    Inspect { timeout: Option<Duration> },
}

/// Why [`Router::inspect`] is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    Received,
    TimedOut,
    /// The client has stopped sending, or has sent 64 KiB. [`Route::Inspect`] now refuses.
    Ended,
}

/// Several threads call a router at once. No time is skipped during a call. A network keeps its
/// router alive, so a router needs weak references to networks.
pub trait Router: Send + Sync {
    /// Decides on a TCP connection while the client is in `connect`.
    fn route(&self, destination: &Destination) -> Route;

    /// Takes over a connection to a port on which a command of the same network listens. With
    /// `None`, the two are connected directly.
    fn route_to_own_port(&self, _port: u16) -> Option<Route> {
        None
    }

    /// Decides again, given all bytes that the client has sent.
    fn inspect(&self, destination: &Destination, bytes: &[u8], progress: Progress) -> Route;

    /// Decides on a Unix socket that no command of the trial has bound. It may not exist. An
    /// abstract name starts with `@`.
    fn allows_socket(&self, path: &Path) -> bool;

    /// Reports that a command binds a Unix socket.
    fn bound_socket(&self, _path: &Path) {}

    /// Reports a UDP datagram that nothing has received.
    fn dropped_datagram(&self, destination: &Destination);

    /// Reports a DNS query for SRV records, which gets none.
    fn service_lookup(&self, _name: &str) {}

    /// Reports that a command opens a file for writing, or renames one to this path.
    fn writes_file(&self, _path: &Path) {}

    /// Reports a change to a file that has failed only because of the isolation.
    fn refused_change(&self, path: &Path);

    /// Returns whether commands may send signals to a process.
    fn allows_signal(&self, process: u32) -> bool;

    /// Reports that the network has failed a call or a connection for a reason of its own.
    fn failed(&self, error: io::Error);
}
