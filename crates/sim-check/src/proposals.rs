//! AlterPartition requests that the network has delivered twice, which no real connection does.
//!
//! A controller may refuse the first copy, as a new member is fenced, and accept the second. The
//! leader has withdrawn its proposal by then, and commits without that member. No leader can know
//! of such a copy.

use std::collections::BTreeSet;

use seedlog::event::IsrView;
use seedlog::ids::{ConnId, CorrelationId, NodeId, PartitionEpoch};
use seedlog::message::partition::AlterPartition;
use seedlog::metadata::PartitionImage;

/// So many partition epochs are remembered, however far a leader lags behind its controller.
const REMEMBERED: i32 = 64;

/// A request: its controller, connection and correlation id.
type RequestName = (NodeId, ConnId, CorrelationId);

/// The proposals for one partition, by the partition epochs that they build on.
#[derive(Clone, Debug, Default)]
pub struct Proposals {
    arrived: BTreeSet<(PartitionEpoch, RequestName)>,
    /// The members of those that have arrived twice.
    copied: BTreeSet<(PartitionEpoch, NodeId)>,
    /// Those of them that the controller has let in with the next partition epoch.
    admitted: BTreeSet<(PartitionEpoch, NodeId)>,
}

impl Proposals {
    pub fn arrived(&mut self, request: RequestName, proposal: &AlterPartition) {
        let epoch = proposal.partition_epoch;
        let oldest = PartitionEpoch(epoch.0.saturating_sub(REMEMBERED));
        self.arrived.retain(|(it, _)| *it >= oldest);
        self.copied.retain(|(it, _)| *it >= oldest);
        self.admitted.retain(|(it, _)| *it >= oldest);
        if !self.arrived.insert((epoch, request)) {
            self.copied.extend(proposal.new_isr.iter().map(|(member, _)| (epoch, *member)));
        }
    }

    /// Remembers whom the controller has let in: a leader may hear of the refusal much later.
    pub fn changed(&mut self, old: &PartitionImage, new: &PartitionImage) {
        let joined = new.isr.iter().filter(|member| !old.isr.contains(member));
        let joins = joined.map(|member| (old.partition_epoch, *member));
        self.admitted.extend(joins.filter(|join| self.copied.contains(join)));
    }

    /// Whether a second copy has brought in a member for which the leader no longer waits.
    pub fn has_slipped_in(&self, view: &IsrView) -> bool {
        let mut admitted = self.admitted.iter().filter(|(epoch, _)| *epoch == view.partition_epoch);
        admitted.any(|(_, member)| !view.maximal.contains(member))
    }
}
