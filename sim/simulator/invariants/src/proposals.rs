//! Tracks AlterPartition requests that the network duplicated, which a real connection never does.
//!
//! A controller may reject the first copy because a new member is fenced, and accept the second. By
//! then the leader has withdrawn its proposal and commits without that member. A leader cannot
//! detect such a copy.

use std::collections::BTreeSet;

use seedlog::event::IsrView;
use seedlog::ids::{ConnId, CorrelationId, NodeId, PartitionEpoch};
use seedlog::message::partition::AlterPartition;
use seedlog::metadata::PartitionImage;

/// The number of partition epochs that are remembered, to cover a leader that lags behind its
/// controller.
const MAX_EPOCHS: i32 = 64;

/// Identifies a request by controller, connection and correlation ID.
type RequestName = (NodeId, ConnId, CorrelationId);

/// The ISR proposals for one partition, by the partition epoch that they are based on.
#[derive(Clone, Debug, Default)]
pub struct Proposals {
    arrived: BTreeSet<(PartitionEpoch, RequestName)>,
    /// The members in proposals that arrived twice.
    copied: BTreeSet<(PartitionEpoch, NodeId)>,
    /// The members in `copied` that the controller admitted in the next partition epoch.
    admitted: BTreeSet<(PartitionEpoch, NodeId)>,
}

impl Proposals {
    pub fn arrived(&mut self, request: RequestName, proposal: &AlterPartition) {
        let epoch = proposal.partition_epoch;
        let oldest = PartitionEpoch(epoch.0.saturating_sub(MAX_EPOCHS));
        self.arrived.retain(|(it, _)| *it >= oldest);
        self.copied.retain(|(it, _)| *it >= oldest);
        self.admitted.retain(|(it, _)| *it >= oldest);
        if !self.arrived.insert((epoch, request)) {
            self.copied.extend(proposal.new_isr.iter().map(|(member, _)| (epoch, *member)));
        }
    }

    /// Records the members that the controller admitted. The leader may receive the rejection much
    /// later.
    pub fn changed(&mut self, old: &PartitionImage, new: &PartitionImage) {
        let joined = new.isr.iter().filter(|member| !old.isr.contains(member));
        let joins = joined.map(|member| (old.partition_epoch, *member));
        self.admitted.extend(joins.filter(|join| self.copied.contains(join)));
    }

    /// Returns whether a duplicate request admitted a member that the leader no longer waits for.
    pub fn has_unawaited_member(&self, view: &IsrView) -> bool {
        let mut admitted = self.admitted.iter().filter(|(epoch, _)| *epoch == view.partition_epoch);
        admitted.any(|(_, member)| !view.maximal.contains(member))
    }
}
