//! Finds out what the new sockets of a command are connected to.
//!
//! It asks Linux with sock_diag(7), because `/proc/net` does not show the peer of a Unix socket,
//! and takes longer to read than a short connection lasts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use nix::unistd::{Pid, Uid};
use socket2::{Domain, Protocol, Socket, Type};

use super::Group;
use super::descendants::{self, Process};

const AF_UNIX: u8 = 1;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const AF_NETLINK: i32 = 16;
const IPPROTO_TCP: u8 = 6;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLMSG_DONE: u16 = 3;
const NLM_F_REQUEST: u16 = 1;
/// `NLM_F_REQUEST | NLM_F_DUMP`
const DUMP_FLAGS: u16 = 0x301;
const HEADER_SIZE: usize = 16;
/// A header and an `inet_diag_req_v2`, which is longer than a `unix_diag_req`.
const REQUEST_SIZE: u8 = 72;
/// Where such a request has its `inet_diag_sockid`.
const SOCKET_ID_OFFSET: usize = HEADER_SIZE + 8;
/// All states but `TCP_TIME_WAIT` and `TCP_LISTEN`.
const STATES: u32 = 0xfff & !(1 << 6 | 1 << 10);
/// `UDIAG_SHOW_NAME | UDIAG_SHOW_PEER`
const UNIX_SHOW: u32 = 0b101;
const UNIX_DIAG_NAME: u16 = 0;
const UNIX_DIAG_PEER: u16 = 2;
/// How often a new socket is looked up, since it may not be connected at first.
const LOOKUPS: u32 = 3;
/// Listing the processes takes much longer than listing their sockets.
const LOOKS_PER_LISTING: u32 = 4;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Deserialize, serde::Serialize)]
pub enum Peer {
    Tcp(SocketAddr),
    Unix(PathBuf),
}

impl Peer {
    /// Returns its TCP address. A Unix socket has one if it is PostgreSQL's.
    pub fn address(&self) -> Option<SocketAddr> {
        match self {
            Peer::Tcp(address) => Some(*address),
            Peer::Unix(path) => {
                let port = path.file_name()?.to_str()?.strip_prefix(".s.PGSQL.")?.parse().ok()?;
                Some((Ipv4Addr::LOCALHOST, port).into())
            }
        }
    }

    pub(super) fn is_this_process(&self) -> bool {
        let Peer::Tcp(address) = self else { return false };
        let ports = descendants::listening_ports(Process::read(Pid::this()).as_slice());
        address.ip().is_loopback() && ports.contains(&address.port())
    }
}

impl Display for Peer {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Peer::Tcp(address) => address.fmt(f),
            Peer::Unix(path) => path.display().fmt(f),
        }
    }
}

struct Connection {
    /// The inode of the client's socket.
    inode: u32,
    peer: Peer,
}

#[derive(Default)]
pub struct SocketWatcher {
    processes: Vec<Process>,
    looks: u32,
    /// How often each inode was looked up.
    lookups: BTreeMap<u32, u32>,
}

impl SocketWatcher {
    /// Returns the peers of the sockets that have appeared recently.
    pub fn new_peers(&mut self, group: &Group<'_>) -> Vec<Peer> {
        if self.looks.is_multiple_of(LOOKS_PER_LISTING) {
            self.processes = group.processes();
        }
        self.looks += 1;
        let mut inodes = descendants::socket_inodes(&self.processes);
        inodes.retain(|inode| {
            let lookups = self.lookups.entry(*inode).or_default();
            *lookups += 1;
            *lookups <= LOOKUPS
        });
        if inodes.is_empty() {
            return Vec::new();
        }
        let Ok(mut found) = connections(&inodes, AF_INET) else {
            // Some sandboxes have only `/proc`.
            return group.peers().into_iter().map(Peer::Tcp).collect();
        };
        found.extend(connections(&inodes, AF_INET6).unwrap_or_default());
        found.extend(connections(&inodes, AF_UNIX).unwrap_or_default());
        // Until its `exec` has closed them, a new command has the sockets of the proxies.
        let inherited = descendants::socket_inodes(Process::read(Pid::this()).as_slice());
        found.retain(|connection| !inherited.contains(&connection.inode));
        for connection in &found {
            self.lookups.insert(connection.inode, LOOKUPS);
        }
        found.into_iter().map(|connection| connection.peer).collect()
    }
}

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
    let mut request = new_request(AF_INET, NLM_F_REQUEST);
    request.truncate(SOCKET_ID_OFFSET);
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
    let is_open = parse_tcp(message)?.inode != 0;
    is_open.then_some(Uid::from_raw(u32::from_ne_bytes(bytes_at(message, 64)?)))
}

fn new_request(family: u8, flags: u16) -> Vec<u8> {
    let mut request = Vec::new();
    request.extend(u32::from(REQUEST_SIZE).to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(flags.to_ne_bytes());
    request.resize(HEADER_SIZE, 0);
    request.extend([family, if family == AF_UNIX { 0 } else { IPPROTO_TCP }, 0, 0]);
    request.extend(STATES.to_ne_bytes());
    if family == AF_UNIX {
        request.extend([0; 4]);
        request.extend(UNIX_SHOW.to_ne_bytes());
    }
    request.resize(REQUEST_SIZE.into(), 0);
    request
}

fn send(request: &[u8]) -> io::Result<Socket> {
    let protocol = Some(Protocol::from(NETLINK_SOCK_DIAG));
    let mut socket = Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, protocol)?;
    socket.set_read_timeout(Some(Duration::from_secs(1)))?;
    socket.write_all(request)?;
    Ok(socket)
}

fn connections(inodes: &BTreeSet<u32>, family: u8) -> io::Result<Vec<Connection>> {
    let mut socket = send(&new_request(family, DUMP_FLAGS))?;
    let parse = if family == AF_UNIX { parse_unix } else { parse_tcp };
    let mut found = Vec::new();
    let mut buffer = vec![0; 32 << 10];
    loop {
        let length = socket.read(&mut buffer)?;
        let mut rest = &buffer[..length];
        while let Some(message) = take_message(&mut rest) {
            match bytes_at(message, 4).map(u16::from_ne_bytes) {
                Some(SOCK_DIAG_BY_FAMILY) => {}
                // The last message has an error code.
                Some(NLMSG_DONE) if bytes_at(message, HEADER_SIZE) == Some([0; 4]) => {
                    return Ok(found);
                }
                Some(_) | None => return Err(io::ErrorKind::Unsupported.into()),
            }
            let connection = message.get(HEADER_SIZE..).and_then(parse);
            found.extend(connection.filter(|connection| inodes.contains(&connection.inode)));
        }
    }
}

fn bytes_at<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

fn take_message<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(u32::from_ne_bytes(bytes_at(bytes, 0)?)).ok()?;
    bytes.split_off(..length.next_multiple_of(4))
}

/// Parses an `inet_diag_msg`.
fn parse_tcp(message: &[u8]) -> Option<Connection> {
    let port = u16::from_be_bytes(bytes_at(message, 6)?);
    let host = match *message.first()? {
        AF_INET => IpAddr::from(bytes_at::<4>(message, 24)?),
        _ => IpAddr::from(bytes_at::<16>(message, 24)?).to_canonical(),
    };
    let inode = u32::from_ne_bytes(bytes_at(message, 68)?);
    Some(Connection { inode, peer: Peer::Tcp(SocketAddr::new(host, port)) })
}

/// Parses a `unix_diag_msg`. The server's end has the path, and names the client's as its peer.
fn parse_unix(message: &[u8]) -> Option<Connection> {
    let attributes = message.get(16..)?;
    let path = String::from_utf8_lossy(attribute(attributes, UNIX_DIAG_NAME)?);
    let inode = u32::from_ne_bytes(bytes_at(attribute(attributes, UNIX_DIAG_PEER)?, 0)?);
    Some(Connection { inode, peer: Peer::Unix(path.trim_matches('\0').into()) })
}

fn attribute(mut attributes: &[u8], kind: u16) -> Option<&[u8]> {
    loop {
        let length = usize::from(u16::from_ne_bytes(bytes_at(attributes, 0)?));
        let value = attributes.get(4..length)?;
        if u16::from_ne_bytes(bytes_at(attributes, 2)?) == kind {
            return Some(value);
        }
        attributes = attributes.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write as _;
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::{UnixListener, UnixStream};

    use super::*;
    use crate::process::Workspace;

    /// A kernel can be built without `sock_diag`.
    fn report_skip(error: &impl Display) {
        _ = writeln!(io::stderr(), "skipped on this system: sock_diag: {error}");
    }

    #[test]
    fn the_user_of_a_client_is_known() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let _stream = TcpStream::connect(server).unwrap();
        let (_accepted, client) = listener.accept().unwrap();
        if connections(&BTreeSet::new(), AF_INET).inspect_err(report_skip).is_ok() {
            assert_eq!(client_user(client, server).unwrap(), Some(Uid::effective()));
        }
    }

    #[test]
    fn the_peers_of_tcp_and_unix_sockets_are_found() {
        let workspace = Workspace::new(|| false).unwrap();
        let path = workspace.directory.join("socket");
        let unix = UnixListener::bind(&path).unwrap();
        let _client = UnixStream::connect(&path).unwrap();
        let _server = unix.accept().unwrap();
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = tcp.local_addr().unwrap();
        let _client = TcpStream::connect(address).unwrap();
        let inodes = descendants::socket_inodes(&[Process::read(Pid::this()).unwrap()]);
        for (family, peer) in [(AF_INET, Peer::Tcp(address)), (AF_UNIX, Peer::Unix(path))] {
            let Ok(found) = connections(&inodes, family).inspect_err(report_skip) else { continue };
            assert!(found.iter().any(|connection| connection.peer == peer), "{peer}");
            assert!(connections(&BTreeSet::new(), family).unwrap().is_empty());
        }
    }
}
