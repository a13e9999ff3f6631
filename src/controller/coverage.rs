//! Coverage points for rare controller decisions, reported once they are committed.

use crate::error::ErrorCode;
use crate::event::CoveragePoint;
use crate::ids::NodeId;
use crate::message::Response;
use crate::message::partition::LeaderRecovery;
use crate::metadata::{Image, MetadataRecord};

/// Returns the coverage point for a record's leader election, if it is a rare kind. `image` is the
/// state before the record.
pub(super) fn of_record(image: &Image, record: &MetadataRecord) -> Option<CoveragePoint> {
    let MetadataRecord::PartitionChange { id, change } = record else { return None };
    let leader = change.leader?;
    let old = image.partition(*id)?;
    if leader == NodeId::NONE {
        return (old.leader != NodeId::NONE).then_some(CoveragePoint::Leaderless);
    }
    if old.isr.contains(&leader) {
        return None;
    }
    // At the end of a reassignment a replica may join the ISR and be elected at once. That is an
    // ordinary election.
    match change.recovery.unwrap_or(old.recovery) {
        LeaderRecovery::Recovered => old.elr.contains(&leader).then_some(CoveragePoint::ElrElected),
        LeaderRecovery::Recovering if old.last_known_elr.contains(&leader) => {
            Some(CoveragePoint::LastLeaderElected)
        }
        LeaderRecovery::Recovering => Some(CoveragePoint::UncleanElected),
    }
}

/// Returns the coverage point for a response that rejects a broker's request, if the reason is
/// rare.
pub(super) fn of_response(response: &Response) -> Option<CoveragePoint> {
    if let Response::BrokerRegistration(response) = response {
        let refused = response.error == ErrorCode::DuplicateBrokerRegistration;
        return refused.then_some(CoveragePoint::RegistrationRefused);
    }
    let Response::AlterPartition(response) = response else { return None };
    let has = |error| response.partitions.iter().any(|partition| partition.error == error);
    if has(ErrorCode::IneligibleReplica) {
        Some(CoveragePoint::IneligibleReplica)
    } else if has(ErrorCode::InvalidUpdateVersion) {
        Some(CoveragePoint::StaleIsrRefused)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::fixture::{self, nodes};
    use crate::metadata::record::PartitionChange;

    #[test]
    fn an_election_is_classified_by_the_previous_state_of_the_new_leader() {
        let mut image = fixture::image(&[1, 2, 3]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2, 3]]);
        let elect = |image: &Image, leader: NodeId, recovery: LeaderRecovery| {
            let leader = Some(leader);
            let recovery = Some(recovery);
            let change = PartitionChange { leader, recovery, ..PartitionChange::default() };
            of_record(image, &MetadataRecord::PartitionChange { id, change })
        };
        use LeaderRecovery::{Recovered, Recovering};
        assert_eq!(elect(&image, NodeId(2), Recovered), None);
        assert_eq!(elect(&image, NodeId::NONE, Recovered), Some(CoveragePoint::Leaderless));
        fixture::edit(&mut image, id, |p| {
            p.leader = NodeId::NONE;
            p.isr = nodes(&[]).into();
            p.elr = nodes(&[2]).into();
        });
        assert_eq!(elect(&image, NodeId::NONE, Recovered), None);
        assert_eq!(elect(&image, NodeId(2), Recovered), Some(CoveragePoint::ElrElected));
        assert_eq!(
            elect(&image, NodeId(3), Recovered),
            None,
            "the leader joins the ISR with this record"
        );
        fixture::edit(&mut image, id, |p| {
            p.elr = nodes(&[]).into();
            p.last_known_elr = nodes(&[1]).into();
        });
        assert_eq!(elect(&image, NodeId(1), Recovering), Some(CoveragePoint::LastLeaderElected));
        assert_eq!(elect(&image, NodeId(3), Recovering), Some(CoveragePoint::UncleanElected));
    }
}
