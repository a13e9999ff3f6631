//! Config changes apply to a resource entirely or not at all (KIP-339).

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::TopicConfig;
use seedlog::error::ErrorCode;
use seedlog::ids::PartitionId;
use seedlog::message::admin::{AlterConfig, AlterConfigsRequest, ConfigChange, ConfigResource};
use seedlog::metadata::Image;

use super::{AdminChange, Part, only_one, require};

pub type Settings = BTreeMap<Arc<str>, Arc<str>>;

pub const MIN_ISR: &str = "min.insync.replicas";

const OK: ErrorCode = ErrorCode::None;
const BAD_REQUEST: ErrorCode = ErrorCode::InvalidRequest;
const BAD_CONFIG: ErrorCode = ErrorCode::InvalidConfig;

/// A config that can be changed only per broker.
const PER_BROKER_CONFIG: &str = "sasl.kerberos.kinit.cmd";

/// Sample configs for resources other than topics: the resource type, the name, the value, and
/// Kafka's error code.
pub const SAMPLES: [(i8, &str, &str, ErrorCode); 22] = [
    (ConfigResource::BROKER, MIN_ISR, "1", OK),
    (ConfigResource::BROKER, MIN_ISR, "3", OK),
    (ConfigResource::BROKER, "message.max.bytes", "2000000", OK),
    (ConfigResource::BROKER, "message.max.bytes", "-1", BAD_REQUEST),
    (ConfigResource::BROKER, "broker.id", "7", BAD_REQUEST),
    (ConfigResource::BROKER, "ssl.keystore.type", "JKS", BAD_REQUEST),
    (ConfigResource::BROKER, PER_BROKER_CONFIG, "kinit", OK),
    (ConfigResource::BROKER, "of.a.plugin", "on", OK),
    (ConfigResource::GROUP, "consumer.session.timeout.ms", "44999", BAD_CONFIG),
    (ConfigResource::GROUP, "consumer.session.timeout.ms", "45000", OK),
    (ConfigResource::GROUP, "consumer.session.timeout.ms", "60000", OK),
    (ConfigResource::GROUP, "consumer.session.timeout.ms", "60001", BAD_CONFIG),
    (ConfigResource::GROUP, "consumer.session.timeout.ms", "soon", BAD_CONFIG),
    (ConfigResource::GROUP, "colour", "red", BAD_CONFIG),
    (ConfigResource::CLIENT_METRICS, "metrics", "all", OK),
    (ConfigResource::CLIENT_METRICS, "interval.ms", "100", OK),
    (ConfigResource::CLIENT_METRICS, "interval.ms", "99", BAD_REQUEST),
    (ConfigResource::CLIENT_METRICS, "colour", "red", BAD_REQUEST),
    (ConfigResource::LOGGER, "root", "WARN", OK),
    (ConfigResource::LOGGER, "root", "LOUD", BAD_CONFIG),
    (ConfigResource::LOGGER, "branch", "WARN", BAD_CONFIG),
    (0, "colour", "red", OK),
];

/// Returns the topic-level and the cluster-level `min.insync.replicas` of a partition.
pub fn min_isr_of(id: PartitionId, image: &Image) -> [Option<&Arc<str>>; 2] {
    let topic = image.topics.get(&id.topic).map(|it| ConfigResource::Topic(it.name.clone()));
    [topic, Some(ConfigResource::Broker(None))].map(|of| image.configs.get(&of?)?.get(MIN_ISR))
}

/// Returns whether a topic config is valid. These brokers do not support tiered storage.
pub fn is_topic_setting(name: &str, value: &str) -> bool {
    TopicConfig::default().set(name, value).is_ok()
        && (name, value) != ("remote.storage.enable", "true")
}

/// Returns the expected error code for a value, or `None` if the model does not cover it.
fn error_for(resource: &ConfigResource, name: &str, value: &str) -> Option<ErrorCode> {
    if let ConfigResource::Topic(_) = resource {
        return Some(if is_topic_setting(name, value) { OK } else { BAD_CONFIG });
    }
    let is_for_all = *resource == ConfigResource::Broker(None);
    let sample = SAMPLES.iter().find(|it| (it.0, it.1, it.2) == (resource.kind(), name, value))?;
    Some(if is_for_all && name == PER_BROKER_CONFIG { BAD_REQUEST } else { sample.3 })
}

/// Applies an append or a subtract. `cleanup.policy` is the only list config that is modeled.
fn edited(had: &Settings, change: &AlterConfig, items: &str) -> Option<Arc<str>> {
    let old = had.get(&change.name).map_or("delete", |value| value);
    let mut list: Vec<&str> = old.split(',').filter(|item| !item.is_empty()).collect();
    for item in items.split(',') {
        if !matches!(change.change, ConfigChange::Append(_)) {
            list.retain(|other| *other != item);
        } else if !list.contains(&item) {
            list.push(item);
        }
    }
    (&*change.name == "cleanup.policy").then(|| list.join(",").into())
}

/// Returns the configs after `changes`, or `None` if the model does not cover them.
fn changed(
    resource: &ConfigResource,
    had: &Settings,
    changes: &[AlterConfig],
) -> Option<Result<Settings, ErrorCode>> {
    let mut updated = had.clone();
    for (index, change) in changes.iter().enumerate() {
        let name = &change.name;
        if changes[..index].iter().any(|earlier| earlier.name == *name) {
            return Some(Err(BAD_REQUEST));
        }
        let value = match &change.change {
            ConfigChange::Invalid => return Some(Err(BAD_REQUEST)),
            ConfigChange::DeleteOthers => {
                updated.retain(|name, _| changes.iter().any(|it| it.name == *name));
                continue;
            }
            ConfigChange::Delete => {
                updated.remove(name);
                continue;
            }
            ConfigChange::Set(value) => Some(Arc::clone(value)),
            ConfigChange::Append(items) | ConfigChange::Subtract(items) => {
                edited(had, change, items)
            }
        };
        let Some(value) = value else { return Some(Err(BAD_CONFIG)) };
        let error = error_for(resource, name, &value)?;
        if !error.is_ok() {
            return Some(Err(error));
        }
        updated.insert(Arc::clone(name), value);
    }
    Some(Ok(updated))
}

impl AdminChange<'_> {
    pub(super) fn configure(self, request: &AlterConfigsRequest) -> Option<Vec<Part>> {
        let none = Settings::new();
        let part = |(resource, changes): &(ConfigResource, Vec<AlterConfig>)| {
            let had = self.old.configs.get(resource).unwrap_or(&none);
            let updated = changed(resource, had, changes)?;
            let is_unique = only_one(&request.resources, |(other, _)| other == resource);
            let outcome = is_unique.and(updated).and_then(|updated| {
                let touches_minimum = had.get(MIN_ISR) != updated.get(MIN_ISR)
                    || changes.iter().any(|change| &*change.name == MIN_ISR);
                if touches_minimum {
                    self.keeps_one_minimum(resource, &updated)?;
                }
                self.exists(resource)?;
                // Logger levels are not stored in the metadata.
                let updated =
                    if resource.kind() == ConfigResource::LOGGER { &none } else { &updated };
                Ok(self.new.configs.get(resource).unwrap_or(&none) == updated)
            });
            Some(Part { resource: resource.clone(), outcome })
        };
        request.resources.iter().map(part).collect()
    }

    /// Checks that all brokers have the same `min.insync.replicas` (KIP-966).
    fn keeps_one_minimum(
        self,
        resource: &ConfigResource,
        updated: &Settings,
    ) -> Result<(), ErrorCode> {
        let ConfigResource::Broker(node) = resource else { return Ok(()) };
        let is_for_all = node.is_none() && updated.contains_key(MIN_ISR);
        require(is_for_all || !self.step.scenario.controller.eligible_leader_replicas, BAD_CONFIG)
    }

    fn exists(self, resource: &ConfigResource) -> Result<(), ErrorCode> {
        let mut brokers = self.old.brokers.keys();
        let is_valid = match resource {
            ConfigResource::Topic(name) if !name.is_empty() => {
                return require(
                    self.old.names.contains_key(name),
                    ErrorCode::UnknownTopicOrPartition,
                );
            }
            ConfigResource::Topic(_) | ConfigResource::Other(..) => false,
            ConfigResource::Broker(node) => node.is_none_or(|node| brokers.any(|it| *it == node)),
            ConfigResource::Group(name) | ConfigResource::ClientMetrics(name) => !name.is_empty(),
            ConfigResource::Logger(name) => brokers.any(|node| node.to_string() == **name),
        };
        require(is_valid, BAD_REQUEST)
    }
}
