//! Proxies for PostgreSQL, HTTP and TCP that let a test observe, delay and fail each request.
//!
//! This crate is internal. Use the `sim` command.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "it serves real connections"
)]

mod http;
mod intercept;
mod listener;
mod postgres;
mod socket;
mod sql;
mod tcp;
#[cfg(test)]
mod tests;

pub use http::StubResponse;
pub use intercept::*;
pub use listener::{Proxy, ServerClock, Upstream};
pub use socket::Address;
