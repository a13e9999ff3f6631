//! Starts a controller or a broker on a disk, with either transport.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use seedlog::broker::{Broker, BrokerSetup};
use seedlog::config::{BrokerConfig, ControllerConfig, QuorumConfig, ServerConfig, Voter};
use seedlog::controller::{Controller, ControllerSetup};
use seedlog::defect::Defects;
use seedlog::format::MetaProperties;
use seedlog::ids::{CallId, Endpoint, Listeners, NodeId, Uuid};
use seedlog::machine::{Effect, FileKey, Input, Survived};
use seedlog::message::raft::ReplicaKey;
use seedlog::op::Op;
use seedlog_recording::{CODECS, Setup, Start};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;

use crate::disk::Disk;
use crate::entropy::seed;
use crate::error::{NodeError, StorageError};
use crate::mailbox::{Clock, Handle, NodeMessage};
use crate::metrics::Metrics;
use crate::node::{Network, Node, View};
use crate::recorder::Recorder;
use crate::status::Status;

/// No cluster ID is configured, so the controllers generate one.
const CLUSTER_ID: &str = "";
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the default server settings. The heartbeat interval is shorter than Kafka's, which would
/// often delay startup by two seconds: the first heartbeat is sent before the broker has caught up
/// with the metadata.
pub fn defaults() -> BrokerConfig {
    BrokerConfig {
        auto_create_topics: true,
        fetch_session_slots: 1_000,
        broker_heartbeat_interval: Duration::from_millis(100),
        ..BrokerConfig::default()
    }
}

/// Builds the voter entry of a controller. Nodes are not configured with each other's directory
/// IDs, so the ID is derived from the node ID.
pub fn voter(node: NodeId, endpoint: Endpoint) -> Voter {
    let number = node.0.wrapping_sub(1_000_000).cast_unsigned();
    Voter { key: ReplicaKey { node, directory: Uuid([0x5eed, 0, 0, number]) }, endpoint }
}

/// The inputs that a node needs to start.
pub struct NodeContext {
    pub voters: Arc<[Voter]>,
    /// The broker settings. Controllers derive their settings from these.
    pub config: BrokerConfig,
    pub network: Network,
    pub clock: Clock,
    /// The file in which to record the node's inputs and effects.
    pub record: Option<PathBuf>,
}

/// A running node. Its task returns the disk when it stops.
pub struct Running {
    pub handle: Handle,
    pub node: JoinHandle<Ended>,
}

/// The result of a node that stopped without panicking.
pub struct Ended {
    pub disk: Disk,
    /// See [`Broker::is_replaced`].
    pub is_replaced: bool,
}

/// Returns why a node stopped on its own.
pub fn stop_reason(ended: Option<&Ended>) -> &'static str {
    match ended {
        Some(Ended { is_replaced: true, .. }) => "another process has registered with its node.id",
        Some(_) => "its disk has failed",
        None => "it panicked, which is a bug in seedlog",
    }
}

/// Rejects the data directory of another node, whose records this node would delete.
fn check_owner(disk_state: &Survived, node: NodeId) -> Result<(), StorageError> {
    let Some(file) = disk_state.file(FileKey::MetaProperties) else { return Ok(()) };
    match MetaProperties::decode(file) {
        Some(found) if found.node == node => Ok(()),
        Some(found) => Err(StorageError::OtherOwner { owner: found.node, node }),
        None => Err(StorageError::CorruptMetaProperties),
    }
}

impl NodeContext {
    /// Checks that an authorizer has super users. Nodes that connect over sockets need to be
    /// authorized before any ACL can exist.
    fn check_access(&self) -> Result<(), NodeError> {
        let is_only_node =
            matches!(self.network, Network::Sockets(_)) && self.config.authorizer().is_some();
        if is_only_node && self.config.super_users.0.is_empty() {
            return Err(NodeError::NoSuperUsers);
        }
        Ok(())
    }

    fn server(&self, node: NodeId, endpoint: Endpoint, listeners: Listeners) -> ServerConfig {
        let mut quorum = QuorumConfig::default();
        quorum.follow(&self.config);
        ServerConfig {
            node,
            cluster_id: CLUSTER_ID.into(),
            endpoint,
            listeners,
            rack: None,
            voters: Arc::clone(&self.voters),
            quorum,
            defects: Defects::NONE,
        }
    }

    fn recorder(
        &self,
        setup: Setup,
        seed: [u8; 32],
        disk_state: &Survived,
    ) -> Result<Recorder, StorageError> {
        let Some(path) = &self.record else { return Ok(Recorder::default()) };
        let release = env!("CARGO_PKG_VERSION").to_owned();
        let disk_state = disk_state.clone();
        Recorder::open(path, Start { release, setup, seed, survived: disk_state })
    }

    /// Starts a controller. `with_brokers` means that all brokers are restarting too, so their old
    /// registrations are stale.
    pub fn controller(
        self,
        voter: &Voter,
        mut disk: Disk,
        with_brokers: bool,
    ) -> Result<Running, NodeError> {
        self.check_access()?;
        let Voter { key: ReplicaKey { node, directory }, endpoint } = voter.clone();
        let (mailbox, inbox) = mpsc::unbounded_channel();
        if let Disk::Files(files) = &mut disk {
            files.is_only_voter = self.voters.len() == 1;
        }
        let mut disk_state = disk.recover(&mailbox)?;
        check_owner(&disk_state, node)?;
        if disk_state.file(FileKey::MetaProperties).is_none() {
            let properties = MetaProperties { cluster_id: CLUSTER_ID.into(), node, directory };
            let file = FileKey::MetaProperties;
            let value = properties.encode();
            disk.execute(Effect::Save { file, value: value.clone() })
                .expect("saving a file is a disk effect");
            disk_state.files.insert(0, (file, value));
        }
        let mut controller = ControllerConfig {
            default_replication_factor: self.config.default_replication_factor,
            num_partitions: self.config.num_partitions,
            authorizer_class: self.config.authorizer_class,
            super_users: self.config.super_users.clone(),
            allow_everyone_if_no_acl: self.config.allow_everyone_if_no_acl,
            ..ControllerConfig::default()
        };
        controller.follow(&self.config);
        let server = self.server(node, endpoint, Listeners::default());
        let setup = Arc::new(ControllerSetup { server, controller, with_brokers });
        let seed = seed();
        let recorder = self.recorder(Setup::Controller(Arc::clone(&setup)), seed, &disk_state)?;
        let (outcome_tx, _) = mpsc::unbounded_channel();
        let handle = Handle::new(mailbox.clone());
        let view = View {
            name: format!("controller {node}"),
            status: controller_status,
            metrics: Metrics::of_controller,
            credential: |_, _, _| None,
        };
        let mut node = Node::new(mailbox, disk, self.network, self.clock, view, outcome_tx);
        node.recorder = recorder;
        let start = move |now, out: &mut _| Controller::start(&setup, seed, now, disk_state, out);
        let ended = async { Ended { disk: node.run(start, inbox).await.0, is_replaced: false } };
        Ok(Running { handle, node: tokio::spawn(ended) })
    }

    /// Starts a broker with the data on `disk`, and takes the disk on success. `endpoint` is the
    /// advertised inter-broker address, and `listeners` has the other advertised addresses.
    pub fn broker(
        self,
        node: NodeId,
        endpoint: Endpoint,
        listeners: Listeners,
        disk: &mut Disk,
    ) -> Result<Running, NodeError> {
        self.check_access()?;
        let (mailbox, inbox) = mpsc::unbounded_channel();
        let mut disk_state = disk.recover(&mailbox)?;
        check_owner(&disk_state, node)?;
        if disk_state.file(FileKey::MetaProperties).is_none() {
            disk_state.files.push((FileKey::NEW_DISK, bytes::Bytes::new()));
            disk_state.files.sort_by_key(|(file, _)| *file);
        }
        let rack = self.config.rack();
        let server = Arc::new(ServerConfig { rack, ..self.server(node, endpoint, listeners) });
        let setup = Arc::new(BrokerSetup { server, broker: self.config.clone() });
        let seed = seed();
        let recorder = self.recorder(Setup::Broker(Arc::clone(&setup)), seed, &disk_state)?;
        let disk = std::mem::take(disk);
        let (outcome_tx, _) = mpsc::unbounded_channel();
        let handle = Handle::new(mailbox.clone());
        let view = View {
            name: format!("broker {node}"),
            status: broker_status,
            metrics: Metrics::of_broker,
            credential: |broker, user, mechanism| broker.scram_credential(user, mechanism).cloned(),
        };
        let mut node = Node::new(mailbox, disk, self.network, self.clock, view, outcome_tx);
        node.recorder = recorder;
        let start = move |now, out: &mut _| {
            Broker::start(&setup, seed, now, disk_state, out).with_codecs(CODECS)
        };
        let ended = async {
            let (disk, broker) = node.run(start, inbox).await;
            Ended { disk, is_replaced: broker.is_replaced() }
        };
        Ok(Running { handle, node: tokio::spawn(ended) })
    }
}

impl Running {
    pub async fn status(&self) -> Status {
        let (sender, reply) = oneshot::channel();
        let _ = self.handle.mailbox.send(NodeMessage::Inspect(sender));
        reply.await.unwrap_or(Status::not_ready("failed"))
    }

    /// Starts a broker's controlled shutdown.
    pub fn close(&self) {
        let close = Input::Call { call: CallId(0), op: Arc::new(Op::Close) };
        let _ = self.handle.mailbox.send(NodeMessage::Input(close));
    }

    /// Stops the node immediately, like a crash.
    pub fn stop(&self) {
        let _ = self.handle.mailbox.send(NodeMessage::Stop);
    }

    /// Waits for the node to stop, and forces it after a timeout. Returns its disk unless it
    /// panicked.
    pub async fn stopped(mut self) -> Option<Disk> {
        let ended = match tokio::time::timeout(SHUTDOWN_TIMEOUT, &mut self.node).await {
            Ok(ended) => ended,
            Err(_) => {
                self.stop();
                self.node.await
            }
        };
        ended.ok().map(|ended| ended.disk)
    }
}

fn controller_status(controller: &Controller) -> Status {
    let raft = controller.raft();
    match raft.leader() {
        Some(leader) if leader == raft.key().node => Status::ready("leads the quorum"),
        Some(leader) => Status::ready(format!("follows controller {leader}")),
        None => Status::not_ready("knows no leader"),
    }
}

fn broker_status(broker: &Broker) -> Status {
    let image = broker.image();
    let node = broker.setup().server.node;
    // Ignore the registration of a previous incarnation.
    let known = image.brokers.get(&node);
    let known = known.is_some_and(|known| !known.fenced && known.epoch == broker.epoch());
    let led = image.topics.values().flat_map(|topic| {
        let partitions = topic.partitions.iter().zip(0..);
        let led = partitions.filter(|(partition, _)| partition.leader == node);
        led.map(|(_, index)| format!("{}-{index}", topic.name))
    });
    let led: Vec<String> = led.collect();
    let state = if known { "serving" } else { "starting" };
    let behind = image.partitions().filter(|(_, partition)| {
        partition.replicas.contains(&node) && !partition.isr.contains(&node)
    });
    let lagging = behind.count();
    let behind = match lagging {
        0 => String::new(),
        count => format!(", behind in {count} partitions"),
    };
    let text = format!("{state}, leads [{}]{behind}", led.join(" "));
    Status { is_ready: known, is_lagging: lagging > 0, text }
}
