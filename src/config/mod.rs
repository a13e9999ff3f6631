//! Settings. Names and defaults are Kafka's unless documented otherwise.
//!
//! Units appear only in the external names (`.ms`, `.bytes`). The fields use types such as
//! `Duration` instead.

#[macro_use]
mod setting;
mod access;
mod client;
#[doc(hidden)]
pub mod known;
mod server;
#[cfg(test)]
mod tests;
mod topic;

#[doc(hidden)]
pub use access::{AuthorizerClass, SuperUsers};
pub use client::Delivery;
#[doc(hidden)]
pub use client::{
    AcksSetting, AdminConfig, AppConfig, AssignmentStrategy, ConsumerConfig, GroupProtocol,
    IsolationLevel, OffsetReset, Partitioner, ProducerCompression, ProducerConfig, RemoteAssignor,
    SequenceRestart,
};
#[doc(hidden)]
pub use known::{Known, topic_setting};
#[doc(hidden)]
pub use server::{
    BrokerConfig, ControllerConfig, MigrationPolicy, QuorumConfig, ServerConfig, Voter,
};
#[doc(hidden)]
pub use setting::{
    ExtraSettings, Pair, Setting, SettingError, closest_name, is_misspelled, suggestion,
};
#[doc(hidden)]
pub use topic::{
    BrokerCompression, CleanupPolicy, GzipLevel, Lz4Level, TimestampType, TopicConfig, ZstdLevel,
};
