//! A complete local cluster. Its nodes run either in this process, where they communicate in memory
//! and only brokers have sockets, or in one child process each.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::future::{Future, poll_fn};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use seedlog::config::{BrokerConfig, Voter, known};
use seedlog::ids::{Endpoint, Listeners, NodeId};
use seedlog_wire::Role;
use tokio::task::JoinSet;

use crate::address::LOOPBACK;
use crate::child::{Child, Program};
use crate::disk::{Disk, Files, create_dir, save};
use crate::error::{ListenerError, NodeError, SettingError, StorageError};
use crate::http;
use crate::log::warn;
use crate::mailbox::{Clock, Handle};
use crate::node::Network;
use crate::security::listeners::{UpListener, check_exposure, check_inter_broker, up_listener};
use crate::security::{Acceptor, Connectors, Limits, Listener, Protocol, validate};
use crate::server::{self, NodeContext, Running, stop_reason, voter};
use crate::services::{SERVICES, Services};
use crate::settings::{PER_NODE_SETTINGS, Settings, listener_of, variable};
use crate::socket::{self, bind};
use crate::status::Status;

/// Controller IDs start after this number, because brokers and controllers share one ID space.
const CONTROLLER_ID_BASE: i32 = 1_000_000;

/// Where the nodes of a cluster run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hosting {
    /// In this process.
    Shared,
    /// In one child process each. If `temporary` is set, the data directory is removed on exit.
    Processes { temporary: bool, with_services: bool },
}

/// The ports of the first broker. The other brokers use the following ports.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    /// The address on which the brokers listen.
    pub host: IpAddr,
    pub first: u16,
    /// The port of the HTTP endpoints.
    pub http: Option<u16>,
}

impl Ports {
    fn of(first: u16, number: usize) -> Endpoint {
        let offset = u16::try_from(number - 1).expect("the broker number should fit");
        Endpoint { host: LOOPBACK.into(), port: first + offset }
    }

    /// Returns the address on which a broker listens.
    fn listen(self, number: usize) -> Endpoint {
        Endpoint { host: self.host.to_string().into(), ..Ports::of(self.first, number) }
    }

    fn http_address(self, number: usize) -> Option<Endpoint> {
        self.http.map(|first| Ports::of(first, number))
    }
}

/// The configuration of the brokers of a cluster.
pub struct BrokerOptions {
    pub config: BrokerConfig,
    pub settings: Settings,
    pub racks: Vec<Arc<str>>,
}

/// Runs brokers 1..=n, on consecutive ports, and their controllers.
pub struct Cluster {
    hosting: Hosting,
    ports: Ports,
    nodes: Arc<Mutex<BTreeMap<Endpoint, Handle>>>,
    clock: Clock,
    voters: Arc<[Voter]>,
    config: BrokerConfig,
    settings: Settings,
    /// The racks, which are assigned to the brokers round-robin.
    racks: Vec<Arc<str>>,

    listener: UpListener,
    /// The parent of the nodes' data directories, or `None` to keep data in memory.
    data: Option<PathBuf>,
    /// The directory for the nodes' recordings.
    record: Option<PathBuf>,
    /// The controllers that run as child processes.
    controllers: Vec<Child>,
    brokers: Vec<Slot>,
    pub services: Services,
}

enum Slot {
    Up {
        broker: Running,
        /// The accept loops, which are aborted on drop.
        listeners: JoinSet<()>,
    },
    Down {
        /// The disk to restart with. If `None`, it is opened at the next start.
        disk: Option<Disk>,
        /// The reason, if the broker stopped on its own.
        reason: Option<&'static str>,
    },
    /// A child process, which may be running or stopped.
    Process(Child),
}

/// Returns the default broker settings for a cluster of this size.
pub fn defaults(brokers: u16) -> BrokerConfig {
    let replicas = i16::try_from(brokers.min(3)).expect("the value is at most 3");
    BrokerConfig {
        default_replication_factor: replicas,
        offsets_topic_replication_factor: replicas,
        transaction_log_replication_factor: replicas,
        transaction_log_min_isr: u32::from(brokers.min(2)),
        ..server::defaults()
    }
}

/// Builds the listener of one broker.
fn listener(UpListener { name, protocol, .. }: &UpListener, at: Endpoint) -> Listener {
    Listener { name: name.as_str().into(), protocol: *protocol, advertised: at.clone(), at }
}

/// Builds the acceptor for a broker's listener.
fn acceptor(settings: &Settings, listener: &Listener) -> Result<Acceptor, SettingError> {
    let limits = Arc::new(Limits::read(settings)?);
    Acceptor::new(settings, listener, Role::Broker, &limits, false)
}

/// The flags of `seedlog up` that determine which listeners are valid.
pub struct ListenerOptions {
    pub processes: bool,
    pub services: bool,
    pub allow_unauthenticated: bool,
}

/// Rejects listener settings that would prevent clients, services or other nodes from connecting.
/// Returns the listener of the first broker.
pub fn check_listener(
    settings: &Settings,
    ports: Ports,
    brokers: u16,
    options: ListenerOptions,
) -> Result<Listener, SettingError> {
    let ListenerOptions { processes, services, allow_unauthenticated } = options;
    validate(settings, Role::Broker)?;
    let up = up_listener(settings, ports.first)?;
    check_inter_broker(settings)?;
    if let Some(at) = up.advertised.as_ref().filter(|at| services && at.port != ports.first) {
        warn(format_args!(
            "--services are clients too, so {at} (advertised.listeners) must be reachable from here"
        ));
    }
    if let Some(at) = up.advertised.as_ref().filter(|at| at.port.checked_add(brokers - 1).is_none())
    {
        return Err(ListenerError::PortsDoNotFit { brokers, at: at.clone() }.into());
    }
    let listener = listener(&up, ports.listen(1));
    if !allow_unauthenticated {
        check_exposure(settings, &listener)?;
    }
    acceptor(settings, &listener)?;
    if services && listener.protocol != Protocol::Plaintext {
        let protocol = listener.protocol.name();
        return Err(ListenerError::ServicesNeedPlaintext { protocol }.into());
    }
    if processes {
        Connectors::of_node(settings, Some(&listener), Vec::new())?;
    }
    Ok(listener)
}

impl Cluster {
    /// Starts all nodes. Call [`Self::ready`] to wait until the brokers are serving.
    pub async fn start(
        brokers: u16,
        controllers: u16,
        ports: Ports,
        options: BrokerOptions,
        hosting: Hosting,
        data: Option<PathBuf>,
        record: Option<PathBuf>,
    ) -> Result<Cluster, NodeError> {
        let BrokerOptions { config, settings, racks } = options;
        if let Some(dir) = &record {
            let created = std::fs::create_dir_all(dir);
            created.map_err(|error| StorageError::Io { path: dir.to_path_buf(), source: error })?;
        }
        let voter_ports = match hosting {
            Hosting::Shared => vec![0; controllers.into()],
            Hosting::Processes { .. } => free_ports(controllers)?,
        };
        let voters = voter_ports.into_iter().zip(1..).map(|(port, number)| {
            let name = || format!("controller-{number}");
            let host = if port == 0 { name() } else { LOOPBACK.to_owned() };
            voter(NodeId(CONTROLLER_ID_BASE + number), Endpoint { host: host.into(), port })
        });
        let mut cluster = Cluster {
            hosting,
            ports,
            nodes: Arc::default(),
            clock: Clock::start(),
            voters: voters.collect(),
            config,
            listener: up_listener(&settings, ports.first)?,
            settings,
            racks,
            data,
            record,
            controllers: Vec::new(),
            brokers: Vec::new(),
            services: Services::default(),
        };
        if let Some(data) = &cluster.data
            && !cluster.is_temporary()
        {
            check_controllers(data, controllers)?;
            check_brokers(data, brokers)?;
        }
        for index in 0..cluster.voters.len() {
            cluster.start_controller(index)?;
        }
        for controller in &mut cluster.controllers {
            controller.started().await?;
        }
        for number in 1..=brokers {
            let slot = match hosting {
                Hosting::Shared => Slot::Down { disk: None, reason: None },
                Hosting::Processes { .. } => Slot::Process(cluster.broker_process(number.into())),
            };
            cluster.brokers.push(slot);
        }
        for number in 1..=cluster.brokers.len() {
            cluster.start_broker(number).await?;
        }
        if cluster.has_services() {
            let endpoints = (cluster.len() + 1..).map(|number| Ports::of(ports.first, number));
            cluster.services = Services::new(endpoints, &cluster.bootstrap());
        }
        Ok(cluster)
    }

    fn is_temporary(&self) -> bool {
        matches!(self.hosting, Hosting::Processes { temporary: true, .. })
    }

    fn has_services(&self) -> bool {
        matches!(self.hosting, Hosting::Processes { with_services: true, .. })
    }

    /// Returns the path of a node's recording.
    fn recording(&self, node: &str) -> Option<PathBuf> {
        self.record.as_ref().map(|dir| dir.join(format!("{node}.rec")))
    }

    fn context(&self, node: &str) -> NodeContext {
        NodeContext {
            voters: Arc::clone(&self.voters),
            config: self.config.clone(),
            network: Network::Process(Arc::clone(&self.nodes)),
            clock: self.clock,
            record: self.recording(node),
        }
    }

    /// Returns the `broker.rack` setting of a broker, if the cluster has racks.
    fn rack(&self, number: usize) -> Option<(&'static str, Arc<str>)> {
        let index = (number - 1).checked_rem(self.racks.len())?;
        Some((known::RACK, Arc::clone(&self.racks[index])))
    }

    fn disk(&self, node: &str) -> Result<Disk, StorageError> {
        let files = |data: &PathBuf| Files::open(&data.join(node));
        let files = self.data.as_ref().map(files).transpose()?;
        Ok(files.map_or_else(Disk::default, |files| Disk::Files(Box::new(files))))
    }

    /// Builds a child process for a node, with the same command line that a user would use.
    fn child_process(
        &self,
        kind: &str,
        number: usize,
        id: NodeId,
        listen: &Endpoint,
        http_address: Option<Endpoint>,
    ) -> Child {
        let name = format!("{kind} {number}");
        let voters =
            self.voters.iter().map(|voter| format!("{}@{}", voter.key.node, voter.endpoint));
        let voters = voters.collect::<Vec<_>>().join(",");
        let dir = self.data.as_ref().expect("child processes should have a data directory");
        let node = format!("{kind}-{number}");
        let data = dir.join(&node);
        let texts = [kind, "--id", &id.to_string(), "--listen", &listen.to_string()];
        let mut args: Vec<OsString> = texts.map(Into::into).into();
        args.extend(["--voters".into(), voters.into(), "--data".into(), data.into()]);
        if let Some(file) = self.recording(&node) {
            args.extend(["--record".into(), file.into()]);
        }
        args.push("--no-setting-warnings".into());
        let is_broker = kind == "broker";
        if is_broker {
            args.extend(self.address_arguments(number).into_iter().map(OsString::from));
        }
        if self.is_temporary() {
            args.extend(["--temporary".into(), dir.into()]);
        }
        args.extend(http_address.as_ref().map(|at| format!("--http={at}").into()));
        let default = server::defaults();
        // Per-node settings, such as IDs and addresses, cannot be shared.
        let shared =
            BrokerConfig::all_names().into_iter().filter(|name| !PER_NODE_SETTINGS.contains(name));
        let set = shared.filter_map(|name| {
            let value =
                self.config.get(name).filter(|value| default.get(name).as_ref() != Some(value));
            Some((variable(name), value?))
        });
        let listener = &self.listener.name;
        let protocol = self.listener.protocol.name();
        let variables =
            self.settings.iter().filter(|(name, _)| listener_of(name).as_ref() == Some(listener));
        let variables = variables.map(|(name, given)| (variable(name), given.value.clone()));
        let mut settings: Vec<_> = set.chain(variables).collect();
        if is_broker {
            settings.extend([
                (variable("listeners"), format!("{listener}://{listen}")),
                (variable("listener.security.protocol.map"), format!("{listener}:{protocol}")),
            ]);
            settings
                .extend(self.rack(number).map(|(name, rack)| (variable(name), rack.to_string())));
        }
        // Health checks run only with services. Otherwise, a suspended broker is left alone.
        let health = if self.has_services() { http_address } else { None };
        Child::new(Program { name, args, settings, health })
    }

    /// Returns the options that tell a broker's process about --host and `advertised.listeners`.
    fn address_arguments(&self, number: usize) -> Vec<String> {
        let mut args = Vec::new();
        if self.ports.host != Ipv4Addr::LOCALHOST {
            args.push(format!("--advertise={}", self.endpoint(number)));
            // `check_listener` has made this check.
            args.push("--allow-unauthenticated".to_owned());
        }
        args.extend(self.advertised(number).map(|at| format!("--advertise-to-clients={at}")));
        args
    }

    fn broker_process(&self, number: usize) -> Child {
        let id = NodeId(i32::try_from(number).expect("the broker number should fit"));
        self.child_process(
            "broker",
            number,
            id,
            &self.ports.listen(number),
            self.ports.http_address(number),
        )
    }

    fn start_controller(&mut self, index: usize) -> Result<(), NodeError> {
        let voter = &self.voters[index];
        if let Hosting::Processes { .. } = self.hosting {
            let mut controller =
                self.child_process("controller", index + 1, voter.key.node, &voter.endpoint, None);
            controller.start(&["--with-brokers"]);
            self.controllers.push(controller);
            return Ok(());
        }
        let node = format!("controller-{}", index + 1);
        let disk = self.disk(&node)?;
        let Running { handle, node } = self.context(&node).controller(voter, disk, true)?;
        tokio::spawn(async move {
            let reason = stop_reason(node.await.ok().as_ref());
            warn(format_args!("controller {} stopped: {reason}; restart the cluster", index + 1));
        });
        self.nodes.lock().expect("no thread should panic").insert(voter.endpoint.clone(), handle);
        Ok(())
    }

    /// Returns the address at which this machine reaches a broker.
    fn endpoint(&self, number: usize) -> Endpoint {
        if self.ports.host.is_unspecified() {
            Ports::of(self.ports.first, number)
        } else {
            self.ports.listen(number)
        }
    }

    /// Returns the address that a broker gives to clients, if `advertised.listeners` sets it.
    pub fn advertised(&self, number: usize) -> Option<Endpoint> {
        let first = self.listener.advertised.as_ref()?;
        Some(Endpoint { host: Arc::clone(&first.host), ..Ports::of(first.port, number) })
    }

    /// Starts a broker with the data of its previous incarnation.
    pub async fn start_broker(&mut self, number: usize) -> Result<(), NodeError> {
        match &mut self.brokers[number - 1] {
            Slot::Up { .. } => return Ok(()),
            Slot::Process(broker) => {
                broker.start(&[]);
                return Ok(());
            }
            Slot::Down { .. } => {}
        }
        let endpoint = self.endpoint(number);
        let acceptor = acceptor(&self.settings, &listener(&self.listener, endpoint.clone()))?;
        let listener = bind(&self.ports.listen(number)).await?;
        let http_listener = http::bind(self.ports.http_address(number).as_ref()).await?;
        let mut disk = match &mut self.brokers[number - 1] {
            Slot::Down { disk, .. } => disk.take(),
            Slot::Up { .. } | Slot::Process(_) => None,
        }
        .map_or_else(|| self.disk(&format!("broker-{number}")), Ok)?;
        let id = NodeId(i32::try_from(number).expect("the broker number should fit"));
        let mut context = self.context(&format!("broker-{number}"));
        context.config.others.extend(self.rack(number));
        let advertised = self.advertised(number).map(|at| (self.listener.name.as_str().into(), at));
        let advertised = Listeners(advertised.into_iter().collect());
        let broker = match context.broker(id, endpoint.clone(), advertised, &mut disk) {
            Ok(broker) => broker,
            Err(error) => {
                // Keep the in-memory data for the next attempt.
                self.brokers[number - 1] = Slot::Down { disk: Some(disk), reason: None };
                return Err(error);
            }
        };
        self.nodes.lock().expect("no thread should panic").insert(endpoint, broker.handle.clone());
        let mut listeners = JoinSet::new();
        listeners.spawn(socket::accept(listener, broker.handle.clone(), acceptor));
        if let Some(http_listener) = http_listener {
            listeners.spawn(http::serve(http_listener, broker.handle.clone()));
        }
        self.brokers[number - 1] = Slot::Up { broker, listeners };
        Ok(())
    }

    /// Stops a broker with a controlled shutdown, which moves its leaderships first.
    pub async fn stop_broker(&mut self, number: usize) {
        let slot = &mut self.brokers[number - 1];
        if let Slot::Process(broker) = slot {
            return broker.stop(true).await;
        }
        // Already stopped: leave its disk in place.
        if matches!(slot, Slot::Down { .. }) {
            return;
        }
        let down = Slot::Down { disk: None, reason: None };
        let Slot::Up { broker, mut listeners } = std::mem::replace(slot, down) else { return };
        broker.close();
        let disk = broker.stopped().await;
        listeners.shutdown().await;
        let endpoint = self.endpoint(number);
        self.nodes.lock().expect("no thread should panic").remove(&endpoint);
        self.brokers[number - 1] = Slot::Down { disk, reason: None };
    }

    /// Waits until a broker in this process stops on its own, and logs the reason.
    pub async fn watch(&mut self) {
        let (number, ended) = poll_fn(|context| {
            let ended = (1..).zip(&mut self.brokers).find_map(|(number, slot)| match slot {
                Slot::Up { broker, .. } => match Pin::new(&mut broker.node).poll(context) {
                    Poll::Ready(ended) => Some((number, ended.ok())),
                    Poll::Pending => None,
                },
                Slot::Down { .. } | Slot::Process(_) => None,
            });
            ended.map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        let reason = stop_reason(ended.as_ref());
        let disk = ended.map(|ended| ended.disk);
        warn(format_args!("broker {number} has stopped: {reason}; {}", restart_hint(number)));
        self.nodes.lock().expect("no thread should panic").remove(&self.endpoint(number));
        self.brokers[number - 1] = Slot::Down { disk, reason: Some(reason) };
    }

    /// Stops all nodes. If `graceful` is set and the data is persistent, the shutdown is clean, so
    /// the next start skips log recovery.
    pub async fn shut_down(mut self, graceful: bool) {
        let graceful = graceful && self.data.is_some() && !self.is_temporary();
        self.services.shut_down(graceful).await;
        let mut shutdowns = JoinSet::new();
        for slot in std::mem::take(&mut self.brokers) {
            match slot {
                Slot::Up { broker, listeners } => {
                    drop(listeners);
                    if graceful {
                        broker.close()
                    } else {
                        broker.stop()
                    }
                    shutdowns.spawn(async { drop(broker.stopped().await) });
                }
                Slot::Down { .. } => {}
                Slot::Process(mut broker) => {
                    shutdowns.spawn(async move { broker.stop(graceful).await });
                }
            }
        }
        shutdowns.join_all().await;
        for mut controller in std::mem::take(&mut self.controllers) {
            controller.stop(graceful).await;
        }
    }

    pub fn is_running(&self, number: usize) -> bool {
        match &self.brokers[number - 1] {
            Slot::Up { .. } => true,
            Slot::Down { .. } => false,
            Slot::Process(broker) => broker.is_running(),
        }
    }

    /// Returns the number of brokers, including stopped ones.
    pub fn len(&self) -> usize {
        self.brokers.len()
    }

    /// Returns the combined status of the brokers, with a line for each.
    pub async fn status(&self) -> Status {
        let mut all = Status::ready("");
        for (number, slot) in (1..).zip(&self.brokers) {
            let status = match slot {
                Slot::Down { reason: None, .. } => Status::not_ready("stopped"),
                Slot::Down { reason: Some(reason), .. } => {
                    Status::not_ready(format!("stopped: {reason}; {}", restart_hint(number)))
                }
                Slot::Up { broker, .. } => broker.status().await,
                Slot::Process(broker) => broker.status().await,
            };
            all.is_ready &= status.is_ready;
            all.is_lagging |= status.is_lagging;
            all.text += &format!("broker {number} {}: {}\n", self.endpoint(number), status.text);
        }
        all
    }

    /// Waits until every broker is serving, then starts the services.
    pub async fn ready(&mut self) -> Result<(), NodeError> {
        for slot in &mut self.brokers {
            if let Slot::Process(broker) = slot {
                broker.started().await?;
            }
        }
        while !self.status().await.is_ready {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        for name in SERVICES {
            self.services.start(name).await?;
        }
        Ok(())
    }

    pub fn bootstrap(&self) -> String {
        let endpoints = (1..=self.len()).map(|number| self.endpoint(number).to_string());
        endpoints.collect::<Vec<_>>().join(",")
    }
}

/// Returns the hint for restarting a broker that stopped on its own.
fn restart_hint(number: usize) -> String {
    format!("`broker start {number}` starts it again")
}

/// Finds free ports for the controllers, which only the nodes use. They are below the ephemeral
/// range, so that a connection to a stopped controller cannot take the port as its source port.
fn free_ports(count: u16) -> Result<Vec<u16>, NodeError> {
    const PORTS: std::ops::Range<u16> = 10_000..32_000;
    let offset = u16::try_from(std::process::id() % 2_000).expect("below 2000") * 11;
    let ports = PORTS.cycle().skip(offset.into()).take(PORTS.len());
    let free = |port: &u16| std::net::TcpListener::bind((LOOPBACK, *port)).is_ok();
    let found: Vec<u16> = ports.filter(free).take(count.into()).collect();
    if found.len() == usize::from(count) { Ok(found) } else { Err(NodeError::NoControllerPorts) }
}

/// Returns whether any broker has partitions in this directory.
fn has_records(data: &Path) -> bool {
    let brokers = (1..).map(|number| data.join(format!("broker-{number}")));
    brokers.map_while(|broker| std::fs::read_dir(broker).ok()).flatten().flatten().any(|entry| {
        let name = entry.file_name();
        entry.path().is_dir() && !name.to_string_lossy().starts_with("__cluster_metadata")
    })
}

/// Checks that the number of controllers is unchanged, and that a majority still have their data.
/// Otherwise an empty controller could be elected, and the brokers would delete all their logs.
fn check_controllers(data: &Path, controllers: u16) -> Result<(), StorageError> {
    let path = data.join("controllers");
    let failed = |error| StorageError::Io { path: path.to_path_buf(), source: error };
    let is_known = match std::fs::read_to_string(&path) {
        Ok(found) if found.trim() == controllers.to_string() => true,
        Ok(found) => {
            let found = found.trim();
            return Err(StorageError::ControllerCountChanged {
                path: data.into(),
                found: found.to_string(),
            });
        }
        Err(error) if error.kind() == ErrorKind::NotFound => false,
        Err(error) => return Err(failed(error)),
    };
    let log = |number| data.join(format!("controller-{number}/__cluster_metadata-0"));
    let stored = (1..=controllers).filter(|number| log(*number).exists()).count();
    if has_records(data) && stored <= usize::from(controllers / 2) {
        return Err(StorageError::ControllersMissing { path: data.into(), stored, controllers });
    }
    if !is_known {
        create_dir(data).map_err(failed)?;
        save(&path, format!("{controllers}\n").as_bytes()).map_err(failed)?;
    }
    Ok(())
}

/// Checks that no existing broker is left out, because any of them may hold replicas.
fn check_brokers(data: &Path, brokers: u16) -> Result<(), StorageError> {
    let stored = (1..).take_while(|number| data.join(format!("broker-{number}")).exists()).count();
    if stored <= usize::from(brokers) {
        return Ok(());
    }
    Err(StorageError::TooFewBrokers { path: data.to_path_buf(), stored })
}
