//! The listener to which the routed sockets are connected.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::sync::Mutex;
use std::time::Duration;

use seedlog_clock::lock;
use socket2::{Domain, SockAddr, Socket, Type};

use super::call::Response;
use super::sys;

/// The handshake is normally complete when `connect` returns.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(5);
const BACKLOG: i32 = 16;
/// Above the ephemeral ports, which servers and applications may choose.
const PORT: u16 = 65_531;
/// Nothing can listen on it.
const CLOSED_PORT: u16 = 0;

pub struct Gateway {
    /// Locked while a client connects.
    listener: Mutex<Socket>,
    address: SocketAddr,
}

pub struct Connected {
    pub response: Response,
    /// The other end of the socket, unless the call has failed.
    pub stream: Option<TcpStream>,
}

fn canonical(address: &SockAddr) -> Option<SocketAddr> {
    address.as_socket().map(|address| SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// Returns an IPv4 address in the form that a socket needs which has requested `original`.
pub fn in_family_of(original: SocketAddr, host: Ipv4Addr, port: u16) -> SocketAddr {
    if original.is_ipv4() { (host, port).into() } else { (host.to_ipv6_mapped(), port).into() }
}

/// Connects a socket to another address than the one that its process has requested.
pub fn redirect(socket: &Socket, address: SocketAddr) -> Response {
    if address.is_ipv6() && address.ip().to_canonical().is_ipv4() {
        // This fails for a bound socket, and `connect` then reports the problem.
        let _ = socket.set_only_v6(false);
    }
    Response::of(sys::retry(|| socket.connect(&address.into())))
}

/// Makes the kernel refuse a connection, so that a non-blocking client learns of it as usual.
pub fn refuse(socket: &Socket, original: SocketAddr) -> Response {
    redirect(socket, in_family_of(original, Ipv4Addr::LOCALHOST, CLOSED_PORT))
}

/// Returns whether a connection was made, or is about to be.
pub const fn has_begun(response: Response) -> bool {
    matches!(response, Response::Return(_) | Response::Fail(libc::EINPROGRESS))
}

impl Gateway {
    fn listen(host: IpAddr, port: u16) -> io::Result<Gateway> {
        let address = SocketAddr::new(host, port);
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        socket.set_read_timeout(Some(ACCEPT_TIMEOUT))?;
        let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::InvalidData)?;
        Ok(Gateway { listener: socket.into(), address })
    }

    pub fn in_namespace() -> io::Result<Gateway> {
        Gateway::listen(Ipv6Addr::UNSPECIFIED.into(), PORT)
            .or_else(|_| Gateway::listen(Ipv4Addr::UNSPECIFIED.into(), PORT))
    }

    pub fn on_loopback() -> io::Result<Gateway> {
        Gateway::listen(Ipv4Addr::LOCALHOST.into(), 0)
    }

    pub fn connect(
        &self,
        socket: &Socket,
        original: SocketAddr,
        own_address: Ipv4Addr,
    ) -> io::Result<Connected> {
        let port = self.address.port();
        let address = match original.ip().to_canonical() {
            IpAddr::V6(_) if self.address.is_ipv6() => (Ipv6Addr::LOCALHOST, port).into(),
            host if host.is_loopback() => in_family_of(original, Ipv4Addr::LOCALHOST, port),
            IpAddr::V4(_) | IpAddr::V6(_) => in_family_of(original, own_address, port),
        };
        let listener = lock(&self.listener);
        let response = redirect(socket, address);
        if !has_begun(response) {
            return Ok(Connected { response, stream: None });
        }
        let client = canonical(&socket.local_addr()?).ok_or(io::ErrorKind::InvalidData)?;
        loop {
            let (stream, peer) = sys::retry(|| listener.accept())?;
            if canonical(&peer) == Some(client) {
                // It has inherited the timeout of the listener.
                stream.set_read_timeout(None)?;
                return Ok(Connected { response, stream: Some(stream.into()) });
            }
        }
    }
}
