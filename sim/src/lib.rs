//! A deterministic simulator that runs a Kafka-compatible cluster under seeded faults and checks
//! its invariants. The same scenario and seed always give the same run.
//!
//! Use this crate to test your own processor, as `docs/how-to/test-a-processor.md` shows.
//!
//! - [`check`](fn@check) runs a scenario over a range of seeds in a `#[test]`.
//! - [`Simulation`] adds your own processors, [feeds](app::Feed) and
//!   [invariants](check::Invariant), to a test or to the `sim` command. Each run gives a
//!   [`Report`](run::Report).
//! - [`replay`](fn@replay) runs the recorded inputs of a real node again, which turns an incident
//!   into a regression test.
//!
//! Items that these pages do not show are internal, and can change in any release.
//!
//! # Features
//!
//! `cli` (on by default) adds the `sim` command and `Simulation::main`. Set
//! `default-features = false` to leave out the dependencies of the command line.

#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod bench;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod command;
mod simulation;

use std::ops::Range;

pub use seedlog_recording::{Replayed, replay};
pub use simulation::Simulation;
// For the command line, and for the tests and tools of this repository.
#[doc(hidden)]
pub use {
    seedlog_cluster::scenario,
    seedlog_commands::analysis,
    seedlog_run::{execute, print, replay},
    seedlog_world::value,
};

/// The input and the setup of a processor in a simulation.
///
/// Values have a [`ValueFormat`](app::ValueFormat). A type declares its Avro schema by implementing
/// [`Described`](app::Described).
pub mod app {
    #[doc(hidden)]
    pub use seedlog_cluster::app::*;
    pub use seedlog_cluster::app::{Described, Feed, HostSetup, ValueFormat, keyed};
}

/// Your own invariants.
pub mod check {
    #[doc(hidden)]
    pub use seedlog_invariants::*;
    pub use seedlog_invariants::{Invariant, Visible};
}

/// The result of a run.
pub mod run {
    #[doc(hidden)]
    pub use seedlog_run::run::*;
    pub use seedlog_run::run::{Finding, Report, Verdict};
}

/// Random numbers that the seed of a run determines.
pub mod world {
    pub use seedlog_world::Draw;
    #[doc(hidden)]
    pub use seedlog_world::*;
}

/// Runs a scenario over a range of seeds, for use in a `#[test]`. Accepts a scenario file, or a
/// [`Simulation`] with your own processors, feeds and invariants. `SEED=42 cargo test` runs only
/// that seed.
///
/// # Panics
/// Panics if the scenario cannot be read or a run does not hold. The message contains the report
/// and the command that reproduces the run.
pub fn check(simulation: impl Into<Simulation>, seeds: Range<u64>) {
    simulation.into().check(seeds);
}
