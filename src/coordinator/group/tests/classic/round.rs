use super::*;
use crate::event::GroupMemberNote;

#[test]
fn new_client_gets_its_member_id_first_and_old_client_joins_directly() {
    let mut rig = Rig::new();
    let with_id_required = JoinGroupRequest { knows_member_id_required: true, ..join_request("") };
    let response = join_response(Some(rig.call(Request::JoinGroup(with_id_required.clone()))));
    assert_eq!(response.error, ErrorCode::MemberIdRequired);
    assert_eq!(&*response.member, "c-00000005-00000001-00000001");
    let second = JoinGroupRequest { member: response.member.clone(), ..with_id_required };
    let sent = [rig.send(Request::JoinGroup(second)), rig.send(join(""))];
    rig.pass(FIRST_ROUND);
    let responses = sent.map(|sent| join_response(rig.response(sent)));
    assert_eq!(responses[0].member, response.member);
    assert_eq!(&*responses[1].member, "c-00000005-00000001-00000002");
    assert_eq!((responses[0].generation, responses[1].generation), (1, 1));
}

#[test]
fn initial_delay_is_extended_up_to_the_rebalance_timeout() {
    let mut rig = Rig::new();
    let delay = rig.config.group_initial_rebalance_delay;
    let first = rig.send(join(""));
    rig.pass(delay - Duration::from_secs(1));
    let second = rig.send(join(""));
    rig.pass(Duration::from_secs(1));
    assert_eq!((rig.response(first), rig.response(second)), (None, None));
    rig.pass(delay);
    assert_eq!(join_response(rig.response(first)).members.len(), 2);
    assert_eq!(join_response(rig.response(second)).members.len(), 0);
    // If a new member joins in each interval, the delay ends at the rebalance timeout.
    let mut rig = Rig::new();
    let first = rig.send(join(""));
    for _ in 0..19 {
        rig.send(join(""));
        rig.pass(delay);
    }
    assert_eq!(rig.response(first), None);
    rig.pass(delay);
    assert_eq!(join_response(rig.response(first)).members.len(), 20);
}

#[test]
fn only_the_leader_gets_the_member_list_and_assignments_wait_for_the_commit() {
    let mut rig = Rig::new();
    let sent = [rig.send(join("")), rig.send(join(""))];
    rig.pass(FIRST_ROUND);
    let [a, b] = sent.map(|sent| join_response(rig.response(sent)));
    assert_eq!((&a.leader, &b.leader), (&a.member, &a.member));
    let seen: Vec<_> = a.members.iter().map(|member| member.member.clone()).collect();
    assert_eq!(seen, [a.member.clone(), b.member.clone()]);
    assert_eq!(b.members, []);
    let follower = rig.send(sync(&b.member, 1, &[]));
    let parts: [(&Arc<str>, &[i32]); 2] = [(&a.member, &[0, 1]), (&b.member, &[2])];
    let leader = rig.send(sync(&a.member, 1, &parts));
    assert_eq!((rig.response(follower), rig.response(leader)), (None, None));
    rig.commit();
    assert_eq!(&*state(&mut rig), "Stable");
    assert_eq!(sync_response(rig.response(follower)).assignment, assignment(&[2]));
    assert_eq!(sync_response(rig.response(leader)).assignment, assignment(&[0, 1]));
    let note = rig.group_note();
    let member = |id: &Arc<str>, list: &[i32]| GroupMemberNote {
        member: id.clone(),
        epoch: 1,
        assigned: list.iter().map(|at| ("orders".into(), *at)).collect(),
        revoking: Arc::from([]),
    };
    let expected = [member(&a.member, &[0, 1]), member(&b.member, &[2])];
    assert_eq!((note.generation, &*note.members), (1, &expected[..]));
}

#[test]
fn new_member_triggers_a_rebalance() {
    let (mut rig, ids) = stable(2);
    let new_member = rig.send(join(""));
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 1))), ErrorCode::RebalanceInProgress);
    let again = [rig.send(join(&ids[0])), rig.send(join(&ids[1]))];
    for sent in again {
        assert_eq!(join_response(rig.response(sent)).generation, 2);
    }
    assert_eq!(join_response(rig.response(new_member)).generation, 2);
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 1))), ErrorCode::IllegalGeneration);
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 2))), ErrorCode::None);
}

#[test]
fn member_that_does_not_rejoin_in_time_is_removed() {
    let (mut rig, ids) = stable(2);
    let new_member = rig.send(join(""));
    let again = rig.send(join(&ids[0]));
    let heartbeats = REBALANCE.as_secs() / 5;
    for _ in 0..heartbeats {
        rig.pass(Duration::from_secs(5));
        rig.send(heartbeat(&ids[1], 1));
    }
    assert_eq!(join_response(rig.response(new_member)).generation, 2);
    let leader = join_response(rig.response(again));
    assert_eq!((leader.leader == ids[0], leader.members.len()), (true, 2));
    assert_eq!(error(&rig.call(heartbeat(&ids[1], 1))), ErrorCode::UnknownMemberId);
}

#[test]
fn member_with_an_expired_session_is_removed_and_cannot_commit() {
    let (mut rig, ids) = stable(2);
    for _ in 0..3 {
        rig.pass(SESSION / 2);
        rig.send(heartbeat(&ids[0], 1));
    }
    assert_eq!(error(&rig.call(heartbeat(&ids[1], 1))), ErrorCode::UnknownMemberId);
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 1))), ErrorCode::RebalanceInProgress);
    assert_eq!(error(&rig.call(commit(member(&ids[1], 1), 5))), ErrorCode::UnknownMemberId);
    // The other members may still commit until they rejoin.
    assert_eq!(error(&rig.settle(commit(member(&ids[0], 1), 5))), ErrorCode::None);
}

#[test]
fn commit_renews_the_session() {
    let (mut rig, ids) = stable(1);
    for _ in 0..4 {
        rig.pass(SESSION / 2);
        assert_eq!(error(&rig.settle(commit(member(&ids[0], 1), 5))), ErrorCode::None);
    }
}

#[test]
fn commits_are_fenced_by_member_and_generation() {
    let (mut rig, ids) = stable(1);
    let table = [
        (non_member(), ErrorCode::UnknownMemberId, ErrorCode::None),
        (member(&"x".into(), 1), ErrorCode::UnknownMemberId, ErrorCode::UnknownMemberId),
        (member(&ids[0], 0), ErrorCode::IllegalGeneration, ErrorCode::IllegalGeneration),
        (member(&ids[0], 2), ErrorCode::IllegalGeneration, ErrorCode::IllegalGeneration),
        (member(&ids[0], 1), ErrorCode::None, ErrorCode::None),
    ];
    for (by, plain, transactional) in table {
        assert_eq!(error(&rig.settle(commit(by.clone(), 5))), plain);
        assert_eq!(error(&rig.settle(stage(by, 5))), transactional);
    }
    let stale = member(&ids[0], 0);
    rig.defects = Defects::NONE.with(Defect::CommitNoGenerationCheck);
    assert_eq!(error(&rig.settle(commit(stale.clone(), 5))), ErrorCode::None);
    rig.defects = Defects::NONE.with(Defect::TxnCommitNoFencing);
    assert_eq!(error(&rig.settle(stage(stale, 5))), ErrorCode::None);
}

#[test]
fn only_transactional_commits_are_accepted_between_join_and_sync() {
    let (mut rig, ids) = stable(1);
    let again = rig.send(join(&ids[0]));
    assert_eq!(join_response(rig.response(again)).generation, 2);
    let by = member(&ids[0], 2);
    assert_eq!(error(&rig.call(commit(by.clone(), 5))), ErrorCode::RebalanceInProgress);
    assert_eq!(error(&rig.settle(stage(by, 5))), ErrorCode::None);
}

#[test]
fn failed_assignment_append_triggers_a_rebalance() {
    let (mut rig, ids) = stable(2);
    let again = [rig.send(join(&ids[0])), rig.send(join(&ids[1]))];
    let _ = again.map(|sent| join_response(rig.response(sent)));
    let follower = rig.send(sync(&ids[1], 2, &[]));
    rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
    let leader = rig.send(sync(&ids[0], 2, &[]));
    for sent in [follower, leader] {
        assert_eq!(sync_response(rig.response(sent)).error, ErrorCode::CoordinatorNotAvailable);
    }
    rig.log.refuses = None;
    assert_eq!(&*state(&mut rig), "PreparingRebalance");
}

#[test]
fn assignment_commit_timeout_triggers_a_rebalance() {
    let (mut rig, id) = awaiting_sync();
    let sent = rig.send(sync(&id, 1, &[(&id, &[0])]));
    rig.pass(rig.config.offsets_commit_timeout);
    assert_eq!(sync_response(rig.response(sent)).error, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(&*state(&mut rig), "PreparingRebalance");
}

#[test]
fn conflicting_assignments_in_one_generation_trigger_a_rebalance() {
    for (second, error) in [(0, ErrorCode::None), (1, ErrorCode::RebalanceInProgress)] {
        let (mut rig, id) = awaiting_sync();
        rig.send(sync(&id, 1, &[(&id, &[0])]));
        let again = rig.send(sync(&id, 1, &[(&id, &[second])]));
        rig.commit();
        assert_eq!(sync_response(rig.response(again)).error, error);
        assert_eq!(&*state(&mut rig) == "Stable", error.is_ok());
    }
}

#[test]
fn member_that_does_not_sync_is_removed() {
    let (mut rig, ids) = stable(2);
    let again = [rig.send(join(&ids[0])), rig.send(join(&ids[1]))];
    let _ = again.map(|sent| join_response(rig.response(sent)));
    rig.send(sync(&ids[0], 2, &[]));
    rig.commit();
    for _ in 0..REBALANCE.as_secs() / 5 {
        rig.pass(Duration::from_secs(5));
        rig.send(heartbeat(&ids[0], 2));
        rig.send(heartbeat(&ids[1], 2));
    }
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 2))), ErrorCode::RebalanceInProgress);
    assert_eq!(error(&rig.call(heartbeat(&ids[1], 2))), ErrorCode::UnknownMemberId);
}

#[test]
fn group_keeps_its_offsets_after_the_last_member_leaves() {
    let (mut rig, ids) = stable(1);
    rig.settle(commit(member(&ids[0], 1), 5));
    assert_eq!(error(&rig.call(leave(&ids[0], None))), ErrorCode::None);
    assert_eq!(error(&rig.call(leave(&ids[0], None))), ErrorCode::UnknownMemberId);
    assert_eq!(&*state(&mut rig), "Empty");
    assert_eq!((rig.group_note().generation, rig.group_note().members.len()), (2, 0));
    rig.fail_over();
    assert_eq!(&*state(&mut rig), "Empty");
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    assert_eq!(error(&rig.settle(commit(non_member(), 6))), ErrorCode::None);
}

#[test]
fn members_survive_failover() {
    let (mut rig, ids) = stable(2);
    rig.fail_over();
    assert_eq!(&*state(&mut rig), "Stable");
    assert_eq!(described(&mut rig).members[1].assignment, assignment(&[1]));
    assert_eq!(error(&rig.call(heartbeat(&ids[1], 1))), ErrorCode::None);
    assert_eq!(error(&rig.settle(commit(member(&ids[1], 1), 5))), ErrorCode::None);
    // The new coordinator generates member ids that were not used before.
    let new_member = rig.send(join(""));
    let again = [rig.send(join(&ids[0])), rig.send(join(&ids[1]))];
    let _ = again.map(|sent| join_response(rig.response(sent)));
    assert_eq!(&*join_response(rig.response(new_member)).member, "c-00000005-00000002-00000001");
}

#[test]
fn offsets_of_a_group_with_members_do_not_expire() {
    let mut rig = Rig::new();
    rig.config.offsets_retention_minutes = 60;
    let ids = settle_in(&mut rig, 1);
    rig.settle(commit(member(&ids[0], 1), 5));
    for _ in 0..2 * 3_600 / 5 {
        rig.run_for(Duration::from_secs(5));
        rig.send(heartbeat(&ids[0], 1));
    }
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    // KIP-211: retention starts when the group becomes empty.
    rig.call(leave(&ids[0], None));
    rig.run_for(Duration::from_secs(50 * 60));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    rig.run_for(Duration::from_secs(30 * 60));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
    assert_eq!(described(&mut rig).error, ErrorCode::GroupIdNotFound);
}

#[test]
fn a_group_in_use_is_not_deleted() {
    let (mut rig, ids) = stable(1);
    let delete = || {
        let groups = alloc::vec![GROUP.into()];
        Request::DeleteGroups(crate::message::group::DeleteGroupsRequest { groups })
    };
    rig.settle(commit(member(&ids[0], 1), 5));
    assert_eq!(error(&rig.call(delete())), ErrorCode::NonEmptyGroup);
    let subscribed = error(&rig.call(delete_offset("orders")));
    assert_eq!(subscribed, ErrorCode::GroupSubscribedToTopic);
    rig.call(leave(&ids[0], None));
    assert_eq!(error(&rig.settle(delete())), ErrorCode::None);
    assert_eq!(error(&rig.settle(delete())), ErrorCode::GroupIdNotFound);
    rig.fail_over();
    assert_eq!(described(&mut rig).error, ErrorCode::GroupIdNotFound);
}

#[test]
fn join_without_a_common_protocol_is_rejected_without_a_rebalance() {
    let (mut rig, ids) = stable(1);
    let protocols = alloc::vec![("sticky".into(), subscription(&["orders"]))];
    let outsider = JoinGroupRequest { protocols, ..join_request("") };
    let refused = rig.call(Request::JoinGroup(outsider));
    assert_eq!(error(&refused), ErrorCode::InconsistentGroupProtocol);
    assert_eq!(error(&rig.call(heartbeat(&ids[0], 1))), ErrorCode::None);
    let short = JoinGroupRequest { session_timeout: Duration::from_secs(1), ..join_request("") };
    assert_eq!(error(&rig.call(Request::JoinGroup(short))), ErrorCode::InvalidSessionTimeout);
    assert_eq!(error(&rig.call(join("x"))), ErrorCode::UnknownMemberId);
}

#[test]
fn common_protocol_with_the_most_votes_wins() {
    let mut rig = Rig::new();
    let votes = [&["a", "b", "c"][..], &["c", "b"], &["b", "c"], &["c", "d", "b"]];
    let sent = votes.map(|names| {
        let protocols = names.iter().map(|name| (Arc::from(*name), subscription(&["orders"])));
        let request = JoinGroupRequest { protocols: protocols.collect(), ..join_request("") };
        rig.send(Request::JoinGroup(request))
    });
    rig.pass(FIRST_ROUND);
    // b and c have two votes each.
    let protocols = sent.map(|sent| join_response(rig.response(sent)).protocol);
    assert!(protocols.iter().all(|protocol| protocol.as_deref() == Some("b")));
}

#[test]
fn pending_member_id_expires_after_the_session_timeout() {
    let mut rig = Rig::new();
    let with_id_required = JoinGroupRequest { knows_member_id_required: true, ..join_request("") };
    let response = join_response(Some(rig.call(Request::JoinGroup(with_id_required))));
    assert_eq!(&*state(&mut rig), "Empty");
    rig.pass(SESSION);
    assert_eq!(described(&mut rig).error, ErrorCode::GroupIdNotFound);
    assert_eq!(error(&rig.call(join(&response.member))), ErrorCode::UnknownMemberId);
}
