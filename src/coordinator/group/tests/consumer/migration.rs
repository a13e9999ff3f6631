//! Tests of protocol migration in a group with members.

use super::*;
use crate::config::MigrationPolicy;
use crate::message::group::{JoinGroupRequest, JoinGroupResponse};
use crate::record::schema::Writer;

/// Encodes a subscription to `orders` with these owned partitions.
fn keeps(owned: &[i32]) -> bytes::Bytes {
    let mut out = Writer::new();
    out.i16(1);
    out.length(1);
    out.string("orders");
    out.i32(-1);
    out.length(1);
    out.string("orders");
    out.length(owned.len());
    owned.iter().for_each(|partition| out.i32(*partition));
    out.finish().into()
}

fn rejoins(rig: &mut Rig, member: &Arc<str>, owned: &[i32]) -> JoinGroupResponse {
    let protocols = alloc::vec![("range".into(), keeps(owned))];
    let request = JoinGroupRequest { protocols, ..classic::join_request(member) };
    classic::join_response(Some(rig.settle(Request::JoinGroup(request))))
}

/// Sends SyncGroup and returns the member's assigned partitions.
fn sync_response(rig: &mut Rig, member: &Arc<str>, generation: i32) -> Vec<i32> {
    let response = classic::sync_response(Some(rig.settle(classic::sync(member, generation, &[]))));
    assert_eq!(response.error, ErrorCode::None);
    let assigned = crate::coordinator::group::embedded::assigned(&response.assignment);
    assigned.expect("the assignment is valid").into_iter().map(|(_, partition)| partition).collect()
}

fn classic_heartbeat(rig: &mut Rig, member: &Arc<str>, generation: i32) -> ErrorCode {
    error(&rig.settle(classic::heartbeat(member, generation)))
}

/// Returns a classic group in its first generation, with one member that owns all of `orders`.
fn old() -> (Rig, Arc<str>) {
    let (mut rig, id) = classic::awaiting_sync();
    rig.settle(classic::sync(&id, 1, &[(&id, &[0, 1, 2, 3])]));
    (rig, id)
}

#[test]
fn group_with_members_is_upgraded_and_downgraded() {
    let (mut rig, old) = old();
    rig.settle(commit(member(&old, 1), 5));
    assert_eq!(summary(&rig.heartbeat(join("new"))), (2, Some(alloc::vec![])));
    assert_eq!(described(&mut rig).members.len(), 2);
    // The classic member revokes the new member's partitions, rejoining as often as needed.
    assert_eq!(classic_heartbeat(&mut rig, &old, 1), ErrorCode::RebalanceInProgress);
    let response = rejoins(&mut rig, &old, &[0, 1, 2, 3]);
    assert_eq!((response.generation, &*response.leader), (1, ""));
    let kept = sync_response(&mut rig, &old, 1);
    assert_eq!(
        (kept.len(), classic_heartbeat(&mut rig, &old, 1)),
        (2, ErrorCode::RebalanceInProgress)
    );
    assert_eq!(summary(&rig.heartbeat(unchanged("new", 2))), (2, None));
    assert_eq!(rejoins(&mut rig, &old, &kept).generation, 2);
    assert_eq!(sync_response(&mut rig, &old, 2), kept);
    assert_eq!(classic_heartbeat(&mut rig, &old, 2), ErrorCode::None);
    let (_, list) = summary(&rig.heartbeat(unchanged("new", 2)));
    assert_eq!(list.map(|list| list.len()), Some(2));
    assert_eq!(error(&rig.settle(commit(member(&old, 0), 6))), ErrorCode::IllegalGeneration);
    assert_eq!(error(&rig.settle(commit(member(&old, 2), 6))), ErrorCode::None);
    rig.fail_over();
    assert_eq!(classic_heartbeat(&mut rig, &old, 2), ErrorCode::None);
    // The last consumer protocol member leaves, which starts a classic rebalance.
    rig.heartbeat(unchanged("new", -1));
    assert_eq!(&*classic::state(&mut rig), "PreparingRebalance");
    rig.fail_over();
    assert_ne!(classic_heartbeat(&mut rig, &old, 2), ErrorCode::None);
    let response = rejoins(&mut rig, &old, &[]);
    assert_eq!((response.generation, &response.leader), (4, &old));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(6));
}

#[test]
fn upgrade_makes_waiting_members_rejoin() {
    let (mut rig, _) = old();
    let waits = rig.send(classic::join(""));
    assert_eq!(rig.response(waits), None);
    rig.heartbeat(join("new"));
    assert_eq!(classic::join_response(rig.response(waits)).error, ErrorCode::RebalanceInProgress);
    // During the first rebalance, no member has partitions yet.
    let mut rig = Rig::new();
    let waits = rig.send(classic::join(""));
    assert_eq!(rig.heartbeat(join("new")).error, ErrorCode::None);
    assert_eq!(classic::join_response(rig.response(waits)).error, ErrorCode::RebalanceInProgress);
}

/// Apache Kafka 4.3.0 gives the new member partitions that the classic member still owns.
#[test]
fn upgrade_preserves_partitions_owned_during_an_unfinished_rebalance() {
    let (mut rig, old) = old();
    assert_eq!(rejoins(&mut rig, &old, &[0, 1, 2, 3]).generation, 2);
    // Another member joins before the rebalance completes, so it assigns no partitions.
    let waits = rig.send(classic::join(""));
    assert_eq!(rig.response(waits), None);
    assert_eq!(summary(&rig.heartbeat(join("new"))).1, Some(alloc::vec![]));
    assert_eq!(rejoins(&mut rig, &old, &[0, 1, 2, 3]).generation, 2);
    let kept = sync_response(&mut rig, &old, 2);
    assert_eq!(kept.len(), 2);
    assert_eq!(summary(&rig.heartbeat(unchanged("new", 3))), (3, None));
    rejoins(&mut rig, &old, &kept);
    let (_, list) = summary(&rig.heartbeat(unchanged("new", 3)));
    assert_eq!(list.map(|list| list.len()), Some(1));
}

#[test]
fn classic_member_that_does_not_rejoin_is_fenced() {
    let (mut rig, old) = old();
    rig.heartbeat(join("new"));
    for _ in 0..12 {
        assert_eq!(classic_heartbeat(&mut rig, &old, 1), ErrorCode::RebalanceInProgress);
        rig.run_for(Duration::from_secs(5));
        rig.heartbeat(unchanged("new", 2));
    }
    assert_eq!(classic_heartbeat(&mut rig, &old, 1), ErrorCode::UnknownMemberId);
    assert_eq!(summary(&rig.heartbeat(unchanged("new", 3))).0, 3);
}

#[test]
fn static_member_keeps_its_identity_across_protocols() {
    let mut rig = Rig::new();
    rig.heartbeat(named("one", join("a")));
    // The only member restarts with the classic protocol, so the group is downgraded.
    let request = JoinGroupRequest { instance: Some("one".into()), ..classic::join_request("") };
    let response = classic::join_response(Some(rig.settle(Request::JoinGroup(request))));
    assert_eq!((response.error, response.generation), (ErrorCode::None, 1));
    assert_eq!(&*classic::state(&mut rig), "Stable");
    assert_eq!(sync_response(&mut rig, &response.member, 1), [0, 1, 2, 3]);
    // The member restarts with the consumer protocol again.
    assert_eq!(summary(&rig.heartbeat(named("one", join("b")))).1, Some(alloc::vec![0, 1, 2, 3]));
    assert_eq!(described(&mut rig).members.len(), 1);
    assert_eq!(error(&rig.settle(classic::leave("", Some("one")))), ErrorCode::None);
    assert_eq!(error(&rig.settle(classic::leave("", Some("one")))), ErrorCode::UnknownMemberId);
    assert_eq!(&*described(&mut rig).state, "Empty");
}

#[test]
fn migration_respects_the_policy_and_the_protocol_type() {
    let (mut rig, _) = old();
    rig.config.group_consumer_migration_policy = MigrationPolicy::Downgrade;
    assert_eq!(rig.heartbeat(join("new")).error, ErrorCode::GroupIdNotFound);
    rig.config.group_consumer_migration_policy = MigrationPolicy::Upgrade;
    assert_eq!(rig.heartbeat(join("new")).error, ErrorCode::None);
    rig.heartbeat(unchanged("new", -1));
    assert_eq!(described(&mut rig).members.len(), 1);
    // Members with another protocol type are rejected.
    let other = JoinGroupRequest { protocol_type: "connect".into(), ..classic::join_request("") };
    let refused = error(&rig.settle(Request::JoinGroup(other)));
    assert_eq!(refused, ErrorCode::InconsistentGroupProtocol);
}

#[test]
fn removed_classic_member_cannot_rejoin_with_owned_partitions() {
    let (mut rig, old) = old();
    rig.heartbeat(join("new"));
    rig.settle(classic::leave(&old, None));
    assert_eq!(rejoins(&mut rig, &old, &[0, 1]).error, ErrorCode::UnknownMemberId);
    assert_eq!(rejoins(&mut rig, &old, &[]).error, ErrorCode::None);
}
