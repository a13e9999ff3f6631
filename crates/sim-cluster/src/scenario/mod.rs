#![doc = include_str!("language.md")]

mod apps;
mod asks;
mod atlas;
pub mod claims;
pub mod client;
mod contradiction;
mod cue;
mod draw;
mod drawn;
mod faults;
pub mod group;
mod model;
mod named;
mod parse;
mod phases;
pub mod read;
mod recovery;
pub mod require;
pub mod script;
mod servers;
mod settings;
pub mod starter;
mod surroundings;
pub mod text;
mod topics;
pub mod transactions;
mod workload;

pub use atlas::Atlas;
pub use client::{Client, CommitPosition};
pub use cue::Cue;
pub use draw::DrawnSetting;
pub use faults::{FaultKind, FaultSource, Target};
pub use group::{CommitMode, GroupWork, MemberDelivery, Workers};
pub use model::Scenario;
pub use phases::Phases;
pub use require::{Limit, Requirement};
pub use servers::{CONTROLLER_BASE, Servers};
pub use surroundings::{ClockErrors, DiskTimes, Network, RatioRange};
pub use text::Error;
pub use topics::Topic;
pub use transactions::TransactionSettings;
pub use workload::WorkloadSettings;

#[cfg(test)]
mod tests;

/// The reference of the scenario language, as `sim script` prints it.
pub const REFERENCE: &str = include_str!("language.md");
