//! The listener in the namespace to which the routed sockets are connected.

use std::collections::BTreeMap;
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
    listener: Socket,
    /// The address that each client requested, by its local address. Locked while one connects.
    peers: Mutex<BTreeMap<SocketAddr, SocketAddr>>,
}

pub struct Connected {
    pub response: Response,
    /// The other end of the socket, unless the call has failed.
    pub stream: Option<TcpStream>,
}

fn listen(host: IpAddr) -> io::Result<Socket> {
    let address = SocketAddr::new(host, PORT);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_read_timeout(Some(ACCEPT_TIMEOUT))?;
    Ok(socket)
}

fn canonical(address: &SockAddr) -> Option<SocketAddr> {
    address.as_socket().map(|address| SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// Connects a socket to a local port, in the family of the address that it requested.
fn redirect(socket: &Socket, original: SocketAddr, local: Ipv4Addr, port: u16) -> Response {
    let host: IpAddr = match original.ip() {
        IpAddr::V4(_) => local.into(),
        IpAddr::V6(host) if host.to_ipv4_mapped().is_some() => local.to_ipv6_mapped().into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    match sys::retry(|| socket.connect(&SocketAddr::new(host, port).into())) {
        Ok(()) => Response::Succeed,
        Err(error) => Response::Fail(error.raw_os_error().unwrap_or(libc::EIO)),
    }
}

/// Makes the kernel refuse a connection, so that a non-blocking client learns of it as usual.
pub fn refuse(socket: Socket, original: SocketAddr) -> Response {
    redirect(&socket, original, Ipv4Addr::LOCALHOST, CLOSED_PORT)
}

impl Gateway {
    pub fn open() -> io::Result<Gateway> {
        let listener = listen(Ipv6Addr::UNSPECIFIED.into())
            .or_else(|_| listen(Ipv4Addr::UNSPECIFIED.into()))?;
        Ok(Gateway { listener, peers: Mutex::default() })
    }

    pub fn connect(
        &self,
        socket: Socket,
        original: SocketAddr,
        own_address: Ipv4Addr,
    ) -> io::Result<Connected> {
        let is_loopback = original.ip().to_canonical().is_loopback();
        let local = if is_loopback { Ipv4Addr::LOCALHOST } else { own_address };
        let mut peers = lock(&self.peers);
        let response = redirect(&socket, original, local, PORT);
        if !matches!(response, Response::Succeed | Response::Fail(libc::EINPROGRESS)) {
            return Ok(Connected { response, stream: None });
        }
        let client = canonical(&socket.local_addr()?).ok_or(io::ErrorKind::InvalidData)?;
        peers.insert(client, original);
        loop {
            let (stream, peer) = sys::retry(|| self.listener.accept())?;
            if canonical(&peer) == Some(client) {
                return Ok(Connected { response, stream: Some(stream.into()) });
            }
        }
    }

    /// Returns the address that a socket requested, if it is connected to the gateway.
    pub fn original_peer(&self, socket: &Socket) -> Option<SocketAddr> {
        socket.peer_addr().ok()?.as_socket().filter(|peer| peer.port() == PORT)?;
        let client = canonical(&socket.local_addr().ok()?)?;
        lock(&self.peers).get(&client).copied()
    }
}
