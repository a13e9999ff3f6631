//! Proxies for PostgreSQL, HTTP and TCP that let a test observe, delay and fail each request.
//!
//! This crate is internal. Use the `sim` command.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "it serves real connections"
)]

mod framing;
mod http;
pub mod http1;
mod intercept;
mod listener;
mod postgres;
mod socket;
mod sql;
mod tcp;
#[cfg(test)]
mod tests;

pub use framing::Framing;
pub use http::{Exchange, Incoming, StubResponse, exchanges, read_request, serve_from_session};
pub use intercept::*;
pub use listener::{Proxy, ServerClock, Upstream};
pub use socket::{
    Address, Link, MAX_MESSAGE, Peer, Socket, TLS_HANDSHAKE, Waiter, invalid, lock, too_large,
};
pub use sql::{Access, accesses, locks_rows};
pub use tcp::resp;
