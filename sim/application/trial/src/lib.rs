//! Runs one trial of an application, and records its history.
//!
//! `inputs` builds the records. A `trial` connects each `process` of the application to a
//! `cluster`, a `source`, a `sink` and each `dependency`, and injects faults. It also runs the
//! `queries` of the invariants, and reads the `files` that the application writes.
//! `discovery` chooses the topics from a first run, and `obstacle` says why such a run has failed.
//! The `start_cache` makes the starts of the application cheaper, and a `fingerprint` tells whether
//! its files have changed. `integration` records what the user's own tests do, for `sim init`.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real processes")]

pub mod cluster;
mod code_files;
pub mod dependency;
pub mod discovery;
pub mod files;
pub mod fingerprint;
pub mod inputs;
pub mod integration;
pub mod network;
pub mod obstacle;
pub mod process;
pub mod queries;
pub mod sink;
pub mod source;
pub mod start_cache;
pub mod trial;

#[cfg(test)]
use seedlog_judge::fixtures;
use seedlog_judge::{
    baseline, call, claim, clock, diagnosis, event, extra_success, fault, fault_free, health,
    history, instance, invariant, model, pace, plan, recovery, rules, scope, text, transcript,
    undecided, verdict,
};
use seedlog_logs::{logged_error, secrets, shell};
use seedlog_spec::{code, debugger, probes, spec};
