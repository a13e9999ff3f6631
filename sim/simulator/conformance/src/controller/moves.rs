//! Probes the cancellation of a half-finished reassignment, when the old replica may already be
//! fenced (KIP-455). In a run, all replicas catch up before that can happen.

use seedlog::ids::{BrokerEpoch, NodeId, PartitionId, TopicName};
use seedlog::message::Request;
use seedlog::message::admin::{AlterReassignmentsRequest, CreatableTopic, CreateTopicsRequest};
use seedlog::message::partition::{AlterPartition, AlterPartitionRequest};
use seedlog::metadata::Image;
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::fuzzed::Probe;
use crate::context::CheckContext;

const TOPIC: &str = "stray.moved";

impl Probe<'_> {
    /// Moves a partition from one broker to two others, lets only the first catch up, and cancels
    /// the move.
    pub fn cancels_move(&mut self, rng: &mut Rng, cx: &mut CheckContext<'_>) {
        let image = &self.term.image;
        let mut active = image.brokers.keys().copied().filter(|node| image.is_active(*node));
        let (Some(old), Some(quick), Some(slow)) = (active.next(), active.next(), active.next())
        else {
            return;
        };
        self.send(creation(old), cx);
        self.send(reassignment(Some(vec![quick, slow])), cx);
        let Some(request) = expansion(&self.term.image, quick) else { return };
        self.send(request, cx);
        for node in [old, quick].into_iter().take(rng.index(3)) {
            self.heartbeat(node, true, cx);
        }
        self.send(reassignment(None), cx);
    }
}

fn creation(replica: NodeId) -> Request {
    let topics = vec![CreatableTopic {
        name: TOPIC.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![(0, vec![replica])],
        configs: Vec::new(),
    }];
    let timeout = Duration::ZERO;
    Request::CreateTopics(CreateTopicsRequest { timeout, validate_only: false, topics })
}

fn reassignment(to: Option<Vec<NodeId>>) -> Request {
    Request::AlterPartitionReassignments(AlterReassignmentsRequest {
        timeout: Duration::ZERO,
        allow_factor_change: true,
        partitions: vec![(TOPIC.into(), 0, to)],
    })
}

/// Builds the leader's request to add `replica` to the ISR.
fn expansion(image: &Image, replica: NodeId) -> Option<Request> {
    let partition = PartitionId { topic: *image.names.get(&TopicName::from(TOPIC))?, partition: 0 };
    let state = image.partition(partition)?;
    let partitions = vec![AlterPartition {
        partition,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        new_isr: [state.leader, replica].map(|node| (node, BrokerEpoch::NONE)).into(),
        recovery: state.recovery,
    }];
    let node = state.leader;
    let broker_epoch = image.brokers.get(&state.leader)?.epoch;
    Some(Request::AlterPartition(AlterPartitionRequest { node, broker_epoch, partitions }))
}
