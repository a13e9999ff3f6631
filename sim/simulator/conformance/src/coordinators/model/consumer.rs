//! The heartbeats and timers of a KIP-848 group.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::coordinator::group::view::{
    ConsumerGroup, CurrentValue, MemberState, MemberValue, PatternValue, Timer,
};
use seedlog::error::ErrorCode;
use seedlog::message::Response;
use seedlog::message::consumer_group::{
    ConsumerGroupHeartbeatRequest as Heartbeat, ConsumerGroupHeartbeatResponse,
};
use seedlog::time::Duration;
use seedlog::tuning::PATTERN_REFRESH_INTERVAL;
use seedlog::tuning::REMOVAL_RETRY_BACKOFF;

use super::super::pattern;
use super::classic::{is_below, require};
use super::reconcile::{by_topic, forget_patterns, index, member_mut};
use super::{Id, Model, Outcome, Partitions};

/// The member epoch of a static member that leaves temporarily.
const STATIC_LEAVE_EPOCH: i32 = -2;

/// Returns whether a heartbeat has all the fields that a member may omit when they are unchanged.
fn is_full(request: &Heartbeat) -> bool {
    let subscribes = request.subscribed_topics.is_some() || request.subscribed_regex.is_some();
    subscribes && request.rebalance_timeout.is_some() && request.owned.is_some()
}

fn is_valid(request: &Heartbeat) -> bool {
    let names = [
        Some(&request.group),
        Some(&request.member),
        request.instance.as_ref(),
        request.rack.as_ref(),
    ];
    let fits_epoch = match request.member_epoch {
        0 => is_full(request) && request.owned.as_ref().is_some_and(Vec::is_empty),
        STATIC_LEAVE_EPOCH => request.instance.is_some(),
        epoch => epoch > STATIC_LEAVE_EPOCH,
    };
    fits_epoch && names.into_iter().flatten().all(|name| !name.is_empty())
}

fn member_value(request: &Heartbeat, old: MemberValue) -> MemberValue {
    let topics =
        request.subscribed_topics.as_ref().map(|topics| topics.iter().cloned().collect_tree());
    MemberValue {
        instance: request.instance.clone().or(old.instance),
        rack: request.rack.clone().or(old.rack),
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topics: topics.unwrap_or(old.topics),
        pattern: request.subscribed_regex.clone().or(old.pattern).filter(|it| !it.is_empty()),
        rebalance_timeout: request.rebalance_timeout.unwrap_or(old.rebalance_timeout),
        assignor: request.assignor.clone().or(old.assignor),
        classic: None,
    }
}

pub(super) fn identify(
    group: &ConsumerGroup,
    id: &Id,
    instance: Option<&Id>,
) -> Result<(), ErrorCode> {
    if let Some(instance) = instance {
        let holder = group.statics.get(instance).ok_or(ErrorCode::UnknownMemberId)?;
        require(holder == id, ErrorCode::FencedInstanceId)?;
    }
    require(group.members.contains_key(id), ErrorCode::UnknownMemberId)
}

/// Replaces a static member. The successor keeps its partitions and starts in epoch 0.
pub(super) fn succeed(group: &mut ConsumerGroup, old: &Id, id: &Id) {
    let member = group.members.remove(old).expect("every instance id maps to a member");
    group.members.insert(id.clone(), member);
    let current = &mut member_mut(group, id).current;
    current.epoch = 0;
    current.previous_epoch = 0;
    if old != id {
        current.assigned.values_mut().chain(current.revoking.values_mut()).for_each(|it| *it = 0);
    }
}

/// Validates a heartbeat's member and epoch. Returns whether the member replaces another one.
fn admit(
    group: &mut ConsumerGroup,
    request: &Heartbeat,
    owned: Option<&Partitions>,
) -> Result<bool, ErrorCode> {
    let id = &request.member;
    let epoch = request.member_epoch;
    if epoch == 0 {
        let holder = request.instance.as_ref().and_then(|it| group.statics.get(it));
        let Some(old) = holder.cloned() else { return Ok(false) };
        let former = &group.members[&old];
        let is_free = former.about.classic.is_some() || former.current.epoch == STATIC_LEAVE_EPOCH;
        require(is_free, ErrorCode::UnreleasedInstanceId)?;
        succeed(group, &old, id);
        return Ok(true);
    }
    identify(group, id, request.instance.as_ref())?;
    let now = &group.members[id].current;
    let is_subset = owned.is_some_and(|it| it.iter().all(|it| now.assigned.contains_key(it)));
    let has_missed = epoch == now.previous_epoch && epoch < now.epoch && is_subset;
    require(epoch == now.epoch || has_missed, ErrorCode::FencedMemberEpoch).map(|()| false)
}

fn base_response(request: &Heartbeat) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse {
        error: ErrorCode::None,
        message: None,
        member: Some(request.member.clone()),
        member_epoch: request.member_epoch,
        heartbeat_interval: Duration::ZERO,
        assignment: None,
    }
}

impl Model<'_> {
    pub(super) fn consumer_heartbeat(&mut self, request: &Heartbeat) -> Outcome {
        require(is_valid(request), ErrorCode::InvalidRequest)?;
        let is_known =
            request.assignor.as_deref().is_none_or(|it| ["uniform", "range"].contains(&it));
        require(is_known, ErrorCode::UnsupportedAssignor)?;
        let id = &request.member;
        let mut group = match &self.consumer {
            Some(group) => group.clone(),
            None if request.member_epoch == 0 => {
                self.upgraded().ok_or(ErrorCode::GroupIdNotFound)?
            }
            None => return Err(ErrorCode::GroupIdNotFound),
        };
        if request.member_epoch < 0 {
            return self.consumer_leave(group, request);
        }
        self.check_capacity(&group, id)?;
        let owned: Option<Partitions> = request.owned.as_ref().map(|topics| {
            topics.iter().flat_map(|(topic, all)| all.iter().map(|it| (*topic, *it))).collect_tree()
        });
        let before = group.members.get(id).map(|member| member.current.clone());
        let succeeds = admit(&mut group, request, owned.as_ref())?;
        let value = member_value(
            request,
            group.members.get(id).map(|it| it.about.clone()).unwrap_or_default(),
        );
        let assigns = self.reconcile(&mut group, id, value, owned.as_ref())?;
        let member = Arc::clone(&group.members[id]);
        self.store(group, succeeds, assigns)?;
        let now = &member.current;
        self.set(self.session(id), self.config.group_consumer_session_timeout);
        if now.state != MemberState::UnrevokedPartitions {
            self.timers.remove(&self.revoke(id));
        } else if before.as_ref() != Some(now) {
            self.set(self.revoke(id), member.about.rebalance_timeout);
        }
        self.expect_patterns();
        let knows = before.is_some_and(|before| before.assigned.keys().eq(now.assigned.keys()));
        self.durable(Response::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse {
            member_epoch: now.epoch,
            heartbeat_interval: self.config.group_consumer_heartbeat_interval,
            assignment: (is_full(request) || !knows).then(|| by_topic(now.assigned.keys())),
            ..base_response(request)
        }))
    }

    pub(super) fn check_capacity(&self, group: &ConsumerGroup, id: &Id) -> Result<(), ErrorCode> {
        let has_room = is_below(group.members.len(), self.config.group_consumer_max_size);
        require(has_room || group.members.contains_key(id), ErrorCode::GroupMaxSizeReached)
    }

    /// Writes the group if it has changed, or if a member has replaced another one.
    pub(super) fn store(
        &mut self,
        group: ConsumerGroup,
        succeeds: bool,
        assigns: bool,
    ) -> Result<(), ErrorCode> {
        if succeeds || self.consumer.as_ref() != Some(&group) {
            self.write()?;
        }
        if self.consumer.is_none() && self.exists() {
            self.leave_classic_protocol();
        }
        if assigns {
            let interval = self.config.group_consumer_assignment_interval;
            self.set(Timer::Assigned(self.name.clone()), interval);
        }
        self.consumer = Some(group);
        Ok(())
    }

    fn consumer_leave(&mut self, mut group: ConsumerGroup, request: &Heartbeat) -> Outcome {
        let id = &request.member;
        identify(&group, id, request.instance.as_ref())?;
        if request.member_epoch == STATIC_LEAVE_EPOCH {
            self.write()?;
            let now = &mut member_mut(&mut group, id).current;
            let assigned = now.assigned.clone();
            let previous_epoch = now.epoch;
            *now = CurrentValue {
                epoch: STATIC_LEAVE_EPOCH,
                previous_epoch,
                assigned,
                ..CurrentValue::default()
            };
            index(&mut group);
            self.consumer = Some(group);
            self.timers.remove(&self.revoke(id));
        } else {
            self.fence(std::slice::from_ref(id))?;
        }
        self.durable(Response::ConsumerGroupHeartbeat(base_response(request)))
    }

    pub(super) fn fence(&mut self, ids: &[Id]) -> Result<(), ErrorCode> {
        let group = self.consumer.as_ref().filter(|_| ids.iter().any(|id| self.has(id)));
        let Some(mut group) = group.cloned() else { return Ok(()) };
        self.write()?;
        for id in ids {
            group.members.remove(id);
            self.timers.remove(&self.session(id));
            self.timers.remove(&self.revoke(id));
        }
        forget_patterns(&mut group);
        self.renew_epoch(&mut group, true);
        self.consumer = Some(group);
        self.downgrade();
        Ok(())
    }

    pub(super) fn time_out(&mut self, id: &Id) {
        if self.fence(std::slice::from_ref(id)).is_err() {
            self.set(self.session(id), REMOVAL_RETRY_BACKOFF);
        }
    }

    fn patterns(&self) -> BTreeSet<Id> {
        let members = self.consumer.iter().flat_map(|group| group.members.values());
        members.filter_map(|member| member.about.pattern.clone()).collect_tree()
    }

    pub(super) fn expect_patterns(&mut self) {
        if !self.patterns().is_empty() {
            self.timers.entry(Timer::Patterns(self.name.clone())).or_insert(self.now.mono);
        }
    }

    pub(super) fn look_up_patterns(&mut self) {
        let patterns = self.patterns();
        let Some(mut group) = self.consumer.clone().filter(|_| !patterns.is_empty()) else {
            return;
        };
        self.set(Timer::Patterns(self.name.clone()), PATTERN_REFRESH_INTERVAL);
        for name in patterns {
            let topics = self.image.names.keys().filter(|topic| pattern::matches(&name, topic));
            let topics = topics.cloned().collect_tree();
            if group.patterns.get(&name).is_none_or(|known| known.topics != topics) {
                group.patterns.insert(name, PatternValue { topics, timestamp: self.now.wall });
            }
        }
        if self.consumer.as_ref() != Some(&group) && self.write().is_ok() {
            self.renew_epoch(&mut group, true);
            self.consumer = Some(group);
        }
    }
}
