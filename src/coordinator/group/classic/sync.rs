//! SyncGroup: the leader sends the assignments, and each member receives its own.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::{ClassicGroup, ClassicMember, State};
use crate::collections::CollectTree as _;
use crate::coordinator::ClientRequest;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::Record;
use crate::coordinator::group::response::sync_error;
use crate::coordinator::group::waiting::Waiting;
use crate::coordinator::group::{Author, Step};
use crate::error::ErrorCode;
use crate::message::Response;
use crate::message::group::{SyncGroupRequest, SyncGroupResponse};

impl Groups {
    pub(super) fn sync(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        sync: &SyncGroupRequest,
    ) {
        let name = &sync.group;
        let id = &sync.member;
        let classic = self.classic_mut(name).ok_or(ErrorCode::UnknownMemberId);
        let classic = classic.and_then(|classic| classic.check_sync(sync).map(|()| classic));
        let classic = match classic {
            Ok(classic) => classic,
            Err(error) => return step.refuse(call.to, call.request, error),
        };
        let leads = classic.leads(id);
        if classic.state == State::Stable {
            let assignment = classic.members.get(id).map(|member| member.assignment.clone());
            let response = classic.sync_response(assignment.unwrap_or_default());
            step.reply(call.to, response);
        }
        let completing = classic.state == State::CompletingRebalance;
        if let Some(member) = classic.members.get_mut(id) {
            member.synced = true;
            if completing
                && let Some(before) = member.syncing.replace(call.to)
                && before != call.to
            {
                step.reply(before, sync_error(ErrorCode::RebalanceInProgress));
            }
        }
        if classic.members.values().all(|member| member.synced) {
            step.deadlines.cancel(&Timer::Sync(name.clone()));
        }
        self.renew_session(step, name, id);
        if completing && leads {
            self.assign(step, sync);
        }
    }

    /// Appends the leader's assignments. The members receive them once the record is committed.
    fn assign(&mut self, step: &mut Step<'_>, sync: &SyncGroupRequest) {
        let name = &sync.group;
        let Some(classic) = self.classic(name) else { return };
        let mut assignments: BTreeMap<Arc<str>, Bytes> =
            classic.members.keys().map(|id| (id.clone(), Bytes::new())).collect_tree();
        for (id, assignment) in &sync.assignments {
            if let Some(slot) = assignments.get_mut(id) {
                *slot = assignment.clone();
            }
        }
        let generation = classic.generation;
        // A leader that received no response can rejoin the same generation and send a different
        // assignment. Rebalance instead of accepting it, or members would get the first assignment
        // from this coordinator and the second from the next one.
        if step.log.waiting.assigned(name, generation).is_some_and(|first| *first != assignments) {
            return self.rebalance(step, name);
        }
        let value = Some(classic.value(&assignments));
        let record = alloc::vec![Record::Classic { group: name.clone(), value }];
        match self.append(step, &Author::none(), None, record) {
            Ok(end) => {
                let group = name.clone();
                let assignments = Arc::new(assignments);
                let waiting = Waiting::Assigned { group, generation, assignments };
                let number = step.log.wait(end, waiting);
                step.limit_wait(end, number);
            }
            Err(error) => self.not_assigned(step, name, generation, error),
        }
    }

    /// Handles the commit of a generation's assignments. The group becomes stable and the members
    /// receive their assignments.
    pub(in crate::coordinator::group) fn assigned(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        generation: i32,
        assignments: &BTreeMap<Arc<str>, Bytes>,
    ) {
        let Some(classic) = self.classic_mut(name) else { return };
        // Another rebalance may have started during the wait.
        if classic.state != State::CompletingRebalance || classic.generation != generation {
            return;
        }
        classic.state = State::Stable;
        let mut responses = Vec::new();
        for (id, member) in &mut classic.members {
            member.assignment = assignments.get(id).cloned().unwrap_or_default();
            if let Some(to) = member.syncing.take() {
                responses.push((to, id.clone(), member.assignment.clone()));
            }
        }
        for (to, _, assignment) in &responses {
            let response = classic.sync_response(assignment.clone());
            step.reply(*to, response);
        }
        for (_, id, _) in &responses {
            self.renew_session(step, name, id);
        }
        if let Some(note) = self.group_note(step, name) {
            step.out.note(note);
        }
    }

    /// Handles a failure to store the leader's assignments by starting a new rebalance.
    pub(in crate::coordinator::group) fn not_assigned(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        generation: i32,
        error: ErrorCode,
    ) {
        let current = self.classic(name).is_some_and(|classic| {
            classic.state == State::CompletingRebalance && classic.generation == generation
        });
        if current {
            self.reset_assignments(step, name, error);
            self.rebalance(step, name);
        }
    }

    /// Removes the members that have not sent SyncGroup in time.
    pub(in crate::coordinator::group) fn sync_timed_out(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
    ) {
        let Some(classic) = self.classic_mut(name) else { return };
        let absent = classic.members.iter().filter(|(_, member)| !member.synced);
        let absent: Vec<Arc<str>> = absent.map(|(id, _)| id.clone()).collect();
        let gone: Vec<Option<ClassicMember>> = absent.iter().map(|id| classic.remove(id)).collect();
        for (id, member) in absent.iter().zip(gone.iter().flatten()) {
            step.deadlines.cancel(&Timer::Session(name.clone(), id.clone()));
            step.fail_requests(id, member, ErrorCode::UnknownMemberId);
        }
        if !absent.is_empty() {
            self.rebalance(step, name);
        }
    }
}

impl ClassicGroup {
    fn check_sync(&self, sync: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.check_member(&sync.member, sync.instance.as_deref())?;
        if sync.generation != self.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        let differs = |given: &Option<Arc<str>>, current: &Option<Arc<str>>| {
            given.is_some() && current.is_some() && given != current
        };
        // KIP-559: the protocol type and name must match the group's.
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol, &self.protocol)
        {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        match self.state {
            State::Empty => Err(ErrorCode::UnknownMemberId),
            State::PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            State::CompletingRebalance | State::Stable => Ok(()),
        }
    }

    fn sync_response(&self, assignment: Bytes) -> Response {
        Response::SyncGroup(SyncGroupResponse {
            error: ErrorCode::None,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment,
        })
    }
}
