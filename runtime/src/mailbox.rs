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

/// What arrives in a node's mailbox.
pub enum Mail {
    Input(Input),
    /// A connection from outside, under a new inbound id.
    Accepted(ConnId, Peer),
    /// Asks for the line that `status` shows, and whether the node serves.
    Inspect(oneshot::Sender<(bool, String)>),
    /// Asks for what the node counts.
    Measure(oneshot::Sender<Metrics>),
    /// Asks what the node knows of a user's password.
    Credential(String, ScramMechanism, oneshot::Sender<Option<ScramCredential>>),
    /// Stops at once, as a crash would.
    Stop,
}

pub type Mailbox = mpsc::UnboundedSender<Mail>;

/// The other end of a connection.
pub enum Peer {
    /// A node of this process, and the connection as it knows it.
    Node(Mailbox, ConnId),
    /// Whoever asks on a socket: takes answers, and none where a request has none.
    Accepted(mpsc::UnboundedSender<(CorrelationId, Option<Arc<Response>>)>),
    /// A node on a socket: takes requests.
    Dialled(mpsc::UnboundedSender<(CorrelationId, Arc<Request>)>),
}

/// How a node in this process is reached.
#[derive(Clone)]
pub struct Handle {
    pub mail: Mailbox,
    conns: Arc<AtomicU64>,
}

impl Handle {
    pub fn new(mail: Mailbox) -> Self {
        Handle { mail, conns: Arc::new(AtomicU64::new(0)) }
    }

    /// A new inbound connection of that node.
    pub fn accept(&self, peer: Peer) -> ConnId {
        let conn = ConnId::inbound(self.conns.fetch_add(1, Ordering::Relaxed));
        // A node that stopped meanwhile drops the peer, which closes it.
        let _ = self.mail.send(Mail::Accepted(conn, peer));
        conn
    }

    /// What that node knows of a user's password.
    pub async fn credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<ScramCredential> {
        let (ask, answer) = oneshot::channel();
        self.mail.send(Mail::Credential(user.to_owned(), mechanism, ask)).ok()?;
        answer.await.ok()?
    }
}

/// Both clocks of this process.
#[derive(Clone, Copy, Debug)]
pub struct Clock(std::time::Instant);

impl Clock {
    pub fn start() -> Self {
        Clock(std::time::Instant::now())
    }

    pub fn now(self) -> Now {
        let nanos = u64::try_from(self.0.elapsed().as_nanos()).expect("585 years");
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let wall = Timestamp(i64::try_from(wall.as_millis()).expect("far from now"));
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
