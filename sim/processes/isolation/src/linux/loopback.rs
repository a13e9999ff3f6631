//! The Internet sockets of a network without a namespace.
//!
//! Docker's default profile forbids copying the descriptor of another process. So this process
//! creates each socket for its command, and keeps a copy for as long as the socket can still get an
//! address. It binds and connects the copy, and only to the loopback interface.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io};

use seedlog_clock::lock;
use seedlog_ptrace::procfs::Descriptor;
use socket2::{Domain, Socket, Type};

use super::call::{Call, Response, number_of};
use super::gateway::in_family_of;
use super::listeners::Listeners;

/// A copy keeps its socket open. Beyond this many, those that no process has any more are closed.
const MAX_COPIES: usize = 64;
const TYPE_MASK: i32 = 0xf;

#[derive(Clone)]
pub struct Known {
    pub is_datagram: bool,
    pub copy: Option<Arc<Socket>>,
    /// The address that it has tried to bind, with the actual port in the place of 0.
    pub requested: Option<SocketAddr>,
    /// The address to which it has last sent a DNS query.
    pub name_server: Option<SocketAddr>,
    /// What a further `connect` fails with.
    pub connect_error: i32,
    creator: i32,
}

#[derive(Default)]
struct Sockets {
    /// By a name such as `socket:[8712]`.
    known: BTreeMap<PathBuf, Known>,
    /// Those that may have a copy, the one that has gone longest without a check first.
    copied: VecDeque<PathBuf>,
}

pub struct Loopback {
    sockets: Mutex<Sockets>,
    pub dns_port: u16,
    /// The port that gets the datagrams for all other servers.
    pub sink_port: u16,
}

fn actual_port(socket: &Socket) -> Option<u16> {
    Some(socket.local_addr().ok()?.as_socket()?.port())
}

impl Sockets {
    fn close_unused_copies(&mut self) {
        self.copied.retain(|name| self.known[name].copy.is_some());
        for _ in MAX_COPIES..self.copied.len() {
            let Some(name) = self.copied.pop_front() else { return };
            let known = self.known.get_mut(&name).expect("a socket stays known");
            if Descriptor::find(&[known.creator], &name).is_empty() {
                known.copy = None;
            } else {
                self.copied.push_back(name);
            }
        }
    }
}

impl Loopback {
    pub fn new(dns_port: u16, sink_port: u16) -> Loopback {
        Loopback { sockets: Mutex::default(), dns_port, sink_port }
    }

    fn lock(&self) -> MutexGuard<'_, Sockets> {
        lock(&self.sockets)
    }

    /// Returns `None` for a socket of another family, and for one that `accept` has returned.
    pub fn get(&self, name: &Path) -> Option<Known> {
        self.lock().known.get(name).cloned()
    }

    pub fn change(&self, name: &Path, change: impl FnOnce(&mut Known)) {
        self.lock().known.get_mut(name).map(change);
    }

    /// Responds to `socket`.
    pub fn create(&self, call: &Call) -> io::Result<()> {
        let is_datagram = match [call.int(1) & TYPE_MASK, call.int(2)] {
            [libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP] => false,
            [libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP] => true,
            // Raw sockets, ICMP and Multipath TCP could reach other machines.
            _ => return Ok(_ = call.respond(Response::Fail(libc::EPROTONOSUPPORT))),
        };
        let socket = match Socket::new(Domain::from(call.int(0)), Type::from(call.int(1)), None) {
            Err(error) if error.raw_os_error() != Some(libc::EMFILE) => {
                return Ok(_ = call.respond(Response::Fail(number_of(&error))));
            }
            result => Arc::new(result?),
        };
        let name = fs::read_link(format!("/proc/self/fd/{}", socket.as_raw_fd()))?;
        let known = Known {
            is_datagram,
            copy: Some(socket.clone()),
            requested: None,
            name_server: None,
            connect_error: libc::EISCONN,
            creator: call.process()?.cast_signed(),
        };
        let mut sockets = self.lock();
        sockets.close_unused_copies();
        sockets.known.insert(name.clone(), known);
        sockets.copied.push_back(name);
        drop(sockets);
        let open_flags = (call.int(1) & libc::SOCK_CLOEXEC).cast_unsigned();
        call.respond_with(&socket, open_flags)
            .or_else(|error| Ok(_ = call.respond(Response::Fail(number_of(&error)))))
    }

    /// Binds a socket to a free port. If it asks for the port of a listener, it gets the same
    /// actual one, so that the kernel decides whether they can share it.
    pub fn bind(
        &self,
        name: &Path,
        requested: SocketAddr,
        listeners: &Listeners,
    ) -> io::Result<Response> {
        let Some(Known { copy: Some(socket), is_datagram, .. }) = self.get(name) else {
            return Ok(Response::Fail(libc::EINVAL));
        };
        let is_only_v6 = requested.is_ipv6() && socket.only_v6()?;
        let mut actual = if is_only_v6 || requested.ip() == Ipv6Addr::LOCALHOST {
            (Ipv6Addr::LOCALHOST, 0).into()
        } else {
            in_family_of(requested, Ipv4Addr::LOCALHOST, 0)
        };
        let others = if is_datagram { Vec::new() } else { listeners.at_port(requested.port())? };
        let is_at_same_host =
            |other: &SocketAddr| other.ip().to_canonical() == actual.ip().to_canonical();
        if let Some(other) = others.iter().map(|other| other.actual).find(is_at_same_host) {
            actual.set_port(other.port());
        }
        let result = socket.bind(&actual.into()).inspect(|()| {
            let given = Some(requested.port()).filter(|port| *port != 0);
            let port = given.or_else(|| actual_port(&socket)).unwrap_or(0);
            self.change(name, |known| known.requested = Some((requested.ip(), port).into()));
        });
        Ok(Response::of(result))
    }

    /// Returns the UDP sockets that have a copy, with their names.
    fn datagram_sockets(&self) -> Vec<(PathBuf, Known)> {
        let sockets = self.lock();
        let copied = sockets.copied.iter().map(|name| (name.clone(), sockets.known[name].clone()));
        copied.filter(|(_, known)| known.is_datagram).collect()
    }

    /// Returns the actual port of the newest UDP socket that its process knows by some port.
    pub fn actual_datagram_port(&self, port: u16) -> Option<u16> {
        self.datagram_sockets().into_iter().rev().find_map(|(_, known)| {
            let actual = actual_port(known.copy.as_ref()?)?;
            let is_requested = known.requested.is_some_and(|address| address.port() == port);
            (is_requested || actual == port).then_some(actual)
        })
    }

    /// Returns the name of the UDP socket that has an actual port.
    pub fn datagram_socket_at(&self, port: u16) -> Option<PathBuf> {
        let mut sockets = self.datagram_sockets().into_iter();
        let found =
            sockets.find(|(_, known)| known.copy.as_deref().and_then(actual_port) == Some(port));
        found.map(|(name, _)| name)
    }
}
