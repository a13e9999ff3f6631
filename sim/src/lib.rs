//! A deterministic simulator that runs a Kafka-compatible cluster under seeded faults and checks
//! its invariants. The same scenario and seed always give the same run.
//!
//! Use this crate to test your own processor. [`check`](fn@check) runs a scenario over a range of
//! seeds in a `#[test]`. [`Simulation`] adds your own processors, feeds and invariants, to a test
//! or to the `sim` command. [`replay`] runs the recorded inputs of a real node again, which turns
//! an incident into a regression test.
//!
//! # Modules
//!
//! - [`scenario`]: the scenario language; [`value`]: values that are drawn from the seed.
//! - [`world`]: the event queue, and the simulated network, disks and clocks.
//! - [`mod@check`]: the invariant checkers.
//! - [`app`]: applications and their input.
//! - [`cluster`]: the brokers, controllers and clients of a scenario.
//! - [`fault`] and [`workload`]: generators of faults and client operations.
//! - [`delivery`]: which records were lost, duplicated or delayed.
//! - [`run`]: one run and its report.
//!
//! # Features
//!
//! `cli` (on by default) adds the `sim` command and the modules `command` and `bench`. Set
//! `default-features = false` to leave out the dependencies of the command line.

#[cfg(feature = "cli")]
pub mod bench;
#[cfg(feature = "cli")]
pub mod command;
mod simulation;

use std::ops::Range;

pub use seedlog_recording::replay;
pub use simulation::Simulation;
// For the command line, and for the tests and tools of this repository.
#[doc(hidden)]
pub use {
    seedlog_cluster::scenario,
    seedlog_commands::analysis,
    seedlog_run::{execute, print, replay},
    seedlog_world::value,
};

pub use seedlog_cluster::app;
pub use seedlog_invariants as check;
pub use seedlog_run::run;
pub use seedlog_world as world;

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
