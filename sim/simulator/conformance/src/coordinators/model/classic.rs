//! Member requests to a classic group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::collections::CollectTree as _;
use seedlog::coordinator::Requester;
use seedlog::coordinator::group::view::{ClassicMember, State, Timer, Waiting};
use seedlog::error::ErrorCode;
use seedlog::message::Response;
use seedlog::message::group::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest, LeaveGroupResponse,
    LeavingMember, SyncGroupRequest,
};
use seedlog::time::Duration;

use super::rounds::{elected, join_refused, sync_refused};
use super::{Id, Model, Outcome};

/// The session timeout of a member whose first JoinGroup has no response yet.
const NEW_MEMBER_TIMEOUT: Duration = Duration::from_secs(300);

pub fn require(holds: bool, otherwise: ErrorCode) -> Result<(), ErrorCode> {
    if holds { Ok(()) } else { Err(otherwise) }
}

pub(super) fn is_below(count: usize, limit: u32) -> bool {
    u32::try_from(count).is_ok_and(|count| count < limit)
}

fn take_over(member: &mut ClassicMember, request: &JoinGroupRequest) {
    member.session_timeout = request.session_timeout;
    member.rebalance_timeout = request.rebalance_timeout;
    member.protocols.clone_from(&request.protocols);
}

impl Model<'_> {
    /// Validates a member. An instance id belongs to the member that last joined with it (KIP-345).
    pub(super) fn identify(&self, id: &Id, instance: Option<&Id>) -> Result<(), ErrorCode> {
        let members = &self.classic.members;
        let Some(instance) = instance else {
            return require(members.contains_key(id), ErrorCode::UnknownMemberId);
        };
        let holder = self.classic.statics.get(instance).ok_or(ErrorCode::UnknownMemberId)?;
        require(holder == id, ErrorCode::FencedInstanceId)
    }

    pub(super) fn join(&mut self, to: Requester, request: &JoinGroupRequest) -> Outcome {
        let min = self.config.group_min_session_timeout;
        let max = self.config.group_max_session_timeout;
        require((min..=max).contains(&request.session_timeout), ErrorCode::InvalidSessionTimeout)?;
        if self.is_mixed() {
            return self.join_mixed(request);
        }
        let is_classic = self.exists() && self.consumer.is_none();
        require(is_classic || request.member.is_empty(), ErrorCode::UnknownMemberId)?;
        require(self.has_room(&request.member), ErrorCode::GroupMaxSizeReached)?;
        require(self.supports_protocols(request), ErrorCode::InconsistentGroupProtocol)?;
        if let Some(epoch) = self.consumer.as_ref().map(|group| group.epoch) {
            self.write()?;
            self.remove_group();
            self.classic.generation = epoch;
        }
        if !request.member.is_empty() {
            return self.join_again(to, request);
        }
        let id = self.new_id.clone();
        let holder = request.instance.as_ref().and_then(|it| self.classic.statics.get(it));
        if let Some(old) = holder.cloned() {
            return self.replace_static_member(to, request, &old);
        }
        if request.instance.is_some() || !request.knows_member_id_required {
            return self.add(to, request, id);
        }
        // KIP-394.
        self.classic.pending.insert(id.clone());
        self.set(self.session(&id), request.session_timeout);
        Ok(Some(join_refused(id, ErrorCode::MemberIdRequired)))
    }

    /// Returns whether the group has room for `id`. During a rebalance, only members that have
    /// rejoined count.
    fn has_room(&self, id: &Id) -> bool {
        let is_preparing = self.classic.state == State::PreparingRebalance;
        let members = self.classic.members.iter();
        let counted: Vec<_> =
            members.filter(|(_, it)| !is_preparing || it.joining.is_some()).collect();
        counted.iter().any(|(other, _)| *other == id)
            || is_below(counted.len(), self.config.group_max_size)
    }

    fn supports_protocols(&self, request: &JoinGroupRequest) -> bool {
        let group = &self.classic;
        let is_shared = |name: &Id| {
            group.members.values().all(|it| it.protocols.iter().any(|(offered, _)| offered == name))
        };
        let has_type = match group.members.is_empty() {
            true => !request.protocol_type.is_empty(),
            false => group.protocol_type.as_ref() == Some(&request.protocol_type),
        };
        has_type && request.protocols.iter().any(|(name, _)| is_shared(name))
    }

    fn add(&mut self, to: Requester, request: &JoinGroupRequest, id: Id) -> Outcome {
        self.set(self.session(&id), NEW_MEMBER_TIMEOUT);
        let group = &mut self.classic;
        if let Some(first) = &mut group.first_round {
            first.grew = true;
        }
        group.protocol_type = Some(request.protocol_type.clone());
        group.pending.remove(&id);
        group.statics.extend(request.instance.clone().map(|instance| (instance, id.clone())));
        group.leader.get_or_insert_with(|| id.clone());
        let member = ClassicMember {
            instance: request.instance.clone(),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            session_timeout: request.session_timeout,
            rebalance_timeout: request.rebalance_timeout,
            protocols: request.protocols.clone(),
            assignment: Bytes::new(),
            joining: Some(to),
            syncing: None,
            synced: false,
            is_new: true,
        };
        group.members.insert(id, member);
        self.rebalance();
        Ok(None)
    }

    fn join_again(&mut self, to: Requester, request: &JoinGroupRequest) -> Outcome {
        let id = &request.member;
        if request.instance.is_none() && self.classic.pending.contains(id) {
            return self.add(to, request, id.clone());
        }
        self.identify(id, request.instance.as_ref())?;
        // A member that only missed the response gets it again. A join from the leader requests a
        // new assignment.
        let leads = self.classic.leader.as_ref() == Some(id);
        let has_generation = self.classic.state == State::CompletingRebalance
            || (self.classic.state == State::Stable && !leads);
        if has_generation && self.classic.members[id].protocols == request.protocols {
            self.renew(id);
            return Ok(Some(self.joined(id, false)));
        }
        self.await_round(to, request, id)
    }

    fn await_round(&mut self, to: Requester, request: &JoinGroupRequest, id: &Id) -> Outcome {
        let member = self.classic.members.get_mut(id).expect("the member was validated");
        take_over(member, request);
        if let Some(earlier) = member.joining.replace(to).filter(|earlier| *earlier != to) {
            self.responses
                .push((earlier, join_refused(id.clone(), ErrorCode::RebalanceInProgress)));
        }
        self.renew(id);
        self.rebalance();
        Ok(None)
    }

    /// Replaces a static member under a new id. A stable group continues without a rebalance
    /// (KIP-345).
    fn replace_static_member(
        &mut self,
        to: Requester,
        request: &JoinGroupRequest,
        old: &Id,
    ) -> Outcome {
        let id = self.new_id.clone();
        let mut next = self.classic.clone();
        let former = next.members.remove(old).expect("every instance id maps to a member");
        let mut member = ClassicMember { joining: None, syncing: None, ..former.clone() };
        take_over(&mut member, request);
        next.members.insert(id.clone(), member);
        next.statics.extend(request.instance.clone().map(|instance| (instance, id.clone())));
        let leads = next.leader.as_ref() == Some(old);
        if leads {
            next.leader = Some(id.clone());
        }
        if next.state != State::Stable || elected(&next) != next.protocol {
            self.reject_pending(old, &former, ErrorCode::FencedInstanceId);
            self.classic = next;
            self.timers.remove(&self.session(old));
            return self.await_round(to, request, &id);
        }
        self.write()?;
        self.classic = next;
        self.timers.remove(&self.session(old));
        self.renew(&id);
        // KIP-814: the leader skips the assignment.
        self.durable(self.joined(&id, leads))
    }

    pub(super) fn sync(&mut self, to: Requester, request: &SyncGroupRequest) -> Outcome {
        let id = &request.member;
        self.identify(id, request.instance.as_ref())?;
        let group = &mut self.classic;
        require(request.generation == group.generation, ErrorCode::IllegalGeneration)?;
        // KIP-559.
        let pairs =
            [(&request.protocol_type, &group.protocol_type), (&request.protocol, &group.protocol)];
        let is_match =
            pairs.iter().all(|(theirs, ours)| theirs.is_none() || ours.is_none() || theirs == ours);
        require(is_match, ErrorCode::InconsistentGroupProtocol)?;
        require(group.state != State::PreparingRebalance, ErrorCode::RebalanceInProgress)?;
        let is_stable = group.state == State::Stable;
        let member = group.members.get_mut(id).expect("the member was validated");
        member.synced = true;
        let earlier = std::mem::replace(&mut member.syncing, (!is_stable).then_some(to));
        if let Some(earlier) = earlier.filter(|earlier| *earlier != to) {
            self.responses.push((earlier, sync_refused(ErrorCode::RebalanceInProgress)));
        }
        if group.members.values().all(|member| member.synced) {
            self.timers.remove(&Timer::Sync(self.name.clone()));
        }
        self.renew(id);
        if is_stable {
            return Ok(Some(self.synced(id)));
        }
        if self.classic.leader.as_ref() == Some(id) {
            self.assign(request);
        }
        Ok(None)
    }

    fn assign(&mut self, request: &SyncGroupRequest) {
        let given: BTreeMap<_, _> = request.assignments.iter().cloned().collect_tree();
        let part = |id: &Id| (id.clone(), given.get(id).cloned().unwrap_or_default());
        let assignments = Arc::new(self.classic.members.keys().map(part).collect_tree());
        // A generation has only one assignment.
        let is_second = self.assigning.values().any(|it| {
            matches!(it, Waiting::Assigned { generation, assignments: first, .. }
                if *generation == request.generation && *first != assignments)
        });
        if is_second {
            return self.rebalance();
        }
        if let Err(error) = self.write() {
            return self.fail_assignment(error);
        }
        let group = self.name.clone();
        let generation = request.generation;
        let waiting = Waiting::Assigned { group, generation, assignments };
        self.assigning.insert((self.end, u64::MAX), waiting);
    }

    pub(super) fn heartbeat(&mut self, request: &HeartbeatRequest) -> Outcome {
        self.identify(&request.member, request.instance.as_ref())?;
        require(request.generation == self.classic.generation, ErrorCode::IllegalGeneration)?;
        self.renew(&request.member);
        require(self.classic.state != State::PreparingRebalance, ErrorCode::RebalanceInProgress)?;
        Ok(Some(Response::Heartbeat(HeartbeatResponse { error: ErrorCode::None })))
    }

    pub(super) fn leave(&mut self, request: &LeaveGroupRequest) -> Outcome {
        let members = request.members.iter().map(|leaving| {
            let left = self.leaver(leaving).map(|id| self.remove(&id));
            (leaving.clone(), left.err().unwrap_or_default())
        });
        let response = LeaveGroupResponse { error: ErrorCode::None, members: members.collect() };
        Ok(Some(Response::LeaveGroup(response)))
    }

    fn leaver(&self, LeavingMember { member, instance }: &LeavingMember) -> Result<Id, ErrorCode> {
        if member.is_empty() {
            let holder = instance.as_ref().and_then(|it| self.classic.statics.get(it));
            return holder.cloned().ok_or(ErrorCode::UnknownMemberId);
        }
        match self.classic.pending.contains(member) {
            true => Ok(member.clone()),
            false => self.identify(member, instance.as_ref()).map(|()| member.clone()),
        }
    }
}
