//! A group that uses the consumer protocol of KIP-848. The coordinator computes the assignment and
//! moves each member to its target.
//!
//! All state is stored in the log. A change to the members, their subscriptions or the topics bumps
//! the group epoch, and the new epoch gets a target assignment. Each member reconciles with its
//! target independently. It revokes partitions before it receives new ones, and a partition never
//! has two owners.
//!
//! During a migration from or to the classic protocol, the group has members of both protocols
//! ([`migrate`], [`mixed`]).

pub(super) mod describe;
mod draft;
pub(super) mod heartbeat;
pub(super) mod leave;
mod migrate;
pub(super) mod mixed;
mod pattern;
mod reconcile;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::record::{
    ConsumerRecord, CurrentValue, Held, MemberState, MemberValue, Partitions, PatternValue, Record,
};
use crate::collections::CollectTree as _;
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::event::GroupMemberNote;
use crate::ids::{TopicId, TopicName};
use crate::message::commit::Committer;
use crate::metadata::Image;

/// The member epoch of a static member that has left temporarily.
const LEAVE_STATIC_MEMBER_EPOCH: i32 = -2;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerGroup {
    pub epoch: i32,
    /// The id and partition count of each subscribed topic at the start of this epoch.
    pub topics: BTreeMap<TopicName, (TopicId, i32)>,
    /// The group epoch of the target assignment.
    pub target_epoch: i32,
    pub members: BTreeMap<Arc<str>, Arc<ConsumerMember>>,
    pub statics: BTreeMap<Arc<str>, Arc<str>>,
    /// For each topic, the number of members that subscribe to it by name plus the number of
    /// patterns that match it.
    pub subscribed: BTreeMap<TopicName, usize>,
    /// The topics that match each subscribed pattern, once the pattern has been resolved.
    pub patterns: BTreeMap<Arc<str>, PatternValue>,
    /// The member that owns each partition, including partitions that it is still revoking.
    pub owners: BTreeMap<(TopicId, i32), Arc<str>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    /// The member's subscription and settings.
    pub about: MemberValue,
    pub current: CurrentValue,
    pub target: Partitions,
}

impl ConsumerMember {
    /// Returns whether the member is fully reconciled with the target assignment of this epoch.
    fn is_at(&self, target_epoch: i32) -> bool {
        self.current.state == MemberState::Stable && self.current.epoch == target_epoch
    }

    /// Returns the error for a request whose epoch differs from the member's.
    fn stale(&self) -> ErrorCode {
        let is_classic = self.about.classic.is_some();
        if is_classic { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch }
    }
}

impl ConsumerGroup {
    pub(super) fn apply(&mut self, record: &ConsumerRecord, defects: Defects) {
        match record {
            ConsumerRecord::Epoch(epoch) => self.epoch = epoch.unwrap_or_default(),
            ConsumerRecord::Topics(topics) => self.topics = topics.clone().unwrap_or_default(),
            ConsumerRecord::TargetEpoch(epoch) => self.target_epoch = epoch.unwrap_or_default(),
            ConsumerRecord::Member(id, Some(value)) => self.set_metadata(id, value),
            ConsumerRecord::Member(id, None) => self.remove(id),
            ConsumerRecord::Target(id, target) => {
                let target = target.clone().unwrap_or_default();
                self.set_target(id, target, defects);
            }
            ConsumerRecord::Current(id, current) => {
                self.set_current(id, current.clone().unwrap_or_default());
            }
            ConsumerRecord::Pattern(pattern, value) => self.set_pattern(pattern, value.clone()),
        }
        // Never let the group's epochs fall below a member's epoch, so that no epoch is issued
        // twice. If an unclean election truncates a compacted log, the latest epoch record can be
        // lost while all earlier ones are already compacted away. The leader of such a log may also
        // write an epoch below that of a member that only other replicas still have.
        if let ConsumerRecord::Current(_, Some(current)) = record {
            self.target_epoch = self.target_epoch.max(current.epoch);
        }
        if let ConsumerRecord::TargetEpoch(_) = record {
            let epochs = self.members.values().map(|member| member.current.epoch);
            self.target_epoch = epochs.fold(self.target_epoch, i32::max);
        }
        self.epoch = self.epoch.max(self.target_epoch);
    }

    /// Returns the member, creating it if needed. After compaction, any of its records may come
    /// first.
    fn member_mut(&mut self, id: &Arc<str>) -> &mut ConsumerMember {
        Arc::make_mut(self.members.entry(id.clone()).or_default())
    }

    fn set_metadata(&mut self, id: &Arc<str>, value: &MemberValue) {
        let old = core::mem::replace(&mut self.member_mut(id).about, value.clone());
        self.unsubscribe(id, &old);
        self.add_subscriber(&value.topics);
        if let Some(instance) = &value.instance {
            self.statics.insert(instance.clone(), id.clone());
        }
    }

    fn add_subscriber(&mut self, topics: &BTreeSet<TopicName>) {
        for topic in topics {
            *self.subscribed.entry(topic.clone()).or_default() += 1;
        }
    }

    fn remove_subscriber(&mut self, topics: &BTreeSet<TopicName>) {
        for topic in topics {
            let Some(count) = self.subscribed.get_mut(topic) else { continue };
            *count -= 1;
            if *count == 0 {
                self.subscribed.remove(topic);
            }
        }
    }

    fn set_pattern(&mut self, pattern: &Arc<str>, value: Option<PatternValue>) {
        if let Some(old) = self.patterns.remove(pattern) {
            self.remove_subscriber(&old.topics);
        }
        if let Some(value) = value {
            self.add_subscriber(&value.topics);
            self.patterns.insert(pattern.clone(), value);
        }
    }

    /// Returns whether any member subscribes to the pattern.
    fn uses(&self, pattern: &str) -> bool {
        self.members.values().any(|member| member.about.pattern.as_deref() == Some(pattern))
    }

    /// Returns the existing topics that a member subscribes to, by name or by pattern.
    fn topics_of(&self, metadata: &MemberValue) -> BTreeSet<TopicId> {
        let matched = metadata.pattern.as_ref().and_then(|pattern| self.patterns.get(pattern));
        let matched = matched.into_iter().flat_map(|found| &found.topics);
        let names = metadata.topics.iter().chain(matched);
        names.filter_map(|name| self.topics.get(name)).map(|(topic, _)| *topic).collect_tree()
    }

    fn unsubscribe(&mut self, id: &str, metadata: &MemberValue) {
        self.remove_subscriber(&metadata.topics);
        if let Some(instance) = &metadata.instance
            && self.statics.get(instance).is_some_and(|holder| **holder == *id)
        {
            self.statics.remove(instance);
        }
    }

    fn set_target(&mut self, id: &Arc<str>, target: Partitions, defects: Defects) {
        if target.is_empty() && !self.members.contains_key(id) {
            return;
        }
        // KAFKA-16147: a partition may return to a member's target while the member is still
        // revoking it. The member remains the owner until it acknowledges the revocation, and the
        // partition must not be assigned to another member before then. The defect ignores this.
        if defects.has(Defect::DoubleAssign848) {
            let revoking = &self.member_mut(id).current.revoking;
            let again = revoking.keys().filter(|partition| target.contains(*partition));
            let again: Vec<_> = again.copied().collect();
            for partition in again {
                self.owners.remove(&partition);
            }
        }
        self.member_mut(id).target = target;
    }

    fn set_current(&mut self, id: &Arc<str>, current: CurrentValue) {
        if current == CurrentValue::default() && !self.members.contains_key(id) {
            return;
        }
        let held: Vec<_> = current.held().copied().collect();
        let old = core::mem::replace(&mut self.member_mut(id).current, current);
        self.release(id, &old);
        for partition in held {
            self.owners.insert(partition, id.clone());
        }
    }

    /// Releases the partitions that a member owned, unless another member now owns them.
    fn release(&mut self, id: &str, old: &CurrentValue) {
        for partition in old.held() {
            if self.owners.get(partition).is_some_and(|owner| **owner == *id) {
                self.owners.remove(partition);
            }
        }
    }

    fn remove(&mut self, id: &str) {
        if let Some(member) = self.members.remove(id) {
            self.unsubscribe(id, &member.about);
            self.release(id, &member.current);
        }
    }

    /// Returns whether the partition has no owner.
    fn is_free(&self, partition: &(TopicId, i32)) -> bool {
        !self.owners.contains_key(partition)
    }

    pub(super) fn is_subscribed(&self, topic: &str) -> bool {
        self.subscribed.contains_key(topic)
    }

    /// Implements [`super::groups::Group::check_commit`] for a consumer group.
    pub(super) fn check_commit(
        &self,
        by: &Committer,
        transactional: bool,
        partitions: impl FnOnce() -> Partitions,
    ) -> Result<(), ErrorCode> {
        if by.generation < 0 && self.members.is_empty() {
            return Ok(());
        }
        // Clients before KIP-447 send no member id in a transactional commit.
        let unnamed = by.generation == -1 && by.member.is_empty() && by.instance.is_none();
        if transactional && unnamed {
            return Ok(());
        }
        let member = self.members.get(&by.member).ok_or(ErrorCode::UnknownMemberId)?;
        let current = &member.current;
        let may = match by.generation.cmp(&current.epoch) {
            // KIP-1251: the member may not have received its new epoch yet. It may still commit for
            // partitions that it has owned since the epoch in the request.
            Ordering::Less => partitions()
                .iter()
                .all(|partition| current.since(partition).is_some_and(|it| it <= by.generation)),
            Ordering::Equal if current.epoch >= self.epoch => true,
            // KIP-1263: a member that was removed and has rejoined has its old epoch and no
            // partitions until the next assignment. It may still be processing the partitions that
            // it had in that epoch, so its transaction would duplicate the new owner's work.
            Ordering::Equal if transactional && current.held().next().is_none() => false,
            // A member that has revoked some partitions and must revoke more keeps its epoch. Its
            // delayed commit for a revoked partition would rewind the new owner's offset, so it is
            // rejected. Kafka accepts such a commit.
            Ordering::Equal => !partitions().iter().any(|it| self.is_taken_after(it, by)),
            Ordering::Greater => false,
        };
        if may { Ok(()) } else { Err(member.stale()) }
    }

    /// Returns whether another member received the partition in a later epoch than the committer's.
    fn is_taken_after(&self, partition: &(TopicId, i32), by: &Committer) -> bool {
        let owner = self.owners.get(partition).filter(|owner| **owner != by.member);
        let since = owner.and_then(|owner| self.members.get(owner)?.current.since(partition));
        since.is_some_and(|since| since > by.generation)
    }

    /// Checks that the member exists and has this epoch.
    ///
    /// # Errors
    /// Returns `UNKNOWN_MEMBER_ID` or `STALE_MEMBER_EPOCH`. A classic member gets
    /// `ILLEGAL_GENERATION` instead of the latter.
    pub(super) fn check_epoch(&self, member: &str, epoch: i32) -> Result<(), ErrorCode> {
        let member = self.members.get(member).ok_or(ErrorCode::UnknownMemberId)?;
        if member.current.epoch == epoch { Ok(()) } else { Err(member.stale()) }
    }

    /// Returns each member's partitions, for checkers.
    pub(super) fn notes(&self, image: &Image) -> Vec<GroupMemberNote> {
        let named = |partitions: &Held| -> Arc<[(TopicName, i32)]> {
            let named = partitions
                .keys()
                .filter_map(|(topic, partition)| Some((self.name_of(*topic, image)?, *partition)));
            named.collect()
        };
        let members = self.members.iter().map(|(id, member)| GroupMemberNote {
            member: id.clone(),
            epoch: member.current.epoch,
            assigned: named(&member.current.assigned),
            revoking: named(&member.current.revoking),
        });
        members.collect()
    }

    /// Returns the tombstones that remove the group. The group epoch's tombstone is last, because
    /// it removes the whole group.
    pub(super) fn tombstones(&self, group: &Arc<str>) -> Vec<Record> {
        let members = self.members.keys().flat_map(|id| {
            [
                ConsumerRecord::Current(id.clone(), None),
                ConsumerRecord::Target(id.clone(), None),
                ConsumerRecord::Member(id.clone(), None),
            ]
        });
        let patterns = self.patterns.keys();
        let patterns = patterns.map(|pattern| ConsumerRecord::Pattern(pattern.clone(), None));
        let group_wide = [
            ConsumerRecord::TargetEpoch(None),
            ConsumerRecord::Topics(None),
            ConsumerRecord::Epoch(None),
        ];
        let records = members.chain(patterns).chain(group_wide);
        records.map(|record| Record::Consumer { group: group.clone(), record }).collect()
    }

    /// Returns a topic's name from the metadata or, for a deleted topic, from the group's state.
    fn name_of(&self, topic: TopicId, image: &Image) -> Option<TopicName> {
        if let Some(found) = image.topics.get(&topic) {
            return Some(found.name.clone());
        }
        let mut topics = self.topics.iter();
        topics.find(|(_, (id, _))| *id == topic).map(|(name, _)| name.clone())
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated.
    pub(super) fn check(&self) {
        assert!(self.target_epoch <= self.epoch, "the target epoch is at most the group epoch");
        for (id, member) in &self.members {
            let current = &member.current;
            assert!(
                current.epoch <= self.target_epoch,
                "the epoch of {id} is at most the target epoch"
            );
            let both = current.revoking.keys().any(|at| current.assigned.contains_key(at));
            assert!(!both, "no partition is both assigned and being revoked");
            let revokes = current.state == MemberState::UnrevokedPartitions;
            assert_eq!(
                revokes,
                !current.revoking.is_empty(),
                "the state of {id} matches its pending revocations"
            );
        }
        for (instance, id) in &self.statics {
            let member = self.members.get(id).and_then(|member| member.about.instance.as_ref());
            assert_eq!(member, Some(instance), "each instance id maps to the member that has it");
        }
    }
}

/// Returns the named topics that exist, each with its id and partition count.
fn found<'a>(
    names: impl Iterator<Item = &'a TopicName>,
    image: &Image,
) -> impl Iterator<Item = (&'a TopicName, (TopicId, i32))> {
    names.filter_map(|name| {
        let id = *image.names.get(name)?;
        let count = image.topics.get(&id)?.partitions.len();
        Some((name, (id, i32::try_from(count).expect("the partition count fits in i32"))))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_epoch_never_falls_below_a_member_epoch() {
        let mut group = ConsumerGroup::default();
        let current = CurrentValue { epoch: 5, ..CurrentValue::default() };
        for record in [
            ConsumerRecord::Current("m".into(), Some(current)),
            ConsumerRecord::Epoch(Some(2)),
            ConsumerRecord::TargetEpoch(Some(2)),
            ConsumerRecord::TargetEpoch(None),
        ] {
            group.apply(&record, Defects::NONE);
            assert_eq!((group.epoch, group.target_epoch), (5, 5), "{record:?}");
        }
    }
}
