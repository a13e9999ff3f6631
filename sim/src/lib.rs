//! A deterministic simulator that runs the seedlog core under seeded faults and checks its
//! promises.
//!
//! A scenario (the language is told in [`scenario`]) becomes a world of processes, links, disks and
//! clocks. A run leads that world from event to event: clients work, fault sources decide on
//! actions, and whatever is decided is carried out in one place, so that it can be recorded and
//! replayed. Checkers look at every event, and the account says what became of people's records.
//! Same seed, same run.
//!
//! In a test, [`check`](fn@check) runs a scenario, and [`Simulation`] one with processors, feeds
//! and invariants of your own. [`replay`] gives a node what a real one was given, so that an
//! incident stays a test.
//!
//! # The layers, from the ground up
//!
//! - `panics`: whose code panicked; [`value`]: durations, numbers and probabilities that a seed
//!   draws;
//! - [`world`]: processes, links, disks and clocks under one event queue, and the faults that can
//!   happen to them; it knows of no broker;
//! - `codecs`: compression;
//! - [`mod@check`]: the promises, each with what breaks it;
//! - [`app`]: applications and what feeds them, those that come with seedlog and a user's;
//! - [`scenario`]: the language of scenarios and scripts;
//! - [`cluster`]: the core's machines in a world, who is who, and the state that somebody outside
//!   sees;
//! - `conduct`: the rules of the protocol that each process keeps to, step by step;
//! - [`fault`]: sources of faults, and what a cluster survives;
//! - [`workload`]: what clients do;
//! - [`account`]: what became of everybody's records, in the words of Kafka's users;
//! - [`run`]: one run, from its first event to its report;
//! - [`mod@bench`], [`command`] and `simulation`: benchmarks, the command `sim`, [`Simulation`].
//!
//! Each uses those above it in this list and none below; `tests/tidy.rs` holds them to it.

pub mod account;
pub mod app;
pub mod bench;
pub mod check;
pub mod cluster;
mod codecs;
pub mod command;
mod conduct;
pub mod fault;
mod panics;
pub mod run;
pub mod scenario;
mod simulation;
pub mod value;
pub mod workload;
pub mod world;

use std::ops::Range;

pub use seedlog_recording::replay;
pub use simulation::Simulation;

/// Runs a scenario file over a range of seeds, for use in a `#[test]`; or a [`Simulation`], with
/// processors, feeds and invariants of one's own. `SEED=42 cargo test` runs that seed alone.
///
/// # Panics
/// If the scenario cannot be read, or a run is not held: with its report, and the command that
/// makes that run again.
pub fn check(simulation: impl Into<Simulation>, seeds: Range<u64>) {
    simulation.into().check(seeds);
}
