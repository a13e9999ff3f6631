//! Generates valid and invalid multi-part admin requests for a clone of a controller.

use seedlog::ids::{NodeId, TopicName, TopicRef};
use seedlog::message::Request;
use seedlog::message::admin::{self, AlterConfig, ConfigChange, ConfigResource, Election};
use seedlog::message::overview::DescribeQuorumRequest;
use seedlog::metadata::Image;
use seedlog::rng::Rng;
use seedlog::time::Duration;

use super::configs::{MIN_ISR, SAMPLES};

pub struct Fuzzer<'a> {
    pub image: &'a Image,
    pub rng: &'a mut Rng,
}

impl Fuzzer<'_> {
    /// Usually picks from `valid`. Picks from `invalid` occasionally, or if `valid` is empty.
    pub fn biased<T: Clone>(&mut self, valid: &[T], invalid: &[T]) -> T {
        let is_invalid = self.rng.chance(1, 8) || valid.is_empty();
        self.rng.pick(if is_invalid { invalid } else { valid })
    }

    /// Generates one item, or sometimes two.
    fn some<T>(&mut self, draw: impl Fn(&mut Self) -> T) -> Vec<T> {
        (0..self.rng.pick(&[1, 1, 2])).map(|_| draw(self)).collect()
    }

    pub fn broker(&mut self) -> NodeId {
        let brokers: Vec<NodeId> = self.image.brokers.keys().copied().collect();
        self.biased(&brokers, &[NodeId(99)])
    }

    fn replicas(&mut self) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = Vec::new();
        for _ in 0..self.biased(&[1, 2, 3, 4], &[0]) {
            let node = self.broker();
            if !nodes.contains(&node) || self.rng.chance(1, 8) {
                nodes.push(node);
            }
        }
        nodes
    }

    fn topic(&mut self) -> TopicName {
        let names: Vec<TopicName> = self.image.names.keys().cloned().collect();
        self.biased(&names, &["".into(), "unknown".into()])
    }

    fn partition(&mut self) -> (TopicName, i32) {
        (self.topic(), self.biased(&[0], &[1, -1]))
    }

    pub fn order(&mut self) -> Request {
        let timeout = Duration::ZERO;
        let validate_only = self.rng.chance(1, 8);
        let some_or_all = self.rng.chance(2, 3).then(|| self.some(Self::partition));
        match self.rng.below(16) {
            0 | 1 => {
                let topics = self.some(Self::new_topic);
                Request::CreateTopics(admin::CreateTopicsRequest { timeout, validate_only, topics })
            }
            2 => {
                let topics = self.some(Self::named_or_by_id);
                Request::DeleteTopics(admin::DeleteTopicsRequest { timeout, topics })
            }
            3 => Request::CreatePartitions(admin::CreatePartitionsRequest {
                timeout,
                validate_only,
                topics: self.some(Self::growth),
            }),
            4..=6 => Request::AlterPartitionReassignments(admin::AlterReassignmentsRequest {
                timeout,
                allow_factor_change: !validate_only,
                partitions: self.some(|fuzzer| {
                    let (topic, index) = fuzzer.partition();
                    (topic, index, fuzzer.rng.chance(2, 3).then(|| fuzzer.replicas()))
                }),
            }),
            7 | 8 => Request::ElectLeaders(admin::ElectLeadersRequest {
                election: self.rng.pick(&[Election::Preferred, Election::Unclean]),
                partitions: some_or_all,
                timeout,
            }),
            9 if validate_only => Request::DescribeQuorum(DescribeQuorumRequest),
            9 => Request::ListPartitionReassignments(admin::ListReassignmentsRequest {
                partitions: some_or_all,
            }),
            kind => Request::IncrementalAlterConfigs(admin::AlterConfigsRequest {
                validate_only,
                resources: self.some(if kind < 13 { Self::of_topic } else { Self::other_resource }),
            }),
        }
    }

    fn new_topic(&mut self) -> admin::CreatableTopic {
        let is_manual = self.rng.chance(1, 3);
        let indexes = self.biased::<&[i32]>(&[&[0], &[1, 0]], &[&[1], &[0, 0]]);
        let assignments = indexes.iter().filter(|_| is_manual).map(|it| (*it, self.replicas()));
        let assignments = assignments.collect();
        let numbers: &[i16] = if is_manual { &[-1] } else { &[-1, 1, 2, 3] };
        let (name, value) = self.topic_setting();
        admin::CreatableTopic {
            name: self.biased(&["stray.a", "stray-b", "stray-c"], &["stray_a", ".."]).into(),
            num_partitions: self.biased(numbers, &[0, 1]).into(),
            replication_factor: self.biased(numbers, &[0, 1, 99]),
            assignments,
            configs: vec![(name.into(), self.biased(&[Some(value.into())], &[None]))],
        }
    }

    fn named_or_by_id(&mut self) -> TopicRef {
        let name = self.topic();
        let id = self.image.names.get(&name).copied().unwrap_or_default();
        self.rng.pick(&[TopicRef::Name(name), TopicRef::Id(id)])
    }

    fn growth(&mut self) -> admin::CreatePartitionsTopic {
        let name = self.topic();
        let has = i32::try_from(super::partitions(self.image, &name).count()).expect("few");
        let count = has + self.biased(&[1, 2], &[0, -1, 10_001]);
        let assignments = self.rng.chance(1, 2).then(|| self.some(Self::replicas));
        admin::CreatePartitionsTopic { name, count, assignments }
    }

    fn topic_setting(&mut self) -> (&'static str, &'static str) {
        let valid = [
            (MIN_ISR, "1"),
            (MIN_ISR, "2"),
            (MIN_ISR, "3"),
            ("unclean.leader.election.enable", "true"),
            ("remote.storage.enable", "false"),
            ("cleanup.policy", "compact"),
            ("cleanup.policy", "delete"),
        ];
        self.biased(&valid, &[("remote.storage.enable", "true"), ("cleanup.policy", "burn")])
    }

    fn change(&mut self, name: &str, value: &str) -> AlterConfig {
        let set = ConfigChange::Set(value.into());
        let change = match self.rng.below(8) {
            0 => return AlterConfig { name: "".into(), change: ConfigChange::DeleteOthers },
            1 => self.biased(&[ConfigChange::Delete], &[ConfigChange::Invalid]),
            kind if kind == 2 || name == "cleanup.policy" => self.rng.pick(&[
                set,
                ConfigChange::Append(value.into()),
                ConfigChange::Subtract(value.into()),
            ]),
            _ => set,
        };
        AlterConfig { name: name.into(), change }
    }

    fn of_topic(&mut self) -> (ConfigResource, Vec<AlterConfig>) {
        let changes = self.some(|fuzzer| {
            let (name, value) = fuzzer.topic_setting();
            fuzzer.change(name, value)
        });
        (ConfigResource::Topic(self.topic()), changes)
    }

    fn other_resource(&mut self) -> (ConfigResource, Vec<AlterConfig>) {
        let (kind, name, value, _) = self.rng.pick(&SAMPLES);
        let node = self.broker();
        let owner = self.biased(&["stray"], &[""]).into();
        let resource = match kind {
            ConfigResource::BROKER => ConfigResource::Broker(self.rng.pick(&[None, Some(node)])),
            ConfigResource::GROUP => ConfigResource::Group(owner),
            ConfigResource::CLIENT_METRICS => ConfigResource::ClientMetrics(owner),
            ConfigResource::LOGGER => ConfigResource::Logger(node.to_string().into()),
            _ => ConfigResource::Other(kind, owner),
        };
        (resource, vec![self.change(name, value)])
    }
}
