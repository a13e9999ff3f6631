//! The groups of a coordinator, each with its offsets and members.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::classic::{ClassicGroup, State};
use super::consumer::ConsumerGroup;
use super::offsets::{Commit, Offsets, Partition};
use super::record::{ConsumerRecord, Partitions, Record};
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::ids::{Offset, ProducerId};
use crate::message::commit::Committer;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub offsets: Offsets,
    pub kind: Kind,
    /// The log offset after the last record for this group.
    pub end: Offset,
    /// Whether the group has had committed offsets. As in Kafka, the group then outlives its last
    /// offset until the next check for expired offsets.
    pub had_offsets: bool,
}

/// The membership protocol of a group. A group that has only offsets is a classic group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Classic(ClassicGroup),
    /// The consumer protocol of KIP-848.
    Consumer(ConsumerGroup),
}

/// All groups of a coordinator.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups {
    pub by_name: Arc<BTreeMap<Arc<str>, Arc<Group>>>,
    /// For each producer, the groups in which its open transaction has pending offsets.
    open: Arc<BTreeMap<ProducerId, BTreeSet<Arc<str>>>>,
}

impl Default for Kind {
    fn default() -> Self {
        Kind::Classic(ClassicGroup::default())
    }
}

impl Kind {
    /// Applies a KIP-848 record. Any record except a tombstone converts a classic group to a
    /// consumer group.
    fn apply(&mut self, record: &ConsumerRecord, defects: Defects) {
        match self {
            // The tombstone for the group epoch removes the group.
            Kind::Consumer(_) if matches!(record, ConsumerRecord::Epoch(None)) => {
                *self = Kind::default();
            }
            Kind::Consumer(consumer) => consumer.apply(record, defects),
            Kind::Classic(_) if record.removes() => {}
            Kind::Classic(_) => {
                let mut consumer = ConsumerGroup::default();
                consumer.apply(record, defects);
                *self = Kind::Consumer(consumer);
            }
        }
    }
}

impl Group {
    /// Checks that the committer may commit offsets for these partitions (KIP-447 for transactional
    /// commits).
    ///
    /// # Errors
    /// Returns the error code for the committer.
    pub(super) fn check_commit(
        &self,
        by: &Committer,
        transactional: bool,
        partitions: impl FnOnce() -> Partitions,
    ) -> Result<(), ErrorCode> {
        match &self.kind {
            Kind::Classic(classic) => classic.check_commit(by, transactional),
            Kind::Consumer(consumer) => consumer.check_commit(by, transactional, partitions),
        }
    }

    /// Returns whether the group is in the `Empty` state.
    #[must_use]
    pub(super) fn is_empty(&self) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.state == State::Empty,
            Kind::Consumer(consumer) => consumer.members.is_empty(),
        }
    }

    /// Returns whether any member is known or assumed to subscribe to the topic.
    #[must_use]
    pub(super) fn is_subscribed(&self, topic: &str) -> bool {
        match &self.kind {
            Kind::Classic(classic) => classic.is_subscribed(topic),
            Kind::Consumer(consumer) => consumer.is_subscribed(topic),
        }
    }

    /// Returns whether the group has no state and can be dropped.
    fn is_unused(&self) -> bool {
        let is_empty = match &self.kind {
            Kind::Classic(classic) => classic.is_unused(),
            Kind::Consumer(_) => false,
        };
        is_empty && !self.had_offsets
    }
}

impl Groups {
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Group> {
        self.by_name.get(name).map(Arc::as_ref)
    }

    /// Returns the group if it is a classic group.
    #[must_use]
    pub fn classic(&self, name: &str) -> Option<&ClassicGroup> {
        match &self.get(name)?.kind {
            Kind::Classic(classic) => Some(classic),
            Kind::Consumer(_) => None,
        }
    }

    pub fn classic_mut(&mut self, name: &str) -> Option<&mut ClassicGroup> {
        match &mut self.get_mut(name)?.kind {
            Kind::Classic(classic) => Some(classic),
            Kind::Consumer(_) => None,
        }
    }

    /// Returns the group if it is a consumer group (KIP-848).
    #[must_use]
    pub fn consumer(&self, name: &str) -> Option<&ConsumerGroup> {
        match &self.get(name)?.kind {
            Kind::Consumer(consumer) => Some(consumer),
            Kind::Classic(_) => None,
        }
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Group> {
        if !self.by_name.contains_key(name) {
            return None;
        }
        Arc::make_mut(&mut self.by_name).get_mut(name).map(Arc::make_mut)
    }

    pub fn get_or_new(&mut self, name: &Arc<str>) -> &mut Group {
        let by_name = Arc::make_mut(&mut self.by_name);
        Arc::make_mut(by_name.entry(name.clone()).or_default())
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Group)> {
        self.by_name.iter().map(|(name, group)| (name, group.as_ref()))
    }

    /// Removes the group if it has no state left.
    pub fn remove_if_unused(&mut self, name: &str) {
        if self.get(name).is_some_and(Group::is_unused) {
            Arc::make_mut(&mut self.by_name).remove(name);
        }
    }

    /// Applies the record at offset `at`. If `producer` is set, an offset commit stays pending
    /// until that producer's transaction commits.
    pub fn apply(
        &mut self,
        record: Record,
        at: Offset,
        producer: Option<ProducerId>,
        defects: Defects,
    ) {
        let name = record.group().clone();
        let group = self.get_or_new(&name);
        group.end = at.next();
        match record {
            Record::Offset { topic, partition, value: None, .. } => {
                group.offsets.remove(&(topic, partition));
            }
            Record::Offset { topic, partition, value: Some(value), .. } => {
                group.had_offsets = true;
                let commit = Commit {
                    topic_id: value.topic_id,
                    offset: value.offset,
                    leader_epoch: value.leader_epoch,
                    metadata: value.metadata,
                    timestamp: value.timestamp,
                    at,
                };
                if let Some(producer) = producer {
                    group.offsets.stage(producer, (topic, partition), commit);
                    Arc::make_mut(&mut self.open).entry(producer).or_default().insert(name.clone());
                } else {
                    group.offsets.commit((topic, partition), commit);
                }
            }
            Record::Classic { value, .. } => {
                group.had_offsets &= value.is_some() || !group.offsets.is_empty();
                group.kind = Kind::Classic(
                    value.as_ref().map_or_else(ClassicGroup::default, ClassicGroup::load),
                );
            }
            Record::Consumer { record, .. } => {
                let is_tombstone = matches!(record, ConsumerRecord::Epoch(None));
                group.had_offsets &= !is_tombstone || !group.offsets.is_empty();
                group.kind.apply(&record, defects);
            }
        }
        self.remove_if_unused(&name);
    }

    /// Ends a producer's transaction with the marker at offset `at`. Returns the group offsets that
    /// take effect.
    pub fn end_transaction(
        &mut self,
        producer: ProducerId,
        commit: bool,
        at: Offset,
        defects: Defects,
    ) -> Vec<(Arc<str>, Partition, Commit)> {
        if !self.open.contains_key(&producer) {
            return Vec::new();
        }
        let names = Arc::make_mut(&mut self.open).remove(&producer).unwrap_or_default();
        let mut applied = Vec::new();
        for name in names {
            let Some(group) = self.get_mut(&name) else { continue };
            group.end = at.next();
            for (partition, commit) in group.offsets.end_transaction(producer, commit, defects) {
                applied.push((name.clone(), partition, commit));
            }
            self.remove_if_unused(&name);
        }
        applied
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub fn check(&self) {
        for (name, group) in self.iter() {
            for producer in group.offsets.pending.keys() {
                let known = self.open.get(producer).is_some_and(|names| names.contains(name));
                assert!(known, "every pending offset is indexed by its producer");
            }
            match &group.kind {
                Kind::Classic(classic) => classic.check(),
                Kind::Consumer(consumer) => consumer.check(),
            }
        }
    }
}
