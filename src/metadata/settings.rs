//! The effective settings of topics and brokers, and their sources. The order of precedence is the
//! topic config, the dynamic broker config, the static config of the process, and Kafka's default.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::config::known::{self, Unit, broker_settings};
use crate::config::{ExtraSettings, Known, TopicConfig};
use crate::ids::{NodeId, TopicId, TopicName};
use crate::message::admin::{
    ConfigDetail, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym,
};
use crate::metadata::Image;

/// The only setting that always has a cluster-wide value.
pub const AGREED: &str = "min.insync.replicas";

/// The process that holds an image, and its static settings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LocalNode {
    pub node: NodeId,
    pub given: ExtraSettings,
}

impl Default for LocalNode {
    fn default() -> Self {
        LocalNode { node: NodeId::NONE, given: ExtraSettings::new() }
    }
}

impl Image {
    /// Returns the image with the static settings of `home` applied.
    #[must_use]
    pub fn at(mut self, home: &Arc<LocalNode>) -> Image {
        if self.home != *home {
            self.home = Arc::clone(home);
            for id in self.names.values().copied().collect::<Vec<_>>() {
                self.refresh_config(id);
            }
        }
        self
    }

    pub(super) fn refresh_config(&mut self, id: TopicId) {
        let name = self.topics[&id].name.clone();
        let config = self.effective_config(&name);
        self.topics.get_mut(&id).expect("the topic was just read").config = config;
    }

    /// Computes the effective settings of a topic. The controller validates values before it writes
    /// them, and any invalid value is skipped.
    pub(super) fn effective_config(&self, topic: &TopicName) -> Arc<TopicConfig> {
        let mut config = TopicConfig::default();
        let of_brokers = [None, Some(self.home.node)];
        let silent = |node| !self.configs.contains_key(&ConfigResource::Broker(node));
        if !(self.home.given.is_empty() && of_brokers.into_iter().all(silent)) {
            for name in TopicConfig::NAMES {
                let set = broker_settings(name).iter().find_map(|(synonym, unit)| {
                    Some(unit.convert(&self.broker_values(synonym).into_iter().next()?.0))
                });
                set.and_then(|value| config.set(name, &value).ok());
            }
        }
        for (name, value) in
            self.configs.get(&ConfigResource::Topic(topic.clone())).into_iter().flatten()
        {
            config.set(name, value).ok();
        }
        Arc::new(config)
    }

    /// Returns the values of a broker setting that apply to this process, in order of precedence.
    /// Excludes Kafka's default.
    #[must_use]
    pub fn broker_values(&self, name: &str) -> Vec<(Arc<str>, ConfigSource)> {
        let stored = |node| self.configs.get(&ConfigResource::Broker(node))?.get(name).cloned();
        let given = || self.home.given.get(name).cloned();
        // KIP-966: the eligible leader replicas depend on `min.insync.replicas`, so Kafka's
        // controller writes its own value as the cluster-wide setting.
        let agreed = || {
            let minimum = (name == AGREED).then(|| known::of_broker(name))??;
            given().or_else(|| minimum.default.map(Arc::from))
        };
        let layers = [
            (stored(Some(self.home.node)), ConfigSource::Broker),
            (stored(None).or_else(agreed), ConfigSource::Brokers),
            (given(), ConfigSource::Static),
        ];
        layers.into_iter().filter_map(|(value, source)| Some((value?, source))).collect()
    }

    /// Describes all effective settings of a topic. `get` looks up the topic-level values.
    #[must_use]
    pub fn topic_entries(&self, get: impl Fn(&str) -> Option<Arc<str>>) -> Vec<ConfigEntry> {
        let entry = |known: &Known| {
            let mut found: Vec<(ConfigSynonym, Unit)> = Vec::new();
            if let Some(value) = get(known.name) {
                let synonym = ConfigSynonym::new(known.name, value, ConfigSource::Topic);
                found.push((synonym, Unit::Same));
            }
            for (name, unit) in broker_settings(known.name) {
                let values = self.broker_values(name).into_iter();
                let default = known::of_broker(name).and_then(|known| known.default);
                let default = default.map(|value| (value.into(), ConfigSource::Default));
                let all = values.chain(default);
                found.extend(
                    all.map(|(value, from)| (ConfigSynonym::new(name, value, from), *unit)),
                );
            }
            let value = found.first().map(|(first, unit)| unit.convert(&first.value));
            let value = value.or_else(|| known.default.map(String::from));
            // Kafka lists only the first broker synonym of a topic setting, for example the one in
            // milliseconds but not the one in hours.
            let first = broker_settings(known.name).first().map_or(known.name, |(name, _)| name);
            let is_override = |synonym: &ConfigSynonym| synonym.source == ConfigSource::Topic;
            let synonyms = found.into_iter().map(|(synonym, _)| synonym);
            let synonyms: Vec<_> = synonyms
                .filter(|synonym| is_override(synonym) || *synonym.name == *first)
                .collect();
            let source = synonyms.first().map_or(ConfigSource::Default, |first| first.source);
            config_entry(
                known,
                value.as_deref(),
                source,
                synonyms,
                known::topic_applies(known.name),
            )
        };
        let mut entries: Vec<ConfigEntry> = known::of_topics().map(entry).collect();
        // Add seedlog's extensions if they are set.
        for name in TopicConfig::NAMES.iter().filter(|name| known::of_topic(name).is_none()) {
            let Some(value) = get(name) else { continue };
            entries.push(ConfigEntry {
                name: (*name).into(),
                value,
                source: ConfigSource::Topic,
                detail: ConfigDetail::default(),
            });
        }
        entries
    }
}

/// Builds the description of a setting for clients. Hides secret values.
#[must_use]
pub fn config_entry(
    known: &Known,
    value: Option<&str>,
    source: ConfigSource,
    mut synonyms: Vec<ConfigSynonym>,
    is_applied: bool,
) -> ConfigEntry {
    let secret = known.is_secret();
    if secret {
        for synonym in &mut synonyms {
            synonym.value = "".into();
        }
    }
    let documentation = if is_applied {
        known.about.into()
    } else {
        format!("Without effect here. {}", known.about)
    };
    ConfigEntry {
        name: known.name.into(),
        value: value.filter(|_| !secret).map(|value| known.shown(value)).unwrap_or_default().into(),
        source,
        detail: ConfigDetail {
            is_null: secret || value.is_none(),
            read_only: known.is_read_only(),
            sensitive: secret,
            kind: Some(known.kind),
            synonyms,
            documentation: Some(documentation.into()),
        },
    }
}
