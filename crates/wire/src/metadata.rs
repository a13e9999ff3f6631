//! Cluster discovery: Metadata (3), DescribeCluster (60) and FindCoordinator (10).

use kafka_protocol::messages as wire;
use seedlog::error::ErrorCode;
use seedlog::ids::{Endpoint, NodeId, TopicRef};
use seedlog::message::coordinator::{
    CoordinatorKind, FindCoordinatorRequest, FindCoordinatorResponse, FoundCoordinator,
};
use seedlog::message::metadata::{
    BrokerInfo, DescribeClusterRequest, DescribeClusterResponse, MetadataRequest, MetadataResponse,
    PartitionInfo, TopicInfo,
};

use super::convert::{Extras, ON_CLUSTER, ON_TOPIC, Topic, Wire, fields};
use super::shape::{I8, Shape, TEXT, TEXTS, UUID, list, since, until};

pub const METADATA: Shape =
    &[list(&[since(10, UUID), TEXT]), since(4, I8), since(8, until(10, I8)), since(8, I8)];
fields!(MetadataRequest = wire::MetadataRequest {
    topics = topics, allow_auto_topic_creation = allow_auto_topic_creation [4],
} extras |wire| {
    let cluster = wire.include_cluster_authorized_operations;
    Extras { cluster, each: wire.include_topic_authorized_operations, ..Extras::default() }
});
impl Wire<Option<Vec<wire::metadata_request::MetadataRequestTopic>>> for Option<Vec<TopicRef>> {
    fn to_wire(&self, version: i16) -> Option<Vec<wire::metadata_request::MetadataRequestTopic>> {
        let topic = |topic: &TopicRef| {
            let name = matches!(topic, TopicRef::Name(_)).then(|| topic.name());
            let out = wire::metadata_request::MetadataRequestTopic::default();
            out.with_name(name).with_topic_id(topic.id())
        };
        let all = (version == 0).then(Vec::new);
        self.as_ref().map(|topics| topics.iter().map(topic).collect()).or(all)
    }
    fn from_wire(
        wire: Option<Vec<wire::metadata_request::MetadataRequestTopic>>,
        version: i16,
    ) -> Self {
        // With a topic ID, the Java client sends an empty name, and other clients send null.
        let topic = |topic: wire::metadata_request::MetadataRequestTopic| {
            TopicRef::of(&topic.name.unwrap_or_default(), &[topic.topic_id])
        };
        // Version 0 has no null list, so an empty list means all topics.
        let wire = wire.filter(|topics| version > 0 || !topics.is_empty());
        wire.map(|topics| topics.into_iter().map(topic).collect())
    }
}
fields!(MetadataResponse = wire::MetadataResponse {
    cluster_id = cluster_id, controller = controller_id, brokers = brokers, topics = topics,
} fills |out, extras| {
    if extras.cluster {
        out.cluster_authorized_operations = ON_CLUSTER;
    }
    if extras.each {
        for topic in &mut out.topics {
            topic.topic_authorized_operations = ON_TOPIC;
        }
    }
});
impl Wire<Vec<wire::metadata_response::MetadataResponseBroker>> for Vec<BrokerInfo> {
    fn to_wire(&self, version: i16) -> Vec<wire::metadata_response::MetadataResponseBroker> {
        // Omit fenced brokers, because clients connect to every broker in the list.
        let live = self.iter().filter(|broker| !broker.fenced);
        let out = live.map(|broker| {
            wire::metadata_response::MetadataResponseBroker::default()
                .with_node_id(broker.node.to_wire(version))
                .with_host(broker.endpoint.host.to_wire(version))
                .with_port(broker.endpoint.port.to_wire(version))
                .with_rack(broker.rack.to_wire(version))
        });
        out.collect()
    }
    fn from_wire(wire: Vec<wire::metadata_response::MetadataResponseBroker>, version: i16) -> Self {
        let broker = |broker: wire::metadata_response::MetadataResponseBroker| BrokerInfo {
            node: Wire::from_wire(broker.node_id, version),
            endpoint: endpoint(broker.host, broker.port),
            rack: Wire::from_wire(broker.rack, version),
            fenced: false,
        };
        wire.into_iter().map(broker).collect()
    }
}
fields!(TopicInfo = wire::metadata_response::MetadataResponseTopic {
    error = error_code, name = name, id = topic_id, partitions = partitions,
} then |out, version| {
    // Pattern subscriptions exclude topics that are marked as internal.
    let is_internal = |name: &wire::TopicName| CoordinatorKind::owns(name);
    out.is_internal = version >= 1 && out.name.as_ref().is_some_and(is_internal);
});
fields!(PartitionInfo = wire::metadata_response::MetadataResponsePartition {
    error = error_code, partition = partition_index, leader = leader_id,
    leader_epoch = leader_epoch, replicas = replica_nodes, isr = isr_nodes,
    offline = offline_replicas,
});

fn endpoint(host: kafka_protocol::protocol::StrBytes, port: i32) -> Endpoint {
    Endpoint { host: Wire::from_wire(host, 0), port: Wire::from_wire(port, 0) }
}

pub const DESCRIBE_CLUSTER: Shape = &[I8, since(1, I8), since(2, I8)];
fields!(DescribeClusterRequest = wire::DescribeClusterRequest {
    include_fenced_brokers = include_fenced_brokers [2],
} extras |wire| {
    Extras { cluster: wire.include_cluster_authorized_operations, each: false, ..Extras::default() }
});
fields!(DescribeClusterResponse = wire::DescribeClusterResponse {
    error = error_code, cluster_id = cluster_id, controller = controller_id, brokers = brokers,
} fills |out, extras| {
    if extras.cluster {
        out.cluster_authorized_operations = ON_CLUSTER;
    }
});
impl Wire<wire::describe_cluster_response::DescribeClusterBroker> for BrokerInfo {
    fn to_wire(&self, version: i16) -> wire::describe_cluster_response::DescribeClusterBroker {
        wire::describe_cluster_response::DescribeClusterBroker::default()
            .with_broker_id(self.node.to_wire(version))
            .with_host(self.endpoint.host.to_wire(version))
            .with_port(self.endpoint.port.to_wire(version))
            .with_rack(self.rack.to_wire(version))
            .with_is_fenced(self.fenced && version >= 2)
    }
    fn from_wire(
        wire: wire::describe_cluster_response::DescribeClusterBroker,
        version: i16,
    ) -> Self {
        BrokerInfo {
            node: Wire::from_wire(wire.broker_id, version),
            endpoint: endpoint(wire.host, wire.port),
            rack: Wire::from_wire(wire.rack, version),
            fenced: wire.is_fenced,
        }
    }
}

/// Version 4 and later can look up several keys (KIP-699).
pub const FIND_COORDINATOR: Shape = &[until(3, TEXT), since(1, I8), since(4, TEXTS)];
impl Wire<wire::FindCoordinatorRequest> for FindCoordinatorRequest {
    fn to_wire(&self, version: i16) -> wire::FindCoordinatorRequest {
        let mut out = wire::FindCoordinatorRequest::default();
        out.key_type = self.kind.to_wire(version);
        if version >= 4 {
            out.coordinator_keys = self.keys.iter().map(|key| key.to_wire(version)).collect();
        } else if let [key] = &self.keys[..] {
            out.key = key.to_wire(version);
        }
        out
    }
    fn from_wire(wire: wire::FindCoordinatorRequest, version: i16) -> Self {
        let keys = if version >= 4 { wire.coordinator_keys } else { vec![wire.key] };
        FindCoordinatorRequest {
            kind: Wire::from_wire(wire.key_type, version),
            keys: keys.into_iter().map(|key| Wire::from_wire(key, version)).collect(),
        }
    }
}
impl Wire<wire::FindCoordinatorResponse> for FindCoordinatorResponse {
    fn to_wire(&self, version: i16) -> wire::FindCoordinatorResponse {
        let mut out = wire::FindCoordinatorResponse::default();
        let found = self.coordinators.iter().map(|found| {
            let (host, port) = match &found.endpoint {
                Some(endpoint) => (endpoint.host.to_wire(version), endpoint.port.to_wire(version)),
                None => Default::default(),
            };
            wire::find_coordinator_response::Coordinator::default()
                .with_key(found.key.to_wire(version))
                .with_error_code(found.error.to_wire(version))
                .with_node_id(found.node.to_wire(version))
                .with_host(host)
                .with_port(if found.endpoint.is_some() { port } else { -1 })
        });
        out.coordinators = found.collect();
        if version < 4
            && let Some(found) = out.coordinators.pop()
        {
            out.error_code = found.error_code;
            out.node_id = found.node_id;
            out.host = found.host;
            out.port = found.port;
        }
        out
    }
    fn from_wire(wire: wire::FindCoordinatorResponse, version: i16) -> Self {
        let found = |key, error, node: wire::BrokerId, host, port| FoundCoordinator {
            key,
            error: ErrorCode::from_code(error),
            node: NodeId(node.0),
            endpoint: (node.0 >= 0).then(|| endpoint(host, port)),
        };
        let coordinators = if version >= 4 {
            let each = wire.coordinators.into_iter().map(|one| {
                let key = Wire::from_wire(one.key, version);
                found(key, one.error_code, one.node_id, one.host, one.port)
            });
            each.collect()
        } else {
            // These versions omit the key, because the request has only one.
            vec![found("".into(), wire.error_code, wire.node_id, wire.host, wire.port)]
        };
        FindCoordinatorResponse { coordinators }
    }
}
