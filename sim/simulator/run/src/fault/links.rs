//! Plans network faults: partitions, isolated processes, and single links that are cut or slow.

use seedlog::rng::Rng;
use seedlog::time::Duration;
use seedlog_cluster::scenario::FaultKind;
use seedlog_cluster::scenario::script::{Action, LinkAct, NodeExpr, ProcessSet, Role};
use seedlog_world::ProcessId;

use super::{PlannedFault, Source, Survivors};

/// Processes that exchanged a message within this time count as connected. Heartbeats are more
/// frequent than this.
pub(super) const PEER_WINDOW: Duration = Duration::from_secs(3);

impl Survivors<'_> {
    /// Plans a partition into two sides. The smaller side has at most as many servers as the fault
    /// budget allows.
    pub(super) fn split(&self, rng: &mut Rng) -> Option<PlannedFault> {
        let inside = self.minority(rng);
        if inside.is_empty() {
            return None;
        }
        let cluster = self.view.cluster;
        let nodes: Vec<NodeExpr> = inside.iter().map(|one| cluster.node_expr(*one)).collect();
        let one = ProcessSet::Nodes(nodes.clone());
        let other = ProcessSet::Except(Box::new(ProcessSet::Everybody), nodes);
        let link = |act| Action::Link(act, one.clone(), other.clone(), true);
        let split = PlannedFault::temporary(link(LinkAct::Cut), link(LinkAct::Heal));
        Some(PlannedFault { away: inside, ..split })
    }

    /// Draws the servers and clients of the smaller side, within the fault budget.
    fn minority(&self, rng: &mut Rng) -> Vec<ProcessId> {
        let mut inside = Vec::new();
        let cluster = self.view.cluster;
        let budget = &self.view.scenario.fault_budget;
        let limits = match self.faults.has_fault_budget {
            true => [(Role::Broker, budget.brokers), (Role::Controller, budget.controllers)],
            false => [(Role::Broker, cluster.brokers), (Role::Controller, cluster.controllers)],
        };
        let unavailable = self.faults.unavailable();
        for (role, limit) in limits {
            let gone = unavailable.iter().filter(|process| cluster.who(**process).role == role);
            let gone = u32::try_from(gone.count()).unwrap_or(u32::MAX);
            let limit = u64::from(limit.saturating_sub(gone));
            let count = rng.below(limit + 1);
            for _ in 0..count {
                let is_left = |process: &ProcessId| {
                    !inside.contains(process) && !unavailable.contains(process)
                };
                let all: Vec<ProcessId> = cluster.all(role).filter(is_left).collect();
                if !all.is_empty() {
                    inside.push(rng.pick(&all));
                }
            }
        }
        for client in cluster.clients() {
            if rng.chance(1, 4) {
                inside.push(client);
            }
        }
        inside
    }

    /// Plans to cut a process's outbound links, its inbound links, or both.
    pub(super) fn cut_off(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target(source)?;
        let is_permanent = source.settings.lasts.is_none();
        if !self.may_take_down(process) || (is_permanent && !self.may_lose_data(process)) {
            return None;
        }
        let one = self.view.cluster.only(process);
        let all = ProcessSet::Everybody;
        let kind = source.settings.kind;
        let (from, to) = if kind == FaultKind::Deafen { (&all, &one) } else { (&one, &all) };
        let cut = Action::Link(LinkAct::Cut, from.clone(), to.clone(), kind == FaultKind::Isolate);
        let outage =
            PlannedFault::outage(process, cut, Action::Link(LinkAct::Heal, one, all, true));
        Some(PlannedFault { loses: is_permanent.then_some(process), ..outage })
    }

    /// Plans to cut a server off from the brokers, the controllers, or both. Clients can still
    /// reach it.
    pub(super) fn cut_from_servers(&self, source: &mut Source) -> Option<PlannedFault> {
        let process = self.target(source).filter(|process| self.may_take_down(*process))?;
        let others = [ProcessSet::Servers, ProcessSet::Brokers, ProcessSet::Controllers];
        let others = source.rng.pick(&others);
        let link = |act| Action::Link(act, self.view.cluster.only(process), others.clone(), true);
        Some(PlannedFault::outage(process, link(LinkAct::Cut), link(LinkAct::Heal)))
    }

    /// Plans a fault in one direction of a link that is in use. A fault on an unused link would
    /// have no effect.
    pub(super) fn link_fault(&self, source: &mut Source, act: LinkAct) -> Option<PlannedFault> {
        let from = self.target(source)?;
        let peers = self.view.world.peers(from, PEER_WINDOW);
        if peers.is_empty() {
            return None;
        }
        let rng = &mut source.rng;
        let to = rng.pick(&peers);
        let from = self.view.cluster.only(from);
        let to = self.view.cluster.only(to);
        let (from, to) = if rng.chance(1, 2) { (from, to) } else { (to, from) };
        let link = |act| Action::Link(act, from.clone(), to.clone(), false);
        Some(PlannedFault::temporary(link(act), link(LinkAct::Heal)))
    }
}
