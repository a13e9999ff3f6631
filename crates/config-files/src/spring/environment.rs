//! The merged keys of an application, and which of them were read.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use super::document::Document;
use super::key::{is_custom, is_relevant, is_under, of_variable, path, recognizes, words};
use crate::delivery::may_affect_delivery;
use crate::edit::ENVIRONMENT;
use crate::found::Found;
use crate::location::{Addition, KeyPath, Location, Pair, Spelling, Syntax};
use crate::model::{Error, Scope, Value};
use crate::placeholder::Resolver;
use crate::source::Application;

const MAX_KEYS: usize = 2000;

/// The effective value of a key.
pub struct Property {
    pub written: String,
    /// The key with dots, also if it is written as a variable.
    pub key: String,
    pub value: Value,
    pub location: Location,
    pub is_read: Cell<bool>,
    /// The position of its document in the order.
    rank: usize,
}

impl Property {
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    pub fn unread(&self, found: &mut Found, predicate: &str) {
        found.unread(&self.location.origin, &self.written, predicate);
    }
}

pub struct Environment {
    /// The keys that may concern Kafka, by their [`path`].
    pub properties: BTreeMap<String, Property>,
    /// Whether the keys name another messaging system, and do not name Kafka.
    pub has_other_system: bool,
    /// Where new keys go. It has a key if they are variables.
    target: Addition,
}

impl Environment {
    pub fn new(
        documents: &[Document],
        application: &Application<'_>,
        found: &mut Found,
    ) -> Result<Self, Error> {
        let pairs: Vec<&Pair> = documents.iter().flat_map(|it| &it.pairs).collect();
        let mut options = application.options.clone();
        let json = documents.last().into_iter().flat_map(|it| &it.pairs);
        options.variables.extend(json.map(|it| (it.key.clone(), it.value.clone())));
        let mut resolver = Resolver::new(&pairs, &options, true);
        let mut properties = BTreeMap::<String, Property>::new();
        for (rank, document) in documents.iter().enumerate() {
            for pair in
                document.pairs.iter().filter(|it| is_relevant(&it.key) && !is_custom(&it.key))
            {
                let written = pair.key.clone();
                let key =
                    if document.is_variables { of_variable(&written) } else { written.clone() };
                let (value, mut location) = resolver.resolve(pair, found);
                location.path.get_or_insert_with(|| key_path(&written));
                let new = Property { written, key, value, location, is_read: false.into(), rank };
                if let Some(old) = properties.get(&path(&new.key))
                    && (document.is_unordered && old.location.file() != new.location.file()
                        || old.rank == rank && old.written != new.written)
                    && old.value != new.value
                    && may_affect_delivery(&new.key)
                {
                    let other = &old.location.origin;
                    new.unread(found, &format!("is also set at {other}, in an unknown order"));
                }
                properties.insert(path(&new.key), new);
                if properties.len() > MAX_KEYS {
                    let message =
                        format!("the application has more than {MAX_KEYS} keys for Kafka");
                    return Err(Error::at(&pair.location.origin, message, "check fewer at a time"));
                }
            }
        }
        report_custom_keys(&pairs, &mut resolver, found);
        // These load keys from a server without an import.
        let servers = "spring.cloud.config.uri spring.cloud.config.discovery.service-id \
            spring.cloud.nacos.config.server-addr spring.cloud.kubernetes.config.name";
        let switch = pairs.iter().rfind(|it| is_under(&it.key, "spring.cloud.config.enabled"));
        if let Some(pair) = pairs.iter().rfind(|it| is_under(&it.key, servers))
            && switch.is_none_or(|it| it.value != "false")
            && properties.keys().any(|it| recognizes(it))
        {
            found.unread_pair(pair, "names a server, whose keys are not read");
        }
        let others = "spring.rabbitmq spring.cloud.stream.rabbit spring.cloud.stream.rocketmq \
            spring.cloud.stream.kinesis spring.cloud.stream.pulsar spring.cloud.stream.gcp";
        let has_other_system = pairs.iter().any(|it| is_under(&it.key, others))
            && !properties.keys().any(|it| it.contains("kafka"));
        Ok(Self { properties, has_other_system, target: target(documents, application) })
    }

    pub fn view(&self) -> View<'_> {
        View { environment: self, prefixes: vec![String::new()] }
    }
}

fn report_custom_keys(pairs: &[&Pair], resolver: &mut Resolver<'_>, found: &mut Found) {
    let custom = pairs.iter().filter(|pair| is_custom(&pair.key) && !resolver.has_used(&pair.key));
    for pair in Vec::from_iter(custom) {
        // The default of the brokers is judged with them, and three replicas are assumed anyway.
        let sound = ["", "-1", "3"].map(|text| Value::Text(text.into()));
        let is_sound = seedlog_text::letters(&pair.key).ends_with("replicationfactor")
            && sound.contains(&resolver.resolve(pair, found).0);
        if !is_sound {
            found.unread_pair(pair, "is not read: only the application's code says how it is used");
        }
    }
}

/// Splits a key before its last word, or before Kafka's name in a map.
fn key_path(key: &str) -> KeyPath {
    let maps = ["properties.", "configuration."].into_iter();
    let end = maps.filter_map(|it| Some(key.find(it)? + it.len())).min();
    let last = || key.split('[').next()?.rfind('.').map(|at| at + 1);
    let (under, key) = key.split_at(end.or_else(last).unwrap_or(0));
    KeyPath { under: under.trim_end_matches('.').to_owned(), key: key.to_owned() }
}

/// Returns how to add a key to the first file with keys for Kafka, or else to the variables.
fn target(documents: &[Document], application: &Application<'_>) -> Addition {
    let mut in_files = documents.iter().take_while(|it| !it.is_variables).flat_map(|it| &it.pairs);
    if let Some(Pair { location, .. }) = in_files.find(|it| recognizes(&it.key)) {
        return Addition::new(location.file().unwrap_or_default(), location.syntax, "", "");
    }
    let variable = Addition::new(ENVIRONMENT, Syntax::Variable, "", "{name}");
    Addition { spelling: Spelling::Upper, ..application.addition.cloned().unwrap_or(variable) }
}

/// The keys as the application or one of its named binders sees them.
#[derive(Clone)]
pub struct View<'a> {
    pub environment: &'a Environment,
    /// What precedes a key, from the lowest precedence to the highest.
    pub prefixes: Vec<String>,
}

impl<'a> View<'a> {
    /// Returns a key, even if its value is empty, and marks it as read.
    pub fn written(&self, key: &str) -> Option<&'a Property> {
        let get = |key: &str| self.environment.properties.get(&path(key));
        let spellings = |prefix: &String| {
            // A variable may have `_` in place of every `-`.
            let is_variable = |it: &&Property| prefix.is_empty() && it.key != it.written;
            let legacy = get(&key.replace('-', ".")).filter(is_variable);
            let all = [legacy, get(&format!("{prefix}{key}.0")), get(&format!("{prefix}{key}"))];
            all.into_iter().flatten().inspect(|it| it.is_read.set(true)).max_by_key(|it| it.rank)
        };
        self.prefixes.iter().filter_map(spellings).reduce(|_, higher| higher)
    }

    /// Returns one of Spring's own keys, for which an empty value means that it is not set.
    pub fn get(&self, key: &str) -> Option<&'a Property> {
        self.written(key).filter(|it| it.text() != Some(""))
    }

    /// Returns a key under the last of the parents that has it.
    pub fn last(&self, parents: &[String], key: &str) -> Option<&'a Property> {
        let all = parents.iter().filter_map(|parent| self.get(&format!("{parent}.{key}")));
        all.reduce(|_, higher| higher)
    }

    fn under(&self, parent: &str) -> impl Iterator<Item = (String, &'a Property)> {
        let properties = &self.environment.properties;
        self.prefixes.iter().flat_map(move |prefix| {
            let parent = path(&format!("{prefix}{parent}"));
            let depth = words(&parent).count();
            let range = properties.range(format!("{parent}.")..format!("{parent}/"));
            range.map(move |(_, it)| (words(&it.key).skip(depth).collect::<Vec<_>>().join("."), it))
        })
    }

    pub fn has(&self, parent: &str) -> bool {
        self.under(parent).next().is_some()
    }

    /// Returns the entries of a map, and marks them as read.
    pub fn map(&self, parent: &str) -> BTreeMap<String, &'a Property> {
        self.under(parent).inspect(|it| it.1.is_read.set(true)).collect()
    }

    /// Returns the names directly under the parents, each in one spelling.
    pub fn children(&self, parents: &[&str]) -> Vec<String> {
        let mut all: Vec<_> = parents.iter().flat_map(|parent| self.under(parent)).collect();
        all.sort_by_key(|it| it.1.rank);
        let name = |(rest, _): &(String, _)| match words(rest).collect::<Vec<_>>()[..] {
            [function, side @ ("in" | "out"), index, ..] => format!("{function}-{side}-{index}"),
            _ => words(rest).take(1).collect(),
        };
        let mut seen = BTreeSet::new();
        all.iter().map(name).filter(|name| seen.insert(path(name))).collect()
    }

    /// Returns how to add a key for one setting, or a key with `{name}` for all of a scope.
    pub fn addition(&self, scope: &Scope, name: Option<&str>, key: &str) -> Addition {
        let target = self.environment.target.clone();
        let key = format!("{}{key}", self.prefixes.last().map_or("", String::as_str));
        let KeyPath { under, key } = if target.key.is_empty() {
            key_path(&key)
        } else {
            let variable = key.to_ascii_uppercase().replace('-', "").replace('.', "_");
            let key = target.key.replace("{name}", &variable.replace("{NAME}", "{name}"));
            KeyPath { under: target.under.clone(), key }
        };
        Addition { scope: Some(scope.clone()), name: name.map(str::to_owned), under, key, ..target }
    }
}
