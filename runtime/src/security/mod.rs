//! Encryption, authentication and connection limits. The core receives the authenticated principal
//! and performs authorization.
//!
//! - `listeners`: the listeners of a node and their security protocols;
//! - `acceptor`: inbound connections, using `tls` and `sasl`;
//! - `connector`: outbound connections of nodes and clients;
//! - `limits`: limits on connections, requests and idle time;
//! - `validate`: checks of the settings as a whole;
//! - `pem`, `encrypted_key`, `der`, `verifier`: keys and certificates;
//! - `subject`, `mapping`: principal names;
//! - `stream`, `frames`: the byte stream, with or without TLS, and its frames.

mod acceptor;
mod connector;
mod der;
mod encrypted_key;
mod frames;
mod limits;
pub mod listeners;
mod mapping;
mod pem;
mod sasl;
mod stream;
mod subject;
mod tls;
mod validate;
mod verifier;

pub use acceptor::{Acceptor, AuthenticatedConnection};
pub use connector::{CLIENT_ID, CLIENT_SECURITY_SETTINGS, Connector, Connectors, Failure};
pub use frames::Frames;

pub use limits::{ConnectionPermit, Limits};
pub use listeners::{Listener, Protocol};
pub use stream::Writer;
pub use validate::validate;
#[cfg(feature = "cli")]
pub use validate::warn_about_unused;
