//! Tests of how a broker with an authorizer rejects requests.

use super::rig::*;
use super::*;
use crate::access::acl::{
    Acl, CLUSTER_NAME, Operation, Pattern, PatternType, Permission, ResourceType,
};
use crate::access::{Authorizer, Peer, Principal};
use crate::message::access::{CreateAclsRequest, DescribeAclsRequest};
use crate::message::admin::{
    ConfigResource, CreatableTopic, CreateTopicsRequest, DescribeConfigsRequest,
};
use crate::message::commit::{Committer, OffsetCommitRequest};
use crate::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use crate::message::group::{DescribeGroupsRequest, HeartbeatRequest};
use crate::message::offsets::{ListOffsetsPartition, ListOffsetsRequest, OffsetSpec};
use crate::message::overview::DescribeTopicPartitionsRequest;
use crate::message::transaction::{
    AddPartitionsToTxnRequest, AddedTransaction, DescribeTransactionsRequest,
};

const ANN: ConnId = ConnId(1);

fn acl(kind: ResourceType, name: &str, operation: Operation) -> Acl {
    Acl {
        pattern: Pattern { kind, name: name.into(), how: PatternType::Literal },
        principal: "User:ann".into(),
        host: "*".into(),
        operation,
        permission: Permission::Allow,
    }
}

/// Returns a broker that leads `t-0`, enforces these ACLs and has a connection from user `ann`.
fn guarded(rules: &[Acl]) -> Broker {
    let mut image = image_with(1, 0, BOTH);
    rules.iter().for_each(|acl| image.acls.insert(acl.clone()));
    let mut broker = broker(image);
    broker.access = Access::new(Some(Authorizer::new([Principal::user("root")].into(), false)));
    assert_eq!(step(&mut broker, now(), identified("ann")), []);
    broker
}

fn identified(user: &str) -> Input {
    let principal = Principal::user(user);
    let peer = Arc::new(Peer { principal, listener: "PLAINTEXT".into(), host: "127.0.0.1".into() });
    Input::Identified { from: ANN, who: peer }
}

fn named(name: &str) -> TopicRef {
    TopicRef::Name(name.into())
}

/// Returns one request for each form of rejection, with its required permission and the error for
/// lacking it.
fn requests() -> [(Request, (ResourceType, &'static str, Operation), ErrorCode); 12] {
    use ErrorCode::{
        ClusterAuthorizationFailed as Cluster, GroupAuthorizationFailed as Group,
        TopicAuthorizationFailed as Topic, TransactionalIdAuthorizationFailed as Transaction,
    };
    let of_topic = |operation| (ResourceType::Topic, "t", operation);
    let of_group = |operation| (ResourceType::Group, "g", operation);
    let of_id = |operation| (ResourceType::TransactionalId, "x", operation);
    let of_cluster = |operation| (ResourceType::Cluster, CLUSTER_NAME, operation);
    let listed = ListOffsetsPartition {
        topic: named("t"),
        partition: 0,
        current_leader_epoch: LeaderEpoch::NONE,
        spec: OffsetSpec::Latest,
    };
    let keys = vec![Arc::from("g")];
    let find = FindCoordinatorRequest { kind: Some(CoordinatorKind::Group), keys };
    let resources = vec![(ConfigResource::Topic("t".into()), None)];
    let heartbeat =
        HeartbeatRequest { group: "g".into(), generation: 1, member: "m".into(), instance: None };
    let ids = vec![Arc::from("x")];
    let follower = Some((NodeId(2), BrokerEpoch(2)));
    [
        (produce(Acks::Leader, "t"), of_topic(Operation::Write), Topic),
        (fetch(None, 0, 0), of_topic(Operation::Read), Topic),
        (fetch(follower, 0, 0), of_cluster(Operation::ClusterAction), Cluster),
        (
            Request::ListOffsets(ListOffsetsRequest {
                isolation: Isolation::ReadUncommitted,
                partitions: vec![listed],
            }),
            of_topic(Operation::Describe),
            Topic,
        ),
        (
            Request::DescribeConfigs(DescribeConfigsRequest { resources }),
            of_topic(Operation::DescribeConfigs),
            Topic,
        ),
        (Request::FindCoordinator(find), of_group(Operation::Describe), Group),
        (Request::Heartbeat(heartbeat), of_group(Operation::Read), Group),
        (
            Request::DescribeGroups(DescribeGroupsRequest { groups: vec!["g".into()] }),
            of_group(Operation::Describe),
            Group,
        ),
        (
            Request::DescribeTransactions(DescribeTransactionsRequest { transactional_ids: ids }),
            of_id(Operation::Describe),
            Transaction,
        ),
        (init(Some("x")), of_id(Operation::Write), Transaction),
        (init(None), of_topic(Operation::Write), Cluster),
        (
            Request::DescribeAcls(DescribeAclsRequest { filter: None }),
            of_cluster(Operation::Describe),
            Cluster,
        ),
    ]
}

fn init(id: Option<&str>) -> Request {
    Request::InitProducerId(InitProducerIdRequest {
        transactional_id: id.map(Into::into),
        transaction_timeout: Duration::from_secs(1),
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
    })
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the test matches only the variants that it expects"
)]
fn error_of(response: &Response) -> ErrorCode {
    match response {
        Response::Produce(response) => response.partitions[0].error,
        Response::Fetch(response) => response.partitions[0].error,
        Response::ListOffsets(response) => response.partitions[0].error,
        Response::DescribeConfigs(response) => response.resources[0].error,
        Response::FindCoordinator(response) => response.coordinators[0].error,
        Response::Heartbeat(response) => response.error,
        Response::DescribeGroups(response) => response.groups[0].error,
        Response::DescribeTransactions(response) => response.transactions[0].error,
        Response::InitProducerId(response) => response.error,
        Response::DescribeAcls(response) => response.error,
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_request_is_rejected_without_its_permission_and_served_with_it() {
    for (request, (kind, name, operation), error) in requests() {
        let mut broker = guarded(&[]);
        let effects = step(&mut broker, now(), on(ANN, 1, request.clone()));
        let [reply] = &effects[..] else { panic!("{request:?}: {effects:?}") };
        assert_eq!(error_of(response(reply).1), error, "{request:?}");

        let mut broker = guarded(&[acl(kind, name, operation)]);
        let responses = step(&mut broker, now(), on(ANN, 1, request.clone()));
        let responses = responses.iter().filter(|it| is_response(it));
        let refused = responses.map(|reply| error_of(response(reply).1)).find(|it| *it == error);
        assert_eq!(refused, None, "{request:?}");

        // Super users and internal connections need no ACL.
        for free in ["root", ""] {
            let mut broker = guarded(&[]);
            let conn = if free.is_empty() { ConnId::inbound(2) } else { ANN };
            step(&mut broker, now(), identified(free));
            let responses = step(&mut broker, now(), on(conn, 1, request.clone()));
            let responses = responses.iter().filter(|it| is_response(it));
            let mut errors = responses.map(|reply| error_of(response(reply).1));
            assert!(errors.all(|it| it != error), "{free:?}: {request:?}");
        }
    }
}

fn two_topics(acks: Acks) -> Request {
    let (Request::Produce(mut request), Request::Produce(other)) =
        (produce(acks, "t"), produce(acks, "u"))
    else {
        panic!("expected Produce requests")
    };
    request.partitions.extend(other.partitions);
    Request::Produce(request)
}

#[test]
fn authorized_part_is_served_when_the_rest_is_denied() {
    let rules = [acl(ResourceType::Topic, "t", Operation::Write)];
    let mut broker = guarded(&rules);
    let effects = step(&mut broker, now(), on(ANN, 1, two_topics(Acks::Leader)));
    let reply = effects.iter().find(|it| is_response(it));
    let (_, Response::Produce(response)) = response(reply.expect("a response is sent")) else {
        panic!("produce")
    };
    let errors: Vec<_> =
        response.partitions.iter().map(|it| (it.topic.clone(), it.error)).collect();
    let refused = ErrorCode::TopicAuthorizationFailed;
    assert_eq!(errors, [(named("t"), ErrorCode::None), (named("u"), refused)]);

    // With acks=0, the error is reported by closing the connection.
    let effects = step(&mut broker, now(), on(ANN, 2, two_topics(Acks::None)));
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Append { .. })), "{effects:?}");
    assert_eq!(effects.last(), Some(&Effect::Close { conn: ANN }));
}

#[test]
fn a_transaction_gets_all_partitions_or_none() {
    let rules = [
        acl(ResourceType::TransactionalId, "x", Operation::Write),
        acl(ResourceType::Topic, "t", Operation::Write),
    ];
    let added = AddedTransaction {
        transactional_id: "x".into(),
        producer_id: ProducerId(1),
        producer_epoch: ProducerEpoch(0),
        verify_only: false,
        by_client: true,
        partitions: vec![("t".into(), 0), ("u".into(), 0)],
    };
    let request = AddPartitionsToTxnRequest { transactions: vec![added] };
    let effects =
        step(&mut guarded(&rules), now(), on(ANN, 1, Request::AddPartitionsToTxn(request)));
    let Response::AddPartitionsToTxn(response) = response(&effects[0]).1 else { panic!("added") };
    let refused = ErrorCode::TopicAuthorizationFailed;
    let other = ErrorCode::OperationNotAttempted;
    assert_eq!(response.error, ErrorCode::None);
    assert_eq!(response.transactions[0].1, [("u".into(), 0, refused), ("t".into(), 0, other)]);
}

#[test]
fn listing_all_topics_returns_only_authorized_ones() {
    let mut broker = guarded(&[]);
    let all = |topics| MetadataRequest { topics, allow_auto_topic_creation: true };
    let mut topics = |user, topics: Option<Vec<TopicRef>>| {
        step(&mut broker, now(), identified(user));
        let effects = step(&mut broker, now(), on(ANN, 1, Request::Metadata(all(topics))));
        let Response::Metadata(response) = response(&effects[0]).1 else { panic!("metadata") };
        assert_eq!(response.brokers.len(), 2, "any connected client may list the brokers");
        response.topics.iter().map(|it| (it.name.clone(), it.id, it.error)).collect::<Vec<_>>()
    };
    let refused = ErrorCode::TopicAuthorizationFailed;
    assert_eq!(topics("root", None), [(Some("t".into()), TOPIC, ErrorCode::None)]);
    assert_eq!(topics("ann", None), []);
    assert_eq!(
        topics("ann", Some(vec![named("t"), named("none"), TopicRef::Id(TOPIC)])),
        [
            (Some("t".into()), Uuid::ZERO, refused),
            (Some("none".into()), Uuid::ZERO, refused),
            (None, TOPIC, refused),
        ]
    );
    let request = DescribeTopicPartitionsRequest { topics: vec![], limit: 10, cursor: None };
    let effects = step(&mut broker, now(), on(ANN, 1, Request::DescribeTopicPartitions(request)));
    let Response::DescribeTopicPartitions(response) = response(&effects[0]).1 else { panic!() };
    assert_eq!(response.topics, []);
}

#[test]
fn fully_denied_request_gets_an_immediate_response() {
    let topics = ["t", "u"].map(|name| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        assignments: vec![],
        configs: vec![],
    });
    let timeout = Duration::from_secs(1);
    let create = CreateTopicsRequest { timeout, validate_only: false, topics: topics.into() };
    let committer =
        Committer { group: "g".into(), member: "".into(), instance: None, generation: -1 };
    let commit = OffsetCommitRequest { committer, partitions: vec![] };
    for (request, count) in [(Request::CreateTopics(create), 1), (Request::OffsetCommit(commit), 1)]
    {
        let effects = step(&mut guarded(&[]), now(), on(ANN, 1, request.clone()));
        assert_eq!(effects.len(), count, "{request:?}: {effects:?}");
    }
}

#[test]
fn acl_requests_fail_without_an_authorizer() {
    let mut broker = broker(image());
    let body = Request::CreateAcls(CreateAclsRequest { acls: vec![None] });
    let effects = step(&mut broker, now(), request(1, body));
    let Response::CreateAcls(reply) = response(&effects[0]).1 else { panic!("acls") };
    assert_eq!(reply.results, [(ErrorCode::SecurityDisabled, None)]);
    let body = Request::DescribeAcls(DescribeAclsRequest { filter: None });
    let effects = step(&mut broker, now(), request(2, body));
    let Response::DescribeAcls(response) = response(&effects[0]).1 else { panic!("acls") };
    assert_eq!(response.error, ErrorCode::SecurityDisabled);
}
