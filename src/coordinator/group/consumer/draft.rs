//! Collects the records that change a group, and provides a view of the group with those records
//! applied.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::reconcile::{ReconcileInput, reconcile};
use super::{ConsumerGroup, ConsumerMember, LEAVE_STATIC_MEMBER_EPOCH, Partitions, found};
use crate::collections::CollectTree as _;
use crate::coordinator::group::assignor::{self, Subscriber};
use crate::coordinator::group::record::{ConsumerRecord, CurrentValue, Held, MemberValue};
use crate::coordinator::pattern;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::metadata::Image;

/// The client that is joining the group or sending a heartbeat.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller<'a> {
    pub id: &'a Arc<str>,
    pub instance: Option<&'a Arc<str>>,
    /// The member epoch in the request. `None` for the classic protocol, whose JoinGroup has no
    /// epoch.
    pub epoch: Option<i32>,
    /// Whether the client is joining. If so, it may replace the member with the same instance id.
    pub joins: bool,
    pub owned: Option<&'a Partitions>,
}

/// The effect of a member's new subscription on the group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SubscriptionChange {
    /// Whether the member's subscription changed.
    pub changed: bool,
    /// Whether the group needs a new epoch because the new topics are known. A new pattern must be
    /// resolved first.
    pub assign: bool,
}

/// A group with pending changes. The group is cloned only when the first record is added, so a
/// heartbeat without changes copies nothing.
pub(super) struct GroupDraft<'a> {
    base: &'a ConsumerGroup,
    changed: Option<ConsumerGroup>,
    records: Vec<ConsumerRecord>,
    defects: Defects,
}

impl<'a> GroupDraft<'a> {
    pub fn new(base: &'a ConsumerGroup, defects: Defects) -> Self {
        GroupDraft { base, changed: None, records: Vec::new(), defects }
    }

    pub fn group(&self) -> &ConsumerGroup {
        self.changed.as_ref().unwrap_or(self.base)
    }

    pub fn push(&mut self, record: ConsumerRecord) {
        let changed = self.changed.get_or_insert_with(|| self.base.clone());
        changed.apply(&record, self.defects);
        self.records.push(record);
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub fn finish(self) -> Vec<ConsumerRecord> {
        self.records
    }

    fn member(&self, id: &str) -> Option<&Arc<ConsumerMember>> {
        self.group().members.get(id)
    }

    /// Checks that the client is a member or may become one.
    pub fn admit(&mut self, caller: Caller<'_>) -> Result<(), ErrorCode> {
        let known = match caller.instance {
            None => self.member(caller.id).cloned(),
            Some(instance) => {
                let holder = self.group().statics.get(instance).cloned();
                match holder {
                    Some(holder) if caller.joins => return self.replace(&holder, caller),
                    Some(holder) if holder == *caller.id => self.member(&holder).cloned(),
                    Some(_) => return Err(ErrorCode::FencedInstanceId),
                    None => None,
                }
            }
        };
        match (known, caller.epoch) {
            (Some(member), Some(epoch)) => check_epoch(&member.current, epoch, caller.owned),
            (Some(_), None) => Ok(()),
            // A dynamic classic member joins with the id that the coordinator issued.
            (None, None) if caller.instance.is_none() => Ok(()),
            (None, _) if caller.joins => Ok(()),
            (None, _) => Err(ErrorCode::UnknownMemberId),
        }
    }

    /// Transfers a static member's partitions to its returning instance, which usually has a new
    /// member id.
    fn replace(&mut self, old: &Arc<str>, caller: Caller<'_>) -> Result<(), ErrorCode> {
        let Some(member) = self.member(old).cloned() else {
            return Err(ErrorCode::UnknownMemberId);
        };
        let both_new = caller.epoch.is_some() && member.about.classic.is_none();
        if both_new && member.current.epoch != LEAVE_STATIC_MEMBER_EPOCH {
            return Err(ErrorCode::UnreleasedInstanceId);
        }
        self.remove(old);
        let id = caller.id;
        // A member that returns with the same id keeps its partitions' assignment epochs, because
        // an older commit may still be in flight. Kafka resets them to 0 and accepts that commit.
        let pass_on = |held: &Held| if old == id { held.clone() } else { since_zero(held) };
        let assigned = pass_on(&member.current.assigned);
        let revoking = pass_on(&member.current.revoking);
        let state = member.current.state;
        let current = CurrentValue { epoch: 0, previous_epoch: 0, state, assigned, revoking };
        self.push(ConsumerRecord::Member(id.clone(), Some(member.about.clone())));
        self.push(ConsumerRecord::Target(id.clone(), Some(member.target.clone())));
        self.push(ConsumerRecord::Current(id.clone(), Some(current)));
        Ok(())
    }

    pub fn remove(&mut self, id: &Arc<str>) {
        self.push(ConsumerRecord::Current(id.clone(), None));
        self.push(ConsumerRecord::Target(id.clone(), None));
        self.push(ConsumerRecord::Member(id.clone(), None));
    }

    /// Marks a static member as temporarily absent. It keeps its partitions until it returns or its
    /// session expires.
    pub fn mark_absent(&mut self, id: &Arc<str>) {
        let Some(member) = self.member(id).cloned() else { return };
        let current = CurrentValue {
            epoch: LEAVE_STATIC_MEMBER_EPOCH,
            previous_epoch: member.current.epoch,
            state: super::MemberState::Stable,
            assigned: member.current.assigned.clone(),
            revoking: Held::new(),
        };
        self.push(ConsumerRecord::Current(id.clone(), Some(current)));
    }

    /// Updates a member's subscription and settings.
    ///
    /// # Errors
    /// Returns `INVALID_REGULAR_EXPRESSION` if the member's pattern is invalid.
    pub fn update_member(
        &mut self,
        id: &Arc<str>,
        metadata: MemberValue,
    ) -> Result<SubscriptionChange, ErrorCode> {
        let known = self.member(id).cloned();
        let is_new = known.is_none();
        let old = known.map(|member| member.about.clone()).unwrap_or_default();
        let named = is_new || metadata.topics != old.topics;
        let other = metadata.pattern != old.pattern;
        let group = self.group();
        let found = match &metadata.pattern {
            Some(pattern) if group.patterns.contains_key(pattern) => true,
            Some(pattern) => {
                if other && !group.uses(pattern) {
                    pattern::compile(pattern)?;
                }
                false
            }
            None => true,
        };
        if is_new || metadata != old {
            self.push(ConsumerRecord::Member(id.clone(), Some(metadata)));
        }
        if other {
            self.forget_patterns();
        }
        Ok(SubscriptionChange { changed: named || other, assign: named || (other && found) })
    }

    /// Removes the patterns that no member subscribes to.
    pub fn forget_patterns(&mut self) {
        let group = self.group();
        let unused = group.patterns.keys().filter(|pattern| !group.uses(pattern));
        for pattern in unused.cloned().collect::<Vec<_>>() {
            self.push(ConsumerRecord::Pattern(pattern, None));
        }
    }

    /// Bumps the group epoch if `force` is true or a subscribed topic has changed.
    pub fn bump_epoch(&mut self, force: bool, image: &Image) {
        let group = self.group();
        let now = found(group.subscribed.keys(), image);
        let same = now.eq(group.topics.iter().map(|(name, topic)| (name, *topic)));
        if !same {
            let now = found(group.subscribed.keys(), image);
            let topics = now.map(|(name, topic)| (name.clone(), topic)).collect_tree();
            self.push(ConsumerRecord::Topics(Some(topics)));
        }
        if force || !same {
            self.push(ConsumerRecord::Epoch(Some(self.group().epoch + 1)));
        }
    }

    /// Computes the target assignment for the group epoch. Returns `false` if the epoch already has
    /// one.
    pub fn renew_target(&mut self) -> bool {
        let group = self.group();
        if group.epoch == group.target_epoch {
            return false;
        }
        let topics: BTreeMap<_, _> = group.topics.values().copied().collect_tree();
        let subscribers = group.members.iter().map(|(id, member)| {
            let subscriber = Subscriber {
                sort_key: member.about.instance.clone().unwrap_or_else(|| id.clone()),
                topics: group.topics_of(&member.about),
                had: &member.target,
            };
            (id.clone(), subscriber)
        });
        let subscribers: BTreeMap<_, _> = subscribers.collect_tree();
        let targets = assignor::assign(group.assignor(), &subscribers, &topics);
        let changed = targets
            .into_iter()
            .filter(|(id, target)| self.member(id).is_some_and(|member| member.target != *target));
        let changed: Vec<_> = changed.collect();
        let epoch = group.epoch;
        for (id, target) in changed {
            self.push(ConsumerRecord::Target(id, Some(target)));
        }
        self.push(ConsumerRecord::TargetEpoch(Some(epoch)));
        true
    }

    /// Moves a member one step toward its target and returns its new assignment.
    pub fn advance(
        &mut self,
        id: &Arc<str>,
        changed: bool,
        owned: Option<&Partitions>,
    ) -> CurrentValue {
        let group = self.group();
        let Some(member) = group.members.get(id) else { return CurrentValue::default() };
        let target_epoch = group.target_epoch;
        let target = &member.target;
        if !changed && member.is_at(target_epoch) {
            return member.current.clone();
        }
        let wants = &group.topics_of(&member.about);
        let goal = ReconcileInput { target_epoch, target, wants, changed, owned };
        let next = reconcile(&member.current, goal, |partition| group.is_free(partition));
        if next != member.current {
            self.push(ConsumerRecord::Current(id.clone(), Some(next.clone())));
        }
        next
    }
}

impl ConsumerGroup {
    /// Returns the assignor that most members request. Ties are broken by name.
    pub(super) fn assignor(&self) -> &str {
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            if let Some(name) = &member.about.assignor {
                *votes.entry(name).or_default() += 1;
            }
        }
        let max = votes.values().max();
        let found = votes.iter().find(|(_, count)| Some(*count) == max);
        found.map_or(assignor::DEFAULT, |(name, _)| *name)
    }
}

/// Returns the same partitions with assignment epoch 0, the epoch at which a replacement member
/// starts.
fn since_zero(held: &Held) -> Held {
    held.keys().map(|partition| (*partition, 0)).collect_tree()
}

/// Validates the member epoch in a heartbeat.
fn check_epoch(
    current: &CurrentValue,
    epoch: i32,
    owned: Option<&Partitions>,
) -> Result<(), ErrorCode> {
    // KAFKA-19233: epoch 0 is always allowed, because a fenced member rejoins with it and owns no
    // partitions.
    if epoch == 0 || epoch == current.epoch {
        return Ok(());
    }
    // Accept the previous epoch if the last response was lost and the member owns only partitions
    // that are still assigned to it.
    let missed = epoch < current.epoch
        && epoch == current.previous_epoch
        && owned.is_some_and(|owned| owned.iter().all(|at| current.assigned.contains_key(at)));
    if missed { Ok(()) } else { Err(ErrorCode::FencedMemberEpoch) }
}
