//! Appends, the high watermark and acknowledgements.

use super::*;
use crate::ids::{ProducerEpoch, ProducerId};

#[test]
fn only_a_leader_appends() {
    let world = World::new(1);
    let [_, mut b2, _] = world.cluster();
    assert_eq!(b2.append(&world, Acks::All, "a"), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(b2.acked(&world, 1), Some(Err(ErrorCode::NotLeaderOrFollower)));
}

#[test]
fn a_record_is_committed_once_the_whole_isr_holds_it() {
    let world = World::new(2);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.append(&world, Acks::All, "a").unwrap();
    assert_eq!(b1.acked(&world, 1), None);
    b2.catch_up(&world, &mut b1);
    assert_eq!((b1.hw(), b1.acked(&world, 1)), (0, None));
    b3.pull(&world, &mut b1);
    assert_eq!(b1.hw(), 0, "broker 3 has not yet confirmed the record");
    b1.replica.take_changes();
    b3.pull(&world, &mut b1);
    assert_eq!((b1.hw(), b1.acked(&world, 1)), (1, Some(Ok(()))));
    assert!(b1.replica.take_changes().high_watermark);
    assert_eq!(
        b1.notes.last(),
        Some(&Event::HighWatermark {
            partition: ID,
            leader_epoch: LeaderEpoch(1),
            offset: Offset(1),
            leads: true
        })
    );
    assert_eq!(b3.hw(), 0, "the response was built before the fetch was recorded");
    b3.pull(&world, &mut b1);
    assert_eq!(b3.hw(), 1, "the next response has the new high watermark");
}

#[test]
fn only_acks_all_is_rejected_below_min_isr() {
    let world = World::new(2);
    let mut b1 = world.host(1);
    b1.apply(&world, &partition(1, 1, &[1]));
    assert_eq!(b1.append(&world, Acks::All, "a"), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(b1.leo(), 0);
    assert_eq!(b1.append(&world, Acks::Leader, "a").map(|appended| appended.base), Ok(Offset(0)));
    assert_eq!(b1.hw(), 0, "below the minimum nothing is committed");
}

#[test]
fn an_isr_from_a_response_alone_commits_nothing_if_metadata_is_awaited() {
    for awaits in [false, true] {
        let mut world = World::new(1);
        world.config.replica_commit_awaits_metadata = awaits;
        world.know(&partition(1, 1, &[1, 2, 3]));
        let [mut b1, ..] = world.cluster();
        world.pass(31);
        b1.put(&world, "a");
        b1.tick(&world);
        let sent = b1.proposal(&world).unwrap();
        b1.respond(&world, &sent, ErrorCode::None);
        assert_eq!(b1.isr().0, nodes(&[1]));
        assert_eq!(b1.hw(), i64::from(!awaits));
        let mut image = partition(1, 1, &[1]);
        image.partition_epoch = sent.partition_epoch.next();
        world.know(&image);
        b1.apply(&world, &image);
        assert_eq!(b1.hw(), 1);
    }
}

#[test]
fn the_minimum_is_never_more_than_the_replicas() {
    let world = World::new(2);
    let mut b1 = world.host(1);
    let mut alone = partition(1, 1, &[1]);
    alone.replicas = [NodeId(1)].into();
    b1.apply(&world, &alone);
    b1.append(&world, Acks::All, "a").unwrap();
    assert_eq!((b1.hw(), b1.acked(&world, 1)), (1, Some(Ok(()))));
}

#[test]
fn an_isr_that_shrank_after_the_commit_is_reported_at_completion() {
    let world = World::new(2);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.append(&world, Acks::All, "a").unwrap();
    b2.catch_up(&world, &mut b1);
    b3.catch_up(&world, &mut b1);
    b1.apply(&world, &isr_change(11, &[1]));
    assert_eq!(b1.acked(&world, 1), Some(Err(ErrorCode::NotEnoughReplicasAfterAppend)));
    assert_eq!(b1.acked(&world, 2), None);
}

#[test]
fn a_follower_about_to_join_is_waited_for() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.apply(&world, &isr_change(11, &[1, 2]));
    b1.put(&world, "a");
    // Broker 3 has caught up. Its ISR expansion is rejected, but it may still join.
    b3.pull(&world, &mut b1);
    b3.pull(&world, &mut b1);
    let sent = b1.proposal(&world).unwrap();
    b1.respond(&world, &sent, ErrorCode::IneligibleReplica);
    assert_eq!(b1.isr(), (nodes(&[1, 2]), nodes(&[1, 2])));
    b1.put(&world, "b");
    b2.catch_up(&world, &mut b1);
    assert_eq!(b1.hw(), 1, "3 was in sync a moment ago");
}

#[test]
fn a_fetch_from_an_earlier_incarnation_is_rejected() {
    let mut world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.put(&world, "a");
    b2.catch_up(&world, &mut b1);
    b3.pull(&world, &mut b1);
    let late = b3.next_fetch(&world).unwrap();
    world.register(3, 31);
    let response = b1.serve(&world, (NodeId(3), BrokerEpoch(30)), &late);
    assert_eq!(response.error, ErrorCode::NotLeaderOrFollower);
    assert_eq!(response.current_leader, Some((NodeId(1), LeaderEpoch(1))));
    assert_eq!(b1.hw(), 0);
    // The same holds before the metadata arrives, once a newer incarnation has fetched.
    world.register(3, 30);
    let newer = FetchPartition { fetch_offset: Offset(0), ..late.clone() };
    b1.serve(&world, (NodeId(3), BrokerEpoch(31)), &newer);
    let response = b1.serve(&world, (NodeId(3), BrokerEpoch(30)), &late);
    assert_eq!((response.error, b1.hw()), (ErrorCode::NotLeaderOrFollower, 0));
}

#[test]
fn the_high_watermark_never_falls_at_a_leader() {
    let world = World::new(1);
    let [mut b1, mut b2, mut b3] = world.cluster();
    let early = b2.next_fetch(&world).unwrap();
    b1.put(&world, "a");
    b2.catch_up(&world, &mut b1);
    b3.catch_up(&world, &mut b1);
    assert_eq!(b1.hw(), 1);
    // A duplicate of an earlier fetch.
    b1.serve(&world, (b2.node, b2.epoch), &early);
    b1.put(&world, "b");
    assert_eq!(b1.hw(), 1);
}

#[test]
fn a_coordinator_writes_nothing_for_a_producer_that_is_fenced() {
    let world = World::new(1);
    let [mut b1, _, _] = world.cluster();
    let mut write = |epoch| {
        let builder = Builder::new().producer(ProducerId(1), ProducerEpoch(epoch), -1);
        let mut builder = builder.transactional();
        builder.append(Timestamp(5), Some(b"k"), Some(b"v"));
        let ctx = b1.ctx(&world);
        b1.replica.append_own(&ctx, &builder.build(), &mut Effects::new()).map(|it| it.base)
    };
    assert_eq!(write(3), Ok(Offset(0)));
    assert_eq!(write(2), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(write(3), Ok(Offset(1)));
}
