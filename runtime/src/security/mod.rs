//! Encryption, authentication and connection limits. The core receives the authenticated principal
//! and performs authorization.
//!
//! - `listeners`: the listeners of a node and their security protocols;
//! - `acceptor`: inbound connections, using `tls` and `sasl`;
//! - `connector`: outbound connections of nodes and clients;
//! - `limits`: limits on connections, requests and idle time;
//! - `scram`: the SCRAM exchange (RFC 5802);
//! - `pem`, `subject`, `mapping`: keys, certificates and principal names;
//! - `stream`, `frames`: the byte stream, with or without TLS, and its frames.

mod acceptor;
mod connector;
mod frames;
mod limits;
pub mod listeners;
mod mapping;
mod pem;
mod sasl;
mod scram;
mod stream;
mod subject;
mod tls;

pub use acceptor::{Acceptor, AuthenticatedConnection};
pub use connector::{CLIENT_ID, CLIENT_SECURITY_SETTINGS, Connector, Connectors, Failure};
pub use frames::Frames;
#[cfg(feature = "cli")]
pub use limits::raise_open_file_limit;
pub use limits::{ConnectionPermit, Limits};
pub use listeners::{Listener, Protocol};
pub use stream::Writer;
