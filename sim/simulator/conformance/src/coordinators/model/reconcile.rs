//! The epochs and assignments of a KIP-848 group, and the reconciliation of a member with its
//! target.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::coordinator::group::view::{
    ConsumerGroup, ConsumerMember, CurrentValue, Kind, MemberState, MemberValue, Timer,
};
use seedlog::error::ErrorCode;
use seedlog::ids::{TopicId, TopicName};
use seedlog::metadata::Image;

use super::super::assignors::{self, Assignee};
use super::super::pattern;
use super::rounds::winner;
use super::{Id, Model, Partitions};

/// Partitions, each with the epoch since which the member has owned it (KIP-1251).
type Held = BTreeMap<(TopicId, i32), i32>;

/// Rebuilds the group's derived lookup tables.
pub(super) fn index(group: &mut ConsumerGroup) {
    group.statics.clear();
    group.subscribed.clear();
    group.owners.clear();
    for (id, member) in &group.members {
        group.statics.extend(member.about.instance.clone().map(|it| (it, id.clone())));
        let held = member.current.assigned.keys().chain(member.current.revoking.keys());
        group.owners.extend(held.map(|partition| (*partition, id.clone())));
    }
    let named = group.members.values().flat_map(|member| &member.about.topics);
    for topic in named.chain(group.patterns.values().flat_map(|found| &found.topics)) {
        *group.subscribed.entry(topic.clone()).or_default() += 1;
    }
}

pub(super) fn member_mut<'a>(group: &'a mut ConsumerGroup, id: &Id) -> &'a mut ConsumerMember {
    Arc::make_mut(group.members.entry(id.clone()).or_default())
}

pub(super) fn forget_patterns(group: &mut ConsumerGroup) {
    let members = &group.members;
    group
        .patterns
        .retain(|name, _| members.values().any(|it| it.about.pattern.as_ref() == Some(name)));
}

pub fn assignor(group: &ConsumerGroup) -> Id {
    let votes: Vec<_> =
        group.members.values().filter_map(|it| it.about.assignor.as_ref()).collect();
    winner(&votes).unwrap_or_else(|| "uniform".into())
}

/// Returns the error for a request whose epoch is not the member's.
pub fn stale(member: &ConsumerMember) -> ErrorCode {
    match member.about.classic {
        Some(_) => ErrorCode::IllegalGeneration,
        None => ErrorCode::StaleMemberEpoch,
    }
}

pub fn by_topic<'a>(all: impl Iterator<Item = &'a (TopicId, i32)>) -> Vec<(TopicId, Vec<i32>)> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    all.for_each(|(topic, partition)| topics.entry(*topic).or_default().push(*partition));
    topics.into_iter().collect()
}

/// Returns a topic's name. The group may still have the name of a deleted topic.
pub fn name_of(topic: TopicId, group: &ConsumerGroup, image: &Image) -> Option<TopicName> {
    let remembered = || group.topics.iter().find(|(_, it)| it.0 == topic).map(|(name, _)| name);
    image.topics.get(&topic).map(|it| &it.name).or_else(remembered).cloned()
}

fn wants(group: &ConsumerGroup, value: &MemberValue) -> BTreeSet<TopicId> {
    let found = value.pattern.as_ref().and_then(|pattern| group.patterns.get(pattern));
    let is_subscribed =
        |name| value.topics.contains(name) || found.is_some_and(|it| it.topics.contains(name));
    group
        .topics
        .iter()
        .filter(|(name, _)| is_subscribed(*name))
        .map(|(_, (id, _))| *id)
        .collect_tree()
}

/// Computes a member's next assignment. It revokes surplus partitions before it enters the target
/// epoch, and receives only partitions that no other member owns.
fn advance(
    group: &ConsumerGroup,
    id: &Id,
    has_resubscribed: bool,
    owned: Option<&Partitions>,
) -> CurrentValue {
    let member = &group.members[id];
    let now = &member.current;
    let wants = wants(group, &member.about);
    let still_has =
        |held: &Held| held.keys().any(|it| owned.is_none_or(|owned| owned.contains(it)));
    let stays = match now.state {
        MemberState::Stable => now.epoch == group.target_epoch,
        MemberState::UnrevokedPartitions => still_has(&now.revoking),
        MemberState::UnreleasedPartitions => false,
    };
    let keeps =
        |it: &(TopicId, i32)| wants.contains(&it.0) && (stays || member.target.contains(it));
    let (mut assigned, mut revoking): (Held, Held) =
        now.assigned.iter().partition(|it| keeps(it.0));
    if stays && (!has_resubscribed || revoking.is_empty()) {
        return now.clone();
    }
    if stays {
        revoking.extend(&now.revoking);
    }
    let epoch = now.epoch;
    let previous_epoch = now.epoch;
    if still_has(&revoking) {
        let state = MemberState::UnrevokedPartitions;
        return CurrentValue { epoch, previous_epoch, state, assigned, revoking };
    }
    if stays {
        return CurrentValue { previous_epoch, assigned, ..now.clone() };
    }
    let epoch = group.target_epoch;
    let mut state = MemberState::Stable;
    for partition in member.target.iter().filter(|it| keeps(it)) {
        if group.owners.get(partition).is_none_or(|owner| owner == id) {
            assigned.entry(*partition).or_insert(epoch);
        } else {
            state = MemberState::UnreleasedPartitions;
        }
    }
    let is_same = (epoch, state, &assigned) == (now.epoch, now.state, &now.assigned);
    let previous_epoch = if is_same { now.previous_epoch } else { previous_epoch };
    CurrentValue { epoch, previous_epoch, state, assigned, revoking: Held::new() }
}

impl Model<'_> {
    /// Bumps the group epoch if the members, their subscriptions or the topics have changed.
    pub(super) fn renew_epoch(&self, group: &mut ConsumerGroup, has_changed: bool) {
        index(group);
        let topics = group.subscribed.keys().filter_map(|name| {
            let id = *self.image.names.get(name)?;
            let count = i32::try_from(self.image.topics.get(&id)?.partitions.len()).ok()?;
            Some((name.clone(), (id, count)))
        });
        let topics = topics.collect_tree();
        group.epoch += i32::from(has_changed || topics != group.topics);
        group.topics = topics;
    }

    /// Applies a member's subscription and owned partitions. Returns whether the group gets a new
    /// target assignment.
    pub(super) fn reconcile(
        &mut self,
        group: &mut ConsumerGroup,
        id: &Id,
        value: MemberValue,
        owned: Option<&Partitions>,
    ) -> Result<bool, ErrorCode> {
        if value.pattern.as_ref().is_some_and(|it| !pattern::is_valid(it)) {
            return Err(ErrorCode::InvalidRegularExpression);
        }
        let old = group.members.get(id).map(|member| &member.about);
        let has_topics = old.is_none_or(|old| old.topics != value.topics);
        let has_pattern = old.and_then(|old| old.pattern.as_ref()) != value.pattern.as_ref();
        let is_looked_up = value.pattern.as_ref().is_none_or(|it| group.patterns.contains_key(it));
        member_mut(group, id).about = value;
        if has_pattern {
            forget_patterns(group);
        }
        self.renew_epoch(group, has_topics || (has_pattern && is_looked_up));
        // KIP-1263: a target assignment is kept for a minimum interval.
        let until = self.timers.get(&Timer::Assigned(self.name.clone()));
        let stands = group.target_epoch > 0 && until.is_some_and(|until| *until > self.now.mono);
        let assigns = group.target_epoch != group.epoch && !stands;
        if assigns {
            self.take_targets(group);
        }
        member_mut(group, id).current = advance(group, id, has_topics || has_pattern, owned);
        index(group);
        Ok(assigns)
    }

    fn take_targets(&mut self, group: &mut ConsumerGroup) {
        group.target_epoch = group.epoch;
        if !self.ctx.can_write() {
            return;
        }
        let Some(Kind::Consumer(chosen)) = self.after.groups.get(self.name).map(|it| &it.kind)
        else {
            self.is_untracked = group.members.values().all(|it| it.about.classic.is_some());
            return;
        };
        let none = Partitions::new();
        let target = |id: &Id| chosen.members.get(id).map_or(&none, |member| &member.target);
        let shares = group.members.iter().map(|(id, member)| Assignee {
            sort_key: member.about.instance.as_ref().unwrap_or(id),
            wants: wants(group, &member.about),
            had: &member.target,
            has: target(id),
        });
        let mut shares = shares.collect::<Vec<_>>();
        let topics = group.topics.values().copied().collect_tree();
        let mismatch = assignors::mismatch(&assignor(group), &mut shares, &topics);
        self.mismatch = mismatch
            .map(|mismatch| format!("the target assignment of epoch {} {mismatch}", group.epoch));
        for (id, member) in &mut group.members {
            Arc::make_mut(member).target.clone_from(target(id));
        }
    }
}
