//! Tests of the admin client on a scripted cluster.

use alloc::vec;

use super::*;
use crate::client::testing::{PendingRequest as Sent, Script, endpoint, secs};
use crate::ids::{LeaderEpoch, Offset, TopicRef};
use crate::message::admin::{DeleteTopicsRequest, DeleteTopicsResponse, DeletedTopic};
use crate::message::coordinator::{FindCoordinatorResponse, FoundCoordinator};
use crate::message::fetch::Isolation;
use crate::message::group::{
    DeleteGroupsRequest, DeleteGroupsResponse, ListGroupsRequest, ListGroupsResponse, ListedGroup,
};
use crate::message::offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListedOffset, OffsetSpec,
};

fn admin(leaders: &[(i32, i32)]) -> Script<Admin> {
    let setup = Arc::new(AdminSetup {
        client_id: "a1".into(),
        bootstrap: [endpoint(1)].into(),
        config: AdminConfig::default(),
        defects: Defects::NONE,
    });
    Script::new(|now, out| Admin::start(&setup, [1; 32], now, out), leaders)
}

fn delete() -> Op {
    let topics = vec![TopicRef::Name("orders".into())];
    Op::Admin(Request::DeleteTopics(DeleteTopicsRequest { timeout: secs(5), topics }))
}

fn deleted(error: ErrorCode) -> Response {
    let topics = vec![DeletedTopic::refused(&TopicRef::Name("orders".into()), error)];
    Response::DeleteTopics(DeleteTopicsResponse { topics })
}

#[test]
fn not_controller_is_retried() {
    let mut script = admin(&[(1, 1)]);
    script.call(1, delete());
    script.respond_next(deleted(ErrorCode::NotController));
    assert_eq!(script.returned, []);
    script.pass(secs(1));
    script.respond_next(deleted(ErrorCode::None));
    let outcome = Outcome::Answered(Arc::new(deleted(ErrorCode::None)));
    assert_eq!(script.returned, [(1, outcome)]);
    script.machine.check();
}

#[test]
fn request_without_response_times_out_as_unknown() {
    let mut script = admin(&[(1, 1)]);
    script.call(1, delete());
    script.pass(secs(61));
    assert_eq!(script.returned, [(1, Outcome::Unknown(ErrorCode::RequestTimedOut))]);
}

fn listed(sent: &Sent, errors: &[ErrorCode]) -> Response {
    let Request::ListOffsets(request) = &*sent.request else { panic!("{:?}", sent.request) };
    assert_eq!(request.partitions.len(), errors.len());
    let partitions = request.partitions.iter().zip(errors).map(|(partition, error)| ListedOffset {
        offset: Offset(i64::from(partition.partition)),
        leader_epoch: LeaderEpoch(1),
        ..ListedOffset::refused(partition, *error)
    });
    Response::ListOffsets(ListOffsetsResponse { partitions: partitions.collect() })
}

#[test]
fn partition_request_is_split_by_leader_and_merged() {
    let mut script = admin(&[(1, 1), (2, 1), (1, 1)]);
    let partitions = (0..3)
        .map(|partition| ListOffsetsPartition {
            topic: TopicRef::Name("orders".into()),
            partition,
            current_leader_epoch: LeaderEpoch::NONE,
            spec: OffsetSpec::Latest,
        })
        .collect();
    let isolation = Isolation::ReadUncommitted;
    script.call(1, Op::Admin(Request::ListOffsets(ListOffsetsRequest { isolation, partitions })));
    script.pass(secs(1));
    let first = script.take_request();
    let second = script.take_request();
    assert_eq!((first.node, second.node), (1, 2));
    let Request::ListOffsets(fenced) = &*second.request else { panic!("{second:?}") };
    assert_eq!(fenced.partitions[0].current_leader_epoch, LeaderEpoch(1));
    script.respond(&second, listed(&second, &[ErrorCode::None]));
    script.respond(&first, listed(&first, &[ErrorCode::None, ErrorCode::NotLeaderOrFollower]));
    script.pass(secs(1));
    let again = script.take_request();
    script.respond(&again, listed(&again, &[ErrorCode::OffsetNotAvailable]));
    script.pass(secs(1));
    let again = script.take_request();
    script.respond(&again, listed(&again, &[ErrorCode::None]));
    let [(1, Outcome::Answered(response))] = &script.returned[..] else {
        panic!("{:?}", script.returned)
    };
    let Response::ListOffsets(response) = &**response else { panic!("{response:?}") };
    let offsets: Vec<i64> = response.partitions.iter().map(|listed| listed.offset.0).collect();
    assert_eq!(offsets, [0, 1, 2]);
    script.machine.check();
}

/// Responds to FindCoordinator with `node` as the group's coordinator.
fn coordinates(script: &mut Script<Admin>, node: i32) {
    let sent = script.take_request();
    assert!(matches!(&*sent.request, Request::FindCoordinator(_)), "{sent:?}");
    let endpoint = Some(endpoint(node));
    let found =
        FoundCoordinator { key: "g".into(), error: ErrorCode::None, node: NodeId(node), endpoint };
    let coordinators = [found].into();
    script.respond(&sent, Response::FindCoordinator(FindCoordinatorResponse { coordinators }));
}

#[test]
fn delete_groups_follows_the_coordinator() {
    let mut script = admin(&[(1, 1)]);
    let groups = vec!["g".into()];
    script.call(1, Op::Admin(Request::DeleteGroups(DeleteGroupsRequest { groups })));
    let deleted = |error| {
        let groups = vec![("g".into(), error)];
        Response::DeleteGroups(DeleteGroupsResponse { groups })
    };
    for (node, error) in [(2, ErrorCode::NotCoordinator), (1, ErrorCode::NonEmptyGroup)] {
        coordinates(&mut script, node);
        let sent = script.take_request();
        assert_eq!(sent.node, node);
        script.respond(&sent, deleted(error));
        script.pass(secs(1));
    }
    let outcome = Outcome::Answered(Arc::new(deleted(ErrorCode::NonEmptyGroup)));
    assert_eq!(script.returned, [(1, outcome)]);
    script.machine.check();
}

#[test]
fn groups_are_listed_by_all_brokers() {
    let mut script = admin(&[(1, 1)]);
    script.call(
        1,
        Op::Admin(Request::ListGroups(ListGroupsRequest { states: Vec::new(), types: Vec::new() })),
    );
    let listed = |error, names: &[&str]| {
        let group = |name: &&str| ListedGroup {
            group: (*name).into(),
            protocol_type: "consumer".into(),
            state: "Empty".into(),
            kind: "classic".into(),
        };
        let groups = names.iter().map(group).collect();
        Response::ListGroups(ListGroupsResponse { error, groups })
    };
    let first = script.take_request();
    let second = script.take_request();
    assert_eq!((first.node, second.node), (1, 2));
    script.respond(&first, listed(ErrorCode::CoordinatorLoadInProgress, &[]));
    script.respond(&second, listed(ErrorCode::None, &["b"]));
    assert_eq!(script.returned, []);
    script.pass(secs(1));
    let again = script.take_request();
    assert_eq!(again.node, 1);
    script.respond(&again, listed(ErrorCode::None, &["a"]));
    let outcome = Outcome::Answered(Arc::new(listed(ErrorCode::None, &["a", "b"])));
    assert_eq!(script.returned, [(1, outcome)]);
    script.machine.check();
}
