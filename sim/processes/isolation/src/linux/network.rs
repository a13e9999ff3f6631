//! Creates a network, and starts commands in it.

use std::collections::BTreeMap;
use std::io::{self, PipeWriter};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{self, Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedlog_clock::Clock;
use socket2::{Domain, Socket, Type};

use super::context::Context;
use super::datagrams::Datagrams;
use super::diagnosis::{Failure, during};
use super::files::{Files, Protection};
use super::filter::Filter;
use super::gateway::Gateway;
use super::identity::Identity;
use super::listeners::Listeners;
use super::loopback::Loopback;
use super::mounts::Binding;
use super::names::Names;
use super::namespaces::NetworkNamespace;
use super::root::Root;
use super::{intercept, sys};
use crate::{Contained, Container, Router, Unavailable};

/// A connection takes time only if the backlog of the listener is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Dropping a network closes its connections. Its processes keep running, but cannot connect.
pub struct Network {
    namespace: Option<Arc<NetworkNamespace>>,
    context: Arc<Context>,
    /// The threads end when this is closed.
    _running: PipeWriter,
}

/// The sockets with which this process serves a network.
struct Servers {
    gateway: Gateway,
    listeners: Listeners,
    datagrams: Datagrams,
    loopback: Option<Loopback>,
}

impl Servers {
    fn in_namespace() -> io::Result<Servers> {
        Ok(Servers {
            gateway: Gateway::in_namespace()?,
            listeners: Listeners::open()?,
            datagrams: Datagrams::in_namespace()?,
            loopback: None,
        })
    }

    fn on_loopback() -> io::Result<Servers> {
        let (datagrams, loopback) = Datagrams::on_loopback()?;
        let gateway = Gateway::on_loopback()?;
        Ok(Servers { gateway, listeners: Listeners::open()?, datagrams, loopback: Some(loopback) })
    }
}

/// Makes a command start in a container, and send the listener of its filter to a socket.
pub fn contain(
    command: &mut Command,
    container: &Container,
    namespace: Arc<NetworkNamespace>,
    names: &Names,
    socket: UnixStream,
) -> io::Result<Contained> {
    let (process_sender, process) = UnixStream::pair()?;
    let (failure_sender, failure) = UnixStream::pair()?;
    let hosts = names.hosts_file_for(&container.host_name);
    let mut root = Root::prepare(container, hosts, process_sender, failure_sender)?;
    let filter = Filter::for_container(container.user == 0);
    sys::before_exec(command, move || {
        namespace.enter()?;
        namespace.mounts.apply()?;
        sys::send_descriptor(&socket, &filter.install()?)?;
        root.enter()
    });
    Ok(Contained { process, failure })
}

impl Network {
    /// Creates a network whose own address depends only on `number`.
    ///
    /// # Errors
    /// Fails if the system has reached one of its limits.
    pub fn new(
        number: u16,
        files: Arc<Files>,
        router: Arc<dyn Router>,
        clock: &Clock,
    ) -> Result<Network, Unavailable> {
        Network::start(number, files, router, clock.clone()).map_err(Failure::explain)
    }

    fn start(
        number: u16,
        files: Arc<Files>,
        router: Arc<dyn Router>,
        clock: Clock,
    ) -> Result<Network, Failure> {
        let (names, namespace, servers) = match &files.protection {
            Protection::Overlay { user, .. } => {
                let names = Names::in_namespace(number);
                let (namespace, servers) =
                    NetworkNamespace::create(user.clone(), &names, Servers::in_namespace)?;
                (names, Some(Arc::new(namespace)), servers)
            }
            Protection::Refusal(_) => {
                let servers = Servers::on_loopback().map_err(during("listen for connections"))?;
                (Names::on_machine(), None, servers)
            }
        };
        let Servers { gateway, listeners, datagrams, loopback } = servers;
        let (stopped, running) = io::pipe().map_err(during("create a pipe"))?;
        let context = Arc::new(Context {
            router,
            files,
            clock,
            names,
            gateway,
            listeners,
            loopback,
            peers: Mutex::default(),
            abstract_names: Mutex::default(),
            stopped,
        });
        context.spawn(move |context| datagrams.serve(context)).map_err(during("start a thread"))?;
        Ok(Network { namespace, context, _running: running })
    }

    /// Makes a command start in this network, or not at all. Start it only once. With namespaces,
    /// it sees each existing file that is a key of `replaced` with the content of its value.
    ///
    /// # Errors
    /// Fails if this process cannot have more files or threads.
    pub fn isolate(
        &self,
        command: &mut Command,
        replaced: &BTreeMap<PathBuf, PathBuf>,
    ) -> io::Result<()> {
        let (sender, receiver) = UnixStream::pair()?;
        let files = self.context.files.clone();
        let namespace = self.namespace.clone();
        let bindings = replaced.iter().map(|(target, source)| Binding::new(source, target));
        let bindings = bindings.collect::<io::Result<Vec<Binding>>>()?;
        let directory = path::absolute(command.get_current_dir().unwrap_or(Path::new(".")))?;
        let directory = sys::c_string(&directory)?;
        let filter = if namespace.is_some() {
            Filter::in_namespaces()
        } else {
            Filter::without_namespaces()
        };
        sys::before_exec(command, move || {
            match &files.protection {
                Protection::Overlay { overlay, .. } => {
                    let namespace = namespace.as_ref().ok_or(io::ErrorKind::InvalidInput)?;
                    namespace.enter()?;
                    overlay.enter()?;
                    namespace.mounts.apply()?;
                    bindings.iter().try_for_each(Binding::apply)?;
                    nix::unistd::chdir(directory.as_c_str())?;
                }
                Protection::Refusal(ruleset) => {
                    sys::forbid_new_privileges()?;
                    ruleset.iter().try_for_each(sys::restrict_self)?;
                }
            }
            sys::send_descriptor(&sender, &filter.install()?)
        });
        self.context.spawn(move |context| intercept::serve(context, receiver, None))
    }

    /// Is like [`Network::isolate`]. Start the command with [`seedlog_clock::Child::start`].
    ///
    /// # Errors
    /// Also fails without namespaces, or if the directories of the container cannot be created.
    pub fn contain(&self, command: &mut Command, container: &Container) -> io::Result<Contained> {
        let (sender, receiver) = UnixStream::pair()?;
        let namespace = self.namespace.clone().ok_or(io::ErrorKind::Unsupported)?;
        let contained = contain(command, container, namespace, &self.context.names, sender)?;
        let identity = Identity { group: container.group, other_id: container.other_id.clone() };
        self.context.spawn(move |context| intercept::serve(context, receiver, Some(&identity)))?;
        Ok(contained)
    }

    /// Returns the address to which the name of this host resolves in the network.
    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        self.context.names.own_address
    }

    /// Returns where the processes listen for TCP connections, as they see it.
    ///
    /// # Errors
    /// Fails if `/proc` cannot be read.
    pub fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        let listeners = self.context.listeners.find(|_| true)?;
        Ok(listeners.into_iter().map(|listener| listener.requested).collect())
    }

    /// Connects to the process that listens on a port, at any address.
    ///
    /// # Errors
    /// The connection is refused if there is none.
    pub fn connect(&self, port: u16) -> io::Result<TcpStream> {
        let _hold = self.context.clock.hold();
        let mut result = Err(io::Error::from_raw_os_error(libc::ECONNREFUSED));
        for listener in self.context.listeners.at_port(port)? {
            let port = listener.actual.port();
            result = result.or_else(|_| match listener.actual.ip().to_canonical() {
                IpAddr::V6(Ipv6Addr::UNSPECIFIED) => self
                    .connect_to((Ipv4Addr::LOCALHOST, port).into())
                    .or_else(|_| self.connect_to((Ipv6Addr::LOCALHOST, port).into())),
                host @ (IpAddr::V4(_) | IpAddr::V6(_)) => self.connect_to((host, port).into()),
            });
        }
        result
    }

    fn connect_to(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let create = || Socket::new(Domain::for_address(address), Type::STREAM, None);
        let socket =
            self.namespace.as_ref().map_or_else(create, |namespace| namespace.run(create))?;
        socket.set_tcp_nodelay(true)?;
        socket.connect_timeout(&address.into(), CONNECT_TIMEOUT)?;
        Ok(socket.into())
    }
}
