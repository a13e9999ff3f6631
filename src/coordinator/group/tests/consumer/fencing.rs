use super::*;

fn epoch_error(rig: &Rig, request: ConsumerGroupHeartbeatRequest) -> ErrorCode {
    rig.clone().heartbeat(request).error
}

#[test]
fn heartbeat_accepts_the_current_epoch_the_previous_epoch_or_zero() {
    let mut rig = two();
    // `b` leaves. `a` gets all partitions in epoch 3, but the response is lost.
    rig.heartbeat(unchanged("b", -1));
    rig.heartbeat(unchanged("a", 2));
    let table = [
        (unchanged("a", 3), ErrorCode::None),
        (unchanged("a", 4), ErrorCode::FencedMemberEpoch),
        (unchanged("a", 1), ErrorCode::FencedMemberEpoch),
        (unchanged("a", 2), ErrorCode::FencedMemberEpoch),
        (owning("a", 2, &[0, 1]), ErrorCode::None),
        (owning("a", 2, &[0, 7]), ErrorCode::FencedMemberEpoch),
        (join("a"), ErrorCode::None),
        (unchanged("x", 1), ErrorCode::UnknownMemberId),
        (unchanged("x", -1), ErrorCode::UnknownMemberId),
    ];
    for (request, expected) in table {
        assert_eq!(epoch_error(&rig, request.clone()), expected, "{request:?}");
    }
    let response = rig.heartbeat(join("a"));
    assert_eq!(summary(&response), (3, Some(alloc::vec![0, 1, 2, 3])));
}

#[test]
fn invalid_heartbeat_is_rejected() {
    let rig = two();
    let bad = ErrorCode::InvalidRequest;
    let owned = Some(alloc::vec![(rig::topic_id(1), alloc::vec![0])]);
    let pattern = Some("o(".into());
    let table = [
        (ConsumerGroupHeartbeatRequest { group: Arc::default(), ..join("c") }, bad),
        (join(""), bad),
        (unchanged("c", 0), bad),
        (ConsumerGroupHeartbeatRequest { owned, ..join("c") }, bad),
        (unchanged("a", -3), bad),
        (unchanged("a", -2), bad),
        (named("", join("c")), bad),
        (
            ConsumerGroupHeartbeatRequest { subscribed_regex: pattern, ..join("c") },
            ErrorCode::InvalidRegularExpression,
        ),
    ];
    for (request, expected) in table {
        assert_eq!(epoch_error(&rig, request.clone()), expected, "{request:?}");
    }
    let rig = Rig::new();
    assert_eq!(epoch_error(&rig, unchanged("a", 1)), ErrorCode::GroupIdNotFound);
    assert_eq!(epoch_error(&rig, unchanged("a", -1)), ErrorCode::GroupIdNotFound);
}

#[test]
fn commits_and_fetches_are_fenced_by_member_epoch() {
    let mut rig = two();
    let table = [
        (non_member(), ErrorCode::UnknownMemberId, ErrorCode::None),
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
    let fetch_as = |member: &str, epoch| {
        let partitions = Some(alloc::vec![(TopicRef::Name("orders".into()), 0)]);
        let member = Some((member.into(), epoch));
        let groups = alloc::vec![OffsetFetchGroup { group: GROUP.into(), member, partitions }];
        Request::OffsetFetch(OffsetFetchRequest { groups, require_stable: true })
    };
    assert_eq!(offset_of(&rig.call(fetch_as("a", 2))), Ok(5));
    assert_eq!(offset_of(&rig.call(fetch_as("a", 1))), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(offset_of(&rig.call(fetch_as("x", 1))), Err(ErrorCode::UnknownMemberId));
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
    rig.heartbeat(unchanged("a", -1));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
    for fails_over in [false, true] {
        if fails_over {
            rig.fail_over();
        }
        assert_eq!(error(&rig.settle(commits(2, 3))), ErrorCode::None);
        assert_eq!(error(&rig.settle(commits(2, 0))), ErrorCode::StaleMemberEpoch);
        assert_eq!(error(&rig.settle(commits(3, 0))), ErrorCode::None);
    }
    // A member still owns the partitions that it must revoke.
    rig.heartbeat(join("c"));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 3))), (3, Some(alloc::vec![0, 1])));
    assert_eq!(error(&rig.settle(commits(2, 3))), ErrorCode::None);
    assert_eq!(summary(&rig.heartbeat(owning("b", 3, &[0, 1]))), (4, None));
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
    rig.heartbeat(join("a"));
    rig.heartbeat(join("b"));
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 1))), (1, Some(alloc::vec![0, 1])));
    rig.heartbeat(join("c"));
    rig.heartbeat(join("d"));
    // `a` has revoked 2 and 3, and must now revoke 1.
    assert_eq!(summary(&rig.heartbeat(owning("a", 1, &[0, 1]))), (1, Some(alloc::vec![0])));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (4, Some(alloc::vec![2])));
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
    rig.heartbeat(named("one", join("a")));
    // The instance id cannot be reused before the member has left, even with the same member id.
    for id in ["z", "a"] {
        let response = rig.heartbeat(named("one", join(id)));
        assert_eq!(response.error, ErrorCode::UnreleasedInstanceId);
    }
    assert_eq!(rig.heartbeat(named("one", unchanged("a", -2))).member_epoch, -2);
    assert_eq!(summary(&rig.heartbeat(join("b"))), (2, Some(alloc::vec![])));
    rig.fail_over();
    // The member gets its new target immediately, because leaving released its other partitions.
    let response = rig.heartbeat(named("one", join("z")));
    assert_eq!(summary(&response), (2, Some(alloc::vec![0, 1])));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, Some(alloc::vec![2, 3])));
    let fenced = rig.heartbeat(named("one", unchanged("a", 1)));
    assert_eq!(fenced.error, ErrorCode::FencedInstanceId);
    assert_eq!(rig.heartbeat(unchanged("a", 1)).error, ErrorCode::UnknownMemberId);
    let unknown = rig.heartbeat(named("two", unchanged("z", 2)));
    assert_eq!(unknown.error, ErrorCode::UnknownMemberId);
}

#[test]
fn returning_static_member_cannot_commit_with_a_stale_epoch() {
    let mut rig = Rig::new();
    rig.heartbeat(named("one", join("a")));
    rig.heartbeat(named("one", unchanged("a", -1)));
    assert_eq!(rig.heartbeat(named("one", join("a"))).member_epoch, 3);
    rig.heartbeat(named("one", unchanged("a", -2)));
    rig.fail_over();
    assert_eq!(rig.heartbeat(named("one", join("a"))).member_epoch, 3);
    let by = |epoch| member(&"a".into(), epoch);
    assert_eq!(error(&rig.settle(commit(by(1), 5))), ErrorCode::StaleMemberEpoch);
    assert_eq!(error(&rig.settle(stage(by(1), 5))), ErrorCode::IllegalGeneration);
    assert_eq!(error(&rig.settle(commit(by(3), 5))), ErrorCode::None);
}

#[test]
fn absent_static_member_loses_its_partitions_when_its_session_expires() {
    let mut rig = Rig::new();
    rig.heartbeat(named("one", join("a")));
    rig.heartbeat(named("one", unchanged("a", -2)));
    rig.heartbeat(join("b"));
    for _ in 0..8 {
        rig.run_for(Duration::from_secs(5));
        assert_eq!(rig.heartbeat(unchanged("b", 2)).error, ErrorCode::None);
    }
    rig.run_for(Duration::from_secs(5));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (3, Some(alloc::vec![0, 1, 2, 3])));
}
