//! A group that changes its protocol while it has members.

use super::*;
use crate::config::MigrationPolicy;
use crate::message::group::{JoinGroupRequest, JoinGroupResponse};
use crate::record::schema::Writer;

/// A subscription to `orders` of a member that has these partitions of it.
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
    let request = JoinGroupRequest { protocols, ..classic::joins(member) };
    classic::joined(Some(rig.settle(Request::JoinGroup(request))))
}

/// What the member is told to have in that generation.
fn synced(rig: &mut Rig, member: &Arc<str>, generation: i32) -> Vec<i32> {
    let answer = classic::synced(Some(rig.settle(classic::sync(member, generation, &[]))));
    assert_eq!(answer.error, ErrorCode::None);
    let told = crate::coordinator::group::embedded::assigned(&answer.assignment);
    told.expect("an assignment").into_iter().map(|(_, partition)| partition).collect()
}

fn beats(rig: &mut Rig, member: &Arc<str>, generation: i32) -> ErrorCode {
    error(&rig.settle(classic::heartbeat(member, generation)))
}

/// A classic group of one member with all of `orders`, in its first generation.
fn old() -> (Rig, Arc<str>) {
    let mut rig = Rig::new();
    let asked = rig.send(classic::join(""));
    rig.pass(classic::FIRST_ROUND);
    let id = classic::joined(rig.answer(asked)).member;
    rig.settle(classic::sync(&id, 1, &[(&id, &[0, 1, 2, 3])]));
    (rig, id)
}

#[test]
fn a_group_goes_over_to_the_new_protocol_and_back_with_members_in_it() {
    let (mut rig, old) = old();
    rig.settle(commit(member(&old, 1), 5));
    assert_eq!(told(&beat(&mut rig, joins("new"))), (2, Some(alloc::vec![])));
    assert_eq!(described(&mut rig).members.len(), 2);
    // The old member gives up what the new one shall have, joining as often as it has to.
    assert_eq!(beats(&mut rig, &old, 1), ErrorCode::RebalanceInProgress);
    let answer = rejoins(&mut rig, &old, &[0, 1, 2, 3]);
    assert_eq!((answer.generation, &*answer.leader), (1, ""));
    let kept = synced(&mut rig, &old, 1);
    assert_eq!((kept.len(), beats(&mut rig, &old, 1)), (2, ErrorCode::RebalanceInProgress));
    assert_eq!(told(&beat(&mut rig, quiet("new", 2))), (2, None));
    assert_eq!(rejoins(&mut rig, &old, &kept).generation, 2);
    assert_eq!(synced(&mut rig, &old, 2), kept);
    assert_eq!(beats(&mut rig, &old, 2), ErrorCode::None);
    let (_, list) = told(&beat(&mut rig, quiet("new", 2)));
    assert_eq!(list.map(|list| list.len()), Some(2));
    assert_eq!(error(&rig.settle(commit(member(&old, 0), 6))), ErrorCode::IllegalGeneration);
    assert_eq!(error(&rig.settle(commit(member(&old, 2), 6))), ErrorCode::None);
    rig.fail_over();
    assert_eq!(beats(&mut rig, &old, 2), ErrorCode::None);
    // The last one that spoke the new protocol goes: a round of the old one begins.
    beat(&mut rig, quiet("new", -1));
    assert_eq!(&*classic::state(&mut rig), "PreparingRebalance");
    rig.fail_over();
    assert_ne!(beats(&mut rig, &old, 2), ErrorCode::None);
    let answer = rejoins(&mut rig, &old, &[]);
    assert_eq!((answer.generation, &answer.leader), (4, &old));
    assert_eq!(offset_of(&rig.ask(fetch(true))), Ok(6));
}

#[test]
fn who_waits_for_a_round_is_told_to_join_again_when_its_group_goes_over() {
    let (mut rig, _) = old();
    let waits = rig.send(classic::join(""));
    assert_eq!(rig.answer(waits), None);
    beat(&mut rig, joins("new"));
    assert_eq!(classic::joined(rig.answer(waits)).error, ErrorCode::RebalanceInProgress);
    // In its first round nobody has anything yet.
    let mut rig = Rig::new();
    let waits = rig.send(classic::join(""));
    assert_eq!(beat(&mut rig, joins("new")).error, ErrorCode::None);
    assert_eq!(classic::joined(rig.answer(waits)).error, ErrorCode::RebalanceInProgress);
}

/// Apache Kafka 4.3.0 gives the new member what the old one still has.
#[test]
fn what_a_member_kept_through_a_broken_round_stays_its_own_when_its_group_goes_over() {
    let (mut rig, old) = old();
    assert_eq!(rejoins(&mut rig, &old, &[0, 1, 2, 3]).generation, 2);
    // Somebody else joins before the round is over: nobody is given anything in it.
    let waits = rig.send(classic::join(""));
    assert_eq!(rig.answer(waits), None);
    assert_eq!(told(&beat(&mut rig, joins("new"))).1, Some(alloc::vec![]));
    assert_eq!(rejoins(&mut rig, &old, &[0, 1, 2, 3]).generation, 2);
    let kept = synced(&mut rig, &old, 2);
    assert_eq!(kept.len(), 2);
    assert_eq!(told(&beat(&mut rig, quiet("new", 3))), (3, None));
    rejoins(&mut rig, &old, &kept);
    let (_, list) = told(&beat(&mut rig, quiet("new", 3)));
    assert_eq!(list.map(|list| list.len()), Some(1));
}

#[test]
fn a_classic_member_that_is_told_to_join_and_does_not_is_fenced() {
    let (mut rig, old) = old();
    beat(&mut rig, joins("new"));
    for _ in 0..12 {
        assert_eq!(beats(&mut rig, &old, 1), ErrorCode::RebalanceInProgress);
        rig.live(Duration::from_secs(5));
        beat(&mut rig, quiet("new", 2));
    }
    assert_eq!(beats(&mut rig, &old, 1), ErrorCode::UnknownMemberId);
    assert_eq!(told(&beat(&mut rig, quiet("new", 3))).0, 3);
}

#[test]
fn a_static_member_is_itself_in_either_protocol() {
    let mut rig = Rig::new();
    beat(&mut rig, named("one", joins("a")));
    // It was restarted with the old protocol, and is the only one: so is its group.
    let request = JoinGroupRequest { instance: Some("one".into()), ..classic::joins("") };
    let answer = classic::joined(Some(rig.settle(Request::JoinGroup(request))));
    assert_eq!((answer.error, answer.generation), (ErrorCode::None, 1));
    assert_eq!(&*classic::state(&mut rig), "Stable");
    assert_eq!(synced(&mut rig, &answer.member, 1), [0, 1, 2, 3]);
    // And with the new one again.
    assert_eq!(told(&beat(&mut rig, named("one", joins("b")))).1, Some(alloc::vec![0, 1, 2, 3]));
    assert_eq!(described(&mut rig).members.len(), 1);
    assert_eq!(error(&rig.settle(classic::leave("", Some("one")))), ErrorCode::None);
    assert_eq!(error(&rig.settle(classic::leave("", Some("one")))), ErrorCode::UnknownMemberId);
    assert_eq!(&*described(&mut rig).state, "Empty");
}

#[test]
fn a_group_changes_only_as_its_coordinator_may_and_can() {
    let (mut rig, _) = old();
    rig.config.group_consumer_migration_policy = MigrationPolicy::Downgrade;
    assert_eq!(beat(&mut rig, joins("new")).error, ErrorCode::GroupIdNotFound);
    rig.config.group_consumer_migration_policy = MigrationPolicy::Upgrade;
    assert_eq!(beat(&mut rig, joins("new")).error, ErrorCode::None);
    beat(&mut rig, quiet("new", -1));
    assert_eq!(described(&mut rig).members.len(), 1);
    // Members that are no consumers have nothing to do in it.
    let other = JoinGroupRequest { protocol_type: "connect".into(), ..classic::joins("") };
    let refused = error(&rig.settle(Request::JoinGroup(other)));
    assert_eq!(refused, ErrorCode::InconsistentGroupProtocol);
}

#[test]
fn a_classic_member_that_was_put_out_is_not_taken_back_with_what_it_had() {
    let (mut rig, old) = old();
    beat(&mut rig, joins("new"));
    rig.settle(classic::leave(&old, None));
    assert_eq!(rejoins(&mut rig, &old, &[0, 1]).error, ErrorCode::UnknownMemberId);
    assert_eq!(rejoins(&mut rig, &old, &[]).error, ErrorCode::None);
}
