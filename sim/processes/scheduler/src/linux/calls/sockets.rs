//! Ports, connections, and the bytes that TCP holds back.

use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use seedlog_ptrace::call::{Call, failure};
use seedlog_ptrace::network::{Address, MAX_ADDRESS_SIZE};
use seedlog_ptrace::procfs::{Descriptor, Memory};
use seedlog_ptrace::time::{MILLISECOND, Nanos, to_duration};
use socket2::SockRef;

use super::{Handled, Outcome, SUCCESS, fail, read_bytes, read_int};
use crate::Disturbance;
use crate::platform::state::{MAX_REPORTED, OutsideConnection, Tracer};
use crate::platform::sys;
use crate::policy::Class;

const DNS_PORT: u16 = 53;
/// The C library asks these for names, or sends logs to them.
const SYSTEM_SOCKETS: [&str; 6] =
    ["/dev/log", "/run/systemd", "/var/lib/sss", "/run/nscd", "/var/run/nscd", "/run/avahi-daemon"];
/// `SO_TIMESTAMP`, `SO_TIMESTAMPNS` and `SO_TIMESTAMPING`, in their old and new forms.
const TIMESTAMP_OPTIONS: [i32; 6] = [29, 35, 37, 63, 64, 65];
/// Listeners and clients have separate ports, so that one more connection moves no listener.
const FIRST_LISTENER_PORT: u16 = 33_000;
const FIRST_CLIENT_PORT: u16 = 47_000;
const PORT_COUNT: u16 = 14_000;
/// The longest real wait for TCP. It delays an acknowledgment by at most 200 ms.
const TCP_TIMEOUT: Nanos = 500 * MILLISECOND;

/// Reads the address of `bind` or `connect`.
fn address_of(memory: &Memory, call: &Call) -> Option<Address> {
    let [_, address, ..] = call.arguments;
    let [_, _, length, ..] = call.ints();
    let length = usize::try_from(length).ok()?.min(MAX_ADDRESS_SIZE);
    Address::decode(&read_bytes(memory, address, length).ok()?)
}

/// Returns the same path for every name of a socket.
fn canonical(thread: i32, path: &Path) -> PathBuf {
    let absolute = Path::new(&format!("/proc/{thread}/cwd")).join(path);
    absolute.canonicalize().unwrap_or_else(|_| path.into())
}

fn is_local(host: IpAddr) -> bool {
    host.is_loopback() || host.is_unspecified() || UdpSocket::bind((host, 0)).is_ok()
}

fn local_address(socket: &File) -> Option<SocketAddr> {
    SockRef::from(socket).local_addr().ok()?.as_socket()
}

/// Keeps TCP from waiting for its own timers. Returns whether it is a TCP socket.
fn prepare_tcp(socket: &File) -> bool {
    let socket = SockRef::from(socket);
    let _ = socket.set_tcp_congestion(b"reno");
    socket.set_tcp_nodelay(true).is_ok()
}

/// Binds a socket to the next free port of a range. `used` counts the ports that were tried.
fn bind_next(socket: &File, host: IpAddr, first: u16, used: &mut u16) -> io::Result<()> {
    for _ in 0..PORT_COUNT {
        *used = (*used + 1) % PORT_COUNT;
        match SockRef::from(socket).bind(&SocketAddr::new(host, first + *used).into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
            result => return result,
        }
    }
    Err(io::Error::from_raw_os_error(libc::EADDRINUSE))
}

/// Waits until TCP has sent all that the receiver has room for. Returns whether that was all.
fn flush(socket: &File) -> bool {
    let mut started = None;
    while sys::has_unsent_bytes(socket) {
        let now = sys::real_time();
        if sys::is_ready(socket, 0, 0) {
            // The connection is closed.
            return true;
        } else if !sys::awaits_acknowledgment(socket)
            || now > *started.get_or_insert(now) + TCP_TIMEOUT
        {
            return false;
        }
        sys::pause();
    }
    true
}

impl Tracer {
    pub(super) fn flush_socket(&mut self, inode: u64, socket: &File) -> io::Result<()> {
        if !flush(socket) {
            self.sockets.congested.insert(inode, socket.try_clone()?);
        }
        Ok(())
    }

    pub fn flush_congested_sockets(&mut self) {
        self.sockets.congested.retain(|_, socket| !flush(socket));
    }

    pub(super) fn set_socket_option(&mut self, id: i32, call: Call) -> Outcome {
        let [_socket, level, option, ..] = call.ints();
        let [_, _, _, address, ..] = call.arguments;
        let is_set = read_int(&self.memory(id), address).is_ok_and(|value| value != 0);
        match [level, option] {
            [libc::IPPROTO_TCP, libc::TCP_NODELAY] if is_set => {}
            [libc::IPPROTO_TCP, libc::TCP_NODELAY | libc::TCP_CORK]
            | [libc::SOL_SOCKET, libc::SO_RCVBUF | libc::SO_SNDBUF] => return SUCCESS,
            // They would close a connection after real time.
            [libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT] => return SUCCESS,
            [libc::SOL_SOCKET, _] if TIMESTAMP_OPTIONS.contains(&option) => {
                self.note_unsupported(id, "the timestamps of packets");
            }
            _ => {}
        }
        Outcome::Run
    }

    pub(super) fn bind(&mut self, id: i32, call: Call) -> Handled {
        let Some(address) = address_of(&self.memory(id), &call) else { return Ok(Outcome::Run) };
        let socket = self.copy(id, call.descriptor())?;
        if let Address::Internet(address) = address
            && address.port() == 0
            && self.has_private_network()
        {
            let used = &mut self.sockets.listener_ports;
            if let Err(error) = bind_next(&socket, address.ip(), FIRST_LISTENER_PORT, used) {
                return Ok(fail(error.raw_os_error().unwrap_or(libc::EINVAL)));
            }
        } else if let error @ ..0 = self.thread(id).tracee.execute(call)? {
            return Ok(Outcome::Return(error));
        }
        if let Address::Path(path) | Address::Abstract(path) = address {
            self.sockets.paths.insert(canonical(id, &path));
        } else if prepare_tcp(&socket) {
            self.sockets.ports.extend(local_address(&socket).map(|address| address.port()));
        }
        Ok(SUCCESS)
    }

    pub(super) fn connect(&mut self, id: i32, call: Call) -> Handled {
        let socket = self.copy(id, call.descriptor())?;
        match address_of(&self.memory(id), &call) {
            Some(Address::Internet(address)) => {
                let address = SocketAddr::new(address.ip().to_canonical(), address.port());
                self.connect_to_port(id, call, &socket, address)
            }
            Some(Address::Path(path) | Address::Abstract(path)) => {
                self.connect_to_path(id, call, &socket, &path)
            }
            None => Ok(Outcome::Run),
        }
    }

    fn is_isolated(&mut self, id: i32) -> bool {
        self.process_of(id).inherited.listener.is_some()
    }

    fn connect_to_port(
        &mut self,
        id: i32,
        call: Call,
        socket: &File,
        address: SocketAddr,
    ) -> Handled {
        let is_isolated = self.is_isolated(id);
        let can_leave = !is_isolated && !self.has_private_network();
        if !prepare_tcp(socket) || address.port() == DNS_PORT {
            if can_leave && address.port() == DNS_PORT {
                self.sockets.lookups.insert(socket.metadata()?.ino());
                // A resolver that uses epoll gets its response in real time.
                self.add_outside_connection(id, call, address.to_string());
            }
            return Ok(Outcome::Run);
        }
        let is_local = is_local(address.ip());
        let is_harness = self.thread(id).class == Class::Harness;
        // The harness also connects to the addresses of isolated networks.
        let is_inside = is_isolated
            || ((is_local || is_harness) && self.sockets.ports.contains(&address.port()));
        if !is_inside && !is_local && can_leave {
            self.add_outside_connection(id, call, address.to_string());
            return Ok(Outcome::Run);
        }
        if self.has_private_network()
            && let Some(own) = local_address(socket).filter(|own| own.port() == 0)
        {
            let _ = bind_next(socket, own.ip(), FIRST_CLIENT_PORT, &mut self.sockets.client_ports);
        }
        let result = self.thread(id).tracee.execute(call)?;
        if result == failure(libc::EINPROGRESS) {
            sys::is_ready(socket, libc::POLLOUT, TCP_TIMEOUT);
        }
        if !is_inside && can_leave && SockRef::from(socket).peer_addr().is_ok() {
            self.add_outside_connection(id, call, address.to_string());
        }
        Ok(Outcome::Return(result))
    }

    fn connect_to_path(&mut self, id: i32, call: Call, socket: &File, path: &Path) -> Handled {
        let is_self_contained = self.is_isolated(id) && !self.uses_host_network;
        if is_self_contained || self.sockets.paths.contains(&canonical(id, path)) {
            return Ok(Outcome::Run);
        }
        let is_of_system = SYSTEM_SOCKETS.iter().any(|prefix| path.starts_with(prefix));
        let result = self.thread(id).tracee.execute(call)?;
        if result == 0 && is_of_system {
            self.sockets.lookups.insert(socket.metadata()?.ino());
        } else if result == 0 {
            self.add_outside_connection(
                id,
                call,
                path.to_string_lossy().escape_debug().to_string(),
            );
        }
        Ok(Outcome::Return(result))
    }

    /// The harness holds the clock while it waits for a server. A command cannot say when it does.
    fn add_outside_connection(&mut self, id: i32, call: Call, peer: String) {
        self.sockets.has_outside_peer = true;
        self.note(Disturbance::OutsideServer { address: peer.clone() });
        let thread = self.thread(id);
        let descriptor = Descriptor { process: thread.process, number: call.descriptor() };
        if thread.class != Class::Harness
            && let Some(target) = descriptor.target()
        {
            let seen_open = self.now();
            self.sockets.outside.push(OutsideConnection { peer, descriptor, target, seen_open });
        }
    }

    /// Returns whether a command has an open connection to an outside server.
    pub fn has_outside_connection(&mut self) -> bool {
        let now = self.now();
        self.sockets.outside.retain_mut(|connection| {
            if !connection.descriptor.refers_to(&connection.target) {
                let processes = Vec::from_iter(self.processes.keys().copied());
                let Some(moved) = Descriptor::find(&processes, &connection.target).pop() else {
                    return false;
                };
                connection.descriptor = moved;
            }
            let open_time = to_duration(now - std::mem::replace(&mut connection.seen_open, now));
            if self.usage.outside_servers.len() < MAX_REPORTED {
                *self.usage.outside_servers.entry(connection.peer.clone()).or_default() +=
                    open_time;
            }
            true
        });
        !self.sockets.outside.is_empty()
    }
}
