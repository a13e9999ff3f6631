//! Rejoining of a static member, which gets a new member id after a restart (KIP-345).

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{ClassicGroup, ClassicMember, State};
use crate::coordinator::ClientRequest;
use crate::coordinator::group::deadlines::Timer;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::group::record::Record;
use crate::coordinator::group::{Author, Step};
use crate::error::ErrorCode;
use crate::message::group::JoinGroupRequest;

impl Groups {
    /// Replaces the old member id with the new one. A stable group does not rebalance unless the
    /// selected assignor changes. The member keeps its assignment until the next rebalance, even if
    /// its subscription has changed.
    pub(super) fn replace(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        join: &JoinGroupRequest,
        old: &Arc<str>,
        id: Arc<str>,
    ) {
        let name = &join.group;
        let Some(classic) = self.classic(name) else { return };
        let mut next = classic.clone();
        let before = next.replace_member(old, id.clone());
        if let Some(member) = next.members.get_mut(&id) {
            member.update(join);
        }
        if next.state == State::Stable && next.elect_protocol() == next.protocol {
            return self.replace_in_place(step, call, name, next, old, id);
        }
        if let Some(before) = &before {
            // KIP-345: fence the older of two processes with the same instance id.
            step.fail_requests(old, before, ErrorCode::FencedInstanceId);
        }
        self.swap(step, name, next, old, &id);
        self.update(step, call.to, join, &id);
        self.rebalance(step, name);
    }

    fn replace_in_place(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        name: &Arc<str>,
        next: ClassicGroup,
        old: &Arc<str>,
        id: Arc<str>,
    ) {
        let value = Some(next.value(&next.assignments()));
        let record = alloc::vec![Record::Classic { group: name.clone(), value }];
        match self.append(step, &Author::none(), None, record) {
            Ok(end) => {
                // KIP-814: the response must identify the member as the leader and make it skip the
                // assignment.
                let leads = next.leads(&id);
                let list = if leads { next.joined_members() } else { Vec::new() };
                let response = next.join_response(id.clone(), list, leads);
                self.swap(step, name, next, old, &id);
                self.note_group(step, name);
                step.reply_at(end, call, response);
            }
            Err(error) => step.refuse(call.to, call.request, error),
        }
    }

    fn swap(
        &mut self,
        step: &mut Step<'_>,
        name: &Arc<str>,
        next: ClassicGroup,
        old: &Arc<str>,
        id: &Arc<str>,
    ) {
        if let Some(classic) = self.classic_mut(name) {
            *classic = next;
        }
        step.deadlines.cancel(&Timer::Session(name.clone(), old.clone()));
        self.renew_session(step, name, id);
    }
}

impl ClassicGroup {
    /// Moves a member to a new id, without its outstanding requests. Returns the member's previous
    /// state.
    fn replace_member(&mut self, old: &Arc<str>, id: Arc<str>) -> Option<ClassicMember> {
        let led = self.leads(old);
        let before = self.members.remove(old)?;
        let mut member = before.clone();
        member.joining = None;
        member.syncing = None;
        if led {
            self.leader = Some(id.clone());
        }
        self.insert(id, member);
        Some(before)
    }
}
