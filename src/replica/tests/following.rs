//! A follower's fetches, appends and truncations.

use super::*;
use crate::ids::{LogPoint, ProducerEpoch, ProducerId, TopicRef};

fn point(epoch: i32, offset: i64) -> LogPoint {
    LogPoint { epoch: LeaderEpoch(epoch), offset: Offset(offset) }
}

#[test]
fn it_fetches_from_its_log_end_with_its_last_epoch() {
    let world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    assert_eq!(b1.next_fetch(&world), None, "a leader fetches nothing");
    b1.put(&world, "a");
    b2.pull(&world, &mut b1);
    assert_eq!(
        b2.next_fetch(&world),
        Some(FetchPartition {
            topic: TopicRef::Id(ID.topic),
            partition: 0,
            current_leader_epoch: LeaderEpoch(1),
            fetch_offset: Offset(1),
            last_fetched_epoch: LeaderEpoch(1),
            log_start_offset: Offset(0),
            max_bytes: world.config.replica_fetch_max_bytes,
        })
    );
}

#[test]
fn its_high_watermark_is_the_leaders_but_not_above_its_log_end() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.put(&world, "a");
    let fetch = b2.next_fetch(&world).unwrap();
    let mut response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
    response.high_watermark = Offset(7);
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::Progress);
    assert_eq!((b2.leo(), b2.hw()), (1, 1));
    // The high watermark may decrease, because a new leader's value may be stale.
    let fetch = b2.next_fetch(&world).unwrap();
    let response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::Idle);
    assert_eq!(b2.hw(), 0);
    b3.catch_up(&world, &mut b1);
    b2.catch_up(&world, &mut b1);
    assert_eq!((b1.hw(), b2.hw()), (1, 1));
}

#[test]
fn a_follower_that_starts_after_deleted_records_can_fetch_their_producer_state() {
    for known in [false, true] {
        let mut world = World::new(1);
        world.config.replica_fetch_producer_state = known;
        let [mut b1, mut b2, _] = world.cluster();
        b1.apply(&world, &isr_change(11, &[1]));
        let mut sent = Builder::new().producer(ProducerId(1), ProducerEpoch(0), 0);
        sent.append(Timestamp(5), None, Some(b"a"));
        let sent = sent.build();
        let append = |host: &mut Host| {
            let appended =
                host.step(&world, |replica, ctx, out| replica.append(ctx, Acks::All, &sent, out));
            appended.map(|it| (it.base, it.duplicate)).unwrap()
        };
        assert_eq!(append(&mut b1), (Offset(0), false));
        let mut out = Effects::new();
        b1.replica.delete_records(Offset::NONE, &mut out).unwrap();
        assert_eq!(b2.pull(&world, &mut b1), Fetched::Truncated);
        assert_eq!(b2.leo(), 1);
        b2.apply(&world, &partition(2, 2, &[1, 2]));
        assert_eq!(append(&mut b2), if known { (Offset(0), true) } else { (Offset(1), false) });
    }
}

#[test]
fn a_tail_that_the_leader_cannot_compare_any_more_is_kept_only_if_it_is_committed() {
    for committed in [false, true] {
        let world = World::new(1);
        let [mut b1, mut b2, mut b3] = world.cluster();
        let sent = Builder::new().producer(ProducerId(1), ProducerEpoch(0), 0);
        let mut sent = sent.transactional();
        sent.append(Timestamp(5), None, Some(b"a"));
        let ctx = b1.ctx(&world);
        let mut out = Effects::new();
        b1.replica.append(&ctx, Acks::All, &sent.build(), &mut out).unwrap();
        b1.settle(out);
        if committed {
            b2.catch_up(&world, &mut b1);
            b3.catch_up(&world, &mut b1);
        }
        b1.apply(&world, &partition(2, 2, &[2]));
        b2.apply(&world, &partition(2, 2, &[2]));
        if !committed {
            b2.put(&world, "b");
        }
        assert_eq!(b2.replica.delete_records(Offset::NONE, &mut Effects::new()), Ok(Offset(1)));
        assert_eq!(b1.pull(&world, &mut b2), Fetched::Truncated);
        assert_eq!(b1.pull(&world, &mut b2), Fetched::Idle);
        assert_eq!((b1.leo(), b1.hw()), (1, 1));
        assert_eq!(b1.replica.log().producers().get(ProducerId(1)).is_some(), committed);
    }
}

#[test]
fn a_stale_response_is_ignored() {
    let world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    b1.put(&world, "a");
    let fetch = b2.next_fetch(&world).unwrap();
    let response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::Progress);
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::Stale, "the log has grown");
    let fetch = b2.next_fetch(&world).unwrap();
    let response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
    b2.apply(&world, &partition(1, 2, &[1, 2, 3]));
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::Stale, "the leader epoch has changed");
}

#[test]
fn a_duplicate_response_does_not_truncate_a_log_that_grew_back() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = half_committed(&world);
    b3.pull(&world, &mut b1);
    b2.apply(&world, &partition(2, 2, &[1, 2, 3]));
    b2.put(&world, "y");
    b3.apply(&world, &partition(2, 2, &[1, 2, 3]));
    let fetch = b3.next_fetch(&world).unwrap();
    let response = b2.serve(&world, (b3.node, b3.epoch), &fetch);
    assert_eq!(b3.take(&world, &fetch, &response), Fetched::Truncated);
    b3.catch_up(&world, &mut b2);
    assert_eq!(b3.next_fetch(&world).unwrap().fetch_offset, fetch.fetch_offset);
    assert_eq!(b3.take(&world, &fetch, &response), Fetched::Stale);
    assert_eq!(b3.values(), b2.values());
}

#[test]
fn a_former_leader_truncates_its_uncommitted_records() {
    let world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    b1.put(&world, "a");
    b2.catch_up(&world, &mut b1);
    b1.put(&world, "lost 1");
    b1.put(&world, "lost 2");
    b2.apply(&world, &partition(2, 2, &[1, 2, 3]));
    b2.put(&world, "b");
    b1.apply(&world, &partition(2, 2, &[1, 2, 3]));
    let fetch = b1.next_fetch(&world).unwrap();
    let response = b2.serve(&world, (b1.node, b1.epoch), &fetch);
    assert_eq!(response.diverging, Some(point(1, 1)));
    assert_eq!(response.records, Records::EMPTY);
    assert_eq!(b1.take(&world, &fetch, &response), Fetched::Truncated);
    b1.catch_up(&world, &mut b2);
    assert_eq!(b1.values(), b2.values());
    assert_eq!(b1.values(), [(1, "a".into()), (2, "b".into())]);
}

#[test]
fn an_epoch_that_the_leader_never_had_is_cut_epoch_by_epoch() {
    let world = World::new(1);
    let [b1, b2] = after_alternating_leaders(&world);
    assert_eq!(b2.values(), b1.values());
    assert_eq!(b1.values(), [(1, "a".into()), (1, "x".into()), (3, "z".into())]);
}

#[test]
fn an_epoch_without_a_record_does_not_stop_it() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.put(&world, "a");
    b2.catch_up(&world, &mut b1);
    b2.apply(&world, &partition(2, 2, &[1, 2, 3]));
    // Broker 2 leads without appending, then broker 1 leads again without having seen that epoch.
    b1.apply(&world, &partition(1, 3, &[1, 2, 3]));
    b2.apply(&world, &partition(1, 3, &[1, 2, 3]));
    b3.apply(&world, &partition(1, 3, &[1, 2, 3]));
    b2.catch_up(&world, &mut b1);
    b3.catch_up(&world, &mut b1);
    assert_eq!((b1.hw(), b2.values()), (1, b1.values()));
}

#[test]
fn the_truncation_point_is_the_end_of_the_last_common_epoch() {
    // The follower's epochs: 1 from 0, 3 from 4, 5 from 6; it ends at 8.
    let world = World::new(1);
    let mut host = world.host(1);
    for (epoch, until) in [(1, 4), (3, 6), (5, 8)] {
        host.apply(&world, &partition(1, epoch, &[1]));
        while host.leo() < until {
            host.put(&world, "v");
        }
    }
    let table = [
        // The leader's response, and the expected truncation offset.
        (point(5, 7), 7),
        (point(5, 9), 8),
        (point(4, 7), 6),
        (point(3, 5), 5),
        (point(3, 9), 6),
        (point(2, 3), 4),
        (point(1, 2), 2),
        (point(0, 3), 0),
    ];
    for (response, cut) in table {
        let at = follower::truncation_point(host.replica.log(), response);
        assert_eq!(at, Offset(cut), "{response:?}");
    }
}

#[test]
fn corrupt_records_are_not_appended_and_are_fetched_again() {
    let mut world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    b1.put(&world, "a");
    b1.put(&world, "b");
    let fetch = b2.next_fetch(&world).unwrap();
    let mut response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
    let Records::Inline(chunks) = &mut response.records else { panic!("inline") };
    let mut damaged = chunks[1].to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    chunks[1] = Bytes::from(damaged);
    assert_eq!(b2.take(&world, &fetch, &response), Fetched::BackOff(ErrorCode::CorruptMessage));
    assert_eq!((b2.leo(), b2.next_fetch(&world)), (1, None));
    world.now.mono = b2.replica.deadline().unwrap();
    b2.replica.take_changes();
    b2.tick(&world);
    assert!(b2.replica.take_changes().fetch);
    assert_eq!(b2.replica.deadline(), None);
    b2.catch_up(&world, &mut b1);
    assert_eq!(b2.values(), b1.values());
}

#[test]
fn a_batch_of_an_impossible_epoch_is_not_appended() {
    let world = World::new(1);
    let [mut b1, b2, _] = world.cluster();
    b1.put(&world, "a");
    let fetch = b2.next_fetch(&world).unwrap();
    for epoch in [0, 2, -1] {
        let mut response = b1.serve(&world, (b2.node, b2.epoch), &fetch);
        let Records::Inline(chunks) = &mut response.records else { panic!("inline") };
        chunks[0] = crate::record::stamp(&chunks[0], Offset(0), LeaderEpoch(epoch));
        let mut copy = b2.clone();
        let fetched = copy.take(&world, &fetch, &response);
        if epoch == 0 {
            assert_eq!(fetched, Fetched::Progress, "the first batch may have an older epoch");
        } else {
            assert!(matches!(fetched, Fetched::BackOff(_)));
            assert_eq!(copy.leo(), 0);
        }
    }
}

#[test]
fn an_error_backs_off() {
    let world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    b2.apply(&world, &partition(1, 2, &[1, 2, 3]));
    assert_eq!(b2.pull(&world, &mut b1), Fetched::BackOff(ErrorCode::UnknownLeaderEpoch));
    assert_eq!(b2.next_fetch(&world), None);
    assert_eq!(b2.replica.deadline(), Some(world.now.mono + Duration::from_secs(1)));
    // A new leader epoch clears the backoff.
    b2.apply(&world, &partition(1, 3, &[1, 2, 3]));
    let fetch = b2.next_fetch(&world).expect("no backoff");
    let ctx = b2.ctx(&world);
    b2.replica.fetch_failed(&ctx, &fetch);
    assert_eq!(b2.next_fetch(&world), None);
}

#[test]
fn a_follower_left_behind_by_deletions_begins_again_at_the_leaders_start() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    for value in ["a", "b", "c"] {
        b1.put(&world, value);
    }
    b2.catch_up(&world, &mut b1);
    b1.apply(&world, &isr_change(11, &[1, 2]));
    let mut out = Effects::new();
    assert_eq!(b1.replica.delete_records(Offset(2), &mut out), Ok(Offset(2)));
    assert_eq!(b3.pull(&world, &mut b1), Fetched::Truncated);
    assert_eq!((b3.leo(), b3.hw()), (2, 2));
    b3.catch_up(&world, &mut b1);
    assert_eq!((b3.leo(), b3.hw()), (3, 3));
    // A follower that was caught up only trims.
    b2.catch_up(&world, &mut b1);
    assert_eq!(b2.replica.log().start_offset(), Offset(2));
}

#[test]
fn an_empty_log_that_begins_above_its_leaders_end_begins_again_there() {
    // KIP-106: after an unclean election the leader may have less than was deleted elsewhere.
    let world = World::new(1);
    let [mut b1, mut b2, _] = world.cluster();
    b1.put(&world, "a");
    b2.replica.reset(Offset(9), &mut Effects::new());
    assert_eq!(b2.pull(&world, &mut b1), Fetched::Truncated);
    b2.catch_up(&world, &mut b1);
    assert_eq!((b2.leo(), b2.replica.log().start_offset()), (1, Offset(1)));
}
