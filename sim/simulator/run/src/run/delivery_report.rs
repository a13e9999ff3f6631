//! Collects the end-of-run state for the delivery report.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::event::CoveragePoint;
use seedlog::ids::PartitionId;
use seedlog::time::Duration;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::Role;
use seedlog_world::{Fault, ProcessId};

use super::RunView;
use crate::delivery::{EndOfRun, Shared, Statement, Summary};

/// Faults that delay or lose messages.
const NETWORK: [Fault; 9] = [
    Fault::Hold,
    Fault::Loss,
    Fault::Break,
    Fault::Delay,
    Fault::Lag,
    Fault::Corrupt,
    Fault::Clog,
    Fault::Block,
    Fault::Reset,
];

impl RunView<'_> {
    /// Returns the statements of the delivery report. Empty if the run has no checkers.
    #[must_use]
    pub fn statements(&self) -> Vec<Statement> {
        self.summary().statements
    }

    /// Returns the delivery report. Empty if the run has no checkers.
    pub(super) fn summary(&self) -> Summary {
        let (Some(delivery), Some(checkers)) = (&self.watch.delivery, &self.watch.checkers) else {
            return Summary::default();
        };
        let view = self.view;
        let replicas = |id: PartitionId| -> Vec<ProcessId> {
            let partition = checkers.image().partition(id);
            let nodes = partition.into_iter().flat_map(|partition| partition.replicas.iter());
            nodes.filter_map(|node| view.process(*node)).collect()
        };
        let claims = view.scenario.claims.iter().filter(|claim| claim.kind == ClaimKind::Blocked);
        let least = claims.map(|claim| Duration::from_millis(claim.max)).min();
        let producers = self.workload.producers.iter();
        let waiting = producers.filter_map(|producer| {
            Some((view.world.name(producer.process).clone(), producer.waits_since()?))
        });
        let gone = view.cluster.all(Role::Broker).filter_map(|process| {
            let node = view.cluster.node(process)?;
            let is_removed = self.survivors.faults.is_gone(process)
                || !checkers.image().brokers.contains_key(&node);
            (is_removed && delivery.is_unavailable(process, view.world.now())).then_some(node)
        });
        let end = EndOfRun {
            view,
            gone: gone.collect(),
            resent: self.workload.feeders.iter().any(|feeder| feeder.repeated > 0),
            scenario: view.scenario,
            checkers,
            now: view.world.now(),
            committed: &|group, (topic, partition)| {
                view.coordinators.offset(group, topic, *partition)
            },
            replicas: &replicas,
            is_server: &|process| view.cluster.node(process).is_some(),
            waiting: waiting.collect_tree::<BTreeMap<_, _>>(),
            fenced: self.shared_names(),
            network: NETWORK.iter().any(|fault| self.has_injected(*fault)),
            trimmed: view.world.delivered_faults().get(Fault::Trim) > 0,
            unclean: self
                .watch
                .marks
                .reached()
                .any(|(point, _)| point == CoveragePoint::UncleanElected),
            least: least.unwrap_or(Duration::MAX),
        };
        delivery.summary(&end)
    }

    /// Returns each `transactional.id` or `group.instance.id` that several clients share, if one of
    /// them was fenced.
    fn shared_names(&self) -> Vec<Shared> {
        let view = self.view;
        let mut names: BTreeMap<(&'static str, Arc<str>), Shared> = BTreeMap::new();
        let mut add = |setting, name: Option<Arc<str>>, process, fenced| {
            let Some(name) = name else { return };
            let key = (setting, Arc::clone(&name));
            let unused = Shared { setting, name, clients: Vec::new(), times: 0 };
            let shared = names.entry(key).or_insert(unused);
            shared.clients.push(view.world.name(process).to_string());
            shared.times += fenced;
        };
        for producer in &self.workload.producers {
            let all = view.scenario.transactions.as_ref();
            let id = all.and_then(|all| all.id(producer.number()));
            add("transactional.id", id, producer.process, producer.transactions().fenced);
        }
        for member in &self.workload.members {
            let group = view.scenario.group.as_ref();
            let instance =
                group.and_then(|it| it.instance(member.number, &member.process.0.to_string()));
            add("group.instance.id", instance, member.process, member.fenced);
        }
        names.into_values().filter(|it| it.clients.len() > 1 && it.times > 0).collect()
    }
}
