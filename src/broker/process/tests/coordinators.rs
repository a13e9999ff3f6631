//! Tests of how coordinators react to metadata changes.

use super::rig::*;
use super::*;
use crate::message::commit::{CommittedPartition, Committer, OffsetCommitRequest};
use crate::message::coordinator::CoordinatorKind;

/// Returns an image in which broker 1 is the leader and only ISR member of `t` and
/// `__consumer_offsets`.
fn image_with_offsets(leader_epoch: i32) -> Image {
    let mut image = image_with(1, leader_epoch, &[NodeId(1)]);
    let id = Uuid([8; 4]);
    let name = CoordinatorKind::Group.topic();
    let topic = TopicImage { name: name.into(), ..image.topics[&TOPIC].clone() };
    image.topics.insert(id, topic);
    image.names.insert(name.into(), id);
    image
}

fn commit() -> Request {
    let committer =
        Committer { group: "g".into(), member: "".into(), instance: None, generation: -1 };
    let partitions = vec![CommittedPartition {
        topic: TopicRef::Name("t".into()),
        partition: 0,
        offset: Offset(3),
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    }];
    Request::OffsetCommit(OffsetCommitRequest { committer, partitions })
}

#[test]
fn a_coordinator_removes_the_offsets_of_a_deleted_topic_only_in_its_epoch() {
    for (leader_epoch, appends) in [(0, true), (2, false)] {
        let mut broker = broker(image_with_offsets(0));
        step(&mut broker, now(), request(1, commit()));
        let mut image = image_with_offsets(leader_epoch);
        let mut out = Effects::new();
        image.topics.remove(&TOPIC);
        image.names.remove("t");
        publish(&mut broker, image, &mut out);
        let has_appended = out.drain().any(|effect| matches!(effect, Effect::Append { .. }));
        assert_eq!(has_appended, appends, "in epoch {leader_epoch}");
    }
}
