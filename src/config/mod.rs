//! Settings. Names and defaults are Kafka's unless documented otherwise.
//!
//! Units appear only in the external names (`.ms`, `.bytes`). The fields use types such as
//! `Duration` instead.

#[macro_use]
mod setting;
mod access;
mod client;
pub mod known;
mod server;
#[cfg(test)]
mod tests;
mod topic;

pub use access::{AuthorizerClass, SuperUsers};
pub use client::{
    AcksSetting, AdminConfig, AppConfig, AssignmentStrategy, ConsumerConfig, Delivery,
    GroupProtocol, IsolationLevel, OffsetReset, Partitioner, ProducerCompression, ProducerConfig,
    RemoteAssignor, SequenceRestart,
};
pub use known::{Known, topic_setting};
pub use server::{
    BrokerConfig, ControllerConfig, MigrationPolicy, QuorumConfig, ServerConfig, Voter,
};
pub use setting::{
    ExtraSettings, Pair, Setting, SettingError, closest_name, is_misspelled, suggestion,
};
pub use topic::{
    BrokerCompression, CleanupPolicy, GzipLevel, Lz4Level, TimestampType, TopicConfig, ZstdLevel,
};
