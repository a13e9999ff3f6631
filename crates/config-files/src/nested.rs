//! Reads the nested YAML or JSON of a program that is not known.
//!
//! A mapping with Kafka's dotted names is passed to a client as it is. Other keys are the
//! program's own, so they can show a risk but not its absence.

use std::collections::BTreeMap;

use seedlog_text::{contains_any, is_listed, letters};

use crate::client_names::{from_any_spelling, owner};
use crate::delivery::{is_kafka_delivery, may_affect_delivery};
use crate::found::Found;
use crate::location::{Addition, Pair};
use crate::model::{Format, Options, Scope, Value};
use crate::placeholder::Resolver;
use crate::secret::quotable;
use crate::source::Source;

/// The dotted names that `client_names` lacks.
const OTHER_NAMES: &str =
    "metadata.broker.list auto.commit.enable min.insync.replicas replication.factor";
/// The mappings that together configure one client, by their letters.
const HALVES: &str = "rdkafkaconf rdkafkaconfig topicconf topicconfig globalconf globalconfig";
const UNKNOWN: &str = "may affect delivery, but the program that reads it is not known";
const MAX_SECTIONS: usize = 200;

/// A key, split into the path of its mapping and its name.
struct Key<'a> {
    parent: &'a str,
    name: &'a str,
    pair: &'a Pair,
}

impl<'a> Key<'a> {
    fn of(pair: &'a Pair) -> Self {
        let key = &pair.key;
        let starts = key.rmatch_indices('.').take(7).map(|(at, _)| at + 1).chain([0]);
        let longest = starts.clone().filter(|start| is_native(&key[*start..])).last();
        let (parent, name) = key.split_at(longest.or(starts.max()).unwrap_or(0));
        Self { parent: parent.trim_end_matches('.'), name, pair }
    }

    fn section(&self) -> &'a str {
        let (outer, last) = self.parent.rsplit_once('.').unwrap_or(("", self.parent));
        if is_listed(HALVES, &letters(last)) { outer } else { self.parent }
    }

    /// In a schema or a dashboard, the name of a setting is not the end of a key.
    fn is_about_delivery(&self) -> bool {
        !self.pair.value.is_empty()
            && is_kafka_delivery(&self.pair.key)
            && (may_affect_delivery(self.name) && !is_listed("replicas replicaCount", self.name)
                || from_any_spelling(self.name).is_some())
    }

    fn is_weak_acks(&self) -> bool {
        is_listed("acks requiredacks requestrequiredacks", &letters(self.name))
            && is_listed("0 1", &self.pair.value)
            && contains_any(&letters(self.parent), "kafka producer")
    }
}

fn is_native(name: &str) -> bool {
    owner(name).is_some() || is_listed(OTHER_NAMES, name)
}

/// Returns whether a file has a delivery setting of Kafka.
pub fn recognizes(source: &Source) -> bool {
    source.pairs().any(|pair| is_kafka_delivery(&pair.key) && Key::of(pair).is_about_delivery())
}

/// Returns each client, and then the topics with the keys that are not read.
pub fn read(source: &Source, options: &Options) -> Vec<Found> {
    let mut all = Vec::new();
    let mut rest = Found::new(&source.file, Format::Properties);
    for document in &source.documents {
        let mut sections: BTreeMap<&str, Vec<Key<'_>>> = BTreeMap::new();
        for key in document.iter().map(Key::of) {
            sections.entry(key.section()).or_default().push(key);
        }
        for (path, mut keys) in sections {
            let clients = all.len();
            if keys.iter().any(Key::is_about_delivery) && all.len() < MAX_SECTIONS {
                take_topic(path, &mut keys, &mut rest);
                all.extend(take_client(source, path, &mut keys, options));
            }
            let is_client = all.len() > clients;
            keys.retain(|key| {
                key.is_about_delivery() || is_client && may_affect_delivery(key.name)
            });
            for key in keys {
                let Pair { key: path, location, .. } = key.pair;
                let name = if quotable(path).is_empty() { key.name } else { path };
                rest.unread(&location.origin, name, UNKNOWN);
            }
        }
    }
    rest.notes.extend(source.notes_for(is_kafka_delivery));
    if rest.topics.is_empty() && !all.is_empty() {
        all.iter_mut().for_each(|client| client.notes.extend_from_slice(&rest.notes));
    } else {
        all.push(rest);
    }
    all
}

/// Reads a mapping that has a topic's name and replicas, and removes the keys that it has read.
fn take_topic(path: &str, keys: &mut Vec<Key<'_>>, found: &mut Found) -> Option<()> {
    let find = |names| Some(keys.iter().find(|key| is_listed(names, &letters(key.name)))?.pair);
    let name = &find("topicname topic name").filter(|_| letters(path).contains("topic"))?.value;
    let replicas = find("replicationfactor").filter(|_| !found.topics.contains_key(name))?;
    let count = replicas.value.parse().ok().filter(|count| *count > 0)?;
    let in_sync = find("mininsyncreplicas").filter(|pair| pair.value.parse::<u32>().is_ok());
    found.topic(name, &replicas.location.origin)?.replicas = Some(count);
    found.replica_locations.insert(name.clone(), replicas.location.clone());
    keys.retain(|key| key.pair.key != replicas.key);
    let Pair { key: written, value, location } = in_sync?.clone();
    found.set(Scope::Topic(name.clone()), "min.insync.replicas", Value::Text(value), location);
    keys.retain(|key| key.pair.key != written);
    Some(())
}

/// Reads the settings of one client, and removes the keys that it has read.
fn take_client(
    source: &Source,
    path: &str,
    keys: &mut Vec<Key<'_>>,
    options: &Options,
) -> Option<Found> {
    let address =
        keys.iter().find(|key| is_listed("bootstrap.servers metadata.broker.list", key.name));
    let native_path = address.map(|key| key.parent);
    let mut found = Found::new(&source.file, Format::Properties);
    let mut resolver = Resolver::new(&[], options, false);
    let is_read =
        |key: &mut Key<'_>| key.is_weak_acks() || native_path.is_some() && is_native(key.name);
    for key in keys.extract_if(.., is_read) {
        let (value, location) = resolver.resolve(key.pair, &mut found);
        found.set(
            Scope::Flat,
            if is_native(key.name) { key.name } else { "acks" },
            value,
            location,
        );
    }
    let under = quotable(native_path.unwrap_or(path));
    found.additions.push(Addition::new(&source.file, source.syntax, under, "{name}"));
    found.part = Some(format!("section {}", quotable(path)));
    found.assumptions.push("the program passes these settings to its client unchanged".into());
    (!found.settings.is_empty()).then_some(found)
}
