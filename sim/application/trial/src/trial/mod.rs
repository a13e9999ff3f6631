//! Runs the application against a fresh cluster, and records its history.
//!
//! The `machine` makes every decision, and has no I/O. The `driver` connects it to processes, a
//! cluster and proxies. A trial ends with a `record`, or with an `error` that stops the test.
//! With the simulated clock, all of that runs in a `fork`, and is a function of a `seed`.

mod context;
mod driver;
mod error;
mod fork;
// The real clock measures the user's budget. The machine knows only the application's time.
#[deny(clippy::disallowed_types, clippy::disallowed_methods)]
mod machine;
mod run;
mod seed;
#[cfg(test)]
mod tests;

use seedlog_judge::trial as record;

pub use context::{Context, Shared};
pub use driver::{run_integration_tests, run_setup};
pub use error::Fatal;
pub use machine::{Hint, silent_member};
#[cfg(test)]
pub use record::Observations;
pub use record::{End, Finished, Job, Miss, Note, State};
pub use run::{
    Schedule, run_for_discovery, run_to_fill_cache, run_with_faults, run_without_faults,
};
pub use seed::Seed;
