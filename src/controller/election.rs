//! Computes changes to a partition's ISR, eligible leader replicas (ELR) and leader.
//!
//! Modeled on Kafka's `PartitionChangeBuilder`. Partition changes go through [`Proposal::change`],
//! so that the rules of KIP-841 and KIP-966 are in one place.

use alloc::vec::Vec;

use crate::controller::rules::{Draft, Rules};
use crate::defect::Defect;
use crate::ids::{NodeId, PartitionId};
use crate::message::partition::LeaderRecovery;
use crate::metadata::record::PartitionChange;
use crate::metadata::{Image, MetadataRecord, PartitionImage};

/// The target replicas and ISR of a partition. The leader and the ELR are derived from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proposal {
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub removing: Vec<NodeId>,
    pub recovery: LeaderRecovery,
    /// A broker that shut down uncleanly, and so must leave the ELR.
    pub unclean: Option<NodeId>,
    /// A broker that restarted with a new disk or an incomplete log. It no longer counts as the
    /// last known leader.
    pub wiped: Option<NodeId>,
    /// Whether to elect the preferred leader if it is eligible.
    pub prefer_first: bool,
    /// Whether to elect a replica outside the ISR and ELR if no other can lead.
    pub allow_unclean: bool,
    /// The replica to elect if none is in the ISR or the ELR.
    pub longest_log: Option<NodeId>,
}

/// The resulting state of the partition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    proposal: Proposal,
    elr: Vec<NodeId>,
    last_known_elr: Vec<NodeId>,
    leader: NodeId,
}

/// The result of a leader election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Elected {
    Clean(NodeId),
    /// The new leader may lack committed records.
    Unclean(NodeId),
    NoLeader,
}

impl Proposal {
    /// Returns a proposal without changes. Applying it only elects a leader if one is needed and
    /// available.
    pub fn keep(partition: &PartitionImage) -> Self {
        Proposal {
            replicas: partition.replicas.to_vec(),
            isr: partition.isr.to_vec(),
            adding: partition.adding.to_vec(),
            removing: partition.removing.to_vec(),
            recovery: partition.recovery,
            unclean: None,
            wiped: None,
            prefer_first: false,
            allow_unclean: false,
            longest_log: None,
        }
    }

    /// Computes the partition change, or `None` if nothing changes.
    pub fn change(
        mut self,
        image: &Image,
        id: PartitionId,
        rules: Rules<'_>,
    ) -> Option<PartitionChange> {
        let partition = image.partition(id)?;
        let config = image.topic_config(id.topic)?;
        // KIP-106: an unclean election may lose records, so the topic must allow it. The defect
        // ignores this.
        self.allow_unclean |= if rules.defects.has(Defect::UncleanElectionOn) {
            true
        } else {
            config.unclean_leader_election && !self.prefer_first
        };
        self.complete_reassignment();
        self.keep_last_member(partition, rules);
        let elr = if rules.config.eligible_leader_replicas {
            self.eligible(partition)
        } else {
            Vec::new()
        };
        let min_isr = usize::try_from(config.min_insync_replicas).expect("a u32 fits usize");
        let min_isr = min_isr.min(self.replicas.len());
        let target = self.elect(image, partition, elr, min_isr, rules);
        target.difference(partition)
    }

    /// Completes a reassignment once all added replicas are in sync, by dropping the removed ones
    /// (KIP-455). A reassignment that lowers the replication factor waits for all remaining
    /// replicas, as Kafka 4.3's `PartitionReassignmentReplicas` does. Otherwise it might remove all
    /// copies but one.
    fn complete_reassignment(&mut self) {
        if self.adding.is_empty() && self.removing.is_empty() {
            return;
        }
        let stays = |node: &NodeId| !self.removing.contains(node);
        let shrinks = self.adding.len() < self.removing.len();
        let awaited = if shrinks { &self.replicas } else { &self.adding };
        let in_sync = awaited.iter().filter(|node| stays(node)).all(|node| self.isr.contains(node));
        if in_sync && self.isr.iter().any(stays) {
            let isr = self.isr.iter().copied().filter(stays).collect();
            let replicas = self.replicas.iter().copied().filter(stays).collect();
            self.isr = isr;
            self.replicas = replicas;
            self.adding.clear();
            self.removing.clear();
        }
    }

    /// If the ELR is disabled, keeps the last ISR member, because no other replica is guaranteed to
    /// have all records.
    fn keep_last_member(&mut self, partition: &PartitionImage, rules: Rules<'_>) {
        if !self.isr.is_empty() {
            return;
        }
        // KIP-966, "last replica standing": with an ELR, the ISR may become empty, because the last
        // member may also have lost records. The defect ignores this.
        let keep = if rules.defects.has(Defect::ReelectLastIsr) {
            true
        } else {
            !rules.config.eligible_leader_replicas
        };
        if keep {
            let inside = partition.isr.iter().filter(|node| self.replicas.contains(node));
            self.isr = inside.copied().collect();
        }
    }

    /// Computes the ELR (KIP-966). A replica that leaves an ISR which falls below
    /// `min.insync.replicas` still has all committed records, because nothing more is committed
    /// until the ISR grows again.
    fn eligible(&self, partition: &PartitionImage) -> Vec<NodeId> {
        let candidate = |node: &&NodeId| {
            self.replicas.contains(node) && !self.isr.contains(node) && self.unclean != Some(**node)
        };
        let mut elr: Vec<NodeId> = partition.elr.iter().filter(candidate).copied().collect();
        for node in partition.isr.iter().filter(candidate) {
            if !elr.contains(node) {
                elr.push(*node);
            }
        }
        elr.sort_unstable();
        elr
    }

    fn elect(
        mut self,
        image: &Image,
        partition: &PartitionImage,
        mut elr: Vec<NodeId>,
        min_isr: usize,
        rules: Rules<'_>,
    ) -> Target {
        if self.isr.len() >= min_isr {
            elr.clear();
        }
        let leader = match self.winner(image, partition, &elr, rules) {
            Elected::Clean(node) => {
                if !self.isr.contains(&node) {
                    elr.retain(|other| *other != node);
                    self.isr = [node].into();
                }
                node
            }
            Elected::Unclean(node) => {
                // After an unclean election no other replica is known to have the same log as the
                // new leader.
                elr.clear();
                self.isr = [node].into();
                self.recovery = LeaderRecovery::Recovering;
                node
            }
            Elected::NoLeader => NodeId::NONE,
        };
        if self.isr.len() >= min_isr {
            elr.clear();
        }
        let last_known_elr = self.last_known(partition, leader, rules);
        Target { proposal: self, elr, last_known_elr, leader }
    }

    fn winner(
        &self,
        image: &Image,
        partition: &PartitionImage,
        elr: &[NodeId],
        rules: Rules<'_>,
    ) -> Elected {
        let active = |node: NodeId| image.is_active(node);
        let valid = |node: NodeId| {
            let complete = self.isr.contains(&node) || (self.isr.is_empty() && elr.contains(&node));
            complete && self.replicas.contains(&node) && active(node)
        };
        let first = self.replicas[0];
        if self.prefer_first && valid(first) {
            return Elected::Clean(first);
        }
        if valid(partition.leader) {
            return Elected::Clean(partition.leader);
        }
        if let Some(node) = self.replicas.iter().copied().find(|node| valid(*node)) {
            return Elected::Clean(node);
        }
        if let Some(node) = self.longest_log {
            return Elected::Unclean(node);
        }
        let balanced = rules.config.eligible_leader_replicas;
        if balanced && self.isr.is_empty() && elr.is_empty() {
            // KIP-966, balanced recovery: no replica is known to have a complete log. The last
            // leader is the best candidate, and electing it is better than staying offline forever.
            if let [last] = &*partition.last_known_elr
                && self.replicas.contains(last)
                && active(*last)
            {
                return Elected::Unclean(*last);
            }
        }
        if self.allow_unclean
            && let Some(node) = self.replicas.iter().copied().find(|node| active(*node))
        {
            return Elected::Unclean(node);
        }
        Elected::NoLeader
    }

    /// Returns the last known leader of a leaderless partition. A broker with a new disk is
    /// excluded, in which case an operator has to intervene.
    fn last_known(
        &self,
        partition: &PartitionImage,
        leader: NodeId,
        rules: Rules<'_>,
    ) -> Vec<NodeId> {
        if leader != NodeId::NONE || !rules.config.eligible_leader_replicas {
            return Vec::new();
        }
        let mut known = partition.last_known_elr.to_vec();
        if partition.leader != NodeId::NONE {
            known = [partition.leader].into();
        }
        known.retain(|node| self.replicas.contains(node) && self.wiped != Some(*node));
        known
    }
}

impl Target {
    fn difference(self, partition: &PartitionImage) -> Option<PartitionChange> {
        let Target { proposal, elr, last_known_elr, leader } = self;
        let changed = |new: Vec<NodeId>, old: &[NodeId]| (new != old).then_some(new);
        let change = PartitionChange {
            replicas: changed(proposal.replicas, &partition.replicas),
            isr: changed(proposal.isr, &partition.isr),
            elr: changed(elr, &partition.elr),
            last_known_elr: changed(last_known_elr, &partition.last_known_elr),
            leader: (leader != partition.leader).then_some(leader),
            recovery: (proposal.recovery != partition.recovery).then_some(proposal.recovery),
            adding: changed(proposal.adding, &partition.adding),
            removing: changed(proposal.removing, &partition.removing),
        };
        (change != PartitionChange::default()).then_some(change)
    }
}

/// Applies `propose` to every partition that matches `filter`.
pub(super) fn change_all(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    filter: impl Fn(&PartitionImage) -> bool,
    propose: impl Fn(&mut Proposal),
) {
    let picked = draft.state().partitions().filter(|(_, partition)| filter(partition));
    let ids: Vec<PartitionId> = picked.map(|(id, _)| id).collect();
    for id in ids {
        let mut proposal =
            Proposal::keep(draft.state().partition(id).expect("the partition was just listed"));
        propose(&mut proposal);
        if let Some(change) = proposal.change(draft.state(), id, rules) {
            draft.push(MetadataRecord::PartitionChange { id, change });
        }
    }
}

/// Removes an inactive broker from every ISR, and with `unclean` also from every ELR. Elects new
/// leaders for the partitions that it led.
pub(super) fn leave(draft: &mut Draft<'_>, rules: Rules<'_>, node: NodeId, unclean: bool) {
    change_all(
        draft,
        rules,
        |partition| partition.isr.contains(&node) || (unclean && partition.elr.contains(&node)),
        |proposal| {
            proposal.isr.retain(|other| *other != node);
            proposal.unclean = unclean.then_some(node);
        },
    );
}

/// Removes a broker with a new disk as the last known leader of all partitions.
pub(super) fn forget_last_leader(draft: &mut Draft<'_>, rules: Rules<'_>, node: NodeId) {
    change_all(
        draft,
        rules,
        |partition| partition.last_known_elr.contains(&node),
        |proposal| proposal.wiped = Some(node),
    );
}

/// Elects leaders for the leaderless partitions that have a replica on `node`, which has become
/// active.
pub(super) fn elect_leaderless(draft: &mut Draft<'_>, rules: Rules<'_>, node: NodeId) {
    change_all(
        draft,
        rules,
        |partition| partition.leader == NodeId::NONE && partition.replicas.contains(&node),
        |_| {},
    );
}

#[cfg(test)]
mod tests;
