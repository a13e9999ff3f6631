//! Kafka clients: producer, consumer and admin. Each is a state machine that an application calls
//! with an [`Op`](crate::op::Op).
//!
//! [`metadata`] caches the cluster metadata, `network` manages the connections, and `coordinator`
//! finds the group or transaction coordinator. Outcomes are exact: a call that returns `Failed` had
//! no effect, and a call that returns `Unknown` may have had one.

pub mod admin;
pub mod app;
pub mod compression;
pub mod consumer;
mod coordinator;
mod errors;
pub mod metadata;
mod network;
pub mod producer;
#[cfg(test)]
mod testing;

pub use admin::{Admin, AdminSetup};
pub use app::{App, AppSetup};
pub use consumer::{Consumer, ConsumerSetup, GroupSetup};
pub use producer::{Producer, ProducerSetup};

/// The connection space of a client that is the only client in its process.
pub const SPACE: u8 = 1;
