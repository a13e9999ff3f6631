//! Broker sessions, which heartbeats renew. They are not stored in the log: each newly active
//! controller starts its own.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::collections::CollectTree as _;
use crate::ids::{BrokerEpoch, NodeId, Offset, PartitionId};
use crate::message::cluster::LogReport;
use crate::metadata::Image;
use crate::time::Instant;

/// The brokers that have contacted this controller within the session timeout.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Sessions {
    by_node: BTreeMap<NodeId, Session>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Session {
    epoch: BrokerEpoch,
    expires: Instant,
    /// How far the broker has applied the metadata log.
    metadata_offset: Offset,
    /// For a broker that is shutting down, the last record that moved a leadership away from it.
    /// The broker may stop once all active brokers have applied that record.
    shutdown_after: Option<Offset>,
    /// The logs in the last heartbeat.
    logs: BTreeMap<PartitionId, LogReport>,
}

impl Sessions {
    /// Starts a session for every unfenced broker when a controller becomes active. Skips brokers
    /// with an epoch below `oldest`, which are known to have stopped.
    pub fn begin(image: &Image, oldest: BrokerEpoch, expires: Instant) -> Self {
        let live = image.brokers.iter().filter(|(_, broker)| !broker.fenced);
        let live = live.filter(|(_, broker)| broker.epoch >= oldest);
        let sessions = live.map(|(node, broker)| (*node, Session::new(broker.epoch, expires)));
        Sessions { by_node: sessions.collect_tree() }
    }

    /// Opens the session of a newly registered broker.
    pub fn open(&mut self, node: NodeId, epoch: BrokerEpoch, expires: Instant) {
        self.by_node.insert(node, Session::new(epoch, expires));
    }

    pub fn close(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }

    /// Renews a broker's session after a heartbeat.
    pub fn touch(
        &mut self,
        node: NodeId,
        epoch: BrokerEpoch,
        metadata_offset: Offset,
        expires: Instant,
    ) {
        let session = self.by_node.entry(node).or_insert(Session::new(epoch, expires));
        if session.epoch != epoch {
            *session = Session::new(epoch, expires);
        }
        session.expires = expires;
        session.metadata_offset = session.metadata_offset.max(metadata_offset);
    }

    pub fn report_logs(&mut self, node: NodeId, logs: &BTreeMap<PartitionId, LogReport>) {
        if let Some(session) = self.by_node.get_mut(&node) {
            session.logs.clone_from(logs);
        }
    }

    /// Returns a broker's log of a partition, if its last heartbeat reported it.
    pub fn log(&self, node: NodeId, id: PartitionId) -> Option<&LogReport> {
        self.by_node.get(&node)?.logs.get(&id)
    }

    /// Returns when a broker's session expires.
    pub fn end(&self, node: NodeId) -> Option<Instant> {
        self.by_node.get(&node).map(|session| session.expires)
    }

    /// Returns whether that incarnation has an unexpired session.
    pub fn is_valid(&self, node: NodeId, epoch: BrokerEpoch, now: Instant) -> bool {
        let session = self.by_node.get(&node);
        session.is_some_and(|session| session.epoch == epoch && session.expires > now)
    }

    /// Records that a broker's shutdown has to wait until all active brokers have applied `offset`.
    pub fn wait_for(&mut self, node: NodeId, offset: Offset) {
        if let Some(session) = self.by_node.get_mut(&node) {
            session.shutdown_after = Some(offset);
        }
    }

    /// Returns the offset that [`Sessions::wait_for`] recorded.
    pub fn shutdown_after(&self, node: NodeId) -> Option<Offset> {
        self.by_node.get(&node)?.shutdown_after
    }

    /// Returns the lowest metadata offset of all active brokers, or [`Offset::MAX`] if there are
    /// none.
    pub fn lowest_active(&self, image: &Image) -> Offset {
        let active = self.by_node.iter().filter(|(node, _)| image.is_active(**node));
        active.map(|(_, session)| session.metadata_offset).min().unwrap_or(Offset::MAX)
    }

    /// Removes the expired sessions and returns their brokers.
    pub fn expire(&mut self, now: Instant) -> Vec<NodeId> {
        let silent = self.by_node.iter().filter(|(_, session)| session.expires <= now);
        let silent: Vec<NodeId> = silent.map(|(node, _)| *node).collect();
        for node in &silent {
            self.by_node.remove(node);
        }
        silent
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.by_node.values().map(|session| session.expires).min()
    }
}

impl Session {
    fn new(epoch: BrokerEpoch, expires: Instant) -> Self {
        Session {
            epoch,
            expires,
            metadata_offset: Offset::NONE,
            shutdown_after: None,
            logs: BTreeMap::new(),
        }
    }
}
