//! The connections to the active controller, and the requests in flight on them.
//!
//! Modeled on Kafka's `NodeToControllerChannelManager`: the target is the leader of the metadata
//! quorum. Registrations and heartbeats use a dedicated connection, so a slow request cannot expire
//! the broker's session and a heartbeat timeout does not fail other requests. ISR changes also use
//! a dedicated connection, because they must not queue behind forwarded client requests.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::channel::{Backoff, Channels};
use crate::config::ServerConfig;
use crate::ids::{ConnId, CorrelationId, NodeId, TopicName};
use crate::machine::Effects;
use crate::message::Request;
use crate::rng::Rng;
use crate::time::{Duration, Instant};

/// The connection id space of the controller connections.
pub(super) const SPACE: u8 = 3;

const RECONNECT: Backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };

/// The three connections to a controller: for the broker lifecycle, for ISR changes and for all
/// other requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Connection {
    Lifecycle,
    Isr,
    Work,
}

/// The purpose of a request to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ControllerRequest {
    Registration,
    Heartbeat,
    AlterPartition,
    ProducerIds,
    /// A forwarded client request, identified by its sequence number.
    Forward(u64),
    /// CreateTopics for automatic topic creation.
    AutoCreate(TopicName),
}

/// The connections to the controllers.
#[derive(Clone, Debug)]
pub(super) struct ControllerChannel {
    channels: Channels<(NodeId, Connection), ControllerRequest>,
    /// The last known active controller.
    target: Option<NodeId>,
}

impl ControllerChannel {
    pub(super) fn new() -> Self {
        ControllerChannel { channels: Channels::new(SPACE, RECONNECT), target: None }
    }

    /// Updates the target to the quorum leader. If the leader changed, closes the old connections
    /// and returns the requests that were in flight on them.
    pub(super) fn follow(
        &mut self,
        leader: Option<NodeId>,
        out: &mut Effects,
    ) -> Vec<ControllerRequest> {
        // Keep the connections while no leader is known: the old leader may still respond.
        if leader.is_none() || leader == self.target {
            return Vec::new();
        }
        let old = core::mem::replace(&mut self.target, leader);
        let Some(old) = old else { return Vec::new() };
        let connections = [Connection::Lifecycle, Connection::Isr, Connection::Work].into_iter();
        connections.flat_map(|connection| self.channels.close(&(old, connection), out)).collect()
    }

    /// Returns whether a request can be sent on `connection` now. Otherwise starts connecting, if
    /// possible.
    pub(super) fn ready(
        &mut self,
        now: Instant,
        connection: Connection,
        server: &ServerConfig,
        out: &mut Effects,
    ) -> bool {
        let Some(target) = self.target else { return false };
        let Some(voter) = server.voters.iter().find(|voter| voter.key.node == target) else {
            return false;
        };
        self.channels.ready(now, &(target, connection), &voter.endpoint, out)
    }

    /// Returns the earliest time at which a request that is due at `send_at` can be sent.
    ///
    /// Returns `None` if no timer is needed: while there is no controller or the connection is
    /// being opened, another input triggers the send.
    pub(super) fn when(&self, connection: Connection, send_at: Option<Instant>) -> Option<Instant> {
        let send_at = send_at?;
        let peer = (self.target?, connection);
        if self.channels.is_dialling(&peer) {
            return None;
        }
        Some(self.channels.blocked_until(&peer).map_or(send_at, |until| send_at.max(until)))
    }

    /// Sends a request on `connection`.
    ///
    /// # Panics
    /// Panics if the connection is not ready.
    pub(super) fn send(
        &mut self,
        connection: Connection,
        request: Arc<Request>,
        deadline: Instant,
        tag: ControllerRequest,
        out: &mut Effects,
    ) {
        let target = self.target.expect("a ready connection has a target");
        self.channels.send(&(target, connection), request, deadline, tag, out);
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.channels.opened(conn);
    }

    /// Handles a closed connection. Returns the requests that were in flight on it.
    pub(super) fn closed(
        &mut self,
        now: Instant,
        conn: ConnId,
        rng: &mut Rng,
    ) -> Vec<ControllerRequest> {
        self.channels.closed(now, conn, rng).map_or_else(Vec::new, |(_, tags)| tags)
    }

    pub(super) fn on_response(
        &mut self,
        conn: ConnId,
        correlation: CorrelationId,
    ) -> Option<ControllerRequest> {
        self.channels.answered(conn, correlation).map(|(_, tag)| tag)
    }

    /// Returns the requests that failed because of a timeout.
    pub(super) fn expire(
        &mut self,
        now: Instant,
        rng: &mut Rng,
        out: &mut Effects,
    ) -> Vec<ControllerRequest> {
        let late = self.channels.expire(now, rng, out);
        late.into_iter().flat_map(|(_, tags)| tags).collect()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.channels.deadline()
    }
}
