//! Responses to fetches and offset lookups.

use super::*;
use crate::ids::{LogPoint, TopicRef};
use crate::message::LogRange;
use crate::message::offsets::{EpochPartition, ListOffsetsPartition, OffsetSpec};

fn from(offset: i64) -> FetchPartition {
    FetchPartition {
        topic: TopicRef::Id(ID.topic),
        partition: 0,
        current_leader_epoch: LeaderEpoch::NONE,
        fetch_offset: Offset(offset),
        last_fetched_epoch: LeaderEpoch::NONE,
        log_start_offset: Offset::NONE,
        max_bytes: 1 << 20,
    }
}

#[test]
fn a_consumer_reads_up_to_the_high_watermark() {
    let world = World::new(1);
    let [b1, b2, _] = half_committed(&world);
    let ctx = b1.ctx(&world);
    let response = b1.replica.read(&ctx, &from(0), CONSUMER, BUDGET);
    let bytes = u32::try_from(b1.batches[0].len()).unwrap();
    assert_eq!(
        response.records,
        Records::Stored(LogRange { log: LogId(1), from: Offset(0), to: Offset(1), bytes })
    );
    assert_eq!((response.high_watermark, response.last_stable_offset), (Offset(1), Offset(1)));
    for offset in [1, 2] {
        let response = b1.replica.read(&ctx, &from(offset), CONSUMER, BUDGET);
        assert_eq!((response.error, response.records), (ErrorCode::None, Records::EMPTY));
    }
    let beyond = b1.replica.read(&ctx, &from(3), CONSUMER, BUDGET);
    assert_eq!(beyond.error, ErrorCode::OffsetOutOfRange);
    assert_eq!(beyond.diverging, None);
    let elsewhere = b2.replica.read(&b2.ctx(&world), &from(0), CONSUMER, BUDGET);
    assert_eq!(elsewhere.error, ErrorCode::NotLeaderOrFollower);
    assert_eq!(elsewhere.current_leader, Some((NodeId(1), LeaderEpoch(1))));
}

#[test]
fn completing_a_delayed_fetch_does_not_change_follower_state() {
    let world = World::new(1);
    let [mut b1, b2, _] = half_committed(&world);
    let fetch = FetchPartition { fetch_offset: Offset(2), ..b2.next_fetch(&world).unwrap() };
    let before = alloc::format!("{:?}", b1.replica);
    let reader = Reader::Replica(b2.node, b2.epoch);
    let response = b1.replica.read(&b1.ctx(&world), &fetch, reader, BUDGET);
    assert_eq!((response.error, response.high_watermark), (ErrorCode::None, Offset(1)));
    assert_eq!(alloc::format!("{:?}", b1.replica), before);
    b1.serve_to(&world, reader, &fetch);
    assert_ne!(alloc::format!("{:?}", b1.replica), before);
}

#[test]
fn readers_of_another_epoch_are_fenced() {
    let world = World::new(1);
    let [mut b1, b2, _] = half_committed(&world);
    b1.apply(&world, &partition(1, 2, &[1, 2, 3]));
    let table = [
        (0, ErrorCode::FencedLeaderEpoch),
        (1, ErrorCode::FencedLeaderEpoch),
        (2, ErrorCode::None),
        (3, ErrorCode::UnknownLeaderEpoch),
        (-1, ErrorCode::None),
    ];
    for (epoch, error) in table {
        let current_leader_epoch = LeaderEpoch(epoch);
        let fetch = FetchPartition { current_leader_epoch, ..from(0) };
        for reader in [CONSUMER, Reader::Replica(b2.node, b2.epoch)] {
            assert_eq!(b1.serve_to(&world, reader, &fetch).error, error, "{epoch}");
        }
        let spec = OffsetSpec::Earliest;
        let topic = TopicRef::Id(ID.topic);
        let list =
            ListOffsetsPartition { topic: topic.clone(), partition: 0, current_leader_epoch, spec };
        assert_eq!(
            b1.replica.list_offset(&list, Isolation::ReadUncommitted, Offset::ZERO).error,
            error
        );
        let leader_epoch = LeaderEpoch(1);
        let end = EpochPartition { topic, partition: 0, current_leader_epoch, leader_epoch };
        assert_eq!(b1.replica.epoch_end(&b1.ctx(&world), &end).error, error);
    }
}

#[test]
fn an_unassigned_broker_cannot_fetch_as_a_follower() {
    let world = World::new(1);
    let [mut b1, b2, _] = half_committed(&world);
    let non_replica = (NodeId(9), BrokerEpoch(90));
    let fetch = b2.next_fetch(&world).unwrap();
    assert_eq!(b1.serve(&world, non_replica, &fetch).error, ErrorCode::UnknownLeaderEpoch);
    assert_eq!(b1.serve(&world, non_replica, &from(0)).error, ErrorCode::NotLeaderOrFollower);
}

#[test]
fn a_diverging_fetch_gets_the_divergence_point_and_does_not_count() {
    let world = World::new(1);
    let [mut b1, b2, b3] = half_committed(&world);
    b1.apply(&world, &partition(1, 3, &[1, 2, 3]));
    b1.put(&world, "c");
    let fetch = |last: i32, offset: i64| FetchPartition {
        current_leader_epoch: LeaderEpoch(3),
        last_fetched_epoch: LeaderEpoch(last),
        ..from(offset)
    };
    let table = [
        // The fetcher's last epoch and offset, and the expected divergence point.
        (1, 1, None),
        (1, 2, None),
        (1, 3, Some((1, 2))),
        (2, 2, Some((1, 2))),
        (2, 9, Some((1, 2))),
        (3, 3, None),
        (3, 4, Some((3, 3))),
        (0, 0, None),
        (0, 1, Some((0, 0))),
    ];
    for (last, offset, expected) in table {
        let mut leader = b1.clone();
        let mut all_in_sync = fetch(3, 3);
        all_in_sync.current_leader_epoch = LeaderEpoch(3);
        leader.serve(&world, (b3.node, b3.epoch), &all_in_sync);
        let response = leader.serve(&world, (b2.node, b2.epoch), &fetch(last, offset));
        let expected = expected
            .map(|(epoch, offset)| LogPoint { epoch: LeaderEpoch(epoch), offset: Offset(offset) });
        assert_eq!((response.error, response.diverging), (ErrorCode::None, expected));
        let hw = if expected.is_some() { 1 } else { offset.max(1) };
        assert_eq!(leader.hw(), hw, "{last} {offset}");
    }
}

#[test]
fn a_new_leader_withholds_the_latest_offset_until_its_high_watermark_catches_up() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = half_committed(&world);
    b1.apply(&world, &partition(1, 2, &[1, 2, 3]));
    let spec = |spec| ListOffsetsPartition {
        topic: TopicRef::Id(ID.topic),
        partition: 0,
        current_leader_epoch: LeaderEpoch(2),
        spec,
    };
    let query = |host: &Host, event| {
        let listed =
            host.replica.list_offset(&spec(event), Isolation::ReadUncommitted, Offset::ZERO);
        (listed.error, listed.offset.0, listed.leader_epoch.0)
    };
    assert_eq!(query(&b1, OffsetSpec::Latest), (ErrorCode::OffsetNotAvailable, -1, -1));
    assert_eq!(query(&b1, OffsetSpec::Earliest), (ErrorCode::None, 0, 1));
    assert_eq!(query(&b1, OffsetSpec::At(Timestamp(5))), (ErrorCode::None, 0, 1));
    assert_eq!(query(&b1, OffsetSpec::At(Timestamp(6))), (ErrorCode::None, -1, -1));
    for follower in [&mut b2, &mut b3] {
        follower.apply(&world, &partition(1, 2, &[1, 2, 3]));
        follower.catch_up(&world, &mut b1);
    }
    assert_eq!(query(&b1, OffsetSpec::Latest), (ErrorCode::None, 2, 2));
    assert_eq!(query(&b1, OffsetSpec::MaxTimestamp), (ErrorCode::None, 0, 1));
}

#[test]
fn the_end_of_an_epoch_is_where_the_next_one_began() {
    let world = World::new(1);
    let [mut b1, ..] = half_committed(&world);
    b1.apply(&world, &partition(1, 4, &[1, 2, 3]));
    b1.put(&world, "c");
    for (requested, epoch, end) in [(0, 0, 0), (1, 1, 2), (3, 1, 2), (4, 4, 3), (9, -1, -1)] {
        let query = EpochPartition {
            topic: TopicRef::Id(ID.topic),
            partition: 0,
            current_leader_epoch: LeaderEpoch(4),
            leader_epoch: LeaderEpoch(requested),
        };
        let response = b1.replica.epoch_end(&b1.ctx(&world), &query);
        assert_eq!((response.leader_epoch, response.end_offset), (LeaderEpoch(epoch), Offset(end)));
    }
}

#[test]
fn delete_records_is_bounded_by_the_high_watermark_and_waits_for_live_replicas() {
    let mut world = World::new(1);
    let [mut b1, mut b2, b3] = half_committed(&world);
    let mut out = Effects::new();
    assert_eq!(b1.replica.delete_records(Offset(2), &mut out), Err(ErrorCode::OffsetOutOfRange));
    assert_eq!(b2.replica.delete_records(Offset(0), &mut out), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(b1.replica.delete_records(Offset::NONE, &mut out), Ok(Offset(1)));
    assert!(b1.replica.take_changes().start_offset);
    assert_eq!(b1.replica.low_watermark(&b1.ctx(&world)), Some(Offset(0)));
    b2.catch_up(&world, &mut b1);
    assert!(b1.replica.take_changes().start_offset);
    assert_eq!(
        b1.replica.low_watermark(&b1.ctx(&world)),
        Some(Offset(0)),
        "broker 3 still has the record"
    );
    world.broker(3).fenced = true;
    assert_eq!(b1.replica.low_watermark(&b1.ctx(&world)), Some(Offset(1)));
    assert_eq!(b3.replica.low_watermark(&b3.ctx(&world)), None);
}
