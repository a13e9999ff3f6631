//! Runs a processor as a service against a Kafka cluster. See `docs/how-to/deploy-services.md`.
//!
//! - [`Service`] runs a processor, with the settings of a [`Config`] and an optional [`Store`].
//! - [`serve`] serves your own HTTP routes until the process is told to stop.
//! - [`Producer`], [`Consumer`] and [`Topics`] are async clients.
//! - [`Brokers`] starts an in-memory cluster for tests.
//!
//! This crate also contains the `seedlog` server. It is internal, like every item that these pages
//! do not show, and can change in any release.
//!
//! # Features
//!
//! - `cli` (default): the `seedlog` command and its dependencies. The library API does not need it.
//! - `args`: the module `args`, with command line options for services.
//! - `redis`: a [`Store`] backed by Redis.

#![cfg_attr(
    not(feature = "cli"),
    allow(dead_code, reason = "only the command line uses some parts of the server modules")
)]

mod address;
mod app;
mod brokers;
mod child;
#[cfg(feature = "cli")]
mod cli;
mod client;
mod cluster;
mod config;
mod credentials;
mod descriptors;
mod disk;
mod entropy;
mod error;
mod http;
mod log;
mod mailbox;
mod metrics;
mod node;
mod providers;
mod quorum;
mod recorder;
mod security;
mod server;
mod services;
mod settings;
mod signal;
mod socket;
mod status;
mod store;

#[cfg(feature = "args")]
pub use crate::app::args;
#[cfg(feature = "redis")]
pub use crate::app::redis::Redis;
pub use crate::app::{Running, Service};
pub use crate::brokers::Brokers;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use crate::cli::main;
pub use crate::client::consumer::Consumer;
pub use crate::client::producer::{Producer, Sent, Unsent};
pub use crate::client::topics::{Topic, Topics};
pub use crate::config::Config;
pub use crate::error::{NodeError, SettingError};
pub use crate::http::{serve_listener, serve_until_shutdown as serve};
pub use crate::store::{Memory, Store, StoreFuture};
