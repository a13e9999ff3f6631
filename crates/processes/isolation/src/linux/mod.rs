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
//! A container gets its files from `root`, and has one `identity`.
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
mod identity;
mod intercept;
mod interfaces;
mod mounts;
mod names;
mod namespaces;
mod relay;
mod root;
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
use self::filter::Filter;
use self::gateway::Gateway;
use self::identity::Identity;
use self::mounts::Binding;
use self::names::Names;
use self::namespaces::Namespaces;
use self::root::Root;
use self::sockets::Sockets;
use crate::{Contained, Container, Router, Unavailable};

/// A connection takes time only if the backlog of the listener is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Network {
    namespaces: Arc<Namespaces>,
    context: Arc<Context>,
    /// The threads end when this is closed.
    _running: PipeWriter,
}

fn explain(action: &'static str) -> impl Fn(io::Error) -> Unavailable {
    move |error| during(action)(error).explain()
}

/// Makes a command start in a container, and send the listener of its filter to a socket.
fn contain(
    command: &mut Command,
    container: &Container,
    namespaces: Arc<Namespaces>,
    names: &Names,
    socket: UnixStream,
) -> io::Result<Contained> {
    let (process_sender, process) = UnixStream::pair()?;
    let (failure_sender, failure) = UnixStream::pair()?;
    let hosts = names.hosts_file_for(&container.host_name);
    let mut root = Root::prepare(container, hosts, process_sender, failure_sender)?;
    let filter = if container.user == 0 { Filter::for_root() } else { Filter::new() };
    sys::before_exec(command, move || {
        sys::send_descriptor(&socket, &namespaces.confine(&filter)?)?;
        root.enter()
    });
    Ok(Contained { process, failure })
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
        let filter = Filter::new();
        sys::before_exec(command, move || {
            let notifications = namespaces.confine(&filter)?;
            bindings.iter().try_for_each(Binding::apply)?;
            sys::send_descriptor(&sender, &notifications)
        });
        self.context.spawn(move |context| intercept::serve(context, receiver, None))
    }

    /// Tries all steps with an empty image, in which only the program is then missing.
    pub fn check_containers(directory: &Path) -> Result<(), Unavailable> {
        let names = Names::new(0);
        let namespaces = Arc::new(Namespaces::create(&names).map_err(Failure::explain)?);
        let container = Container {
            image: directory.join("image"),
            writable_layer: directory.join("layer"),
            scratch: directory.join("scratch"),
            ..Container::default()
        };
        let mut command = Command::new("/missing");
        let (sender, _receiver) = UnixStream::pair().map_err(explain("create a socket"))?;
        let prepared = std::fs::create_dir_all(&container.image)
            .and_then(|()| contain(&mut command, &container, namespaces, &names, sender));
        let contained = prepared.map_err(explain("create a directory"))?;
        let spawned = Clock::real().spawn_sibling(&mut command, None, &|| contained.take_process());
        match (spawned, contained.take_failed_step()) {
            (Err(error), Some(step)) => Err(diagnosis::explain_step(step, error)),
            (Err(error), None) if error.kind() != io::ErrorKind::NotFound => {
                Err(explain("start a container")(error))
            }
            _ => Ok(()),
        }
    }

    pub fn contain(&self, command: &mut Command, container: &Container) -> io::Result<Contained> {
        let (sender, receiver) = UnixStream::pair()?;
        let namespaces = self.namespaces.clone();
        let contained = contain(command, container, namespaces, &self.context.names, sender)?;
        let identity = Identity { group: container.group, other_id: container.other_id.clone() };
        self.context.spawn(move |context| intercept::serve(context, receiver, Some(&identity)))?;
        Ok(contained)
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
