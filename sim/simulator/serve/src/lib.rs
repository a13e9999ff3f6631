//! A simulated cluster that serves real Kafka clients: the code behind `sim serve`.
//!
//! - [`Session`] is one cluster with its external clients. It does no I/O and reads no clock, so
//!   the same inputs at the same times give the same run.
//! - `rule` parses the commands that tie faults to requests, and `traffic` judges what the clients
//!   sent and received.
//! - `fetch` adds partial batches and the gaps of compaction to responses.
//! - [`recording`] stores the inputs of a session, and replays them.
//! - [`server`] connects sessions to sockets and to the wall clock, and has the control API.
//!
//! This crate is internal. Use the `sim` command.

mod fetch;
mod min_bytes;
pub mod recording;
mod rule;
pub mod server;
mod session;
mod setup;
mod traffic;

pub use fetch::SUPERSEDED_KEY;
pub use rule::{ClientEffect, ClientRule, Control, Subject, for_each_record, requests};
pub use session::{ClientSoftware, Input, Observed, Output, Session, SessionReport, Stage};
pub use setup::{Setup, server_settings};
pub use traffic::checkers;

/// The reference of rules and named faults, as `sim do --list` prints it.
pub const REFERENCE: &str = include_str!("commands.md");
