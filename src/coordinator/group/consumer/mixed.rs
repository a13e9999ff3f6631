//! Classic protocol members in a consumer group (KIP-848). None of them is the group leader. Each
//! joins without waiting for the others, and receives the coordinator's assignment through
//! SyncGroup.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::draft::{Caller, GroupDraft};
use super::{ConsumerGroup, ConsumerMember, Partitions};
use crate::collections::CollectTree as _;
use crate::coordinator::ClientRequest;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::embedded::{self, CONSUMER};
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::{ClassicMetadata, MemberState, MemberValue, Record};
use crate::coordinator::group::response::join_error;
use crate::coordinator::group::{Author, Step};
use crate::error::ErrorCode;
use crate::ids::{TopicId, TopicName};
use crate::message::Response;
use crate::message::group::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, LeavingMember, SyncGroupRequest, SyncGroupResponse,
};
use crate::metadata::Image;
use crate::time::Duration;

type ResponseResult = Result<Response, ErrorCode>;

impl Groups {
    /// Returns whether this is a non-empty consumer group. This module handles the classic requests
    /// for such a group.
    pub(in crate::coordinator::group) fn is_mixed(&self, group: &str) -> bool {
        self.consumer(group).is_some_and(|consumer| !consumer.members.is_empty())
    }

    fn reply_mixed(
        &self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        group: &str,
        result: ResponseResult,
    ) {
        match result {
            Ok(response) => step.reply_at(self.end_of(step, group), call, response),
            Err(error) => step.refuse(call.to, call.request, error),
        }
    }

    pub(in crate::coordinator::group) fn join_mixed(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        join: &JoinGroupRequest,
    ) {
        let mut id = join.member.clone();
        if id.is_empty() {
            id = step.log.make_member_id(join.instance.as_ref().unwrap_or(&join.client_id));
        }
        let needs_id = join.instance.is_none() && join.knows_member_id_required;
        let checked = self.consumer(&join.group).map_or(Ok(()), |consumer| {
            consumer.check_capacity(&id, step)?;
            let understood = consumer.understands(join);
            if understood { Ok(()) } else { Err(ErrorCode::InconsistentGroupProtocol) }
        });
        if checked.is_ok() && join.member.is_empty() && needs_id {
            return step.reply(call.to, join_error(id, ErrorCode::MemberIdRequired));
        }
        let result = checked.and_then(|()| self.try_join_mixed(step, join, &id));
        self.reply_mixed(step, call, &join.group, result);
    }

    fn try_join_mixed(
        &mut self,
        step: &mut Step<'_>,
        join: &JoinGroupRequest,
        id: &Arc<str>,
    ) -> ResponseResult {
        let name = &join.group;
        let image = step.ctx.image;
        let consumer = self.consumer(name).ok_or(ErrorCode::UnknownMemberId)?;
        let first = join.protocols.first().ok_or(ErrorCode::InconsistentGroupProtocol)?;
        let subscription = embedded::Subscription::read(&first.1);
        let subscription = subscription.map_err(|_| ErrorCode::InconsistentGroupProtocol)?;
        let owned = found(&subscription.owned, image);
        // As in a classic group, a removed member must get an error. Otherwise it would commit
        // stale offsets for partitions that other members have owned since.
        if !owned.is_empty()
            && join.instance.is_none()
            && !join.member.is_empty()
            && !consumer.members.contains_key(id)
        {
            return Err(ErrorCode::UnknownMemberId);
        }
        let mut draft = GroupDraft::new(consumer, step.ctx.defects);
        let instance = join.instance.as_ref();
        let joins = join.member.is_empty();
        draft.admit(Caller { id, instance, epoch: None, joins, owned: Some(&owned) })?;
        let change = draft.update_member(id, member_metadata(join, subscription))?;
        draft.bump_epoch(change.assign, image);
        let assigns = step.may_assign(name, draft.group()) && draft.renew_target();
        let after = draft.advance(id, change.changed, Some(&owned));
        let group = |record| Record::Consumer { group: name.clone(), record };
        let records: Vec<_> = draft.finish().into_iter().map(group).collect();
        if !records.is_empty() {
            let author = Author { member: id.clone(), generation: after.epoch };
            self.append(step, &author, None, records)?;
        }
        if assigns {
            step.start_assignment_interval(name);
        }
        let session = Timer::Session(name.clone(), id.clone());
        step.deadlines.set(session, step.now() + join.session_timeout);
        let sync = Timer::Revoke(name.clone(), id.clone());
        step.deadlines.set(sync, step.now() + join.rebalance_timeout);
        // The client may have replaced the last member that used the consumer protocol.
        self.downgrade(step, name);
        Ok(Response::JoinGroup(JoinGroupResponse {
            error: ErrorCode::None,
            generation: after.epoch,
            protocol_type: Some(CONSUMER.into()),
            protocol: join.protocols.first().map(|(name, _)| name.clone()),
            leader: Arc::default(),
            skip_assignment: false,
            member: id.clone(),
            members: Vec::new(),
        }))
    }

    pub(in crate::coordinator::group) fn sync_mixed(
        &self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        request: &SyncGroupRequest,
    ) {
        let result = self.try_sync_mixed(step, request);
        self.reply_mixed(step, call, &request.group, result);
    }

    fn try_sync_mixed(&self, step: &mut Step<'_>, request: &SyncGroupRequest) -> ResponseResult {
        let name = &request.group;
        let id = &request.member;
        let consumer = self.consumer(name).ok_or(ErrorCode::UnknownMemberId)?;
        let (member, classic) =
            consumer.classic_member(id, request.instance.as_ref(), request.generation)?;
        let preferred = classic.protocols.first().map(|(name, _)| name);
        if request.protocol_type.as_deref().is_some_and(|kind| kind != CONSUMER)
            || (request.protocol.is_some() && request.protocol.as_ref() != preferred)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        // A member that must revoke partitions receives its assignment first and rejoins afterward.
        let is_behind = consumer.target_epoch > member.current.epoch
            && member.current.state != MemberState::UnrevokedPartitions;
        let session = classic.session_timeout;
        let rebalance = member.about.rebalance_timeout;
        let response = SyncGroupResponse {
            error: ErrorCode::None,
            protocol_type: request.protocol_type.clone(),
            protocol: request.protocol.clone(),
            assignment: consumer.assignment_of(member, step.ctx.image),
        };
        if is_behind {
            step.expect_join(name, id, rebalance);
            return Err(ErrorCode::RebalanceInProgress);
        }
        step.deadlines.cancel(&Timer::Revoke(name.clone(), id.clone()));
        step.deadlines.set(Timer::Session(name.clone(), id.clone()), step.now() + session);
        Ok(Response::SyncGroup(response))
    }

    pub(in crate::coordinator::group) fn heartbeat_mixed(
        &self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        request: &HeartbeatRequest,
    ) {
        let result = self.try_heartbeat_mixed(step, request);
        let result = result.map(|error| Response::Heartbeat(HeartbeatResponse { error }));
        self.reply_mixed(step, call, &request.group, result);
    }

    fn try_heartbeat_mixed(
        &self,
        step: &mut Step<'_>,
        request: &HeartbeatRequest,
    ) -> Result<ErrorCode, ErrorCode> {
        let name = &request.group;
        let id = &request.member;
        let consumer = self.consumer(name).ok_or(ErrorCode::UnknownMemberId)?;
        let (member, classic) =
            consumer.classic_member(id, request.instance.as_ref(), request.generation)?;
        let session = classic.session_timeout;
        let rebalance = member.about.rebalance_timeout;
        let joins = consumer.can_advance(member);
        step.deadlines.set(Timer::Session(name.clone(), id.clone()), step.now() + session);
        if !joins {
            return Ok(ErrorCode::None);
        }
        step.expect_join(name, id, rebalance);
        Ok(ErrorCode::RebalanceInProgress)
    }

    pub(in crate::coordinator::group) fn leave_mixed(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        request: &LeaveGroupRequest,
    ) {
        let Some(consumer) = self.consumer(&request.group) else { return };
        let mut leavers = Vec::new();
        let mut members = Vec::new();
        for leaving in &request.members {
            let error = match consumer.leaver(leaving) {
                Ok(id) => {
                    leavers.push(id);
                    ErrorCode::None
                }
                Err(error) => error,
            };
            members.push((leaving.clone(), error));
        }
        let response = LeaveGroupResponse { error: ErrorCode::None, members };
        let result = self.fence(step, &request.group, &leavers);
        let result = result.map(|()| Response::LeaveGroup(response));
        self.reply_mixed(step, call, &request.group, result);
    }
}

impl Step<'_> {
    /// Starts the rebalance timeout of a member that must rejoin, unless it is already running.
    fn expect_join(&mut self, name: &Arc<str>, id: &Arc<str>, timeout: Duration) {
        let timer = Timer::Revoke(name.clone(), id.clone());
        if !self.deadlines.is_set(&timer) {
            self.deadlines.set(timer, self.now() + timeout);
        }
    }
}

impl ConsumerGroup {
    /// Returns whether the client supports an assignor that all classic members support.
    fn understands(&self, join: &JoinGroupRequest) -> bool {
        let classic = || self.members.values().filter_map(|member| member.about.classic.as_ref());
        let is_common = |name: &Arc<str>| {
            classic().all(|classic| classic.protocols.iter().any(|(other, _)| other == name))
        };
        *join.protocol_type == *CONSUMER
            && join.protocols.iter().map(|(name, _)| name).any(is_common)
    }

    /// Returns the classic member with this id, after validating the generation and any instance
    /// id.
    fn classic_member(
        &self,
        id: &Arc<str>,
        instance: Option<&Arc<str>>,
        generation: i32,
    ) -> Result<(&ConsumerMember, &ClassicMetadata), ErrorCode> {
        if let Some(instance) = instance {
            let holder = self.statics.get(instance).ok_or(ErrorCode::UnknownMemberId)?;
            if holder != id {
                return Err(ErrorCode::FencedInstanceId);
            }
        }
        let member = self.members.get(id).ok_or(ErrorCode::UnknownMemberId)?;
        let classic = member.about.classic.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
        let is_current = member.current.epoch == generation;
        if is_current { Ok((member, classic)) } else { Err(ErrorCode::IllegalGeneration) }
    }

    /// Returns whether rejoining would move the member closer to its target.
    fn can_advance(&self, member: &ConsumerMember) -> bool {
        let current = &member.current;
        let lacks = |at: &&(TopicId, i32)| !current.assigned.contains_key(*at);
        match current.state {
            _ if current.epoch < self.target_epoch => true,
            MemberState::Stable => false,
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => {
                member.target.iter().filter(lacks).all(|partition| self.is_free(partition))
            }
        }
    }

    /// Resolves the id of a member that leaves or that an admin client removes.
    fn leaver(&self, leaving: &LeavingMember) -> Result<Arc<str>, ErrorCode> {
        let Some(instance) = &leaving.instance else {
            let known = self.members.contains_key(&leaving.member);
            return known.then(|| leaving.member.clone()).ok_or(ErrorCode::UnknownMemberId);
        };
        let holder = self.statics.get(instance).ok_or(ErrorCode::UnknownMemberId)?;
        let is_match = leaving.member.is_empty() || leaving.member == *holder;
        if is_match { Ok(holder.clone()) } else { Err(ErrorCode::FencedInstanceId) }
    }
}

fn found(named: &[(TopicName, i32)], image: &Image) -> Partitions {
    let found = named.iter().filter_map(|(name, at)| Some((*image.names.get(name)?, *at)));
    found.collect_tree()
}

fn member_metadata(join: &JoinGroupRequest, subscription: embedded::Subscription) -> MemberValue {
    MemberValue {
        instance: join.instance.clone(),
        rack: subscription.rack,
        client_id: join.client_id.clone(),
        client_host: join.client_host.clone(),
        topics: subscription.topics,
        pattern: None,
        rebalance_timeout: join.rebalance_timeout,
        assignor: None,
        classic: Some(ClassicMetadata {
            session_timeout: join.session_timeout,
            protocols: join.protocols.clone(),
        }),
    }
}
