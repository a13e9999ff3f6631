//! Maps the keys of a generated scenario back to the lines of the user's files.

use std::fmt::{self, Display, Formatter};

use seedlog::config::known;
use seedlog_config_files::{Edit, Format, Scope};

use super::{ANY_TOPIC, Deployment, Given, Place, at};
use crate::scenario::catalog::name_in;
use crate::scenario::client::Client;
use crate::scenario::conflict::conflicting_settings;
use crate::scenario::text::Error;

/// A change to the user's configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The file to change, or the kind of configuration if no file has it.
    pub file: String,
    /// The line to replace. If `None`, `text` is an addition.
    pub line: Option<u32>,
    /// The new line, in the syntax of the file.
    pub text: String,
    /// The YAML path under which to add the line.
    pub under: Option<String>,
}

impl Display for Change {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Change { file, line, text, under } = self;
        match (line, under) {
            (Some(line), _) => write!(f, "{file}:{line}: {text}"),
            (None, Some(under)) => write!(f, "{file}, under {under}: {text}"),
            (None, None) => write!(f, "{file}: {text}"),
        }
    }
}

const CODE: &str = "consumer code";

pub(super) fn edited(Edit { file, line, text, under }: Edit) -> Change {
    Change { file, line, text, under }
}

/// Returns a change to something that is not one of the files.
fn external(target: &str, text: String) -> Change {
    Change { file: target.into(), line: None, text, under: None }
}

/// Returns the scope and the name of the Kafka setting that a scenario key stands for.
fn setting<'k>(topic: &str, key: &'k str) -> Option<(Scope, &'k str)> {
    Some(match key.split_once('.')? {
        ("producer", name) => (Scope::Producer, name),
        ("consumer", name) => (Scope::Consumer, name),
        ("broker", name) => (Scope::Broker, name),
        ("topic", name) => (Scope::Topic(topic.into()), name),
        ("topics", rest) => (Scope::Topic(topic.into()), rest.split_once(".config.")?.1),
        ("group", "commit") => (Scope::Consumer, "enable.auto.commit"),
        ("workload", "poll-records") => (Scope::Consumer, "max.poll.records"),
        ("app", "0.delivery") => (Scope::Streams, "processing.guarantee"),
        ("app", "0.commit.interval.ms") => (Scope::Streams, "commit.interval.ms"),
        _ => return None,
    })
}

impl Deployment {
    /// Returns the changes to the user's files that have the effect of `--set` arguments on the
    /// scenario for `topic`. Returns `None` if one of them is not a Kafka setting.
    #[must_use]
    pub fn changes(&self, topic: &str, set: &[String]) -> Option<Vec<Change>> {
        let mut changes = Vec::new();
        for (key, value) in set.iter().filter_map(|set| set.split_once('=')) {
            let value = value.trim_matches('"');
            let change = match key.rsplit_once('.')? {
                ("cluster", "brokers") => external("cluster", format!("run {value} brokers")),
                (_, name) if let Some(Place { file, line }) = self.assumed_place() => {
                    let text = match setting(topic, key) {
                        Some((_, "enable.auto.commit")) => "turn off enable.auto.commit".into(),
                        Some((_, "processing.guarantee")) => "use exactly_once_v2".into(),
                        Some((_, name)) => format!("set {name} to {value}"),
                        None if name == "replication-factor" => format!("use {value} replicas"),
                        None => return None,
                    };
                    Change { file: file.clone(), line: *line, text, under: None }
                }
                ("group", "workers") if value == "1" => {
                    external(CODE, "process the records of a partition in one thread".into())
                }
                ("group", "position") if value == "done" => {
                    changes.extend(self.changes(topic, &["group.commit=sync".into()])?);
                    external(CODE, "commit only up to the first unfinished record".into())
                }
                (_, "replication-factor") => {
                    self.replicas(topic, value.parse().ok()?, &mut changes)
                }
                (_, "assignments") => {
                    let first = value.split(']').next()?.split(',').count();
                    self.replicas(topic, u32::try_from(first).ok()?, &mut changes)
                }
                ("producer", "partitioner") => self.default_partitioner()?,
                ("consumer.auto.commit.in", "background") => {
                    changes.push(self.change(
                        &Scope::Consumer,
                        "auto.commit.in.background",
                        value,
                    )?);
                    external(CODE, "store the offset of each record after processing it".into())
                }
                _ => {
                    let (scope, name) = setting(topic, key)?;
                    let value = match (key, value) {
                        ("group.commit", "sync") => "false",
                        ("app.0.delivery", "exactly-once") => "exactly_once_v2",
                        ("group.commit" | "app.0.delivery", _) => return None,
                        _ => value,
                    };
                    if self.origin(&scope, name).is_some_and(|given| given.value == value) {
                        continue;
                    }
                    self.change(&scope, name, value)?
                }
            };
            if !changes.contains(&change) {
                changes.push(change);
            }
        }
        Some(changes)
    }

    fn assumed_place(&self) -> Option<&Place> {
        self.files.iter().find_map(|file| file.assumed_at.as_ref())
    }

    /// Returns the entry that determines a setting. A topic inherits from the brokers.
    pub(super) fn origin(&self, scope: &Scope, name: &str) -> Option<&Given> {
        let inherited = || {
            let broker = |(name, _): &(&str, _)| self.given(&Scope::Broker, name);
            let synonym = || known::broker_settings(name).first().and_then(broker);
            self.given(&ANY_TOPIC, name).or_else(synonym)
        };
        self.given(scope, name).or_else(|| matches!(scope, Scope::Topic(_)).then(inherited)?)
    }

    /// Returns the last file that configures `scope`.
    fn file_of(&self, scope: &Scope) -> Option<usize> {
        self.files.iter().rposition(|file| file.scopes.contains(scope))
    }

    pub(super) fn change(&self, scope: &Scope, name: &str, value: &str) -> Option<Change> {
        if let Some(file) = self.file_of(scope).map(|index| &self.files[index]) {
            if file.code.decides(scope, name) {
                return file.code.change(scope, name, value);
            } else if file.content.names.is_empty() {
                // The assumed clients of a cluster are not the user's to change.
                return None;
            }
        }
        let client =
            if *scope == Scope::Producer { self.clients.producer } else { self.clients.consumer };
        let origin = self.origin(scope, name);
        let name = name_in(client.unwrap_or(Client::Java), super::section(scope)?, name)?;
        let file = origin.map(|given| given.file).or_else(|| self.file_of(scope));
        if file.is_some_and(|file| self.files[file].content.format == Format::Describe)
            && *scope == Scope::Broker
            && known::of_broker(name).is_some_and(known::Known::is_read_only)
        {
            // kafka-configs cannot change this setting.
            return Some(external("broker configuration", format!("{name}={value}")));
        }
        if let Some(Given { file, entry, .. }) = origin {
            let edit = self.files[*file].content.edit(&entry.scope, &entry.name, value);
            return Some(edited(edit));
        }
        let of_topic = || {
            let synonym = known::broker_settings(name).first().map(|(name, _)| *name);
            let plain = self.file_of(&ANY_TOPIC).map(|file| (file, ANY_TOPIC, name));
            plain.or_else(|| Some((self.file_of(&Scope::Broker)?, Scope::Broker, synonym?)))
        };
        let target = self.file_of(scope).map(|file| (file, scope.clone(), name));
        let target = target.or_else(|| match scope {
            Scope::Topic(_) => of_topic(),
            Scope::Producer | Scope::Consumer => {
                Some((self.file_of(&Scope::Streams)?, Scope::Streams, name))
            }
            Scope::Flat | Scope::Clients | Scope::Streams | Scope::Listener | Scope::Broker => None,
        });
        // A program that lists its topics in its own format may not read any further key.
        let target = target.filter(|(file, scope, _)| {
            self.files[*file].content.format != Format::Properties
                || !matches!(scope, Scope::Topic(name) if !name.is_empty())
        });
        let Some((file, scope, name)) = target else {
            let file = format!("{} configuration", super::section(scope)?.name());
            return Some(external(&file, format!("{name}={value}")));
        };
        let content = &self.files[file].content;
        let is_plain = content.entries.iter().all(|entry| entry.scope == Scope::Flat);
        let is_plain = is_plain && content.format == Format::Properties;
        let edit = content.edit(if is_plain { &Scope::Flat } else { &scope }, name, value);
        Some(edited(edit))
    }

    /// Returns the change that makes the producer choose partitions by key.
    fn default_partitioner(&self) -> Option<Change> {
        let Given { file, entry, .. } = self.given(&Scope::Producer, "partitioner")?;
        let edit = |value| self.files[*file].content.edit(&entry.scope, &entry.name, value);
        let edit = match entry.name.rsplit('.').next()? {
            "class" => Edit { text: "# the default partitioner uses the key".into(), ..edit("") },
            "keys" => edit("false"),
            _ => edit("murmur2_random"),
        };
        Some(edited(edit))
    }

    /// Returns the last change that gives a topic more replicas, and adds others to `changes`.
    fn replicas(&self, topic: &str, replicas: u32, changes: &mut Vec<Change>) -> Change {
        let described = self.files.iter().rposition(|file| {
            file.content.topics.iter().any(|it| it.name == topic && it.replicas.is_some())
        });
        if let Some(file) = described {
            return edited(self.files[file].content.edit_replicas(topic, replicas));
        }
        let name = "default.replication.factor";
        changes.extend(self.change(&Scope::Broker, name, &replicas.to_string()));
        external("existing topics", "add replicas with kafka-reassign-partitions".into())
    }

    /// Returns the entry that conflicts with the default of a scenario key.
    fn conflicting(&self, key: &str) -> Option<&Given> {
        let mut consumer = self.clients.consumer.unwrap_or(Client::Java).consumer();
        if let Some(interval) = self.value(&Scope::Consumer, "heartbeat.interval.ms") {
            consumer.set("heartbeat.interval.ms", interval).ok()?;
        }
        let names = conflicting_settings(key, &consumer);
        let (_, given) = self.settings.iter().find(|((_, name), _)| names.contains(&&**name))?;
        Some(given)
    }

    /// Moves an error or a warning about a key of the scenario for `topic` to the line that gives
    /// its value.
    #[must_use]
    pub fn locate(&self, topic: &str, error: Error) -> Error {
        let key = error.key.replace('[', ".").replace(']', "");
        let given = setting(topic, &key).and_then(|(scope, name)| self.origin(&scope, name));
        match given {
            // In a conflict, the setting that the error is about may have its default.
            None if let Some(given) = self.conflicting(&key) => {
                Error { place: at(&given.entry, "").place, ..error }
            }
            Some(given) => Error { fix: error.fix, ..at(&given.entry, &error.what) },
            None => {
                let names: Vec<&str> = self.files().into_iter().map(|(name, _)| name).collect();
                Error { place: names.join(", "), ..error }
            }
        }
    }
}
