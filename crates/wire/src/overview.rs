//! APIs for admin tools: DescribeLogDirs (35), DescribeQuorum (55), ListConfigResources (74) and
//! DescribeTopicPartitions (75).

use std::sync::Arc;

use kafka_protocol::messages as wire;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::describe_quorum_response::{
    Listener, Node, PartitionData, ReplicaState, TopicData,
};
use kafka_protocol::messages::describe_topic_partitions_request as pages_request;
use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, NodeId, Offset, QuorumEpoch, TopicName};
use seedlog::message::admin::ConfigResource;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::metadata::PartitionInfo;
use seedlog::message::overview::{
    DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeQuorumRequest, DescribeQuorumResponse,
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse, LogDirectory, PagedPartition, PagedTopic, QuorumReplica,
};
use seedlog::message::raft::ReplicaKey;

use super::configs::{resource, type_and_name};
use super::convert::{ON_TOPIC, Wire, by_topic, fields, numbers, set_field, string, tuple};
use super::shape::{I8S, I32, I32S, Shape, TEXT, list, option, since};

/// The log directory name of a broker that keeps its logs in memory.
pub const LOG_DIR: &str = "memory";

pub const DESCRIBE_LOG_DIRS: Shape = &[list(&[TEXT, I32S])];
fields!(DescribeLogDirsRequest = wire::DescribeLogDirsRequest { partitions = topics });
numbers! {
    (TopicName, i32) = DescribableLogDirTopic { topic, partitions };
}
impl Wire<wire::DescribeLogDirsResponse> for DescribeLogDirsResponse {
    fn to_wire(&self, version: i16) -> wire::DescribeLogDirsResponse {
        let topics = by_topic(
            &self.logs,
            |log| &log.0,
            |topic, logs| {
                let partitions = logs.into_iter().map(|(_, index, size)| {
                    DescribeLogDirsPartition::default()
                        .with_partition_index(*index)
                        .with_partition_size(i64::try_from(*size).unwrap_or(i64::MAX))
                });
                let out = DescribeLogDirsTopic::default().with_name(string(topic).into());
                out.with_partitions(partitions.collect())
            },
        );
        // The total and usable bytes default to -1, which means unknown.
        let mut directory = DescribeLogDirsResult::default().with_log_dir(string(LOG_DIR));
        if let Some(LogDirectory { path, total_bytes, usable_bytes }) = &self.directory {
            directory.log_dir = string(path);
            set_field!(directory.total_bytes, total_bytes, version, 4);
            set_field!(directory.usable_bytes, usable_bytes, version, 4);
        }
        let out = wire::DescribeLogDirsResponse::default();
        if !self.error.is_ok() {
            // Versions before 3 have no top-level error, so they get an empty list.
            return out.with_error_code(if version < 3 { 0 } else { self.error.code() });
        }
        out.with_results(vec![directory.with_topics(topics)])
    }
    fn from_wire(wire: wire::DescribeLogDirsResponse, version: i16) -> Self {
        let error = ErrorCode::from_code(wire.error_code);
        let mut logs = Vec::new();
        let directory = wire.results.first().and_then(|result| {
            Some(LogDirectory {
                path: result.log_dir.as_str().into(),
                total_bytes: result.total_bytes.try_into().ok()?,
                usable_bytes: result.usable_bytes.try_into().ok()?,
            })
        });
        for topic in wire.results.into_iter().flat_map(|directory| directory.topics) {
            let name: TopicName = Wire::from_wire(topic.name, version);
            let sizes = topic.partitions.into_iter();
            let sizes = sizes.map(|log| (log.partition_index, log.partition_size));
            logs.extend(sizes.map(|(at, size)| (name.clone(), at, size.try_into().unwrap_or(0))));
        }
        DescribeLogDirsResponse { error, logs, directory }
    }
}

/// The topic name of the metadata log.
pub const QUORUM_LOG: &str = "__cluster_metadata";
pub const DESCRIBE_QUORUM: Shape = &[list(&[TEXT, list(&[I32])])];
impl Wire<wire::DescribeQuorumRequest> for DescribeQuorumRequest {
    fn to_wire(&self, _version: i16) -> wire::DescribeQuorumRequest {
        use wire::describe_quorum_request::{PartitionData, TopicData};
        let topic = TopicData::default().with_topic_name(string(QUORUM_LOG).into());
        let topic = topic.with_partitions(vec![PartitionData::default()]);
        wire::DescribeQuorumRequest::default().with_topics(vec![topic])
    }
    fn from_wire(_wire: wire::DescribeQuorumRequest, _version: i16) -> Self {
        DescribeQuorumRequest
    }
}
impl Wire<wire::DescribeQuorumResponse> for DescribeQuorumResponse {
    fn to_wire(&self, version: i16) -> wire::DescribeQuorumResponse {
        let partition = PartitionData::default()
            .with_error_code(self.error.to_wire(version))
            .with_leader_id(self.leader.to_wire(version))
            .with_leader_epoch(self.epoch.0)
            .with_high_watermark(self.high_watermark.to_wire(version))
            .with_current_voters(self.voters.to_wire(version))
            .with_observers(self.observers.to_wire(version));
        let topic = TopicData::default().with_topic_name(string(QUORUM_LOG).into());
        let mut out = wire::DescribeQuorumResponse::default();
        out.topics = vec![topic.with_partitions(vec![partition])];
        if version >= 2 {
            out.nodes = self.nodes.to_wire(version);
        }
        out
    }
    fn from_wire(wire: wire::DescribeQuorumResponse, version: i16) -> Self {
        let topic = wire.topics.into_iter().next();
        let partition = topic.and_then(|topic| topic.partitions.into_iter().next());
        let partition = partition.unwrap_or_default();
        DescribeQuorumResponse {
            error: Wire::from_wire(partition.error_code, version),
            leader: Wire::from_wire(partition.leader_id, version),
            epoch: QuorumEpoch(partition.leader_epoch),
            high_watermark: Offset(partition.high_watermark),
            voters: Wire::from_wire(partition.current_voters, version),
            observers: Wire::from_wire(partition.observers, version),
            nodes: Wire::from_wire(wire.nodes, version),
        }
    }
}
impl Wire<ReplicaState> for QuorumReplica {
    fn to_wire(&self, version: i16) -> ReplicaState {
        let mut out = ReplicaState::default()
            .with_replica_id(self.key.node.to_wire(version))
            .with_log_end_offset(self.end.to_wire(version));
        if version >= 1 {
            out.last_fetch_timestamp = self.fetched.to_wire(version);
            out.last_caught_up_timestamp = self.caught_up.to_wire(version);
        }
        if version >= 2 {
            out.replica_directory_id = self.key.directory.to_wire(version);
        }
        out
    }
    fn from_wire(wire: ReplicaState, version: i16) -> Self {
        let node = Wire::from_wire(wire.replica_id, version);
        QuorumReplica {
            key: ReplicaKey {
                node,
                directory: Wire::from_wire(wire.replica_directory_id, version),
            },
            end: Wire::from_wire(wire.log_end_offset, version),
            fetched: Wire::from_wire(wire.last_fetch_timestamp, version),
            caught_up: Wire::from_wire(wire.last_caught_up_timestamp, version),
        }
    }
}
impl Wire<Node> for (NodeId, Endpoint) {
    fn to_wire(&self, version: i16) -> Node {
        let listener = Listener::default()
            .with_name(string("CONTROLLER"))
            .with_host(self.1.host.to_wire(version))
            .with_port(self.1.port);
        Node::default().with_node_id(self.0.to_wire(version)).with_listeners(vec![listener])
    }
    fn from_wire(wire: Node, version: i16) -> Self {
        let listener = wire.listeners.into_iter().next().unwrap_or_default();
        let endpoint =
            Endpoint { host: Wire::from_wire(listener.host, version), port: listener.port };
        (Wire::from_wire(wire.node_id, version), endpoint)
    }
}

/// Version 0 has another name and lists only client metrics resources (KIP-1142).
pub const LIST_CONFIG_RESOURCES: Shape = &[since(1, I8S)];
impl Wire<wire::ListConfigResourcesRequest> for ListConfigResourcesRequest {
    fn to_wire(&self, version: i16) -> wire::ListConfigResourcesRequest {
        let kinds = if version >= 1 { self.kinds.clone() } else { Vec::new() };
        wire::ListConfigResourcesRequest::default().with_resource_types(kinds)
    }
    fn from_wire(wire: wire::ListConfigResourcesRequest, version: i16) -> Self {
        let oldest = || vec![ConfigResource::CLIENT_METRICS];
        let kinds = if version >= 1 { wire.resource_types } else { oldest() };
        ListConfigResourcesRequest { kinds }
    }
}
fields!(ListConfigResourcesResponse = wire::ListConfigResourcesResponse {
    error = error_code, resources = config_resources,
});
impl Wire<wire::list_config_resources_response::ConfigResource> for ConfigResource {
    fn to_wire(&self, version: i16) -> wire::list_config_resources_response::ConfigResource {
        let (kind, name) = type_and_name(self);
        let out = wire::list_config_resources_response::ConfigResource::default();
        let out = out.with_resource_name(name);
        if version >= 1 { out.with_resource_type(kind) } else { out }
    }
    fn from_wire(
        wire: wire::list_config_resources_response::ConfigResource,
        _version: i16,
    ) -> Self {
        resource(wire.resource_type, &wire.resource_name)
    }
}

pub const DESCRIBE_TOPIC_PARTITIONS: Shape = &[list(&[TEXT]), I32, option(&[TEXT, I32])];
fields!(DescribeTopicPartitionsRequest = wire::DescribeTopicPartitionsRequest {
    topics = topics, limit = response_partition_limit, cursor = cursor,
});
impl Wire<pages_request::TopicRequest> for Arc<str> {
    fn to_wire(&self, version: i16) -> pages_request::TopicRequest {
        pages_request::TopicRequest::default().with_name(self.to_wire(version))
    }
    fn from_wire(wire: pages_request::TopicRequest, version: i16) -> Self {
        Wire::from_wire(wire.name, version)
    }
}
tuple! {
    (TopicName, i32) = pages_request::Cursor { 0 = topic_name, 1 = partition_index };
    (TopicName, i32) = Cursor { 0 = topic_name, 1 = partition_index };
}
// The response always lists all topic operations as authorized.
fields!(DescribeTopicPartitionsResponse = wire::DescribeTopicPartitionsResponse {
    topics = topics, next = next_cursor,
});
impl Wire<DescribeTopicPartitionsResponseTopic> for PagedTopic {
    fn to_wire(&self, version: i16) -> DescribeTopicPartitionsResponseTopic {
        DescribeTopicPartitionsResponseTopic::default()
            .with_error_code(self.error.to_wire(version))
            .with_name(Some(self.name.to_wire(version)))
            .with_topic_id(self.id.to_wire(version))
            .with_is_internal(CoordinatorKind::owns(&self.name))
            .with_partitions(self.partitions.to_wire(version))
            .with_topic_authorized_operations(ON_TOPIC)
    }
    fn from_wire(wire: DescribeTopicPartitionsResponseTopic, version: i16) -> Self {
        PagedTopic {
            error: Wire::from_wire(wire.error_code, version),
            name: Wire::from_wire(wire.name.unwrap_or_default(), version),
            id: Wire::from_wire(wire.topic_id, version),
            partitions: Wire::from_wire(wire.partitions, version),
        }
    }
}
impl Wire<DescribeTopicPartitionsResponsePartition> for PagedPartition {
    fn to_wire(&self, version: i16) -> DescribeTopicPartitionsResponsePartition {
        DescribeTopicPartitionsResponsePartition::default()
            .with_error_code(self.info.error.to_wire(version))
            .with_partition_index(self.info.partition)
            .with_leader_id(self.info.leader.to_wire(version))
            .with_leader_epoch(self.info.leader_epoch.to_wire(version))
            .with_replica_nodes(self.info.replicas.to_wire(version))
            .with_isr_nodes(self.info.isr.to_wire(version))
            .with_eligible_leader_replicas(Some(self.eligible_leaders.to_wire(version)))
            .with_last_known_elr(Some(self.last_known_leaders.to_wire(version)))
            .with_offline_replicas(self.info.offline.to_wire(version))
    }
    fn from_wire(wire: DescribeTopicPartitionsResponsePartition, version: i16) -> Self {
        let nodes = |nodes: Option<Vec<wire::BrokerId>>| nodes.unwrap_or_default();
        PagedPartition {
            info: PartitionInfo {
                error: ErrorCode::from_code(wire.error_code),
                partition: wire.partition_index,
                leader: Wire::from_wire(wire.leader_id, version),
                leader_epoch: Wire::from_wire(wire.leader_epoch, version),
                replicas: Wire::from_wire(wire.replica_nodes, version),
                isr: Wire::from_wire(wire.isr_nodes, version),
                offline: Wire::from_wire(wire.offline_replicas, version),
            },
            eligible_leaders: Wire::from_wire(nodes(wire.eligible_leader_replicas), version),
            last_known_leaders: Wire::from_wire(nodes(wire.last_known_elr), version),
        }
    }
}
