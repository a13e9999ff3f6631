//! The rebalances and timers of a classic group.

use std::cmp::Reverse;

use bytes::Bytes;
use seedlog::coordinator::group::view::{
    ClassicGroup, ClassicMember, FirstRound, Kind, State, Timer, Waiting,
};
use seedlog::error::ErrorCode;
use seedlog::ids::Offset;
use seedlog::machine::Effect;
use seedlog::message::Response;
use seedlog::message::group::{JoinGroupResponse, JoinedMember, SyncGroupResponse};
use seedlog::time::Duration;

use super::{Id, Model};

/// Returns the subscription that a member sent for an assignor.
pub fn subscription(member: &ClassicMember, protocol: Option<&Id>) -> Bytes {
    let chosen = member.protocols.iter().find(|(name, _)| Some(name) == protocol);
    chosen.map(|(_, bytes)| bytes.clone()).unwrap_or_default()
}

/// Returns the name with the most votes. Ties go to the first name in sort order.
pub(super) fn winner(votes: &[&Id]) -> Option<Id> {
    let count = |name: &Id| votes.iter().filter(|vote| **vote == name).count();
    votes.iter().copied().min_by_key(|name| (Reverse(count(name)), *name)).cloned()
}

/// Selects the assignor. Each member votes for its first assignor that all members support.
pub(super) fn elected(group: &ClassicGroup) -> Option<Id> {
    let members = || group.members.values();
    let is_shared = |name: &&Id| members().all(|it| it.protocols.iter().any(|it| it.0 == **name));
    let votes = members().filter_map(|it| it.protocols.iter().map(|it| &it.0).find(is_shared));
    winner(&votes.collect::<Vec<_>>())
}

fn join_error(member: Id, error: ErrorCode) -> JoinGroupResponse {
    JoinGroupResponse {
        error,
        generation: -1,
        protocol_type: None,
        protocol: None,
        leader: Id::default(),
        skip_assignment: false,
        member,
        members: Vec::new(),
    }
}

pub(super) fn join_refused(member: Id, error: ErrorCode) -> Response {
    Response::JoinGroup(join_error(member, error))
}

pub(super) fn sync_refused(error: ErrorCode) -> Response {
    let assignment = Bytes::new();
    Response::SyncGroup(SyncGroupResponse {
        error,
        protocol_type: None,
        protocol: None,
        assignment,
    })
}

impl Model<'_> {
    /// Builds a JoinGroup response. Only the leader receives the member list.
    pub(super) fn joined(&self, id: &Id, skip_assignment: bool) -> Response {
        let group = &self.classic;
        let members = group.members.iter().filter(|_| group.leader.as_ref() == Some(id));
        let members = members.map(|(id, member)| JoinedMember {
            member: id.clone(),
            instance: member.instance.clone(),
            subscription: subscription(member, group.protocol.as_ref()),
        });
        Response::JoinGroup(JoinGroupResponse {
            generation: group.generation,
            protocol_type: group.protocol_type.clone(),
            protocol: group.protocol.clone(),
            leader: group.leader.clone().unwrap_or_default(),
            skip_assignment,
            members: members.collect(),
            ..join_error(id.clone(), ErrorCode::None)
        })
    }

    pub(super) fn synced(&self, id: &Id) -> Response {
        Response::SyncGroup(SyncGroupResponse {
            error: ErrorCode::None,
            protocol_type: self.classic.protocol_type.clone(),
            protocol: self.classic.protocol.clone(),
            assignment: self.classic.members[id].assignment.clone(),
        })
    }

    pub(super) fn renew(&mut self, id: &Id) {
        if let Some(member) = self.classic.members.get(id) {
            self.set(self.session(id), member.session_timeout);
        }
    }

    pub(super) fn reject_pending(&mut self, id: &Id, member: &ClassicMember, error: ErrorCode) {
        self.responses.extend(member.joining.map(|to| (to, join_refused(id.clone(), error))));
        self.responses.extend(member.syncing.map(|to| (to, sync_refused(error))));
    }

    fn rebalance_timeout(&self) -> Duration {
        self.classic.members.values().map(|it| it.rebalance_timeout).max().unwrap_or_default()
    }

    fn members_where(&self, predicate: impl Fn(&ClassicMember) -> bool) -> Vec<Id> {
        let members = self.classic.members.iter();
        members.filter(|(_, member)| predicate(member)).map(|(id, _)| id.clone()).collect()
    }

    /// Starts or continues a rebalance after a membership change.
    pub(super) fn rebalance(&mut self) {
        let state = self.classic.state;
        if state == State::CompletingRebalance {
            self.take_assignments_back(ErrorCode::RebalanceInProgress);
        }
        if state != State::PreparingRebalance {
            self.classic.state = State::PreparingRebalance;
            self.timers.remove(&Timer::Sync(self.name.clone()));
            let mut wait = self.rebalance_timeout();
            if state == State::Empty {
                // KIP-134.
                let delay = self.config.group_initial_rebalance_delay;
                let left = wait.saturating_sub(delay);
                self.classic.first_round = Some(FirstRound { grew: false, left });
                wait = delay;
            }
            self.set(Timer::Join(self.name.clone()), wait);
        }
        self.end_round_if_complete();
    }

    fn take_assignments_back(&mut self, error: ErrorCode) {
        self.members_where(|member| member.syncing.is_some()).iter().for_each(|id| self.renew(id));
        for member in self.classic.members.values_mut() {
            member.assignment = Bytes::new();
            self.responses.extend(member.syncing.take().map(|to| (to, sync_refused(error))));
        }
    }

    fn end_round_if_complete(&mut self) {
        let group = &self.classic;
        let is_open = group.state == State::PreparingRebalance && group.first_round.is_none();
        if is_open
            && group.pending.is_empty()
            && self.members_where(|it| it.joining.is_none()).is_empty()
        {
            self.end_round();
        }
    }

    pub(super) fn join_timed_out(&mut self) {
        let delay = self.config.group_initial_rebalance_delay;
        match self.classic.first_round {
            _ if !self.exists() || self.consumer.is_some() => {}
            Some(FirstRound { grew: true, left }) if !left.is_zero() => {
                let next = FirstRound { grew: false, left: left.saturating_sub(delay) };
                self.classic.first_round = Some(next);
                self.set(Timer::Join(self.name.clone()), delay.min(left));
            }
            _ => self.end_round(),
        }
    }

    /// Completes the join phase. Static members stay without rejoining (KIP-345), but the leader
    /// must have rejoined.
    fn end_round(&mut self) {
        self.timers.remove(&Timer::Join(self.name.clone()));
        for id in self.members_where(|member| member.joining.is_none() && member.instance.is_none())
        {
            self.evict(&id);
        }
        let joined = self.members_where(|member| member.joining.is_some());
        if joined.is_empty() && !self.classic.members.is_empty() {
            return self.set(Timer::Join(self.name.clone()), self.rebalance_timeout());
        }
        self.choose_leader(&joined);
        let group = &mut self.classic;
        group.protocol = elected(group);
        group.first_round = None;
        group.since = self.now.wall;
        group.generation += 1;
        if joined.is_empty() {
            group.state = State::Empty;
            let _refused = self.write();
            return;
        }
        group.state = State::CompletingRebalance;
        self.set(Timer::Sync(self.name.clone()), self.rebalance_timeout());
        for id in self.members_where(|_| true) {
            let member =
                self.classic.members.get_mut(&id).expect("the id comes from the member list");
            member.synced = false;
            member.is_new = false;
            if let Some(to) = member.joining.take() {
                self.responses.push((to, self.joined(&id, false)));
            }
            self.renew(&id);
        }
    }

    /// Keeps the leader if it is one of the `candidates`. Otherwise any of them may lead.
    fn choose_leader(&mut self, candidates: &[Id]) {
        let chosen = self.after.groups.get(self.name).and_then(|group| match &group.kind {
            Kind::Classic(classic) => classic.leader.as_ref(),
            Kind::Consumer(_) => None,
        });
        // One LeaveGroup request can complete a rebalance, and then remove its leader.
        let announced = self.ctx.step.effects.iter().filter_map(|effect| {
            let Effect::Respond { response, .. } = effect else { return None };
            if let Response::JoinGroup(joined) = &**response { Some(&joined.leader) } else { None }
        });
        let mut known = self.classic.leader.iter().chain(announced).chain(chosen);
        let leader = known.find(|id| candidates.contains(id)).or(candidates.first());
        self.classic.leader = leader.cloned();
    }

    /// Removes `id`. Returns whether it was a member, and not only a pending member id.
    fn evict(&mut self, id: &Id) -> bool {
        self.timers.remove(&self.session(id));
        let group = &mut self.classic;
        group.pending.remove(id);
        let Some(member) = group.members.remove(id) else { return false };
        group.statics.retain(|_, holder| holder != id);
        if group.leader.as_ref() == Some(id) {
            self.choose_leader(&self.members_where(|_| true));
        }
        self.reject_pending(id, &member, ErrorCode::UnknownMemberId);
        true
    }

    pub(super) fn remove(&mut self, id: &Id) {
        if self.evict(id) {
            self.rebalance();
        }
        self.end_round_if_complete();
        if !self.exists() {
            self.classic = ClassicGroup::default();
        }
    }

    /// Handles a session timeout. A member that is waiting for a response sends no heartbeats and
    /// is kept.
    pub(super) fn session_ended(&mut self, id: &Id) {
        let waits = |it: &ClassicMember| !it.is_new && it.joining.or(it.syncing).is_some();
        if self.has(id) && !self.classic.members.get(id).is_some_and(waits) {
            self.remove(id);
        }
    }

    pub(super) fn sync_timed_out(&mut self) {
        let late = self.members_where(|member| !member.synced);
        for id in &late {
            self.evict(id);
        }
        if !late.is_empty() {
            self.rebalance();
        }
    }

    fn awaits_assignment(&self, generation: i32) -> bool {
        self.classic.state == State::CompletingRebalance && self.classic.generation == generation
    }

    pub(super) fn fail_assignment(&mut self, error: ErrorCode) {
        self.take_assignments_back(error);
        self.rebalance();
    }

    pub(super) fn assignment_timed_out(&mut self, key: (Offset, u64)) {
        if let Some(Waiting::Assigned { generation, .. }) = self.assigning.remove(&key)
            && self.awaits_assignment(generation)
        {
            self.fail_assignment(ErrorCode::CoordinatorNotAvailable);
        }
    }

    /// Sends the members their assignments once these are committed.
    pub fn commit(&mut self, high_watermark: Offset) {
        while let Some(first) =
            self.assigning.first_entry().filter(|it| it.key().0 <= high_watermark)
        {
            let Waiting::Assigned { generation, assignments, .. } = first.remove() else {
                continue;
            };
            if !self.awaits_assignment(generation) {
                continue;
            }
            self.classic.state = State::Stable;
            for id in self.members_where(|_| true) {
                let member =
                    self.classic.members.get_mut(&id).expect("the id comes from the member list");
                member.assignment = assignments.get(&id).cloned().unwrap_or_default();
                if let Some(to) = member.syncing.take() {
                    self.responses.push((to, self.synced(&id)));
                    self.renew(&id);
                }
            }
        }
    }
}
