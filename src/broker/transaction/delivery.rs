//! Delivers markers from this broker's coordinators to the partition leaders.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::node::Node;
use crate::broker::transaction::{Connection, PeerRequest, Transactions};
use crate::coordinator::transaction::{MarkerOutcome, PendingMarker};
use crate::error::ErrorCode;
use crate::ids::{NodeId, PartitionId};
use crate::machine::Effects;
use crate::message::Request;
use crate::message::transaction::{WriteTxnMarkersRequest, WrittenMarker};
use crate::metadata::Image;
use crate::time::Instant;

/// The destination of a marker.
enum Target {
    Leader(NodeId),
    /// The partition currently has no leader.
    NoLeader,
    /// The partition was deleted, together with its transactions.
    Gone,
}

fn target(image: &Image, marker: &PendingMarker) -> Target {
    let Some(topic) = image.names.get(&marker.topic) else { return Target::Gone };
    let id = PartitionId { topic: *topic, partition: marker.partition };
    let Some(partition) = image.partition(id) else { return Target::Gone };
    if image.brokers.contains_key(&partition.leader) {
        Target::Leader(partition.leader)
    } else {
        Target::NoLeader
    }
}

impl Transactions {
    /// Drops the pending markers of a coordinator partition whose leadership changed. The new
    /// coordinator sends them again.
    pub(in crate::broker) fn forget_markers(&mut self, shard: i32) {
        self.deliveries.retain(|marker| marker.shard != shard);
    }

    /// Handles a leader's response for one marker. Returns the marker and its outcome if the result
    /// is final.
    pub(super) fn on_marker_response(
        &mut self,
        now: Instant,
        number: u64,
        written: &WrittenMarker,
    ) -> Option<(PendingMarker, MarkerOutcome)> {
        let error = written.partitions.first().map(|(_, _, error)| *error);
        // Retry if the topic is unknown, because the other broker's metadata may be stale. Only the
        // local image decides that a topic was deleted.
        match MarkerOutcome::of(error.unwrap_or(ErrorCode::UnknownServerError)) {
            MarkerOutcome::Again => {
                self.deliveries.again(now, number);
                None
            }
            last @ (MarkerOutcome::Written | MarkerOutcome::Cancelled) => {
                self.deliveries.take(number).map(|marker| (marker, last))
            }
        }
    }

    /// Queues the `new` markers and sends all due markers to the current leaders. Returns the
    /// markers whose partition was deleted.
    pub(in crate::broker) fn deliver(
        &mut self,
        now: Instant,
        node: &Node,
        new: Vec<PendingMarker>,
        out: &mut Effects,
    ) -> Vec<PendingMarker> {
        for marker in new {
            self.deliveries.add(now, None, marker);
        }
        if self.deliveries.next_send().is_none_or(|at| at > now) {
            return Vec::new();
        }
        let mut by_leader: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        let mut gone = Vec::new();
        for number in self.deliveries.take_ready(now) {
            let Some(marker) = self.deliveries.get(number) else { continue };
            match target(node.image(), marker) {
                Target::Leader(leader) => by_leader.entry(leader).or_default().push(number),
                Target::NoLeader => self.deliveries.again(now, number),
                Target::Gone => gone.extend(self.deliveries.take(number)),
            }
        }
        for (leader, numbers) in by_leader {
            self.send_markers(now, node, leader, numbers, out);
        }
        gone
    }

    fn send_markers(
        &mut self,
        now: Instant,
        node: &Node,
        leader: NodeId,
        numbers: Vec<u64>,
        out: &mut Effects,
    ) {
        let endpoint = &node.image().brokers[&leader].endpoint;
        let peer = (leader, Connection::Markers);
        if !self.channels.ready(now, &peer, endpoint, out) {
            return numbers.iter().for_each(|number| self.deliveries.again(now, *number));
        }
        let markers = numbers.iter().filter_map(|number| self.deliveries.get(*number));
        let markers = markers.map(PendingMarker::marker).collect();
        let request = Arc::new(Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers }));
        let deadline = now + node.setup.broker.request_timeout;
        self.channels.send(&peer, request, deadline, PeerRequest::Markers(numbers), out);
    }
}
