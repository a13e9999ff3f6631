//! Tests an unmodified application against served clusters: the code behind `sim test`.
//!
//! - `spec` reads the options and the scenario, and `inputs` builds the records.
//! - A `trial` runs the application once, with up to two faults, and keeps its `history`.
//! - Two trials without faults form the `baseline`, with which the others are compared.
//! - `plan` derives each `fault` from the baseline's requests, and `search` runs the trials.
//! - `diagnosis` explains a failed trial, and `report` formats it with the `coverage`.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

mod baseline;
mod coverage;
mod diagnosis;
mod fault;
mod history;
mod inputs;
mod plan;
mod process;
mod report;
mod scheduler;
mod search;
mod secrets;
mod spec;
#[cfg(test)]
mod tests;
mod trial;

pub use process::catch_termination;
pub use report::Outcome;
pub use search::{Console, search};
pub use spec::{SearchOptions, Spec, Test};
pub use trial::Note;
