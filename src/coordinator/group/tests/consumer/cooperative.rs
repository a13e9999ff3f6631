//! A classic protocol client that keeps its partitions during a rebalance (KIP-429).

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::coordinator::group::embedded::{self, Subscription};
use crate::message::group::{JoinGroupRequest, JoinGroupResponse, JoinedMember};
use crate::record::schema::Writer;

#[derive(Clone, Default)]
pub struct Cooperative {
    id: Arc<str>,
    pub instance: Option<Arc<str>>,
    generation: i32,
    pub held: BTreeSet<i32>,
    /// The number of the client's outstanding request.
    waits: Option<u32>,
    /// Whether the client has no reason to rejoin.
    is_settled: bool,
    /// Whether the client was removed from the group. It drops all partitions when it rejoins.
    is_out: bool,
}

impl Cooperative {
    /// Leaves the group. A static member sends no LeaveGroup and returns with the same instance id
    /// (KIP-345).
    pub fn leave(&mut self, rig: &mut Rig) {
        if self.instance.is_none() && !self.id.is_empty() {
            rig.send(classic::leave(&self.id, None));
        }
        *self = Cooperative { instance: self.instance.clone(), ..Cooperative::default() };
    }

    /// Sends the client's next request, or handles the response to its outstanding one.
    pub fn drive(&mut self, rig: &mut Rig) {
        let Some(number) = self.waits else {
            return if self.is_settled { self.heartbeat(rig) } else { self.join(rig) };
        };
        let Some(response) = rig.response(number) else { return };
        self.waits = None;
        self.on_heartbeat(error(&response));
        if let Response::JoinGroup(response) = response {
            self.on_join(rig, &response);
        } else if let Response::SyncGroup(response) = response
            && response.error.is_ok()
        {
            let assigned =
                embedded::assigned(&response.assignment).expect("the assignment is valid");
            let assigned = assigned.into_iter().map(|(_, partition)| partition).collect();
            // A client that revokes partitions rejoins, so that they can be reassigned.
            self.is_settled = self.held.is_subset(&assigned);
            self.held = assigned;
        }
    }

    fn on_heartbeat(&mut self, error: ErrorCode) {
        let has_lost_id = matches!(error, ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId);
        if has_lost_id {
            self.id = Arc::default();
        }
        self.is_out |= has_lost_id || error == ErrorCode::IllegalGeneration;
        self.is_settled &= error.is_ok();
    }

    fn join(&mut self, rig: &mut Rig) {
        if core::mem::take(&mut self.is_out) {
            self.generation = -1;
            self.held = BTreeSet::new();
        }
        let protocols = alloc::vec![("cooperative-sticky".into(), self.subscription())];
        let request = JoinGroupRequest {
            instance: self.instance.clone(),
            protocols,
            knows_member_id_required: true,
            ..classic::join_request(&self.id)
        };
        self.waits = Some(rig.send(Request::JoinGroup(request)));
    }

    fn subscription(&self) -> bytes::Bytes {
        let mut out = Writer::new();
        out.i16(2);
        out.length(1);
        out.string("orders");
        out.i32(-1);
        out.length(1);
        out.string("orders");
        out.length(self.held.len());
        self.held.iter().for_each(|partition| out.i32(*partition));
        out.i32(self.generation);
        out.finish().into()
    }

    fn on_join(&mut self, rig: &mut Rig, response: &JoinGroupResponse) {
        if response.error == ErrorCode::MemberIdRequired {
            self.id = response.member.clone();
        }
        if !response.error.is_ok() {
            return;
        }
        self.id = response.member.clone();
        self.generation = response.generation;
        let parts =
            if response.skip_assignment { BTreeMap::new() } else { share(&response.members) };
        let parts: Vec<_> = parts.iter().map(|(id, part)| (id, &part[..])).collect();
        self.waits = Some(rig.send(classic::sync(&self.id, self.generation, &parts)));
    }

    fn heartbeat(&mut self, rig: &mut Rig) {
        self.waits = Some(rig.send(classic::heartbeat(&self.id, self.generation)));
    }
}

/// Computes the leader's assignment. Each member keeps up to its fair share. Partitions that must
/// be revoked first are assigned in the next rebalance.
fn share(members: &[JoinedMember]) -> BTreeMap<Arc<str>, Vec<i32>> {
    let mut parts = BTreeMap::new();
    let mut kept = BTreeSet::new();
    for member in members {
        let subscription =
            Subscription::read(&member.subscription).expect("the subscription is valid");
        let owned = subscription.owned.iter().map(|(_, partition)| *partition);
        let fair = 4_usize.div_ceil(members.len());
        parts.insert(member.member.clone(), owned.clone().take(fair).collect::<Vec<_>>());
        kept.extend(owned);
    }
    for partition in (0..4).filter(|partition| !kept.contains(partition)) {
        if let Some(part) = parts.values_mut().min_by_key(|part| part.len()) {
            part.push(partition);
        }
    }
    parts
}
