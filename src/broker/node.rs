//! The broker's view of itself and the cluster: its configuration, its registration state and the
//! metadata that it has applied.

use alloc::sync::Arc;

use crate::broker::BrokerSetup;
use crate::broker::lifecycle::Lifecycle;
use crate::broker::metadata_log::Metadata;
use crate::ids::{LeaderEpoch, NodeId, PartitionId, TopicRef};
use crate::metadata::Image;
use crate::record::Codecs;
use crate::rng::Rng;
use crate::time::Now;
use crate::{coordinator, replica};

/// The state that all components of a broker may read.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub setup: Arc<BrokerSetup>,
    /// The codecs that decompress batches. If `None`, compressed batches are rejected.
    pub codecs: Option<Codecs>,
    pub rng: Rng,
    pub lifecycle: Lifecycle,
    pub metadata: Metadata,
}

impl Node {
    pub(super) fn id(&self) -> NodeId {
        self.setup.server.node
    }

    pub(super) fn image(&self) -> &Arc<Image> {
        self.metadata.image()
    }

    /// Returns the context for calls to a replica.
    pub(super) fn for_replicas(&self, now: Now) -> replica::Context<'_> {
        replica::Context {
            now,
            node: self.id(),
            broker_epoch: self.lifecycle.epoch(),
            config: &self.setup.broker,
            defects: self.setup.server.defects,
            image: self.image(),
        }
    }

    /// Returns the context for calls to a coordinator.
    pub(super) fn for_coordinators(&self, now: Now) -> coordinator::Context<'_> {
        coordinator::Context {
            now,
            node: self.id(),
            image: self.image(),
            config: &self.setup.broker,
            defects: self.setup.server.defects,
        }
    }

    /// Returns the leader and leader epoch of a partition, to redirect clients that sent a request
    /// to the wrong broker (KIP-951).
    pub(super) fn leader_of(
        &self,
        topic: &TopicRef,
        partition: i32,
    ) -> Option<(NodeId, LeaderEpoch)> {
        let topic = self.image().resolve(topic)?;
        let state = self.image().partition(PartitionId { topic, partition })?;
        (state.leader != NodeId::NONE).then_some((state.leader, state.leader_epoch))
    }
}
