//! Builds a world from a scenario: configures every process, and formats the disk of every server.

use std::sync::Arc;

use bytes::Bytes;
use seedlog::broker::BrokerSetup;
use seedlog::client::{AdminSetup, ConsumerSetup, GroupSetup, ProducerSetup, SPACE};
use seedlog::config::{ConsumerConfig, Pair, ProducerConfig, ServerConfig, Voter};
use seedlog::controller::ControllerSetup;
use seedlog::defect::Defect;
use seedlog::format::MetaProperties;
use seedlog::ids::{Endpoint, NodeId, Uuid};
use seedlog::machine::FileKey;
use seedlog::message::raft::ReplicaKey;
use seedlog::message::transaction::TransactionVersion;
use seedlog_world::{NetworkFaults, ProcessId, Seed, World, WorldConfig};

use super::{Process, Setup};
use crate::app::HostSetup;
use crate::scenario::script::{Names, NodeExpr, ProcessName, ProcessSet, Role};
use crate::scenario::{CONTROLLER_BASE, Scenario};

/// The number of processes of each role. It determines the id and name of every process.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Includes the brokers that a script adds.
    pub brokers: u32,
    pub controllers: u32,
    pub producers: u32,
    pub consumers: u32,
    pub stores: u32,
    pub feeds: u32,
    pub apps: u32,
}

impl Cluster {
    /// The cluster id that every disk is formatted with.
    pub const ID: &str = "seedlog";

    #[must_use]
    pub fn of(scenario: &Scenario) -> Self {
        Cluster {
            brokers: scenario.cluster.brokers + scenario.cluster.added,
            controllers: scenario.cluster.controllers,
            producers: scenario.workload.producers,
            consumers: scenario.workload.consumers,
            stores: u32::from(scenario.store.is_some()),
            feeds: scenario.feed_processes(),
            apps: scenario.app_processes(),
        }
    }

    /// Returns the process names that scripts can use.
    #[must_use]
    pub fn names(&self) -> Names {
        let Cluster { brokers, controllers, producers, consumers, stores, feeds, apps } = *self;
        Names { brokers, controllers, producers, consumers, stores, feeds, apps }
    }

    /// Returns the id of the first process with this role.
    fn base(&self, role: Role) -> u32 {
        match role {
            Role::Broker => 0,
            Role::Controller => self.brokers,
            Role::Producer => self.brokers + self.controllers,
            Role::Consumer => self.brokers + self.controllers + self.producers,
            Role::Admin => self.base(Role::Consumer) + self.consumers,
            Role::Store => self.base(Role::Admin) + 1,
            Role::Feed => self.base(Role::Store) + self.stores,
            Role::App => self.base(Role::Feed) + self.feeds,
        }
    }

    #[must_use]
    #[inline]
    pub fn count(&self, role: Role) -> u32 {
        match role {
            Role::Broker => self.brokers,
            Role::Controller => self.controllers,
            Role::Producer => self.producers,
            Role::Consumer => self.consumers,
            Role::Admin => 1,
            Role::Store => self.stores,
            Role::Feed => self.feeds,
            Role::App => self.apps,
        }
    }

    #[must_use]
    pub fn process(&self, name: ProcessName) -> ProcessId {
        ProcessId(self.base(name.role) + name.number - 1)
    }

    #[must_use]
    #[inline]
    pub fn who(&self, process: ProcessId) -> ProcessName {
        let mut number = process.0;
        for role in [
            Role::Broker,
            Role::Controller,
            Role::Producer,
            Role::Consumer,
            Role::Admin,
            Role::Store,
            Role::Feed,
        ] {
            let count = self.count(role);
            if number < count {
                return ProcessName { role, number: number + 1 };
            }
            number -= count;
        }
        ProcessName { role: Role::App, number: number + 1 }
    }

    /// Returns the script expression for a process.
    #[must_use]
    pub fn node_expr(&self, process: ProcessId) -> NodeExpr {
        NodeExpr::Who(self.who(process))
    }

    /// Returns the script expression for a set with only this process.
    #[must_use]
    pub fn only(&self, process: ProcessId) -> ProcessSet {
        ProcessSet::Nodes(vec![self.node_expr(process)])
    }

    pub fn all(&self, role: Role) -> impl Iterator<Item = ProcessId> + use<> {
        let base = self.base(role);
        (base..base + self.count(role)).map(ProcessId)
    }

    /// Returns the brokers and controllers.
    pub fn servers(&self) -> impl Iterator<Item = ProcessId> + use<> {
        (0..self.brokers + self.controllers).map(ProcessId)
    }

    /// Returns the producers, consumers, admin client, stores, feeds and applications.
    pub fn clients(&self) -> impl Iterator<Item = ProcessId> + use<> {
        (self.base(Role::Producer)..self.processes()).map(ProcessId)
    }

    pub fn everybody(&self) -> impl Iterator<Item = ProcessId> + use<> {
        (0..self.processes()).map(ProcessId)
    }

    fn processes(&self) -> u32 {
        self.base(Role::App) + self.apps
    }

    #[must_use]
    pub fn admin(&self) -> ProcessId {
        ProcessId(self.base(Role::Admin))
    }

    /// Returns the node id of a server.
    #[must_use]
    #[inline]
    pub fn node(&self, process: ProcessId) -> Option<NodeId> {
        let (base, index) = match process.0.checked_sub(self.brokers) {
            None => (0, process.0),
            Some(index) if index < self.controllers => (CONTROLLER_BASE, index),
            Some(_) => return None,
        };
        Some(NodeId(base + index.cast_signed() + 1))
    }

    /// Returns the process with this node id.
    #[must_use]
    pub fn of_node(&self, node: NodeId) -> Option<ProcessId> {
        let number = |id: i32| u32::try_from(id).ok().filter(|number| *number > 0);
        let name = match number(node.0 - CONTROLLER_BASE) {
            Some(number) => ProcessName { role: Role::Controller, number },
            None => ProcessName { role: Role::Broker, number: number(node.0)? },
        };
        (name.number <= self.count(name.role)).then(|| self.process(name))
    }

    /// Returns the `meta.properties` of a server. Each formatting gives a new directory id.
    #[must_use]
    pub fn format(&self, seed: Seed, process: ProcessId, times_formatted: u64) -> Option<Bytes> {
        let node = self.node(process)?;
        let directory = directory(seed, node, times_formatted);
        Some(MetaProperties { cluster_id: Self::ID.into(), node, directory }.encode())
    }
}

fn directory(seed: Seed, node: NodeId, times_formatted: u64) -> Uuid {
    let entity = u64::try_from(node.0).expect("nodes have positive ids");
    let bytes = seed.bytes("directory", entity, times_formatted);
    let mut rng = seedlog::rng::Rng::new(bytes);
    let mut uuid = [0; 16];
    uuid[..8].copy_from_slice(&rng.next_u64().to_be_bytes());
    uuid[8..].copy_from_slice(&rng.next_u64().to_be_bytes());
    Uuid::from_bytes(uuid)
}

fn endpoint(name: &str) -> Endpoint {
    Endpoint { host: name.into(), port: 9092 }
}

/// Returns the network and disk settings of a scenario, without faults.
#[must_use]
pub fn world_config(scenario: &Scenario) -> WorldConfig {
    let mut config = WorldConfig::default();
    config.network = NetworkFaults { latency: scenario.network.delay, ..config.network };
    config.disk.flush = scenario.disk.flush;
    config.disk.save = scenario.disk.save;
    config.disk.load = scenario.disk.load;
    config.disk.torn_saves = scenario.defects.has(Defect::CheckpointNotFsynced);
    config
}

/// Returns a world with all processes of a scenario, not yet started, and their roles.
#[must_use]
pub fn build(scenario: &Scenario, seed: Seed) -> (World<Process>, Cluster) {
    let cluster = Cluster::of(scenario);
    let mut world = World::new(seed, world_config(scenario));
    for process in cluster.everybody() {
        let name = cluster.who(process).to_string();
        let added = world.add(&name, setup(scenario, &cluster, seed, process));
        assert_eq!(added, process, "processes are numbered in the order in which they are added");
        if let Some(format) = cluster.format(seed, process, 0) {
            world.format(process, FileKey::MetaProperties, format);
        }
        if cluster.who(process).role == Role::Broker {
            world.set_capacity(process, scenario.disk.capacity);
        }
    }
    (world, cluster)
}

/// Changes settings of a process, from its next start on.
///
/// # Errors
/// Returns a one-line message if a setting is invalid for the process.
pub fn reconfigure(
    scenario: &Scenario,
    world: &mut World<Process>,
    process: ProcessId,
    settings: &[Pair],
) -> Result<(), String> {
    let cluster = Cluster::of(scenario);
    let mut adjusted = as_configured(scenario, world.config(process));
    adjusted.reconfigure(cluster.who(process).role, settings)?;
    world.reconfigure(process, setup(&adjusted, &cluster, world.seed(), process));
    Ok(())
}

/// Returns the scenario with the settings that one process has.
#[must_use]
pub fn as_configured(scenario: &Scenario, setup: &Setup) -> Scenario {
    let mut adjusted = scenario.clone();
    match setup {
        Setup::Broker(it) => {
            adjusted.broker = it.broker.clone();
            adjusted.quorum = it.server.quorum.clone();
            adjusted.cluster.racks = it.server.rack.iter().map(ToString::to_string).collect();
        }
        Setup::Controller(it) => {
            adjusted.controller = it.controller.clone();
            adjusted.quorum = it.server.quorum.clone();
        }
        Setup::Producer(it) => {
            adjusted.producer = it.config.clone();
            if let Some(transactions) = &mut adjusted.transactions {
                transactions.old = 0;
            }
        }
        Setup::Consumer(it) => {
            adjusted.consumer = it.config.clone();
            if let Some(group) = &mut adjusted.group {
                group.protocols.clear();
            }
        }
        Setup::Admin(_) | Setup::App(_) | Setup::WatchedApp(_) | Setup::External => {}
    }
    adjusted
}

fn setup(scenario: &Scenario, cluster: &Cluster, seed: Seed, process: ProcessId) -> Setup {
    let name = cluster.who(process);
    let client_id: Arc<str> = name.to_string().into();
    let bootstrap: Arc<[Endpoint]> = (0..scenario.cluster.brokers)
        .map(ProcessId)
        .map(|broker| endpoint(&cluster.who(broker).to_string()))
        .collect();
    let defects = scenario.defects;
    match name.role {
        Role::Broker => {
            let server = Arc::new(server(scenario, cluster, seed, process));
            let mut broker = scenario.broker.clone();
            if scenario.conformance {
                // The reference models compare each response with its own request.
                broker.fetch_session_slots = 0;
            }
            Setup::Broker(Arc::new(BrokerSetup { server, broker }))
        }
        Role::Controller => Setup::Controller(Arc::new(ControllerSetup {
            server: server(scenario, cluster, seed, process),
            controller: scenario.controller.clone(),
            with_brokers: false,
        })),
        Role::Producer | Role::Feed => Setup::Producer(Arc::new(ProducerSetup {
            client_id,
            bootstrap,
            config: producer(scenario, name),
            defects,
            partitioner: None,
            transactional_id: transactional_id(scenario, name),
            space: SPACE,
        })),
        Role::Consumer => Setup::Consumer(Arc::new(ConsumerSetup {
            client_id,
            bootstrap,
            config: consumer(scenario, name),
            group: group(scenario, name),
            defects,
            space: SPACE,
        })),
        Role::App | Role::Store => {
            let (table, instance) =
                scenario.cast(name).expect("the process belongs to an [[app]] or the store");
            let store = if table.store { cluster.all(Role::Store).next() } else { None };
            let setup = Arc::new(HostSetup {
                client_id,
                instance,
                bootstrap,
                store: store.map(|store| endpoint(&cluster.who(store).to_string())),
                defects,
                table: Arc::clone(table),
            });
            if scenario.conformance { Setup::WatchedApp(setup) } else { Setup::App(setup) }
        }
        Role::Admin => Setup::Admin(Arc::new(AdminSetup {
            client_id,
            bootstrap,
            config: scenario.admin.clone(),
            defects,
        })),
    }
}

/// Returns the settings of a producer, which may use the transaction protocol before KIP-890.
fn producer(scenario: &Scenario, name: ProcessName) -> ProducerConfig {
    let mut config = scenario.producer.clone();
    if scenario.transactions.as_ref().is_some_and(|transactions| name.number <= transactions.old) {
        config.transaction_protocol = TransactionVersion::V1;
    }
    config
}

/// Returns the transactional id of a producer, if it has one.
fn transactional_id(scenario: &Scenario, name: ProcessName) -> Option<Arc<str>> {
    let transactions = scenario.transactions.as_ref()?;
    if name.role == Role::Producer { transactions.id(name.number - 1) } else { None }
}

/// Returns the settings of a consumer, including a member-specific group protocol.
fn consumer(scenario: &Scenario, name: ProcessName) -> ConsumerConfig {
    let mut config = scenario.consumer.clone();
    let group = scenario.group.as_ref().filter(|group| name.number <= group.members);
    if let Some(protocol) = group.and_then(|group| group.protocol(name.number - 1)) {
        config.group_protocol = protocol;
    }
    config
}

/// Returns the group of a consumer, if it is a member.
fn group(scenario: &Scenario, name: ProcessName) -> Option<GroupSetup> {
    let group = scenario.group.as_ref().filter(|group| name.number <= group.members)?;
    let instance = group.instance(name.number - 1, &name.to_string());
    Some(GroupSetup { id: Arc::clone(&group.id), instance, assignor: scenario.assignor })
}

fn server(scenario: &Scenario, cluster: &Cluster, seed: Seed, process: ProcessId) -> ServerConfig {
    let name = cluster.who(process);
    let node = cluster.node(process).expect("a server has a node id");
    let voters = cluster.all(Role::Controller).map(|controller| {
        let node = cluster.node(controller).expect("a controller has a node id");
        let key = ReplicaKey { node, directory: directory(seed, node, 0) };
        Voter { key, endpoint: endpoint(&cluster.who(controller).to_string()) }
    });
    let racks = &scenario.cluster.racks;
    let index = usize::try_from(name.number - 1).expect("the process number is small");
    let rack = if name.role != Role::Broker {
        None
    } else if racks.is_empty() {
        scenario.broker.rack()
    } else {
        Some(racks[index % racks.len()].as_str().into())
    };
    ServerConfig {
        node,
        cluster_id: Cluster::ID.into(),
        endpoint: endpoint(&name.to_string()),
        listeners: Default::default(),
        rack,
        voters: voters.collect(),
        quorum: scenario.quorum.clone(),
        defects: scenario.defects,
    }
}
