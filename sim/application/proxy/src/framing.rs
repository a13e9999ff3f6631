//! The interface between a proxy and its protocol.

use std::io;

use crate::intercept::Session;
use crate::socket::Link;

/// Divides the traffic of a protocol into requests and transactions, and relays it to a server.
///
/// For each request, it calls `describe`, `request` and `response` of a session, in this order.
pub trait Framing: Send + Sync {
    /// Serves one connection on its own thread. The link is closed afterwards, also after an error.
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()>;

    /// Tells a client that the server is unavailable, before its connection is closed.
    fn refuse(&self, _link: &Link) -> io::Result<()> {
        Ok(())
    }
}
