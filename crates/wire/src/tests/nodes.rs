//! Samples and tests for the APIs between nodes.

use seedlog::ids::{
    BrokerEpoch, Endpoint, LeaderEpoch, Listeners, LogPoint, Offset, PartitionEpoch, PartitionId,
    ProducerId, QuorumEpoch,
};
use seedlog::message::cluster::*;
use seedlog::message::partition::*;
use seedlog::message::raft::*;
use seedlog::time::Duration;

use super::*;

const EPOCH: QuorumEpoch = QuorumEpoch(6);
const POINT: LogPoint = LogPoint { epoch: LeaderEpoch(5), offset: Offset(70) };

fn replica(node: i32) -> ReplicaKey {
    ReplicaKey { node: NodeId(node), directory: Uuid([0x5eed, 0, 0, 1]) }
}

fn vote(_version: i16) -> Request {
    let candidate = replica(1);
    let voter = replica(2);
    Request::Vote(VoteRequest { epoch: EPOCH, candidate, voter, last: POINT, pre_vote: true })
}

fn begin(_version: i16) -> Request {
    let leader = NodeId(1);
    let voter = replica(2);
    Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch: EPOCH, leader, voter })
}

fn end(_version: i16) -> Request {
    let leader = NodeId(1);
    let preferred = vec![replica(3), replica(2)];
    Request::EndQuorumEpoch(EndQuorumEpochRequest { epoch: EPOCH, leader, preferred })
}

fn fetch(_version: i16) -> Request {
    Request::QuorumFetch(QuorumFetchRequest {
        replica: replica(2),
        epoch: EPOCH,
        fetch_offset: Offset(70),
        last_fetched_epoch: QuorumEpoch(5),
        high_watermark: Offset(60),
        max_wait: Duration::from_millis(500),
    })
}

fn snapshot(_version: i16) -> Request {
    Request::FetchSnapshot(FetchSnapshotRequest {
        replica: replica(2),
        epoch: EPOCH,
        snapshot: POINT,
        position: 7,
        max_bytes: 1_000,
    })
}

fn register(_version: i16) -> Request {
    Request::BrokerRegistration(BrokerRegistrationRequest {
        node: NodeId(2),
        cluster_id: "c".into(),
        incarnation: Uuid([1, 2, 3, 4]),
        directory: Uuid([5, 6, 7, 8]),
        endpoint: Endpoint { host: "h".into(), port: 9092 },
        listeners: Listeners([("B".into(), Endpoint { host: "b".into(), port: 1 })].into()),
        rack: Some("r".into()),
        previous_epoch: BrokerEpoch(3),
    })
}

fn heartbeat(_version: i16) -> Request {
    let end = LogPoint { epoch: LeaderEpoch(2), offset: Offset(30) };
    let log =
        LogReport { leader_epoch: LeaderEpoch(3), start: Offset(7), end, is_incomplete: true };
    Request::BrokerHeartbeat(BrokerHeartbeatRequest {
        node: NodeId(2),
        epoch: BrokerEpoch(9),
        metadata_offset: Offset(70),
        want_fence: true,
        want_shutdown: true,
        logs: [(PartitionId { topic: Uuid([1, 2, 3, 4]), partition: 5 }, log)].into(),
    })
}

fn allocate(_version: i16) -> Request {
    let node = NodeId(2);
    let epoch = BrokerEpoch(9);
    Request::AllocateProducerIds(AllocateProducerIdsRequest { node, epoch })
}

fn partitions() -> [PartitionId; 3] {
    [(7, 0), (7, 1), (8, 0)]
        .map(|(topic, partition)| PartitionId { topic: Uuid([topic; 4]), partition })
}

fn alter(_version: i16) -> Request {
    let partitions = partitions().map(|partition| AlterPartition {
        partition,
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(5),
        new_isr: vec![(NodeId(1), BrokerEpoch(9)), (NodeId(2), BrokerEpoch::NONE)],
        recovery: LeaderRecovery::Recovering,
    });
    let node = NodeId(2);
    let broker_epoch = BrokerEpoch(9);
    let partitions = partitions.into();
    Request::AlterPartition(AlterPartitionRequest { node, broker_epoch, partitions })
}

pub const REQUESTS: &[Sample<Request>] = &[
    (vote, 0),
    (begin, 0),
    (end, 0),
    (fetch, 0),
    (snapshot, 0),
    (register, 0),
    (heartbeat, 0),
    (allocate, 0),
    (alter, 0),
];

const LEADER: Option<NodeId> = Some(NodeId(1));

fn vote_response(_version: i16) -> Response {
    let error = ErrorCode::FencedLeaderEpoch;
    Response::Vote(VoteResponse { error, epoch: EPOCH, leader: LEADER, granted: true })
}

fn begin_quorum_epoch_response(_version: i16) -> Response {
    let error = ErrorCode::FencedLeaderEpoch;
    Response::BeginQuorumEpoch(BeginQuorumEpochResponse { error, epoch: EPOCH, leader: LEADER })
}

fn end_quorum_epoch_response(_version: i16) -> Response {
    let error = ErrorCode::None;
    Response::EndQuorumEpoch(EndQuorumEpochResponse { error, epoch: EPOCH, leader: None })
}

fn quorum_fetch_response(_version: i16) -> Response {
    Response::QuorumFetch(QuorumFetchResponse {
        error: ErrorCode::None,
        epoch: EPOCH,
        leader: LEADER,
        high_watermark: Offset(60),
        diverging: Some(POINT),
        snapshot: Some(POINT),
        batches: vec![Bytes::from_static(b"batches")],
    })
}

fn fetch_snapshot_response(_version: i16) -> Response {
    Response::FetchSnapshot(FetchSnapshotResponse {
        error: ErrorCode::SnapshotNotFound,
        epoch: EPOCH,
        leader: LEADER,
        snapshot: POINT,
        size: 1_000,
        position: 7,
        bytes: Bytes::from_static(b"part"),
    })
}

fn broker_registration_response(_version: i16) -> Response {
    let error = ErrorCode::DuplicateBrokerRegistration;
    Response::BrokerRegistration(BrokerRegistrationResponse { error, epoch: BrokerEpoch(9) })
}

fn broker_heartbeat_response(_version: i16) -> Response {
    Response::BrokerHeartbeat(BrokerHeartbeatResponse {
        error: ErrorCode::StaleBrokerEpoch,
        caught_up: true,
        fenced: false,
        should_shutdown: true,
    })
}

fn allocate_producer_ids_response(_version: i16) -> Response {
    let first = ProducerId(1_000);
    Response::AllocateProducerIds(AllocateProducerIdsResponse {
        error: ErrorCode::None,
        first,
        count: 7,
    })
}

fn alter_partition_response(_version: i16) -> Response {
    let partitions = partitions().map(|partition| AlteredPartition {
        partition,
        error: ErrorCode::InvalidUpdateVersion,
        leader: NodeId(1),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(5),
        isr: vec![NodeId(1), NodeId(2)],
        recovery: LeaderRecovery::Recovered,
    });
    let partitions = partitions.into();
    Response::AlterPartition(AlterPartitionResponse { error: ErrorCode::None, partitions })
}

pub const RESPONSES: &[Sample<Response>] = &[
    (vote_response, 0),
    (begin_quorum_epoch_response, 0),
    (end_quorum_epoch_response, 0),
    (quorum_fetch_response, 0),
    (fetch_snapshot_response, 0),
    (broker_registration_response, 0),
    (broker_heartbeat_response, 0),
    (allocate_producer_ids_response, 0),
    (alter_partition_response, 0),
];

#[test]
fn each_role_accepts_only_its_served_and_forwarded_apis() {
    for encoded in requests() {
        let Encoded { listener, row, version, ref frame, .. } = encoded;
        let other = match listener {
            Role::Broker => Role::Controller,
            Role::Controller => Role::Broker,
        };
        let read = decode_as(other, frame.clone());
        let forwarded = other.rows().any(|served| served.api == row.api);
        // Brokers and controllers share the Fetch key. Only controllers support its latest version.
        assert_eq!(read.is_ok(), forwarded, "{:?} {version} at a {other:?}", row.api);
        assert!(!forwarded || other == Role::Controller, "{:?}", row.api);
    }
}

#[test]
fn an_empty_quorum_fetch_response_has_no_batches() {
    let Response::QuorumFetch(response) = quorum_fetch_response(18) else { panic!("wrong API") };
    let empty = QuorumFetchResponse {
        batches: Vec::new(),
        diverging: None,
        snapshot: None,
        leader: None,
        ..response
    };
    let empty = Response::QuorumFetch(empty);
    assert_eq!(over_the_wire(18, &empty), empty);
}
