//! Sample responses for the basic client APIs.

use seedlog::ids::{
    Endpoint, LeaderEpoch, LogPoint, NodeId, Offset, ProducerEpoch, ProducerId, Uuid,
};
use seedlog::message::Records;
use seedlog::message::admin::{
    AlterConfigsResponse, ConfigDetail, ConfigEntry, ConfigResource, ConfigSource,
    CreatePartitionsResponse, CreateTopicsResponse, CreatedTopic, DeleteTopicsResponse,
    DeletedTopic, DescribeConfigsResponse, DescribedConfigs, ElectLeadersResponse,
};
use seedlog::message::coordinator::{FindCoordinatorResponse, FoundCoordinator};
use seedlog::message::fetch::{FetchResponse, FetchedPartition};
use seedlog::message::metadata::{
    BrokerInfo, DescribeClusterResponse, MetadataResponse, PartitionInfo, TopicInfo,
};
use seedlog::message::offsets::{
    DeleteRecordsResponse, DeletedRecords, EpochEnd, ListOffsetsResponse, ListedOffset,
    OffsetForLeaderEpochResponse,
};
use seedlog::message::produce::{InitProducerIdResponse, ProduceResponse, ProducedPartition};
use seedlog::time::{Duration, Timestamp};

use super::*;

const THROTTLE: Duration = Duration::from_secs(1);

const LEADER: Option<(NodeId, LeaderEpoch)> = Some((NodeId(2), LeaderEpoch(7)));

fn produce_response(version: i16) -> Response {
    let partition = ProducedPartition {
        topic: topic(version, 13),
        partition: 1,
        error: ErrorCode::NotLeaderOrFollower,
        base_offset: Offset(5),
        log_append_time: Timestamp::NONE,
        log_start_offset: Offset(3),
        current_leader: LEADER,
    };
    Response::Produce(ProduceResponse { partitions: vec![partition], throttle_time: THROTTLE })
}

fn fetch_response(version: i16) -> Response {
    let partition = FetchedPartition {
        topic: topic(version, 13),
        partition: 1,
        error: ErrorCode::NotLeaderOrFollower,
        high_watermark: Offset(9),
        last_stable_offset: Offset(8),
        log_start_offset: Offset(3),
        diverging: Some(LogPoint { epoch: LeaderEpoch(4), offset: Offset(0) }),
        current_leader: LEADER,
        aborted: Vec::new(),
        preferred_read_replica: (version >= 11).then_some(NodeId(2)),
        records: Records::Inline(vec![Bytes::from_static(b"batch")]),
    };
    Response::Fetch(FetchResponse { throttle_time: THROTTLE, ..FetchResponse::of(vec![partition]) })
}

fn list_offsets_response(version: i16) -> Response {
    let partition = ListedOffset {
        topic: topic(version, i16::MAX),
        partition: 1,
        error: ErrorCode::None,
        timestamp: Timestamp(4),
        offset: Offset(5),
        leader_epoch: LeaderEpoch(6),
    };
    Response::ListOffsets(ListOffsetsResponse { partitions: vec![partition] })
}

fn metadata_response(_version: i16) -> Response {
    let node = NodeId(2);
    let replicas = [NodeId(2)];
    let endpoint = Endpoint { host: "h".into(), port: 9092 };
    let partition = PartitionInfo {
        error: ErrorCode::None,
        partition: 0,
        leader: node,
        leader_epoch: LeaderEpoch(7),
        replicas: replicas.into(),
        isr: replicas.into(),
        offline: Vec::new(),
    };
    let id = Uuid([7; 4]);
    let name = Some("orders".into());
    Response::Metadata(MetadataResponse {
        cluster_id: "c".into(),
        controller: node,
        brokers: vec![BrokerInfo { node, endpoint, rack: None, fenced: false }],
        topics: vec![TopicInfo { error: ErrorCode::None, name, id, partitions: vec![partition] }],
    })
}

fn init_producer_id_response(_version: i16) -> Response {
    let producer_id = ProducerId(4);
    let producer_epoch = ProducerEpoch(1);
    let error = ErrorCode::None;
    Response::InitProducerId(InitProducerIdResponse { error, producer_id, producer_epoch })
}

fn create_topics_response(_version: i16) -> Response {
    let name = "retention.ms".into();
    let value = "5".into();
    let topic = CreatedTopic {
        name: "orders".into(),
        id: Uuid([7; 4]),
        error: ErrorCode::None,
        message: None,
        num_partitions: 3,
        replication_factor: 2,
        configs: vec![ConfigEntry {
            name,
            value,
            source: ConfigSource::Topic,
            detail: ConfigDetail::default(),
        }],
    };
    Response::CreateTopics(CreateTopicsResponse { topics: vec![topic] })
}

fn delete_topics_response(version: i16) -> Response {
    let error = ErrorCode::UnknownTopicOrPartition;
    let id = if version < 6 { Uuid::ZERO } else { Uuid([7; 4]) };
    let topics = vec![DeletedTopic { name: Some("orders".into()), id, error }];
    Response::DeleteTopics(DeleteTopicsResponse { topics })
}

fn delete_records_response(_version: i16) -> Response {
    let partition = DeletedRecords {
        topic: topic(0, 1),
        partition: 1,
        error: ErrorCode::None,
        low_watermark: Offset(4),
    };
    Response::DeleteRecords(DeleteRecordsResponse { partitions: vec![partition] })
}

fn create_partitions_response(_version: i16) -> Response {
    let topics = vec![("orders".into(), ErrorCode::InvalidPartitions, Some("why".into()))];
    Response::CreatePartitions(CreatePartitionsResponse { topics })
}

fn offset_for_leader_epoch_response(_version: i16) -> Response {
    let partition = EpochEnd {
        topic: topic(0, 1),
        partition: 1,
        error: ErrorCode::None,
        leader_epoch: LeaderEpoch(6),
        end_offset: Offset(9),
    };
    let partitions = vec![partition];
    Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse { partitions })
}

fn find_coordinator_response(version: i16) -> Response {
    let coordinator = FoundCoordinator {
        key: if version < 4 { "".into() } else { "group".into() },
        error: ErrorCode::None,
        node: NodeId(2),
        endpoint: Some(Endpoint { host: "h".into(), port: 9092 }),
    };
    Response::FindCoordinator(FindCoordinatorResponse { coordinators: vec![coordinator] })
}

fn describe_configs_response(_version: i16) -> Response {
    let name = "retention.ms".into();
    let value = "5".into();
    let detail = ConfigDetail { read_only: true, ..ConfigDetail::default() };
    let resource = DescribedConfigs {
        resource: ConfigResource::Broker(Some(NodeId(2))),
        error: ErrorCode::None,
        message: Some("why".into()),
        configs: vec![ConfigEntry { name, value, source: ConfigSource::Static, detail }],
    };
    Response::DescribeConfigs(DescribeConfigsResponse { resources: vec![resource] })
}

fn incremental_alter_configs_response(_version: i16) -> Response {
    let topic = ConfigResource::Topic("orders".into());
    let resources = vec![(topic, ErrorCode::InvalidConfig, Some("why".into()))];
    Response::IncrementalAlterConfigs(AlterConfigsResponse { resources })
}

fn describe_cluster_response(_version: i16) -> Response {
    let node = NodeId(2);
    let endpoint = Endpoint { host: "h".into(), port: 9092 };
    Response::DescribeCluster(DescribeClusterResponse {
        error: ErrorCode::None,
        cluster_id: "c".into(),
        controller: node,
        brokers: vec![BrokerInfo { node, endpoint, rack: Some("r".into()), fenced: true }],
    })
}

fn elect_leaders_response(_version: i16) -> Response {
    let partitions = vec![("orders".into(), 1, ErrorCode::ElectionNotNeeded)];
    let error = ErrorCode::NotController;
    Response::ElectLeaders(ElectLeadersResponse { error, partitions })
}

pub const RESPONSES: &[Sample<Response>] = &[
    (produce_response, 10),
    (fetch_response, 12),
    (list_offsets_response, 4),
    (metadata_response, 10),
    (find_coordinator_response, 0),
    (create_topics_response, 7),
    (delete_topics_response, 1),
    (delete_records_response, 0),
    (init_producer_id_response, 0),
    (offset_for_leader_epoch_response, 2),
    (create_partitions_response, 0),
    (describe_configs_response, 1),
    (incremental_alter_configs_response, 0),
    (describe_cluster_response, 2),
    (elect_leaders_response, 1),
];
