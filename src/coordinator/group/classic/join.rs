//! JoinGroup.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{ClassicGroup, ClassicMember, State};
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::response::join_error;
use crate::coordinator::group::{Author, Step};
use crate::coordinator::{ClientRequest, Requester};
use crate::error::ErrorCode;
use crate::message::group::JoinGroupRequest;
use crate::time::Duration;

/// The session timeout of a new member until its first JoinGroup completes (Kafka's
/// `group.coordinator.new.member.join.timeout`). The client has no member id yet, so each retry
/// creates another member. This timeout removes the abandoned ones.
const NEW_MEMBER_JOIN_TIMEOUT: Duration = Duration::from_secs(300);

impl Groups {
    pub(super) fn join(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        join: &JoinGroupRequest,
    ) {
        if let Err(error) = check_shape(step, join) {
            return step.refuse(call.to, call.request, error);
        }
        if self.is_mixed(&join.group) {
            return self.join_mixed(step, call, join);
        }
        let checked = self.check_join(step, join);
        if let Err(error) = checked.and_then(|()| self.make_classic(step, &join.group)) {
            return step.refuse(call.to, call.request, error);
        }
        if join.member.is_empty() {
            self.join_new(step, call, join);
        } else {
            self.join_known(step, call, join);
        }
        self.complete_round_if_all_joined(step, &join.group);
    }

    fn check_join(&self, step: &Step<'_>, join: &JoinGroupRequest) -> Result<(), ErrorCode> {
        let empty = ClassicGroup::default();
        let classic = match self.classic(&join.group) {
            Some(classic) => classic,
            None if join.member.is_empty() => &empty,
            None => return Err(ErrorCode::UnknownMemberId),
        };
        let limit = usize::try_from(step.ctx.config.group_max_size).unwrap_or(usize::MAX);
        if !classic.has_capacity(&join.member, limit) {
            return Err(ErrorCode::GroupMaxSizeReached);
        }
        if !classic.accepts(&join.protocol_type, &join.protocols) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        Ok(())
    }

    /// Converts an empty consumer group to a classic group when a classic member joins (KIP-848).
    fn make_classic(&mut self, step: &mut Step<'_>, name: &Arc<str>) -> Result<(), ErrorCode> {
        let Some(consumer) = self.consumer(name) else { return Ok(()) };
        let epoch = consumer.epoch;
        let records = consumer.tombstones(name);
        self.append(step, &Author::none(), None, records)?;
        self.get_or_new(name);
        if let Some(classic) = self.classic_mut(name) {
            // Generation numbers continue from the group epoch.
            classic.generation = epoch;
        }
        Ok(())
    }

    fn join_new(&mut self, step: &mut Step<'_>, call: &ClientRequest<'_>, join: &JoinGroupRequest) {
        let name = &join.group;
        let prefix = join.instance.as_ref().unwrap_or(&join.client_id);
        let id = step.log.make_member_id(prefix);
        if let Some(instance) = &join.instance {
            let statics = self.classic(name).map(|classic| &classic.statics);
            match statics.and_then(|statics| statics.get(instance)).cloned() {
                Some(old) => self.replace(step, call, join, &old, id),
                None => self.add(step, call.to, join, id),
            }
        } else if join.knows_member_id_required {
            // KIP-394: the client first receives a member id, and then joins with it in a second
            // request.
            self.get_or_new(name);
            if let Some(classic) = self.classic_mut(name) {
                classic.pending.insert(id.clone());
            }
            let timer = Timer::Session(name.clone(), id.clone());
            step.deadlines.set(timer, step.now() + join.session_timeout);
            step.reply(call.to, join_error(id, ErrorCode::MemberIdRequired));
        } else {
            self.add(step, call.to, join, id);
        }
    }

    fn join_known(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        join: &JoinGroupRequest,
    ) {
        let name = &join.group;
        let id = &join.member;
        let Some(classic) = self.classic(name) else {
            return step.refuse(call.to, call.request, ErrorCode::UnknownMemberId);
        };
        if classic.pending.contains(id) && join.instance.is_none() {
            return self.add(step, call.to, join, id.clone());
        }
        if let Err(error) = classic.check_member(id, join.instance.as_deref()) {
            return step.refuse(call.to, call.request, error);
        }
        let leads = classic.leads(id);
        let same = classic.members.get(id).is_some_and(|old| old.protocols == join.protocols);
        let repeats = match classic.state {
            State::Empty | State::PreparingRebalance => false,
            // The member retried JoinGroup because it missed the response.
            State::CompletingRebalance => same,
            // A JoinGroup from the leader of a stable group always triggers a rebalance.
            State::Stable => same && !leads,
        };
        if repeats {
            let list = leads && classic.state == State::CompletingRebalance;
            let list = if list { classic.joined_members() } else { Vec::new() };
            let response = classic.join_response(id.clone(), list, false);
            self.renew_session(step, name, id);
            return step.reply(call.to, response);
        }
        self.update(step, call.to, join, id);
        self.rebalance(step, name);
    }

    fn add(&mut self, step: &mut Step<'_>, to: Requester, join: &JoinGroupRequest, id: Arc<str>) {
        let name = &join.group;
        self.get_or_new(name);
        let Some(classic) = self.classic_mut(name) else { return };
        if let Some(first) = &mut classic.first_round {
            first.grew = true;
        }
        if classic.members.is_empty() {
            classic.protocol_type = Some(join.protocol_type.clone());
        }
        classic.insert(id.clone(), ClassicMember::new(join, to));
        let timer = Timer::Session(name.clone(), id);
        step.deadlines.set(timer, step.now() + NEW_MEMBER_JOIN_TIMEOUT);
        self.rebalance(step, name);
    }

    /// Handles a rejoin by a known member, and updates its settings and subscription.
    pub(super) fn update(
        &mut self,
        step: &mut Step<'_>,
        to: Requester,
        join: &JoinGroupRequest,
        id: &Arc<str>,
    ) {
        let Some(classic) = self.classic_mut(&join.group) else { return };
        classic.await_join(step, id, to);
        if let Some(member) = classic.members.get_mut(id) {
            member.update(join);
        }
        self.renew_session(step, &join.group, id);
    }
}

fn check_shape(step: &Step<'_>, join: &JoinGroupRequest) -> Result<(), ErrorCode> {
    let config = step.ctx.config;
    let timeouts = config.group_min_session_timeout..=config.group_max_session_timeout;
    if join.group.is_empty() {
        Err(ErrorCode::InvalidGroupId)
    } else if !timeouts.contains(&join.session_timeout) {
        Err(ErrorCode::InvalidSessionTimeout)
    } else {
        Ok(())
    }
}

impl ClassicGroup {
    /// Returns whether the member can join without exceeding the maximum group size `limit`.
    fn has_capacity(&self, id: &str, limit: usize) -> bool {
        let member = self.members.get(id);
        match self.state {
            State::Empty => true,
            State::PreparingRebalance => {
                let joining = self.members.values().filter(|member| member.is_joining()).count();
                member.is_some_and(ClassicMember::is_joining) || joining < limit
            }
            State::CompletingRebalance | State::Stable => {
                member.is_some() || self.members.len() < limit
            }
        }
    }
}
