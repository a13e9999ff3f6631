//! Writes the test file of an application: the code behind `sim init`.
//!
//! `scan` reads the `repository` and the `libraries`, from which `hints` takes the environment and
//! `input` the possible records. `driver` runs the application isolated, and gives each result to
//! the `planner`. That completes the `setup`, and searches a valid input for each `feed`, until it
//! can write a `draft` to `files`. If it is stuck, the `interview` asks at the `terminal`.
//! The user's `integration` tests can run first, and what is `recorded` then precedes all guesses.
//! With `compose`, the processes and the servers are known from the start.
//! The `planner`, `hints`, `input` and `recorded` have no I/O, apart from the loading of schemas.
//!
//! This crate is internal. Use the `sim` command.

mod compose;
mod draft;
mod driver;
mod error;
mod feed;
mod files;
mod hints;
mod input;
mod integration;
mod interview;
mod libraries;
mod log;
mod options;
mod planner;
mod progress;
mod recorded;
mod repository;
mod scan;
mod secrets;
mod setup;
mod syntax;
mod terminal;
#[cfg(test)]
mod tests;
mod text;

pub use driver::{Written, check_edited, init};
pub use error::Error;
pub use options::Options;
