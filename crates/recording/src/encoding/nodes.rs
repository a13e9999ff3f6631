//! The messages between nodes, and those of the external store.

use seedlog::message::cluster::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, BrokerHeartbeatRequest,
    BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse, LogReport,
    UnregisterBrokerRequest, UnregisterBrokerResponse,
};
use seedlog::message::partition::{
    AlterPartition, AlterPartitionRequest, AlterPartitionResponse, AlteredPartition, LeaderRecovery,
};
use seedlog::message::raft::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest,
    EndQuorumEpochResponse, FetchSnapshotRequest, FetchSnapshotResponse, QuorumFetchRequest,
    QuorumFetchResponse, ReplicaKey, VoteRequest, VoteResponse,
};
use seedlog::message::store::{Apply, Change, Fence, StoreRequest, StoreResponse};

use super::{enums, structs};

enums! {
    LeaderRecovery { 0 Recovered, 1 Recovering }
    StoreRequest {
        0 Get { key }, 1 Put { request, by, key, value, fence }, 2 Apply(apply),
        3 Tokens { scopes }, 4 Claim { fences },
    }
    StoreResponse {
        0 Value(value), 1 Done, 2 Applied(values), 3 Duplicate, 4 Refused, 5 Fenced,
        6 Tokens(tokens), 7 Claimed(claimed), 8 Failed(error),
    }
}

structs! {
    BrokerRegistrationRequest {
        node, cluster_id, incarnation, directory, endpoint, listeners, rack, previous_epoch,
    }
    BrokerRegistrationResponse { error, epoch }
    BrokerHeartbeatRequest { node, epoch, metadata_offset, want_fence, want_shutdown, logs [3] }
    LogReport { leader_epoch, start, end, is_incomplete }
    BrokerHeartbeatResponse { error, caught_up, fenced, should_shutdown }
    UnregisterBrokerRequest { node }
    UnregisterBrokerResponse { error }
    AllocateProducerIdsRequest { node, epoch }
    AllocateProducerIdsResponse { error, first, count }

    AlterPartitionRequest { node, broker_epoch, partitions }
    AlterPartition { partition, leader_epoch, partition_epoch, new_isr, recovery }
    AlterPartitionResponse { error, partitions }
    AlteredPartition { partition, error, leader, leader_epoch, partition_epoch, isr, recovery }

    ReplicaKey { node, directory }
    VoteRequest { epoch, candidate, voter, last, pre_vote }
    VoteResponse { error, epoch, leader, granted }
    BeginQuorumEpochRequest { epoch, leader, voter }
    BeginQuorumEpochResponse { error, epoch, leader }
    EndQuorumEpochRequest { epoch, leader, preferred }
    EndQuorumEpochResponse { error, epoch, leader }
    QuorumFetchRequest {
        replica, epoch, fetch_offset, last_fetched_epoch, high_watermark, max_wait,
    }
    QuorumFetchResponse { error, epoch, leader, high_watermark, diverging, snapshot, batches }
    FetchSnapshotRequest { replica, epoch, snapshot, position, max_bytes }
    FetchSnapshotResponse { error, epoch, leader, snapshot, size, position, bytes }

    Apply { request, by, once, changes, fence }
    Change { key, delta, floor }
    Fence { scope, token }
}
