//! Admin tool requests to the controller.

use std::sync::Arc;

use seedlog::ids::{NodeId, TopicName, TopicRef};
use seedlog::message::Request;
use seedlog::message::admin::{self, ConfigChange, ConfigResource};
use seedlog::message::overview::DescribeQuorumRequest;
use seedlog::time::Duration;

use super::{TOPICS, Tool};

const TIMEOUT: Duration = Duration::from_secs(2);

impl Tool<'_> {
    fn scratch_topic(&mut self) -> TopicName {
        self.or_invalid(&TOPICS, &["tool_a", "", "tool?"]).into()
    }

    /// Picks two or three replicas, so that they survive a fault. Sometimes picks an invalid list:
    /// empty, with a duplicate, or with an unknown broker.
    fn replicas(&mut self) -> Vec<NodeId> {
        let brokers: Vec<NodeId> = self.view.image.brokers.keys().copied().collect();
        let first = self.rng.index(brokers.len().max(1));
        let count = self.rng.pick(&[3, 3, 3, 2]);
        let right =
            brokers.iter().cycle().skip(first).take(count.min(brokers.len())).copied().collect();
        self.or_invalid(&[right], &[vec![], vec![NodeId(1); 2], vec![NodeId(1), NodeId(100)]])
    }

    fn setting(&mut self) -> (Arc<str>, Arc<str>) {
        let right =
            [("retention.ms", "5000"), ("min.insync.replicas", "2"), ("cleanup.policy", "compact")];
        let (name, value) = self.or_invalid(&right, &[("retention.ms", "soon"), ("colour", "red")]);
        (name.into(), value.into())
    }

    pub(super) fn create(&mut self) -> Request {
        let (name, value) = self.setting();
        let mut topic = admin::CreatableTopic {
            name: self.scratch_topic(),
            num_partitions: self.or_invalid(&[1, 2, -1], &[0, -2]),
            replication_factor: self.or_invalid(&[3], &[0, 100]),
            assignments: Vec::new(),
            configs: vec![(name, self.or_invalid(&[Some(value)], &[None]))],
        };
        if self.rng.chance(1, 2) {
            (topic.num_partitions, topic.replication_factor) =
                self.or_invalid(&[(-1, -1)], &[(1, -1), (-1, 3)]);
            let indexes = self.or_invalid::<&[i32]>(&[&[0], &[1, 0]], &[&[1], &[0, 0]]);
            topic.assignments = indexes.iter().map(|index| (*index, self.replicas())).collect();
        }
        let validate_only = self.rng.chance(1, 4);
        Request::CreateTopics(admin::CreateTopicsRequest {
            timeout: TIMEOUT,
            validate_only,
            topics: vec![topic],
        })
    }

    /// Describes the quorum, lists reassignments, elects leaders, or sets a cluster-wide limit that
    /// is too high to affect the workload.
    pub(super) fn cluster_request(&mut self) -> Request {
        let partitions = Some(vec![(self.scratch_topic(), 0)]);
        let (name, value) = self
            .rng
            .pick(&[("message.max.bytes", "2000000"), ("producer.id.expiration.ms", "90000000")]);
        let change = self.rng.pick(&[ConfigChange::Set(value.into()), ConfigChange::Delete]);
        let changes = vec![admin::AlterConfig { name: name.into(), change }];
        self.rng.pick(&[
            Request::DescribeQuorum(DescribeQuorumRequest),
            Request::ListPartitionReassignments(admin::ListReassignmentsRequest {
                partitions: None,
            }),
            Request::ElectLeaders(admin::ElectLeadersRequest {
                election: admin::Election::Preferred,
                partitions,
                timeout: Duration::ZERO,
            }),
            Request::IncrementalAlterConfigs(admin::AlterConfigsRequest {
                validate_only: false,
                resources: vec![(ConfigResource::Broker(None), changes)],
            }),
        ])
    }

    pub(super) fn change(&mut self) -> Request {
        let name = self.scratch_topic();
        let validate_only = self.rng.chance(1, 4);
        let timeout = TIMEOUT;
        match self.rng.below(5) {
            0 => {
                let id = self.view.image.names.get(&name).copied().unwrap_or_default();
                let topics = vec![self.rng.pick(&[TopicRef::Name(name), TopicRef::Id(id)])];
                Request::DeleteTopics(admin::DeleteTopicsRequest { timeout, topics })
            }
            1 => {
                let assignments = self.rng.chance(1, 2).then(|| vec![self.replicas()]);
                let topics = vec![admin::CreatePartitionsTopic {
                    name,
                    count: self.rng.pick(&[1, 2, 3]),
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
                let change = self.or_invalid(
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
                let allow_factor_change = !validate_only;
                let partitions = vec![(name, self.or_invalid(&[0], &[9]), to)];
                Request::AlterPartitionReassignments(admin::AlterReassignmentsRequest {
                    timeout,
                    allow_factor_change,
                    partitions,
                })
            }
        }
    }
}
