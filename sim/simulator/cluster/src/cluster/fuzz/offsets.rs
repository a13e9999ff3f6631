//! Fuzzed requests that commit, fetch and delete offsets, and that describe and list groups.

use std::sync::Arc;

use seedlog::ids::{LeaderEpoch, Offset, TopicRef};
use seedlog::message::Request;
use seedlog::message::commit::{
    CommittedPartition, Committer, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchGroup,
    OffsetFetchRequest,
};
use seedlog::message::consumer_group::ConsumerGroupDescribeRequest;
use seedlog::message::group::{DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest};

use super::{Fuzzer, GROUPS};

impl Fuzzer<'_> {
    pub(super) fn offsets(&mut self, group: Arc<str>) -> Request {
        match self.rng.below(12) {
            0 => Request::DeleteGroups(DeleteGroupsRequest { groups: self.group_list(group) }),
            1 | 2 => {
                let partitions = vec![self.partition(), self.partition()];
                Request::OffsetDelete(OffsetDeleteRequest { group, partitions })
            }
            3..=5 => {
                let groups = self.group_list(group).into_iter().map(|it| self.fetch(it)).collect();
                let require_stable = self.rng.chance(1, 2);
                Request::OffsetFetch(OffsetFetchRequest { groups, require_stable })
            }
            _ => Request::OffsetCommit(OffsetCommitRequest {
                committer: self.committer(group),
                partitions: self.positions(),
            }),
        }
    }

    fn group_list(&mut self, group: Arc<str>) -> Vec<Arc<str>> {
        let others = GROUPS.into_iter().filter(|other| **other != *group).map(Arc::from);
        let others: Vec<_> = others.take(self.rng.pick(&[0, 0, 1, 2])).collect();
        [group].into_iter().chain(others).collect()
    }

    fn fetch(&mut self, group: Arc<str>) -> OffsetFetchGroup {
        let member = self.member(&self.members(&group));
        let member = self.rng.pick(&[None, Some((member.id, member.generation))]);
        let partitions = vec![self.named_partition(), self.named_partition()];
        OffsetFetchGroup { group, member, partitions: self.rng.pick(&[None, Some(partitions)]) }
    }

    /// Picks a partition, identified by topic name or topic id.
    fn named_partition(&mut self) -> (TopicRef, i32) {
        let (name, index) = self.partition();
        let id = self.view.image.names.get(&name).copied().unwrap_or_default();
        (self.rng.pick(&[TopicRef::Name(name), TopicRef::Id(id)]), index)
    }

    /// Picks the identity for an offset commit: a member, a partial one, or none.
    pub(super) fn committer(&mut self, group: Arc<str>) -> Committer {
        let members = self.members(&group);
        let mut member = self.member(&members);
        if self.rng.chance(if members.is_empty() { 3 } else { 1 }, 4) {
            member.generation = -1;
            member.id = self.rng.pick(&["".into(), "".into(), member.id]);
            member.instance = self.rng.pick(&[None, None, member.instance]);
        }
        let instance = member.instance;
        let generation = member.generation;
        Committer { group, member: member.id, instance, generation }
    }

    pub(super) fn positions(&mut self) -> Vec<CommittedPartition> {
        let limit = self.view.scenario.broker.offset_metadata_max_bytes;
        let limit = usize::try_from(limit).unwrap_or(0);
        let positions = (0..=self.rng.below(2)).map(|_| {
            let (topic, partition) = self.named_partition();
            let length = self.or_invalid(None, &[Some(limit), Some(limit + 1)]);
            CommittedPartition {
                topic,
                partition,
                offset: Offset(self.rng.pick(&[0, 1, 7, 99, i64::MAX])),
                leader_epoch: LeaderEpoch(self.rng.pick(&[-1, 3])),
                metadata: length.map(|length| "m".repeat(length).into()),
            }
        });
        positions.collect()
    }

    pub(super) fn describe(&mut self, group: Arc<str>) -> Request {
        let groups = self.group_list(group);
        self.rng.pick(&[
            Request::DescribeGroups(DescribeGroupsRequest { groups: groups.clone() }),
            Request::ConsumerGroupDescribe(ConsumerGroupDescribeRequest { groups }),
        ])
    }

    pub(super) fn list_groups(&mut self) -> Request {
        let states = self.rng.pick(&[vec![], vec!["stable".into()], vec!["Empty".into()]]);
        let types = self.rng.pick(&[vec![], vec!["Classic".into()], vec!["consumer".into()]]);
        Request::ListGroups(ListGroupsRequest { states, types })
    }
}
