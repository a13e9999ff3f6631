pub mod randomized;
mod round;
mod static_members;

use bytes::Bytes;

use super::*;
use crate::message::group::{
    DescribeGroupsRequest, DescribedGroup, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, LeavingMember, SyncGroupRequest, SyncGroupResponse,
};
use crate::record::schema::Writer;

pub const SESSION: Duration = Duration::from_secs(10);
pub const REBALANCE: Duration = Duration::from_secs(60);
/// The duration of a group's first rebalance if all members join at its start.
pub const FIRST_ROUND: Duration = Duration::from_secs(6);

pub fn subscription(topics: &[&str]) -> Bytes {
    let mut out = Writer::new();
    out.i16(0);
    out.length(topics.len());
    for topic in topics {
        out.string(topic);
    }
    out.i32(-1);
    out.finish().into()
}

/// Encodes an assignment of these partitions of `orders`.
pub fn assignment(partitions: &[i32]) -> Bytes {
    let mut out = Writer::new();
    out.i16(0);
    out.length(1);
    out.string("orders");
    out.length(partitions.len());
    for partition in partitions {
        out.i32(*partition);
    }
    out.i32(-1);
    out.finish().into()
}

pub fn join_request(member: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group: GROUP.into(),
        member: member.into(),
        instance: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout: SESSION,
        rebalance_timeout: REBALANCE,
        protocol_type: "consumer".into(),
        protocols: alloc::vec![("range".into(), subscription(&["orders"]))],
        knows_member_id_required: false,
    }
}

pub fn join(member: &str) -> Request {
    Request::JoinGroup(join_request(member))
}

pub fn join_response(response: Option<Response>) -> JoinGroupResponse {
    let Some(Response::JoinGroup(response)) = response else { panic!("{response:?}") };
    response
}

pub fn sync(member: &str, generation: i32, assignments: &[(&Arc<str>, &[i32])]) -> Request {
    let assignments = assignments.iter().map(|(id, list)| ((*id).clone(), assignment(list)));
    Request::SyncGroup(SyncGroupRequest {
        group: GROUP.into(),
        generation,
        member: member.into(),
        instance: None,
        protocol_type: None,
        protocol: None,
        assignments: assignments.collect(),
    })
}

pub fn sync_response(response: Option<Response>) -> SyncGroupResponse {
    let Some(Response::SyncGroup(response)) = response else { panic!("{response:?}") };
    response
}

pub fn heartbeat(member: &str, generation: i32) -> Request {
    let group = GROUP.into();
    let member = member.into();
    Request::Heartbeat(HeartbeatRequest { group, generation, member, instance: None })
}

pub fn leave(member: &str, instance: Option<&str>) -> Request {
    let members =
        alloc::vec![LeavingMember { member: member.into(), instance: instance.map(Arc::from) }];
    Request::LeaveGroup(LeaveGroupRequest { group: GROUP.into(), members })
}

pub fn described(rig: &mut Rig) -> DescribedGroup {
    let request = DescribeGroupsRequest { groups: alloc::vec![GROUP.into()] };
    let response = rig.settle(Request::DescribeGroups(request));
    let Response::DescribeGroups(mut response) = response else { panic!("{response:?}") };
    response.groups.remove(0)
}

pub fn state(rig: &mut Rig) -> Arc<str> {
    described(rig).state
}

/// Returns a group whose only member has joined and has not sent SyncGroup.
pub fn awaiting_sync() -> (Rig, Arc<str>) {
    let mut rig = Rig::new();
    let sent = rig.send(join(""));
    rig.pass(FIRST_ROUND);
    let id = join_response(rig.response(sent)).member;
    (rig, id)
}

/// Returns a stable group with `members` members in its first generation. The first member is the
/// leader.
pub fn stable(members: i32) -> (Rig, Vec<Arc<str>>) {
    let mut rig = Rig::new();
    let ids = settle_in(&mut rig, members);
    (rig, ids)
}

/// Joins `members` members and assigns one partition to each.
pub fn settle_in(rig: &mut Rig, members: i32) -> Vec<Arc<str>> {
    let sent: Vec<_> = (0..members).map(|_| rig.send(join(""))).collect();
    rig.pass(FIRST_ROUND);
    let responses: Vec<_> = sent.iter().map(|sent| join_response(rig.response(*sent))).collect();
    let ids: Vec<_> = responses.iter().map(|response| response.member.clone()).collect();
    let generation = responses[0].generation;
    let leader = &responses[0].leader;
    assert_eq!(ids[0], *leader);
    let lists: Vec<_> = (0..members).map(|index| [index]).collect();
    let parts: Vec<_> = ids.iter().zip(&lists).map(|(id, list)| (id, &list[..])).collect();
    let sent: Vec<_> = ids
        .iter()
        .map(|id| {
            let parts = if id == leader { &parts[..] } else { &[] };
            rig.send(sync(id, generation, parts))
        })
        .collect();
    rig.commit();
    for (sent, list) in sent.iter().zip(&lists) {
        assert_eq!(sync_response(rig.response(*sent)).assignment, assignment(list));
    }
    ids
}
