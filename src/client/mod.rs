//! Applications, and the Kafka clients that they embed.

// Kafka clients: producer, consumer and admin. Each is a state machine that an application calls
// with an `Op`.
//
// `metadata` caches the cluster metadata, `network` manages the connections, and `coordinator`
// finds the group or transaction coordinator. Outcomes are exact: a call that returns `Failed` had
// no effect, and a call that returns `Unknown` may have had one.

#[doc(hidden)]
pub mod admin;
pub mod app;
#[doc(hidden)]
pub mod compression;
pub mod consumer;
mod coordinator;
mod errors;
#[doc(hidden)]
pub mod metadata;
mod network;
#[doc(hidden)]
pub mod producer;
#[cfg(test)]
mod testing;

#[doc(hidden)]
pub use admin::{Admin, AdminSetup};
#[doc(hidden)]
pub use app::{App, AppSetup};
#[doc(hidden)]
pub use consumer::{Consumer, ConsumerSetup, GroupSetup};
#[doc(hidden)]
pub use producer::{Producer, ProducerSetup};

/// The connection space of a client that is the only client in its process.
#[doc(hidden)]
pub const SPACE: u8 = 1;
