use super::*;
use crate::coordinator::group::groups::Kind;
use crate::event::GroupMemberNote;

#[test]
fn partition_is_reassigned_only_after_it_is_revoked() {
    let mut rig = Rig::new();
    assert_eq!(summary(&rig.heartbeat(join("a"))), (1, Some(alloc::vec![0, 1, 2, 3])));
    assert_eq!(summary(&rig.heartbeat(join("b"))), (2, Some(alloc::vec![])));
    assert_eq!(&*described(&mut rig).state, "Reconciling");
    // While `a` has not acknowledged the revocation, its epoch and the assignment of `b` stay the
    // same.
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 1))), (1, Some(alloc::vec![0, 1])));
    let note = rig.group_note();
    let at = |list: &[i32]| list.iter().map(|at| ("orders".into(), *at)).collect();
    let a = GroupMemberNote {
        member: "a".into(),
        epoch: 1,
        assigned: at(&[0, 1]),
        revoking: at(&[2, 3]),
    };
    assert_eq!((note.generation, &note.members[0]), (2, &a));
    assert_eq!(summary(&rig.heartbeat(owning("a", 1, &[0, 1, 2]))), (1, None));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, None));
    assert_eq!(summary(&rig.heartbeat(owning("a", 1, &[0, 1]))), (2, None));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, Some(alloc::vec![2, 3])));
    assert_eq!(&*described(&mut rig).state, "Stable");
}

#[test]
fn heartbeat_without_changes_writes_nothing() {
    let mut rig = two();
    let end = rig.log.end;
    let response = rig.call(Request::ConsumerGroupHeartbeat(unchanged("a", 2)));
    let Response::ConsumerGroupHeartbeat(response) = response else { panic!("{response:?}") };
    assert_eq!((summary(&response), rig.log.end), ((2, None), end));
    assert_eq!(response.heartbeat_interval, Duration::from_secs(5));
}

#[test]
fn response_waits_for_the_commit_and_a_failed_append_changes_nothing() {
    let mut rig = Rig::new();
    let sent = rig.send(Request::ConsumerGroupHeartbeat(join("a")));
    assert_eq!((rig.response(sent), rig.events.len()), (None, 0));
    rig.commit();
    assert!(rig.response(sent).is_some());
    rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
    let response = rig.heartbeat(join("b"));
    assert_eq!(response.error, ErrorCode::CoordinatorNotAvailable);
    rig.log.refuses = None;
    assert_eq!(described(&mut rig).members.len(), 1);
}

#[test]
fn partitions_of_a_leaving_member_are_reassigned() {
    let mut rig = two();
    assert_eq!(rig.heartbeat(unchanged("b", -1)).member_epoch, -1);
    assert_eq!(&*described(&mut rig).state, "Assigning");
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
    assert_eq!(rig.heartbeat(unchanged("b", 2)).error, ErrorCode::UnknownMemberId);
    assert_eq!(rig.heartbeat(unchanged("a", -1)).error, ErrorCode::None);
    assert_eq!(&*described(&mut rig).state, "Empty");
}

#[test]
fn member_is_fenced_when_its_session_expires() {
    let mut rig = two();
    for _ in 0..8 {
        rig.run_for(Duration::from_secs(5));
        rig.heartbeat(unchanged("a", 2));
    }
    rig.run_for(Duration::from_secs(5));
    assert_eq!(rig.heartbeat(unchanged("b", 2)).error, ErrorCode::UnknownMemberId);
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
}

#[test]
fn member_that_does_not_revoke_in_time_is_fenced() {
    let mut rig = two();
    rig.heartbeat(join("c"));
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 2))), (3, None));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, Some(alloc::vec![2])));
    for _ in 0..5 {
        rig.run_for(Duration::from_secs(5));
        assert_eq!(summary(&rig.heartbeat(owning("b", 2, &[2, 3]))), (2, None));
    }
    rig.run_for(Duration::from_secs(5));
    assert_eq!(rig.heartbeat(unchanged("b", 2)).error, ErrorCode::UnknownMemberId);
}

#[test]
fn revocation_timeout_is_enforced_after_failover() {
    let mut rig = two();
    rig.heartbeat(join("c"));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, Some(alloc::vec![2])));
    rig.fail_over();
    for _ in 0..5 {
        rig.run_for(Duration::from_secs(5));
        assert_eq!(summary(&rig.heartbeat(owning("b", 2, &[2, 3]))).0, 2);
    }
    rig.run_for(Duration::from_secs(5));
    assert_eq!(rig.heartbeat(unchanged("b", 2)).error, ErrorCode::UnknownMemberId);
}

#[test]
fn member_removal_is_retried_after_a_failed_append() {
    let mut rig = two();
    rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
    rig.run_for(Duration::from_secs(46));
    rig.log.refuses = None;
    assert_eq!(described(&mut rig).members.len(), 2);
    rig.run_for(Duration::from_secs(1));
    assert_eq!(&*described(&mut rig).state, "Empty");
}

#[test]
fn adding_partitions_or_deleting_a_topic_bumps_the_epoch() {
    let mut rig = two();
    rig::topic(Arc::make_mut(&mut rig.image), "orders", 1, 6);
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 2))), (3, Some(alloc::vec![0, 1, 4])));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (3, Some(alloc::vec![2, 3, 5])));
    let image = Arc::make_mut(&mut rig.image);
    image.names.remove("orders");
    image.topics.remove(&rig::topic_id(1));
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 3))), (3, Some(alloc::vec![])));
    assert_eq!(summary(&rig.heartbeat(owning("a", 3, &[]))), (4, None));
}

#[test]
fn a_new_subscription_makes_a_new_epoch() {
    let mut rig = two();
    let both = Some(alloc::vec!["orders".into(), "payments".into()]);
    let more = ConsumerGroupHeartbeatRequest { subscribed_topics: both, ..unchanged("a", 2) };
    let response = rig.heartbeat(more);
    let held = response.assignment.map(|lists| lists.iter().map(|(_, list)| list.len()).sum());
    // `a` will get both `payments` partitions, so it must first revoke one `orders` partition.
    assert_eq!((response.member_epoch, held), (2, Some(1)));
    assert_eq!(described(&mut rig).group_epoch, 3);
}

#[test]
fn target_is_kept_for_the_assignment_interval() {
    let mut rig = Rig::new();
    rig.config.group_consumer_assignment_interval = Duration::from_secs(1);
    assert_eq!(summary(&rig.heartbeat(join("a"))), (1, Some(alloc::vec![0, 1, 2, 3])));
    assert_eq!(summary(&rig.heartbeat(join("b"))), (1, Some(alloc::vec![])));
    // Unsubscribed partitions are revoked immediately, even though the target is unchanged.
    let other = Some(alloc::vec!["payments".into()]);
    let other = ConsumerGroupHeartbeatRequest { subscribed_topics: other, ..unchanged("a", 1) };
    assert_eq!(summary(&rig.heartbeat(other)), (1, Some(alloc::vec![])));
    assert_eq!(&*described(&mut rig).state, "Assigning");
    rig.run_for(Duration::from_secs(1));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 1))), (3, None));
    let held = Some(Vec::new());
    let free = ConsumerGroupHeartbeatRequest { owned: held, ..unchanged("a", 1) };
    assert_eq!(rig.heartbeat(free).member_epoch, 3);
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 3))), (3, Some(alloc::vec![0, 1, 2, 3])));
}

#[test]
fn member_that_rejoined_with_its_old_epoch_cannot_commit_transactionally() {
    let mut rig = Rig::new();
    rig.config.group_consumer_assignment_interval = Duration::from_secs(1);
    let stages = |rig: &mut Rig| error(&rig.settle(stage(member(&"a".into(), 1), 9)));
    rig.heartbeat(join("a"));
    assert_eq!(stages(&mut rig), ErrorCode::None);
    rig.heartbeat(unchanged("a", -1));
    assert_eq!(summary(&rig.heartbeat(join("a"))), (1, Some(alloc::vec![])));
    assert_eq!(stages(&mut rig), ErrorCode::IllegalGeneration);
}

#[test]
fn failover_restores_the_same_group() {
    let mut rig = two();
    rig.heartbeat(join("c"));
    rig.heartbeat(unchanged("a", 2));
    rig.heartbeat(named("static", join("d")));
    rig.heartbeat(unchanged("b", -1));
    let group = |rig: &Rig| match &rig.coordinator.groups.get(GROUP).expect("there").kind {
        Kind::Consumer(consumer) => consumer.clone(),
        Kind::Classic(_) => panic!("expected a consumer group"),
    };
    let live = group(&rig);
    rig.fail_over();
    assert_eq!(group(&rig), live);
    // Sessions restart after the failover.
    rig.run_for(Duration::from_secs(46));
    assert_eq!(&*described(&mut rig).state, "Empty");
}

#[test]
fn most_votes_choose_the_assignor() {
    let mut rig = Rig::new();
    let join_with = |member: &str, assignor: &str| {
        let assignor = Some(assignor.into());
        ConsumerGroupHeartbeatRequest { assignor, ..join(member) }
    };
    assert_eq!(rig.heartbeat(join_with("a", "best")).error, ErrorCode::UnsupportedAssignor);
    rig.heartbeat(join_with("a", "range"));
    assert_eq!(&*described(&mut rig).assignor, "range");
    rig.heartbeat(join_with("b", "uniform"));
    rig.heartbeat(join_with("c", "uniform"));
    assert_eq!(&*described(&mut rig).assignor, "uniform");
}

#[test]
fn an_empty_group_changes_its_protocol_and_keeps_its_offsets() {
    let mut rig = Rig::new();
    let ids = classic::settle_in(&mut rig, 1);
    rig.settle(commit(member(&ids[0], 1), 5));
    rig.settle(classic::leave(&ids[0], None));
    // Epochs continue from the generation, so checkers never see the number decrease.
    assert_eq!(summary(&rig.heartbeat(join("a"))).0, 3);
    rig.fail_over();
    assert_eq!(described(&mut rig).members.len(), 1);
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    rig.heartbeat(unchanged("a", -1));
    classic::settle_in(&mut rig, 1);
    assert_eq!(rig.group_note().generation, 5);
    assert_eq!(described(&mut rig).error, ErrorCode::GroupIdNotFound);
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}
