//! AlterPartition: batches the ISR proposals of all partitions, with at most one request in flight.
//!
//! Modeled on Kafka's `AlterPartitionManager` (KIP-497).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::broker::partitions::Replicas;
use crate::error::ErrorCode;
use crate::ids::PartitionId;
use crate::machine::Effects;
use crate::message::partition::{AlterPartition, AlterPartitionResponse};
use crate::time::Instant;

/// The ISR proposals, pending or in flight.
#[derive(Clone, Debug, Default)]
pub(super) struct IsrChanges {
    waiting: BTreeMap<PartitionId, AlterPartition>,
    in_flight: Vec<AlterPartition>,
    /// When the oldest pending proposal was added.
    since: Instant,
}

impl IsrChanges {
    /// Queues a proposal. It replaces any pending proposal for the same partition.
    pub(super) fn propose(&mut self, now: Instant, proposal: AlterPartition) {
        if self.waiting.is_empty() {
            self.since = now;
        }
        self.waiting.insert(proposal.partition, proposal);
    }

    /// Returns when the next request is due, or `None` if nothing is pending or a request is in
    /// flight.
    pub(super) fn next_send(&self) -> Option<Instant> {
        (!self.waiting.is_empty() && self.in_flight.is_empty()).then_some(self.since)
    }

    /// Marks all pending proposals as in flight and returns them.
    pub(super) fn send(&mut self) -> Vec<AlterPartition> {
        assert!(self.in_flight.is_empty(), "at most one request is in flight");
        self.in_flight = core::mem::take(&mut self.waiting).into_values().collect();
        self.in_flight.clone()
    }

    /// Passes the result of each proposal to its replica.
    pub(super) fn on_response(
        &mut self,
        replicas: &mut Replicas<'_>,
        response: &AlterPartitionResponse,
        out: &mut Effects,
    ) {
        if response.error != ErrorCode::None {
            self.refused(replicas, response.error, out);
            return;
        }
        let ctx = replicas.ctx();
        for sent in core::mem::take(&mut self.in_flight) {
            let Some(replica) = replicas.partitions.touch(sent.partition) else { continue };
            let altered = response.partitions.iter().find(|each| each.partition == sent.partition);
            replica.isr_answer(&ctx, &sent, altered.ok_or(ErrorCode::UnknownServerError), out);
        }
    }

    /// Handles a failure of the whole request. Each replica decides whether to retry its proposal.
    pub(super) fn refused(
        &mut self,
        replicas: &mut Replicas<'_>,
        error: ErrorCode,
        out: &mut Effects,
    ) {
        let ctx = replicas.ctx();
        for sent in core::mem::take(&mut self.in_flight) {
            let Some(replica) = replicas.partitions.touch(sent.partition) else { continue };
            replica.isr_answer(&ctx, &sent, Err(error), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::ids::{LeaderEpoch, PartitionEpoch, TopicId};
    use crate::message::partition::LeaderRecovery;

    fn proposal(partition: i32, epoch: i32) -> AlterPartition {
        AlterPartition {
            partition: PartitionId { topic: TopicId::ZERO, partition },
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(epoch),
            new_isr: vec![],
            recovery: LeaderRecovery::Recovered,
        }
    }

    #[test]
    fn one_request_at_a_time_carries_all_proposals() {
        let mut changes = IsrChanges::default();
        let now = Instant::ZERO;
        assert_eq!(changes.next_send(), None);
        changes.propose(now, proposal(0, 1));
        changes.propose(now, proposal(1, 0));
        changes.propose(now, proposal(1, 1));
        assert_eq!(changes.next_send(), Some(now));
        assert_eq!(
            changes.send(),
            [proposal(0, 1), proposal(1, 1)],
            "the newer proposal replaces the older one"
        );
        changes.propose(now, proposal(1, 2));
        assert_eq!(changes.next_send(), None, "a request is in flight");
        assert_eq!(core::mem::take(&mut changes.in_flight).len(), 2);
        assert_eq!(changes.send(), [proposal(1, 2)]);
    }
}
