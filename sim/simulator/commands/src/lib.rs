//! The commands of `sim` that need only the simulator.
//!
//! `seedlog-sim` adds the other commands, and `cargo sim` runs these without building the rest.
//! This crate has no stable API.

#[cfg_attr(not(feature = "cli"), allow(unused, reason = "the command line uses all of it"))]
pub mod analysis;
#[cfg(feature = "cli")]
pub mod command;

#[cfg_attr(not(feature = "cli"), allow(unused, reason = "the command line uses all of them"))]
use {
    seedlog_cluster::{app, cluster, scenario},
    seedlog_invariants as check,
    seedlog_run::{delivery, execute, fault, run},
    seedlog_world::{self as world, value},
};
