//! Gives each trial a copy of a PostgreSQL database, and reads its tables.
//!
//! A `server` is either named by a `url`, or `private`: it then runs the installed `programs` in a
//! temporary `directory`, and has to `load` a file. A `run` owns the databases of one test on that
//! server. Each `database` is a copy of the run's template, and its `reader` returns the tables of
//! the `catalog` that have changed.
//!
//! A trial's copy of a private database has its own `postmaster`, which starts from a `snapshot`
//! and uses the trial's clock. The `waits` for any other server hold that clock. A crash ends the
//! `availability` of the server, and loses what its paused `wal_writer` has not written.
//!
//! The `scope` of a copy refuses the `sql` that would reach outside it, with the help of the
//! `objects` in its catalog. `script` does that for the file, and `original` notices writes to the
//! user's own database.
//!
//! A `session` runs the statements of a test file.
//!
//! All calls block. An error is one line for the user, and contains no password.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs a real server")]

mod availability;
mod catalog;
mod client;
mod database;
mod directory;
mod error;
mod load;
mod objects;
mod original;
mod password;
mod postmaster;
mod private;
mod programs;
mod reader;
mod run;
mod scope;
mod script;
mod server;
mod session;
mod snapshot;
pub mod sql;
#[cfg(test)]
mod tests;
mod url;
mod waits;
mod wal_writer;

pub use availability::Permit;
pub use catalog::Column;
pub use client::{AUTH_OK, AUTH_SASL_FINAL, Address};
pub use database::Database;
pub use objects::{Object, Objects};
pub use original::NewRows;
pub use reader::Table;
pub use scope::{Refusal, Scope};
pub use server::Server;
pub use session::{QueryError, ResultColumn, ResultSet, SqlSession, ValueKind};

/// Starts the name of each database that a test creates.
const PREFIX: &str = "seedlog_test_";
/// Names the directory with the programs of a private server.
const VARIABLE: &str = "SEEDLOG_POSTGRES_BIN";
/// The oldest major version that is supported.
const MIN_VERSION: usize = 13;
