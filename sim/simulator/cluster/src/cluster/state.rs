//! Reads replica and quorum state from brokers and controllers.

use seedlog::broker::Broker;
use seedlog::ids::{Offset, PartitionId};
use seedlog::raft::Raft;

/// The state of a replica on its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaState {
    pub leads: bool,
    pub follows: bool,
    pub start: Offset,
    pub high_watermark: Offset,
    pub last_stable: Offset,
    pub end: Offset,
}

/// The state of a server in the metadata quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumState {
    pub epoch: i32,
    pub end: Offset,
    pub high_watermark: Offset,
}

#[must_use]
pub fn quorum(raft: &Raft) -> QuorumState {
    QuorumState {
        epoch: raft.epoch().0,
        end: raft.end_offset(),
        high_watermark: raft.high_watermark(),
    }
}

#[must_use]
pub fn replica(broker: &Broker, id: PartitionId) -> Option<ReplicaState> {
    let replica = broker.replica(id)?;
    Some(ReplicaState {
        leads: replica.leads(),
        follows: replica.follows().is_some(),
        start: replica.log().start_offset(),
        high_watermark: replica.high_watermark(),
        last_stable: replica.last_stable_offset(),
        end: replica.log().end_offset(),
    })
}
