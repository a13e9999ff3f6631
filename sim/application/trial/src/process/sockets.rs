//! Finds the user of a local TCP client with sock_diag(7).

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use nix::unistd::Uid;
use socket2::{Domain, Protocol, Socket, Type};

const AF_INET: u8 = 2;
const AF_NETLINK: i32 = 16;
const IPPROTO_TCP: u8 = 6;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const HEADER_SIZE: usize = 16;
/// A header and an `inet_diag_req_v2`.
const REQUEST_SIZE: u8 = 72;
/// All states but `TCP_TIME_WAIT` and `TCP_LISTEN`.
const STATES: u32 = 0xfff & !(1 << 6 | 1 << 10);

/// Returns the user of the client of a local TCP connection, unless the client has closed it.
///
/// # Errors
/// Fails if the system has no sock_diag.
pub fn client_user(client: SocketAddr, server: SocketAddr) -> io::Result<Option<Uid>> {
    // The server's end exists, so it shows whether lookups work.
    socket_user(server, client)?.ok_or(io::ErrorKind::Unsupported)?;
    socket_user(client, server)
}

fn socket_user(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<Uid>> {
    let mut request = Vec::new();
    request.extend(u32::from(REQUEST_SIZE).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.resize(HEADER_SIZE, 0);
    request.extend([AF_INET, IPPROTO_TCP, 0, 0]);
    request.extend(STATES.to_ne_bytes());
    request.extend(local.port().to_be_bytes());
    request.extend(remote.port().to_be_bytes());
    for address in [local, remote] {
        let IpAddr::V4(host) = address.ip() else { return Err(io::ErrorKind::Unsupported.into()) };
        request.extend(host.octets());
        request.extend([0; 12]);
    }
    // It has any interface, and no cookie.
    request.extend([0; 4]);
    request.extend([0xff; 8]);
    let mut response = [0; 1024];
    let length = send(&request)?.read(&mut response)?;
    Ok(parse_user(&response[..length]))
}

fn parse_user(response: &[u8]) -> Option<Uid> {
    let kind = u16::from_ne_bytes(bytes_at(response, 4)?);
    let message = response.get(HEADER_SIZE..).filter(|_| kind == SOCK_DIAG_BY_FAMILY)?;
    // An `inet_diag_msg` ends with the user and the inode. A closed socket has no inode.
    let is_open = u32::from_ne_bytes(bytes_at(message, 68)?) != 0;
    is_open.then_some(Uid::from_raw(u32::from_ne_bytes(bytes_at(message, 64)?)))
}

fn send(request: &[u8]) -> io::Result<Socket> {
    let protocol = Some(Protocol::from(NETLINK_SOCK_DIAG));
    let mut socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, protocol)?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    socket.write_all(request)?;
    Ok(socket)
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn the_user_of_a_client_is_known() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let _stream = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        match client_user(client, server) {
            Ok(user) => assert_eq!(user, Some(Uid::effective())),
            // A kernel can be built without it.
            Err(error) => _ = writeln!(io::stderr(), "skipped on this system: sock_diag: {error}"),
        }
    }
}
