//! Applies the committed metadata log to the checkers' own image.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::ids::{NodeId, Offset, PartitionId, TopicId};
use seedlog::metadata::{BrokerImage, MetadataRecord, PartitionImage};
use seedlog::record;

use super::checks::Check;
use super::naming;
use super::shadow::ShadowBatch;
use super::{Checkers, TopicRecreation};
use crate::subject::{Detail, detail};

/// The change that one record made to a partition. A batch may have several: a controller that
/// fences two brokers at once can elect the second one in between.
struct Transition {
    id: PartitionId,
    old: Arc<PartitionImage>,
    new: Arc<PartitionImage>,
}

/// Returns whether a leader was validly elected from outside the ISR and ELR. This is valid if the
/// topic config allows it, or if it is the last known leader and both sets are empty (KIP-966).
/// `restarted` holds the brokers whose new incarnations registered in the same batch. Registration
/// removes them from both sets, as does the removal of their replicas.
fn elected_unclean(
    allowed: bool,
    Transition { old, new, .. }: &Transition,
    restarted: &BTreeSet<NodeId>,
) -> bool {
    let elected = new.leader != NodeId::NONE && new.leader != old.leader;
    let candidate = old.isr.contains(&new.leader) || old.elr.contains(&new.leader);
    let is_out = |node: &NodeId| restarted.contains(node) || !new.replicas.contains(node);
    let all_out = old.isr.iter().chain(&*old.elr).all(is_out);
    let last_known = all_out && old.last_known_elr.first() == Some(&new.leader);
    elected && !candidate && (allowed || last_known)
}

impl Checkers {
    /// Checks a broker that has just received its epoch and now counts as a leader candidate.
    pub(super) fn check_broker(&mut self, node: NodeId) {
        let candidate: Vec<PartitionId> = self
            .image
            .partitions()
            .filter(|(_, image)| image.isr.contains(&node) || image.elr.contains(&node))
            .map(|(id, _)| id)
            .collect();
        for id in candidate {
            self.with_partition(id, |partition, cx, checks| {
                partition.check_candidates(cx, checks);
            });
        }
    }

    /// Applies committed metadata records to the checkers' image, one batch at a time.
    pub(super) fn metadata_committed(&mut self, fresh: &[ShadowBatch]) {
        for batch in fresh {
            let mut touched: BTreeMap<PartitionId, Option<PartitionImage>> = BTreeMap::new();
            let mut restarted = BTreeSet::new();
            let mut transitions = Vec::new();
            for record in record::records(&batch.bytes).unwrap_or_default() {
                let Some(value) = record.value else { continue };
                let Ok(change) = MetadataRecord::decode(&value) else { continue };
                let contradiction = self.image.contradiction(&change, record.offset);
                self.checks.expect(Check::StateMachineAgreement, contradiction.is_none(), || {
                    let rule = contradiction.unwrap_or_default();
                    detail!(
                        [offset(record.offset)],
                        "the record committed at offset {} of the metadata log breaks the rule \
                         that {rule}",
                        record.offset
                    )
                });
                if contradiction.is_some() {
                    continue;
                }
                self.before_change(&change, record.offset, &mut touched);
                if let MetadataRecord::RegisterBroker { node, .. } = &change {
                    restarted.insert(*node);
                }
                let before = self.minimums(&change);
                transitions.extend(self.apply_record(&change, record.offset));
                for (topic, old) in before {
                    let new = self.image.topic_config(topic).map(|it| it.min_insync_replicas);
                    if new > Some(old) {
                        self.raised.insert(topic, record.offset);
                    }
                }
            }
            for transition in &transitions {
                self.follow_election(transition, &restarted);
            }
            for (id, old) in touched {
                self.registration_changed(id, old.as_ref());
            }
        }
    }

    fn apply_record(&mut self, change: &MetadataRecord, at: Offset) -> Option<Transition> {
        let MetadataRecord::PartitionChange { id, .. } = *change else {
            let _changed = self.image.apply(change, at);
            return None;
        };
        let old = self.image.partition(id).cloned();
        let _changed = self.image.apply(change, at);
        Some(Transition { id, old: old?, new: Arc::clone(self.image.partition(id)?) })
    }

    fn follow_election(&mut self, transition: &Transition, restarted: &BTreeSet<NodeId>) {
        let Transition { id, old, new } = transition;
        let allowed = self.unclean.contains(id)
            || self.image.topic_config(id.topic).is_some_and(|c| c.unclean_leader_election);
        // After a replica has lost durable records, the controller elects the longest log.
        let is_recovery = self.damaged.iter().any(|(damaged, node)| {
            damaged == id && (*node == new.leader || old.last_known_elr.is_empty())
        });
        let is_recovery = is_recovery && old.isr.is_empty() && old.elr.is_empty();
        if elected_unclean(allowed || is_recovery, transition, restarted) {
            self.with_partition(*id, |partition, cx, checks| {
                // An election may be committed after its leader has restarted with a damaged log.
                if is_recovery && !allowed && (cx.current)(new.leader) {
                    let expected = partition.true_high_watermark();
                    let is_best =
                        partition.holds(new.leader, expected) || !partition.is_held_somewhere();
                    checks.expect(Check::CandidateCompleteness, is_best, || {
                        detail!(
                            [server(new.leader), at(*id, expected)],
                            "{} is elected leader of {id} with an incomplete log, but another \
                             replica has all committed records below offset {expected}",
                            naming::server(new.leader)
                        )
                    });
                }
                partition.elected_unclean(new.leader, new.leader_epoch);
            });
        }
        let has_joined = |node: &NodeId| new.isr.contains(node) && !old.isr.contains(node);
        self.damaged.retain(|(damaged, node)| damaged != id || !has_joined(node));
    }

    /// Returns the `min.insync.replicas` of all topics if the record may change one.
    fn minimums(&self, change: &MetadataRecord) -> Vec<(TopicId, u32)> {
        let MetadataRecord::Config { name, .. } = change else { return Vec::new() };
        if &**name != "min.insync.replicas" {
            return Vec::new();
        }
        let topics = self.image.topics.iter();
        topics.map(|(id, topic)| (*id, topic.config.min_insync_replicas)).collect()
    }

    /// Checks a record before it is applied, and saves the state that it changes.
    fn before_change(
        &mut self,
        change: &MetadataRecord,
        at: Offset,
        touched: &mut BTreeMap<PartitionId, Option<PartitionImage>>,
    ) {
        match change {
            MetadataRecord::Partition { id, .. } | MetadataRecord::PartitionChange { id, .. } => {
                let old = self.image.partition(*id).map(|partition| (**partition).clone());
                touched.entry(*id).or_insert(old);
            }
            MetadataRecord::RegisterBroker { node, epoch, incarnation, .. } => {
                let old = self.image.brokers.get(node);
                // KIP-631: a repeated registration keeps its epoch and writes no record.
                let next =
                    |old: &BrokerImage| old.epoch <= *epoch && old.incarnation != *incarnation;
                self.checks.expect(Check::EpochsMonotone, old.is_none_or(next), || {
                    let Some(old) = old else { return Detail::default() };
                    let how =
                        if old.incarnation == *incarnation { " without a restart" } else { "" };
                    detail!(
                        [server(*node)],
                        "{} is registered again{how} and gets broker epoch {epoch}, though it \
                         already has broker epoch {}",
                        naming::server(*node),
                        old.epoch
                    )
                });
            }
            MetadataRecord::Topic { name, id } => {
                if !self.names.insert(name.clone()) {
                    self.recreated.insert(*id, TopicRecreation { event: self.checks.event(), at });
                }
            }
            MetadataRecord::RemoveTopic { id } => {
                self.removed.insert(*id);
                self.recreated.remove(id);
                self.raised.remove(id);
                self.partitions.retain(|partition, _| partition.topic != *id);
                self.topic_gone(*id);
            }
            MetadataRecord::UnregisterBroker { .. }
            | MetadataRecord::BrokerChange { .. }
            | MetadataRecord::Config { .. }
            | MetadataRecord::Quota { .. }
            | MetadataRecord::AccessControlEntry { .. }
            | MetadataRecord::RemoveAccessControlEntry { .. }
            | MetadataRecord::ScramCredential { .. }
            | MetadataRecord::ProducerIds { .. }
            | MetadataRecord::Shards { .. }
            | MetadataRecord::ClusterId { .. }
            | MetadataRecord::NoOp => {}
        }
    }

    fn registration_changed(&mut self, id: PartitionId, old: Option<&PartitionImage>) {
        let elr_enabled = self.settings.elr_enabled;
        let brokers = &self.image.brokers;
        let fenced_now: Vec<NodeId> =
            brokers.iter().filter(|(_, broker)| broker.fenced).map(|(node, _)| *node).collect();
        self.with_partition(id, |partition, cx, checks| {
            let fenced = |node: NodeId| fenced_now.contains(&node);
            partition.registered(old, cx, &fenced, elr_enabled, checks);
        });
    }
}
