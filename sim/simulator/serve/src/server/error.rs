//! The errors of the server and the proxy.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use seedlog::ids::NodeId;
use seedlog_wire::CodecError;

/// Why the server or one of its clusters cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    Io(io::Error),
    /// The reason from `Session::boot`, which is exported and returns text.
    #[error("{0}")]
    Boot(String),
    /// The reason from `RegistryServer::start`, which is exported and returns text.
    #[error("{0}")]
    Registry(String),
    /// The response of the control API to the creation of the first cluster.
    #[error("{reason}")]
    FirstCluster { reason: String },
    #[error("cannot start the server: {source}")]
    Runtime { source: io::Error },
    #[error("cannot listen: {source}")]
    NoControlPort { source: io::Error },
    #[error("cannot start a thread: {source}")]
    Thread { source: io::Error },
    #[error("the cluster panicked while it booted")]
    Panicked,
    #[error(
        "{}: cannot be written: {source}; choose a file in a writable directory",
        .path.display()
    )]
    UnwritableRecording { path: PathBuf, source: io::Error },
    #[error("port {first} leaves no room for b{broker}; choose a lower one")]
    PortTooHigh { first: u16, broker: u32 },
    #[error("port {port} is in use; stop its user, or choose another with {option}")]
    PortInUse { port: u16, option: &'static str },
    #[error("cannot listen on {address}: {source}")]
    Bind { address: SocketAddr, source: io::Error },
}

/// The exported API reports errors as text.
impl From<ServerError> for String {
    fn from(error: ServerError) -> String {
        error.to_string()
    }
}

/// Why the bytes on a connection are not a Kafka frame.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("the client uses TLS; set security.protocol=PLAINTEXT")]
    Tls,
    #[error("the client speaks HTTP; use the control address")]
    Http,
    #[error("a request of {size} bytes is outside the limit of {max}")]
    InvalidSize { size: i32, max: usize },
}

/// Why the proxy cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// The reason from a method of `Backend`, which is exported and returns text.
    #[error("{0}")]
    Backend(String),
    #[error("the proxy cannot relay a message: {0}")]
    Codec(#[from] CodecError),
    #[error("cannot connect to {address}: {source}")]
    Unreachable { address: SocketAddr, source: io::Error },
    #[error("a broker sent a response without a request")]
    UnexpectedResponse,
    #[error("broker {node} joined the cluster during the test")]
    NewBroker { node: NodeId },
}

/// The exported API reports errors as text.
impl From<ProxyError> for String {
    fn from(error: ProxyError) -> String {
        error.to_string()
    }
}
