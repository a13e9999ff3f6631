//! Determines what progress is still possible, and therefore required, after permanent failures.
//!
//! A partition with fewer replicas than `min.insync.replicas` accepts no records, and one that has
//! lost its last leader candidate has no leader. Anything that depends on such a partition cannot
//! make progress: a group that commits to it, an application that writes to it, or a transaction
//! that includes it. Everything else must.

use seedlog::config::AcksSetting;
use seedlog::coordinator::shard_of;
use seedlog::ids::{NodeId, PartitionId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::metadata::PartitionImage;
use seedlog_cluster::app::AppTable;
use seedlog_cluster::scenario::script::{Part, Role};
use seedlog_invariants::min_isr_with;
use seedlog_world::ProcessId;

use super::Survivors;

impl Survivors<'_> {
    /// Returns whether a server has failed permanently.
    #[must_use]
    pub fn is_lost(&self, node: NodeId) -> bool {
        self.view.process(node).is_some_and(|process| self.faults.is_gone(process))
    }

    /// Returns whether a majority of the controllers remains.
    #[must_use]
    pub fn have_quorum(&self) -> bool {
        let faults = self.faults;
        let is_unavailable = |voter: &ProcessId| {
            faults.is_gone(*voter) || faults.data_loss.lost_voters.contains(voter)
        };
        let voters = self.view.cluster.all(Role::Controller);
        let left = voters.filter(|voter| !is_unavailable(voter)).count();
        let all = self.view.cluster.all(Role::Controller).count();
        faults.gone.is_empty() || 2 * left > all
    }

    /// Returns whether a partition can get a leader: either a candidate remains, or the metadata
    /// lists none and an operator will trigger an unclean election.
    #[must_use]
    pub fn can_lead(&self, partition: &PartitionImage) -> bool {
        let candidates = candidates(partition);
        candidates.is_empty() || candidates.into_iter().any(|node| !self.is_lost(*node))
    }

    /// Returns the highest `min.insync.replicas` that the controller or a replica applies to a
    /// partition.
    pub(super) fn min_isr(&self, id: PartitionId, partition: &PartitionImage) -> usize {
        let view = self.view;
        let Some(topic) = view.image.topics.get(&id.topic) else { return 1 };
        let of_brokers = partition.replicas.iter().filter_map(|node| {
            let settings = view.world.config(view.process(*node)?).static_settings()?;
            usize::try_from(min_isr_with(view.image, &topic.name, settings)?).ok()
        });
        of_brokers.fold(partition.min_isr(&topic.config), usize::max).min(partition.replicas.len())
    }

    /// Returns whether a partition has enough replicas for acks=all.
    fn is_writable(&self, id: PartitionId) -> bool {
        let image = self.view.image;
        let Some(partition) = image.partition(id) else { return true };
        let needed = self.min_isr(id, partition);
        let left = partition.replicas.iter().filter(|node| !self.is_lost(**node)).count();
        self.faults.gone.is_empty() || (left >= needed.max(1) && self.can_lead(partition))
    }

    /// Returns whether a partition can acknowledge records with the scenario's `acks`.
    #[must_use]
    pub fn acknowledge(&self, part: &Part) -> bool {
        let view = self.view;
        match view.scenario.producer.acks {
            AcksSetting::All => view.id(part).is_none_or(|id| self.is_writable(id)),
            AcksSetting::Leader | AcksSetting::None => {
                view.partition(part).is_none_or(|partition| self.can_lead(partition))
            }
        }
    }

    /// Returns whether all partitions of a topic have enough replicas for acks=all.
    #[must_use]
    pub fn topic_takes_records(&self, topic: &str) -> bool {
        let image = self.view.image;
        let Some(id) = image.names.get(topic) else { return true };
        let partitions = image.topics.get(id).map_or(0, |topic| topic.partitions.len());
        let mut partitions = 0..i32::try_from(partitions).expect("the partition count fits i32");
        partitions.all(|partition| self.is_writable(PartitionId { topic: *id, partition }))
    }

    /// Returns whether every transaction can end. A transaction may have written to any topic.
    #[must_use]
    pub fn can_end_transactions(&self) -> bool {
        let internal = [CoordinatorKind::Transaction, CoordinatorKind::Group];
        let mut topics = self.view.scenario.topics.iter().map(|topic| &*topic.name);
        self.faults.gone.is_empty()
            || (topics.all(|topic| self.topic_takes_records(topic))
                && internal.iter().all(|kind| self.topic_takes_records(kind.topic())))
    }

    /// Returns whether a group's coordinator can commit offsets.
    #[must_use]
    pub fn can_coordinate(&self, group: &str) -> bool {
        let shard = shard_of(self.view.image, CoordinatorKind::Group, group);
        shard.is_none_or(|shard| self.is_writable(shard))
    }

    /// Returns whether an application can make progress. It needs one of its processes, its store,
    /// its coordinator and its output topics.
    #[must_use]
    pub fn can_run(&self, app: &AppTable) -> bool {
        if self.faults.gone.is_empty() {
            return true;
        }
        let cluster = self.view.cluster;
        let is_its = |process: &ProcessId| {
            let instance = self.view.scenario.cast(cluster.who(*process));
            instance.is_some_and(|(table, _)| table.group == app.group)
        };
        let mut processes = cluster.all(Role::App).filter(is_its);
        let mut stores = cluster.all(Role::Store);
        let written = app.output.iter().chain(&app.changelog).cloned();
        let mut written = written.chain(app.kind.writes(app));
        processes.any(|process| !self.faults.is_gone(process))
            && (!app.store || stores.all(|store| !self.faults.is_gone(store)))
            && self.can_coordinate(&app.group)
            && (!app.is_exactly_once() || self.can_end_transactions())
            && written.all(|topic| self.topic_takes_records(&topic))
    }

    /// Returns whether all remaining processes can make progress.
    #[must_use]
    pub fn can_do_everything(&self) -> bool {
        let mut apps = self.view.scenario.apps.iter();
        self.can_end_transactions() && apps.all(|app| self.can_run(app))
    }
}

/// Returns the leader candidates: the ISR and ELR or, if both are empty, the last known leader
/// (KIP-966).
pub(super) fn candidates(partition: &PartitionImage) -> Vec<&NodeId> {
    let mut candidates: Vec<&NodeId> = partition.isr.iter().chain(partition.elr.iter()).collect();
    if candidates.is_empty() {
        candidates.extend(partition.last_known_elr.iter());
    }
    candidates
}
