//! Requests from classic members to a KIP-848 group.

use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::coordinator::group::view::{
    ClassicMetadata, ConsumerGroup, ConsumerMember, MemberState, MemberValue,
};
use seedlog::error::ErrorCode;
use seedlog::message::Response;
use seedlog::message::group::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, LeavingMember, SyncGroupRequest, SyncGroupResponse,
};

use super::classic::require;
use super::consumer::{identify, succeed};
use super::embedded::{self, CONSUMER, Subscription};
use super::rounds::join_refused;
use super::{Id, Model, Outcome, Partitions};

fn supports_protocols(group: &ConsumerGroup, request: &JoinGroupRequest) -> bool {
    let others = || group.members.values().filter_map(|member| member.about.classic.as_ref());
    let is_shared = |name: &Id| others().all(|it| it.protocols.iter().any(|it| it.0 == *name));
    *request.protocol_type == *CONSUMER && request.protocols.iter().any(|(name, _)| is_shared(name))
}

fn member_value(request: &JoinGroupRequest, subscription: Subscription) -> MemberValue {
    let session_timeout = request.session_timeout;
    let protocols = request.protocols.clone();
    MemberValue {
        instance: request.instance.clone(),
        rack: subscription.rack,
        client_id: request.client_id.clone(),
        client_host: request.client_host.clone(),
        topics: subscription.topics,
        rebalance_timeout: request.rebalance_timeout,
        classic: Some(ClassicMetadata { session_timeout, protocols }),
        ..MemberValue::default()
    }
}

impl Model<'_> {
    fn mixed(&self) -> &ConsumerGroup {
        self.consumer.as_ref().expect("the group is mixed")
    }

    pub(super) fn join_mixed(&mut self, request: &JoinGroupRequest) -> Outcome {
        let mut group = self.mixed().clone();
        let is_new = request.member.is_empty();
        let id = if is_new { self.new_id.clone() } else { request.member.clone() };
        self.check_capacity(&group, &id)?;
        require(supports_protocols(&group, request), ErrorCode::InconsistentGroupProtocol)?;
        if is_new && request.instance.is_none() && request.knows_member_id_required {
            return Ok(Some(join_refused(id, ErrorCode::MemberIdRequired)));
        }
        let (protocol, bytes) = &request.protocols[0];
        let subscription =
            embedded::subscription(bytes).map_err(|_| ErrorCode::InconsistentGroupProtocol)?;
        let owned = subscription.owned.iter();
        let owned: Partitions =
            owned.filter_map(|(name, at)| Some((*self.image.names.get(name)?, *at))).collect_tree();
        // A removed member that still claims partitions must receive an error.
        if !is_new && (request.instance.is_some() || !owned.is_empty()) {
            identify(&group, &id, request.instance.as_ref())?;
        }
        let holder = request.instance.as_ref().and_then(|it| group.statics.get(it));
        let former = holder.filter(|_| is_new).cloned();
        if let Some(old) = &former {
            succeed(&mut group, old, &id);
        }
        let assigns =
            self.reconcile(&mut group, &id, member_value(request, subscription), Some(&owned))?;
        let generation = group.members[&id].current.epoch;
        self.store(group, former.is_some(), assigns)?;
        self.set(self.session(&id), request.session_timeout);
        self.set(self.revoke(&id), request.rebalance_timeout);
        self.downgrade();
        self.durable(Response::JoinGroup(JoinGroupResponse {
            error: ErrorCode::None,
            generation,
            protocol_type: Some(CONSUMER.into()),
            protocol: Some(protocol.clone()),
            leader: Id::default(),
            skip_assignment: false,
            member: id,
            members: Vec::new(),
        }))
    }

    fn classic_member(
        &self,
        id: &Id,
        instance: Option<&Id>,
        generation: i32,
    ) -> Result<(Arc<ConsumerMember>, ClassicMetadata), ErrorCode> {
        identify(self.mixed(), id, instance)?;
        let member = &self.mixed().members[id];
        let classic = member.about.classic.clone().ok_or(ErrorCode::UnknownMemberId)?;
        require(member.current.epoch == generation, ErrorCode::IllegalGeneration)?;
        Ok((Arc::clone(member), classic))
    }

    /// Starts the deadline for a member to rejoin. Repeating the instruction does not extend it.
    fn expect_join(&mut self, id: &Id, member: &ConsumerMember) {
        let until = self.now.mono + member.about.rebalance_timeout;
        self.timers.entry(self.revoke(id)).or_insert(until);
    }

    pub(super) fn sync_mixed(&mut self, request: &SyncGroupRequest) -> Outcome {
        let id = &request.member;
        let (member, classic) =
            self.classic_member(id, request.instance.as_ref(), request.generation)?;
        let preferred = classic.protocols.first().map(|(name, _)| name);
        let is_match = request.protocol_type.as_deref().is_none_or(|it| it == CONSUMER)
            && request.protocol.as_ref().is_none_or(|it| Some(it) == preferred);
        require(is_match, ErrorCode::InconsistentGroupProtocol)?;
        let revokes = member.current.state == MemberState::UnrevokedPartitions;
        if !revokes && member.current.epoch < self.mixed().target_epoch {
            self.expect_join(id, &member);
            return Err(ErrorCode::RebalanceInProgress);
        }
        self.timers.remove(&self.revoke(id));
        self.set(self.session(id), classic.session_timeout);
        self.durable(Response::SyncGroup(SyncGroupResponse {
            error: ErrorCode::None,
            protocol_type: request.protocol_type.clone(),
            protocol: request.protocol.clone(),
            assignment: self.classic_assignment(self.mixed(), &member),
        }))
    }

    /// Handles a classic heartbeat. The member must rejoin if that brings it closer to its target.
    pub(super) fn heartbeat_mixed(&mut self, request: &HeartbeatRequest) -> Outcome {
        let id = &request.member;
        let (member, classic) =
            self.classic_member(id, request.instance.as_ref(), request.generation)?;
        let group = self.mixed();
        let now = &member.current;
        let is_available = |it| now.assigned.contains_key(it) || !group.owners.contains_key(it);
        let gains = match now.state {
            MemberState::Stable => false,
            MemberState::UnrevokedPartitions => true,
            MemberState::UnreleasedPartitions => member.target.iter().all(is_available),
        };
        let mut error = ErrorCode::None;
        if gains || now.epoch < group.target_epoch {
            error = ErrorCode::RebalanceInProgress;
            self.expect_join(id, &member);
        }
        self.set(self.session(id), classic.session_timeout);
        self.durable(Response::Heartbeat(HeartbeatResponse { error }))
    }

    pub(super) fn leave_mixed(&mut self, request: &LeaveGroupRequest) -> Outcome {
        let group = self.mixed();
        let leaver = |LeavingMember { member, instance }: &LeavingMember| {
            let holder = instance.as_ref().and_then(|it| group.statics.get(it));
            let id = holder.filter(|_| member.is_empty()).unwrap_or(member);
            identify(group, id, instance.as_ref()).map(|()| id.clone())
        };
        let ids: Vec<_> = request.members.iter().filter_map(|it| leaver(it).ok()).collect();
        let members =
            request.members.iter().map(|it| (it.clone(), leaver(it).err().unwrap_or_default()));
        let response = LeaveGroupResponse { error: ErrorCode::None, members: members.collect() };
        self.fence(&ids)?;
        self.durable(Response::LeaveGroup(response))
    }
}
