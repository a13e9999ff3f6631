//! Gives each trial a copy of a PostgreSQL database, and reads its tables.
//!
//! A `server` is either named by a `url`, or `private`: it then runs the installed `programs` in a
//! temporary `directory`, and has to `load` a file. A `run` owns the databases of one test on that
//! server. Each `database` is a copy of the run's template, and its `reader` returns the tables of
//! the `catalog` that have changed.
//!
//! All calls block. An error is one line for the user, and contains no password.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs a real server")]

mod catalog;
mod client;
mod database;
mod directory;
mod load;
mod private;
mod programs;
mod random;
mod reader;
mod run;
mod server;
#[cfg(test)]
mod tests;
mod url;

pub use catalog::Column;
pub use client::{AUTH_OK, AUTH_SASL_FINAL, Address};
pub use database::Database;
pub use reader::Table;
pub use server::Server;
