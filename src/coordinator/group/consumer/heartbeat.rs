//! ConsumerGroupHeartbeat: members join, renew their sessions and reconcile with their target
//! assignments.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::draft::{Caller, GroupDraft};
use super::{ConsumerGroup, ConsumerMember, LEAVE_STATIC_MEMBER_EPOCH, Partitions};
use crate::collections::CollectTree as _;
use crate::coordinator::group::assignor;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::{Groups, Kind};
use crate::coordinator::group::record::{CurrentValue, MemberState, MemberValue, Record, by_topic};
use crate::coordinator::group::{Author, Step};
use crate::coordinator::{ClientRequest, Requester};
use crate::error::ErrorCode;
use crate::message::consumer_group::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
};
use crate::message::{Request, Response};

type HeartbeatResult = Result<ConsumerGroupHeartbeatResponse, ErrorCode>;

impl Groups {
    pub(in crate::coordinator::group) fn consumer_request(
        &mut self,
        step: &mut Step<'_>,
        to: Requester,
        request: &Arc<Request>,
    ) -> bool {
        let Request::ConsumerGroupHeartbeat(heartbeat) = &**request else { return false };
        self.consumer_heartbeat(step, &ClientRequest { to, request }, heartbeat);
        true
    }

    fn consumer_heartbeat(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        heartbeat: &ConsumerGroupHeartbeatRequest,
    ) {
        let result = check_shape(heartbeat).and_then(|()| {
            if heartbeat.member_epoch < 0 {
                self.consumer_leave(step, heartbeat)
            } else {
                self.apply_heartbeat(step, heartbeat)
            }
        });
        match result {
            Ok(response) => {
                let response = Response::ConsumerGroupHeartbeat(response);
                step.reply_at(self.end_of(step, &heartbeat.group), call, response);
            }
            Err(error) => step.refuse(call.to, call.request, error),
        }
    }

    fn apply_heartbeat(
        &mut self,
        step: &mut Step<'_>,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> HeartbeatResult {
        let name = &request.group;
        let id = &request.member;
        let joins = request.member_epoch == 0;
        let created;
        let (mut records, base) = match self.get(name).map(|group| &group.kind) {
            Some(Kind::Consumer(consumer)) => (Vec::new(), consumer),
            None if joins => {
                created = ConsumerGroup::default();
                (Vec::new(), &created)
            }
            Some(Kind::Classic(classic)) if joins => {
                let (records, consumer) = classic.upgraded(step, name)?;
                created = consumer;
                (records, &created)
            }
            Some(Kind::Classic(_)) | None => return Err(ErrorCode::GroupIdNotFound),
        };
        base.check_capacity(id, step)?;
        let owned = request.owned.as_ref().map(|owned| -> Partitions {
            let each = owned.iter().flat_map(|(topic, list)| list.iter().map(|at| (*topic, *at)));
            each.collect_tree()
        });
        let owned = owned.as_ref();
        let before = base.members.get(id).map(|member| member.current.clone());
        let mut draft = GroupDraft::new(base, step.ctx.defects);
        let instance = request.instance.as_ref();
        let epoch = Some(request.member_epoch);
        draft.admit(Caller { id, instance, epoch, joins, owned })?;
        let change =
            draft.update_member(id, updated_metadata(request, draft.group().members.get(id)))?;
        draft.bump_epoch(change.assign, step.ctx.image);
        let assigns = step.may_assign(name, draft.group()) && draft.renew_target();
        let after = draft.advance(id, change.changed, owned);
        let group = |record| Record::Consumer { group: name.clone(), record };
        records.extend(draft.finish().into_iter().map(group));
        self.write(step, id, request.member_epoch, name, records)?;
        if assigns {
            step.start_assignment_interval(name);
        }
        self.set_member_deadlines(step, request, before.as_ref(), &after);
        if let Some(consumer) = self.consumer(name) {
            consumer.start_pattern_timer(step, name);
        }
        Ok(heartbeat_response(step, request, before.as_ref(), &after))
    }

    /// Appends the records of a heartbeat. If they convert a classic group to a consumer group,
    /// members with an outstanding JoinGroup or SyncGroup must rejoin.
    fn write(
        &mut self,
        step: &mut Step<'_>,
        id: &Arc<str>,
        epoch: i32,
        name: &Arc<str>,
        records: Vec<Record>,
    ) -> Result<(), ErrorCode> {
        if records.is_empty() {
            return Ok(());
        }
        let classic = self.classic(name).cloned();
        let author = Author { member: id.clone(), generation: epoch };
        self.append(step, &author, None, records)?;
        if let Some(classic) = classic {
            self.has_upgraded(step, name, &classic);
        }
        Ok(())
    }

    /// Renews the member's session, and sets or cancels its deadline for revoking partitions.
    fn set_member_deadlines(
        &self,
        step: &mut Step<'_>,
        request: &ConsumerGroupHeartbeatRequest,
        before: Option<&CurrentValue>,
        after: &CurrentValue,
    ) {
        let name = &request.group;
        let id = &request.member;
        let session = step.now() + step.ctx.config.group_consumer_session_timeout;
        step.deadlines.set(Timer::Session(name.clone(), id.clone()), session);
        let timer = Timer::Revoke(name.clone(), id.clone());
        let revokes = after.state == MemberState::UnrevokedPartitions;
        if !revokes {
            step.deadlines.cancel(&timer);
        } else if before != Some(after) {
            let consumer = self.consumer(name).and_then(|group| group.members.get(id));
            let timeout = consumer.map(|member| member.about.rebalance_timeout);
            step.deadlines.set(timer, step.now() + timeout.unwrap_or_default());
        }
    }
}

impl Step<'_> {
    /// Returns whether the group may get a new target assignment. The first is computed
    /// immediately, and later ones only after a minimum interval (KIP-1263).
    pub(super) fn may_assign(&self, name: &Arc<str>, group: &ConsumerGroup) -> bool {
        let timer = Timer::Assigned(name.clone());
        group.target_epoch == 0 || !self.deadlines.is_ahead(&timer, self.now())
    }

    pub(super) fn start_assignment_interval(&mut self, name: &Arc<str>) {
        let interval = self.ctx.config.group_consumer_assignment_interval;
        self.deadlines.set(Timer::Assigned(name.clone()), self.now() + interval);
    }
}

impl ConsumerGroup {
    pub(super) fn check_capacity(&self, id: &str, step: &Step<'_>) -> Result<(), ErrorCode> {
        let limit = usize::try_from(step.ctx.config.group_consumer_max_size);
        let full = limit.is_ok_and(|limit| self.members.len() >= limit);
        let is_new = !self.members.contains_key(id);
        if full && is_new { Err(ErrorCode::GroupMaxSizeReached) } else { Ok(()) }
    }
}

/// Returns the member's subscription and settings, updated with the fields in a heartbeat.
fn updated_metadata(
    request: &ConsumerGroupHeartbeatRequest,
    known: Option<&Arc<ConsumerMember>>,
) -> MemberValue {
    let mut metadata = known.map(|member| member.about.clone()).unwrap_or_default();
    metadata.client_id = request.client_id.clone();
    metadata.client_host = request.client_host.clone();
    metadata.classic = None;
    if let Some(timeout) = request.rebalance_timeout {
        metadata.rebalance_timeout = timeout;
    }
    if let Some(topics) = &request.subscribed_topics {
        metadata.topics = topics.iter().cloned().collect_tree();
    }
    if let Some(pattern) = &request.subscribed_regex {
        metadata.pattern = Some(pattern.clone()).filter(|pattern| !pattern.is_empty());
    }
    for (given, field) in [
        (&request.instance, &mut metadata.instance),
        (&request.rack, &mut metadata.rack),
        (&request.assignor, &mut metadata.assignor),
    ] {
        if given.is_some() {
            field.clone_from(given);
        }
    }
    metadata
}

fn check_shape(request: &ConsumerGroupHeartbeatRequest) -> Result<(), ErrorCode> {
    let blank = |text: &Option<Arc<str>>| text.as_ref().is_some_and(|text| text.is_empty());
    let anonymous = request.group.is_empty() || request.member.is_empty();
    let joins = request.member_epoch == 0;
    let holds = request.owned.as_ref().is_none_or(|owned| !owned.is_empty());
    let is_incomplete = request.rebalance_timeout.is_none() || !subscribes(request) || holds;
    let is_invalid = anonymous
        || blank(&request.instance)
        || blank(&request.rack)
        || request.member_epoch < LEAVE_STATIC_MEMBER_EPOCH
        || (request.member_epoch == LEAVE_STATIC_MEMBER_EPOCH && request.instance.is_none());
    if is_invalid || (joins && is_incomplete) {
        return Err(ErrorCode::InvalidRequest);
    }
    match &request.assignor {
        Some(name) if !assignor::is_known(name) => Err(ErrorCode::UnsupportedAssignor),
        Some(_) | None => Ok(()),
    }
}

/// Returns whether the heartbeat contains a subscription, even an empty one.
fn subscribes(request: &ConsumerGroupHeartbeatRequest) -> bool {
    request.subscribed_topics.is_some() || request.subscribed_regex.is_some()
}

/// Builds the heartbeat response. It includes the assignment if that changed, if the member is
/// joining, or if the request was a full request.
fn heartbeat_response(
    step: &Step<'_>,
    request: &ConsumerGroupHeartbeatRequest,
    before: Option<&CurrentValue>,
    after: &CurrentValue,
) -> ConsumerGroupHeartbeatResponse {
    let is_full =
        request.rebalance_timeout.is_some() && subscribes(request) && request.owned.is_some();
    let changed = before.is_none_or(|before| !before.assigned.keys().eq(after.assigned.keys()));
    let sends_assignment = request.member_epoch == 0 || is_full || changed;
    ConsumerGroupHeartbeatResponse {
        error: ErrorCode::None,
        message: None,
        member: Some(request.member.clone()),
        member_epoch: after.epoch,
        heartbeat_interval: step.ctx.config.group_consumer_heartbeat_interval,
        assignment: sends_assignment.then(|| by_topic(after.assigned.keys())),
    }
}
