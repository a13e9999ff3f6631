//! Tests an unmodified application against served clusters: the code behind `sim test`.
//!
//! One half runs processes. `spec` reads the options, and `inputs` builds the records. A `trial`
//! connects the application to a `cluster`, a `source`, a `sink` and each `dependency`, injects
//! each `fault`, and records a `history` with each `call`. `search` runs the trials.
//!
//! The other half consists of pure functions of histories. Two runs without faults give the
//! `baseline` and the `roles` of tables, from which the `plan` and the `pace` follow. `verdict`
//! classifies each input, `content` compares the fields of outputs, `diagnosis` explains
//! the violation of a `claim`, `coverage` keeps the result of each fault, and `report` words them.
//! `lineage` follows an input through generated IDs. `inventory` accounts for every write, and
//! `blind_spots` for every claim. Both keep a test from holding where the verdict cannot see.
//! `discovery` chooses the topics from a first run, and `obstacle` says why such a run has failed.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

mod baseline;
#[doc(hidden)]
pub mod bench;
mod blind_spots;
mod call;
mod claim;
mod clock;
mod cluster;
mod content;
mod coverage;
mod dependency;
mod diagnosis;
mod discovery;
mod event;
mod expiry;
mod fault;
mod history;
mod inputs;
mod inventory;
mod lineage;
mod network;
mod obstacle;
mod pace;
mod plan;
mod process;
mod report;
mod roles;
mod search;
mod secrets;
mod sink;
mod source;
mod spec;
#[cfg(test)]
mod tests;
mod trial;
mod verdict;

pub use clock::ClockKind;
pub use discovery::{
    Discovery, Exit, FirstRun, Flow, InputCounts, Question, StubCall, TopicChoice, TopicRole,
    TopicUse,
};
pub use history::{
    ConnectionAttempt, ConnectionOutcome, HostPort, RequestLine, ServerKind, TrialServer,
};
pub use obstacle::{Obstacle, ObstacleKind, Setting, Step, application_error};
pub use plan::Shard;
pub use process::catch_termination;
pub use report::Outcome;
pub use search::{Console, FirstRunError, SkippableNames, first_run, search, skippable_names};
pub use spec::{SearchOptions, Spec, StoreOption, Test};
pub use trial::Note;
