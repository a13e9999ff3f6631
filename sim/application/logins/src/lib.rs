//! TLS and SASL for the servers of a test, so that an application keeps its security settings.
//!
//! `cluster` detects both on the ports of brokers, and `sasl` accepts the logins. `tls` performs
//! handshakes with the certificates of a temporary `authority`, and `relay` does so in front of any
//! other server. `trust` gives that authority to the application. Nothing here protects anything.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_methods, reason = "it serves real clients")]

mod authority;
mod cluster;
mod der;
mod failure;
mod relay;
mod sasl;
#[cfg(test)]
mod tests;
mod tls;
mod trust;
mod trust_store;

pub use cluster::ClusterLogins;
pub use failure::LoginFailure;
pub use relay::TlsRelay;
pub use tls::Tls;
pub use trust::Trust;
