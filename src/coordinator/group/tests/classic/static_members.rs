use super::*;

fn named(instance: &str, member: &str, topics: &[&str]) -> Request {
    Request::JoinGroup(JoinGroupRequest {
        instance: Some(instance.into()),
        protocols: alloc::vec![("range".into(), subscription(topics))],
        ..joins(member)
    })
}

/// Returns a stable group with the static members `one` and `two`. `one` is the leader.
fn statics() -> (Rig, [Arc<str>; 2]) {
    let mut rig = Rig::new();
    let asked = [rig.send(named("one", "", &["orders"])), rig.send(named("two", "", &["orders"]))];
    rig.pass(FIRST_ROUND);
    let ids = asked.map(|asked| joined(rig.answer(asked)).member);
    assert_eq!(&*ids[0], "one-00000005-00000001-00000001");
    rig.send(sync(&ids[1], 1, &[]));
    rig.send(sync(&ids[0], 1, &[(&ids[0], &[0]), (&ids[1], &[1])]));
    rig.commit();
    assert_eq!(&*state(&mut rig), "Stable");
    rig.answers.clear();
    (rig, ids)
}

#[test]
fn static_member_rejoins_without_a_rebalance_and_its_old_id_is_fenced() {
    let (mut rig, ids) = statics();
    let asked = rig.send(named("two", "", &["orders"]));
    assert_eq!(rig.answer(asked), None);
    rig.commit();
    let answer = joined(rig.answer(asked));
    assert_eq!((answer.generation, answer.skip_assignment), (1, false));
    assert_eq!((&answer.leader, answer.members.len()), (&ids[0], 0));
    assert_ne!(answer.member, ids[1]);
    let part = synced(Some(rig.ask(sync(&answer.member, 1, &[]))));
    assert_eq!(part.assignment, assignment(&[1]));
    let old = Request::Heartbeat(HeartbeatRequest {
        group: GROUP.into(),
        generation: 1,
        member: ids[1].clone(),
        instance: Some("two".into()),
    });
    assert_eq!(error(&rig.ask(old)), ErrorCode::FencedInstanceId);
    let old = Committer { instance: Some("two".into()), ..member(&ids[1], 1) };
    assert_eq!(error(&rig.ask(commit(old, 5))), ErrorCode::FencedInstanceId);
    assert_eq!(error(&rig.ask(heartbeat(&ids[0], 1))), ErrorCode::None);
    // The new member id survives a failover.
    rig.fail_over();
    assert_eq!(error(&rig.ask(heartbeat(&answer.member, 1))), ErrorCode::None);
    assert_eq!(error(&rig.ask(heartbeat(&ids[1], 1))), ErrorCode::UnknownMemberId);
}

#[test]
fn returning_leader_stays_leader_and_skips_assignment() {
    let (mut rig, _) = statics();
    let answer = joined(Some(rig.settle(named("one", "", &["orders"]))));
    assert_eq!((answer.skip_assignment, answer.members.len()), (true, 2));
    assert_eq!(answer.leader, answer.member);
}

#[test]
fn returning_member_with_a_new_subscription_waits_for_the_next_rebalance() {
    let (mut rig, ids) = statics();
    let answer = joined(Some(rig.settle(named("two", "", &["payments"]))));
    assert_eq!((answer.generation, answer.error), (1, ErrorCode::None));
    let part = synced(Some(rig.ask(sync(&answer.member, 1, &[]))));
    assert_eq!(part.assignment, assignment(&[1]));
    assert_eq!(error(&rig.ask(heartbeat(&ids[0], 1))), ErrorCode::None);
}

#[test]
fn failed_append_keeps_the_old_member_id() {
    let (mut rig, ids) = statics();
    rig.log.refuses = Some(ErrorCode::NotLeaderOrFollower);
    assert_eq!(error(&rig.ask(named("two", "", &["orders"]))), ErrorCode::NotCoordinator);
    assert_eq!(error(&rig.ask(heartbeat(&ids[1], 1))), ErrorCode::None);
}

#[test]
fn duplicate_instance_id_fences_the_older_member_immediately() {
    let (mut rig, ids) = statics();
    let first = rig.send(named("one", &ids[0], &["payments"]));
    let second = rig.send(named("one", "", &["orders"]));
    assert_eq!(joined(rig.answer(first)).error, ErrorCode::FencedInstanceId);
    assert_eq!(rig.answer(second), None);
}

#[test]
fn absent_static_member_stays_until_its_session_expires() {
    let (mut rig, ids) = statics();
    let again = rig.send(named("one", &ids[0], &["orders"]));
    assert_eq!(rig.answer(again), None);
    // The rebalance completes only when the absent member's session expires.
    rig.pass(SESSION);
    let answer = joined(rig.answer(again));
    assert_eq!((answer.generation, answer.members.len()), (2, 1));
}

#[test]
fn admin_removes_a_static_member_by_instance_id() {
    let (mut rig, ids) = statics();
    assert_eq!(error(&rig.ask(leave("", Some("nobody")))), ErrorCode::UnknownMemberId);
    assert_eq!(error(&rig.ask(leave("", Some("two")))), ErrorCode::None);
    assert_eq!(error(&rig.ask(heartbeat(&ids[1], 1))), ErrorCode::UnknownMemberId);
}

#[test]
fn absent_static_member_survives_a_rebalance() {
    let joins = |instance: &str, member: &str| {
        Request::JoinGroup(JoinGroupRequest {
            instance: Some(instance.into()),
            session_timeout: Duration::from_secs(30),
            rebalance_timeout: Duration::from_secs(5),
            ..joins(member)
        })
    };
    let mut rig = Rig::new();
    let asked = [rig.send(joins("one", "")), rig.send(joins("two", ""))];
    rig.pass(FIRST_ROUND);
    let [one, two] = asked.map(|asked| joined(rig.answer(asked)).member);
    rig.send(sync(&two, 1, &[]));
    rig.send(sync(&one, 1, &[(&one, &[0]), (&two, &[1])]));
    rig.commit();
    let again = rig.send(joins("one", &one));
    assert_eq!(rig.answer(again), None);
    rig.pass(Duration::from_secs(5));
    let answer = joined(rig.answer(again));
    assert_eq!((answer.generation, answer.members.len()), (2, 2));
    rig.send(sync(&one, 2, &[(&one, &[0]), (&two, &[1])]));
    rig.commit();
    // The member returns within its session and receives its assignment.
    let back = joined(Some(rig.settle(joins("two", ""))));
    assert_eq!(back.generation, 2);
    let part = synced(Some(rig.ask(sync(&back.member, 2, &[]))));
    assert_eq!(part.assignment, assignment(&[1]));
}
