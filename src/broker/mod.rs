//! The process that serves clients. It follows the metadata quorum, hosts partition replicas and
//! handles requests for the partitions that it leads.
//!
//! The broker consists of components. Each component owns its state, and its functions borrow any
//! other state that they use:
//!
//! - `node`: the broker's identity, its registration and the metadata that it has applied. Every
//!   component may read it. `controller_requests` keeps the registration alive.
//! - `partitions`, with `hosting`, `maintenance` and `checkpoint`: the local replicas.
//! - `produce`, `fetch`, `lookup` and `offsets`: request handlers for those replicas. Delayed
//!   requests wait in `purgatory`.
//! - `fetch_sessions`: the partitions of each fetch session, and which of them are idle.
//! - `fetcher`: replica fetchers, one for each leader that this broker follows.
//! - `controller_requests`: requests to the active controller. `forwards`, `isr_changes` and
//!   `producer_ids` hold the pending ones.
//! - `access`: authentication and authorization of client connections.
//! - `throttle`: enforcement of the clients' byte-rate quotas.
//! - `coordination`: the coordinators hosted on this broker.
//! - `transaction`: transaction markers, and adding partitions to transactions (KIP-890).
//!
//! `component` defines the trait that the components share. Only `process` has access to all of
//! them. It dispatches each input to one component and then *settles*: it acts on newly committed
//! metadata, completes delayed requests, and sends replica fetches and controller requests. As a
//! result, all effects of a step are emitted in that step, in a fixed order.

mod access;
mod checkpoint;
mod component;
mod configs;
mod controller_channel;
mod controller_requests;
mod coordination;
mod fetch;
mod fetch_sessions;
mod fetcher;
mod forwards;
mod hosting;
mod isr_changes;
mod lifecycle;
mod lookup;
mod maintenance;
mod metadata_api;
mod metadata_log;
mod node;
mod offsets;
mod overview;
mod partitions;
mod process;
mod produce;
mod producer_ids;
mod purgatory;
mod quotas;
mod recovery;
mod retries;
mod shutdown;
mod throttle;
mod transaction;

use alloc::sync::Arc;

use crate::config::{BrokerConfig, ServerConfig};

pub use process::Broker;

/// The configuration that a broker starts with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerSetup {
    pub server: Arc<ServerConfig>,
    pub broker: BrokerConfig,
}
