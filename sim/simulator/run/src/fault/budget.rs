//! The fault budget: the faults that a cluster must survive. Faults that exceed it are not
//! injected.
//!
//! A cluster keeps committed records as long as one member of the ISR or ELR keeps its log. A disk
//! may therefore lose data only if each of its partitions has another leader candidate.

use std::collections::BTreeMap;

use seedlog::ids::{BrokerEpoch, NodeId};
use seedlog::metadata::{Image, PartitionImage};
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::{ClaimKind, Scope};
use seedlog_cluster::scenario::script::Role;
use seedlog_world::{Crashed, ProcessId, Seed};

use super::Survivors;

/// Returns whether the fault budget is enabled. Without it, any fault can happen and only safety is
/// checked. A swarm disables it for a quarter of its seeds.
#[must_use]
pub fn has_fault_budget(scenario: &Scenario, seed: Seed) -> bool {
    let mut rng = seed.stream("atlas", 0, 0);
    scenario.fault_budget.on.unwrap_or_else(|| !scenario.swarm || !rng.chance(1, 4))
}

/// Returns whether the scenario limits the losses of a topic with one replica. The budget would
/// block every fault that can test that claim, so it does not protect single replicas then.
fn tests_single_replica(scenario: &Scenario) -> bool {
    let mut single = scenario.topics.iter().filter(|topic| topic.replication_factor == 1);
    single.any(|topic| {
        let mut claims = scenario.claims.iter().filter(|claim| claim.kind == ClaimKind::Lost);
        claims.any(|claim| match &claim.scope {
            Scope::Topic(name) => **name == *topic.name,
            Scope::All | Scope::Group(_) => true,
        })
    })
}

/// Tracks the servers whose disks lost data that has not been replicated back yet.
#[derive(Clone, Debug, Default)]
pub struct DataLoss {
    /// The broker epoch at the time of the loss. A later epoch means that the controller has
    /// registered the unclean restart.
    since: BTreeMap<NodeId, BrokerEpoch>,
    /// The voters whose disks were wiped. They never become voters again.
    pub lost_voters: Vec<ProcessId>,
}

impl DataLoss {
    /// Records that a disk has lost data.
    pub(super) fn add(&mut self, process: ProcessId, view: View<'_>) {
        let Some(node) = view.cluster.node(process) else { return };
        let registered = view.image.brokers.get(&node);
        self.since.insert(node, registered.map_or(BrokerEpoch::NONE, |broker| broker.epoch));
    }

    /// Returns whether a broker's copy of a partition is unreliable, because the broker lost data
    /// and has not rejoined the ISR since.
    fn affects(&self, node: NodeId, partition: &PartitionImage, image: &Image) -> bool {
        let Some(epoch) = self.since.get(&node) else { return false };
        image.brokers.get(&node).is_none_or(|broker| broker.epoch <= *epoch)
            || !partition.isr.contains(&node)
    }
}

impl Survivors<'_> {
    /// Returns whether the budget allows one more process with this role to be unavailable.
    pub(super) fn may_take_down(&self, process: ProcessId) -> bool {
        if !self.faults.has_fault_budget {
            return true;
        }
        let budget = &self.view.scenario.fault_budget;
        let cluster = self.view.cluster;
        let role = cluster.who(process).role;
        let limit = match role {
            Role::Broker => budget.brokers,
            Role::Controller => budget.controllers,
            Role::Producer
            | Role::Consumer
            | Role::Admin
            | Role::Store
            | Role::Feed
            | Role::App => return true,
        };
        let unavailable = self.faults.unavailable().into_iter();
        let unavailable = unavailable.filter(|other| cluster.who(*other).role == role);
        u32::try_from(unavailable.count()).is_ok_and(|unavailable| unavailable < limit)
    }

    /// Returns whether this disk may lose its data, which requires another leader candidate for
    /// each of its partitions.
    pub(super) fn may_lose_data(&self, process: ProcessId) -> bool {
        self.all_allow(process, |_, others| others)
    }

    /// Returns whether this process may crash without losing disk data. Its restart counts as
    /// unclean, so it leaves the ISR and ELR (KIP-966). The controller may then elect the last
    /// known leader, which must not be a broker that has lost data.
    pub(super) fn may_crash(&self, process: ProcessId) -> bool {
        self.all_allow(process, |partition, others| {
            let has_lost_data = |node: &NodeId| self.has_lost_data(*node, partition);
            others || !partition.replicas.iter().any(has_lost_data)
        })
    }

    /// Returns whether the cluster must survive a crash that no source planned.
    #[must_use]
    pub fn survive(&self, crashed: &Crashed) -> bool {
        self.may_crash(crashed.process)
            && (!crashed.has_lost_power || self.may_lose_data(crashed.process))
    }

    fn has_lost_data(&self, node: NodeId, partition: &PartitionImage) -> bool {
        self.faults.data_loss.affects(node, partition, self.view.image)
    }

    /// Returns whether `allows` accepts every partition of this broker. Its second argument is
    /// whether another leader candidate is registered and has lost no data.
    fn all_allow(
        &self,
        process: ProcessId,
        allows: impl Fn(&PartitionImage, bool) -> bool,
    ) -> bool {
        if !self.faults.has_fault_budget {
            return true;
        }
        let Some(node) = self.view.cluster.node(process) else { return true };
        let is_exempt = tests_single_replica(self.view.scenario);
        self.view.image.partitions().all(|(_, partition)| {
            if !partition.replicas.contains(&node) || (is_exempt && partition.replicas.len() == 1) {
                return true;
            }
            let mut candidates = partition.isr.iter().chain(partition.elr.iter());
            let others = candidates.any(|other| {
                *other != node
                    && !self.has_lost_data(*other, partition)
                    && self.view.is_registered(*other)
            });
            allows(partition, others)
        })
    }
}
