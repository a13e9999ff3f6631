//! `tool N`: one of the many things that operators' tools ask, rightly or wrongly. The number draws
//! which. It changes only topics and a group of its own, and reads everything.

use std::sync::Arc;

use seedlog::ids::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicName, TopicRef};
use seedlog::message::admin::{self, ConfigChange, ConfigResource};
use seedlog::message::fetch::Isolation;
use seedlog::message::offsets::{self, OffsetSpec};
use seedlog::message::{Records, Request, commit, consumer_group, group, produce, transaction};
use seedlog::record::Builder;
use seedlog::rng::Rng;
use seedlog::time::Duration;

use crate::cluster::View;
use crate::scenario::script::Part;
use crate::world::Seed;

const TIMEOUT: Duration = Duration::from_secs(2);
const TOPICS: [&str; 2] = ["tool.a", "tool.b"];
const GROUP: &str = "tool";

struct Tool<'a> {
    view: View<'a>,
    rng: Rng,
}

pub fn request(number: u64, view: View<'_>) -> Request {
    let mut tool = Tool { view, rng: Seed(number).stream("tool", 0, 0) };
    match tool.rng.below(12) {
        0 | 1 => tool.create(),
        2..=5 => tool.change(),
        6 | 7 => tool.offsets(),
        8 => tool.look_up(),
        9 | 10 => tool.produce(),
        _ => tool.describe(),
    }
}

impl Tool<'_> {
    fn one<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.rng.index(of.len())].clone()
    }

    /// Mostly one that is right.
    fn mostly<T: Clone>(&mut self, right: &[T], wrong: &[T]) -> T {
        let is_wrong = self.rng.chance(1, 8);
        self.one(if is_wrong { wrong } else { right })
    }

    fn own_topic(&mut self) -> TopicName {
        self.mostly(&TOPICS, &["tool_a", "", "tool?"]).into()
    }

    /// Two or three, so that they survive a fault; or none, one twice, or one that there is not.
    fn replicas(&mut self) -> Vec<NodeId> {
        let brokers: Vec<NodeId> = self.view.image.brokers.keys().copied().collect();
        let (first, count) = (self.rng.index(brokers.len().max(1)), self.one(&[3, 3, 3, 2]));
        let right =
            brokers.iter().cycle().skip(first).take(count.min(brokers.len())).copied().collect();
        self.mostly(&[right], &[vec![], vec![NodeId(1); 2], vec![NodeId(1), NodeId(100)]])
    }

    fn setting(&mut self) -> (Arc<str>, Arc<str>) {
        let right =
            [("retention.ms", "5000"), ("min.insync.replicas", "2"), ("cleanup.policy", "compact")];
        let (name, value) = self.mostly(&right, &[("retention.ms", "soon"), ("colour", "red")]);
        (name.into(), value.into())
    }

    fn create(&mut self) -> Request {
        let (name, value) = self.setting();
        let mut topic = admin::CreatableTopic {
            name: self.own_topic(),
            num_partitions: self.mostly(&[1, 2, -1], &[0, -2]),
            replication_factor: self.mostly(&[3], &[0, 100]),
            assignments: Vec::new(),
            configs: vec![(name, self.mostly(&[Some(value)], &[None]))],
        };
        if self.rng.chance(1, 2) {
            (topic.num_partitions, topic.replication_factor) =
                self.mostly(&[(-1, -1)], &[(1, -1), (-1, 3)]);
            let indexes = self.mostly::<&[i32]>(&[&[0], &[1, 0]], &[&[1], &[0, 0]]);
            topic.assignments = indexes.iter().map(|index| (*index, self.replicas())).collect();
        }
        let validate_only = self.rng.chance(1, 4);
        Request::CreateTopics(admin::CreateTopicsRequest {
            timeout: TIMEOUT,
            validate_only,
            topics: vec![topic],
        })
    }

    fn change(&mut self) -> Request {
        let (name, validate_only, timeout) = (self.own_topic(), self.rng.chance(1, 4), TIMEOUT);
        match self.rng.below(5) {
            0 => {
                let id = self.view.image.names.get(&name).copied().unwrap_or_default();
                let topics = vec![self.one(&[TopicRef::Name(name), TopicRef::Id(id)])];
                Request::DeleteTopics(admin::DeleteTopicsRequest { timeout, topics })
            }
            1 => {
                let assignments = self.rng.chance(1, 2).then(|| vec![self.replicas()]);
                let topics = vec![admin::CreatePartitionsTopic {
                    name,
                    count: self.one(&[1, 2, 3]),
                    assignments,
                }];
                Request::CreatePartitions(admin::CreatePartitionsRequest {
                    timeout,
                    validate_only,
                    topics,
                })
            }
            2 => {
                let (key, value) = self.setting();
                let change = self.mostly(
                    &[ConfigChange::Set(value), ConfigChange::Delete],
                    &[ConfigChange::Invalid],
                );
                let resources = vec![(
                    ConfigResource::Topic(name),
                    vec![admin::AlterConfig { name: key, change }],
                )];
                Request::IncrementalAlterConfigs(admin::AlterConfigsRequest {
                    validate_only,
                    resources,
                })
            }
            _ => {
                let to = self.rng.chance(2, 3).then(|| self.replicas());
                let (allow_factor_change, partitions) =
                    (!validate_only, vec![(name, self.mostly(&[0], &[9]), to)]);
                Request::AlterPartitionReassignments(admin::AlterReassignmentsRequest {
                    timeout,
                    allow_factor_change,
                    partitions,
                })
            }
        }
    }

    /// Commits, reads and deletes offsets, as `kafka-consumer-groups` does.
    fn offsets(&mut self) -> Request {
        let Part { topic, partition } = self.one(&self.view.partitions());
        let group: Arc<str> = GROUP.into();
        match self.rng.below(6) {
            0 => Request::DeleteGroups(group::DeleteGroupsRequest { groups: vec![group] }),
            1 => Request::OffsetDelete(commit::OffsetDeleteRequest {
                group,
                partitions: vec![(topic, partition)],
            }),
            2 | 3 => {
                let partitions = self.one(&[None, Some(vec![(TopicRef::Name(topic), partition)])]);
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
                    offset: Offset(self.one(&[0, 7, i64::MAX - 1])),
                    leader_epoch: LeaderEpoch::NONE,
                    metadata: None,
                }],
            }),
        }
    }

    fn look_up(&mut self) -> Request {
        let now = self.view.world.clock(self.view.cluster.admin()).wall;
        let parts = self.view.partitions();
        let ask = |Part { topic, partition }| {
            let at =
                OffsetSpec::At(now.saturating_sub(Duration::from_millis(self.rng.below(10_000))));
            let spec = self.one(&[
                at,
                at,
                OffsetSpec::MaxTimestamp,
                OffsetSpec::Latest,
                OffsetSpec::Earliest,
            ]);
            offsets::ListOffsetsPartition {
                topic: TopicRef::Name(topic),
                partition,
                current_leader_epoch: LeaderEpoch::NONE,
                spec,
            }
        };
        let partitions = parts.into_iter().map(ask).collect();
        let isolation = self.one(&[Isolation::ReadUncommitted, Isolation::ReadCommitted]);
        Request::ListOffsets(offsets::ListOffsetsRequest { isolation, partitions })
    }

    /// A record for each of its partitions, to any broker. Half of them are not as they have to be.
    fn produce(&mut self) -> Request {
        let now = self.view.world.clock(self.view.cluster.admin()).wall;
        let parts = TOPICS.map(|topic| self.view.partitions_of(&topic.into())).concat();
        let partitions = parts.into_iter().map(|Part { topic, partition }| {
            let flaw = self.rng.below(10);
            let mut batch = match flaw {
                0 => Builder::new().at(Offset(7), LeaderEpoch::NONE),
                1 => Builder::new().producer(ProducerId(i64::MAX), ProducerEpoch(0), -1),
                _ => Builder::new(),
            };
            let ahead = Duration::from_secs(if flaw == 2 { 86_400 } else { 0 });
            batch.append(now.saturating_add(ahead), (flaw != 3).then_some(b"key"), None);
            let records = Records::Inline(vec![batch.build(); 1 + usize::from(flaw == 4)]);
            produce::ProducePartition { topic: TopicRef::Name(topic), partition, records }
        });
        Request::Produce(produce::ProduceRequest {
            partitions: partitions.collect(),
            transactional_id: None,
            version: transaction::TransactionVersion::V2,
            acks: self.one(&[produce::Acks::All, produce::Acks::Leader]),
            timeout: Duration::from_millis(300),
        })
    }

    fn describe(&mut self) -> Request {
        let groups: Vec<_> =
            self.view.scenario.group.iter().map(|it| it.id.clone()).chain([GROUP.into()]).collect();
        let transactional_ids = vec!["p1".into(), "p2".into()];
        self.one(&[
            Request::DescribeGroups(group::DescribeGroupsRequest { groups: groups.clone() }),
            Request::ConsumerGroupDescribe(consumer_group::ConsumerGroupDescribeRequest { groups }),
            Request::ListGroups(group::ListGroupsRequest { states: Vec::new(), types: Vec::new() }),
            Request::DescribeTransactions(transaction::DescribeTransactionsRequest {
                transactional_ids,
            }),
        ])
    }
}
