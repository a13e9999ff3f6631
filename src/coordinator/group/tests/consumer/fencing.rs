use super::*;

fn epoch_error(rig: &Rig, request: ConsumerGroupHeartbeatRequest) -> ErrorCode {
    beat(&mut rig.clone(), request).error
}

#[test]
fn heartbeat_accepts_the_current_epoch_the_previous_epoch_or_zero() {
    let mut rig = two();
    // `b` leaves. `a` gets all partitions in epoch 3, but the response is lost.
    beat(&mut rig, quiet("b", -1));
    beat(&mut rig, quiet("a", 2));
    let table = [
        (quiet("a", 3), ErrorCode::None),
        (quiet("a", 4), ErrorCode::FencedMemberEpoch),
        (quiet("a", 1), ErrorCode::FencedMemberEpoch),
        (quiet("a", 2), ErrorCode::FencedMemberEpoch),
        (holds("a", 2, &[0, 1]), ErrorCode::None),
        (holds("a", 2, &[0, 7]), ErrorCode::FencedMemberEpoch),
        (joins("a"), ErrorCode::None),
        (quiet("x", 1), ErrorCode::UnknownMemberId),
        (quiet("x", -1), ErrorCode::UnknownMemberId),
    ];
    for (request, expected) in table {
        assert_eq!(epoch_error(&rig, request.clone()), expected, "{request:?}");
    }
    let answer = beat(&mut rig, joins("a"));
    assert_eq!(told(&answer), (3, Some(alloc::vec![0, 1, 2, 3])));
}

#[test]
fn invalid_heartbeat_is_rejected() {
    let rig = two();
    let bad = ErrorCode::InvalidRequest;
    let owned = Some(alloc::vec![(rig::topic_id(1), alloc::vec![0])]);
    let pattern = Some("o(".into());
    let table = [
        (ConsumerGroupHeartbeatRequest { group: Arc::default(), ..joins("c") }, bad),
        (joins(""), bad),
        (quiet("c", 0), bad),
        (ConsumerGroupHeartbeatRequest { owned, ..joins("c") }, bad),
        (quiet("a", -3), bad),
        (quiet("a", -2), bad),
        (named("", joins("c")), bad),
        (
            ConsumerGroupHeartbeatRequest { subscribed_regex: pattern, ..joins("c") },
            ErrorCode::InvalidRegularExpression,
        ),
    ];
    for (request, expected) in table {
        assert_eq!(epoch_error(&rig, request.clone()), expected, "{request:?}");
    }
    let rig = Rig::new();
    assert_eq!(epoch_error(&rig, quiet("a", 1)), ErrorCode::GroupIdNotFound);
    assert_eq!(epoch_error(&rig, quiet("a", -1)), ErrorCode::GroupIdNotFound);
}

#[test]
fn commits_and_fetches_are_fenced_by_member_epoch() {
    let mut rig = two();
    let table = [
        (nobody(), ErrorCode::UnknownMemberId, ErrorCode::None),
        (member(&"x".into(), 2), ErrorCode::UnknownMemberId, ErrorCode::UnknownMemberId),
        (member(&"a".into(), 0), ErrorCode::StaleMemberEpoch, ErrorCode::IllegalGeneration),
        // `a` has owned the partition since epoch 1.
        (member(&"a".into(), 1), ErrorCode::None, ErrorCode::None),
        (member(&"a".into(), 3), ErrorCode::StaleMemberEpoch, ErrorCode::IllegalGeneration),
        (member(&"a".into(), 2), ErrorCode::None, ErrorCode::None),
    ];
    for (by, plain, transactional) in table {
        assert_eq!(error(&rig.settle(commit(by.clone(), 5))), plain, "{by:?}");
        assert_eq!(error(&rig.settle(stage(by, 5))), transactional);
    }
    rig.marker(false);
    rig.commit();
    let fetch_as = |who: &str, epoch| {
        let partitions = Some(alloc::vec![(TopicRef::Name("orders".into()), 0)]);
        let member = Some((who.into(), epoch));
        let groups = alloc::vec![OffsetFetchGroup { group: GROUP.into(), member, partitions }];
        Request::OffsetFetch(OffsetFetchRequest { groups, require_stable: true })
    };
    assert_eq!(offset_of(&rig.ask(fetch_as("a", 2))), Ok(5));
    assert_eq!(offset_of(&rig.ask(fetch_as("a", 1))), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(offset_of(&rig.ask(fetch_as("x", 1))), Err(ErrorCode::UnknownMemberId));
}

/// KIP-1251: a commit may carry an old epoch while the response with the new epoch is in flight.
#[test]
fn old_epoch_is_valid_for_partitions_owned_since_that_epoch() {
    let commits = |epoch, partition| {
        let partitions = alloc::vec![CommittedPartition { partition, ..orders(5) }];
        let committer = member(&"b".into(), epoch);
        Request::OffsetCommit(OffsetCommitRequest { committer, partitions })
    };
    let mut rig = two();
    // In epoch 3, `b` keeps 2 and 3 and gets 0 and 1.
    beat(&mut rig, quiet("a", -1));
    assert_eq!(told(&beat(&mut rig, quiet("b", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
    for fails_over in [false, true] {
        if fails_over {
            rig.fail_over();
        }
        assert_eq!(error(&rig.settle(commits(2, 3))), ErrorCode::None);
        assert_eq!(error(&rig.settle(commits(2, 0))), ErrorCode::StaleMemberEpoch);
        assert_eq!(error(&rig.settle(commits(3, 0))), ErrorCode::None);
    }
    // A member still owns the partitions that it must revoke.
    beat(&mut rig, joins("c"));
    assert_eq!(told(&beat(&mut rig, quiet("b", 3))), (3, Some(alloc::vec![0, 1])));
    assert_eq!(error(&rig.settle(commits(2, 3))), ErrorCode::None);
    assert_eq!(told(&beat(&mut rig, holds("b", 3, &[0, 1]))), (4, None));
    assert_eq!(error(&rig.settle(commits(3, 3))), ErrorCode::StaleMemberEpoch);
    assert_eq!(error(&rig.settle(commits(3, 0))), ErrorCode::None);
}

#[test]
fn revoking_member_cannot_commit_a_reassigned_partition() {
    let commits = |partition| {
        let partitions = alloc::vec![CommittedPartition { partition, ..orders(5) }];
        let committer = member(&"a".into(), 1);
        Request::OffsetCommit(OffsetCommitRequest { committer, partitions })
    };
    let mut rig = Rig::new();
    beat(&mut rig, joins("a"));
    beat(&mut rig, joins("b"));
    assert_eq!(told(&beat(&mut rig, quiet("a", 1))), (1, Some(alloc::vec![0, 1])));
    beat(&mut rig, joins("c"));
    beat(&mut rig, joins("d"));
    // `a` has revoked 2 and 3, and must now revoke 1.
    assert_eq!(told(&beat(&mut rig, holds("a", 1, &[0, 1]))), (1, Some(alloc::vec![0])));
    assert_eq!(told(&beat(&mut rig, quiet("b", 2))), (4, Some(alloc::vec![2])));
    for fails_over in [false, true] {
        if fails_over {
            rig.fail_over();
        }
        // Partition 3 has no new owner yet.
        let errors = [0, 1, 2, 3].map(|partition| error(&rig.settle(commits(partition))));
        let good = ErrorCode::None;
        assert_eq!(errors, [good, good, ErrorCode::StaleMemberEpoch, good]);
    }
}

#[test]
fn static_member_regains_its_partitions_after_a_temporary_leave() {
    let mut rig = Rig::new();
    beat(&mut rig, named("one", joins("a")));
    // The instance id cannot be reused before the member has left, even with the same member id.
    for id in ["z", "a"] {
        let answer = beat(&mut rig, named("one", joins(id)));
        assert_eq!(answer.error, ErrorCode::UnreleasedInstanceId);
    }
    assert_eq!(beat(&mut rig, named("one", quiet("a", -2))).member_epoch, -2);
    assert_eq!(told(&beat(&mut rig, joins("b"))), (2, Some(alloc::vec![])));
    rig.fail_over();
    // The member gets its new target immediately, because leaving released its other partitions.
    let answer = beat(&mut rig, named("one", joins("z")));
    assert_eq!(told(&answer), (2, Some(alloc::vec![0, 1])));
    assert_eq!(told(&beat(&mut rig, quiet("b", 2))), (2, Some(alloc::vec![2, 3])));
    let fenced = beat(&mut rig, named("one", quiet("a", 1)));
    assert_eq!(fenced.error, ErrorCode::FencedInstanceId);
    assert_eq!(beat(&mut rig, quiet("a", 1)).error, ErrorCode::UnknownMemberId);
    let unknown = beat(&mut rig, named("two", quiet("z", 2)));
    assert_eq!(unknown.error, ErrorCode::UnknownMemberId);
}

#[test]
fn returning_static_member_cannot_commit_with_a_stale_epoch() {
    let mut rig = Rig::new();
    beat(&mut rig, named("one", joins("a")));
    beat(&mut rig, named("one", quiet("a", -1)));
    assert_eq!(beat(&mut rig, named("one", joins("a"))).member_epoch, 3);
    beat(&mut rig, named("one", quiet("a", -2)));
    rig.fail_over();
    assert_eq!(beat(&mut rig, named("one", joins("a"))).member_epoch, 3);
    let by = |epoch| member(&"a".into(), epoch);
    assert_eq!(error(&rig.settle(commit(by(1), 5))), ErrorCode::StaleMemberEpoch);
    assert_eq!(error(&rig.settle(stage(by(1), 5))), ErrorCode::IllegalGeneration);
    assert_eq!(error(&rig.settle(commit(by(3), 5))), ErrorCode::None);
}

#[test]
fn absent_static_member_loses_its_partitions_when_its_session_expires() {
    let mut rig = Rig::new();
    beat(&mut rig, named("one", joins("a")));
    beat(&mut rig, named("one", quiet("a", -2)));
    beat(&mut rig, joins("b"));
    for _ in 0..8 {
        rig.live(Duration::from_secs(5));
        assert_eq!(beat(&mut rig, quiet("b", 2)).error, ErrorCode::None);
    }
    rig.live(Duration::from_secs(5));
    assert_eq!(told(&beat(&mut rig, quiet("b", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
}
