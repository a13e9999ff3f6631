//! Tests with histories instead of processes. `sim/tests/test/` and `examples/` run real
//! applications.

mod calls;
mod content;
mod coverage;
mod diagnosis;
mod inventory;
mod lineage;
mod model;
mod no_commits;
mod plan;
mod production;
mod races;
mod service;
mod stores;
mod verdict;
