//! FindCoordinator (10): finds the coordinator of a group or a transactional id.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::error::ErrorCode;
use crate::ids::{Endpoint, NodeId};

/// The kinds of coordinators.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CoordinatorKind {
    /// The group is stored in a partition of `__consumer_offsets`.
    Group,
    /// The transactional id is stored in a partition of `__transaction_state`.
    Transaction,
}

impl CoordinatorKind {
    /// Returns the name of the coordinator's internal topic.
    #[must_use]
    pub const fn topic(self) -> &'static str {
        match self {
            CoordinatorKind::Group => "__consumer_offsets",
            CoordinatorKind::Transaction => "__transaction_state",
        }
    }

    /// Returns whether `topic` is the internal topic of a coordinator.
    #[must_use]
    pub fn owns(topic: &str) -> bool {
        [CoordinatorKind::Group, CoordinatorKind::Transaction]
            .iter()
            .any(|kind| kind.topic() == topic)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindCoordinatorRequest {
    /// `None` for an unsupported key type, such as share groups (KIP-932).
    pub kind: Option<CoordinatorKind>,
    /// Group ids or transactional ids (KIP-699).
    pub keys: Vec<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindCoordinatorResponse {
    /// In request order.
    pub coordinators: Vec<FoundCoordinator>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FoundCoordinator {
    pub key: Arc<str>,
    /// COORDINATOR_NOT_AVAILABLE while the key's partition has no leader.
    pub error: ErrorCode,
    /// [`NodeId::NONE`] on error.
    pub node: NodeId,
    /// `None` on error.
    pub endpoint: Option<Endpoint>,
}
