//! The decisions of `sim test`, as pure functions of recorded trials.
//!
//! This crate does no I/O and reads no clock. `seedlog-trial` runs the application, and passes
//! each finished [`trial`] here.
//!
//! - **The record.** A [`history`] has each [`event`] and each [`call`] of a trial. [`tokens`]
//!   identify the inputs in any output, and [`fields`] splits an output into comparable values.
//! - **The expectation.** Two runs without faults give the [`baseline`], whose [`model`] gives
//!   each topic, table and field a role by one of the [`rules`]. [`text`] splits their names.
//!   [`fault_free`] finds the violations in those runs themselves. Their copies are `serial`, and
//!   competing ones must not have an [`extra_success`].
//! - **The user's rules.** Each [`invariant`] is a query, and an input may have another right
//!   [`outcome`]. [`overwrites`] finds the rows that later inputs replace. [`untested`] and
//!   [`unsatisfied`] find the rules and the steps that have tested nothing.
//! - **The search.** The baseline determines each [`fault`] of the [`plan`], and the [`pace`] of
//!   the inputs. [`coverage`] keeps the result of each fault.
//! - **The result.** [`verdict`] classifies each input, [`content`] compares the fields of outputs,
//!   and [`diagnosis`] explains the violation of a [`claim`]. A [`review`] has these for a trial.
//!   [`intent`] has the default claims, and [`health`] the symptoms that have harmed no input.
//! - **The limits.** [`inventory`] accounts for every write, and [`blind_spots`] for every claim.
//!   Both make a test [`undecided`] if the verdict could miss a violation.
//! - **The [`conclusion`].** It alone can construct a pass.
//!
//! This crate is internal and has no stable API. Use the `sim` command.

pub mod baseline;
pub mod blind_spots;
mod broadcast;
pub mod call;
pub mod claim;
pub mod clock;
pub mod conclusion;
pub mod content;
mod copies;
pub mod coverage;
pub mod diagnosis;
pub mod digest;
pub mod event;
pub mod expiry;
pub mod extra_success;
pub mod fault;
pub mod fault_free;
pub mod fields;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod health;
pub mod history;
pub mod instance;
pub mod intent;
pub mod invariant;
pub mod inventory;
pub mod lines;
pub mod model;
pub mod outcome;
pub mod overwrites;
pub mod pace;
pub mod plan;
pub mod proposal;
pub mod reactions;
pub mod recovery;
pub mod review;
pub mod rules;
pub mod scope;
mod serial;
mod survey;
#[cfg(test)]
mod tests;
pub mod text;
pub mod tokens;
pub mod transcript;
pub mod trial;
pub mod undecided;
pub mod unsatisfied;
pub mod untested;
pub mod verdict;

fn number(count: usize) -> u64 {
    count.try_into().unwrap_or(u64::MAX)
}
