//! What has been committed to the metadata log: the oracle's own image follows it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::ids::{NodeId, Offset, PartitionId, TopicId};
use seedlog::metadata::{BrokerImage, MetadataRecord, PartitionImage};
use seedlog::record;

use super::shadow::ShadowBatch;
use super::tally::Check;
use super::words;
use super::{Birth, Checkers};

/// What one record has made of a partition. A batch may have several: a controller that fences two
/// brokers at once can elect the second in between.
struct Transition {
    id: PartitionId,
    old: Arc<PartitionImage>,
    new: Arc<PartitionImage>,
}

/// Whether a leader comes from outside of ISR and ELR where that is allowed: by the topic's config,
/// or as the last known leader of a partition that has neither any more (KIP-966). `restarted` are
/// those whose new incarnations registered in the same step: that takes them out of both, as
/// the end of their replicas does.
fn elected_unclean(
    allowed: bool,
    Transition { old, new, .. }: &Transition,
    restarted: &BTreeSet<NodeId>,
) -> bool {
    let elected = new.leader != NodeId::NONE && new.leader != old.leader;
    let candidate = old.isr.contains(&new.leader) || old.elr.contains(&new.leader);
    let is_out = |node: &NodeId| restarted.contains(node) || !new.replicas.contains(node);
    let nobody = old.isr.iter().chain(&*old.elr).all(is_out);
    let last_known = nobody && old.last_known_elr.first() == Some(&new.leader);
    elected && !candidate && (allowed || last_known)
}

impl Checkers {
    /// A broker has just learned its epoch: from now on it counts as a candidate.
    pub(super) fn check_broker(&mut self, node: NodeId) {
        let candidate: Vec<PartitionId> = self
            .image
            .partitions()
            .filter(|(_, image)| image.isr.contains(&node) || image.elr.contains(&node))
            .map(|(id, _)| id)
            .collect();
        for id in candidate {
            self.with_partition(id, |partition, around, tally| {
                partition.check_candidates(around, tally);
            });
        }
    }

    /// Applies committed metadata records to the oracle's own image, a batch at once.
    pub(super) fn metadata_committed(&mut self, fresh: &[ShadowBatch]) {
        for batch in fresh {
            let mut touched: BTreeMap<PartitionId, Option<PartitionImage>> = BTreeMap::new();
            let (mut restarted, mut transitions) = (BTreeSet::new(), Vec::new());
            for record in record::records(&batch.bytes).unwrap_or_default() {
                let Some(value) = record.value else { continue };
                let Ok(change) = MetadataRecord::decode(&value) else { continue };
                let contradiction = self.image.contradiction(&change, record.offset);
                self.tally.expect(Check::StateMachineAgreement, contradiction.is_none(), || {
                    let rule = contradiction.unwrap_or_default();
                    format!(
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
        let Transition { id, new, .. } = transition;
        let allowed = self.unclean.contains(id)
            || self.image.topic_config(id.topic).is_some_and(|c| c.unclean_leader_election);
        if elected_unclean(allowed, transition, restarted) {
            self.with_partition(*id, |partition, _, _| {
                partition.elected_unclean(new.leader, new.leader_epoch);
            });
        }
    }

    /// The min.insync.replicas of all topics, if a record may change one.
    fn minimums(&self, change: &MetadataRecord) -> Vec<(TopicId, u32)> {
        let MetadataRecord::Config { name, .. } = change else { return Vec::new() };
        if &**name != "min.insync.replicas" {
            return Vec::new();
        }
        let topics = self.image.topics.iter();
        topics.map(|(id, topic)| (*id, topic.config.min_insync_replicas)).collect()
    }

    /// Remembers what a record is about to change.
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
                // KIP-631: a registration that comes again keeps its epoch, and is no record.
                let next =
                    |old: &BrokerImage| old.epoch <= *epoch && old.incarnation != *incarnation;
                self.tally.expect(Check::EpochsMonotone, old.is_none_or(next), || {
                    let Some(old) = old else { return String::new() };
                    let how =
                        if old.incarnation == *incarnation { " without a restart" } else { "" };
                    format!(
                        "{} is registered again{how} and gets broker epoch {epoch}, though it \
                         already has broker epoch {}",
                        words::server(*node),
                        old.epoch
                    )
                });
            }
            MetadataRecord::Topic { name, id } => {
                if !self.names.insert(name.clone()) {
                    self.reborn.insert(*id, Birth { event: self.tally.event(), at });
                }
            }
            MetadataRecord::RemoveTopic { id } => {
                self.removed.insert(*id);
                self.reborn.remove(id);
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
            | MetadataRecord::NoOp => {}
        }
    }

    fn registration_changed(&mut self, id: PartitionId, old: Option<&PartitionImage>) {
        let elr_enabled = self.settings.elr_enabled;
        let brokers = &self.image.brokers;
        let fenced_now: Vec<NodeId> =
            brokers.iter().filter(|(_, broker)| broker.fenced).map(|(node, _)| *node).collect();
        self.with_partition(id, |partition, around, tally| {
            let fenced = |node: NodeId| fenced_now.contains(&node);
            partition.registered(old, around, &fenced, elr_enabled, tally);
        });
    }
}
