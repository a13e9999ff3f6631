//! The proxy for version 3 of PostgreSQL's protocol.

mod changes;
mod connection;
mod context;
mod errors;
mod message;
mod outside;
mod portal;
mod replication;
mod settings;
mod startup;
#[cfg(test)]
mod tests;
mod transaction;
mod values;

pub use startup::{refuse, serve};
