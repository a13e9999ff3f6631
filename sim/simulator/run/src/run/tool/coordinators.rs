//! Admin tool requests to group and transaction coordinators.

use std::sync::Arc;

use seedlog::ids::{LeaderEpoch, Offset, TopicRef};
use seedlog::message::{Request, commit, consumer_group, group, transaction};
use seedlog_cluster::scenario::script::Part;

use super::Tool;

const GROUP: &str = "tool";

impl Tool<'_> {
    /// Commits, reads and deletes offsets, as `kafka-consumer-groups` does.
    pub(super) fn offsets(&mut self) -> Request {
        let Part { topic, partition } = self.rng.pick(&self.view.partitions());
        let group: Arc<str> = GROUP.into();
        match self.rng.below(6) {
            0 => Request::DeleteGroups(group::DeleteGroupsRequest { groups: vec![group] }),
            1 => Request::OffsetDelete(commit::OffsetDeleteRequest {
                group,
                partitions: vec![(topic, partition)],
            }),
            2 | 3 => {
                let partitions =
                    self.rng.pick(&[None, Some(vec![(TopicRef::Name(topic), partition)])]);
                let groups = vec![commit::OffsetFetchGroup { group, member: None, partitions }];
                Request::OffsetFetch(commit::OffsetFetchRequest { groups, require_stable: false })
            }
            _ => Request::OffsetCommit(commit::OffsetCommitRequest {
                committer: commit::Committer {
                    group,
                    member: "".into(),
                    instance: None,
                    generation: -1,
                },
                partitions: vec![commit::CommittedPartition {
                    topic: TopicRef::Name(topic),
                    partition,
                    offset: Offset(self.rng.pick(&[0, 7, i64::MAX - 1])),
                    leader_epoch: LeaderEpoch::NONE,
                    metadata: None,
                }],
            }),
        }
    }

    pub(super) fn describe(&mut self) -> Request {
        let groups: Vec<_> =
            self.view.scenario.group.iter().map(|it| it.id.clone()).chain([GROUP.into()]).collect();
        let transactional_ids = vec!["p1".into(), "p2".into()];
        self.rng.pick(&[
            Request::DescribeGroups(group::DescribeGroupsRequest { groups: groups.clone() }),
            Request::ConsumerGroupDescribe(consumer_group::ConsumerGroupDescribeRequest { groups }),
            Request::ListGroups(group::ListGroupsRequest { states: Vec::new(), types: Vec::new() }),
            Request::DescribeTransactions(transaction::DescribeTransactionsRequest {
                transactional_ids,
            }),
        ])
    }
}
