//! The join phase of a rebalance, from the first JoinGroup request to the responses with the new
//! generation.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{ClassicGroup, ClassicMember, FirstRound, State};
use crate::coordinator::Requester;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::Record;
use crate::coordinator::group::response::{join_error, sync_error};
use crate::coordinator::group::{Author, Step};
use crate::error::ErrorCode;
use crate::message::Response;
use crate::message::group::{JoinGroupResponse, JoinedMember};
use crate::time::Duration;

impl Groups {
    /// Handles a membership change. Starts a rebalance, or completes the current join phase if all
    /// members have joined.
    pub(in crate::coordinator::group) fn rebalance(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
    ) {
        let Some(classic) = self.classic(name) else { return };
        if classic.state == State::PreparingRebalance {
            self.complete_round_if_all_joined(step, name);
        } else {
            self.begin_round(step, name);
        }
    }

    fn begin_round(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        self.reset_assignments(step, name, ErrorCode::RebalanceInProgress);
        step.deadlines.cancel(&Timer::Sync(name.clone()));
        let delay = step.ctx.config.group_initial_rebalance_delay;
        let Some(classic) = self.classic_mut(name) else { return };
        let first = classic.state == State::Empty;
        classic.state = State::PreparingRebalance;
        if first {
            // KIP-134: delay the first rebalance, because more members are likely to join soon.
            let left = classic.rebalance_timeout().saturating_sub(delay);
            classic.first_round = Some(FirstRound { grew: false, left });
            step.deadlines.set(Timer::Join(name.clone()), step.now() + delay);
        } else {
            let timeout = classic.rebalance_timeout();
            step.deadlines.set(Timer::Join(name.clone()), step.now() + timeout);
            self.complete_round_if_all_joined(step, name);
        }
    }

    /// Completes the join phase if all members have joined. Does nothing during the initial
    /// rebalance delay, which ends only when its timer expires.
    pub(super) fn complete_round_if_all_joined(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        let complete = self.classic(name).is_some_and(|classic| {
            classic.state == State::PreparingRebalance
                && classic.first_round.is_none()
                && classic.has_all_joined()
        });
        if complete {
            self.complete_round(step, name);
        }
    }

    pub(in crate::coordinator::group) fn join_timed_out(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
    ) {
        let delay = step.ctx.config.group_initial_rebalance_delay;
        let Some(classic) = self.classic_mut(name) else { return };
        match &mut classic.first_round {
            Some(first) if first.grew && first.left > Duration::ZERO => {
                let next = delay.min(first.left);
                *first = FirstRound { grew: false, left: first.left.saturating_sub(delay) };
                step.deadlines.set(Timer::Join(name.clone()), step.now() + next);
            }
            Some(_) | None => self.complete_round(step, name),
        }
    }

    /// Starts the next generation, after all members have joined or the rebalance timeout has
    /// expired.
    fn complete_round(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        step.deadlines.cancel(&Timer::Join(name.clone()));
        self.drop_absent(step, name);
        let wall = step.ctx.now.wall;
        let Some(classic) = self.classic_mut(name) else { return };
        if !classic.members.is_empty() && !classic.elect_joined_leader() {
            // Only static members remain and none has joined. Wait until one joins or their
            // sessions expire.
            let timeout = classic.rebalance_timeout();
            step.deadlines.set(Timer::Join(name.clone()), step.now() + timeout);
            return;
        }
        classic.first_round = None;
        classic.generation += 1;
        classic.since = wall;
        if classic.members.is_empty() {
            classic.state = State::Empty;
            classic.protocol = None;
            self.store_empty(step, name);
        } else {
            classic.state = State::CompletingRebalance;
            classic.protocol = classic.elect_protocol();
            let timeout = classic.rebalance_timeout();
            step.deadlines.set(Timer::Sync(name.clone()), step.now() + timeout);
            self.reply_to_joins(step, name);
        }
    }

    /// Removes the dynamic members that have not joined. Static members are kept, because they may
    /// return (KIP-345).
    fn drop_absent(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        let Some(classic) = self.classic(name) else { return };
        let absent = classic.members.iter();
        let absent = absent.filter(|(_, member)| !member.is_joining() && member.instance.is_none());
        let absent: Vec<_> = absent.map(|(id, _)| id.clone()).collect();
        for id in absent {
            step.deadlines.cancel(&Timer::Session(name.clone(), id.clone()));
            if let Some(classic) = self.classic_mut(name) {
                classic.remove(&id);
            }
        }
    }

    /// Writes the record of an empty group. If the append fails, the log keeps the previous
    /// generation, which is harmless because its members have left.
    fn store_empty(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        let Some(classic) = self.classic(name) else { return };
        let value = Some(classic.value(&BTreeMap::new()));
        let record = alloc::vec![Record::Classic { group: name.clone(), value }];
        if self.append(step, &Author::none(), None, record).is_ok() {
            self.note_group(step, name);
        }
    }

    /// Responds to every JoinGroup with the new generation. The leader's response also lists the
    /// members.
    fn reply_to_joins(&mut self, step: &mut Step<'_>, name: &Arc<str>) {
        let Some(classic) = self.classic_mut(name) else { return };
        let mut sessions = Vec::new();
        let mut responses = Vec::new();
        let joined = classic.joined_members();
        let leader = classic.leader.clone();
        for (id, member) in &mut classic.members {
            member.synced = false;
            member.is_new = false;
            sessions.push((id.clone(), member.session_timeout));
            if let Some(to) = member.joining.take() {
                let list = if leader.as_ref() == Some(id) { joined.clone() } else { Vec::new() };
                responses.push((to, id.clone(), list));
            }
        }
        for (to, id, list) in responses {
            let response = classic.join_response(id, list, false);
            step.reply(to, response);
        }
        for (id, timeout) in sessions {
            step.deadlines.set(Timer::Session(name.clone(), id), step.now() + timeout);
        }
    }

    /// Clears the assignments of an unfinished rebalance. Members that wait in SyncGroup receive
    /// `error` and must rejoin.
    pub(super) fn reset_assignments(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        error: ErrorCode,
    ) {
        let Some(classic) = self.classic_mut(name) else { return };
        if classic.state != State::CompletingRebalance {
            return;
        }
        let mut syncing = Vec::new();
        for (id, member) in &mut classic.members {
            member.assignment = Bytes::new();
            if let Some(to) = member.syncing.take() {
                step.reply(to, sync_error(error));
                syncing.push(id.clone());
            }
        }
        // Session timeouts are ignored while a member waits, so its timer may have expired.
        for id in syncing {
            self.renew_session(step, name, &id);
        }
    }

    /// Removes a member or a pending member, and rebalances.
    pub(super) fn remove_member(&mut self, step: &mut Step<'_>, name: &Arc<str>, id: &Arc<str>) {
        step.deadlines.cancel(&Timer::Session(name.clone(), id.clone()));
        let Some(classic) = self.classic_mut(name) else { return };
        let was_pending = classic.pending.contains(id);
        let removed = classic.remove(id);
        if let Some(member) = &removed {
            step.fail_requests(id, member, ErrorCode::UnknownMemberId);
        }
        if removed.is_some() {
            self.rebalance(step, name);
        } else if was_pending {
            self.complete_round_if_all_joined(step, name);
        }
        self.remove_if_unused(name);
    }

    /// Removes a member whose session has expired, unless it is waiting for a response.
    pub(in crate::coordinator::group) fn session_timed_out(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        id: &Arc<str>,
    ) {
        let waits = self.classic(name).and_then(|classic| classic.members.get(id));
        // A member that waits for a response sends no heartbeats, so it is kept. A new member is
        // removed anyway: its client may be gone, and otherwise it rejoins.
        let is_waiting = waits
            .is_some_and(|member| !member.is_new && (member.is_joining() || member.is_syncing()));
        if !is_waiting {
            self.remove_member(step, name, id);
        }
    }
}

impl Step<'_> {
    /// Sends an error response to the outstanding requests of a removed member.
    pub(in crate::coordinator::group) fn fail_requests(
        &mut self,
        id: &Arc<str>,
        member: &ClassicMember,
        error: ErrorCode,
    ) {
        if let Some(to) = member.joining {
            self.reply(to, join_error(id.clone(), error));
        }
        if let Some(to) = member.syncing {
            self.reply(to, sync_error(error));
        }
    }
}

impl ClassicGroup {
    /// Ensures that the leader is a member that has joined. Returns `false` if no member has
    /// joined.
    fn elect_joined_leader(&mut self) -> bool {
        let leads = |id: &Arc<str>| self.members.get(id).is_some_and(ClassicMember::is_joining);
        if self.leader.as_ref().is_some_and(leads) {
            return true;
        }
        let joined = self.members.iter().find(|(_, member)| member.is_joining());
        let Some((id, _)) = joined else { return false };
        self.leader = Some(id.clone());
        true
    }

    /// Builds the JoinGroup response for a member of this generation.
    pub(super) fn join_response(
        &self,
        id: Arc<str>,
        members: Vec<JoinedMember>,
        skip_assignment: bool,
    ) -> Response {
        Response::JoinGroup(JoinGroupResponse {
            error: ErrorCode::None,
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            skip_assignment,
            member: id,
            members,
        })
    }

    /// Holds a JoinGroup until all members have joined. Rejects any earlier JoinGroup from the same
    /// member.
    pub(super) fn await_join(&mut self, step: &mut Step<'_>, id: &Arc<str>, to: Requester) {
        let Some(member) = self.members.get_mut(id) else { return };
        if let Some(before) = member.joining.replace(to)
            && before != to
        {
            step.reply(before, join_error(id.clone(), ErrorCode::RebalanceInProgress));
        }
    }
}
