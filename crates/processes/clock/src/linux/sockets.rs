//! Makes sure that no bytes are in flight while all threads sleep.
//!
//! On loopback, the sender wakes the receiver at once, unless Nagle's algorithm waits for a delayed
//! acknowledgment. The tracer therefore sets `TCP_NODELAY` on every socket. It cannot see a server
//! outside the clock at all, so it keeps track of the connections to such servers.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::call::{Call, Treatment, failure, is_interruption};
use super::procfs::{Descriptor, Memory};
use super::sys;
use crate::{Observer, Peer};

const DNS_PORT: u16 = 53;
/// The C library keeps connections to these sockets open, for logs and the names of users.
const SYSTEM_SOCKETS: [&str; 3] = ["/dev/log", "/run/systemd", "/var/lib/sss"];
/// `SO_RCVTIMEO` and `SO_SNDTIMEO`, in their old and new forms.
const TIMEOUT_OPTIONS: [i32; 4] = [20, 21, 66, 67];
/// `SO_TIMESTAMP`, `SO_TIMESTAMPNS` and `SO_TIMESTAMPING`, likewise.
const TIMESTAMP_OPTIONS: [i32; 6] = [29, 35, 37, 63, 64, 65];

/// A connection to a server outside the clock.
struct Connection {
    peer: Peer,
    descriptor: Descriptor,
    seen_open: Instant,
}

#[derive(Default)]
pub struct Sockets {
    /// Where tracked threads and traced processes listen.
    pub ports: BTreeSet<u16>,
    paths: BTreeSet<PathBuf>,
    /// The listening sockets whose addresses were not needed yet, as in `socket:[8712]`.
    new_listeners: BTreeSet<PathBuf>,
    connections: BTreeMap<PathBuf, Connection>,
    pub outside: BTreeMap<Peer, Duration>,
    pub have_other_peers: bool,
    pub have_timeouts: bool,
}

/// A call of a process.
pub struct SocketCall<'a> {
    pub process: i32,
    pub call: Call,
    pub memory: &'a Memory,
    /// The address of an int other than zero.
    pub nonzero: u64,
    /// The result of setting `TCP_NODELAY`, once that is done.
    pub no_delay: Option<i64>,
    pub observer: Option<&'a dyn Observer>,
}

impl SocketCall<'_> {
    fn descriptor(&self) -> Descriptor {
        Descriptor { process: self.process, number: self.call.int(0) }
    }

    fn set_no_delay(&self) -> Treatment {
        let [level, option] =
            [libc::IPPROTO_TCP, libc::TCP_NODELAY].map(|value| u64::from(value.cast_unsigned()));
        let arguments = [self.call.arguments[0], level, option, self.nonzero, 4, 0];
        Treatment::Precede(Call { number: libc::SYS_setsockopt, arguments })
    }

    /// Returns whether `setsockopt` sets a value of some size to zero.
    fn clears(&self, size: usize) -> bool {
        let mut value = vec![0; size];
        self.memory.read(self.call.arguments[3], &mut value);
        value.iter().all(|byte| *byte == 0)
    }

    /// Returns the address of `connect`.
    fn peer(&self) -> Option<Peer> {
        let mut bytes = vec![0; usize::try_from(self.call.int(2)).ok()?.min(128)];
        self.memory.read(self.call.arguments[1], &mut bytes)?;
        let (family, rest) = bytes.split_first_chunk()?;
        let host = match i32::from(u16::from_ne_bytes(*family)) {
            libc::AF_INET => IpAddr::from(*rest.get(2..)?.first_chunk::<4>()?),
            libc::AF_INET6 => IpAddr::from(*rest.get(6..)?.first_chunk::<16>()?),
            libc::AF_UNIX => return Some(Peer::Unix(unix_path(rest))),
            _ => return None,
        };
        let port = u16::from_be_bytes(*rest.first_chunk()?);
        Some(Peer::Internet(SocketAddr::new(host.to_canonical(), port)))
    }
}

/// Returns a name as `/proc/net/unix` has it, with `@` for each zero of an abstract one.
fn unix_path(bytes: &[u8]) -> PathBuf {
    let name: Vec<u8> = if bytes.first() == Some(&0) {
        bytes.iter().map(|&byte| if byte == 0 { b'@' } else { byte }).collect()
    } else {
        bytes.iter().copied().take_while(|byte| *byte != 0).collect()
    };
    OsStr::from_bytes(&name).into()
}

fn is_local(host: IpAddr) -> bool {
    host.is_loopback() || host.is_unspecified() || UdpSocket::bind((host, 0)).is_ok()
}

impl Sockets {
    pub fn enter(&mut self, call: &SocketCall<'_>) -> Treatment {
        match call.call.number {
            libc::SYS_setsockopt => self.set_option(call),
            _ if call.no_delay.is_none() => call.set_no_delay(),
            libc::SYS_listen => Treatment::RunAndStop,
            _ => self.connect(call).unwrap_or(Treatment::Run),
        }
    }

    fn set_option(&mut self, call: &SocketCall<'_>) -> Treatment {
        let level = call.call.int(1);
        let option = call.call.int(2);
        if level == libc::IPPROTO_TCP && option == libc::TCP_NODELAY && call.clears(4) {
            return Treatment::Return(0);
        } else if level != libc::SOL_SOCKET {
            return Treatment::Run;
        } else if TIMESTAMP_OPTIONS.contains(&option) {
            return Treatment::Unsupported("the timestamps of packets");
        } else if TIMEOUT_OPTIONS.contains(&option) && !call.clears(16) {
            let error = sys::duplicate(call.process, call.call.int(0)).err();
            if error.is_some_and(|error| error.raw_os_error() != Some(libc::EBADF)) {
                return Treatment::Unsupported(
                    "socket timeouts on a system that forbids pidfd_getfd",
                );
            }
            self.have_timeouts = true;
        }
        Treatment::Run
    }

    /// Returns `None` unless the connection leads outside the clock.
    fn connect(&mut self, call: &SocketCall<'_>) -> Option<Treatment> {
        let peer = call.peer()?;
        let may_respond = match &peer {
            Peer::Internet(address) => call.no_delay == Some(0) || address.port() == DNS_PORT,
            Peer::Unix(path) => !SYSTEM_SOCKETS.iter().any(|prefix| path.starts_with(prefix)),
        };
        if matches!(&peer, Peer::Unix(path) if path.is_relative()) {
            // A server may connect to itself.
            self.find_listeners();
        }
        if !may_respond || self.is_inside(&peer) {
            return None;
        }
        if self.is_refused(call, &peer) {
            return Some(Treatment::Return(failure(libc::ECONNREFUSED)));
        }
        let descriptor = call.descriptor();
        let connection = Connection { peer, descriptor, seen_open: Instant::now() };
        self.connections.insert(descriptor.target()?, connection);
        Some(Treatment::RunAndStop)
    }

    fn is_refused(&mut self, call: &SocketCall<'_>, peer: &Peer) -> bool {
        let Some(observer) = call.observer else { return false };
        self.find_listeners();
        let is_lookup = matches!(peer, Peer::Internet(address) if address.port() == DNS_PORT);
        !is_lookup && !self.is_inside(peer) && !observer.allows_connection(peer)
    }

    pub fn exit(&mut self, process: i32, call: &Call, result: i64) {
        let Some(socket) = Descriptor { process, number: call.int(0) }.target() else { return };
        let may_be_connected = [0, libc::EINPROGRESS, libc::EALREADY, libc::EISCONN].map(failure);
        if call.number == libc::SYS_listen {
            self.new_listeners.insert(socket);
        } else if !may_be_connected.contains(&result) && !is_interruption(result) {
            self.connections.remove(&socket);
        } else {
            self.have_other_peers = true;
        }
    }

    fn is_inside(&self, peer: &Peer) -> bool {
        match peer {
            Peer::Internet(address) => {
                self.ports.contains(&address.port()) && is_local(address.ip())
            }
            Peer::Unix(path) => self.paths.contains(path),
        }
    }

    /// Finds the addresses of the new listening sockets, which takes milliseconds.
    fn find_listeners(&mut self) {
        let listeners = std::mem::take(&mut self.new_listeners);
        if listeners.is_empty() {
            return;
        }
        let is_new = |inode: &str| listeners.contains(Path::new(&format!("socket:[{inode}]")));
        for table in ["tcp", "tcp6", "unix"] {
            let text = fs::read(format!("/proc/net/{table}")).unwrap_or_default();
            for line in String::from_utf8_lossy(&text).lines() {
                match Vec::from_iter(line.split_whitespace())[..] {
                    [_, _, _, _, _, _, inode, path] if is_new(inode) => {
                        self.paths.insert(path.into());
                    }
                    [_, local, _, _, _, _, _, _, _, inode, ..] if is_new(inode) => {
                        let port = local.rsplit(':').next().unwrap_or_default();
                        self.ports.extend(u16::from_str_radix(port, 16));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Returns whether a process has a connection to a server outside the clock.
    pub fn are_any_outside(&mut self, processes: &[i32]) -> bool {
        let mut open_times = BTreeMap::new();
        for (socket, mut connection) in std::mem::take(&mut self.connections) {
            if !connection.descriptor.refers_to(&socket) {
                let Some(moved) = Descriptor::find(processes, &socket).pop() else { continue };
                connection.descriptor = moved;
            }
            self.find_listeners();
            if !self.is_inside(&connection.peer) {
                open_times.insert(connection.peer.clone(), connection.seen_open.elapsed());
                connection.seen_open = Instant::now();
                self.connections.insert(socket, connection);
            }
        }
        for (peer, time) in open_times {
            *self.outside.entry(peer).or_default() += time;
        }
        !self.connections.is_empty()
    }
}
