//! The records of the metadata log, modeled on Kafka's
//! (`metadata/src/main/resources/common/metadata`).

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::{Acl, ScramCredential, ScramMechanism};
use crate::ids::{
    BrokerEpoch, Endpoint, Listeners, NodeId, PartitionId, ProducerId, TopicId, TopicName, Uuid,
};
use crate::message::admin::ConfigResource;
use crate::message::partition::LeaderRecovery;
use crate::message::quota::QuotaEntity;
use crate::metadata::PartitionImage;

/// One change to the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MetadataRecord {
    /// A broker registered; its epoch is this record's offset. It starts fenced.
    RegisterBroker {
        node: NodeId,
        epoch: BrokerEpoch,
        incarnation: Uuid,
        directory: Uuid,
        endpoint: Endpoint,
        listeners: Listeners,
        rack: Option<Arc<str>>,
    },
    UnregisterBroker {
        node: NodeId,
        epoch: BrokerEpoch,
    },
    /// Changes whether a registered broker is fenced or shutting down.
    BrokerChange {
        node: NodeId,
        epoch: BrokerEpoch,
        fenced: bool,
        in_controlled_shutdown: bool,
    },
    Topic {
        name: TopicName,
        id: TopicId,
    },
    RemoveTopic {
        id: TopicId,
    },
    /// A new partition with its whole state.
    Partition {
        id: PartitionId,
        state: PartitionImage,
    },
    /// Precedes the growth of an internal topic. Its keys stay in the first `count` partitions, so
    /// that coordinators can still find their records.
    Shards {
        id: TopicId,
        count: i32,
    },
    /// Changes a partition. Fields that are `None` are unchanged. The partition epoch always
    /// increases by one. The leader epoch increases if `leader` is set, even to the same broker, or
    /// if a replica is removed.
    PartitionChange {
        id: PartitionId,
        change: PartitionChange,
    },
    /// Sets a config, or removes it if `value` is `None`.
    Config {
        resource: ConfigResource,
        name: Arc<str>,
        value: Option<Arc<str>>,
    },
    /// Sets a client quota, or removes it if `value` is `None`.
    Quota {
        entity: QuotaEntity,
        name: Arc<str>,
        value: Option<Arc<str>>,
    },
    /// Adds an ACL. An ACL is identified by its content.
    AccessControlEntry {
        acl: Acl,
    },
    RemoveAccessControlEntry {
        acl: Acl,
    },
    /// Sets a user's credential for a mechanism, or removes it if `credential` is `None`.
    ScramCredential {
        user: Arc<str>,
        mechanism: ScramMechanism,
        credential: Option<ScramCredential>,
    },
    /// All producer ids below `next` are allocated (KIP-730).
    ProducerIds {
        node: NodeId,
        epoch: BrokerEpoch,
        next: ProducerId,
    },
    /// Keeps the high watermark advancing on an idle cluster (KIP-835).
    NoOp,
    /// Sets the id of a cluster that has none configured (KIP-78).
    ClusterId {
        id: Arc<str>,
    },
}

/// The changed fields of a partition. `None` means unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct PartitionChange {
    pub replicas: Option<Vec<NodeId>>,
    pub isr: Option<Vec<NodeId>>,
    pub elr: Option<Vec<NodeId>>,
    pub last_known_elr: Option<Vec<NodeId>>,
    pub leader: Option<NodeId>,
    pub recovery: Option<LeaderRecovery>,
    pub adding: Option<Vec<NodeId>>,
    pub removing: Option<Vec<NodeId>>,
}
