//! AlterPartition (56): a leader proposes a new ISR to the controller (KIP-497, KIP-903).

use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId};

/// Whether a partition's leader is still recovering from an unclean election (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaderRecovery {
    #[default]
    Recovered,
    Recovering,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterPartitionRequest {
    pub node: NodeId,
    pub broker_epoch: BrokerEpoch,
    pub partitions: Vec<AlterPartition>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterPartition {
    pub partition: PartitionId,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// The proposed ISR, with the broker epoch of each member's last fetch. [`BrokerEpoch::NONE`]
    /// skips the epoch check.
    pub new_isr: Vec<(NodeId, BrokerEpoch)>,
    pub recovery: LeaderRecovery,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterPartitionResponse {
    /// The top-level error, such as STALE_BROKER_EPOCH or NOT_CONTROLLER.
    pub error: ErrorCode,
    pub partitions: Vec<AlteredPartition>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlteredPartition {
    pub partition: PartitionId,
    pub error: ErrorCode,
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub isr: Vec<NodeId>,
    pub recovery: LeaderRecovery,
}
