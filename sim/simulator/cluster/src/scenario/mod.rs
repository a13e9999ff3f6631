#![doc = include_str!("language.md")]

mod aim;
mod alias;
mod apps;
pub mod catalog;
mod changes;
pub mod claims;
pub mod client;
mod conflict;
pub mod deployment;
mod draw;
mod drawn;
mod environment;
mod fault_budget;
mod faults;
pub mod group;
mod include;
mod model;
mod named;
mod normalize;
mod notes;
mod parse;
mod phases;
mod quota;
pub mod read;
mod recovery;
mod requested_faults;
pub mod require;
pub mod script;
mod servers;
mod settings;
pub mod starter;
pub mod text;
mod topics;
pub mod transactions;
mod trigger;
mod unsimulated;
mod workload;

pub use client::{Client, CommitPosition};
pub use draw::DrawnSetting;
pub use environment::{ClockErrors, DiskTimes, Network, RatioRange};
pub use fault_budget::FaultBudget;
pub use faults::{FaultKind, FaultSource, Target};
pub use group::{CommitMode, GroupWork, MemberDelivery, Workers};
pub use model::Scenario;
pub use notes::Notes;
pub use phases::Phases;
pub use require::{Limit, Requirement};
pub use servers::{CONTROLLER_BASE, Servers};
pub use text::Error;
pub use topics::Topic;
pub use transactions::TransactionSettings;
pub use trigger::Trigger;
pub use workload::WorkloadSettings;

#[cfg(test)]
mod tests;

/// The reference of the scenario language, as `sim script` prints it.
pub const REFERENCE: &str = include_str!("language.md");
