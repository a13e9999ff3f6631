//! The metadata quorum's APIs: Vote (52), BeginQuorumEpoch (53), EndQuorumEpoch (54), FetchSnapshot
//! (59), and Fetch (1) as controllers serve it.
//!
//! All nodes of a cluster run the same release, so only the latest version of each is supported.
//! The cluster ID is omitted, because broker registration checks it. The leader's endpoints are
//! omitted, because all nodes are configured with them.

use kafka_protocol::messages as wire;
use kafka_protocol::messages::{
    begin_quorum_epoch_request as begin, end_quorum_epoch_request as end, fetch_request as fetch,
    fetch_response as fetched, fetch_snapshot_request as snapshot, fetch_snapshot_response as part,
    vote_request as vote,
};
use seedlog::error::ErrorCode;
use seedlog::ids::{LogPoint, NodeId, Offset, QuorumEpoch};
use seedlog::message::raft::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest,
    EndQuorumEpochResponse, FetchSnapshotRequest, FetchSnapshotResponse, QuorumFetchRequest,
    QuorumFetchResponse, ReplicaKey, VoteRequest, VoteResponse,
};

use super::convert::{Wire, joined, string};
use super::overview::QUORUM_LOG;
use super::shape::{I8, I16, I32, I64, Shape, TEXT, UUID, list, structure};

/// Kafka's topic ID of the metadata log.
const QUORUM_LOG_ID: uuid::Uuid = uuid::Uuid::from_u128(1);

fn name() -> wire::TopicName {
    string(QUORUM_LOG).into()
}

/// Extracts the single partition that a quorum message contains.
macro_rules! single {
    ($topics:expr) => {
        $topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default()
    };
}

fn key(node: NodeId, directory: uuid::Uuid) -> ReplicaKey {
    ReplicaKey { node, directory: Wire::from_wire(directory, 0) }
}

fn known(leader: wire::BrokerId) -> Option<NodeId> {
    Wire::from_wire(leader, 0)
}

const ENDPOINTS: Shape = &[TEXT, TEXT, I16];

pub const VOTE: Shape =
    &[TEXT, I32, list(&[TEXT, list(&[I32, I32, I32, UUID, UUID, I32, I64, I8])])];
impl Wire<wire::VoteRequest> for VoteRequest {
    fn to_wire(&self, version: i16) -> wire::VoteRequest {
        let partition = vote::PartitionData::default()
            .with_replica_epoch(self.epoch.0)
            .with_replica_id(self.candidate.node.to_wire(version))
            .with_replica_directory_id(self.candidate.directory.to_wire(version))
            .with_voter_directory_id(self.voter.directory.to_wire(version))
            .with_last_offset_epoch(self.last.epoch.to_wire(version))
            .with_last_offset(self.last.offset.to_wire(version))
            .with_pre_vote(self.pre_vote);
        let topic = vote::TopicData::default().with_topic_name(name());
        wire::VoteRequest::default()
            .with_voter_id(self.voter.node.to_wire(version))
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::VoteRequest, version: i16) -> Self {
        let voter = Wire::from_wire(wire.voter_id, version);
        let data = single!(wire.topics);
        VoteRequest {
            epoch: QuorumEpoch(data.replica_epoch),
            candidate: key(Wire::from_wire(data.replica_id, version), data.replica_directory_id),
            voter: key(voter, data.voter_directory_id),
            last: LogPoint {
                epoch: Wire::from_wire(data.last_offset_epoch, version),
                offset: Offset(data.last_offset),
            },
            pre_vote: data.pre_vote,
        }
    }
}

pub const BEGIN_QUORUM_EPOCH: Shape =
    &[TEXT, I32, list(&[TEXT, list(&[I32, UUID, I32, I32])]), list(ENDPOINTS)];
impl Wire<wire::BeginQuorumEpochRequest> for BeginQuorumEpochRequest {
    fn to_wire(&self, version: i16) -> wire::BeginQuorumEpochRequest {
        let partition = begin::PartitionData::default()
            .with_voter_directory_id(self.voter.directory.to_wire(version))
            .with_leader_id(self.leader.to_wire(version))
            .with_leader_epoch(self.epoch.0);
        let topic = begin::TopicData::default().with_topic_name(name());
        wire::BeginQuorumEpochRequest::default()
            .with_voter_id(self.voter.node.to_wire(version))
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::BeginQuorumEpochRequest, version: i16) -> Self {
        let voter = Wire::from_wire(wire.voter_id, version);
        let data = single!(wire.topics);
        BeginQuorumEpochRequest {
            epoch: QuorumEpoch(data.leader_epoch),
            leader: Wire::from_wire(data.leader_id, version),
            voter: key(voter, data.voter_directory_id),
        }
    }
}

pub const END_QUORUM_EPOCH: Shape =
    &[TEXT, list(&[TEXT, list(&[I32, I32, I32, list(&[I32, UUID])])]), list(ENDPOINTS)];
impl Wire<wire::EndQuorumEpochRequest> for EndQuorumEpochRequest {
    fn to_wire(&self, version: i16) -> wire::EndQuorumEpochRequest {
        let partition = end::PartitionData::default()
            .with_leader_id(self.leader.to_wire(version))
            .with_leader_epoch(self.epoch.0)
            .with_preferred_candidates(self.preferred.to_wire(version));
        let topic = end::TopicData::default().with_topic_name(name());
        wire::EndQuorumEpochRequest::default()
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::EndQuorumEpochRequest, version: i16) -> Self {
        let data = single!(wire.topics);
        EndQuorumEpochRequest {
            epoch: QuorumEpoch(data.leader_epoch),
            leader: Wire::from_wire(data.leader_id, version),
            preferred: Wire::from_wire(data.preferred_candidates, version),
        }
    }
}
impl Wire<end::ReplicaInfo> for ReplicaKey {
    fn to_wire(&self, version: i16) -> end::ReplicaInfo {
        end::ReplicaInfo::default()
            .with_candidate_id(self.node.to_wire(version))
            .with_candidate_directory_id(self.directory.to_wire(version))
    }
    fn from_wire(wire: end::ReplicaInfo, version: i16) -> Self {
        key(Wire::from_wire(wire.candidate_id, version), wire.candidate_directory_id)
    }
}

/// Converts responses that have an epoch, a leader, and optionally one more field.
macro_rules! leader_responses {
    ($($core:ident = $wire:ident, $parts:ident { $($ours:ident = $theirs:ident)? };)*) => {$(
        impl Wire<wire::$wire> for $core {
            fn to_wire(&self, version: i16) -> wire::$wire {
                let mut partition = wire::$parts::PartitionData::default()
                    .with_error_code(self.error.to_wire(version))
                    .with_leader_epoch(self.epoch.0);
                partition.leader_id = self.leader.to_wire(version);
                $(partition.$theirs = self.$ours;)?
                let topic = wire::$parts::TopicData::default().with_topic_name(name());
                wire::$wire::default()
                    .with_topics(vec![topic.with_partitions(vec![partition])])
            }
            fn from_wire(wire: wire::$wire, _version: i16) -> Self {
                let data = single!(wire.topics);
                $core {
                    error: ErrorCode::from_code(data.error_code),
                    epoch: QuorumEpoch(data.leader_epoch),
                    leader: known(data.leader_id),
                    $($ours: data.$theirs,)?
                }
            }
        }
    )*};
}
leader_responses! {
    VoteResponse = VoteResponse, vote_response { granted = vote_granted };
    BeginQuorumEpochResponse = BeginQuorumEpochResponse, begin_quorum_epoch_response {};
    EndQuorumEpochResponse = EndQuorumEpochResponse, end_quorum_epoch_response {};
}

impl Wire<wire::FetchRequest> for QuorumFetchRequest {
    fn to_wire(&self, version: i16) -> wire::FetchRequest {
        let partition = fetch::FetchPartition::default()
            .with_current_leader_epoch(self.epoch.0)
            .with_fetch_offset(self.fetch_offset.to_wire(version))
            .with_last_fetched_epoch(self.last_fetched_epoch.0)
            .with_replica_directory_id(self.replica.directory.to_wire(version))
            .with_high_watermark(self.high_watermark.to_wire(version));
        let topic = fetch::FetchTopic::default().with_topic_id(QUORUM_LOG_ID);
        let replica = fetch::ReplicaState::default();
        wire::FetchRequest::default()
            .with_replica_state(replica.with_replica_id(self.replica.node.to_wire(version)))
            .with_max_wait_ms(self.max_wait.to_wire(version))
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::FetchRequest, version: i16) -> Self {
        let replica = Wire::from_wire(wire.replica_state.replica_id, version);
        let data = single!(wire.topics);
        QuorumFetchRequest {
            replica: key(replica, data.replica_directory_id),
            epoch: QuorumEpoch(data.current_leader_epoch),
            fetch_offset: Offset(data.fetch_offset),
            last_fetched_epoch: QuorumEpoch(data.last_fetched_epoch),
            high_watermark: Offset(data.high_watermark),
            max_wait: Wire::from_wire(wire.max_wait_ms, version),
        }
    }
}
impl Wire<wire::FetchResponse> for QuorumFetchResponse {
    fn to_wire(&self, version: i16) -> wire::FetchResponse {
        let mut leader = fetched::LeaderIdAndEpoch::default().with_leader_epoch(self.epoch.0);
        leader.leader_id = self.leader.to_wire(version);
        let partition = fetched::PartitionData::default()
            .with_error_code(self.error.to_wire(version))
            .with_high_watermark(self.high_watermark.to_wire(version))
            .with_diverging_epoch(self.diverging.to_wire(version))
            .with_snapshot_id(self.snapshot.to_wire(version))
            .with_current_leader(leader)
            .with_records(Some(joined(&self.batches)));
        let topic = fetched::FetchableTopicResponse::default().with_topic_id(QUORUM_LOG_ID);
        wire::FetchResponse::default().with_responses(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::FetchResponse, version: i16) -> Self {
        let data = single!(wire.responses);
        QuorumFetchResponse {
            error: ErrorCode::from_code(data.error_code),
            epoch: QuorumEpoch(data.current_leader.leader_epoch),
            leader: known(data.current_leader.leader_id),
            high_watermark: Offset(data.high_watermark),
            diverging: Wire::from_wire(data.diverging_epoch, version),
            snapshot: Wire::from_wire(data.snapshot_id, version),
            batches: data.records.into_iter().filter(|records| !records.is_empty()).collect(),
        }
    }
}

pub const FETCH_SNAPSHOT: Shape =
    &[I32, I32, list(&[TEXT, list(&[I32, I32, structure(&[I64, I32]), I64])])];
impl Wire<wire::FetchSnapshotRequest> for FetchSnapshotRequest {
    fn to_wire(&self, version: i16) -> wire::FetchSnapshotRequest {
        let partition = snapshot::PartitionSnapshot::default()
            .with_current_leader_epoch(self.epoch.0)
            .with_snapshot_id(self.snapshot.to_wire(version))
            .with_position(self.position.to_wire(version))
            .with_replica_directory_id(self.replica.directory.to_wire(version));
        let topic = snapshot::TopicSnapshot::default().with_name(name());
        wire::FetchSnapshotRequest::default()
            .with_replica_id(self.replica.node.to_wire(version))
            .with_max_bytes(self.max_bytes.to_wire(version))
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::FetchSnapshotRequest, version: i16) -> Self {
        let data = single!(wire.topics);
        FetchSnapshotRequest {
            replica: key(Wire::from_wire(wire.replica_id, version), data.replica_directory_id),
            epoch: QuorumEpoch(data.current_leader_epoch),
            snapshot: Wire::from_wire(data.snapshot_id, version),
            position: Wire::from_wire(data.position, version),
            max_bytes: Wire::from_wire(wire.max_bytes, version),
        }
    }
}
impl Wire<wire::FetchSnapshotResponse> for FetchSnapshotResponse {
    fn to_wire(&self, version: i16) -> wire::FetchSnapshotResponse {
        let mut leader = part::LeaderIdAndEpoch::default().with_leader_epoch(self.epoch.0);
        leader.leader_id = self.leader.to_wire(version);
        let partition = part::PartitionSnapshot::default()
            .with_error_code(self.error.to_wire(version))
            .with_snapshot_id(self.snapshot.to_wire(version))
            .with_current_leader(leader)
            .with_size(self.size.to_wire(version))
            .with_position(self.position.to_wire(version))
            .with_unaligned_records(self.bytes.clone());
        let topic = part::TopicSnapshot::default().with_name(name());
        wire::FetchSnapshotResponse::default()
            .with_topics(vec![topic.with_partitions(vec![partition])])
    }
    fn from_wire(wire: wire::FetchSnapshotResponse, version: i16) -> Self {
        let data = single!(wire.topics);
        FetchSnapshotResponse {
            error: ErrorCode::from_code(data.error_code),
            epoch: QuorumEpoch(data.current_leader.leader_epoch),
            leader: known(data.current_leader.leader_id),
            snapshot: Wire::from_wire(data.snapshot_id, version),
            size: Wire::from_wire(data.size, version),
            position: Wire::from_wire(data.position, version),
            bytes: data.unaligned_records,
        }
    }
}
