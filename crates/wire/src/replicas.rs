//! AlterPartitionReassignments (45), ListPartitionReassignments (46) and UnregisterBroker (64).

use kafka_protocol::messages as wire;
use kafka_protocol::messages::alter_partition_reassignments_request as altered;
use kafka_protocol::messages::alter_partition_reassignments_response as results;
use kafka_protocol::messages::list_partition_reassignments_request as requested;
use kafka_protocol::messages::list_partition_reassignments_response as ongoing;
use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicName};
use seedlog::message::admin::{
    AlterReassignmentsRequest, AlterReassignmentsResponse, ListReassignmentsRequest,
    ListReassignmentsResponse, OngoingReassignment,
};
use seedlog::message::cluster::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use super::convert::{Wire, fields, numbers, rows, topics};
use super::shape::{I8, I32, I32S, Shape, TEXT, list, since};

pub const ALTER_PARTITION_REASSIGNMENTS: Shape =
    &[I32, since(1, I8), list(&[TEXT, list(&[I32, I32S])])];
impl Wire<wire::AlterPartitionReassignmentsRequest> for AlterReassignmentsRequest {
    fn to_wire(&self, version: i16) -> wire::AlterPartitionReassignmentsRequest {
        wire::AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.timeout.to_wire(version))
            .with_allow_replication_factor_change(version < 1 || self.allow_factor_change)
            .with_topics(self.partitions.to_wire(version))
    }
    fn from_wire(wire: wire::AlterPartitionReassignmentsRequest, version: i16) -> Self {
        AlterReassignmentsRequest {
            timeout: Wire::from_wire(wire.timeout_ms, version),
            allow_factor_change: wire.allow_replication_factor_change,
            partitions: Wire::from_wire(wire.topics, version),
        }
    }
}
fields!(AlterReassignmentsResponse = wire::AlterPartitionReassignmentsResponse {
    error = error_code, partitions = responses,
});
rows! {
    (TopicName, i32, Option<Vec<NodeId>>) = altered::ReassignableTopic { name, partitions }
        / altered::ReassignablePartition { 1 = partition_index, 2 = replicas };
    (TopicName, i32, ErrorCode) = results::ReassignableTopicResponse { name, partitions }
        / results::ReassignablePartitionResponse { 1 = partition_index, 2 = error_code };
}

pub const LIST_PARTITION_REASSIGNMENTS: Shape = &[I32, list(&[TEXT, I32S])];
fields!(ListReassignmentsRequest = wire::ListPartitionReassignmentsRequest {
    partitions = topics,
});
numbers! {
    (TopicName, i32) = requested::ListPartitionReassignmentsTopics { name, partition_indexes };
}
fields!(ListReassignmentsResponse = wire::ListPartitionReassignmentsResponse {
    error = error_code, partitions = topics,
});
topics!(OngoingReassignment = ongoing::OngoingTopicReassignment { name, partitions }
/ ongoing::OngoingPartitionReassignment {
    partition = partition_index, replicas = replicas, adding = adding_replicas,
    removing = removing_replicas,
});

pub const UNREGISTER_BROKER: Shape = &[I32];
fields!(UnregisterBrokerRequest = wire::UnregisterBrokerRequest { node = broker_id });
fields!(UnregisterBrokerResponse = wire::UnregisterBrokerResponse { error = error_code });
