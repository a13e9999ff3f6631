//! DescribeConfigs: returns the effective value and the source of each setting.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use crate::broker::BrokerSetup;
use crate::collections::CollectTree as _;
use crate::config::known::{self, Kind, Reach, Rule};
use crate::config::{BrokerConfig, Known};
use crate::error::ErrorCode;
use crate::ids::{TopicName, topic_name_fault};
use crate::message::admin::{
    ConfigDetail, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribedConfigs,
};
use crate::metadata::{AGREED, Image, config_entry};

type ConfigError = (ErrorCode, String);

pub(super) fn describe(
    setup: &BrokerSetup,
    image: &Image,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let resources = request.resources.iter();
    DescribeConfigsResponse {
        resources: resources
            .map(|(resource, names)| {
                result_of(resource, entries(setup, image, resource), names.as_deref())
            })
            .collect(),
    }
}

fn entries(
    setup: &BrokerSetup,
    image: &Image,
    resource: &ConfigResource,
) -> Result<Vec<ConfigEntry>, ConfigError> {
    let node_id = setup.server.node;
    let invalid = |message: String| Err((ErrorCode::InvalidRequest, message));
    match resource {
        ConfigResource::Topic(name) => topic(image, name),
        ConfigResource::Broker(None) => Ok(of_all_brokers(image)),
        ConfigResource::Broker(Some(node)) if *node == node_id => Ok(broker(setup, image)),
        ConfigResource::Broker(Some(node)) => {
            invalid(format!("broker {node_id} cannot describe the settings of broker {node}"))
        }
        ConfigResource::Group(name) | ConfigResource::ClientMetrics(name) if name.is_empty() => {
            invalid("the resource name must not be empty".to_string())
        }
        ConfigResource::Group(_) => Ok(group(image, resource)),
        ConfigResource::ClientMetrics(_) => Ok(client_metrics(image, resource)),
        ConfigResource::Logger(name) if **name == *node_id.0.to_string() => {
            let source = ConfigSource::Logger;
            let detail = ConfigDetail::default();
            Ok(vec![ConfigEntry { name: "root".into(), value: "INFO".into(), source, detail }])
        }
        ConfigResource::Logger(name) => {
            invalid(format!("broker {node_id} cannot describe the loggers of broker {name:?}"))
        }
        ConfigResource::Other(kind, name) => {
            invalid(format!("{name:?}: resource type {kind} has no settings"))
        }
    }
}

fn result_of(
    resource: &ConfigResource,
    configs: Result<Vec<ConfigEntry>, ConfigError>,
    names: Option<&[Arc<str>]>,
) -> DescribedConfigs {
    // Some clients request all settings with an empty list, others with a null list.
    let names = names.filter(|names| !names.is_empty());
    let is_requested = |entry: &ConfigEntry| names.is_none_or(|names| names.contains(&entry.name));
    let (error, message, configs) = match configs {
        Ok(configs) => (ErrorCode::None, None, configs.into_iter().filter(is_requested).collect()),
        Err((error, message)) => (error, Some(message), Vec::new()),
    };
    DescribedConfigs { resource: resource.clone(), error, message, configs }
}

fn topic(image: &Image, name: &TopicName) -> Result<Vec<ConfigEntry>, ConfigError> {
    if let Some(fault) = topic_name_fault(name) {
        return Err((ErrorCode::InvalidTopicException, fault.to_string()));
    }
    if !image.names.contains_key(name) {
        return Err((ErrorCode::UnknownTopicOrPartition, format!("no topic {name:?}")));
    }
    let overrides = image.configs.get(&ConfigResource::Topic(name.clone()));
    Ok(image.topic_entries(|name| overrides?.get(name).cloned()))
}

/// Returns the cluster-wide default broker settings from the metadata.
fn of_all_brokers(image: &Image) -> Vec<ConfigEntry> {
    let stored = image.configs.get(&ConfigResource::Broker(None)).into_iter().flatten();
    let names = stored.map(|(name, _)| Arc::clone(name));
    let names: BTreeSet<Arc<str>> = names.chain([Arc::from(AGREED)]).collect_tree();
    let entry = |name: &Arc<str>| {
        let mut values = image.broker_values(name);
        values.retain(|(_, source)| *source == ConfigSource::Brokers);
        stored_entry(name, values)
    };
    names.iter().map(entry).collect()
}

/// Describes a broker setting that is stored in the metadata. If Kafka does not define the setting,
/// its value is hidden, because it may be a plugin's secret.
fn stored_entry(name: &Arc<str>, values: Vec<(Arc<str>, ConfigSource)>) -> ConfigEntry {
    let Some(known) = known::of_broker(name) else {
        let source = values.first().map_or(ConfigSource::Default, |(_, source)| *source);
        let detail = ConfigDetail {
            is_null: true,
            read_only: true,
            sensitive: true,
            ..ConfigDetail::default()
        };
        return ConfigEntry { name: Arc::clone(name), value: "".into(), source, detail };
    };
    described(known, values)
}

fn described(known: &Known, values: Vec<(Arc<str>, ConfigSource)>) -> ConfigEntry {
    let first = values.first().cloned();
    let source = first.as_ref().map_or(ConfigSource::Default, |(_, source)| *source);
    let value = first.map(|(value, _)| value);
    let synonym = |(value, source)| ConfigSynonym::new(known.name, value, source);
    let synonyms = values.into_iter().map(synonym).collect();
    let is_applied = known::broker_applies(known.name) || known::listeners_heed(known.name);
    config_entry(known, value.as_deref(), source, synonyms, is_applied)
}

/// Returns this broker's settings. In order of precedence, values come from the metadata, the
/// static configuration and Kafka's defaults.
fn broker(setup: &BrokerSetup, image: &Image) -> Vec<ConfigEntry> {
    let entry = |known: &Known| {
        let mut values = image.broker_values(known.name);
        if let Some(value) = started_with(setup, known) {
            values.push((value.into(), ConfigSource::Static));
        }
        values.extend(known.default.map(|value| (value.into(), ConfigSource::Default)));
        described(known, values)
    };
    let mut entries: Vec<ConfigEntry> = known::of_brokers().map(entry).collect();
    let this_broker = ConfigResource::Broker(Some(setup.server.node));
    for resource in [this_broker, ConfigResource::Broker(None)] {
        for name in image.configs.get(&resource).into_iter().flatten().map(|(name, _)| name) {
            if entries.iter().all(|entry| entry.name != *name) {
                entries.push(stored_entry(name, image.broker_values(name)));
            }
        }
    }
    // Settings that exist only in seedlog.
    let default = BrokerConfig::default();
    for name in BrokerConfig::NAMES.iter().filter(|name| known::of_broker(name).is_none()) {
        let value = setup.broker.get(name).expect("every listed setting has a value");
        let is_default = default.get(name).as_ref() == Some(&value);
        let source = if is_default { ConfigSource::Default } else { ConfigSource::Static };
        let detail = ConfigDetail { read_only: true, ..ConfigDetail::default() };
        entries.push(ConfigEntry { name: (*name).into(), value: value.into(), source, detail });
    }
    entries
}

/// Returns the static value of a setting that has its own `BrokerConfig` field or is derived from
/// the server configuration. The image provides the other static values
/// ([`LocalNode`](crate::metadata::LocalNode)).
fn started_with(setup: &BrokerSetup, known: &Known) -> Option<String> {
    let server = &setup.server;
    let listener = || format!("PLAINTEXT://{}:{}", server.endpoint.host, server.endpoint.port);
    match known.name {
        "node.id" | "broker.id" => Some(server.node.0.to_string()),
        "listeners" | "advertised.listeners" if !setup.broker.others.contains_key(known.name) => {
            Some(listener())
        }
        "broker.rack" => server.rack.as_deref().map(ToString::to_string),
        "process.roles" => Some("broker".to_string()),
        name if BrokerConfig::NAMES.contains(&name) => {
            setup.broker.get(name).filter(|value| value != known.default.unwrap_or_default())
        }
        _ => None,
    }
}

/// Returns a group's settings. Those that the group does not override fall back to the broker
/// settings.
fn group(image: &Image, resource: &ConfigResource) -> Vec<ConfigEntry> {
    let overrides = image.configs.get(resource);
    let entry = |known: &Known| {
        let mut synonyms = Vec::new();
        if let Some(value) = overrides.and_then(|overrides| overrides.get(known.name)) {
            synonyms.push(ConfigSynonym::new(known.name, Arc::clone(value), ConfigSource::Group));
        }
        let shared = format!("group.{}", known.name);
        let name = if known::of_broker(&shared).is_some() { &*shared } else { known.name };
        let values = image.broker_values(name).into_iter();
        let all = values.chain(known.default.map(|value| (value.into(), ConfigSource::Default)));
        synonyms.extend(all.map(|(value, source)| ConfigSynonym::new(name, value, source)));
        let value = synonyms[0].value.clone();
        let source = synonyms[0].source;
        config_entry(known, Some(&value), source, synonyms, false)
    };
    known::of_groups().map(entry).collect()
}

/// Returns the settings of a client metrics subscription (KIP-714). The broker only reports them.
/// It does not collect metrics from clients.
fn client_metrics(image: &Image, resource: &ConfigResource) -> Vec<ConfigEntry> {
    let overrides = image.configs.get(resource);
    let names = [
        ("interval.ms", Kind::Int, "300000", "How often clients send their metrics."),
        ("match", Kind::List, "", "Which clients send metrics."),
        ("metrics", Kind::List, "", "Which metrics clients send."),
    ];
    let entry = |(name, kind, default, doc)| {
        let known = Known {
            name,
            kind,
            default: Some(default),
            rule: Rule::Any,
            reach: Reach::Dynamic,
            about: doc,
        };
        match overrides.and_then(|overrides| overrides.get(name)) {
            Some(value) => {
                let source = ConfigSource::ClientMetrics;
                let synonym = ConfigSynonym::new(name, Arc::clone(value), source);
                config_entry(&known, Some(value), source, vec![synonym], false)
            }
            None => config_entry(&known, Some(default), ConfigSource::Default, Vec::new(), false),
        }
    };
    names.into_iter().map(entry).collect()
}
