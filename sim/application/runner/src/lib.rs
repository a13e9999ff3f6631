//! Tests an unmodified application against served clusters: the code behind `sim test`.
//!
//! `search` chooses and runs the trials, and `report` words their `results`. A `recording` saves
//! the trials, and `doctor` tries what they need from the machine.
//!
//! `seedlog-spec` reads the options, and `seedlog-trial` runs one trial. The plan, the verdict and
//! the diagnosis are pure functions of histories, in `seedlog-judge`.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

#[doc(hidden)]
pub mod bench;
mod doctor;
mod recording;
mod report;
mod results;
mod search;

#[cfg(test)]
use seedlog_judge::fixtures;
use seedlog_judge::{
    baseline, blind_spots, call, claim, clock, conclusion, coverage, diagnosis, digest, event,
    expiry, extra_success, fault, fault_free, health, history, instance, invariant, inventory,
    model, pace, plan, proposal, reactions, review, rules, scope, text, transcript, undecided,
    unsatisfied, untested, verdict,
};
use seedlog_logs::{logged_error, secrets};
use seedlog_spec::{code, debugger, recorder, resume, spec};
use seedlog_trial::{
    cluster, dependency, discovery, fingerprint, inputs, integration, network, obstacle, process,
    start_cache, trial,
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
pub use recording::{RecordingError, finish_recording, judge_recording, start_recording};
pub use report::{Effects, Outcome, ShardError, merge_shards};
pub use resume::Resume;
pub use search::{
    Console, Discovery, FirstRunError, first_run, image_variables, integration_run, search,
    try_inputs,
};
pub use secrets::SecretDetector;
pub use spec::{ContainerOptions, Spec, StoreOption, Test, skippable_names, test_file_schema};
pub use trial::Note;
