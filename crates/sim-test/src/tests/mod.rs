//! Tests with histories instead of processes. `sim/tests/test.rs` and `examples/` run real
//! applications.

mod builder;
mod coverage;
mod diagnosis;
mod model;
mod plan;
mod verdict;
