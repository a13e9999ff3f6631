//! Who may come to a node's listeners, how, and how many; and how this process comes to others.
//! The core is told who it is that asks, and decides what he may do.
//!
//! - `listeners`: where a node listens, and what is spoken there;
//! - `acceptor`: who is let in at a listener, by `tls` and `sasl`;
//! - `connector`: the same from the other end, for nodes among themselves, clients and tools;
//! - `limits`: of connections, requests and time;
//! - `scram`: the SCRAM exchange (RFC 5802);
//! - `pem`, `subject`, `mapping`: keys, certificates, and the users that these name;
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
pub use limits::open_files;
pub use limits::{ConnectionPermit, Limits};
pub use listeners::{Listener, Protocol};
pub use stream::Writer;
