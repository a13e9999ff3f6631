//! Private networks on Linux.
//!
//! The `namespaces` keep all packets inside: their `interfaces` lead nowhere. `mounts` point the
//! resolvers at a `dns` server, which gives addresses to `names`, and `datagrams` serves it.
//!
//! A seccomp `filter` suspends each `call` of `connect`, which `intercept` then makes in its place,
//! to the one port of the `gateway`. From there, a `relay` copies the bytes. No other port is bound
//! in the namespace, so the processes can listen on those that they connect to. `sockets` tells
//! where they do, and `unix` decides on sockets in the file system.
//!
//! Only descriptors keep the namespaces alive, so nothing is left if this process is killed.
//! `diagnosis` explains a failure to create them. All unsafe code is in `sys`.

mod call;
mod context;
mod datagrams;
mod diagnosis;
mod dns;
mod filter;
mod gateway;
mod intercept;
mod interfaces;
mod mounts;
mod names;
mod namespaces;
mod relay;
mod sockets;
mod sys;
mod unix;

use std::collections::BTreeMap;
use std::io::{self, PipeWriter};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use seedlog_clock::Clock;
use socket2::{Domain, Socket, Type};

use self::context::Context;
use self::datagrams::Datagrams;
use self::diagnosis::{Failure, during};
use self::gateway::Gateway;
use self::mounts::Binding;
use self::names::Names;
use self::namespaces::Namespaces;
use self::sockets::Sockets;
use crate::{Router, Unavailable};

/// A connection takes time only if the backlog of the listener is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Network {
    namespaces: Arc<Namespaces>,
    context: Arc<Context>,
    /// The threads end when this is closed.
    _running: PipeWriter,
}

impl Network {
    pub fn check() -> Result<(), Unavailable> {
        Namespaces::create(&Names::new(0)).map(drop).map_err(Failure::explain)
    }

    pub fn new(number: u16, router: Arc<dyn Router>, clock: &Clock) -> Result<Self, Unavailable> {
        Network::start(Names::new(number), router, clock.clone()).map_err(Failure::explain)
    }

    fn start(names: Names, router: Arc<dyn Router>, clock: Clock) -> Result<Network, Failure> {
        let namespaces = Arc::new(Namespaces::create(&names)?);
        let gateway = namespaces.run(Gateway::open).map_err(during("listen for connections"))?;
        let sockets = namespaces.run(Sockets::open).map_err(during("open /proc/self/net"))?;
        let datagrams = namespaces.run(Datagrams::open).map_err(during("start a DNS server"))?;
        let (stopped, running) = io::pipe().map_err(during("create a pipe"))?;
        let context = Arc::new(Context { router, clock, names, gateway, sockets, stopped });
        context.spawn(move |context| datagrams.serve(context)).map_err(during("start a thread"))?;
        Ok(Network { namespaces, context, _running: running })
    }

    pub fn isolate(
        &self,
        command: &mut Command,
        replaced: &BTreeMap<PathBuf, PathBuf>,
    ) -> io::Result<()> {
        let (sender, receiver) = UnixStream::pair()?;
        let namespaces = self.namespaces.clone();
        let bindings = replaced.iter().map(|(target, source)| Binding::new(source, target));
        let bindings = bindings.collect::<io::Result<Vec<Binding>>>()?;
        sys::before_exec(command, move || {
            let notifications = namespaces.confine()?;
            bindings.iter().try_for_each(Binding::apply)?;
            sys::send_descriptor(&sender, &notifications)
        });
        self.context.spawn(move |context| intercept::serve(context, receiver))
    }

    pub fn address(&self) -> Ipv4Addr {
        self.context.names.own_address
    }

    pub fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        self.context.sockets.listeners()
    }

    pub fn connect(&self, port: u16) -> io::Result<TcpStream> {
        let _hold = self.context.clock.hold();
        let mut result = Err(io::Error::from_raw_os_error(libc::ECONNREFUSED));
        for host in self.context.sockets.hosts_listening_on(port)? {
            result = result.or_else(|_| match host {
                IpAddr::V6(Ipv6Addr::UNSPECIFIED) => self
                    .connect_to((Ipv4Addr::LOCALHOST, port).into())
                    .or_else(|_| self.connect_to((Ipv6Addr::LOCALHOST, port).into())),
                IpAddr::V4(_) | IpAddr::V6(_) => self.connect_to((host, port).into()),
            });
        }
        result
    }

    fn connect_to(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let domain = Domain::for_address(address);
        let socket = self.namespaces.run(|| Socket::new(domain, Type::STREAM, None))?;
        socket.set_tcp_nodelay(true)?;
        socket.connect_timeout(&address.into(), CONNECT_TIMEOUT)?;
        Ok(socket.into())
    }

    pub fn owns_socket(&self, path: &Path) -> bool {
        self.context.sockets.is_bound(path, Path::new("/")).unwrap_or(false)
    }
}
