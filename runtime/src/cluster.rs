//! A whole cluster: in one process, where controllers and brokers talk in memory and only brokers
//! have sockets, or with a process for each of them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::future::{Future, poll_fn};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use seedlog::config::{BrokerConfig, Voter};
use seedlog::ids::{Endpoint, Listeners, NodeId};
use seedlog_wire::Role;
use tokio::task::JoinSet;

use crate::address::LOOPBACK;
use crate::child::{Child, Program};
use crate::disk::{Disk, Files, save};
use crate::http;
use crate::log::warn;
use crate::mailbox::{Clock, Handle};
use crate::node::Network;
use crate::security::listeners::of_up;
use crate::security::{Acceptor, Connectors, Limits, Listener, Protocol};
use crate::server::{self, NodeContext, Running, voter, why};
use crate::services::{SERVICES, Services};
use crate::settings::{PER_NODE_SETTINGS, Settings, variable};
use crate::socket::{self, bind};

/// Controllers count from the next: brokers and controllers share one number space.
const BEFORE_CONTROLLERS: i32 = 1_000_000;

/// Where the nodes of a cluster run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Home {
    /// In this process.
    Shared,
    /// In a process of its own each. Whatever is `temporary` goes with them.
    Own { temporary: bool, with_services: bool },
}

/// Where the first broker is found; the others are behind it.
#[derive(Clone, Copy, Debug)]
pub struct Ports {
    pub first: u16,
    /// Of its pages.
    pub http: Option<u16>,
}

impl Ports {
    fn of(first: u16, number: usize) -> Endpoint {
        let offset = u16::try_from(number - 1).expect("brokers are few");
        Endpoint { host: LOOPBACK.into(), port: first + offset }
    }

    fn pages(self, number: usize) -> Option<Endpoint> {
        self.http.map(|first| Ports::of(first, number))
    }
}

/// Runs brokers 1..=n, on consecutive ports, and their controllers.
pub struct Cluster {
    home: Home,
    at: Ports,
    nodes: Arc<Mutex<BTreeMap<Endpoint, Handle>>>,
    clock: Clock,
    voters: Arc<[Voter]>,
    config: BrokerConfig,
    settings: Settings,
    /// What each broker's listener is called, and what is spoken there.
    listener: (String, Protocol),
    /// Where every node has a directory; none: in memory.
    data: Option<PathBuf>,
    /// Where every node has a file with what it is given and does.
    record: Option<PathBuf>,
    /// Those with a process of their own.
    controllers: Vec<Child>,
    brokers: Vec<Slot>,
    pub services: Services,
}

enum Slot {
    Up {
        broker: Running,
        /// Ended with this.
        listeners: JoinSet<()>,
    },
    Down {
        /// None: what is in files is opened anew.
        disk: Option<Disk>,
        /// What has ended it, if nobody did.
        why: Option<&'static str>,
    },
    /// Up or down.
    Apart(Child),
}

/// What the brokers of such a cluster are set to unless a user says otherwise.
pub fn defaults(brokers: u16) -> BrokerConfig {
    let replicas = i16::try_from(brokers.min(3)).expect("at most three");
    BrokerConfig {
        default_replication_factor: replicas,
        offsets_topic_replication_factor: replicas,
        transaction_log_replication_factor: replicas,
        transaction_log_min_isr: u32::from(brokers.min(2)),
        ..server::defaults()
    }
}

/// The listener of one broker.
fn listener((name, protocol): &(String, Protocol), at: Endpoint) -> Listener {
    Listener { name: name.as_str().into(), protocol: *protocol, found: at.clone(), at }
}

/// The way in there.
fn acceptor(settings: &Settings, listener: &Listener) -> Result<Acceptor, String> {
    let limits = Arc::new(Limits::read(settings)?);
    Acceptor::new(settings, listener, Role::Broker, &limits, false)
}

/// Refuses what would keep every broker's listener closed, to clients or to the other processes of
/// the cluster.
pub fn check_listener(
    settings: &Settings,
    (processes, services): (bool, bool),
) -> Result<(), String> {
    let nowhere = Endpoint { host: LOOPBACK.into(), port: 0 };
    let listener = listener(&of_up(settings)?, nowhere);
    acceptor(settings, &listener)?;
    if services && listener.protocol != Protocol::Plaintext {
        let protocol = listener.protocol.name();
        return Err(format!("--services come to brokers by PLAINTEXT only, and not by {protocol}"));
    }
    if processes {
        Connectors::of_node(settings, Some(&listener), Vec::new())?;
    }
    Ok(())
}

impl Cluster {
    /// Starts everything; the brokers serve once [`Self::ready`] says so.
    pub async fn start(
        brokers: u16,
        controllers: u16,
        at: Ports,
        (config, settings): (BrokerConfig, Settings),
        home: Home,
        data: Option<PathBuf>,
        record: Option<PathBuf>,
    ) -> Result<Cluster, String> {
        if let Some(dir) = &record {
            let made = std::fs::create_dir_all(dir);
            made.map_err(|error| format!("{}: {error}", dir.display()))?;
        }
        let ports = match home {
            Home::Shared => vec![0; controllers.into()],
            Home::Own { .. } => free_ports(controllers)?,
        };
        let voters = ports.into_iter().zip(1..).map(|(port, number)| {
            let name = || format!("controller-{number}");
            let host = if port == 0 { name() } else { LOOPBACK.to_owned() };
            voter(NodeId(BEFORE_CONTROLLERS + number), Endpoint { host: host.into(), port })
        });
        let mut cluster = Cluster {
            home,
            at,
            nodes: Arc::default(),
            clock: Clock::start(),
            voters: voters.collect(),
            config,
            listener: of_up(&settings)?,
            settings,
            data,
            record,
            controllers: Vec::new(),
            brokers: Vec::new(),
            services: Services::default(),
        };
        if let Some(data) = cluster.data.as_ref().filter(|_| !cluster.is_temporary()) {
            check_controllers(data, controllers)?;
            check_brokers(data, brokers)?;
        }
        for index in 0..cluster.voters.len() {
            cluster.start_controller(index)?;
        }
        for controller in &mut cluster.controllers {
            controller.there().await?;
        }
        for number in 1..=brokers {
            let slot = match home {
                Home::Shared => Slot::Down { disk: None, why: None },
                Home::Own { .. } => Slot::Apart(cluster.broker_apart(number.into())),
            };
            cluster.brokers.push(slot);
        }
        for number in 1..=cluster.brokers.len() {
            cluster.start_broker(number).await?;
        }
        if cluster.has_services() {
            let behind = (cluster.len() + 1..).map(|number| cluster.endpoint(number));
            cluster.services = Services::new(behind, &cluster.bootstrap());
        }
        Ok(cluster)
    }

    fn is_temporary(&self) -> bool {
        matches!(self.home, Home::Own { temporary: true, .. })
    }

    fn has_services(&self) -> bool {
        matches!(self.home, Home::Own { with_services: true, .. })
    }

    /// The file that keeps what a node is given and does.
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

    fn disk(&self, node: &str) -> Result<Disk, String> {
        let files = |data: &PathBuf| Files::open(&data.join(node));
        let files = self.data.as_ref().map(files).transpose()?;
        Ok(files.map_or_else(Disk::default, |files| Disk::Files(Box::new(files))))
    }

    /// A node as a process of its own, as a user would start it.
    fn apart(
        &self,
        kind: &str,
        number: usize,
        id: NodeId,
        listen: &Endpoint,
        pages: Option<Endpoint>,
    ) -> Child {
        let name = format!("{kind} {number}");
        let voters =
            self.voters.iter().map(|voter| format!("{}@{}", voter.key.node, voter.endpoint));
        let voters = voters.collect::<Vec<_>>().join(",");
        let room = self.data.as_ref().expect("processes need a directory");
        let node = format!("{kind}-{number}");
        let data = room.join(&node);
        let texts = [kind, "--id", &id.to_string(), "--listen", &listen.to_string()];
        let mut args: Vec<OsString> = texts.map(Into::into).into();
        args.extend(["--voters".into(), voters.into(), "--data".into(), data.into()]);
        if let Some(file) = self.recording(&node) {
            args.extend(["--record".into(), file.into()]);
        }
        args.push("--told".into());
        if self.is_temporary() {
            args.extend(["--temporary".into(), room.into()]);
        }
        args.extend(pages.as_ref().map(|at| format!("--http={at}").into()));
        let default = server::defaults();
        // What says who a node is, or where it is found, cannot be the same for all.
        let of_all =
            BrokerConfig::all_names().into_iter().filter(|name| !PER_NODE_SETTINGS.contains(name));
        let set = of_all.filter_map(|name| {
            let value = self.config.get(name).filter(|own| default.get(name).as_ref() != Some(own));
            Some((variable(name), value?))
        });
        let of_listeners = self.settings.of_listeners();
        let own = of_listeners.map(|(name, value)| (variable(name), value.to_owned()));
        let (listener, protocol) = (&self.listener.0, self.listener.1.name());
        let of_brokers = [
            ("listeners", format!("{listener}://{listen}")),
            ("listener.security.protocol.map", format!("{listener}:{protocol}")),
        ];
        let is_broker = kind == "broker";
        let of_brokers = of_brokers.into_iter().filter(|_| is_broker);
        let of_brokers = of_brokers.map(|(name, value)| (variable(name), value));
        let settings = set.chain(own).chain(of_brokers).collect();
        // Without services, a broker that somebody has paused stays so.
        let health = pages.filter(|_| self.has_services());
        Child::new(Program { name, args, settings, health })
    }

    fn broker_apart(&self, number: usize) -> Child {
        let id = NodeId(i32::try_from(number).expect("brokers are few"));
        self.apart("broker", number, id, &self.endpoint(number), self.at.pages(number))
    }

    fn start_controller(&mut self, index: usize) -> Result<(), String> {
        let own = &self.voters[index];
        if let Home::Own { .. } = self.home {
            let mut controller =
                self.apart("controller", index + 1, own.key.node, &own.endpoint, None);
            controller.start(&["--with-brokers"]);
            self.controllers.push(controller);
            return Ok(());
        }
        let node = format!("controller-{}", index + 1);
        let disk = self.disk(&node)?;
        let Running { handle, node } = self.context(&node).controller(own, disk, true)?;
        tokio::spawn(async move {
            let why = why(node.await.ok().as_ref());
            warn(format_args!(
                "controller {} has stopped: {why}; end this cluster and start it again",
                index + 1
            ));
        });
        self.nodes.lock().expect("no panic").insert(own.endpoint.clone(), handle);
        Ok(())
    }

    fn endpoint(&self, number: usize) -> Endpoint {
        Ports::of(self.at.first, number)
    }

    /// Starts a broker over what its last incarnation left.
    pub async fn start_broker(&mut self, number: usize) -> Result<(), String> {
        match &mut self.brokers[number - 1] {
            Slot::Up { .. } => return Ok(()),
            Slot::Apart(broker) => {
                broker.start(&[]);
                return Ok(());
            }
            Slot::Down { .. } => {}
        }
        let endpoint = self.endpoint(number);
        let acceptor = acceptor(&self.settings, &listener(&self.listener, endpoint.clone()))?;
        let listener = bind(&endpoint).await?;
        let pages = http::bind(self.at.pages(number).as_ref()).await?;
        let mut disk = match &mut self.brokers[number - 1] {
            Slot::Down { disk, .. } => disk.take(),
            Slot::Up { .. } | Slot::Apart(_) => None,
        }
        .map_or_else(|| self.disk(&format!("broker-{number}")), Ok)?;
        let id = NodeId(i32::try_from(number).expect("brokers are few"));
        let context = self.context(&format!("broker-{number}"));
        let found = (endpoint.clone(), Listeners::default());
        let broker = match context.broker(id, found, &mut disk) {
            Ok(broker) => broker,
            Err(error) => {
                // What is in memory is there for the next try.
                self.brokers[number - 1] = Slot::Down { disk: Some(disk), why: None };
                return Err(error);
            }
        };
        self.nodes.lock().expect("no panic").insert(endpoint, broker.handle.clone());
        let mut listeners = JoinSet::new();
        listeners.spawn(socket::accept(listener, broker.handle.clone(), acceptor));
        if let Some(pages) = pages {
            listeners.spawn(http::serve(pages, broker.handle.clone()));
        }
        self.brokers[number - 1] = Slot::Up { broker, listeners };
        Ok(())
    }

    /// Shuts a broker down in order: it hands over what it leads, then stops.
    pub async fn stop_broker(&mut self, number: usize) {
        let slot = &mut self.brokers[number - 1];
        if let Slot::Apart(broker) = slot {
            return broker.stop(true).await;
        }
        // Its disk stays where it is.
        if matches!(slot, Slot::Down { .. }) {
            return;
        }
        let down = Slot::Down { disk: None, why: None };
        let Slot::Up { broker, mut listeners } = std::mem::replace(slot, down) else { return };
        broker.close();
        let disk = broker.stopped().await;
        listeners.shutdown().await;
        let endpoint = self.endpoint(number);
        self.nodes.lock().expect("no panic").remove(&endpoint);
        self.brokers[number - 1] = Slot::Down { disk, why: None };
    }

    /// Waits until a broker of this process has stopped by itself, and says so.
    pub async fn watch(&mut self) {
        let (number, ended) = poll_fn(|context| {
            let ended = (1..).zip(&mut self.brokers).find_map(|(number, slot)| match slot {
                Slot::Up { broker, .. } => match Pin::new(&mut broker.node).poll(context) {
                    Poll::Ready(ended) => Some((number, ended.ok())),
                    Poll::Pending => None,
                },
                Slot::Down { .. } | Slot::Apart(_) => None,
            });
            ended.map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        let (why, disk) = (why(ended.as_ref()), ended.map(|ended| ended.disk));
        warn(format_args!("broker {number} has stopped: {why}; {}", cure(number)));
        self.nodes.lock().expect("no panic").remove(&self.endpoint(number));
        self.brokers[number - 1] = Slot::Down { disk, why: Some(why) };
    }

    /// Ends all nodes: `in_order` if something is kept, which the next start then need not look at.
    pub async fn end(mut self, in_order: bool) {
        let in_order = in_order && self.data.is_some() && !self.is_temporary();
        self.services.end(in_order).await;
        let mut ending = JoinSet::new();
        for slot in std::mem::take(&mut self.brokers) {
            match slot {
                Slot::Up { broker, listeners } => {
                    drop(listeners);
                    if in_order {
                        broker.close()
                    } else {
                        broker.stop()
                    }
                    ending.spawn(async { drop(broker.stopped().await) });
                }
                Slot::Down { .. } => {}
                Slot::Apart(mut broker) => {
                    ending.spawn(async move { broker.stop(in_order).await });
                }
            }
        }
        ending.join_all().await;
        for mut controller in std::mem::take(&mut self.controllers) {
            controller.stop(in_order).await;
        }
    }

    pub fn runs(&self, number: usize) -> bool {
        match &self.brokers[number - 1] {
            Slot::Up { .. } => true,
            Slot::Down { .. } => false,
            Slot::Apart(broker) => broker.runs(),
        }
    }

    /// How many brokers there are, running or not.
    pub fn len(&self) -> usize {
        self.brokers.len()
    }

    /// A line for each broker, and whether all of them serve.
    pub async fn status(&self) -> (bool, String) {
        let (mut all, mut lines) = (true, String::new());
        for (number, slot) in (1..).zip(&self.brokers) {
            let (serves, text) = match slot {
                Slot::Down { why: None, .. } => (false, "stopped".to_owned()),
                Slot::Down { why: Some(why), .. } => {
                    (false, format!("stopped: {why}; {}", cure(number)))
                }
                Slot::Up { broker, .. } => broker.status().await,
                Slot::Apart(broker) => broker.status().await,
            };
            all &= serves;
            lines += &format!("broker {number} {}: {text}\n", self.endpoint(number));
        }
        (all, lines)
    }

    /// Waits until every broker serves, and starts the services.
    pub async fn ready(&mut self) -> Result<(), String> {
        for slot in &mut self.brokers {
            if let Slot::Apart(broker) = slot {
                broker.there().await?;
            }
        }
        while !self.status().await.0 {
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

/// What helps a broker that has stopped by itself.
fn cure(number: usize) -> String {
    format!("`broker start {number}` starts it again")
}

/// Ports for controllers, which are nobody else's business. They are below those that the system
/// gives to clients: one that dials a controller that is down must not end up on its port.
fn free_ports(count: u16) -> Result<Vec<u16>, String> {
    const PORTS: std::ops::Range<u16> = 10_000..32_000;
    let offset = u16::try_from(std::process::id() % 2_000).expect("below 2000") * 11;
    let ports = PORTS.cycle().skip(offset.into()).take(PORTS.len());
    let free = |port: &u16| std::net::TcpListener::bind((LOOPBACK, *port)).is_ok();
    let found: Vec<u16> = ports.filter(free).take(count.into()).collect();
    if found.len() == usize::from(count) { Ok(found) } else { Err("no port is free".to_owned()) }
}

/// Whether brokers keep partitions there.
fn has_records(data: &Path) -> bool {
    let brokers = (1..).map(|number| data.join(format!("broker-{number}")));
    brokers.map_while(|broker| std::fs::read_dir(broker).ok()).flatten().flatten().any(|entry| {
        let name = entry.file_name();
        entry.path().is_dir() && !name.to_string_lossy().starts_with("__cluster_metadata")
    })
}

/// A quorum keeps its number of voters: others might elect one that knows nothing. Brokers would
/// remove all records of which that knows nothing.
fn check_controllers(data: &Path, controllers: u16) -> Result<(), String> {
    let (path, shown) = (data.join("controllers"), data.display());
    let failed = |error| format!("{}: {error}", path.display());
    let is_known = match std::fs::read_to_string(&path) {
        Ok(found) if found.trim() == controllers.to_string() => true,
        Ok(found) => {
            let found = found.trim();
            return Err(format!(
                "{shown} was made with --controllers {found}: start it with that, or name another \
                 directory"
            ));
        }
        Err(error) if error.kind() == ErrorKind::NotFound => false,
        Err(error) => return Err(failed(error)),
    };
    let log = |number| data.join(format!("controller-{number}/__cluster_metadata-0"));
    let there = (1..=controllers).filter(|number| log(*number).exists()).count();
    if has_records(data) && there <= usize::from(controllers / 2) {
        return Err(format!(
            "{shown}: the brokers there have records, and {there} of {controllers} controllers \
             their directories (controller-1, ..), without which the records would be removed: put \
             these back, or name another directory"
        ));
    }
    if !is_known {
        std::fs::create_dir_all(data).map_err(failed)?;
        save(&path, format!("{controllers}\n").as_bytes()).map_err(failed)?;
    }
    Ok(())
}

/// Partitions may have their records on any broker that there was.
fn check_brokers(data: &Path, brokers: u16) -> Result<(), String> {
    let there = (1..).take_while(|number| data.join(format!("broker-{number}")).exists()).count();
    if there <= usize::from(brokers) {
        return Ok(());
    }
    Err(format!(
        "{} has the records of {there} brokers: start it with --brokers {there} or more, or name \
         another directory",
        data.display()
    ))
}
