//! Adds brokers to the cluster and removes them.

use seedlog::message::Request;
use seedlog::message::cluster::UnregisterBrokerRequest;
use seedlog_cluster::scenario::script::{Action, Role};
use seedlog_world::ProcessId;

use super::Run;

impl Run {
    /// Unregisters a broker, which is then never healed or restarted unless the script starts it.
    /// Returns false if the process is not a broker.
    pub(super) fn unregister(&mut self, process: ProcessId) -> bool {
        let is_broker = self.cluster.who(process).role == Role::Broker;
        let Some(node) = self.cluster.node(process).filter(|_| is_broker) else { return false };
        self.faults.remove_broker(process, &mut self.world);
        let request = Request::UnregisterBroker(UnregisterBrokerRequest { node });
        self.workload.admin.ask(&mut self.world, request);
        true
    }

    /// Sends the admin request of an action. If the action places replicas on a broker that is
    /// joining the cluster, waits for that broker as an operator would. The controller would reject
    /// the request until then.
    pub(super) fn administer(&mut self, action: &Action, request: Request) {
        let mut joining = Vec::new();
        if let Action::Reassign(_, nodes) | Action::Create(_, _, nodes) = action {
            let now = self.evaluator();
            let named = nodes.iter().filter_map(|node| now.node(node));
            joining.extend(named.filter(|broker| self.faults.joining.contains(broker)));
        }
        if joining.is_empty() {
            self.workload.admin.ask(&mut self.world, request);
        } else {
            self.workload.admin.postponed.push((joining, request));
        }
    }

    /// Sends the postponed admin requests whose brokers have joined or have stopped.
    pub(super) fn admit_brokers(&mut self) {
        let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
        let joining = &mut self.faults.joining;
        joining.retain(|broker| view.world.is_up(*broker) && !view.serves(*broker));
        let admin = &mut self.workload.admin;
        let is_ready = |(brokers, _): &mut (Vec<ProcessId>, Request)| {
            brokers.iter().all(|broker| !joining.contains(broker))
        };
        for (_, request) in admin.postponed.extract_if(.., is_ready).collect::<Vec<_>>() {
            admin.ask(&mut self.world, request);
        }
    }

    /// Returns whether the script has added or removed a broker, and the cluster is still carrying
    /// out the change or a reassignment. The safety phase waits for that, for at most as long as a
    /// cluster may take to boot.
    pub(super) fn is_changing_brokers(&self) -> bool {
        let has_changed = self.scenario.cluster.added > 0 || !self.faults.absent.is_empty();
        has_changed
            && self.world.now() < self.script.since + self.scenario.phases.boot
            && (!self.faults.joining.is_empty()
                || self.workload.admin.outstanding().next().is_some()
                || self.metadata.image.partitions().any(|(_, state)| state.is_reassigning()))
    }
}
