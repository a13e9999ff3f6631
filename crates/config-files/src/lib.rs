//! Reads Kafka configuration files, and writes a changed setting in the syntax of its file.
//!
//! This crate handles syntax only. The caller decides which settings exist and what they do.
//! Passwords are never returned: see [`Value::Secret`].

mod describe;
mod detect;
mod edit;
mod flat;
mod placeholder;
mod profile;
mod properties;
mod secret;
mod spring;
mod strimzi;
#[cfg(test)]
mod tests;
mod text;
mod units;
mod yaml;

use std::collections::BTreeMap;

use edit::Place;
pub use secret::{holds_secret, is_secret_name};

/// The size of the largest file that [`read`] accepts.
pub const MAX_BYTES: usize = 16 << 20;

/// What a file's values depend on besides its content.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// The active Spring profiles. They replace the file's `spring.profiles.active`.
    pub profiles: Vec<String>,
    /// The values for `${NAME}`. The environment of the process is never read.
    pub variables: BTreeMap<String, String>,
}

/// The reason why a file cannot be read.
#[derive(Clone, Debug, PartialEq)]
pub struct Error {
    pub line: Option<u32>,
    pub what: String,
    pub fix: String,
}

/// The syntax of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Java properties, or the configuration of librdkafka or kcat.
    Properties,
    SpringProperties,
    SpringYaml,
    Strimzi,
    /// The output of `kafka-topics --describe` or `kafka-configs --describe`.
    Describe,
}

/// What a setting applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The file does not say. The name is as written, with any prefix.
    Flat,
    /// Every client, unless a narrower scope has the same setting.
    Clients,
    Producer,
    Consumer,
    Streams,
    /// Spring's listener container. The names are Spring's, in kebab case.
    Listener,
    Broker,
    Topic(String),
}

/// The effective value of one setting.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub scope: Scope,
    pub name: String,
    pub value: Value,
    pub line: u32,
}

/// The value of a setting, with placeholders resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(String),
    /// The value is or may contain a credential, and was discarded.
    Secret,
    /// The value depends on this variable, which has no value and no default.
    Unresolved(String),
}

/// A topic that the file names.
#[derive(Clone, Debug, PartialEq)]
pub struct Topic {
    pub name: String,
    pub partitions: Option<u32>,
    pub replicas: Option<u32>,
    /// The broker ids of each partition as written. Empty unless the file lists every partition.
    pub assignments: Vec<Vec<i32>>,
    pub line: u32,
}

/// The nodes of a cluster that the file describes.
#[derive(Clone, Debug, PartialEq)]
pub struct Brokers {
    pub count: Option<u32>,
    pub controllers: Option<u32>,
    pub has_racks: bool,
    pub line: u32,
}

/// The Kafka content of one file.
#[derive(Clone, Debug, PartialEq)]
pub struct ConfigFile {
    pub name: String,
    pub format: Format,
    /// One entry for each scope and name, in the order of their lines.
    pub entries: Vec<Entry>,
    pub topics: Vec<Topic>,
    pub brokers: Option<Brokers>,
    /// What was skipped or interpreted, by line.
    pub notes: Vec<(u32, String)>,
    /// How each setting is written.
    places: BTreeMap<(Scope, String), Place>,
    /// How the replica count of each topic is written.
    replica_places: BTreeMap<String, Place>,
}

/// A change to a file. For [`Format::Describe`], and for anything that the file cannot express,
/// the text is a command or a `name=value` pair instead.
#[derive(Clone, Debug, PartialEq)]
pub struct Edit {
    /// The first line of the setting to replace, or `None` to add the text.
    pub line: Option<u32>,
    /// One line, without indentation.
    pub text: String,
    /// The path of the mapping that gets an addition in YAML, such as `spring.kafka.producer`.
    pub under: Option<String>,
}

/// Reads a file, and detects its format from the content. `name` is used as a hint.
pub fn read(name: &str, bytes: &[u8], options: &Options) -> Result<ConfigFile, Error> {
    let text = text::decode(bytes)?;
    let mut found = Found::default();
    let format = detect::read(name, &text, options, &mut found)?;
    found.finish(name, format)
}

impl Format {
    /// Returns the name of the format for messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Properties => "properties",
            Self::SpringProperties => "Spring Boot properties",
            Self::SpringYaml => "Spring Boot YAML",
            Self::Strimzi => "Strimzi resources",
            Self::Describe => "--describe output",
        }
    }
}

impl Error {
    fn new(line: Option<u32>, what: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { line, what: what.into(), fix: fix.into() }
    }
}

const SUPPORTED: &str = "use a Kafka or librdkafka properties file, a Spring Boot application \
    file, Strimzi resources, or the output of kafka-topics --describe or kafka-configs --describe";

/// A key and its value as written. It may hold a password, so it does not implement `Debug`.
struct Pair {
    key: String,
    value: String,
    place: Place,
}

/// What the reader of a format has found so far.
#[derive(Default)]
struct Found {
    settings: BTreeMap<(Scope, String), (Value, Place)>,
    topics: BTreeMap<String, Topic>,
    replica_places: BTreeMap<String, Place>,
    brokers: Option<Brokers>,
    notes: Vec<(u32, String)>,
}

impl Found {
    fn note(&mut self, line: u32, text: impl Into<String>) {
        self.notes.push((line, text.into()));
    }

    /// Stores a setting, and replaces an earlier one. Every format passes its names and values
    /// through here, so this is where credentials are discarded.
    fn set(&mut self, scope: Scope, name: &str, value: Value, mut place: Place) {
        if !secret::is_setting_name(name) {
            return self.note(place.line, "skipped: the line does not start with a setting name");
        }
        let is_secret =
            is_secret_name(name) || matches!(&value, Value::Text(text) if holds_secret(text));
        if place.is_folded && !is_secret && value != Value::Secret {
            let note = format!("skipped: {name} continues on the next line; check the indentation");
            return self.note(place.line, note);
        }
        let value = if is_secret { Value::Secret } else { value };
        if value == Value::Secret {
            place.placeholder.clear();
        }
        self.settings.insert((scope, name.to_owned()), (value, place));
    }

    /// Returns the topic with this name, and adds it if it is new. Skips an invalid name.
    fn topic(&mut self, name: &str, line: u32) -> Option<&mut Topic> {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if !(1..=249).contains(&name.len()) || !name.chars().all(is_legal) {
            self.note(line, "skipped: a topic name has only letters, digits, `.`, `_` and `-`");
            return None;
        }
        Some(self.topics.entry(name.to_owned()).or_insert_with(|| Topic {
            name: name.to_owned(),
            partitions: None,
            replicas: None,
            assignments: Vec::new(),
            line,
        }))
    }

    fn finish(mut self, name: &str, format: Format) -> Result<ConfigFile, Error> {
        self.notes.sort();
        self.notes.dedup();
        if self.settings.is_empty() && self.topics.is_empty() && self.brokers.is_none() {
            let mut what = "the file has no Kafka settings that can be read".to_owned();
            for (line, note) in self.notes.iter().take(3) {
                what.push_str(&format!("; line {line}: {note}"));
            }
            return Err(Error::new(None, what, SUPPORTED));
        }
        let (mut entries, mut places) = (Vec::new(), BTreeMap::new());
        for (key, (value, place)) in self.settings {
            let (scope, name) = key.clone();
            entries.push(Entry { scope, name, value, line: place.line });
            places.insert(key, place);
        }
        entries.sort_by_key(|entry| entry.line);
        let mut topics: Vec<Topic> = self.topics.into_values().collect();
        topics.sort_by_key(|topic| topic.line);
        let Self { brokers, notes, replica_places, .. } = self;
        let name = name.to_owned();
        Ok(ConfigFile { name, format, entries, topics, brokers, notes, places, replica_places })
    }
}
