//! Elects a leader after the last leader of a partition has lost durable records.
//!
//! If the ISR and the ELR are empty, the controller normally elects the last known leader. A broker
//! whose log is incomplete says so in its heartbeats, and stops being that candidate. The
//! controller then waits for the log ends of all replicas and elects the longest log, like the
//! unclean recovery of KIP-966.

use core::cmp::Reverse;

use crate::controller::election::Proposal;
use crate::controller::rules::{Draft, Rules};
use crate::controller::session::Sessions;
use crate::ids::{NodeId, PartitionId};
use crate::message::cluster::BrokerHeartbeatRequest;
use crate::metadata::{Image, MetadataRecord};

/// Removes a broker as the last known leader of the partitions whose logs it reports as incomplete.
pub(super) fn exclude_incomplete(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    request: &BrokerHeartbeatRequest,
) {
    for (id, _) in request.logs.iter().filter(|(_, log)| log.is_incomplete) {
        let state = draft.state().partition(*id);
        if let Some(state) = state.filter(|state| state.last_known_elr.contains(&request.node)) {
            let proposal = Proposal { wiped: Some(request.node), ..Proposal::keep(state) };
            apply(draft, rules, *id, proposal);
        }
    }
}

/// Elects leaders for the partitions in a heartbeat for which all replicas have now reported.
pub(super) fn elect_longest_logs(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    sessions: &Sessions,
    request: &BrokerHeartbeatRequest,
) {
    for id in request.logs.keys() {
        if let Some(state) = draft.state().partition(*id).filter(|state| state.has_no_candidate())
            && let Some(node) = longest_log(draft.state(), sessions, *id)
        {
            let proposal = Proposal { longest_log: Some(node), ..Proposal::keep(state) };
            apply(draft, rules, *id, proposal);
        }
    }
}

/// Returns the replica with the longest log, if one log is incomplete and all replicas are active
/// and have reported.
fn longest_log(image: &Image, sessions: &Sessions, id: PartitionId) -> Option<NodeId> {
    let state = image.partition(id)?;
    let report = |node: NodeId| {
        let log = sessions.log(node, id).filter(|_| image.is_active(node));
        log.filter(|log| log.leader_epoch == state.leader_epoch)
    };
    let replicas = || state.replicas.iter().copied();
    if !replicas().all(|node| report(node).is_some())
        || !replicas().filter_map(report).any(|log| log.is_incomplete)
    {
        return None;
    }
    // Of equal logs, the last in this order wins, which is the first in the assignment.
    replicas().rev().max_by_key(|node| {
        report(*node).map(|log| (log.end.epoch, log.end.offset, Reverse(log.start)))
    })
}

fn apply(draft: &mut Draft<'_>, rules: Rules<'_>, id: PartitionId, proposal: Proposal) {
    if let Some(change) = proposal.change(draft.state(), id, rules) {
        draft.push(MetadataRecord::PartitionChange { id, change });
    }
}
