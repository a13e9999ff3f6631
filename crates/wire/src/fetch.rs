//! Fetch (1).

use std::sync::Arc;

use kafka_protocol::messages as wire;
use kafka_protocol::protocol::StrBytes;
use seedlog::ids::{BrokerEpoch, NodeId, TopicRef};
use seedlog::message::fetch::{
    AbortedTransaction, FetchPartition, FetchRequest, FetchResponse, FetchSession, FetchedPartition,
};

use super::convert::{Wire, fields, numbers, set_field, string, topics};
use super::shape::{I8, I32, I32S, I64, Shape, TEXT, UUID, list, since, until};

const PARTITION: Shape = &[I32, since(9, I32), I64, since(12, I32), since(5, I64), I32];
pub const FETCH: Shape = &[
    until(14, I32),
    I32,
    I32,
    I32,
    I8,
    since(7, I32),
    since(7, I32),
    list(&[until(12, TEXT), since(13, UUID), list(PARTITION)]),
    since(7, list(&[until(12, TEXT), since(13, UUID), I32S])),
    since(11, TEXT),
];
/// The defaults of the session fields, which older versions lack, mean that there is no session.
impl Wire<wire::FetchRequest> for FetchRequest {
    fn to_wire(&self, version: i16) -> wire::FetchRequest {
        let mut out = wire::FetchRequest::default()
            .with_max_wait_ms(self.max_wait.to_wire(version))
            .with_min_bytes(self.min_bytes.to_wire(version))
            .with_max_bytes(self.max_bytes.to_wire(version))
            .with_isolation_level(self.isolation.to_wire(version))
            .with_topics(self.partitions.to_wire(version));
        set_field!(out.replica_state, &self.replica, version, 15);
        set_field!(out.rack_id, &self.rack, version, 11);
        if let Some(session) = &self.session
            && version >= 7
        {
            out.session_id = session.id;
            out.session_epoch = session.epoch;
            out.forgotten_topics_data = session.forgotten.to_wire(version);
        }
        out
    }

    fn from_wire(wire: wire::FetchRequest, version: i16) -> Self {
        let id = wire.session_id;
        let epoch = wire.session_epoch;
        let forgotten = Wire::from_wire(wire.forgotten_topics_data, version);
        let has_session = (id, epoch) != (0, FetchSession::CLOSE);
        FetchRequest {
            replica: Wire::from_wire(wire.replica_state, version),
            max_wait: Wire::from_wire(wire.max_wait_ms, version),
            min_bytes: Wire::from_wire(wire.min_bytes, version),
            max_bytes: Wire::from_wire(wire.max_bytes, version),
            isolation: Wire::from_wire(wire.isolation_level, version),
            partitions: Wire::from_wire(wire.topics, version),
            rack: Wire::from_wire(wire.rack_id, version),
            client_id: None,
            session: has_session.then_some(FetchSession { id, epoch, forgotten }),
        }
    }
}

numbers! {
    (TopicRef, i32) = wire::fetch_request::ForgottenTopic { topic, partitions, topic_id };
}

/// KIP-392. An empty rack ID means that the client has no rack.
impl Wire<StrBytes> for Option<Arc<str>> {
    fn to_wire(&self, _version: i16) -> StrBytes {
        string(self.as_deref().unwrap_or_default())
    }

    fn from_wire(wire: StrBytes, _version: i16) -> Self {
        (!wire.is_empty()).then(|| wire.as_str().into())
    }
}
/// KIP-903. Replicas use the latest version, so a replica ID in an older one counts as a client.
impl Wire<wire::fetch_request::ReplicaState> for Option<(NodeId, BrokerEpoch)> {
    fn to_wire(&self, version: i16) -> wire::fetch_request::ReplicaState {
        let out = wire::fetch_request::ReplicaState::default();
        let Some((node, epoch)) = self else { return out };
        out.with_replica_id(node.to_wire(version)).with_replica_epoch(epoch.to_wire(version))
    }
    fn from_wire(wire: wire::fetch_request::ReplicaState, version: i16) -> Self {
        let node: Option<NodeId> = Wire::from_wire(wire.replica_id, version);
        node.map(|node| (node, BrokerEpoch(wire.replica_epoch)))
    }
}
topics!(FetchPartition = wire::fetch_request::FetchTopic { topic, partitions, topic_id }
/ wire::fetch_request::FetchPartition {
    partition = partition, current_leader_epoch = current_leader_epoch [9],
    fetch_offset = fetch_offset, last_fetched_epoch = last_fetched_epoch [12],
    log_start_offset = log_start_offset [5], max_bytes = partition_max_bytes,
});
fields!(FetchResponse = wire::FetchResponse {
    error = error_code [7],
    partitions = responses,
    throttle_time = throttle_time_ms,
    session_id = session_id [7],
});
topics!(FetchedPartition =
wire::fetch_response::FetchableTopicResponse { topic, partitions, topic_id }
/ wire::fetch_response::PartitionData {
    partition = partition_index, error = error_code, high_watermark = high_watermark,
    last_stable_offset = last_stable_offset, log_start_offset = log_start_offset,
    diverging = diverging_epoch [12], current_leader = current_leader [12],
    aborted = aborted_transactions, records = records,
    preferred_read_replica = preferred_read_replica [11],
});
fields!(AbortedTransaction = wire::fetch_response::AbortedTransaction {
    producer_id = producer_id, first_offset = first_offset,
});
// Clients treat null and an empty list the same.
impl Wire<Option<Vec<wire::fetch_response::AbortedTransaction>>> for Vec<AbortedTransaction> {
    fn to_wire(&self, version: i16) -> Option<Vec<wire::fetch_response::AbortedTransaction>> {
        Some(self.to_wire(version))
    }
    fn from_wire(
        wire: Option<Vec<wire::fetch_response::AbortedTransaction>>,
        version: i16,
    ) -> Self {
        Wire::from_wire(wire.unwrap_or_default(), version)
    }
}
