//! FindCoordinator: finds the broker that coordinates a key, and defines how the internal topics
//! are created.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::node::Node;
use crate::config::{BrokerConfig, Setting as _};
use crate::coordinator::shard_of;
use crate::error::ErrorCode;
use crate::ids::{NodeId, TopicName};
use crate::message::admin::CreatableTopic;
use crate::message::coordinator::{CoordinatorKind, FindCoordinatorResponse, FoundCoordinator};

/// Returns the internal topic to create for this kind of coordinator, if it does not exist yet.
pub(in crate::broker) fn missing_topic(
    node: &Node,
    kind: CoordinatorKind,
) -> Option<CreatableTopic> {
    let exists = node.image().names.contains_key(kind.topic());
    (!exists).then(|| creatable(kind, &node.setup.broker))
}

pub(in crate::broker) fn find(
    node: &Node,
    kind: CoordinatorKind,
    keys: &[Arc<str>],
    listener: Option<&str>,
) -> FindCoordinatorResponse {
    let image = node.image();
    let find = |key: &Arc<str>| {
        let id = shard_of(image, kind, key)?;
        let leader = image.partition(id)?.leader;
        let broker = image.brokers.get(&leader).filter(|broker| !broker.fenced)?;
        Some((leader, broker.found_by(listener).clone()))
    };
    let found = |key: &Arc<str>| match find(key) {
        Some((node, endpoint)) => FoundCoordinator {
            key: Arc::clone(key),
            error: ErrorCode::None,
            node,
            endpoint: Some(endpoint),
        },
        None => FoundCoordinator {
            key: Arc::clone(key),
            error: ErrorCode::CoordinatorNotAvailable,
            node: NodeId::NONE,
            endpoint: None,
        },
    };
    FindCoordinatorResponse { coordinators: keys.iter().map(found).collect() }
}

/// Returns the CreateTopics entry for an internal topic.
fn creatable(kind: CoordinatorKind, config: &BrokerConfig) -> CreatableTopic {
    let setting = |name: &str, value: Arc<str>| (Arc::from(name), Some(value));
    let mut configs: Vec<(Arc<str>, Option<Arc<str>>)> =
        alloc::vec![setting("cleanup.policy", Arc::from("compact"))];
    let (partitions, replicas, segment_bytes) = match kind {
        CoordinatorKind::Group => (
            config.offsets_topic_partitions,
            config.offsets_topic_replication_factor,
            config.offsets_topic_segment_bytes,
        ),
        CoordinatorKind::Transaction => {
            let min_isr = config.transaction_log_min_isr.print();
            configs.push(setting("min.insync.replicas", Arc::from(min_isr)));
            (
                config.transaction_log_partitions,
                config.transaction_log_replication_factor,
                config.transaction_log_segment_bytes,
            )
        }
    };
    configs.push(setting("segment.bytes", Arc::from(segment_bytes.print())));
    CreatableTopic {
        name: TopicName::from(kind.topic()),
        num_partitions: partitions,
        replication_factor: replicas,
        assignments: Vec::new(),
        configs,
    }
}
