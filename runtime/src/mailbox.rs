//! The messages that a node's driver receives, the handle that sends them, and the driver's clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use seedlog::access::{ScramCredential, ScramMechanism};
use seedlog::ids::{ConnId, CorrelationId};
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::time::{Instant, Now, Timestamp};
use tokio::sync::{mpsc, oneshot};

use crate::metrics::Metrics;
use crate::status::Status;

/// A message to a node's driver.
pub enum NodeMessage {
    Input(Input),
    /// A new inbound connection.
    Accepted(ConnId, Peer),
    /// Requests the node's status.
    Inspect(oneshot::Sender<Status>),
    /// Requests the node's metrics.
    GetMetrics(oneshot::Sender<Metrics>),
    /// Requests a user's SCRAM credential.
    Credential(String, ScramMechanism, oneshot::Sender<Option<ScramCredential>>),
    /// Stops the node immediately, like a crash.
    Stop,
}

pub type Mailbox = mpsc::UnboundedSender<NodeMessage>;

/// The other end of a connection.
pub enum Peer {
    /// A node in this process, and its ID for the connection.
    Node(Mailbox, ConnId),
    /// An inbound socket. It receives responses, or `None` for a request that has no response.
    Accepted(mpsc::UnboundedSender<(CorrelationId, Option<Arc<Response>>)>),
    /// An outbound socket. It receives requests.
    Outbound(mpsc::UnboundedSender<(CorrelationId, Arc<Request>)>),
}

/// A handle for sending messages to a node in this process.
#[derive(Clone)]
pub struct Handle {
    pub mailbox: Mailbox,
    conns: Arc<AtomicU64>,
}

impl Handle {
    pub fn new(mailbox: Mailbox) -> Self {
        Handle { mailbox, conns: Arc::new(AtomicU64::new(0)) }
    }

    /// Registers a new inbound connection with the node.
    pub fn accept(&self, peer: Peer) -> ConnId {
        let conn = ConnId::inbound(self.conns.fetch_add(1, Ordering::Relaxed));
        // A node that stopped meanwhile drops the peer, which closes it.
        let _ = self.mailbox.send(NodeMessage::Accepted(conn, peer));
        conn
    }

    /// Looks up a user's SCRAM credential.
    pub async fn credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<ScramCredential> {
        let (sender, reply) = oneshot::channel();
        self.mailbox.send(NodeMessage::Credential(user.to_owned(), mechanism, sender)).ok()?;
        reply.await.ok()?
    }
}

/// The monotonic clock and the wall clock of this process.
#[derive(Clone, Copy, Debug)]
pub struct Clock(std::time::Instant);

impl Clock {
    pub fn start() -> Self {
        Clock(std::time::Instant::now())
    }

    pub fn now(self) -> Now {
        let nanos = u64::try_from(self.0.elapsed().as_nanos()).expect("585 years");
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let wall = Timestamp(i64::try_from(wall.as_millis()).expect("the time should fit in i64"));
        Now { mono: Instant::from_nanos(nanos), wall }
    }

    /// Converts an instant of this clock to tokio's clock.
    pub fn at(self, instant: Instant) -> tokio::time::Instant {
        let elapsed = std::time::Duration::from_nanos(instant.as_nanos());
        let at = self.0.checked_add(elapsed).unwrap_or_else(|| self.0 + YEAR);
        at.into()
    }
}

const YEAR: std::time::Duration = std::time::Duration::from_secs(365 * 86_400);
