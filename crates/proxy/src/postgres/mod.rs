//! The proxy for version 3 of PostgreSQL's protocol.

mod connection;
mod context;
mod errors;
mod message;
mod outside;
mod portal;
mod settings;
mod startup;
#[cfg(test)]
mod tests;
mod transaction;
mod values;

pub use startup::{refuse, serve};
