//! Tests with histories instead of processes. `sim/tests/test/` and `examples/` run real
//! applications.

pub mod calls;
mod content;
mod coverage;
pub mod diagnosis;
mod inventory;
mod lineage;
mod model;
mod no_commits;
mod plan;
pub mod production;
pub mod races;
mod service;
pub mod stores;
mod verdict;
