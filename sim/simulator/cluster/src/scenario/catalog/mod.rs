//! Classifies every setting of Apache Kafka 4.3 and of librdkafka 2.15 by its effect on a run.
//!
//! - `clients` has the name of each simulated setting in each client library.
//! - `names` lists the settings of each class.
//! - `values` translates other spellings of a value into the one that the core parses.

mod clients;
mod names;
#[cfg(test)]
mod tests;
mod values;

use seedlog::config::{
    BrokerConfig, ConsumerConfig, ProducerConfig, TopicConfig, known, suggestion, topic_setting,
};

pub use self::clients::{name_in, setting_in};
use super::client::Client;

/// The kind of process or resource that a setting configures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    Producer,
    Consumer,
    Streams,
    Topic,
    Broker,
}

/// What the simulator does with a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// It is simulated as the setting with this name.
    Simulated(&'static str),
    /// It has no effect on the delivery of records.
    Irrelevant,
    /// It can affect delivery, but the simulator does not model it.
    NotSimulated,
}

/// A setting as the simulator applies it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Resolved {
    /// The simulated name and value, if the setting has an effect.
    pub setting: Option<(&'static str, String)>,
    /// How the simulation differs from what the setting does in Kafka.
    pub warning: Option<String>,
}

impl Section {
    pub const ALL: [Section; 5] =
        [Section::Producer, Section::Consumer, Section::Streams, Section::Topic, Section::Broker];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Section::Producer => "producer",
            Section::Consumer => "consumer",
            Section::Streams => "Streams",
            Section::Topic => "topic",
            Section::Broker => "broker",
        }
    }

    /// Returns every known name with its class. If a name occurs twice, the first entry applies.
    #[must_use]
    pub fn settings(self, client: Option<Client>) -> Vec<(&'static str, Class)> {
        let same = |names: &'static [&'static str]| {
            names.iter().map(|name| (*name, Class::Simulated(name))).collect::<Vec<_>>()
        };
        let (mut all, java, librdkafka) = match self {
            Section::Producer => {
                (same(ProducerConfig::NAMES), &names::PRODUCER, &names::LIBRDKAFKA_PRODUCER)
            }
            Section::Consumer => {
                (same(ConsumerConfig::NAMES), &names::CONSUMER, &names::LIBRDKAFKA_CONSUMER)
            }
            Section::Streams => return names::STREAMS.entries().collect(),
            Section::Topic => {
                let all = TopicConfig::all_names().into_iter();
                return all.map(|name| (name, topic_class(name))).collect();
            }
            Section::Broker => {
                let all = BrokerConfig::all_names().into_iter();
                let all = all.map(|name| (name, broker_class(name)));
                return all.chain(names::FORMER_BROKER.entries()).collect();
            }
        };
        if client == Some(Client::Librdkafka) {
            all.extend(librdkafka.entries().chain(names::LIBRDKAFKA.entries()));
        }
        all.extend(java.entries().chain(names::CLIENT.entries()));
        // Clients have the same TLS and SASL settings as brokers.
        let security = known::of_brokers().map(|known| known.name);
        let security =
            security.filter(|name| name.starts_with("ssl.") || name.starts_with("sasl."));
        all.extend(security.map(|name| (name, Class::Irrelevant)));
        all
    }

    /// Returns the class of a setting, or `None` if the name is unknown.
    #[must_use]
    pub fn class(self, client: Option<Client>, name: &str) -> Option<Class> {
        let named = |(known, class): (&str, Class)| (known == name).then_some(class);
        let find_in = |names: &[&'static str]| names.iter().copied().find(|known| *known == name);
        let (class, prefixes) = match self {
            Section::Producer | Section::Consumer | Section::Streams => {
                (self.settings(client).into_iter().find_map(named), names::CLIENT_PLUGINS)
            }
            Section::Broker => {
                let known =
                    known::of_broker(name).map(|it| it.name).or(find_in(BrokerConfig::NAMES));
                let former = || names::FORMER_BROKER.entries().find_map(named);
                (known.map(broker_class).or_else(former), names::BROKER_PLUGINS)
            }
            Section::Topic => {
                let known = known::of_topic(name).map(|it| it.name).or(find_in(TopicConfig::NAMES));
                (known.map(topic_class), names::TOPIC_PLUGINS)
            }
        };
        let is_of_plugin = || prefixes.split_whitespace().any(|prefix| name.starts_with(prefix));
        class.or_else(|| is_of_plugin().then_some(Class::Irrelevant))
    }

    /// Translates a setting, or returns `None` if the name is unknown. Invalid values pass through.
    #[must_use]
    pub fn resolve(self, client: Option<Client>, name: &str, value: &str) -> Option<Resolved> {
        let default = match self {
            Section::Topic => known::of_topic(name).and_then(|known| known.default),
            Section::Broker => known::of_broker(name).and_then(|known| known.default),
            Section::Producer | Section::Consumer | Section::Streams => None,
        };
        Some(match self.class(client, name)? {
            Class::Simulated(target) => values::translate(self, client, name, target, value),
            Class::NotSimulated if default != Some(value.trim()) => Resolved {
                setting: None,
                warning: Some("can affect delivery, but is not simulated".into()),
            },
            Class::Irrelevant | Class::NotSimulated => Resolved::default(),
        })
    }

    /// Returns whether the servers store a setting even if it has no effect.
    pub(super) fn is_stored(self, name: &str) -> bool {
        match self {
            Section::Topic => known::of_topic(name).is_some(),
            Section::Broker => {
                known::of_broker(name).is_some() || BrokerConfig::NAMES.contains(&name)
            }
            Section::Producer | Section::Consumer | Section::Streams => false,
        }
    }

    /// Suggests a fix for an unknown name.
    #[must_use]
    pub fn hint(self, client: Option<Client>, name: &str) -> String {
        self.misplaced_hint(client, name).unwrap_or_else(|| suggestion(name, &self.names(client)))
    }

    pub(super) fn names(self, client: Option<Client>) -> Vec<&'static str> {
        self.settings(client).into_iter().map(|(name, _)| name).collect()
    }

    /// Says where a name belongs, if it is a setting of another section or client.
    pub(super) fn misplaced_hint(self, client: Option<Client>, name: &str) -> Option<String> {
        let layout_key = match name {
            "replication.factor" | "replication-factor" | "default.replication.factor" => {
                Some("replication-factor")
            }
            "partitions" | "num.partitions" => Some("partitions"),
            _ => None,
        };
        Some(if let (Section::Topic, Some(key)) = (self, layout_key) {
            format!("this is not a topic setting; in a scenario, set {key} in [[topics]]")
        } else if let Some(class) = self.class(Some(Client::Librdkafka), name) {
            let noun = match class {
                Class::Simulated(other) => format!("librdkafka's name for {other:?}"),
                Class::Irrelevant | Class::NotSimulated => "a librdkafka setting".into(),
            };
            format!("this is {noun}; use it with client = \"librdkafka\"")
        } else if let (Section::Topic, Some(other)) = (self, topic_setting(name)) {
            format!("this is a broker setting; for a topic, use {other:?}")
        } else if let (Section::Broker, [(other, _), ..]) = (self, known::broker_settings(name)) {
            format!("this is a topic setting; for a broker, use {other:?}")
        } else {
            let other = Section::ALL.iter().find(|other| other.class(client, name).is_some())?;
            format!("this is a {} setting", other.name())
        })
    }
}

/// Returns the name by which librdkafka's users know a simulated setting.
#[must_use]
pub fn librdkafka_name(name: &str) -> &str {
    if name == "auto.commit.in.background" { "enable.auto.offset.store" } else { name }
}

fn lists(list: &str, name: &str) -> bool {
    list.split_whitespace().any(|listed| listed == name)
}

fn topic_class(name: &'static str) -> Class {
    if known::topic_applies(name) && !lists(names::WITHOUT_EFFECT, name) {
        Class::Simulated(name)
    } else if lists(names::TOPIC_NOT_SIMULATED, name) {
        Class::NotSimulated
    } else {
        Class::Irrelevant
    }
}

fn broker_class(name: &'static str) -> Class {
    let of_topics = topic_setting(name).map(topic_class);
    let applies = known::broker_applies(name) || name == "leader.imbalance.check.interval.seconds";
    if applies && !lists(names::WITHOUT_EFFECT, name) {
        Class::Simulated(name)
    } else if lists(names::BROKER_NOT_SIMULATED, name) || of_topics == Some(Class::NotSimulated) {
        Class::NotSimulated
    } else {
        Class::Irrelevant
    }
}
