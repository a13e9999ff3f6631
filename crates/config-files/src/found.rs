//! Collects one configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::delivery::may_affect_delivery;
use crate::location::{Addition, Location, Locations, Pair};
use crate::model::{Brokers, ConfigFile, Entry, Format, Note, Origin, Scope, Topic, Value};
use crate::secret::{self, holds_secret, is_secret_name};

/// What a reader has found so far. It becomes one [`ConfigFile`].
#[derive(Clone, Default)]
pub struct Found {
    /// The main file.
    pub file: Arc<str>,
    /// The other files that were read.
    pub names: Vec<String>,
    pub format: Format,
    pub part: Option<String>,
    pub roles: BTreeSet<Scope>,
    pub settings: BTreeMap<(Scope, String), (Value, Location)>,
    /// The keys that are written without a value.
    pub empty_locations: BTreeMap<(Scope, String), Location>,
    pub topics: BTreeMap<String, Topic>,
    pub replica_locations: BTreeMap<String, Location>,
    pub additions: Vec<Addition>,
    /// See [`Locations::embedded`].
    pub embedded: BTreeMap<String, String>,
    pub brokers: Option<Brokers>,
    pub notes: Vec<Note>,
    pub assumptions: Vec<String>,
    pub other_profiles: BTreeSet<String>,
    pub development: Option<&'static str>,
    /// The line of a build file that selects an old Java client.
    pub client_version: Option<Origin>,
}

impl ConfigFile {
    /// Returns a configuration without settings.
    pub fn new(name: &str, format: Format) -> Self {
        Found::new(name, format).finish()
    }
}

impl Found {
    pub fn new(file: &str, format: Format) -> Self {
        Self { file: file.into(), format, ..Self::default() }
    }

    /// Returns a line of the main file.
    pub fn at(&self, line: u32) -> Origin {
        Origin::Line { file: self.file.clone(), line }
    }

    /// Adds a note that leaves claims decided.
    pub fn note(&mut self, origin: &Origin, text: impl Into<String>) {
        self.notes.push(Note { origin: origin.clone(), unread: None, text: text.into() });
    }

    /// Reports a key that may affect delivery. The note is the key followed by `predicate`.
    pub fn unread(&mut self, origin: &Origin, key: &str, predicate: &str) {
        let key = secret::quotable(key);
        let text = format!("{} {predicate}", if key.is_empty() { "this line" } else { key });
        self.notes.push(Note { origin: origin.clone(), unread: Some(key.to_owned()), text });
    }

    pub fn unread_pair(&mut self, pair: &Pair, predicate: &str) {
        self.unread(&pair.location.origin, &pair.key, predicate);
    }

    /// Adds a note about a skipped key, which is unread if it may affect delivery.
    pub fn skip(&mut self, origin: &Origin, key: &str, text: impl Into<String>) {
        let unread = may_affect_delivery(key).then(|| secret::quotable(key).to_owned());
        self.notes.push(Note { origin: origin.clone(), unread, text: text.into() });
    }

    /// Stores the default of a framework, unless the scope has the setting.
    pub fn set_default(&mut self, scope: Scope, name: &str, value: &str, of: &'static str) {
        let default = (Value::Text(value.to_owned()), Location::of(Origin::Default(of)));
        self.settings.entry((scope, name.to_owned())).or_insert(default);
    }

    /// Returns the value of a setting, if it is known.
    pub fn text(&self, scope: &Scope, name: &str) -> Option<&str> {
        let (value, _) = self.settings.get(&(scope.clone(), name.to_owned()))?;
        if let Value::Text(text) = value { Some(text) } else { None }
    }

    /// Stores a setting, and replaces an earlier one. Every format passes its names and values
    /// through here, so this is where credentials are discarded.
    pub fn set(&mut self, scope: Scope, name: &str, value: Value, mut location: Location) {
        if !secret::is_setting_name(name) {
            return self.skip(
                &location.origin,
                name,
                "skipped: the line does not start with a setting name",
            );
        }
        let is_secret =
            is_secret_name(name) || matches!(&value, Value::Text(text) if holds_secret(text));
        if location.is_folded && !is_secret && value != Value::Secret {
            let note = format!("skipped: {name} continues on the next line; check the indentation");
            return self.skip(&location.origin, name, note);
        }
        let value = if is_secret { Value::Secret } else { value };
        if value == Value::Secret {
            location.placeholder.clear();
        }
        self.settings.insert((scope, name.to_owned()), (value, location));
    }

    /// Returns the topic with this name, and adds it if it is new. Skips an invalid name.
    pub fn topic(&mut self, name: &str, origin: &Origin) -> Option<&mut Topic> {
        let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        if !(1..=249).contains(&name.len()) || !name.chars().all(is_legal) {
            self.note(origin, "skipped: a topic name has only letters, digits, `.`, `_` and `-`");
            return None;
        }
        let entry = self.topics.entry(name.to_owned());
        Some(entry.or_insert_with(|| Topic::named(name, origin.clone())))
    }

    /// Puts the name of a container or an embedded file before that of the part.
    pub fn within(mut self, outer: Option<&str>) -> Self {
        if let Some(outer) = outer {
            self.part = Some(self.part.map_or(outer.to_owned(), |part| format!("{outer}, {part}")));
        }
        self
    }

    pub fn is_empty(&self) -> bool {
        self.settings.is_empty()
            && self.topics.is_empty()
            && self.brokers.is_none()
            && self.roles.is_empty()
            && self.notes.iter().all(|note| note.unread.is_none())
    }

    pub fn finish(mut self) -> ConfigFile {
        self.notes.sort();
        self.notes.dedup();
        let mut seen = BTreeSet::new();
        self.assumptions.retain(|it| seen.insert(it.clone()));
        let mut entries = Vec::new();
        let mut settings = self.empty_locations;
        for (key, (value, location)) in self.settings {
            let (scope, name) = key.clone();
            entries.push(Entry { scope, name, value, origin: location.origin.clone() });
            if !matches!(location.origin, Origin::Default(_)) || !settings.contains_key(&key) {
                settings.insert(key, location);
            }
        }
        entries.sort_by(|a, b| a.origin.cmp(&b.origin));
        let mut topics: Vec<Topic> = self.topics.into_values().collect();
        topics.sort_by(|a, b| a.origin.cmp(&b.origin));
        let mut seen = BTreeSet::new();
        self.names.insert(0, self.file.to_string());
        self.names.retain(|name| !name.is_empty() && seen.insert(name.clone()));
        let locations = Locations {
            settings,
            replicas: self.replica_locations,
            additions: self.additions,
            embedded: self.embedded,
        };
        ConfigFile {
            names: self.names,
            format: self.format,
            part: self.part,
            roles: self.roles,
            entries,
            topics,
            brokers: self.brokers,
            notes: self.notes,
            assumptions: self.assumptions,
            other_profiles: self.other_profiles,
            development: self.development,
            client_version: self.client_version,
            locations,
        }
    }
}
