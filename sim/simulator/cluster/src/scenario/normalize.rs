//! Rewrites the Kafka settings of a scenario into the names and values that the core parses, and
//! notes those that have no effect.

use std::collections::BTreeMap;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::config::{BrokerConfig, ControllerConfig};

use super::catalog::{Class, Section, librdkafka_name};
use super::client::{Client, Clients};
use super::notes::Notes;
use super::read::Table;
use super::text::{Error, Kind, Location, Text, Value};

/// Settings by name, each with its location and value.
type Settings = BTreeMap<String, (Location, String)>;

/// Consumer settings that only a group member uses.
const MEMBER_KEYS: [&str; 10] = [
    "auto.commit.in.background",
    "auto.commit.interval.ms",
    "enable.auto.commit",
    "group.instance.id",
    "group.protocol",
    "group.remote.assignor",
    "heartbeat.interval.ms",
    "max.poll.interval.ms",
    "partition.assignment.strategy",
    "session.timeout.ms",
];

/// Consumer settings that the Java client rejects with `group.protocol=consumer`, each with what
/// applies instead.
const CLASSIC_MEMBER_KEYS: [(&str, &str); 3] = [
    ("session.timeout.ms", "the broker's group.consumer.session.timeout.ms"),
    ("heartbeat.interval.ms", "the broker's group.consumer.heartbeat.interval.ms"),
    ("partition.assignment.strategy", "group.remote.assignor"),
];

struct Normalizer<'a> {
    text: &'a mut Text,
    notes: &'a mut Notes,
}

/// Normalizes all tables of Kafka settings. Normalizing the result again does not change it.
pub(super) fn normalize(text: &mut Text, notes: &mut Notes) -> Result<(), Error> {
    let clients = Clients::read(&mut Table::root(text))?;
    let mut this = Normalizer { text, notes };
    let mut producer = this.section(&["producer"], Section::Producer, clients.producer)?;
    let mut consumer = this.section(&["consumer"], Section::Consumer, clients.consumer)?;
    this.producer(&mut producer);
    this.consumer(&mut consumer, clients.consumer == Some(Client::Librdkafka));
    this.store(&["producer"], producer);
    this.store(&["consumer"], consumer);

    let topics = this.text.root.at(&["topics"]).map_or(0, Value::elements);
    let numbers: Vec<String> = (0..topics).map(|index| index.to_string()).collect();
    let per_topic = numbers.iter().map(|index| (vec!["topics", index, "config"], Section::Topic));
    let shared = [("broker", Section::Broker), ("topic", Section::Topic)];
    for (path, section) in shared.map(|(key, it)| (vec![key], it)).into_iter().chain(per_topic) {
        let settings = this.section(&path, section, None)?;
        this.store(&path, settings);
    }
    let controller = this.section(&["controller"], Section::Broker, None)?;
    for (name, (location, _)) in &controller {
        if BrokerConfig::NAMES.contains(&&**name) && !ControllerConfig::NAMES.contains(&&**name) {
            this.warn(*location, &format!("controller.{name}"), "has an effect only in [broker]");
        }
    }
    this.store(&["controller"], controller);
    Ok(())
}

impl Normalizer<'_> {
    /// Returns the settings of the table at `path` under their simulated names.
    fn section(
        &mut self,
        path: &[&str],
        section: Section,
        client: Option<Client>,
    ) -> Result<Settings, Error> {
        let prefix = path.join(".");
        let Some(value) = self.text.root.at(path) else { return Ok(Settings::new()) };
        let mut given = Table::of(self.text, prefix.clone(), value)?.settings();
        // Of two names for one setting, the later one applies.
        given.compact_sort();
        let mut settings = Settings::new();
        let is_server = section >= Section::Topic;
        for (location, name, value) in given {
            let key = format!("{prefix}.{name}");
            let is_controller = prefix == "controller" && ControllerConfig::NAMES.contains(&&*name);
            let Some(resolved) = section.resolve(client, &name, &value) else {
                // The servers have settings beyond Kafka's, and report unknown names themselves.
                if is_controller || is_server && section.misplaced_hint(client, &name).is_none() {
                    settings.insert(name, (location, value));
                    continue;
                }
                let message = format!("unknown setting {name:?}");
                return Err(self.text.error(location, &key, message, &section.hint(client, &name)));
            };
            if let Some(warning) = &resolved.warning {
                self.warn(location, &key, warning);
            }
            if section.class(client, &name) == Some(Class::Irrelevant) {
                self.notes.irrelevant.insert(name.clone());
            }
            match resolved.setting {
                Some((name, value)) => settings.insert(name.into(), (location, value)),
                // The servers validate these, and return them from DescribeConfigs.
                None if section.is_stored(&name) => settings.insert(name, (location, value)),
                None => None,
            };
        }
        Ok(settings)
    }

    fn store(&mut self, path: &[&str], settings: Settings) {
        let Some(table) = self.text.root.at_mut(path) else { return };
        let entry =
            |(name, (location, value))| (name, Value { kind: Kind::Text(value), place: location });
        table.kind = Kind::Table(settings.into_iter().map(entry).collect_tree());
    }

    fn warn(&mut self, location: Location, key: &str, message: &str) {
        self.notes.warn(&self.text.error(location, key, message.into(), ""));
    }

    fn has(&self, key: &str) -> bool {
        self.text.root.at(&[key]).is_some()
    }

    /// Sets `key` in a top-level table, unless that table sets it at a later location.
    fn set(&mut self, table: &str, key: &str, location: Location, value: String) {
        let Kind::Table(root) = &mut self.text.root.kind else { return };
        let empty = || Value { kind: Kind::Table(BTreeMap::new()), place: location };
        if let Kind::Table(entries) = &mut root.entry(table.into()).or_insert_with(empty).kind
            && entries.get(key).is_none_or(|old| old.place < location)
        {
            entries.insert(key.into(), Value { kind: Kind::Text(value), place: location });
        }
    }

    fn producer(&mut self, settings: &mut Settings) {
        if let Some((location, id)) = settings.remove("transactional.id") {
            self.set("transactions", "ids", location, id);
        }
        let is = |name, value| settings.get(name).is_some_and(|(_, given)| given == value);
        if let Some((location, _)) = settings.get("enable.idempotence")
            && is("enable.idempotence", "true")
            && (is("acks", "0") || is("acks", "1") || is("retries", "0"))
        {
            let message = "has no effect without acks=all and retries; Kafka's clients refuse to \
                        start with this combination";
            self.warn(*location, "producer.enable.idempotence", message);
        }
        if let Some((location, _)) = settings.get("transaction.timeout.ms")
            && !(self.has("transactions") || self.has("app"))
        {
            let message = "has no effect without a transactional.id";
            self.warn(*location, "producer.transaction.timeout.ms", message);
        }
    }

    fn consumer(&mut self, settings: &mut Settings, is_librdkafka: bool) {
        if let Some((location, id)) = settings.remove("group.id") {
            self.set("group", "id", location, id);
        }
        let instance = settings.remove_entry("group.instance.id");
        if !self.has("group") {
            let mut unused: Vec<_> = instance.iter().map(|(name, given)| (name, given)).collect();
            if !self.has("app") {
                unused.extend(settings.iter());
            }
            for (name, (location, _)) in unused {
                if MEMBER_KEYS.contains(&&**name) {
                    let message = "has no effect without a consumer group; add group.id";
                    let name = if is_librdkafka { librdkafka_name(name) } else { name };
                    self.warn(*location, &format!("consumer.{name}"), message);
                }
            }
            return;
        }
        if let Some((_, (location, id))) = instance {
            self.set("group", "instances", location, id);
        }
        self.commit_mode(settings);
        if self.text.root.at(&["group", "protocols"]).is_some() {
            return;
        }
        if settings.get("group.protocol").is_none_or(|(_, it)| it == "classic") {
            if let Some((location, _)) = settings.get("group.remote.assignor") {
                let message = "has no effect without group.protocol=consumer";
                self.warn(*location, "consumer.group.remote.assignor", message);
            }
            return;
        }
        for (name, replacement) in &CLASSIC_MEMBER_KEYS {
            let Some((location, _)) = settings.get(*name) else { continue };
            let message = format!(
                "has no effect with group.protocol=consumer, where {replacement} applies; Kafka's \
                 clients refuse to start with this combination"
            );
            self.warn(*location, &format!("consumer.{name}"), &message);
        }
    }

    /// Derives `[group] commit` from `enable.auto.commit`, or warns if the two disagree.
    fn commit_mode(&mut self, settings: &Settings) {
        let Some((location, value)) = settings.get("enable.auto.commit") else { return };
        let Ok(is_auto) = value.parse::<bool>() else { return };
        let mode = if is_auto { "auto" } else { "sync" };
        let Some(commit) = self.text.root.at(&["group", "commit"]) else {
            return self.set("group", "commit", *location, mode.into());
        };
        match (commit.place, *location) {
            _ if (commit.kind == Kind::Text("auto".into())) == is_auto => {}
            (_, Location::Set(_)) => self.set("group", "commit", *location, mode.into()),
            (Location::Set(_), Location::Line(_)) => {}
            (Location::Line(_), Location::Line(_)) => {
                let message = "has no effect, because `commit` in [group] takes precedence";
                self.warn(*location, "consumer.enable.auto.commit", message);
            }
        }
    }
}
