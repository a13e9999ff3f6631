//! What a test of an application consists of, before any process runs.
//!
//! `spec` reads the options and the test file. A test also has the application's `code`, the
//! `probes` of its invariants, a `recorder` of its trials, a `debugger`, and what it may `resume`.
//! The parsers of the options are much code that runs once, so this crate is not optimized.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it reads real files")]

pub mod code;
pub mod debugger;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod probes;
pub mod recorder;
pub mod resume;
pub mod spec;

use seedlog_judge::{
    call, claim, clock, coverage, diagnosis, digest, fault, history, intent, invariant, pace, plan,
    scope, text, verdict,
};
use seedlog_logs::{logged_error, secrets, shell};
