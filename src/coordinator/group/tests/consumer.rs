mod cooperative;
mod fencing;
mod migration;
mod pattern;
mod randomized;
mod reconcile;

use super::*;
use crate::message::consumer_group::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    DescribedConsumerGroup,
};

pub const REBALANCE: Duration = Duration::from_secs(30);

/// Builds a heartbeat without any optional fields.
pub fn unchanged(member: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: GROUP.into(),
        member: member.into(),
        member_epoch: epoch,
        instance: None,
        rack: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: None,
        subscribed_topics: None,
        subscribed_regex: None,
        assignor: None,
        owned: None,
    }
}

/// Builds a joining heartbeat that subscribes to `orders`, which has four partitions.
pub fn join(member: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout: Some(REBALANCE),
        subscribed_topics: Some(alloc::vec!["orders".into()]),
        owned: Some(Vec::new()),
        ..unchanged(member, 0)
    }
}

/// Builds a heartbeat that reports the owned partitions of `orders`.
pub fn owning(member: &str, epoch: i32, owned: &[i32]) -> ConsumerGroupHeartbeatRequest {
    let owned = Some(alloc::vec![(rig::topic_id(1), owned.to_vec())]);
    ConsumerGroupHeartbeatRequest { owned, ..unchanged(member, epoch) }
}

pub fn named(
    instance: &str,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { instance: Some(instance.into()), ..request }
}

impl Rig {
    pub fn heartbeat(
        &mut self,
        request: ConsumerGroupHeartbeatRequest,
    ) -> ConsumerGroupHeartbeatResponse {
        let response = self.settle(Request::ConsumerGroupHeartbeat(request));
        let Response::ConsumerGroupHeartbeat(response) = response else { panic!("{response:?}") };
        response
    }
}

/// Returns the member epoch and, if the response has an assignment, its partitions of `orders`.
pub fn summary(response: &ConsumerGroupHeartbeatResponse) -> (i32, Option<Vec<i32>>) {
    assert_eq!(response.error, ErrorCode::None);
    let lists = response.assignment.as_ref();
    let orders = lists.map(|lists| {
        let of_orders = lists.iter().filter(|(topic, _)| *topic == rig::topic_id(1));
        of_orders.flat_map(|(_, list)| list.iter().copied()).collect()
    });
    (response.member_epoch, orders)
}

pub fn described(rig: &mut Rig) -> DescribedConsumerGroup {
    let request = ConsumerGroupDescribeRequest { groups: alloc::vec![GROUP.into()] };
    let response = rig.settle(Request::ConsumerGroupDescribe(request));
    let Response::ConsumerGroupDescribe(mut response) = response else { panic!("{response:?}") };
    response.groups.remove(0)
}

/// Returns a group in epoch 2 whose members `a` and `b` own two partitions each.
pub fn two() -> Rig {
    let mut rig = Rig::new();
    assert_eq!(summary(&rig.heartbeat(join("a"))), (1, Some(alloc::vec![0, 1, 2, 3])));
    assert_eq!(summary(&rig.heartbeat(join("b"))), (2, Some(alloc::vec![])));
    assert_eq!(summary(&rig.heartbeat(unchanged("a", 1))), (1, Some(alloc::vec![0, 1])));
    assert_eq!(summary(&rig.heartbeat(owning("a", 1, &[0, 1]))), (2, None));
    assert_eq!(summary(&rig.heartbeat(unchanged("b", 2))), (2, Some(alloc::vec![2, 3])));
    assert_eq!(&*described(&mut rig).state, "Stable");
    rig
}
