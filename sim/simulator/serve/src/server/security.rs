//! The interface through which a caller adds TLS and SASL to the ports of a cluster. Neither
//! reaches the session, so a recording has no passwords, and is the same as without them.

use std::pin::Pin;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Yields the decrypted stream, or `None` if the connection must close.
pub type Handshake<'a> = Pin<Box<dyn Future<Output = Option<Box<dyn Stream>>> + Send + 'a>>;

pub trait Security: Send + Sync {
    fn handshake(&self, stream: TcpStream) -> Handshake<'_>;

    fn login(&self) -> Box<dyn Login>;
}

/// The SASL state of one connection.
pub trait Login: Send {
    /// Responds to a frame, or returns `None` if it is for the cluster.
    fn respond(&mut self, frame: &Bytes) -> Option<LoginResponse>;
}

pub struct LoginResponse {
    /// A frame with its length prefix, or nothing.
    pub bytes: Bytes,
    /// Whether the connection closes afterward.
    pub is_refusal: bool,
}
