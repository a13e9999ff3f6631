//! Chooses the core by seed: the processes that are healed after the faults, enough of them to make
//! progress. The others are not started or resumed.

use seedlog::broker::Broker;
use seedlog::ids::{NodeId, TopicId};
use seedlog::message::admin::ConfigResource;
use seedlog::metadata::PartitionImage;
use seedlog_sim_cluster::cluster::{Cluster, Process};
use seedlog_sim_cluster::scenario::script::{Action, Role};
use seedlog_sim_world::{Draw as _, ProcessId, Subject, World};

use super::Survivors;
use super::able::candidates;
use super::topics::MIN_ISR;

/// Brokers, and controllers, each in an order that the seed draws: the first are left out first.
pub fn draw_order(world: &mut World<Process>, cluster: &Cluster) -> [Vec<ProcessId>; 2] {
    let mut rng = world.seed().stream("core", 0, 0);
    let mut dice = world.dice(Subject::Core, &mut rng);
    [Role::Broker, Role::Controller].map(|role| {
        let mut list: Vec<ProcessId> = cluster.all(role).collect();
        for index in (1..list.len()).rev() {
            list.swap(index, dice.place(index + 1));
        }
        list
    })
}

impl Survivors<'_> {
    /// The core: all clients, most brokers and most controllers, but none that is gone for good. As
    /// many servers are left out as the atlas lets be away at a time, or fewer brokers if some
    /// partition needs them.
    #[must_use]
    pub fn choose_core(&self, [mut brokers, controllers]: [Vec<ProcessId>; 2]) -> Vec<ProcessId> {
        let (faults, atlas) = (self.faults, &self.view.scenario.atlas);
        // A cluster does not become calm while somebody is missed.
        if !self.view.scenario.phases.calm.is_zero() {
            return self.view.cluster.everybody().filter(|one| !faults.is_gone(*one)).collect();
        }
        // Brokers that are gone for good come first, as they are left out in any case.
        brokers.sort_by_key(|broker| !faults.is_gone(*broker));
        let lost = &faults.data_loss.lost_voters;
        let is_there = |voter: &ProcessId| !lost.contains(voter) && !faults.is_gone(*voter);
        let gone =
            faults.gone.iter().filter(|one| controllers.contains(one) && !lost.contains(one));
        let spare = usize::try_from(atlas.controllers).expect("few controllers");
        let spare = spare.saturating_sub(lost.len() + gone.count());
        let dropped: Vec<ProcessId> =
            controllers.iter().copied().filter(is_there).take(spare).collect();
        let gone = brokers.iter().filter(|broker| faults.is_gone(**broker)).count();
        let limit = usize::try_from(atlas.brokers).expect("few brokers");
        let limit = limit.min(brokers.len() - 1).max(gone);
        let left_out = (gone..=limit).rev().map(|count| &brokers[..count]);
        let left_out = left_out.into_iter().find(|out| self.can_do_without(out)).unwrap_or(&[]);
        let is_out = |process: &ProcessId| {
            left_out.contains(process) || dropped.contains(process) || faults.is_gone(*process)
        };
        self.view.cluster.everybody().filter(|process| !is_out(process)).collect()
    }

    /// Whether every partition makes progress without these brokers: a candidate that keeps its log
    /// can lead, and enough replicas are left for min.insync.replicas.
    #[must_use]
    pub fn can_do_without(&self, out: &[ProcessId]) -> bool {
        let image = self.view.image;
        let is_out =
            |node: &NodeId| self.view.process(*node).is_some_and(|process| out.contains(&process));
        image.partitions().all(|(id, partition)| {
            let left = partition.replicas.iter().filter(|node| !is_out(node)).count();
            let needed = match self.may_need_all(id.topic) {
                true => partition.replicas.len(),
                false => image.topic_config(id.topic).map_or(1, |c| partition.min_isr(c)),
            };
            // The last known leader may be needed: others lose their place when they come back.
            let mut known = partition.isr.iter().chain(partition.elr.iter());
            let keeps = known.all(|node| !is_out(node))
                && partition.last_known_elr.iter().all(|node| !is_out(node));
            left >= needed.max(1) && (keeps || self.has_leader(out, partition))
        })
    }

    /// A broker outside the core without which a partition has no candidate for its leadership, or
    /// fewer replicas than min.insync.replicas.
    pub(crate) fn missed_by_core(&self) -> Option<ProcessId> {
        let image = self.view.image;
        image.partitions().find_map(|(id, partition)| {
            let needed = image.topic_config(id.topic).map_or(1, |c| partition.min_isr(c));
            let leaders = usize::from(partition.leader == NodeId::NONE);
            self.missed_among(candidates(partition), leaders)
                .or_else(|| self.missed_among(partition.replicas.iter().collect(), needed))
        })
    }

    /// One of these brokers that can be healed, if the core has fewer of them than `needed`.
    fn missed_among(&self, nodes: Vec<&NodeId>, needed: usize) -> Option<ProcessId> {
        let processes = nodes.into_iter().filter_map(|node| self.view.process(*node));
        let (inside, outside): (Vec<ProcessId>, Vec<ProcessId>) =
            processes.partition(|process| self.faults.core.contains(process));
        let is_missed = inside.len() < needed;
        outside.into_iter().find(|process| is_missed && !self.faults.is_gone(*process))
    }

    /// Whether a source has asked for another min.insync.replicas that is not in the metadata yet.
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

    /// Whether a candidate inside the core can lead as it is, and will still be a candidate when
    /// those outside are gone.
    fn has_leader(&self, out: &[ProcessId], partition: &PartitionImage) -> bool {
        let mut candidates = partition.isr.iter().chain(partition.elr.iter());
        candidates.any(|node| {
            let is_out = self.view.process(*node).is_none_or(|process| out.contains(&process));
            !is_out && self.is_settled(*node)
        })
    }

    /// Whether nothing is under way that takes this broker out of ISR and ELR. One that is down, or
    /// not registered yet, leaves them: its new incarnation counts as unclean. So does one that
    /// shuts down in a controlled way, and one that was cut off until now, which may be fenced
    /// before it is heard again.
    fn is_settled(&self, node: NodeId) -> bool {
        let process = self.view.process(node).and_then(|process| self.view.world.node(process));
        let leaves = process.and_then(Process::broker).is_some_and(Broker::is_shutting_down);
        self.view.is_registered(node) && !leaves && self.is_heard(node)
    }

    /// Whether at least half of a broker's session is left, so that its last heartbeat is recent. A
    /// controller that becomes active begins a new session for every broker.
    fn is_heard(&self, node: NodeId) -> bool {
        let (world, scenario) = (self.view.world, self.view.scenario);
        let Some(active) = self.view.controller() else { return true };
        let controller = world.node(active).and_then(Process::controller);
        let Some(end) = controller.and_then(|active| active.session_end(node)) else {
            return false;
        };
        let half = scenario.controller.broker_session_timeout / 2;
        end >= world.clock(active).mono + half
    }
}
