use super::*;
use crate::event::{Event, OffsetNote};
use crate::message::group::JoinGroupRequest;
use crate::time::Timestamp;

#[test]
fn commit_response_and_event_wait_for_the_high_watermark() {
    let mut rig = Rig::new();
    let sent = rig.send(commit(non_member(), 5));
    assert_eq!((rig.response(sent), rig.events.len()), (None, 0));
    rig.commit();
    assert_eq!(rig.response(sent).as_ref().map(error), Some(ErrorCode::None));
    let note = OffsetNote {
        group: GROUP.into(),
        topic: "orders".into(),
        topic_id: rig::topic_id(1),
        partition: 0,
        offset: Offset(5),
        member: Arc::default(),
        generation: -1,
        producer: None,
        shard: 5,
        at: Offset(0),
        coordinator_epoch: LeaderEpoch(1),
    };
    assert_eq!(rig.events, [Event::OffsetCommitted(Arc::new(note))]);
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}

#[test]
fn fetch_waits_until_the_returned_offset_is_committed() {
    let mut rig = with_offset(5);
    rig.send(commit(non_member(), 6));
    let sent = rig.send(fetch(false));
    assert_eq!(rig.response(sent), None);
    rig.commit();
    assert_eq!(rig.response(sent).as_ref().map(offset_of), Some(Ok(6)));
}

#[test]
fn missing_offset_is_not_an_error() {
    let mut rig = Rig::new();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
}

#[test]
fn rejected_append_changes_nothing() {
    let table = [
        (ErrorCode::UnknownTopicOrPartition, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotEnoughReplicas, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotEnoughReplicasAfterAppend, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::RequestTimedOut, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotLeaderOrFollower, ErrorCode::NotCoordinator),
        (ErrorCode::KafkaStorageError, ErrorCode::NotCoordinator),
        (ErrorCode::MessageTooLarge, ErrorCode::UnknownServerError),
        (ErrorCode::InvalidProducerEpoch, ErrorCode::InvalidProducerEpoch),
    ];
    for (refused, expected) in table {
        let mut rig = with_offset(5);
        rig.log.refuses = Some(refused);
        assert_eq!(error(&rig.call(commit(non_member(), 6))), expected);
        assert_eq!(error(&rig.call(stage(non_member(), 7))), expected);
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    }
}

#[test]
fn commit_times_out_if_the_high_watermark_does_not_advance() {
    let mut rig = Rig::new();
    let sent = rig.send(commit(non_member(), 5));
    rig.pass(rig.config.offsets_commit_timeout - Duration::from_nanos(1));
    assert_eq!(rig.response(sent), None);
    rig.pass(Duration::from_nanos(1));
    let response = rig.response(sent).expect("answered");
    assert_eq!(error(&response), ErrorCode::CoordinatorNotAvailable);
    // The record may still be committed later, and then takes effect.
    rig.commit();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
    assert_eq!(rig.offset_notes().len(), 1);
}

#[test]
fn resigning_coordinator_rejects_all_waiting_requests() {
    let mut rig = Rig::new();
    let sent = [rig.send(commit(non_member(), 5)), rig.send(fetch(true))];
    rig.fail_over();
    let responses = sent.map(|sent| rig.response(sent).expect("answered"));
    assert_eq!(error(&responses[0]), ErrorCode::NotCoordinator);
    assert_eq!(offset_of(&responses[1]), Err(ErrorCode::NotCoordinator));
}

#[test]
fn partitions_are_validated_individually() {
    let mut rig = Rig::new();
    let at = |topic: TopicRef, partition| CommittedPartition { topic, partition, ..orders(5) };
    let long = CommittedPartition { metadata: Some("m".repeat(4_097).into()), ..orders(5) };
    let partitions = alloc::vec![
        at(TopicRef::Name("nowhere".into()), 0),
        at(TopicRef::Id(rig::topic_id(99)), 0),
        at(TopicRef::Name("orders".into()), 4),
        long,
        at(TopicRef::Id(rig::topic_id(1)), 0),
    ];
    let request = OffsetCommitRequest { committer: non_member(), partitions };
    let response = rig.settle(Request::OffsetCommit(request));
    let Response::OffsetCommit(response) = response else { panic!("{response:?}") };
    let errors: Vec<_> = response.partitions.iter().map(|(_, _, error)| *error).collect();
    let expected = [
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::UnknownTopicId,
        ErrorCode::UnknownTopicOrPartition,
        ErrorCode::OffsetMetadataTooLarge,
        ErrorCode::None,
    ];
    assert_eq!(errors, expected);
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}

#[test]
fn transactional_offsets_take_effect_at_the_marker() {
    for (commits, expected) in [(true, 9), (false, 5)] {
        let mut rig = with_offset(5);
        rig.events.clear();
        assert_eq!(error(&rig.settle(stage(non_member(), 9))), ErrorCode::None);
        assert_eq!(offset_of(&rig.call(fetch(true))), Err(ErrorCode::UnstableOffsetCommit));
        assert_eq!(offset_of(&rig.call(fetch(false))), Ok(5));
        rig.marker(commits);
        let sent = rig.send(fetch(true));
        assert_eq!((rig.response(sent), rig.offset_notes()), (None, Vec::new()));
        rig.commit();
        assert_eq!(rig.response(sent).as_ref().map(offset_of), Some(Ok(expected)));
        let notes = rig.offset_notes();
        let reported: Vec<_> = notes.iter().map(|note| (note.offset.0, note.producer)).collect();
        let applied = commits.then_some((9, Some(rig::PRODUCER)));
        assert_eq!(reported, Vec::from_iter(applied));
    }
}

#[test]
fn plain_commit_after_a_pending_offset_survives_the_marker() {
    for (defect, expected) in [(None, 6), (Some(Defect::TxnOffsetLastWins), 9)] {
        let mut rig = defect.map_or_else(Rig::new, Rig::broken);
        rig.settle(stage(non_member(), 9));
        rig.settle(commit(non_member(), 6));
        rig.marker(true);
        rig.commit();
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(expected));
    }
}

#[test]
fn offset_fetch_unstable_defect_ignores_pending_offsets() {
    let mut rig = Rig::broken(Defect::OffsetFetchUnstable);
    rig.settle(commit(non_member(), 5));
    rig.settle(stage(non_member(), 9));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}

#[test]
fn empty_group_accepts_only_commits_without_a_generation() {
    let mut rig = Rig::new();
    let outsider = Committer { generation: 3, ..non_member() };
    assert_eq!(error(&rig.call(commit(outsider.clone(), 5))), ErrorCode::GroupIdNotFound);
    assert_eq!(error(&rig.call(stage(outsider, 5))), ErrorCode::IllegalGeneration);
    let outsider = Committer { generation: 3, member: "x".into(), ..non_member() };
    rig.settle(commit(non_member(), 5));
    assert_eq!(error(&rig.call(commit(outsider, 6))), ErrorCode::UnknownMemberId);
}

#[test]
fn offsets_are_deleted_immediately_and_the_group_at_the_next_expiration_check() {
    let mut rig = Rig::new();
    assert_eq!(error(&rig.call(delete_offset("orders"))), ErrorCode::GroupIdNotFound);
    rig.settle(commit(non_member(), 5));
    assert_eq!(error(&rig.call(delete_offset("payments"))), ErrorCode::None);
    assert_eq!(error(&rig.call(delete_offset("nowhere"))), ErrorCode::UnknownTopicOrPartition);
    assert_eq!(error(&rig.settle(delete_offset("orders"))), ErrorCode::None);
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
    assert_eq!(rig.offset_notes().last().map(|note| note.offset), Some(Offset::NONE));
    assert_eq!(error(&rig.call(delete_offset("orders"))), ErrorCode::None);
    rig.run_for(rig.config.offsets_retention_check_interval);
    assert_eq!(error(&rig.call(delete_offset("orders"))), ErrorCode::GroupIdNotFound);
}

#[test]
fn old_offsets_expire_but_those_of_an_open_transaction_do_not() {
    let mut rig = Rig::new();
    rig.config.offsets_retention_minutes = 60;
    rig.settle(commit(non_member(), 5));
    rig.settle(stage(non_member(), 9));
    rig.run_for(Duration::from_secs(2 * 3_600));
    assert_eq!(offset_of(&rig.call(fetch(false))), Ok(5));
    rig.marker(false);
    rig.commit();
    rig.run_for(Duration::from_secs(3_600));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
    rig.fail_over();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
}

#[test]
fn offsets_survive_an_abandoned_first_rebalance() {
    let mut rig = Rig::new();
    rig.now.wall = Timestamp(1_700_000_000_000);
    rig.config.offsets_retention_check_interval = Duration::from_secs(1);
    rig.settle(commit(non_member(), 5));
    rig.run_for(Duration::from_secs(600));
    let join = JoinGroupRequest { knows_member_id_required: true, ..classic::join_request("") };
    let id = classic::join_response(Some(rig.call(Request::JoinGroup(join)))).member;
    rig.send(classic::join(&id));
    rig.send(classic::leave(&id, None));
    assert_eq!(&*classic::state(&mut rig), "PreparingRebalance");
    rig.run_for(Duration::from_secs(2));
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
}

#[test]
fn pending_offset_can_be_deleted() {
    let mut rig = with_offset(5);
    assert_eq!(error(&rig.settle(delete_offset("orders"))), ErrorCode::None);
    rig.settle(stage(non_member(), 9));
    assert_eq!(error(&rig.settle(delete_offset("orders"))), ErrorCode::None);
    rig.marker(true);
    rig.commit();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
}

#[test]
fn plain_commit_renews_the_session_and_transactional_commit_does_not() {
    for is_staged in [false, true] {
        let (mut rig, ids) = classic::stable(1);
        for _ in 0..3 {
            rig.run_for(classic::SESSION / 2);
            let by = member(&ids[0], 1);
            rig.settle(if is_staged { stage(by, 5) } else { commit(by, 5) });
        }
        let alive = error(&rig.call(classic::heartbeat(&ids[0], 1)));
        let gone = ErrorCode::UnknownMemberId;
        assert_eq!(alive, if is_staged { gone } else { ErrorCode::None });
    }
}

#[test]
fn fetch_returns_the_committed_leader_epoch() {
    let mut rig = with_offset(5);
    for staged in [false, true] {
        if staged {
            rig.settle(stage(non_member(), 9));
            rig.marker(true);
            rig.commit();
        }
        rig.fail_over();
        let Response::OffsetFetch(response) = rig.call(fetch(true)) else {
            panic!("expected an OffsetFetch response")
        };
        assert_eq!(response.groups[0].partitions[0].leader_epoch, LeaderEpoch(3));
    }
}

/// Deletes `orders`, and recreates it if `again` is true.
fn delete_orders(rig: &mut Rig, again: bool) {
    let image = Arc::make_mut(&mut rig.image);
    image.topics.remove(&rig::topic_id(1));
    image.names.remove("orders");
    if again {
        rig::topic(image, "orders", 7, 4);
    }
}

#[test]
fn committed_and_pending_offsets_of_a_deleted_topic_are_removed() {
    for again in [false, true] {
        let mut rig = with_offset(5);
        rig.settle(stage(non_member(), 9));
        rig.events.clear();
        delete_orders(&mut rig, again);
        rig.topics_deleted();
        rig.commit();
        let reported: Vec<_> = rig.offset_notes().iter().map(|note| note.offset).collect();
        assert_eq!(reported, [Offset::NONE]);
        rig.marker(true);
        rig.commit();
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
        let response = rig.settle(commit(non_member(), 3));
        let unknown = ErrorCode::UnknownTopicOrPartition;
        assert_eq!(error(&response), if again { ErrorCode::None } else { unknown });
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(if again { 3 } else { -1 }));
        let end = rig.log.end;
        rig.topics_deleted();
        assert_eq!(rig.log.end, end, "nothing is left to remove");
    }
}

#[test]
fn offsets_of_a_topic_deleted_during_failover_are_removed() {
    for again in [false, true] {
        let mut rig = with_offset(5);
        delete_orders(&mut rig, again);
        rig.fail_over();
        rig.commit();
        assert_eq!(rig.offset_notes().last().map(|note| note.offset), Some(Offset::NONE));
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
    }
}

#[test]
fn offsets_of_a_deleted_topic_are_hidden_even_if_the_tombstone_fails() {
    let mut rig = with_offset(5);
    delete_orders(&mut rig, true);
    rig.log.refuses = Some(ErrorCode::NotEnoughReplicas);
    rig.topics_deleted();
    assert_eq!(offset_of(&rig.call(fetch(true))), Ok(-1));
    rig.log.refuses = None;
    rig.run_for(rig.config.offsets_retention_check_interval + Duration::from_secs(1));
    assert_eq!(rig.offset_notes().last().map(|note| note.offset), Some(Offset::NONE));
}

#[test]
fn only_offsets_of_subscribed_topics_are_exempt_from_expiration() {
    for is_classic in [true, false] {
        let mut rig = Rig::new();
        rig.config.offsets_retention_minutes = 60;
        let (id, sign): (Arc<str>, _) = if is_classic {
            let id = classic::settle_in(&mut rig, 1).remove(0);
            (id.clone(), classic::heartbeat(&id, 1))
        } else {
            rig.heartbeat(consumer::join("a"));
            ("a".into(), Request::ConsumerGroupHeartbeat(consumer::unchanged("a", 1)))
        };
        let payments = || TopicRef::Name("payments".into());
        let partitions =
            alloc::vec![orders(5), CommittedPartition { topic: payments(), ..orders(7) }];
        let request = OffsetCommitRequest { committer: member(&id, 1), partitions };
        rig.settle(Request::OffsetCommit(request));
        for _ in 0..2 * 3_600 / 5 {
            rig.run_for(Duration::from_secs(5));
            rig.send(sign.clone());
        }
        assert_eq!(offset_of(&rig.call(fetch(true))), Ok(5));
        let partitions = Some(alloc::vec![(payments(), 0)]);
        let group = OffsetFetchGroup { group: GROUP.into(), member: None, partitions };
        let groups = alloc::vec![group];
        let request = OffsetFetchRequest { groups, require_stable: true };
        assert_eq!(offset_of(&rig.call(Request::OffsetFetch(request))), Ok(-1));
    }
}

#[test]
fn commit_metadata_is_accepted_up_to_the_limit() {
    let mut rig = Rig::new();
    for (length, expected) in [(4_096, ErrorCode::None), (4_097, ErrorCode::OffsetMetadataTooLarge)]
    {
        let metadata = Some("x".repeat(length).into());
        let partitions = alloc::vec![CommittedPartition { metadata, ..orders(5) }];
        let request = OffsetCommitRequest { committer: non_member(), partitions };
        assert_eq!(error(&rig.settle(Request::OffsetCommit(request))), expected, "{length}");
    }
}
