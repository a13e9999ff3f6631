//! Tests an unmodified application against served clusters: the code behind `sim test`.
//!
//! `spec` reads the options, and `inputs` builds the records. A `trial` connects the application to
//! a `cluster`, a `source`, a `sink` and each `dependency`, injects faults, and records a history.
//! It also runs the `queries` of the invariants, and reads the `files` that the application writes.
//! `search` runs the trials, and `report` words their `results`, with the place in the `code`.
//! `discovery` chooses the topics from a first run, and `obstacle` says why such a run has failed.
//! `logged_error` picks the error from a log, and `shell` quotes and fills commands.
//! The `start_cache` makes the starts of the application cheaper, and `resume` continues a search.
//! `integration` records what the user's own tests do, for `sim init`.
//! A `debugger` can attach to a replay.
//! A `recording` saves the trials, and `doctor` tries what they need from the machine.
//!
//! The plan, the verdict and the diagnosis are pure functions of histories, in `seedlog-judge`.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

#[doc(hidden)]
pub mod bench;
mod cluster;
mod code;
mod debugger;
mod dependency;
mod discovery;
mod doctor;
mod files;
mod fingerprint;
mod inputs;
mod integration;
mod logged_error;
mod network;
mod obstacle;
mod probes;
mod process;
mod queries;
mod recording;
mod report;
mod results;
mod resume;
mod search;
mod secrets;
mod shell;
mod sink;
mod source;
mod spec;
mod start_cache;
mod trial;

#[cfg(test)]
use seedlog_judge::fixtures;
use seedlog_judge::{
    baseline, blind_spots, call, claim, clock, conclusion, coverage, diagnosis, digest, event,
    expiry, extra_success, fault, fault_free, health, history, instance, intent, invariant,
    inventory, model, pace, plan, proposal, reactions, recovery, review, rules, scope, text,
    transcript, undecided, unsatisfied, untested, verdict,
};

pub use clock::ClockKind;
pub use discovery::{DiscoveredRole, Exit, FirstRun, Flow, Question, StubCall};
pub use doctor::{Capability, capabilities};
pub use history::{ConnectionOutcome, HostPort, RequestLine, TrialServer};
pub use integration::{IntegrationRun, IntegrationTests, SeenRecord, SeenRows, ServerImage};
pub use logged_error::application_error;
pub use network::{ConnectionAttempt, ServerKind};
pub use obstacle::{Obstacle, Setting, Step};
pub use plan::Shard;
pub use process::catch_termination;
pub use recording::{RecordingError, judge_recording};
pub use report::{Effects, Outcome, ShardError, merge_shards};
pub use resume::Resume;
pub use search::{
    Console, Discovery, FirstRunError, first_run, image_variables, integration_run, search,
    try_inputs,
};
pub use secrets::SecretDetector;
pub use spec::{ContainerOptions, Spec, StoreOption, Test, skippable_names, test_file_schema};
pub use trial::Note;
