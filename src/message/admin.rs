//! Admin APIs for topics, configs, partition reassignment and leader election.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::known::Kind;
use crate::error::ErrorCode;
use crate::ids::{NodeId, TopicId, TopicName, TopicRef};
use crate::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreateTopicsRequest {
    pub timeout: Duration,
    pub validate_only: bool,
    pub topics: Vec<CreatableTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreatableTopic {
    pub name: TopicName,
    /// -1 uses the broker default, or the number of `assignments`.
    pub num_partitions: i32,
    pub replication_factor: i16,
    /// Replicas by partition index. If empty, the controller places the replicas.
    pub assignments: Vec<(i32, Vec<NodeId>)>,
    pub configs: Vec<(Arc<str>, Option<Arc<str>>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreateTopicsResponse {
    pub topics: Vec<CreatedTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreatedTopic {
    pub name: TopicName,
    pub id: TopicId,
    pub error: ErrorCode,
    pub message: Option<String>,
    pub num_partitions: i32,
    pub replication_factor: i16,
    pub configs: Vec<ConfigEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteTopicsRequest {
    pub timeout: Duration,
    pub topics: Vec<TopicRef>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteTopicsResponse {
    pub topics: Vec<DeletedTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeletedTopic {
    /// `None` if the request used an unknown id.
    pub name: Option<TopicName>,
    /// [`TopicId::ZERO`] if the request used an unknown name.
    pub id: TopicId,
    pub error: ErrorCode,
}

impl DeletedTopic {
    /// Returns an error result that identifies the topic as the request did.
    #[must_use]
    pub fn refused(topic: &TopicRef, error: ErrorCode) -> Self {
        match topic {
            TopicRef::Name(name) => {
                DeletedTopic { name: Some(name.clone()), id: TopicId::ZERO, error }
            }
            TopicRef::Id(id) => DeletedTopic { name: None, id: *id, error },
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreatePartitionsRequest {
    pub timeout: Duration,
    pub validate_only: bool,
    pub topics: Vec<CreatePartitionsTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreatePartitionsTopic {
    pub name: TopicName,
    /// The new total number of partitions.
    pub count: i32,
    /// The replicas of each new partition. If `None`, the controller places them.
    pub assignments: Option<Vec<Vec<NodeId>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CreatePartitionsResponse {
    pub topics: Vec<(TopicName, ErrorCode, Option<String>)>,
}

/// The resource that a config belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigResource {
    Topic(TopicName),
    /// One broker, or the cluster-wide default if `None`.
    Broker(Option<NodeId>),
    /// A group of any protocol (KIP-848, KIP-932, KIP-1071).
    Group(Arc<str>),
    /// A client metrics subscription (KIP-714).
    ClientMetrics(Arc<str>),
    /// The loggers of the named broker (KIP-412).
    Logger(Arc<str>),
    /// A resource of an unknown type, or a broker whose name is not a number.
    Other(i8, Arc<str>),
}

impl ConfigResource {
    pub const TOPIC: i8 = 2;
    pub const BROKER: i8 = 4;
    pub const LOGGER: i8 = 8;
    pub const CLIENT_METRICS: i8 = 16;
    pub const GROUP: i8 = 32;
    /// Kafka's ids of all known resource types.
    pub const KINDS: [i8; 5] =
        [Self::TOPIC, Self::BROKER, Self::LOGGER, Self::CLIENT_METRICS, Self::GROUP];

    /// Returns Kafka's id of the resource type.
    #[must_use]
    pub const fn kind(&self) -> i8 {
        match self {
            ConfigResource::Topic(_) => Self::TOPIC,
            ConfigResource::Broker(_) => Self::BROKER,
            ConfigResource::Logger(_) => Self::LOGGER,
            ConfigResource::ClientMetrics(_) => Self::CLIENT_METRICS,
            ConfigResource::Group(_) => Self::GROUP,
            ConfigResource::Other(kind, _) => *kind,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeConfigsRequest {
    pub resources: Vec<(ConfigResource, Option<Vec<Arc<str>>>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeConfigsResponse {
    pub resources: Vec<DescribedConfigs>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribedConfigs {
    pub resource: ConfigResource,
    pub error: ErrorCode,
    pub message: Option<String>,
    pub configs: Vec<ConfigEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConfigEntry {
    pub name: Arc<str>,
    pub value: Arc<str>,
    pub source: ConfigSource,
    pub detail: ConfigDetail,
}

/// The attributes of a config that DescribeConfigs returns in addition to its value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ConfigDetail {
    /// The value is unset or hidden.
    pub is_null: bool,
    pub read_only: bool,
    pub sensitive: bool,
    /// The value type, if known.
    pub kind: Option<Kind>,
    /// All values that are set for this config, in order of precedence.
    pub synonyms: Vec<ConfigSynonym>,
    pub documentation: Option<Arc<str>>,
}

/// A value of a config, or of one that it falls back to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ConfigSynonym {
    pub name: Arc<str>,
    pub value: Arc<str>,
    pub source: ConfigSource,
}

impl ConfigSynonym {
    #[must_use]
    pub fn new(name: &str, value: Arc<str>, source: ConfigSource) -> Self {
        ConfigSynonym { name: name.into(), value, source }
    }
}

/// The source of a config value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigSource {
    /// `DYNAMIC_TOPIC_CONFIG` (1).
    Topic,
    /// `DYNAMIC_BROKER_CONFIG` (2).
    Broker,
    /// `DYNAMIC_DEFAULT_BROKER_CONFIG` (3), which applies to all brokers.
    Brokers,
    /// `STATIC_BROKER_CONFIG` (4).
    Static,
    /// `DEFAULT_CONFIG` (5).
    Default,
    /// `DYNAMIC_BROKER_LOGGER_CONFIG` (6).
    Logger,
    /// `DYNAMIC_CLIENT_METRICS_CONFIG` (7).
    ClientMetrics,
    /// `DYNAMIC_GROUP_CONFIG` (8).
    Group,
}

/// IncrementalAlterConfigs (44). [`replacing`] converts AlterConfigs (33) to this form.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterConfigsRequest {
    pub validate_only: bool,
    pub resources: Vec<(ConfigResource, Vec<AlterConfig>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterConfig {
    pub name: Arc<str>,
    pub change: ConfigChange,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConfigChange {
    Set(Arc<str>),
    Delete,
    /// Adds to a list.
    Append(Arc<str>),
    /// Removes from a list.
    Subtract(Arc<str>),
    /// Removes all settings that the request does not name.
    DeleteOthers,
    /// An unknown operation, or one that lacks its required value.
    Invalid,
}

/// Builds the changes for AlterConfigs (33), which sets the named settings and resets all others to
/// their defaults.
#[must_use]
pub fn replacing(
    resource: ConfigResource,
    named: Vec<(Arc<str>, Arc<str>)>,
) -> (ConfigResource, Vec<AlterConfig>) {
    let set = named.into_iter().map(|(name, value)| (name, ConfigChange::Set(value)));
    let changes = set.chain([("".into(), ConfigChange::DeleteOthers)]);
    (resource, changes.map(|(name, change)| AlterConfig { name, change }).collect())
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterConfigsResponse {
    pub resources: Vec<(ConfigResource, ErrorCode, Option<String>)>,
}

/// AlterPartitionReassignments (45, KIP-455).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterReassignmentsRequest {
    pub timeout: Duration,
    /// Whether the reassignment may change the replication factor (KIP-860).
    pub allow_factor_change: bool,
    /// The target replicas of each partition. `None` cancels an ongoing reassignment.
    pub partitions: Vec<(TopicName, i32, Option<Vec<NodeId>>)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AlterReassignmentsResponse {
    pub error: ErrorCode,
    pub partitions: Vec<(TopicName, i32, ErrorCode)>,
}

/// ListPartitionReassignments (46).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListReassignmentsRequest {
    /// `None` lists all ongoing reassignments.
    pub partitions: Option<Vec<(TopicName, i32)>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListReassignmentsResponse {
    pub error: ErrorCode,
    pub partitions: Vec<OngoingReassignment>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OngoingReassignment {
    pub topic: TopicName,
    pub partition: i32,
    pub replicas: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub removing: Vec<NodeId>,
}

/// ElectLeaders (43).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ElectLeadersRequest {
    pub election: Election,
    /// `None` selects all partitions.
    pub partitions: Option<Vec<(TopicName, i32)>>,
    pub timeout: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Election {
    Preferred,
    Unclean,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ElectLeadersResponse {
    pub error: ErrorCode,
    pub partitions: Vec<(TopicName, i32, ErrorCode)>,
}
