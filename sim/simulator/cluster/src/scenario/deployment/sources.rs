//! Says where the values that decide a check come from.

use seedlog::collections::CompactSort as _;
use seedlog::config::{AcksSetting, OffsetReset};
use seedlog_config_files::Scope;

use super::{Deployment, File, Place, UnreadKind, section};
use crate::scenario::client::Client;
use crate::scenario::{CommitMode, Scenario};

const ASSUMED: &str = "assumed";
const KAFKA_DEFAULT: &str = "default of Kafka";

/// A simulated value with its origin.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Source {
    /// What it configures, such as `producer`.
    pub section: &'static str,
    pub name: String,
    /// The name in the Java client, where `name` is that in the user's library.
    pub setting: String,
    pub value: String,
    /// A file and a line, `--var NAME`, `default of ...` or `assumed`.
    pub origin: String,
    /// The line that sets it, or for a client's default the file that configures the client.
    pub place: Option<Place>,
    pub is_guessed: bool,
    /// The line that selects the version of the client, if the value is that version's default.
    pub version: Option<Place>,
}

fn default_of(client: Option<Client>) -> String {
    match client {
        None => ASSUMED.into(),
        Some(Client::Java) => "default of the Java client".into(),
        Some(other) => format!("default of {}", other.name()),
    }
}

impl Deployment {
    /// Returns the settings that decide most results for a topic, and the clients' other settings.
    #[must_use]
    pub fn sources(&self, topic: &str) -> Vec<Source> {
        let text = self.scenario(Some(topic)).0.to_string();
        let Ok(scenario) = Scenario::parse("check.toml", &text, &[]) else { return Vec::new() };
        let mut all = vec![self.replicas_source(topic, &scenario)];
        let mut add = |scope: &Scope, name: &str, default: &str, origin: &str| {
            let source = self.source(scope, name, default, origin);
            if !all.contains(&source) {
                all.push(source);
            }
        };
        let of_topic = &Scope::Topic(topic.into());
        let of_servers = if self.knows_broker_defaults() { KAFKA_DEFAULT } else { ASSUMED };
        let is_one = self.knows_broker_defaults() || scenario.topics[0].replication_factor == 1;
        add(of_topic, "min.insync.replicas", if is_one { "1" } else { "2" }, of_servers);
        add(of_topic, "unclean.leader.election.enable", "false", of_servers);
        let producer = &default_of(self.clients.producer);
        let acks = if scenario.producer.acks == AcksSetting::Leader { "1" } else { "all" };
        add(&Scope::Producer, "acks", acks, producer);
        let is_idempotent = scenario.producer.is_idempotent().to_string();
        let derived = format!("{producer} for these settings");
        let origin = if self.clients.producer.is_some() { &derived } else { producer };
        add(&Scope::Producer, "enable.idempotence", &is_idempotent, origin);
        match &scenario.group {
            Some(group) if self.has_consumer() => {
                let consumer = &default_of(self.clients.consumer);
                let origin =
                    if self.commits_on_assignment() { "default of Spring" } else { consumer };
                let is_auto = (group.commit == CommitMode::Auto).to_string();
                add(&Scope::Consumer, "enable.auto.commit", &is_auto, origin);
                let is_latest = scenario.consumer.auto_offset_reset == OffsetReset::Latest;
                let reset = if is_latest { "latest" } else { "earliest" };
                add(&Scope::Consumer, "auto.offset.reset", reset, consumer);
            }
            Some(_) => {}
            None => add(&Scope::Streams, "processing.guarantee", "at_least_once", KAFKA_DEFAULT),
        }
        for (scope, name) in self.settings.keys() {
            let is_shown = match scope {
                Scope::Broker => {
                    name.ends_with("log.replication.factor")
                        || name.ends_with("topic.replication.factor")
                }
                Scope::Topic(name) => name == topic || name.is_empty(),
                Scope::Flat
                | Scope::Clients
                | Scope::Producer
                | Scope::Consumer
                | Scope::Streams
                | Scope::Listener => !name.ends_with(".id") || name == "transactional.id",
            };
            if is_shown {
                add(scope, name, "", "");
            }
        }
        let order = ["topic", "broker", "producer", "consumer", "listener", "Streams"];
        all.compact_sort_by_key(|source| {
            order.iter().position(|section| *section == source.section)
        });
        all
    }

    /// Returns a setting as a file gives it, or else with a default from `origin`.
    fn source(&self, scope: &Scope, name: &str, default: &str, origin: &str) -> Source {
        let section = section(scope).map_or("listener", |section| section.name());
        let file = self.files.iter().rfind(|file| file.scopes.contains(scope));
        let main = file.and_then(|file| {
            // The first file of an application need not have a Kafka setting.
            let entries = file.content.entries.iter().filter(|_| file.code.library().is_none());
            let mut places = entries.filter_map(|entry| Place::of(&entry.origin));
            let first = file.content.names.first().cloned();
            let has_setting = places.clone().any(|place| Some(&place.file) == first.as_ref());
            places.next().filter(|_| !has_setting).map(|place| place.file).or(first)
        });
        let place = main.map(|file| Place { file, line: None });
        let Some(given) = self.origin(scope, name) else {
            let mut guesses =
                self.unread.iter().filter(|unread| unread.kind == UnreadKind::Guessed);
            let is_guessed = guesses.any(|guess| guess.key == name);
            let origin = if is_guessed { ASSUMED } else { origin }.into();
            return Source {
                section,
                name: name.into(),
                setting: name.into(),
                value: default.into(),
                origin,
                place,
                is_guessed,
                version: None,
            };
        };
        let File { code, content, .. } = &self.files[given.file];
        let version = match code.default_of(scope, name) {
            Some(_) => code.old_version(),
            None => content.client_version_of(&given.entry).and_then(Place::of),
        };
        let origin = match code.default_of(scope, name) {
            Some(library) => format!("default of {library}"),
            None => given.entry.origin.to_string(),
        };
        Source {
            section,
            name: given.name.clone(),
            setting: name.into(),
            value: given.written.clone(),
            origin,
            place: Place::of(&given.entry.origin).or(place),
            is_guessed: false,
            version,
        }
    }

    fn replicas_source(&self, topic: &str, scenario: &Scenario) -> Source {
        let described =
            self.topics().into_iter().find(|it| it.name == topic && it.replicas.is_some());
        let default = self.given(&Scope::Broker, "default.replication.factor");
        let stated =
            described.map(|topic| topic.origin).or(default.map(|given| given.entry.origin.clone()));
        let brokers = self.files.iter().filter(|file| file.scopes.contains(&Scope::Broker));
        let settings = brokers.flat_map(|file| &file.content.entries).map(|entry| &entry.origin);
        let place = stated.iter().chain(settings).find_map(Place::of);
        let origin = match stated {
            Some(origin) => origin.to_string(),
            None if self.creates_single_replicas() => KAFKA_DEFAULT.into(),
            None => ASSUMED.into(),
        };
        let value = scenario.topics[0].replication_factor.to_string();
        Source {
            section: "topic",
            name: "replicas".into(),
            setting: "replicas".into(),
            value,
            origin,
            place,
            is_guessed: false,
            version: None,
        }
    }
}
