//! Checks which ISR changes the controller accepts, and its AlterPartition responses (KIP-497,
//! KIP-704, KIP-841, KIP-903).

use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId};
use seedlog::message::Request;
use seedlog::message::partition::{
    AlterPartition, AlterPartitionRequest, AlterPartitionResponse, AlteredPartition, LeaderRecovery,
};

use super::Change;
use crate::context::CheckContext;

impl Change<'_> {
    fn is_current(&self, request: &AlterPartitionRequest) -> bool {
        self.old.brokers.get(&request.node).is_some_and(|it| it.epoch == request.broker_epoch)
    }

    /// Returns the error for a proposal, if any. The conditions are checked in the same order as in
    /// Kafka.
    fn rejection(&self, sender: NodeId, proposal: &AlterPartition) -> Option<ErrorCode> {
        let Some(prev) = self.old.partition(proposal.partition) else {
            return Some(match self.old.topics.contains_key(&proposal.partition.topic) {
                true => ErrorCode::UnknownTopicOrPartition,
                false => ErrorCode::UnknownTopicId,
            });
        };
        let isr = &proposal.new_isr;
        let is_named = |node: &NodeId| isr.iter().any(|(member, _)| member == node);
        let are_replicas = prev.replicas.iter().filter(|it| is_named(it)).count() == isr.len();
        let may_recover = proposal.recovery == LeaderRecovery::Recovered
            || (isr.len() == 1 && prev.recovery == LeaderRecovery::Recovering);
        let is_eligible = |(node, epoch): &(NodeId, BrokerEpoch)| {
            let broker = self.old.brokers.get(node);
            broker.is_some_and(|it| it.is_active() && [it.epoch, BrokerEpoch::NONE].contains(epoch))
        };
        let conditions = [
            (proposal.leader_epoch <= prev.leader_epoch, ErrorCode::NotController),
            (proposal.partition_epoch <= prev.partition_epoch, ErrorCode::NotController),
            (proposal.leader_epoch == prev.leader_epoch, ErrorCode::FencedLeaderEpoch),
            (sender == prev.leader, ErrorCode::InvalidRequest),
            (proposal.partition_epoch == prev.partition_epoch, ErrorCode::InvalidUpdateVersion),
            (are_replicas && is_named(&sender) && may_recover, ErrorCode::InvalidRequest),
            (isr.iter().all(is_eligible), ErrorCode::IneligibleReplica),
        ];
        conditions.into_iter().find(|(holds, _)| !holds).map(|(_, error)| error)
    }

    /// Returns the leader's proposal for `id` if it must be accepted.
    pub fn proposal(&self, id: PartitionId) -> Option<&AlterPartition> {
        let Some(Request::AlterPartition(request)) = self.request else { return None };
        let proposal = request.partitions.iter().find(|it| it.partition == id)?;
        (self.is_current(request) && self.rejection(request.node, proposal).is_none())
            .then_some(proposal)
    }

    /// Checks the change made for a request, and returns the expected response.
    pub fn alters(
        &self,
        request: &AlterPartitionRequest,
        cx: &mut CheckContext<'_>,
    ) -> AlterPartitionResponse {
        for proposal in &request.partitions {
            let id = proposal.partition;
            let cur = self.new.partition(proposal.partition);
            let Some(cur) = cur.filter(|_| self.proposal(id).is_some()) else {
                let stays = cur == self.old.partition(id);
                rule!(cx, JustController, stays, "changed {id} for an invalid request");
                continue;
            };
            let isr = proposal.new_isr.iter().map(|(node, _)| node);
            let is_applied = isr.filter(|node| cur.replicas.contains(node)).eq(&*cur.isr)
                && cur.recovery == proposal.recovery;
            rule!(cx, JustController, is_applied, "rejected a valid ISR for {id}");
        }
        if !self.is_current(request) {
            return AlterPartitionResponse {
                error: ErrorCode::StaleBrokerEpoch,
                partitions: Vec::new(),
            };
        }
        let partitions = request.partitions.iter().map(|it| self.altered(request.node, it));
        AlterPartitionResponse { error: ErrorCode::None, partitions: partitions.collect() }
    }

    fn altered(&self, sender: NodeId, proposal: &AlterPartition) -> AlteredPartition {
        let rejection = self.rejection(sender, proposal);
        let cur = self.new.partition(proposal.partition);
        let cur = cur.filter(|cur| rejection.is_none() && cur.leader == sender);
        AlteredPartition {
            partition: proposal.partition,
            error: cur
                .map_or(rejection.unwrap_or(ErrorCode::NewLeaderElected), |_| ErrorCode::None),
            leader: cur.map_or(NodeId::NONE, |cur| cur.leader),
            leader_epoch: cur.map_or(LeaderEpoch::NONE, |cur| cur.leader_epoch),
            partition_epoch: cur.map_or(PartitionEpoch(-1), |cur| cur.partition_epoch),
            isr: cur.map_or_else(Vec::new, |cur| cur.isr.to_vec()),
            recovery: cur.map_or(LeaderRecovery::Recovered, |cur| cur.recovery),
        }
    }
}
