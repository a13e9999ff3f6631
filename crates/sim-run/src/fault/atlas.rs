//! The atlas: what a cluster survives. Faults that go beyond it are not begun.
//!
//! A cluster promises to keep what is committed as long as one member of ISR or ELR keeps its log.
//! So a disk may lose data only if each of its partitions has another candidate for leadership.

use std::collections::BTreeMap;

use seedlog::ids::{BrokerEpoch, NodeId};
use seedlog::metadata::{Image, PartitionImage};
use seedlog_sim_cluster::cluster::View;
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_cluster::scenario::script::Role;
use seedlog_sim_world::{Crashed, ProcessId, Seed};

use super::Survivors;

/// Whether faults are limited to what the cluster survives. With the atlas off any fault may
/// happen, and only safety is checked; a swarm turns it off for a quarter of its seeds.
#[must_use]
pub fn atlas_on(scenario: &Scenario, seed: Seed) -> bool {
    let mut rng = seed.stream("atlas", 0, 0);
    scenario.atlas.on.unwrap_or_else(|| !scenario.swarm || !rng.chance(1, 4))
}

/// Servers whose disks have lost something that they have not got back from others.
#[derive(Clone, Debug, Default)]
pub struct DataLoss {
    /// The broker epoch when it happened. Once the broker has a later one, the controller knows of
    /// its unclean restart.
    since: BTreeMap<NodeId, BrokerEpoch>,
    /// Voters that were wiped: never voters again.
    pub lost_voters: Vec<ProcessId>,
}

impl DataLoss {
    /// Notes that a disk has lost something.
    pub(super) fn add(&mut self, process: ProcessId, view: View<'_>) {
        let Some(node) = view.cluster.node(process) else { return };
        let registered = view.image.brokers.get(&node);
        self.since.insert(node, registered.map_or(BrokerEpoch::NONE, |broker| broker.epoch));
    }

    /// Whether what this broker holds of a partition cannot be relied on: it has lost something,
    /// and has not been admitted to the ISR since.
    fn affects(&self, node: NodeId, partition: &PartitionImage, image: &Image) -> bool {
        let Some(epoch) = self.since.get(&node) else { return false };
        image.brokers.get(&node).is_none_or(|broker| broker.epoch <= *epoch)
            || !partition.isr.contains(&node)
    }
}

impl Survivors<'_> {
    /// Whether one more process of its kind may be away.
    pub(super) fn may_be_away(&self, process: ProcessId) -> bool {
        if !self.faults.atlas_on {
            return true;
        }
        let atlas = &self.view.scenario.atlas;
        let cluster = self.view.cluster;
        let role = cluster.who(process).role;
        let limit = match role {
            Role::Broker => atlas.brokers,
            Role::Controller => atlas.controllers,
            Role::Producer
            | Role::Consumer
            | Role::Admin
            | Role::Store
            | Role::Feed
            | Role::App => return true,
        };
        let away = self.faults.away().into_iter();
        let away = away.filter(|other| cluster.who(*other).role == role);
        u32::try_from(away.count()).is_ok_and(|away| away < limit)
    }

    /// Whether this disk may lose its data: each of its partitions has another candidate for
    /// leadership.
    pub(super) fn may_lose(&self, process: ProcessId) -> bool {
        self.may_go(process, |_, others| others)
    }

    /// Whether this process may crash, although its disk keeps everything. After the restart it
    /// counts as unclean and leaves ISR and ELR (KIP-966). The controller may then elect the last
    /// known leader, and that must not be a broker whose disk has lost data.
    pub(super) fn may_die(&self, process: ProcessId) -> bool {
        self.may_go(process, |partition, others| {
            let has_lost = |node: &NodeId| self.has_lost(*node, partition);
            others || !partition.replicas.iter().any(has_lost)
        })
    }

    /// Whether the cluster has to survive a crash that no source has planned.
    #[must_use]
    pub fn survive(&self, crashed: &Crashed) -> bool {
        self.may_die(crashed.process) && (!crashed.has_lost_power || self.may_lose(crashed.process))
    }

    fn has_lost(&self, node: NodeId, partition: &PartitionImage) -> bool {
        self.faults.data_loss.affects(node, partition, self.view.image)
    }

    /// Whether `allows` accepts every partition of this broker. It is also told whether another
    /// candidate for leadership is registered and has lost nothing.
    fn may_go(&self, process: ProcessId, allows: impl Fn(&PartitionImage, bool) -> bool) -> bool {
        if !self.faults.atlas_on {
            return true;
        }
        let Some(node) = self.view.cluster.node(process) else { return true };
        self.view.image.partitions().all(|(_, partition)| {
            if !partition.replicas.contains(&node) {
                return true;
            }
            let mut candidates = partition.isr.iter().chain(partition.elr.iter());
            let others = candidates.any(|other| {
                *other != node
                    && !self.has_lost(*other, partition)
                    && self.view.is_registered(*other)
            });
            allows(partition, others)
        })
    }
}
