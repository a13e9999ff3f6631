//! Elects leaders on request (ElectLeaders, KIP-460), and moves leadership back to preferred
//! replicas.

use alloc::vec::Vec;

use crate::controller::election::{Proposal, change_all};
use crate::controller::rules::{Draft, Rules};
use crate::error::ErrorCode;
use crate::ids::{NodeId, PartitionId, TopicName};
use crate::message::admin::{ElectLeadersRequest, ElectLeadersResponse, Election};
use crate::metadata::{Image, MetadataRecord};

/// Elects leaders for the requested partitions, or for all.
pub(super) fn elect_leaders(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    request: &ElectLeadersRequest,
) -> ElectLeadersResponse {
    let is_for_all = request.partitions.is_none();
    let body = request.partitions.clone().unwrap_or_else(|| all_partitions(draft.state()));
    let mut partitions = Vec::new();
    for (topic, partition) in body {
        let error = match find(draft.state(), &topic, partition) {
            None => ErrorCode::UnknownTopicOrPartition,
            Some(id) => elect(draft, rules, id, request.election),
        };
        // As in Kafka, the response to a request for all partitions omits those that need no
        // election.
        if !(is_for_all && error == ErrorCode::ElectionNotNeeded) {
            partitions.push((topic, partition, error));
        }
    }
    ElectLeadersResponse { error: ErrorCode::None, partitions }
}

fn all_partitions(image: &Image) -> Vec<(TopicName, i32)> {
    let topics = image.names.iter();
    topics
        .flat_map(|(name, id)| {
            let count = image.topics[id].partitions.len();
            (0..).take(count).map(|partition| (name.clone(), partition))
        })
        .collect()
}

/// Looks up a partition by topic name and index.
pub(super) fn find(image: &Image, topic: &TopicName, partition: i32) -> Option<PartitionId> {
    let id = PartitionId { topic: *image.names.get(topic)?, partition };
    image.partition(id).map(|_| id)
}

fn elect(
    draft: &mut Draft<'_>,
    rules: Rules<'_>,
    id: PartitionId,
    election: Election,
) -> ErrorCode {
    let partition = draft.state().partition(id).expect("it was just found");
    let needed = match election {
        Election::Preferred => partition.leader != partition.replicas[0],
        Election::Unclean => partition.leader == NodeId::NONE,
    };
    if !needed {
        return ErrorCode::ElectionNotNeeded;
    }
    let preferred = partition.replicas[0];
    let mut proposal = Proposal::keep(partition);
    match election {
        Election::Preferred => proposal.prefer_first = true,
        Election::Unclean => proposal.allow_unclean = true,
    }
    if let Some(change) = proposal.change(draft.state(), id, rules) {
        draft.push(MetadataRecord::PartitionChange { id, change });
    }
    let leader = draft.state().partition(id).expect("it was just changed").leader;
    match election {
        Election::Preferred if leader != preferred => ErrorCode::PreferredLeaderNotAvailable,
        Election::Unclean if leader == NodeId::NONE => ErrorCode::EligibleLeadersNotAvailable,
        Election::Preferred | Election::Unclean => ErrorCode::None,
    }
}

/// Moves leadership back to the preferred replicas that can lead.
pub(super) fn rebalance(draft: &mut Draft<'_>, rules: Rules<'_>) {
    change_all(
        draft,
        rules,
        |partition| {
            let first = partition.replicas[0];
            partition.leader != first && partition.isr.contains(&first)
        },
        |proposal| proposal.prefer_first = true,
    );
}

/// Elects leaders for leaderless partitions, uncleanly if the topic allows it. This runs
/// periodically, because a topic can enable unclean elections at any time. When a broker becomes
/// active, its partitions get such an election immediately.
pub(super) fn elect_unclean(draft: &mut Draft<'_>, rules: Rules<'_>) {
    change_all(draft, rules, |partition| partition.leader == NodeId::NONE, |_| {});
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::fixture::{self, nodes};
    use crate::ids::Offset;
    use crate::message::partition::LeaderRecovery;
    use crate::time::Duration;

    fn run_election(image: &mut Image, election: Election) -> ErrorCode {
        let config = fixture::config();
        let mut draft = Draft::over(image, Offset(100));
        let partitions = Some([(TopicName::from("t"), 0)].into());
        let request = ElectLeadersRequest { election, partitions, timeout: Duration::ZERO };
        elect_leaders(&mut draft, fixture::rules(&config), &request).partitions[0].2
    }

    #[test]
    fn a_preferred_election_moves_leadership_to_the_first_replica_if_it_is_in_sync() {
        let mut image = fixture::image(&[1, 2]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2]]);
        assert_eq!(run_election(&mut image, Election::Preferred), ErrorCode::ElectionNotNeeded);
        fixture::edit(&mut image, id, |p| {
            p.leader = NodeId(2);
            p.isr = nodes(&[2]).into();
        });
        assert_eq!(
            run_election(&mut image, Election::Preferred),
            ErrorCode::PreferredLeaderNotAvailable
        );
        fixture::edit(&mut image, id, |p| p.isr = nodes(&[2, 1]).into());
        assert_eq!(run_election(&mut image, Election::Preferred), ErrorCode::None);
        assert_eq!(image.partition(id).expect("exists").leader, NodeId(1));
    }

    #[test]
    fn an_unclean_election_applies_only_to_leaderless_partitions() {
        let mut image = fixture::image(&[1, 2]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2]]);
        assert_eq!(run_election(&mut image, Election::Unclean), ErrorCode::ElectionNotNeeded);
        fixture::edit(&mut image, id, |p| {
            p.leader = NodeId::NONE;
            p.isr = nodes(&[]).into();
            p.elr = nodes(&[1]).into();
        });
        fixture::fence(&mut image, 1);
        assert_eq!(run_election(&mut image, Election::Unclean), ErrorCode::None);
        let partition = image.partition(id).expect("exists");
        assert_eq!((partition.leader, partition.recovery), (NodeId(2), LeaderRecovery::Recovering));
        assert!(partition.elr.is_empty());
    }

    #[test]
    fn rebalancing_restores_preferred_leaders() {
        let mut image = fixture::image(&[1, 2, 3]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2], &[3, 2]]);
        fixture::edit(&mut image, id, |p| p.leader = NodeId(2));
        let config = fixture::config();
        let mut draft = Draft::over(&mut image, Offset(100));
        rebalance(&mut draft, fixture::rules(&config));
        assert_eq!(draft.finish().len(), 1);
        assert_eq!(image.partition(id).expect("exists").leader, NodeId(1));
    }
}
