//! Converts actions to admin requests.

use std::sync::Arc;

use seedlog::ids::{NodeId, Offset, TopicName, TopicRef};
use seedlog::message::quota::{AlterClientQuotasRequest, ByteRate, CLIENT_ID, QuotaChange};
use seedlog::message::{Request, admin, offsets};
use seedlog::time::Duration;
use seedlog_cluster::cluster::fuzz;
use seedlog_cluster::scenario::Topic;
use seedlog_cluster::scenario::script::{Action, NodeExpr, Number, Part};

use super::Evaluator;

const ADMIN_TIMEOUT: Duration = Duration::from_secs(30);

impl Evaluator<'_> {
    /// Returns the admin request for an action. Returns `None` if it needs none, or if an
    /// expression matches no process.
    pub fn admin_request(&self, action: &Action) -> Option<Request> {
        let timeout = ADMIN_TIMEOUT;
        Some(match action {
            Action::Reassign(part, to) => reassign(part, Some(self.node_ids(to)?)),
            Action::CancelReassignment(part) => reassign(part, None),
            Action::Elect(part, unclean) => Request::ElectLeaders(admin::ElectLeadersRequest {
                election: if *unclean {
                    admin::Election::Unclean
                } else {
                    admin::Election::Preferred
                },
                partitions: Some(vec![(part.topic.clone(), part.partition)]),
                timeout,
            }),
            Action::Create(topic, partitions, on) => self.create_request(topic, *partitions, on)?,
            Action::Delete(topic) => Request::DeleteTopics(admin::DeleteTopicsRequest {
                timeout,
                topics: vec![TopicRef::Name(topic.clone())],
            }),
            Action::Grow(topic, count) => {
                Request::CreatePartitions(admin::CreatePartitionsRequest {
                    timeout,
                    validate_only: false,
                    topics: vec![admin::CreatePartitionsTopic {
                        name: topic.clone(),
                        count: i32::try_from(*count).unwrap_or(1),
                        assignments: None,
                    }],
                })
            }
            Action::SetConfig(topic, name, value) => set_config(topic, name, value.as_ref()),
            Action::Tool(number) if *number >= fuzz::NUMBERS => fuzz::request(*number, self.view),
            Action::Tool(number) => super::tool::request(*number, self.view),
            Action::Trim(part, to) => self.trim_request(part, to)?,
            Action::Process(..)
            | Action::Reconfigure(..)
            | Action::Unregister(_)
            | Action::Power(..)
            | Action::Link(..)
            | Action::HealAll
            | Action::Isolate(_)
            | Action::Hold(_)
            | Action::Release(..)
            | Action::Drop(_)
            | Action::Send(..)
            | Action::Flush(_)
            | Action::Feed(_)
            | Action::Transact(..)
            | Action::SendOffsets(..)
            | Action::Member(..)
            | Action::Workload(_)
            | Action::Clock(..)
            | Action::Disk(..)
            | Action::End => return None,
        })
    }

    fn create_request(&self, topic: &TopicName, count: u32, on: &[NodeExpr]) -> Option<Request> {
        let replicas = self.node_ids(on)?;
        let count = i32::try_from(count).unwrap_or(1);
        let placed = !replicas.is_empty();
        let brokers =
            i16::try_from(self.view.scenario.cluster.brokers.min(3)).expect("at most three");
        let assignments = (0..count).map(|index| (index, replicas.clone()));
        Some(Request::CreateTopics(admin::CreateTopicsRequest {
            timeout: ADMIN_TIMEOUT,
            validate_only: false,
            topics: vec![admin::CreatableTopic {
                name: topic.clone(),
                num_partitions: if placed { -1 } else { count },
                replication_factor: if placed { -1 } else { brokers },
                assignments: if placed { assignments.collect() } else { Vec::new() },
                configs: Vec::new(),
            }],
        }))
    }

    fn trim_request(&self, part: &Part, to: &Number) -> Option<Request> {
        let before = Offset(self.number(to)?);
        Some(Request::DeleteRecords(offsets::DeleteRecordsRequest {
            timeout: ADMIN_TIMEOUT,
            partitions: vec![offsets::DeleteRecordsPartition {
                topic: TopicRef::Name(part.topic.clone()),
                partition: part.partition,
                before,
            }],
        }))
    }

    fn node_ids(&self, nodes: &[NodeExpr]) -> Option<Vec<NodeId>> {
        nodes.iter().map(|node| self.view.cluster.node(self.node(node)?)).collect()
    }
}

fn reassign(part: &Part, replicas: Option<Vec<NodeId>>) -> Request {
    Request::AlterPartitionReassignments(admin::AlterReassignmentsRequest {
        timeout: ADMIN_TIMEOUT,
        allow_factor_change: true,
        partitions: vec![(part.topic.clone(), part.partition, replicas)],
    })
}

fn set_config(topic: &Arc<str>, name: &Arc<str>, value: Option<&Arc<str>>) -> Request {
    let change = match value {
        Some(value) => admin::ConfigChange::Set(Arc::clone(value)),
        None => admin::ConfigChange::Delete,
    };
    let alter = admin::AlterConfig { name: Arc::clone(name), change };
    Request::IncrementalAlterConfigs(admin::AlterConfigsRequest {
        validate_only: false,
        resources: vec![(admin::ConfigResource::Topic(topic.clone()), vec![alter])],
    })
}

/// Returns the request that sets the default quotas of client ids.
#[must_use]
pub fn set_quotas(quotas: &[(ByteRate, u64)]) -> Request {
    let changes = quotas.iter().map(|(quota, limit)| QuotaChange {
        name: quota.name().into(),
        value: Some(limit.to_string().into()),
    });
    let entries = vec![([(CLIENT_ID.into(), None)].into(), changes.collect())];
    Request::AlterClientQuotas(AlterClientQuotasRequest { validate_only: false, entries })
}

/// Returns the request that creates the topics of a scenario.
#[must_use]
pub fn create_topics(topics: &[Topic]) -> Request {
    let topics = topics.iter().map(|topic| {
        let placed = !topic.assignments.is_empty();
        let rows = (0..).zip(&topic.assignments);
        let node = |broker: &u32| NodeId(i32::try_from(*broker).expect("the range was checked"));
        let count = i32::try_from(topic.partitions).expect("the range was checked");
        let factor = i16::try_from(topic.replication_factor).expect("the range was checked");
        admin::CreatableTopic {
            name: topic.name.clone(),
            num_partitions: if placed { -1 } else { count },
            replication_factor: if placed { -1 } else { factor },
            assignments: rows.map(|(i, row)| (i, row.iter().map(node).collect())).collect(),
            configs: topic
                .config
                .iter()
                .map(|(name, value)| (name.clone(), Some(value.clone())))
                .collect(),
        }
    });
    let request = admin::CreateTopicsRequest {
        timeout: Duration::from_secs(10),
        validate_only: false,
        topics: topics.collect(),
    };
    Request::CreateTopics(request)
}
