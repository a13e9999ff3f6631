//! Chooses the core: a random set of processes, large enough to make progress, that is healed after
//! the faults. The other processes are not restarted or resumed.

use seedlog::broker::Broker;
use seedlog::collections::CompactSort as _;
use seedlog::ids::{NodeId, TopicId};
use seedlog::message::admin::ConfigResource;
use seedlog::metadata::PartitionImage;
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::script::{Action, Role};
use seedlog_world::{Draw as _, ProcessId, Subject, World};

use super::Survivors;
use super::progress::candidates;
use super::topics::MIN_ISR;

/// Shuffles the brokers and the controllers. The first ones in each list are omitted from the core
/// first.
pub fn draw_order(world: &mut World<Process>, cluster: &Cluster) -> [Vec<ProcessId>; 2] {
    let mut rng = world.seed().stream("core", 0, 0);
    let mut draws = world.dice(Subject::Core, &mut rng);
    [Role::Broker, Role::Controller].map(|role| {
        let mut list: Vec<ProcessId> = cluster.all(role).collect();
        for index in (1..list.len()).rev() {
            list.swap(index, draws.place(index + 1));
        }
        list
    })
}

impl Survivors<'_> {
    /// Returns the core: all clients and most servers, except permanently failed ones. It omits as
    /// many servers as the fault budget allows, or fewer brokers if a partition needs them.
    #[must_use]
    pub fn choose_core(&self, [mut brokers, controllers]: [Vec<ProcessId>; 2]) -> Vec<ProcessId> {
        let faults = self.faults;
        let budget = &self.view.scenario.fault_budget;
        // The stabilization phase needs all servers.
        if !self.view.scenario.phases.stabilization.is_zero() {
            return self.view.cluster.everybody().filter(|one| !faults.is_out(*one)).collect();
        }
        brokers.retain(|broker| faults.is_gone(*broker) || !faults.is_out(*broker));
        // Permanently failed brokers come first, because they are omitted in any case.
        brokers.compact_sort_by_key(|broker| !faults.is_gone(*broker));
        let lost = &faults.data_loss.lost_voters;
        let is_present = |voter: &ProcessId| !lost.contains(voter) && !faults.is_gone(*voter);
        let gone =
            faults.gone.iter().filter(|one| controllers.contains(one) && !lost.contains(one));
        let spare = usize::try_from(budget.controllers).expect("the controller count fits usize");
        let spare = spare.saturating_sub(lost.len() + gone.count());
        let dropped: Vec<ProcessId> =
            controllers.iter().copied().filter(is_present).take(spare).collect();
        let gone = brokers.iter().filter(|broker| faults.is_gone(**broker)).count();
        let limit = usize::try_from(budget.brokers).expect("the broker count fits usize");
        let limit = limit.min(brokers.len() - 1).max(gone);
        let left_out = (gone..=limit).rev().map(|count| &brokers[..count]);
        let left_out = left_out.into_iter().find(|out| self.can_do_without(out)).unwrap_or(&[]);
        let is_out = |process: &ProcessId| {
            left_out.contains(process) || dropped.contains(process) || faults.is_out(*process)
        };
        self.view.cluster.everybody().filter(|process| !is_out(process)).collect()
    }

    /// Returns whether every partition can make progress without these brokers: a candidate with an
    /// intact log can lead, and enough replicas remain for `min.insync.replicas`.
    #[must_use]
    pub fn can_do_without(&self, out: &[ProcessId]) -> bool {
        let image = self.view.image;
        let is_out =
            |node: &NodeId| self.view.process(*node).is_some_and(|process| out.contains(&process));
        image.partitions().all(|(id, partition)| {
            let left = partition.replicas.iter().filter(|node| !is_out(node)).count();
            let needed = match self.may_need_all(id.topic) {
                true => partition.replicas.len(),
                false => self.min_isr(id, partition),
            };
            // The last known leader may be needed, because other replicas leave the ISR and ELR
            // when they restart.
            let mut known = partition.isr.iter().chain(partition.elr.iter());
            let keeps = known.all(|node| !is_out(node))
                && partition.last_known_elr.iter().all(|node| !is_out(node));
            left >= needed.max(1) && (keeps || self.has_leader(out, partition))
        })
    }

    /// Returns a broker outside the core without which a partition has no leader candidate, or
    /// fewer replicas than `min.insync.replicas`.
    pub(crate) fn missed_by_core(&self) -> Option<ProcessId> {
        let image = self.view.image;
        image.partitions().find_map(|(id, partition)| {
            let needed = self.min_isr(id, partition);
            let leaders = usize::from(partition.leader == NodeId::NONE);
            self.missed_among(candidates(partition), leaders)
                .or_else(|| self.missed_among(partition.replicas.iter().collect(), needed))
        })
    }

    /// Returns one of these brokers that can be healed, if the core has fewer than `needed` of
    /// them.
    fn missed_among(&self, nodes: Vec<&NodeId>, needed: usize) -> Option<ProcessId> {
        let processes = nodes.into_iter().filter_map(|node| self.view.process(*node));
        let (inside, outside): (Vec<ProcessId>, Vec<ProcessId>) =
            processes.partition(|process| self.faults.core.contains(process));
        let is_missed = inside.len() < needed;
        outside.into_iter().find(|process| is_missed && !self.faults.is_gone(*process))
    }

    /// Returns whether a source has requested a change of `min.insync.replicas` that is not in the
    /// metadata yet.
    fn may_need_all(&self, topic: TopicId) -> bool {
        let image = self.view.image;
        let Some(topic) = image.topics.get(&topic) else { return false };
        let settings = image.configs.get(&ConfigResource::Topic(topic.name.clone()));
        let is_as_before = |undo: &Action| {
            let Action::SetConfig(of, name, before) = undo else { return false };
            let now = settings.and_then(|settings| settings.get(name));
            &**name == MIN_ISR && *of == topic.name && now == before.as_ref()
        };
        self.faults.sources.iter().any(|source| source.undo.iter().any(is_as_before))
    }

    /// Returns whether a candidate in the core can lead now, and stays a candidate without the
    /// omitted brokers.
    fn has_leader(&self, out: &[ProcessId], partition: &PartitionImage) -> bool {
        let mut candidates = partition.isr.iter().chain(partition.elr.iter());
        candidates.any(|node| {
            let is_out = self.view.process(*node).is_none_or(|process| out.contains(&process));
            !is_out && self.is_settled(*node)
        })
    }

    /// Returns whether a broker will stay in the ISR or ELR. It will not if it is down or
    /// unregistered, because its next incarnation counts as unclean. Nor will it if it is in
    /// controlled shutdown, or was isolated until now and may be fenced before its next heartbeat.
    fn is_settled(&self, node: NodeId) -> bool {
        let process = self.view.process(node).and_then(|process| self.view.world.node(process));
        let leaves = process.and_then(Process::broker).is_some_and(Broker::is_shutting_down);
        self.view.is_registered(node) && !leaves && self.has_recent_heartbeat(node)
    }

    /// Returns whether at least half of a broker's session remains, so that its last heartbeat is
    /// recent. A newly active controller starts a new session for every broker.
    fn has_recent_heartbeat(&self, node: NodeId) -> bool {
        let world = self.view.world;
        let scenario = self.view.scenario;
        let Some(active) = self.view.controller() else { return true };
        let controller = world.node(active).and_then(Process::controller);
        let Some(end) = controller.and_then(|active| active.session_end(node)) else {
            return false;
        };
        let half = scenario.controller.broker_session_timeout / 2;
        end >= world.clock(active).mono + half
    }
}
