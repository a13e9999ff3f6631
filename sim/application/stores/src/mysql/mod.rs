//! MySQL and MariaDB.
//!
//! The `store` starts a `server` from the installed `programs` to `load` the user's file, and gives
//! each trial another one with an `image` of that data. The `framing` speaks the `wire` protocol,
//! and classifies each `statement` with the `catalog` of the trial's `databases`. It records the
//! `changes` for the `reader`, which gets the `rows` of those tables through its own `client`.

mod catalog;
mod changes;
mod client;
mod databases;
mod dialect;
mod environment;
mod errors;
mod framing;
mod image;
mod load;
mod programs;
mod reader;
mod rows;
mod sequences;
mod server;
mod session;
mod statement;
mod store;
#[cfg(test)]
mod tests;
mod wire;

use crate::product::Product;

pub static MYSQL: Product = Product {
    placeholders: environment::PLACEHOLDERS,
    variables: environment::VARIABLES,
    removed_variables: &["MYSQL_UNIX_PORT"],
    ..Product::new(&seedlog_catalog::stores::MYSQL, store::prepare)
};
